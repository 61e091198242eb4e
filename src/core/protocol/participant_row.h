/* SPDX-License-Identifier: Apache-2.0 */
/*
 * participant_row.h - the rows in which a database keeps its state in three-phase commits.
 *
 * The participant is the database, and not its agent.  So a standby agent continues where a lost one has
 * stopped.  A list of rows is a blob that passes between the agent's core and its workers.  It never leaves
 * the process.
 */
#ifndef CORE_PROTOCOL_PARTICIPANT_ROW_H
#define CORE_PROTOCOL_PARTICIPANT_ROW_H

#include "base/blob.h"
#include "base/buffer.h"
#include "base/id.h"

typedef struct row_state {
    uint64_t elected, attempt; /* last_elected and last_attempt (quorum.h) */
    uint32_t readers;          /* bit i is set if branch i of the roster is known to have written nothing */
    uint8_t kind;              /* of the last attempt: VOTE_YES, VOTE_NO; VOTE_NONE: there was none */
    uint8_t outcome;           /* VOTE_YES: committed, VOTE_NO: aborted, VOTE_NONE: not stored */
    bool refused;              /* the row was inserted as aborted, so that the branch cannot vote */
} row_state_t;

typedef enum row_change {
    ROW_READ,   /* the database has this row */
    ROW_INSERT, /* fails if the row exists */
    ROW_UPDATE, /* fails unless the row is in the state `before` */
    ROW_DELETE
} row_change_t;

typedef struct participant_row {
    gtrid_t gtrid;
    uint64_t token;
    uint8_t change; /* row_change_t */
    row_state_t before, state;
    const char *roster; /* roster.h, without a NUL; borrowed */
    size_t roster_size;
} participant_row_t;

/* Appends a copy of the row and of its roster to a list. */
void participant_rows_add (buffer_t *list, const participant_row_t *row);

/* Frees the list, and returns it as a new blob, or NULL if it is empty. */
blob_t *participant_rows_finish (buffer_t *list);

/* Reads the row at the offset *at, which starts as 0, and moves *at to the next one.  Returns false at the
 * end.  The row's roster points into the list. */
bool participant_rows_next (const blob_t *list, size_t *at, participant_row_t *row);

#endif
