/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agent.h - an agent: the participants' side of all commit protocols, as a
 * deterministic state machine.
 *
 * Statements, votes and decisions become work items for the resource managers
 * (protocol/work.h).  The agent never infers how a branch has ended: it asks the
 * database, whose markers tell (protocol/markers.h).  So it needs no disk.
 *
 * The agent consists of nine machines, none of which knows another one:
 *
 *   registration.h registration with the coordinator, and its epoch
 *   principals.h   the key that may use each session
 *   database.h     one for each resource manager: lock, scan, sweep
 *   open/          open branches: statements, prepare, one-phase commit
 *   resolve.h      branches that may be prepared: carries out the decision
 *   db_sessions.h  database sessions: waits for locks, dead applications
 *   replication.h  one for each resource manager: how far its standbys are
 *   three_phase/   participants of three-phase commits, and their rows
 *   stop.h         the planned stop
 *
 * agent.c routes the events, and passes the results of one machine to the next.
 *
 * The order of calls is new, step with AGENT_START, and further steps.  Only one thread at a time may call.
 */
#ifndef CORE_AGENT_AGENT_H
#define CORE_AGENT_AGENT_H

#include "base/buffer.h"
#include "core/agent/settings.h"
#include "core/agent/view.h"
#include "core/protocol/update.h"

typedef struct agent agent_t;

typedef enum agent_event_type {
    AGENT_START,     /* the first event */
    AGENT_MESSAGE,   /* message */
    AGENT_WORK_DONE, /* done */
    AGENT_TICK,      /* the time of agent_next_ms has come */
    AGENT_CLOCK,     /* only sets the time, from which the views compute their ages */
    AGENT_OPERATOR,  /* an operator ends the branch id.  vote YES: commit, NO: roll back */
    AGENT_LOOK,      /* scan and sweep every resource manager now */
    /* An operator has repaired the lost commits of the resource manager id.rm: delete their markers, and
     * clear the gap.  TXC_ENOTREADY: the database is not served; TXC_EPROTO: it has a gap, and older branches
     * there are still in doubt */
    AGENT_REPAIRED,
    AGENT_REVOKED,      /* the key that has begun the open branch id is revoked: roll the branch back */
    AGENT_DISCONNECTED, /* the application of the open branch id has closed its connection: roll the branch
                           back */
    AGENT_UNRESERVE, /* the client of `reservation` has gone, or its key is revoked: close the connection */
    AGENT_PAUSED,    /* `paused`: all statements at the resource manager id.rm that wait for memory now */
    AGENT_DRAIN      /* begin the planned stop, in which open branches have drain_ms to end */
} agent_event_type_t;

typedef struct agent_event {
    uint8_t type;
    uint8_t vote;
    uint64_t now_ms;
    const msg_t *message;
    const char *from;  /* MESSAGE: the coordinator's endpoint through which it came; NULL: not known */
    work_done_t *done; /* the agent takes done->body */
    branch_id_t id;
    const buffer_t *paused; /* wait_pair_t */
    uint32_t drain_ms;
    uint64_t reservation; /* reservation_view_t.number */
} agent_event_t;

agent_t *agent_new (const agent_config_t *config);
void agent_destroy (agent_t **self_p);

/* Processes one event.  Returns TXC_OK, or an error if a message or an operator's request was refused. */
int agent_step (agent_t *self, const agent_event_t *event, update_t *update);

/* Returns the time at which the next TICK is due; UINT64_MAX: never. */
uint64_t agent_next_ms (const agent_t *self);

/* True if the planned stop is over, so that the caller can close its connections. */
bool agent_has_stopped (const agent_t *self);

/* The endpoints behind routes are valid until the next step. */

/* Returns the endpoint for messages with ROUTE_LEADER, or NULL: the caller knows the only replica. */
const char *agent_leader (const agent_t *self);

/* Returns the i-th endpoint for messages with ROUTE_ALL, or NULL after the last one. */
const char *agent_coordinator_nth (const agent_t *self, uint32_t i);

/* Returns the endpoint of another agent for ROUTE_PEER (i), or NULL after the last one that is in use. */
const char *agent_peer (const agent_t *self, uint64_t route);

/* --- for operators and tests --- */

/* Calls visit for each branch that has not ended. */
void agent_each (const agent_t *self, branch_visit_fn *visit, void *arg);

/* Returns what the application calls this transaction, if it has a branch here, or "".  Valid until the next
 * step. */
const char *agent_label (const agent_t *self, const gtrid_t *gtrid);

/* Calls visit for each reserved connection that is not about to be closed. */
void agent_each_reservation (const agent_t *self, reservation_visit_fn *visit, void *arg);

/* True if the transaction is a snapshot or a question at this agent, or was one lately.  These always end
 * with a rollback. */
bool agent_is_uncounted (const agent_t *self, const gtrid_t *gtrid);

void agent_database (const agent_t *self, uint32_t rm, database_view_t *view);

/* True if the agent holds its lock in this database, and the leader has chosen it to serve there. */
bool agent_rm_is_up (const agent_t *self, uint32_t rm);

typedef struct agent_status {
    uint64_t cluster, incarnation;
    epoch_t epoch;
    bool registered, draining;
    uint32_t active, prepared, ended, quarantined;
    uint64_t commits, rollbacks, inquiries, heuristics, dropped;
    uint64_t denied;       /* the dropped requests that were about a session of another key */
    uint64_t terminations; /* how often the agent has tried to end a three-phase commit without a leader */
} agent_status_t;
void agent_status (const agent_t *self, agent_status_t *status);

/* Returns for how long no leader has answered, not even with a refusal. */
uint64_t agent_silent_ms (const agent_t *self);

/* Returns why the agent refuses the leader that answers, or "".  Valid until the next step. */
const char *agent_refusal (const agent_t *self);

#endif
