/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlist.h - the enlisted connections of a transaction.
 *
 * The core makes the steps, and reads their replies.  Either the connection's callbacks run the
 * steps (callbacks.c), or the binding does (txc_steps.h).
 */
#ifndef LIBTXCOORD_ENLIST_ENLIST_H
#define LIBTXCOORD_ENLIST_ENLIST_H

#include <poll.h>

#include <txcoord/txc_enlist.h>

#include "core/branch/script.h"

typedef enum connection_state : uint8_t {
    CONNECTION_HELD,      /* no driver is in the middle of a statement */
    CONNECTION_SENDING,   /* the driver sends a statement of the step */
    CONNECTION_RECEIVING, /* the driver reads its reply */
    CONNECTION_RELEASED   /* the connection is the application's again */
} connection_state_t;

typedef struct enlisted {
    struct enlisted *next;
    connection_state_t state;

    /* While a call of the core runs, any thread may change this, except for its rm and dialect. */
    script_t script;
    script_t *foreseen; /* has the step of a prepare that was offered, or is NULL */
    bool is_reusable;   /* as the script had it after the last call */

    txc_enlist_driver_t driver; /* all zero if the binding runs the steps */
    void *arg;
    /* SENDING and RECEIVING */
    int answered;          /* so many statements of the step have a reply */
    txc_sql_reply_t reply; /* to the next one */
    struct pollfd awaited;
    /* A duplicate of the socket while a commit is suspended, because the application may then close the
     * connection.  -1: none */
    int spare_socket;
} enlisted_t;

/* Adds a connection, and makes it tx->enlisting.  Returns TXC_OK, or sets the transaction's error. */
int enlist_add (txc_tx_t *tx, const char *rm, const txc_connection_t *connection);

/* Returns the connection of this resource manager, or NULL. */
enlisted_t *enlist_find (const txc_tx_t *tx, const char *rm);

/* Frees a connection whose branch has never begun. */
void enlist_remove (txc_tx_t *tx, enlisted_t *one);

/* Updates is_reusable of all connections, after a call of the core has completed. */
void enlist_note_reusable (txc_tx_t *tx);

/* Ends the enlisting of tx->enlisting with this result. */
void enlist_finish (txc_tx_t *tx, int code);

/* Runs the steps of connections with callbacks as far as their sockets allow.  True: a step has its reply. */
bool enlist_run_steps (txc_tx_t *tx);

/* Returns the remaining steps for the binding, which must have answered them by its next call. */
txc_step_t *enlist_hand_out_steps (txc_tx_t *tx);

/* Returns the resource manager of a driver that waits for its socket, or NULL. */
const char *enlist_awaited_rm (const txc_tx_t *tx);

/* Lists the sockets for which drivers wait, and returns their number. */
int enlist_awaited_sockets (const txc_tx_t *tx, struct pollfd sockets[BRANCHES_MAX]);

/* Shuts these sockets down, so that no later statement can get a late reply.  Their steps count as lost. */
void enlist_give_up_awaited (txc_tx_t *tx);

/* Prepares for enlist_abandon.  The application may close its connections from now on, unless it continues
 * the commit. */
void enlist_suspend (txc_tx_t *tx);

/* Shuts down the sockets of the connections that still had a branch or a step at enlist_suspend. */
void enlist_abandon (txc_tx_t *tx);

/* True if the library can end a branch by itself, through callbacks. */
bool enlist_has_callbacks (const txc_tx_t *tx);

/* True if only the binding can end one of the branches. */
bool enlist_needs_binding (const txc_tx_t *tx);

/* Gives the connections back to the application. */
void enlist_release (txc_tx_t *tx);

/* Releases the connections, and frees the list. */
void enlist_destroy (txc_tx_t *tx);

/* callbacks.c: begins or continues the step of a connection.  True: the step has its reply. */
bool callbacks_advance (enlisted_t *self);

/* Runs a statement between those of the program, on a connection whose driver has `send`, and waits for it.
 * True: it has succeeded.  A connection that has not answered by until_ms is shut down. */
bool callbacks_run (enlisted_t *self, const char *sql, uint64_t until_ms);

#endif
