/* SPDX-License-Identifier: Apache-2.0 */
/* checks.c - decides whether a statement may run. */
#include "core/agent/open/branch.h"

int branch_check_is_first (open_t *self, const msg_t *exec, errinfo_t *error)
{
    const session_t *session = branch_session (self, exec->gtrid.session);
    if (exec->token != 0)
        return error_set (error, TXC_ENOTA, "the branch is not known here: it was lost, or it ended");
    if (exec->exec.incarnation != self->context->config.incarnation)
        return error_set (error, TXC_ENOTA, "the agent was started anew");

    bool is_passed = exec->gtrid.n < session->low && exec->route == session->low_route;
    if (exec->exec.seq != 1 || exec->gtrid.n < session->floor || is_passed)
        return error_set (error, TXC_ENOTA, "the branch has already ended");
    return TXC_OK;
}

int branch_check_has_body (const msg_t *exec, errinfo_t *error)
{
    if (exec->exec.is_reminder)
        return error_set (error, TXC_ENOTREADY, "the statement has not reached the agent");
    return TXC_OK;
}

int branch_check_mode (const open_t *self, const branch_id_t *id, const msg_t *exec, errinfo_t *error)
{
    const agent_rm_t *rm = &self->context->config.rms[id->rm];
    if (exec->exec.snapshot != SNAPSHOT_NONE && !rm->snapshots)
        return error_set (error, TXC_EMODE,
                          "this kind of resource manager has no snapshots: name only databases");
    if (rm->last_resource && id->gtrid.mode != MODE_2PC)
        return error_set (error, TXC_EMODE, "a last resource takes part only in transactions of mode 2pc");
    if (rm->service && id->gtrid.mode != MODE_2PC)
        return error_set (error, TXC_EMODE, "a service takes part only in transactions of mode 2pc");
    if (rm->service && !exec->exec.last)
        return error_set (error, TXC_EMODE,
                          "a service takes one call, as the only statement of its branch: mark it as the "
                          "last one (doc/guide/services.md)");
    if (id->gtrid.mode == MODE_3PC && !rm->markers)
        return error_set (
            error, TXC_EMODE,
            "three-phase commit keeps its state in txcoord's tables, which this resource manager "
            "lacks: use the mode 2pc");

    standby_mode_t standby_mode = self->context->rms[id->rm].standby_mode;
    if (id->gtrid.mode == MODE_3PC && standby_mode != STANDBYS_SYNCHRONOUS)
        return error_set (
            error, standby_mode == STANDBYS_RECOVERING ? TXC_ENOTREADY : TXC_EMODE,
            "the database has an asynchronous standby, which can lack the state of a three-phase "
            "commit after a failover: use the mode 2pc, or make the standby synchronous");
    return TXC_OK;
}

int branch_check_is_ready (const open_t *self, const branch_id_t *id, errinfo_t *error)
{
    const context_t *context = self->context;
    const rm_facts_t *facts = &context->rms[id->rm];
    if (facts->rm_state == RM_STATE_REJECTED)
        return error_set (error, TXC_ELOGLOSS, "%s", facts->last_error.text);
    if (!facts->attached && facts->last_error.code == TXC_ECONFIG)
        return error_set (error, TXC_ECONFIG, "the agent may not use its database: %s",
                          facts->last_error.text);
    if (!facts->attached && facts->last_error.code != TXC_OK)
        return error_set (error, TXC_ENOTREADY, "%s", facts->last_error.text);
    if (facts->refusal[0])
        return error_set (error, TXC_ECONFIG, "%s", facts->refusal);
    if (!context->registered)
        return error_set (error, TXC_ENOTREADY, "the agent has not reached its coordinator yet");
    if (id->gtrid.cluster != context->cluster)
        return error_set (error, TXC_EFOREIGN, "the transaction belongs to another cluster");
    if (!context_serves (context, id->rm))
        return error_set (error, TXC_ENOTREADY, "the agent does not serve its database yet");
    if (facts->objection.code != TXC_OK)
        return error_set (error, facts->objection.code, "%s",
                          facts->objection.text[0] ? facts->objection.text
                                                   : "the agent is comparing its database with the log");
    return TXC_OK;
}

/* TXC_OK if the leader knows every commit that can run in the database now. */
static int s_check_no_leftovers (const open_t *self, uint8_t rm, errinfo_t *error)
{
    const context_t *context = self->context;
    const rm_facts_t *facts = &context->rms[rm];
    basis_t basis = context_basis (context, rm);
    char gtrid[GTRID_MAX + 1];

    if (!context->registered || !rm_state_gets_orders (facts->rm_state) ||
        !basis_equal (&basis, &facts->listed))
        return error_set (error, TXC_ENOTREADY,
                          "the agent has not yet checked its database after a failover or a new leader");
    if (!gtrid_is_none (&facts->leftover))
        return error_set (error, TXC_ENOTREADY,
                          "%s is still prepared from before a failover or a new leader: see txctl in-doubt",
                          gtrid_format (&facts->leftover, gtrid));
    return TXC_OK;
}

int branch_check_step (const open_t *self, const branch_id_t *id, const branch_t *branch, const msg_t *exec,
                       errinfo_t *error)
{
    uint8_t before = branch ? branch->snapshot : SNAPSHOT_NONE, step = exec->exec.snapshot;
    if (before == SNAPSHOT_NONE && step == SNAPSHOT_NONE)
        return TXC_OK;

    if (exec->exec.last)
        return error_set (error, TXC_EPROTO, "a snapshot cannot be prepared");
    if (branch && before == SNAPSHOT_NONE)
        return error_set (error, TXC_EPROTO, "a snapshot must begin before the first statement");
    if (step == SNAPSHOT_RESERVE)
        return s_check_no_leftovers (self, id->rm, error);
    bool takes = step == SNAPSHOT_TAKE || step == SNAPSHOT_TAKE_POSITION;
    bool is_in_order = before == SNAPSHOT_RESERVE ? takes : step == SNAPSHOT_NONE;
    if (!is_in_order)
        return error_set (error, TXC_EPROTO, "a snapshot must be reserved, then taken, and then read");
    return TXC_OK;
}
