/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/paths.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/mem.h"

enum {
    ROUNDS_MAX = 8,        /* of probes for one doubt */
    RETURN_PROBE_MS = 1000 /* between direct probes during a detour */
};

typedef enum state { DOUBTED, DETOUR } state_t;

/* An agent in the state DIRECT has no entry. */
typedef struct path {
    uint64_t route;
    state_t state;
    uint32_t rounds; /* of probes in the state DOUBTED */
    uint64_t due_ms; /* of the next probe */
} path_t;

struct paths {
    client_context_t *context;
    buffer_t paths; /* path_t */
};

paths_t *paths_new (client_context_t *context)
{
    paths_t *self = calloc (1, sizeof *self);
    if (self)
        self->context = context;
    return self;
}

void paths_destroy (paths_t **self_p)
{
    paths_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    free (self->paths.bytes);
    free (self);
}

static path_t *s_find (const paths_t *self, uint64_t route)
{
    path_t *paths = ARRAY_OF (path_t, self->paths);
    for (uint32_t i = 0; i < ARRAY_COUNT (path_t, self->paths); i++)
        if (paths[i].route == route)
            return &paths[i];
    return NULL;
}

static void s_go_direct (paths_t *self, path_t *path)
{
    self->paths.size -= sizeof *path;
    *path = ARRAY_OF (path_t, self->paths)[ARRAY_COUNT (path_t, self->paths)];
}

static void s_send_probe (paths_t *self, const path_t *path, bool is_detour)
{
    msg_t *probe = update_message (self->context->update, MSG_PATH_PROBE, path->route);
    probe->path_probe = (msg_path_probe_t){.path = path->route, .is_detour = is_detour};
    probe->takes_detour = is_detour;
}

/* The direct probe has a round's head start, so a working link causes no traffic at the leader. */
static void s_send_round (paths_t *self, path_t *path)
{
    s_send_probe (self, path, false);
    if (path->rounds > 0)
        s_send_probe (self, path, true);

    path->rounds++;
    path->due_ms = self->context->now_ms + self->context->config.retry_ms;
}

void paths_doubt (paths_t *self, uint64_t route, const rm_entry_t *entry)
{
    /* An older daemon would drop the whole frame that contains a probe. */
    if (route == 0 || !entry || !entry->takes_detours)
        return;

    /* Without memory, the next repetition of the request tries again. */
    if (s_find (self, route) || !buffer_reserve (&self->paths, sizeof (path_t)))
        return;

    path_t path = {.route = route, .state = DOUBTED};
    s_send_round (self, &path);
    buffer_add (&self->paths, &path, sizeof path);
}

uint64_t paths_probed (paths_t *self, const msg_t *answer)
{
    ASSERT (answer->type == MSG_PATH_PROBED);
    path_t *path = s_find (self, answer->path_probe.path);
    if (!path)
        return 0;

    if (!answer->path_probe.is_detour) {
        s_go_direct (self, path);
        return 0;
    }
    if (path->state == DETOUR)
        return 0;

    path->state = DETOUR;
    return path->route;
}

void paths_mark_messages (paths_t *self)
{
    update_t *update = self->context->update;
    for (uint32_t i = 0; self->paths.size > 0 && i < update->n_messages; i++) {
        path_t *path = s_find (self, update->messages[i].route);
        if (!path || path->state != DETOUR || update->messages[i].type == MSG_PATH_PROBE)
            continue;

        update->messages[i].takes_detour = true;
        if (path->due_ms <= self->context->now_ms) {
            path->due_ms = self->context->now_ms + RETURN_PROBE_MS;
            s_send_probe (self, path, false);
        }
    }
}

void paths_tick (paths_t *self)
{
    for (uint32_t i = ARRAY_COUNT (path_t, self->paths); i-- > 0;) {
        path_t *path = &ARRAY_OF (path_t, self->paths)[i];
        if (path->state != DOUBTED || path->due_ms > self->context->now_ms)
            continue;

        if (path->rounds < ROUNDS_MAX)
            s_send_round (self, path);
        else
            s_go_direct (self, path);
    }
}

uint64_t paths_next_ms (const paths_t *self)
{
    uint64_t next = NEVER_MS;
    const path_t *paths = ARRAY_OF (path_t, self->paths);
    for (uint32_t i = 0; i < ARRAY_COUNT (path_t, self->paths); i++)
        if (paths[i].state == DOUBTED)
            next = earlier_ms (next, paths[i].due_ms);
    return next;
}
