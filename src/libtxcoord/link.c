/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/link.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/heap.h"
#include "base/mem.h"
#include "libtxcoord/resources.h"
#include "net/replica_links.h"

enum {
    LINK_MAGIC = 0x7c0117c5,
    LOOK_MS = 20, /* between two looks at the connections to agents, if no request waits for one */
    POLL_MS = 2,  /* between two looks at a full queue */
    RECEIVE_BUDGET = 64,
    LINGER_MS = 200,
    /* ZeroMQ needs two threads, five descriptors for itself, and four for a connection with keys.  The loop
       needs one thread and four descriptors. */
    START_THREADS = 3,
    START_FDS = 13,
    SHORTAGE_MS = 12000 /* a request is repeated within this time, so an older failure explains nothing */
};

typedef struct s_agent {
    uint64_t route;     /* the net's; 0: there is no socket */
    uint64_t since_ms;  /* since when requests wait for a connection; 0: none does */
    uint64_t wanted_ms; /* the value of client_link_t when the link last tried to open the socket */
} s_agent_t;

struct link {
    unsigned magic;
    net_t *net;
    replica_links_t coordinators;
    s_agent_t agents[CLIENT_ROUTES_MAX + 1]; /* by the core's number */
    uint64_t n_agents;                       /* the highest number that is in use */
    uint64_t looked_ms, look_ms; /* the last look at their connections, and the next one that is needed */
    unsigned version;
    link_visit_fn *visit; /* of the link_receive under way */
    void *visit_arg;
    uint64_t now_ms;    /* of the last link_flush */
    errinfo_t shortage; /* why this process could not connect, send or receive */
    uint64_t shortage_until_ms;
    uint64_t n_no_memory; /* the net's counter, when it was last read */
};

static void s_note_shortage (link_t *self, const errinfo_t *error)
{
    if (error->code == TXC_ECONFIG) /* net_last_error reports a wrong configuration */
        return;
    self->shortage = *error;
    self->shortage_until_ms = self->now_ms + SHORTAGE_MS;
}

static void s_note_no_memory (link_t *self)
{
    errinfo_t error;
    error_no_memory (&error);
    s_note_shortage (self, &error);
}

/* --- agents -------------------------------------------------------------------- */

static void s_open_agent (link_t *self, s_agent_t *agent, const char *endpoint)
{
    errinfo_t error;
    agent->route = net_connect_watched (self->net, endpoint, &error);
    if (agent->route == 0)
        s_note_shortage (self, &error);
    else
        self->version++;
}

static void s_close_agent (link_t *self, s_agent_t *agent)
{
    net_disconnect (self->net, agent->route);
    *agent = (s_agent_t){0};
    self->version++;
}

/* Returns the core's number for the agent on this route, or 0 if the route does not lead to an agent. */
static uint64_t s_agent_number (const link_t *self, uint64_t route)
{
    for (uint64_t number = 1; number <= self->n_agents; number++)
        if (self->agents[number].route == route)
            return number;
    return 0;
}

/* A new connection wakes nobody.  So the link looks again after a pause, which adds at most a quarter to the
 * time to connect. */
static void s_await_connection (link_t *self, s_agent_t *agent)
{
    enum { PAUSE_MAX_MS = 100 };
    if (!agent->since_ms)
        agent->since_ms = self->now_ms;

    uint64_t pause_ms = earlier_ms (1 + (self->now_ms - agent->since_ms) / 4, PAUSE_MAX_MS);
    self->look_ms = earlier_ms (self->look_ms, self->now_ms + pause_ms);
}

static void s_visit_leader (link_t *self, const client_t *core, link_change_fn *visit, void *arg)
{
    if (!client_link (core, ROUTE_LEADER).is_full)
        return;

    uint64_t route = replica_links_route (&self->coordinators, self->net, client_leader (core));
    if (net_unsent (self->net, route) < LINK_WINDOW / CLIENT_LEADER_SHARE)
        visit (arg, ROUTE_LEADER, 0, true);
    self->look_ms = earlier_ms (self->look_ms, self->now_ms + POLL_MS);
}

