/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_truth.h - what really happened to every transaction and branch.
 *
 * The harness keeps its own record of the actions of resource managers, the messages that were sent, and the
 * durable log. The invariants (sim_check.h) are checked against this record. None of it comes from inside a
 * state machine, so a faulty machine cannot falsify it.
 */
#ifndef SIM_SIM_TRUTH_H
#define SIM_SIM_TRUTH_H

#include "core/protocol/participant_row.h"
#include "sim.h"

enum { SIM_SERVERS = 2 /* copies of one database that can run at the same time */ };
enum { SIM_STATEMENTS_MAX = 24, SIM_ATTEMPTS_MAX = 64 };

typedef enum sim_verb {
    SIM_PLAIN,
    SIM_SAVEPOINT,
    SIM_ROLLBACK_TO,
    SIM_COPY,    /* It takes data, and counts the bytes. */
    SIM_BLOCKS,  /* It waits for a lock until it is canceled. */
    SIM_FAILS,   /* These three always fail. */
    SIM_REFUSED, /* It is a write that the database refuses as read-only. */
    SIM_LASTING  /* It has written to a table without transactions. */
} sim_verb_t;

/* A statement of the workload (sim_sql.h). */
typedef struct sim_statement {
    uint64_t id;    /* unique in the world; its rows tell it */
    uint64_t after; /* the statement of its list that must have run before it, or 0 */
    int32_t amount;
    bool writes;
    uint8_t verb; /* sim_verb_t */
    uint8_t n_rows;
    bool is_of_batch;
} sim_statement_t;

/* The latest list of statements in a branch. */
typedef struct sim_running {
    sim_statement_t statements[SIM_STATEMENTS_MAX];
    uint32_t n, at; /* The statement `at` waits for the client, unless that is n. */
    bool takes_pieces, takes_failure;
    bool has_begun, has_all_data; /* These describe the statement that waits. */
    uint32_t n_rows, n_bytes;     /* that it has given and taken */
} sim_running_t;

typedef enum sim_branch_state {
    SIM_BRANCH_ROLLED_BACK, /* or this copy of the database never had the branch */
    SIM_BRANCH_ACTIVE,
    SIM_BRANCH_PREPARED,
    SIM_BRANCH_COMMITTED
} sim_branch_state_t;

/* The committed row of the marker table that has a branch's key. */
typedef enum sim_marker {
    SIM_MARKER_NONE,
    SIM_MARKER_REPAIRED, /* there is no row either: an operator has deleted it */
    SIM_MARKER_COMMITTED,
    SIM_MARKER_ONE_PHASE,
    SIM_MARKER_REFUSED,
    SIM_MARKER_LOST,
    SIM_MARKER_UNSURE
} sim_marker_t;

/* All that one copy of a database knows about a branch. */
typedef struct sim_row {
    sim_branch_state_t state;
    sim_marker_t marker;
} sim_row_t;

/* A branch's row in the table of participants, in one copy of a database. */
typedef struct sim_participant {
    bool exists;
    row_state_t state;
} sim_participant_t;

typedef enum sim_seen {
    SIM_SEEN_ABSENT, /* the branch was neither prepared nor ended yet */
    SIM_SEEN_PREPARED,
    SIM_SEEN_COMMITTED,
    SIM_SEEN_GONE /* the branch had been prepared or ended, and this copy has nothing of it */
} sim_seen_t;

/* What one copy of a database had at one moment: a snapshot, or all that a statement could read. */
typedef struct sim_sight {
    const sim_server_t *server;
    uint64_t at; /* us */
    uint32_t n_branches;
    uint8_t seen[]; /* sim_seen_t, by the branch's place */
} sim_sight_t;

/* How an application reaches one resource manager.  This stays the same while the application lives. */
typedef struct sim_driver {
    bool is_binding;   /* it runs all steps of a list before it replies, and may drop their rows */
    bool is_pooled;    /* PostgreSQL: a pooler is in between */
    bool is_owner;     /* PostgreSQL: it logs in with the role that owns prepared branches */
    bool is_unwatched; /* see txc_connection_t */
    bool pipelines;
    uint8_t roles; /* PostgreSQL: see PG_CHECK_PROCESS */
} sim_driver_t;

typedef enum sim_session_state : uint8_t {
    SIM_SESSION_IDLE,    /* It has no transaction. */
    SIM_SESSION_OPEN,    /* Its transaction takes statements. */
    SIM_SESSION_FAILED,  /* Its transaction can only be rolled back. */
    SIM_SESSION_ENDED,   /* XA END has run. */
    SIM_SESSION_PREPARED /* It holds a prepared branch of XA. */
} sim_session_state_t;

