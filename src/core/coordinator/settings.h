/*
 * settings.h - the settings of a replica.
 */
#ifndef CORE_COORDINATOR_SETTINGS_H
#define CORE_COORDINATOR_SETTINGS_H

#include "core/common/record.h"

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
    /* the longest pause of commits for a cut (cut.h); 0: no pause, unless an operator asks for one */
    uint32_t cut_pause_ms;
    /* 0: the default value, which is in brackets */
    uint32_t lease_ms; /* of a session [10,000] */
    uint32_t retry_ms; /* when an unanswered message to an agent is repeated [100]; doubles up to retry_max_ms
                          [5,000] */
    uint32_t retry_max_ms;
    uint32_t keep_ms; /* how long an outcome is kept after everybody knows it [3,600,000] */
    /* the largest number of entries in the history, which has one for each branch of a commit and one for
     * each rollback; the oldest are forgotten earlier [10,000,000] */
    uint64_t max_history;
    /* commits in a database are refused while so many of its entries are kept only for its sweep [100,000] */
    uint32_t max_unswept;
    uint32_t timeout_ms;       /* of transactions without their own time-out [60,000] */
    uint32_t max_transactions; /* running at the same time [20,000] */
    uint32_t max_sessions;     /* open at the same time [10,000] */
    uint32_t max_outcomes;     /* outcomes that somebody has not confirmed yet [1,000,000] */
    uint32_t max_names;        /* nodes, and acquisitions of locks [20,000] */
    /* for the replicated log */
    uint32_t heartbeat_ms; /* [50] */
    uint32_t
        election_ms; /* a leader that is silent for this time, or up to twice this time, is replaced [300] */
    uint32_t clock_skew; /* how many permille a clock can be fast or slow [50]; 1000: unknown, so there is no
                            lease */
    uint64_t keep_bytes; /* memory for applied values that other replicas may still need [64 MiB] */
    uint32_t snapshot_chunk; /* the part of a snapshot that one message carries, in bytes [262,144] */
    bool learn_direct;       /* an acceptor reports accepted values to all replicas, not only to the leader */
} replica_config_t;

#endif
