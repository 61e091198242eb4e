/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/servers.h"

#include <string.h>

#include "base/check.h"
#include "base/heap.h"

enum {
    ATTACHING_MAX = 4, /* databases of one server */
    STARVING_MS = 2000 /* after this time, a full server is not expected to get free connections by itself */
};

/* Also true if both numbers are the same. */
static bool s_are_neighbours (const agent_config_t *config, uint8_t one, uint8_t other)
{
    return config->rms[one].server == config->rms[other].server;
}

static bool s_share_budget (const agent_config_t *config, uint8_t one, uint8_t other)
{
    bool both_share = config->rms[one].shares_connections && config->rms[other].shares_connections;
    return one == other || (both_share && s_are_neighbours (config, one, other));
}

bool servers_has_neighbour (const agent_config_t *config, uint8_t rm)
{
    for (uint8_t other = 0; other < config->n_rms; other++)
        if (other != rm && s_are_neighbours (config, rm, other))
            return true;
    return false;
}

uint8_t servers_budget_owner (const agent_config_t *config, uint8_t rm)
{
    uint8_t owner = 0;
    while (!s_share_budget (config, owner, rm))
        owner++;
    return owner;
}

/* --- the pace ------------------------------------------------------------------------------------ */

void servers_plan_attach (context_t *context, uint8_t rm, attach_reason_t reason, uint64_t due_ms)
{
    attach_plan_t *plan = &context->rms[rm].attach;
    ASSERT (!plan->is_running);
    if (reason != plan->reason)
        plan->since_ms = context->now_ms;
    plan->reason = (uint8_t) reason;
    plan->due_ms = due_ms;
}

/* The state of one server, as it follows from the plans of its databases. */
typedef struct pace {
    uint32_t n_running;
    uint64_t retry_ms; /* until then, the server counts as unreachable */
    uint64_t poll_ms;  /* when the next poll of a lock may begin */
} pace_t;

static void s_add_to_pace (pace_t *pace, const attach_plan_t *plan)
{
    if (plan->is_running)
        pace->n_running++;

    if (plan->reason == ATTACH_POLL)
        pace->poll_ms = later_ms (pace->poll_ms, plan->is_running ? NEVER_MS : plan->due_ms);
    else if (plan->reason == ATTACH_RETRY && !plan->is_running)
        pace->retry_ms = later_ms (pace->retry_ms, plan->due_ms);
}

static uint64_t s_allowed_ms (const pace_t *pace, const attach_plan_t *plan)
{
    if (plan->reason == ATTACH_NONE || plan->is_running || pace->n_running >= ATTACHING_MAX)
        return NEVER_MS;

    uint64_t due_ms = plan->reason == ATTACH_POLL ? pace->poll_ms : plan->due_ms;
    return later_ms (due_ms, pace->retry_ms);
}

uint64_t servers_next_attach_ms (const context_t *context, uint8_t *rm)
{
    const agent_config_t *config = &context->config;
    pace_t paces[RMS_MAX];
    memset (paces, 0, config->n_rms * sizeof *paces);
    for (uint8_t i = 0; i < config->n_rms; i++)
        s_add_to_pace (&paces[config->rms[i].server - 1], &context->rms[i].attach);

    /* Of the databases that may attach at the same time, the one that has waited longest goes first.  Agents
     * that start together begin with different databases, because the winner of a lock ends the others'
     * sessions. */
    uint64_t next_ms = NEVER_MS, next_due_ms = NEVER_MS;
    for (uint32_t k = 0; k < config->n_rms; k++) {
        uint8_t i = (uint8_t) ((config->incarnation % config->n_rms + k) % config->n_rms);
        const attach_plan_t *plan = &context->rms[i].attach;
        uint64_t allowed_ms = s_allowed_ms (&paces[config->rms[i].server - 1], plan);
        if (allowed_ms < next_ms || (allowed_ms == next_ms && plan->due_ms < next_due_ms)) {
            next_ms = allowed_ms;
            next_due_ms = plan->due_ms;
            *rm = i;
        }
    }
    return next_ms;
}

