/* SPDX-License-Identifier: Apache-2.0 */
/*
 * verification.h - decides whether the agent's copy of a database may take new branches.
 *
 * Under a new lock the agent may have reached a promoted standby or a restored backup.  So it looks for the
 * markers of all commits that the leader lists, before it sweeps them.  If one is missing, the agent stores
 * a hold in the database, and the copy takes no new branch until an operator consents.
 *
 *   due         No new branch begins, because the copy may lack a commit.
 *   unsettled   The same, because the copy lacks the branch of a transaction that may still commit.
 *   admitting   Branches begin.  The last check has missed nothing, or maintenance has blocked it.  The next
 *               order is checked again.
 *   lacking     A commit is missing.  The hold must be stored before the cursor moves past that commit.
 *   accepted    An operator has consented.  The hold is released when the sweep has caught up.
 *   done        The sweep has caught up.  Branches begin, unless the database is held.
 *
 * database.c runs the work that this machine asks for.
 */
#ifndef CORE_AGENT_DATABASE_VERIFICATION_H
#define CORE_AGENT_DATABASE_VERIFICATION_H

#include "core/agent/context.h"

typedef struct verification verification_t;

/* The work that must precede the sweep of an order. */
typedef enum verification_step : uint8_t {
    VERIFICATION_NO_STEP,
    VERIFICATION_CHECK, /* WORK_VERIFY */
    VERIFICATION_HOLD   /* WORK_HOLD */
} verification_step_t;

verification_t *verification_new (context_t *context, uint8_t rm);
void verification_destroy (verification_t **self_p);

/* Takes the result of a scan.  With is_first, it has read the hold, and the verification begins. */
void verification_scanned (verification_t *self, const scan_t *scan, bool is_first);

/* Verifies the copy again, because the leader may have served another one meanwhile. */
void verification_repeat (verification_t *self);

/* Takes an order of the leader for the present cursor. */
[[nodiscard]] verification_step_t verification_take_order (verification_t *self, const msg_t *order);

/* Takes the result of WORK_VERIFY for this order. */
[[nodiscard]] verification_step_t verification_checked (verification_t *self, const msg_t *order,
                                                        copy_state_t copy);

/* Call this when maintenance has locked the table of the markers. */
void verification_blocked (verification_t *self);

/* Call this when an order without `more` is carried out.  True: WORK_HOLD must now release the hold. */
[[nodiscard]] bool verification_caught_up (verification_t *self);

/* Fills in WORK_HOLD.  cursor is the present one of the database. */
void verification_plan_hold (const verification_t *self, const cursor_t *cursor, work_t *work);

/* Call this when that work has succeeded. */
void verification_hold_written (verification_t *self, const cursor_t *hold);

/* Takes the consent of an operator who has repaired the database.  The verification must be done. */
void verification_accept (verification_t *self);

bool verification_is_done (const verification_t *self);

/* Returns since when the agent has been waiting for the leader's orders to verify the copy.  NEVER_MS: it
 * is in no hurry. */
uint64_t verification_urgent_since_ms (const verification_t *self);

/* Fills in what a SWEEP_REQUEST says about the verification. */
void verification_describe (const verification_t *self, msg_sweep_request_t *request);

#endif
