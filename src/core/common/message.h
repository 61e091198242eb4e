/*
 * message.h - the messages of the protocols, as values.
 *
 * A message is a common head and one struct of its own, named like its type.
 * Every request is idempotent: it may be lost, repeated and overtaken.  The
 * encoding is src/wire/txcoord.proto.
 *
 * C client (the library), L leader (txcoord), A agent (txagent), R any replica
 * of the coordinator.
 */
#ifndef CORE_COMMON_MESSAGE_H
#define CORE_COMMON_MESSAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/blob.h"
#include "base/txc_codes.h"
#include "base/id.h"
#include "base/bounds.h"

/* clang-format off */
#define MESSAGE_MAP(X)                                                                                       \
    X (SESSION_OPEN, 1) X (SESSION_OPENED, 2) X (SESSION_KEEPALIVE, 3) X (SESSION_ALIVE, 4)                  \
    X (SESSION_CLOSE, 5) X (DIRECTORY, 6) X (DIRECTORY_REPLY, 7) X (COMMIT, 8) X (ROLLBACK, 9)               \
    X (OUTCOME_QUERY, 10) X (OUTCOME, 11) X (EXEC, 12) X (EXEC_REPLY, 13) X (BRANCH_ROLLBACK, 14)            \
    X (BRANCH_COMMIT, 15) X (BRANCH_ENDED, 16) X (AGENT_HELLO, 17) X (AGENT_WELCOME, 18) X (PREPARE, 19)     \
    X (VOTE, 20) X (PHASE2_COMMIT, 21) X (PHASE2_ROLLBACK, 22) X (PHASE2_DONE, 23) X (INQUIRY, 24)           \
    X (INQUIRY_PENDING, 25) X (ENDED, 26) X (ADMIN, 27) X (ADMIN_REPLY, 28) X (NOT_LEADER, 29)               \
    X (PAXOS_PREVOTE, 30) X (PAXOS_PREVOTED, 31) X (PAXOS_PREPARE, 32) X (PAXOS_PROMISE, 33)                 \
    X (PAXOS_ACCEPT, 34) X (PAXOS_ACCEPTED, 35) X (PAXOS_REJECT, 36) X (PAXOS_HEARTBEAT, 37)                 \
    X (PAXOS_GRANT, 38) X (PAXOS_FETCH, 39) X (PAXOS_CHOSEN, 40) X (PAXOS_SNAPSHOT_FETCH, 41)                \
    X (PAXOS_SNAPSHOT, 42) X (PAXOS_TRANSFER, 43) X (PAXOS_JOIN, 44)                                         \
    X (OWNER_DONE, 46) X (SWEEP_REQUEST, 47) X (TERMINATE, 48) X (MEMBER_STATE, 49) X (PRE_DECIDE, 50)       \
    X (PRE_DECIDED, 51) X (DECIDED, 52) X (LOCK_WAITS, 53) X (DEADLOCK, 54) X (DECISION, 55)      \
    X (NAMES_CHANGE, 56) X (NAMES_READ, 57) X (NAMES_REPLY, 58) X (NAMES_RENEW, 59) X (NAMES_RENEWED, 60) \
    X (SWEEP, 61) X (ROLLBACK_NOTICE, 62) X (CUT_OPEN, 63) X (CUT_READY, 64) X (CUT_CLOSE, 65)               \
    X (CUT_CLOSED, 66)
/* clang-format on */

#define MESSAGE_ENUM(name, value) MSG_##name = (value),
typedef enum msg_type { MSG_NONE, MESSAGE_MAP (MESSAGE_ENUM) MSG_TYPES } msg_type_t;
#undef MESSAGE_ENUM

const char *msg_name (msg_type_t type);

/* A branch's vote.  NO is final: the branch can never be prepared.  NO_NOT_FINAL says only "absent here,
 * now": the leader chooses an Abort record before it tells anybody. */
typedef enum vote { VOTE_NONE, VOTE_YES, VOTE_READ_ONLY, VOTE_NO, VOTE_NO_NOT_FINAL } vote_t;

