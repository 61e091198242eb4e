/*
 * private.h - the inside of an agent, shared by its files.
 *
 *   agent.c      life, dispatch of messages, results of work and timers
 *   branch.c     branches: table, transitions, what remains of ended ones
 *   exec.c       statements
 *   one_phase.c  the application ends a branch itself
 *   vote.c       prepare and votes, as far as all commit protocols do it alike
 *   two_phase.c, three_phase.c, paxos_commit.c, last.c, service.c
 *                what each does in its own way (agent_protocol_t)
 *   phase2.c     outcomes, and what comes of them at the RM
 *   inquiry.c    branches in doubt
 *   owner.c      enlisted branches: asking the application that has the connection
 *   registration.c    registered connections, on which branches begin without a message
 *   member.c, answer.c, terminate.c    members of three-phase commits: their state, their answers to a
 *                terminator, an agent as the terminator of one
 *   journal.c    the journal; what goes on when an entry is durable
 *   proof.c      what the journal proves of branches
 *   leader.c     registration, epochs, whether the coordinator's log is whole
 *   scan.c       recovery scans
 *   copy.c       other copies of the RMs' data, and the commits that they lack
 *   sessions.c   branches whose session is closed
 *   calls.c      the other agents that are called
 *   view.c       what operators see
 */
#ifndef CORE_AGENT_PRIVATE_H
#define CORE_AGENT_PRIVATE_H

#include "base/hash.h"
#include "base/heap.h"
#include "base/list.h"
#include "core/common/hlc.h"
#include "core/common/leader.h"
#include "core/agent/agent.h"
#include "core/common/transitions.h"

/* clang-format off */
#define BRANCH_MAP(X)                                                                                           \
    X (NEW, "new")                                                                                                  \
    X (ACTIVE, "active")              /* statements run; PREPARE was never sent                           */        \
    X (PREPARING, "preparing")        /* PREPARE is at the RM                                             */        \
    X (LOOKING, "looking")            /* the connection was lost during PREPARE: fence, then look          */       \
    X (PREPARED, "prepared")          /* in doubt until an outcome comes                                  */        \
    X (READ_ONLY, "read-only")        /* voted read-only; still open until all votes are in               */        \
    X (COMMITTING, "committing")      /* phase 2: commit                                                  */        \
    X (PROVING, "proving")            /* the RM does not list it: evidence of its commit is looked for    */        \
    X (UNPROVED, "unproved")          /* there is none: does the leader still want to know?               */        \
    X (ONE_PHASE, "one-phase commit") /* commit without prepare                                           */        \
    X (ONE_PHASE_LOST, "one-phase commit, unanswered") /* the answer was lost: evidence is looked for    */        \
    X (ROLLING_BACK, "rolling back")                                                                                \
    X (COMMITTED, "committed")                                                                                      \
    X (ROLLED_BACK, "rolled back")                                                                                  \
    X (HEURISTIC, "heuristic")        /* ended otherwise than the TM said, or nobody can tell              */       \
    X (UNKNOWN, "unknown")            /* one-phase commit without evidence                                */        \
    X (GONE, "gone")
/* clang-format on */

#define BRANCH_ENUM(name, text) BRANCH_##name,
typedef enum branch_state { BRANCH_MAP (BRANCH_ENUM) BRANCH_STATES } branch_state_t;
enum { BRANCH_FIRST_ENDED = BRANCH_COMMITTED }; /* from this state on, the branch has ended */
#undef BRANCH_ENUM

/* A statement: waiting, running, or answered and kept for a repeated request. */
typedef struct agent_statement {
    list_t link;
    uint64_t origin, route;
    uint32_t seq;
    bool last; /* the branch votes with the answer */
    enum { STATEMENT_QUEUED, STATEMENT_RUNNING, STATEMENT_DONE } state;
    uint8_t isolation;
    uint8_t vote;      /* that travels with the answer */
    uint32_t count;    /* of the branch, when it was answered */
    uint64_t began_ms; /* since when it runs */
    int code;
    errinfo_t *error;
    blob_t *body; /* the statement, then its result */
} agent_statement_t;

enum {
    ORIGINS_MAX = 16,          /* processes that share one branch */
    ACTIVE_INQUIRY_MS = 10000, /* how often the leader is asked about a branch that has not voted */
};

/* Where the database session is that has the branch. */
typedef enum branch_connection {
    CONNECTION_NONE, /* nowhere: it has ended, or the branch is detached from it */
    CONNECTION_HELD, /* a worker has it; of an enlisted branch, the application */
    CONNECTION_STRAY /* it may still obey what it was asked: it is ended before anything else is tried */
} branch_connection_t;

