/* SPDX-License-Identifier: Apache-2.0 */
/*
 * status.h - the answers in which replicas and agents describe themselves.
 *
 * Each table gives a struct, and its form in JSON (fields.h).  The daemons fill these structs, and the tools
 * read the answers into the same structs.  answers.h has the answers to the other commands.
 *
 * Scripts and the console read the JSON, so do not rename or remove a field.  During a rolling upgrade, the
 * tools also meet daemons of the previous release, whose status is unreadable if it lacks a new field.
 */
#ifndef STATUS_STATUS_H
#define STATUS_STATUS_H

#include "core/coordinator/view.h"
#include "status/fields.h"

typedef enum status_role { STATUS_OF_REPLICA, STATUS_OF_AGENT } status_role_t;

typedef enum status_state {
    STATUS_LEADING,
    STATUS_FOLLOWING,
    STATUS_LEADERLESS,
    STATUS_OUTSIDE, /* the replica is not a member of the group */
    STATUS_STARTING /* the replica was elected and does not serve yet, or follows and does not vote yet */
} status_state_t;

typedef enum status_result {
    RESULT_OK,
    RESULT_NOTE,
    RESULT_ACCEPTED, /* a warning that an operator has accepted */
    RESULT_WARNING,
    RESULT_FAILED,
    RESULT_UNKNOWN /* there is no evidence for either answer */
} status_result_t;

/* Whether transactions can commit in a database.  txagent/progress.h has the rules. */
typedef enum status_progress {
    PROGRESS_OK,
    PROGRESS_UNKNOWN,
    PROGRESS_FAILING,
    PROGRESS_FULL
} status_progress_t;

/* In a replica's status, RM_STATE_STANDBY means that no agent is chosen, and is an empty string. */
typedef rm_state_t status_rm_state_t;

/* The names of the values in JSON. */
extern const char *const status_role_names[];
extern const char *const status_state_names[];
extern const char *const status_result_names[];
extern const char *const status_progress_names[];
extern const char *const rm_state_names[];

/* digest: of the daemon's keyring, or 0 if it has none. */
field_keys_t status_keys (uint64_t digest, bool is_insecure);

/* Both answers to "status" have these fields. */
#define STATUS_DAEMON(X)                                                                                     \
    X (CHOICE, role, status_role)                                                                            \
    X (TEXT_OR_NULL, not_ready, ) /* the reason that txctl ready prints */
FIELDS_DECLARE (status_daemon, STATUS_DAEMON);

#define STATUS_EPOCH(X)                                                                                      \
    X (COUNT, round, )                                                                                       \
    X (COUNT, replica, )
FIELDS_DECLARE (status_epoch, STATUS_EPOCH);

/* --- a replica ----------------------------------------------------------------------------------- */

#define STATUS_LEADER(X)                                                                                     \
    X (COUNT, replica, )                                                                                     \
    X (TEXT, endpoint, )
FIELDS_DECLARE (status_leader, STATUS_LEADER);

/* A replica, as the answering replica sees it. */
#define STATUS_MEMBER(X)                                                                                     \
    X (COUNT, replica, )                                                                                     \
    X (TEXT, endpoint, )                                                                                     \
    X (FLAG, leader, )                                                                                       \
    X (FLAG, self, )                                                                                         \
    X (HEX_OR_NULL, disk, )                                                                                  \
    X (COUNT_OR_NULL, heard_ms, ) /* the time since its last message */                                      \
    X (FLAG, connected, )
FIELDS_DECLARE (status_member, STATUS_MEMBER);

#define STATUS_REPLICA_COUNTERS(X)                                                                           \
    X (COUNT, denied, )                                                                                      \
    X (COUNT, commits, )                                                                                     \
    X (COUNT, aborts, )                                                                                      \
    X (COUNT, failures, ) /* rollbacks that an outage has caused */                                          \
    X (COUNT, ends, )                                                                                        \
    X (COUNT, heuristics, )                                                                                  \
    X (COUNT, voids, )                                                                                       \
    X (COUNT, refused, )                                                                                     \
    X (COUNT, dropped, )                                                                                     \
    X (COUNT, messages_in, )                                                                                 \
    X (COUNT, messages_out, )                                                                                \
    X (COUNT, frames_in, )                                                                                   \
    X (COUNT, frames_out, )                                                                                  \
    X (COUNT, frames_malformed, )                                                                            \
    X (COUNT, messages_undelivered, )                                                                        \
    X (COUNT, messages_refused, )
