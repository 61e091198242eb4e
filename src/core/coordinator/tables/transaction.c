/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/transaction.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/protocol/transitions.h"

#define GTX_MAGIC 0x7c067801u

static _Thread_local uint64_t s_reached[STATES_MAX][STATES_MAX];

#define STATE_NAME(name, text) text,

const transitions_t *gtx_transitions (void)
{
    static _Thread_local transitions_t table = {
        .machine = "global transaction",
        .n_states = GTX_STATES,
        .names = {GTX_MAP (STATE_NAME)},
        .allowed =
            {
                [GTX_NEW] = {[GTX_PREPARING] = true,      /* a commit request */
                             [GTX_ABORT_LOGGING] = true,  /* a rollback, an overdue inquiry, an operator */
                             [GTX_ELECTING] = true,       /* 3pc: the session is closed */
                             [GTX_COMMIT_LOGGING] = true, /* 3pc: the participants have decided */
                             [GTX_ABORTING] = true,       /* rolled back under an earlier leader */
                             [GTX_LAST_ASKED] = true,     /* an earlier leader has recorded an Intent */
                             [GTX_COMMITTING] = true},    /* an earlier leader has recorded a Commit */
                [GTX_PREPARING] = {[GTX_COMMIT_LOGGING] = true,
                                   [GTX_ABORT_LOGGING] = true,  /* the time-out, or a no that is not final */
                                   [GTX_ABORTING] = true,       /* a final no, or the close of the session */
                                   [GTX_PRECOMMITTING] = true,  /* 3pc */
                                   [GTX_ELECTING] = true,       /* 3pc: time-out under a later leader */
                                   [GTX_INTENT_LOGGING] = true, /* there is a last resource */
                                   [GTX_TOLD] = true,           /* all branches are read-only */
                                   [GTX_GONE] = true},          /* the log may have lost the outcome */
                [GTX_PRECOMMITTING] = {[GTX_COMMIT_LOGGING] = true,
                                       [GTX_ABORT_LOGGING] = true, /* another terminator has decided */
                                       [GTX_ELECTING] = true,
                                       [GTX_GONE] = true}, /* the session is no longer known */
                [GTX_ELECTING] = {[GTX_TERMINATING] = true,
                                  [GTX_ELECTING] = true, /* again, with a higher number */
                                  [GTX_COMMIT_LOGGING] = true,
                                  [GTX_ABORT_LOGGING] = true,
                                  [GTX_GONE] = true}, /* the session is no longer known */
                [GTX_TERMINATING] = {[GTX_COMMIT_LOGGING] = true,
                                     [GTX_ABORT_LOGGING] = true,
                                     [GTX_ELECTING] = true,
                                     [GTX_GONE] = true}, /* the session is no longer known */
                [GTX_INTENT_LOGGING] = {[GTX_LAST_ASKED] = true,
                                        [GTX_ABORTING] = true, /* the record is void */
                                        [GTX_GONE] = true},    /* it is void, and the log is an older copy */
                [GTX_LAST_ASKED] = {[GTX_COMMIT_LOGGING] = true, [GTX_ABORT_LOGGING] = true},
                [GTX_COMMIT_LOGGING] = {[GTX_COMMITTING] = true,
                                        [GTX_ABORTING] = true, /* the record is void */
                                        [GTX_GONE] = true},    /* 3pc: the session is no longer known; the
                                                                  participants know the outcome */
                [GTX_ABORT_LOGGING] =
                    {[GTX_ABORTING] = true, [GTX_GONE] = true}, /* it is void, and the log is an older copy */
                [GTX_COMMITTING] = {[GTX_ENDING] = true},
                [GTX_ABORTING] = {[GTX_TOLD] = true, [GTX_GONE] = true},
                [GTX_ENDING] = {[GTX_GONE] = true},
                [GTX_TOLD] = {[GTX_GONE] = true},
            },
    };
    table.reached = &s_reached;
    return &table;
}

const char *gtx_state_name (gtx_state_t state)
{
    return gtx_transitions()->names[state];
}

gtx_t *gtx_new (const gtrid_t *gtrid, uint32_t n_branches, const branch_ref_t *branches, uint64_t now_ms)
{
    ASSERT (n_branches <= BRANCHES_MAX);
    gtx_t *self = mem_calloc (1, sizeof *self + n_branches * sizeof self->branches[0]);
    MAGIC_SET (self, GTX_MAGIC);
    self->gtrid = *gtrid;
    self->began_ms = now_ms;
    self->deadline_ms = self->elect_ms = NEVER_MS;
    self->answer = TXC_PENDING;
    self->n_branches = n_branches;
    self->multi_branch = n_branches >= 2;
    self->last = -1;
    list_init (&self->link);
    list_init (&self->held_link);

    for (uint32_t i = 0; i < n_branches; i++) {
        self->branches[i].ref = branches[i];
        if (gtrid->mode != MODE_2PC)
            self->branches[i].ref.with_library = false; /* Only two-phase commit has enlisted branches. */
        self->branches[i].ref.read_only = false;        /* The application cannot know this. */
        list_init (&self->branches[i].barrier.link);
        self->branches[i].barrier.gtx = self;
        list_init (&self->branches[i].running.link);
        self->branches[i].running.gtrid = &self->gtrid;
    }
    return self;
}

