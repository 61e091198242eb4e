/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "net/send_quota.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "os/sanitizer.h"

struct send_quota {
    atomic_uint users; /* the route, and each frame that waits */
    atomic_size_t bytes;
};

/* A copy of a frame, which ZeroMQ owns until it calls s_sent. */
typedef struct parcel {
    send_quota_t *send_quota;
    size_t size;
    uint8_t bytes[];
} parcel_t;

static atomic_size_t s_all;

static void s_release (send_quota_t *self)
{
    if (atomic_fetch_sub (&self->users, 1) == 1)
        free (self);
}

/* Called by ZeroMQ, in any thread, when it needs the frame no longer. */
static void s_sent (void *bytes, void *hint)
{
    parcel_t *parcel = hint;
    (void) bytes;
    WITH_TSAN (__tsan_acquire (parcel));
    atomic_fetch_sub (&parcel->send_quota->bytes, parcel->size);
    atomic_fetch_sub (&s_all, parcel->size);
    s_release (parcel->send_quota);
    free (parcel);
}

bool send_quota_has_room (const send_quota_t *self, size_t size)
{
    return size < SEND_QUOTA_SMALL || !self ||
           atomic_load (&self->bytes) + atomic_load (&s_all) < SEND_QUOTA_BYTES;
}

size_t send_quota_used (const send_quota_t *self)
{
    return self ? atomic_load (&self->bytes) : 0;
}

size_t send_quota_all (void)
{
    return atomic_load (&s_all);
}

bool send_quota_send (send_quota_t **self_p, socket_t *socket, const void *bytes, size_t size)
{
    if (!*self_p) {
        *self_p = calloc (1, sizeof **self_p);
        if (!*self_p)
            return false;
        atomic_init (&(*self_p)->users, 1);
    }

    parcel_t *parcel = malloc (sizeof *parcel + size);
    if (!parcel)
        return false;

    parcel->send_quota = *self_p;
    parcel->size = size;
    memcpy (parcel->bytes, bytes, size);
    atomic_fetch_add (&parcel->send_quota->users, 1);
    atomic_fetch_add (&parcel->send_quota->bytes, size);
    atomic_fetch_add (&s_all, size);

    /* ZeroMQ's queue hands the parcel to s_sent.  ThreadSanitizer does not see the fences of that queue. */
    WITH_TSAN (__tsan_release (parcel));
    return socket_send_own (socket, parcel->bytes, size, s_sent, parcel);
}

void send_quota_leave (send_quota_t **self_p)
{
    if (*self_p)
        s_release (*self_p);
    *self_p = NULL;
}
