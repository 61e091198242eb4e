/*
 * private.h - internal interface of the application's side, shared by its
 * source files.
 *
 *   session.c      start, session, directory, dispatch of events
 *   transaction.c  transactions: table, states, statements
 *   commit.c       commit, rollback, outcomes
 *   join.c         one transaction in several processes
 *   owner.c        enlisted branches: the work on the application's connections
 *   registration.c registered connections, on which branches begin without a message
 *
 * names.c and cache.c have a header of their own.
 */
#ifndef CORE_CLIENT_PRIVATE_H
#define CORE_CLIENT_PRIVATE_H

#include "base/hash.h"
#include "base/heap.h"
#include "base/list.h"
#include "core/common/hlc.h"
#include "core/common/leader.h"
#include "core/client/names.h"
#include "core/client/session.h"
#include "core/common/transitions.h"

/* clang-format off */
#define CLIENT_TX_MAP(X)                                                                                     \
    X (NEW, "new")                                                                                           \
    X (ACTIVE, "active")              /* no commit was ever sent                                          */ \
    X (COMMITTING, "committing")      /* the leader was asked to commit                                   */ \
    X (ONE_PHASE, "one-phase commit") /* the only branch's agent was asked to commit                      */ \
    X (ROLLING_BACK, "rolling back")  /* no commit was sent, and none will be */                             \
    X (COMMITTED, "committed")                                                                               \
    X (ROLLED_BACK, "rolled back")                                                                           \
    X (HEURISTIC, "heuristic")                                                                               \
    X (LOST, "lost")                  /* the outcome can no longer be known */                               \
    X (DETACHED, "detached")          /* a joined transaction that was handed back */                        \
    X (GONE, "gone")
/* clang-format on */

#define CLIENT_TX_ENUM(name, text) CLIENT_TX_##name,
typedef enum client_tx_state { CLIENT_TX_MAP (CLIENT_TX_ENUM) CLIENT_TX_STATES } client_tx_state_t;
#undef CLIENT_TX_ENUM

typedef struct client_statement {
    list_t link;
    uint64_t operation;
    uint32_t seq, flags;
    uint8_t isolation;
    blob_t *body;
} client_statement_t;

typedef struct client_registration client_registration_t;

typedef struct client_tx_branch {
    branch_ref_t ref;
    uint64_t route, incarnation;
    uint32_t seq;     /* number of the last statement that this process has sent */
    uint32_t acked;   /* number of the last statement with a reply */
    bool last;        /* the last statement was marked as such, so the branch may be prepared */
    bool done;        /* has acknowledged its end */
    bool sent;        /* the first statement in the queue was sent at least once */
    bool not_ready;   /* the agent answers, but cannot begin a branch in its database yet */
    bool refused;     /* the agent does not serve the resource manager, so another one is looked for */
    bool commit_sent; /* its agent was asked to commit it in one phase */
    uint32_t tries;
    uint32_t stale; /* copies of its first statement that were sent to an earlier incarnation */
    uint64_t due_ms;
    list_t statements;  /* the first one is running, the others wait */
    bool enlisted;      /* it is on the application's own connection */
    uint64_t drawn;     /* the token that the library has given it */
    bool ended;         /* it was committed or rolled back there */
    bool lost;          /* this connection is lost, so the agent ends the branch */
    uint8_t want;       /* work_op_t: the next operation for the application */
    uint8_t next;       /* and the one after it */
    bool taken;         /* the application has got this operation, */
    uint64_t taken_ms;  /* at this time, and is working on it */
    uint8_t end_op;     /* the operation that ended the branch, */
    uint8_t end_status; /* and its result */
    uint8_t heur;       /* heur_t */
    bool by_hand;       /* an operator has committed it, which decides nothing */
    bool asked;         /* by its agent, to end it */
    bool prepare_told;
    uint8_t prepared;                /* work_status_t: the result of PREPARE, if prepare_told */
    errinfo_t *why;                  /* the reason why it could not be prepared */
    char identity[EVIDENCE_MAX + 1]; /* enlisted: of the copy of the data that its connection leads to */
    client_registration_t
        *registration; /* of this connection, until the agent knows the branch; NULL: none */
    /* It began without a message: */
    uint64_t began_ms;
    uint64_t announce_ms; /* when its ENLIST is due; 0: never */
    uint32_t announced;   /* how often that was sent */
} client_branch_t;

