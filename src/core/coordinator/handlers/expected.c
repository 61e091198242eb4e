/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/expected.h"

#include <string.h>

#include "core/coordinator/tables/gtx_table.h"
#include "core/protocol/markers.h"

static void s_add (buffer_t *markers, const gtrid_t *gtrid, const branch_ref_t *branch, marker_kind_t kind)
{
    marker_t marker = marker_of (gtrid, branch->token, kind);
    buffer_add (markers, &marker, sizeof marker);
}

static void s_list_commit (const state_rm_t *rm, const outcome_t *outcome, buffer_t *markers)
{
    for (uint32_t i = 0; i < outcome->n_branches; i++)
        if (strcmp (outcome->branches[i].rm, rm->rm) == 0 && outcome_expects_marker (outcome, i))
            s_add (markers, &outcome->gtrid, &outcome->branches[i], MARKER_EXPECTED);
}

static void s_list_votes (const state_rm_t *rm, const gtx_t *gtx, buffer_t *markers)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        const gtx_branch_t *branch = &gtx->branches[i];
        if (branch->vote == VOTE_YES && branch->ref.marked && strcmp (branch->ref.rm, rm->rm) == 0)
            s_add (markers, &gtx->gtrid, &branch->ref, MARKER_VOTED);
    }
}

/* A commit that the log has learned from its participants does not say which branches have markers.  The
 * agent's acknowledgement will tell. */
static void s_list_learned (const state_rm_t *rm, const gtx_t *gtx, buffer_t *markers)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        const gtx_branch_t *branch = &gtx->branches[i];
        bool may_have_marker = !branch->ref.marked && !branch->ref.read_only;
        if (may_have_marker && !branch->done && strcmp (branch->ref.rm, rm->rm) == 0)
            s_add (markers, &gtx->gtrid, &branch->ref, MARKER_VOTED);
    }
}

void expected_list (const leadership_t *self, const state_rm_t *rm, uint64_t accepted_slot, buffer_t *markers)
{
    const state_t *log = self->state;
    HASH_EACH (&log->outcomes, const outcome_t, outcome) {
        bool is_provable = outcome->gtrid.cluster == log->cluster &&
                           !state_may_lack_marker (log, rm, outcome->gtrid.session, outcome->slot);
        if (outcome->commit && is_provable && (accepted_slot == 0 || outcome->slot > accepted_slot))
            s_list_commit (rm, outcome, markers);
    }

    HASH_EACH (gtx_table_all (self->table), const gtx_t, gtx) {
        bool may_commit = !gtx_is_decided (gtx) && gtx->state != GTX_ABORT_LOGGING;
        if (may_commit && gtx->gtrid.cluster == log->cluster)
            s_list_votes (rm, gtx, markers);
        if (gtx_is_committed (gtx) && gtx->gtrid.mode == MODE_3PC && gtx->gtrid.cluster == log->cluster)
            s_list_learned (rm, gtx, markers);
    }
}
