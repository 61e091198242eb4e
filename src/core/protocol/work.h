/* SPDX-License-Identifier: Apache-2.0 */
/*
 * work.h - the operations that an agent's core requests from a resource
 * manager.
 *
 * The caller runs each work item on a worker, through the plugin, and
 * returns the result as AGENT_WORK_DONE.  The items of one branch are requested
 * one after the other, except CANCEL.
 *
 * A branch stays on the connection of its first EXEC until UNPIN, or until this
 * connection is lost.  If it was lost, the caller ends its session at the server
 * before it runs the next item of this branch.  SETTLE and END_SESSION always
 * run on another connection.  RECOVER, SCAN, VERIFY, HOLD and SWEEP run one after
 * the other, on the connection that holds the agent's lock.
 *
 * The connection of a first EXEC with a `reservation` serves only later branches of that reservation, until
 * UNRESERVE.  It is never replaced: if it was lost, their first EXEC fails with TXC_ELOST.
 *
 * Each item names the agent's lock.  The caller uses only connections to the
 * server on which this lock was seen.  Otherwise the result is LOST.
 */
#ifndef CORE_PROTOCOL_WORK_H
#define CORE_PROTOCOL_WORK_H

#include <stdint.h>

#include "base/blob.h"
#include "core/protocol/markers.h"
#include "core/protocol/message.h"

/* clang-format off */
#define WORK_MAP(X)                                                                                          \
    /* Runs the statements in body.  With `first`, begins the branch.  With `last`, also prepares it.        \
     * With `snapshot` there is no body, and this step of a snapshot runs instead.                           \
     * Result: OK, ERROR, ROLLED_BACK or LOST; body; with `last` also prepare_status */                      \
    X (EXEC, 1)                                                                                              \
    /* Inserts the marker and prepares the branch; a last resource commits it instead.  Result: OK,          \
     * READ_ONLY, ROLLED_BACK, LOST */                                                                       \
    X (PREPARE, 2)                                                                                           \
    /* Commits a prepared branch.  Result: OK, ABSENT, HELD, RETRY, HEURISTIC, LOST */                       \
    X (COMMIT, 3)                                                                                            \
    /* Inserts the marker and commits an open branch.  Result: OK, ROLLED_BACK, LOST */                      \
    X (COMMIT_ONE_PHASE, 4)                                                                                  \
    /* Rolls a prepared branch back.  Result: as for COMMIT */                                               \
    X (ROLLBACK, 5)                                                                                          \
    /* Releases the branch's connection.  No result */                                                       \
    X (UNPIN, 6)                                                                                             \
    /* Cancels the running operation of the branch, at once.  No result */                                   \
    X (CANCEL, 7)                                                                                            \
    /* Ends a branch that is not prepared: rolls it back, or with `commit` commits a read-only one.  The     \
     * result is always OK, since a lost connection ends such a branch, too */                               \
    X (END, 8)                                                                                               \
    /* Asks the database about a branch, in this order: is it prepared with its marker (PREPARED, `marked`), \
     * is it open in a session (HELD), what does its marker say (OK: committed, HELD, ABSENT: never)?        \
     * Without markers the last answer is UNKNOWN.  With `refuse`, ABSENT also means that the branch can     \
     * never commit.  Other results: RETRY, LOST */                                                          \
    X (SETTLE, 9)                                                                                            \
    /* Checks the database, takes the lock, ends the sessions of earlier agents, and then scans.  Result:    \
     * as for SCAN */                                                                                        \
    X (RECOVER, 10)                                                                                          \
    /* Reads, in this order: the cursor, with `read_markers` the markers, the prepared branches, and the     \
     * open enlisted branches.  Result: OK and `scan`; any other status means that the lock is given up */   \
    X (SCAN, 11)                                                                                             \
    /* Lets the resource manager forget a heuristic end.  The result is ignored: the next scan lists the     \
     * branch again if necessary */                                                                          \
    X (FORGET, 12)                                                                                           \
    /* Deletes the markers in body and moves the cursor, in one transaction.  Result: OK; RETRY: a listed    \
     * branch is still prepared, or the cursor is not at `from`; ERROR; LOST */                              \
    X (SWEEP, 13)                                                                                            \
    /* Closes the connection that holds the agent's lock.  The result is always OK */                        \
    X (RELEASE, 14)                                                                                          \
    /* Ends the database session that has this branch, and no other.  With `prepared`, COMMIT or ROLLBACK    \
     * has just answered HELD; otherwise a prepared branch is left alone.  Result: OK, RETRY, LOST */        \
    X (END_SESSION, 15)                                                                                      \
    /* Finds the branches that wait for locks of other branches.  Result: OK and body (wait_pair_t);         \
     * UNKNOWN: the account may not see them; LOST */                                                        \
    X (LOCK_WAITS, 16)                                                                                       \
    /* Reads the rows of all participants, and waits until they are on disk and on synchronous replicas.     \
     * Result: OK and body (participant_row.h), RETRY, LOST */                                               \
    X (READ_ROWS, 17)                                                                                        \
    /* Makes the changes in body, and then tests the lock, in one transaction.  Result: OK; RETRY: a change  \
     * or the test has failed; LOST */                                                                       \
    X (WRITE_ROWS, 18)                                                                                       \
    /* Reads how far the standbys are; or, if the server cannot tell, waits until they have everything.      \
     * Result: OK and `standbys`, RETRY, LOST */                                                             \
    X (REPLICATION, 19)                                                                                      \
    /* Looks for the markers in body, and changes nothing.  Result: OK and `copy`; RETRY: the cursor is not  \
     * at `from`; LOST */                                                                                    \
    X (VERIFY, 20)                                                                                           \
    /* Changes the hold (scan_t) from `from` to `to`.  Result: as for SWEEP */                               \
    X (HOLD, 21)                                                                                             \
    /* Closes the connection of `reservation`, which has no branch.  No result */                            \
    X (UNRESERVE, 22)
