/* SPDX-License-Identifier: Apache-2.0 */
#include "status/status.h"

const char *const status_role_names[] = {
    [STATUS_OF_REPLICA] = "txcoord", [STATUS_OF_AGENT] = "txagent", NULL};

const char *const status_state_names[] = {[STATUS_LEADING] = "leading",
                                          [STATUS_FOLLOWING] = "following",
                                          [STATUS_LEADERLESS] = "looking for a leader",
                                          [STATUS_OUTSIDE] = "not a member",
                                          [STATUS_STARTING] = "starting",
                                          NULL};

const char *const status_result_names[] = {[RESULT_OK] = "ok",
                                           [RESULT_NOTE] = "note",
                                           [RESULT_ACCEPTED] = "accepted",
                                           [RESULT_WARNING] = "warning",
                                           [RESULT_FAILED] = "failed",
                                           [RESULT_UNKNOWN] = "unknown",
                                           NULL};

#define STATES_OF_CHOSEN_AGENT                                                                               \
    [RM_STATE_CHECKING] = "checking", [RM_STATE_ACCEPTED] = "accepted", [RM_STATE_REJECTED] = "rejected",    \
    [RM_STATE_QUESTIONED] = "questioned", [RM_STATE_BLOCKED] = "blocked"

const char *const status_progress_names[] = {[PROGRESS_OK] = "ok",
                                             [PROGRESS_UNKNOWN] = "unknown",
                                             [PROGRESS_FAILING] = "failing",
                                             [PROGRESS_FULL] = "full",
                                             NULL};
const char *const rm_state_names[] = {[RM_STATE_STANDBY] = "standby", STATES_OF_CHOSEN_AGENT, NULL};
static const char *const status_rm_state_names[] = {[RM_STATE_STANDBY] = "", STATES_OF_CHOSEN_AGENT, NULL};

static const char *const damage_kind_names[DAMAGE_KINDS + 1] = {
    [DAMAGE_NONE] = "",           [DAMAGE_MIXED] = "mixed",
    [DAMAGE_HAZARD] = "hazard",   [DAMAGE_UNLISTED] = "unlisted",
    [DAMAGE_OLD_LOG] = "old_log", [DAMAGE_NEW_GROUP] = "new_group",
    [DAMAGE_COPY] = "copy"};

field_keys_t status_keys (uint64_t digest, bool is_insecure)
{
    if (digest)
        return (field_keys_t){.use = KEYS_KEYRING, .digest = digest};
    return (field_keys_t){.use = is_insecure ? KEYS_INSECURE : KEYS_IPC_ONLY};
}

FIELDS_DEFINE (status_daemon, STATUS_DAEMON)
FIELDS_DEFINE (status_epoch, STATUS_EPOCH)
FIELDS_DEFINE (status_leader, STATUS_LEADER)
FIELDS_DEFINE (status_member, STATUS_MEMBER)
FIELDS_DEFINE (status_replica_counters, STATUS_REPLICA_COUNTERS)
FIELDS_DEFINE (status_mode, STATUS_MODE)
FIELDS_DEFINE (status_latency, STATUS_LATENCY)
FIELDS_DEFINE (status_log, STATUS_LOG)
FIELDS_DEFINE (status_kv, STATUS_KV)
FIELDS_DEFINE (status_snapshots, STATUS_SNAPSHOTS)
FIELDS_DEFINE (status_standby, STATUS_STANDBY)
FIELDS_DEFINE (status_replication, STATUS_REPLICATION)
FIELDS_DEFINE (status_versions, STATUS_VERSIONS)
FIELDS_DEFINE (status_rm, STATUS_RM)
FIELDS_DEFINE (status_known_agent, STATUS_KNOWN_AGENT)
FIELDS_DEFINE (status_refused_agent, STATUS_REFUSED_AGENT)
FIELDS_DEFINE (status_damage, STATUS_DAMAGE)
FIELDS_DEFINE (status_gateway, STATUS_GATEWAY)
FIELDS_DEFINE (status_replica, STATUS_REPLICA)
FIELDS_DEFINE (status_directory, STATUS_DIRECTORY)
FIELDS_DEFINE (status_finding, STATUS_FINDING)
FIELDS_DEFINE (status_restore, STATUS_RESTORE)
FIELDS_DEFINE (status_forged, STATUS_FORGED)
FIELDS_DEFINE (status_database, STATUS_DATABASE)
FIELDS_DEFINE (status_agent_counters, STATUS_AGENT_COUNTERS)
FIELDS_DEFINE (status_agent, STATUS_AGENT)
FIELDS_DEFINE (status_marker, STATUS_MARKER)
FIELDS_DEFINE (status_losses, STATUS_LOSSES)