/* How the branch came to be here. */
typedef enum branch_origin {
    ORIGIN_BEGUN,      /* by this incarnation */
    ORIGIN_ASKED,      /* somebody asked about it, and it was not known here */
    ORIGIN_FOUND,      /* a scan found it prepared */
    ORIGIN_FOUND_OLDER /* likewise, and it was prepared before this copy of the data was there */
} branch_origin_t;

/* Which outcome may end it while it is in doubt. */
typedef enum branch_doubt {
    DOUBT_PLAIN,    /* any, a presumed one too */
    DOUBT_RECORDED, /* one that is on record: what presumption rests on may be lost */
    DOUBT_UNJUDGED, /* likewise, until it is known whether the journal is whole */
    DOUBT_UNVOTED   /* likewise, and the journal has no vote of it: it is rolled back if none is on record */
} branch_doubt_t;

/* Whether it is rolled back as soon as the item that is out comes back. */
typedef enum branch_undo {
    UNDO_NO,
    UNDO_WANTED,
    UNDO_UNASKED /* likewise; its application was told that a statement failed, and cannot ask for the commit
                  */
} branch_undo_t;

/* What is known of its end before it comes. */
typedef enum branch_fate {
    FATE_OPEN,
    FATE_NEVER,      /* it can never be prepared: PREPARE was not sent, or was refused */
    FATE_COMMIT_SENT /* a commit's answer was lost: of an RM that journals, absence proves it */
} branch_fate_t;

/* Before an agent ends the session of a branch that its application may have ended, it looks whether the
 * branch is still there. */
enum {
    LOOKED_NOT,
    LOOKED_ASKED, /* the answer is awaited */
    LOOKED_ONCE
};

typedef struct branch {
    uint32_t magic;
    uint8_t state; /* branch_state_t */
    uint8_t rm;
    uint8_t vote; /* cast by this incarnation; YES also for one found prepared */
    uint8_t told; /* the outcome: YES, NO */
    uint8_t heur;
    uint8_t connection; /* branch_connection_t */
    uint8_t origin;     /* branch_origin_t */
    uint8_t doubt;      /* branch_doubt_t */
    uint8_t undo;       /* branch_undo_t */
    uint8_t fate;       /* branch_fate_t */
    bool enlisted;      /* the application runs its SQL, and ends it while it can */
    bool orphaned;      /* the application's session is closed */
    bool busy;          /* a work item is out */
    bool asked;         /* the leader waits for a vote */
    bool quarantined;   /* the leader cannot tell its outcome: an operator must */
    bool by_operator;   /* the end under way is an operator's heuristic */
    uint8_t looked;     /* LOOKED_* */
    bool unlisted;      /* prepared, but no longer for the RM: that it is absent proves no commit */
    uint64_t number;    /* work_t.branch */
    uint64_t token;
    gtrid_t gtrid;
    hash_node_t node, number_node;
    list_t link; /* of the open ones, then of the ended ones, oldest first */
    list_t session_link;
    heap_node_t timer;
    uint64_t began_ms, deadline_ms, timeout_ms;
    epoch_t began_epoch;           /* the leader that was obeyed then */
    uint64_t since_ms;             /* in this state; of one that a scan found: prepared */
    uint64_t inquire_ms, retry_ms; /* when next; NEVER_MS: not at all */
    uint64_t reply_ms;             /* its client is answered only then, see agent_deadlock; 0: at once */
    uint32_t inquiries, retries;
    uint32_t count, expected; /* statements run; how many the commit names, if the leader has asked */
    uint64_t copy;            /* of the RM's data, when its end was asked for last; enlisted: when it began */
    uint64_t home;            /* likewise, when it was begun: where its evidence is from; 0: another one */
    uint32_t connections;     /* of its resource manager, at that time */
    uint64_t returns;         /* likewise */
    uint64_t prepared_copy;   /* the latest copy that is known to have had it prepared; 0: none */
    bool client_told;         /* its client knows that it is committed, so nobody waits for its end */
    uint64_t vote_copy;       /* enlisted: likewise, as the Commit says that carries its vote; 0: none does */
    uint64_t ended_scan;      /* the latest scan given out when it ended */
    uint64_t found_scan;      /* the latest scan that found it while it was open */
    uint64_t client_route;    /* who waits for BRANCH_ENDED */
    /* Two-phase commit: who may be asked.  Paxos Commit: whom the vote names, and under which epoch it is
     * cast: that of the last prepare */
    branch_ref_t *participants;
    uint32_t n_participants;
    epoch_t ballot;
    char evidence[EVIDENCE_MAX + 1];
    char *label;         /* what the application calls the transaction; NULL: nothing */
    errinfo_t *error;    /* why it can only be rolled back */
    errinfo_t *obstacle; /* why the last try to end it failed; NULL: it did not */
    uint8_t owner_op;    /* enlisted: what its owner was asked to do, work_op_t */
    uint32_t owner_asks;
    uint64_t owner_route;                /* of the application's process that was heard last */
    uint64_t owner_ask_ms, owner_due_ms; /* enlisted: when it is asked again, and when no more */
    list_t statements;
    uint32_t n_origins;
    struct {
        uint64_t origin;
        uint32_t seq;
    } origins[ORIGINS_MAX];
} branch_t;

