#include "core/coordinator/handlers/inquiry.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/protocols/heuristic.h"
#include "core/coordinator/protocols/orders.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/gtx_table.h"

static msg_t *s_reply (leadership_t *self, const msg_t *question, msg_type_t type)
{
    msg_t *reply = update_message (self->context->update, type, question->route);
    reply->gtrid = question->gtrid;
    reply->token = question->token;
    memcpy (reply->rm, question->rm, sizeof reply->rm);
    reply->epoch = self->context->epoch;
    return reply;
}

static void s_tell_pending (leadership_t *self, const msg_t *question, int code)
{
    s_reply (self, question, MSG_INQUIRY_PENDING)->inquiry_pending.code = code;
}

static void s_tell_ended (leadership_t *self, const msg_t *question, int code)
{
    msg_t *reply = s_reply (self, question, MSG_ENDED);
    reply->ended.code = code;
    reply->ended.heur = question->inquiry.heur;
}

/* This log can neither tell the outcome nor decide it any more, so a prepared branch needs an operator.  A
 * branch that wrote nothing is released instead, because it would hold its read locks for ever. */
static void s_tell_undecidable (leadership_t *self, const msg_t *question, int code)
{
    if (question->inquiry.read_only && question->gtrid.cluster == self->state->cluster)
        s_tell_ended (self, question, TXC_FORGOTTEN);
    else
        s_tell_pending (self, question, code);
}

/* The vote with which the branch committed; NULL: it is no longer kept. */
static const branch_ref_t *s_vote (const leadership_t *self, const msg_t *question)
{
    const outcome_t *outcome = state_outcome (self->state, &question->gtrid);
    int place = outcome ? outcome_find (outcome, question->rm, question->token) : -1;
    if (place >= 0)
        return &outcome->branches[place];
    const gtx_t *gtx = gtx_table_find (self->table, &question->gtrid);
    place = gtx ? gtx_find (gtx, question->rm, question->token) : -1;
    return place < 0 ? NULL : &gtx->branches[place].ref;
}

static void s_tell_outcome (leadership_t *self, const msg_t *question, bool commit)
{
    const branch_ref_t *vote = commit ? s_vote (self, question) : NULL;
    msg_t *reply =
        orders_end (self, question->route, &question->gtrid, question->rm, question->token, commit);
    reply->phase2.read_only = question->inquiry.read_only;
    reply->phase2.marked = vote && vote->marked;
}

/* The transaction is still running here.  It may not list the branch's token, because the agent was lost
 * together with the reply to the branch's first statement.  Such a branch is rolled back as soon as the
 * transaction is decided. */
static void s_inquiry_in_flight (leadership_t *self, const msg_t *question, const gtx_t *gtx)
{
    int place = gtx_find (gtx, question->rm, question->token);
    decision_t decision;
    switch (gtx->state) {
    case GTX_COMMITTING:
    case GTX_ENDING:
        if (!question->inquiry.finished || place < 0)
            s_tell_outcome (self, question,
                            state_recall (self->state, &gtx->gtrid, &decision)
                                ? decision_commits (&decision, question->rm, question->token)
                                : place >= 0);
        else if (gtx->branches[place].vote == VOTE_READ_ONLY)
            s_tell_ended (self, question, TXC_OK);
        else if (gtx->state == GTX_COMMITTING && !gtx->branches[place].done)
            s_tell_pending (self, question, TXC_PENDING);
        break; /* already acknowledged; the End record will answer */
    case GTX_ABORTING:
    case GTX_TOLD:
        if (question->inquiry.heur && place >= 0 && gtx->branches[place].heur == question->inquiry.heur &&
            gtx->branches[place].done) /* its heuristic end is recorded */
            s_tell_ended (self, question, TXC_OK);
        else
            s_tell_outcome (self, question, gtx->state == GTX_TOLD && gtx->answer == TXC_OK && place >= 0);
        break;
    default:
        s_tell_pending (self, question, TXC_PENDING);
    }
}

/* Answers an agent that asks whether it may forget a heuristic end.  True: not yet, and the question is
 * handled.  decision: NULL if none is recorded. */