/* The settings of a session of PostgreSQL. */
typedef struct sim_settings {
    bool is_read_only; /* default_transaction_read_only */
    bool names_branch; /* txcoord.committed */
    bool has_owner_role;
} sim_settings_t;

/* An application's session in a database (sim_session.h). */
typedef struct sim_session {
    sim_driver_t driver;
    bool is_elsewhere; /* it leads to another database */
    bool is_closed;    /* the server has ended it */
    sim_session_state_t state;
    bool is_read_only, is_one_phase; /* these describe its transaction */

    /* PostgreSQL */
    bool is_branch, has_cursor, has_savepoint;
    sim_settings_t settings, next_settings; /* outside of the transaction, and in it */
} sim_session_t;

constexpr int SIM_SESSION_PID = 4711;

/* A branch. If no database has ever begun the branch, only the key is filled in. */
struct sim_branch {
    list_t node;    /* in the list of its transaction */
    list_t rm_node; /* in the list of its resource manager */
    sim_tx_t *tx;
    sim_rm_t *rm;
    uint64_t token;
    uint32_t place; /* in the list of its resource manager */
    sim_sight_t
        *sight; /* with --snapshots: a reader's snapshot, or what a writer's last statement could read */
    sim_row_t rows[SIM_SERVERS]; /* by the index of the server */
    sim_participant_t participants[SIM_SERVERS];
    blob_t *rosters[2]; /* of the row that it has joined with, and of a refusal */
    sim_statement_t statements[SIM_STATEMENTS_MAX];
    uint32_t n_statements;
    uint32_t savepoint; /* so many statements stay after a rollback to it; 0: there is none */
    sim_running_t running;
    bool wrote;
    bool failed;    /* one of its statements has failed */
    bool marked;    /* the marker is inserted, and locked until the branch ends */
    bool owned;     /* the branch is enlisted: it runs on an application's connection */
    bool unclaimed; /* the branch is a callee's, and its receipt has not reached the root */
    bool foreign;   /* the harness has planted the branch, and no agent may touch it */
    bool other_rm;  /* the XID names another resource manager, so scans omit the branch */
    bool cancelled; /* a service has answered a cancel */

    /* The database session in which the branch began. */
    sim_server_t *server;     /* NULL: the branch never began */
    const sim_proc_t *holder; /* the agent or application */
    uint64_t holder_life;
    uint64_t lock;         /* the agent's lock that the session tests */
    bool server_attached;  /* the session exists at the server */
    bool client_attached;  /* the holder still has its end of the connection */
    sim_session_t session; /* only of an enlisted branch */
    bool op_pending;       /* a request that was reported lost can still run */

    const sim_server_t *refuser; /* has got the marker `refused` last; NULL: none has */

    /* A connection on which an agent lost a request about this branch. */
    const sim_agent_t *lost_by;
    uint64_t fences; /* how often an agent has ended such a connection */

    /* These facts stay true, whatever a later copy of the database has. */
    uint64_t prepared_at, ended_at; /* us; 0: never */
    size_t position;      /* the server's number of changes after the prepare, or a last resource's commit */
    uint64_t objected_at; /* us; when health last objected while it was prepared */
    bool committed;
    bool one_phase;      /* the branch was committed in one phase */
    bool is_alone;       /* it was prepared as a step of such a commit */
    bool ended_by_op;    /* a request ended it, not a crash or a lost session */
    bool by_hand;        /* a person has ended the branch, in the database or through the agent */
    bool by_library;     /* the application has committed the branch by its own SQL */
    bool is_early;       /* its application has sent the prepare before the library asked for it */
    epoch_t early_epoch; /* the newest epoch at that moment */
    bool unnamed;     /* its application has reset the session's name, by which PostgreSQL shows the branch */
    bool unserved;    /* prepared only on a server other than the accepted one */
    bool reappeared;  /* the branch has ended, but is prepared in a copy of the database */
    bool vanished;    /* a copy of the database lacks the prepare, or the one-phase commit */
    bool failed_over; /* it has vanished in a failover to a standby for which txcoord had to wait */
    bool is_loss_accepted; /* an operator has accepted a copy that lacks it */
    bool was_listed;       /* a Commit record has listed it, even if the log has lost this record since */
    bool unlogged;         /* an agent has shown operators its marker as one without an outcome */
    bool hazard;           /* a Heuristic record says that this member of a three-phase commit may be lost */
    bool missed;           /* the library's commit has not found the prepared branch */
    bool presumed;         /* an agent has acknowledged its commit without finding it */

