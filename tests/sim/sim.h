/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim.h - the simulated world: virtual time, processes, one seed.
 *
 * Everything that happens is an event of one queue, ordered by virtual time
 * and then by age; every choice comes from one random stream.  So a seed
 * replays exactly.  doc/internals/testing.md explains the whole.
 */
#ifndef SIM_SIM_H
#define SIM_SIM_H

#include <stddef.h>
#include <stdint.h>

#include "base/hash.h"
#include "base/id.h"
#include "base/list.h"
#include "core/protocol/message.h"
#include "mutant.h"
#include "sim_waiver.h"

typedef struct sim sim_t;
typedef struct sim_proc sim_proc_t;
typedef struct sim_event sim_event_t;
typedef struct sim_coordinator sim_coordinator_t;
typedef struct sim_agent sim_agent_t;
typedef struct sim_client sim_client_t;
typedef struct sim_rm sim_rm_t;
typedef struct sim_server sim_server_t;
typedef struct sim_tx sim_tx_t;
typedef struct sim_branch sim_branch_t;

enum {
    SIM_REPLICAS_MAX = 9, /* with those that join */
    SIM_AGENTS_MAX = 4,   /* with one that only stands by */
    SIM_RMS_MAX = 4,
    SIM_CLIENTS_MAX = 5,
    SIM_PROCS_MAX = SIM_REPLICAS_MAX + SIM_AGENTS_MAX + SIM_RMS_MAX + SIM_CLIENTS_MAX,
    SIM_GIVEN_MAX = 256,
    SIM_MS = 1000, /* virtual time runs in microseconds */
    SIM_S = 1000 * 1000,
    SIM_TEXT_MAX = 400
};

/* Every kind of fault, with the rate (per million chances) that a seed which enables it draws at most.  0:
 * the fault is not drawn at chances but placed on the seed's time line. */
