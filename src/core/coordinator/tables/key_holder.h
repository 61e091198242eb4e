/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_holder.h - what the leader knows about the list of agents' keys that one session uses.
 *
 * doc/internals/replicated-log.md has the rules.  sessions.c keeps one of these for each session.
 */
#ifndef CORE_COORDINATOR_TABLES_KEY_HOLDER_H
#define CORE_COORDINATOR_TABLES_KEY_HOLDER_H

#include "core/coordinator/context.h"

/* All 0: the client has closed the session, or an earlier leader has. */
typedef struct key_holder {
    bool keeps_lease;  /* a keepalive has shown that the client keeps an agent lease */
    uint64_t keys;     /* the digest of the list that the session has confirmed; 0: none */
    uint64_t until_ms; /* the end of its latest agent lease */
} key_holder_t;

/* Returns the holder for a session that this leader has opened. */
key_holder_t key_holder_opened (const replica_context_t *context);

/* Returns the holder for an open session of an earlier leader. */
key_holder_t key_holder_inherited (const replica_context_t *context);

/* Takes a keepalive of the open session.  Returns true if its answer grants an agent lease. */
bool key_holder_keepalive (key_holder_t *self, const replica_context_t *context, const msg_t *keepalive);

/* True if the session may still send statements by another list than the leader's. */
bool key_holder_is_behind (const key_holder_t *self, const replica_context_t *context, bool is_open);

#endif