typedef struct client_tx {
    hash_node_t node; /* by handle */
    hash_node_t gtrid_node;
    list_t link; /* of the session, in the order of n */
    heap_node_t timer;
    uint64_t handle;
    gtrid_t gtrid;
    /* identifies the sender of its statements; random, because the session's number can change */
    uint64_t origin;
    uint8_t state, isolation;
    bool joined; /* another process began it */
    bool exported;
    bool rollback_only;
    bool forgotten;    /* the application has released its handle */
    bool by_leader;    /* the rollback must go through the log */
    int heuristic;     /* TXC_MIXED, TXC_HAZARD: how an enlisted branch ended, whatever the leader says */
    int decision;      /* the final decision, while branches are still being ended; TXC_PENDING: none yet */
    uint32_t attached; /* exported tickets that have not come back */
    bool decision_logged; /* the application waits for the decision only, not for the branches */
    bool postponed; /* commit was called, and an agent has not said yet that it knows an enlisted branch */
    char label[EVIDENCE_MAX + 1]; /* for logs and operators */
    uint64_t deadline_ms;
    uint64_t operation, wait_ms; /* the operation that waits for the end, and until when; 0: none */
    uint32_t tries;
    uint64_t due_ms; /* when the request to the leader is due */
    int code;        /* the outcome, after the end */
    int decided;     /* the outcome, while enlisted branches must still be ended; TXC_PENDING: none */
    errinfo_t error; /* the reason for the rollback */
    errinfo_t
        waits; /* what the transaction waits for, as the coordinator or an agent has said; code 0: nothing */
    buffer_t items; /* its guards and nodes */
    uint32_t n_branches;
    client_branch_t *branches;
} client_tx_t;

/* A caller waits for an outcome that this process does not know. */
typedef struct query {
    list_t link;
    gtrid_t gtrid;
    uint64_t operation, wait_ms, due_ms;
    uint64_t question; /* the number of the question */
    uint32_t tries;
    int code; /* the latest answer */
} query_t;

/* number of outcomes that are kept for txc_client_outcome after their handle was released */
enum { REMEMBERED = 1024 };

struct session {
    uint32_t magic;
    session_config_t config;
    uint64_t now_ms, random;
    uint64_t clock; /* hybrid clock; it passes on the timestamps of others */
    leader_t leader;
    uint64_t leader_heard_ms; /* when a leader was last heard */
    uint64_t doubted_ms;      /* when another replica was last tried */
    uint64_t redirected_ms;   /* when a replica last named another one as the leader */
    int refusal; /* why there is no session yet: TXC_OK: no answer; TXC_ENOTLEADER: no leader; ... */
    /* the session */
    uint64_t nonce, number, cluster;
    uint32_t lease_ms;
    bool open, closing, wanted;
    uint64_t next_n, mark; /* mark: the recorded low-water mark */
    uint64_t request_ms;   /* when SESSION_OPEN, KEEPALIVE or CLOSE is due */
    uint32_t tries;
    /* the directory */
    rm_entry_t *entries;
    uint32_t n_entries;
    bool directory_wanted, directory_known;
    uint64_t directory_ms, directory_heard_ms;
    uint64_t directory;
    char (*endpoints)[ENDPOINT_MAX + 1];
    uint32_t n_endpoints;
    /* operations that wait for the session */
    struct {
        uint64_t operation, wait_ms;
    } opening, closing_op;
    /* transactions */
    uint64_t handles;
    hash_t by_handle, by_gtrid;
    list_t transactions;
    heap_t timers;
    hash_t registrations_table;
    list_t registrations; /* those that have not expired */
    list_t queries;
    uint64_t asked; /* the latest query's stamp */
    struct {
        gtrid_t gtrid;
        int code;
    } remembered[REMEMBERED];
    uint32_t n_remembered;
    client_names_t names;
    update_t *update;
};

