/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/session_cache.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/id.h"
#include "base/list.h"
#include "base/mem.h"

enum { CACHED_SESSIONS_MAX = 4096 };

/* Identifies a session.  The struct has no padding, so that it can be hashed and compared as bytes. */
typedef struct s_key {
    uint64_t session;
    char rm[RM_NAME_MAX + 1];
} s_key_t;

_Static_assert(sizeof (s_key_t) == sizeof (uint64_t) + RM_NAME_MAX + 1, "s_key_t has no padding");

typedef struct s_entry {
    hash_node_t hash; /* in cache->sessions */
    list_t list;      /* in cache->by_age */
    s_key_t key;
    pg_session_t session;
} s_entry_t;

struct session_cache {
    hash_t sessions;
    list_t by_age; /* the least recently used one comes first */
};

session_cache_t *session_cache_new (void)
{
    session_cache_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;
    hash_init (&self->sessions);
    list_init (&self->by_age);
    return self;
}

static void s_drop (session_cache_t *self, s_entry_t *one)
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
        s_drop (self, CONTAINER (node, s_entry_t, list));
    hash_fini (&self->sessions);
    free (self);
}

static s_key_t s_key (const char *rm, uint64_t session)
{
    s_key_t key = {.session = session};
    copy_text (key.rm, sizeof key.rm, rm);
    return key;
}

static bool s_make_key (const script_t *script, s_key_t *key)
{
    *key = s_key (script->rm, script->connection.session);
    return key->session != 0 && script->connection.dialect == TXC_DIALECT_POSTGRESQL;
}

static s_entry_t *s_find (const session_cache_t *self, const s_key_t *key)
{
    for (hash_node_t *at = hash_first (&self->sessions, digest64 (0, key, sizeof *key)); at;
         at = hash_next (at)) {
        s_entry_t *one = CONTAINER (at, s_entry_t, hash);
        if (memcmp (&one->key, key, sizeof *key) == 0)
            return one;
    }
    return NULL;
}

void session_cache_recall (session_cache_t *self, script_t *script)
{
    s_key_t key;
    if (!s_make_key (script, &key))
        return;
    const s_entry_t *one = s_find (self, &key);
    if (one)
        script->pg = one->session;
}

static s_entry_t *s_add (session_cache_t *self, const s_key_t *key)
{
    if (self->sessions.count == CACHED_SESSIONS_MAX)
        s_drop (self, CONTAINER (self->by_age.next, s_entry_t, list));
    s_entry_t *one = calloc (1, sizeof *one);
    if (!one)
        return NULL;

    one->key = *key;
    list_init (&one->list);
    hash_add (&self->sessions, &one->hash, digest64 (0, key, sizeof *key));
    return one;
}

/* Returns the entry as the most recently used one, or NULL without memory. */
static s_entry_t *s_use (session_cache_t *self, const s_key_t *key)
{
    s_entry_t *one = s_find (self, key);
    if (!one)
        one = s_add (self, key);
    if (one) {
        list_remove (&one->list);
        list_append (&self->by_age, &one->list);
    }
    return one;
}

void session_cache_save_kind (session_cache_t *self, const char *rm, uint64_t kind, const pg_session_t *facts)
{
    s_key_t key = s_key (rm, kind);
    s_entry_t *one = s_use (self, &key);
    if (one && one->session.checked_lock == 0)
        one->session = *facts;
    else if (one && one->session.checked_ms < facts->checked_ms) {
        /* The kind keeps what it has learnt.  But its habit is reset as that of a session is. */
        one->session.checked_ms = facts->checked_ms;
        one->session.habit = facts->habit;
    }
}

void session_cache_save (session_cache_t *self, const script_t *script)
{
    s_key_t key;
    if (!s_make_key (script, &key))
        return;

    s_entry_t *one = s_use (self, &key);
    if (one)
        one->session = script->pg;
}
