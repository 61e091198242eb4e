/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txcoord/coord_status.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/version.h"
#include "os/system.h"
#include "status/status.h"
#include "txcoord/coord_answer.h"
#include "txcoord/coord_damage.h"

/* --- resource managers and agents ---------------------------------------------------------------- */

/* A standby that works finds the database locked.  Another lasting error is its own fault, or that of its
 * link, if the chosen agent has none. */
static bool s_is_misconfigured (const rm_entry_t *standby, const rm_entry_t *chosen)
{
    enum { LASTING_MS = 5000 };
    bool is_cut_off = !standby->up && standby->code != TXC_ELOCKED && standby->last_error_ms >= LASTING_MS;
    return standby->code == TXC_ECONFIG || (is_cut_off && chosen->up && !chosen->silent_ms);
}

static status_standby_list_t s_standbys (const coord_t *self, const rm_entry_t *chosen, region_t *region)
{
    static rm_entry_t entries[AGENTS_MAX];
    uint32_t count = replica_standbys (self->replica, chosen->rm, entries, AGENTS_MAX), n = 0;
    status_standby_t *items = region_alloc (region, count, sizeof *items);
    for (const rm_entry_t *entry = entries; entry < entries + count; entry++)
        if (!entry->silent_ms)
            items[n++] = (status_standby_t){.agent = region_text (region, entry->agent),
                                            .endpoint = region_text (region, entry->endpoint),
                                            .needs_consent = entry->needs_consent,
                                            .misconfigured = s_is_misconfigured (entry, chosen),
                                            .error = region_text (region, entry->last_error)};
    return (status_standby_list_t){items, n};
}

static bool s_is_retired (const coord_t *self, const char *rm)
{
    const char *name;
    for (size_t i = 0; (name = config_nth (self->config, "coordinator/retired", i)) != NULL; i++)
        if (strcmp (name, rm) == 0)
            return true;
    return false;
}

static const status_replication_t *s_replication (const rm_entry_t *entry, region_t *region)
{
    if (!entry->is_replicated)
        return NULL;
    status_replication_t *replication = region_alloc (region, 1, sizeof *replication);
    replication->lagging = *entry->lagging ? region_text (region, entry->lagging) : nullptr;
    replication->left_out = region_text (region, entry->left_out);
    return replication;
}

static status_rm_t s_rm (const coord_t *self, const rm_entry_t *entry, region_t *region)
{
    rm_view_t view;
    replica_rm (self->replica, entry->rm, &view);
    return (status_rm_t){.rm = region_text (region, entry->rm),
                         .agent = region_text (region, entry->agent),
                         .endpoint = region_text (region, entry->endpoint),
                         .incarnation = entry->incarnation,
                         .up = entry->up && !entry->silent_ms,
                         .error = region_text (region, entry->last_error),
                         .error_ms = entry->last_error_ms,
                         .silent_ms = entry->silent_ms,
                         .rm_state = view.rm_state,
                         .needs_consent = entry->needs_consent,
                         .hold = entry->is_held ? region_text (region, entry->last_error) : nullptr,
                         .objection = region_text (region, view.why),
                         .unexplained = region_gtrid (region, &view.unexplained),
                         .retired = s_is_retired (self, entry->rm),
                         .is_mysql = entry->schema[0] && !entry->is_mariadb,
                         .markers = entry->markers,
                         .gap = view.gap,
                         .swept_slot = view.swept_slot,
                         .unswept = view.unswept,
                         .foreign = entry->foreign,
                         .replication = s_replication (entry, region),
                         .standby = s_standbys (self, entry, region)};
}

static status_rm_list_t s_rms (const coord_t *self, region_t *region)
{
    static rm_entry_t entries[DIRECTORY_MAX];
    uint32_t n = replica_directory (self->replica, entries, sizeof entries / sizeof *entries);
    status_rm_t *items = region_alloc (region, n, sizeof *items);
    for (uint32_t i = 0; i < n; i++)
        items[i] = s_rm (self, &entries[i], region);
    return (status_rm_list_t){items, n};
}

