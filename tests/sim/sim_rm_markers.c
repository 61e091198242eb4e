/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A database's answers about the agent's lock, the marker table and the sessions of applications.
 *
 * A scan and a settle consist of several queries, in the order that core/protocol/work.h gives.  Anything can
 * happen in the database between two of them.
 */
#include <inttypes.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/version.h"
#include "sim_agent.h"
#include "sim_check.h"
#include "sim_forger.h"
#include "sim_outdated.h"
#include "sim_rm.h"
#include "sim_trace.h"

static bool s_has_marker (const sim_row_t *row)
{
    return row->marker != SIM_MARKER_NONE && row->marker != SIM_MARKER_REPAIRED;
}

/* True if the branch's marker belongs to a transaction that is open or prepared at this server. */
static bool s_is_busy (const sim_server_t *server, const sim_branch_t *branch)
{
    sim_branch_state_t state = branch->rows[server->index].state;
    return branch->marked && (state == SIM_BRANCH_ACTIVE || state == SIM_BRANCH_PREPARED);
}

static proof_key_t s_secret (const sim_rm_t *rm)
{
    return (proof_key_t){mix64 (rm->database), mix64 (~rm->database)};
}

proof_key_t sim_rm_session_key (const sim_rm_t *self, const gtrid_t *gtrid)
{
    return proof_session_key (s_secret (self), rm_key (gtrid->cluster, self->proc.name), gtrid->session);
}

bool sim_rm_mark (sim_server_t *server, sim_branch_t *branch, uint64_t lock)
{
    if (server->lock != lock && !MUTANT (MARK_WITHOUT_LOCK))
        return false;
    if (s_has_marker (&branch->rows[server->index]))
        return false;
    branch->lock = lock;
    branch->marked = server->rm->markers;
    return true;
}

bool sim_rm_shows_session (const sim_branch_t *branch)
{
    return branch->owned && (branch->rm->kind == SIM_RM_PGSQL ? !branch->unnamed : branch->marked);
}

static bool s_is_seen_open (const sim_server_t *server, const sim_branch_t *branch)
{
    return branch->rows[server->index].state == SIM_BRANCH_ACTIVE && sim_rm_shows_session (branch);
}

/* --- scans ------------------------------------------------------------------------------ */

static void s_add_marker (marker_t **list, uint32_t *n, marker_t marker)
{
    *list = mem_realloc (*list, (*n + 1) * sizeof **list);
    (*list)[(*n)++] = marker;
}

static void s_add_one_phase (sim_request_t *request, uint64_t session)
{
    scan_t *scan = &request->result.scan;
    for (uint32_t i = 0; i < scan->n_markers; i++)
        if (request->markers[i].kind == MARKER_ONE_PHASE && request->markers[i].session == session)
            return;
    s_add_marker (&request->markers, &scan->n_markers,
                  (marker_t){.session = session, .letter = 'p', .kind = MARKER_ONE_PHASE});
}

static void s_list_markers (sim_request_t *request)
{
    static const marker_kind_t kinds[] = {[SIM_MARKER_COMMITTED] = MARKER_COMMITTED,
                                          [SIM_MARKER_LOST] = MARKER_LOST,
                                          [SIM_MARKER_UNSURE] = MARKER_UNSURE};
    scan_t *scan = &request->result.scan;
    SIM_EACH_RM_BRANCH (branch, request->rm) {
        sim_marker_t marker = branch->rows[request->link.server->index].marker;
        if (marker == SIM_MARKER_ONE_PHASE)
            s_add_one_phase (request, branch->tx->gtrid.session);
        else if (kinds[marker])
            s_add_marker (&request->markers, &scan->n_markers,
                          marker_of (&branch->tx->gtrid, branch->token, kinds[marker]));
    }
    scan->markers = request->markers;
}

