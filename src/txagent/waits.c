/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/waits.h"

#include <stdlib.h>

#include "base/mem.h"

enum { PARTIES_MAX = 512, WORD = 64, WORDS = PARTIES_MAX / WORD };

/* The graph of waits.  Each party (a session, or a prepared branch) has an index, and two sets of parties
 * with one bit for each index. */
typedef struct graph {
    uint32_t n;
    party_t parties[PARTIES_MAX];
    uint64_t waits[PARTIES_MAX][WORDS];   /* the parties that it waits for directly */
    uint64_t reached[PARTIES_MAX][WORDS]; /* the branches that it waits for */
} graph_t;

static bool s_has (const uint64_t *bits, uint32_t i)
{
    return (bits[i / WORD] >> (i % WORD)) & 1;
}

static void s_set (uint64_t *bits, uint32_t i)
{
    bits[i / WORD] |= UINT64_C (1) << (i % WORD);
}

static bool s_is_branch (const party_t *party)
{
    return !gtrid_is_none (&party->id.gtrid);
}

static bool s_is_same (const party_t *a, const party_t *b)
{
    if (a->session != 0 && b->session != 0)
        return a->session == b->session;
    return a->session == b->session && branch_id_equal (&a->id, &b->id);
}

/* Returns the party's index, or PARTIES_MAX if the graph is full. */
static uint32_t s_index (graph_t *self, const party_t *party)
{
    uint32_t i = 0;
    while (i < self->n && !s_is_same (&self->parties[i], party))
        i++;
    if (i == self->n && i < PARTIES_MAX)
        self->parties[self->n++] = *party;
    return i;
}

/* Finds the branches that the waiter waits for, directly or through sessions without a branch. */
static void s_follow (graph_t *self, uint32_t waiter)
{
    uint64_t seen[WORDS] = {0};
    uint32_t stack[PARTIES_MAX], n = 0;
    stack[n++] = waiter;
    while (n > 0) {
        uint32_t at = stack[--n];
        for (uint32_t i = 0; i < self->n; i++) {
            if (!s_has (self->waits[at], i) || s_has (seen, i))
                continue;
            s_set (seen, i);
            if (s_is_branch (&self->parties[i]))
                s_set (self->reached[waiter], i);
            else
                stack[n++] = i;
        }
    }
}

/* Drops the waits that follow from others: if i waits for j, and j for k, then the wait of i for k is
 * dropped. There are many of these, because each waiter for a row waits for all that came before it.  The
 * waits are dropped one after the other, so no cycle is broken. */
static void s_reduce (graph_t *self)
{
    for (uint32_t i = 0; i < self->n; i++)
        for (uint32_t j = 0; j < self->n; j++) {
            if (j == i || !s_has (self->reached[i], j))
                continue;
            bool waits_for_itself = s_has (self->reached[j], j);
            for (uint32_t w = 0; w < WORDS; w++)
                self->reached[i][w] &= ~self->reached[j][w];
            if (waits_for_itself)
                s_set (self->reached[i], j);
        }
}

static blob_t *s_pairs (const graph_t *self)
{
    buffer_t pairs = {0};
    for (uint32_t i = 0; i < self->n; i++)
        for (uint32_t j = 0; j < self->n && ARRAY_COUNT (wait_pair_t, pairs) < LOCK_WAITS_MAX; j++)
            if (i != j && s_has (self->reached[i], j))
                buffer_add (&pairs, &(wait_pair_t){self->parties[i].id, self->parties[j].id},
                            sizeof (wait_pair_t));

    blob_t *blob = blob_new (pairs.bytes, pairs.size);
    free (pairs.bytes);
    return blob;
}

blob_t *waits_between_branches (const seen_wait_t *waits, uint32_t n_waits)
{
    if (n_waits == 0)
        return blob_new (NULL, 0);

    graph_t *self = mem_calloc (1, sizeof *self);
    for (uint32_t i = 0; i < n_waits; i++) {
        uint32_t waiter = s_index (self, &waits[i].waiter), blocker = s_index (self, &waits[i].blocker);
        if (waiter < PARTIES_MAX && blocker < PARTIES_MAX)
            s_set (self->waits[waiter], blocker);
    }

    for (uint32_t i = 0; i < self->n; i++)
        if (s_is_branch (&self->parties[i]))
            s_follow (self, i);

    s_reduce (self);
    blob_t *pairs = s_pairs (self);
    free (self);
    return pairs;
}