void link_visit_changes (link_t *self, const client_t *core, link_change_fn *visit, void *arg)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    bool is_due = self->now_ms >= earlier_ms (self->look_ms, self->looked_ms + LOOK_MS);
    if (is_due) {
        self->looked_ms = self->now_ms;
        self->look_ms = NEVER_MS;
    }

    s_visit_leader (self, core, visit, arg);
    while (client_endpoint (core, self->n_agents + 1))
        self->n_agents++;

    for (uint64_t number = 1; number <= self->n_agents; number++) {
        s_agent_t *agent = &self->agents[number];
        client_link_t known = client_link (core, number);
        if (!agent->route && known.wanted_ms > self->now_ms && known.wanted_ms != agent->wanted_ms) {
            agent->wanted_ms = known.wanted_ms;
            s_open_agent (self, agent, client_endpoint (core, number));
        }

        bool must_look = is_due || !agent->route || (known.wanted_ms > self->now_ms && !agent->since_ms);
        uint64_t connection = must_look ? net_connection (self->net, agent->route) : known.connection;
        bool is_drained = known.is_full && net_unsent (self->net, agent->route) < LINK_WINDOW;
        if (is_drained || connection != known.connection) {
            visit (arg, number, connection, is_drained);
            known = client_link (core, number);
        }

        if (known.is_full)
            self->look_ms = earlier_ms (self->look_ms, self->now_ms + POLL_MS);
        if (known.wanted_ms <= self->now_ms)
            agent->since_ms = 0;
        else if (is_due || !agent->since_ms)
            s_await_connection (self, agent);
    }
}

bool link_must_connect (const link_t *self, const client_t *core, uint64_t now_ms)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    for (uint64_t number = 1; client_endpoint (core, number); number++)
        if (client_link (core, number).wanted_ms > now_ms && !self->agents[number].since_ms)
            return true;
    return false;
}

static const char *s_nth (const void *core, uint32_t i)
{
    return client_coordinator_nth (core, i);
}

/* An open branch keeps its route, whatever the directory says.  So each statement is checked. */
static bool s_may_get_statement (link_t *self, uint64_t route, const char *endpoint, const char *rm)
{
    if (net_leads_to_agent_of (self->net, route, rm))
        return true;

    errinfo_t error;
    error_set (&error, TXC_EPERM, "the coordinator's keyring does not grant \"%s\" to the agent at %.100s",
               rm, endpoint);
    s_note_shortage (self, &error);
    return false;
}

/* --- messages -------------------------------------------------------------------- */

void link_send (link_t *self, const char *endpoint, const msg_t *message)
{
    MAGIC_CHECK (self, LINK_MAGIC);

    /* replica_links_route tells a lack of memory only by errno. */
    errno = 0;
    bool is_for_replica = message->route == ROUTE_LEADER || route_is_replica (message->route);
    uint64_t route = is_for_replica ? replica_links_route (&self->coordinators, self->net, endpoint)
                                    : self->agents[message->route].route;
    if (message->type == MSG_EXEC && !s_may_get_statement (self, route, endpoint, message->rm))
        return;

    if (route == 0 && errno == ENOMEM)
        s_note_no_memory (self);
    else if (route != 0 && net_send (self->net, route, message) == TXC_ENOMEM)
        s_note_no_memory (self);
}

void link_visit_refusals (link_t *self, link_refusal_fn *visit, void *arg)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    for (uint64_t number = 1; number <= self->n_agents; number++) {
        uint64_t route = self->agents[number].route;
        if (net_is_refused (self->net, route) && visit (arg, number, net_last_error_of (self->net, route)))
            s_close_agent (self, &self->agents[number]);
    }
}

void link_close_others (link_t *self, const client_t *core)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    replica_links_close_others (&self->coordinators, self->net, s_nth, core);
    for (uint64_t number = 1; number <= self->n_agents; number++)
        if (net_is_blocked (self->net, self->agents[number].route))
            s_close_agent (self, &self->agents[number]);
}

void link_flush (link_t *self, uint64_t now_ms)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    net_flush_due (self->net, now_ms);
    self->now_ms = now_ms;

    net_counters_t counters;
    net_counters (self->net, &counters);
    if (counters.no_memory != self->n_no_memory)
        s_note_no_memory (self);
    self->n_no_memory = counters.no_memory;
}

uint64_t link_next_ms (const link_t *self)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    return earlier_ms (net_next_ms (self->net), self->look_ms);
}

