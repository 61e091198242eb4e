/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/quorum.h"

#include <string.h>

#include "base/check.h"

uint64_t number_above (uint64_t highest, uint32_t participant)
{
    ASSERT (participant < NUMBER_PARTICIPANTS);
    return (highest / NUMBER_PARTICIPANTS + 1) * NUMBER_PARTICIPANTS + participant;
}

static uint32_t s_count (uint64_t mask)
{
    uint32_t count = 0;
    for (; mask; mask &= mask - 1)
        count++;
    return count;
}

static bool s_is_majority (const quorum_t *self, uint64_t mask)
{
    return s_count (mask) > self->n_participants / 2;
}

void quorum_elect (quorum_t *self, uint64_t number, uint32_t n_branches)
{
    ASSERT (n_branches >= 1 && n_branches <= BRANCHES_MAX && number > NUMBER_FIRST);
    memset (self, 0, sizeof *self);
    self->phase = QUORUM_ELECTING;
    self->number = number;
    self->n_participants = n_branches + 1;
}

void quorum_heard (quorum_t *self, uint32_t participant, uint64_t attempt, uint8_t kind)
{
    ASSERT (self->phase == QUORUM_ELECTING && participant < self->n_participants);
    self->heard |= UINT64_C (1) << participant;

    if (attempt < self->attempt || attempt == 0)
        return;

    /* E3PC commits only if all participants with the highest last_attempt are pre-committed. */
    self->committing = kind == VOTE_YES && (attempt > self->attempt || self->committing);
    self->attempt = attempt;
}

bool quorum_is_elected (const quorum_t *self)
{
    return self->phase == QUORUM_ELECTING && s_is_majority (self, self->heard);
}

uint8_t quorum_choice (const quorum_t *self)
{
    ASSERT (quorum_is_elected (self));
    return self->committing ? VOTE_YES : VOTE_NO;
}

void quorum_attempt (quorum_t *self, uint64_t number, uint8_t kind, uint32_t n_branches)
{
    ASSERT (n_branches >= 1 && n_branches <= BRANCHES_MAX);
    ASSERT (kind == VOTE_YES || (kind == VOTE_NO && number > NUMBER_FIRST));

    /* Except under NUMBER_FIRST, a terminator must be elected, and must follow the rule of quorum_choice. */
    INVARIANT (number == NUMBER_FIRST || (number == self->number && kind == quorum_choice (self)));

    memset (self, 0, sizeof *self);
    self->phase = QUORUM_ATTEMPTING;
    self->number = number;
    self->kind = kind;
    self->n_participants = n_branches + 1;
}

void quorum_acked (quorum_t *self, uint32_t participant)
{
    ASSERT (self->phase == QUORUM_ATTEMPTING && participant < self->n_participants);
    self->acked |= UINT64_C (1) << participant;
}

bool quorum_is_decided (const quorum_t *self)
{
    return self->phase == QUORUM_ATTEMPTING && s_is_majority (self, self->acked);
}
