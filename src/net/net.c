/* SPDX-License-Identifier: Apache-2.0 */
/*
 * net.c - connections, and receiving.
 *
 * This directory calls libzmq directly, because it also runs inside applications. czmq would give such a
 * process a global context, signal handlers and a handler for its exit, and it aborts when memory is
 * short.
 */
#include "config.h"

#include "net/net_impl.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>
#include <zmq.h>

#include "base/check.h"
#include "base/mem.h"
#include "net/roles.h"

/* --- creation and destruction --- */

net_t *net_new (const net_config_t *config)
{
    net_t *self = calloc (1, sizeof *self);
    frame_reader_t *reader = self ? frame_reader_new() : NULL;
    void *context = reader ? zmq_ctx_new() : NULL;
    if (!context) {
        frame_reader_destroy (&reader);
        free (self);
        return NULL;
    }

    MAGIC_SET (self, MAGIC);
    if (config)
        self->config = *config;
    if (!self->config.max_routes)
        self->config.max_routes = 4096;
    if (!self->config.max_frame)
        self->config.max_frame = FRAME_MAX;
    if (!self->config.queue)
        self->config.queue = 256;

    self->context = context;
    self->hosts_due_ms = self->links_due_ms = UINT64_MAX;
    uint64_t seed;
    if (getrandom (&seed, sizeof seed, 0) != sizeof seed)
        seed = (uint64_t) (uintptr_t) self ^ (uint64_t) time (NULL);
    routes_init (&self->routes, self->config.max_routes, seed);
    list_init (&self->pending);
    self->reader = reader;
    return self;
}

static void s_free (net_t *self)
{
    for (size_t i = 0; i < self->n_links; i++)
        free (self->links[i]->outgoing);
    net_free_keys (self);
    LIST_EACH (&self->pending, node) {
        frame_t *frame = CONTAINER (node, route_t, pending)->frame;
        frame_destroy (&frame);
    }

    routes_fini (&self->routes);
    while (self->n_spare)
        frame_destroy (&self->spare[--self->n_spare]);
    frame_reader_destroy (&self->reader);
    for (size_t i = 0; i < self->n_endpoints; i++)
        free (self->endpoints[i]);

    free (self->endpoints);
    free (self->links);
    free (self->fds);
    MAGIC_CLEAR (self, MAGIC);
    free (self);
}

static void s_close_link (const net_t *self, route_t *route)
{
    socket_t *socket = route->socket;
    host_t *host = route->host;
    host_destroy (&host);
    socket_destroy (&socket, self->config.linger_ms);
}

void net_destroy (net_t **self_p)
{
    net_t *self = *self_p;
    if (!self)
        return;

    MAGIC_CHECK (self, MAGIC);
    net_flush (self);
    socket_destroy (&self->listener, self->config.linger_ms);
    for (size_t i = 0; i < self->n_links; i++)
        s_close_link (self, self->links[i]);

    if (self->secure)
        socket_destroy (&self->secure->zap, 0);
    while (zmq_ctx_term (self->context) != 0 && errno == EINTR)
        continue;
    s_free (self);
    *self_p = NULL;
}

/* --- endpoints -------------------------------------------------------------- */

int net_check_endpoint (const char *endpoint, bool to_bind, errinfo_t *error)
{
    return endpoint_parse (endpoint, to_bind, NULL, error);
}

int net_bind (net_t *self, const char *endpoint, bool insecure, errinfo_t *error)
{
    MAGIC_CHECK (self, MAGIC);
    endpoint_t parsed;
    int rc = endpoint_parse (endpoint, true, &parsed, error);
    if (rc)
        return rc;
    if (!parsed.ipc && !insecure && !self->secure)
        return error_set (error, TXC_ECONFIG,
                          "%s: a TCP endpoint needs keys; or listen on ipc://, or set "
                          "insecure = 1 if everybody who can connect may do everything",
                          endpoint);

    rc = endpoint_check_free (&parsed, error);
    if (rc)
        return rc;

    if (!self->listener) {
        net_draw_ids (self);
        self->listener = socket_new (self->context, ZMQ_ROUTER, &self->config, error);
    }
    if (!self->listener)
        return TXC_EIO;

    /* libzmq 4.3.4 aborts if a peer fills its queue, sends PINGs, and resets the connection.  Without a
     * limit, a hostile peer must exhaust the memory instead, which takes a hundred times as long, and is
     * logged. */
    if (self->secure)
        socket_set_int (self->listener, ZMQ_RCVHWM, 0);
    rc = net_listen (self, endpoint, &parsed, error);
    if (rc)
        return rc;

    char real[ENDPOINT_MAX + 64];
    size_t size = sizeof real;
    rc = zmq_getsockopt (self->listener->zmq, ZMQ_LAST_ENDPOINT, real, &size);
    ASSERT (rc == 0);
    self->endpoints = mem_realloc (self->endpoints, (self->n_endpoints + 1) * sizeof *self->endpoints);
    self->endpoints[self->n_endpoints++] = mem_strdup (real);
    return TXC_OK;
}

