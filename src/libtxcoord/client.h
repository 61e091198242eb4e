/* SPDX-License-Identifier: Apache-2.0 */
/*
 * client.h - a txc_client_t, which knows the coordinators' endpoints, and has the present engine.
 *
 * A client outlives its engines: after fork the next transaction gets a new
 * one, with a session of the child's own.
 */
#ifndef LIBTXCOORD_CLIENT_H
#define LIBTXCOORD_CLIENT_H

#include <txcoord/txcoord.h>

#include "libtxcoord/engine.h"

enum { CONNECT_TIMEOUT_MS = 5000, OUTCOME_TIMEOUT_MS = 10000 };

/* Runs an operation that begins something new on the present engine, and opens a session first if there is
 * none.  Returns the operation's code.  With TXC_OK, *engine_p gets a reference for the caller, and otherwise
 * NULL.  answer and engine_p can be NULL. */
int client_run (txc_client_t *self, client_event_t *event, engine_answer_t *answer, engine_t **engine_p,
                errinfo_t *error);

/* Returns a new reference to the client's engine, and creates the engine if needed.  NULL: see *error. */
engine_t *client_acquire (txc_client_t *self, errinfo_t *error);

/* Returns a reference to the present engine, or NULL if this process has none. */
engine_t *client_engine (txc_client_t *self);

/* Keeps error as this thread's last one, see txc_last_error. */
void client_set_last_error (const errinfo_t *error);

/* Adds the id of a transaction to the last error. */
void client_set_last_gtrid (const char *gtrid);

/* Returns a copy of the error that txc_last_error describes. */
errinfo_t client_last_error (void);

/* Returns the public view of an error, which borrows its texts. */
txc_error_info_t client_error_info (const errinfo_t *error, const char *gtrid);

#endif
