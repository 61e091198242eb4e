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
#include "net/calls.h"

enum { ENGINE_MAGIC = 0x7c0e9619 };

/* A random number from the kernel, never 0. */
static uint64_t s_random (void)
{
    uint64_t number = 0;
    while (number == 0) {
        ssize_t rc = getrandom (&number, sizeof number, 0);
        ASSERT (rc == (ssize_t) sizeof number || (rc < 0 && errno == EINTR));
    }
    return number;
}

/* Nobody answered. */
static void s_explain (engine_t *self, const char *endpoints, uint32_t timeout_ms, errinfo_t *error)
{
    loop_lock (&self->loop);
    const char *last_error = link_last_error (self->loop.runner.link);
    if (*last_error)
        error_set (error, TXC_ECONN, "%s", last_error);
    else
        error_set (error, TXC_ECONN,
                   "no coordinator answered at %s within %u ms: is txcoord running, is this its endpoint%s?",
                   endpoints, timeout_ms,
                   strncmp (endpoints, "tcp:", 4) == 0 ? ", and is there a key for it (TXCOORD_KEY)" : "");
    loop_unlock (&self->loop);
}

/* "program[pid]@host", in printable ASCII. */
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
    call_t call;
    call_init (&call);
    session_event_t event = {.op = OP_OPEN, .timeout_ms = timeout_ms};
    loop_run (&self->loop, &event, &call, NULL);
    int rc = call.code;
    if (rc == TXC_ETIMEDOUT)
        s_explain (self, endpoints, timeout_ms, error);
    else if (rc != TXC_OK)
        rc = error_set (error, rc, "%s (%s)", call.error.text[0] ? call.error.text : txc_strerror (rc),
                        endpoints);
    call_fini (&call);
    return rc;
}

engine_t *engine_new (const char *endpoints, const txc_client_options_t *options, errinfo_t *error)
{
    session_config_t config = {.nonce = s_random(),
                               .seed = s_random(),
                               .max_transactions = options->max_transactions,
                               .request_ms = options->request_timeout_ms};
    if (calls_parse (endpoints, config.coordinators, &config.n_coordinators, error) != TXC_OK)
        return NULL;
    s_name_process (config.client, sizeof config.client);
    link_t *link = link_new (options->key, options->keyring, error);
    if (!link)
        return NULL;
    engine_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, ENGINE_MAGIC);
    self->generation = fork_generation();
    atomic_init (&self->references, 1);
    if (loop_init (&self->loop, session_new (&config), link, error) != TXC_OK) {
        free (self);
        return NULL;
    }
    batches_init (&self->batches);
    int rc = pthread_mutex_init (&self->batches_lock, NULL);
    ASSERT (rc == 0);
    self->session_cache = session_cache_new();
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
    if (engine_is_foreign (self)) {
        fork_abandon (self);
        return;
    }
    if (atomic_fetch_sub_explicit (&self->references, 1, memory_order_acq_rel) > 1)
        return;
    loop_fini (&self->loop);
    pthread_mutex_destroy (&self->batches_lock);
    session_cache_destroy (&self->session_cache);
    MAGIC_CLEAR (self, ENGINE_MAGIC);
    free (self);
}

int engine_run (engine_t *self, session_event_t *event, engine_answer_t *answer, errinfo_t *error)
{
    MAGIC_CHECK (self, ENGINE_MAGIC);
    call_t call;
    call_init (&call);
    uint64_t tx = 0;
    loop_run (&self->loop, event, &call, &tx);
    *error = call.error;
    error->code = call.code;
    if (answer)
        *answer = (engine_answer_t){tx, call.number, call.code == TXC_OK ? call_take_body (&call) : NULL};
    call_fini (&call);
    return error->code;
}

void engine_close (engine_t *self, uint32_t timeout_ms)
{
    session_event_t event = {.op = OP_CLOSE, .timeout_ms = timeout_ms};
    errinfo_t error;
    engine_run (self, &event, NULL, &error);
}

bool engine_is_foreign (const engine_t *self)
{
    MAGIC_CHECK (self, ENGINE_MAGIC);
    return self->generation != fork_generation();
}
