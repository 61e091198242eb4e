/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agent_rig.h - the core of one agent, with a test in the place of its leader,
 * its applications and its database.
 *
 * The rig collects what the agent sends and requests.  Nothing is answered unless
 * the test does it, so a test can put the answers in any order.  Only the rows of
 * three-phase commits are read at once.
 */
#ifndef UNIT_AGENT_RIG_H
#define UNIT_AGENT_RIG_H

#include "../core_database.h"
#include "core/agent/agent.h"

enum { RIG_CLUSTER = 0xc1, RIG_SESSION = 5, RIG_CLIENT = 77, RIG_KEPT = 4096, RIG_DATABASE = 0xda7a };

typedef struct rig {
    agent_config_t config; /* of the next agent; it has one resource manager, "bank" */
    agent_t *agent;
    uint64_t now_ms;
    epoch_t epoch;   /* of the leader */
    uint64_t lock;   /* of the last RECOVER */
    cursor_t cursor; /* as the database has it */
    uint64_t n;      /* of the last transaction */
    msg_t *sent[RIG_KEPT];
    unsigned n_sent;
    work_t work[RIG_KEPT];
    unsigned n_work;
    db_t db;      /* keeps only the rows of three-phase commits */
    msg_t *taken; /* the message that rig_take has returned last */
} rig_t;

/* Fixtures for cmocka.  The agent is not started, so a test can change config first. */
int rig_setup (void **state);
int rig_teardown (void **state);

/* Starts an agent in place of the one before.  Its first RECOVER is waiting. */
void rig_start (rig_t *self);

/* Starts an agent, and runs it until the leader has accepted the agent for the database. */
void rig_serve (rig_t *self);

int rig_event (rig_t *self, agent_event_t event);

/* Lets time pass.  Questions about waits for locks are answered with an empty list meanwhile. */
void rig_pass (rig_t *self, uint64_t ms);

/* Carries out the batches of rows, until the agent has no more. */
void rig_sync (rig_t *self);

/* --- messages --- */

/* Returns a message about a branch, from the leader or the application. */
msg_t rig_about (const rig_t *self, msg_type_t type, const branch_id_t *id);

/* Delivers a message, and releases its body. */
int rig_deliver (rig_t *self, msg_t message);

/* closed: a session that the leader calls closed, or 0. */
void rig_welcome (rig_t *self, uint64_t closed);

/* Returns the leader's answer to a SWEEP_REQUEST, with nothing to sweep. */
msg_t rig_sweep (const rig_t *self, rm_state_t rm_state);

/* Removes and returns the oldest message of this type, or NULL.  It is valid until the next call. */
const msg_t *rig_take (rig_t *self, msg_type_t type);

/* The same, but the test fails without such a message. */
const msg_t *rig_expect (rig_t *self, msg_type_t type);

void rig_drop_messages (rig_t *self);

/* --- work --- */

/* Returns the oldest waiting item of this kind, or NULL. */
const work_t *rig_work (const rig_t *self, work_op_t op);

/* Removes and returns the oldest item of this kind, which must exist. The result has no body. */
work_t rig_take_work (rig_t *self, work_op_t op);

/* Answers the oldest item of the kind done.op. */
void rig_done (rig_t *self, work_done_t done);
void rig_answer (rig_t *self, work_op_t op, work_status_t status);

/* Answers the waiting RECOVER or SCAN, or lets time pass until there is one.  The cursor is filled in. */
void rig_scan (rig_t *self, scan_t scan);

/* --- branches --- */

/* Returns the id of a branch in a new transaction, with a token that the agent has not drawn. */
branch_id_t rig_id (rig_t *self, commit_mode_t mode);

/* Returns the first statement of a branch. */
msg_t rig_exec (const rig_t *self, const branch_id_t *id, bool last);

/* Returns a branch that has run one statement. */
branch_id_t rig_active (rig_t *self, commit_mode_t mode);

/* Returns a branch that was prepared with its only statement. */
branch_id_t rig_prepared (rig_t *self);

/* Lets a scan list only this branch as prepared. */
void rig_find (rig_t *self, const branch_id_t *id);

/* Delivers PHASE2_COMMIT or PHASE2_ROLLBACK for a branch with a marker. */
void rig_decide (rig_t *self, const branch_id_t *id, bool commit);

/* Returns the operator's view of a branch. The state is NULL if the branch has ended. */
branch_view_t rig_view (const rig_t *self, const branch_id_t *id);

#endif