const char *net_endpoint (const net_t *self, size_t index)
{
    MAGIC_CHECK (self, MAGIC);
    return index < self->n_endpoints ? self->endpoints[index] : NULL;
}

/* Makes the route for a new socket, which takes over the socket and `outgoing`.  NULL: there is no memory. */
static route_t *s_add_link (net_t *self, const char *endpoint, socket_t *socket, outgoing_t *outgoing)
{
    endpoint_t parsed;
    bool is_named = endpoint_parse (endpoint, false, &parsed, NULL) == TXC_OK && parsed.is_named;
    host_t *host = is_named ? host_new (&parsed, &self->config) : NULL;
    route_t **links = realloc (self->links, (self->n_links + 1) * sizeof *links);
    if (links)
        self->links = links;
    route_t *route = links && (host || !is_named) ? routes_link (&self->routes, socket) : NULL;
    if (!route) {
        s_close_link (self, &(route_t){.socket = socket, .host = host});
        free (outgoing);
        return NULL;
    }

    route->outgoing = outgoing;
    route->host = host;
    self->links[self->n_links++] = route;
    return route;
}

static uint64_t s_connect (net_t *self, const char *endpoint, route_kind_t kind, errinfo_t *error)
{
    MAGIC_CHECK (self, MAGIC);
    errinfo_t unused = {0};
    if (!error)
        error = &unused;
    const principal_t *principal = NULL;
    outgoing_t *outgoing = NULL;
    if (self->secure && strncmp (endpoint, "tcp://", 6) == 0) {
        principal = net_expect (self, endpoint, 0, error);
        if (!principal)
            return 0;
        outgoing = calloc (1, sizeof *outgoing);
        if (!outgoing) {
            error_no_memory (error);
            return 0;
        }
        copy_text (outgoing->endpoint, sizeof outgoing->endpoint, endpoint);
        outgoing->pause_ms = RECONNECT_PAUSE_MS;
    }

    socket_t *socket = net_open (self, endpoint, kind, outgoing, principal, error);
    if (!socket) {
        free (outgoing);
        return 0;
    }

    route_t *route = s_add_link (self, endpoint, socket, outgoing);
    if (!route) {
        error_no_memory (error);
        return 0;
    }

    route->kind = kind;
    if (route->host) {
        host_use (route->host, socket);
        self->hosts_due_ms = 0;
    }
    net_set_key (route, principal);
    return route->number;
}

uint64_t net_connect (net_t *self, const char *endpoint, errinfo_t *error)
{
    return s_connect (self, endpoint, ROUTE_QUEUED, error);
}

uint64_t net_connect_fresh (net_t *self, const char *endpoint, errinfo_t *error)
{
    return s_connect (self, endpoint, ROUTE_FRESH, error);
}

uint64_t net_connect_watched (net_t *self, const char *endpoint, errinfo_t *error)
{
    return s_connect (self, endpoint, ROUTE_WATCHED, error);
}

/* --- routes ---------------------------------------------------------------- */

bool net_is_connected (const net_t *self, uint64_t number)
{
    MAGIC_CHECK (self, MAGIC);
    const route_t *route = routes_find (&self->routes, number);
    return route && route->socket && socket_can_send (route->socket);
}

uint64_t net_connection (net_t *self, uint64_t number)
{
    MAGIC_CHECK (self, MAGIC);
    route_t *route = routes_find (&self->routes, number);
    if (!route)
        return 0;

    ASSERT (route->kind == ROUTE_WATCHED);
    if (route->outgoing)
        net_look_at_link (self, route, net_now_ms());

    socket_t *socket = route->socket;
    uint32_t value;
    while (!route->outgoing && socket_event (socket, &value) != 0)
        continue;
    return socket->connection;
}

bool net_is_blocked (const net_t *self, uint64_t number)
{
    MAGIC_CHECK (self, MAGIC);
    const route_t *route = routes_find (&self->routes, number);

    /* The net itself connects again to a host name, and after a failed handshake. */
    return route && !route->host && net_is_accepted (self, number) && !net_is_connected (self, number);
}

