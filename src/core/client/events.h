/* SPDX-License-Identifier: Apache-2.0 */
/*
 * events.h - the settings of a client, the events that it takes, and the values that it returns.  See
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
    uint64_t principal;               /* the digest of this key's role and name; 0: not known */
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

    /* The bytes that may be sent to an agent before OP_LINK says that they have left.  0: the caller sends no
     * OP_LINK, and requests never wait for a link. */
    uint32_t link_window;
} client_config_t;

/* Routes of messages: 0 is the leader (client_leader).  A number from 1 is an agent (client_endpoint). */
enum { CLIENT_ROUTES_MAX = AGENTS_MAX * 4 }; /* An agent that moves gets another route. */

/* The window for the leader is link_window divided by this number, because keepalives share that link. */
enum { CLIENT_LEADER_SHARE = 8 };

/* What the client knows of the link to an agent, and what it waits to hear by OP_LINK. */
typedef struct client_link {
    uint64_t connection; /* the shell's number for it, which is new for each one; 0: there is none */
    uint64_t wanted_ms; /* requests wait for a connection until then; each of their tries extends this time */
    bool is_full;       /* requests wait until the shell's queue has drained */
} client_link_t;

/*
 * The operations of a client.  Each comment says what the operation does, which fields of client_event_t it
 * reads, and what its completion has.
 */
