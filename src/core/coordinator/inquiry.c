/*
 * Questions about the outcome of transactions.  Agents ask about branches in
 * doubt, applications about their transactions, and operators resolve what
 * nobody else can.  If the answer is not known, it is never "rolled back".
 */
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/private.h"

/* --- agents ------------------------------------------------------------------- */

static msg_t *s_reply (replica_t *self, const msg_t *question, msg_type_t type)
{
    msg_t *reply = update_message (self->update, type, question->route);
    reply->gtrid = question->gtrid;
    reply->token = question->token;
    memcpy (reply->rm, question->rm, sizeof reply->rm);
    reply->epoch = self->epoch;
    return reply;
}

static void s_tell_pending (replica_t *self, const msg_t *question, int code)
{
    s_reply (self, question, MSG_INQUIRY_PENDING)->inquiry_pending.code = code;
}

void replica_inquiry_pending (replica_t *self, const msg_t *question)
{
    s_tell_pending (self, question, TXC_PENDING);
}

static void s_tell_ended (replica_t *self, const msg_t *question, int code)
{
    msg_t *reply = s_reply (self, question, MSG_ENDED);
    reply->ended.code = code;
    reply->ended.heur = question->inquiry.heur;
}

/* This log can neither tell the outcome nor decide it any more, so a prepared branch needs an operator.  A
 * branch that wrote nothing is released instead, because it would hold its read locks for ever. */
static void s_tell_undecidable (replica_t *self, const msg_t *question, int code)
{
    if (question->inquiry.read_only && question->gtrid.cluster == self->registry.cluster)
        s_tell_ended (self, question, TXC_FORGOTTEN);
    else
        s_tell_pending (self, question, code);
}

/* The vote with which the branch committed; NULL: it is no longer kept. */
static const branch_ref_t *s_vote (const replica_t *self, const msg_t *question)
{
    const outcome_t *outcome = registry_outcome (&self->registry, &question->gtrid);
    int place = outcome ? outcome_find (outcome, question->rm, question->token) : -1;
    if (place >= 0)
        return &outcome->branches[place];
    const gtx_t *gtx = replica_transaction (self, &question->gtrid);
    place = gtx ? gtx_find (gtx, question->rm, question->token) : -1;
    return place < 0 ? NULL : &gtx->branches[place].ref;
}

static void s_tell_outcome (replica_t *self, const msg_t *question, bool commit)
{
    const branch_ref_t *vote = commit ? s_vote (self, question) : NULL;
    msg_t *reply =
        replica_order_end (self, question->route, &question->gtrid, question->rm, question->token, commit);
    reply->phase2.read_only = question->inquiry.read_only;
    reply->phase2.marked = vote && vote->marked;
}

/* The transaction is still running here.  It may not list the branch's token, because the agent was lost
 * together with the reply to the branch's first statement.  Such a branch is rolled back as soon as the
 * transaction is decided. */
static void s_inquiry_in_flight (replica_t *self, const msg_t *question, const gtx_t *gtx)
{
    int place = gtx_find (gtx, question->rm, question->token);
    decision_t decision;
    switch (gtx->state) {
    case GTX_COMMITTING:
    case GTX_ENDING:
        if (!question->inquiry.finished || place < 0)
            s_tell_outcome (self, question,
                            registry_recall (&self->registry, &gtx->gtrid, &decision)
                                ? decision_commits (&decision, question->rm, question->token)
                                : place >= 0);
        else if (gtx->branches[place].vote == VOTE_READ_ONLY)
            s_tell_ended (self, question, TXC_OK);
        else if (gtx->state == GTX_COMMITTING && !gtx->branches[place].done)
            replica_inquiry_pending (self, question);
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
        replica_inquiry_pending (self, question);
    }
}

/* The branch is prepared and older than its transaction's time-out, and nobody has requested a commit: the
 * transaction is aborted now. */
