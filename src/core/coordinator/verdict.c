/*
 * verdict.c - what the log says about a marker that a database still has.
 *
 * A marker in the state `committed` proves that its branch has committed.  Most
 * of them only wait for the sweep.  Any other one has one of two causes.  Either
 * somebody has committed the branch by hand, or this log is an older copy that
 * lacks the Commit.  The marker cannot tell which, so it never commits anything:
 * the Commit that was lost need not have listed every prepared branch.
 */
#include <string.h>

#include "core/coordinator/private.h"

/* True if this leader is recording the transaction's commit, or has recorded it.  A transaction that is only
 * running explains no marker: its client repeats the request to a restored log, too. */
static bool s_commits (const gtx_t *gtx)
{
    return gtx->state == GTX_COMMIT_LOGGING || gtx->state == GTX_COMMITTING || gtx->state == GTX_ENDING;
}

static marker_verdict_t s_of_decided (const gtx_t *gtx, const decision_t *decision, const char *rm,
                                      uint64_t token)
{
    if (!decision->ended)
        return VERDICT_WAIT;
    int place = gtx && gtx->state == GTX_ABORTING ? gtx_find (gtx, rm, token) : -1;
    if (place >= 0 && !gtx->branches[place].done)
        return VERDICT_WAIT; /* phase 2 will report the heuristic commit, and tell the client */
    return VERDICT_HEURISTIC;
}

/* True if the log has had a session of this number, and may have forgotten this transaction of it. */
static bool s_may_be_forgotten (const registry_t *log, const gtrid_t *gtrid)
{
    return registry_session_state (log, gtrid->session) != SESSION_NEVER &&
           registry_is_forgotten (log, gtrid);
}

marker_verdict_t replica_verdict (const replica_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token,
                                  bool has_gap)
{
    const registry_t *log = &self->registry;
    const gtx_t *gtx = replica_transaction (self, gtrid);
    decision_t decision;
    if (gtrid->session == 0 || gtrid->n == 0 || gtrid->n != PAST_N (gtrid->n))
        return VERDICT_UNLOGGED; /* no transaction has such a name */
    if (registry_recall (log, gtrid, &decision))
        return s_of_decided (gtx, &decision, rm, token);
    if (gtx && s_commits (gtx))
        return VERDICT_WAIT;
    /* An Intent explains only the marker of the last resource.  All other branches commit after the Commit.
     */
    const intent_t *intent = registry_intent (log, gtrid);
    if (intent && intent->token == token && strcmp (intent->rm, rm) == 0)
        return VERDICT_WAIT;
    if (gtrid->session < log->lost)
        return intent ? VERDICT_WAIT : VERDICT_UNLOGGED;
    if (has_gap && s_may_be_forgotten (log, gtrid))
        return VERDICT_UNLOGGED;
    /* Only a session of an earlier leadership can reject the log.  A lost later leadership would show in the
     * cursor, so a marker with a higher session number is forged, and no Loss would cover it. */
    if (gtrid->session < registry_first_number (log) && !replica_knows_all_of (self, gtrid))
        return VERDICT_UNEXPLAINED;
    return replica_verdict_presumed (self, gtrid);
}

/* Judges a marker that has no outcome, and does not reject the log.  An operator can delete UNLOGGED
 * markers, so the verdict is WAIT while the transaction can still be decided. */
marker_verdict_t replica_verdict_presumed (const replica_t *self, const gtrid_t *gtrid)
{
    const registry_t *log = &self->registry;
    const reg_session_t *session = registry_session (log, gtrid->session);
    session_state_t state = registry_session_state (log, gtrid->session);
    if (state == SESSION_NEVER)
        return VERDICT_UNLOGGED;
    if (registry_intent (log, gtrid) || (state == SESSION_OPEN && gtrid->n >= session->low))
        return VERDICT_WAIT;
    if (protocol_of (gtrid)->members_decide) /* the members may have committed it without the group */
        return registry_is_over (log, session, gtrid->n) ? VERDICT_UNLOGGED : VERDICT_WAIT;
    return replica_may_presume (self, gtrid) ? VERDICT_HEURISTIC : VERDICT_UNLOGGED;
}

marker_verdict_t replica_verdict_of_member (const replica_t *self, const gtrid_t *gtrid)
{
    const registry_t *log = &self->registry;
    if (registry_session_state (log, gtrid->session) == SESSION_NEVER)
        return VERDICT_UNEXPLAINED;
    bool can_learn = registry_session (log, gtrid->session) && !registry_is_forgotten (log, gtrid);
    return can_learn ? VERDICT_UNLEARNED : VERDICT_UNLOGGED;
}
