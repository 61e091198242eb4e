/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transaction.h - a global transaction and its branches, on the application's side.
 *
 * A table has the allowed changes of state.  Every change goes through client_tx_move.
 */
#ifndef CORE_CLIENT_TABLES_TRANSACTION_H
#define CORE_CLIENT_TABLES_TRANSACTION_H

#include "base/buffer.h"
#include "base/hash.h"
#include "base/heap.h"
#include "base/list.h"
#include "core/client/events.h"
#include "core/client/tables/http_status.h"
#include "core/client/tables/statement_set.h"
#include "core/client/tables/stopwatch.h"
#include "core/client/tables/ticket.h"
#include "core/protocol/retry.h"
#include "core/protocol/transitions.h"

/* protocols/enlisted.h explains these states. */
/* clang-format off */
#define ENLISTED_MAP(X)                                                                                         \
    X (NONE, "not enlisted") X (WAITING, "waiting") X (OPEN, "open") X (READ_ONLY, "read-only")              \
    X (PREPARED, "prepared") X (COMMITTED, "committed") X (ROLLED_BACK, "rolled back")                       \
    X (HEURISTIC, "heuristic") X (DISCONNECTED, "disconnected") X (IN_DOUBT, "in doubt")                     \
    X (MISSING, "missing") X (DETACHED, "detached")
/* clang-format on */

#define ENLISTED_ENUM(name, text) ENLISTED_##name,
typedef enum enlisted_state { ENLISTED_MAP (ENLISTED_ENUM) ENLISTED_STATES } enlisted_state_t;
#undef ENLISTED_ENUM

/* The library's part of a branch.  Only enlisted.c changes it.  The vote is in the branch's branch_ref_t. */
typedef struct enlistment {
    uint8_t state;      /* enlisted_state_t */
    uint8_t heur;       /* heur_t: how the branch has ended without the library's order, if that is known */
    uint64_t operation; /* the caller's call that waits for the beginning; 0: none */
    uint64_t since_ms;  /* WAITING: since when */
    struct script *script; /* of its connection; NULL: the core has given that back, or never had one */
    bool markers;          /* as the directory had it when the branch began */

    /* The other branches vote first.  If all of them have only read, this one commits in one phase. */
    bool votes_last;
    bool may_vote_early; /* The branch is offered, so the caller may have prepared it without being asked. */
    bool needs_validation; /* the library checks the branch after its prepare, so it needs one */
    bool has_only_read;    /* PREPARED, DETACHED: see work_done_t */
} enlistment_t;

/* clang-format off */
#define CLIENT_TX_MAP(X)                                                                                     \
    X (NEW, "new")                                                                                           \
    X (JOINING, "joining")            /* the leader checks a callee's ticket */                              \
    X (ACTIVE, "active")              /* statements can run */                                               \
    X (PREPARING, "preparing")        /* the library prepares its branches; no commit request was sent */      \
    X (COMMITTING, "committing")      /* the leader was asked to commit */                                   \
    X (ONE_PHASE, "one-phase commit") /* the library or the agent commits the only writer */           \
    X (DETACHING, "detaching")        /* a callee's writers are prepared, and its readers end */             \
    X (ROLLING_BACK, "rolling back")  /* no commit request was sent, and none will be */                     \
    X (COMMITTED, "committed")                                                                               \
    X (ROLLED_BACK, "rolled back")                                                                           \
    X (HEURISTIC, "heuristic")                                                                               \
    X (LOST, "lost")                  /* the outcome can no longer be known */                               \
    X (DETACHED, "detached")          /* a callee's part is prepared and forgotten */                        \
    X (GONE, "gone")
/* clang-format on */

#define CLIENT_TX_ENUM(name, text) CLIENT_TX_##name,
typedef enum client_tx_state { CLIENT_TX_MAP (CLIENT_TX_ENUM) CLIENT_TX_STATES } client_tx_state_t;
#undef CLIENT_TX_ENUM

/* A request that waits for its agent's answer.  A branch has at most one. */
typedef struct client_statement {
    uint32_t seq;        /* 0: there is none */
    bool is_last;        /* it also prepares the branch */
    bool has_connection; /* a first statement has left its agent's queue, as the answer to a reminder says */
    uint8_t snapshot;    /* snapshot_step_t; a step has no part and no body */
    const statement_part_t *part; /* of the transaction's running set */
    blob_t *body;
} client_statement_t;

