/* SPDX-License-Identifier: Apache-2.0 */
/*
 * host.h - keeps a socket connected to an endpoint that has a host name.
 *
 * ZeroMQ would look the name up in its only I/O thread, so that silent DNS
 * would stop every connection of the process.  Here each lookup has a thread of
 * its own, for which nobody ever waits, and ZeroMQ gets only addresses.
 *
 * While there is no connection, the name is looked up once a second, and its
 * addresses are tried in turn, those of IPv4 first.  If a lookup fails or hangs,
 * the last addresses stay.  A connection that works is never touched.
 *
 * Threads: like net.h.
 */
#ifndef NET_HOST_H
#define NET_HOST_H

#include "net/endpoint.h"
#include "net/socket.h"

typedef struct host host_t;

/* config must outlive the host.  Its `report` is told when lookups begin to fail. */
host_t *host_new (const endpoint_t *endpoint, const net_config_t *config);

/* Never waits.  Sets the caller's pointer, which may be NULL already, to NULL. */
void host_destroy (host_t **self_p);

/* Gives the host a new socket to connect, and makes it forget the former one.  NULL: connect nothing. */
void host_use (host_t *self, socket_t *socket);

/* Does what is due.  now_ms: by a monotonic clock.  Returns after how many milliseconds to call it again. */
uint32_t host_look (host_t *self, uint64_t now_ms);

/* True if the socket could send at the last look. */
bool host_is_connected (const host_t *self);

/* Says why the name has never had an address, or returns "" if it has one. */
const char *host_last_error (const host_t *self);

#endif
