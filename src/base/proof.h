/* SPDX-License-Identifier: Apache-2.0 */
/*
 * proof.h - the proofs with which a branch inserts its marker.
 *
 * Each database has a secret.  A session's key for this database is derived from the secret, and a proof from
 * the session's key.  So a client can mark only the branches of its own sessions.  The routines of txctl
 * setup compute the same in SQL, and refuse a marker with a wrong proof.
 *
 * Each value is the beginning of SHA-256 over a key and some numbers, all of them big-endian.  The inputs
 * have fixed lengths, so HMAC, which the databases lack, would add nothing.
 */
#ifndef BASE_PROOF_H
#define BASE_PROOF_H

#include <stdint.h>

/* A database's secret, or a session's key. */
typedef struct proof_key {
    uint64_t high, low;
} proof_key_t;

/* rm is the result of rm_key. */
proof_key_t proof_session_key (proof_key_t secret, uint64_t rm, uint64_t session);

uint64_t proof_of_marker (proof_key_t session_key, uint64_t n, uint64_t token);

/* Returns a number that only a holder of the key can predict.  It reveals no proof. */
uint64_t proof_pad (proof_key_t key, uint64_t n);

#endif
