/* SPDX-License-Identifier: Apache-2.0 */
/* txagent as a process, with a group of two replicas: it registers at both, and follows the one that leads.
 */
#include "config.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "agent_world.h"
#include "base/mem.h"
#include "os/system.h"

/* The second replica; the first one is the world's. */
typedef struct other {
    world_t *w;
    net_t *net;
    bool leads; /* hellos are answered by a welcome of this epoch */
    epoch_t epoch;
    uint64_t route; /* to the agent */
    uint32_t count[MSG_TYPES];
    msg_t got[MSG_TYPES];
} other_t;

static void s_to_agent (other_t *self, const msg_t *message)
{
    net_send (self->net, self->route, message);
    net_flush (self->net);
}

static void s_take (void *arg, const msg_t *message)
{
    other_t *self = arg;
    self->count[message->type]++;
    self->got[message->type] = *message;
    if (message->type == MSG_SWEEP_REQUEST && self->leads) {
        msg_t sweep = world_sweep (message, self->epoch);
        s_to_agent (self, &sweep);
    }
    if (message->type != MSG_AGENT_HELLO)
        return;
    self->route = message->route;
    msg_t reply = {
        .type = MSG_NOT_LEADER,
        .not_leader = {.replica = 1, .members = self->w->members, .n_members = self->w->n_members}};
    if (self->leads)
        reply = (msg_t){.type = MSG_AGENT_WELCOME,
                        .epoch = self->epoch,
                        .agent_welcome = {.cluster = WORLD_CLUSTER,
                                          .members = self->w->members,
                                          .n_members = self->w->n_members}};
    s_to_agent (self, &reply);
}

static void s_turn (other_t *self)
{
    assert_true (world_turn (self->w));
    net_poll (self->net, NULL, NULL, 0, 0);
    net_receive (self->net, s_take, self, 16);
}

/* Rounds of both until the other one has heard a message of this type. */
static const msg_t *s_wait (other_t *self, msg_type_t type)
{
    uint64_t until = clock_ms() + WORLD_WAIT_MS;
    while (!self->count[type]) {
        s_turn (self);
        if (clock_ms() > until)
            fail_msg ("%s never came", msg_name (type));
    }
    return &self->got[type];
}

/* Takes turns until the leader has answered a sweep request of its own epoch. */
static void s_ready (other_t *self)
{
    uint64_t until = clock_ms() + WORLD_WAIT_MS;
    epoch_t epoch = self->leads ? self->epoch : self->w->epoch;
    const msg_t *request = self->leads ? &self->got[MSG_SWEEP_REQUEST] : &self->w->got[MSG_SWEEP_REQUEST];
    while (epoch_compare (request->epoch, epoch) != 0 || !self->route || !self->w->entry.endpoint[0]) {
        s_turn (self);
        if (clock_ms() > until)
            fail_msg ("the agent does not follow");
    }
    if (!self->w->client_route)
        self->w->client_route = net_connect (self->w->net, self->w->entry.endpoint, NULL);
}

static void s_open (world_t *w, other_t *self, bool configured)
{
    *self = (other_t){.w = w, .net = net_new (NULL), .epoch = {1, 2}};
    errinfo_t error;
    assert_int_equal (net_bind (self->net, "tcp://127.0.0.1:*", true, &error), TXC_OK);
    char line[ENDPOINT_MAX + 32];
    snprintf (line, sizeof line, "    coordinator = %s\n", net_endpoint (self->net, 0));
    world_open (w, (world_config_t){.agent = configured ? line : NULL});
    w->n_members = 2;
    for (uint32_t i = 0; i < 2; i++) {
        w->members[i].id = i + 1;
        copy_text (w->members[i].endpoint, sizeof w->members[i].endpoint,
                   net_endpoint (i ? self->net : w->net, 0));
    }
}

static void s_close (other_t *self)
{
    world_close (self->w);
    net_destroy (&self->net);
}