/* clang-format on */

#define WORK_ENUM(name, value) WORK_##name = (value),
typedef enum work_op { WORK_NONE, WORK_MAP (WORK_ENUM) WORK_OPS } work_op_t;
#undef WORK_ENUM

/* A database usually prepares or ends a branch in milliseconds.  Operators are told if it needs this time. */
enum { DATABASE_SLOW_MS = 3000 };

const char *work_name (work_op_t op);

/* True for the steps that carry out the leader's order to sweep.  The lock outlasts their failure. */
static inline bool work_is_of_sweep (work_op_t op)
{
    return op == WORK_VERIFY || op == WORK_HOLD || op == WORK_SWEEP;
}

/* True if the work runs on the connection that holds the agent's lock. */
static inline bool work_has_lock (work_op_t op)
{
    return op == WORK_RECOVER || op == WORK_SCAN || op == WORK_RELEASE || work_is_of_sweep (op);
}

/* True if the error says that a branch has written to a table without transactions, in MariaDB or MySQL.  The
 * rollback leaves that write, so this reason counts before all others. */
static inline bool error_is_lasting_write (const errinfo_t *error)
{
    return error->native == 1196; /* ER_WARNING_NOT_COMPLETE_ROLLBACK */
}

typedef enum work_status {
    WORK_OK,
    WORK_READ_ONLY,   /* the branch wrote nothing, and is still open */
    WORK_ERROR,       /* the operation has failed; after EXEC, the branch can still be rolled back */
    WORK_ROLLED_BACK, /* the resource manager has certainly rolled the branch back */
    WORK_LOST,        /* the connection was lost, or there is none: the result is unknown */
    WORK_ABSENT,      /* the resource manager does not have the branch */
    WORK_RETRY,       /* the operation is not possible now, for example on a read-only server */
    WORK_UNKNOWN,     /* the resource manager cannot tell */
    WORK_HEURISTIC,   /* the resource manager reports a heuristic end, in heur */
    WORK_HELD,        /* another session has the branch */
    WORK_PREPARED     /* the branch is prepared */
} work_status_t;

/* Identifies a branch at an agent. */
typedef struct branch_id {
    gtrid_t gtrid;
    uint64_t token;
    uint8_t rm; /* index in the agent's configuration */
} branch_id_t;

static inline bool branch_id_equal (const branch_id_t *a, const branch_id_t *b)
{
    return a->rm == b->rm && a->token == b->token && gtrid_equal (&a->gtrid, &b->gtrid);
}