/* In place of a copy of an RM's data: what is said holds at none. */
#define COPY_NONE UINT64_MAX

/* What the journal proves of a branch. */
typedef struct proof {
    hash_node_t node;
    heap_node_t timer;
    list_t left; /* OWNER: of an earlier incarnation */
    gtrid_t gtrid;
    uint64_t token;
    uint8_t rm;
    uint8_t kind; /* JOURNAL_OWNER, COMMITTING, ONE_PHASE, HEURISTIC */
    uint8_t heur;
    uint64_t copy;    /* HEURISTIC, COMMITTING: of the RM's data, at which it was done */
    bool told_commit; /* HEURISTIC: the TM said commit, and was told of it: it is on record before End is */
    uint32_t inquiries;
    char evidence[EVIDENCE_MAX + 1]; /* OWNER, COMMITTING: the application's session that holds it */
} proof_t;

typedef struct agent_member agent_member_t; /* agent/member.h */

/* A session as far as its branches here go. */
typedef struct agent_session {
    hash_node_t node;
    bool spoken; /* somebody did, with this key (msg_t); it is the session's */
    uint64_t sender;
    uint64_t number, floor; /* first statements of n below it are refused */
    /* the latest mark, and who sent it: only its own first statements below it are refused, for a stranger
     * can send a wrong one */
    uint64_t low, route;
    uint64_t named, closed; /* the steps in which it was named to the leader, and told to be closed, last */
    list_t branches;
} agent_session_t;

typedef struct agent_rm_state {
    bool ready; /* sessions of earlier incarnations are fenced and the first scan is in */
    bool up;
    bool busy;       /* RECOVER or SCAN is out */
    bool is_other;   /* what was prepared there when it was found has not ended yet */
    bool untold;     /* it changed, and nobody could tell what it lacks */
    bool repeated;   /* the last comparison was not the first one of this copy */
    bool is_new;     /* what is found there now was prepared before it was the one that is used */
    bool unverified; /* a new connection leads there: an earlier state may have been put back */
    bool went_back;  /* ... and it was not taken over since */
    bool fell_back;  /* it lacks commits: that is what happened */
    bool unasked;    /* a commit came to light behind the comparison: whether it has that one is not known */
    bool heard_late; /* of a commit under an earlier incarnation: the next scan is followed by a verification
                      */
    bool powerless;  /* the agent's account may not end sessions of others there: no connection is enlisted */
    bool locked_out; /* the agent's account may not log in: that does not pass by itself */
    uint32_t branches, failures;
    uint32_t lost, unsure, latest, asked; /* lost_count_t; asked: compared */
    list_t committed;                     /* the latest commits, oldest first */
    uint32_t commits;
    uint64_t copy;        /* a digest that names it, and how often an earlier state was put back: */
    uint32_t connections; /* how often a scan has found the server on a new connection */
    uint64_t returns;
    uint64_t position;   /* how far its log had come; 0: not known */
    uint64_t scan_stamp; /* when the last scan was given out */
    uint64_t scan_ms;    /* likewise */
    uint64_t seen_stamp; /* when the copy that identity names was there last */
    uint64_t looked_ms;  /* ... of the last one that has told all, with what followed from it; 0: none has */
    uint64_t due_ms;
    bool waits_owned;            /* an enlisted branch may wait there */
    bool waits_busy, waits_told; /* who waits for whom: it is asked; the leader was told of somebody */
    uint64_t waits_asked_ms, waits_due_ms, waits_next_ms, waits_idle_ms;
    char trouble[TEXT_MAX + 1];      /* why the last look at it failed; "": it did not */
    uint64_t trouble_ms;             /* since when they fail */
    char identity[EVIDENCE_MAX + 1]; /* journaled: of the copy that was taken over last */
    char scanned[EVIDENCE_MAX + 1];  /* of the copy that the last scan went through */
} agent_rm_state_t;

/* Another agent that this one calls. */
typedef struct agent_peer {
    char endpoint[ENDPOINT_MAX + 1];
    uint64_t step, used_ms; /* when it was called last */
} agent_peer_t;