/* X/Open's heuristic kinds, at a branch. */
typedef enum heur {
    HEUR_NONE,
    HEUR_COMMITTED,   /* XA_HEURCOM */
    HEUR_ROLLED_BACK, /* XA_HEURRB */
    HEUR_MIXED,       /* XA_HEURMIX */
    HEUR_HAZARD       /* XA_HEURHAZ */
} heur_t;

const char *vote_name (vote_t vote);
const char *heur_name (heur_t heur);

/* Options of the library's operations (client/session.h), of statements and of work items.  A message has a
 * bool for each option instead. */
enum {
    FLAG_DECISION_LOGGED = 1, /* a commit returns when the decision is durable */
    FLAG_LAST = 2,            /* the branch's last statement; prepare travels with it */
    FLAG_RECORDED = 8,        /* the outcome is recorded, however many branches the transaction has */
    FLAG_CACHED = 32          /* a node may be read from the cache, and kept there */
};

/* How far the markers of a database have been swept.  The cursor is stored in this database, so it goes back
 * when the database is restored. */
typedef struct cursor {
    epoch_t epoch; /* of the leader that ordered the last sweep; round 0: there was no sweep yet */
    uint64_t slot; /* the commits that ended up to this slot of the log have been checked */
    bool gap;      /* some commits were forgotten by the log before they were checked in this database */
} cursor_t;

/* The status that the leader gives to one agent at one database. */
typedef enum standing {
    STANDING_STANDBY,  /* the leader has not chosen this agent, or not with this lock */
    STANDING_CHECKING, /* the agent serves the database, whose markers are not compared with the log yet */
    STANDING_ACCEPTED, /* the agent serves the database, and the log has every commit that it shows */
    STANDING_REJECTED  /* the database shows commits that the log lacks; an operator must accept the log */
} standing_t;

/* The kinds of NAMES_READ requests. */
typedef enum names_read {
    READ_NODE = 1,
    READ_LIST,
    READ_WATCH,
    READ_LOCK /* whether the request with this number has got its lock */
} names_read_t;

/* The steps by which a branch gets its snapshot for a cut (coordinator/cut.h).  Each step is a statement. */
typedef enum snapshot_step {
    SNAPSHOT_NONE,
    SNAPSHOT_RESERVE,      /* takes a connection and checks it, but fixes no snapshot */
    SNAPSHOT_TAKE,         /* fixes the snapshot */
    SNAPSHOT_TAKE_POSITION /* fixes the snapshot, and returns the position of the database's log */
} snapshot_step_t;

/* An error of a resource manager or a daemon, which is passed on to the application. */
typedef struct error {
    int code;           /* txc_code_t */
    int native;         /* the RM's own error number, 0 if it has none */
    uint32_t statement; /* the failed statement in the list of an EXEC, from 1; 0: none */
    char sqlstate[SQLSTATE_MAX + 1];
    char rm[RM_NAME_MAX + 1];
    char text[TEXT_MAX + 1];
} errinfo_t;

/* Sets code and text (printf's format); the other fields become empty.  self may be NULL.  Returns code. */
int error_set (errinfo_t *self, int code, const char *format, ...) __attribute__ ((format (printf, 3, 4)));

/* A branch as the commit request lists it. */
typedef struct branch_ref {
    char rm[RM_NAME_MAX + 1];
    uint64_t token;
    uint32_t count;     /* statements whose replies the application has */
    uint8_t vote;       /* vote_t: from the reply to the last statement, or from the owner; or NONE */
    epoch_t vote_epoch; /* a yes counts only for the leader of this epoch, */
    uint64_t lock;      /* and only while this lock is the one in the directory (rm_entry_t) */
    bool marked;        /* the branch has voted yes, and has a marker */
    /* 3pc: the member is known to have written nothing.  A standby agent lacks the member's journal, and
     * would otherwise report the missing marker as a hazard */
    bool read_only;
    /* COMMIT, ROLLBACK: the branch is still on a connection of the application, whose library prepares and
     * ends it.  The leader asks the agent only if the library takes long */
    bool owned;
    char endpoint[ENDPOINT_MAX + 1]; /* of its agent, where members of a transaction talk; "": not known */
} branch_ref_t;