void servers_attach_began (context_t *context, uint8_t rm)
{
    attach_plan_t *plan = &context->rms[rm].attach;
    ASSERT (plan->reason != ATTACH_NONE && !plan->is_running);
    plan->is_running = true;
}

void servers_attach_ended (context_t *context, uint8_t rm, bool is_served)
{
    attach_plan_t *plan = &context->rms[rm].attach;
    ASSERT (plan->is_running);
    plan->is_running = false;
    if (plan->reason != ATTACH_POLL || is_served)
        return;

    for (uint8_t other = 0; other < context->config.n_rms; other++) {
        const attach_plan_t *others = &context->rms[other].attach;
        if (others->reason == ATTACH_POLL && s_are_neighbours (&context->config, rm, other))
            servers_plan_attach (context, other, ATTACH_TRY, context->now_ms);
    }
}

void servers_note_vacancy (context_t *context, uint8_t rm)
{
    attach_plan_t *plan = &context->rms[rm].attach;
    plan->vacant_until_ms = context->now_ms + 2 * (uint64_t) context->config.hello_ms;
    if (plan->reason == ATTACH_POLL && !plan->is_running)
        servers_plan_attach (context, rm, ATTACH_VACANCY, context->now_ms);
}

/* --- the database that speaks for the server ------------------------------------------------------ */

/* True if no agent serves the database, and this one has tried in vain to get a connection for it. */
static bool s_is_starving (const context_t *context, uint8_t rm)
{
    const rm_facts_t *facts = &context->rms[rm];
    if (facts->attach.reason != ATTACH_RETRY || facts->last_error.code != TXC_EOVERLOAD)
        return false;
    return context->now_ms >= facts->attach.since_ms + STARVING_MS &&
           context->now_ms < facts->attach.vacant_until_ms;
}

void servers_complete_work (const context_t *context, work_t *work)
{
    const agent_config_t *config = &context->config;
    uint8_t rm = work->id.rm, n_sharing = 0;
    bool has_starving = false, is_first = true;

    for (uint8_t other = 0; other < config->n_rms; other++) {
        if (!s_are_neighbours (config, rm, other))
            continue;

        bool is_attached = other == rm || context->rms[other].attached;
        if (is_attached && config->rms[other].shares_connections)
            n_sharing++;
        if (other == rm)
            continue;

        if (is_attached && (other < rm || work->op == WORK_RECOVER))
            is_first = false;
        if (s_is_starving (context, other))
            has_starving = true;
    }

    uint8_t reason = context->rms[rm].attach.reason;
    bool is_one_of_many =
        servers_has_neighbour (config, rm) && (reason == ATTACH_TRY || reason == ATTACH_RETRY);
    work->skips_taken_lock = is_one_of_many && !work->take_over;
    work->speaks_for_server = is_first;
    work->n_sharing = is_first ? n_sharing : 0;
    work->lists_neighbours = is_first && has_starving;
}

void servers_resize (context_t *context, const work_t *work, const scan_t *scan)
{
    const agent_config_t *config = &context->config;
    uint8_t rm = work->id.rm;
    admission_raise_limit (context->admission[rm], rm);
    if (!config->rms[rm].shares_connections)
        admission_resize (context->admission[rm], config->rms[rm].connections);
    if (work->n_sharing == 0)
        return;

    uint8_t sharing = 0;
    while (!config->rms[sharing].shares_connections || !s_are_neighbours (config, rm, sharing))
        sharing++;

    uint32_t most = config->rms[sharing].connections * work->n_sharing;
    bool server_has_less = scan->connections != 0 && scan->connections < most;
    admission_resize (context->admission[sharing], server_has_less ? scan->connections : most);
}

bool servers_has_borrower (const context_t *context, uint8_t rm, const scan_t *scan)
{
    for (uint32_t i = 0; i < scan->n_elsewhere; i++) {
        uint8_t other;
        if (context_find_rm (context, scan->elsewhere[i].text, &other) &&
            s_are_neighbours (&context->config, rm, other) && s_is_starving (context, other))
            return true;
    }
    return false;
}
