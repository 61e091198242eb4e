/* SPDX-License-Identifier: Apache-2.0 */
/* net_send.c - opens sockets, sends frames, and reports errors.  All other files of net_t build on this
 * one. */
#include "config.h"

#include "net/net_impl.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <zmq.h>

#include "base/check.h"

uint64_t net_now_ms (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return (uint64_t) now.tv_sec * 1000 + (uint64_t) now.tv_nsec / 1000000;
}

void net_renew_window (net_t *self)
{
    uint64_t now_ms = net_now_ms();
    if (now_ms < self->report_window_ms + REPORT_WINDOW_MS)
        return;

    if (self->reports > REPORTS_IN_WINDOW) {
        char line[80];
        snprintf (line, sizeof line, "%u more refusals or errors of peers were not reported",
                  self->reports - REPORTS_IN_WINDOW);
        self->config.report (self->config.arg, line);
    }
    self->report_window_ms = now_ms;
    self->reports = 0;
}

void net_report (net_t *self, const char *format, ...)
{
    if (!self->config.report)
        return;
    net_renew_window (self);
    if (++self->reports > REPORTS_IN_WINDOW)
        return;

    char line[2 * TEXT_MAX];
    va_list args;
    va_start (args, format);
    vsnprintf (line, sizeof line, format, args);
    va_end (args);
    self->config.report (self->config.arg, line);
}

static int s_bind_error (const char *endpoint, errinfo_t *error)
{
    switch (errno) {
    case EADDRINUSE:
        return error_set (error, TXC_ELOCKED, "%s: another process is listening there", endpoint);
    case EADDRNOTAVAIL: /* An address can arrive late at boot, so another start can succeed. */
    case ENODEV:
        return error_set (error, TXC_EIO, "%s: this machine does not have this address", endpoint);
    case EACCES:
        return error_set (error, TXC_EIO, "%s: no permission to listen on this endpoint", endpoint);
    case ENOENT:
        return error_set (error, TXC_EIO, "%s: the directory does not exist", endpoint);
    default:
        return error_set (error, TXC_EIO, "%s: %s", endpoint, zmq_strerror (errno));
    }
}

int net_listen (net_t *self, const char *endpoint, const endpoint_t *parsed, errinfo_t *error)
{
    int rc = secure_listen (self->secure, self->context, &self->config, self->listener, !parsed->ipc, error);
    if (rc)
        return rc;
    /* With this option a wildcard covers both families.  libzmq falls back to IPv4 if the kernel lacks
     * IPv6. */
    socket_set_int (self->listener, ZMQ_IPV6, parsed->ipv6 || strcmp (parsed->host, "*") == 0);
    return zmq_bind (self->listener->zmq, endpoint) == 0 ? TXC_OK : s_bind_error (endpoint, error);
}

/* Sets the options of net_connect_fresh: no queue without a connection, and quick detection of a dead one. */
static void s_set_fresh (socket_t *socket)
{
    socket_set_int (socket, ZMQ_IMMEDIATE, 1);
    socket_set_int (socket, ZMQ_TCP_MAXRT, 2000);
    socket_set_int (socket, ZMQ_RECONNECT_IVL_MAX, 100);
    socket_set_int (socket, ZMQ_CONNECT_TIMEOUT, 1000);
}

/* Sets the options of net_connect_watched.  A sender that waits for an answer sends nothing, so only TCP's
 * keepalives can tell it that the link is cut. */
static void s_set_watched (socket_t *socket)
{
    socket_set_int (socket, ZMQ_SNDHWM, 0);
    socket_set_int (socket, ZMQ_TCP_KEEPALIVE_IDLE, 4);
    socket_set_int (socket, ZMQ_TCP_KEEPALIVE_INTVL, 2);
}

socket_t *net_open (net_t *self, const char *endpoint, route_kind_t kind, outgoing_t *outgoing,
                    const principal_t *principal, errinfo_t *error)
{
    endpoint_t parsed;
    if (endpoint_parse (endpoint, false, &parsed, error))
        return NULL;
    socket_t *socket = socket_new (self->context, ZMQ_DEALER, &self->config, error);
    if (!socket)
        return NULL;

    socket_set_int (socket, ZMQ_IPV6, parsed.ipv6);
    if (kind == ROUTE_FRESH)
        s_set_fresh (socket);
    if (kind == ROUTE_WATCHED)
        s_set_watched (socket);

    bool can_connect = !outgoing || principal;
    bool needs_monitor = can_connect && kind == ROUTE_WATCHED;
    if ((principal || needs_monitor) && !socket_watch (socket, self->context) && needs_monitor) {
        error_set (error, TXC_ELIMIT, "cannot create a socket: %s", zmq_strerror (errno));
        socket_destroy (&socket, 0);
        return NULL;
    }

    if (principal) {
        secure_connect (self->secure, socket, principal->key);

        /* keyring_at goes round the keys of an endpoint, so the next turn differs only if there are
         * several. */
        outgoing->is_guess = keyring_at (self->secure->keyring, endpoint, outgoing->turn + 1) != principal;
        outgoing->began_ms = net_now_ms();
    }

    if (can_connect && !parsed.is_named && zmq_connect (socket->zmq, endpoint) != 0) {
        error_set (error, TXC_ECONFIG, "%s: %s", endpoint, zmq_strerror (errno));
        socket_destroy (&socket, 0);
    }
    return socket;
}

