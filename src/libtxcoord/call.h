/*
 * call.h - one operation of the application on its way through the session.
 *
 * A call is begun under the engine's lock and completed by whichever thread
 * receives its answer.  One thread at most waits for it.  Calls that a thread
 * waits for at once lie on its stack; the others come from call_new.
 *
 * A call can consist of parts, which are calls that run at the same time.  The
 * thread waits only for the whole, so that it is woken once.
 */
#ifndef LIBTXCOORD_CALL_H
#define LIBTXCOORD_CALL_H

#include <semaphore.h>
#include <stdbool.h>

#include "base/list.h"
#include "core/client/session.h"

typedef enum call_wait {
    CALL_IDLE,     /* no thread waits for it */
    CALL_POLLS,    /* its thread polls the sockets for everybody */
    CALL_SLEEPS,   /* its thread sleeps on `wake` and is on the loop's list of sleeping calls */
    CALL_PROMOTED, /* its thread was woken to poll */
    CALL_RELEASED  /* the call is done, and the waiting thread was woken */
} call_wait_t;

typedef struct call {
    unsigned magic;
    call_wait_t wait;
    bool done;
    bool background;    /* no thread waits for it: the background thread polls while it runs */
    bool orphaned;      /* the caller has abandoned the call, so the loop frees the call when it is done */
    int notify_fd;      /* an eventfd that becomes readable when it is done, -1: none; not owned */
    list_t node;        /* on the loop's sleeping calls, wake-ups or orphans */
    list_t completed;   /* on the runner's list of calls that are done and still to be told */
    list_t owner;       /* on the transaction's list of statements under way */
    struct call *whole; /* of a part; NULL: the call is not a part */
    int n_running;      /* of a whole: its parts that are not done */
    session_event_t
        *then; /* of a whole: its own operation, which follows the parts; NULL if one has failed */
    sem_t wake;
    int code; /* these four are valid once done */
    errinfo_t error;
    uint64_t number;
    blob_t *body; /* owned */
} call_t;

void call_init (call_t *self);
void call_fini (call_t *self);

call_t *call_new (void);
void call_destroy (call_t **self_p);

/* Gives the body to the caller. */
blob_t *call_take_body (call_t *self);

#endif
