/*
 * private.h - internal interface of a replica, shared by its source files.
 *
 *   replica.c    start, leadership, dispatch of events
 *   sessions.c   sessions and their leases
 *   commit.c     common part of all commit protocols: commit requests, votes, phase 2
 *   two_phase.c, three_phase.c    the differences between them (protocol_t)
 *   last.c       the last resource
 *   owner.c      enlisted branches, which the library prepares and ends
 *   inquiry.c    questions about outcomes: from agents, applications, operators
 *   heuristic.c  branches that ended differently from their transaction
 *   names.c      nodes and locks: connects core/names with sessions and commits
 *   agents.c     the registration of agents
 *   databases.c  the chosen agent of each database, and whether the database accepts this log
 *   directory.c  the list of resource managers for libraries and operators
 *   sweep.c      cursors and sweeps; the check of the log against a database
 *   verdict.c    what the log says about a marker that stays
 *   deadlock.c   cycles of waits for locks
 *   readers.c    snapshots: connects cut.c with sessions, databases and commits
 *   read.c       questions to a leader that has no lease
 *   view.c       the state for operators
 *
 * transaction.c, cut.c, registry*.c and history.c have headers of their own.
 */
#ifndef CORE_COORDINATOR_PRIVATE_H
#define CORE_COORDINATOR_PRIVATE_H

#include "core/coordinator/transaction.h"
#include "core/common/hlc.h"
#include "core/paxos/paxos.h"
#include "core/coordinator/registry.h"
#include "core/coordinator/replica.h"

/* A session that was proposed, but is not open yet. */
typedef struct opening {
    list_t link;
    uint64_t slot;
    uint64_t route, peer; /* the client that waits for it */
    uint64_t nonce;
} opening_t;

/* A registered agent; not in the log. */
typedef struct replica_agent {
    list_t link;
    char name[AGENT_NAME_MAX + 1];
    uint64_t incarnation, route, heard_ms;
    uint64_t cluster; /* that the agent follows; 0: none yet */
    uint64_t said;    /* how many answers of its members this replica has received (msg_t.journal) */
    uint32_t n_rms;
    rm_entry_t rms[];
} replica_agent_t;

/* The result of comparing a database with this leader's log (sweep.c). */
typedef enum check {
    CHECK_RUNNING,
    CHECK_PASSED,
    CHECK_FAILED_CURSOR, /* the log lacks the database's cursor */
    CHECK_FAILED_MARKER  /* the log cannot explain one of the database's markers */
} check_t;

/* This leader's knowledge of a database, which is not in the log. */
typedef struct replica_database {
    uint8_t check;       /* check_t */
    uint64_t lock;       /* under which the cursor was read last; 0: it was not read yet */
    uint64_t identity;   /* rm_entry_t.database, at that time */
    uint64_t swept_slot; /* the cursor's slot in this log */
    bool gap;            /* the log has forgotten commits that were never checked in this database */
    errinfo_t error;     /* why the check has failed */
    gtrid_t unexplained; /* with token: the marker of CHECK_FAILED_MARKER */
    uint64_t token;
} replica_database_t;

static inline bool database_is_rejected (const replica_database_t *self)
{
    return self->check == CHECK_FAILED_CURSOR || self->check == CHECK_FAILED_MARKER;
}

enum { REFUSALS = 8 }; /* how many refused agents are remembered for operators */

struct replica {
    uint32_t magic;
    replica_config_t config;
    uint64_t now_ms, wall_ms;
    uint64_t clock; /* hybrid timestamp */
    paxos_t *paxos;
    /* this replica leads, and has applied the barrier of its epoch, so it serves clients and agents */
    bool leading;
    bool draining, space_low;
    epoch_t epoch; /* of its own leadership */
    registry_t registry;
    list_t openings;
    list_t questions; /* questions that wait until a majority has confirmed this leader */
    uint32_t n_questions;
    hash_t transactions;
    heap_t timers;
    list_t agents;
    replica_database_t *databases; /* by the number of the resource manager, from 1; while it leads */
    uint32_t n_databases;
    uint64_t choice_slot; /* of the latest Agent record that this leader has proposed */
    refusal_t refusals[REFUSALS];
    names_server_t *names_server; /* while it leads */
    list_t waits;                 /* for locks, as agents told last (deadlock.c) */
    cut_t *cut;
    list_t held;              /* the commits that wait for the end of a pause, oldest first */
    uint64_t directory;       /* version of the directory of agents */
    uint64_t lease_due_ms;    /* when leases are checked next */
    uint64_t greedy;          /* the last peer that was found to have used up its share of sessions */
    uint64_t greedy_until_ms; /* until this time, `greedy` is refused without counting its sessions again */
    uint64_t aged_ms;         /* when the last AGE was applied, or this replica started */
    uint64_t age_due_ms;      /* when the next Age record is due */
    buffer_t voted;           /* during the replay: see upgrade.h */
    /* of this leadership's barrier: transactions that began after it began under this leader */
    uint64_t lead_slot;
    uint64_t lead_ms; /* when the barrier was applied */
    uint64_t dropped, refused;
    latency_t latencies[PHASES];
    rec_t scratch;    /* a record being built or read */
    update_t *update; /* of the current step */
};

