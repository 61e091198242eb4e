/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sessions.h - the sessions of one client, and which of them gets a new transaction.
 *
 * A session's low-water mark cannot pass a transaction that has not ended.  The daemons
 * remember all later transactions of this session, and accept only WINDOW of them.
 * So when a transaction has fallen far behind, it keeps its session, and new ones begin
 * in another.  The session is used again when the old transaction has ended.
 *
 * Most clients never need more than the first session.  Only that one has locks,
 * watches and ephemeral entries.
 */
#ifndef CORE_CLIENT_TABLES_SESSIONS_H
#define CORE_CLIENT_TABLES_SESSIONS_H

#include "core/client/tables/session.h"

typedef struct client_sessions client_sessions_t;

/* Visits each session, beginning with the first one. */
#define CLIENT_SESSIONS_EACH(sessions, session)                                                              \
    for (session_t *const *session##_at = client_sessions_all (sessions), *session;                          \
         (session = *session##_at) != NULL; session##_at++)

/* Returns NULL if there is no memory. */
client_sessions_t *client_sessions_new (client_context_t *context, client_directory_t *directory);
void client_sessions_destroy (client_sessions_t **self_p);

/* Returns an array that ends with NULL. */
session_t *const *client_sessions_all (const client_sessions_t *self);

/* Returns the session with this number.  NULL: that session is lost, or is another client's. */
session_t *client_sessions_find (const client_sessions_t *self, uint64_t number);

/* Returns the session for a new transaction.  If old transactions hold all sessions back, this opens another
 * one.  Nobody waits for it: the session that is held back least serves meanwhile. */
session_t *client_sessions_choose (client_sessions_t *self);

#endif
