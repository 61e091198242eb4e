/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/engine.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/fork.h"
#include "net/replica_links.h"
#include "os/guest.h"

enum { ENGINE_MAGIC = 0x7c0e9619 };

/* Draws the core's random numbers from the kernel. */
static int s_draw (client_config_t *config, errinfo_t *error)
{
    uint64_t numbers[4];
    if (getentropy (numbers, sizeof numbers) != 0)
        return error_set (error, TXC_EIO, "the system gives no random numbers: %s", strerror (errno));

    config->nonce = numbers[0] | 1;
    config->seed = numbers[1];
    config->secret = (proof_key_t){numbers[2], numbers[3]};
    return TXC_OK;
}

/* Sets the error for an attempt to open the session that nobody has answered. */
static void s_explain (engine_t *self, const char *endpoints, uint32_t timeout_ms, errinfo_t *error)
{
    loop_lock (&self->loop);
    const char *last_error = link_last_error (self->loop.shell.link);
    if (*last_error)
        error_set (error, TXC_ECONN, "%s", last_error);
    else
        error_set (error, TXC_ECONN,
                   "no coordinator answered at %s within %u ms: is txcoord running, is this its endpoint%s?",
                   endpoints, timeout_ms,
                   strncmp (endpoints, "tcp:", 4) == 0 ? ", and is there a key for it (TXCOORD_KEY)" : "");
    loop_unlock (&self->loop);
}

/* Writes "program[pid]@host", in printable ASCII. */
static void s_name_process (char *text, size_t size)
{
    char host[33] = "";
    if (gethostname (host, sizeof host - 1) != 0)
        host[0] = '?';
    snprintf (text, size, "%.15s[%ld]@%.24s", program_invocation_short_name, (long) getpid(), host);
    for (char *c = text; *c; c++)
        if (*c < ' ' || *c > '~')
            *c = '?';
}

int engine_open (engine_t *self, const char *endpoints, uint32_t timeout_ms, errinfo_t *error)
{
    MAGIC_CHECK (self, ENGINE_MAGIC);
    client_call_t call;
    client_event_t event = {.op = OP_OPEN, .timeout_ms = timeout_ms};
    loop_run (&self->loop, &event, &call, NULL);

    int rc = call.code;
    if (rc == TXC_ETIMEDOUT)
        s_explain (self, endpoints, timeout_ms, error);
    else if (rc != TXC_OK)
        rc = error_set (error, rc, "%s (%s)", call.error.text[0] ? call.error.text : txc_strerror (rc),
                        endpoints);
    return rc;
}

static int s_start_loop (engine_t *self, client_config_t *config, const txc_client_options_t *options,
                         errinfo_t *error)
{
    link_t *link = link_new (options->key, options->keyring, error);
    if (!link)
        return error->code;

    config->key = link_key (link);
    config->principal = link_principal (link);
    config->link_window = LINK_WINDOW;
    client_t *core = client_new (config);
    if (core)
        return loop_init (&self->loop, core, link, error);
    link_destroy (&link);
    return error_no_memory (error);
}

engine_t *engine_new (const char *endpoints, const txc_client_options_t *options, errinfo_t *error)
{
    client_config_t config = {.max_transactions = options->max_transactions,
                              .request_ms = options->request_timeout_ms};
    if (replica_links_parse (endpoints, config.coordinators, &config.n_coordinators, error) != TXC_OK)
        return NULL;
    if (s_draw (&config, error) != TXC_OK)
        return NULL;

    s_name_process (config.client, sizeof config.client);
    engine_t *self = calloc (1, sizeof *self);
    int rc = self ? s_start_loop (self, &config, options, error) : error_no_memory (error);
    if (rc != TXC_OK) {
        free (self);
        return NULL;
    }

    MAGIC_SET (self, ENGINE_MAGIC);
    turns_init (&self->turns);
    self->generation = fork_generation();
    atomic_init (&self->references, 1);
    self->wants_whole_results = options->whole_results != 0;

    if (engine_open (self, endpoints, options->connect_timeout_ms, error) != TXC_OK)
        engine_unref (&self);
    return self;
}

engine_t *engine_ref (engine_t *self)
{
    MAGIC_CHECK (self, ENGINE_MAGIC);
    atomic_fetch_add_explicit (&self->references, 1, memory_order_relaxed);
    return self;
}

void engine_unref (engine_t **self_p)
{
    engine_t *self = *self_p;
    if (!self)
        return;
    MAGIC_CHECK (self, ENGINE_MAGIC);
    *self_p = NULL;

    if (engine_is_inherited (self)) {
        fork_abandon (self);
        return;
    }
    if (atomic_fetch_sub_explicit (&self->references, 1, memory_order_acq_rel) > 1)
        return;

    int guest_state = guest_enter();
    loop_fini (&self->loop);
    turns_fini (&self->turns);
    guest_leave (guest_state);

    MAGIC_CLEAR (self, ENGINE_MAGIC);
    free (self);
}

int engine_run (engine_t *self, client_event_t *event, engine_answer_t *answer, errinfo_t *error)
{
    MAGIC_CHECK (self, ENGINE_MAGIC);
    client_call_t call;
    uint64_t tx = 0;
    loop_run (&self->loop, event, &call, &tx);

    *error = call.error;
    error->code = call.code;
    if (answer)
        *answer = (engine_answer_t){tx, call.number, call.code == TXC_OK ? blob_ref (call.body) : NULL};
    blob_destroy (&call.body);
    return error->code;
}

void engine_close (engine_t *self, uint32_t timeout_ms)
{
    client_event_t event = {.op = OP_CLOSE, .timeout_ms = timeout_ms};
    errinfo_t error;
    engine_run (self, &event, NULL, &error);
}

bool engine_is_inherited (const engine_t *self)
{
    MAGIC_CHECK (self, ENGINE_MAGIC);
    return self->generation != fork_generation();
}
