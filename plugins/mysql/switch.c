/*
 * switch.c - the table that the agent loads; configuration.
 */
#include "config.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

#include "my.h"

/* Passwords have no key: they come from password_file, or from default_file. */
static const char *const s_keys[] = {"socket",
                                     "host",
                                     "port",
                                     "user",
                                     "password_file",
                                     "database",
                                     "default_file",
                                     "default_group",
                                     "ssl_ca",
                                     "ssl_cert",
                                     "ssl_key",
                                     "ssl_verify",
                                     "connect_timeout_ms",
                                     "read_timeout_ms",
                                     "fence_timeout_ms",
                                     "takeover_ms",
                                     "statement_cache",
                                     NULL};

/* --- values ------------------------------------------------------------------------ */

static char *s_text (txc_rm_config_fn *config, void *arg, const char *key)
{
    const char *value = config (arg, key);
    return value && *value ? mem_strdup (value) : NULL;
}

/* A whole number from low to high; unset: the value stays.  False, with error, if it is anything else. */
static bool s_number (txc_rm_config_fn *config, void *arg, const char *key, uint32_t low, uint32_t high,
                      uint32_t *value, txc_rm_error_t *error)
{
    const char *text = config (arg, key);
    if (!text)
        return true;
    char *end;
    errno = 0;
    unsigned long long number = strtoull (text, &end, 10);
    if (text[0] >= '0' && text[0] <= '9' && *end == '\0' && errno == 0 && number >= low && number <= high) {
        *value = (uint32_t) number;
        return true;
    }
    my_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "%s = '%.64s': must be a whole number from %u to %u", key,
             text, low, high);
    return false;
}

static bool s_numbers (txc_rm_t *rm, txc_rm_config_fn *config, void *arg, txc_rm_error_t *error)
{
    uint32_t verify = rm->ssl_ca != NULL;
    bool good = s_number (config, arg, "port", 1, 65535, &rm->port, error) &&
                s_number (config, arg, "ssl_verify", 0, 1, &verify, error) &&
                s_number (config, arg, "connect_timeout_ms", 100, 600000, &rm->connect_timeout_ms, error) &&
                s_number (config, arg, "read_timeout_ms", 1000, 86400000, &rm->read_timeout_ms, error) &&
                s_number (config, arg, "fence_timeout_ms", 100, 600000, &rm->fence_timeout_ms, error) &&
                s_number (config, arg, "takeover_ms", 3000, 86400000, &rm->takeover_ms, error) &&
                s_number (config, arg, "statement_cache", 1, 10000, &rm->statement_cache, error);
    rm->ssl_verify = verify != 0;
    return good;
}

/* --- open, close ----------------------------------------------------------------------- */

static pthread_once_t s_library_once = PTHREAD_ONCE_INIT;
static int s_library_rc;

static void s_library_init (void)
{
    s_library_rc = mysql_library_init (0, NULL, NULL);
}

static void s_close (txc_rm_t **rm_p)
{
    txc_rm_t *rm = *rm_p;
    if (!rm)
        return;
    MAGIC_CHECK (rm, MY_RM_MAGIC);
    ASSERT (rm->n_sessions == 0);
    my_rm_remove (rm);
    MAGIC_CLEAR (rm, MY_RM_MAGIC);
    char **texts[] = {&rm->host,         &rm->socket,        &rm->user,   &rm->password_file, &rm->database,
                      &rm->default_file, &rm->default_group, &rm->ssl_ca, &rm->ssl_cert,      &rm->ssl_key};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        free (*texts[i]);
    free (rm->sessions);
    int rc = pthread_mutex_destroy (&rm->lock);
    ASSERT (rc == 0);
    free (rm);
    *rm_p = NULL;
}

static txc_rm_status_t s_open (const char *name, txc_rm_config_fn *config, void *arg, txc_rm_t **rm_p,
                               txc_rm_error_t *error)
{
    *rm_p = NULL;
    pthread_once (&s_library_once, s_library_init);
    if (s_library_rc != 0)
        return my_fail (error, TXC_RM_ERROR, TXC_ENOMEM, "cannot initialize the MySQL client library");
    txc_rm_t *rm = mem_calloc (1, sizeof *rm);
    MAGIC_SET (rm, MY_RM_MAGIC);
    int rc = pthread_mutex_init (&rm->lock, NULL);
    ASSERT (rc == 0);
    copy_text (rm->name, sizeof rm->name, name);
    my_rm_add (rm);
    rm->host = s_text (config, arg, "host");
    rm->socket = s_text (config, arg, "socket");
    rm->user = s_text (config, arg, "user");
    rm->password_file = s_text (config, arg, "password_file");
    rm->database = s_text (config, arg, "database");
    rm->default_file = s_text (config, arg, "default_file");
    rm->default_group = s_text (config, arg, "default_group");
    rm->ssl_ca = s_text (config, arg, "ssl_ca");
    rm->ssl_cert = s_text (config, arg, "ssl_cert");
    rm->ssl_key = s_text (config, arg, "ssl_key");
    rm->connect_timeout_ms = 5000;
    rm->read_timeout_ms = 3600000; /* longer than any lock wait: a wait must not look like a lost server */
    rm->fence_timeout_ms = 5000;
    rm->takeover_ms = 30000;
    rm->statement_cache = 64;
    bool good = s_numbers (rm, config, arg, error);
    if (good && rm->host && rm->socket) {
        my_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "host and socket are both set: remove one of the two");
        good = false;
    }
    if (!good) {
        s_close (&rm);
        return TXC_RM_ERROR;
    }
    *rm_p = rm;
    return TXC_RM_OK;
}

/* --- the table --------------------------------------------------------------------------- */

static const txc_rm_switch_t s_switch = {
    .abi = TXC_RM_ABI,
    .name = "mysql",
    .needs_journal = 1, /* the server keeps no record of a branch that ended */
    .detaches = 0,      /* MariaDB lets only the branch's own session end it while that lives */
    .keys = s_keys,
    .open = s_open,
    .close = s_close,
    .connect = my_connect,
    .disconnect = my_disconnect,
    .ping = my_ping,
    .cancel = my_cancel,
    .cut_off = my_cut_off,
    .check = my_check,
    .holds_lock = my_holds_lock,
    .identity = my_identity,
    .start = my_start,
    .execute = my_execute,
    .prepare = my_prepare,
    .commit_one_phase = my_commit_one_phase,
    .commit_read_only = my_commit_read_only,
    .rollback_active = my_rollback_active,
    .commit = my_commit,
    .rollback = my_rollback,
    .forget = my_forget,
    .recover = my_recover,
    .fence = my_fence,
    .end_owner = my_end_owner,
    .end_stalled = my_end_stalled,
    .fence_all = my_fence_all,
    .evidence = my_evidence,
    .is_alive = my_is_alive,
    .may_end_sessions = my_may_end_sessions,
    .position = my_position,
    .compare = my_compare,
    .session = my_session,
    .lock_waits = my_lock_waits,
    .lock_waits_ms = 100,
};

__attribute__ ((visibility ("default"))) const txc_rm_switch_t *txc_rm_switch (void)
{
    return &s_switch;
}
