/*
 * Registered connections: branches that begin without a message.
 *
 * An ENLIST registers its connection at the agent (agent/registration.c).  For
 * the next second, the agent's answer also counts for further branches on this
 * connection.  The time is short, because this answer ages: the agent may be
 * stopping by now, or serve another copy of the data.
 *
 * Such a branch is announced only if it stays open for long.  Then the agent
 * must know it: to find deadlocks, to enforce the time-out, and to show it to
 * operators.  Nobody waits for the answer.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/private.h"

enum { ANNOUNCE_MS = 100 };

struct client_registration {
    hash_node_t node;
    list_t link;    /* oldest first; empty: it has expired */
    gtrid_t gtrid;  /* of the branch that came with it */
    uint64_t token; /* the latest one that was given out */
    uint64_t until_ms;
    uint64_t route;    /* 0: the agent was not told of it */
    bool abandoned;    /* a branch was given up, so the agent is to keep it */
    uint32_t branches; /* that the agent may not know */
    bool accepted;     /* by the agent, which has answered this: */
    uint64_t incarnation, copy;
    epoch_t epoch;
    char rm[RM_NAME_MAX + 1];
    char evidence[EVIDENCE_MAX + 1], identity[EVIDENCE_MAX + 1];
};

static uint64_t s_hash (const branch_ref_t *ref)
{
    return digest64 (digest64 (0, ref->rm, strlen (ref->rm)), ref->evidence, strlen (ref->evidence));
}

/* As far as the directory tells, the agent that has accepted it still runs. */
static bool s_is_valid (const session_t *self, const client_registration_t *one)
{
    const rm_entry_t *entry = session_entry (self, one->rm);
    return one->accepted && !one->abandoned && self->now_ms < one->until_ms && entry &&
           entry->incarnation == one->incarnation &&
           registration_of (one->token + 1) == registration_of (one->token);
}

static client_registration_t *s_find (const session_t *self, const client_tx_t *tx,
                                      const client_branch_t *branch)
{
    hash_node_t *node = hash_first (&self->registrations_table, s_hash (&branch->ref));
    for (; node; node = hash_next (node)) {
        client_registration_t *one = CONTAINER (node, client_registration_t, node);
        if (one->gtrid.session == tx->gtrid.session && strcmp (one->rm, branch->ref.rm) == 0 &&
            strcmp (one->evidence, branch->ref.evidence) == 0 &&
            strcmp (one->identity, branch->identity) == 0 && s_is_valid (self, one))
            return one;
    }
    return NULL;
}

static client_registration_t *s_add (session_t *self, const client_tx_t *tx, const client_branch_t *branch)
{
    client_registration_t *one = mem_calloc (1, sizeof *one);
    one->gtrid = tx->gtrid;
    one->token = registration_of (random_next (&self->random));
    one->until_ms = self->now_ms + REGISTRATION_MS;
    memcpy (one->rm, branch->ref.rm, sizeof one->rm);
    memcpy (one->evidence, branch->ref.evidence, sizeof one->evidence);
    memcpy (one->identity, branch->identity, sizeof one->identity);
    hash_add (&self->registrations_table, &one->node, s_hash (&branch->ref));
    list_append (&self->registrations, &one->link);
    return one;
}

/* Ends the registration if it has expired, and no branch needs it. */
static void s_end (session_t *self, client_registration_t *one)
{
    if (one->branches > 0 || !list_is_empty (&one->link))
        return;
    if (one->route && !one->abandoned && self->update) {
        msg_t *message = update_message (self->update, MSG_OWNER_WORD, one->route);
        message->gtrid = one->gtrid;
        message->token = registration_of (one->token);
        memcpy (message->rm, one->rm, sizeof message->rm);
        message->owner_word.work = WORK_ROLLBACK;
        message->owner_word.unregisters = true;
        message->may_wait = self->wanted;
    }
    free (one);
}

static void s_leave (session_t *self, client_branch_t *branch)
{
    client_registration_t *one = branch->registration;
    ASSERT (one->branches > 0);
    branch->registration = NULL;
    one->branches--;
    s_end (self, one);
}

/* --- branches ------------------------------------------------------------------------ */