void gtx_destroy (gtx_t **self_p)
{
    gtx_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    MAGIC_CHECK (self, GTX_MAGIC);
    ASSERT (self->timer.index == 0 && list_is_empty (&self->link) && list_is_empty (&self->held_link));
    MAGIC_CLEAR (self, GTX_MAGIC);
    for (uint32_t i = 0; i < self->n_branches; i++)
        list_remove (&self->branches[i].barrier.link);
    free (self->error);
    free (self->label);
    blob_destroy (&self->items);
    free (self);
}

/* s_allowed lists, for each state, the facts that must be true or false when a transaction enters that
 * state. */
typedef enum may { NO = 1, YES = 2, EITHER = NO | YES } may_t;

typedef struct combination {
    uint8_t answered; /* its client has the answer */
    uint8_t last;     /* a last resource may have been asked, or will be */
    char mode;        /* commit_mode_t; 0: any */
} combination_t;

static const combination_t s_allowed[GTX_STATES] = {
    [GTX_PREPARING] = {NO, NO, 0},
    [GTX_PRECOMMITTING] = {NO, NO, MODE_3PC},
    [GTX_ELECTING] = {NO, NO, MODE_3PC},
    [GTX_TERMINATING] = {NO, NO, MODE_3PC},
    [GTX_INTENT_LOGGING] = {NO, YES, MODE_2PC},
    [GTX_LAST_ASKED] = {NO, YES, 0},
    [GTX_COMMIT_LOGGING] = {NO, EITHER, 0},
    [GTX_ABORT_LOGGING] = {NO, EITHER, 0},
    [GTX_COMMITTING] = {NO, EITHER, 0},
    [GTX_ABORTING] = {NO, EITHER, 0},
    [GTX_ENDING] = {YES, EITHER, 0},
    [GTX_TOLD] = {YES, EITHER, 0},
    [GTX_GONE] = {YES, EITHER, 0},
};

static may_t s_is (bool condition)
{
    return condition ? YES : NO;
}

/* True if this leader does something in this state that lets a branch commit. */
static bool s_may_commit (gtx_state_t state)
{
    return state == GTX_PRECOMMITTING || state == GTX_INTENT_LOGGING || state == GTX_LAST_ASKED ||
           state == GTX_COMMIT_LOGGING || state == GTX_COMMITTING;
}

static void s_check (const gtx_t *self)
{
    const combination_t *allowed = &s_allowed[self->state];
    INVARIANT (allowed->answered & s_is (self->answer != TXC_PENDING));
    INVARIANT (allowed->last & s_is (self->last >= 0));
    INVARIANT (!allowed->mode || allowed->mode == self->gtrid.mode);
    ASSERT (self->answer == TXC_PENDING || !self->route);
    INVARIANT (self->passed || !s_may_commit (self->state)); /* or a snapshot could see half of it */

    switch (self->state) {
    case GTX_INTENT_LOGGING:
    case GTX_LAST_ASKED:
        INVARIANT (gtx_is_agreed_but (self, self->last));
        break;
    case GTX_PRECOMMITTING:
        INVARIANT (gtx_is_agreed (self));
        break;
    case GTX_COMMIT_LOGGING:
        INVARIANT (gtx_is_agreed (self));
        INVARIANT (!gtx_is_read_only (self) || self->gtrid.recorded || self->items || self->last >= 0);
        break;
    case GTX_ABORT_LOGGING: /* After an Intent, only the last resource's no can abort the transaction. */
        INVARIANT (self->last < 0 || self->branches[self->last].vote == VOTE_NO);
        break;
    case GTX_ENDING:
        INVARIANT (gtx_is_acknowledged (self));
        break;
    default:
        break;
    }
}

void gtx_move (gtx_t *self, gtx_state_t to)
{
    MAGIC_CHECK (self, GTX_MAGIC);
    transitions_check (gtx_transitions(), self->state, to);
    self->state = (uint8_t) to;
    for (uint32_t i = 0; i < self->n_branches; i++) {
        self->branches[i].retry = (retry_t){0};
        list_remove (&self->branches[i].barrier.link);
    }
    s_check (self);
}

