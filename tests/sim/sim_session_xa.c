/* SPDX-License-Identifier: Apache-2.0 */
/* The model of an XA switch (X/Open C193, chapter 6).  It has no markers, and tests no lock. */
#include <xa.h>

#include "sim_session.h"

static void s_return (sim_query_t *query, int code)
{
    sim_query_fail (query, code, "", "");
}

static bool s_is_in (sim_query_t *query, sim_session_state_t state)
{
    if (query->session->state != state)
        s_return (query, XAER_PROTO);
    return query->session->state == state;
}

static void s_start (sim_query_t *query)
{
    if (!s_is_in (query, SIM_SESSION_IDLE))
        return;
    query->session->state = SIM_SESSION_OPEN;
    sim_rm_begin (query->sim, query->request);
}

static void s_end (sim_query_t *query)
{
    if (!s_is_in (query, SIM_SESSION_OPEN))
        return;
    query->session->state = SIM_SESSION_ENDED;
    if (!sim_query_is_active (query))
        s_return (query, XA_RBDEADLOCK);
}

/* Does what a prepare and a commit in one phase have in common.  False: the call has failed. */
static bool s_end_work (sim_query_t *query)
{
    if (!s_is_in (query, SIM_SESSION_ENDED))
        return false;
    query->session->state = SIM_SESSION_IDLE;
    if (!sim_strikes (query->sim, SIM_FAULT_PREPARE_REFUSED))
        return true;

    sim_rm_roll_back (query->sim, query->branch->server, query->branch, true);
    s_return (query, XA_RBINTEGRITY);
    return false;
}

static void s_prepare (sim_query_t *query)
{
    sim_branch_t *branch = query->branch;
    if (!s_end_work (query))
        return;

    /* Like PostgreSQL, such a database reads without locks, so a reader loses nothing by its early end. */
    if (!branch->wrote && branch->rm->kind == SIM_RM_PGSQL) {
        sim_rm_roll_back (query->sim, branch->server, branch, false);
        s_return (query, XA_RDONLY);
        return;
    }
    branch->wrote = true;
    query->session->state = SIM_SESSION_PREPARED;
    sim_rm_prepare (query->sim, branch->server, branch);
}

static void s_commit_one_phase (sim_query_t *query)
{
    if (!s_end_work (query))
        return;
    query->branch->one_phase = true;
    sim_rm_commit (query->sim, query->branch->server, query->branch);
}

static void s_finish (sim_query_t *query, bool commit)
{
    uint8_t status = sim_query_finish (query, commit);
    query->session->state = SIM_SESSION_IDLE;
    query->reply->lost = status == WORK_RETRY;
    if (status == WORK_ABSENT)
        s_return (query, XAER_NOTA);
}

static void s_commit (sim_query_t *query)
{
    if (s_is_in (query, SIM_SESSION_PREPARED))
        s_finish (query, true);
}

static void s_roll_back (sim_query_t *query)
{
    if (query->session->state == SIM_SESSION_PREPARED)
        s_finish (query, false);
    else if (s_is_in (query, SIM_SESSION_ENDED)) {
        query->session->state = SIM_SESSION_IDLE;
        if (sim_query_is_active (query))
            sim_rm_roll_back (query->sim, query->branch->server, query->branch, true);
    }
}

void sim_session_xa (sim_query_t *query)
{
    static const sim_rule_t rules[] = {{"xa_start", s_start},
                                       {"xa_end", s_end},
                                       {"xa_prepare", s_prepare},
                                       {"xa_commit", s_commit},
                                       {"xa_commit in one phase", s_commit_one_phase},
                                       {"xa_rollback", s_roll_back},
                                       {}};
    sim_query_dispatch (query, rules);
}
