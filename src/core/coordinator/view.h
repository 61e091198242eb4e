/* SPDX-License-Identifier: Apache-2.0 */
/*
 * view.h - a replica's state as plain values, for operators and tests.  The functions of replica.h return
 * them.
 */
#ifndef CORE_COORDINATOR_VIEW_H
#define CORE_COORDINATOR_VIEW_H

#include "core/protocol/message.h"

/* How long commits took since they were requested, as a histogram. */
typedef enum phase {
    PHASE_DECIDED, /* until the transaction was committed or rolled back */
    PHASE_ENDED,   /* until all branches of a committed one had ended */
    PHASES
} phase_t;
enum { LATENCIES = 12 };
typedef struct latency {
    uint64_t counts[LATENCIES + 1]; /* up to each bound, and above the last */
    uint64_t sum_ms;
} latency_t;
extern const uint32_t latency_bounds_ms[LATENCIES];

/* A branch, as operators see it.  Texts are valid until the next step. */
typedef struct gtx_branch_view {
    char rm[RM_NAME_MAX + 1];
    uint64_t token;
    const char *state; /* "preparing", "prepared", "committing", "done", ... */
    const char *waits; /* the reason why the branch waits, or "" */
    uint8_t heur;
    bool reachable;               /* its agent was heard recently */
    const char *agent, *endpoint; /* that serves it; "": none has registered */
    uint64_t silent_ms;           /* for how long this agent has been unreachable; 0: it is heard */
    /* The agent's error that keeps branches from ending ("": none), and how long the error has lasted. */
    const char *last_error;
    uint64_t last_error_ms;
} gtx_branch_view_t;

/* Writes a text that says why the branch waits, and names the agent.  Writes "" if the branch does not
 * wait. */
void gtx_branch_explain (const gtx_branch_view_t *view, char *text, size_t size);

typedef enum gtx_decision { DECIDED_NOTHING, DECIDED_COMMIT, DECIDED_ROLLBACK } gtx_decision_t;

/* A transaction, as operators see it. */
typedef struct gtx_view {
    gtrid_t gtrid;
    const char *state; /* static */
    gtx_decision_t decision;
    const char *label; /* the application's name for the transaction, or ""; valid until the next step */
    bool is_running;   /* the leader still works on it */
    uint64_t age_ms;
    int outcome; /* TXC_PENDING, TXC_OK, TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD, TXC_UNKNOWN, TXC_FORGOTTEN */
    uint32_t n_branches;
    gtx_branch_view_t branches[BRANCHES_MAX];
    /* In an undecided three-phase commit: how many participants are needed to end it.  Otherwise 0. */
    uint32_t majority;
} gtx_view_t;

typedef enum damage_kind {
    DAMAGE_NONE,
    DAMAGE_MIXED,     /* a branch in `rm` has ended against the outcome of the transaction `gtrid` */
    DAMAGE_HAZARD,    /* the other branches of `gtrid` may have ended unlike the branch in `rm` */
    DAMAGE_UNLISTED,  /* further transactions of these two kinds, for which the list had no room */
    DAMAGE_OLD_LOG,   /* an operator has accepted an older copy of the log */
    DAMAGE_NEW_GROUP, /* an operator has forced a new group, whose log may lack the last decisions */
    DAMAGE_COPY,      /* `agent` has reached a second writable copy of the database `rm` */
    DAMAGE_KINDS
} damage_kind_t;

/* An event that may have made the databases differ.  The entry stays until an operator acknowledges it. */
typedef struct damage {
    uint8_t kind;               /* damage_kind_t */
    uint64_t number;            /* the slot at which it was last recorded */
    uint64_t since_ms, time_ms; /* the span of the time of day that it concerns; 0: that end is not known */
    gtrid_t gtrid;
    char rm[RM_NAME_MAX + 1], agent[AGENT_NAME_MAX + 1];
} damage_t;

/* A running agent that the leader has refused, with the reason. */
typedef struct refusal {
    char agent[AGENT_NAME_MAX + 1];
    char text[TEXT_MAX + 1];
    uint64_t heard_ms;
} refusal_t;

/* A session that may still use an earlier list of the agents' keys. */
typedef struct key_holder_view {
    uint64_t session;
    const char *client; /* the name of its process; "": this leader has not heard it */
} key_holder_view_t;

typedef void key_holder_visit_fn (void *arg, const key_holder_view_t *view);

/* True if the keyring lets the key with this digest serve the resource manager. */
typedef bool key_grants_fn (const void *keyring, uint64_t key, const char *rm);

/* True if the peer has closed the connection with this route.  has_key: the connection needed a key. */
typedef bool connection_closed_fn (void *net, uint64_t route, bool has_key);

/* The leader's view of the database of a resource manager. */
typedef struct rm_view {
    uint8_t rm_state; /* rm_state_t of the chosen agent; STANDBY: no agent serves the database now */
    /* Why the database has rejected or questioned the log, or "".  The text is valid until the next step. */
    const char *why;
    /* The transaction of the marker that the log cannot explain.  It is empty if the log has never opened
     * that session, which proves that the log is an older copy. */
    gtrid_t unexplained;
    bool gap;            /* the log has forgotten commits that were never checked in this database */
    uint64_t swept_slot; /* of the latest cursor that the leader knows */
    uint64_t unswept;    /* entries that are older than the history, and are kept only for the sweep */
} rm_view_t;

#endif