static status_known_agent_list_t s_agents (const coord_t *self, region_t *region)
{
    static rm_entry_t entries[AGENTS_MAX];
    uint32_t n = replica_agents (self->replica, entries, AGENTS_MAX);
    status_known_agent_t *items = region_alloc (region, n, sizeof *items);
    for (uint32_t i = 0; i < n; i++)
        items[i] = (status_known_agent_t){.agent = region_text (region, entries[i].agent),
                                          .endpoint = region_text (region, entries[i].endpoint),
                                          .silent_ms = entries[i].silent_ms};
    return (status_known_agent_list_t){items, n};
}

static status_refused_agent_list_t s_refused_agents (const coord_t *self, region_t *region)
{
    status_refused_agent_t *items = region_alloc (region, AGENTS_MAX, sizeof *items);
    const refusal_t *refusal;
    size_t n = 0;
    for (uint32_t i = 0; n < AGENTS_MAX && (refusal = replica_refusal (self->replica, &i));)
        items[n++] = (status_refused_agent_t){.agent = refusal->agent, .error = refusal->text};
    return (status_refused_agent_list_t){items, n};
}

static const char *s_awaited_rms (const coord_t *self, region_t *region)
{
    const char *names = "", *name;
    for (uint32_t i = 0; strlen (names) < TEXT_MAX && (name = replica_awaited (self->replica, &i));)
        if (!s_is_retired (self, name)) /* A retired database has a finding of its own. */
            names = region_printf (region, "%s%s%s", names, *names ? ", " : "", name);
    return names;
}

/* A daemon that has not been heard counts as older until the cluster has the latest version. */
static bool s_is_older (uint32_t version, const replica_status_t *status)
{
    return (version ? version : status->version) < CLUSTER_VERSION;
}

static const status_versions_t *s_versions (const coord_t *self, const replica_status_t *status,
                                            region_t *region)
{
    static rm_entry_t entries[DIRECTORY_MAX];
    if (!status->leading)
        return NULL;

    status_versions_t *versions = region_alloc (region, 1, sizeof *versions);
    *versions = (status_versions_t){
        .cluster = status->version, .latest_cluster = CLUSTER_VERSION, .latest_schema = SCHEMA_VERSION};

    for (const member_t *member = status->members; member < status->members + status->n_members; member++)
        if (s_is_older (replica_version_of_member (self->replica, member->id), status))
            field_texts_add (&versions->older_daemons, region_printf (region, "replica %" PRIu32, member->id),
                             region);

    uint32_t n = replica_agents (self->replica, entries, AGENTS_MAX);
    for (const rm_entry_t *entry = entries; entry < entries + n; entry++)
        if (s_is_older (replica_version_of_agent (self->replica, entry->agent), status))
            field_texts_add (&versions->older_daemons, region_printf (region, "agent %s", entry->agent),
                             region);

    n = replica_directory (self->replica, entries, DIRECTORY_MAX);
    for (const rm_entry_t *entry = entries; entry < entries + n; entry++)
        if (entry->schema_version != 0 && entry->schema_version < SCHEMA_VERSION)
            field_texts_add (&versions->older_schemas, region_text (region, entry->rm), region);
    return versions;
}

/* --- counters ------------------------------------------------------------------------------------ */

static status_replica_counters_t s_counters (const coord_t *self, const replica_status_t *status)
{
    net_counters_t net;
    net_counters (self->net, &net);
    return (status_replica_counters_t){.denied = self->denied + net.refused,
                                       .commits = status->commits,
                                       .aborts = status->aborts,
                                       .failures = activity_totals (self->activity.recent).failures,
                                       .ends = status->ends,
                                       .heuristics = status->heuristics,
                                       .voids = status->voids,
                                       .refused = status->refused,
                                       .dropped = self->refused,
                                       .messages_in = net.messages_in,
                                       .messages_out = net.messages_out,
                                       .frames_in = net.frames_in,
                                       .frames_out = net.frames_out,
                                       .frames_malformed = net.malformed,
                                       .messages_undelivered = net.dropped,
                                       .messages_refused = net.refused};
}

static status_mode_list_t s_modes (const replica_status_t *status, region_t *region)
{
    status_mode_t *items = region_alloc (region, MODES, sizeof *items);
    for (unsigned i = 0; i < MODES; i++)
        items[i] = (status_mode_t){.mode = mode_name (MODE_2PC + i),
                                   .commits = status->commits_of[i],
                                   .aborts = status->aborts_of[i]};
    return (status_mode_list_t){items, MODES};
}