/* Returns a record of this type to fill in, before replica_propose.  All other fields are 0. */
rec_t *replica_record (replica_t *self, rec_type_t type);
/* Proposes the record, and returns the slot.  The record takes effect only when it is applied. */
uint64_t replica_propose (replica_t *self, const rec_t *record, bool forced);

/* --- questions */
/* Handles a message from outside of the group. */
int replica_serve (replica_t *self, const msg_t *message);
/* Keeps a copy until the question may be answered.  TXC_ENOTREADY: too many questions are kept. */
int replica_question_keep (replica_t *self, const msg_t *message);
void replica_questions_answer (replica_t *self); /* answers the questions that can be answered by now */
void replica_questions_forget (replica_t *self);

/* --- sessions */
void replica_session_open (replica_t *self, const msg_t *message);
/* True if the message is about an open session of another client. */
bool replica_session_is_foreign (const replica_t *self, const msg_t *message);
void replica_session_keepalive (replica_t *self, const msg_t *message);
void replica_session_close (replica_t *self, const msg_t *message);
/* opening: the request of the client that waits here; all 0: there is none. */
void replica_session_opened (replica_t *self, reg_session_t *session, const opening_t *opening);
void replica_session_closed (replica_t *self, reg_session_t *session);
/* A Loss record has closed the sessions of earlier leaderships: tells their clients. */
void replica_sessions_lost (replica_t *self);
void replica_session_leases (replica_t *self); /* closes the sessions whose lease has ended */
/* Gives an open session a whole lease from now on. */
void replica_session_renew (replica_t *self, reg_session_t *session);
/* A lease is never shortened: locks are held under it. */
void replica_session_extend (reg_session_t *session, uint64_t until_ms);
/* A new leader closes the sessions whose locks an earlier one has released. */
void replica_session_close_lapsed (replica_t *self);
/* A new leader gives every open session a new lease. */
void replica_session_renew_all (replica_t *self);
/* Tells all known clients the new members, and renews their leases from now on. */
void replica_session_tell_all (replica_t *self);
/* Forgets what only a leader knows about the sessions. */
void replica_session_reset_all (replica_t *self);
/* Takes the client's new mark.  Forgets kept answers below it.  Proposes a Mark record if enough transactions
 * are below it, or always if eager. */
void replica_session_low (replica_t *self, reg_session_t *session, uint64_t low, bool eager);

/* Reports that a message was refused, and why. */
void replica_drop (replica_t *self, const msg_t *message, const char *why);

/* --- transactions */
gtx_t *replica_transaction (const replica_t *self, const gtrid_t *gtrid);
gtx_t *replica_transaction_add (replica_t *self, reg_session_t *session, gtx_t *gtx);
void replica_transaction_remove (replica_t *self, gtx_t *gtx);
/* Forgets the transaction's state in memory, as a change of leader would.  Clients and agents that need the
 * outcome ask again. */
void replica_transaction_forget (replica_t *self, gtx_t *gtx);
void replica_commit (replica_t *self, const msg_t *message);
void replica_vote (replica_t *self, const msg_t *message);
/* Decides, or asks for the votes that are missing. */
void replica_go_on_preparing (replica_t *self, gtx_t *gtx);
void replica_phase2_done (replica_t *self, const msg_t *message);
void replica_timer (replica_t *self, gtx_t *gtx);
/* Proposes an Abort record.  The client is answered when it is applied. */
void replica_abort (replica_t *self, gtx_t *gtx);
/* The members of the transaction decide, and the log no longer accepts a record of it.  Answers this to the
 * client, and leaves the branches to the members. */