static bool s_takes_heuristic (leadership_t *self, const msg_t *question, const state_session_t *session,
                               const decision_t *decision)
{
    ASSERT (question->type == MSG_INQUIRY);
    if (question->inquiry.heur == HEUR_NONE)
        return false;
    if (!decision && session && !session->closed && question->gtrid.n >= session->low) {
        s_tell_pending (self, question, TXC_PENDING); /* the transaction may still be decided */
        return true;
    }
    if (!heuristic_is_news (question, decision))
        return false;
    heuristic_propose (self, &question->gtrid, question->rm, question->token, (heur_t) question->inquiry.heur,
                       decision ? "told after the transaction was over"
                                : "how its transaction ended is off the record",
                       WITNESS_AGENT);
    return true; /* the answer follows when the record is applied */
}

/* True if the log cannot have forgotten a commit of this branch.  Either it has forgotten no outcome of that
 * age.  Or all that it has forgotten was swept in this copy of the database, where the branch would have
 * ended. */
static bool s_may_presume (const leadership_t *self, const msg_t *question)
{
    uint64_t swept_slot = question->inquiry.swept_slot;
    if (!state_is_forgotten (self->state, &question->gtrid))
        return true;
    return swept_slot != 0 && !state_has_forgotten_after (self->state, question->rm, swept_slot);
}

/* The transaction began under this leader, so no lost value of the log can have committed it. */
static bool s_is_young (const leadership_t *self, const msg_t *question)
{
    return question->inquiry.young && epoch_compare (question->epoch, self->context->epoch) == 0;
}

/* In a three-phase commit with one branch, the group belongs to every majority, and without the vote of a
 * branch there is none.  A commit stays recorded until the branch has acknowledged it.  So "no record" means
 * "not committed", unless the transaction is still running here. */
static bool s_is_only (const leadership_t *self, const msg_t *question)
{
    const gtrid_t *gtrid = &question->gtrid;
    return protocol_of (self, gtrid)->members_decide && question->inquiry.only &&
           s_may_presume (self, question) &&
           state_is_over (self->state, state_session (self->state, gtrid->session), gtrid->n) &&
           !state_is_member (self->state, gtrid);
}

void inquiry_from_agent (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_INQUIRY);
    const gtrid_t *gtrid = &message->gtrid;
    session_state_t state = state_of_session (self->state, gtrid->session);
    bool finished = message->inquiry.finished;
    if (gtrid->cluster != self->state->cluster || state == SESSION_NEVER) {
        s_tell_undecidable (self, message, TXC_EFOREIGN);
        return;
    }
    const gtx_t *gtx = gtx_table_find (self->table, gtrid);
    if (gtx) {
        s_inquiry_in_flight (self, message, gtx);
        return;
    }
    decision_t decision;
    bool decided = state_recall (self->state, gtrid, &decision);
    if (!decided && !finished && state_is_unswept (self->state, gtrid, message->rm, message->token)) {
        s_tell_outcome (self, message, true);
        return;
    }
    const state_session_t *session = state_session (self->state, gtrid->session);
    bool members_decide = protocol_of (self, gtrid)->members_decide,
         may_presume = s_may_presume (self, message);
    /* A commit below the mark has ended everywhere, so this branch did not commit. */
    bool passed = state_is_passed (session, gtrid->n) && may_presume;
    /* The outcome of a three-phase commit may reach the log later, or never after the horizon.  Then only its
     * members know it. */
    bool only = !decided && s_is_only (self, message);
    /* The members cannot have committed without the vote of this branch. */
    bool unvoted = members_decide && message->inquiry.unvoted;
    bool unlearned = members_decide && !decided && !passed && !only && !unvoted;
    bool over = state_is_over (self->state, session, gtrid->n) || state_is_lost (self->state, gtrid);
    /* In that case a branch that wrote nothing must be released, because it would hold its read locks for
     * ever. */
    bool released = unlearned && over && message->inquiry.read_only;
    if (released || (finished && (!unlearned || over) && (!decided || decision.ended))) {
        if (!unlearned && s_takes_heuristic (self, message, session, decided ? &decision : NULL))
            return;
        s_tell_ended (self, message, unlearned ? TXC_FORGOTTEN : TXC_OK);
        return;
    }
    if (decided) {
        s_tell_outcome (self, message, decision_commits (&decision, message->rm, message->token));
        return;
    }
    if (unlearned) { /* its members decide, not a presumption */
        /* The log may have forgotten a commit.  Then the branch waits for an operator. */
        s_tell_pending (self, message, may_presume ? TXC_PENDING : TXC_FORGOTTEN);
        return;
    }
    bool young = s_is_young (self, message);
    if (!may_presume || (!young && state_is_lost (self->state, gtrid))) { /* an operator must decide */
        s_tell_undecidable (self, message, TXC_FORGOTTEN);
        return;
    }
    if (!young && !databases_may_presume (self->databases, gtrid)) {
        s_tell_pending (self, message, TXC_PENDING);
        return;
    }
    if (only || unvoted || state == SESSION_CLOSED || gtrid->n < session->low) {
        s_tell_outcome (self, message, false);
        return;
    }
    uint64_t timeout_ms =
        message->inquiry.timeout_ms ? message->inquiry.timeout_ms : self->context->config.timeout_ms;
    if (message->inquiry.age_ms > timeout_ms && !gtx_table_is_full (self->table)) {
        branch_ref_t branch = {.token = message->token};
        copy_text (branch.rm, sizeof branch.rm, message->rm);
        phase2_begin_abort (self, session, gtrid, 1, &branch, 0);
        return;
    }
    s_tell_pending (self, message, TXC_PENDING);
}