FIELDS_DECLARE (status_replica_counters, STATUS_REPLICA_COUNTERS);

/* The decisions of one commit protocol. */
#define STATUS_MODE(X)                                                                                       \
    X (TEXT, mode, )                                                                                         \
    X (COUNT, commits, )                                                                                     \
    X (COUNT, aborts, )
FIELDS_DECLARE (status_mode, STATUS_MODE);

/* A histogram.  The last count is for the times above the last bound. */
#define STATUS_LATENCY(X)                                                                                    \
    X (TEXT, phase, )                                                                                        \
    X (COUNTS, bounds_ms, )                                                                                  \
    X (COUNTS, counts, )                                                                                     \
    X (COUNT, sum_ms, )
FIELDS_DECLARE (status_latency, STATUS_LATENCY);

#define STATUS_LOG(X)                                                                                        \
    X (COUNT, entries, )                                                                                     \
    X (COUNT, bytes, )                                                                                       \
    X (COUNT, groups, )                                                                                      \
    X (COUNT, forced, )                                                                                      \
    X (COUNT, forced_us, )                                                                                   \
    X (COUNT, wait_ms, )         /* for how long a write has not finished */                                 \
    X (COUNT, latest_write_ms, ) /* how long the latest write took; 0: none has ended recently */            \
    X (COUNT, checkpoints, )                                                                                 \
    X (COUNT, segments, )                                                                                    \
    X (COUNT, free_bytes, )
FIELDS_DECLARE (status_log, STATUS_LOG);

#define STATUS_KV(X)                                                                                         \
    X (COUNT, entries, )                                                                                     \
    X (COUNT, locks, )                                                                                       \
    X (COUNT, lock_waiters, )                                                                                \
    X (COUNT, locks_obstructed, )                                                                            \
    X (COUNT, watches, )                                                                                     \
    X (COUNT, cached_copies, )                                                                               \
    X (COUNT, changes_waiting, )
FIELDS_DECLARE (status_kv, STATUS_KV);

#define STATUS_SNAPSHOTS(X)                                                                                  \
    X (COUNT, whole, )                                                                                       \
    X (COUNT, voided, , "void")                                                                              \
    X (COUNT, pauses, )                                                                                      \
    X (COUNT, paused_ms, )                                                                                   \
    X (COUNT, longest_pause_ms, )                                                                            \
    X (COUNT, held_commits, )                                                                                \
    X (COUNT, requests, , "readers")
FIELDS_DECLARE (status_snapshots, STATUS_SNAPSHOTS);

#define STATUS_STANDBY(X)                                                                                    \
    X (TEXT, agent, )                                                                                        \
    X (TEXT, endpoint, )                                                                                     \
    X (FLAG, needs_consent, )                                                                                \
    X (FLAG, misconfigured, )                                                                                \
    X (TEXT, error, )
FIELDS_DECLARE (status_standby, STATUS_STANDBY);

/* A database whose commits wait for its standbys. */
#define STATUS_REPLICATION(X)                                                                                \
    X (TEXT, left_out, )       /* a standby for which they no longer wait, or "" */                          \
    X (TEXT_IF_ANY, lagging, ) /* a standby that delays them */
FIELDS_DECLARE (status_replication, STATUS_REPLICATION);

/* A resource manager, as the coordinator sees it. */
#define STATUS_RM(X)                                                                                         \
    X (TEXT, rm, )                                                                                           \
    X (TEXT, agent, )                                                                                        \
    X (TEXT, endpoint, ) /* "": the agent does not offer this database now */                                \
    X (HEX, incarnation, )                                                                                   \
    X (FLAG, up, )                                                                                           \
    X (TEXT, error, )                                                                                        \
    X (COUNT, error_ms, )  /* how long the error has lasted */                                               \
    X (COUNT, silent_ms, ) /* 0: the agent is not silent */                                                  \
    X (CHOICE, rm_state, status_rm_state)                                                                    \
    X (FLAG, needs_consent, ) /* it is held, or is another database than the log names */                    \
    X (TEXT_IF_ANY, hold, )   /* this copy lacks commits, and so takes no new branches */                    \
    X (TEXT, objection, )     /* why the database rejects or questions the log */                            \
    X (TEXT, unexplained, )   /* the gtrid of a marker that the log cannot explain */                        \
    X (FLAG, retired, )       /* coordinator/retired names it */                                             \
    X (FLAG, is_mysql, )                                                                                     \
    X (FLAG, markers, )                                                                                      \
    X (FLAG, gap, ) /* the database's copy is older than the log's history */                                \
    X (COUNT, swept_slot, )                                                                                  \
    X (COUNT, unswept, )                                                                                     \
    X (COUNT, foreign, ) /* prepared branches of other clusters */                                           \
    X (PART_IF_ANY, replication, status_replication)                                                         \
    X (LIST, standby, status_standby)