/* Removes the frame from a route, so that it can be used for another one. */
static void s_give_frame_back (net_t *self, route_t *route)
{
    frame_t *frame = route->frame;
    route->frame = NULL;
    list_remove (&route->pending);
    frame_reset (frame);
    if (self->n_spare < SPARE_FRAMES)
        self->spare[self->n_spare++] = frame;
    else
        frame_destroy (&frame);
}

void net_drop_frame (net_t *self, route_t *route)
{
    if (route->frame) {
        self->counters.dropped += frame_count (route->frame);
        s_give_frame_back (self, route);
    }
}

void net_forget (net_t *self, route_t *route)
{
    net_drop_frame (self, route);
    routes_remove (&self->routes, route);
}

static bool s_has_room (const route_t *route, size_t size)
{
    return route->kind == ROUTE_WATCHED || send_quota_has_room (route->send_quota, size);
}

/* Gives a frame to ZeroMQ.  Returns false with errno set if it was dropped. */
static bool s_send_bytes (net_t *self, route_t *route, const void *bytes, size_t size)
{
    if (!s_has_room (route, size)) {
        errno = EAGAIN;
        return false;
    }

    /* On the listening socket, the peer's routing id comes first. */
    socket_t *socket = route->socket ? route->socket : self->listener;
    if (!route->socket && !socket_send (socket, route->identity, route->identity_size, true))
        return false;

    if (size < SEND_QUOTA_SMALL && route->kind != ROUTE_WATCHED)
        return socket_send (socket, bytes, size, false);
    return send_quota_send (&route->send_quota, socket, bytes, size);
}

bool net_send_frame (net_t *self, route_t *route)
{
    size_t size;
    const void *bytes = frame_data (route->frame, &size);
    size_t count = frame_count (route->frame);

    bool is_gone = false;
    if (s_send_bytes (self, route, bytes, size)) {
        self->counters.frames_out++;
        self->counters.messages_out += count;
    } else if (errno == EAGAIN && !route->socket && count > 0 && size <= FRAME_BATCH_MAX) {
        /* The peer's queue is full.  Its requests are repeated only rarely, so their answers wait. */
        route->may_wait = true;
        route->due_ms = 0;
        return false;
    } else {
        is_gone = errno == EHOSTUNREACH;
        self->counters.dropped += count;
        if (errno == ENOMEM)
            self->counters.no_memory++;
    }

    s_give_frame_back (self, route);
    return is_gone;
}

/* False: there is no memory for a frame. */
static bool s_begin_frame (net_t *self, route_t *route)
{
    if (route->frame)
        return true;
    route->frame = self->n_spare ? self->spare[--self->n_spare] : frame_new();
    if (!route->frame)
        return false;

    route->may_wait = true;
    route->due_ms = 0;
    list_append (&self->pending, &route->pending);
    return true;
}

bool net_probe (net_t *self, route_t *route)
{
    bool is_gone = s_begin_frame (self, route) && net_send_frame (self, route);
    if (is_gone)
        net_forget (self, route);
    return !is_gone;
}

int net_send (net_t *self, uint64_t number, const msg_t *message)
{
    MAGIC_CHECK (self, MAGIC);
    route_t *route = routes_find (&self->routes, number);
    if (!route) {
        self->counters.dropped++;
        return TXC_ECONN;
    }
    if (message->body && !s_has_room (route, blob_size (message->body))) {
        self->counters.dropped++; /* now, not after it was encoded */
        return TXC_OK;
    }

    for (int attempt = 0;; attempt++) {
        if (!s_begin_frame (self, route)) {
            self->counters.dropped++;
            return TXC_ENOMEM;
        }
        if (!message->may_wait)
            route->may_wait = false;
        int rc = frame_add (route->frame, message);
        if (rc == TXC_OK)
            return TXC_OK;

        /* If the frame is full, it is sent first.  A message that does not fit into an empty frame is too
         * large. */
        bool was_empty = frame_count (route->frame) == 0;
        if (was_empty)
            s_give_frame_back (self, route);
        if (was_empty || rc != TXC_ELIMIT || attempt > 0) {
            self->counters.dropped++;
            return rc;
        }
        if (net_send_frame (self, route)) {
            net_forget (self, route);
            self->counters.dropped++;
            return TXC_ECONN;
        }
        net_drop_frame (self, route); /* A peer with a full queue gets only one more frame. */
    }
}

size_t net_unsent (net_t *self, uint64_t number)
{
    MAGIC_CHECK (self, MAGIC);
    const route_t *route = routes_find (&self->routes, number);
    return route ? send_quota_used (route->send_quota) : 0;
}

void net_check_route (net_t *self, uint64_t number)
{
    MAGIC_CHECK (self, MAGIC);
    route_t *route = routes_find (&self->routes, number);
    if (route && !route->socket)
        net_probe (self, route);
}

bool net_has_route (const net_t *self, uint64_t number)
{
    MAGIC_CHECK (self, MAGIC);
    return routes_find (&self->routes, number) != NULL;
}
