/* SPDX-License-Identifier: Apache-2.0 */
/*
 * send_quota.h - limits the memory of what a peer does not read.
 *
 * ZeroMQ limits how many frames wait for a peer, not how many bytes.  Small
 * frames need no other limit.  Large ones are counted until ZeroMQ has sent or
 * dropped them.  A peer may have as much waiting as it leaves free for others.
 *
 * Threads: like net.h; ZeroMQ's threads only give back.
 *
 * To be exact, a large frame is accepted while the peer has fewer bytes waiting than the quota has left. So
 * one peer that does not read gets about half of the quota, the next one half of the rest, and so on.
 */
#ifndef NET_SEND_QUOTA_H
#define NET_SEND_QUOTA_H

#include "net/socket.h"

enum {
    SEND_QUOTA_BYTES = 128 << 20, /* that wait for all peers */
    SEND_QUOTA_SMALL = 16 << 10   /* a smaller frame always has room, and need not be counted */
};

/* Counts the bytes that wait for one peer.  The route and each waiting frame keep the quota alive. */
typedef struct send_quota send_quota_t;

/* False: too much waits, so a frame of this size must be dropped.  self may be NULL. */
bool send_quota_has_room (const send_quota_t *self, size_t size);

/* Returns the bytes that wait for one peer, whose quota may be NULL, and those that wait for all peers. */
size_t send_quota_used (const send_quota_t *self);
size_t send_quota_all (void);

/* Like socket_send, for the last part of a message, which it counts.  *self_p: NULL before the first call. */
bool send_quota_send (send_quota_t **self_p, socket_t *socket, const void *bytes, size_t size);

/* Releases the route's reference when the route is removed.  Frames that are already queued may still be
 * sent. */
void send_quota_leave (send_quota_t **self_p);

#endif