void gtx_time_vote (gtx_t *self, const gtx_branch_t *branch, uint64_t now_ms)
{
    self->times.prepare_ms = (uint32_t) (now_ms - self->began_ms);
    self->times.last_voter = branch->ref.token;
}

void gtx_set_reason (gtx_t *self, const errinfo_t *error)
{
    if (self->error || !error || (error->code == TXC_OK && !error->text[0]))
        return;

    self->error = mem_alloc (sizeof *error);
    *self->error = *error;
}

bool gtx_stop_running (gtx_t *self)
{
    bool was_running = false;
    for (uint32_t i = 0; i < self->n_branches; i++)
        if (snapshots_ended (&self->branches[i].running))
            was_running = true;
    return was_running;
}

branch_ref_t gtx_branch_recorded (const gtx_branch_t *branch)
{
    branch_ref_t ref = {.token = branch->ref.token,
                        .count = branch->ref.count,
                        .marked = branch->ref.marked,
                        .read_only = branch->ref.read_only};
    memcpy (ref.rm, branch->ref.rm, sizeof ref.rm);
    return ref;
}

rec_t *gtx_fill_commit (const gtx_t *self, rec_t *record)
{
    ASSERT (record->type == REC_COMMIT);
    record->gtrid = self->gtrid;
    record->commit.by_operator = self->by_operator;
    for (uint32_t i = 0; i < self->n_branches; i++)
        if (self->branches[i].vote == VOTE_YES)
            record->branches[record->n_branches++] = gtx_branch_recorded (&self->branches[i]);
    return record;
}

int gtx_find (const gtx_t *self, const char *rm, uint64_t token)
{
    for (uint32_t i = 0; i < self->n_branches; i++)
        if (self->branches[i].ref.token == token && strcmp (self->branches[i].ref.rm, rm) == 0)
            return (int) i;
    return -1;
}

bool gtx_branch_awaits_standbys (const gtx_branch_t *branch)
{
    return !list_is_empty (&branch->barrier.link);
}

static bool s_agrees (const gtx_branch_t *branch)
{
    return branch->vote == VOTE_READ_ONLY ||
           (branch->vote == VOTE_YES && !gtx_branch_awaits_standbys (branch));
}

bool gtx_is_agreed (const gtx_t *self)
{
    return gtx_is_agreed_but (self, -1) && (self->n_branches > 0 || self->items || self->gtrid.recorded);
}

bool gtx_branch_is_enlisted (const gtx_branch_t *branch)
{
    /* An enlisted branch has run no statement at its agent. */
    return branch->ref.count == 0;
}

bool gtx_awaits_enlisted (const gtx_t *self)
{
    for (uint32_t i = 0; i < self->n_branches; i++)
        if (gtx_branch_is_enlisted (&self->branches[i]) && !self->branches[i].done)
            return true;
    return false;
}

bool gtx_is_with_library (const gtx_t *self)
{
    for (uint32_t i = 0; i < self->n_branches; i++)
        if (self->branches[i].ref.with_library && !self->branches[i].done)
            return true;
    return false;
}

bool gtx_is_committed (const gtx_t *self)
{
    return self->state == GTX_COMMITTING || self->state == GTX_ENDING;
}

bool gtx_is_decided (const gtx_t *self)
{
    return gtx_is_committed (self) || self->state == GTX_ABORTING || self->state == GTX_TOLD;
}

bool gtx_is_awaited (const gtx_t *self)
{
    for (uint32_t i = 0; i < self->n_branches; i++) {
        const gtx_branch_t *branch = &self->branches[i];

        /* A yes that the library has passed on may not count as a vote, but it shows that the branch was
         * prepared. */
        bool was_prepared =
            branch->vote == VOTE_YES || (branch->ref.vote == VOTE_YES && branch->vote != VOTE_NO);
        if (was_prepared && !branch->done)
            return true;
    }
    return false;
}

bool gtx_is_open (const gtx_t *self)
{
    return self->state == GTX_PREPARING || self->state == GTX_PRECOMMITTING || self->state == GTX_ELECTING ||
           self->state == GTX_TERMINATING;
}

bool gtx_is_agreed_but (const gtx_t *self, int index)
{
    for (uint32_t i = 0; i < self->n_branches; i++)
        if ((int) i != index && !s_agrees (&self->branches[i]))
            return false;
    return true;
}

bool gtx_is_read_only (const gtx_t *self)
{
    for (uint32_t i = 0; i < self->n_branches; i++)
        if (self->branches[i].vote != VOTE_READ_ONLY)
            return false;
    return true;
}

bool gtx_is_acknowledged (const gtx_t *self)
{
    for (uint32_t i = 0; i < self->n_branches; i++)
        if (!self->branches[i].done && self->branches[i].vote != VOTE_READ_ONLY)
            return false;
    return true;
}