/* A line of the directory, and of an agent's registration. */
typedef struct rm_entry {
    char rm[RM_NAME_MAX + 1];
    char agent[AGENT_NAME_MAX + 1];
    char endpoint[ENDPOINT_MAX + 1];
    uint64_t incarnation;
    bool up;            /* the agent holds its lock there; in the directory: branches can begin */
    bool last_resource; /* the database cannot prepare, so it is asked last and commits at once */
    bool markers;       /* its branches insert markers */
    bool ends_sessions; /* the agent's account may end the sessions of applications, or need not do so */
    bool no_snapshots;  /* the resource manager cannot take part in a cut; false while that is not known */
    /* A random number that the agent holds as a lock in the database, drawn anew for each connection that
     * takes it.  A branch can insert its marker only on the server where this lock is held.  0: none yet */
    uint64_t lock;
    uint64_t database; /* identifies the database, and is the same for all its copies; 0: not known yet */
    uint32_t foreign;  /* how many branches of other clusters are prepared there */
    /* Directory: why the resource manager is not up.  TXC_ENOTREADY passes by itself; TXC_ELOGLOSS and
     * TXC_ECONFIG need an operator.  An agent's registration has TXC_OK or TXC_ECONFIG */
    int32_t code;
    /* Registration: the error that keeps branches from beginning or ending ("": none), and how long it has
     * lasted. */
    char trouble[TEXT_MAX + 1];
    uint64_t trouble_ms;
    uint64_t silent_ms; /* how long the agent has been unreachable, or 0; only for operators, never sent */
} rm_entry_t;

/* A branch that waits for a lock, or that blocks another branch. */
typedef struct lock_party {
    gtrid_t gtrid;
    uint64_t token;
    uint32_t statement; /* how many of its statements have ended; 0 for an enlisted branch */
} lock_party_t;

/* A branch waits for a lock of another one in the same resource manager. */
typedef struct lock_wait {
    lock_party_t waiter, blocker;
} lock_wait_t;

/* A replica of the coordinator's group. */
typedef struct member {
    uint32_t id;   /* from 1; never used again once it was removed */
    uint64_t disk; /* drawn with its log: a member that lost its disk is no longer this one; 0: of the first
                      members */
    char endpoint[ENDPOINT_MAX + 1];
} member_t;

/* Routes that mean something to every shell; all others are numbers that the shell gave. */
#define ROUTE_LEADER      UINT64_C (0) /* clients and agents: the replica believed to lead */
#define ROUTE_ALL         UINT64_MAX   /* clients and agents: every replica that is known */
#define ROUTE_PEER(i)     (UINT64_C (1) << 62 | (uint64_t) (i))  /* an agent: agent_peer (i) */
#define ROUTE_REPLICA(id) (UINT64_C (1) << 63 | (uint64_t) (id)) /* replicas among themselves */

/* The limits that the keyring sets for the key of a message's sender.  All 0: the sender needed no key. */
typedef struct key_grant {
    uint64_t key;        /* digest of the key itself; msg_t.sender is the same for all keys of one owner */
    uint32_t quota;      /* of nodes and locks */
    uint32_t branches;   /* at one resource manager; 0: three quarters of its max_branches */
    uint32_t timeout_ms; /* after this time, an agent rolls back a branch that has not voted */
    bool is_operator;    /* the key may ask for a longer pause than cut/pause */
} key_grant_t;