void replica_forgotten (replica_t *self, gtx_t *gtx);
/* The log may have lost the outcome.  Answers "unknown" to the client, and sends nothing to the branches. */
void replica_unknown (replica_t *self, gtx_t *gtx);
/* The transaction can never commit: answers the client, and tells the branches. */
void replica_rolled_back (replica_t *self, gtx_t *gtx);
void replica_outcome_applied (replica_t *self, const rec_t *record, outcome_t *outcome);
/* The branch has acknowledged phase 2, or its heuristic end was recorded. */
void replica_branch_done (replica_t *self, gtx_t *gtx, gtx_branch_t *branch);
void replica_ended (replica_t *self, const gtrid_t *gtrid);
/* Tells the agent to forget the branch.  heur is the branch's recorded heuristic end, if there is one. */
void replica_tell_ended (replica_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token, heur_t heur);
/* Continues phase 2 of every transaction with a Commit record but no End record. */
void replica_resume_all (replica_t *self);
/* Forgets all running transactions.  A new leader knows only what is in the log, and asks for the rest. */
void replica_transactions_forget (replica_t *self);
/* Sends the pending orders for this resource manager at once, because its agent can now carry them out. */
void replica_transactions_wake (replica_t *self, const char *rm);
/* The agent (PHASE2_DONE) or the library (OWNER_DONE) reports how the branch has ended. */
void replica_acknowledged (replica_t *self, gtx_t *gtx, gtx_branch_t *branch, const msg_t *message);
/* Sends what is due in phase 2.  gtx is freed if a rollback has no branch left to tell. */
void replica_go_on (replica_t *self, gtx_t *gtx);
/* Tells the waiting client the decision, if there is one.  The outcome follows when phase 2 is over. */
void replica_tell_decision (replica_t *self, const gtx_t *gtx);
/* An Abort is recorded, but this leader does not know how these branches have ended.  Returns a new
 * transaction for replica_rolled_back, or NULL if the session is closed or there is no room. */
gtx_t *replica_transaction_again (replica_t *self, const msg_t *request, const branch_ref_t *branches,
                                  uint32_t n_branches);
/* Returns the message that orders the agent to end a branch. */
msg_t *replica_order_end (replica_t *self, uint64_t route, const gtrid_t *gtrid, const char *rm,
                          uint64_t token, bool commit);
/* Copies the members of the group for an answer, so that the receiver finds the other replicas if this one
 * fails.  Returns their number: 0 in a group of one, whose endpoint the receiver already knows. */
uint32_t replica_members (replica_t *self, const member_t **copy_p);
/* Answers an application with a code.  Returns the message, to which more can be added, or NULL if nobody
 * waits (no route). */
msg_t *replica_answer (replica_t *self, uint64_t route, const gtrid_t *gtrid, int code,
                       const errinfo_t *error);
/* Says for what the transaction waits.  False: for nothing that is known to take long. */
bool replica_explain (const replica_t *self, const gtx_t *gtx, errinfo_t *error);
/* The result of the whole transaction, including heuristic ends. */
int replica_result (const replica_t *self, const gtx_t *gtx, bool commit);

/* Returns the transaction's Commit record, as replica_record does. */
rec_t *replica_commit_record (replica_t *self, const gtx_t *gtx);

/* --- enlisted branches */
/* Gives the library some time to end its branches, before their agents are asked. */
void replica_leave_to_owner (const replica_t *self, gtx_t *gtx);
/* Takes the votes that came with a commit request and that count.  The agents are asked for the others. */
void replica_take_votes (replica_t *self, gtx_t *gtx, const msg_t *message);
/* A repeated request says which branches the library still has. */
void replica_take_owners (gtx_t *gtx, const branch_ref_t *refs, uint32_t count);
void replica_owner_done (replica_t *self, const msg_t *message);

