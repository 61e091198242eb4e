/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/client.h"

#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_steps.h>

#include <txcoord/txc_control.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/sized.h"
#include "config/client_file.h"
#include "libtxcoord/fork.h"
#include "os/guest.h"

enum { CLIENT_MAGIC = 0x7c0c11e7 };

struct txc_client {
    unsigned magic;
    char *endpoints;
    txc_client_options_t options;
    /* Under fork_lock: */
    engine_t *engine; /* NULL: there is none yet, or it is being made */
    bool opening;     /* a thread of the process of this generation makes an engine or opens its session */
    unsigned opening_generation;
    errinfo_t opened; /* the result of the last attempt to open the session */
};

static _Thread_local errinfo_t s_last_error;
static _Thread_local char s_last_gtrid[GTRID_MAX + 1];

void client_set_last_error (const errinfo_t *error)
{
    s_last_error = *error;
    s_last_gtrid[0] = '\0';
}

errinfo_t client_last_error (void)
{
    return s_last_error;
}

void client_set_last_gtrid (const char *gtrid)
{
    copy_text (s_last_gtrid, sizeof s_last_gtrid, gtrid);
}

txc_error_info_t client_error_info (const errinfo_t *error, const char *gtrid)
{
    return (txc_error_info_t){.code = error->code,
                              .native = error->native,
                              .sqlstate = error->sqlstate,
                              .rm = error->rm,
                              .constraint = error->constraint,
                              .gtrid = gtrid,
                              .text = error->text[0] ? error->text : txc_strerror (error->code)};
}

const char *txc_version (void)
{
    return PACKAGE_VERSION;
}

txc_error_info_t txc_last_error (void)
{
    return client_error_info (&s_last_error, s_last_gtrid);
}

/* --- the present engine ----------------------------------------------------- */

static engine_t *s_make_engine (const txc_client_t *self, errinfo_t *error)
{
    int guest_state = guest_enter();
    engine_t *engine = engine_new (self->endpoints, &self->options, error);
    guest_leave (guest_state);
    return engine;
}

/* True while another thread opens the session.  After a fork, an attempt by a thread of the parent does not
 * count. */
static bool s_is_opening (const txc_client_t *self)
{
    return self->opening && self->opening_generation == fork_generation();
}

/* Creates an engine, or reopens the engine's session.  The caller holds fork_lock, which is released during
 * the wait.  If several threads call at once, one does the work, and all get the same result. */
static int s_open (txc_client_t *self, errinfo_t *error)
{
    if (s_is_opening (self)) {
        int guest_state = guest_enter();
        while (s_is_opening (self))
            fork_wait();
        guest_leave (guest_state);
        *error = self->opened;
        return error->code;
    }

    self->opening = true;
    self->opening_generation = fork_generation();
    engine_t *engine = self->engine ? engine_ref (self->engine) : NULL;
    fork_unlock();

    memset (error, 0, sizeof *error);
    if (engine)
        engine_open (engine, self->endpoints, self->options.connect_timeout_ms, error);
    else
        engine = s_make_engine (self, error);

    fork_lock();
    self->opening = false;
    self->opened = *error;
    if (!self->engine)
        self->engine = engine;
    else
        engine_unref (&engine);
    fork_wake_all();
    return error->code;
}

engine_t *client_acquire (txc_client_t *self, errinfo_t *error)
{
    MAGIC_CHECK (self, CLIENT_MAGIC);
    fork_lock();
    engine_t *foreign = NULL, *engine = NULL;

    if (self->engine && engine_is_inherited (self->engine)) {
        foreign = self->engine;
        self->engine = NULL;
    }
    if (self->engine || s_open (self, error) == TXC_OK)
        engine = engine_ref (self->engine);

    fork_unlock();
    engine_unref (&foreign);
    return engine;
}

engine_t *client_engine (txc_client_t *self)
{
    MAGIC_CHECK (self, CLIENT_MAGIC);
    fork_lock();
    engine_t *engine = self->engine && !engine_is_inherited (self->engine) ? engine_ref (self->engine) : NULL;
    fork_unlock();
    return engine;
}

static int s_reopen (txc_client_t *self, errinfo_t *error)
{
    fork_lock();
    int rc = s_open (self, error);
    fork_unlock();
    return rc;
}

int client_run (txc_client_t *self, client_event_t *event, engine_answer_t *answer, engine_t **engine_p,
                errinfo_t *error)
{
    MAGIC_CHECK (self, CLIENT_MAGIC);
    if (engine_p)
        *engine_p = NULL;

    engine_t *engine = client_acquire (self, error);
    if (!engine)
        return error->code;

    int rc = engine_run (engine, event, answer, error);

    /* The session has expired, for example while the process was paused.  Try once more in a new session. */
    if (rc == TXC_ESESSION) {
        rc = s_reopen (self, error);
        if (rc == TXC_OK)
            rc = engine_run (engine, event, answer, error);
    }

    if (rc == TXC_OK && engine_p)
        *engine_p = engine;
    else
        engine_unref (&engine);
    return rc;
}

/* --- creation and destruction ------------------------------------------------------ */

/* Returns a client without an engine, or NULL if there is no memory. */
static txc_client_t *s_new (const char *endpoints, const txc_client_options_t *options)
{
    txc_client_t *self = fork_init() ? calloc (1, sizeof *self) : NULL;
    if (!self)
        return NULL;

    MAGIC_SET (self, CLIENT_MAGIC);
    self->endpoints = strdup (endpoints);
    self->options = *options;
    self->options.key = options->key ? strdup (options->key) : NULL;
    self->options.keyring = options->keyring ? strdup (options->keyring) : NULL;
    if (self->options.connect_timeout_ms == 0)
        self->options.connect_timeout_ms = CONNECT_TIMEOUT_MS;

    bool lacks_key = options->key && !self->options.key;
    bool lacks_keyring = options->keyring && !self->options.keyring;
    if (!self->endpoints || lacks_key || lacks_keyring)
        txc_client_destroy (&self);
    return self;
}

