/* SPDX-License-Identifier: Apache-2.0 */
/*
 * script_xa.c - the scripts of a branch whose steps are calls of XA (X/Open C193, chapter 5).
 *
 * Such a branch has no marker.  An agent that does not find the branch takes it for ended as
 * decided.  So a script keeps each sign of another end in done.heur, even if it leaves the branch
 * to the agent.
 */
#include <stdio.h>

#include <xa.h>

#include "base/cut.h"
#include "core/branch/script.h"
#include "dialect/xa_code.h"

typedef enum state {
    STEP_START = 1,
    STEP_END,        /* before a prepare or a commit in one phase */
    STEP_END_FAILED, /* before a rollback, which follows in any case */
    STEP_PREPARE,
    STEP_ONE_PHASE,
    STEP_ROLL_BACK_OPEN, /* neither a prepare nor a commit was tried */
    STEP_UNDO,           /* the rollback after a prepare or a commit in one phase has failed */
    STEP_FORGET,         /* the script's result is already in done.status */
    STEP_COMMIT,
    STEP_COMMIT_AGAIN, /* finds out whether the branch has survived a failed commit */
    STEP_ROLL_BACK
} state_t;

static const struct {
    txc_xa_call_t call;
    xa_function_t function;
    int flags;
} s_calls[] = {
    [STEP_START] = {TXC_XA_START, XA_FN_START, TMNOFLAGS},
    [STEP_END] = {TXC_XA_END, XA_FN_END, TMSUCCESS},
    [STEP_END_FAILED] = {TXC_XA_END, XA_FN_END, TMFAIL},
    [STEP_PREPARE] = {TXC_XA_PREPARE, XA_FN_PREPARE, TMNOFLAGS},
    [STEP_ONE_PHASE] = {TXC_XA_COMMIT, XA_FN_COMMIT_ONE_PHASE, TMONEPHASE},
    [STEP_ROLL_BACK_OPEN] = {TXC_XA_ROLLBACK, XA_FN_ROLLBACK, TMNOFLAGS},
    [STEP_UNDO] = {TXC_XA_ROLLBACK, XA_FN_ROLLBACK, TMNOFLAGS},
    [STEP_FORGET] = {TXC_XA_FORGET, XA_FN_FORGET, TMNOFLAGS},
    [STEP_COMMIT] = {TXC_XA_COMMIT, XA_FN_COMMIT, TMNOFLAGS},
    [STEP_COMMIT_AGAIN] = {TXC_XA_COMMIT, XA_FN_COMMIT, TMNOFLAGS},
    [STEP_ROLL_BACK] = {TXC_XA_ROLLBACK, XA_FN_ROLLBACK, TMNOFLAGS},
};

/* A return code, with its meaning for the call that has returned it. */
typedef struct returned {
    int rc;
    txc_rm_status_t status;
    int heuristic; /* XA_HEUR*, with TXC_RM_HEURISTIC */
} returned_t;

static void s_call (script_t *self, state_t state)
{
    script_step (self, (int) state);
    self->step.call = s_calls[state].call;
    self->step.flags = s_calls[state].flags;
}

static returned_t s_read (script_t *self, const txc_sql_reply_t *reply)
{
    xa_function_t function = s_calls[self->state].function;
    returned_t returned = {.rc = reply->lost ? XAER_RMFAIL : reply->native};
    returned.status = xa_code_meaning (function, returned.rc, &returned.heuristic);
    if (returned.status == TXC_RM_OK)
        return returned;

    char text[TEXT_MAX + 1];
    cut_format (text, sizeof text, "%s: %s (%d)%s%s", xa_function_name (function), xa_code_name (returned.rc),
                returned.rc, reply->text[0] ? ": " : "", reply->text);
    int code = returned.rc == XAER_RMFAIL ? TXC_ERMFAIL : TXC_EBRANCH;
    script_set_reason (self, returned.rc == XAER_OUTSIDE ? TXC_EPROTO : code, NULL, text);
    return returned;
}

