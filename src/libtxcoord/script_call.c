/* Branches that no SQL begins and ends: each piece of work is one call of the driver. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include <txcoord/txc_rm.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/enlisted.h"

/* The branch's name, out of the gid. */
static txc_branch_name_t s_name (const enlisted_t *self)
{
    txc_branch_name_t name = {.format_id = FORMAT_ID};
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
    if (called != TXC_CALLED_DONE && called != TXC_CALLED_READ_ONLY && called != TXC_CALLED_ELSEWHERE)
        script_blame (self, code, NULL, text[0] ? text : "the enlisted branch's driver failed");
    return (txc_driver_called_t) called;
}

/* What cannot be told is what a lost connection is: the agent sees to it. */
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
    case TXC_CALLED_ELSEWHERE:
    case TXC_CALLED_OUTSIDE: /* no answers to this */
    case TXC_CALLED_MIXED:
    case TXC_CALLED_HAZARD:
        break;
    }
    return WORK_LOST;
}

static work_status_t s_one_phase (enlisted_t *self)
{
    txc_driver_called_t called = s_call (self, TXC_CALL_ONE_PHASE);
    if (called != TXC_CALLED_MIXED && called != TXC_CALLED_HAZARD)
        return s_status (called);
    self->done.heur = called == TXC_CALLED_MIXED ? HEUR_MIXED : HEUR_HAZARD;
    return WORK_HEURISTIC;
}

/* Roll back what has failed: it is a no for sure only if the driver says that it is gone. */
static work_status_t s_refuse (enlisted_t *self)
{
    script_blame (self, TXC_ERM, NULL, "a statement of the enlisted branch had failed");
    return s_call (self, TXC_CALL_ROLLBACK_OPEN) == TXC_CALLED_DONE ? WORK_ROLLED_BACK : WORK_LOST;
}

static work_status_t s_end (enlisted_t *self)
{
    bool commit = self->op == WORK_COMMIT;
    if (self->prepared) {
        txc_driver_called_t called = s_call (self, commit ? TXC_CALL_COMMIT : TXC_CALL_ROLLBACK);
        if (!commit || called != TXC_CALLED_NEVER)
            return s_status (called);
        self->done.heur = HEUR_ROLLED_BACK; /* its agent finds and reports it, too */
        return WORK_ERROR;
    }
    if (self->read_only || commit)
        return WORK_OK; /* it ended when it was to be prepared */
    return s_status (s_call (self, TXC_CALL_ROLLBACK_OPEN));
}

void script_call (enlisted_t *self)
{
    work_status_t status;
    switch (self->op) {
    case SCRIPT_GREET:
        snprintf (self->done.evidence, sizeof self->done.evidence, TXC_RM_NO_SESSION);
        status = WORK_OK;
        break;
    case SCRIPT_BEGIN:
        status = s_call (self, TXC_CALL_BEGIN) == TXC_CALLED_DONE ? WORK_OK : WORK_ERROR;
        break;
    case WORK_PREPARE:
        status = self->failed ? s_refuse (self) : s_status (s_call (self, TXC_CALL_PREPARE));
        self->read_only = status == WORK_READ_ONLY;
        break;
    case WORK_COMMIT_ONE_PHASE:
        status = self->failed ? s_refuse (self) : s_one_phase (self);
        break;
    default:
        status = s_end (self);
    }
    script_end (self, status);
}
