/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session.h - one session at the coordinator: its opening, keepalives, low-water mark and close.
 *
 *   IDLE      Nothing is sent.  lease_open leads to OPENING.
 *   OPENING   SESSION_OPEN is repeated.  lease_opened leads to OPEN, and lease_close to IDLE.
 *   OPEN      Keepalives renew the lease.  lease_close leads to CLOSING, and lease_lost to OPENING.
 *   CLOSING   SESSION_CLOSE is repeated a few times.  The last try, or lease_lost, leads to IDLE.
 */
#ifndef CORE_CLIENT_TABLES_SESSION_H
#define CORE_CLIENT_TABLES_SESSION_H

#include "core/client/tables/directory.h"
#include "core/client/tables/transaction.h"

typedef struct lease lease_t;

typedef enum lease_state { LEASE_IDLE, LEASE_OPENING, LEASE_OPEN, LEASE_CLOSING } lease_state_t;

lease_t *lease_new (client_context_t *context, client_directory_t *directory, uint64_t nonce);
void lease_destroy (lease_t **self_p);

lease_state_t lease_state (const lease_t *self);

/* True in the state OPEN, in which new work can begin. */
bool lease_is_open (const lease_t *self);

/* True in the states OPEN and CLOSING. */
bool lease_has_session (const lease_t *self);

/* Returns the number of the latest session; 0 if there was none, or if it was lost. */
uint64_t lease_session (const lease_t *self);

uint64_t lease_cluster (const lease_t *self);

uint32_t lease_duration_ms (const lease_t *self);

/* Returns the n for the gtrid of a new transaction.  0: it would be too far beyond the recorded low-water
 * mark. */
uint64_t lease_next_n (lease_t *self);

/* Handles OP_AWAIT_WINDOW. */
void lease_await_window (lease_t *self, const session_event_t *event);

/* The leader says that it has recorded this low-water mark. */
void lease_note_low_water (lease_t *self, uint64_t session, uint64_t low);

/* Returns the lowest n of this session whose transaction is neither decided nor ended. */
uint64_t lease_low_water (const lease_t *self);

/* Adds the transaction that has got the latest n.  It holds the low-water mark until it is over. */
void lease_add (lease_t *self, client_tx_t *tx);

/* Returns the session's oldest transaction that is not over, or NULL. */
client_tx_t *lease_oldest (const lease_t *self);

/* Returns how many transactions have begun in this session, from the oldest one on. */
uint64_t lease_lag (const lease_t *self);

/* Returns the low-water mark for the agents.  They keep their answers for a branch until its transaction has
 * ended. */
uint64_t lease_low_water_for_agents (const lease_t *self);

/* Sends a keepalive now.  Returns a number: an answer with at least this probe was given after this call. */
uint64_t lease_probe (lease_t *self);

/* Handles OP_OPEN.  The operation ends when the session is open and a directory has arrived. */
void lease_open (lease_t *self, const session_event_t *event);

/* Ends OP_OPEN if both the session and a directory are there. */
void lease_complete_open (lease_t *self);

/* Handles OP_CLOSE. */
void lease_close (lease_t *self, const session_event_t *event);

/* The leader has closed the session.  Opens a new one, unless the application has asked for the close. */
void lease_lost (lease_t *self);

/* Takes SESSION_OPENED.  Returns its code, or TXC_ESTALE if no request waits for it.  After TXC_ESESSION the
 * caller must call lease_lost. */
int lease_opened (lease_t *self, const msg_t *message);

/* Takes SESSION_ALIVE.  The result is as that of lease_opened. */
int lease_alive (lease_t *self, const msg_t *message);

/* Makes a keepalive due now, unless one is on its way. */
void lease_renew_soon (lease_t *self);

/* Repeats an unanswered request at the latest after this time. */
void lease_hurry (lease_t *self, uint64_t after_ms);

void lease_tick (lease_t *self);

uint64_t lease_next_ms (const lease_t *self);

/* Returns the seal for the tickets of one of the session's transactions. */
uint64_t lease_seal (const lease_t *self, const gtrid_t *gtrid);

#endif
