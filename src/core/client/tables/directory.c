/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/directory.h"

#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/cut.h"
#include "base/mem.h"
#include "core/client/context.h"
#include "core/protocol/numbers.h"

/* For this time, the directory is not asked again about an agent that does not answer. */
enum { DIRECTORY_FRESH_MS = 500 };

typedef struct session_key {
    uint64_t session;
    char rm[RM_NAME_MAX + 1];
    proof_key_t key;
} session_key_t;

struct client_directory {
    client_context_t *context;

    rm_entry_t *entries;
    uint32_t n_entries;
    uint32_t n_listed; /* the first entries are those of the latest directory; the others may be removed */
    bool known;        /* a directory has arrived */
    uint64_t heard_ms; /* when the latest one has arrived */
    uint64_t version;
    epoch_t epoch;                       /* of the leader that has sent it */
    uint64_t due_ms;                     /* when the request is repeated; NEVER_MS: no request is open */
    char (*endpoints)[ENDPOINT_MAX + 1]; /* by route, from 1 */
    uint32_t n_endpoints;

    uint64_t session; /* whose keys the requests ask for */
    buffer_t keys;    /* session_key_t, from the replies with this version */
};

client_directory_t *client_directory_new (client_context_t *context)
{
    client_directory_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;

    self->context = context;
    self->due_ms = NEVER_MS;
    return self;
}

void client_directory_destroy (client_directory_t **self_p)
{
    client_directory_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    free (self->entries);
    free (self->endpoints);
    free (self->keys.bytes);
    free (self);
}

void client_directory_request (client_directory_t *self)
{
    if (client_directory_is_requested (self))
        return;

    self->due_ms = self->context->now_ms + self->context->config.retry_ms;
    update_message (self->context->update, MSG_DIRECTORY, 0)->directory.session = self->session;
}

void client_directory_request_keys (client_directory_t *self, uint64_t session)
{
    if (session != self->session)
        self->due_ms = NEVER_MS;
    self->session = session;
    client_directory_request (self);
}

static session_key_t *s_find_key (const client_directory_t *self, uint64_t session, const char *rm)
{
    session_key_t *keys = (session_key_t *) (void *) self->keys.bytes;
    for (size_t i = 0; i < self->keys.size / sizeof *keys; i++)
        if (keys[i].session == session && strcmp (keys[i].rm, rm) == 0)
            return &keys[i];
    return NULL;
}

bool client_directory_key (const client_directory_t *self, const rm_entry_t *entry, uint64_t session,
                           proof_key_t *key)
{
    const session_key_t *known = s_find_key (self, session, entry->rm);
    if (known)
        *key = known->key;
    return known != NULL;
}

void client_directory_suspect_agent (client_directory_t *self)
{
    if (self->context->now_ms >= self->heard_ms + DIRECTORY_FRESH_MS)
        client_directory_request (self);
}

const rm_entry_t *client_directory_entry (const client_directory_t *self, const char *rm)
{
    for (uint32_t i = 0; i < self->n_entries; i++)
        if (strcmp (self->entries[i].rm, rm) == 0)
            return &self->entries[i];
    return NULL;
}

uint64_t client_directory_heard_ms (const client_directory_t *self, const rm_entry_t *entry)
{
    return self->heard_ms - earlier_ms (self->heard_ms, entry->age_ms);
}

int client_directory_unknown_rm (const char *rm, errinfo_t *error)
{
    error_set (error, TXC_ENORM,
               "no agent serves a resource manager \"%s\": check the name, and that its agent runs; \"txctl "
               "status\" lists what is served",
               rm);
    copy_text (error->rm, sizeof error->rm, rm);
    return TXC_ENORM;
}

int client_directory_down (const rm_entry_t *entry, errinfo_t *error)
{
    error_set (error, TXC_EDOWN, "\"%s\" is down (see txctl status): %s", entry->rm,
               CUT (entry->last_error[0] ? entry->last_error : "no agent serves it", 190));
    memcpy (error->rm, entry->rm, sizeof error->rm);
    return TXC_EDOWN;
}

uint64_t client_directory_route (client_directory_t *self, const char *endpoint)
{
    if (!endpoint[0])
        return 0;
    for (uint32_t i = 0; i < self->n_endpoints; i++)
        if (strcmp (self->endpoints[i], endpoint) == 0)
            return i + 1;

    if (self->n_endpoints == CLIENT_ROUTES_MAX)
        return 0;
    void *grown = realloc (self->endpoints, (self->n_endpoints + 1) * sizeof *self->endpoints);
    if (!grown)
        return 0;

    self->endpoints = grown;
    copy_text (self->endpoints[self->n_endpoints], sizeof *self->endpoints, endpoint);
    return ++self->n_endpoints;
}