struct agent {
    uint32_t magic;
    agent_config_t config;
    uint64_t now_ms, random;
    uint64_t cluster;
    epoch_t epoch;                 /* journaled */
    uint64_t high_slot;            /* how far the log was seen to go under epoch */
    uint64_t noted_slot, noted_ms; /* what the journal has of it, and since when */
    epoch_t offered;               /* being journaled */
    uint64_t offered_cluster, offered_slot, epoch_slot;
    leader_t leader;
    uint64_t welcomed_ms, started_ms;
    uint64_t answered_ms; /* when a leader welcomed or refused it last */
    uint64_t clock;       /* hybrid; it goes with those of others */
    const char *from;     /* of the message under way */
    bool registered, latched, draining;
    uint64_t hello_due_ms;
    uint64_t numbers, scans, journal_slot;
    uint32_t birth; /* drawn with the journal, which has it: the upper half of tokens of 3pc; 0: not yet */
    uint64_t said, kept; /* entries of members that were ever journaled; those that are durable */
    bool looked; /* the group has compared that with what it has heard, or is silent: the journal may be
                    trusted */
    uint64_t birth_slot; /* of its entry, until that is durable; 0 */
    agent_rm_state_t rms[RMS_MAX];
    hash_t branches, numbers_table, sessions, proofs;
    list_t left; /* proofs of enlisted branches that an earlier incarnation left open, as far as is known */
    hash_t registrations_table;
    list_t registrations;
    hash_t commits_table; /* the latest commits, for copies that may lack them */
    lost_t *lost;
    uint32_t n_lost;
    list_t open, ended;
    uint32_t n_ended, n_active, n_prepared;
    heap_t timers, proof_timers;
    hash_t members; /* of three-phase commits */
    list_t writing; /* those that are being journaled, in order */
    heap_t member_timers;
    uint32_t n_refusals;
    agent_peer_t *peers; /* agents that were called, ROUTE_PEER */
    uint32_t n_peers, max_peers;
    uint64_t steps;
    uint64_t named; /* the step in which a heartbeat named sessions last */
    uint64_t commits, rollbacks, inquiries, heuristics, dropped, terminations, told_by_peers;
    work_t asked; /* stands for an item that an owner carries out */
    update_t *update;
};

/* --- who waits for whom (lock_waits.c) */
/* It may wait for a lock from now on. */
void agent_lock_waits_expect (agent_t *self, branch_t *branch);
void agent_lock_waits_ask (agent_t *self, uint8_t rm);
void agent_lock_waits_done (agent_t *self, const work_done_t *done);
void agent_deadlock (agent_t *self, const msg_t *message);

/* --- branches */
branch_t *agent_branch_find (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token);
/* A worker of this agent is at the same step with another branch of the transaction.  Nobody can go on
 * without that one's answer, so this one's may leave with it. */
bool agent_branch_has_sibling (const agent_t *self, const branch_t *branch, branch_state_t step);
/* The one that this incarnation began for the gtrid, whatever its token. */
branch_t *agent_branch_begun (const agent_t *self, const gtrid_t *gtrid, uint8_t rm);
branch_t *agent_branch_numbered (const agent_t *self, uint64_t number);
branch_t *agent_branch_add (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token);
/* Adds an active one, of an application.  timeout_ms: 0: the agent's default. */
branch_t *agent_branch_begin (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token,
                              uint32_t timeout_ms);
void agent_branch_move (agent_t *self, branch_t *branch, branch_state_t to);
/* It is rolled back as soon as the item that is out comes back. */
void agent_branch_undo (branch_t *branch);
/* Gives its connection back, if it has one. */
void agent_branch_unpin (agent_t *self, branch_t *branch);
/* Moves to an ended state: answers what waits, gives the connection back, remembers it. */
void agent_branch_end (agent_t *self, branch_t *branch, branch_state_t to);
void agent_branch_remove (agent_t *self, branch_t *branch);
void agent_branch_blame (branch_t *branch, const errinfo_t *error);
/* Why it has not left its state yet; "": nothing is known to hold it.  Valid until the next step. */
const char *agent_branch_obstacle (const agent_t *self, const branch_t *branch);
bool branch_is_ended (const branch_t *branch);
/* What is done rests on an outcome, or on an operator's word: the owner of an enlisted branch obeys though it
 * is prepared. */