    /* Messages about the branch that have left their senders. */
    bool voted_yes, voted_read_only, voted_no;
    uint64_t granted;                /* 3pc: the highest number that its row has granted */
    bool participant_durable;        /* 3pc: it has joined, so it may vote yes */
    bool told_commit, told_rollback; /* by the coordinator */
    uint64_t ordered_at;             /* us; when a leader first sent PHASE2_COMMIT; 0: never */
    bool awaited;                    /* the library has sent its yes to the leader */
    epoch_t awaited_by;              /* the last leader that counted the yes-vote, then ordered a rollback */
    bool ap_rollback, ap_commit;     /* by the application */
};

/* True if an agent has ruled the branch's commit out on another primary than the one on which it runs. */
static inline bool sim_branch_is_split (const sim_branch_t *branch)
{
    return branch->refuser && branch->refuser != branch->server;
}

typedef enum sim_outcome { SIM_OUTCOME_NONE, SIM_OUTCOME_COMMIT, SIM_OUTCOME_ABORT } sim_outcome_t;

/* A client's knowledge about a statement that the client has issued. */
typedef struct sim_issued {
    sim_statement_t statement;
    char rm[RM_NAME_MAX + 1];
    bool done;                             /* its operation completed */
    bool ok;                               /* the operation has succeeded */
    uint64_t incarnations[SIM_AGENTS_MAX]; /* of each agent: the last one that got it, correctly addressed */
} sim_issued_t;

/* A reader's attempts to get a cut. */
typedef struct sim_snapshot {
    uint32_t rms;           /* one bit for each resource manager; 0: the transaction is no reader */
    uint64_t asked_at;      /* us; when the application asked for the snapshot */
    uint64_t whole_at;      /* us; when it was told that the cut is whole; 0: not yet */
    uint32_t opened;        /* the last attempt whose SNAPSHOT_OPEN a replica has got */
    uint32_t opened_rms;    /* that it names */
    uint64_t opened_at;     /* us; when it first came; 0: SNAPSHOT_CLOSED has left since */
    uint32_t ready, voided; /* the last attempt that a leader has called so */
    const sim_server_t *served[SIM_RMS_MAX]; /* sim_rm_t.served at the first SNAPSHOT_READY of that attempt */
    sim_sight_t *own[SIM_RMS_MAX];           /* its snapshots on the application's own connections */
} sim_snapshot_t;

struct sim_tx {
    hash_node_t hash_node;
    list_t list_node;
    gtrid_t gtrid;
    list_t branches;
    sim_issued_t issued[SIM_STATEMENTS_MAX];
    uint32_t n_issued;
    uint64_t lasting;            /* the SIM_LASTING statement that has run in it, or 0 */
    bool is_victim;              /* the leader has chosen it to end a deadlock */
    bool has_stale_offer;        /* an early prepare has named the lock of an agent that had stopped */
    bool planted;                /* not made by a client: foreign or forged */
    bool operated;               /* an operator has answered for one of its branches at the coordinator */
    bool operator_commit;        /* an operator's Commit record lists what the databases still showed */
    bool by_hand;                /* a person has ended one of its branches */
    const sim_proc_t *told_torn; /* the application that has heard "mixed" or "hazard"; or NULL */
    uint64_t told_torn_life;
    bool reported;      /* a Heuristic record was chosen, even if the log has lost it since */
    sim_waiver_t limit; /* why the outcome can change, or SIM_WAIVER_NONE */
    bool shown;         /* when the log was restored, a marker showed that it is committed */
    uint64_t waived;    /* one bit for each waiver that was counted for it */
    bool was_answered;  /* a daemon has sent its application an outcome, a decision, or the end of a branch */
    bool commit_sent;   /* a COMMIT message left a client */
    bool is_empty;      /* its commit request has no branch, so a three-phase commit has no participants */
    uint64_t commit_sent_at;  /* us; when the first one left */
    uint64_t commit_clock;    /* its stamp */
    bool lease_over;          /* a leader has told an agent that its session's lease is over */
    bool one_phase_sent;      /* a BRANCH_COMMIT left a client */
    bool ap_rollback;         /* the AP rolled back */
    uint64_t has_time_until;  /* us; until then its application still works on it, within its time-out */
    bool rollback_asked;      /* the library has sent ROLLBACK to a replica */
    uint64_t deciding_token;  /* of the branch that the library has named to a replica; 0: none */
    bool owner_told_rollback; /* the library has told a replica that it has rolled it back by itself */
    bool final_no;            /* an agent's final no is out */
    bool told_committed;      /* to any client */
    bool told_rolled_back;    /* to an application */
    bool rollback_sent;       /* the leader has told it to an agent */
    uint64_t logged_at;       /* us; when the present log got its Commit */
    uint64_t told_at;         /* us; when a replica first told its outcome on record; 0: not yet */
    uint64_t answered_at;     /* us; when an application was first told "committed"; 0: never */
    epoch_t held_by;          /* the last leader that had all its votes while commits paused */
    uint64_t abandoned_until; /* us; until then a plot keeps the leader from hearing its participants */
    sim_snapshot_t snapshot;
    /* Three-phase commit: the participants and their durable attempts. */
    uint32_t n_participants; /* with the group; 0: not known yet */
    uint32_t n_attempts;
    uint64_t group_elected;
    struct {
        uint64_t number, participants; /* bit i: participant i has taken it; 0: the group */
        uint8_t kind;
    } attempts[SIM_ATTEMPTS_MAX];
    /* The outcome in the durable log, as sim_reflog.h reads it. */
    sim_outcome_t logged;
    bool logged_end;
    bool is_behind_gap;  /* the log had forgotten it when a database got a gap */
    bool logged_report;  /* like reported, but only while the log has the record */
    bool had_end;        /* like logged_end, even if a restored log lacks the record */
    uint64_t last_slot;  /* of its last record that decides or promises something */
    uint64_t ended_slot; /* of its End record */
    uint32_t ended_age;  /* sim_reflog_t.ages at that time, from 1 */
    uint32_t passed_age; /* sim_reflog_t.ages when a mark passed it, from 1; 0: none has */
    uint32_t n_intended; /* branches of the Intent record, its last resource's among them */
    uint64_t intended[BRANCHES_MAX];
    uint32_t n_listed; /* branches of the Commit record */
    uint64_t listed[BRANCHES_MAX];
    /* guards and entries (sim_kv.h): */
    size_t items_size;
    uint64_t guard;  /* a sequencer; 0: none */
    int refused;     /* why its Commit counts as an Abort */
    uint32_t moment; /* of the entries, behind its Commit */
    uint32_t unseen; /* a bit for each listed branch for which only an operator has answered */
};

