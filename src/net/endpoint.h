/* SPDX-License-Identifier: Apache-2.0 */
/*
 * endpoint.h - checks endpoints: their form, and whether it is safe to listen
 * on them.
 */
#ifndef NET_ENDPOINT_H
#define NET_ENDPOINT_H

#include <stdint.h>

#include "core/protocol/message.h"

typedef struct endpoint {
    bool ipc;
    bool ipv6;      /* tcp with an address in brackets */
    bool is_named;  /* tcp with a host name */
    uint16_t port;  /* tcp; 0: "*" */
    char path[108]; /* ipc: the socket's path, "@name" if it is abstract */
    char host[128]; /* tcp, without brackets */
} endpoint_t;

/* Parses an endpoint.  The result, endpoint, may be NULL.  TXC_OK, or TXC_ECONFIG with error set.  to_bind:
 * the host must be an address or "*", and the port can be "*"; otherwise the host can also be a name. */
int endpoint_parse (const char *text, bool to_bind, endpoint_t *endpoint, errinfo_t *error);

/* Checks that an ipc path is free.  Without this check, ZeroMQ would remove a file that is not a socket, or
 * the socket of a running daemon.  TXC_OK, or TXC_ELOCKED, TXC_ECONFIG, TXC_EIO with error set. */
int endpoint_check_free (const endpoint_t *self, errinfo_t *error);

/* Checks that the group for endpoint_permit exists, unless it is NULL.  TXC_OK, or TXC_ECONFIG with error
 * set. */
int endpoint_check_group (const char *group, errinfo_t *error);

/* Sets who may connect to an ipc endpoint on which this process listens: the mode (in octal) and the group of
 * its socket.  group NULL: unchanged.  Other endpoints are ignored.  TXC_OK, or TXC_ECONFIG with error
 * set. */
int endpoint_permit (const char *text, const char *mode, const char *group, errinfo_t *error);

#endif