bool branch_is_decided (const branch_t *branch);
/* Sets the heap's timer from the branch's due times. */
void agent_branch_timer (agent_t *self, branch_t *branch);
work_t *agent_branch_work (agent_t *self, branch_t *branch, work_op_t op);
/* What is left of its time; at least 1. */
uint32_t agent_branch_left_ms (const agent_t *self, const branch_t *branch);
/* A message about the branch: gtrid, rm, token, epoch are filled in. */
msg_t *agent_branch_message (agent_t *self, const branch_t *branch, msg_type_t type, uint64_t route);
/* The error as a message may borrow it; NULL for none. */
const errinfo_t *agent_lend_error (agent_t *self, const errinfo_t *error);
int agent_rm_index (const agent_t *self, const char *name);
agent_session_t *agent_session_of (agent_t *self, uint64_t number);
/* Takes the client's low-water mark: ended branches below it are forgotten. */
void agent_session_low (agent_t *self, uint64_t number, uint64_t low, uint64_t route);

/* --- statements */
void agent_exec (agent_t *self, const msg_t *message);
void agent_exec_foreign (agent_t *self,
                         const msg_t *message); /* refuses it: the session is another client's */
void agent_exec_done (agent_t *self, branch_t *branch, work_done_t *done);
void agent_exec_next (agent_t *self, branch_t *branch);
void agent_statements_fail (agent_t *self, branch_t *branch, int code);
void agent_statement_destroy (agent_statement_t *statement);
/* Answers those that have ended. */
void agent_statements_answer (agent_t *self, const branch_t *branch);
/* The one that runs, or NULL. */
agent_statement_t *agent_statement_running (branch_t *branch);

/* --- the application ends a branch itself */
void agent_branch_rollback (agent_t *self, const msg_t *message);
void agent_branch_commit (agent_t *self, const msg_t *message);
void agent_one_phase_done (agent_t *self, branch_t *branch, const work_done_t *done);
/* There is evidence, or there is none, of a one-phase commit whose answer was lost. */
void agent_one_phase_proved (agent_t *self, branch_t *branch, const work_done_t *done);

/* --- commit protocols */
/* What each of them does in its own way; what all do alike asks this table, never for the mode.  NULL, of a
 * function that may be missing: there is nothing to do. */
typedef struct agent_protocol {
    bool early_votes;    /* PREPARE may travel with the last statement */
    bool journals_votes; /* a branch has voted when the journal says so */
    bool commits;        /* the last resource: what it prepares is committed */
    bool sessionless; /* a service: a lost connection undoes nothing, and only a rollback stops a late try */
    /* Why no branch can begin with this statement; NULL: one can.  May be missing. */
    const char *(*refuses) (const msg_t *first);
    /* A token for a new branch. */
    uint64_t (*token) (agent_t *self);
    /* Answers a prepare that does not concern the branch, which may be NULL.  False: it does. */
    bool (*answers) (agent_t *self, const msg_t *prepare, uint8_t rm, branch_t *branch);
    /* Keeps the participants that the prepare names.  False: it names none, and the branch cannot vote. */
    bool (*take_participants) (agent_t *self, branch_t *branch, const msg_t *prepare);
    /* Sends the vote that the branch's state has, if it has one. */
    void (*vote) (agent_t *self, branch_t *branch);
    /* A commit of a branch that is not known here: it is known that it ended and was forgotten.  May be
     * missing. */
    bool (*is_over) (const agent_t *self, const msg_t *commit, uint8_t rm);
    /* The branch is in doubt: asks other participants if the leader is silent.  May be missing. */
    void (*ask_others) (agent_t *self, branch_t *branch);
    /* A message of another participant.  May be missing. */
    int (*from_other) (agent_t *self, const msg_t *message);
} agent_protocol_t;

extern const agent_protocol_t agent_two_phase, agent_three_phase, agent_paxos_commit, agent_last,
    agent_service;

static inline const agent_protocol_t *agent_protocol_in (commit_mode_t mode)
{
    return mode == MODE_3PC     ? &agent_three_phase
           : mode == MODE_PAXOS ? &agent_paxos_commit
                                : &agent_two_phase;
}

static inline const agent_protocol_t *agent_protocol (const agent_t *self, const gtrid_t *gtrid, uint8_t rm)
{
    const agent_rm_t *config = &self->config.rms[rm];
    return config->last_resource ? &agent_last
           : config->service     ? &agent_service
                                 : agent_protocol_in (gtrid->mode);
}

static inline const agent_protocol_t *agent_protocol_of (const agent_t *self, const branch_t *branch)
{
    return agent_protocol (self, &branch->gtrid, branch->rm);
}