static void s_add_found (sim_request_t *request, found_t found)
{
    scan_t *scan = &request->result.scan;
    found.is_unverified = request->result.is_blocked;
    request->found = mem_realloc (request->found, (scan->n_prepared + 1) * sizeof found);
    request->found[scan->n_prepared++] = found;
    scan->prepared = request->found;
}

static void s_list_prepared (const sim_t *sim, sim_request_t *request)
{
    const sim_rm_t *rm = request->rm;
    scan_t *scan = &request->result.scan;
    uint64_t cluster = request->work.id.gtrid.cluster;
    SIM_EACH_RM_BRANCH (branch, rm) {
        if (branch->rows[request->link.server->index].state != SIM_BRANCH_PREPARED)
            continue;
        if (cluster && branch->tx->gtrid.cluster != cluster) {
            scan->n_foreign++;
            continue;
        }
        if (branch->other_rm)
            continue;
        found_t found = {.gtrid = branch->tx->gtrid, .token = branch->token};
        if (rm->kind == SIM_RM_PGSQL && !rm->service)
            found.age_ms = (sim->now - branch->prepared_at) / SIM_MS + 1;
        s_add_found (request, found);
    }
    for (uint32_t i = 0; i < rm->n_forged; i++)
        if (request->result.is_blocked || MUTANT (FORGED_NAME_COUNTS))
            s_add_found (request, rm->forged[i]);
}

static void s_list_open (sim_request_t *request)
{
    scan_t *scan = &request->result.scan;
    SIM_EACH_RM_BRANCH (branch, request->rm)
        if (s_is_seen_open (request->link.server, branch))
            s_add_marker (&request->open, &scan->n_open,
                          marker_of (&branch->tx->gtrid, branch->token, MARKER_OPEN));
    scan->open = request->open;
}

/* Each database is under maintenance in a third of all periods.  Returns true, and says so in the result, if
 * this is such a period. */
static bool s_is_blocked (const sim_t *sim, sim_request_t *request)
{
    enum { PERIOD_US = 8000000 };
    if (!sim_maintenance || sim->healed ||
        mix64 (sim->seed ^ mix64 (request->rm->database + sim->now / PERIOD_US)) % 3 != 0)
        return false;
    request->result.is_blocked = true;
    request->link.server->blocked_lock = request->link.lock;
    return true;
}

static uint8_t s_scan (sim_t *sim, sim_request_t *request, uint32_t stage)
{
    sim_server_t *server = request->link.server;
    scan_t *scan = &request->result.scan;
    bool knows_cluster = request->work.id.gtrid.cluster != 0;
    bool reads_table = knows_cluster && request->rm->markers;
    if (!request->rm->service && server->lock != request->link.lock)
        return WORK_LOST;
    server->lock_used_at = sim->now;
    switch (stage) {
    case 0:
        scan->database = request->rm->database;
        scan->secret = s_secret (request->rm);
        scan->ends_sessions = true;
        scan->schema_version = SCHEMA_VERSION;
        scan->is_mariadb = request->rm->is_mariadb;
        if (request->rm->kind == SIM_RM_MYSQL)
            copy_text (scan->schema, sizeof scan->schema, SIM_SCHEMA);
        scan->needs_prepare = request->rm->binary_log;
        scan->commits_alone = request->rm->commits_alone;
        sim_standby_list (sim, request);
        scan->may_split = request->rm->may_split;
        if (reads_table)
            scan->cursor = server->cursor;
        if (reads_table && request->work.reads_hold)
            scan->hold = server->hold;
        return SIM_GOES_ON;
    case 1:
        if (reads_table && request->work.read_markers && !s_is_blocked (sim, request))
            s_list_markers (request);
        return SIM_GOES_ON;
    case 2:
        s_list_prepared (sim, request);
        return SIM_GOES_ON;
    default:
        if (knows_cluster)
            s_list_open (request);
        return WORK_OK;
    }
}

uint8_t sim_rm_scan (sim_t *sim, sim_request_t *request)
{
    return s_scan (sim, request, request->stage);
}

