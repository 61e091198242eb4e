/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/context.h"

#include "base/check.h"

uint64_t context_backoff (const client_context_t *self, uint32_t tries)
{
    return retry_backoff_ms (tries, self->config.retry_ms, self->config.retry_max_ms);
}

/* Until their election begins, the followers still name a leader that has died, and the winner is then silent
 * for a moment.  So requests do not back off shortly after a redirection.  The number of these tries is
 * limited, because a leader may also just be slow. */
uint64_t context_leader_backoff (const client_context_t *self, uint32_t tries)
{
    enum { QUICK_TRIES = 32, SEARCH_PAUSES = 4 };
    uint64_t search_ms = SEARCH_PAUSES * (uint64_t) self->config.retry_ms;
    bool is_searching = self->redirected_ms != 0 && self->now_ms < self->redirected_ms + search_ms;
    return context_backoff (self, is_searching && tries < QUICK_TRIES ? 0 : tries);
}

completion_t *context_complete (client_context_t *self, uint64_t operation, int code, const errinfo_t *error)
{
    if (!operation)
        return NULL;

    completion_t *completion = update_complete (self->update, operation, code);
    if (error)
        completion->error = *error;

    /* A rollback keeps the code of its cause.  Other outcomes replace this code, so that they never look
     * retryable. */
    if (error && code > 0 && code != TXC_ROLLED_BACK)
        completion->error.code = code;
    return completion;
}

void context_suspect_leader (client_context_t *self)
{
    uint64_t patience = self->config.retry_ms;
    if (self->now_ms < self->leader_heard_ms + patience || self->now_ms < self->suspected_ms + patience)
        return;

    self->suspected_ms = self->now_ms;
    leader_next (&self->leader);
}

/* A leader that has answered something late in the pause gets this try, and a short time for it.  Otherwise
 * each try after a long pause would go to the replica behind the leader, which may be dead. */
uint32_t context_try_leader (client_context_t *self, retry_t *retry)
{
    uint32_t tries = retry->tries++;
    bool was_heard = self->leader_heard_ms >= retry->sent_ms + 2 * (uint64_t) self->config.retry_ms;
    retry->sent_ms = self->now_ms;
    if (tries == 0 || was_heard)
        return 0;

    context_suspect_leader (self);
    return tries;
}

void context_leader_heard (client_context_t *self)
{
    self->leader_heard_ms = self->now_ms;
    self->refusal = TXC_OK;
}

/* The replica that is being asked passes the requests on, so the client stays with it.  A probe finds out
 * when the leader can be reached again.  It asks for a directory, which is harmless if it meets an older
 * replica. */
static void s_stay_with_relay (client_context_t *self, uint32_t leader)
{
    /* A relay through which the leader has long been silent may be cut off itself, so the client moves on. */
    self->redirected_ms = self->now_ms;
    if (self->now_ms < self->leader_heard_ms + self->config.retry_max_ms)
        self->suspected_ms = self->now_ms;

    if (self->now_ms < self->probed_ms + self->config.retry_ms || !leader_endpoint_of (&self->leader, leader))
        return;

    self->probed_ms = self->now_ms;
    update_message (self->update, MSG_DIRECTORY, ROUTE_REPLICA (leader))->relay.step = RELAY_PROBE;
}

uint64_t context_redirect (client_context_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_NOT_LEADER);
    const member_t *members = message->not_leader.members;
    uint32_t n_members = message->not_leader.n_members;
    bool names_leader = message->not_leader.replica != 0;
    if (names_leader || !leader_knows_newer (&self->leader, members, n_members))
        leader_learn (&self->leader, members, n_members);
    self->refusal = names_leader ? TXC_OK : TXC_ENOTLEADER;

    if (message->relay.step == RELAY_PROBE) {
        leader_switch_to (&self->leader, message->not_leader.replica);
        return NEVER_MS;
    }
    if (message->not_leader.relays && self->leader.asks_for_relay) {
        s_stay_with_relay (self, message->not_leader.replica);
        return NEVER_MS;
    }

    /* The sender knows no leader, so an election is running. */
    uint64_t pause_ms = self->config.retry_ms / 4 + 1;
    if (!names_leader) {
        context_suspect_leader (self);
        self->redirected_ms = self->now_ms;
        return pause_ms;
    }

    /* Nothing is left to do if the requests already go to the replica that is named. */
    if (!leader_switch_to (&self->leader, message->not_leader.replica))
        return NEVER_MS;

    /* The named replica is asked before any other.  Two replicas may name each other for a moment, so a
     * second redirection is followed only after a pause. */
    bool follows_another = self->now_ms < self->redirected_ms + self->config.retry_ms;
    self->redirected_ms = self->now_ms;
    self->suspected_ms = self->now_ms;
    return follows_another ? pause_ms : 0;
}

uint64_t context_secret_number (client_context_t *self)
{
    return proof_pad (self->config.secret, random_next (&self->random)) | 1;
}