/* What two-phase commit shares with those that are like it. */
bool agent_take_participants (agent_t *self, branch_t *branch, const msg_t *prepare);
/* The vote, for more to be said in it; NULL: its state has none. */
msg_t *agent_two_phase_vote (agent_t *self, const branch_t *branch);
/* True: an operator committed the branch, in an earlier life of this agent, and that was said. */
bool agent_answers_by_hand (agent_t *self, const msg_t *prepare, uint8_t rm);
void agent_ask_peers (agent_t *self, branch_t *branch);
/* What a branch in doubt waits for: static text. */
const char *agent_in_doubt_waits (const agent_t *self, const branch_t *branch);

/* --- votes */
/* A vote that answers the question; branch: whose evidence and error go with it, may be NULL. */
msg_t *agent_say (agent_t *self, const msg_t *question, vote_t vote, const branch_t *branch);
msg_t *agent_say_of (agent_t *self, const branch_t *branch, vote_t vote);
/* Rolls the branch back: it did not run as many statements as the commit names. */
void agent_refuse_count (agent_t *self, branch_t *branch, uint32_t expected);
void agent_prepare (agent_t *self, const msg_t *message);
void agent_prepare_done (agent_t *self, branch_t *branch, uint8_t status, const work_done_t *done);
void agent_look_done (agent_t *self, branch_t *branch, const work_done_t *done);
void agent_vote (agent_t *self, branch_t *branch);
/* The branch is prepared at the RM: a yes, unless an outcome came meanwhile. */
void agent_prepared (agent_t *self, branch_t *branch);
/* Ends the branch without an outcome from the TM, or as one said: never one that voted yes on its own. */
void agent_roll_back (agent_t *self, branch_t *branch);
/* Rolls back an active branch, for good: PREPARE was never sent.  Its application is told why. */
void agent_give_up (agent_t *self, branch_t *branch, int code, const char *why);

/* --- enlisted branches */
/* True if the owner of the branch is to carry out this item. */
bool agent_owner_does (const branch_t *branch, work_op_t op);
/* The new branch is on the application's database session that evidence names. */
void agent_enlist (branch_t *branch, const char *evidence);
/* The item is out at the owner. */
void agent_owner_ask (agent_t *self, branch_t *branch, work_op_t op);
/* There is an outcome, rollback: no longer wait for a prepare as long as it likes; a rollback that its owner
 * was asked for before it asks for again, with better reason. */
void agent_owner_outcome (agent_t *self, branch_t *branch);
/* The application's session is closed: it is hardly waited for any more. */
void agent_owner_orphaned (agent_t *self, branch_t *branch);
/* A branch that was to be rolled back without an outcome turns out to be prepared: in doubt. */
void agent_owner_in_doubt (agent_t *self, branch_t *branch);
void agent_owner_due (agent_t *self, branch_t *branch);
/* A scan found the branch, which is open here, prepared. */
void agent_owner_found (agent_t *self, branch_t *branch);
void agent_owner_word (agent_t *self, const msg_t *message);
/* The leader counts the branch, which is active here, as prepared: its library has sent the vote.  False: it
 * cannot be. */
bool agent_owner_voted (agent_t *self, branch_t *branch);

/* --- registered connections */
/* Registers the connection of the branch, if there is room. */
void agent_connection_register (agent_t *self, branch_t *branch);
bool agent_connection_is_registered (const agent_t *self, const branch_t *branch);
void agent_connection_unregister (agent_t *self, const msg_t *message);
/* Creates the branch, enlisted and active, if it began on a registered connection and is new here; else NULL.
 */
branch_t *agent_branch_adopt (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token);
/* The evidence that names the database session of such a branch; NULL: it has no registration. */
const char *agent_registration_evidence (const agent_t *self, const gtrid_t *gtrid, uint8_t rm,
                                         uint64_t token);
/* An earlier incarnation has registered the connection of this branch. */
bool agent_registration_is_replayed (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token);
/* Calls visit with the gtrid of each registration. */
void agent_registrations_each (agent_t *self, void (*visit) (agent_t *self, const gtrid_t *gtrid, void *arg),
                               void *arg);
/* The leader has said in this step which sessions are closed. */
void agent_registrations_closed (agent_t *self);
void agent_end_stalled_done (agent_t *self, const work_done_t *done);
void agent_registrations_scanned (agent_t *self, uint8_t rm, uint64_t scan);
void agent_registration_replay (agent_t *self, const jrec_t *record);
/* The clock is known only now, after the journal was read. */
void agent_registrations_start (agent_t *self);
void agent_registrations_checkpoint (agent_t *self);
void agent_registrations_fini (agent_t *self);