/* A request to the leader must be repeated, so the leader may be gone: tries another replica after some
 * time. */
void session_doubt (session_t *self);
/* Repeats all requests to the leader at the latest after this time. */
void client_tx_hurry (session_t *self, uint64_t after_ms);
void session_query_hurry (session_t *self, uint64_t after_ms);

/* Returns the time until the next repetition. */
uint64_t session_backoff (const session_t *self, uint32_t tries);
void session_complete (session_t *self, uint64_t operation, int code, const errinfo_t *error);
void session_want_directory (session_t *self);
const rm_entry_t *session_entry (const session_t *self, const char *rm);
uint64_t session_route (session_t *self, const char *endpoint);
/* Returns the lowest n of this session whose transaction has not ended. */
uint64_t session_low (const session_t *self);
/* Returns the mark for the agents.  They keep their answers for a branch until its transaction has ended. */
uint64_t session_over_low (const session_t *self);

/* --- transactions */
client_tx_t *client_tx_add (session_t *self, const gtrid_t *gtrid);
client_tx_t *client_tx_by_handle (const session_t *self, uint64_t handle);
client_tx_t *client_tx_by_gtrid (const session_t *self, const gtrid_t *gtrid);
void client_tx_move (client_tx_t *tx, client_tx_state_t to);
/* Ends a transaction with this outcome: completes the waiting operation, and lets the mark pass. */
void client_tx_end (session_t *self, client_tx_t *tx, int code, const errinfo_t *error);
bool client_tx_is_over (const client_tx_t *tx);
void client_tx_remove (session_t *self, client_tx_t *tx);
/* Frees an ended transaction if the application has released its handle. */
void client_tx_release (session_t *self, client_tx_t *tx);
client_branch_t *client_tx_branch (client_tx_t *tx, const char *rm);
client_branch_t *client_tx_branch_add (client_tx_t *tx, const char *rm);
void client_tx_blame (client_tx_t *tx, int code, const errinfo_t *error, const char *text);
/* True if a statement is running, or a connection is being enlisted. */
bool client_tx_is_busy (const client_tx_t *tx);
/* True if the caller waits for one of them. */
bool client_tx_is_waited_for (const client_tx_t *tx);
/* The token of the branch; an enlisted one has it before its agent knows it. */
uint64_t client_branch_token (const client_branch_t *branch);
uint64_t client_tx_begin (session_t *self, const session_event_t *event);
void client_tx_exec (session_t *self, const session_event_t *event);
void client_tx_add_item (session_t *self, const session_event_t *event);
/* An EXEC to the branch's agent, without its statement. */
msg_t *client_branch_exec (session_t *self, const client_tx_t *tx, const client_branch_t *branch,
                           uint32_t seq);
/* Makes it an ENLIST. */
void client_branch_name_session (const client_branch_t *branch, msg_t *exec);
void client_tx_exec_reply (session_t *self, const msg_t *message);
/* Sends the messages that are due, and sets the timer. */
void client_tx_pump (session_t *self, client_tx_t *tx);
void client_tx_timer (session_t *self, client_tx_t *tx);
/* A new directory has arrived: sends the statements that waited for it, or lets them fail. */
void client_tx_directory (session_t *self);
/* An agent does not answer and may be gone: asks for a new directory, but not too often. */
void session_doubt_agent (session_t *self);
void client_tx_statements_fail (session_t *self, client_tx_t *tx, int code, const errinfo_t *error);

