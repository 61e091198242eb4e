/* SPDX-License-Identifier: Apache-2.0 */
/*
 * call.h - one operation of the client's core, from its beginning to its result.
 *
 * A call begins under the loop's lock, and is completed by the thread that receives its answer.  It belongs
 * to its caller, and must stay valid until it is done.  OP_FORGET completes all calls of a transaction.
 */
#ifndef LIBTXCOORD_CALL_H
#define LIBTXCOORD_CALL_H

#include <stdatomic.h>

#include "base/list.h"
#include "core/client/client.h"

typedef struct client_call {
    /* The caller sets either `waiter`, or `on_done` and `arg`. */
    struct waiter *waiter;       /* is woken when the call is done */
    void (*on_done) (void *arg); /* runs under the loop's lock, and may free the call */
    void *arg;

    list_t completed; /* on the shell's list */
    atomic_bool done; /* the loop no longer touches the call; any thread may read this */
    int code;         /* these four are the result */
    errinfo_t error;
    uint64_t number;
    blob_t *body; /* the caller frees it */
} client_call_t;

#endif
