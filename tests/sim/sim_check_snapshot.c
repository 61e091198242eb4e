/* SPDX-License-Identifier: Apache-2.0 */
/* Invariants of cuts: the contents of a reader's snapshots, and the pauses of commits. */
#include <inttypes.h>
#include <string.h>

#include "sim_check.h"
#include "sim_coordinator.h"
#include "sim_rm.h"

/* The snapshots of one reader, by the index of the resource manager; NULL: that one is not in the cut. */
typedef struct s_cut {
    const sim_tx_t *reader;
    const sim_sight_t *const *sights;
} s_cut_t;

static sim_seen_t s_seen (const sim_sight_t *sight, const sim_branch_t *branch)
{
    return sight && branch->place < sight->n_branches ? (sim_seen_t) sight->seen[branch->place]
                                                      : SIM_SEEN_ABSENT;
}

static bool s_shows (const s_cut_t *cut, const sim_branch_t *branch)
{
    return branch->wrote && s_seen (cut->sights[branch->rm->proc.index], branch) == SIM_SEEN_COMMITTED;
}

/* --- what a cut may lack ------------------------------------------------------------------- */

/* True if a branch of the transaction has committed, and no decision had said so. */
static bool s_is_committed_by_hand (const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx) {
        bool defies = branch->rm->last && tx->operated && tx->logged == SIM_OUTCOME_ABORT;
        if (branch->committed && (branch->by_hand || defies))
            return true;
    }
    return false;
}

/* True if the last resource has committed on one primary, and the agent of the other one has ruled that out.
 * The other branches are then rolled back, so the transaction is torn for good. */
static bool s_is_split (const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx)
        if (branch->rm->last && branch->committed && sim_branch_is_split (branch))
            return true;
    return false;
}

/* True if the snapshot is of another primary than the one that the leader had accepted, and only the accepted
 * one has the branch.  (After a restore, the harness cannot tell which leader is the newest one.) */
static bool s_is_of_clone (const sim_t *sim, const s_cut_t *cut, const sim_branch_t *branch)
{
    uint32_t rm = branch->rm->proc.index;
    const sim_server_t *served = cut->reader->snapshot.served[rm];
    if (!served || served == cut->sights[rm]->server || sim->restored)
        return false;
    return branch->rows[served->index].state == SIM_BRANCH_COMMITTED;
}

/* True if the database lacked the branch for good when the snapshot was taken.  A branch that is prepared
 * again is not lost: the reader must wait for it. */
static bool s_is_lost (const sim_t *sim, const s_cut_t *cut, const sim_branch_t *branch)
{
    if (s_seen (cut->sights[branch->rm->proc.index], branch) != SIM_SEEN_GONE ||
        s_is_of_clone (sim, cut, branch))
        return false;

    /* A last resource shows its commit before the barrier, as a commit in one phase does.  If a failover
     * loses it then, the whole transaction is rolled back, and no snapshot may show it. */
    bool is_lost_whole = branch->one_phase || (branch->rm->last && branch->tx->logged == SIM_OUTCOME_ABORT);
    if (branch->failed_over && !is_lost_whole)
        return branch->tx->by_hand || branch->tx->operated || branch->tx->limit;
    return branch->vanished || branch->reappeared || branch->by_hand || branch->tx->operated ||
           branch->tx->limit;
}

/* True if both have committed in one phase, in different databases.  The leader has seen neither commit. */
static bool s_are_unordered (const sim_branch_t *branch, const sim_tx_t *later)
{
    SIM_EACH_BRANCH (writer, later)
        if (writer->one_phase && writer->rm != branch->rm)
            return branch->one_phase && branch->tx != later;
    return false;
}

/* The cut must show this branch, because of the transaction `cause`. */
static void s_require (sim_t *sim, const s_cut_t *cut, const sim_branch_t *branch, const sim_tx_t *cause,
                       const char *name)
{
    char reader[GTRID_MAX + 1];
    if (s_shows (cut, branch))
        return;
    if (s_is_lost (sim, cut, branch))
        sim_waive (sim, branch->tx, SIM_WAIVER_SNAPSHOT_LOST);
    else if (s_is_committed_by_hand (branch->tx) || s_is_committed_by_hand (cause))
        sim_waive (sim, branch->tx, SIM_WAIVER_SNAPSHOT_BY_HAND);
    else if (s_is_split (branch->tx))
        sim_waive (sim, branch->tx, SIM_WAIVER_SNAPSHOT_TWO_PRIMARIES);
    else if (s_are_unordered (branch, cause))
        sim_waive (sim, branch->tx, SIM_WAIVER_SNAPSHOT_SOLE_WRITER);
    else
        sim_violation (sim, name, "the cut of %s lacks %s, which %s requires",
                       gtrid_format (&cut->reader->gtrid, reader), sim_branch_name (branch),
                       sim_tx_name (cause));
}