static void s_decide_abort (replica_t *self, reg_session_t *session, const gtrid_t *gtrid,
                            uint32_t n_branches, const branch_ref_t *branches, uint64_t route)
{
    INVARIANT (!session->closed && gtrid->n >= session->low); /* or its Abort would be void */
    gtx_t *gtx = gtx_new (gtrid, n_branches, branches, self->now_ms);
    replica_transaction_add (self, session, gtx);
    for (uint32_t i = 0; i < n_branches; i++) /* the library knows which are prepared, and which have ended */
        if (branches[i].vote == VOTE_YES || branches[i].vote == VOTE_NO)
            gtx->branches[i].vote = branches[i].vote;
    gtx->several = true;
    gtx->route = route;
    replica_abort (self, gtx);
}

/* True if the log cannot have forgotten a commit of this branch.  Either it has forgotten no outcome of that
 * age.  Or all that it has forgotten was swept in this copy of the database, where the branch would have
 * ended. */
static bool s_may_presume (const replica_t *self, const msg_t *question)
{
    uint64_t swept_slot = question->inquiry.swept_slot;
    if (!registry_is_forgotten (&self->registry, &question->gtrid))
        return true;
    return swept_slot != 0 && !registry_has_forgotten_after (&self->registry, question->rm, swept_slot);
}

/* The transaction began under this leader, so no lost value of the log can have committed it. */
static bool s_is_young (const replica_t *self, const msg_t *question)
{
    return question->inquiry.young && epoch_compare (question->epoch, self->epoch) == 0;
}

/* In a three-phase commit with one branch, the group belongs to every majority, and without the vote of a
 * branch there is none.  A commit stays recorded until the branch has acknowledged it.  So "no record" means
 * "not committed", unless the transaction is still running here. */
static bool s_is_only (const replica_t *self, const msg_t *question)
{
    const gtrid_t *gtrid = &question->gtrid;
    return protocol_of (gtrid)->members_decide && question->inquiry.only && s_may_presume (self, question) &&
           registry_is_over (&self->registry, registry_session (&self->registry, gtrid->session), gtrid->n) &&
           !registry_is_member (&self->registry, gtrid);
}

void replica_inquiry (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_INQUIRY);
    const gtrid_t *gtrid = &message->gtrid;
    session_state_t state = registry_session_state (&self->registry, gtrid->session);
    bool finished = message->inquiry.finished;
    if (gtrid->cluster != self->registry.cluster || state == SESSION_NEVER) {
        s_tell_undecidable (self, message, TXC_EFOREIGN);
        return;
    }
    const gtx_t *gtx = replica_transaction (self, gtrid);
    if (gtx) {
        s_inquiry_in_flight (self, message, gtx);
        return;
    }
    decision_t decision;
    bool decided = registry_recall (&self->registry, gtrid, &decision);
    if (!decided && !finished && registry_is_unswept (&self->registry, gtrid, message->rm, message->token)) {
        s_tell_outcome (self, message, true);
        return;
    }
    reg_session_t *session = registry_session (&self->registry, gtrid->session);
    bool members_decide = protocol_of (gtrid)->members_decide, may_presume = s_may_presume (self, message);
    /* A commit below the mark has ended everywhere, so this branch did not commit. */
    bool passed = registry_is_passed (session, gtrid->n) && may_presume;
    /* The outcome of a three-phase commit may reach the log later, or never after the horizon.  Then only its
     * members know it. */
    bool only = !decided && s_is_only (self, message);
    /* The members cannot have committed without the vote of this branch. */
    bool unvoted = members_decide && message->inquiry.unvoted;
    bool unlearned = members_decide && !decided && !passed && !only && !unvoted;
    bool over =
        registry_is_over (&self->registry, session, gtrid->n) || registry_is_lost (&self->registry, gtrid);
    /* In that case a branch that wrote nothing must be released, because it would hold its read locks for
     * ever. */
    bool released = unlearned && over && message->inquiry.read_only;
    if (released || (finished && (!unlearned || over) && (!decided || decision.ended))) {
        if (!unlearned && replica_inquiry_heuristic (self, message, session, decided ? &decision : NULL))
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
    if (!may_presume || (!young && registry_is_lost (&self->registry, gtrid))) { /* an operator must decide */
        s_tell_undecidable (self, message, TXC_FORGOTTEN);
        return;
    }
    if (!young && !replica_may_presume (self, gtrid)) {
        replica_inquiry_pending (self, message);
        return;
    }
    if (only || unvoted || state == SESSION_CLOSED || gtrid->n < session->low) {
        s_tell_outcome (self, message, false);
        return;
    }
    uint64_t timeout_ms = message->inquiry.timeout_ms ? message->inquiry.timeout_ms : self->config.timeout_ms;
    if (message->inquiry.age_ms > timeout_ms && self->transactions.count < self->config.max_transactions) {
        branch_ref_t branch = {.token = message->token};
        copy_text (branch.rm, sizeof branch.rm, message->rm);
        s_decide_abort (self, session, gtrid, 1, &branch, 0);
        return;
    }
    s_tell_pending (self, message, TXC_PENDING);
}