/* --- phase 2 */
void agent_phase2 (agent_t *self, const msg_t *message, bool commit);
void agent_pending (agent_t *self, const msg_t *message);
void agent_ended (agent_t *self, const msg_t *message);
void agent_commit_done (agent_t *self, branch_t *branch, const work_done_t *done);
void agent_rollback_done (agent_t *self, branch_t *branch, const work_done_t *done);
void agent_evidence_done (agent_t *self, branch_t *branch, const work_done_t *done);
/* The old session was ended and the RM looked through, on the way to an outcome. */
void agent_fenced (agent_t *self, branch_t *branch, const work_done_t *done);
/* Commits a prepared branch, or ends one that is read-only. */
void agent_commit (agent_t *self, branch_t *branch);
/* The branch ended against the coordinator's decision, or without one. */
void agent_heuristic (agent_t *self, branch_t *branch, heur_t heur, const char *why);
/* The branch is gone, and nothing proves that it was committed. */
void agent_hazard (agent_t *self, branch_t *branch);
/* When something is tried again that was tried so many times: from first_ms on, doubling up to max_ms. */
uint64_t agent_backoff (uint64_t first_ms, uint32_t times, uint64_t max_ms);
void agent_phase2_try (agent_t *self, branch_t *branch);
void agent_phase2_later (agent_t *self, branch_t *branch);
void agent_acknowledge (agent_t *self, branch_t *branch, bool commit);
void agent_inquire (agent_t *self, branch_t *branch);
/* A leader answers again: what was asked several times in vain is asked soon. */
void agent_inquire_soon (agent_t *self, branch_t *branch);
/* The question alone: what became of the branch? */
void agent_ask_leader (agent_t *self, branch_t *branch);
void agent_operator (agent_t *self, const agent_event_t *event);
/* The outcome of a branch that is known here. */
void agent_outcome (agent_t *self, branch_t *branch, bool commit);
/* A work item of a branch came back. */
void agent_branch_done (agent_t *self, branch_t *branch, work_done_t *done);

/* --- leader */
void agent_hello (agent_t *self);

/* A message that is not obeyed, and why. */
void agent_drop (agent_t *self, const msg_t *message, const char *why);
void agent_not_leader (agent_t *self, const msg_t *message);
void agent_welcome (agent_t *self, const msg_t *message);
/* The entry of a new leader's epoch is durable. */
void agent_epoch_journaled (agent_t *self);
void agent_accept_log (agent_t *self);
/* The leader's log goes that far. */
void agent_saw (agent_t *self, uint64_t slot);
/* True if the message comes from the leader that this agent obeys. */
bool agent_obeys (agent_t *self, const msg_t *message);

/* --- recovery scans */
void agent_scan (agent_t *self, uint8_t rm);
/* Something may be prepared there that is not known here. */
void agent_scan_soon (agent_t *self, uint8_t rm);
void agent_scan_done (agent_t *self, const work_done_t *done);

/* --- sessions, agent/sessions.c */
/* Those of open branches, as a heartbeat names them; the caller's, NULL if there are none. */
blob_t *agent_sessions (agent_t *self);
/* The leader's answer: these are closed. */
void agent_sessions_closed (agent_t *self, const blob_t *numbers);

/* --- members of three-phase commits, as the other files see them */
agent_member_t *agent_member (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token);
int agent_member_replay (agent_t *self, const jrec_t *record);
void agent_members_checkpoint (agent_t *self);
/* A leader answers again: it is told soon how they ended. */
void agent_members_report_soon (agent_t *self);
/* Everybody knows the outcome. */
void agent_member_forget (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token, bool write);
void agent_member_branch_ended (agent_t *self, const branch_t *branch);
void agent_member_list (agent_t *self, const agent_member_t *member, msg_t *message);

/* --- other agents, agent/calls.c */
/* A route to the agent at that endpoint, for this step; 0: there is none. */
uint64_t agent_peer_route (agent_t *self, const char *endpoint);
/* Forgets those that were not called for a while: before the step gives out routes, since places change. */
void agent_peers_tick (agent_t *self);