/* For a commit, X/Open defines XAER_RMERR as a rollback.  Java's drivers also use it for a lost answer. */
static bool s_is_vague (const script_t *self, returned_t returned)
{
    return returned.rc == XAER_RMERR && self->connection.dialect == TXC_DIALECT_JTA;
}

/* --- a branch that has not voted yes ------------------------------------------------------------- */

/* No agent looks for a branch that has not voted, so the script tells the resource manager to forget it. */
static void s_forget (script_t *self, int heuristic)
{
    if (heuristic == XA_HEURRB)
        self->done.status = WORK_ROLLED_BACK;
    else if (heuristic == XA_HEURCOM && self->op == WORK_COMMIT_ONE_PHASE)
        self->done.status = WORK_OK;
    else {
        self->done.status = WORK_HEURISTIC;
        self->done.heur = heuristic == XA_HEURHAZ ? HEUR_HAZARD : HEUR_MIXED;
    }
    s_call (self, STEP_FORGET);
}

static void s_started (script_t *self, returned_t returned)
{
    self->is_reusable = returned.status != TXC_RM_OK && returned.status != TXC_RM_LOST;
    script_end (self, returned.status == TXC_RM_OK ? WORK_OK : WORK_ERROR);
}

static void s_ended (script_t *self, returned_t returned)
{
    if (returned.status != TXC_RM_OK) {
        s_call (self, STEP_ROLL_BACK_OPEN);
        return;
    }
    self->may_have_ended = true;
    s_call (self, self->op == WORK_PREPARE ? STEP_PREPARE : STEP_ONE_PHASE);
}

static void s_rolled_back_open (script_t *self, returned_t returned)
{
    if (returned.status == TXC_RM_HEURISTIC)
        s_forget (self, returned.heuristic);
    else if (returned.status == TXC_RM_OK || returned.status == TXC_RM_ABSENT)
        script_end_reusable (self, WORK_ROLLED_BACK);
    else /* the branch was never prepared, so its vote is no even without the rollback */
        script_end (self, self->op == WORK_PREPARE ? WORK_ROLLED_BACK : WORK_LOST);
}

/* The branch may still hold its locks after a failed call, unless the resource manager is out of reach or
 * does not know it. */
static void s_undo (script_t *self, returned_t returned)
{
    if (returned.rc == XAER_RMFAIL || returned.rc == XAER_NOTA)
        script_end (self, WORK_LOST);
    else
        s_call (self, STEP_UNDO);
}

static void s_undone (script_t *self, returned_t returned)
{
    /* Some of Java's drivers accept the rollback of a branch that they have committed. */
    bool proves_nothing = self->op == WORK_COMMIT_ONE_PHASE && self->connection.dialect == TXC_DIALECT_JTA;
    if (returned.status == TXC_RM_HEURISTIC)
        s_forget (self, returned.heuristic);
    else if (returned.status == TXC_RM_OK && !proves_nothing)
        script_end_reusable (self, WORK_ROLLED_BACK);
    else
        script_end (self, WORK_LOST);
}

static void s_prepared (script_t *self, returned_t returned)
{
    self->done.lock = self->lock; /* such a resource manager has no lock that a branch could test */
    if (returned.status == TXC_RM_OK)
        script_end (self, WORK_OK);
    else if (returned.status == TXC_RM_READ_ONLY)
        script_end_reusable (self, WORK_READ_ONLY);
    else if (returned.status == TXC_RM_ROLLED_BACK)
        script_end_reusable (self, WORK_ROLLED_BACK);
    else if (xa_code_is_heuristic (returned.rc))
        s_forget (self, returned.rc);
    else
        s_undo (self, returned);
}

static void s_committed_one_phase (script_t *self, returned_t returned)
{
    if (returned.status == TXC_RM_OK)
        script_end_reusable (self, WORK_OK);
    else if (returned.status == TXC_RM_HEURISTIC)
        s_forget (self, returned.heuristic);
    else if (returned.status == TXC_RM_ROLLED_BACK && !s_is_vague (self, returned))
        script_end_reusable (self, WORK_ROLLED_BACK);
    else
        s_undo (self, returned);
}

