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

typedef struct leases leases_t;

/* Visits the lease of each session, beginning with the first one. */
#define LEASES_EACH(leases, lease)                                                                           \
    for (lease_t *const *lease##_at = leases_all (leases), *lease; (lease = *lease##_at) != NULL;            \
         lease##_at++)

/* Returns NULL if there is no memory. */
leases_t *leases_new (client_context_t *context, client_directory_t *directory);
void leases_destroy (leases_t **self_p);

/* Returns an array that ends with NULL. */
lease_t *const *leases_all (const leases_t *self);

/* Returns the lease of this session.  NULL: the session is lost, or is another client's. */
lease_t *leases_find (const leases_t *self, uint64_t session);

/* Returns the lease for a new transaction.  If all are held back, this opens another session.  Nobody waits
 * for that one: the lease that is held back least serves meanwhile. */
lease_t *leases_choose (leases_t *self);

#endif
