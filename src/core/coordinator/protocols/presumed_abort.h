/* SPDX-License-Identifier: Apache-2.0 */
/*
 * presumed_abort.h - what it means that the log has no outcome of a transaction.
 *
 * Two-phase commit presumes that such a transaction is aborted (Mohan, Lindsay and Obermarck, 1986).  That is
 * true only if the log would have a Commit, had there been one, and if no Commit can follow.  Every answer
 * about a transaction without an outcome begins with presumed_abort_meaning.
 */
#ifndef CORE_COORDINATOR_PROTOCOLS_PRESUMED_ABORT_H
#define CORE_COORDINATOR_PROTOCOLS_PRESUMED_ABORT_H

#include "core/coordinator/leadership.h"

/* The meanings, in the order in which they are tested.  The first one that applies counts. */
typedef enum absence {
    /* This log has never opened the session. */
    ABSENCE_FOREIGN,
    /* The log may have had the outcome, and has forgotten those of that age. */
    ABSENCE_FORGOTTEN,
    /* An operator has accepted that the log is an older copy, whose lost part may have had the outcome. */
    ABSENCE_LOST,
    /* The participants of a three-phase commit decide, and can still report their decision. */
    ABSENCE_PARTICIPANTS_DECIDE,
    /* The participants may have decided, but the log no longer waits for their report (state_is_over). */
    ABSENCE_UNREPORTED,
    /* The application can still commit the transaction. */
    ABSENCE_OPEN,
    /* No Commit can follow.  But the log may be an older copy, until every database has checked it. */
    ABSENCE_UNCHECKED,
    /* No prepared branch was committed, or will be.  A commit in one phase leaves no record, and nor does one
       that has only read. */
    ABSENCE_ABORTED
} absence_t;

/* Facts that a request adds to the log.  Each one excludes some meanings; all false: the request has none. */
typedef struct evidence {
    bool is_swept; /* the branch's database has swept all that the log has forgotten: not FORGOTTEN */
    bool is_young; /* the transaction began under this leader: not LOST or UNCHECKED */
    bool has_no_participants; /* no branch can decide: not PARTICIPANTS_DECIDE or UNREPORTED */
    bool cannot_commit;       /* neither the participants nor the application can commit: also not OPEN */
    bool awaits_only_asker;   /* see log_trust_awaits_only_blocked */
} evidence_t;

/* Returns the first meaning that applies.  Call this only if state_recall has found no outcome.  The caller
 * chooses the answer (for example handlers/inquiry.c). */
absence_t presumed_abort_meaning (const leadership_t *self, const gtrid_t *gtrid, evidence_t evidence);

#endif
