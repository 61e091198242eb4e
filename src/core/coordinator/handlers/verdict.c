/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/verdict.h"

#include <string.h>

#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/log_trust.h"

/* True if this leader is recording the transaction's commit, or has recorded it.  A transaction that is only
 * running explains no marker: its client repeats the request to a restored log, too. */
static bool s_commits (const gtx_t *gtx)
{
    return gtx->state == GTX_COMMIT_LOGGING || gtx->state == GTX_COMMITTING || gtx->state == GTX_ENDING;
}

/* Judges the marker of a transaction whose outcome is in the log.  The marker of a commit that has ended is
 * due for the sweep, and never comes here.  So once the transaction has ended, the marker contradicts the
 * log. */
static marker_verdict_t s_of_decided (const gtx_t *gtx, const decision_t *decision, const char *rm,
                                      uint64_t token)
{
    if (!decision->ended)
        return VERDICT_WAIT;

    int index = gtx && gtx->state == GTX_ABORTING ? gtx_find (gtx, rm, token) : -1;
    if (index >= 0 && !gtx->branches[index].done)
        return VERDICT_WAIT; /* phase 2 will report the heuristic commit, and tell the client */
    return VERDICT_HEURISTIC;
}

/* True if the log has had a session of this number, and may have forgotten this transaction of it. */
static bool s_may_be_forgotten (const state_t *log, const gtrid_t *gtrid)
{
    return state_of_session (log, gtrid->session) != SESSION_NEVER && state_is_forgotten (log, gtrid);
}

marker_verdict_t verdict_of_marker (const leadership_t *self, const gtrid_t *gtrid, const char *rm,
                                    uint64_t token, bool has_gap)
{
    const state_t *log = self->state;
    const gtx_t *gtx = gtx_table_find (self->table, gtrid);
    decision_t decision;
    if (gtrid->session == 0 || gtrid->n == 0 || gtrid->n != PAST_N (gtrid->n))
        return VERDICT_UNLOGGED; /* no transaction has such a name */

    if (state_recall (log, gtrid, &decision))
        return s_of_decided (gtx, &decision, rm, token);
    if (gtx && s_commits (gtx))
        return VERDICT_WAIT;

    /* An Intent explains only the last resource's marker, because all other branches commit after the
     * Commit. */
    const intent_t *intent = state_intent (log, gtrid);
    if (intent && intent->token == token && strcmp (intent->rm, rm) == 0)
        return VERDICT_WAIT;

    /* An operator has accepted that the log may lack the commits of such a session, so its marker is no news.
     * With an Intent, the last resource will still be asked, and its answer gives the transaction an outcome.
     */
    bool is_before_loss = gtrid->session < log->lost;
    if (is_before_loss)
        return intent ? VERDICT_WAIT : VERDICT_UNLOGGED;

    /* The Commit may be among the entries that the log forgot before this database was checked. */
    if (has_gap && s_may_be_forgotten (log, gtrid))
        return VERDICT_UNLOGGED;

    /* Sessions are numbered in the order of leaderships, and only an earlier leadership can have written
     * records that this log lacks.  A session of this leadership has lost none.  A later leadership would
     * have shown in the database's cursor, so a marker that claims one is forged, and must not be able to
     * reject the log. */
    bool is_of_earlier_leadership = gtrid->session < state_first_session_of_leadership (log);
    if (is_of_earlier_leadership && log_trust (self->trust, gtrid) < TRUST_CERTAIN)
        return VERDICT_UNEXPLAINED;
    return verdict_presumed (self, gtrid);
}

marker_verdict_t verdict_presumed (const leadership_t *self, const gtrid_t *gtrid)
{
    const state_t *log = self->state;
    const state_session_t *session = state_session (log, gtrid->session);
    session_state_t state = state_of_session (log, gtrid->session);
    if (state == SESSION_NEVER)
        return VERDICT_UNLOGGED;

    if (state_intent (log, gtrid) || (state == SESSION_OPEN && gtrid->n >= session->low))
        return VERDICT_WAIT;

    /* The participants may have committed the transaction without the group. */
    if (protocol_of (self, gtrid)->participants_decide)
        return state_is_over (log, session, gtrid->n) ? VERDICT_UNLOGGED : VERDICT_WAIT;
    return log_trust (self->trust, gtrid) >= TRUST_ACCEPTED ? VERDICT_HEURISTIC : VERDICT_UNLOGGED;
}

marker_verdict_t verdict_of_participant (const leadership_t *self, const gtrid_t *gtrid)
{
    const state_t *log = self->state;
    if (state_of_session (log, gtrid->session) == SESSION_NEVER)
        return VERDICT_UNEXPLAINED;

    bool can_learn = state_session (log, gtrid->session) && !state_is_forgotten (log, gtrid);
    return can_learn ? VERDICT_UNLEARNED : VERDICT_UNLOGGED;
}
