/* SPDX-License-Identifier: Apache-2.0 */
/* table.c - finds the branches, and forgets those that have ended. */
#include "core/agent/open/branch.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

open_t *open_new (context_t *context)
{
    open_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    hash_init (&self->branches);
    hash_init (&self->sessions);
    list_init (&self->open);
    list_init (&self->ended);
    list_init (&self->reservations);
    self->idle_due_ms = NEVER_MS;
    heap_init (&self->timers);
    return self;
}

static void s_free (open_t *self, branch_t *branch)
{
    heap_set (&self->timers, &branch->timer, NEVER_MS);
    hash_remove (&self->branches, &branch->node);
    list_remove (&branch->link);
    list_remove (&branch->session_link);
    admission_leave (&branch->permit);
    statements_fini (&branch->statements);
    msg_destroy (&branch->leader_request);
    msg_destroy (&branch->client_request);
    free (branch->label);
    free (branch->error);
    MAGIC_CLEAR (branch, BRANCH_MAGIC);
    free (branch);
}

void branch_forget_idle_sessions (open_t *self)
{
    HASH_EACH (&self->sessions, session_t, session) {
        if (!list_is_empty (&session->ended))
            continue;
        hash_remove (&self->sessions, &session->node);
        free (session);
    }
}

void open_destroy (open_t **self_p)
{
    open_t *self = *self_p;
    *self_p = NULL;
    LIST_EACH (&self->open, link)
        s_free (self, CONTAINER (link, branch_t, link));

    LIST_EACH (&self->ended, link)
        s_free (self, CONTAINER (link, branch_t, link));
    branch_forget_idle_sessions (self);
    reserved_destroy_all (self);
    hash_fini (&self->branches);
    hash_fini (&self->sessions);
    heap_fini (&self->timers);
    free (self);
}

branch_t *branch_next_of (const open_t *self, const gtrid_t *gtrid, const branch_t *after)
{
    hash_node_t *node = after ? hash_next (&after->node) : hash_first (&self->branches, gtrid_hash (gtrid));
    while (node && !gtrid_equal (&CONTAINER (node, branch_t, node)->id.gtrid, gtrid))
        node = hash_next (node);
    return node ? CONTAINER (node, branch_t, node) : NULL;
}

branch_t *branch_find (const open_t *self, const branch_id_t *id)
{
    branch_t *branch = branch_next_of (self, &id->gtrid, NULL);
    while (branch && branch->id.rm != id->rm)
        branch = branch_next_of (self, &id->gtrid, branch);
    bool is_other = branch && id->token != 0 && id->token != branch->id.token;
    return is_other ? NULL : branch;
}

session_t *branch_session (open_t *self, uint64_t number)
{
    hash_node_t *node = hash_first (&self->sessions, mix64 (number)); /* mix64 is a bijection */
    if (node)
        return CONTAINER (node, session_t, node);

    session_t *session = mem_calloc (1, sizeof *session);
    list_init (&session->ended);
    hash_add (&self->sessions, &session->node, mix64 (number));
    return session;
}

bool branch_has_ended (const branch_t *branch)
{
    return branch->state >= COMMITTED;
}

void branch_forget (open_t *self, branch_t *branch)
{
    ASSERT (branch_has_ended (branch));

    session_t *session = branch_session (self, branch->id.gtrid.session);
    if (branch->id.gtrid.n >= session->floor)
        session->floor = branch->id.gtrid.n + 1;
    self->n_ended--;
    s_free (self, branch);
}

void branch_take_low_water (open_t *self, const msg_t *exec)
{
    session_t *session = branch_session (self, exec->gtrid.session);
    bool is_known = exec->exec.low == session->low && exec->route == session->low_route;
    if (is_known || exec->exec.low <= session->floor)
        return;

    session->low = exec->exec.low;
    session->low_route = exec->route;
    LIST_EACH (&session->ended, link) {
        branch_t *branch = CONTAINER (link, branch_t, session_link);
        if (branch->id.gtrid.n < session->low)
            branch_forget (self, branch);
    }
}
