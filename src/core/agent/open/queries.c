/* SPDX-License-Identifier: Apache-2.0 */
/* queries.c - tells the other parts of the agent about the branches. */
#include "core/agent/open/branch.h"

uint64_t open_token (const open_t *self, const branch_id_t *id)
{
    const branch_t *branch = branch_find (self, id);
    return branch ? branch->id.token : 0;
}

uint64_t open_client_route (const open_t *self, const branch_id_t *id)
{
    const branch_t *branch = branch_find (self, id);
    return branch ? branch->route : 0;
}

bool open_has (const open_t *self, const branch_id_t *id)
{
    const branch_t *branch = branch_find (self, id);
    return branch && !branch_has_ended (branch);
}

uint64_t open_active_until_ms (const open_t *self, const branch_id_t *id)
{
    const branch_t *branch = branch_find (self, id);
    return branch && branch_is_intact (branch) ? branch->deadline_ms : 0;
}

bool open_has_any (const open_t *self)
{
    LIST_EACH (&self->open, link)
        if (CONTAINER (link, branch_t, link)->state != WAITING)
            return true;
    return false;
}

bool open_is_paused (const open_t *self, const branch_id_t *id)
{
    const branch_t *branch = branch_find (self, id);
    return branch && branch->state == WAITING &&
           admission_is_paused (branch->permit, self->context->paused_ms);
}

void open_list_stalled (const open_t *self, uint8_t rm, uint64_t stalled_ms, buffer_t *pairs)
{
    LIST_EACH (&self->open, link) {
        const branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->id.rm != rm || branch->state != WAITING)
            continue;
        if (!branch->permit->is_holder || branch->since_ms > stalled_ms)
            continue;
        const permit_t *blocker = admission_is_paused (branch->permit, self->context->paused_ms)
                                      ? context_oldest_permit (self->context)
                                      : admission_blocker (self->context->admission[rm], branch->permit);
        if (blocker && blocker->granted_ms <= stalled_ms)
            buffer_add (pairs, &(wait_pair_t){branch->id, blocker->id}, sizeof (wait_pair_t));
    }
}

bool open_is_preparing (const open_t *self, const gtrid_t *gtrid)
{
    for (const branch_t *branch = NULL; (branch = branch_next_of (self, gtrid, branch)) != NULL;)
        if (branch->state == PREPARING)
            return true;
    return false;
}

uint64_t open_oldest_statement_ms (const open_t *self, uint8_t rm, uint64_t after_ms)
{
    uint64_t oldest_ms = NEVER_MS;
    LIST_EACH (&self->open, link) {
        const branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->id.rm != rm || branch->since_ms <= after_ms)
            continue;
        if (statements_first (&branch->statements, STATEMENT_RUNNING))
            oldest_ms = earlier_ms (oldest_ms, branch->since_ms);
    }
    return oldest_ms;
}

lock_party_t open_lock_party (const open_t *self, const branch_id_t *id)
{
    const branch_t *branch = branch_find (self, id);
    return (lock_party_t){.gtrid = id->gtrid, .token = id->token, .statement = branch ? branch->count : 0};
}

const char *open_label (const open_t *self, const gtrid_t *gtrid)
{
    for (const branch_t *branch = NULL; (branch = branch_next_of (self, gtrid, branch)) != NULL;)
        if (branch->label)
            return branch->label;
    return "";
}

bool open_is_uncounted (const open_t *self, const gtrid_t *gtrid)
{
    const branch_t *branch = branch_next_of (self, gtrid, NULL);
    return branch && (branch->snapshot != SNAPSHOT_NONE || branch->is_question);
}

static void s_view (const open_t *self, const branch_t *branch, branch_view_t *view)
{
    static const struct {
        const char *state, *waits;
        branch_phase_t phase;
    } shown[COMMITTED] = {[WAITING] = {"waiting", "a connection", BRANCH_ACTIVE},
                          [ACTIVE] = {"active", "the application", BRANCH_ACTIVE},
                          [EXECUTING] = {"active", "a statement", BRANCH_ACTIVE},
                          [PREPARING] = {"preparing", "the resource manager", BRANCH_PREPARING},
                          [READ_ONLY] = {"read-only", "the coordinator", BRANCH_READ_ONLY},
                          [COMMITTING] = {"one-phase commit", "the resource manager", BRANCH_ENDING},
                          [ENDING] = {"ending", "the resource manager", BRANCH_ENDING}};
    const context_t *context = self->context;
    *view = (branch_view_t){.id = branch->id,
                            .number = branch->number,
                            .key = branch->key,
                            .route = branch_is_taking_work (branch) ? branch->route : 0,
                            .age_ms = context->now_ms - branch->began_ms,
                            .waits_ms = context->now_ms - branch->since_ms,
                            .rm = context->config.rms[branch->id.rm].name,
                            .state = shown[branch->state].state,
                            .waits = shown[branch->state].waits,
                            .label = branch->label ? branch->label : "",
                            .obstacle = "",
                            .statements = branch->count,
                            .phase = (uint8_t) shown[branch->state].phase,
                            .vote = branch->vote,
                            .pinned = branch->pinned,
                            .is_queued = branch->state == WAITING};
    if (branch->snapshot != SNAPSHOT_NONE && view->phase == BRANCH_ACTIVE)
        view->state = "snapshot";
    bool is_ending = view->phase == BRANCH_PREPARING || view->phase == BRANCH_ENDING;

    /* A last statement shares its round trip with the prepare, and may wait for a row for any time. */
    bool runs_statement = statements_first (&branch->statements, STATEMENT_RUNNING) != NULL;
    if (is_ending && !runs_statement && view->waits_ms >= DATABASE_SLOW_MS)
        view->obstacle = DATABASE_IS_SLOW;
}

bool open_each (const open_t *self, branch_visit_fn *visit, void *arg)
{
    LIST_EACH (&self->open, link) {
        branch_view_t view;
        s_view (self, CONTAINER (link, branch_t, link), &view);
        if (!visit (arg, &view))
            return false;
    }
    return true;
}

uint32_t open_count_ended (const open_t *self)
{
    return self->n_ended;
}
