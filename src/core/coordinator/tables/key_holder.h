/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_holder.h - what the leader knows about the list of agents' keys that one session uses.
 *
 * doc/internals/replicated-log.md has the rules.  sessions.c keeps one of these for each session.
 */
#ifndef CORE_COORDINATOR_TABLES_KEY_HOLDER_H
#define CORE_COORDINATOR_TABLES_KEY_HOLDER_H

#include "core/coordinator/context.h"

typedef enum holder_library {
    LIBRARY_UNHEARD,     /* this leader has had no keepalive */
    LIBRARY_KEEPS_LEASE, /* it sends no statement without an agent lease */
    LIBRARY_OF_0_6       /* it knows no lists, and only follows the directory */
} holder_library_t;

/* All 0: the client has closed the session, or an earlier leader has. */
typedef struct key_holder {
    holder_library_t library;
    uint64_t keys;     /* the digest of the list that the session has confirmed; 0: none */
    uint64_t until_ms; /* the end of its latest agent lease */

    /* LIBRARY_OF_0_6: the leader's list at the last keepalive, and the route of that answer. */
    uint64_t told_keys, told_route;
} key_holder_t;

/* Returns the holder for a session that this leader has opened. */
key_holder_t key_holder_opened (const replica_context_t *context);

/* Returns the holder for an open session of an earlier leader. */
key_holder_t key_holder_inherited (const replica_context_t *context);

/* Takes a keepalive of the open session.  Returns true if its answer grants an agent lease. */
bool key_holder_keepalive (key_holder_t *self, const replica_context_t *context, const msg_t *keepalive);

/* True if the session may still send statements by another list than the leader's. */
bool key_holder_is_behind (const key_holder_t *self, const replica_context_t *context, bool is_open);

/* True if a library of 0.6 has the session, or has lost it before the leader's list came into force. */
bool key_holder_is_of_0_6 (const key_holder_t *self, const replica_context_t *context, bool is_open);

#endif