/* Accepts the coordinator's messages from every replica, but never from an agent.  Both send BRANCH_ENDED. */
static void s_visit (void *arg, const msg_t *received)
{
    link_t *self = arg;
    msg_t message = *received;
    message.route = s_agent_number (self, received->route);
    bool is_from_agent = message.route != 0;
    bool is_from_coordinator = replica_links_endpoint (&self->coordinators, received->route) != NULL;

    /* The core confirms each list that it gets, so the list must be in force by then. */
    if (is_from_coordinator && message.type == MSG_AGENT_KEYS && !net_take_agent_keys (self->net, received))
        return;

    bool is_accepted = is_from_coordinator && (msg_senders (message.type) & PROCESS_REPLICA);
    if (is_from_agent)
        is_accepted =
            (msg_senders (message.type) & PROCESS_AGENT) && (msg_receivers (message.type) & PROCESS_CLIENT);
    if (is_accepted)
        self->visit (self->visit_arg, &message);
}

bool link_receive (link_t *self, link_visit_fn *visit, void *arg)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    self->visit = visit;
    self->visit_arg = arg;
    return net_receive (self->net, s_visit, self, RECEIVE_BUDGET) == RECEIVE_BUDGET;
}

int link_fds (const link_t *self, struct pollfd *fds, int max)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    ASSERT (max >= REPLICA_LINKS_MAX + CLIENT_ROUTES_MAX);
    return (int) net_fds (self->net, fds, (size_t) max);
}

void link_polled (link_t *self, const struct pollfd *fds, int n)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    net_polled (self->net, fds, (size_t) n);
}

unsigned link_version (const link_t *self)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    return self->version + self->coordinators.version + net_version (self->net);
}

const char *link_last_error (const link_t *self)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    if (self->now_ms < self->shortage_until_ms)
        return self->shortage.text;
    /* ZeroMQ does not report that it gets no descriptor for a connection. */
    if (resources_check_fds (1, NULL) != TXC_OK)
        return "this process has too many open files, and cannot connect: raise the limit (ulimit -n)";
    return net_last_error (self->net);
}

const char *link_refusal (const link_t *self, const char *leader)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    for (uint64_t i = 1; i <= self->n_agents; i++)
        if (net_is_refused (self->net, self->agents[i].route))
            return net_last_error_of (self->net, self->agents[i].route);

    for (uint32_t i = 0; i < self->coordinators.n; i++) {
        uint64_t route = self->coordinators.items[i].route;
        bool is_asked = !leader || strcmp (self->coordinators.items[i].endpoint, leader) == 0;
        if (is_asked && net_is_refused (self->net, route))
            return net_last_error_of (self->net, route);
    }
    return NULL;
}

/* --- creation and destruction ---------------------------------------------------- */

link_t *link_new (const char *key, const char *keyring, errinfo_t *error)
{
    if (resources_check_fds (START_FDS, error) != TXC_OK ||
        resources_check_threads (START_THREADS, error) != TXC_OK)
        return NULL;

    net_config_t config = {.linger_ms = LINGER_MS};
    net_t *net = net_new (&config);
    if (!net) {
        error_set (error, errno == ENOMEM ? TXC_ENOMEM : TXC_EIO, "cannot create a ZeroMQ context: %s",
                   strerror (errno));
        return NULL;
    }

    if (net_use_client_key (net, key, keyring, error) != TXC_OK) {
        net_destroy (&net);
        return NULL;
    }

    link_t *self = calloc (1, sizeof *self);
    if (!self) {
        error_no_memory (error);
        net_destroy (&net);
        return NULL;
    }

    MAGIC_SET (self, LINK_MAGIC);
    self->net = net;
    self->look_ms = NEVER_MS;
    return self;
}

void link_destroy (link_t **self_p)
{
    link_t *self = *self_p;
    if (!self)
        return;
    MAGIC_CLEAR (self, LINK_MAGIC);
    *self_p = NULL;
    net_destroy (&self->net);
    free (self);
}

uint64_t link_key (const link_t *self)
{
    const char *key = NULL;
    net_keyring (self->net, &key);
    return key ? key_digest (key) : 0;
}

uint64_t link_principal (const link_t *self)
{
    const char *key = NULL;
    net_keyring (self->net, &key);
    const principal_t *principal = key ? net_principal (self->net, key) : NULL;
    return principal ? principal->id : 0;
}