bool client_branch_try_registration (session_t *self, const client_tx_t *tx, client_branch_t *branch)
{
    ASSERT (!branch->registration && branch->seq == 0);
    client_registration_t *one = s_find (self, tx, branch);
    bool registered = one != NULL;
    if (!registered)
        one = s_add (self, tx, branch);
    one->branches++;
    branch->registration = one;
    branch->drawn = ++one->token;
    if (!registered)
        return false;
    branch->enlisted = true;
    branch->seq = branch->ref.count = 1;
    branch->route = one->route;
    branch->incarnation = one->incarnation;
    branch->ref.token = branch->drawn;
    branch->ref.vote_epoch = one->epoch;
    branch->ref.copy = one->copy;
    branch->began_ms = self->now_ms;
    branch->announce_ms = self->now_ms + ANNOUNCE_MS;
    return true;
}

void client_branch_ask_registration (client_branch_t *branch, msg_t *enlist)
{
    enlist->exec.registers = branch->registration != NULL;
    if (branch->registration)
        branch->registration->route = branch->route;
}

void client_branch_accepted (session_t *self, client_branch_t *branch, const msg_t *reply)
{
    client_registration_t *one = branch->registration;
    if (!one)
        return;
    one->accepted = reply->exec_reply.registered;
    one->incarnation = reply->exec_reply.incarnation;
    one->copy = reply->exec_reply.copy;
    one->epoch = reply->epoch;
    s_leave (self, branch);
}

uint64_t client_tx_announce (session_t *self, client_tx_t *tx)
{
    uint64_t next = NEVER_MS;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (!branch->announce_ms || branch->ended || branch->lost)
            continue;
        if (branch->announce_ms <= self->now_ms) {
            if (branch->announced > 0)
                session_doubt_agent (self);
            branch->announce_ms = self->now_ms + 2 * session_backoff (self, branch->announced++);
            msg_t *message = client_branch_exec (self, tx, branch, 1);
            client_branch_name_session (branch, message);
            message->exec.copy = branch->ref.copy;
            message->exec.age_ms = (uint32_t) (self->now_ms - branch->began_ms);
        }
        if (branch->announce_ms < next)
            next = branch->announce_ms;
    }
    return next;
}

void client_branch_announced (session_t *self, client_tx_t *tx, client_branch_t *branch, const msg_t *reply)
{
    ASSERT (branch->announce_ms);
    int code = reply->exec_reply.code;
    bool active = tx->state == CLIENT_TX_ACTIVE;
    if (reply->token != branch->ref.token || code == TXC_ENOTREADY)
        return;
    if (code == TXC_ENOTA && active) { /* the agent was restarted; or this answers a repetition from before */
        if (reply->exec_reply.incarnation != branch->incarnation)
            branch->announce_ms = self->now_ms;
        branch->incarnation = reply->exec_reply.incarnation;
        return;
    }
    branch->announce_ms = 0;
    if (code == TXC_OK && branch->registration)
        s_leave (self, branch);
    if (code != TXC_OK && active) { /* it would refuse the next branches, too */
        client_tx_blame (tx, code, reply->error, NULL);
        client_registrations_expire (self, NEVER_MS);
    }
}

/* If a branch was given up, its session may still hold it.  The agent keeps the registration then, which
 * names this session. */
void client_tx_release_registrations (session_t *self, client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (!branch->registration)
            continue;
        if (branch->enlisted && !branch->ended)
            branch->registration->abandoned = true;
        s_leave (self, branch);
    }
}

/* --- time -------------------------------------------------------------------------------- */

uint64_t client_registrations_next_ms (const session_t *self)
{
    if (list_is_empty (&self->registrations))
        return NEVER_MS;
    return CONTAINER (self->registrations.next, const client_registration_t, link)->until_ms;
}

void client_registrations_expire (session_t *self, uint64_t until_ms)
{
    while (!list_is_empty (&self->registrations) && client_registrations_next_ms (self) <= until_ms) {
        client_registration_t *one = CONTAINER (self->registrations.next, client_registration_t, link);
        list_remove (&one->link);
        hash_remove (&self->registrations_table, &one->node);
        s_end (self, one);
    }
}