/* How far the agent has come with the end of a branch. */
typedef enum client_phase {
    BRANCH_ACTIVE,     /* the library has not asked the agent to end the branch */
    BRANCH_COMMITTING, /* BRANCH_COMMIT was sent */
    BRANCH_CANCELING,  /* BRANCH_ROLLBACK is sent until the agent answers */
    BRANCH_LEFT,       /* the branch may be prepared, so the leader rolls it back */
    BRANCH_ENDED       /* the agent has confirmed the end */
} client_phase_t;

/* What the agent has of a branch's running statement, as far as the client knows. */
typedef enum client_delivery {
    DELIVERY_DUE,     /* the statement was not sent yet, or the agent has refused it */
    DELIVERY_SENT,    /* the statement was sent */
    DELIVERY_REMINDED /* a reminder has followed: a repetition without the body */
} client_delivery_t;

/* How the branch's latest statement stands, after it has returned to the program. */
typedef enum unfinished {
    UNFINISHED_NONE,
    UNFINISHED_HAS_ROWS, /* A query has further rows.  Another statement or the commit drops them. */

    /* A query has no further rows, which the next fetch will say.  Another statement ends this state, too, so
     * that a program which mixes the two fails with few rows as it would with many. */
    UNFINISHED_ALL_FETCHED,
    UNFINISHED_TAKES_DATA, /* A COPY waits for its data. */
    UNFINISHED_FAILED /* It has failed after a savepoint.  A rollback to that savepoint ends this state. */
} unfinished_t;

typedef struct client_branch {
    branch_ref_t ref;
    uint8_t phase;         /* client_phase_t */
    enlistment_t enlisted; /* ENLISTED_NONE: the agent runs the statements */
    uint64_t call;         /* the call whose receipt has listed the branch; 0: this process has begun it */
    bool keeps_order;      /* see Exec in txcoord.proto */
    bool needs_prepare;    /* it is validated, or a crash of the database could undo a commit in one phase */

    /* The agent, and the request that it has not answered */
    uint64_t route, incarnation;
    uint64_t lock; /* the agent's lock when the directory last listed the resource manager as up */
    turn_t turn;   /* at a reserved connection (reservations.h); all 0: it gets an ordinary one */
    retry_t retry;
    uint64_t awaited_route; /* the request waits for this link (links.h); 0: for none */
    uint8_t delivery;       /* client_delivery_t */
    bool has_news;   /* the next repetition tells the agent something new, or follows a lost connection */
    bool asked_once; /* the only BRANCH_COMMIT so far said `first` */

    /* Statements */
    client_statement_t statement;
    uint64_t wanted_ms; /* when the first statement was due */
    uint64_t sent_ms;   /* when the running one was first sent to this agent */
    uint32_t seq;       /* number of the last statement that this process has sent */
    uint32_t acked;     /* number of the last statement with a reply */
    uint32_t stale;     /* copies of the first statement that were sent to an earlier incarnation */
    bool last;          /* the last statement was marked as such, so the branch may be prepared */
    bool sent;          /* the running statement was sent at least once */
    bool not_ready;     /* the agent or the directory says that the branch cannot begin yet */
    bool refused;       /* the agent does not serve the resource manager, so another one is looked for */

    /* The latest statement */
    uint8_t unfinished; /* unfinished_t */
    uint64_t piece;     /* HAS_ROWS, ALL_FETCHED: the number of the latest piece, see set_form_t */
    errinfo_t failure;  /* FAILED */
    uint32_t failed_at; /* FAILED: counts the transaction's failures, so the lowest number came first */
} client_branch_t;

/* The run of a set of statements (protocols/lists.h). */
typedef struct client_run {
    statement_set_t *set; /* borrowed; NULL: none runs */
    uint64_t operation;
    int n_sent;    /* parts */
    int n_awaited; /* requests without an answer */

    /* The answer that has arrived in this step, if any */
    const statement_part_t *answered;
    blob_t *answer;

    int code; /* the set's first failure, or TXC_OK */
    errinfo_t error;
} client_run_t;

/* The operation that waits for the end of a transaction. */
typedef enum client_request {
    REQUEST_COMMIT,
    REQUEST_COMMIT_OR_DECISION, /* with FLAG_SETTLES */
    REQUEST_ROLLBACK,
    REQUEST_LAST_WORD /* a rollback with FLAG_LAST_WORD */
} client_request_t;

/* Only a dropped call, and one that has succeeded, has no state. */
typedef enum call_state {
    CALL_RUNNING,
    CALL_UNANSWERED, /* It has ended without a receipt, so its service may have committed alone. */
    CALL_FAILED      /* Its receipt or its status says so. */
} call_state_t;