/* clang-format off */
#define SIM_FAULT_MAP(X)                                                                        \
    X (MESSAGE_LOST, 100000, "messages lost")                                                   \
    X (MESSAGE_DUPLICATED, 100000, "messages duplicated")                                       \
    X (MESSAGE_DELAYED, 100000, "messages delayed, overtaken by others")                        \
    X (PARTITION, 0, "two processes cut off from each other for a while")                       \
    X (LINK_CLOGGED, 0, "link that held everything back for a while, then let it all go")       \
    X (CRASH_BEFORE_LOG, 8000, "crash before an update's entries reach the log")                \
    X (CRASH_BEFORE_DURABLE, 12000, "crash between handing over an entry and its sync")         \
    X (CRASH_BEFORE_TOLD, 12000, "crash when entries are durable but nobody was told")          \
    X (CRASH_BEFORE_SEND, 8000, "crash before a message or work item of an update leaves")      \
    X (CRASH_AT_TIME, 0, "crash of a process at any time")                                      \
    X (MACHINE_CRASH, 500000, "crashes that took the machine and its page cache")               \
    X (WRITES_LOST, 0, "crashes that lost writes that were not forced")                         \
    X (WRITE_TORN, 0, "crashes that tore a write")                                              \
    X (PROCESS_PAUSED, 0, "process stopped, woken up late")                                     \
    X (CLOCK_JUMPED, 0, "clock jumped forward")                                                 \
    X (CLOCK_DRIFT, 0, "clock ran fast or slow")                                                \
    X (DISK_LOST, 0, "replica came back with an empty disk")                                    \
    X (OLD_DISK, 0, "one replica came back with an older image of its disk")                    \
    X (OLD_DISK_NOTICED, 0, "a peer remembered more than such an image had")                    \
    X (GROUP_SPLIT, 0, "replicas split into two parts")                                         \
    X (LEADER_CRASH, 0, "leader killed")                                                        \
    X (LEADER_PAUSED, 0, "leader stopped until another one leads")                              \
    X (LEADER_ISOLATED, 0, "leader cut off from the group, its successor killed")               \
    X (GRANTOR_RESTARTED, 0, "replica restarted within the lease that it had granted")          \
    X (TRANSFER, 0, "leadership handed over")                                                   \
    X (MEMBERS_CHANGED, 0, "operator began to add or remove a replica")                         \
    X (MEMBER_MISTYPED, 0, "operator tried to add a replica that is not there")                 \
    X (DISK_FULL, 0, "log nearly full for a while")                                             \
    X (CHECKPOINT, 0, "log checkpointed and cut")                                               \
    X (RESTORED_BACKUP, 0, "all replicas restored from old copies of their disks")              \
    X (CLIENT_CRASH, 0, "application process killed")                                           \
    X (CLIENT_ABANDON, 60000, "application forgot a transaction")                               \
    X (HOST_VANISHED, 60000, "application forgot a transaction during work on its connections") \
    X (CLIENT_DISCONNECTED, 0, "connection of a living application closed")                     \
    X (GIVEN_UP, 600000, "another process gave a transaction up")                               \
    X (SESSION_LAPSE, 0, "client silent beyond its lease")                                      \
    X (RM_CRASH, 0, "resource manager killed and restarted")                                    \
    X (RM_CRASH_AT_COMMIT, 300000, "resource manager killed in front of a one-phase commit")    \
    X (RM_FAILOVER, 0, "resource manager came back as a promoted standby")                      \
    X (STANDBY_STALLED, 0, "link to the standby of a database was dead for a while")             \
    X (STANDBY_SLOW, 0, "standby of a database got each change seconds late")                   \
    X (STANDBY_RESTARTED, 0, "standby of a database was stopped, and caught up again")          \
    X (STANDBY_MODE_CHANGED, 0, "database left its synchronous mode, or returned to it")        \
    X (RM_CUT_OFF, 0, "primary was cut off with a minority of its standbys")                    \
    X (RM_PUT_BACK, 0, "resource manager came back with an earlier state of its data")          \
    X (RM_LOST_WITH_AGENT, 0, "agent died together with its databases, which failed over")      \
    X (RM_TWO_PRIMARIES, 0, "standby promoted while the old primary kept running")              \
    X (AGENT_REPLACED, 0, "another agent took the lock of a database")                          \
    X (STATEMENT_ERROR, 30000, "statement failed")                                              \
    X (STATEMENT_ROLLED_BACK, 20000, "statement failed and took its branch along")              \
    X (STATEMENT_SLOW, 30000, "statement waited long for a lock")                               \
    X (PREPARE_REFUSED, 40000, "resource manager refused to prepare")                           \
    X (RM_RETRY, 60000, "resource manager was busy: try again")                                 \
    X (CONNECTION_LOST_BEFORE, 30000, "connection lost before the request arrived")             \
    X (CONNECTION_LOST_AFTER, 30000, "connection lost after it was done")                       \
    X (CONNECTION_LOST_LATE, 30000, "connection lost, and it was done later")                   \
    X (OWN_COMMIT, 40000, "an application has committed an enlisted branch by itself")          \
    X (LATE_PREPARE, 0, "prepare that ran after its connection was reported lost")              \
    X (ROLLBACK_REAPPEARED, 0, "rolled back branch prepared again after a crash")               \
    X (STRANGER, 20000, "prepared branch ended by somebody else, behind our back")              \
    X (FOREIGN_BRANCH, 0, "branch of somebody else planted in a resource manager")              \
    X (WINDOW_OUTRUN, 0, "transaction far beyond its session's window settled")                 \
    X (OPERATOR_TRANSACTION, 0, "operator resolved a transaction")                              \
    X (OPERATOR_BRANCH, 0, "operator resolved a branch at its agent")                           \
    X (OPERATOR_WAITING, 0, "operator resolved a commit that waited for a database")            \
    X (OPERATOR_REPAIRED, 0, "operator said that lost commits are repaired")                    \
    X (AGENT_LOST, 0, "agent lost its machine while others were in doubt (mode 3pc)")
/* clang-format on */

#define SIM_FAULT_ENUM(name, rate, text) SIM_FAULT_##name,
typedef enum sim_fault { SIM_FAULT_MAP (SIM_FAULT_ENUM) SIM_FAULTS } sim_fault_t;
#undef SIM_FAULT_ENUM

const char *sim_fault_text (sim_fault_t fault);

typedef enum sim_kind { SIM_COORDINATOR, SIM_AGENT, SIM_RM, SIM_CLIENT } sim_kind_t;

/* A simulated process. Each start begins a new life, counted from 1. Events carry that number, so that an
 * event for an earlier life never reaches a later one. */
struct sim_proc {
    sim_kind_t kind;
    uint8_t index;  /* within its kind */
    uint8_t number; /* among all processes: position in sim->procs */
    bool up;
    char name[16];
    const sim_t *sim; /* of coordinators, agents and resource managers */
    uint64_t life;
    uint64_t powered_off_at; /* us, when its machine last crashed; 0: never */
    uint64_t paused_until;   /* us; 0: runs */
    uint64_t clock_ms;       /* its monotonic clock shows virtual time plus this */
    int32_t drift;           /* and is so many permille fast */
    uint64_t drift_since;    /* us, from then on */
    uint64_t tick_at;        /* us of the tick that is scheduled; UINT64_MAX: none */
};

