/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlist.h - the enlisted connections of a transaction.
 *
 * The core says which work is due on each connection.  A script (script.h) turns this work
 * into steps.  Either the connection's callbacks run them (callbacks.c), or the binding does
 * (txc_steps.h).  The script's result goes back to the core.
 */
#ifndef LIBTXCOORD_ENLIST_ENLIST_H
#define LIBTXCOORD_ENLIST_ENLIST_H

#include <poll.h>

#include <txcoord/txc_enlist.h>

#include "core/client/events.h"
#include "core/branch/script.h"

typedef enum connection_state {
    CONNECTION_IDLE,      /* no script runs */
    CONNECTION_DUE,       /* the script has a step that nobody has got yet, or has a result */
    CONNECTION_SENDING,   /* the driver sends a statement of the step */
    CONNECTION_RECEIVING, /* the driver reads its reply */
    CONNECTION_HOSTED,    /* the step was handed to the binding */
    CONNECTION_OFFERED,   /* the binding has got steps in advance, and may have run any of them */
    CONNECTION_VOTED,     /* it has run the first step of the prepare, whose reply waits for the script */
    CONNECTION_RELEASED   /* the connection is the application's again */
} connection_state_t;

typedef struct enlisted {
    struct enlisted *next;
    connection_state_t state;
    script_t script;
    txc_enlist_driver_t driver; /* all zero if the binding runs the steps */
    void *arg;
    /* SENDING and RECEIVING */
    int answered;          /* so many statements of the step have a reply */
    txc_sql_reply_t reply; /* to the next one; VOTED: to the prepare */
    struct pollfd awaited;
    /* A duplicate of the socket while a commit is suspended, because the application may then close the
     * connection.  -1: none */
    int spare_socket;
    script_t *foreseen; /* has the step of a prepare that was offered, or is NULL */
} enlisted_t;

/* Adds a connection at the front of tx->enlisted.  Returns TXC_OK, or sets the transaction's error. */
int enlist_add (txc_tx_t *tx, const char *rm, const txc_connection_t *connection);

/* Returns the connection of this resource manager, or NULL. */
enlisted_t *enlist_find (const txc_tx_t *tx, const char *rm);

/* Frees a connection whose branch has never begun. */
void enlist_remove (txc_tx_t *tx, enlisted_t *one);

/* Makes an offered connection the newest one, whose step the binding has answered. */
void enlist_resume (txc_tx_t *tx, enlisted_t *one);

/* Gives up the offers of which the binding has told nothing.  The transaction can then only roll back. */
void enlist_abandon_offers (txc_tx_t *tx);

/* Returns OP_ENLIST, or an event of an offer, for this connection. */
client_event_t enlist_event (const script_t *script, op_t op);

/* Starts the script that begins the newest connection's branch.  OP_ENLIST must have completed. */
void enlist_start_begin (txc_tx_t *tx);

/* Ends the enlisting of the newest connection, and returns TXC_OK. */
int enlist_succeed (txc_tx_t *tx);

/* Ends the enlisting of the newest connection with the transaction's last error, and returns its code. */
int enlist_give_up (txc_tx_t *tx);

/* Starts the scripts for all work that the core requests. */
void enlist_start_work (txc_tx_t *tx);

/* Starts to roll back the branches that are still open after the outcome, because the core has stopped
 * waiting for them.  Also restores the roles that prepared branches have left.  False: there is nothing to
 * do. */
bool enlist_start_cleanup (txc_tx_t *tx);

/* Reads the replies to the last steps, and runs the steps of connections with callbacks.  Returns the steps
 * for the binding.  NULL: a driver waits for its socket; or all scripts are over, and the core has the
 * results of its work. */
txc_step_t *enlist_advance (txc_tx_t *tx);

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

/* Returns the resource manager that should vote last, or NULL if several have probably written. */
const char *enlist_probable_writer (const txc_tx_t *tx);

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

#endif