/* A call that stands in the way of a commit. */
typedef struct client_call_out {
    uint64_t number;
    uint32_t order; /* counts the calls of this process from 1 */
    uint8_t state;  /* call_state_t */
    int status;     /* of its response, or HTTP_NO_RESPONSE */
    bool has_request;
    call_request_t request;
    errinfo_t failure; /* FAILED */
} client_call_out_t;

/* What a process must ask the leader with JOIN before it goes on (protocols/callee.h). */
typedef enum client_question {
    QUESTION_NONE,
    QUESTION_IS_OPEN,   /* is the transaction still open, so that a prepare is worthwhile? */
    QUESTION_WHY_ENDED, /* has the leader had the session of a branch ended? */
    QUESTION_SETTLED    /* the second question was answered, or its time is over */
} client_question_t;

typedef struct client_snapshot client_snapshot_t;

typedef struct client_tx {
    hash_node_t node; /* by handle */
    hash_node_t gtrid_node;
    list_t link;         /* in the table, oldest first */
    list_t session_link; /* in the list of its session, until either of the two has ended */
    heap_node_t timer;
    uint64_t handle;
    gtrid_t gtrid;
    uint8_t state, isolation;
    bool read_only;
    uint8_t reserving;         /* see OP_RESERVE */
    bool keeps_settings;       /* see BranchRollback in txcoord.proto */
    char label[LABEL_MAX + 1]; /* for logs and operators */
    uint64_t name_due_ms;      /* see protocols/naming.h */
    uint64_t deadline_ms;
    gtrid_t parent;     /* the transaction that waits for this one, as long as it is active; or none */
    uint64_t holder_ms; /* since when the transaction has had a branch; NEVER_MS: it has none */
    /* From then on, the agents may end the database sessions of its enlisted branches; or NEVER_MS. */
    uint64_t overdue_ms;
    buffer_t items; /* its guards and entries */
    uint32_t n_branches;
    client_branch_t *branches;
    client_snapshot_t *snapshot; /* NULL: the transaction can write */
    stopwatch_t stopwatch;

    /* Statements */
    client_run_t run;
    int failed_statement;    /* see client_report_t */
    uint32_t n_failures;     /* after savepoints */
    bool carries_statements; /* a set of the kind SET_AT_COMMIT has begun, and tx_table counts it */
    uint32_t databases;      /* of that set: see Exec in txcoord.proto */

    /* Calls between services (handlers/join.h) */
    ticket_t *joined;           /* the ticket with which this callee has joined; NULL: this is the root */
    uint64_t part;              /* see JoinRequest in txcoord.proto */
    bool exported;              /* a callee may have a branch, even if no receipt lists it */
    bool has_independent_calls; /* a database may have several branches, which are called siblings */
    buffer_t calls;             /* client_call_out_t */
    uint32_t n_calls;           /* so many have begun in this process */
    uint32_t last_writer;       /* the highest `order` of a call that has succeeded, and has written; or 0 */
    buffer_t done_calls;        /* call_request_t: the named ones that have succeeded */
    buffer_t savepoints;        /* see savepoints.h */
    uint64_t joined_ms;         /* when the leader has accepted the ticket */
    uint8_t question;           /* client_question_t */
    retry_t question_retry;
    uint64_t question_ms; /* the answer to QUESTION_WHY_ENDED is awaited until then */
    errinfo_t no_writes;  /* unless its code is TXC_OK: the detach fails for this reason if there is work to
                             commit */
    int callee_outcome;   /* TXC_MIXED or TXC_HAZARD if a receipt has said so; otherwise TXC_OK */
    /* The caller */
    uint64_t operation, wait_ms; /* the operation that waits for the end, and until when; 0: none */
    uint8_t request;             /* client_request_t: the kind of that operation */
    bool was_told_committed;     /* an answer has said so before the transaction had ended */
    bool decision_logged;        /* the caller waits for the decision only, not for the branches */
    bool shares_outcome;         /* see OP_SHARE_OUTCOME */
    bool has_shared_branch;      /* the leader was told of the deciding branch */
    bool released;               /* the application has released its handle */
    /* The request to the leader */
    bool by_leader; /* ROLLING_BACK: the rollback goes through the log */
    bool hurry; /* the leader's DECISION has asked for prompt reports, because a snapshot waits for them */
    retry_t retry;

    /* ONE_PHASE: the agent has found no marker under the leader of this epoch, and the answer to this probe
     * must confirm that (answers.c).  0: the agent has not said so */
    uint64_t probe;
    epoch_t probe_epoch;

    /* The result.  Each of the three codes is TXC_PENDING until it is known, and then stays */
    bool rollback_only;
    uint64_t presumed_set; /* has the token_bit of each branch that its agent has not found */
    int decision;    /* TXC_OK or TXC_ROLLED_BACK: the leader's first decision, which the library obeys */
    int outcome;     /* the final answer of leader or agent; the library may still have to end branches */
    int code;        /* the answer to the application */
    errinfo_t error; /* why the transaction did not commit */
    bool is_reason_final; /* `error` forbids another try, so no other reason of a rollback replaces it */
    errinfo_t waits;      /* why the answer is delayed, as the leader or an agent has said */
} client_tx_t;

