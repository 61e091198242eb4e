/*
 * enlist.h - the enlisted connections of a transaction.
 *
 * The session says which work is due on each connection.  A script (script.h) turns this work
 * into steps.  Either the connection's callbacks run them (callbacks.c), or the host does
 * (txc_steps.h).  The script's result goes back to the session.
 */
#ifndef LIBTXCOORD_ENLIST_ENLIST_H
#define LIBTXCOORD_ENLIST_ENLIST_H

#include <txcoord/txc_enlist.h>

#include "libtxcoord/enlist/script.h"

typedef enum connection_state {
    CONNECTION_IDLE,    /* no script runs */
    CONNECTION_DUE,     /* the script has a step that nobody has got yet, or has a result */
    CONNECTION_WORKING, /* the step was handed out */
    CONNECTION_RELEASED /* the connection is the application's again */
} connection_state_t;

typedef struct enlisted {
    struct enlisted *next;
    connection_state_t state;
    script_t script;
    txc_enlist_driver_t driver; /* all zero if the host runs the steps */
    void *arg;
} enlisted_t;

/* Adds a connection at the front of tx->enlisted.  Returns TXC_OK, or sets the transaction's error. */
int enlist_add (txc_tx_t *tx, const char *rm, const txc_connection_t *connection);

/* Starts the script that begins the newest connection's branch.  OP_ENLIST must have completed. */
void enlist_start_begin (txc_tx_t *tx);

/* Ends the enlisting of the newest connection with the transaction's last error, and returns its code. */
int enlist_give_up (txc_tx_t *tx);

/* Starts the scripts for all work that the session requests. */
void enlist_start_work (txc_tx_t *tx);

/* Starts to roll back the branches that are still open after the outcome, because the session has stopped
 * waiting for them.  False: there are none. */
bool enlist_start_cleanup (txc_tx_t *tx);

/* Reads the replies to the last steps, and runs the steps of connections with callbacks.  Returns the steps
 * for the host.  NULL: all scripts are over, and the session has the results of its work. */
txc_step_t *enlist_advance (txc_tx_t *tx);

/* Returns the resource manager that should vote last, or NULL if several have probably written. */
const char *enlist_probable_writer (const txc_tx_t *tx);

/* True if the library can end a branch by itself, through callbacks. */
bool enlist_has_callbacks (const txc_tx_t *tx);

/* True if only the host can end one of the branches. */
bool enlist_needs_host (const txc_tx_t *tx);

/* Gives the connections back to the application. */
void enlist_release (txc_tx_t *tx);

/* Releases the connections, and frees the list. */
void enlist_destroy (txc_tx_t *tx);

/* callbacks.c: runs the steps of these connections, at the same time as far as their drivers allow. */
void callbacks_run (enlisted_t *const *all, int n);

#endif
