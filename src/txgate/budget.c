/* SPDX-License-Identifier: Apache-2.0 */
/*
 * budget.c - limits the memory of large results.
 *
 * A large result counts from its conversion to JSON until its answer has been sent.  If the budget is used
 * up, the request waits.  Its result has already arrived then, so the agents are asked to hold back further
 * large results of the same client.
 */
#include "config.h"

#include <pthread.h>
#include <time.h>

#include <txcoord/txc_async.h>

#include "base/check.h"
#include "txgate/api.h"

enum {
    BUDGET = 24 << 20,
    WAIT_MAX_S = 30 /* Then a request goes on anyway, because its caller may need to hear of a commit. */
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t freed;
    list_t granted, waiting; /* of claim_t, oldest first */
} s = {.lock = PTHREAD_MUTEX_INITIALIZER,
       .freed = PTHREAD_COND_INITIALIZER,
       .granted = {&s.granted, &s.granted},
       .waiting = {&s.waiting, &s.waiting}};

/* True if the budget has room for this claim.  Each key has one client, whose own bytes count twice, so that
 * it leaves room for other keys.  A result counts as at most a quarter of the budget, so that one slow reader
 * does not stop the other requests of its key. */
static bool s_has_room (const claim_t *self)
{
    size_t used = 0;
    LIST_EACH (&s.granted, link) {
        const claim_t *other = CONTAINER (link, claim_t, link);
        size_t size = other->size < BUDGET / 4 ? other->size : BUDGET / 4;
        used += other->client == self->client ? 2 * size : size;
    }
    return used < BUDGET;
}

/* Returns the client's oldest waiting claim, or NULL. */
static const claim_t *s_first_waiting (const txc_client_t *client)
{
    LIST_EACH (&s.waiting, link)
        if (CONTAINER (link, claim_t, link)->client == client)
            return CONTAINER (link, claim_t, link);
    return NULL;
}

void budget_claim (claim_t *self, txc_client_t *client, size_t size)
{
    ASSERT (self->size == 0);
    if (size < API_LARGE_RESULT)
        return;

    struct timespec until = {.tv_sec = time (NULL) + WAIT_MAX_S};
    pthread_mutex_lock (&s.lock);
    *self = (claim_t){.client = client, .size = size};
    list_append (&s.waiting, &self->link);
    while (s_first_waiting (client) != self || !s_has_room (self)) {
        txc_client_pause_results (client, 1);
        if (pthread_cond_timedwait (&s.freed, &s.lock, &until) != 0)
            break;
    }

    list_remove (&self->link);
    list_append (&s.granted, &self->link);
    if (s_first_waiting (client))
        pthread_cond_broadcast (&s.freed);
    else
        txc_client_pause_results (client, 0);
    pthread_mutex_unlock (&s.lock);
}

void budget_release (claim_t *self)
{
    if (self->size == 0)
        return;
    pthread_mutex_lock (&s.lock);
    list_remove (&self->link);
    self->size = 0;
    pthread_cond_broadcast (&s.freed);
    pthread_mutex_unlock (&s.lock);
}
