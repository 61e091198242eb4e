/*
 * private.h - internal interface of a replica, shared by its source files.
 *
 *   replica.c    start, leadership, dispatch of events
 *   sessions.c   sessions and their leases
 *   commit.c     common part of all commit protocols: commit requests, votes, phase 2
 *   two_phase.c, three_phase.c, paxos_commit.c    the differences between them (protocol_t)
 *   last.c       the last resource
 *   inquiry.c    questions about outcomes: from agents, applications, operators
 *   heuristic.c  branches that ended differently from their transaction
 *   names.c      nodes and locks: connects core/names with sessions and commits
 *   agents.c     registration, directory, whether agents accept this log
 *   read.c       questions to a leader that has no lease
 *   view.c       the state for operators
 *
 * transaction.c, registry*.c and history.c have headers of their own.
 */
#ifndef CORE_COORDINATOR_PRIVATE_H
#define CORE_COORDINATOR_PRIVATE_H

#include "core/coordinator/transaction.h"
#include "core/common/hlc.h"
#include "core/paxos/paxos.h"
#include "core/coordinator/registry.h"
#include "core/coordinator/replica.h"
#include "core/paxos/vote_table.h"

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
    epoch_t epoch;    /* the highest epoch that its journal has noted */
    uint64_t said;    /* how many answers of its members this replica has received (msg_t.journal) */
    bool refuses;     /* the agent does not accept this log */
    gtrid_t bypassed; /* an owner commits its branch, and the agent has not heard of that; none: it has */
    uint32_t n_rms;
    rm_entry_t rms[];
} replica_agent_t;

enum { REFUSALS = 8 }; /* which operators are told of */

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
    refusal_t refusals[REFUSALS];
    names_server_t *names_server; /* while it leads */
    list_t waits;                 /* for locks, as agents told last (deadlock.c) */
    uint64_t directory;           /* version of the directory of agents */
    uint64_t slot_due_ms;         /* when agents that were bypassed are told */
    uint64_t lease_due_ms;        /* when leases are checked next */
    uint64_t greedy;              /* a peer that has its share of sessions ... */
    uint64_t greedy_until_ms;     /* ... as was counted not long ago */
    uint64_t aged_ms;             /* when the last AGE was applied, or this replica started */
    uint64_t age_due_ms;          /* when the next Age record is due */
    uint64_t
        votes_held_ms; /* until then no Paxos Commit begins, because the members of the group will change */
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
/* Proposes the record.  Its effects happen when it is applied.  Returns its slot. */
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
/* The log lacks values that an agent has seen: closes all sessions of that time. */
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
/* Forgets what only this leader knows, as if another one had followed it.  Whoever needs the outcome asks
 * again. */
void replica_transaction_forget (replica_t *self, gtx_t *gtx);
void replica_commit (replica_t *self, const msg_t *message);
void replica_vote (replica_t *self, const msg_t *message);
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
/* Tells the agent that it can forget the branch.  heur: its recorded heuristic end, if any. */
void replica_tell_ended (replica_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token, heur_t heur);
/* Continues phase 2 of every transaction with a Commit record but no End record. */
void replica_resume_all (replica_t *self);
/* Forgets all running transactions.  A new leader knows only what is in the log, and asks for the rest. */
void replica_transactions_forget (replica_t *self);
/* Sends the pending messages again at once, for example when an agent has registered. */
void replica_transaction_wake (replica_t *self, gtx_t *gtx, const replica_agent_t *agent);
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

/* --- names */
void replica_names_lead (replica_t *self);
void replica_names_message (replica_t *self, const msg_t *message);
void replica_names_applied (replica_t *self, uint64_t slot, const rec_t *record, bool valid);
/* The session's close must wait: releases its locks now. */
void replica_names_lapse (replica_t *self, const reg_session_t *session);
int replica_names_break (replica_t *self, const char *lock);
/* Takes the items of a commit request.  False: its sender may not use them, and it is being aborted. */
bool replica_names_admit (replica_t *self, gtx_t *gtx, const msg_t *message);
/* Proposes the Commit record with its items, as soon as the caches allow it. */
void replica_names_commit (replica_t *self, gtx_t *gtx);
/* Notes which condition fails, as the reason of a rollback.  refused: its Commit was applied as an Abort. */
void replica_names_blame (const replica_t *self, gtx_t *gtx, const blob_t *items, bool refused);

