/* SPDX-License-Identifier: Apache-2.0 */
/*
 * socket.h - a ZeroMQ socket that knows when it must be read.
 *
 * The descriptor of a ZeroMQ socket is edge-triggered: it becomes readable when
 * something happens to the socket, and any use of the socket can clear this
 * signal.  To ask ZeroMQ whether there is a message costs two system calls.  So
 * only sockets that are "alert" are asked: their descriptor was readable, or
 * they were used since they were last found empty.  For all others, the
 * descriptor will report every new message.
 */
#ifndef NET_SOCKET_H
#define NET_SOCKET_H

#include <stddef.h>
#include <zmq.h>

#include "net/net.h"

typedef struct socket {
    void *zmq;
    int fd;              /* for poll; belongs to ZeroMQ */
    bool alert;          /* there may be a message that the descriptor does not report */
    void *monitor;       /* see socket_watch; NULL: the socket is not watched */
    uint64_t connection; /* as of the last socket_event: a number that is new for each one, or 0 for none */
} socket_t;

/* Creates a socket with all limits of config; 0 is replaced by the default.  NULL with error set if there are
 * too many sockets. */
socket_t *socket_new (void *context, int type, const net_config_t *config, errinfo_t *error);

/* Closes the socket, and sets the caller's pointer to NULL.  Messages that were sent have up to linger_ms to
 * leave. */
void socket_destroy (socket_t **self_p, uint32_t linger_ms);

/* Records the handshakes and the ends of a new socket's connections for socket_event.  False: there are too
 * many sockets. */
bool socket_watch (socket_t *self, void *context);

/* Returns the next recorded ZMQ_EVENT, and sets its value.  0: there is none. */
unsigned socket_event (socket_t *self, uint32_t *value);

void socket_set_int (socket_t *self, int option, int value);

/* Sends a part.  False, with errno set, if it was dropped.  more: another part follows. */
bool socket_send (socket_t *self, const void *bytes, size_t size, bool more);

/* Sends the last part without copying it.  When ZeroMQ has sent or dropped the part, any thread may call
 * release (bytes, hint). */
bool socket_send_own (socket_t *self, void *bytes, size_t size, zmq_free_fn *release, void *hint);

/* Receives a part. `part` must be initialized.  False: there is none, and the socket is no longer alert. */
bool socket_receive (socket_t *self, zmq_msg_t *part);

/* Names whoever sent a part: a process of this machine, or an address.  0: not known. */
uint64_t socket_peer (const zmq_msg_t *part);

/* True if the socket would take a message now. */
bool socket_can_send (socket_t *self);

/* For an alert socket: true if there is something to receive.  Otherwise it is no longer alert. */
bool socket_look (socket_t *self);

#endif