void net_disconnect (net_t *self, uint64_t number)
{
    MAGIC_CHECK (self, MAGIC);
    for (size_t i = 0; i < self->n_links; i++) {
        route_t *route = self->links[i];
        if (route->number != number)
            continue;
        self->links[i] = self->links[--self->n_links];
        s_close_link (self, route);
        free (route->outgoing);
        net_forget (self, route);
        return;
    }
}

/* --- sending --------------------------------------------------------------- */

static void s_look_at_hosts (net_t *self, uint64_t now_ms)
{
    self->hosts_due_ms = UINT64_MAX;
    for (size_t i = 0; i < self->n_links; i++) {
        host_t *host = self->links[i]->host;

        /* host_look needs real time for its own timers, and returns a duration.  The result is in the
         * caller's clock. */
        uint64_t due_ms = host ? now_ms + host_look (host, net_now_ms()) : UINT64_MAX;
        if (due_ms < self->hosts_due_ms)
            self->hosts_due_ms = due_ms;
    }
}

/* ZeroMQ keeps messages only for an address.  Those for a host name wait in the route's frame. */
static bool s_awaits_connection (const route_t *route)
{
    if (net_awaits_handshake (route))
        return true;
    return route->host && route->kind != ROUTE_FRESH && !host_is_connected (route->host);
}

void net_flush (net_t *self)
{
    MAGIC_CHECK (self, MAGIC);
    LIST_EACH (&self->pending, node)
        CONTAINER (node, route_t, pending)->may_wait = false;
    if (self->hosts_due_ms != UINT64_MAX)
        self->hosts_due_ms = 0; /* the caller's clock is not known here */
    net_flush_due (self, 0);
}

void net_flush_due (net_t *self, uint64_t now_ms)
{
    MAGIC_CHECK (self, MAGIC);
    uint32_t again_ms = self->secure ? net_look_at_links (self) : 0;
    self->links_due_ms = again_ms ? now_ms + again_ms : UINT64_MAX;
    if (self->hosts_due_ms <= now_ms)
        s_look_at_hosts (self, now_ms);
    if (self->reports > REPORTS_IN_WINDOW)
        net_renew_window (self);

    LIST_EACH (&self->pending, node) {
        route_t *route = CONTAINER (node, route_t, pending);
        if (s_awaits_connection (route))
            continue;
        if (route->may_wait && !route->due_ms)
            route->due_ms = now_ms + WAIT_MS;
        if ((!route->may_wait || route->due_ms <= now_ms) && net_send_frame (self, route))
            net_forget (self, route);
    }
}

uint64_t net_next_ms (const net_t *self)
{
    MAGIC_CHECK (self, MAGIC);
    uint64_t next = self->hosts_due_ms;
    LIST_EACH ((list_t *) &self->pending, node) {
        const route_t *route = CONTAINER (node, route_t, pending);
        uint64_t due_ms = route->may_wait ? route->due_ms : 0;

        /* A flush schedules the next check of the handshake.  If none is scheduled, a flush is due now. */
        if (net_awaits_handshake (route))
            due_ms = self->links_due_ms == UINT64_MAX ? 0 : self->links_due_ms;
        else if (s_awaits_connection (route))
            continue;
        if (due_ms < next)
            next = due_ms;
    }
    return next;
}

/* --- receiving ------------------------------------------------------------- */

static void s_malformed (net_t *self, uint64_t route, size_t size, const char *why)
{
    const principal_t *sender = net_principal (self, self->sender);
    self->counters.malformed++;
    net_report (self, "peer %" PRIu64 "%s%s: ignored a frame of %zu bytes: %s (%" PRIu64 " so far)", route,
                sender ? ", " : "", sender ? sender->name : "", size, why, self->counters.malformed);
}

typedef struct s_visit {
    net_t *net;
    uint64_t route, peer;
    net_visit_fn *visit;
    void *arg;
    char key[KEY_TEXT + 1]; /* of the connection */
} s_visit_t;

static void s_report_refusal (net_t *self, const principal_t *sender, const msg_t *message, const char *why)
{
    self->counters.refused++;
    net_report (self, "refused %s of %s %s: %s", msg_name ((msg_type_t) message->type),
                role_name (sender->role), sender->name, why);
}

