/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kv.h - entries, locks and watches, on the application's side.
 *
 * Every request belongs to the session in which it was made.  A change is
 * repeated until its result is known, also when this session is lost: only the
 * leader can say whether it happened.  A lock is its request, which stays here
 * until the application releases it.
 */
#ifndef CORE_CLIENT_PROTOCOLS_KV_H
#define CORE_CLIENT_PROTOCOLS_KV_H

#include "core/client/tables/session.h"

typedef struct client_kv client_kv_t;

client_kv_t *client_kv_new (client_context_t *context, session_t *session);
void client_kv_destroy (client_kv_t **self_p);

/* See client_lock_state. */
lock_state_t client_kv_lock_state (const client_kv_t *self, uint64_t lock, uint64_t now_ms);

/* See client_sequencer. */
uint64_t client_kv_sequencer (const client_kv_t *self, uint64_t lock);

/* Takes KV_RENEWED.  False: the session has lapsed. */
bool client_kv_renewed (client_kv_t *self, const msg_t *message);

/* OP_KV_CHANGE, OP_ENTRY_*, OP_LOCK_* and OP_INTERRUPT. */
void client_kv_event (client_kv_t *self, const client_event_t *event);

void client_kv_reply (client_kv_t *self, const msg_t *message);

/* Gives up the locks and the cache, because the session is lost or about to be closed. */
void client_kv_end (client_kv_t *self);

void client_kv_tick (client_kv_t *self);

/* Repeats all requests at the latest after this time. */
void client_kv_hurry (client_kv_t *self, uint64_t after_ms);

uint64_t client_kv_next_ms (const client_kv_t *self);

#endif