/* --- what a cut must show ------------------------------------------------------------------ */

/* True if the transaction has its writes in this branch.  A statement can also have run in a stray branch,
 * which was lost with its agent. */
static bool s_has_writes (const sim_branch_t *branch)
{
    if (!branch->wrote)
        return false;
    SIM_EACH_BRANCH (other, branch->tx)
        if (other != branch && other->rm == branch->rm && (other->was_listed || other->one_phase))
            return false;
    return true;
}

static void s_require_writes (sim_t *sim, const s_cut_t *cut, const sim_tx_t *tx, const char *name)
{
    SIM_EACH_BRANCH (branch, tx)
        if (cut->sights[branch->rm->proc.index] && s_has_writes (branch) && !branch->unclaimed)
            s_require (sim, cut, branch, tx, name);
}

static void s_require_reads (sim_t *sim, const s_cut_t *cut, const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx) {
        if (!branch->sight || branch->unclaimed || !cut->sights[branch->rm->proc.index])
            continue;
        SIM_EACH_RM_BRANCH (read, branch->rm) {
            if (read->place >= branch->sight->n_branches)
                break;
            if (read->wrote && s_seen (branch->sight, read) == SIM_SEEN_COMMITTED)
                s_require (sim, cut, read, tx, "cut-not-closed");
        }
    }
}

static bool s_shows_any (const s_cut_t *cut, const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx)
        if (s_shows (cut, branch))
            return true;
    return false;
}

void sim_check_snapshot (sim_t *sim, const sim_tx_t *reader, const sim_sight_t *const *sights)
{
    const s_cut_t cut = {reader, sights};
    SIM_EACH_TX (tx, sim) {
        if (s_shows_any (&cut, tx)) {
            s_require_writes (sim, &cut, tx, "cut-torn");
            s_require_reads (sim, &cut, tx);
        } else if (tx->answered_at && tx->answered_at < reader->snapshot.asked_at)
            s_require_writes (sim, &cut, tx, "cut-stale");
    }
}

void sim_check_read (sim_t *sim, sim_branch_t *branch)
{
    const sim_snapshot_t *cut = &branch->tx->snapshot;
    if (cut->rms && (!branch->sight || !cut->whole_at || branch->sight->at > cut->whole_at))
        sim_violation (sim, "cut-unstable", "%s reads another snapshot than that of a whole cut",
                       sim_branch_name (branch));
    /* A statement that comes after the commit is a late copy in a stray branch, and nobody gets its result.
     */
    if (!cut->rms && !sim_tx_has_committed (branch->tx))
        sim_sight_take (sim, branch->server, &branch->sight);
}

void sim_check_cut_reply (sim_t *sim, const msg_t *message, sim_tx_t *reader)
{
    if (!reader)
        return;
    sim_snapshot_t *cut = &reader->snapshot;
    uint32_t attempt = message->snapshot_reply.attempt;
    if (message->type == MSG_SNAPSHOT_READY && message->snapshot_reply.code == TXC_OK &&
        attempt > cut->ready) {
        cut->ready = attempt;
        for (uint32_t i = 0; i < sim->n_rms; i++)
            cut->served[i] = sim->rms[i]->served;
    }
    if (message->type == MSG_SNAPSHOT_CLOSED && attempt == cut->opened)
        cut->opened_at = 0;
    bool is_void = message->type == MSG_SNAPSHOT_CLOSED && message->snapshot_reply.code != TXC_OK;
    if (is_void && attempt == cut->ready && attempt > cut->voided) {
        cut->voided = attempt;
        sim->stats->void_cuts++;
    }
}

/* --- pauses ---------------------------------------------------------------------------------- */

static void s_note_request (sim_t *sim, sim_pauses_t *pauses, const msg_t *message)
{
    sim_snapshot_t *cut = &sim_tx_get (sim, &message->gtrid)->snapshot;
    if (message->snapshot.attempt > cut->opened) {
        cut->opened = message->snapshot.attempt;
        cut->opened_at = sim->now;
        for (uint32_t i = 0; i < message->snapshot.n_branches; i++)
            cut->opened_rms |= 1u << sim_rm_named (sim, message->snapshot.branches[i].rm)->proc.index;
    }
    if (message->snapshot.pause_ms > pauses->limit_ms)
        pauses->limit_ms = message->snapshot.pause_ms;
}