/* Reports a message that its sender may not send, and answers it if an answer is expected. */
static void s_refuse (net_t *self, uint64_t route, const principal_t *sender, const msg_t *message,
                      const char *why)
{
    errinfo_t error;
    msg_t answer;
    s_report_refusal (self, sender, message, why);
    if (!role_answer (sender, message, why, &error, &answer))
        return;

    if (message->relay.step == RELAY_FORWARDED)
        answer.relay = (relay_t){.step = RELAY_RETURNING, .route = message->relay.route};
    net_send (self, route, &answer);
}

/* Checks a message that a replica has passed on, and makes its first sender the sender.  Only a replica may
 * do that, and only another replica believes it: so no replica can run SQL at an agent in a client's name. */
static bool s_accept_relayed (net_t *self, const msg_t *message)
{
    if (!self->secure)
        return true;

    const principal_t *carrier = net_principal (self, self->sender);
    bool is_from_replica = carrier ? carrier->role == ROLE_REPLICA : !self->sender[0];
    if (!is_from_replica || self->secure->role != ROLE_REPLICA) {
        if (carrier)
            s_report_refusal (self, carrier, message, "only replicas relay messages, and only to each other");
        return false;
    }
    if (message->relay.step == RELAY_RETURNING)
        return true;

    const principal_t *origin = keyring_find_digest (self->secure->keyring, message->relay.key);
    if (!origin && message->relay.key != 0) {
        self->counters.refused++;
        net_report (self,
                    "ignored a message that replica %u has relayed: its sender's key is not in this keyring",
                    message->relay.replica);
        return false;
    }
    copy_text (self->sender, sizeof self->sender, origin ? origin->key : "");
    return true;
}

static void s_visit_message (void *arg, const msg_t *message)
{
    s_visit_t *self = arg;
    bool is_relayed = message->relay.step == RELAY_FORWARDED || message->relay.step == RELAY_RETURNING;
    memcpy (self->net->sender, self->key, sizeof self->key);
    if (is_relayed && !s_accept_relayed (self->net, message))
        return;

    /* The key is looked up for each message, because a visit can read the keyring again. */
    const char *key = self->net->sender;
    const principal_t *sender = *key ? net_principal (self->net, key) : NULL;
    if (*key && !sender)
        return;

    const char *why = sender ? role_refuses (sender, self->net->secure->role, message) : NULL;
    if (why) {
        s_refuse (self->net, self->route, sender, message, why);
        return;
    }

    msg_t routed = *message;
    branch_ref_t granted[BRANCHES_MAX];
    if (sender)
        role_limit (sender, &routed, granted);
    routed.route = self->route;
    routed.peer = self->peer;
    routed.sender = sender ? sender->id : 0;
    routed.grant = sender ? sender->grant : (key_grant_t){0};

    /* A message that names an entry or a lock without the right to it is still delivered.  Only the core
     * knows whether an earlier copy was carried out, so the core must answer. */
    routed.denied = sender && role_denies_names (sender, message);
    if (routed.denied)
        s_report_refusal (self->net, sender, message,
                          "its line in the keyring does not grant one of the names (names=, read=)");
    self->net->counters.messages_in++;
    self->visit (self->arg, &routed);
}

/* Skips the unexpected rest of a message.  True if there was any. */
static bool s_skip_rest (socket_t *socket, zmq_msg_t *part)
{
    bool any = false;
    while (zmq_msg_more (part) && socket_receive (socket, part))
        any = true;
    return any;
}

static void s_take_frame (net_t *self, uint64_t route, zmq_msg_t *part, net_visit_fn *visit, void *arg)
{
    self->counters.frames_in++;
    s_visit_t context = {.net = self, .route = route, .peer = socket_peer (part), .visit = visit, .arg = arg};
    memcpy (context.key, self->sender, sizeof context.key);
    int rc =
        frame_reader_read (self->reader, zmq_msg_data (part), zmq_msg_size (part), s_visit_message, &context);
    if (rc == TXC_ENOMEM)
        self->counters.no_memory++;
    if (rc)
        s_malformed (self, route, zmq_msg_size (part), txc_strerror (rc));
}

/* Passes on the frame in `part`, which has come over this route.  route NULL: the frame is ignored. */
static void s_take_message (net_t *self, socket_t *socket, const route_t *route, zmq_msg_t *part,
                            net_visit_fn *visit, void *arg)
{
    bool has_more = s_skip_rest (socket, part);
    if (!route)
        return;

    memcpy (self->sender, route->key, sizeof self->sender);
    if (has_more)
        s_malformed (self, route->number, zmq_msg_size (part), "it has several parts");
    else
        s_take_frame (self, route->number, part, visit, arg);
}

