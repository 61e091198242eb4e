/* SPDX-License-Identifier: Apache-2.0 */
/*
 * roster.h - the list of the participants of a three-phase commit, and where to find them.
 *
 * The leader sends the roster with PREPARE, and each participant stores it in its row.  So any agent of the
 * database can later reach the other participants without a coordinator.
 *
 * A roster is text, with one line for each branch, in the order of the commit request:
 *
 *     bqual database endpoint...
 *
 * `database` is the identity in 16 hexadecimal digits.  The endpoints are those of the database's agents.
 */
#ifndef CORE_PROTOCOL_ROSTER_H
#define CORE_PROTOCOL_ROSTER_H

#include "base/blob.h"
#include "base/buffer.h"
#include "base/id.h"

typedef struct roster_entry {
    char rm[RM_NAME_MAX + 1];
    uint64_t token;
    uint64_t database; /* see rm_entry_t */
    uint32_t n_endpoints;
    char endpoints[ROSTER_AGENTS_MAX][ENDPOINT_MAX + 1];
} roster_entry_t;

/* Appends the entry's line. */
void roster_add (buffer_t *text, const roster_entry_t *entry);

/* Frees the text, and returns it as a new blob. */
blob_t *roster_finish (buffer_t *text);

/* Reads the line at the offset *at, which starts as 0, and moves *at to the next line.  Returns false at the
 * end, or if the line is not valid. */
bool roster_next (const blob_t *roster, size_t *at, roster_entry_t *entry);

/* Returns the number of participants, or 0 if the roster is not valid.  Check this for a roster from a peer
 * or from a database. */
uint32_t roster_count (const blob_t *roster);

#endif
