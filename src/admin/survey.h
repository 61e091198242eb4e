/* SPDX-License-Identifier: Apache-2.0 */
/*
 * survey.h - the statuses of the daemons of one cluster.
 *
 * A survey begins with the status of one daemon.  If that daemon is a replica, the caller can then ask all
 * replicas, and after them the agents.  The survey records for each daemon whether it was asked and how it
 * has answered, so that silence is never taken for good news.  health.h judges the result.
 *
 * Callers only read the structs.  The survey and all that it points to belong to the cluster's region.
 */
#ifndef ADMIN_SURVEY_H
#define ADMIN_SURVEY_H

#include "admin/cluster.h"
#include "status/status.h"

/* A daemon that was asked. */
typedef struct survey_daemon {
    const char *name;    /* a replica's number, or an agent's name */
    const char *subject; /* for findings: "replica 2", "agent pg" */
    const char *endpoint;
    uint64_t number;                /* of a replica */
    uint64_t asked_ms, answered_ms; /* since 1970; the daemon has made its answer between these times */
    admin_reply_kind_t reply;
    bool is_heard_by_others; /* another answer shows that this silent replica runs */
    const char *error;       /* describes a refusal or a malformed status; otherwise "" */

    /* With REPLY_VALID, one of these two is set.  Otherwise both are NULL. */
    const status_replica_t *replica;
    const status_agent_t *agent;
} survey_daemon_t;

typedef FIELD_LIST_OF (survey_daemon_t) survey_daemons_t;

/* The first of these conditions that applies to a resource manager. */
typedef enum survey_condition {
    CONDITION_AGENT_SILENT,
    CONDITION_LOG_REJECTED,
    CONDITION_ERROR,
    CONDITION_CHECKING, /* its markers are being compared with the log */
    CONDITION_STANDBY,  /* only in the survey of an agent: this agent is not the chosen one */
    CONDITION_UP,
    CONDITION_NOT_SERVED
} survey_condition_t;

typedef struct survey_rm {
    /* The coordinator's view.  The survey of an agent has those fields that the agent knows. */
    status_rm_t entry;
    survey_condition_t condition;
    const char *summary;          /* the condition, in a few words for operators */
    const char *state;            /* the same, with its duration and its error */
    const survey_daemon_t *agent; /* NULL: its agent was not asked */
    const status_database_t
        *agent_view; /* the agent's view; NULL: the agent has not reported this database */
    /* The checks that the database does not pass.  An agent that cannot be asked counts as one. */
    status_finding_list_t warnings;
} survey_rm_t;

typedef struct survey {
    survey_daemon_t first;
    survey_daemons_t replicas, agents; /* empty until they are asked */

    /* The status of the leader if that has answered, and otherwise first.replica, which can be NULL. */
    const status_replica_t *coordinator;
    FIELD_LIST_OF (survey_rm_t) rms; /* those of `coordinator`, or of first.agent */

    region_t *region;
} survey_t;

/* Asks one of the cluster's endpoints.  Returns NULL, with the *error of admin_ask, if none answers. */
survey_t *survey_new (const cluster_t *cluster, errinfo_t *error);

/* Asks all members of the group, and waits for at most timeout_ms. */
void survey_ask_replicas (survey_t *self, uint32_t timeout_ms);

typedef enum survey_which {
    SURVEY_HEARD, /* the agents that the leader hears */
    SURVEY_ALL
} survey_which_t;

/* Asks the agents that `which` selects, and waits for at most timeout_ms.  The request starts their probes,
 * for which the function then waits within the cluster's look_ms.  If that is 0, it waits for a second, and
 * only for a database that has no other evidence. */
void survey_ask_agents (survey_t *self, const cluster_t *cluster, survey_which_t which, uint32_t timeout_ms);

/* Returns the number of the leader, or 0.  A follower's opinion counts only if the others were not asked. */
uint64_t survey_leader (const survey_t *self);

/* True if the replicas that answer have no leader.  False also if the leader only does not answer this
 * program. */
bool survey_is_leaderless (const survey_t *self);

/* Returns how many of these daemons have answered with a status, even a malformed one. */
size_t survey_count_answers (survey_daemons_t daemons);

/* Returns the daemon with this name, or NULL. */
const survey_daemon_t *survey_find_daemon (survey_daemons_t daemons, const char *name);

/* Returns the resource manager with this name, or NULL. */
const survey_rm_t *survey_find_rm (const survey_t *self, const char *name);

/* True if one of these daemons has answered with a status that this program cannot read. */
bool survey_has_malformed (survey_daemons_t daemons);

/* The daemon must have REPLY_VALID. */
field_keys_t survey_keys (const survey_daemon_t *daemon);

/* Says why this program's key, or the lack of one, keeps it from asking the replicas.  self may be NULL.
 * error: of a request that has failed, or NULL.  Returns NULL if the key is not the cause; otherwise a text
 * that is valid as long as the arguments are. */
const char *survey_key_problem (const survey_t *self, const cluster_t *cluster, const errinfo_t *error);

/* Returns the state of a replica in words, or why it is not known. */
const char *survey_replica_state (const survey_daemon_t *daemon);

/* Returns by how many slots this replica is behind the furthest one. */
uint64_t survey_replica_lag (const survey_t *self, const status_replica_t *replica);

/* Returns the survey as `txctl status --json` prints it; the caller owns the object.  This is the first
 * answer, with the leader's lists in place of its own, a line for each replica in "replicas", and the
 * agents' facts in "rms". */
json_t *survey_to_json (const survey_t *self);

/* --- recent activity ----------------------------------------------------------------------------- */

/* The events of step_ms, beginning at time_ms. */
#define SURVEY_STEP(X)                                                                                       \
    X (COUNT, time_ms, )                                                                                     \
    X (COUNT, commits, )                                                                                     \
    X (COUNT, rollbacks, )                                                                                   \
    X (COUNT, latency_sum_ms, )                                                                              \
    X (COUNTS, latencies, ) /* up to each bound, and above the last one */
FIELDS_DECLARE (survey_step, SURVEY_STEP);

#define SURVEY_STEPS(X)                                                                                      \
    X (COUNT, now_ms, )                                                                                      \
    X (COUNT, step_ms, )                                                                                     \
    X (COUNTS, latency_bounds_ms, )                                                                          \
    X (LIST, steps, survey_step) /* the oldest first */
FIELDS_DECLARE (survey_steps, SURVEY_STEPS);

#define SURVEY_ROLLBACK(X)                                                                                   \
    X (TEXT, gtrid, )                                                                                        \
    X (COUNT, time_ms, )                                                                                     \
    X (TEXT, label, )                                                                                        \
    X (TEXT, reason, )                                                                                       \
    X (TEXT, rm, )                                                                                           \
    X (TEXT, sqlstate, )                                                                                     \
    X (FLAG, has_cause, ) /* the reason names the cause, and not only that a branch was rolled back */       \
    X (TEXT, client, )    /* left empty, because only a leader knows it */
FIELDS_DECLARE (survey_rollback, SURVEY_ROLLBACK);

#define SURVEY_ACTIVITY(X)                                                                                   \
    X (LIST, rollbacks, survey_rollback) /* the newest first */                                              \
    X (PART, activity, survey_steps)
FIELDS_DECLARE (survey_activity, SURVEY_ACTIVITY);

/* Asks the daemons about the last ten minutes.  Call survey_ask_replicas first; no leader is needed. */
survey_activity_t survey_ask_activity (const survey_t *self, const cluster_t *cluster);

#endif