const char *client_directory_endpoint (const client_directory_t *self, uint64_t route)
{
    return route >= 1 && route <= self->n_endpoints ? self->endpoints[route - 1] : NULL;
}

/* Keeps the entries of resource managers without an agent, because a new leader does not know every agent
 * yet.  False: there is no memory. */
static bool s_take_entries (client_directory_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_DIRECTORY_REPLY);
    rm_entry_t *entries =
        malloc ((message->directory_reply.n_entries + self->n_entries + 1) * sizeof *entries);
    if (!entries)
        return false;

    uint32_t n = message->directory_reply.n_entries;
    if (n)
        memcpy (entries, message->directory_reply.entries, n * sizeof *entries);

    for (uint32_t i = 0; i < self->n_entries && n < DIRECTORY_MAX; i++) {
        bool named = false;
        for (uint32_t k = 0; k < message->directory_reply.n_entries && !named; k++)
            named = strcmp (entries[k].rm, self->entries[i].rm) == 0;
        if (named)
            continue;
        entries[n] = self->entries[i];
        entries[n].up = false;
        entries[n++].code = TXC_ENOTREADY;
    }

    free (self->entries);
    self->entries = entries;
    self->n_entries = n;
    self->n_listed = message->directory_reply.n_entries;
    return true;
}

/* Directories can overtake each other.  An answer that was asked for may have a lower epoch, because the log
 * can be restored or installed anew. */
static bool s_is_outdated (const client_directory_t *self, const msg_t *message)
{
    int order = epoch_compare (message->epoch, self->epoch);
    if (client_directory_is_requested (self))
        return order == 0 && message->directory_reply.version < self->version;
    return order < 0 || (order == 0 && message->directory_reply.version <= self->version);
}

static bool s_is_same_version (const client_directory_t *self, const msg_t *message)
{
    return epoch_compare (message->epoch, self->epoch) == 0 &&
           message->directory_reply.version == self->version;
}

/* A key for which there is no memory is asked for again when a branch needs it. */
static void s_take_keys (client_directory_t *self, const msg_t *message)
{
    const msg_directory_reply_t *reply = &message->directory_reply;
    for (size_t i = 0; i < reply->n_entries && 2 * i + 1 < numbers_count (message->body); i++) {
        session_key_t fresh = {
            .session = reply->session,
            .key = {numbers_at (message->body, 2 * i), numbers_at (message->body, 2 * i + 1)}};
        memcpy (fresh.rm, reply->entries[i].rm, sizeof fresh.rm);

        session_key_t *known = s_find_key (self, fresh.session, fresh.rm);
        if (known)
            *known = fresh;
        else if (buffer_reserve (&self->keys, sizeof fresh))
            buffer_add (&self->keys, &fresh, sizeof fresh);
    }
}

bool client_directory_receive (client_directory_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_DIRECTORY_REPLY);

    /* The leader sends each version to each session, with that session's keys for the proofs.  All copies but
     * the first count as outdated below, so their keys are taken here. */
    if (s_is_same_version (self, message))
        s_take_keys (self, message);

    if (s_is_outdated (self, message) || !s_take_entries (self, message))
        return false;

    if (!s_is_same_version (self, message))
        self->keys.size = 0;
    s_take_keys (self, message);

    self->epoch = message->epoch;
    self->known = true;
    self->due_ms = NEVER_MS;
    self->heard_ms = self->context->now_ms;
    self->version = message->directory_reply.version;
    return true;
}

bool client_directory_is_known (const client_directory_t *self)
{
    return self->known;
}

bool client_directory_is_requested (const client_directory_t *self)
{
    return self->due_ms != NEVER_MS;
}

uint64_t client_directory_version (const client_directory_t *self)
{
    return self->version;
}

epoch_t client_directory_epoch (const client_directory_t *self)
{
    return self->epoch;
}

const rm_entry_t *client_directory_listed (const client_directory_t *self, uint32_t *count)
{
    *count = self->n_listed;
    return self->entries;
}

void client_directory_hurry (client_directory_t *self, uint64_t after_ms)
{
    if (client_directory_is_requested (self) && self->due_ms > self->context->now_ms + after_ms)
        self->due_ms = self->context->now_ms + after_ms;
}

void client_directory_tick (client_directory_t *self)
{
    if (self->due_ms > self->context->now_ms)
        return;
    self->due_ms = NEVER_MS;
    context_suspect_leader (self->context);
    client_directory_request (self);
}

uint64_t client_directory_next_ms (const client_directory_t *self)
{
    return self->due_ms;
}
