#include "config.h"

#include "libtxcoord/enlist/session_cache.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/id.h"
#include "base/list.h"
#include "base/mem.h"
#include "libtxcoord/enlist/enlisted.h"
#include "libtxcoord/runner.h"

enum { CACHED_SESSIONS_MAX = 4096, GOOD_FOR_MS = 30000 };

/* Identifies a session.  The struct has no padding, so that it can be hashed and compared as bytes. */
typedef struct s_key {
    uint64_t arg, session;
    char rm[RM_NAME_MAX + 1];
} s_key_t;

_Static_assert(sizeof (s_key_t) == 2 * sizeof (uint64_t) + RM_NAME_MAX + 1, "s_key_t has no padding");

typedef struct s_greeting {
    hash_node_t hash; /* in greetings->sessions */
    list_t list;      /* in greetings->by_age */
    s_key_t key;
    uint64_t until_ms;
    cached_session_t greeted;
} s_greeting_t;

struct session_cache {
    pthread_mutex_t mutex;
    hash_t sessions;
    list_t by_age; /* oldest first */
};

session_cache_t *session_cache_new (void)
{
    session_cache_t *self = mem_alloc (sizeof *self);
    *self = (session_cache_t){.mutex = PTHREAD_MUTEX_INITIALIZER};
    hash_init (&self->sessions);
    list_init (&self->by_age);
    return self;
}

static void s_drop (session_cache_t *self, s_greeting_t *one)
{
    hash_remove (&self->sessions, &one->hash);
    list_remove (&one->list);
    free (one);
}

void session_cache_destroy (session_cache_t **self_p)
{
    session_cache_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    LIST_EACH (&self->by_age, node)
        s_drop (self, CONTAINER (node, s_greeting_t, list));
    hash_fini (&self->sessions);
    pthread_mutex_destroy (&self->mutex);
    free (self);
}

/* Returns false if the driver cannot tell its session.  The driver's function can be Python's, and wait for
 * another thread, so the mutex must not be held. */
static bool s_make_key (const enlisted_t *enlisted, s_key_t *key)
{
    *key = (s_key_t){.arg = (uintptr_t) enlisted->arg,
                     .session = enlisted->driver.session ? enlisted->driver.session (enlisted->arg) : 0};
    copy_text (key->rm, sizeof key->rm, enlisted->rm);
    return key->session != 0;
}

static s_greeting_t *s_find (const session_cache_t *self, const s_key_t *key)
{
    for (hash_node_t *at = hash_first (&self->sessions, digest64 (0, key, sizeof *key)); at;
         at = hash_next (at)) {
        s_greeting_t *one = CONTAINER (at, s_greeting_t, hash);
        if (memcmp (&one->key, key, sizeof *key) == 0)
            return one;
    }
    return NULL;
}

void session_cache_recall (enlisted_t *enlisted)
{
    session_cache_t *self = enlisted->session_cache;
    s_key_t key;
    if (!s_make_key (enlisted, &key))
        return;
    pthread_mutex_lock (&self->mutex);
    const s_greeting_t *one = s_find (self, &key);
    if (one && one->until_ms >= runner_now_ms())
        enlisted->session = one->greeted;
    pthread_mutex_unlock (&self->mutex);
}

void session_cache_note_prepared (const enlisted_t *enlisted, bool wrote)
{
    session_cache_t *self = enlisted->session_cache;
    s_key_t key;
    if (wrote == enlisted->session.writes || !s_make_key (enlisted, &key))
        return;
    pthread_mutex_lock (&self->mutex);
    s_greeting_t *one = s_find (self, &key);
    if (one)
        one->greeted.writes = wrote;
    pthread_mutex_unlock (&self->mutex);
}

void session_cache_save (const enlisted_t *enlisted)
{
    session_cache_t *self = enlisted->session_cache;
    s_key_t key;
    if (!s_make_key (enlisted, &key))
        return;
    s_greeting_t *one = mem_alloc (sizeof *one);
    *one =
        (s_greeting_t){.key = key, .until_ms = runner_now_ms() + GOOD_FOR_MS, .greeted = enlisted->session};
    list_init (&one->list);
    pthread_mutex_lock (&self->mutex);
    s_greeting_t *old = s_find (self, &key);
    if (!old && self->sessions.count == CACHED_SESSIONS_MAX)
        old = CONTAINER (self->by_age.next, s_greeting_t, list);
    if (old)
        s_drop (self, old);
    hash_add (&self->sessions, &one->hash, digest64 (0, &key, sizeof key));
    list_append (&self->by_age, &one->list);
    pthread_mutex_unlock (&self->mutex);
}
