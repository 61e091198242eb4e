/*
 * admission.h - limits how many non-blocking one-shot transactions run at the same time.
 *
 * An event loop can start thousands at once, but an agent has few connections.  So each resource manager has
 * a number of places, and a transaction begins only when it has one at each of its resource managers.
 *
 * Transactions with the same resource managers form a queue.  A queue gets another place only while it has
 * fewer than are still free.  So transactions that hang at a stopped database leave half of the places at
 * their other databases free.  This is the rule of Choudhury and Hahne, "Dynamic queue length thresholds for
 * shared-memory packet switches", 1998.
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
    uint32_t places; /* of each resource manager */
    list_t queues;   /* the one that was served last comes last */
    list_t rms;
} admission_t;

void admission_init (admission_t *self, uint32_t places);

/* Grants the place, or lets it wait.  rms: sorted.  False: there is no memory. */
bool admission_arrive (admission_t *self, place_t *place, int n_rms, const char *const *rms);

/* Gives up a place, or the wait for it.  Call admission_grant afterwards, until it returns NULL. */
void admission_leave (place_t *place);

/* Grants one waiting place, and returns it.  NULL: all must go on waiting. */
place_t *admission_grant (admission_t *self);

#endif