/* Something that will happen.  run is called unless its owner has entered another life; drop frees data. */
struct sim_event {
    uint64_t at, order;
    sim_proc_t *owner; /* NULL: the world */
    uint64_t life;     /* 0: any life */
    void (*run) (sim_t *sim, sim_event_t *event);
    void (*drop) (sim_event_t *event); /* may be NULL */
    void *data;
    uint64_t a, b;
};

/* Totals over all seeds of a run. */
typedef struct sim_stats {
    uint64_t sole_writers; /* commits in one phase of transactions that also have readers */
    uint64_t seeds, violations, commits, aborts, one_phase, read_only, heuristic, unknown, steps, messages,
        records;
    uint64_t lists, undone, shared_callers, repeated_callers; /* see sim_lists.h and sim_batches.h */
    uint64_t calls;                                           /* receipts that a root has accepted */
    uint64_t lost_named, tears_reported; /* by a LOST marker; by a Heuristic record or an unlogged marker */
    uint64_t faults[SIM_FAULTS];
    uint64_t waivers[SIM_WAIVERS];
    uint64_t stopped;                                                     /* applications, with --stopped */
    uint64_t tries, repeated_calls, expired_tries;                        /* at services */
    uint64_t whole_cuts, void_cuts, failed_readers, pauses, held_commits; /* with --snapshots */
    uint64_t queued, victims, planned_stops;                              /* with --crowded */
    uint64_t forged_requests, forged_markers, forged_names;               /* with --forger */
    uint64_t name_operations, cached_reads, waiting_changes, locks, broken_locks, guarded, refused, mishaps;
} sim_stats_t;

/* How often the connection of two processes has broken. */
typedef struct sim_breaks {
    uint32_t count;
    uint64_t next_at; /* us; it cannot break again before */
} sim_breaks_t;

struct sim {
    uint64_t seed, random;
    uint64_t now;   /* us */
    uint64_t order; /* of the next event */
    sim_event_t **heap;
    size_t n_heap, max_heap;
    uint32_t n_recent; /* events that have run in the present second */

    bool trace;  /* print as it happens */
    bool calm;   /* a seed without faults: everything must succeed */
    bool healed; /* faults are over: everything must end */

    epoch_t newest_epoch; /* the highest one in a message of a replica */
    bool finished;
    bool quiet; /* only standbys and primaries fail, so the daemons learn of a change within seconds */
    uint32_t rate[SIM_FAULTS]; /* this seed's, per million; 0: not enabled */
    bool enabled[SIM_FAULTS];
    bool plotted[SIM_FAULTS]; /* with --snapshots: the kinds that plots use (sim_plots.h) */
    uint32_t delay_us;        /* of a message, typically */
    uint64_t latency_us;      /* is added to the delay of each message */
    uint32_t listing;         /* percent of the statements that begin a list; half as many begin a script */
    uint32_t enlisting;       /* percent of the transactions that use their application's own connections */
    bool has_standby;         /* some resource manager has two agents */
    bool stable_routes;       /* a restarted agent is reached under its old route */
    bool restored;            /* the coordinator's log was restored from an old copy */
    bool hand_committed;      /* a branch was committed by hand, so a marker can lack an outcome */
    sim_waiver_t rejection;   /* why a database has first rejected the log */
    bool lied;                /* with --hostile: a lie has broken an invariant */
    uint64_t healed_at;       /* us */
    struct {
        uint64_t number, nonce;
    } given[SIM_GIVEN_MAX]; /* numbers of sessions that clients were told */
    uint32_t n_given;
    uint64_t awaited_at; /* us: a leader said "pending" because a database had not accepted its log */
    uint8_t cut[SIM_PROCS_MAX][SIM_PROCS_MAX];      /* partitions that separate two processes */
    uint64_t clogged[SIM_PROCS_MAX][SIM_PROCS_MAX]; /* us: nothing from one arrives at the other before */
    sim_breaks_t breaks[SIM_PROCS_MAX][SIM_PROCS_MAX];

    uint32_t loser; /* the agent that loses its machine */
    uint32_t n_procs, n_agents, n_rms, n_clients;
    sim_proc_t *procs[SIM_PROCS_MAX];
    uint32_t n_founders; /* replicas of the new group */
    uint32_t n_replicas; /* with those that have joined, or want to */
    bool grows;          /* the operator changes the members */
    struct {
        uint8_t change; /* sim_change_t: the change that the operator still wants */
        uint32_t index; /* of the replica */
        uint64_t done_at;
    } wish;
    sim_coordinator_t *coordinators[SIM_REPLICAS_MAX];
    sim_agent_t *agents[SIM_AGENTS_MAX];
    sim_rm_t *rms[SIM_RMS_MAX];
    sim_client_t *clients[SIM_CLIENTS_MAX];