/* --- applications ---------------------------------------------------------------- */

/* The answer if nothing is recorded and the transaction is not running. */
static int s_unrecorded (const replica_t *self, const msg_t *message)
{
    const gtrid_t *gtrid = &message->gtrid;
    session_state_t state = registry_session_state (&self->registry, gtrid->session);
    bool several = message->outcome_query.several || gtrid->recorded;
    if (gtrid->cluster != self->registry.cluster || state == SESSION_NEVER)
        return gtrid->cluster == self->registry.cluster && gtrid->session < self->registry.lost
                   ? TXC_UNKNOWN
                   : TXC_EFOREIGN;
    const reg_session_t *session = registry_session (&self->registry, gtrid->session);
    bool over = registry_is_over (&self->registry, session, gtrid->n);
    if (registry_is_forgotten (&self->registry, gtrid))
        return TXC_FORGOTTEN;
    if (over &&
        protocol_of (gtrid)->members_decide) /* the members may have decided without telling the log */
        return TXC_UNKNOWN;
    if (!replica_may_presume (self, gtrid))
        return registry_is_lost (&self->registry, gtrid) ? TXC_UNKNOWN : TXC_PENDING;
    if (over) /* any recorded outcome would still be there */
        return several ? TXC_ROLLED_BACK : TXC_UNKNOWN;
    if (state != SESSION_CLOSED)
        return TXC_PENDING;
    /* If the members can decide without the group, nobody here knows the outcome before they report it.  A
     * single branch may have committed in one phase, without a record. */
    return several && !protocol_of (gtrid)->members_decide ? TXC_ROLLED_BACK : TXC_UNKNOWN;
}

void replica_outcome_query (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_OUTCOME_QUERY);
    gtx_t *gtx = replica_transaction (self, &message->gtrid);
    decision_t decision;
    bool decided = registry_recall (&self->registry, &message->gtrid, &decision);
    int code;
    /* An operator may have committed a branch by hand.  (An earlier leader may already have answered that
     * none was committed.) */
    if (gtx && gtx->state == GTX_ABORTING && gtx->answer == TXC_PENDING)
        code = gtx->recovered ? replica_result (self, gtx, false) : TXC_PENDING;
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
    const reg_session_t *session = registry_session (&self->registry, message->gtrid.session);
    bool own = !message->sender || (session && session->owner == message->sender);
    msg_t *reply = replica_answer (self, message->route, &message->gtrid, code,
                                   gtx && own && code != TXC_OK ? gtx->error : NULL);
    if (reply)
        reply->outcome.question = message->outcome_query.question;
}

/* Asks the branches that were prepared how they have ended, although an Abort is recorded already: somebody
 * may have committed one by hand.  False: there is no such branch. */
static bool s_roll_back_again (replica_t *self, const msg_t *message)
{
    bool has_prepared = false;
    for (uint32_t i = 0; i < message->rollback.n_branches; i++)
        has_prepared |= message->rollback.branches[i].vote == VOTE_YES;
    if (!has_prepared)
        return false;
    gtx_t *gtx =
        replica_transaction_again (self, message, message->rollback.branches, message->rollback.n_branches);
    if (gtx)
        replica_rolled_back (self, gtx);
    return gtx != NULL;
}

/* A prepare can be answered after the first ROLLBACK was sent.  The answer to the application must then wait
 * for that branch, too, because somebody may have committed it by hand. */
