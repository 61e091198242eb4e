/* Connects the cuts (cut.h) with sessions, databases and commits. */
#include "base/check.h"
#include "base/duration.h"
#include "core/coordinator/private.h"

/* --- commits ----------------------------------------------------------------------------- */

/* A read-only branch counts, too, because replica_pass lets it void a cut. */
static bool s_must_wait (const replica_t *self, const gtx_t *gtx)
{
    if (!cut_is_paused (self->cut) || gtx_is_read_only (gtx))
        return false;
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        const reg_rm_t *rm = registry_rm (&self->registry, gtx->branches[i].ref.rm);
        if (rm && cut_holds (self->cut, rm->number))
            return true;
    }
    return false;
}

bool replica_hold (replica_t *self, gtx_t *gtx)
{
    ASSERT (gtx->state == GTX_PREPARING && !gtx->passed);
    if (!s_must_wait (self, gtx))
        return false;
    heap_set (&self->timers, &gtx->timer, NEVER_MS); /* the votes came in time, so no time-out applies */
    if (list_is_empty (&gtx->held_link)) {
        list_append (&self->held, &gtx->held_link);
        cut_count_held (self->cut);
    }
    return true;
}

void replica_pass (replica_t *self, gtx_t *gtx)
{
    if (gtx->passed)
        return;
    gtx->passed = true;
    list_remove (&gtx->held_link);
    if (gtx_is_read_only (gtx))
        return;
    uint64_t number = cut_next_number (self->cut);
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx_branch_t *branch = &gtx->branches[i];
        const reg_rm_t *rm = registry_rm (&self->registry, branch->ref.rm);
        bool will_report = branch->vote != VOTE_READ_ONLY && !branch->done;
        if (rm)
            cut_pass (self->cut, rm->number, number, will_report ? &branch->mark : NULL);
    }
}

void replica_advance_cuts (replica_t *self)
{
    if (!cut_advance (self->cut, self->now_ms, self->update))
        return;
    LIST_EACH (&self->held, link) {
        gtx_t *gtx = CONTAINER (link, gtx_t, held_link);
        if (s_must_wait (self, gtx))
            continue;
        list_remove (link);
        if (gtx->state == GTX_PREPARING) /* otherwise it was rolled back during the pause */
            replica_go_on_preparing (self, gtx);
    }
}

/* --- readers ------------------------------------------------------------------------------ */

bool replica_cut_lock_counts (void *arg, uint32_t rm, uint64_t lock)
{
    const replica_t *self = arg;
    return replica_lock_counts (self, self->registry.rms[rm - 1].rm, lock);
}

/* Checks a request, and fills rms with the numbers of its resource managers. */
static int s_check (const replica_t *self, const msg_t *request, uint32_t *rms, errinfo_t *error)
{
    char text[DURATION_SIZE];
    bool may_pause_longer = request->grant.is_operator || !request->grant.key;
    if (request->gtrid.cluster != self->registry.cluster ||
        registry_session_state (&self->registry, request->gtrid.session) != SESSION_OPEN)
        return error_set (error, TXC_ESESSION, "the session was closed before the snapshot was taken");
    if (request->cut.n_branches == 0 || request->cut.n_branches > BRANCHES_MAX)
        return error_set (error, TXC_EINVAL, "a snapshot names 1 to %d resource managers", BRANCHES_MAX);
    if (request->cut.pause_ms > CUT_PAUSE_MAX_MS)
        return error_set (error, TXC_EINVAL, "commits can pause for at most %s",
                          duration_format (CUT_PAUSE_MAX_MS, text));
    if (request->cut.pause_ms > self->config.cut_pause_ms && !may_pause_longer)
        return error_set (error, TXC_EPERM,
                          "only an operator's key may pause commits for more than %s (cut/pause)",
                          duration_format (self->config.cut_pause_ms, text));
    for (uint32_t i = 0; i < request->cut.n_branches; i++) {
        const char *name = request->cut.branches[i].rm;
        const reg_rm_t *rm = registry_rm (&self->registry, name);
        if (!rm)
            return error_set (error, TXC_ENORM, "no agent has registered %s: see txctl status", name);
        rms[i] = rm->number;
    }
    return TXC_OK;
}

void replica_cut_request (replica_t *self, const msg_t *request)
{
    ASSERT (request->type == MSG_CUT_OPEN || request->type == MSG_CUT_CLOSE);
    errinfo_t error;
    uint32_t rms[BRANCHES_MAX] = {0};
    uint32_t limit_ms = request->cut.pause_ms ? request->cut.pause_ms : self->config.cut_pause_ms;
    if (s_check (self, request, rms, &error) != TXC_OK)
        cut_refuse (self->cut, request, &error, self->update);
    else if (request->type == MSG_CUT_OPEN)
        cut_open (self->cut, request, rms, limit_ms, self->now_ms, self->update);
    else
        cut_close (self->cut, request, rms, self->update);
}