    hash_t txs;                         /* sim_tx_t: everything known about each gtrid (sim_truth.h) */
    list_t tx_list;                     /* the same, in order of birth */
    struct sim_group *group;            /* the combined state of the replicas' disks (sim_group.h) */
    struct sim_reflog *reflog;          /* the harness's reading of the chosen log */
    struct sim_kv *names;               /* NULL without --kv */
    uint64_t cluster;                   /* the cluster id in the coordinator's log; 0: not formatted yet */
    uint64_t keyring, verified_keyring; /* revisions, see sim_revocation.h */
    uint64_t statements;                /* numbers of statements, unique in the world */

    const char *violation; /* name of the first broken invariant; NULL: none */
    char violation_text[SIM_TEXT_MAX];
    sim_stats_t *stats;
};

/* --- chance --------------------------------------------------------------- */

uint64_t sim_random (sim_t *sim);
/* 0 to n - 1; n > 0. */
uint32_t sim_below (sim_t *sim, uint32_t n);
/* from..to, both included. */
uint64_t sim_between (sim_t *sim, uint64_t from, uint64_t to);
bool sim_percent (sim_t *sim, uint32_t percent);
/* Whether this fault strikes now; counted if so.  Never after healing. */
bool sim_strikes (sim_t *sim, sim_fault_t fault);
void sim_count (sim_t *sim, sim_fault_t fault);

/* --- time ------------------------------------------------------------------ */

/* Schedules run in delay_us; the caller may fill in drop, data, a, b. */
sim_event_t *sim_after (sim_t *sim, uint64_t delay_us, sim_proc_t *owner, uint64_t life,
                        void (*run) (sim_t *sim, sim_event_t *event));

/* Returns how long to wait before checking a paused process again, or 0 if the process runs. */
uint64_t sim_proc_stopped (const sim_t *sim, const sim_proc_t *proc);

/* Returns the time on the process's own clock, which can drift and jump. */
uint64_t sim_proc_ms (const sim_t *sim, const sim_proc_t *proc);

/* Makes sure that a tick of proc comes when its own clock shows at_ms (UINT64_MAX: never). */
void sim_proc_tick_at (sim_t *sim, sim_proc_t *proc, uint64_t at_ms,
                       void (*run) (sim_t *sim, sim_event_t *event));

/* Begins a life: up, a fresh clock. */
void sim_proc_begin (sim_t *sim, sim_proc_t *proc);

/* --- a run ------------------------------------------------------------------ */

extern uint32_t sim_replicas; /* of every seed's group; 0: drawn */
extern bool sim_goes_back;    /* the log of each seed's coordinator is put back from an older copy */
extern bool sim_services;     /* some resource managers are services */
extern bool sim_with_kv;      /* applications also use entries and locks */
extern bool sim_lists; /* most transactions have lists, savepoints or pieces, and threads commit in batches */
extern bool sim_calls; /* most transactions call other processes (sim_calls.h) */
extern bool sim_crowded;  /* pools are small, servers are full at times, and agents stop as planned */
extern bool sim_cut_link; /* the only fault is one link that is cut (sim_lasting.h) */
extern bool sim_lasting;  /* disks are slow at times, and a last fault stays (sim_lasting.h) */
extern bool sim_readers;  /* applications also read snapshots of several databases */
extern bool sim_hostile;  /* applications and agents lie: no process may die of it, nothing else counts */
extern bool sim_forger;   /* applications have a key, and so has an attacker (sim_forger.h) */
extern bool sim_gone;     /* every replica is killed in the middle of each seed, for good */
extern bool sim_enlisted; /* most branches are enlisted, and their connections have faults of their own */
extern bool sim_stopped;  /* no fault but one: an application stops for good while it has a branch open */
/* Outcomes are kept for seconds only, and databases are restored from backups that are older than that. */
extern bool sim_forgets;

/* Applications have a key, and an operator revokes those of the agents (sim_revocation.h). */
extern bool sim_revocations;

/* Each database has standbys, and most faults concern these (sim_standby.h). */
extern bool sim_standbys;

/* The only fault concerns the standbys of one database, and lasts for a minute or more (sim_bad_standby.h).
 */
extern bool sim_bad_standby;

/* Until the faults end, every pre-vote is granted.  Otherwise a candidate that is far behind rarely stands,
 * and the rules for it go untested. */
extern bool sim_any_candidate;

/* Maintenance locks the tables of the markers for seconds at a time. */
extern bool sim_maintenance;
extern unsigned sim_mode; /* of every transaction, commit_mode_t; 0: drawn from those that are served */

/* Runs one seed to its end.  True: no invariant was broken. */
bool sim_run (uint64_t seed, bool trace, sim_stats_t *stats, char *text, size_t size);

/* Records the first broken invariant and ends the run after this event. */
void sim_violation (sim_t *sim, const char *name, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));

#endif