/* --- names */
void replica_names_lead (replica_t *self);
void replica_names_message (replica_t *self, const msg_t *message);
void replica_names_applied (replica_t *self, uint64_t slot, const rec_t *record, bool valid);
/* The session's close must wait: releases its locks now. */
void replica_names_lapse (replica_t *self, const reg_session_t *session);
int replica_names_break (replica_t *self, const char *lock);
/* Takes the items of a commit request.  False: its sender may not use them, and it is being aborted. */
bool replica_names_admit (replica_t *self, gtx_t *gtx, const msg_t *message);
/* Proposes the Commit record with the transaction's items, as soon as no cache has the changed nodes. */
void replica_names_commit (replica_t *self, gtx_t *gtx);
/* Notes which condition fails, as the reason of a rollback.  refused: its Commit was applied as an Abort. */
void replica_names_blame (const replica_t *self, gtx_t *gtx, const blob_t *items, bool refused);

/* --- cuts */
/* True if the commit must wait for the end of a pause; replica_go_on_preparing is called then.  Only a commit
 * of which no branch can have committed may be held. */
bool replica_hold (replica_t *self, gtx_t *gtx);
/* Numbers the commit, before anything is proposed or sent that lets a branch commit.  A second call does
 * nothing. */
void replica_pass (replica_t *self, gtx_t *gtx);
/* Takes CUT_OPEN or CUT_CLOSE. */
void replica_cut_request (replica_t *self, const msg_t *request);
/* Ends a step: answers the readers whose moment has come, and lets the commits go on that a pause has held.
 */
void replica_advance_cuts (replica_t *self);
cut_lock_counts_fn replica_cut_lock_counts;

/* --- deadlocks */
/* Takes an agent's report of the waits for locks in one database. */
void replica_lock_waits (replica_t *self, const msg_t *message);
void replica_waits_forget (replica_t *self);

/* --- heuristics */
/* The source of a report that a branch has ended heuristically. */
typedef enum witness {
    WITNESS_OPERATOR, /* answers for the branch until its agent reports */
    WITNESS_AGENT,
    WITNESS_MARKER /* the agent, which also knows that the branch has a marker */
} witness_t;

/* Records a heuristic end. */
void replica_propose_heuristic (replica_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token,
                                heur_t heur, const char *text, witness_t witness);
/* A branch reports that it did not end as decided. */
void replica_heuristic (replica_t *self, const gtx_t *gtx, gtx_branch_t *branch, const msg_t *message);
/* Answers an agent that asks whether it may forget a heuristic end.  True: not yet, and the question is
 * handled.  decision: NULL if none is recorded. */
bool replica_inquiry_heuristic (replica_t *self, const msg_t *question, const reg_session_t *session,
                                const decision_t *decision);
/* An agent acknowledges a branch for which an operator had answered. */
void replica_heuristic_seen (replica_t *self, const msg_t *message);
/* Orders the agent to end the branches of this resource manager for which an operator has answered. */
void replica_ask_unseen (replica_t *self, const char *rm);
void replica_heuristic_applied (replica_t *self, const rec_t *record);

/* --- commit protocols */
/* The differences between the commit protocols.  Their common part is in commit.c. */
typedef struct protocol {
    bool members_decide; /* the agents can decide without the coordinator, and report the outcome later */
    bool votes_travel;   /* a vote can come with the reply to the last statement */
    bool may_be_unknown; /* if an agent stays away, the application is told "unknown" after some time */
    bool takes_last;     /* one resource manager that cannot prepare can take part, as the last resource */
    /* Whether prepare requests can be sent.  NULL: always. */
    bool (*is_ready) (const replica_t *self, const gtx_t *gtx);
    /* Adds the fields that this protocol needs to a message for a branch.  NULL: it needs none. */
    void (*fill) (replica_t *self, gtx_t *gtx, msg_t *message);
    /* All branches have voted yes or read-only. */
    void (*agreed) (replica_t *self, gtx_t *gtx);
    /* A branch has answered a final no. */
    void (*refused) (replica_t *self, gtx_t *gtx);
    /* A vote is missing, and the deadline has passed. */
    void (*give_up) (replica_t *self, gtx_t *gtx);
} protocol_t;

extern const protocol_t protocol_2pc, protocol_3pc;

/* Returns the protocol of a gtrid's mode. */
static inline const protocol_t *protocol_of (const gtrid_t *gtrid)
{
    return gtrid->mode == MODE_3PC ? &protocol_3pc : &protocol_2pc;
}

