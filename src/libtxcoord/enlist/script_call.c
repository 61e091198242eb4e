/* Branches for which the library runs no SQL: each operation is one call of the driver. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include <txcoord/txc_rm.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/enlist/enlisted.h"

static txc_branch_name_t s_name (const enlisted_t *self)
{
    txc_branch_name_t name = {.format_id = FORMAT_ID,
                              .markers = self->markers,
                              .mode = self->key.mode,
                              .lock = self->lock,
                              .database = self->database,
                              .rm = self->key.rm,
                              .session = self->key.session,
                              .n = self->key.n,
                              .token = self->key.token};
    const char *colon = strchr (self->gid, ':');
    ASSERT (colon != NULL && colon - self->gid < (long) sizeof name.gtrid);
    snprintf (name.gtrid, sizeof name.gtrid, "%.*s", (int) (colon - self->gid), self->gid);
    copy_text (name.bqual, sizeof name.bqual, colon + 1);
    return name;
}

static txc_driver_called_t s_call (enlisted_t *self, txc_driver_call_t what)
{
    txc_branch_name_t name = s_name (self);
    char text[256] = "";
    int called = self->driver.call (self->arg, (int) what, &name, text);
    int code = called == TXC_CALLED_UNKNOWN   ? TXC_ERMFAIL
               : called == TXC_CALLED_OUTSIDE ? TXC_EPROTO
                                              : TXC_EBRANCH;
    if (called != TXC_CALLED_DONE && called != TXC_CALLED_READ_ONLY)
        script_set_reason (self, code, NULL, text[0] ? text : "the enlisted branch's driver failed");
    return (txc_driver_called_t) called;
}

/* An unknown result counts as a lost connection, which leaves the branch to the agent. */
static work_status_t s_status (txc_driver_called_t called)
{
    switch (called) {
    case TXC_CALLED_DONE:
        return WORK_OK;
    case TXC_CALLED_READ_ONLY:
        return WORK_READ_ONLY;
    case TXC_CALLED_NEVER:
        return WORK_ROLLED_BACK;
    case TXC_CALLED_ABSENT:
        return WORK_ABSENT;
    case TXC_CALLED_REFUSED:
        return WORK_ERROR;
    case TXC_CALLED_UNKNOWN:
    case TXC_CALLED_OUTSIDE: /* these three are not valid answers to this call */
    case TXC_CALLED_MIXED:
    case TXC_CALLED_HAZARD:
        break;
    }
    return WORK_LOST;
}

static work_status_t s_one_phase (enlisted_t *self)
{
    self->doubtful = true; /* without a clear answer, the branch may be committed */
    txc_driver_called_t called = s_call (self, TXC_CALL_ONE_PHASE);
    if (called != TXC_CALLED_MIXED && called != TXC_CALLED_HAZARD)
        return s_status (called);
    self->done.heur = called == TXC_CALLED_MIXED ? HEUR_MIXED : HEUR_HAZARD;
    return WORK_HEURISTIC;
}

/* Rolls back a branch that has failed.  This is a final no only if the driver confirms it. */
static work_status_t s_refuse (enlisted_t *self)
{
    script_set_reason (self, TXC_ERM, NULL, "a statement of the enlisted branch had failed");
    return s_call (self, TXC_CALL_ROLLBACK_OPEN) == TXC_CALLED_DONE ? WORK_ROLLED_BACK : WORK_LOST;
}

static work_status_t s_end (enlisted_t *self)
{
    bool commit = self->op == WORK_COMMIT;
    if (self->prepared) {
        txc_driver_called_t called = s_call (self, commit ? TXC_CALL_COMMIT : TXC_CALL_ROLLBACK);
        if (!commit || called != TXC_CALLED_NEVER)
            return s_status (called);
        self->done.heur = HEUR_ROLLED_BACK;
        return WORK_ERROR;
    }
    if (self->read_only || commit)
        return WORK_OK; /* a read-only branch has ended with its vote */
    return s_status (s_call (self, TXC_CALL_ROLLBACK_OPEN));
}

static work_status_t s_begin (enlisted_t *self)
{
    /* The agent would take a commit without a marker for a rollback. */
    if (self->markers && self->driver.dialect == TXC_DIALECT_CALLS) {
        script_set_reason (
            self, TXC_ECONFIG, NULL,
            "this driver cannot insert commit markers: enlist a connection that runs SQL, or set "
            "markers = 0 for this resource manager in txagent.cfg");
        return WORK_ERROR;
    }
    return s_call (self, TXC_CALL_BEGIN) == TXC_CALLED_DONE ? WORK_OK : WORK_ERROR;
}

static work_status_t s_prepare (enlisted_t *self)
{
    work_status_t status = self->failed ? s_refuse (self) : s_status (s_call (self, TXC_CALL_PREPARE));
    self->read_only = status == WORK_READ_ONLY;
    self->done.lock = self->lock; /* such a resource manager has no lock that a branch could test */
    return status;
}

static work_status_t s_run (enlisted_t *self)
{
    if (self->op == SCRIPT_BEGIN)
        return s_begin (self);
    if (self->driver.dialect == TXC_DIALECT_ELSEWHERE)
        return WORK_LOST; /* only the agent can see the branch */
    if (self->op == WORK_PREPARE)
        return s_prepare (self);
    if (self->op == WORK_COMMIT_ONE_PHASE)
        return self->failed ? s_refuse (self) : s_one_phase (self);
    return s_end (self);
}

void script_call (enlisted_t *self)
{
    script_end (self, s_run (self));
}