/* A branch that the resource manager lists as prepared, with txcoord's formatID and this resource manager's
 * name. */
typedef struct found {
    gtrid_t gtrid;
    uint64_t token;
    uint64_t age_ms;    /* 0: not known */
    bool is_unverified; /* the marker cannot be read, so a stranger may have prepared the branch */
} found_t;

typedef struct rm_name {
    char text[RM_NAME_MAX + 1];
} rm_name_t;

/* See txc_rm_standby_t. */
typedef struct standby {
    uint64_t id, flushed, lag_ms;
    char name[STANDBY_NAME_MAX + 1];
    bool is_server, is_named, is_streaming, is_synchronous;
} standby_t;

/* The position of a server's log (see txc_rm_log_t), and the programs that get it.  The list is borrowed. */
typedef struct standbys {
    uint64_t flushed;
    uint32_t n_synchronous;
    bool has_names;
    const standby_t *list;
    uint32_t count;
} standbys_t;

/* The result of RECOVER and SCAN.  Its lists are borrowed. */
typedef struct scan {
    uint64_t database;           /* see rm_entry_t */
    proof_key_t secret;          /* see rm_entry_t */
    bool ends_sessions;          /* see rm_entry_t */
    char schema[SCHEMA_MAX + 1]; /* see rm_entry_t */
    bool is_mariadb;             /* see rm_entry_t */
    uint32_t
        connections; /* with work_t.n_sharing: the agent's budget for branches in this server; 0: no limit */
    bool needs_prepare;      /* see txc_rm_identity_t */
    bool commits_alone;      /* see txc_rm_identity_t */
    bool logs_prepares;      /* see txc_rm_identity_t */
    bool is_replicated;      /* see txc_rm_identity_t */
    uint32_t schema_version; /* see txc_rm_identity_t */
    bool may_split;          /* the operator has accepted that a failover can split transactions */
    /* Why no branch may begin, with the remedy: a finding TXC_RM_UNSAFE that is not accepted.  "": none. */
    char refusal[TEXT_MAX + 1];
    cursor_t cursor; /* all 0 without markers, before the first sweep, or if the cluster is not known */
    /* With reads_hold: a second cursor, which is stored beside the first one.  With `gap`, this copy lacks
     * commits, and waits for consent.  Its position is that of the last consent; all 0: there was none. */
    cursor_t hold;
    const found_t *prepared; /* without those whose marker is known not to be locked */
    uint32_t n_prepared;
    uint32_t n_foreign;   /* prepared branches of other clusters, under any name of a resource manager */
    const marker_t *open; /* enlisted branches that are open and not prepared, of the kind MARKER_OPEN */
    uint32_t n_open;
    /* With lists_neighbours: the resource manager of each branch that is prepared in another database of the
     * server. */
    const rm_name_t *elsewhere;
    uint32_t n_elsewhere;
    /* With read_markers: the markers of the kinds COMMITTED, LOST and UNSURE, and one ONE_PHASE for each
     * session that has such markers.  At most MARKERS_MAX; if there are more, `truncated` is set */
    const marker_t *markers;
    uint32_t n_markers;
    bool truncated;
} scan_t;

/* The result of LOCK_WAITS is a list of these. */
typedef struct wait_pair {
    branch_id_t waiter, blocker;
} wait_pair_t;

/* What the first EXEC of a branch finds on its reserved connection. */
typedef enum sequel : uint8_t {
    SEQUEL_FIRST, /* There is no such connection yet. */
    SEQUEL_NEXT,  /* The session is as the branch before has left it. */
    SEQUEL_UNDOES /* The branch before was prepared and then rolled back, which can leave its settings. */
} sequel_t;

