/* SPDX-License-Identifier: Apache-2.0 */
/*
 * events.h - the settings of a session, the events that it takes, and the values that it returns.  See
 * client.h.
 */
#ifndef CORE_CLIENT_EVENTS_H
#define CORE_CLIENT_EVENTS_H

#include "core/protocol/kv_items.h"
#include "core/protocol/update.h"
#include "core/protocol/work.h"

enum { DEFAULT_TX_TIMEOUT_MS = 60000 }; /* the default time-out of a transaction */
enum { DEFAULT_GRACE_MS = 10000 };      /* how long a commit waits after the time-out, by default */
enum { ROLLBACK_WAIT_MS = 5000 };       /* how long the caller waits for the branches of a rollback */
enum { ONE_PHASE_LATE_MS = 500 };       /* a commit in one phase may end this long after the time-out */

enum { DEFAULT_TRANSACTIONS = 10000 };

typedef struct client_config {
    uint64_t nonce; /* random, not 0 */
    uint64_t seed;
    proof_key_t secret;               /* random, so that earlier tokens do not reveal the next one */
    uint64_t key;                     /* see SessionOpen */
    char client[CLIENT_NAME_MAX + 1]; /* names this process to operators */
    uint32_t n_coordinators;          /* replicas of the coordinator; 0: the caller knows the only one */
    char coordinators[REPLICAS_MAX][ENDPOINT_MAX + 1];
    /* 0: the default value, which is in brackets */
    uint32_t retry_ms; /* when a request is first repeated [200]; doubles up to retry_max_ms [5,000] */
    uint32_t retry_max_ms;
    uint32_t timeout_ms;       /* of transactions without their own time-out [60,000] */
    uint32_t max_transactions; /* open at the same time [10,000] */
    uint32_t max_lag;          /* transactions that begin in a session after its oldest open one [4,096] */
    uint32_t request_ms;       /* how long a request about an entry or a lock waits for the leader [30,000] */
} client_config_t;

/* Routes of messages: 0 is the leader (client_leader).  A number from 1 is an agent (client_endpoint). */

typedef enum op {
    OP_NONE,
    OP_OPEN,  /* completes when the session is open and the directory is known */
    OP_CLOSE, /* rolls open transactions back, and closes the session */
    /* timeout_ms isolation read_only mode label flags(DECISION_LOGGED) -> tx; sends no message, and completes
     * at once
     */
    OP_BEGIN,
    /* timeout_ms: follows a BEGIN that has failed with ENOTREADY or ESESSION.  Completes when BEGIN can
       succeed, or with an error if waiting does not help */
    OP_AWAIT_WINDOW,
    /* tx rm flags(LAST) body -> body: the encoded result; the statements of a branch run in order */
    OP_EXEC,
    /* tx flags(DECISION_LOGGED, if not set by BEGIN) -> TXC_OK, ROLLED_BACK, MIXED, HAZARD, UNKNOWN;
     * EPROTO: nothing was done.  rm: probably the only branch that has written, or NULL */
    OP_COMMIT,
    OP_ROLLBACK, /* tx -> TXC_ROLLED_BACK; an error if a commit was sent */
    /* tx: cancels its statements and begins to roll back; completes at once; an error if a commit was sent */
    OP_CANCEL,
    /* tx error: a later commit rolls back, and reports the first such error; completes at once */
    OP_SET_ROLLBACK_ONLY,
    /* gtrid flags(TWO_PHASE) -> TXC_OK, ROLLED_BACK, MIXED, HAZARD, UNKNOWN, FORGOTTEN, PENDING */
    OP_OUTCOME,
    OP_FORGET, /* tx: the application releases the handle.  Pending operations on tx complete at once */
    OP_EXPORT, /* tx -> body: the text of a ticket.  At once */
    OP_JOIN,   /* text (a ticket) timeout_ms -> tx; number: its time left.  Completes with the leader's answer
                */
    OP_DETACH, /* tx: as COMMIT, for a callee -> TXC_OK: prepared; ROLLED_BACK, MIXED, HAZARD */
    OP_RECEIPT,  /* tx, after its DETACH or ROLLBACK -> body: the text of the receipt.  At once */
    OP_REATTACH, /* tx text (a receipt).  At once */
    /* tx rm: adds a branch for the caller's own connection.  Completes when the directory says that the
     * resource manager is up.  The caller then reads client_enlistment, and begins the branch.  If the
     * agent's lock is not held in the database, the caller repeats ENLIST with this `lock`, which then
     * completes when the directory has another one.  Any other failure to begin is reported with WORK_DONE */
    OP_ENLIST,
    /* tx rm done: the result of the work that client_work has listed.  Or done.op is WORK_EXEC: the branch
     * could not begin.  Completes at once */
    OP_WORK_DONE,
    /* item: a put or a delete -> number: the version.  Or a lock, with timeout_ms if it waits (UINT32_MAX:
     * for ever) -> number: its handle */
    OP_KV_CHANGE,
    OP_ENTRY_GET,    /* item: the name; flags(CACHED) -> body: the entry, as an item; number: the position */
    OP_ENTRY_LIST,   /* item: the prefix -> likewise */
    OP_ENTRY_WATCH,  /* item: the prefix and the position; timeout_ms -> likewise */
    OP_LOCK_RELEASE, /* lock */
    OP_LOCK_AWAIT,   /* lock seen timeout_ms -> number: its state, when that differs or the time has passed */
    OP_INTERRUPT, /* caller: its read, LOCK_AWAIT or request for a lock ends with TXC_ECANCELED.  At once */
    OP_TX_ITEM,   /* tx item: a guard or an entry, for the commit.  At once */
    /* tx rm (names with commas; NULL: all databases) timeout_ms pause_ms flags(DURING, POSITIONS) -> TXC_OK:
     * the transaction reads a whole snapshot, and COMMIT means ROLLBACK; CLIENT_COMMITS_PAUSE; or an error */
    OP_SNAPSHOT,
    OP_PAUSE_RESULTS, /* pauses: the agents hold large results back, or go on.  It has no completion */
    /* route error: this agent refuses the client's key, so its statements fail.  It has no completion.  The
     * step returns TXC_ENOTA if there are none */
    OP_REFUSED,
    OP_MESSAGE, /* message */
    OP_TICK
} op_t;