/* Returns the record of this transaction, or NULL. */
sim_tx_t *sim_tx_find (const sim_t *sim, const gtrid_t *gtrid);

/* Returns the record of this transaction, and creates the record if necessary. */
sim_tx_t *sim_tx_get (sim_t *sim, const gtrid_t *gtrid);

/* Returns the branch with this key, or NULL. */
sim_branch_t *sim_branch_find (const sim_t *sim, const gtrid_t *gtrid, const char *rm, uint64_t token);

/* Returns the branch with this key, and creates the branch if necessary. */
sim_branch_t *sim_branch_get (sim_t *sim, sim_rm_t *rm, const gtrid_t *gtrid, uint64_t token);

/* Returns the branch's state at the server where it began, or at the server that has replaced that one. */
sim_branch_state_t sim_branch_state (const sim_branch_t *branch);

/* Replaces *sight_p by what the server has now. */
void sim_sight_take (const sim_t *sim, const sim_server_t *server, sim_sight_t **sight_p);
void sim_sight_destroy (sim_sight_t **sight_p);

/* Returns the branch's name for a message.  The text is valid until the next call. */
const char *sim_branch_name (const sim_branch_t *branch);
const char *sim_tx_name (const sim_tx_t *tx);

/* Returns the item that has this link at this offset, or NULL if the link is the head of the list. */
static inline void *sim_list_item (const list_t *head, list_t *link, size_t offset)
{
    return link == head ? NULL : (char *) link - offset;
}

/* These loops visit each transaction, each branch of a transaction, and each branch of a resource manager. */
#define SIM_EACH_IN(type, item, list, member)                                                                \
    for (type *item = sim_list_item ((list), (list)->next, offsetof (type, member)); item;                   \
         item = sim_list_item ((list), item->member.next, offsetof (type, member)))
#define SIM_EACH_TX(tx, sim)           SIM_EACH_IN (sim_tx_t, tx, &(sim)->tx_list, list_node)
#define SIM_EACH_BRANCH(branch, tx)    SIM_EACH_IN (sim_branch_t, branch, &(tx)->branches, node)
#define SIM_EACH_RM_BRANCH(branch, rm) SIM_EACH_IN (sim_branch_t, branch, &(rm)->branches, rm_node)

/* True if an application or an agent was told that the transaction is rolled back. */
bool sim_tx_is_told_rolled_back (const sim_tx_t *tx);

/* True if a branch of the transaction has written something, and is not unclaimed. */
bool sim_tx_wrote (const sim_tx_t *tx);

/* True if a branch of the transaction has ever committed. */
bool sim_tx_has_committed (const sim_tx_t *tx);

void sim_truth_init (sim_t *sim);
void sim_truth_fini (sim_t *sim);

#endif
