/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settings.h - the settings of an agent's core.
 */
#ifndef CORE_AGENT_SETTINGS_H
#define CORE_AGENT_SETTINGS_H

#include "base/setting.h"
#include "core/protocol/message.h"

/* Whether a branch is prepared together with its last statement, and so before the other branches have
 * succeeded. */
typedef enum early_prepare {
    EARLY_PREPARE_UNLESS_LOGGED, /* not if tools that read the server's log could take it for committed */
    EARLY_PREPARE_ALWAYS,
    EARLY_PREPARE_NEVER
} early_prepare_t;

/* A resource manager that the agent serves. */
typedef struct agent_rm {
    char name[RM_NAME_MAX + 1];
    bool markers;  /* its branches insert markers, so the database can tell how they ended */
    bool sessions; /* the plugin can list open branches and waits for locks, and end sessions */
    bool detaches; /* a prepared branch belongs to no connection (PostgreSQL), so it is unpinned at once */
    bool last_resource; /* the database cannot prepare, so a commit serves as the vote; needs markers */
    early_prepare_t early_prepare;
    bool service;            /* its branches are calls: try, confirm, cancel */
    bool needs_validation;   /* a branch with keeps_order is checked after its prepare, and so needs one */
    bool snapshots;          /* the plugin can take snapshots */
    bool reserves;           /* the plugin can keep a session from branch to branch */
    uint32_t waits_ms;       /* for how long the server caches its list of waits for locks */
    uint32_t statement_size; /* in bytes; the agent only announces this limit, and its shell enforces it */
    uint32_t connections;    /* for branches [100] */
    /* Identifies its server (servers.h): 1 plus the index of the first resource manager there.  0: it is
     * alone. */
    uint8_t server;
    bool shares_connections; /* its branches use the server's budget, which can be less than `connections` */
} agent_rm_t;

/* The numbers that txagent.cfg can set.  base/setting.h explains the columns. */
/* clang-format off */
#define AGENT_SETTINGS(X)                                                                                    \
    /* The time-out of a branch whose application sets none. */                                              \
    X (uint32_t, timeout_ms, "agent/branch_timeout", DURATION, "60s", 100, 86400000)                         \
    /* A reserved connection, such as that of txsql, is closed if its client is idle for this time. */       \
    X (uint32_t, idle_ms, "agent/session_idle", DURATION, "30m", 1000, 86400000)                             \
    /* The time between two scans that read all markers; for XA and services, between any two scans. */      \
    X (uint32_t, scan_ms, "agent/scan", DURATION, "10s", 100, 3600000)                                       \
    /* The time between two sweeps, and between two short scans of a database. */                            \
    X (uint32_t, sweep_ms, "agent/sweep", DURATION, "1s", 50, 2000)                                          \
    /* A branch in doubt asks for its outcome after this time, which doubles up to 5 s. */                   \
    X (uint32_t, inquiry_ms, "agent/inquiry", DURATION, "2s", 50, 30000)                                     \
    /* In a three-phase commit, the agents decide if no leader answers for this time. */                     \
    X (uint32_t, terminate_ms, "agent/terminate", DURATION, "5s", 100, 600000)                               \
    /* The time between two heartbeats to the leader. */                                                     \
    X (uint32_t, hello_ms, "agent/heartbeat", DURATION, "1s", 50, 2000)                                      \
    /* How many answers of ended branches are kept for repeated requests. */                                 \
    X (uint32_t, max_ended, "agent/max_ended", INT, "100000", 10000, 10000000)
/* clang-format on */

typedef struct agent_config {
    char name[AGENT_NAME_MAX + 1];
    char endpoint[ENDPOINT_MAX + 1]; /* where clients reach the agent */
    uint64_t incarnation;            /* random, not 0, new at every start */
    /* The system's random source.  A client sees the tokens of its own branches, and must not be able to
     * compute those of others.  NULL, for tests that must be repeatable: the numbers follow from `seed`. */
    uint64_t (*random) (void);
    uint64_t seed;
    uint32_t n_coordinators; /* replicas of the coordinator; 0: the caller knows the only one */
    char coordinators[REPLICAS_MAX][ENDPOINT_MAX + 1];
    uint64_t cluster; /* the only cluster that the agent works for; 0: any */
    uint32_t n_rms;
    agent_rm_t rms[RMS_MAX];
    /* For the following settings, 0 means the default value: that of the table, or the one in brackets. */
    AGENT_SETTINGS (SETTING_FIELD)
    uint32_t retry_ms;    /* until work that was refused for now is first repeated [50]; the pause doubles */
    uint32_t enlisted_ms; /* how long a living application may hold a decided branch in its session [3,000] */
    uint32_t max_queued;  /* statements that wait at one branch [64] */
} agent_config_t;

#endif
