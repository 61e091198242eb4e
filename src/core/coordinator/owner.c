/*
 * owner.c - enlisted branches: the application's library prepares and ends them
 * on its own connections.
 *
 * The leader tells the library the decision at once, and the library reports the
 * end of each branch.  The agent is asked only if the library could not end a
 * branch, or stays silent.
 */
#include "base/check.h"
#include "core/coordinator/private.h"

enum { OWNED_MS = 500 /* after this time the agent is asked to do what the library has not reported */ };

void replica_leave_to_owner (const replica_t *self, gtx_t *gtx)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (gtx->branches[i].ref.owned)
            gtx->branches[i].due_ms = self->now_ms + OWNED_MS;
}

static void s_leave_to_agent (gtx_branch_t *branch)
{
    if (branch->ref.owned)
        branch->due_ms = 0;
    branch->ref.owned = false;
}

/* True if a vote that the library has passed on counts.  An enlisted branch has run no statement at the
 * agent. */
static bool s_counts (const replica_t *self, const branch_ref_t *ref)
{
    bool is_enlisted = ref->count == 0;
    bool is_current = epoch_compare (ref->vote_epoch, self->epoch) == 0;
    if (ref->vote == VOTE_READ_ONLY)
        return is_enlisted || (is_current && replica_server_of (self, ref->rm));
    return ref->vote == VOTE_YES && is_current && replica_lock_counts (self, ref->rm, ref->lock);
}

void replica_take_votes (replica_t *self, gtx_t *gtx, const msg_t *message)
{
    ASSERT (message->type == MSG_COMMIT && gtx->state == GTX_PREPARING);
    if (!protocol_of (&gtx->gtrid)->votes_travel)
        return;
    for (uint32_t i = 0; i < message->commit.n_branches; i++) {
        const branch_ref_t *ref = &message->commit.branches[i];
        int place = gtx_find (gtx, ref->rm, ref->token);
        if (place < 0 || gtx->branches[place].vote != VOTE_NONE)
            continue;
        /* No branch can have begun at a resource manager that was never up, so a rollback must not wait for
         * it. */
        if (!registry_rm (&self->registry, ref->rm))
            gtx->branches[place].ref.vote = VOTE_NONE;
        if (ref->token == 0)
            continue; /* no agent would acknowledge the commit of such a branch */
        if (!s_counts (self, ref))
            continue;
        gtx->branches[place].vote = ref->vote;
        gtx->branches[place].ref.marked = ref->marked;
    }
}

void replica_take_owners (gtx_t *gtx, const branch_ref_t *refs, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        int place = gtx_find (gtx, refs[i].rm, refs[i].token);
        if (place < 0)
            continue;
        gtx_branch_t *branch = &gtx->branches[place];
        if (refs[i].owned)
            branch->ref.owned = true;
        else
            s_leave_to_agent (branch);
    }
}

void replica_owner_done (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_OWNER_DONE);
    gtx_t *gtx = replica_transaction (self, &message->gtrid);
    int place = gtx ? gtx_find (gtx, message->rm, message->token) : -1;
    if (place < 0)
        return; /* the agent was faster, or nobody waits for this branch */
    if (gtx->gtrid.mode != MODE_2PC) {
        replica_drop (self, message, "only a two-phase commit has enlisted branches");
        return;
    }
    if (message->phase2_done.outcome != VOTE_NONE) {
        replica_acknowledged (self, gtx, &gtx->branches[place], message);
        return;
    }
    s_leave_to_agent (&gtx->branches[place]);
    if (gtx->state == GTX_COMMITTING || gtx->state == GTX_ABORTING)
        replica_go_on (self, gtx);
}
