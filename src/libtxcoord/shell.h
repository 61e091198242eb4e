/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shell.h - runs the steps of the client's core (core/client), and carries out their effects on the sockets.
 *
 * These functions take no lock: the loop (loop.h) calls them under its own.
 */
#ifndef LIBTXCOORD_SHELL_H
#define LIBTXCOORD_SHELL_H

#include "core/client/client.h"
#include "libtxcoord/call.h"
#include "libtxcoord/link.h"
#include "libtxcoord/notices.h"

typedef struct shell {
    client_t *core;
    link_t *link;
    update_t update;
    list_t done; /* calls that were completed and are still to be told */
    notices_t *notices;
    unsigned unsent; /* messages queued since the last flush */
} shell_t;

/* Takes core and link.  False: there is no memory; shell_fini must still follow. */
bool shell_init (shell_t *self, client_t *core, link_t *link);
void shell_fini (shell_t *self);

/* Begins a call.  Its messages are queued; shell_turn sends them.  call NULL: nobody needs the result. */
void shell_begin (shell_t *self, client_event_t *event, client_call_t *call, uint64_t *tx);

/* Sends, receives and ticks until there is nothing more to do now. */
void shell_turn (shell_t *self);

uint64_t shell_next_ms (const shell_t *self);

/* A monotonic clock, in milliseconds.  It goes on while the machine is suspended, as leases do. */
uint64_t shell_now_ms (void);

/* Returns the time until a moment of that clock, as an event's timeout_ms: at least 1. */
uint32_t shell_left_ms (uint64_t until_ms);

#endif