static status_latency_list_t s_latencies (const coord_t *self, region_t *region)
{
    static const char *const phases[PHASES] = {[PHASE_DECIDED] = "decided", [PHASE_ENDED] = "ended"};
    uint64_t *bounds = region_alloc (region, LATENCIES, sizeof *bounds);
    for (size_t i = 0; i < LATENCIES; i++)
        bounds[i] = latency_bounds_ms[i];

    status_latency_t *items = region_alloc (region, PHASES, sizeof *items);
    for (phase_t phase = 0; phase < PHASES; phase++) {
        const latency_t *latency = replica_latency (self->replica, phase);
        items[phase] = (status_latency_t){.phase = phases[phase],
                                          .bounds_ms = {bounds, LATENCIES},
                                          .counts = {latency->counts, LATENCIES + 1},
                                          .sum_ms = latency->sum_ms};
    }
    return (status_latency_list_t){items, PHASES};
}

static status_log_t s_log (const coord_t *self)
{
    log_stats_t stats;
    log_stats (self->log, &stats);
    return (status_log_t){.entries = stats.entries,
                          .bytes = stats.bytes,
                          .groups = stats.groups,
                          .forced = stats.forced,
                          .forced_us = stats.forced_us,
                          .wait_ms = replica_disk_wait_ms (self->replica, self->now_ms),
                          .latest_write_ms = replica_latest_write_ms (self->replica, self->now_ms),
                          .checkpoints = stats.checkpoints,
                          .segments = stats.segments,
                          .free_bytes = stats.free_bytes};
}

typedef struct s_waiting {
    uint64_t acquisitions, locks;
    const char *counted; /* the lock that was counted last, so that no lock counts twice */
} s_waiting_t;

static bool s_count_waiting (void *arg, const acquisition_view_t *view)
{
    s_waiting_t *waiting = arg;
    if (view->sequencer == 0)
        waiting->acquisitions++;
    if (view->released && strcmp (view->lock, waiting->counted) != 0) {
        waiting->counted = view->lock;
        waiting->locks++;
    }
    return true;
}

static status_kv_t s_kv (const coord_t *self)
{
    kv_server_counts_t server;
    const kv_t *kv = replica_kv (self->replica, &server);
    kv_counts_t counts = kv_counts (kv);
    s_waiting_t waiting = {.counted = ""};
    kv_each_acquisition (kv, s_count_waiting, &waiting);
    return (status_kv_t){.entries = counts.entries,
                         .locks = counts.locks,
                         .lock_waiters = waiting.acquisitions,
                         .locks_obstructed = waiting.locks,
                         .watches = server.watches,
                         .cached_copies = server.copies,
                         .changes_waiting = server.waiting};
}

static status_snapshots_t s_snapshots (const snapshots_view_t *snapshots)
{
    return (status_snapshots_t){.whole = snapshots->whole,
                                .voided = snapshots->voided,
                                .pauses = snapshots->pauses,
                                .paused_ms = snapshots->paused_ms,
                                .longest_pause_ms = snapshots->longest_ms,
                                .held_commits = snapshots->held,
                                .requests = snapshots->requests};
}

/* --- the answers --------------------------------------------------------------------------------- */

static status_state_t s_state (const replica_status_t *status)
{
    if (status->leading)
        return STATUS_LEADING;
    if (!status->voter)
        return STATUS_OUTSIDE;
    if (status->leader == status->id || (status->leader && status->is_recovering))
        return STATUS_STARTING;
    return status->leader ? STATUS_FOLLOWING : STATUS_LEADERLESS;
}

/* Returns why the group should not count on this replica now, or NULL. */
static const char *s_not_ready (const coord_t *self, const replica_status_t *status, region_t *region)
{
    status_state_t state = s_state (status);
    if (self->stop_until_ms)
        return "the replica is stopping";
    if (state == STATUS_LEADING)
        return NULL;
    if (state != STATUS_FOLLOWING)
        return region_printf (region, "the replica is %s", status_state_names[state]);
    if (status->lag > 0)
        return region_printf (region, "the replica is %" PRIu64 " slots behind the leader", status->lag);
    return NULL;
}

typedef struct stuck {
    uint64_t count;
    gtrid_t one;
} stuck_t;

static bool s_count_stuck (void *arg, const gtx_view_t *view)
{
    stuck_t *stuck = arg;
    stuck->count++;
    stuck->one = view->gtrid;
    return true;
}