typedef struct msg {
    uint8_t type;   /* msg_type_t */
    uint64_t route; /* where it came from or goes to, given by the shell; 0: the leader (for C and A) */
    uint64_t peer;  /* names the process or the address that it came from, given by the shell; 0: not known */
    uint64_t sender;   /* digest of the owner of the sender's key, given by the shell; 0: no key was needed */
    uint64_t clock;    /* the sender's hybrid clock at the time of sending (common/hlc.h) */
    bool denied;       /* this key may not use one of the message's names, given by the shell */
    key_grant_t grant; /* of this key, given by the shell */
    bool may_wait;     /* in an update: it may wait up to 20 ms for other messages to the same peer */
    epoch_t epoch;     /* the ballot that its sender leads, stands or follows under */
    gtrid_t gtrid;     /* with rm and token: the branch that it is about */
    char rm[RM_NAME_MAX + 1];
    uint64_t token;
    const errinfo_t *error; /* borrowed; NULL: none */
    blob_t *body; /* incoming: borrowed, so take a reference to keep it; in an update: one reference */

    union {
        /* --- sessions --- */

        /* SESSION_OPEN (C -> L): open a session; the same nonce gives the same session. */
        struct {
            uint64_t nonce;
        } session_open;

        /* SESSION_OPENED (L -> C): answers it. */
        struct {
            uint64_t nonce, session, cluster;
            uint32_t lease_ms;
            int32_t code;
            uint32_t n_members;
            const member_t *members;
        } session_opened;

        /* SESSION_KEEPALIVE (C -> L): renew the lease. */
        struct {
            uint64_t session, cluster;
            uint64_t low;   /* mark: every n of the session below it is over, and the application knows how */
            uint64_t probe; /* a number that the answer repeats, which proves that the answer is newer */
            char client[CLIENT_NAME_MAX + 1]; /* the process, for operators */
        } session_keepalive;

        /* SESSION_ALIVE (L -> C): answers SESSION_KEEPALIVE and SESSION_CLOSE. */
        struct {
            uint64_t session, cluster;
            uint64_t low;       /* the mark on record */
            uint64_t directory; /* the version of the directory */
            uint64_t probe;     /* of the SESSION_KEEPALIVE that it answers; 0: of none */
            uint32_t lease_ms;
            int32_t code; /* TXC_ESESSION: the session is closed */
            uint32_t n_members;
            const member_t *members;
        } session_alive;

        /* SESSION_CLOSE (C -> L): close the session. */
        struct {
            uint64_t session, cluster;
        } session_close;

        /* DIRECTORY (C -> L): asks for the list of resource managers and their agents. */

        /* DIRECTORY_REPLY (L -> C): the answer, with the leader's epoch.  The leader also sends it unasked
         * when the directory changes. */
        struct {
            uint64_t version;
            uint32_t n_entries;
            const rm_entry_t *entries;
        } directory_reply;

        /* --- the end of a transaction --- */

        /* COMMIT (C -> L): commit a transaction, unless BRANCH_COMMIT does it.  body: its guards and nodes
         * (common/name_items.h). */
        struct {
            uint64_t low;
            uint32_t timeout_ms;
            bool decision_logged; /* answer when the decision is durable, not when every branch has ended */
            bool tell_client;     /* the agents tell the client that their branches are committed */
            uint32_t n_branches;
            const branch_ref_t *branches;
            char label[LABEL_MAX + 1]; /* the application's name for the transaction, or "" */
        } commit;

        /* ROLLBACK (C -> L): roll back through the log. */
        struct {
            uint32_t n_branches;
            const branch_ref_t *branches;
        } rollback;

        /* ROLLBACK_NOTICE (C -> L): a transaction with enlisted branches has been rolled back; error: why.
         * The notice is only for the console.  It is sent once, has no answer, and reaches no state machine.
         */
        struct {
            char label[LABEL_MAX + 1]; /* as in commit */
        } rollback_notice;

        /* OUTCOME_QUERY (C -> L): asks for the outcome of the transaction. */
        struct {
            uint64_t question; /* its number, counted by the session */
            bool several;      /* the client knows that the transaction has more than one branch */
        } outcome_query;

        /* OUTCOME (L -> C): answers COMMIT, ROLLBACK and OUTCOME_QUERY.
         * DECISION (L -> C): the transaction is decided for good; its branches are still being ended, OUTCOME
         * follows. */
        struct {
            uint64_t low;      /* the mark on record */
            uint64_t question; /* the OUTCOME_QUERY that it answers at once; else 0 */
            int32_t code;
            bool hurry; /* readers wait for commits to end, so OWNER_DONE must be sent at once */
        } outcome;

        /* --- branches --- */

        /* EXEC (C -> A): run the statement in body; the first one begins the branch. */
        struct {
            uint64_t origin; /* drawn by each process for each transaction that it takes part in */
            uint32_t seq;    /* of the statement: counted by its origin in this branch from 1 */
            uint32_t acked;  /* replies up to this seq of this origin may be dropped */
            uint32_t timeout_ms;
            uint8_t isolation; /* txc_isolation_t of txcoord.h; 0: the RM's default */
            bool last;         /* the branch's last statement; prepare travels with it */
            uint8_t snapshot;  /* snapshot_step_t; a step has no body, and is not last */
            uint64_t incarnation, low;
            char label[LABEL_MAX + 1]; /* with the first statement, as in commit */
        } exec;

        /* EXEC_REPLY (A -> C): the answer.  The answer to SNAPSHOT_RESERVE has the epoch, the era and the
         * lock under which the agent found no leftover branch. */
        struct {
            uint64_t origin;
            uint32_t seq;
            int32_t code;
            uint8_t vote;    /* vote_t, answers last: cast in the message's epoch */
            bool marked;     /* with the vote, as in branch_ref_t */
            uint64_t lock;   /* with the vote, as in branch_ref_t; also answers SNAPSHOT_RESERVE */
            uint64_t era;    /* answers SNAPSHOT_RESERVE, as in SWEEP */
            bool has_result; /* in body */
            uint64_t incarnation;
        } exec_reply;

        /* BRANCH_ROLLBACK (C -> A): the application's own rollback; no commit was ever sent.  Token 0 stands
         * for the branch whose first statement is not answered yet. */

        /* BRANCH_COMMIT (C -> A): one-phase commit of the only branch, if it has not voted, no other
         * process has joined, and the gtrid is not recorded.  The owner of an enlisted branch sends it when
         * it has lost the answer of its own commit. */
        struct {
            uint32_t count; /* statements whose replies the application has */
            /* This is the first attempt to commit the branch, so a missing branch has not committed. */
            bool first;
        } branch_commit;

        /* BRANCH_ENDED (A -> C): answers BRANCH_ROLLBACK and BRANCH_COMMIT.  Also sent after PHASE2_COMMIT
         * with tell_client.  (L -> C): a branch is committed, and the commit waits for others. */
        struct {
            /* TXC_PENDING answers BRANCH_ROLLBACK: the branch may be prepared, so the leader must end it. The
             * answer then has the branch's token */
            int32_t code;
            /* TXC_ROLLED_BACK rests on a missing marker.  The sweep deletes the markers of closed sessions,
             * so the library believes it only if the leader confirms afterwards that the session is open */
            bool unmarked;
        } branch_ended;

        /* --- agents --- */

        /* AGENT_HELLO (A -> L): the agent registers; repeated as heartbeat.  body: the sessions of its open
         * branches (common/numbers.h). */
        struct {
            char agent[AGENT_NAME_MAX + 1];
            uint64_t incarnation, cluster;
            uint64_t journal; /* how much was ever said by its members of three-phase commits */
            uint32_t n_entries;
            const rm_entry_t *entries;
        } agent_hello;

        /* AGENT_WELCOME (L -> A): the answer; body: those of the sessions that are closed. */
        struct {
            /* The agent's name is not sent.  Only the leader's own log message uses it. */
            char agent[AGENT_NAME_MAX + 1];
            uint64_t incarnation, cluster;
            uint64_t journal; /* the highest counter of the agent's journal that the replica has received */
            int32_t code;     /* not TXC_OK: refused */
            uint32_t n_members;
            const member_t *members;
        } agent_welcome;

        /* SWEEP_REQUEST (A -> L): asks for the markers of the database rm that are due for a sweep.  With
         * has_markers, body has the markers that were read after the cursor (common/markers.h). */
        struct {
            uint64_t lock; /* see rm_entry_t */
            cursor_t cursor;
            bool has_markers; /* body has all markers of the kinds COMMITTED, MEMBER and ONE_PHASE */
        } sweep_request;

        /* SWEEP (L -> A): the answer.  body: the markers that are due (common/markers.h).  error: why the log
         * is rejected. */
        struct {
            uint64_t lock;     /* of the request */
            uint8_t standing;  /* standing_t; only CHECKING and ACCEPTED order a sweep */
            cursor_t from, to; /* the cursor of the request, and the cursor after this sweep */
            bool more;         /* further markers are due after this sweep */
            bool has_markers;  /* of the request: body has all markers of the kind UNLOGGED */
            uint64_t era;      /* grows within an epoch when the leader loses track of a commit (cut.h) */
        } sweep;

        /* NOT_LEADER (R -> C, A): the receiver asked a replica that does not lead. */
        struct {
            uint32_t replica; /* the leader's number; 0: not known */
            uint64_t journal; /* to an agent: as in AGENT_WELCOME */
            uint32_t n_members;
            const member_t *members;
        } not_leader;

        /* --- two-phase commit --- */

        /* PREPARE (L -> A): prepare the branch and vote. */
        struct {
            uint32_t count;     /* statements whose replies the application has */
            bool last_resource; /* all others voted yes: commit, or never */
            uint32_t n_branches;
            const branch_ref_t *branches; /* 3pc: all participants */
        } prepare;

        /* VOTE (A -> L): the branch's vote; answers PREPARE. */
        struct {
            uint8_t vote;     /* vote_t */
            epoch_t cast;     /* 3pc: the epoch of the first PREPARE that this vote answered */
            uint64_t journal; /* as in AGENT_HELLO */
            bool marked;      /* as in branch_ref_t */
            bool read_only;   /* as in branch_ref_t */
            uint64_t lock;    /* as in branch_ref_t */
        } vote;

        /* PHASE2_COMMIT, PHASE2_ROLLBACK (L -> A): end the branch; also answers to INQUIRY. */
        struct {
            bool read_only;      /* the branch has voted read-only */
            bool marked;         /* the branch is known to have a marker */
            bool tell_client;    /* as COMMIT had it */
            bool session_closed; /* the application is considered dead, so the agent need not wait for it */
            bool hurry;          /* readers wait for commits to end, so PHASE2_DONE must be sent at once */
        } phase2;

        /* PHASE2_DONE (A -> L): the branch has ended.
         * OWNER_DONE (C -> L): the library has ended its enlisted branch; outcome VOTE_NONE: it could not,
         * and the agent must do it.  lock and marked are not used. */
        struct {
            uint8_t outcome;  /* the outcome that it acknowledges.  VOTE_YES: commit, VOTE_NO: rollback */
            uint8_t heur;     /* heur_t: the branch ended so instead */
            bool client_told; /* the client knows that the branch is committed */
            bool marked;      /* the branch has a marker, or should have one */
            uint64_t lock;    /* the lock under which the database was asked (rm_entry_t) */
        } phase2_done;

        /* INQUIRY (A -> L): asks for the outcome of a transaction whose branch is in doubt. */
        struct {
            uint64_t age_ms; /* how long the branch has been in doubt */
            uint32_t timeout_ms;
            /* The slot of the database's cursor, read before the branch was seen.  0: the database has a gap,
             * or can have gone back unnoticed.  The leader presumes no rollback if it may have forgotten a
             * commit after this slot */
            uint64_t swept_slot;
            bool read_only; /* the branch has voted read-only */
            bool finished;  /* the branch has ended here; may the agent forget that? */
            bool only;      /* 3pc: the transaction has no other branch, or this one is still open */
            bool unvoted;   /* 3pc: the branch is prepared, and the journal proves that it has no vote */
            bool young;     /* the branch began under the leadership of the message's epoch */
            uint8_t heur;   /* heur_t: how it ended, of which the leader may not have heard */
        } inquiry;

        /* INQUIRY_PENDING (L -> A): no outcome can be told. */
        struct {
            int32_t
                code; /* TXC_PENDING; TXC_EFOREIGN (no such session), TXC_FORGOTTEN: an operator decides */
        } inquiry_pending;

        /* ENDED (L -> A): the end is on record, so the agent may forget a member of a three-phase commit, or
         * a heuristic end. */
        struct {
            int32_t code; /* TXC_FORGOTTEN, 3pc: nobody here knows any more */
            uint8_t heur; /* heur_t: on record */
        } ended;

        /* --- locks --- */

        /* LOCK_WAITS (A -> L): all waits in the resource manager rm, now. */
        struct {
            uint32_t n_waits;
            const lock_wait_t *waits;
        } lock_waits;

        /* DEADLOCK (L -> A): roll the branch back, if no more statements of it have ended: its transaction
         * and other wait for each other. */
        struct {
            uint32_t statement; /* as in lock_party_t */
            bool waits;         /* true: the branch waits for a lock; false: the branch blocks another one */
            gtrid_t other;
        } deadlock;

        /* --- cuts (coordinator/cut.h); gtrid: the reader's transaction --- */

        /* CUT_OPEN (C -> L): asks for a moment at which no commit runs in these resource managers.  epoch: of
         * the reservations.
         * CUT_CLOSE (C -> L): the snapshots are taken, or the reader gives up.  epoch: of CUT_READY. */
        struct {
            uint32_t attempt;  /* counted by the reader from 1 */
            uint32_t pause_ms; /* OPEN: the longest pause of commits; 0: cut/pause */
            uint64_t era;      /* OPEN: of the reservations */
            uint64_t number;   /* CLOSE: of CUT_READY; 0: the reader gives up */
            uint32_t n_branches;
            const branch_ref_t *branches; /* at least one; only rm and lock are used */
        } cut;

        /* CUT_READY (L -> C): answers CUT_OPEN.  TXC_OK: take the snapshots now.  TXC_PENDING answers a
         * repeated request, and error says for what the reader waits.  TXC_ESTALE: the epoch, the era or a
         * lock is not current.  TXC_EOVERLOAD: too many readers wait.  Other errors are final.
         * CUT_CLOSED (L -> C): answers CUT_CLOSE.  TXC_OK: the cut is whole.  TXC_ESTALE: the cut is void,
         * and error says why. */
        struct {
            uint32_t attempt;
            int32_t code;
            uint64_t number; /* READY with TXC_OK: of the last commit that has passed; at least 1 */
        } cut_reply;

        /* --- names; bodies are lists of items (common/name_items.h) --- */

        /* NAMES_CHANGE (C -> L): apply the item in body, once. */
        struct {
            uint64_t session, cluster;
            uint64_t number;
            uint64_t low;     /* no answer is needed below this number */
            uint64_t sent_ms; /* by the library's clock */
        } names_change;

        /* NAMES_READ (C -> L): a question. */
        struct {
            uint64_t session, cluster;
            uint64_t number, sent_ms;
            uint64_t after; /* READ_WATCH: the position */
            uint8_t what;   /* names_read_t */
            bool keep;      /* READ_NODE: the library wants to keep the answer */
            bool again;     /* READ_WATCH: answer TXC_PENDING if nothing has changed */
            char name[NODE_NAME_MAX + 1];
        } names_read;

        /* NAMES_REPLY (L -> C): answers both; body: nodes. */
        struct {
            uint64_t session, number;
            int32_t code;
            uint64_t position; /* of a read; the version of a change; the sequencer of a lock */
            uint64_t
                sent_ms; /* of the request: locks are held for lease_ms from then; 0: no lease is given */
            uint32_t lease_ms;
            bool keep;            /* the answer may be kept, */
            uint64_t invalidated; /* unless an invalidation after this one has come */
        } names_reply;

        /* NAMES_RENEW (C -> L): renew the lease of locks and cache; epoch: of the cache. */
        struct {
            uint64_t session, cluster, sent_ms;
            uint64_t invalidated; /* the cache has carried out all invalidations up to this one */
        } names_renew;

        /* NAMES_RENEWED (L -> C): answers it, or comes unasked.  body: the nodes of all invalidations that
         * were not acknowledged. */
        struct {
            uint64_t session;
            int32_t code;     /* TXC_ESESSION: the session's lease is over */
            uint64_t sent_ms; /* as in NAMES_REPLY, and for the cache, too */
            uint32_t lease_ms;
            uint64_t invalidated; /* the number of the last one */
            bool drop_all;        /* they are too many to be listed */
        } names_renewed;

        /* --- operators --- */

        /* ADMIN (tools -> L, A): a command of txctl, in body. */

        /* ADMIN_REPLY (L, A -> tools): the answer, JSON in body. */

        /* --- members of a three-phase commit: agents for their branches, L for the group (rm is empty) ---
         */

        /* TERMINATE: elect me as the terminator.
         * MEMBER_STATE: answers it; vote: of the last attempt, or the final state.
         * PRE_DECIDE: take PreCommit (VOTE_YES) or PreAbort (VOTE_NO).
         * PRE_DECIDED: answers it: the attempt is durable, or refused.
         * DECIDED: vote is the final state. */
        struct {
            uint64_t number;  /* the terminator's (common/quorum.h) */
            uint64_t elected; /* last_elected of the member that answers; not number: refused */
            uint64_t attempt; /* its last_attempt */
            uint64_t journal; /* as in AGENT_HELLO */
            uint8_t vote;     /* VOTE_YES: towards commit, VOTE_NO: towards abort */
            bool final;       /* vote is the final state */
            uint32_t n_branches;
            const branch_ref_t *branches; /* all members but the group, and who of them has only read */
        } member;

        /* --- replicas among themselves --- */

        struct {
            uint32_t replica;     /* the sender */
            uint64_t disk;        /* its own */
            uint64_t your_disk;   /* of the shell: of the receiver, as the sender's group knows it */
            uint64_t cluster;     /* of the shell: another group's messages are not taken in */
            uint64_t settings;    /* digest of the configuration that all replicas must have alike */
            uint64_t chosen_slot; /* every slot up to it is known to be chosen */

            union {
                /* PAXOS_PREVOTE: would you promise this ballot? */
                struct {
                    uint64_t from; /* the first slot that the candidate does not know to be chosen */
                } prevote;

                /* PAXOS_PREVOTED: the answer. */
                struct {
                    int32_t code; /* TXC_OK: yes */
                    epoch_t promised;
                } prevoted;

                /* PAXOS_PREPARE: phase 1a: promise, and say what you accepted. */
                struct {
                    uint64_t from; /* the first slot whose value is wanted */
                    epoch_t prior; /* whose leader handed over to this one; round 0: none did */
                } prepare;

                /* PAXOS_PROMISE: phase 1b; body: values (paxos/values.h). */
                struct {
                    uint64_t from, to; /* whose values this part has */
                    uint64_t first;    /* the first one that is kept as a value */
                    uint64_t last;     /* that was accepted */
                } promise;

                /* PAXOS_ACCEPT: phase 2a: accept the values in body. */

                /* PAXOS_ACCEPTED: phase 2b: accepted, durably. */
                struct {
                    uint64_t from, to;
                } accepted;

                /* PAXOS_REJECT: a ballot was refused; epoch: the one that was promised instead. */

                /* PAXOS_HEARTBEAT: the leader asks a replica to confirm the leadership and to renew the
                 * lease.  PAXOS_GRANT: the replica agrees, and makes no promise to another candidate until
                 * the lease ends. */
                struct {
                    uint64_t number, sent_ms; /* by the leader's clock; the grant repeats both */
                    bool space_low;           /* GRANT: the disk of this replica's log is nearly full */
                } heartbeat;

                /* PAXOS_FETCH: asks for the chosen values from this slot on. */
                struct {
                    uint64_t from;
                } fetch;

                /* PAXOS_CHOSEN: chosen values, in body. */

                /* PAXOS_SNAPSHOT_FETCH: send the next chunk (slot and offset only).
                 * PAXOS_SNAPSHOT: the chunk, in body. */
                struct {
                    uint64_t slot;   /* the state is that behind it */
                    uint64_t offset; /* of the chunk */
                    uint64_t size;   /* of the whole state */
                    uint64_t digest; /* of all up to the end of this chunk */
                } snapshot;

                /* PAXOS_TRANSFER: lead now: the sender has given up its lease. */

                /* PAXOS_JOIN: the sender wants to be a member, or has a new address. */
                struct {
                    uint64_t durable; /* how far the log of the replica has come */
                    uint32_t n_members;
                    const member_t *members; /* one: itself */
                } join;
            };
        } paxos;
    };
} msg_t;

/* The session and its cluster, of NAMES_CHANGE, NAMES_READ or NAMES_RENEW. */
uint64_t msg_names_session (const msg_t *self);
uint64_t msg_names_cluster (const msg_t *self);

/* Sets branch->read_only if the list `known` says so of this branch, unless the branch is known to have a
 * marker.  In a three-phase commit this fact travels with PreCommit, so that every pre-committed member knows
 * it. */
void branch_ref_learn_read_only (branch_ref_t *branch, const branch_ref_t *known, uint32_t n_known);

/* Returns a deep copy, for a receiver that needs the message after the call that delivered it. */
msg_t *msg_copy (const msg_t *self);
void msg_destroy (msg_t **self_p);

/* Clears the borrowed parts (list, error, body) of a shallow copy, so that the copy can outlive the
 * original. */
void msg_strip (msg_t *self);

#endif