/* --- the lock ------------------------------------------------------------------------------ */

static void s_end_predecessors (sim_t *sim, sim_request_t *request)
{
    sim_server_t *server = request->link.server;
    const sim_agent_t *agent = sim->agents[request->sender->index];
    if (server->agent == agent && server->agent_life == request->sender_life)
        return;
    if (server->agent && server->agent != agent)
        sim_count (sim, SIM_FAULT_AGENT_REPLACED);
    server->agent = agent;
    server->agent_life = request->sender_life;
    request->link.takeovers = ++server->takeovers;
    SIM_EACH_RM_BRANCH (branch, request->rm)
        if (branch->server == server && !branch->owned)
            sim_rm_close_session (sim, branch);
}

/* Lets an administrator end some prepared branches by hand just when an agent starts, to provoke races with
 * the agent's first scan. */
static void s_attract_administrators (sim_t *sim, sim_server_t *server)
{
    if (sim->healed || !sim->enabled[SIM_FAULT_STRANGER])
        return;
    SIM_EACH_RM_BRANCH (branch, server->rm) {
        bool is_prepared = branch->rows[server->index].state == SIM_BRANCH_PREPARED;
        if (is_prepared && !branch->foreign && sim_percent (sim, 30)) {
            sim_count (sim, SIM_FAULT_STRANGER);
            sim_rm_expect_meddling (sim, server, branch, 5 * SIM_MS);
        }
    }
}

uint8_t sim_rm_recover (sim_t *sim, sim_request_t *request)
{
    sim_server_t *server = request->link.server;
    if (request->stage > 0)
        return s_scan (sim, request, request->stage - 1);
    if (sim_strikes (sim, SIM_FAULT_RM_RETRY))
        return WORK_RETRY;
    if (request->rm->service)
        return SIM_GOES_ON; /* a service has no lock, so only the leader keeps a second agent away */
    bool evicts = request->work.take_over == request->rm->database;
    if (server->lock && !evicts && sim->now < server->lock_used_at + request->rm->takeover_us) {
        error_set (&request->result.error, TXC_ELOCKED, "another agent holds the lock");
        return WORK_ERROR;
    }
    sim_trace (sim, request->rm->proc.name, "server %u gives the lock %04" PRIx64 " to %s", server->index,
               request->link.lock & 0xffff, request->sender->name);
    server->lock = request->link.lock;
    server->locked_at = server->lock_used_at = sim->now;
    server->held_lock = server->hold.gap ? server->lock : 0;
    s_end_predecessors (sim, request);
    s_attract_administrators (sim, server);
    return SIM_GOES_ON;
}

/* --- single branches ---------------------------------------------------------------------- */

static uint8_t s_read_marker (sim_t *sim, sim_request_t *request)
{
    sim_server_t *server = request->link.server;
    sim_branch_t *branch = sim_branch_get (sim, request->rm, &request->work.id.gtrid, request->work.id.token);
    sim_row_t row = branch->rows[server->index];
    if (s_is_busy (server, branch))
        return MUTANT (BUSY_IS_NEVER) ? WORK_ABSENT : WORK_HELD;
    request->result.is_two_phase = row.marker == SIM_MARKER_COMMITTED;
    if (row.marker == SIM_MARKER_COMMITTED || row.marker == SIM_MARKER_ONE_PHASE)
        return WORK_OK;
    if (request->work.refuse && !s_has_marker (&row) && !MUTANT (NEVER_WITHOUT_REFUSAL)) {
        sim_trace (sim, request->rm->proc.name, "server %u refuses %s", server->index,
                   sim_branch_name (branch));
        sim_rm_set_row (server, branch, (sim_row_t){row.state, SIM_MARKER_REFUSED}, true);
        branch->refuser = server;
    }
    return WORK_ABSENT;
}