/* The answer if nothing is recorded and the transaction is not running. */
static int s_unrecorded (const leadership_t *self, const msg_t *message)
{
    const gtrid_t *gtrid = &message->gtrid;
    session_state_t state = state_of_session (self->state, gtrid->session);
    bool several = message->outcome_query.several || gtrid->recorded;
    if (gtrid->cluster != self->state->cluster || state == SESSION_NEVER)
        return gtrid->cluster == self->state->cluster && gtrid->session < self->state->lost ? TXC_UNKNOWN
                                                                                            : TXC_EFOREIGN;
    const state_session_t *session = state_session (self->state, gtrid->session);
    bool over = state_is_over (self->state, session, gtrid->n);
    if (state_is_forgotten (self->state, gtrid))
        return TXC_FORGOTTEN;
    if (over &&
        protocol_of (self, gtrid)->members_decide) /* the members may have decided without telling the log */
        return TXC_UNKNOWN;
    if (!databases_may_presume (self->databases, gtrid))
        return state_is_lost (self->state, gtrid) ? TXC_UNKNOWN : TXC_PENDING;
    if (over) /* any recorded outcome would still be there */
        return several ? TXC_ROLLED_BACK : TXC_UNKNOWN;
    if (state != SESSION_CLOSED)
        return TXC_PENDING;
    /* If the members can decide without the group, nobody here knows the outcome before they report it.  A
     * single branch may have committed in one phase, without a record. */
    return several && !protocol_of (self, gtrid)->members_decide ? TXC_ROLLED_BACK : TXC_UNKNOWN;
}

void inquiry_from_client (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_OUTCOME_QUERY);
    gtx_t *gtx = gtx_table_find (self->table, &message->gtrid);
    decision_t decision;
    bool decided = state_recall (self->state, &message->gtrid, &decision);
    int code;
    /* An operator may have committed a branch by hand.  (An earlier leader may already have answered that
     * none was committed.) */
    if (gtx && gtx->state == GTX_ABORTING && gtx->answer == TXC_PENDING)
        code = gtx->recovered ? replies_result (self, gtx, false) : TXC_PENDING;
    else if (decided) {
        code = decision.code;
        if (code == TXC_ROLLED_BACK && !decision.several && !message->outcome_query.several &&
            !message->gtrid.recorded)
            code = TXC_UNKNOWN;
    } else if (gtx && gtx->answer != TXC_PENDING)
        code = gtx->answer;
    else if (gtx)
        code = gtx->state == GTX_COMMITTING ? TXC_OK : TXC_PENDING;
    else
        code = s_unrecorded (self, message);
    /* The reason can name nodes and quote a database: only the transaction's own client gets it. */
    const state_session_t *session = state_session (self->state, message->gtrid.session);
    bool own = !message->sender || (session && session->owner == message->sender);
    msg_t *reply = replies_answer (self, message->route, &message->gtrid, code,
                                   gtx && own && code != TXC_OK ? gtx->error : NULL);
    if (reply)
        reply->outcome.question = message->outcome_query.question;
}
