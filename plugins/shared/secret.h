/* SPDX-License-Identifier: Apache-2.0 */
/*
 * secret.h - a database's secret for the proofs of markers, as a plugin has read it last.
 *
 * Any thread may call these functions.  While the secret is replaced, a reader may get one old and one new
 * half.  Its proof is then refused, as with the old secret.
 */
#ifndef SHARED_SECRET_H
#define SHARED_SECRET_H

#include <stdatomic.h>

#include <txcoord/txc_rm.h>

#include "base/proof.h"

typedef struct shared_secret {
    _Atomic uint64_t high, low;
} shared_secret_t;

static inline void shared_secret_set (shared_secret_t *self, uint64_t high, uint64_t low)
{
    atomic_store (&self->high, high);
    atomic_store (&self->low, low);
}

static inline proof_key_t shared_secret_get (const shared_secret_t *self)
{
    return (proof_key_t){atomic_load (&self->high), atomic_load (&self->low)};
}

static inline void shared_secret_tell (const shared_secret_t *self, txc_rm_identity_t *identity)
{
    identity->secret[0] = atomic_load (&self->high);
    identity->secret[1] = atomic_load (&self->low);
}

/* Returns the key of the session to which this marker belongs. */
static inline proof_key_t shared_secret_session_key (const shared_secret_t *self, const txc_rm_key_t *key)
{
    return proof_session_key (shared_secret_get (self), key->rm, key->session);
}

static inline uint64_t shared_secret_marker (const shared_secret_t *self, const txc_rm_key_t *key)
{
    return proof_of_marker (shared_secret_session_key (self, key), key->n, key->token);
}

#endif
