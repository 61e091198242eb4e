/* SPDX-License-Identifier: Apache-2.0 */
#include "base/proof.h"

#include <sodium.h>

enum { WORDS_MAX = 7, WORD_SIZE = 8 };

static proof_key_t s_digest (const uint64_t *words, size_t count)
{
    uint8_t input[WORDS_MAX * WORD_SIZE], digest[crypto_hash_sha256_BYTES];
    for (size_t i = 0; i < count * WORD_SIZE; i++)
        input[i] = (uint8_t) (words[i / WORD_SIZE] >> (56 - 8 * (i % WORD_SIZE)));
    crypto_hash_sha256 (digest, input, count * WORD_SIZE);

    proof_key_t result = {0, 0};
    for (size_t i = 0; i < WORD_SIZE; i++) {
        result.high = result.high << 8 | digest[i];
        result.low = result.low << 8 | digest[WORD_SIZE + i];
    }
    return result;
}

proof_key_t proof_session_key (proof_key_t secret, uint64_t rm, uint64_t session)
{
    return s_digest ((const uint64_t[]){secret.high, secret.low, rm, session}, 4);
}

uint64_t proof_of_marker (proof_key_t session_key, uint64_t n, uint64_t token)
{
    return s_digest ((const uint64_t[]){session_key.high, session_key.low, n, token}, 4).high;
}

uint64_t proof_pad (proof_key_t key, uint64_t n)
{
    return s_digest ((const uint64_t[]){key.high, key.low, n}, 3).high;
}

branch_proof_t proof_of_branch (proof_key_t session_key, uint64_t n, uint64_t token)
{
    return (branch_proof_t){proof_of_marker (session_key, n, token), proof_pad (session_key, n)};
}

uint64_t proof_of_login (branch_proof_t proof, uint32_t login)
{
    return proof_pad ((proof_key_t){proof.marker, proof.pad}, login);
}

uint64_t proof_seal (uint64_t nonce, const gtrid_t *gtrid)
{
    const uint64_t words[] = {nonce, gtrid->cluster, gtrid->session, gtrid->n,
                              (uint64_t) gtrid_letter (gtrid)};
    return s_digest (words, 5).high;
}

/* Tokens are the upper half of this digest, and vouchers the lower one.  So neither reveals the other. */
static proof_key_t s_of_callee (proof_key_t secret, const gtrid_t *gtrid, const char *rm, uint64_t number)
{
    const uint64_t words[] = {secret.high,    secret.low, rm_key (gtrid->cluster, rm),
                              gtrid->session, gtrid->n,   (uint64_t) gtrid_letter (gtrid),
                              number};
    return s_digest (words, 7);
}

uint64_t proof_callee_token (proof_key_t secret, const gtrid_t *gtrid, const char *rm, uint64_t part)
{
    return token_make (gtrid, s_of_callee (secret, gtrid, rm, part).high);
}

/* Four rounds of a Feistel network make a permutation from a keyed function (Luby and Rackoff, 1988). */
enum { FEISTEL_ROUNDS = 4 };

static uint64_t s_round (proof_key_t key, uint64_t n, uint64_t round, uint64_t half)
{
    return s_digest ((const uint64_t[]){key.high, key.low, n, round, half, 0}, 6).high >> 32;
}

uint64_t proof_callee_pad (proof_key_t session_key, uint64_t n, uint64_t token)
{
    uint64_t halves[2] = {token >> 32, token & UINT32_MAX};
    for (unsigned round = 0; round < FEISTEL_ROUNDS; round++)
        halves[round % 2] ^= s_round (session_key, n, round, halves[1 - round % 2]);
    return (halves[0] << 32 | halves[1]) ^ token;
}

uint64_t proof_unmask_callee (proof_key_t session_key, uint64_t n, uint64_t masked)
{
    uint64_t halves[2] = {masked >> 32, masked & UINT32_MAX};
    for (unsigned round = FEISTEL_ROUNDS; round-- > 0;)
        halves[round % 2] ^= s_round (session_key, n, round, halves[1 - round % 2]);
    return halves[0] << 32 | halves[1];
}

uint64_t proof_voucher (proof_key_t secret, const gtrid_t *gtrid, const char *rm, uint64_t token)
{
    return s_of_callee (secret, gtrid, rm, token).low | 1;
}

uint64_t proof_rollback_voucher (uint64_t voucher)
{
    /* A failed receipt can pass through several callers, and each of them converts its vouchers.  So a
     * converted voucher must stay as it is.  Only an original has the lowest bit; the second bit keeps a
     * converted one from being 0. */
    if (!(voucher & 1))
        return voucher;
    return s_digest (&voucher, 1).high << 2 | 2;
}