static uint64_t s_begin (other_t *self, uint64_t n)
{
    const msg_t *reply = world_begin (self->w, n, "add x 1");
    assert_int_equal (reply->exec_reply.code, TXC_OK);
    return reply->token;
}

static void s_prepare (other_t *self, uint64_t n, uint64_t token)
{
    msg_t prepare = world_message (self->w, MSG_PREPARE, n, token);
    prepare.prepare.count = 1;
    if (!self->leads) {
        world_to_agent (self->w, &prepare);
        return;
    }
    prepare.epoch = self->epoch;
    s_to_agent (self, &prepare);
}

/* Both are configured; the second leads.  Votes and questions go to it, and after a change of leader to the
 * first. */
static void votes_and_inquiries_go_to_the_leader_of_the_day (void **state)
{
    (void) state;
    world_t w;
    other_t other;
    s_open (&w, &other, true);
    w.leader = 2;
    other.leads = true;
    world_start (&w, NULL);
    s_ready (&other);
    assert_true (w.count[MSG_AGENT_HELLO] > 0); /* a follower gets the hellos too */
    uint64_t token = s_begin (&other, 1);
    s_prepare (&other, 1, token);
    assert_int_equal (s_wait (&other, MSG_VOTE)->vote.vote, VOTE_YES);
    s_wait (&other, MSG_INQUIRY);
    assert_int_equal (w.count[MSG_VOTE] + w.count[MSG_INQUIRY], 0);

    other.leads = false; /* and is silent about it: another one is elected */
    w.leader = 0;
    w.epoch = (epoch_t){2, 1};
    s_ready (&other);
    world_wait (&w, MSG_INQUIRY);
    s_prepare (&other, 1, token);
    assert_int_equal (world_wait (&w, MSG_VOTE)->vote.vote, VOTE_YES); /* again, in the new epoch */
    memset (other.count, 0, sizeof other.count);
    w.count[MSG_PHASE2_DONE] = 0;
    msg_t stale = world_message (&w, MSG_PHASE2_ROLLBACK, 1, token);
    stale.epoch = other.epoch;
    s_to_agent (&other, &stale); /* the agent ignores the former leader */
    world_decide (&w, MSG_PHASE2_COMMIT, 1, token);
    world_wait (&w, MSG_PHASE2_DONE);
    assert_string_equal (world_value (&w, 2, "x"), "1");
    assert_int_equal (other.count[MSG_PHASE2_DONE] + other.count[MSG_VOTE], 0);
    s_close (&other);
}

/* The agent's configuration names one replica, whose welcome names the other one. */
static void replica_that_was_not_configured_is_found (void **state)
{
    (void) state;
    world_t w;
    other_t other;
    s_open (&w, &other, false);
    world_start (&w, NULL);
    s_wait (&other, MSG_AGENT_HELLO);
    w.silent = true;
    other.leads = true;
    other.epoch = (epoch_t){2, 2};
    s_ready (&other);
    uint64_t token = s_begin (&other, 1);
    s_prepare (&other, 1, token);
    assert_int_equal (s_wait (&other, MSG_VOTE)->vote.vote, VOTE_YES);
    s_close (&other);
}

/* A replica that is no member any more is not called any more: its socket sees the agent go. */
static void replica_that_left_is_called_no_more (void **state)
{
    (void) state;
    world_t w;
    other_t other;
    s_open (&w, &other, true);
    world_start (&w, NULL);
    s_wait (&other, MSG_AGENT_HELLO);
    s_ready (&other);
    strcpy (w.members[1].endpoint, w.members[0].endpoint); /* all there is, is here */
    while (net_send (other.net, other.route,
                     &(msg_t){.type = MSG_NOT_LEADER, .not_leader = {.replica = 1, .n_members = 0}}) ==
           TXC_OK) {
        net_flush (other.net); /* this forgets the route once the peer is gone */
        assert_true (world_turn (&w));
    }
    s_close (&other);
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (votes_and_inquiries_go_to_the_leader_of_the_day),
        cmocka_unit_test (replica_that_was_not_configured_is_found),
        cmocka_unit_test (replica_that_left_is_called_no_more),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
