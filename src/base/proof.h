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

#include "base/id.h"

/* A database's secret, or a session's key. */
typedef struct proof_key {
    uint64_t high, low;
} proof_key_t;

/* rm is the result of rm_key. */
proof_key_t proof_session_key (proof_key_t secret, uint64_t rm, uint64_t session);

uint64_t proof_of_marker (proof_key_t session_key, uint64_t n, uint64_t token);

/* Returns a number that only a holder of the key can predict.  It reveals no proof. */
uint64_t proof_pad (proof_key_t key, uint64_t n);

/* All that one branch needs of its session's key.  A callee gets this, and never the key. */
typedef struct branch_proof {
    uint64_t marker; /* proof_of_marker */
    uint64_t pad;    /* hides the token in the name of a session of PostgreSQL */
} branch_proof_t;

branch_proof_t proof_of_branch (proof_key_t session_key, uint64_t n, uint64_t token);

/* Shows that the holder of a branch's proof has logged in to PostgreSQL as the role with this oid. */
uint64_t proof_of_login (branch_proof_t proof, uint32_t login);

/* --- calls between services --- */

/* Shows that a ticket comes from the process that began the transaction.  nonce: of its session. */
uint64_t proof_seal (uint64_t nonce, const gtrid_t *gtrid);

/* Returns the token of a callee's branch.  part: the callee's random number, so a repeated request gets the
 * same token, and no other callee can get it. */
uint64_t proof_callee_token (proof_key_t secret, const gtrid_t *gtrid, const char *rm, uint64_t part);

/* Returns the pad of a callee's branch.  The first of several siblings reveals its token when it is prepared,
 * so they must not share a pad.  token ^ pad is therefore an encryption of the token. */
uint64_t proof_callee_pad (proof_key_t session_key, uint64_t n, uint64_t token);

/* Returns the token for which token ^ proof_callee_pad is `masked`. */
uint64_t proof_unmask_callee (proof_key_t session_key, uint64_t n, uint64_t masked);

/* Returns the voucher of a callee's branch, which is never 0.  The leader gives it only to a callee that may
 * use rm.  The callee passes it to its caller in the receipt, and the leader checks it when the caller
 * commits. */
uint64_t proof_voucher (proof_key_t secret, const gtrid_t *gtrid, const char *rm, uint64_t token);

/* Returns a voucher that allows only a rollback, and does not reveal the original.  Such a voucher stays as
 * it is. */
uint64_t proof_rollback_voucher (uint64_t voucher);

#endif