typedef struct work {
    uint8_t op; /* work_op_t */
    /* Items that concern the whole resource manager have only rm and gtrid.cluster, which is 0 until the
     * agent knows its cluster */
    branch_id_t id;
    uint64_t branch;      /* the core's number for the branch, unique in this incarnation; 0: there is none */
    uint64_t lock;        /* see rm_entry_t; RECOVER takes this lock */
    uint64_t sender;      /* EXEC, and with `own`: the client that owns the branch (msg_t.sender) */
    uint64_t route;       /* EXEC: to the client that gets the result */
    uint64_t take_over;   /* RECOVER: in a database with this identity, first end the lock's holder */
    uint32_t timeout_ms;  /* EXEC, PREPARE: cancel it after this time; 0: never */
    bool read_only;       /* EXEC */
    uint8_t isolation;    /* EXEC */
    bool keeps_order;     /* EXEC: see Exec in txcoord.proto */
    uint8_t snapshot;     /* EXEC: snapshot_step_t */
    bool first, last;     /* EXEC */
    uint64_t reservation; /* a first EXEC, UNRESERVE: the core's number for a reserved connection; 0: none */
    sequel_t sequel;      /* a first EXEC with a reservation */
    bool own;    /* COMMIT, ROLLBACK: this agent has prepared the branch, with the sender's account */
    bool commit; /* END */
    bool refuse; /* SETTLE */
    /* SETTLE with `refuse`, READ_ROWS, WRITE_ROWS: a commit or a row counts only when a replica has it. */
    bool awaits_replicas;
    bool for_vote;  /* SETTLE, REPLICATION: the leader waits for the answer, to decide */
    bool validates; /* SETTLE: nobody is known to have validated the branch after its prepare */
    bool by_name;   /* SETTLE: a prepared transaction of this name is the branch, even without its marker */
    bool prepared;  /* END_SESSION */
    bool read_markers;      /* SCAN */
    bool reads_hold;        /* RECOVER, SCAN */
    bool skips_taken_lock;  /* RECOVER: do not wait for a lock that is taken */
    bool speaks_for_server; /* RECOVER, SCAN: no other database of this server reports on it */
    bool lists_neighbours;  /* RECOVER, SCAN: see scan_t.elsewhere */
    uint8_t n_sharing;      /* RECOVER, SCAN: read the server's budget for so many databases; 0: do not */
    cursor_t from, to;      /* VERIFY, HOLD, SWEEP */
    blob_t *body; /* EXEC: statements; VERIFY, SWEEP: markers; WRITE_ROWS.  The caller releases it */
    char traceparent[TRACEPARENT_SIZE + 1]; /* EXEC, COMMIT, ROLLBACK: of the transaction; "": not known */
} work_t;

typedef struct work_done {
    uint8_t op; /* op, id, branch and lock are those of the work item */
    branch_id_t id;
    uint64_t branch, lock;
    uint8_t status;         /* work_status_t */
    uint8_t prepare_status; /* EXEC with `last`: the result of the prepare */
    uint8_t heur;           /* heur_t */
    bool marked;            /* SETTLE, and the prepare of an enlisted branch: the branch has a marker */
    bool is_two_phase;      /* SETTLE: the branch has committed, but not alone */
    /* Maintenance locks the table of the markers, as `error` says.  A sweep has then failed.  A scan has
     * succeeded, but lists no markers, and may lack open branches. */
    bool is_blocked;
    bool connection_lost;  /* the branch no longer has a connection, whatever the status is */
    bool is_reserved;      /* a first EXEC: its reserved connection is ready, whatever the status is */
    bool is_server_full;   /* the server has refused another connection, so the item has not run */
    bool is_database_full; /* with is_server_full: the limit is that of this database alone */
    errinfo_t error;       /* RECOVER, SCAN, SWEEP: TXC_ECONFIG if only an operator can remove the cause */
    blob_t *body;          /* EXEC: the result; LOCK_WAITS; READ_ROWS.  The core releases this reference */
    scan_t scan;
    copy_state_t copy;   /* VERIFY */
    standbys_t standbys; /* RECOVER, SCAN, REPLICATION */
    /* SETTLE, and the prepare of an enlisted branch: the branch is prepared, but must not commit, as `error`
     * says.  A failover could lose it, or it has failed its validation. */
    bool must_roll_back;
    /* The prepare of an enlisted branch: it is prepared only because it is serializable. */
    bool has_only_read;
    /* The rollback of an enlisted branch: the database had done that by itself, as `error` says.  So the
     * errors of later statements were only consequences. */
    bool is_cause;
} work_done_t;

#endif
