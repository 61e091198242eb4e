/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "net/socket.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"

void socket_set_int (socket_t *self, int option, int value)
{
    int rc = zmq_setsockopt (self->zmq, option, &value, sizeof value);
    ASSERT (rc == 0);
}

static void s_set_limits (socket_t *self, int type, const net_config_t *config)
{
    int64_t max_frame = config->max_frame;
    int rc = zmq_setsockopt (self->zmq, ZMQ_MAXMSGSIZE, &max_frame, sizeof max_frame);
    ASSERT (rc == 0);
    socket_set_int (self, ZMQ_SNDHWM, (int) config->queue);
    socket_set_int (self, ZMQ_RCVHWM, (int) config->queue);

    /* An accepted connection keeps the linger time that its socket had when it was bound.  With ZeroMQ's
     * default, a peer that leaves while the socket is being closed would block zmq_ctx_term for ever. */
    socket_set_int (self, ZMQ_LINGER, (int) config->linger_ms);
    socket_set_int (self, ZMQ_RECONNECT_IVL, 20);
    socket_set_int (self, ZMQ_RECONNECT_IVL_MAX, 500);
    socket_set_int (self, ZMQ_CONNECT_TIMEOUT, 5000);
    socket_set_int (self, ZMQ_HANDSHAKE_IVL, 5000);

    /* These options detect a peer whose machine is gone, long before TCP would.  ZeroMQ's own heartbeats are
     * not used: version 4.3.4 aborts the process if a peer disconnects after it has filled the queue. */
    socket_set_int (self, ZMQ_TCP_MAXRT, 10000);
    socket_set_int (self, ZMQ_TCP_KEEPALIVE, 1);
    socket_set_int (self, ZMQ_TCP_KEEPALIVE_IDLE, 30);
    socket_set_int (self, ZMQ_TCP_KEEPALIVE_INTVL, 10);
    socket_set_int (self, ZMQ_TCP_KEEPALIVE_CNT, 3);

    /* With this option, ZeroMQ reports a message to an unknown peer instead of dropping it. */
    if (type == ZMQ_ROUTER)
        socket_set_int (self, ZMQ_ROUTER_MANDATORY, 1);
}

socket_t *socket_new (void *context, int type, const net_config_t *config, errinfo_t *error)
{
    void *zmq = zmq_socket (context, type);
    if (!zmq) {
        error_set (error, errno == EMFILE ? TXC_ELIMIT : TXC_EIO, "cannot create a socket: %s",
                   zmq_strerror (errno));
        return NULL;
    }

    socket_t *self = calloc (1, sizeof *self);
    if (!self) {
        zmq_close (zmq);
        error_no_memory (error);
        return NULL;
    }

    self->zmq = zmq;
    self->alert = true; /* to connect or bind uses the socket */
    size_t size = sizeof self->fd;
    int rc = zmq_getsockopt (zmq, ZMQ_FD, &self->fd, &size);
    ASSERT (rc == 0);
    s_set_limits (self, type, config);
    return self;
}

void socket_destroy (socket_t **self_p, uint32_t linger_ms)
{
    socket_t *self = *self_p;
    if (!self)
        return;
    *self_p = NULL;

    /* Monitoring must end before the monitor is closed, because ZeroMQ's thread waits for ever if nobody
     * reads. */
    if (self->monitor) {
        zmq_socket_monitor (self->zmq, NULL, 0);
        zmq_close (self->monitor);
    }

    socket_set_int (self, ZMQ_LINGER, (int) linger_ms);
    zmq_close (self->zmq);
    free (self);
}

/* Returns a number that this process has not used before, and never 0. */
static uint64_t s_new_number (void)
{
    static atomic_ulong count;
    return atomic_fetch_add (&count, 1) + 1;
}

bool socket_watch (socket_t *self, void *context)
{
    void *monitor = zmq_socket (context, ZMQ_PAIR);
    if (!monitor)
        return false;

    /* ZeroMQ's thread would wait for ever if the queue were full. */
    int rc = zmq_setsockopt (monitor, ZMQ_RCVHWM, &(int){0}, sizeof (int));
    ASSERT (rc == 0);

    char endpoint[64];
    snprintf (endpoint, sizeof endpoint, "inproc://monitor-%llu", (unsigned long long) s_new_number());
    int events = ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL |
                 ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL | ZMQ_EVENT_HANDSHAKE_FAILED_AUTH |
                 ZMQ_EVENT_DISCONNECTED;
    if (zmq_socket_monitor (self->zmq, endpoint, events) == 0 && zmq_connect (monitor, endpoint) == 0)
        self->monitor = monitor;
    else
        zmq_close (monitor);
    return self->monitor != NULL;
}

unsigned socket_event (socket_t *self, uint32_t *value)
{
    uint8_t head[6] = {0}, endpoint[256]; /* the event and its value, then the endpoint */
    if (!self->monitor || zmq_recv (self->monitor, head, sizeof head, ZMQ_DONTWAIT) < 0)
        return 0;
    zmq_recv (self->monitor, endpoint, sizeof endpoint, ZMQ_DONTWAIT);

    uint16_t event;
    memcpy (&event, head, sizeof event);
    memcpy (value, head + sizeof event, sizeof *value);
    self->connection = event == ZMQ_EVENT_HANDSHAKE_SUCCEEDED ? s_new_number() : 0;
    return event;
}

bool socket_send (socket_t *self, const void *bytes, size_t size, bool more)
{
    self->alert = true;
    return zmq_send (self->zmq, bytes, size, ZMQ_DONTWAIT | (more ? ZMQ_SNDMORE : 0)) >= 0;
}

bool socket_send_own (socket_t *self, void *bytes, size_t size, zmq_free_fn *release, void *hint)
{
    zmq_msg_t part;
    self->alert = true;
    if (zmq_msg_init_data (&part, bytes, size, release, hint) != 0) {
        release (bytes, hint);
        return false;
    }
    if (zmq_msg_send (&part, self->zmq, ZMQ_DONTWAIT) >= 0)
        return true;

    int error = errno;
    zmq_msg_close (&part);
    errno = error;
    return false;
}

bool socket_receive (socket_t *self, zmq_msg_t *part)
{
    if (zmq_msg_recv (part, self->zmq, ZMQ_DONTWAIT) >= 0)
        return true;

    /* ZeroMQ has handled all events of the socket, unless a signal has interrupted the call. */
    if (errno != EINTR)
        self->alert = false;
    return false;
}

uint64_t socket_peer (const zmq_msg_t *part)
{
    const char *address = zmq_msg_gets (part, "Peer-Address");
    return address ? digest64 (0, address, strlen (address)) | 1 : 0;
}

bool socket_can_send (socket_t *self)
{
    int events = 0;
    size_t size = sizeof events;
    self->alert = true;
    while (zmq_getsockopt (self->zmq, ZMQ_EVENTS, &events, &size) != 0 && errno == EINTR)
        continue;
    return events & ZMQ_POLLOUT;
}

bool socket_look (socket_t *self)
{
    if (!self->alert)
        return false;
    int events = 0;
    size_t size = sizeof events;
    int rc = zmq_getsockopt (self->zmq, ZMQ_EVENTS, &events, &size);
    self->alert = rc != 0 || events & ZMQ_POLLIN;
    return self->alert;
}