typedef enum lock_state { LOCK_HELD, LOCK_UNCERTAIN, LOCK_LOST } lock_state_t;

typedef struct client_event {
    uint8_t op; /* op_t */
    uint8_t isolation;
    bool read_only;
    uint8_t mode; /* BEGIN: commit_mode_t; 0: 2pc */
    bool pauses;
    uint32_t flags;
    /* BEGIN: the transaction's time-out; COMMIT, OUTCOME, ...: how long the caller waits, 0: default */
    uint32_t timeout_ms;
    uint32_t pause_ms;  /* SNAPSHOT: the longest pause of commits; 0: the leader's setting */
    uint32_t databases; /* EXEC: see Exec in txcoord.proto */
    uint64_t now_ms;
    uint64_t operation;
    uint64_t tx; /* the handle from BEGIN or JOIN, never 0 */
    uint64_t route;
    const char *rm;
    blob_t *body; /* borrowed */
    gtrid_t gtrid;
    const msg_t *message;
    const char *label;       /* BEGIN: for logs and operators; NULL: none */
    const char *text;        /* JOIN, REATTACH; NULL: the other service has sent none */
    const work_done_t *done; /* WORK_DONE: the result (client_work_t) */
    const kv_item_t *item;   /* the caller has checked the item's name and the size of the data */
    const errinfo_t *error;  /* SET_ROLLBACK_ONLY, REFUSED: the reason */
    uint64_t lock;           /* the handle from KV_CHANGE; ENLIST: the agent's lock that was not held, or 0 */
    uint8_t seen;            /* lock_state_t */
    uint64_t caller;         /* identifies the thread, for INTERRUPT; 0: it cannot be interrupted */
} client_event_t;

/* COMMIT, DETACH and ROLLBACK complete with this code if the caller must work on its enlisted branches.  It
 * does what client_work lists, reports each result with WORK_DONE, and then repeats the operation. */
enum { CLIENT_WORK_IS_DUE = 100 };

/* The flags of SNAPSHOT.  With FLAG_POSITIONS the agents also read the positions of their databases' logs. */
enum { FLAG_DURING = 64, FLAG_POSITIONS = 128 };

/* The flag of OUTCOME: the caller knows that no branch was committed in one phase. */
enum { FLAG_TWO_PHASE = 256 };

/* SNAPSHOT with FLAG_DURING completes with this code in each attempt, while commits pause.  The caller takes
 * its own snapshots, and then repeats SNAPSHOT, whose arguments are ignored this time. */
enum { CLIENT_COMMITS_PAUSE = 101 };

/* Work on an enlisted branch, which the caller must do on the branch's connection.  Its results are:
 *
 *   PREPARE           OK, with `marked`, and in `lock` the lock that was tested in this transaction (with 0
 *                     the leader asks the agent); READ_ONLY: the branch is still open; ROLLED_BACK;
 *                     HEURISTIC; any other: the branch may be prepared
 *   COMMIT_ONE_PHASE  OK; ROLLED_BACK; HEURISTIC; ERROR: the connection was lost before the commit was sent;
 *                     any other: the branch may be committed
 *   COMMIT, ROLLBACK  OK; any other, also ABSENT: the agent must end the branch, or find out how it ended.
 *                     `heur` says that the resource manager may have ended it against the decision
 */
typedef struct client_work {
    char rm[RM_NAME_MAX + 1];
    uint8_t op;    /* WORK_PREPARE, COMMIT, COMMIT_ONE_PHASE, ROLLBACK */
    bool prepared; /* COMMIT, ROLLBACK: the branch is prepared; otherwise it is open */
    uint64_t lock; /* the agent's lock, as the directory has it now */
} client_work_t;

/* The facts that the caller needs to begin an enlisted branch. */
typedef struct client_enlistment {
    uint64_t token;
    uint64_t lock, database; /* these four are from the directory when ENLIST completed */
    branch_proof_t proof;
    bool markers;
    char schema[SCHEMA_MAX + 1]; /* see rm_entry_t */
    bool is_mariadb;             /* see rm_entry_t */
    uint64_t left_ms;            /* of the transaction's time; at least 1 */
} client_enlistment_t;

#endif