FIELDS_DECLARE (status_rm, STATUS_RM);

#define STATUS_KNOWN_AGENT(X)                                                                                \
    X (TEXT, agent, )                                                                                        \
    X (TEXT, endpoint, ) /* "": not heard since this replica started */                                      \
    X (COUNT, silent_ms, )
FIELDS_DECLARE (status_known_agent, STATUS_KNOWN_AGENT);

#define STATUS_REFUSED_AGENT(X)                                                                              \
    X (TEXT, agent, )                                                                                        \
    X (TEXT, error, )
FIELDS_DECLARE (status_refused_agent, STATUS_REFUSED_AGENT);

#define STATUS_DAMAGE(X)                                                                                     \
    X (COUNT, number, )                                                                                      \
    X (CHOICE, kind, damage_kind)                                                                            \
    X (TEXT, gtrid, )                                                                                        \
    X (TEXT, rm, )                                                                                           \
    X (COUNT, since_ms, )                                                                                    \
    X (COUNT, time_ms, )                                                                                     \
    X (TEXT, text, )
FIELDS_DECLARE (status_damage, STATUS_DAMAGE);

enum { STATUS_GATEWAY_REPORT_MS = 5000 };

/* A txgate reports these fields to all replicas, at the interval above. */
#define STATUS_GATEWAY(X)                                                                                    \
    X (TEXT, name, ) /* the principal of the gateway's key */                                                \
    X (TEXT, host, )                                                                                         \
    X (HEX, keyring, ) /* the digest of the keyring that it uses */                                          \
    X (TEXT, reload_error, )
FIELDS_DECLARE (status_gateway, STATUS_GATEWAY);

/* See base/version.h.  The two lists name what an upgrade still lacks, such as "replica 2" and "bank_pg". */
#define STATUS_VERSIONS(X)                                                                                   \
    X (COUNT, cluster, )                                                                                     \
    X (COUNT, latest_cluster, )                                                                              \
    X (COUNT, latest_schema, )                                                                               \
    X (TEXTS, older_daemons, )                                                                               \
    X (TEXTS, older_schemas, )
FIELDS_DECLARE (status_versions, STATUS_VERSIONS);

/* A replica's answer to "status".  From awaited_rms on, only the leader has the current values. */
#define STATUS_REPLICA(X)                                                                                    \
    X (FLAG, ok, )                                                                                           \
    X (CHOICE, role, status_role)                                                                            \
    X (TEXT, version, )                                                                                      \
    X (COUNT, pid, )                                                                                         \
    X (COUNT, replica, )                                                                                     \
    X (HEX, cluster, )                                                                                       \
    X (FLAG, leading, )                                                                                      \
    X (FLAG, draining, )                                                                                     \
    X (FLAG, space_low, )                                                                                    \
    X (PART, epoch, status_epoch)                                                                            \
    X (CHOICE, state, status_state)                                                                          \
    X (TEXT_OR_NULL, not_ready, ) /* the reason that txctl ready prints */                                   \
    X (FLAG, lease, )                                                                                        \
    X (FLAG, voter, )                                                                                        \
    X (HEX, disk, )                                                                                          \
    X (PART_OR_NULL, leader, status_leader)                                                                  \
    X (LIST, members, status_member)                                                                         \
    X (PART, promised, status_epoch)                                                                         \
    X (COUNT, proposed_slot, )                                                                               \
    X (COUNT, applied_slot, )                                                                                \
    X (COUNT, lag_ms, ) /* see paxos_lag_ms */                                                               \
    X (COUNT, sessions, )                                                                                    \
    X (COUNT, transactions, )                                                                                \
    X (COUNT, outcomes, )                                                                                    \
    X (COUNT, history, )                                                                                     \
    X (PART, counters, status_replica_counters)                                                              \
    X (KEYS, keyring, )                                                                                      \
    X (TEXT, reload_error, ) /* see reload_t */                                                              \
    X (TEXT, needs_restart, )                                                                                \
    X (COUNT, time_ms, ) /* since 1970 */                                                                    \
    X (LIST, gateways, status_gateway, "gates")                                                              \
    X (TEXT_IF_ANY, missing_gateways, ) /* the keys with gates= that too few gateways have reported with */  \
    X (COUNT, elections, )                                                                                   \
    X (COUNT, witnesses, )                                                                                   \
    X (LIST, modes, status_mode)                                                                             \
    X (LIST, latencies, status_latency)                                                                      \
    X (PART, log, status_log)                                                                                \
    X (PART, kv, status_kv, "names")                                                                         \
    X (PART, snapshots, status_snapshots)                                                                    \
    X (TEXT, awaited_rms, ) /* those that have not accepted the leader's log yet, separated by commas */     \
    X (PART_IF_ANY, versions, status_versions)                                                               \
    X (TEXT_IF_ANY, programs_behind, ) /* some that may still use an earlier list of the agents' keys */     \
    X (LIST, rms, status_rm)                                                                                 \
    X (LIST, agents, status_known_agent)                                                                     \
    X (LIST, refused_agents, status_refused_agent)                                                           \
    X (LIST, damage, status_damage)                                                                          \
    X (COUNT, n_stuck, ) /* transactions that have run for STUCK_MS */                                       \
    X (TEXT, one_stuck, )
