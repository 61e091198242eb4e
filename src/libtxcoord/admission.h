/* SPDX-License-Identifier: Apache-2.0 */
/*
 * admission.h - limits how many non-blocking one-shot transactions run at the same time.
 *
 * An event loop can start thousands at once, but an agent has few connections.  So each resource manager has
 * a number of places, and a transaction begins only when it has one at each of its resource managers.
 *
 * Transactions with the same set of resource managers form a queue.  A queue gets another place only while
 * it holds fewer than are still free, at each of its resource managers.  So a queue that is alone takes half
 * of the places.  If it hangs at a stopped database, other queues share the other half.  This is the rule of
 * Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998.
 *
 * The same rule limits the lengths of the queues, because a waiting transaction counts for the client's
 * max_transactions.  Here a queue that is alone takes four fifths.
 *
 * This file has no I/O, no clock and no lock.
 */
#ifndef LIBTXCOORD_ADMISSION_H
#define LIBTXCOORD_ADMISSION_H

#include <stdint.h>

#include "base/list.h"

/* A transaction's request.  A zeroed one has not arrived. */
typedef struct place {
    struct admission_queue *queue; /* NULL: it has not arrived, or has left */
    list_t link;
    bool is_granted;
} place_t;

typedef struct admission {
    uint32_t places;              /* of each resource manager */
    uint32_t capacity, n_arrived; /* how many requests all queues can have, and have now */
    list_t queues;                /* the one that was served last comes last */
    list_t rms;
} admission_t;

void admission_init (admission_t *self, uint32_t places, uint32_t capacity);

/* Grants the place, or lets it wait.  rms: sorted.  TXC_OK, TXC_ENOMEM; TXC_EOVERLOAD: the queue is full. */
int admission_arrive (admission_t *self, place_t *place, int n_rms, const char *const *rms);

/* Gives up a place, or the wait for it.  Call admission_grant afterwards, until it returns NULL. */
void admission_leave (admission_t *self, place_t *place);

/* Grants one waiting place, and returns it.  NULL: all must go on waiting. */
place_t *admission_grant (admission_t *self);

#endif
