/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settings.h - the settings of a replica.
 */
#ifndef CORE_COORDINATOR_SETTINGS_H
#define CORE_COORDINATOR_SETTINGS_H

#include "base/setting.h"
#include "core/protocol/record.h"

enum { SNAPSHOT_PAUSE_MAX_MS = 2000 /* the longest pause of commits for a snapshot */ };

/* The numbers that txcoord.cfg can set.  base/setting.h explains the columns. */
/* clang-format off */
#define REPLICA_SETTINGS(X)                                                                                  \
    /* A leader that is silent for this time, or up to twice this time, is replaced. */                      \
    X (uint32_t, election_ms, "group/election", DURATION, "300ms", 20, 60 * SECOND_MS)                       \
    /* How many permille a clock can be fast or slow.  1000: unknown, so there is no lease. */               \
    X (uint32_t, clock_skew, "group/clock_skew", INT, "50", 1, 1000)                                         \
    /* Memory for applied values that other replicas may still need. */                                      \
    X (uint64_t, keep_bytes, "group/keep", SIZE, "64M", 1 << 10, INT64_C (1) << 36)                          \
    /* A session is closed if its client is silent for this time. */                                         \
    X (uint32_t, lease_ms, "session/lease", DURATION, "10s", SECOND_MS, HOUR_MS)                             \
    /* How many sessions can be open at the same time. */                                                    \
    X (uint32_t, max_sessions, "session/max", INT, "10000", 1, 1000000)                                      \
    /* The time-out of a transaction that has none of its own. */                                            \
    X (uint32_t, timeout_ms, "transaction/timeout", DURATION, "60s", 100, 24 * HOUR_MS)                      \
    /* A resource manager that no agent serves for this time is down.  Until then, calls wait. */            \
    X (uint32_t, outage_ms, "transaction/outage", DURATION, "15s", 100, HOUR_MS)                             \
    /* How many transactions can run at the same time. */                                                    \
    X (uint32_t, max_transactions, "transaction/max", INT, "20000", 1, 1000000)                              \
    /* How long an outcome is kept after everybody knows it. */                                              \
    X (uint32_t, keep_ms, "transaction/keep", DURATION, "1h", SECOND_MS, 720 * HOUR_MS)                      \
    /* The limit for entries and acquisitions of locks together. */                                            \
    X (uint32_t, max_kv, "names/max", INT, "20000", 1, 200000)                                            \
    /* The longest pause of commits for a snapshot.  0: no pause, unless an operator asks for one. */             \
    X (uint32_t, snapshot_pause_ms, "snapshot/pause", DURATION, "500ms", 0, SNAPSHOT_PAUSE_MAX_MS)
/* clang-format on */

typedef struct replica_config {
    uint32_t id;   /* the number of this replica, from 1; 0: only reads the log of any replica */
    uint64_t seed; /* of the random numbers */
    /* a random number: an empty log becomes the log of a new group.  0: a replica with an empty log joins an
     * existing group, and votes only after it has become a member */
    uint64_t new_cluster;
    uint64_t new_disk;               /* a random number, used if the log is empty */
    char endpoint[ENDPOINT_MAX + 1]; /* at which all others reach this replica */
    /* the members of a new group, the same list for each replica; 0: a group of one */
    uint32_t n_members;
    member_t members[REPLICAS_MAX];
    const codec_t *codec;
    /* Optional.  Called for each applied value, in the order of slots, also by restore and replay.  Void
     * values are not reported. */
    void (*applied) (void *arg, uint64_t slot, const rec_t *record);
    void *applied_arg;
    /* Optional.  The leader takes this lock, and perhaps others, from a session whose lease has ended. */
    void (*lock_lost) (const char *lock, uint64_t session, const char *client);

    /* For the following numbers, 0 means the default: that of the table, or the one in brackets.  A row
     * whose least value is 0 keeps the 0. */
    REPLICA_SETTINGS (SETTING_FIELD)
    /* the largest number of entries in the history, which has one for each branch of a commit and one for
     * each rollback; the oldest are forgotten earlier [10,000,000] */
    uint64_t max_history;
    /* commits in a database are refused while so many of its entries are kept only for its sweep [100,000] */
    uint32_t max_unswept;
    uint32_t checkpoint_chunk; /* the part of a checkpoint that one message carries, in bytes [262,144] */
    uint32_t heartbeat_ms; /* between two heartbeats of the leader [50, or a third of election_ms if less] */
    uint32_t max_outcomes; /* that somebody has not confirmed yet [1,000,000] */
    uint32_t retry_ms; /* until an unanswered message to an agent is repeated [100]; the time then doubles */
    uint32_t retry_max_ms; /* the longest time between two such repetitions [5,000] */
} replica_config_t;

#endif
