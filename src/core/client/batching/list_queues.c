/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/batching/list_queues.h"

#include <stdlib.h>
#include <string.h>

#include "base/heap.h"

_Static_assert((int) BATCH_STATEMENTS <= (int) STATEMENT_LIST_MAX &&
                   (int) BATCH_BYTES <= (int) STATEMENT_LIST_BYTES,
               "a batch fits into one EXEC");

typedef struct queue {
    list_t link;
    list_t waiting; /* in the order of arrival */
    uint32_t n_waiting;
    lane_t *lane;      /* NULL: the lane is free */
    uint64_t since_ms; /* when the lane was last taken or given back */

    /* The kind.  With different resource managers, the failure of one would delay those who do not use it. */
    batch_options_t options;
    bool is_parallel;
    int n_rms;
    char rms[BRANCHES_MAX][RM_NAME_MAX + 1]; /* in the order in which the commits visit them */
} queue_t;

void list_queues_init (list_queues_t *self)
{
    *self = (list_queues_t){0};
    list_init (&self->all);
}

void list_queues_fini (list_queues_t *self)
{
    LIST_EACH (&self->all, link)
        free (CONTAINER (link, queue_t, link));
}

/* --- waiting ------------------------------------------------------------------------ */

static bool s_options_are_equal (const batch_options_t *a, const batch_options_t *b)
{
    bool wait_alike = a->timeout_ms == b->timeout_ms && a->grace_ms == b->grace_ms && a->flags == b->flags;
    bool run_alike = a->isolation == b->isolation && a->mode == b->mode && a->read_only == b->read_only;
    return wait_alike && run_alike && gtrid_equal (&a->parent, &b->parent) &&
           strcmp (a->label, b->label) == 0;
}

static bool s_is_queue_of (const queue_t *queue, const batch_call_t *call)
{
    const statement_set_t *set = call->set;
    if (queue->n_rms != set->n_rms || queue->is_parallel != set->form.is_parallel)
        return false;
    for (int i = 0; i < queue->n_rms; i++)
        if (strcmp (queue->rms[i], set->rms[i]) != 0)
            return false;
    return s_options_are_equal (&queue->options, &call->options);
}

/* Returns the queue of the commit's kind, and adds it if necessary.  NULL: there is no memory. */
static queue_t *s_queue (list_queues_t *self, const batch_call_t *call, uint64_t now_ms)
{
    LIST_EACH (&self->all, link)
        if (s_is_queue_of (CONTAINER (link, queue_t, link), call))
            return CONTAINER (link, queue_t, link);

    queue_t *queue = calloc (1, sizeof *queue);
    if (!queue)
        return NULL;

    list_init (&queue->waiting);
    queue->since_ms = now_ms;
    queue->options = call->options;
    queue->is_parallel = call->set->form.is_parallel;
    queue->n_rms = call->set->n_rms;
    memcpy (queue->rms, call->set->rms, sizeof queue->rms);
    list_append (&self->all, &queue->link);
    return queue;
}

static void s_free_if_idle (queue_t *queue)
{
    if (queue->lane || queue->n_waiting > 0)
        return;
    list_remove (&queue->link);
    free (queue);
}

bool list_queues_add (list_queues_t *self, batch_call_t *call, uint64_t now_ms)
{
    if (self->n_expected > 0 && !call->is_alone)
        self->n_expected--;

    call->queue = s_queue (self, call, now_ms);
    if (!call->queue)
        return false;
    list_append (&call->queue->waiting, &call->link);
    call->queue->n_waiting++;
    return true;
}

void list_queues_remove (batch_call_t *call)
{
    queue_t *queue = call->queue;
    if (!queue)
        return;
    call->queue = NULL;
    list_remove (&call->link);
    queue->n_waiting--;
    s_free_if_idle (queue);
}

void list_queues_expect (list_queues_t *self, uint32_t n, uint64_t now_ms)
{
    self->n_expected = n;
    self->expected_ms = now_ms + BATCH_LINGER_MS;
}

/* --- lanes -------------------------------------------------------------------------- */

static batch_call_t *s_first (const queue_t *queue)
{
    return CONTAINER (queue->waiting.next, batch_call_t, link);
}

static uint64_t s_due_ms (const list_queues_t *self, const queue_t *queue)
{
    if (queue->n_waiting == 0)
        return NEVER_MS;
    if (queue->lane)
        return earlier_ms (queue->since_ms + BATCH_PATIENCE_MS, s_first (queue)->deadline_ms);
    if (self->n_expected == 0 || s_first (queue)->is_alone || queue->n_waiting >= BATCH_CALLS)
        return 0;

    /* Batches of other kinds can end meanwhile, and must not prolong the wait. */
    return earlier_ms (queue->since_ms + BATCH_LINGER_MS, self->expected_ms);
}

uint64_t list_queues_next_ms (const list_queues_t *self)
{
    uint64_t next = NEVER_MS;
    LIST_EACH (&self->all, link)
        next = earlier_ms (next, s_due_ms (self, CONTAINER (link, queue_t, link)));
    return next;
}

batch_call_t *list_queues_due (list_queues_t *self, uint64_t now_ms)
{
    LIST_EACH (&self->all, link) {
        const queue_t *queue = CONTAINER (link, queue_t, link);
        if (s_due_ms (self, queue) <= now_ms)
            return s_first (queue);
    }
    return NULL;
}

int list_queues_gather (batch_call_t *first, lane_t *lane, uint64_t now_ms, batch_call_t *batch[BATCH_CALLS])
{
    queue_t *queue = lane->queue = first->queue;
    if (queue->lane)
        queue->lane->queue = NULL;
    queue->lane = lane;
    queue->since_ms = now_ms;

    int n = 0, n_statements = 0;
    size_t size = 0;
    LIST_EACH (&queue->waiting, link) {
        batch_call_t *call = CONTAINER (link, batch_call_t, link);

        /* A commit whose time is up would take the time of the others. */
        if (call != first && (call->is_alone || call->deadline_ms <= now_ms))
            continue;
        n_statements += call->set->n;
        size += call->set->size;
        if (call != first && (n_statements > BATCH_STATEMENTS || size > BATCH_BYTES))
            break;

        list_queues_remove (call);
        batch[n++] = call;
        if (n == BATCH_CALLS || first->is_alone)
            break;
    }
    return n;
}

/* Usually the next batch should wait, because the callers of this batch often call again at once.  The next
 * batch is then about twice as large, which saves a third of the processor time.  That is no gain if it is
 * full anyway, or if the time goes to slow disks or networks. */
bool list_queues_may_overlap (const lane_t *lane, bool is_alone, uint64_t now_ms)
{
    /* At REPEATABLE READ and above, the next batch would fix its view before this one commits, and fail on
     * each common row. */
    const queue_t *queue = lane->queue;
    if (!queue || queue->options.isolation >= ISOLATION_REPEATABLE_READ)
        return false;
    return queue->n_waiting >= BATCH_CALLS || is_alone || now_ms >= queue->since_ms + BATCH_SLOW_MS;
}

void list_queues_free_lane (lane_t *lane, uint64_t now_ms)
{
    queue_t *queue = lane->queue;
    if (!queue)
        return;
    lane->queue = NULL;
    queue->lane = NULL;
    queue->since_ms = now_ms;
    s_free_if_idle (queue);
}
