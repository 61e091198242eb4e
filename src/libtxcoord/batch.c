/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/batch.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"

enum { NOT_ROLLED_BACK = 1196 }; /* MariaDB, MySQL: a statement has written to a table without transactions */

typedef struct lane {
    list_t link;
    batch_call_t *leader; /* has the turn */
    uint64_t since_ms;    /* when it got the turn */
    list_t waiting;       /* in the order of arrival */
} lane_t;

/* --- kinds ------------------------------------------------------------------ */

static bool s_texts_are_equal (const char *a, const char *b)
{
    return strcmp (a ? a : "", b ? b : "") == 0;
}

static bool s_options_are_equal (const txc_tx_options_t *a, const txc_tx_options_t *b)
{
    bool wait_alike =
        a->timeout_ms == b->timeout_ms && a->grace_ms == b->grace_ms && !a->nonblocking == !b->nonblocking;
    bool run_alike =
        a->isolation == b->isolation && !a->parallel == !b->parallel && !a->read_only == !b->read_only;
    bool commit_alike = a->commit_return == b->commit_return && a->mode == b->mode;
    if (!wait_alike || !run_alike || !commit_alike)
        return false;
    /* A nested call must not wait in a batch that an agent holds back until the call's parent has ended. */
    if (!s_texts_are_equal (a->parent, b->parent))
        return false;

    return s_texts_are_equal (a->name, b->name) && s_texts_are_equal (a->traceparent, b->traceparent);
}

static bool s_is_same_kind (const batch_call_t *a, const batch_call_t *b)
{
    if (a->n_rms != b->n_rms || !s_options_are_equal (a->options, b->options))
        return false;
    for (int i = 0; i < a->n_rms; i++)
        if (strcmp (a->rms[i], b->rms[i]) != 0)
            return false;
    return true;
}

/* --- turns ------------------------------------------------------------------ */

void batches_init (batches_t *self)
{
    *self = (batches_t){.patience_ms = BATCH_PATIENCE_MS};
    list_init (&self->lanes);
}

static void s_stop_waiting (batches_t *self, batch_call_t *call, batch_state_t state)
{
    ASSERT (call->state == BATCH_WAITS);
    list_remove (&call->link);
    self->n_waiting--;
    call->state = state;
    call->lane = NULL;
}

static void s_give_turn (lane_t *lane, batch_call_t *call, uint64_t now_ms)
{
    if (lane->leader)
        lane->leader->lane = NULL;
    lane->leader = call;
    lane->since_ms = now_ms;
    call->lane = lane;
    call->state = BATCH_LEADS;
}

void batches_arrive (batches_t *self, batch_call_t *call, uint64_t now_ms)
{
    if (self->n_expected > 0 && !call->is_alone)
        self->n_expected--;

    LIST_EACH (&self->lanes, link) {
        lane_t *lane = CONTAINER (link, lane_t, link);
        if (!s_is_same_kind (lane->leader, call))
            continue;
        call->state = BATCH_WAITS;
        call->lane = lane;
        list_append (&lane->waiting, &call->link);
        self->n_waiting++;
        return;
    }

    lane_t *lane = calloc (1, sizeof *lane);
    if (!lane) { /* without a lane, the call runs alone */
        call->state = BATCH_LEADS;
        call->lane = NULL;
        return;
    }

    list_init (&lane->waiting);
    list_append (&self->lanes, &lane->link);
    s_give_turn (lane, call, now_ms);
}

uint64_t batches_review (batches_t *self, batch_call_t *call, uint64_t now_ms)
{
    ASSERT (call->state == BATCH_WAITS);
    lane_t *lane = call->lane;
    uint64_t slow_ms = lane->since_ms + self->patience_ms;
    if (now_ms >= call->deadline_ms)
        s_stop_waiting (self, call, BATCH_EXPIRED);
    else if (now_ms >= slow_ms) {
        s_stop_waiting (self, call, BATCH_LEADS);
        s_give_turn (lane, call, now_ms);
    }
    return slow_ms < call->deadline_ms ? slow_ms : call->deadline_ms;
}

void batches_expect (batches_t *self, uint32_t n, uint64_t now_ms)
{
    self->n_expected = n;
    self->expected_ms = now_ms + BATCH_LINGER_MS;
}

