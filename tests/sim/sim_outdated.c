/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_outdated.h"

#include "sim_check.h"
#include "sim_reflog.h"

static bool s_lacks (const sim_server_t *server, const sim_branch_t *branch)
{
    return branch->rows[server->index].state == SIM_BRANCH_ROLLED_BACK;
}

/* True if the log commits the branch, and the server already lacked it when the agent took its lock.  A
 * second primary falls behind later, too, which only the leader's choice of a lock can prevent. */
static bool s_is_lost (const sim_t *sim, const sim_server_t *server, const sim_branch_t *branch)
{
    const sim_tx_t *tx = branch->tx;
    if (tx->logged != SIM_OUTCOME_COMMIT || !sim_check_is_listed (tx, branch->token) || !branch->marked)
        return false;
    if (tx->gtrid.session < sim->reflog->lost)
        return false; /* The commit is only perhaps lost. */
    if (branch->by_hand && !branch->committed)
        return false; /* No copy has lost it: a person has rolled it back. */

    uint64_t voted_at = branch->rm->last ? branch->ended_at : branch->prepared_at;
    return branch->vanished && s_lacks (server, branch) && voted_at != 0 && voted_at < server->locked_at;
}

/* True if the log has learned a three-phase commit after the agent took its lock, and no sweep has listed the
 * branch since. */
static bool s_is_learned_late (const sim_server_t *server, const sim_branch_t *branch)
{
    bool is_late = branch->tx->logged_at > server->locked_at;
    return branch->tx->gtrid.mode == MODE_3PC && is_late &&
           branch->rows[server->index].marker == SIM_MARKER_NONE;
}

void sim_outdated_check_begin (sim_t *sim, const sim_request_t *request)
{
    const sim_server_t *server = request->link.server;
    const sim_rm_t *rm = request->rm;
    if (!rm->markers || rm->may_split)
        return;

    /* Readers go on while maintenance keeps the agent from looking, unless a hold was stored before. */
    if (server->blocked_lock == request->link.lock && server->held_lock != request->link.lock)
        return;

    SIM_EACH_RM_BRANCH (branch, rm) {
        if (branch->is_loss_accepted || !s_is_lost (sim, server, branch))
            continue;
        if (s_is_learned_late (server, branch))
            sim_waive (sim, branch->tx, SIM_WAIVER_LEARNED_LATE);
        else
            sim_violation (sim, "outdated-serves", "a branch begins in server %u, which lacks %s",
                           server->index, sim_branch_name (branch));
    }
}

void sim_outdated_check_hold (sim_t *sim, const sim_server_t *server)
{
    const sim_rm_t *rm = server->rm;
    bool can_have_gap = (rm->went_back || sim->restored) && sim_reflog_has_forgotten (sim->reflog);
    if (can_have_gap && !rm->may_split)
        return;

    SIM_EACH_RM_BRANCH (branch, rm) {
        bool has_marker = branch->rows[server->index].marker == SIM_MARKER_COMMITTED;
        bool is_claimed = rm->last && branch->tx->operated && !has_marker;
        if (branch->was_listed && !rm->may_split && (is_claimed || s_lacks (server, branch)))
            return;
    }
    sim_violation (sim, "needless-hold", "server %u of %s is held, and lacks no commit", server->index,
                   rm->proc.name);
}

void sim_outdated_accept (const sim_server_t *server)
{
    SIM_EACH_RM_BRANCH (branch, server->rm)
        branch->is_loss_accepted |= s_lacks (server, branch);
}