static txc_client_t *s_connect (const char *endpoints, const txc_client_options_t *options, errinfo_t *error)
{
    if (!endpoints || !*endpoints) {
        error_set (error, TXC_EINVAL,
                   "the coordinator's endpoint is missing: pass one such as \"tcp://host:port\", or set "
                   "$TXCOORD or $TXCOORD_CONFIG");
        return NULL;
    }

    txc_client_t *self = s_new (endpoints, options);
    if (!self) {
        error_no_memory (error);
        return NULL;
    }

    self->engine = s_make_engine (self, error);
    if (!self->engine)
        txc_client_destroy (&self);
    return self;
}

/* What the program has left out comes from the environment, and from the file that $TXCOORD_CONFIG names. The
 * variables of the keys count before that file, as in the tools; net_use_client_key reads them. */
static txc_client_t *s_connect_as_configured (const char *endpoints, txc_client_options_t options,
                                              errinfo_t *error)
{
    bool needs_key = !options.key && !getenv ("TXCOORD_KEY");
    bool needs_keyring = !options.keyring && !getenv ("TXCOORD_KEYRING");
    config_t *file = NULL;
    if (client_file_named() && (!endpoints || needs_key || needs_keyring)) {
        int guest_state = guest_enter();
        file = client_file_load (client_file_named(), error);
        guest_leave (guest_state);
        if (!file)
            return NULL;
    }

    if (file && needs_key)
        options.key = config_string (file, "key");
    if (file && needs_keyring)
        options.keyring = config_string (file, "keyring");
    txc_client_t *self = s_connect (endpoints ? endpoints : client_file_endpoints (file), &options, error);
    config_destroy (&file);
    return self;
}

txc_client_t *txc_client_new_sized (const char *endpoints, const txc_client_options_t *given, size_t size)
{
    errinfo_t error;
    txc_client_options_t options;
    txc_client_t *self = NULL;
    if (sized_copy (&options, sizeof options, given, size, &error) == TXC_OK)
        self = s_connect_as_configured (endpoints, options, &error);
    if (!self)
        client_set_last_error (&error);
    return self;
}

void txc_client_destroy (txc_client_t **self_p)
{
    if (!self_p || !*self_p)
        return;
    txc_client_t *self = *self_p;
    *self_p = NULL;
    MAGIC_CLEAR (self, CLIENT_MAGIC);

    if (self->engine && !engine_is_inherited (self->engine))
        engine_close (self->engine, self->options.connect_timeout_ms);
    engine_unref (&self->engine);

    free (self->endpoints);
    free ((char *) (uintptr_t) self->options.key);
    free ((char *) (uintptr_t) self->options.keyring);
    free (self);
}

/* --- outcomes ---------------------------------------------------------------------- */

static int s_outcome (txc_client_t *self, const char *gtrid, const char *branch, uint32_t wait_ms,
                      uint32_t flags)
{
    if (!self || !gtrid)
        return TXC_EINVAL;
    MAGIC_CHECK (self, CLIENT_MAGIC);
    if (wait_ms == TXC_DEFAULT_WAIT)
        wait_ms = OUTCOME_TIMEOUT_MS;

    client_event_t event = {.op = OP_OUTCOME, .flags = flags, .timeout_ms = wait_ms ? wait_ms : 1};
    if (!gtrid_parse (gtrid, strlen (gtrid), &event.gtrid))
        return TXC_EINVAL;

    char rm[RM_NAME_MAX + 1];
    if (branch && !bqual_parse (branch, strlen (branch), rm, &event.token))
        return TXC_EINVAL;
    event.rm = branch ? rm : NULL;

    errinfo_t error;
    return client_run (self, &event, NULL, NULL, &error);
}

int txc_client_outcome (txc_client_t *self, const char *gtrid, uint32_t wait_ms)
{
    return s_outcome (self, gtrid, NULL, wait_ms, 0);
}

int txc_client_two_phase_outcome (txc_client_t *self, const char *gtrid, uint32_t wait_ms)
{
    return s_outcome (self, gtrid, NULL, wait_ms, FLAG_TWO_PHASE);
}

int txc_client_settle (txc_client_t *self, const char *gtrid, const char *branch, int is_two_phase,
                       uint32_t wait_ms)
{
    return s_outcome (self, gtrid, branch, wait_ms, FLAG_GIVES_UP | (is_two_phase ? FLAG_TWO_PHASE : 0));
}

uint64_t txc_client_statement_size (txc_client_t *self)
{
    engine_t *engine = self ? client_engine (self) : NULL;
    if (!engine)
        return 0;

    uint64_t size = client_statement_size (loop_lock (&engine->loop), NULL);
    loop_unlock (&engine->loop);
    engine_unref (&engine);
    return size;
}

txc_batch_counts_t txc_client_batch_counts (txc_client_t *self)
{
    engine_t *engine = self ? client_engine (self) : NULL;
    if (!engine)
        return (txc_batch_counts_t){};

    txc_batch_counts_t counts = client_batch_counts (loop_lock (&engine->loop));
    loop_unlock (&engine->loop);
    txc_batch_counts_t of_functions = turns_counts (&engine->turns);
    engine_unref (&engine);

    counts.batches += of_functions.batches;
    counts.calls += of_functions.calls;
    counts.repeated += of_functions.repeated;
    if (of_functions.largest > counts.largest)
        counts.largest = of_functions.largest;
    return counts;
}