/* --- deadlocks */
/* An agent tells who waits for whom. */
void replica_lock_waits (replica_t *self, const msg_t *message);
void replica_waits_forget (replica_t *self);

/* --- heuristics */
/* Records a heuristic end.  seen: the agent has reported it; otherwise an operator answers for the branch,
 * until the agent reports. */
void replica_propose_heuristic (replica_t *self, const gtrid_t *gtrid, const branch_ref_t *branch,
                                heur_t heur, const char *text, bool seen);
/* A branch reports that it did not end as decided. */
void replica_heuristic (replica_t *self, const gtx_t *gtx, gtx_branch_t *branch, const msg_t *message);
/* Answers an agent that asks whether it may forget a heuristic end.  True: not yet, and the question is
 * handled.  decision: NULL if none is recorded. */
bool replica_inquiry_heuristic (replica_t *self, const msg_t *question, const reg_session_t *session,
                                const decision_t *decision);
/* An agent acknowledges a branch for which an operator had answered. */
void replica_heuristic_seen (replica_t *self, const msg_t *message);
void replica_heuristic_applied (replica_t *self, const rec_t *record);

/* --- commit protocols */
/* The differences between the commit protocols.  Their common part is in commit.c. */
typedef struct protocol {
    bool members_decide; /* the agents can decide without the coordinator, and report the outcome later */
    bool votes_travel;   /* a vote can come with the reply to the last statement */
    bool may_be_unknown; /* if an agent stays away, the application is told "unknown" after some time */
    bool takes_last;     /* one resource manager that cannot prepare can take part, as the last resource */
    /* Whether a transaction of this session can start to commit: TXC_OK, TXC_EOVERLOAD, or TXC_PENDING (not
     * now).  NULL: always. */
    int (*admit) (const replica_t *self, const reg_session_t *session);
    /* Whether prepare requests can be sent.  NULL: always. */
    bool (*is_ready) (const replica_t *self, const gtx_t *gtx);
    /* Adds the fields that this protocol needs to a message for a branch. */
    void (*fill) (replica_t *self, gtx_t *gtx, msg_t *message);
    /* All branches have voted yes or read-only. */
    void (*agreed) (replica_t *self, gtx_t *gtx);
    /* A branch has answered a final no. */
    void (*refused) (replica_t *self, gtx_t *gtx);
    /* A vote is missing, and the deadline has passed. */
    void (*give_up) (replica_t *self, gtx_t *gtx);
} protocol_t;

extern const protocol_t protocol_2pc, protocol_3pc, protocol_paxos;

/* Returns the protocol of a gtrid's mode. */
static inline const protocol_t *protocol_of (const gtrid_t *gtrid)
{
    return gtrid->mode == MODE_3PC     ? &protocol_3pc
           : gtrid->mode == MODE_PAXOS ? &protocol_paxos
                                       : &protocol_2pc;
}

/* --- Paxos Commit */
/* A vote for all acceptors (Paxos Commit), not only for the leader. */
bool replica_is_cast (const msg_t *message);
int replica_vote_cast (replica_t *self, const msg_t *message);
/* A record was applied: removes the votes that it makes superfluous. */
void replica_votes_applied (replica_t *self, const rec_t *record);
void replica_votes_sweep (replica_t *self); /* removes the votes of all decided transactions */
/* The log calls this function when an acceptor holds a vote.  bit: the acceptor's. */
void replica_voted (void *arg, uint32_t bit, const msg_t *message);
/* A new leader continues the transactions whose votes it has found. */
void replica_votes_recover (replica_t *self);
/* True while votes may decide a transaction of this session that has no record yet.  The session cannot be
 * closed before. */
