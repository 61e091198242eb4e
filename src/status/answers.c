/* SPDX-License-Identifier: Apache-2.0 */
#include "status/answers.h"

const char *const answer_outcome_names[] = {
    [ANSWER_PENDING] = "pending",         [ANSWER_COMMITTED] = "committed",
    [ANSWER_ROLLED_BACK] = "rolled back", [ANSWER_MIXED] = "mixed",
    [ANSWER_HAZARD] = "hazard",           [ANSWER_UNKNOWN] = "TXC_UNKNOWN",
    [ANSWER_FORGOTTEN] = "TXC_FORGOTTEN", NULL};

const char *const answer_lock_state_names[] = {
    [ACQUISITION_HOLDS] = "holds", [ACQUISITION_WAITS] = "waits", [ACQUISITION_RELEASED] = "released", NULL};

const char *const gtx_decision_names[] = {
    [DECIDED_NOTHING] = "", [DECIDED_COMMIT] = "commit", [DECIDED_ROLLBACK] = "rollback", NULL};

const char *const branch_phase_names[] = {
    [BRANCH_ACTIVE] = "active",     [BRANCH_PREPARING] = "preparing", [BRANCH_READ_ONLY] = "read-only",
    [BRANCH_IN_DOUBT] = "in-doubt", [BRANCH_ENDING] = "ending",       NULL};

FIELDS_DEFINE (answer_success, ANSWER_SUCCESS)
FIELDS_DEFINE (answer_change, ANSWER_CHANGE)
FIELDS_DEFINE (answer_refusal, ANSWER_REFUSAL)
FIELDS_DEFINE (answer_redirection, ANSWER_REDIRECTION)
FIELDS_DEFINE (answer_tx_branch, ANSWER_TX_BRANCH)
FIELDS_DEFINE (answer_transaction, ANSWER_TRANSACTION)
FIELDS_DEFINE (answer_show, ANSWER_SHOW)
FIELDS_DEFINE (answer_running, ANSWER_RUNNING)
FIELDS_DEFINE (answer_in_doubt, ANSWER_IN_DOUBT)
FIELDS_DEFINE (answer_decision, ANSWER_DECISION)
FIELDS_DEFINE (answer_clients, ANSWER_CLIENTS)
FIELDS_DEFINE (answer_members, ANSWER_MEMBERS)
FIELDS_DEFINE (answer_acquisition, ANSWER_ACQUISITION)
FIELDS_DEFINE (answer_cache_wait, ANSWER_CACHE_WAIT)
FIELDS_DEFINE (answer_locks, ANSWER_LOCKS)
FIELDS_DEFINE (answer_branch, ANSWER_BRANCH)
FIELDS_DEFINE (answer_stray, ANSWER_STRAY)
FIELDS_DEFINE (answer_unserved, ANSWER_UNSERVED)
FIELDS_DEFINE (answer_branches, ANSWER_BRANCHES)
FIELDS_DEFINE (answer_committed, ANSWER_COMMITTED)
FIELDS_DEFINE (answer_repaired, ANSWER_REPAIRED)
FIELDS_DEFINE (answer_lock_wait, ANSWER_LOCK_WAIT)
FIELDS_DEFINE (answer_queued, ANSWER_QUEUED)
FIELDS_DEFINE (answer_queue, ANSWER_QUEUE)
FIELDS_DEFINE (answer_rm_error, ANSWER_RM_ERROR)
FIELDS_DEFINE (answer_waits, ANSWER_WAITS)
FIELDS_DEFINE (answer_examined, ANSWER_EXAMINED)
FIELDS_DEFINE (answer_examine, ANSWER_EXAMINE)
FIELDS_DEFINE (answer_step, ANSWER_STEP)
FIELDS_DEFINE (answer_rollback, ANSWER_ROLLBACK)
FIELDS_DEFINE (answer_activity, ANSWER_ACTIVITY)
