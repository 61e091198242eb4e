/* SPDX-License-Identifier: Apache-2.0 */
/*
 * verdict.h - what the log says about a marker that a database still has.
 *
 * A marker in the state `committed` proves that its branch has committed.  Most
 * of them only wait for the sweep.  Any other one has one of two causes.  Either
 * somebody has committed the branch by hand, or this log is an older copy that
 * lacks the Commit.  The marker cannot tell which, so it never commits anything:
 * the Commit that was lost need not have listed every prepared branch.
 */
#ifndef CORE_COORDINATOR_HANDLERS_VERDICT_H
#define CORE_COORDINATOR_HANDLERS_VERDICT_H

#include "core/coordinator/leadership.h"

/* The fate of a marker in the state `committed`. */
typedef enum marker_verdict {
    VERDICT_WAIT,       /* the protocol or a sweep will deal with the marker */
    VERDICT_HEURISTIC,  /* no sweep would delete the marker, so a Heuristic record must make it due */
    VERDICT_UNLOGGED,   /* the log has no outcome, and has a reason for that; an operator must look at it */
    VERDICT_UNLEARNED,  /* the log must learn the commit from a participant before the database accepts it */
    VERDICT_UNEXPLAINED /* the log has no outcome, so it may be an older copy */
} marker_verdict_t;

/* Judges a marker that is not due.  has_gap: the log has forgotten entries after the database's cursor. */
marker_verdict_t verdict_of_marker (const leadership_t *self, const gtrid_t *gtrid, const char *rm,
                                    uint64_t token, bool has_gap);

/* Judges a marker for which the log has no outcome, after the caller has ruled out that it shows an older
 * copy of the log.  An operator can delete UNLOGGED markers, so the verdict is WAIT while the transaction can
 * still be decided. */
marker_verdict_t verdict_presumed (const leadership_t *self, const gtrid_t *gtrid);

/* Judges an unexplained marker that a participant of a three-phase commit has reported.  The participants may
 * have committed without the log, or the log may have lost their Commit.
 *
 *   UNEXPLAINED  The log never had the session, so it is an older copy.
 *   UNLEARNED    The log still has the session, and can record the commit.  The database must not accept
 *                the log before that, because "no record" would then roll back a branch that is still
 *                prepared.
 *   UNLOGGED     The log has forgotten the transaction.  No sweep will check its other branches, so an
 *                operator must see the marker. */
marker_verdict_t verdict_of_participant (const leadership_t *self, const gtrid_t *gtrid);

#endif
