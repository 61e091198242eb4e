/*
 * canceler.h - a thread for the calls that interrupt a worker.  These calls can
 * block, so the loop must not make them.
 */
#ifndef TXAGENT_CANCELER_H
#define TXAGENT_CANCELER_H

#include "txagent/worker.h"

typedef struct canceler canceler_t;

/* The thread starts with the first order. */
canceler_t *canceler_new (void);

/* Carries out the remaining orders, and then ends the thread. */
void canceler_destroy (canceler_t **self_p);

/* worker_cancel or worker_cut_off. */
typedef void (canceler_fn) (worker_t *worker, uint64_t branch);

/* Calls act (worker, branch) on the canceler's thread.  The worker must outlive the canceler.  If too many
 * orders wait, this one is dropped; the pool repeats each order until the item has come back. */
void canceler_order (canceler_t *self, canceler_fn *act, worker_t *worker, uint64_t branch);

#endif
