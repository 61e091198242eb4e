/*
 * proof.c - tells the markers of the agent's branches from forged ones.
 *
 * Every account can read the XID of a prepared branch, which has the key of its
 * marker, and can roll the branch back if no session holds it.  A client could
 * then call the marker's procedure with this key, and the branch would seem
 * committed.  So the agent gives each of its markers a proof: a digest of the
 * key and of a secret that only the recovery account can read.
 *
 * The procedure only stores the proof.  It could not test it, because a temporary
 * table of its caller can take the place of the table with the secret.
 */
#include "config.h"

#include <endian.h>
#include <sodium.h>
#include <stdlib.h>

#include "my.h"

/* libsodium's SipHash takes bytes, and agents with different byte orders must compute the same proof. */
uint64_t my_proof (const txc_rm_t *rm, const txc_rm_key_t *key)
{
    const uint64_t secret[] = {htole64 (atomic_load (&rm->secret[0])),
                               htole64 (atomic_load (&rm->secret[1]))};
    const uint64_t words[] = {htole64 (key->rm), htole64 (key->session), htole64 (key->n),
                              htole64 (key->token)};
    uint64_t proof;
    crypto_shorthash_siphash24 ((uint8_t *) &proof, (const uint8_t *) words, sizeof words,
                                (const uint8_t *) secret);
    return le64toh (proof);
}

static void s_secret_row (void *arg, char **values, const unsigned long *sizes)
{
    txc_rm_t *rm = arg;
    (void) sizes;
    for (int i = 0; i < 2; i++)
        atomic_store (&rm->secret[i], values[i] ? strtoull (values[i], NULL, 10) : 0);
}

/* The secret is in the table of the markers, so every copy of a marker comes with its secret. */
int my_read_secret (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    return my_query (conn, "SELECT stamp, proof FROM txcoord_branch WHERE rm = 0 AND state = 'permanent'",
                     s_secret_row, conn->rm, error);
}
