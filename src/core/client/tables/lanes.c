/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/lanes.h"

#include <stdlib.h>
#include <string.h>

#include "base/heap.h"

_Static_assert((int) BATCH_STATEMENTS <= (int) STATEMENT_LIST_MAX &&
                   (int) BATCH_BYTES <= (int) STATEMENT_LIST_BYTES,
               "a batch fits into one EXEC");

typedef struct lane {
    list_t link;
    list_t waiting; /* in the order of arrival */
    uint32_t n_waiting;
    turn_t *turn;      /* NULL: the turn is free */
    uint64_t since_ms; /* when the turn was last taken or given back */

    /* The kind.  With different resource managers, the failure of one would delay those who do not use it. */
    batch_options_t options;
    bool is_parallel;
    int n_rms;
    char rms[BRANCHES_MAX][RM_NAME_MAX + 1]; /* in the order in which the commits visit them */
} lane_t;

void lanes_init (lanes_t *self)
{
    *self = (lanes_t){0};
    list_init (&self->all);
}

void lanes_fini (lanes_t *self)
{
    LIST_EACH (&self->all, link)
        free (CONTAINER (link, lane_t, link));
}

/* --- waiting ------------------------------------------------------------------------ */

static bool s_options_are_equal (const batch_options_t *a, const batch_options_t *b)
{
    bool wait_alike = a->timeout_ms == b->timeout_ms && a->grace_ms == b->grace_ms && a->flags == b->flags;
    bool run_alike = a->isolation == b->isolation && a->mode == b->mode && a->read_only == b->read_only;
    return wait_alike && run_alike && gtrid_equal (&a->parent, &b->parent) &&
           strcmp (a->label, b->label) == 0;
}

static bool s_is_lane_of (const lane_t *lane, const batch_call_t *call)
{
    const statement_set_t *set = call->set;
    if (lane->n_rms != set->n_rms || lane->is_parallel != set->form.is_parallel)
        return false;
    for (int i = 0; i < lane->n_rms; i++)
        if (strcmp (lane->rms[i], set->rms[i]) != 0)
            return false;
    return s_options_are_equal (&lane->options, &call->options);
}

/* Returns the lane of the commit's kind, and adds it if necessary.  NULL: there is no memory. */
static lane_t *s_lane (lanes_t *self, const batch_call_t *call, uint64_t now_ms)
{
    LIST_EACH (&self->all, link)
        if (s_is_lane_of (CONTAINER (link, lane_t, link), call))
            return CONTAINER (link, lane_t, link);

    lane_t *lane = calloc (1, sizeof *lane);
    if (!lane)
        return NULL;

    list_init (&lane->waiting);
    lane->since_ms = now_ms;
    lane->options = call->options;
    lane->is_parallel = call->set->form.is_parallel;
    lane->n_rms = call->set->n_rms;
    memcpy (lane->rms, call->set->rms, sizeof lane->rms);
    list_append (&self->all, &lane->link);
    return lane;
}

static void s_free_if_idle (lane_t *lane)
{
    if (lane->turn || lane->n_waiting > 0)
        return;
    list_remove (&lane->link);
    free (lane);
}

bool lanes_add (lanes_t *self, batch_call_t *call, uint64_t now_ms)
{
    if (self->n_expected > 0 && !call->is_alone)
        self->n_expected--;

    call->lane = s_lane (self, call, now_ms);
    if (!call->lane)
        return false;
    list_append (&call->lane->waiting, &call->link);
    call->lane->n_waiting++;
    return true;
}

void lanes_remove (batch_call_t *call)
{
    lane_t *lane = call->lane;
    if (!lane)
        return;
    call->lane = NULL;
    list_remove (&call->link);
    lane->n_waiting--;
    s_free_if_idle (lane);
}

void lanes_expect (lanes_t *self, uint32_t n, uint64_t now_ms)
{
    self->n_expected = n;
    self->expected_ms = now_ms + BATCH_LINGER_MS;
}

/* --- turns -------------------------------------------------------------------------- */

static batch_call_t *s_first (const lane_t *lane)
{
    return CONTAINER (lane->waiting.next, batch_call_t, link);
}

static uint64_t s_due_ms (const lanes_t *self, const lane_t *lane)
{
    if (lane->n_waiting == 0)
        return NEVER_MS;
    if (lane->turn)
        return earlier_ms (lane->since_ms + BATCH_PATIENCE_MS, s_first (lane)->deadline_ms);
    if (self->n_expected == 0 || s_first (lane)->is_alone || lane->n_waiting >= BATCH_CALLS)
        return 0;

    /* Batches of other kinds can end meanwhile, and must not prolong the wait. */
    return earlier_ms (lane->since_ms + BATCH_LINGER_MS, self->expected_ms);
}

uint64_t lanes_next_ms (const lanes_t *self)
{
    uint64_t next = NEVER_MS;
    LIST_EACH (&self->all, link)
        next = earlier_ms (next, s_due_ms (self, CONTAINER (link, lane_t, link)));
    return next;
}

batch_call_t *lanes_due (lanes_t *self, uint64_t now_ms)
{
    LIST_EACH (&self->all, link) {
        const lane_t *lane = CONTAINER (link, lane_t, link);
        if (s_due_ms (self, lane) <= now_ms)
            return s_first (lane);
    }
    return NULL;
}

int lanes_gather (batch_call_t *first, turn_t *turn, uint64_t now_ms, batch_call_t *batch[BATCH_CALLS])
{
    lane_t *lane = turn->lane = first->lane;
    if (lane->turn)
        lane->turn->lane = NULL;
    lane->turn = turn;
    lane->since_ms = now_ms;

    int n = 0, n_statements = 0;
    size_t size = 0;
    LIST_EACH (&lane->waiting, link) {
        batch_call_t *call = CONTAINER (link, batch_call_t, link);

        /* A commit whose time is up would take the time of the others. */
        if (call != first && (call->is_alone || call->deadline_ms <= now_ms))
            continue;
        n_statements += call->set->n;
        size += call->set->size;
        if (call != first && (n_statements > BATCH_STATEMENTS || size > BATCH_BYTES))
            break;

        lanes_remove (call);
        batch[n++] = call;
        if (n == BATCH_CALLS || first->is_alone)
            break;
    }
    return n;
}

/* Usually the next batch should wait, because the callers of this batch often call again at once.  The next
 * batch is then about twice as large, which saves a third of the processor time.  That is no gain if it is
 * full anyway, or if the time goes to slow disks or networks. */
bool lanes_may_overlap (const turn_t *turn, bool is_alone, uint64_t now_ms)
{
    /* At REPEATABLE READ and above, the next batch would fix its view before this one commits, and fail on
     * each common row. */
    const lane_t *lane = turn->lane;
    if (!lane || lane->options.isolation >= ISOLATION_REPEATABLE_READ)
        return false;
    return lane->n_waiting >= BATCH_CALLS || is_alone || now_ms >= lane->since_ms + BATCH_SLOW_MS;
}

void lanes_pass (turn_t *turn, uint64_t now_ms)
{
    lane_t *lane = turn->lane;
    if (!lane)
        return;
    turn->lane = NULL;
    lane->turn = NULL;
    lane->since_ms = now_ms;
    s_free_if_idle (lane);
}