static bool s_takes_forged_name (const sim_request_t *request, const sim_branch_t *branch)
{
    bool has_committed = branch && branch->rows[request->link.server->index].marker == SIM_MARKER_COMMITTED;
    return request->work.by_name && !has_committed && sim_forger_has_name (request);
}

uint8_t sim_rm_settle (sim_t *sim, sim_request_t *request)
{
    const sim_server_t *server = request->link.server;
    const sim_branch_t *branch = sim_rm_branch (sim, request);
    switch (request->stage) {
    case 0:
        if (sim_strikes (sim, SIM_FAULT_RM_RETRY))
            return WORK_RETRY;
        if (!branch || branch->rows[server->index].state != SIM_BRANCH_PREPARED)
            return s_takes_forged_name (request, branch) ? WORK_PREPARED : SIM_GOES_ON;
        if (request->work.refuse && branch->is_alone) {
            sim_rm_roll_back (sim, request->link.server, sim_rm_branch (sim, request), true);
            return SIM_GOES_ON;
        }
        request->result.marked = branch->marked;
        return WORK_PREPARED;
    case 1:
        if (branch && s_is_seen_open (server, branch))
            return MUTANT (BUSY_IS_NEVER) ? WORK_ABSENT : WORK_HELD;
        return SIM_GOES_ON;
    default:
        return request->rm->markers ? s_read_marker (sim, request) : WORK_UNKNOWN;
    }
}

uint8_t sim_rm_end_session (sim_t *sim, sim_request_t *request)
{
    const sim_server_t *server = request->link.server;
    sim_branch_t *branch = sim_rm_branch (sim, request);
    if (sim_strikes (sim, SIM_FAULT_RM_RETRY))
        return WORK_RETRY;
    if (!branch || branch->server != server)
        return WORK_OK;
    bool is_held = request->work.prepared && request->rm->kind == SIM_RM_MYSQL;
    if (!sim_rm_shows_session (branch))
        return is_held && branch->rows[server->index].state == SIM_BRANCH_PREPARED ? WORK_RETRY : WORK_OK;
    if (branch->server_attached && (is_held || s_is_seen_open (server, branch))) {
        sim_check_session_ended (sim, branch);
        sim_rm_close_session (sim, branch);
    }
    return WORK_OK;
}

/* --- sweeps --------------------------------------------------------------------------------- */

static sim_branch_t *s_listed (sim_t *sim, const sim_request_t *request, const marker_t *marker)
{
    gtrid_t gtrid = marker_gtrid (marker, request->work.id.gtrid.cluster);
    return sim_branch_get (sim, request->rm, &gtrid, marker->token);
}

static bool s_must_wait (sim_t *sim, const sim_request_t *request)
{
    for (size_t i = 0; i < markers_count (request->work.body); i++) {
        marker_t marker = markers_at (request->work.body, i);
        bool inserts = marker.kind == MARKER_COMMITTED || marker.kind == MARKER_UNSURE;
        if (inserts && s_is_busy (request->link.server, s_listed (sim, request, &marker)))
            return true;
    }
    return false;
}

static void s_set_marker (sim_t *sim, sim_server_t *server, sim_branch_t *branch, sim_marker_t marker)
{
    static const char *const names[] = {[SIM_MARKER_NONE] = "deletes",
                                        [SIM_MARKER_REPAIRED] = "repairs",
                                        [SIM_MARKER_LOST] = "writes LOST into",
                                        [SIM_MARKER_UNSURE] = "writes UNSURE into"};
    sim_trace (sim, server->rm->proc.name, "server %u %s the marker of %s", server->index, names[marker],
               sim_branch_name (branch));
    sim_check_swept (sim, server, branch, marker);
    sim_rm_set_row (server, branch, (sim_row_t){branch->rows[server->index].state, marker}, false);
}

