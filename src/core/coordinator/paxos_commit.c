/*
 * Paxos Commit (Gray & Lamport): replicated votes, and what they decide.
 *
 * As an acceptor, every replica accepts votes of resource managers, unless it
 * has applied a record that decides, closes or forgets the transaction.
 *
 * The leader in whose epoch the votes were cast decides as soon as a majority
 * holds the vote of every participant under this epoch.  It can answer at once,
 * and writes the Commit record later.  Only this leader can do so, and only
 * until it has proposed an Abort or the close of the session.
 *
 * A new leader first uses the recorded outcomes, then the votes that it found
 * in phase 1.  If there is a vote of every participant, they may have been
 * chosen, so it proposes Commit.  If a vote is missing, nothing was chosen: it
 * asks this participant again, or aborts.  In both cases only the applied
 * record decides.
 */
#include <string.h>

#include "base/check.h"
#include "core/coordinator/private.h"

enum {
    HOLD_MS = 2000 /* how long no new votes are requested, so that the members of the group can change */
};

/* --- the acceptor -------------------------------------------------------------------- */

/* A record that was applied here decides the transaction, so its votes no longer matter. */
static bool s_is_closed (void *arg, const gtrid_t *gtrid)
{
    const replica_t *self = arg;
    const reg_session_t *session = registry_session (&self->registry, gtrid->session);
    if (registry_outcome (&self->registry, gtrid))
        return true;
    switch (registry_session_state (&self->registry, gtrid->session)) {
    case SESSION_CLOSED:
        return true;
    case SESSION_OPEN:
        return gtrid->n < session->low;
    default: /* this replica has not applied the session's opening yet, or the session never existed */
        return gtrid->session <= self->registry.newest;
    }
}

static bool s_is_of_group (const replica_t *self, const gtrid_t *gtrid)
{
    bool known = registry_session_state (&self->registry, gtrid->session) != SESSION_NEVER;
    uint64_t slot = registry_slot_ahead (&self->registry, gtrid->session);
    return gtrid->cluster == self->registry.cluster &&
           (known || paxos_expects (self->paxos, slot, REC_SESSION_OPEN));
}

static bool s_is_listed (const msg_t *message)
{
    for (uint32_t i = 0; i < message->vote.n_branches; i++)
        if (message->vote.branches[i].token == message->token &&
            strcmp (message->vote.branches[i].rm, message->rm) == 0)
            return true;
    return false;
}

bool replica_is_cast (const msg_t *message)
{
    return message->type == MSG_VOTE && message->gtrid.mode == MODE_PAXOS &&
           (message->vote.vote == VOTE_YES || message->vote.vote == VOTE_READ_ONLY);
}

int replica_vote_cast (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_VOTE);
    int rc = TXC_OK;
    if (!s_is_listed (message))
        rc = TXC_EPROTO;
    else if (!s_is_of_group (self, &message->gtrid))
        rc = TXC_EFOREIGN;
    else if (s_is_closed (self, &message->gtrid))
        rc = TXC_ESTALE;
    else
        rc = paxos_vote (self->paxos, message);
    if (rc)
        self->dropped++;
    return rc;
}

void replica_votes_applied (replica_t *self, const rec_t *record)
{
    switch (record->type) {
    case REC_COMMIT:
    case REC_ABORT:
        if (record->gtrid.mode == MODE_PAXOS && s_is_closed (self, &record->gtrid))
            paxos_votes_close (self->paxos, &record->gtrid);
        break;
    case REC_SESSION_CLOSE:
    case REC_MARK:
    case REC_LOSS:
        replica_votes_sweep (self);
        break;
    default:
        break;
    }
}

void replica_votes_sweep (replica_t *self)
{
    if (paxos_votes_count (self->paxos) > 0)
        paxos_votes_sweep (self->paxos, s_is_closed, self);
}

/* --- the leader ------------------------------------------------------------------------ */

/* A majority may hold votes that decide the transaction, and no record does yet. */
static bool s_is_open (const gtx_t *gtx)
{
    return gtx->gtrid.mode == MODE_PAXOS &&
           (gtx->state == GTX_PREPARING || gtx->state == GTX_COMMIT_LOGGING ||
            (gtx->state == GTX_COMMITTING && !gtx->recorded));
}

bool replica_votes_are_open (const replica_t *self, const reg_session_t *session)
{
    (void) self;
    LIST_EACH ((list_t *) &session->transactions, link)
        if (s_is_open (CONTAINER (link, gtx_t, link)))
            return true;
    return false;
}

bool replica_votes_let_change (replica_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->transactions, &cursor); node;
         node = hash_step (&self->transactions, &cursor))
        if (s_is_open (CONTAINER (node, gtx_t, node))) {
            self->votes_held_ms = self->now_ms + HOLD_MS;
            return false;
        }
    return true;
}

/* Prepares for a Loss record.  Returns false while a transaction that the votes have decided still lacks a
 * Commit record.  From now on, only a record can decide the transactions that are still collecting votes. */