FIELDS_DECLARE (status_replica, STATUS_REPLICA);

/* The leader's answer to "agents". */
#define STATUS_DIRECTORY(X)                                                                                  \
    X (FLAG, ok, )                                                                                           \
    X (LIST, agents, status_known_agent)                                                                     \
    X (LIST, damage, status_damage)                                                                          \
    X (LIST, rms, status_rm)                                                                                 \
    X (HEX, cluster, )                                                                                       \
    X (COUNT, applied_slot, )
FIELDS_DECLARE (status_directory, STATUS_DIRECTORY);

/* --- an agent ------------------------------------------------------------------------------------ */

/* The result of one check of a database. */
#define STATUS_FINDING(X)                                                                                    \
    X (TEXT, check, )                                                                                        \
    X (CHOICE, result, status_result)                                                                        \
    X (TEXT, text, )                                                                                         \
    X (TEXT, consequence, )                                                                                  \
    X (TEXT, remedy, )
FIELDS_DECLARE (status_finding, STATUS_FINDING);

/* A restore to a point, which no operator has acknowledged yet.  Both texts are times in UTC. */
#define STATUS_RESTORE(X)                                                                                    \
    X (TEXT, point, )                                                                                        \
    X (TEXT, time, )
FIELDS_DECLARE (status_restore, STATUS_RESTORE);

/* A prepared transaction that has the name of a branch, but not its marker. */
#define STATUS_FORGED(X)                                                                                     \
    X (TEXT, gtrid, )                                                                                        \
    X (TEXT, remedy, )
FIELDS_DECLARE (status_forged, STATUS_FORGED);

/* The agent's view of a resource manager. */
#define STATUS_DATABASE(X)                                                                                   \
    X (TEXT, rm, )                                                                                           \
    X (FLAG, markers, )                                                                                      \
    X (FLAG, attached, )   /* the agent holds its lock there */                                              \
    X (FLAG, locked_out, ) /* somebody else holds this lock */                                               \
    X (CHOICE, rm_state, rm_state)                                                                           \
    X (TEXT, last_error, ) /* the reason why branches cannot begin or end */                                 \
    X (FLAG, gap, )                                                                                          \
    X (COUNT, swept_slot, )                                                                                  \
    X (COUNT, n_lost, )     /* commits that the database lacks */                                            \
    X (COUNT, n_unsure, )   /* commits that it may lack */                                                   \
    X (COUNT, n_unlogged, ) /* commits that the log lacks */                                                 \
    X (PART_OR_NULL, restore, status_restore)                                                                \
    X (TEXT, plugin, )                                                                                       \
    X (TEXT, agent, )                                                                                        \
    X (HEX, incarnation, )                                                                                   \
    X (FLAG, up, )                                                                                           \
    X (CHOICE, progress, status_progress)                                                                    \
    X (TEXT, progress_text, )                                                                                \
    X (COUNT, connections, )                                                                                 \
    X (COUNT, pinned, )            /* connections that have a branch */                                      \
    X (COUNT, waiting, )           /* branches that wait for a connection */                                 \
    X (COUNT, longest_wait_ms, )   /* of these */                                                            \
    X (COUNT, n_waits, )           /* such waits that have ended */                                          \
    X (COUNT, waited_ms, )         /* their sum */                                                           \
    X (COUNT, n_overloads, )       /* those that have ended with TXC_EOVERLOAD */                            \
    X (COUNT, lost, )              /* connections that have broken */                                        \
    X (COUNT, permits, , "places") /* how many branches can have a connection */                             \
    X (COUNT, foreign, )                                                                                     \
    X (TEXT, connection_error, )                                                                             \
    X (LIST, warnings, status_finding)                                                                       \
    X (PART_OR_NULL, forged, status_forged)                                                                  \
    X (COUNT, n_stuck, )                                                                                     \
    X (TEXT, oldest_stuck, )                                                                                 \
    X (PAIRS, other_names, ) /* other resource managers with prepared branches in this server, and a gtrid   \
                                of each */                                                                   \
    X (FLAG, looking, )      /* the probe is still running: ask again */