static void s_sweep_one_phase (sim_t *sim, sim_server_t *server, const marker_t *marker)
{
    SIM_EACH_RM_BRANCH (branch, server->rm) {
        const gtrid_t *gtrid = &branch->tx->gtrid;
        bool is_due = gtrid->session == marker->session && gtrid->n < marker->n;
        if (is_due && branch->rows[server->index].marker == SIM_MARKER_ONE_PHASE)
            s_set_marker (sim, server, branch, SIM_MARKER_NONE);
    }
}

static void s_sweep_branch (sim_t *sim, sim_server_t *server, sim_branch_t *branch, marker_kind_t kind)
{
    const sim_row_t *row = &branch->rows[server->index];
    bool is_missing = !s_has_marker (row) || row->marker == SIM_MARKER_REFUSED;
    if (kind == MARKER_REPAIRED) {
        if (s_has_marker (row))
            s_set_marker (sim, server, branch, SIM_MARKER_REPAIRED);
    } else if (row->marker == SIM_MARKER_COMMITTED)
        s_set_marker (sim, server, branch, SIM_MARKER_NONE);
    else if (is_missing && kind == MARKER_COMMITTED && !MUTANT (SWEEP_WRITES_NO_LOST))
        s_set_marker (sim, server, branch, SIM_MARKER_LOST);
    else if (is_missing && kind == MARKER_UNSURE)
        s_set_marker (sim, server, branch, SIM_MARKER_UNSURE);
}

/* Begins a step of a sweep, for which the database must have `from` as this cursor. */
static uint8_t s_begin_step (sim_t *sim, sim_request_t *request, const cursor_t *cursor)
{
    sim_server_t *server = request->link.server;
    ASSERT (request->rm->markers);
    if (server->lock != request->link.lock)
        return WORK_LOST;
    server->lock_used_at = sim->now;
    if (!cursor_equal (cursor, &request->work.from) && !MUTANT (SWEEP_FOR_ANY_CURSOR))
        return WORK_RETRY;
    return s_is_blocked (sim, request) || sim_strikes (sim, SIM_FAULT_RM_RETRY) ? WORK_RETRY : WORK_OK;
}

uint8_t sim_rm_verify (sim_t *sim, sim_request_t *request)
{
    const sim_server_t *server = request->link.server;
    uint8_t status = s_begin_step (sim, request, &server->cursor);
    for (size_t i = 0; status == WORK_OK && i < markers_count (request->work.body); i++) {
        marker_t marker = markers_at (request->work.body, i);
        const sim_branch_t *branch = s_listed (sim, request, &marker);
        if (branch->rows[server->index].marker == SIM_MARKER_COMMITTED)
            continue;
        copy_state_t copy = marker_shows (marker.kind, s_is_busy (server, branch));
        if (copy > request->result.copy)
            request->result.copy = copy;
    }
    return status;
}

uint8_t sim_rm_hold (sim_t *sim, sim_request_t *request)
{
    sim_server_t *server = request->link.server;
    uint8_t status = s_begin_step (sim, request, &server->hold);
    if (status != WORK_OK)
        return status;
    if (request->work.to.gap)
        sim_outdated_check_hold (sim, server);
    sim_rm_set_hold (server, request->work.to);
    return WORK_OK;
}

uint8_t sim_rm_sweep (sim_t *sim, sim_request_t *request)
{
    sim_server_t *server = request->link.server;
    uint8_t status = s_begin_step (sim, request, &server->cursor);
    if (status != WORK_OK)
        return status;
    if (s_must_wait (sim, request))
        return WORK_RETRY;
    sim_check_cursor (sim, server, &request->work.to);
    sim_rm_set_cursor (server, request->work.to);
    for (size_t i = 0; i < markers_count (request->work.body); i++) {
        marker_t marker = markers_at (request->work.body, i);
        if (marker.kind == MARKER_ONE_PHASE)
            s_sweep_one_phase (sim, server, &marker);
        else if (marker.kind != MARKER_UNLOGGED)
            s_sweep_branch (sim, server, s_listed (sim, request, &marker), (marker_kind_t) marker.kind);
    }
    return WORK_OK;
}