/* True if a branch of the transaction is in this state. */
bool client_tx_has_enlisted (const client_tx_t *tx, enlisted_state_t state);

/* Returns the branch that may commit, or has committed, in one phase; or NULL. */
client_branch_t *client_tx_writer (const client_tx_t *tx);

/* True if all branches except this one have voted read-only. */
bool client_tx_others_have_read (const client_tx_t *tx, const client_branch_t *writer);

bool client_tx_is_over (const client_tx_t *tx);

/* Changes the state.  Asserts that the table allows this, and that the new state's invariant holds. */
void client_tx_move (client_tx_t *tx, client_tx_state_t to);

/* Returns the branch that this process has begun at this resource manager, or NULL. */
client_branch_t *client_tx_branch (client_tx_t *tx, const char *rm);

/* Returns the branch with this token at this resource manager, also that of a callee; or NULL. */
client_branch_t *client_tx_branch_with_token (client_tx_t *tx, const char *rm, uint64_t token);

/* Checks that there is room for another branch.  Unless the calls are independent, it also checks that no
 * service has a branch of the transaction at rm, as far as this one knows. */
int client_tx_check_new_branch (client_tx_t *tx, const char *rm, errinfo_t *error);

/* Adds a branch, which moves all others in memory.  NULL: there is no memory. */
client_branch_t *client_tx_branch_add (client_tx_t *tx, const char *rm);

/* Removes the branches that the receipt of this call has added, which moves the others in memory. */
void client_tx_remove_call (client_tx_t *tx, uint64_t call);

/* Gives a branch its next statement, and takes the reference to the body. */
void client_tx_start (const client_tx_t *tx, client_branch_t *branch, client_statement_t statement);

/* Notes that the transaction has held a branch since since_ms.  The agents prefer the first statements of
 * such a transaction, because it keeps others waiting. */
void client_tx_hold (client_tx_t *tx, uint64_t since_ms, uint64_t now_ms);

/* Makes the transaction rollback-only.  Keeps the first reason: error, or else code and text. */
void client_tx_set_reason (client_tx_t *tx, int code, const errinfo_t *error, const char *text);

/* Makes this error, which forbids another try, the reason of the rollback.  An earlier reason stays only if
 * it is final, too, or explains a mixed outcome. */
void client_tx_set_final_reason (client_tx_t *tx, const errinfo_t *error);

/* Takes an agent's error as the final reason if it tells of a lasting write.  error can be NULL. */
void client_tx_note_lasting_write (client_tx_t *tx, const errinfo_t *error);

/* Corrects the code of an error of this transaction.  A refused write is retryable, as a sign of a failover.
 * But in a read-only transaction each try fails, so there it becomes TXC_EREFUSED. */
void client_tx_classify (const client_tx_t *tx, errinfo_t *error);

/* Notes the index of a statement that has failed, or -1.  The first failure counts, as for the reason. */
void client_tx_blame (client_tx_t *tx, int index);

/* Returns the error of the first statement that has failed after a savepoint and was not undone, or NULL. */
const errinfo_t *client_tx_failure (const client_tx_t *tx);

/* True if a call has neither brought a receipt nor been dropped. */
bool client_tx_lacks_receipt (const client_tx_t *tx);

/* Makes the first failure of a call the reason why the transaction does not commit. */
void client_tx_blame_failed_call (client_tx_t *tx);

/* Does the same for a call that has brought no receipt, if there is no other reason. */
void client_tx_blame_missing_receipt (client_tx_t *tx);

/* True if a statement is running, or an ENLIST waits. */
bool client_tx_is_busy (const client_tx_t *tx);

/* Returns the time until the transaction's time-out; at least 1. */
uint32_t client_tx_left_ms (const client_tx_t *tx, uint64_t now_ms);

/* See client_timings.  tx may be NULL. */
timings_t client_tx_timings (const client_tx_t *tx, uint64_t now_ms);

/* See client_report_t. */
rm_names_t client_tx_unapplied (const client_tx_t *tx);

#endif
