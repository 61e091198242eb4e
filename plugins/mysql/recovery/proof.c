/* SPDX-License-Identifier: Apache-2.0 */
/*
 * proof.c - reads the two secrets, and tells the participants' rows from forged ones.
 *
 * A row of a participant has a proof, so that an account cannot make one if it may only
 * write the tables.  The secret for that is in the application's database, because a
 * restored row must stay valid.
 *
 * The proof of a marker is checked when the marker is inserted (base/proof.h).  So its
 * secret need not be in any dump, and is in a procedure.
 */
#include "config.h"

#include <endian.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "mysql/recovery/recovery.h"

/* libsodium's SipHash takes bytes, and agents with different byte orders must compute the same proof. */
static uint64_t s_digest (const txc_rm_t *rm, const void *bytes, size_t size)
{
    proof_key_t key = shared_secret_get (&rm->row_secret);
    const uint64_t secret[] = {htole64 (key.high), htole64 (key.low)};

    uint64_t proof;
    crypto_shorthash_siphash24 ((uint8_t *) &proof, bytes, size, (const uint8_t *) secret);
    return le64toh (proof);
}

uint64_t my_participant_proof (const txc_rm_t *rm, const txc_rm_participant_t *row,
                               const txc_rm_participant_state_t *state)
{
    uint64_t words[] = {s_digest (rm, rm->name, strlen (rm->name)),
                        s_digest (rm, row->roster, row->roster_size),
                        row->cluster,
                        row->session,
                        row->n,
                        row->token,
                        (uint8_t) row->mode,
                        state->elected,
                        state->attempt,
                        state->readers,
                        state->attempted,
                        state->outcome};

    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        words[i] = htole64 (words[i]);
    return s_digest (rm, words, sizeof words);
}

static void s_secret_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    shared_secret_set (arg, strtoull (values[0], NULL, 10), strtoull (values[1], NULL, 10));
}

/* The secret is not in txcoord_branch.  An ALTER TABLE can wait there for a prepared branch, and block all
 * readers, while the agent needs the secret to end that very branch. */
int my_read_row_secret (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    return my_query (conn, "SELECT secret_0, secret_1 FROM txcoord_database WHERE one = TRUE", "1ii",
                     s_secret_row, &conn->rm->row_secret, error);
}

int my_read_secret (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    return my_queryf (conn, "1ii", s_secret_row, &conn->rm->secret, error, "CALL %s.txcoord_tell_secret()",
                      conn->schema);
}