/* Reads one frame from the socket of a link, or from the listening socket if link is NULL.  Returns false if
 * there was nothing. */
static bool s_receive_one (net_t *self, route_t *link, net_visit_fn *visit, void *arg)
{
    socket_t *socket = link ? link->socket : self->listener;
    if (!socket || !socket->alert)
        return false;

    zmq_msg_t id, part;
    zmq_msg_init (&id);
    zmq_msg_init (&part);

    /* On the listening socket, the peer's routing id comes before the frame. */
    bool any = socket_receive (socket, link ? &part : &id);
    if (any && link)
        s_take_message (self, socket, link, &part, visit, arg);
    else if (any && zmq_msg_more (&id) && socket_receive (socket, &part))
        s_take_message (self, socket, net_peer (self, &id, &part), &part, visit, arg);

    zmq_msg_close (&id);
    zmq_msg_close (&part);
    return any;
}

int net_receive (net_t *self, net_visit_fn *visit, void *arg, int budget)
{
    MAGIC_CHECK (self, MAGIC);
    int frames = 0;
    net_answer_handshakes (self);

    /* Reads one frame from each socket in turn, so that a busy peer does not block the others. */
    for (size_t idle = 0; frames < budget && idle <= self->n_links; self->next++) {
        size_t turn = self->next % (self->n_links + 1);
        route_t *link = turn < self->n_links ? self->links[turn] : NULL;
        if (s_receive_one (self, link, visit, arg)) {
            frames++;
            idle = 0;
        } else {
            idle++;
        }
    }
    return frames;
}

/* --- waiting ---------------------------------------------------------------- */

/* The sockets of the links come first, then the listening socket, and then that of the handler of ZAP. */
static socket_t *s_nth_socket (const net_t *self, size_t i)
{
    if (i < self->n_links)
        return self->links[i]->socket;
    return i == self->n_links ? self->listener : self->secure->zap;
}

static size_t s_n_sockets (const net_t *self)
{
    return self->n_links + (self->listener ? 1 : 0) + (self->secure && self->secure->zap ? 1 : 0);
}

size_t net_n_fds (const net_t *self)
{
    MAGIC_CHECK (self, MAGIC);
    return s_n_sockets (self);
}

size_t net_fds (const net_t *self, struct pollfd *fds, size_t max)
{
    MAGIC_CHECK (self, MAGIC);
    size_t n = 0;
    for (; n < s_n_sockets (self) && n < max; n++)
        fds[n] = (struct pollfd){.fd = s_nth_socket (self, n)->fd, .events = POLLIN};
    return n;
}

bool net_polled (net_t *self, const struct pollfd *fds, size_t n)
{
    MAGIC_CHECK (self, MAGIC);
    bool any = false;
    for (size_t i = 0; i < s_n_sockets (self); i++) {
        socket_t *socket = s_nth_socket (self, i);
        for (size_t k = 0; k < n && !socket->alert; k++)
            socket->alert = fds[k].fd == socket->fd && fds[k].revents;
        if (socket->alert)
            any = true;
    }
    return any;
}

bool net_poll (net_t *self, const int *fds, bool *readable, size_t n_fds, int timeout_ms)
{
    MAGIC_CHECK (self, MAGIC);
    size_t n = s_n_sockets (self);
    if (n + n_fds > self->max_fds) {
        self->max_fds = (n + n_fds) * 2;
        self->fds = mem_realloc (self->fds, self->max_fds * sizeof *self->fds);
    }

    net_fds (self, self->fds, n);
    for (size_t i = 0; i < n_fds; i++)
        self->fds[n + i] = (struct pollfd){.fd = fds[i], .events = POLLIN};
    for (size_t i = 0; i < n; i++)
        if (socket_look (s_nth_socket (self, i)))
            timeout_ms = 0; /* a message is there, so poll must only read the state of fds */

    /* After an error, for example a signal, revents is not valid. */
    bool failed = poll (self->fds, (nfds_t) (n + n_fds), timeout_ms) < 0;
    for (size_t i = 0; readable && i < n_fds; i++)
        readable[i] = !failed && self->fds[n + i].revents;
    return net_polled (self, self->fds, failed ? 0 : n);
}

void net_counters (const net_t *self, net_counters_t *counters)
{
    MAGIC_CHECK (self, MAGIC);
    *counters = self->counters;
    counters->routes = self->routes.n_peers + (uint32_t) self->n_links;
}
