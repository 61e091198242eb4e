/* SPDX-License-Identifier: Apache-2.0 */
/* timers.c - reviews the branches whose time or session is over. */
#include "core/agent/open/branch.h"

enum { SESSIONS_MAX = 16384 }; /* beyond this number, the sessions without branches are forgotten */

/* Asks the leader about the branch.  Its transaction may have been aborted although the session is still
 * open, and the order may have been lost. */
static void s_inquire (open_t *self, branch_t *branch)
{
    context_t *context = self->context;
    bool has_voted = branch->state == READ_ONLY;
    branch->review_ms =
        has_voted ? context_again_ms (context, branch->since_ms, context->config.inquiry_ms, INQUIRY_MAX_MS)
                  : context->now_ms + OPEN_INQUIRY_MS;

    branch_set_timer (self, branch);
    msg_t *inquiry = context_inquire (context, &branch->id);
    inquiry->inquiry.age_ms = context->now_ms - branch->began_ms;
    inquiry->inquiry.timeout_ms = (uint32_t) (branch->deadline_ms - branch->began_ms);
    inquiry->inquiry.swept_slot = context->rms[branch->id.rm].swept_slot;
    inquiry->inquiry.read_only = has_voted;

    /* An open branch has not voted, so no other participant of a three-phase commit can have decided to
     * commit: that is what `only` tells the leader here.  `young` says that the branch began under the
     * present leader, so that no restored log can have lost its commit. */
    inquiry->inquiry.only = !has_voted;
    inquiry->inquiry.young = epoch_compare (branch->epoch, context->epoch) == 0;
}

static void s_send_withheld_replies (open_t *self, branch_t *branch)
{
    branch->reply_ms = 0;
    branch_set_timer (self, branch);
    LIST_EACH (&branch->statements.list, link) {
        branch_statement_t *statement = CONTAINER (link, branch_statement_t, link);
        if (statement->state == STATEMENT_DONE)
            branch_reply (self, branch, statement);
    }
}

/* Refuses a branch that has got no permit in time.  A stopping agent lets it wait on, because its own pause
 * is no overload.  Neither is a pause of the decisions, whose cause may lie in another database.  But a key
 * with a limit is told of it.  A branch with a reserved connection waits only for the branch before it. */
static void s_waited_too_long (open_t *self, branch_t *branch)
{
    context_t *context = self->context;
    if (context->stop_state != STOP_SERVING || branch->permit->use == PERMIT_FOLLOWS ||
        (!branch->permit->key_limit &&
         admission_awaits_decisions (context->admission[branch->id.rm], context->now_ms))) {
        branch->review_ms = NEVER_MS;
        branch_set_timer (self, branch);
        return;
    }

    errinfo_t error;
    error_set (&error, TXC_EOVERLOAD,
               "no connection has become free in half of the time-out: see txctl waits%s%s",
               branch->permit->key_limit ? ", and the key's limit (branches= in the keyring)" : "",
               admission_has_parked (context->admission[branch->id.rm])
                   ? "; idle sessions of txsql keep connections until they end, or run \\disconnect"
                   : "");
    context->rms[branch->id.rm].queue.n_refused++;
    branch_give_up (self, branch, &error);
}

uint64_t open_next_ms (const open_t *self)
{
    return earlier_ms (heap_next_ms (&self->timers), self->idle_due_ms);
}

void open_tick (open_t *self)
{
    uint64_t now_ms = self->context->now_ms;
    for (heap_node_t *node; (node = heap_pop (&self->timers, now_ms)) != NULL;) {
        branch_t *branch = CONTAINER (node, branch_t, timer);
        if (branch->reply_ms && branch->reply_ms <= now_ms)
            s_send_withheld_replies (self, branch);
        else if (branch_is_intact (branch) && branch->deadline_ms <= now_ms)
            branch_give_up_because (self, branch, TXC_ETIMEDOUT,
                                    branch->key
                                        ? "the transaction's time-out, or the limit of its key (timeout= "
                                          "in the keyring), passed before it was committed"
                                        : "the transaction's time-out passed before it was committed");
        else if (branch->state == WAITING)
            s_waited_too_long (self, branch);
        else
            s_inquire (self, branch);
    }

    reserved_tick (self);

    /* A forgotten floor lets a very late first statement begin a branch.  That branch gets a new token, so no
     * commit lists it. */
    if (self->sessions.count > SESSIONS_MAX)
        branch_forget_idle_sessions (self);
}

void open_list_sessions (const open_t *self, buffer_t *numbers)
{
    LIST_EACH (&self->open, link)
        context_name_session (self->context, numbers, &CONTAINER (link, branch_t, link)->id.gtrid);
}

void open_closed (open_t *self, const closed_sessions_t *closed)
{
    LIST_EACH (&self->open, link) {
        branch_t *branch = CONTAINER (link, branch_t, link);
        if (!closed_sessions_have (closed, &branch->id.gtrid))
            continue;
        if (branch_is_taking_work (branch))
            branch_give_up_because (
                self, branch, TXC_ESESSION,
                "the application's session was closed, or lost its connection, before it committed");
        else if (branch->state == READ_ONLY)
            s_inquire (self, branch);
    }
}

void open_inquire_about (open_t *self, const closed_sessions_t *sessions)
{
    LIST_EACH (&self->open, link) {
        branch_t *branch = CONTAINER (link, branch_t, link);
        bool has_locks = branch->state == ACTIVE || branch->state == EXECUTING || branch->state == READ_ONLY;
        if (has_locks && branch_is_intact (branch) && closed_sessions_have (sessions, &branch->id.gtrid))
            s_inquire (self, branch);
    }
}