/* Proposes a Commit record, which decides. */
void replica_propose_commit (replica_t *self, gtx_t *gtx);
/* Closes the session if nothing delays this any more. */
void replica_session_released (replica_t *self, reg_session_t *session);
/* Answers the waiting client, and keeps the answer for a repeated request. */
void replica_answer_waiting (replica_t *self, gtx_t *gtx, int code);
/* Rolls the transaction back without waiting for the Abort record, which only serves to answer later
 * questions. */
void replica_refused (replica_t *self, gtx_t *gtx);
/* Sends the messages that are due, and sets the timer. */
void replica_pump (replica_t *self, gtx_t *gtx);

/* --- the last resource */
/* The branch's agent has reported that the resource manager cannot prepare, and the protocol allows this. */
bool replica_is_last (const replica_t *self, const gtx_t *gtx, const gtx_branch_t *branch);
/* Asks the last resource if only its vote is missing.  Aborts if there are two last resources.  True if it
 * did something. */
bool replica_last_try (replica_t *self, gtx_t *gtx);
void replica_intent_applied (replica_t *self, const rec_t *record, bool valid);
/* A new leader asks every last resource that an earlier leader may have asked. */
void replica_resume_intents (replica_t *self);
void replica_last_vote (replica_t *self, gtx_t *gtx, const msg_t *message);
/* Takes an operator's statement of the outcome, for a last resource that will never answer. */
void replica_last_resolve (replica_t *self, gtx_t *gtx, bool committed);
/* True while a last resource of this session may have committed without a recorded outcome.  The session
 * cannot be closed before. */
bool replica_last_is_open (const reg_session_t *session);

/* --- three-phase commit */
/* Ends a transaction of which only the branches are known.  If no majority of them answers, or the session
 * has too many of them, it is forgotten (gtx is freed then). */
void replica_terminate (replica_t *self, gtx_t *gtx);

/* For a transaction that is preparing: true if nobody can have sent PreCommit, so the leader may abort alone.
 */
bool replica_is_first_terminator (const replica_t *self, const gtx_t *gtx);
/* The message that a branch needs in this state, or NONE. */
msg_type_t replica_member_message (const gtx_t *gtx, uint32_t place);
void replica_member_timer (replica_t *self, gtx_t *gtx);
void replica_from_member (replica_t *self, const msg_t *message);
/* True if a member's report can still give the log the outcome of this three-phase commit. */
bool replica_may_learn (const replica_t *self, const gtrid_t *gtrid);
void replica_elected_applied (replica_t *self, const rec_t *record, bool valid);

/* --- inquiries */
void replica_inquiry (replica_t *self, const msg_t *message);
/* Answers an agent that the transaction may still be decided. */
void replica_inquiry_pending (replica_t *self, const msg_t *question);
void replica_outcome_query (replica_t *self, const msg_t *message);
void replica_rollback (replica_t *self, const msg_t *message);
void replica_resolve (replica_t *self, const event_t *event);

/* --- agents */
void replica_agent_hello (replica_t *self, const msg_t *message);
/* A follower remembers the agent, to be able to serve the agent at once after winning an election. */
void replica_agent_noted (replica_t *self, const msg_t *message);
/* See EVENT_AGENT_FORGET. */
int replica_agent_forget (replica_t *self, const char *name);
/* Notes the journal's counter from a member's message. */
void replica_agent_said (replica_t *self, const msg_t *message, uint64_t journal);
/* Returns the highest counter of this agent's journal that the replica has received. */
uint64_t replica_heard (const replica_t *self, const char *name);
/* Greets all agents, because this replica now leads or the members of the group have changed. */
void replica_agents_welcome (replica_t *self);
/* Returns the registered agent with this name, or NULL. */
const replica_agent_t *replica_agent (const replica_t *self, const char *name);
/* Returns the entry of the agent's registration for this resource manager, or NULL. */
const rm_entry_t *replica_agent_offer (const replica_agent_t *agent, const char *rm);
/* False if the agent still follows another cluster, whose cursors and markers it reads. */
bool replica_agent_is_ours (const replica_t *self, const replica_agent_t *agent);
/* For how long the agent has been unreachable; 0: it was heard recently. */
uint64_t replica_agent_silent_ms (const replica_t *self, const replica_agent_t *agent);
/* The message shows an epoch that this log does not have, so the replica must lead with a higher one. */
void replica_campaign_above (replica_t *self, const msg_t *message, epoch_t epoch);

