/*
 * Branches whose application is gone.
 *
 * Each heartbeat names the sessions of open branches, and the leader answers
 * which of them are closed on record.  A session is closed for ever, so that
 * the answer may come late, or twice.  Nobody will ask for the commit of its
 * transactions: a branch that was never asked to prepare is rolled back before
 * its time-out.  If a branch may have voted, the agent asks for its outcome.
 *
 * An enlisted branch that was begun under an earlier incarnation, and that no
 * scan has found prepared, may still be open: its database session holds locks
 * as long as the application sleeps.  Where the journal names this session, it
 * is ended in the same way.  The same holds for a branch on a registered
 * connection, which the agent may never have heard of.
 */
#include "base/check.h"
#include "core/agent/private.h"
#include "core/common/numbers.h"

static uint32_t s_count (const agent_t *self)
{
    return self->n_active + self->n_prepared;
}

/* Goes round: each heartbeat begins where the one before it had no more room. */
static branch_t *s_next (agent_t *self)
{
    list_t *link = list_take_first (&self->open);
    ASSERT (link != NULL);
    list_append (&self->open, link);
    return CONTAINER (link, branch_t, link);
}

typedef struct named {
    uint32_t n;
    uint64_t *numbers;
} named_t;

/* Adds the transaction's session to the named_t, once. */
static void s_name (agent_t *self, const gtrid_t *gtrid, void *arg)
{
    named_t *named = arg;
    agent_session_t *session = agent_session_of (self, gtrid->session);
    if (gtrid->cluster != self->cluster || session->named == self->steps || named->n == SESSIONS_NAMED)
        return;
    session->named = self->steps;
    named->numbers[named->n++] = session->number;
}

blob_t *agent_sessions (agent_t *self)
{
    named_t named = {.numbers = update_alloc (self->update, SESSIONS_NAMED * sizeof *named.numbers)};
    self->named = self->steps;
    LIST_EACH (&self->left, link)
    s_name (self, &CONTAINER (link, proof_t, left)->gtrid, &named);
    for (uint32_t left = s_count (self); left > 0 && named.n < SESSIONS_NAMED; left--)
        s_name (self, &s_next (self)->gtrid, &named);
    agent_registrations_each (self, s_name, &named);
    return numbers_pack (named.numbers, named.n);
}

static void s_orphaned (agent_t *self, branch_t *branch)
{
    agent_owner_orphaned (self, branch);
    switch (branch->state) {
    case BRANCH_ACTIVE:
        agent_give_up (self, branch, TXC_ESESSION,
                       "the application's session was closed before it committed");
        break;
    case BRANCH_PREPARING:
    case BRANCH_PREPARED:
    case BRANCH_READ_ONLY:
        agent_ask_leader (self, branch);
        break;
    default: /* it is being ended */
        break;
    }
}

void agent_sessions_closed (agent_t *self, const blob_t *numbers)
{
    size_t n = numbers_count (numbers);
    for (size_t i = 0; i < n; i++)
        agent_session_of (self, numbers_at (numbers, i))->closed = self->steps;
    for (uint32_t left = n ? s_count (self) : 0; left > 0; left--) {
        branch_t *branch = s_next (self);
        if (branch->gtrid.cluster == self->cluster &&
            agent_session_of (self, branch->gtrid.session)->closed == self->steps)
            s_orphaned (self, branch);
    }
    LIST_EACH (&self->left, link)
    {
        const proof_t *proof = CONTAINER (link, proof_t, left);
        if (proof->gtrid.cluster == self->cluster &&
            agent_session_of (self, proof->gtrid.session)->closed == self->steps)
            agent_proof_end_owner (self, proof);
    }
    agent_registrations_closed (self);
}
