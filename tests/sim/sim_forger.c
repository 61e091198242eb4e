/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_forger.h"

#include <string.h>

#include "core/protocol/numbers.h"
#include "sim_net.h"
#include "sim_trace.h"

/* Moves to a later id of the session, which its application may never use. */
static void s_predict (sim_t *sim, gtrid_t *gtrid, uint32_t steps)
{
    gtrid->n += steps;
    if (!sim_tx_find (sim, gtrid))
        sim_tx_get (sim, gtrid)->planted = true;
}

/* --- requests ------------------------------------------------------------------------------- */

static void s_send (sim_t *sim, sim_proc_t *to, msg_t request)
{
    request.route = SIM_FORGERS_ROUTE;
    request.sender = SIM_FORGERS_KEY;
    sim->stats->forged_requests++;
    sim_net_inject (sim, to, &request);
}

static void s_attack_agent (sim_t *sim, sim_proc_t *agent, const msg_t *seen)
{
    msg_t request = *seen;
    if (seen->type == MSG_EXEC && sim_percent (sim, 50)) {
        s_predict (sim, &request.gtrid, sim_below (sim, 2));
        request.body = NULL; /* The harness would take the statement for the application's. */
    } else {
        request = (msg_t){.type = sim_percent (sim, 50) ? MSG_BRANCH_COMMIT : MSG_BRANCH_ROLLBACK,
                          .gtrid = seen->gtrid,
                          .token = seen->token};
        memcpy (request.rm, seen->rm, sizeof request.rm);
    }
    s_send (sim, agent, request);
}

static void s_attack_leader (sim_t *sim, sim_proc_t *leader, const msg_t *seen)
{
    msg_t rollback = {.type = MSG_ROLLBACK, .gtrid = seen->gtrid};
    s_predict (sim, &rollback.gtrid, sim_below (sim, 2));
    switch (sim_below (sim, 4)) {
    case 0:
        s_send (sim, leader, rollback);
        break;
    case 1:
        s_send (sim, leader, (msg_t){.type = MSG_DIRECTORY, .directory.session = seen->gtrid.session});
        break;
    case 2:
        s_send (sim, leader,
                (msg_t){.type = MSG_SESSION_CLOSE,
                        .session_close = {.session = seen->gtrid.session, .cluster = seen->gtrid.cluster}});
        break;
    default:
        s_send (sim, leader, *seen);
    }
}

void sim_forger_receive (sim_t *sim, const msg_t *answer)
{
    if (answer->type != MSG_DIRECTORY_REPLY)
        return;
    for (size_t i = 0; 2 * i < numbers_count (answer->body); i++)
        sim_rm_named (sim, answer->directory_reply.entries[i].rm)->stolen_key =
            (proof_key_t){numbers_at (answer->body, 2 * i), numbers_at (answer->body, 2 * i + 1)};
}

/* --- databases ------------------------------------------------------------------------------- */

static sim_branch_t *s_recent_branch (sim_t *sim, const sim_rm_t *rm)
{
    uint32_t back = sim_below (sim, sim_percent (sim, 80) ? 3 : 50);
    SIM_EACH_RM_BRANCH (branch, rm)
        if (branch->place + 1 + back >= rm->n_branches && branch->server)
            return branch;
    return NULL;
}

static uint64_t s_proof (proof_key_t key, const sim_branch_t *branch)
{
    return proof_of_marker (key, branch->tx->gtrid.n, branch->token);
}

/* The proofs come from the key of a session of the forger, from a key that the leader has given away, and
 * from another branch. */
static void s_forge_marker (sim_t *sim, sim_rm_t *rm, sim_branch_t *victim)
{
    const sim_branch_t *other = s_recent_branch (sim, rm);
    gtrid_t own = {.cluster = sim->cluster, .session = 1};
    uint64_t proofs[] = {
        s_proof (sim_rm_session_key (rm, &own), victim), s_proof (rm->stolen_key, victim),
        other && other != victim ? s_proof (sim_rm_session_key (rm, &other->tx->gtrid), other) : 0};
    sim_row_t row = victim->rows[rm->primary->index];
    if (row.marker != SIM_MARKER_NONE || row.state == SIM_BRANCH_PREPARED)
        return;
    for (size_t i = 0; i < sizeof proofs / sizeof *proofs; i++) {
        sim->stats->forged_markers++;
        if (proofs[i] != s_proof (sim_rm_session_key (rm, &victim->tx->gtrid), victim) &&
            !MUTANT (FORGED_PROOF_PASSES))
            continue;
        sim_trace (sim, "forger", "commits a marker of %s", sim_branch_name (victim));
        sim_rm_set_row (rm->primary, victim, (sim_row_t){row.state, SIM_MARKER_COMMITTED}, true);
    }
}

enum { FORGED_AGE_MS = 3600000 };

/* The name of a branch that has not ended is secret or taken, so the forger then takes the session's next id.
 */
static void s_forge_name (sim_t *sim, sim_rm_t *rm, const sim_branch_t *victim)
{
    found_t name = {.gtrid = victim->tx->gtrid, .token = victim->token};
    sim_branch_state_t state = sim_branch_state (victim);
    if (state == SIM_BRANCH_ACTIVE || state == SIM_BRANCH_PREPARED) {
        s_predict (sim, &name.gtrid, 1 + sim_below (sim, 3));
        name.token = token_make (&name.gtrid, sim_random (sim));
    }
    name.age_ms = FORGED_AGE_MS; /* A real forger would have waited. */
    rm->forged[rm->n_forged < SIM_FORGED_MAX ? rm->n_forged++ : sim_below (sim, SIM_FORGED_MAX)] = name;
    sim->stats->forged_names++;
    sim_trace (sim, "forger", "prepares a name at or after %s", sim_branch_name (victim));
}

bool sim_forger_has_name (const sim_request_t *request)
{
    const branch_id_t *id = &request->work.id;
    for (uint32_t i = 0; i < request->rm->n_forged; i++)
        if (request->rm->forged[i].token == id->token &&
            gtrid_equal (&request->rm->forged[i].gtrid, &id->gtrid))
            return true;
    return false;
}

void sim_forger_check_inquiry (sim_t *sim, const msg_t *inquiry)
{
    if (!sim_forger || inquiry->inquiry.age_ms < FORGED_AGE_MS)
        return;
    if (!sim_branch_find (sim, &inquiry->gtrid, inquiry->rm, inquiry->token))
        sim_violation (sim, "forged-age", "an agent tells the leader the age of a forged name in %s",
                       inquiry->rm);
}

static void s_attack_database (sim_t *sim)
{
    sim_rm_t *rm = sim->rms[sim_below (sim, sim->n_rms)];
    sim_branch_t *victim = s_recent_branch (sim, rm);
    if (!rm->markers || !rm->proc.up || !victim)
        return;
    if (sim_percent (sim, 50))
        s_forge_marker (sim, rm, victim);
    else
        s_forge_name (sim, rm, victim);
}

void sim_forger_read (sim_t *sim, sim_proc_t *to, const msg_t *request)
{
    if (gtrid_is_none (&request->gtrid) || !sim_percent (sim, 30))
        return;
    s_attack_database (sim);
    if (to->kind == SIM_AGENT)
        s_attack_agent (sim, to, request);
    else if (request->type !=
             MSG_SNAPSHOT_OPEN) /* The harness notes each of these as an attempt of the reader. */
        s_attack_leader (sim, to, request);
}
