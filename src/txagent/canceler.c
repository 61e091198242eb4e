#include "config.h"

#include "txagent/canceler.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

#define CANCELER_MAGIC 0x63616e63u

enum { ORDERS = 1024 };

struct canceler {
    uint32_t magic;
    bool running; /* only the loop uses this */
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t wake;
    bool stop;
    uint32_t n_orders;
    struct {
        canceler_fn *act;
        worker_t *worker;
        uint64_t branch;
    } orders[ORDERS];
};

static void *s_thread (void *arg)
{
    canceler_t *self = arg;
    pthread_mutex_lock (&self->mutex);
    for (;;) {
        while (!self->n_orders && !self->stop)
            pthread_cond_wait (&self->wake, &self->mutex);
        if (!self->n_orders)
            break;
        self->n_orders--;
        canceler_fn *act = self->orders[self->n_orders].act;
        worker_t *worker = self->orders[self->n_orders].worker;
        uint64_t branch = self->orders[self->n_orders].branch;
        pthread_mutex_unlock (&self->mutex);
        act (worker, branch);
        pthread_mutex_lock (&self->mutex);
    }
    pthread_mutex_unlock (&self->mutex);
    return NULL;
}

canceler_t *canceler_new (void)
{
    canceler_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, CANCELER_MAGIC);
    int rc = pthread_mutex_init (&self->mutex, NULL);
    rc = rc ? rc : pthread_cond_init (&self->wake, NULL);
    ASSERT (rc == 0);
    return self;
}

void canceler_destroy (canceler_t **self_p)
{
    canceler_t *self = *self_p;
    *self_p = NULL;
    MAGIC_CHECK (self, CANCELER_MAGIC);
    pthread_mutex_lock (&self->mutex);
    self->stop = true;
    pthread_cond_signal (&self->wake);
    pthread_mutex_unlock (&self->mutex);
    if (self->running)
        pthread_join (self->thread, NULL);
    pthread_cond_destroy (&self->wake);
    pthread_mutex_destroy (&self->mutex);
    MAGIC_CLEAR (self, CANCELER_MAGIC);
    free (self);
}

void canceler_order (canceler_t *self, canceler_fn *act, worker_t *worker, uint64_t branch)
{
    MAGIC_CHECK (self, CANCELER_MAGIC);
    if (!self->running && pthread_create (&self->thread, NULL, s_thread, self) != 0)
        return;
    self->running = true;
    pthread_mutex_lock (&self->mutex);
    if (self->n_orders < ORDERS) {
        self->orders[self->n_orders].act = act;
        self->orders[self->n_orders].worker = worker;
        self->orders[self->n_orders].branch = branch;
        self->n_orders++;
        pthread_cond_signal (&self->wake);
    }
    pthread_mutex_unlock (&self->mutex);
}