static bool s_has_waiting (const lane_t *lane, int least)
{
    for (const list_t *link = lane->waiting.next; link != &lane->waiting && least > 0; link = link->next)
        least--;
    return least == 0;
}

uint64_t batches_linger_ms (const batches_t *self, const batch_call_t *leader, uint64_t now_ms)
{
    const lane_t *lane = leader->lane;
    if (!lane || leader->is_alone || self->n_expected == 0)
        return 0;

    /* Batches of other kinds can end meanwhile, and must not prolong the wait. */
    uint64_t until_ms = lane->since_ms + BATCH_LINGER_MS;
    if (until_ms > self->expected_ms)
        until_ms = self->expected_ms;
    return now_ms < until_ms && !s_has_waiting (lane, BATCH_CALLS - 1) ? until_ms : 0;
}

batch_call_t *batch_leader (const batch_call_t *call)
{
    ASSERT (call->state == BATCH_WAITS);
    return call->lane->leader;
}

void batches_leave (batches_t *self, batch_call_t *call)
{
    s_stop_waiting (self, call, BATCH_EXPIRED);
}

int batches_gather (batches_t *self, batch_call_t *leader, uint64_t now_ms, batch_call_t *batch[BATCH_CALLS])
{
    ASSERT (leader->state == BATCH_LEADS);
    int n = 0, n_statements = leader->n_statements;
    size_t size = leader->size;
    batch[n++] = leader;

    /* The wait for further calls does not make the batch slow. */
    if (leader->lane)
        leader->lane->since_ms = now_ms;
    if (!leader->lane || leader->is_alone || leader->deadline_ms <= now_ms)
        return n;

    LIST_EACH (&leader->lane->waiting, link) {
        batch_call_t *call = CONTAINER (link, batch_call_t, link);
        if (call->is_alone || call->deadline_ms <= now_ms)
            continue;
        n_statements += call->n_statements;
        size += call->size;
        if (n == BATCH_CALLS || n_statements > BATCH_STATEMENTS || size > BATCH_BYTES)
            break;
        s_stop_waiting (self, call, BATCH_TAKEN);
        batch[n++] = call;
    }
    return n;
}

/* True if the next batch may start before this one has committed.  Usually it should wait, because the
 * callers of this batch often call again at once.  The next batch is then about twice as large, which saves a
 * third of the processor time.  That is no gain if it is full anyway, or if the time goes to slow disks or
 * networks. */
bool batch_may_overlap (const batch_call_t *leader, uint64_t now_ms)
{
    const lane_t *lane = leader->lane;

    /* At REPEATABLE READ and above, the next batch would fix its view before this one commits, and fail on
     * each common row. */
    if (!lane || leader->options->isolation >= TXC_ISOLATION_REPEATABLE_READ)
        return false;
    return s_has_waiting (lane, BATCH_CALLS) || leader->is_alone || now_ms >= lane->since_ms + BATCH_SLOW_MS;
}

batch_call_t *batches_pass (batches_t *self, batch_call_t *leader, uint64_t now_ms)
{
    ASSERT (leader->state == BATCH_LEADS);
    lane_t *lane = leader->lane;
    if (!lane)
        return NULL;

    if (list_is_empty (&lane->waiting)) {
        leader->lane = NULL;
        list_remove (&lane->link);
        free (lane);
        return NULL;
    }

    batch_call_t *next = CONTAINER (lane->waiting.next, batch_call_t, link);
    s_stop_waiting (self, next, BATCH_LEADS);
    s_give_turn (lane, next, now_ms);
    return next;
}

/* --- rules ------------------------------------------------------------------ */

bool batch_admits (const char *sql)
{
    static const char *const verbs[] = {"UPDATE", "INSERT", "SELECT", "DELETE", "WITH", "MERGE", "REPLACE"};
    sql += strspn (sql, " \t\r\n(");
    size_t size = strcspn (sql, " \t\r\n");
    for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++)
        if (size == strlen (verbs[i]) && strncasecmp (sql, verbs[i], size) == 0)
            return sql[size] && !strcasestr (sql, "set_config");
    return false;
}

/* Every outcome but a rollback leaves it possible that the batch has committed, even a retryable error. */
bool batch_runs_again (int n, int outcome, const txc_error_info_t *own)
{
    return n > 1 && outcome == TXC_ROLLED_BACK && !(own && own->native == NOT_ROLLED_BACK);
}