static void s_note_prepared (gtx_t *gtx, const msg_t *message)
{
    for (uint32_t i = 0; i < message->rollback.n_branches; i++) {
        const branch_ref_t *ref = &message->rollback.branches[i];
        int place = gtx_find (gtx, ref->rm, ref->token);
        if (place >= 0 && ref->vote == VOTE_YES)
            gtx->branches[place].ref.vote = VOTE_YES;
    }
}

/* The application rolls back a transaction that other processes may have joined.  Only an applied Abort
 * record makes this final. */
void replica_rollback (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_ROLLBACK);
    gtx_t *gtx = replica_transaction (self, &message->gtrid);
    decision_t decision;
    reg_session_t *session = registry_session (&self->registry, message->gtrid.session);
    if (gtx) {
        if (gtx->answer != TXC_PENDING)
            replica_answer (self, message->route, &gtx->gtrid, gtx->answer, gtx->error);
        else
            gtx->route = message->route;
        if (gtx->state == GTX_ABORT_LOGGING || gtx->state == GTX_ABORTING)
            s_note_prepared (gtx, message);
        replica_take_owners (gtx, message->rollback.branches, message->rollback.n_branches);
        if (gtx_is_owned (gtx))
            replica_tell_decision (self, gtx);
        if (gtx->state == GTX_PREPARING)
            protocol_of (&gtx->gtrid)->give_up (self, gtx);
        else if (gtx->state == GTX_ABORTING)
            replica_go_on (self, gtx);
        return;
    }
    bool decided = registry_recall (&self->registry, &message->gtrid, &decision);
    if (decided && !decision.commit && s_roll_back_again (self, message))
        return;
    if (decided)
        replica_answer (self, message->route, &message->gtrid, decision.code, NULL);
    else if (message->gtrid.cluster != self->registry.cluster || !session)
        replica_answer (self, message->route, &message->gtrid, TXC_EFOREIGN, NULL);
    else if (session->closed || message->gtrid.n < session->low)
        replica_answer (self, message->route, &message->gtrid, TXC_ROLLED_BACK, NULL);
    else if (self->transactions.count >= self->config.max_transactions ||
             registry_is_beyond (session, message->gtrid.n))
        replica_answer (self, message->route, &message->gtrid, TXC_EOVERLOAD, NULL);
    else
        s_decide_abort (self, session, &message->gtrid, message->rollback.n_branches,
                        message->rollback.branches, message->route);
}

/* --- operators ----------------------------------------------------------------------- */

static void s_resolved (replica_t *self, const event_t *event, int code, const char *text)
{
    errinfo_t error;
    error_set (&error, code, "%s", text);
    replica_answer (self, event->route, &event->gtrid, code, &error);
}

/* The transaction is decided, but waits for branches that will never answer.  The operator's answer for them
 * is recorded, and counts as their acknowledgement. */
static void s_resolve_waiting (replica_t *self, gtx_t *gtx, const event_t *event)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx_branch_t *branch = &gtx->branches[i];
        if (branch->done || branch->heur || branch->vote != VOTE_YES)
            continue;
        branch->heur = event->vote == VOTE_YES ? HEUR_COMMITTED : HEUR_ROLLED_BACK;
        char text[TEXT_MAX + 1];
        snprintf (text, sizeof text, "resolved by %s", event->text ? event->text : "operator");
        replica_propose_heuristic (self, &gtx->gtrid, branch->ref.rm, branch->ref.token,
                                   (heur_t) branch->heur, text, WITNESS_OPERATOR);
    }
    s_resolved (self, event, TXC_OK,
                "the heuristic is being recorded for every branch that had not acknowledged");
}

/* A database has rejected the log for a marker of this transaction, which can no longer get an Abort record.
 * The operator says that the branch was committed by hand, and a Heuristic record then explains the marker.
 * False: no database has rejected the log for this transaction, or it can still be decided.
 *
 * A three-phase commit is refused, because its members may have committed it.  The record would let the
 * member with this marker forget its commit while the others still ask for it. */
