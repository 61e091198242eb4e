/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/protocols/presumed_abort.h"

#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/tables/log_trust.h"

absence_t presumed_abort_meaning (const leadership_t *self, const gtrid_t *gtrid, evidence_t evidence)
{
    const state_t *state = self->state;
    if (state_is_foreign (state, gtrid))
        return ABSENCE_FOREIGN;
    if (state_is_forgotten (state, gtrid) && !evidence.is_swept)
        return ABSENCE_FORGOTTEN;
    if (state_is_lost (state, gtrid) && !evidence.is_young)
        return ABSENCE_LOST;

    if (!evidence.cannot_commit) {
        const state_session_t *session = state_session (state, gtrid->session);
        if (protocol_of (self, gtrid)->participants_decide && !evidence.has_no_participants)
            return state_is_over (state, session, gtrid->n) ? ABSENCE_UNREPORTED
                                                            : ABSENCE_PARTICIPANTS_DECIDE;
        if (state_is_open (session, gtrid->n))
            return ABSENCE_OPEN;
    }

    if (log_trust (self->trust, gtrid) < TRUST_ACCEPTED && !evidence.is_young && !evidence.awaits_only_asker)
        return ABSENCE_UNCHECKED;
    return ABSENCE_ABORTED;
}
