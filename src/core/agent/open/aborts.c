/* SPDX-License-Identifier: Apache-2.0 */
/* aborts.c - rolls back the branches that cannot go on. */
#include "core/agent/open/branch.h"

#include <string.h>

#include "base/check.h"

/* The victim of a deadlock is told after a random pause.  If it began again at once, both transactions would
 * meet at the same locks again. */
enum { VICTIM_LEAST_MS = 100, VICTIM_MOST_MS = 300 };

bool open_deadlock (open_t *self, const branch_id_t *id, const msg_t *message)
{
    ASSERT (message->type == MSG_DEADLOCK);
    context_t *context = self->context;
    branch_t *branch = branch_find (self, id);
    if (!branch)
        return false;
    if (branch->count != message->deadlock.statement || !branch_is_taking_work (branch)) {
        context_drop (context, message, "the branch has gone on since its wait was reported");
        return true;
    }

    /* The stop waits for a transaction that waits for this branch, so the branch begins despite the pause. */
    if (message->deadlock.ends_pause) {
        if (open_is_paused (self, id))
            admission_promote (context->admission[id->rm], branch->permit, context->paused_ms);
        return true;
    }

    char other[GTRID_MAX + 1];
    errinfo_t error;
    error_set (&error, TXC_ERM, "deadlock across databases with transaction %s: run the transaction again",
               gtrid_format (&message->deadlock.other, other));
    memcpy (error.sqlstate, "40P01", sizeof "40P01");
    if (gtrid_equal (&message->deadlock.other, &id->gtrid))
        error_set (&error, TXC_ECALL, "%s", WAITED_FOR_SIBLING);

    if (branch->state != ACTIVE && !branch->error)
        branch->reply_ms =
            context->now_ms + VICTIM_LEAST_MS + context_draw (context) % (VICTIM_MOST_MS - VICTIM_LEAST_MS);
    branch_give_up (self, branch, &error);
    return true;
}

bool open_release (open_t *self, const branch_id_t *id, int code, const char *why)
{
    branch_t *branch = branch_find (self, id);
    if (!branch || branch_has_ended (branch))
        return false;
    if (branch_is_intact (branch) || branch->state == READ_ONLY)
        branch_give_up_because (self, branch, code, why);
    return true;
}

void open_revoke (open_t *self, const branch_id_t *id)
{
    branch_t *branch = branch_find (self, id);
    if (branch && (branch_is_taking_work (branch) || branch->state == READ_ONLY))
        branch_give_up_because (self, branch, TXC_EPERM, "the key that began the branch was revoked");
}

void open_disconnected (open_t *self, const branch_id_t *id)
{
    branch_t *branch = branch_find (self, id);
    if (branch && branch_is_taking_work (branch))
        branch_give_up_because (self, branch, TXC_ECONN,
                                "the application's connection to the agent was closed before it committed");
}

void open_close (open_t *self)
{
    LIST_EACH (&self->open, link) {
        branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->state != WAITING && branch_is_taking_work (branch))
            branch_give_up_because (
                self, branch, TXC_EBRANCH,
                "the agent was stopped, and the transaction has outlasted its drain_timeout");
    }
}

void open_abandon (open_t *self, uint8_t rm, bool keeps_votes)
{
    reserved_abandon (self, rm);
    LIST_EACH (&self->open, link) {
        const branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->id.rm == rm && !(keeps_votes && branch->state == READ_ONLY))
            open_release (self, &branch->id, TXC_ERMFAIL,
                          "the agent no longer serves the database of this branch");
    }
}