/* The names of the first few programs that are behind. */
typedef struct programs {
    const char *names; /* NULL: there is none */
    uint32_t count;
    region_t *region;
} programs_t;

static void s_add_program (void *arg, const key_holder_view_t *view)
{
    enum { NAMES_MAX = 5 };
    programs_t *self = arg;
    if (++self->count > NAMES_MAX + 1)
        return;

    const char *name = "...";
    if (self->count <= NAMES_MAX)
        name = region_printf (self->region, "session %" PRIu64 "%s%s", view->session,
                              *view->client ? " of " : "", view->client);
    self->names = self->names ? region_printf (self->region, "%s, %s", self->names, name) : name;
}

json_t *coord_status (const coord_t *self, const json_t *request)
{
    (void) request;
    region_t region = {0};
    stuck_t stuck = {0};
    replica_status_t status;
    replica_status (self->replica, &status);
    replica_each_running (self->replica, STUCK_MS, s_count_stuck, &stuck);
    programs_t behind = {.region = &region};
    replica_each_key_holder (self->replica, s_add_program, &behind);
    status_leader_t leader;
    status_replica_t answer = {.ok = true,
                               .role = STATUS_OF_REPLICA,
                               .version = PACKAGE_VERSION,
                               .pid = (uint64_t) getpid(),
                               .replica = status.id,
                               .cluster = status.cluster,
                               .leading = status.leading,
                               .draining = status.draining,
                               .space_low = status.space_low,
                               .epoch = {status.epoch.round, status.epoch.replica},
                               .state = s_state (&status),
                               .not_ready = s_not_ready (self, &status, &region),
                               .lease = status.has_lease,
                               .voter = status.voter,
                               .disk = status.disk,
                               .leader = coord_answer_find_leader (&status, &leader) ? &leader : NULL,
                               .members = coord_group_members (self, &status, &region),
                               .promised = {status.promised.round, status.promised.replica},
                               .proposed_slot = status.proposed_slot,
                               .applied_slot = status.applied_slot,
                               .lag_ms = replica_lag_ms (self->replica, self->now_ms),
                               .sessions = status.sessions,
                               .transactions = status.transactions,
                               .outcomes = status.outcomes,
                               .history = status.history,
                               .counters = s_counters (self, &status),
                               .keyring = status_keys (net_keyring (self->net, NULL),
                                                       config_bool (self->config, "coordinator/insecure")),
                               .time_ms = clock_wall_ms(),
                               .reload_error = self->reload.error,
                               .needs_restart = self->reload.needs_restart,
                               .gateways = coord_gateways_list (self, &region),
                               .missing_gateways = coord_gateways_missing (self, &region),
                               .elections = status.elections,
                               .witnesses = status.witnesses,
                               .modes = s_modes (&status, &region),
                               .latencies = s_latencies (self, &region),
                               .log = s_log (self),
                               .kv = s_kv (self),
                               .snapshots = s_snapshots (&status.snapshots),
                               .awaited_rms = status.leading ? s_awaited_rms (self, &region) : "",
                               .versions = s_versions (self, &status, &region),
                               .programs_behind = behind.names,
                               .rms = s_rms (self, &region),
                               .agents = s_agents (self, &region),
                               .refused_agents = s_refused_agents (self, &region),
                               .damage = coord_damage_list (self, &region),
                               .n_stuck = stuck.count,
                               .one_stuck = region_gtrid (&region, &stuck.one)};
    return coord_answer_finish (status_replica_fields(), &answer, &region);
}

/* A restore point needs the cluster and the slot from the leader, because other replicas lag. */
json_t *coord_status_directory (const coord_t *self, const json_t *request)
{
    (void) request;
    region_t region = {0};
    replica_status_t status;
    replica_status (self->replica, &status);
    status_directory_t answer = {.ok = true,
                                 .agents = s_agents (self, &region),
                                 .damage = coord_damage_list (self, &region),
                                 .rms = s_rms (self, &region),
                                 .cluster = status.cluster,
                                 .applied_slot = status.applied_slot};
    return coord_answer_finish (status_directory_fields(), &answer, &region);
}

void coord_status_add_rms (const coord_t *self, answer_in_doubt_t *answer, region_t *region)
{
    answer->awaited_rms = s_awaited_rms (self, region);
    answer->rms = s_rms (self, region);
}
