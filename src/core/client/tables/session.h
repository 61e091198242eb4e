/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session.h - one session at the coordinator: its opening, keepalives, low-water mark and close.
 *
 *   IDLE      Nothing is sent.  session_open leads to OPENING.
 *   OPENING   SESSION_OPEN is repeated.  session_opened leads to OPEN, and session_close to IDLE.
 *   OPEN      Keepalives renew the lease.  session_close leads to CLOSING, and session_lost to OPENING.
 *   CLOSING   SESSION_CLOSE is repeated a few times.  The last try, or session_lost, leads to IDLE.
 */
#ifndef CORE_CLIENT_TABLES_SESSION_H
#define CORE_CLIENT_TABLES_SESSION_H

#include "core/client/tables/directory.h"
#include "core/client/tables/transaction.h"

typedef struct session session_t;

typedef enum client_session_state {
    CLIENT_SESSION_IDLE,
    CLIENT_SESSION_OPENING,
    CLIENT_SESSION_OPEN,
    CLIENT_SESSION_CLOSING
} client_session_state_t;

session_t *session_new (client_context_t *context, client_directory_t *directory, uint64_t nonce);
void session_destroy (session_t **self_p);

client_session_state_t session_state (const session_t *self);

/* True in the state OPEN, in which new work can begin. */
bool session_is_open (const session_t *self);

/* True in the states OPEN and CLOSING. */
bool session_is_registered (const session_t *self);

/* Returns the number of the latest session; 0 if there was none, or if it was lost. */
uint64_t session_number (const session_t *self);

uint64_t session_cluster (const session_t *self);

uint32_t session_lease_ms (const session_t *self);

/* Returns the n for the gtrid of a new transaction.  0: it would be too far beyond the recorded low-water
 * mark. */
uint64_t session_next_n (session_t *self);

/* Handles OP_AWAIT_WINDOW. */
void session_await_window (session_t *self, const client_event_t *event);

/* The leader says that it has recorded this low-water mark. */
void session_note_low_water (session_t *self, uint64_t number, uint64_t low);

/* Returns the lowest n of this session whose transaction is neither decided nor ended. */
uint64_t session_low_water (const session_t *self);

/* Adds the transaction that has got the latest n.  It holds the low-water mark until it is over. */
void session_add (session_t *self, client_tx_t *tx);

/* Returns the session's oldest transaction that is not over, or NULL. */
client_tx_t *session_oldest (const session_t *self);

/* Returns how many transactions have begun in this session, from the oldest one on. */
uint64_t session_lag (const session_t *self);

/* Returns the low-water mark for the agents.  They keep their answers for a branch until its transaction has
 * ended. */
uint64_t session_low_water_for_agents (const session_t *self);

/* Sends a keepalive now.  Returns a number: an answer with at least this probe was given after this call. */
uint64_t session_probe (session_t *self);

/* True while the session's statements may go to the agents' keys that the client has (agent_lease.h). */
bool session_has_agent_lease (const session_t *self);

/* Ends the agent lease, and asks for one for the client's present list of keys. */
void session_ask_for_agent_lease (session_t *self);

/* Handles OP_OPEN.  The operation ends when the session is open and a directory has arrived. */
void session_open (session_t *self, const client_event_t *event);

/* Ends OP_OPEN if both the session and a directory are there. */
void session_complete_open (session_t *self);

/* Handles OP_CLOSE. */
void session_close (session_t *self, const client_event_t *event);

/* The leader has closed the session.  Opens a new one, unless the application has asked for the close. */
void session_lost (session_t *self);

/* Takes SESSION_OPENED.  Returns its code, or TXC_ESTALE if no request waits for it.  After TXC_ESESSION the
 * caller must call session_lost. */
int session_opened (session_t *self, const msg_t *message);

/* Takes SESSION_ALIVE.  The result is as that of session_opened. */
int session_alive (session_t *self, const msg_t *message);

/* Makes a keepalive due now, unless one is on its way. */
void session_renew_soon (session_t *self);

/* Repeats an unanswered request at the latest after this time. */
void session_hurry (session_t *self, uint64_t after_ms);

void session_tick (session_t *self);

uint64_t session_next_ms (const session_t *self);

/* Returns the seal for the tickets of one of the session's transactions. */
uint64_t session_seal (const session_t *self, const gtrid_t *gtrid);

#endif