/* --- databases */
replica_database_t *replica_database (replica_t *self, const reg_rm_t *rm);
void replica_databases_forget (replica_t *self);
/* Proposes to choose the agent for each resource manager where it holds its lock and the place is free. */
void replica_consider (replica_t *self, const replica_agent_t *agent);
void replica_agent_applied (replica_t *self, const rec_t *record);
/* Proposes to remove the resource managers of this agent, except those that `alive` (unless NULL) still
 * offers. Returns their number. */
uint32_t replica_release (replica_t *self, const char *name, const replica_agent_t *alive);
/* True if another agent is chosen for another database with this name.  Even if that agent is dead, this one
 * does not take its place: the orders for one database would go to the other.  *error says so. */
bool replica_is_namesake (const replica_t *self, const replica_agent_t *agent, const rm_entry_t *offer,
                          errinfo_t *error);
/* Returns the agent that the directory names: the chosen one, or one that offers the resource manager while
 * none is chosen.  NULL: that agent has not registered it. */
const replica_agent_t *replica_agent_of (const replica_t *self, const char *rm);
/* Returns the standing of the chosen agent, under its present lock. */
standing_t replica_standing (const replica_t *self, const char *rm);
/* Returns the agent that gets the orders for this resource manager, or NULL: its standing is not ACCEPTED. */
const replica_agent_t *replica_server_of (const replica_t *self, const char *rm);
/* True if an answer of the database counts that was given under this lock. */
bool replica_lock_counts (const replica_t *self, const char *rm, uint64_t lock);
/* True if the history keeps too many entries for the sweep of this database. */
bool replica_is_overdue (const replica_t *self, const char *rm);
/* True if no lost value of the log can concern the transaction: its session was opened under this leader, or
 * the session's mark passed it while all databases had accepted the log. */
bool replica_knows_all_of (const replica_t *self, const gtrid_t *gtrid);
/* True if "no record" proves that the transaction was not committed.  Otherwise the log may have lost its
 * commit. */
bool replica_may_presume (const replica_t *self, const gtrid_t *gtrid);
/* Like replica_may_presume, for a transaction whose branches are known. */
bool replica_may_abort (const replica_t *self, const gtx_t *gtx);
/* See EVENT_ACCEPT_LOG. */
int replica_accept_log (replica_t *self);
/* A Loss record was applied, so the markers of all databases are judged anew. */
void replica_databases_lost (replica_t *self);

/* --- the directory */
void replica_send_directory (replica_t *self, uint64_t route);
/* Gives the directory a new version, and sends it to all sessions. */
void replica_directory_changed (replica_t *self);

/* --- sweeps */
void replica_sweep_request (replica_t *self, const msg_t *request);
/* Proposes a Swept record for each cursor that has moved past entries of the history, in either direction. */
void replica_record_cursors (replica_t *self);

/* The fate of a marker in the state `committed`. */
typedef enum marker_verdict {
    VERDICT_WAIT,       /* the protocol or a sweep will deal with the marker */
    VERDICT_HEURISTIC,  /* no sweep would delete the marker, so a Heuristic record must make it due */
    VERDICT_UNLOGGED,   /* the log has no outcome, and has a reason for that; an operator must look at it */
    VERDICT_UNLEARNED,  /* the log must learn the commit from a member before the database accepts it */
    VERDICT_UNEXPLAINED /* the log has no outcome, so it may be an older copy */
} marker_verdict_t;
/* Judges a marker that is not due.  has_gap: the log has forgotten entries after the database's cursor. */
marker_verdict_t replica_verdict (const replica_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token,
                                  bool has_gap);
/* Judges a marker without an outcome that is no sign of a restored log. */
marker_verdict_t replica_verdict_presumed (const replica_t *self, const gtrid_t *gtrid);
/* Judges an unexplained marker of the kind MEMBER.  The members may have committed without the log, or the
 * log may have lost their Commit.  Either way, no low-water mark may count as sure before the log has
 * the outcome, because such a mark would roll back a branch that is still prepared.  If the log can no longer
 * learn the commit, operators must see the marker, because no sweep checks the other branches. */
marker_verdict_t replica_verdict_of_member (const replica_t *self, const gtrid_t *gtrid);

#endif