static bool s_resolve_unexplained (replica_t *self, const event_t *event)
{
    const reg_session_t *session = registry_session (&self->registry, event->gtrid.session);
    session_state_t state = registry_session_state (&self->registry, event->gtrid.session);
    bool can_abort = state == SESSION_OPEN && event->gtrid.n >= session->low;
    if (state == SESSION_NEVER || can_abort || protocol_of (&event->gtrid)->members_decide)
        return false;
    char text[TEXT_MAX + 1];
    snprintf (text, sizeof text, "resolved by %s", event->text ? event->text : "operator");
    bool is_found = false;
    for (uint32_t i = 0; i < self->n_databases; i++) {
        const replica_database_t *database = &self->databases[i];
        if (database->check != CHECK_FAILED_MARKER || !gtrid_equal (&database->unexplained, &event->gtrid))
            continue;
        replica_propose_heuristic (self, &database->unexplained, self->registry.rms[i].rm, database->token,
                                   HEUR_COMMITTED, text, WITNESS_MARKER);
        is_found = true;
    }
    return is_found;
}

/* True if a database's cursor proves that the log is an older copy, which may lack this transaction's commit.
 */
static bool s_may_lack_commit (const replica_t *self, const gtrid_t *gtrid)
{
    for (uint32_t i = 0; i < self->n_databases; i++)
        if (self->databases[i].check == CHECK_FAILED_CURSOR)
            return !replica_knows_all_of (self, gtrid);
    return false;
}

void replica_resolve (replica_t *self, const event_t *event)
{
    ASSERT (event->type == EVENT_RESOLVE);
    static const char members_decide[] =
        "a majority of the transaction's members decides, not the log; resolve "
        "single branches at their agents";
    gtx_t *gtx = replica_transaction (self, &event->gtrid);
    decision_t decision;
    reg_session_t *session = registry_session (&self->registry, event->gtrid.session);
    bool commit = event->vote == VOTE_YES;
    if (!self->leading)
        s_resolved (self, event, TXC_ENOTREADY, "this replica does not lead yet");
    else if (gtx && gtx->state == GTX_COMMITTING)
        s_resolve_waiting (self, gtx, event);
    else if (gtx && gtx->state == GTX_LAST_ASKED) {
        replica_last_resolve (self, gtx, commit);
        s_resolved (self, event, TXC_OK, "what the last resource did is being recorded");
    } else if (registry_recall (&self->registry, &event->gtrid, &decision) || (gtx && !gtx_is_open (gtx)))
        s_resolved (self, event, TXC_EPROTO,
                    "nothing is in doubt: the outcome is on record or being recorded");
    else if (s_may_lack_commit (self, &event->gtrid))
        s_resolved (self, event, TXC_ELOGLOSS,
                    "the log is an older copy, and may lack this transaction's commit: see txctl status");
    else if (!gtx && !commit && s_resolve_unexplained (self, event))
        s_resolved (self, event, TXC_OK,
                    "the branch that was committed by hand is being recorded as heuristic");
    else if (gtx && gtx->state != GTX_PREPARING)
        s_resolved (self, event, TXC_EPROTO, members_decide);
    else if (event->gtrid.cluster != self->registry.cluster || !session || session->closed ||
             event->gtrid.n < session->low)
        s_resolved (
            self, event, TXC_ENOTA,
            "no open transaction of this group; a branch that is still prepared is resolved at its agent");
    else if (commit)
        s_resolved (self, event, TXC_EPROTO,
                    "it cannot be committed: not every branch has voted yes; roll it back, or resolve single "
                    "branches at their agents");
    else if (!gtx && protocol_of (&event->gtrid)->members_decide)
        s_resolved (self, event, TXC_EPROTO, members_decide);
    else if (protocol_of (&event->gtrid)->members_decide && !replica_is_first_terminator (self, gtx)) {
        replica_terminate (self, gtx);
        s_resolved (self, event, TXC_EPROTO, members_decide);
    } else {
        if (gtx)
            protocol_of (&gtx->gtrid)->give_up (self, gtx);
        else
            s_decide_abort (self, session, &event->gtrid, 0, NULL, 0);
        s_resolved (self, event, TXC_OK, "the Abort record is being written");
    }
}