/* --- a prepared branch --------------------------------------------------------------------------- */

/* The agent repeats the call, reports the heuristic end, and tells the resource manager to forget it. */
static void s_leave_heuristic (script_t *self, int heuristic)
{
    int as_decided = self->op == WORK_COMMIT ? XA_HEURCOM : XA_HEURRB;
    if (heuristic == as_decided)
        self->done.heur = HEUR_NONE;
    else if (heuristic == XA_HEURRB)
        self->done.heur = HEUR_ROLLED_BACK;
    else
        self->done.heur = heuristic == XA_HEURHAZ ? HEUR_HAZARD : HEUR_MIXED;
    script_end_reusable (self, WORK_ERROR);
}

static void s_finished (script_t *self, returned_t returned)
{
    if (returned.status == TXC_RM_OK) {
        self->done.heur = HEUR_NONE;
        script_end_reusable (self, WORK_OK);
    } else if (returned.status == TXC_RM_ABSENT)
        script_end_reusable (self, WORK_ABSENT);
    else if (returned.status == TXC_RM_HEURISTIC && !s_is_vague (self, returned))
        s_leave_heuristic (self, returned.heuristic);
    else
        script_end (self, WORK_LOST);
}

static void s_committed (script_t *self, returned_t returned)
{
    /* XA does not allow XA_RB* for a prepared branch, so the code does not prove a rollback. */
    if (s_is_vague (self, returned) || xa_code_is_rollback (returned.rc)) {
        self->done.heur = HEUR_HAZARD;
        s_call (self, STEP_COMMIT_AGAIN);
    } else
        s_finished (self, returned);
}

/* --- the scripts --------------------------------------------------------------------------------- */

static void s_first_step (script_t *self)
{
    if (self->op == SCRIPT_BEGIN && self->markers) /* a commit without a marker would look like a rollback */
        script_refuse (self, TXC_ECONFIG, NULL,
                       "this driver cannot insert commit markers, which this resource manager needs: enlist "
                       "a connection that runs SQL");
    else if (self->op == SCRIPT_BEGIN)
        s_call (self, STEP_START);
    else if (self->op == WORK_PREPARE || self->op == WORK_COMMIT_ONE_PHASE)
        s_call (self, STEP_END);
    else if (self->prepared)
        s_call (self, self->op == WORK_COMMIT ? STEP_COMMIT : STEP_ROLL_BACK);
    /* The connection is free already if the branch has ended with the vote read-only. */
    else if (self->is_reusable)
        script_end (self, WORK_OK);
    else
        s_call (self, STEP_END_FAILED);
}

void script_xa (script_t *self, const txc_sql_reply_t *reply)
{
    if (!reply) {
        s_first_step (self);
        return;
    }

    switch ((state_t) self->state) {
    case STEP_START:
        s_started (self, s_read (self, reply));
        break;
    case STEP_END:
        s_ended (self, s_read (self, reply));
        break;
    case STEP_END_FAILED:
        s_call (self, STEP_ROLL_BACK_OPEN);
        break;
    case STEP_PREPARE:
        s_prepared (self, s_read (self, reply));
        break;
    case STEP_ONE_PHASE:
        s_committed_one_phase (self, s_read (self, reply));
        break;
    case STEP_ROLL_BACK_OPEN:
        s_rolled_back_open (self, s_read (self, reply));
        break;
    case STEP_UNDO:
        s_undone (self, s_read (self, reply));
        break;
    case STEP_FORGET:
        script_end_reusable (self, (work_status_t) self->done.status);
        break;
    case STEP_COMMIT:
        s_committed (self, s_read (self, reply));
        break;
    case STEP_COMMIT_AGAIN:
    case STEP_ROLL_BACK:
        s_finished (self, s_read (self, reply));
        break;
    }
}
