/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord-tx/process.h"

#include <pthread.h>
#include <sys/types.h>
#include <unistd.h>

#include "base/check.h"

static pthread_mutex_t s_mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_once_t s_once = PTHREAD_ONCE_INIT;
static bool s_has_handlers;
/* Under s_mutex: */
static unsigned s_open;
static pid_t s_owner;
static txc_client_t *s_client;
static xo_config_t s_config;

static void s_lock (void)
{
    int rc = pthread_mutex_lock (&s_mutex);
    ASSERT (rc == 0);
}

static void s_unlock (void)
{
    int rc = pthread_mutex_unlock (&s_mutex);
    ASSERT (rc == 0);
}

/* Holds the mutex during fork.  Otherwise the child could inherit it locked by a thread that does not exist
 * there. */
static void s_init (void)
{
    s_has_handlers = pthread_atfork (s_lock, s_unlock, s_unlock) == 0;
}

static void s_drop (void)
{
    txc_client_destroy (&s_client);
    xo_config_fini (&s_config);
    s_open = 0;
}

static int s_connect (errinfo_t *error)
{
    int rc = xo_config_load (&s_config, error);
    if (rc != TXC_OK)
        return rc;

    txc_client_options_t options = {.connect_timeout_ms = s_config.connect_timeout_ms};
    if (s_config.file) {
        options.key = config_string (s_config.file, "key");
        options.keyring = config_string (s_config.file, "keyring");
    }

    s_client = txc_client_new (s_config.coordinator, &options);
    if (s_client)
        return TXC_OK;

    txc_error_info_t why = txc_last_error();
    error_set (error, why.code, "%s", why.text);
    xo_config_fini (&s_config);
    return error->code;
}

int xo_process_open (errinfo_t *error)
{
    pthread_once (&s_once, s_init);
    if (!s_has_handlers)
        return error_no_memory (error);

    s_lock();
    if (s_owner != getpid()) {
        s_drop(); /* in a forked child, this only frees the memory of the parent's client */
        s_owner = getpid();
    }

    int rc = s_open > 0 ? TXC_OK : s_connect (error);
    if (rc == TXC_OK)
        s_open++;
    s_unlock();
    return rc;
}

void xo_process_close (void)
{
    s_lock();
    ASSERT (s_open > 0 && s_owner == getpid());
    if (--s_open == 0)
        s_drop();
    s_unlock();
}

txc_client_t *xo_process_client (void)
{
    return s_client;
}

const xo_config_t *xo_process_config (void)
{
    return &s_config;
}