bool replica_votes_are_open (const replica_t *self, const reg_session_t *session);
/* True if no votes are open, so the members of the group can change.  Otherwise no new votes are requested
 * for some time. */
bool replica_votes_let_change (replica_t *self);
/* Before sessions are closed without a question: false if votes have decided a transaction whose Commit is
 * not recorded yet.  From now on no votes do that. */
bool replica_votes_settle (replica_t *self);
/* Commits the transaction if its votes are in, and are enough. */
void replica_votes_decide (replica_t *self, gtx_t *gtx);
/* The votes have decided; the Commit record follows later. */
void replica_commit_lazily (replica_t *self, gtx_t *gtx);
/* Proposes a Commit record, which decides. */
void replica_propose_commit (replica_t *self, gtx_t *gtx);
/* Closes the session if nothing delays this any more. */
void replica_session_released (replica_t *self, reg_session_t *session);
/* Answers the waiting client, and keeps the answer for a repeated request. */
void replica_answer_waiting (replica_t *self, gtx_t *gtx, int code);
/* Rolls back.  The Abort record only serves to answer later questions, and nobody waits for it. */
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
/* An operator says what the last resource did, because it will never answer. */
void replica_last_resolve (replica_t *self, gtx_t *gtx, bool committed);
/* True while a last resource of this session may have committed without a recorded outcome.  The session
 * cannot be closed before. */
bool replica_last_is_open (const reg_session_t *session);

/* --- three-phase commit */
/* Ends a transaction of which only the branches are known.  If no majority of them answers, or the session
 * has too many of them, it is forgotten (gtx is freed then). */
void replica_terminate (replica_t *self, gtx_t *gtx);
/* The message that a branch needs in this state, or NONE. */
msg_type_t replica_member_message (const gtx_t *gtx, uint32_t place);
/* Adds the fields that members need of each other.  Two-phase commit uses it, too: an agent in doubt asks the
 * other agents. */
void replica_member_fill (replica_t *self, gtx_t *gtx, msg_t *message);
void replica_member_timer (replica_t *self, gtx_t *gtx);
void replica_from_member (replica_t *self, const msg_t *message);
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
/* A follower remembers the agent, so that it can serve it at once if it becomes the leader. */
void replica_agent_noted (replica_t *self, const msg_t *message);
/* An operator says that the agent is gone for good, with everything that it knew. */
int replica_agent_forget (replica_t *self, const char *name);
/* Notes the journal's counter from a member's message. */
void replica_agent_said (replica_t *self, const msg_t *message, uint64_t journal);
/* Returns the highest counter of this agent's journal that the replica has received. */
uint64_t replica_heard (const replica_t *self, const char *name);
/* An owner ends a branch without the agent of this resource manager.  That agent is told soon how far the log
 * goes, or it could not notice an older copy which lacks the decision. */
void replica_agent_bypassed (replica_t *self, const gtrid_t *gtrid, const char *rm);
void replica_agents_tell_slot (replica_t *self); /* at slot_due_ms */
void replica_agents_welcome (replica_t *self); /* greets all agents: this replica now leads, or the members of
                                                  the group have changed */
/* True if "no record" proves that the transaction was not committed.  Otherwise the log may have lost its
 * commit. */
bool replica_may_presume (const replica_t *self, const gtrid_t *gtrid);
/* Like replica_may_presume, for a transaction whose branches are known. */
bool replica_may_abort (const replica_t *self, const gtx_t *gtx);
void replica_send_directory (replica_t *self, uint64_t route);
const replica_agent_t *replica_agent_of (const replica_t *self, const char *rm);
/* For how long the agent has been unreachable; 0: it was heard recently. */
uint64_t replica_agent_silent_ms (const replica_t *self, const replica_agent_t *agent);

#endif