bool replica_votes_settle (replica_t *self)
{
    bool settled = true;
    self->votes_held_ms = self->now_ms + HOLD_MS;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->transactions, &cursor); node;
         node = hash_step (&self->transactions, &cursor)) {
        gtx_t *gtx = CONTAINER (node, gtx_t, node);
        if (gtx->gtrid.mode == MODE_PAXOS && gtx->state == GTX_PREPARING)
            gtx->recovered = true;
        else if (s_is_open (gtx))
            settled = false;
    }
    return settled;
}

static int s_admit (const replica_t *self, const reg_session_t *session)
{
    if (paxos_votes_are_full (self->paxos))
        return TXC_EOVERLOAD;
    bool held_back =
        session->closing || self->now_ms < self->votes_held_ms || paxos_is_changing (self->paxos);
    return held_back ? TXC_PENDING : TXC_OK;
}

/* Adds all participants, because each vote must name them. */
static void s_fill (replica_t *self, gtx_t *gtx, msg_t *message)
{
    if (message->type != MSG_PREPARE)
        return;
    branch_ref_t *branches = update_alloc (self->update, gtx->n_branches * sizeof *branches);
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        memcpy (branches[i].rm, gtx->branches[i].ref.rm, sizeof branches[i].rm);
        branches[i].token = gtx->branches[i].ref.token;
        branches[i].count = gtx->branches[i].ref.count;
    }
    message->prepare.branches = branches;
    message->prepare.n_branches = gtx->n_branches;
}

static void s_agreed (replica_t *self, gtx_t *gtx)
{
    bool decides = !gtx->recovered;
    /* A commit that an earlier leader may have begun is never held: a new leader has no pause yet. */
    if (replica_hold (self, gtx))
        return;
    if (decides)
        replica_commit_lazily (self, gtx);
    else
        replica_propose_commit (self, gtx);
}

void replica_voted (void *arg, uint32_t bit, const msg_t *message)
{
    ASSERT (message->type == MSG_PAXOS_VOTED);
    replica_t *self = arg;
    gtx_t *gtx = self->leading ? replica_transaction (self, &message->gtrid) : NULL;
    int place = gtx ? gtx_find (gtx, message->rm, message->token) : -1;
    bool mine = epoch_compare (message->epoch, self->epoch) == 0;
    if (place < 0 || !mine || gtx->state != GTX_PREPARING) {
        self->dropped += place < 0; /* a majority was enough, and this vote is late */
        return;
    }
    gtx_branch_t *branch = &gtx->branches[place];
    branch->holders |= bit;
    bool held = paxos_is_majority (self->paxos, branch->holders);
    if (!held || branch->vote != VOTE_NONE)
        return;
    branch->vote = message->paxos.voted.vote;
    branch->ref.marked = message->paxos.voted.marked;
    replica_votes_decide (self, gtx);
}

/* A vote that was found was cast for an earlier leader.  If another vote was missing, that one may have
 * recorded an Abort, which a log that was restored from an older copy lacks: each database must have accepted
 * the log. */
void replica_votes_decide (replica_t *self, gtx_t *gtx)
{
    if (gtx->gtrid.mode == MODE_PAXOS && gtx->state == GTX_PREPARING && gtx_is_agreed (gtx) &&
        (!gtx->recovered || replica_may_abort (self, gtx)))
        s_agreed (self, gtx);
}

/* --- a new leader ------------------------------------------------------------------------ */

/* A vote from phase 1, or one that this replica holds itself.  It may have been chosen, so it is kept. */
static void s_found (void *arg, const rec_t *record)
{
    replica_t *self = arg;
    reg_session_t *session = registry_session (&self->registry, record->gtrid.session);
    gtx_t *gtx = replica_transaction (self, &record->gtrid);
    if (record->clock > self->update->clock)
        self->update->clock = record->clock; /* later decisions need a higher timestamp */
    if (!session || record->gtrid.cluster != self->registry.cluster || s_is_closed (self, &record->gtrid))
        return;
    if (!gtx) {
        gtx = gtx_new (&record->gtrid, record->n_branches, record->branches, self->now_ms);
        gtx->recovered = true;
        gtx->deadline_ms = self->now_ms + self->config.timeout_ms;
        replica_transaction_add (self, session, gtx);
        gtx_move (gtx, GTX_PREPARING);
    }
    int place = gtx_find (gtx, record->rm, record->token), listed = vote_place (record);
    if (place < 0 || listed < 0 || gtx->state != GTX_PREPARING)
        return;
    INVARIANT (gtx->recovered); /* only a record decides it */
    gtx->branches[place].ref = record->branches[listed];
    gtx->branches[place].vote = record->branches[listed].vote;
}

void replica_votes_recover (replica_t *self)
{
    INVARIANT (self->leading);
    paxos_votes_found (self->paxos, s_found);
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->transactions, &cursor); node;
         node = hash_step (&self->transactions, &cursor)) {
        gtx_t *gtx = CONTAINER (node, gtx_t, node);
        if (!gtx->recovered || gtx->state != GTX_PREPARING)
            continue;
        if (gtx_is_agreed (gtx))
            s_agreed (self, gtx);
        else
            replica_timer (self, gtx);
    }
}

const protocol_t protocol_paxos = {
    .admit = s_admit,
    .fill = s_fill,
    .agreed = s_agreed,
    .refused = replica_refused, /* acceptors may hold votes of the other branches, which this record closes */
    .give_up = replica_abort,
};