typedef enum op {
    OP_NONE,

    /* Opens the session.  Completes when the session is open and the directory is known. */
    OP_OPEN,

    /* Rolls the open transactions back, and closes the sessions. */
    OP_CLOSE,

    /* Begins a transaction that is nested in gtrid, if that is set, with timeout_ms, isolation, read_only,
     * has_independent_calls, mode, label and FLAG_DECISION_LOGGED. Sends no message, and completes at once.
     * The step returns the handle.  With FLAG_BATCH and grace_ms, the handle is a caller of batches.h. */
    OP_BEGIN,

    /* Follows a BEGIN that has failed with TXC_ENOTREADY or TXC_ESESSION.  Completes when BEGIN can succeed,
     * or with an error if waiting for timeout_ms does not help. */
    OP_AWAIT_WINDOW,

    /* Runs the statements of `set` in tx (protocols/lists.h), and leaves the results in it.  The core borrows
     * the set until the completion, or with FLAG_BATCH until the commit has completed.  A transaction runs
     * one set at a time. */
    OP_EXEC,

    /* Commits tx, with FLAG_SETTLES.  FLAG_DECISION_LOGGED can be set here if BEGIN has not set it.
     * Completes with TXC_OK, TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD or TXC_UNKNOWN; or with TXC_EPROTO if
     * nothing was done.  The completion's number is the client_stage_t, as it is for STOP_WAITING, ROLLBACK
     * and DETACH. */
    OP_COMMIT,

    /* Ends a COMMIT whose time is up while the caller runs a step on its connection to rm.  Takes the flags
     * of COMMIT, and completes at once as that does.  The next COMMIT returns the same steps. */
    OP_STOP_WAITING,

    /* Rolls tx back, with FLAG_LAST_WORD.  Completes with TXC_ROLLED_BACK, TXC_MIXED or TXC_HAZARD; with
     * TXC_UNKNOWN if the rollback is not confirmed; or with an error if a commit was sent. */
    OP_ROLLBACK,

    /* Cancels the statements of tx, and begins its rollback.  Completes at once, with an error if a commit
     * was sent. */
    OP_CANCEL,

    /* Makes a later commit of tx roll back, and report the first such `error`.  Its `statement` counts
     * from 1 in a list that the caller could not make.  Completes at once. */
    OP_SET_ROLLBACK_ONLY,

    /* Asks the leader for the outcome of gtrid; see FLAG_TWO_PHASE and FLAG_GIVES_UP.  Completes with an
     * outcome of COMMIT, or with TXC_FORGOTTEN or TXC_PENDING.  With a receipt in text instead of gtrid, it
     * asks for the outcome of that call's work, and completes with the first answer. */
    OP_OUTCOME,

    /* Has the leader told of the deciding branch of tx, and of an outcome that gets no record.  Completes at
     * once. */
    OP_SHARE_OUTCOME,

    /* Releases the handle tx.  Its pending operations complete at once. */
    OP_FORGET,

    /* Makes a ticket, with which a callee can join tx.  With `request`, it first drops a failed call which
       that request repeats.  Completes at once, with the text in its body. */
    OP_EXPORT,

    /* Joins the transaction of the ticket in `text`, with timeout_ms, isolation and read_only.  The step
     * returns the handle. Completes with the leader's answer, whose number is the time that the transaction
     * has left. */
    OP_JOIN,

    /* Is a callee's COMMIT of tx.  Completes with TXC_OK when the callee's branches are prepared, or with
     * TXC_ROLLED_BACK, TXC_MIXED or TXC_HAZARD. */
    OP_DETACH,

    /* Makes the receipt of tx, after its DETACH or ROLLBACK.  Completes at once, with the text in its
     * body. */
    OP_RECEIPT,

    /* Adds the callee's branches to tx, from the receipt in `text`.  Completes at once. */
    OP_REATTACH,

    /* Gives up the call with the ticket in `text`, so that tx can commit without it.  Completes at once. */
    OP_DROP,

    /* Ends the call with the ticket in `text` by its `response`.  Completes at once, as txc_tx_take_response.
     */
    OP_RESPONSE,

    /* Notes `savepoint` at rm, and fails if it is a rollback that would keep the work of a call.  Completes
       at once. */
    OP_SAVEPOINT,

    /* Makes the DETACH of tx fail with `error` if there is work to commit.  Completes at once. */
    OP_FORBID_WRITES,

    /* Begins a branch of tx on the caller's own connection in `enlist`, as soon as the directory says that
     * its resource manager is up.  Completes with TXC_OK when the branch is open. */
    OP_ENLIST,

    /* Continues the operation of tx that has completed with CLIENT_STEPS, after the caller has answered some
     * of the steps.  Reads timeout_ms, and completes as that operation does. */
    OP_REPLIES,

    /* Offers a branch on that connection (protocols/offers.h).  Completes at once.  With TXC_OK, the
     * script has the step that begins the branch, and its `next` is the first step of the prepare. */
    OP_OFFER,

    /* Reports the replies to the offered steps in `enlist`.  Completes at once, unless the beginning has
     * failed: then it completes as ENLIST does. */
    OP_OFFER_END,

    /* Completes at once, with the kind of that connection as its number. */
    OP_KIND,

    /* Puts or deletes the entry in `item`, and completes with the version as its number.  Or takes the lock
     * in `item`, waiting for timeout_ms (UINT32_MAX: for ever), and completes with the lock's handle. */
    OP_KV_CHANGE,

    /* These three read the key-value store.  The completion's body has the entries as items, and its number
     * is the position.  GET reads the entry that `item` names, from the cache with FLAG_CACHED.  LIST reads
     * all entries with the prefix in `item`.  WATCH waits for timeout_ms until one of these changes after the
     * item's position. */
    OP_ENTRY_GET,
    OP_ENTRY_LIST,
    OP_ENTRY_WATCH,

    /* Releases `lock`. */
    OP_LOCK_RELEASE,

    /* Waits until the state of `lock` differs from `seen`, or until timeout_ms has passed.  The completion's
     * number is the state. */
    OP_LOCK_AWAIT,

    /* Ends the read, the LOCK_AWAIT or the request for a lock of the thread `caller` with TXC_ECANCELED.
     * Completes at once. */
    OP_INTERRUPT,

    /* Adds `item`, a guard or an entry, to the commit of tx.  Completes at once. */
    OP_TX_ITEM,

    /* Takes a snapshot for tx of the databases in rm, which are names with commas, or NULL for all.  It also
     * reads timeout_ms, pause_ms, FLAG_DURING and FLAG_POSITIONS.  Completes with CLIENT_COMMITS_PAUSE, with
     * an error, or with TXC_OK: the transaction then reads the snapshot, and its COMMIT means ROLLBACK. */
    OP_SNAPSHOT,

    /* Lets the later branches of tx use reserved connections, as `flags` says (RESERVING_...).  Completes at
     * once. */
    OP_RESERVE,

    /* Ends the reservation at rm, or all of them for NULL.  Completes at once. */
    OP_UNRESERVE,

    /* Makes the agents hold large results back if `pauses` is set, or go on.  It has no completion. */
    OP_PAUSE_RESULTS,

    /* Reports that the agent at `route` refuses the client's key, so that its statements fail with `error`.
     * It has no completion.  The step returns TXC_ENOTA if there are no such statements. */
    OP_REFUSED,

    /* Reports the present `connection` to the agent at `route`, and with is_drained that the queue for this
     * agent has room again.  For the leader, only is_drained counts.  It has no completion. */
    OP_LINK,

    /* Delivers `message`.  The shell delivers an AGENT_KEYS only after it has put these keys in force. */
    OP_MESSAGE,

    /* Does what is due at now_ms. */
    OP_TICK
} op_t;

/* See txc_tx_reserve. */
enum { RESERVING_REUSES = 1, RESERVING_ADDS = 2, RESERVING_ASKS = 4 };

typedef enum lock_state { LOCK_HELD, LOCK_UNCERTAIN, LOCK_LOST } lock_state_t;

/* The request of a call over HTTP. */
typedef struct call_request {
    uint8_t identity[16]; /* is equal for requests that repeat each other; all 0: none repeats this one */
    bool is_named;        /* the program has chosen the identity */
    bool is_optional;
    bool is_lookup;
} call_request_t;

typedef struct call_response {
    int status;          /* or HTTP_NO_RESPONSE */
    const char *receipt; /* NULL: it has none */
} call_response_t;

typedef enum savepoint_verb { SAVEPOINT_SET, SAVEPOINT_RELEASE, SAVEPOINT_ROLL_BACK } savepoint_verb_t;

typedef struct savepoint_statement {
    savepoint_verb_t verb;
    uint64_t scope, name; /* digests of the resource manager, and of the savepoint's name */
} savepoint_statement_t;

