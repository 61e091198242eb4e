/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_check.h - the invariants, seen from outside.
 *
 * Each function is told of one observable event: a message leaves, an
 * application gets an answer, or a database changes a branch.  It compares this
 * event with what has really happened (sim_truth.h).
 */
#ifndef SIM_SIM_CHECK_H
#define SIM_SIM_CHECK_H

#include "core/protocol/participant_row.h"
#include "core/protocol/update.h"
#include "core/coordinator/replica.h"
#include "core/protocol/markers.h"
#include "sim.h"
#include "sim_truth.h"

/* --- waivers, sim_world.c */

/* Counts a waiver, once for each transaction.  With tx NULL, counts each call. */
void sim_waive (sim_t *sim, sim_tx_t *tx, sim_waiver_t waiver);

/* Reports that something contradicts an earlier outcome or promise of this transaction.  This is a violation,
 * unless the only copy of that outcome or promise was lost (sim_tx_t.limit). */
void sim_contradiction (sim_t *sim, sim_tx_t *tx, const char *name, const char *format, ...)
    __attribute__ ((format (printf, 4, 5)));

/* --- messages and answers, sim_check.c */

/* True if the transaction's decision lists the branch with this token. */
bool sim_check_is_listed (const sim_tx_t *tx, uint64_t token);

/* True if nothing can make the transaction commit any more. */
bool sim_check_is_rolled_back (const sim_t *sim, const sim_tx_t *tx);

/* True if something has happened to the transaction that can make a branch end against its outcome. */
bool sim_check_may_be_heuristic (const sim_t *sim, const sim_tx_t *tx);

/* True if the library has missed a branch without markers, and an agent has missed one with the same bit. */
bool sim_check_is_missed_twice (const sim_tx_t *tx);

/* A message leaves its process. */
void sim_check_from_coordinator (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message);
void sim_check_from_agent (sim_t *sim, const msg_t *message);
void sim_check_from_client (sim_t *sim, const msg_t *message);

/* A replica has processed an agent's INQUIRY. */
void sim_check_inquiry (sim_t *sim, const sim_coordinator_t *replica, const msg_t *inquiry);

/* An agent that knew this epoch has processed a message. */
void sim_check_obeyed (sim_t *sim, const sim_agent_t *agent, epoch_t known, const msg_t *message);

/* How much an answer to an application promises. */
typedef enum sim_promise {
    SIM_PROMISE_DECISION, /* the answer tells the decision; branches can still be open */
    SIM_PROMISE_ENDED,    /* the answer tells how the branches that voted yes have ended */
    SIM_PROMISE_SWEPT     /* all databases were swept before the question, so the log knows every end */
} sim_promise_t;

/* An application is told the outcome of a transaction. */
void sim_check_told (sim_t *sim, const char *who, sim_tx_t *tx, int code, sim_promise_t promise);

/* An application that has committed a branch by its own SQL gets this answer. */
void sim_check_own_commit (sim_t *sim, const char *who, const sim_tx_t *tx, int code);

/* The application is told "rolled back".  If it has prepared a branch early, the leader must have been asked;
 * and with has_waited it must have answered, or the branch must have ended. */
void sim_check_early_votes (sim_t *sim, const sim_tx_t *tx, bool has_waited);

/* A question that was asked at the time `since` gets this answer. */
void sim_check_answer (sim_t *sim, const char *who, const sim_tx_t *tx, int code, uint64_t since);

/* --- three-phase commit, sim_check_participant.c */

/* A participant's row has changed, or an attempt has become durable (place 0: in the group's log). */
void sim_check_participant (sim_t *sim, const sim_server_t *server, sim_branch_t *branch,
                            const participant_row_t *row);
void sim_check_attempt (sim_t *sim, sim_tx_t *tx, uint32_t place, uint64_t number, uint8_t kind);

/* Returns what the members have decided: VOTE_YES, VOTE_NO, or VOTE_NONE. */
uint8_t sim_check_decided (const sim_tx_t *tx);

/* True if a participant of this three-phase commit, or the group, can have lost its promises. */
bool sim_check_has_lost_participants (const sim_t *sim, const sim_tx_t *tx);

/* --- what databases do, sim_check_branch.c */

void sim_check_statement (sim_t *sim, const sim_branch_t *branch, const sim_statement_t *statement,
                          uint64_t incarnation);
void sim_check_prepared (sim_t *sim, const sim_branch_t *branch);
void sim_check_committed (sim_t *sim, sim_branch_t *branch);
/* by_op: a request has done it, not a crash or a lost session. */
void sim_check_rolled_back (sim_t *sim, sim_branch_t *branch, bool by_op);
void sim_check_foreign (sim_t *sim, const sim_branch_t *branch, const char *op);

/* An agent is about to end the session of this enlisted branch. */
void sim_check_session_ended (sim_t *sim, const sim_branch_t *branch);

/* A sweep is about to move the cursor, or to give a marker this state. */
void sim_check_cursor (sim_t *sim, const sim_server_t *server, const cursor_t *to);
void sim_check_swept (sim_t *sim, const sim_server_t *server, sim_branch_t *branch, sim_marker_t marker);

/* --- cuts, sim_check_snapshot.c */

/* A statement runs in this branch, of a reader or of a writer. */
void sim_check_read (sim_t *sim, sim_branch_t *branch);

/* A reader is told that its cut is whole.  sights: by the index of the resource manager. */
void sim_check_snapshot (sim_t *sim, const sim_tx_t *reader, const sim_sight_t *const *sights);

/* SNAPSHOT_READY or SNAPSHOT_CLOSED leaves a replica. */
void sim_check_cut_reply (sim_t *sim, const msg_t *message, sim_tx_t *reader);

/* This OUTCOME leaves a replica.  No commit may time out because it has waited for readers. */
void sim_check_not_held (sim_t *sim, const msg_t *message, const sim_tx_t *tx);

/* A replica has processed this event, and its update is not carried out yet. */
void sim_check_pause (sim_t *sim, sim_coordinator_t *replica, const event_t *event);

/* --- the end of a seed, sim_check_end.c */

/* All faults have stopped, and everything has come to rest. */
void sim_check_end (sim_t *sim);

/* True if the list has this marker of the branch. */
bool sim_check_lists (const blob_t *markers, const sim_branch_t *branch, marker_kind_t kind);

/* Checks from now on, again and again, that health objects while a branch is stuck. */
void sim_check_health_watch (sim_t *sim);

/* At the end: the transaction has changed the sum of all accounts, so health must object.  is_visible: a
 * branch that has ended against the decision has left a trace that txcoord can read. */
void sim_check_health_torn (sim_t *sim, sim_tx_t *tx, bool is_visible);

/* Notes that this Agent record is durable. */
void sim_check_chosen (sim_t *sim, const rec_t *record);

/* A Copy record is durable. */
void sim_check_copy (sim_t *sim, uint64_t slot, const rec_t *record);

#endif
