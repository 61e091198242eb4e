/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/leader.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"

static uint32_t s_find (const leader_t *self, const char *endpoint)
{
    uint32_t i = 0;
    while (i < self->n && strcmp (self->candidates[i].endpoint, endpoint) != 0)
        i++;
    return i;
}

static void s_check (const leader_t *self)
{
    ASSERT (self->n_members <= self->n && self->n <= sizeof self->candidates / sizeof *self->candidates);
    ASSERT (self->current < self->n || self->n == 0);
}

/* Adds the configured endpoints after the members. */
static void s_add_configured (leader_t *self)
{
    for (uint32_t i = 0; i < self->n_configured; i++) {
        if (s_find (self, self->configured[i]) < self->n)
            continue;
        member_t *candidate = &self->candidates[self->n++];
        *candidate = (member_t){.id = 0};

        memcpy (candidate->endpoint, self->configured[i], sizeof candidate->endpoint);
    }
}

void leader_init (leader_t *self, const char endpoints[][ENDPOINT_MAX + 1], uint32_t n)
{
    memset (self, 0, sizeof *self);
    self->n_configured = n < REPLICAS_MAX ? n : REPLICAS_MAX;
    for (uint32_t i = 0; i < self->n_configured; i++)
        copy_text (self->configured[i], sizeof self->configured[i], endpoints[i]);
    s_add_configured (self);
}

const char *leader_nth (const leader_t *self, uint32_t i)
{
    return i < self->n ? self->candidates[i].endpoint : NULL;
}

const char *leader_endpoint (const leader_t *self)
{
    return leader_nth (self, self->current);
}

/* True if every member has an endpoint.  A group of one need not name its endpoint. */
static bool s_is_complete (const member_t *members, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        if (!members[i].endpoint[0])
            return false;
    return n > 0 && n <= REPLICAS_MAX;
}

void leader_learn (leader_t *self, const member_t *members, uint32_t n)
{
    char asked[ENDPOINT_MAX + 1];
    if (!s_is_complete (members, n))
        return;

    copy_text (asked, sizeof asked, leader_endpoint (self));
    self->n = self->n_members = n;
    memcpy (self->candidates, members, n * sizeof *self->candidates);
    s_add_configured (self);

    self->current = s_find (self, asked);
    if (self->current == self->n)
        self->current = 0; /* the replica that was being asked is no longer a member */
    s_check (self);
}

static uint32_t s_highest (const member_t *members, uint32_t n)
{
    uint32_t highest = 0;
    for (uint32_t i = 0; i < n; i++)
        highest = members[i].id > highest ? members[i].id : highest;
    return highest;
}

bool leader_knows_newer (const leader_t *self, const member_t *members, uint32_t n)
{
    return s_highest (self->candidates, self->n_members) > s_highest (members, n);
}

bool leader_switch_to (leader_t *self, uint32_t id)
{
    for (uint32_t i = 0; i < self->n_members; i++)
        if (self->candidates[i].id == id) {
            bool is_news = self->current != i;
            self->current = i;
            self->asks_for_relay = false;
            return is_news;
        }
    return false;
}

void leader_is_at (leader_t *self, const char *endpoint)
{
    uint32_t i = s_find (self, endpoint);
    if (i < self->n)
        self->current = i;
}

void leader_next (leader_t *self)
{
    if (self->n)
        self->current = (self->current + 1) % self->n;
    self->asks_for_relay = self->n > 1;
    s_check (self);
}

void leader_relay_through (leader_t *self, uint32_t id)
{
    leader_switch_to (self, id);
    self->asks_for_relay = true;
}

const char *leader_endpoint_of (const leader_t *self, uint32_t id)
{
    for (uint32_t i = 0; i < self->n_members; i++)
        if (self->candidates[i].id == id)
            return self->candidates[i].endpoint;
    return NULL;
}

void leader_mark_messages (const leader_t *self, update_t *update)
{
    for (uint32_t i = 0; self->asks_for_relay && i < update->n_messages; i++)
        if (update->messages[i].route == ROUTE_LEADER)
            update->messages[i].relay.step = RELAY_REQUESTED;
}