/* The caller sets a connection's script up with script_init, and lends it to the core until FORGET.  The core
 * uses it only while one of these events, or a COMMIT, DETACH, ROLLBACK or REPLIES, has not completed. */
typedef struct enlist_event {
    struct script *script;
    struct script *foreseen; /* OFFER: room for the script of the prepare; NULL: no prepare is offered */
    const struct txc_sql_reply *begin, *prepare; /* OFFER_END; NULL: the step has not run, and never will */
} enlist_event_t;

typedef struct client_event {
    uint8_t op; /* op_t */
    uint8_t isolation;
    bool read_only;
    bool has_independent_calls;
    uint8_t mode; /* BEGIN: commit_mode_t; 0: 2pc */
    bool pauses;
    bool is_drained;
    uint32_t flags;
    /* BEGIN: the transaction's time-out; COMMIT, OUTCOME, ...: how long the caller waits, 0: default */
    uint32_t timeout_ms;
    uint32_t pause_ms; /* SNAPSHOT: the longest pause of commits; 0: the leader's setting */
    uint32_t grace_ms; /* BEGIN with FLAG_BATCH: how long the commit may wait beyond the time-out */
    uint64_t now_ms;
    uint64_t operation;
    uint64_t tx; /* the handle from BEGIN or JOIN, never 0 */
    uint64_t route, connection;
    uint64_t token; /* OUTCOME with FLAG_GIVES_UP: with rm, the deciding branch; 0: not known */
    const char *rm;
    struct statement_set *set;
    gtrid_t gtrid;
    const msg_t *message;
    const char *label; /* BEGIN: for logs and operators; NULL: none */
    const char *text;  /* JOIN, REATTACH; NULL: the other service has sent none */
    union {
        const call_request_t *request;          /* EXPORT; NULL: the program applies its own rules */
        const call_response_t *response;        /* RESPONSE */
        const savepoint_statement_t *savepoint; /* SAVEPOINT */
        const kv_item_t *item;                  /* the caller has checked its name and the size of its data */
        enlist_event_t enlist;                  /* ENLIST, OFFER, OFFER_END, KIND */
    };
    const errinfo_t *error; /* SET_ROLLBACK_ONLY, REFUSED: the reason */
    uint64_t lock;          /* the handle from KV_CHANGE */
    uint8_t seen;           /* lock_state_t */
    uint64_t caller;        /* identifies the thread, for INTERRUPT; 0: it cannot be interrupted */
} client_event_t;

/* ENLIST, COMMIT, DETACH and ROLLBACK complete with this code if scripts of the transaction are in
 * TURN_STEP.  The caller runs their steps, and goes on with REPLIES. */
constexpr int CLIENT_STEPS = 100;

/* The result of KIND for MariaDB and MySQL, whose steps are the same for all sessions. */
constexpr uint64_t KIND_OF_MARIADB = 1;

/* The flags of SNAPSHOT.  With FLAG_POSITIONS the agents also read the positions of their databases' logs. */
enum { FLAG_DURING = 64, FLAG_POSITIONS = 128 };

/* The flag of OUTCOME: the caller knows that no branch was committed in one phase. */
enum { FLAG_TWO_PHASE = 256 };

/* The other flag of OUTCOME: the leader rolls the transaction back unless it is decided. */
enum { FLAG_GIVES_UP = 4096 };

enum {
    FLAG_BATCH = 512,    /* BEGIN: the transaction may share its commit with others */
    FLAG_SETTLES = 1024, /* COMMIT: if the wait ends before all branches have, a known decision is enough */
    FLAG_LAST_WORD =
        2048 /* ROLLBACK: the caller will not ask again, and takes "never committed" as the end */
};

/* What the caller may still do after an answer to a commit or a rollback. */
typedef enum client_stage {
    STAGE_OPEN,      /* The answer has ended nothing. */
    STAGE_SUSPENDED, /* The commit has stopped waiting.  Only another commit can follow. */
    STAGE_ENDED      /* The answer is final. */
} client_stage_t;

/* The facts about a transaction that no completion carries. */
typedef struct client_report {
    gtrid_t gtrid; /* not valid until the batch of a caller with FLAG_BATCH has begun */
    bool is_rollback_only;
    bool has_refused_work; /* a caller with FLAG_BATCH was given work that only a transaction can take */
    int failed_statement;  /* the index in its list of the statement that has failed, or -1 */
    errinfo_t failure;     /* of a statement that a rollback to a savepoint can undo; the code TXC_OK: none */
    errinfo_t reason;      /* why the transaction can only be rolled back */

    /* The resource managers whose branches may not have ended yet, although the decision to commit is known.
     * There are none while that decision is not known, or a branch may have been rolled back by hand. */
    rm_names_t unapplied;
} client_report_t;

/* SNAPSHOT with FLAG_DURING completes with this code in each attempt, while commits pause.  The caller takes
 * its own snapshots, and then repeats SNAPSHOT, whose arguments are ignored this time. */
enum { CLIENT_COMMITS_PAUSE = 101 };

#endif
