/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/link.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/resources.h"
#include "net/replica_links.h"

enum {
    LINK_MAGIC = 0x7c0117c5,
    ROUTES_MAX = AGENTS_MAX * 4, /* as core remembers endpoints: agents may have moved */
    RECEIVE_BUDGET = 64,
    LINGER_MS = 200,
    /* ZeroMQ needs two threads, five descriptors for itself, and four for a connection with keys.  The loop
       needs one thread and four descriptors. */
    START_THREADS = 3,
    START_FDS = 13,
    SHORTAGE_MS = 12000 /* a request is repeated within this time, so an older failure explains nothing */
};

typedef struct s_agent {
    uint64_t number; /* the core's */
    uint64_t route;  /* the net's */
    char endpoint[ENDPOINT_MAX + 1];
} s_agent_t;

struct link {
    unsigned magic;
    net_t *net;
    replica_links_t coordinators;
    s_agent_t *agents;
    int n_agents;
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

/* Returns the route to an agent, and connects at the first use.  Returns 0 if no connection can be made. */
static uint64_t s_agent_route (link_t *self, uint64_t number, const char *endpoint)
{
    for (int i = 0; i < self->n_agents; i++)
        if (self->agents[i].number == number && strcmp (self->agents[i].endpoint, endpoint) == 0)
            return self->agents[i].route;

    if (self->n_agents == ROUTES_MAX)
        return 0;

    s_agent_t *agents = realloc (self->agents, (size_t) (self->n_agents + 1) * sizeof *agents);
    if (!agents) {
        s_note_no_memory (self);
        return 0;
    }
    self->agents = agents;

    errinfo_t error;
    uint64_t route = net_connect (self->net, endpoint, &error);
    if (route == 0) {
        s_note_shortage (self, &error);
        return 0;
    }

    s_agent_t *agent = &self->agents[self->n_agents++];
    agent->number = number;
    agent->route = route;
    copy_text (agent->endpoint, sizeof agent->endpoint, endpoint);
    self->version++;
    return route;
}

/* Returns the core's number for the agent on this route, or 0 if the route does not lead to an agent. */
static uint64_t s_agent_number (const link_t *self, uint64_t route)
{
    for (int i = 0; i < self->n_agents; i++)
        if (self->agents[i].route == route)
            return self->agents[i].number;
    return 0;
}

static const char *s_nth (const void *core, uint32_t i)
{
    return client_coordinator_nth (core, i);
}

/* --- messages -------------------------------------------------------------------- */

void link_send (link_t *self, const char *endpoint, const msg_t *message)
{
    MAGIC_CHECK (self, LINK_MAGIC);

    /* replica_links_route tells a lack of memory only by errno. */
    errno = 0;
    uint64_t route;
    if (message->route == ROUTE_LEADER || route_is_replica (message->route))
        route = replica_links_route (&self->coordinators, self->net, endpoint);
    else
        route = s_agent_route (self, message->route, endpoint);

    if (route == 0 && errno == ENOMEM)
        s_note_no_memory (self);
    else if (route != 0 && net_send (self->net, route, message) == TXC_ENOMEM)
        s_note_no_memory (self);
}

static void s_close_agent (link_t *self, int i)
{
    net_disconnect (self->net, self->agents[i].route);
    self->agents[i] = self->agents[--self->n_agents];
    self->version++;
}

void link_visit_refusals (link_t *self, link_refusal_fn *visit, void *arg)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    for (int i = self->n_agents; i-- > 0;) {
        uint64_t route = self->agents[i].route;
        if (net_is_refused (self->net, route) &&
            visit (arg, self->agents[i].number, net_last_error_of (self->net, route)))
            s_close_agent (self, i);
    }
}

void link_close_others (link_t *self, const client_t *core)
{
    MAGIC_CHECK (self, LINK_MAGIC);
    replica_links_close_others (&self->coordinators, self->net, s_nth, core);
    for (int i = self->n_agents; i-- > 0;)
        if (net_is_blocked (self->net, self->agents[i].route))
            s_close_agent (self, i);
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
    return net_next_ms (self->net);
}

/* Accepts the coordinator's messages from every replica, but never from an agent.  Both send BRANCH_ENDED. */
static void s_visit (void *arg, const msg_t *received)
{
    link_t *self = arg;
    msg_t message = *received;
    message.route = s_agent_number (self, received->route);
    bool is_from_agent = message.route != 0;
    bool is_from_coordinator = replica_links_endpoint (&self->coordinators, received->route) != NULL;

    if (is_from_coordinator && message.type == MSG_AGENT_KEYS) {
        net_take_agent_keys (self->net, received);
        return;
    }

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
    ASSERT (max >= REPLICA_LINKS_MAX + ROUTES_MAX);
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
    for (int i = 0; i < self->n_agents; i++)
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
    free (self->agents);
    free (self);
}

uint64_t link_key (const link_t *self)
{
    const char *key = NULL;
    net_keyring (self->net, &key);
    return key ? key_digest (key) : 0;
}