/* the end of transactions */
void client_tx_commit (session_t *self, const session_event_t *event);
void client_tx_rollback (session_t *self, const session_event_t *event);
void client_tx_cancel (session_t *self, const session_event_t *event);
void client_tx_forget (session_t *self, const session_event_t *event);
void client_tx_begin_commit (session_t *self, client_tx_t *tx);
void client_tx_begin_rollback (session_t *self, client_tx_t *tx);
void client_tx_outcome (session_t *self, const msg_t *message);
void client_tx_decision (session_t *self, const msg_t *message);
void client_tx_branch_ended (session_t *self, const msg_t *message);
/* Answers a caller who has waited long enough.  True: this has ended tx, which may be freed. */
bool client_tx_end_expire (session_t *self, client_tx_t *tx);
/* Sends the requests to end branches that are due.  Returns the next due time. */
uint64_t client_tx_end_pump (session_t *self, client_tx_t *tx);
void session_ask (session_t *self, const session_event_t *event);
void session_query_tick (session_t *self);
uint64_t session_query_next (const session_t *self);
void session_remember (session_t *self, const client_tx_t *tx);

/* --- enlisted branches */
bool client_tx_has_enlisted (const client_tx_t *tx);
/* The application must do this with each of its branches that has not ended. */
void client_tx_owner_want (client_tx_t *tx, work_op_t op);
/* True if the request to commit waits until they are prepared, since it takes their votes along. */
bool client_tx_owner_votes (const client_tx_t *tx);
/* Its library still prepares it, or ends it. */
bool client_branch_is_owned (const client_branch_t *branch);
/* The leader has decided: they are committed without a word of their agents. */
void client_tx_owner_commit (session_t *self, client_tx_t *tx);
/* Completes the waiting operation if there is work for the application. */
void client_tx_owner_wake (session_t *self, client_tx_t *tx);
/* An outcome has arrived.  True: enlisted branches must still be ended. */
bool client_tx_owner_decide (session_t *self, client_tx_t *tx, int code, const errinfo_t *error);
/* Ends the transaction if nothing is left to wait for.  True: it has ended, and tx may be freed. */
bool client_tx_check_end (session_t *self, client_tx_t *tx);
/* The application gives up its connections.  True: this has ended tx, which may be freed. */
bool client_tx_owner_give_up (session_t *self, client_tx_t *tx);
/* Reports again that branches are prepared.  Returns the next due time. */
uint64_t client_tx_owner_pump (session_t *self, client_tx_t *tx);
void client_tx_owned (session_t *self, const session_event_t *event);
void client_tx_owner_work (session_t *self, const msg_t *message);

/* --- registered connections */
/* Gives the new branch its token.  True: its connection is registered, and it is enlisted now.  False: its
 * ENLIST is to register the connection. */
bool client_branch_try_registration (session_t *self, const client_tx_t *tx, client_branch_t *branch);
/* Makes the ENLIST that is being sent ask for the registration. */
void client_branch_ask_registration (client_branch_t *branch, msg_t *enlist);
/* The agent has accepted this ENLIST. */
void client_branch_accepted (session_t *self, client_branch_t *branch, const msg_t *reply);
/* Sends the ENLIST of branches that began without one, and are still open.  Returns the next due time. */
uint64_t client_tx_announce (session_t *self, client_tx_t *tx);
void client_branch_announced (session_t *self, client_tx_t *tx, client_branch_t *branch, const msg_t *reply);
/* The transaction has ended: its branches need their registrations no longer. */
void client_tx_release_registrations (session_t *self, client_tx_t *tx);
uint64_t client_registrations_next_ms (const session_t *self);
/* Expires the registrations that end at or before until_ms.  NEVER_MS expires all. */
void client_registrations_expire (session_t *self, uint64_t until_ms);

/* --- joining */
void client_tx_export (session_t *self, const session_event_t *event);
uint64_t client_tx_join (session_t *self, const session_event_t *event);
void client_tx_detach (session_t *self, const session_event_t *event);
void client_tx_reattach (session_t *self, const session_event_t *event);

#endif