FIELDS_DECLARE (status_database, STATUS_DATABASE);

#define STATUS_AGENT_COUNTERS(X)                                                                             \
    X (COUNT, denied, )                                                                                      \
    X (COUNT, commits, )                                                                                     \
    X (COUNT, one_phase_commits, )                                                                           \
    X (COUNT, rollbacks, )                                                                                   \
    X (COUNT, inquiries, )                                                                                   \
    X (COUNT, heuristics, )                                                                                  \
    X (COUNT, terminations, )                                                                                \
    X (COUNT, refused, )                                                                                     \
    X (COUNT, messages_in, )                                                                                 \
    X (COUNT, messages_out, )                                                                                \
    X (COUNT, malformed, )                                                                                   \
    X (COUNT, dropped, )                                                                                     \
    X (COUNT, peers, )                                                                                       \
    X (COUNT, active, )                                                                                      \
    X (COUNT, prepared, )
FIELDS_DECLARE (status_agent_counters, STATUS_AGENT_COUNTERS);

/* An agent's answer to "status". */
#define STATUS_AGENT(X)                                                                                      \
    X (FLAG, ok, )                                                                                           \
    X (CHOICE, role, status_role)                                                                            \
    X (TEXT, name, )                                                                                         \
    X (TEXT, version, )                                                                                      \
    X (COUNT, pid, )                                                                                         \
    X (HEX, incarnation, )                                                                                   \
    X (HEX, cluster, )                                                                                       \
    X (TEXT, coordinator, )                                                                                  \
    X (PART, epoch, status_epoch)                                                                            \
    X (COUNT, leader_silent_ms, )                                                                            \
    X (FLAG, registered, )                                                                                   \
    X (FLAG, draining, )                                                                                     \
    X (COUNT, quarantined, )                                                                                 \
    X (COUNT, ended, )                                                                                       \
    X (LIST, rms, status_database)                                                                           \
    X (KEYS, keyring, )                                                                                      \
    X (TEXT, reload_error, ) /* see reload_t */                                                              \
    X (TEXT, needs_restart, )                                                                                \
    X (PART, counters, status_agent_counters)                                                                \
    X (COUNT, time_ms, )                                                                                     \
    X (TEXT_OR_NULL, not_ready, )
FIELDS_DECLARE (status_agent, STATUS_AGENT);

#define STATUS_MARKER(X)                                                                                     \
    X (TEXT, gtrid, )                                                                                        \
    X (HEX, token, )                                                                                         \
    X (FLAG, unsure, )
FIELDS_DECLARE (status_marker, STATUS_MARKER);

/* An agent's answer to "lost" and "repaired".  The fields up to `restore` are as in status_database_t. */
#define STATUS_LOSSES(X)                                                                                     \
    X (TEXT, rm, )                                                                                           \
    X (FLAG, markers, )                                                                                      \
    X (FLAG, attached, )                                                                                     \
    X (CHOICE, rm_state, rm_state)                                                                           \
    X (TEXT, last_error, )                                                                                   \
    X (FLAG, gap, )                                                                                          \
    X (COUNT, swept_slot, )                                                                                  \
    X (COUNT, n_lost, )                                                                                      \
    X (COUNT, n_unsure, )                                                                                    \
    X (COUNT, n_unlogged, )                                                                                  \
    X (PART_OR_NULL, restore, status_restore)                                                                \
    X (FLAG, ok, )                                                                                           \
    X (FLAG, served, )                                                                                       \
    X (FLAG, looking, ) /* the lists are older than was requested: ask again */                              \
    X (FLAG, truncated, )                                                                                    \
    X (LIST, lost, status_marker)                                                                            \
    X (LIST, unlogged, status_marker)
FIELDS_DECLARE (status_losses, STATUS_LOSSES);

#endif
