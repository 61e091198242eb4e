/* SPDX-License-Identifier: Apache-2.0 */
/* engine.h - an open session together with its event loop and sockets, shared by a client and its
 * transactions.
 *
 * The engine has a reference count, so a transaction keeps it alive.  A forked child never touches an engine
 * of the parent, because the sockets, threads and locks belong to the parent. */
#ifndef LIBTXCOORD_ENGINE_H
#define LIBTXCOORD_ENGINE_H

#include <stdatomic.h>

#include <txcoord/txcoord.h>

#include "libtxcoord/loop.h"
#include "libtxcoord/pools/turns.h"

typedef struct engine {
    unsigned magic;
    atomic_uint references;
    unsigned generation;      /* of the process, see fork.h */
    bool wants_whole_results; /* the option whole_results */
    loop_t loop;
    turns_t turns;
} engine_t;

/* Connects to the coordinators at these endpoints, and opens a session within connect_timeout_ms.  Returns
 * the engine with one reference, or NULL with *error. */
engine_t *engine_new (const char *endpoints, const txc_client_options_t *options, errinfo_t *error);

engine_t *engine_ref (engine_t *self);

/* Gives up one reference and nulls the caller's pointer; the last one frees it. */
void engine_unref (engine_t **self_p);

/* Opens the session, or returns TXC_OK at once if it is open.  Waits at most timeout_ms.  TXC_ECONN means
 * that nobody has answered.  Only one thread at a time may call this. */
int engine_open (engine_t *self, const char *endpoints, uint32_t timeout_ms, errinfo_t *error);

/* Rolls back all open transactions and closes the session.  Waits at most timeout_ms.  Later operations
 * fail. */
void engine_close (engine_t *self, uint32_t timeout_ms);

/* The results of an operation, apart from the code. */
typedef struct engine_answer {
    uint64_t tx;     /* as in client_step */
    uint64_t number; /* of its completion */
    blob_t *body;    /* the caller's; NULL unless it has succeeded */
} engine_answer_t;

/* Runs an operation, and returns the result code.  *error describes a failure.  answer can be NULL. */
int engine_run (engine_t *self, client_event_t *event, engine_answer_t *answer, errinfo_t *error);

/* True if this process has inherited the engine through fork. */
bool engine_is_inherited (const engine_t *self);

#endif