/* --- other copies of the data */
/* Remembers a branch that was committed as its coordinator said. */
void agent_commit_note (agent_t *self, const branch_t *branch);
/* When the next scan is due: soon if there was a commit since the last one. */
uint64_t agent_copy_due (const agent_t *self, uint8_t rm);
void agent_commit_replay (agent_t *self, uint8_t rm, const jrec_t *record);
void agent_commits_checkpoint (agent_t *self, uint32_t rm);
/* True if it is remembered so, at the present copy of the data. */
bool agent_has_committed (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token);
/* True if it is remembered so: listed again, it is to be committed again. */
bool agent_was_committed (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token);
/* Gives a branch without evidence that of its commit, if it is remembered. */
void agent_commit_recall (const agent_t *self, branch_t *branch);
/* True if it is remembered so, and this copy of the data does not have it. */
bool agent_is_lost (const agent_t *self, const branch_t *branch);
/* Decided commit, but the data has (or may have) nothing of it. */
void agent_lost_branch (agent_t *self, const branch_t *branch, bool unsure);
void agent_lost_repaired (agent_t *self, const char *rm);
void agent_lost_replay (agent_t *self, uint8_t rm, const jrec_t *record);
void agent_lost_checkpoint (agent_t *self);
void agent_copy_write (agent_t *self, uint32_t rm, bool forced);
void agent_copy_replay (agent_t *self, uint8_t rm, const jrec_t *record);
/* A scan begins to tell what it found, has told all, and the comparison that followed from it is done. */
void agent_copy_scanned (agent_t *self, const work_done_t *done);
/* False if nothing has to be asked before what it found counts; else the answer comes to verified. */
bool agent_copy_verify (agent_t *self, uint8_t rm);
void agent_copy_verified (agent_t *self, const work_done_t *done);
void agent_copy_settle (agent_t *self, uint8_t rm);
void agent_copy_compared (agent_t *self, const work_done_t *done);
void agent_copies_fini (agent_t *self);

/* --- journal */
uint64_t agent_journal (agent_t *self, const jrec_t *record, bool forced);
/* Forced entries up to that slot are durable: all that rests on them goes on here. */
void agent_journaled (agent_t *self, uint64_t slot);
/* Tokens for new branches; the second begins with the journal's number. */
uint64_t agent_random_token (agent_t *self);
uint64_t agent_journal_token (agent_t *self);
/* Whether the journal has its number, which tokens of 3pc begin with: one that was lost in a crash would make
 * the branches drawn under it look like those of a lost journal.  It is written the first time. */
bool agent_is_born (agent_t *self);
/* A replica has heard that the journal had so many entries of members.  If it holds less, it was put back
 * from an older copy, and its members abstain. */
void agent_heard (agent_t *self, uint64_t said);
/* Whether what the journal says of members may be acted on. */
bool agent_knows_members (const agent_t *self);
void agent_members_abstain (agent_t *self);
/* What the journal says of a branch that a scan has found. */
void agent_judge (agent_t *self, branch_t *branch);
/* Was the token of this branch of a three-phase commit drawn under this journal?  Then the journal has
 * whatever was ever said for it. */
bool agent_token_is_own (const agent_t *self, uint64_t token);
proof_t *agent_proof (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token);
/* Adds one, or makes the branch's one of that kind; writes nothing. */
proof_t *agent_proof_add (agent_t *self, journal_kind_t kind, const gtrid_t *gtrid, uint8_t rm,
                          uint64_t token);
void agent_proof_replay (agent_t *self, const jrec_t *record);
void agent_proofs_checkpoint (agent_t *self);
/* The clock is known only now, after the journal was read. */
void agent_proofs_start (agent_t *self);
void agent_proof_one_phase (agent_t *self, const branch_t *branch);
/* Journals what there is of the branch once more, behind an entry that would take it along. */
void agent_proof_again (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token);
/* The session of an enlisted branch's owner: written if it holds what it prepares, so that a later
 * incarnation knows whom to fence.  Gone with the branch. */
void agent_proof_owner (agent_t *self, const branch_t *branch);
void agent_proof_owner_gone (agent_t *self, const branch_t *branch);
/* The application's session is closed, and no scan has found the branch prepared: ends its database session,
 * if that still has the branch open. */
void agent_proof_end_owner (agent_t *self, const proof_t *proof);
void agent_proof_owner_ended (agent_t *self, const work_done_t *done);
/* If the branch is absent later, that proves no commit.  Written as "committing" at COPY_NONE, which holds
 * until the agent sees the branch prepared and commits it itself.  evidence: the session of its owner, or "".
 */
void agent_proof_veto (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token, const char *evidence);
/* Phase 2 begins: written, with the session of the owner if the branch is enlisted. */
void agent_proof_committing (agent_t *self, const branch_t *branch);
/* The branch ended against the coordinator's decision, or without one. */
void agent_proof_heuristic (agent_t *self, const branch_t *branch, heur_t heur, bool told_commit);
/* The branch of a heuristic is in doubt again: nobody is told of it any more. */
void agent_proof_void (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token);
/* Of a heuristic: the TM said commit and hears now how it ended instead, or that it did. */
void agent_proof_told_commit (agent_t *self, proof_t *proof);
void agent_proof_forget (agent_t *self, proof_t *proof, bool write);
void agent_proof_ask (agent_t *self, proof_t *proof);

#endif