/* True if no commit that was ordered before the reader came is still prepared in the reader's databases. */
static bool s_is_due (const sim_t *sim, const sim_snapshot_t *cut)
{
    for (uint32_t i = 0; i < sim->n_rms; i++)
        SIM_EACH_RM_BRANCH (branch, sim->rms[i]) {
            bool is_older = branch->ordered_at && branch->ordered_at < cut->opened_at;
            if (cut->opened_rms & 1u << i && is_older && sim_branch_state (branch) == SIM_BRANCH_PREPARED)
                return false;
        }
    return true;
}

/* With faults, a branch can be prepared although the leader knows of its end.  So only calm seeds check this.
 */
static void s_check_due (sim_t *sim, const sim_coordinator_t *replica)
{
    if (!sim->calm)
        return;
    SIM_EACH_TX (tx, sim)
        if (tx->snapshot.opened_at && s_is_due (sim, &tx->snapshot))
            return;
    sim_violation (sim, "pause-too-early", "%s pauses commits, while older ones keep all readers waiting",
                   replica->proc.name);
}

static void s_check_beginning (sim_t *sim, sim_coordinator_t *replica, uint64_t now_ms)
{
    sim_pauses_t *pauses = &replica->pauses;
    uint64_t length_ms = pauses->seen_ms - pauses->began_ms;
    if (now_ms - pauses->seen_ms < 3 * length_ms)
        sim_violation (sim, "pause-without-rest",
                       "%s pauses commits %" PRIu64 " ms after a pause of %" PRIu64 " ms", replica->proc.name,
                       now_ms - pauses->seen_ms, length_ms);
    s_check_due (sim, replica);
    sim->stats->pauses++;
    pauses->began_ms = pauses->seen_ms = now_ms;
}

typedef struct s_holder {
    sim_t *sim;
    epoch_t epoch;
} s_holder_t;

static bool s_note_held (void *arg, const gtx_view_t *view)
{
    const s_holder_t *holder = arg;
    for (uint32_t i = 0; i < view->n_branches; i++) {
        const gtx_branch_view_t *branch = &view->branches[i];
        if (strcmp (branch->state, "prepared") != 0 ||
            (branch->waits[0] && !strstr (branch->waits, "snapshot")))
            return true;
    }
    if (view->decision == DECIDED_NOTHING && view->n_branches > 0)
        sim_tx_get (holder->sim, &view->gtrid)->held_by = holder->epoch;
    return true;
}

void sim_check_not_held (sim_t *sim, const msg_t *message, const sim_tx_t *tx)
{
    bool has_timed_out =
        message->outcome.code == TXC_ROLLED_BACK && message->error && message->error->code == TXC_ETIMEDOUT;
    bool participants_decide =
        tx->gtrid.mode == MODE_3PC; /* they abort if the leader is silent for too long */
    if (has_timed_out && !participants_decide && tx->held_by.round &&
        epoch_compare (tx->held_by, message->epoch) == 0)
        sim_violation (sim, "aborted-by-pause", "%s had all its votes, and has timed out", sim_tx_name (tx));
}

void sim_check_pause (sim_t *sim, sim_coordinator_t *replica, const event_t *event)
{
    sim_pauses_t *pauses = &replica->pauses;
    replica_status_t status;
    replica_status (replica->core, &status);
    sim->stats->held_commits += status.snapshots.held - pauses->held;
    pauses->held = status.snapshots.held;
    const msg_t *message = event->message;
    if (message && message->type == MSG_SNAPSHOT_OPEN && !sim_hostile)
        s_note_request (sim, pauses, message);
    if (status.snapshots.paused && !pauses->lasts)
        s_check_beginning (sim, replica, event->now_ms);
    pauses->lasts = status.snapshots.paused;
    if (!pauses->lasts)
        return;
    replica_each_running (replica->core, 0, s_note_held, &(s_holder_t){sim, status.epoch});
    pauses->seen_ms = event->now_ms;
    uint64_t end_ms = pauses->began_ms + pauses->limit_ms;
    if (event->now_ms >= end_ms || replica_next_ms (replica->core) > end_ms)
        sim_violation (sim, "pause-too-long", "%s pauses commits for more than %u ms", replica->proc.name,
                       pauses->limit_ms);
}
