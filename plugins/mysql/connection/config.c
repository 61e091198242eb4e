/* SPDX-License-Identifier: Apache-2.0 */
/* config.c - opens a resource manager with the values of its section. */
#include "config.h"

#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "shared/numbers.h"

#include "mysql/connection/connection.h"

/* --- values ------------------------------------------------------------------------ */

static char *s_text (txc_rm_config_fn *config, void *arg, const char *key)
{
    const char *value = config (arg, key);
    return value && *value ? mem_strdup (value) : NULL;
}

static bool s_numbers (txc_rm_t *rm, txc_rm_config_fn *config, void *arg, txc_rm_error_t *error)
{
    const number_key_t keys[] = {{"port", UNIT_NONE, 1, 65535, &rm->port},
                                 {"connect_timeout", UNIT_MS, 100, 600000, &rm->connect_timeout_ms},
                                 {"read_timeout", UNIT_MS, 1000, 86400000, &rm->read_timeout_ms},
                                 {"takeover", UNIT_MS, 3000, 86400000, &rm->takeover_ms},
                                 {"statement_cache", UNIT_NONE, 1, 10000, &rm->statement_cache},
                                 {0}};
    return numbers_read (keys, config, arg, error);
}

/* Each of these keys requires TLS, even ssl_verify = 0. */
static bool s_read_tls (txc_rm_t *rm, txc_rm_config_fn *config, void *arg, txc_rm_error_t *error)
{
    rm->tls.required = rm->ssl_ca || rm->ssl_cert || config (arg, "ssl_verify");
    if (rm->ssl_key && !rm->ssl_cert) {
        my_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "ssl_key needs ssl_cert: set both, or neither");
        return false;
    }

    uint32_t verify = rm->ssl_ca != NULL;
    const number_key_t keys[] = {{"ssl_verify", UNIT_NONE, 0, 1, &verify}, {0}};
    bool good = numbers_read (keys, config, arg, error);
    rm->tls.verify = verify != 0;
    rm->tls.accepts_unverified = verify == 0 && config (arg, "ssl_verify");
    rm->tls.accepts_plain_text = config (arg, LINK_PLAIN_TEXT) != NULL;
    return good;
}

/* Gives the recovery account its default name.  Without `user`, the client library takes the name of the work
 * account from the option file, or else from the process's user. */
static bool s_name_recovery_user (txc_rm_t *rm, txc_rm_error_t *error)
{
    static const char suffix[] = "_recovery";
    if (rm->recovery_user)
        return true;

    const char *user = rm->user;
    struct passwd entry, *found = NULL;
    char texts[4096];
    bool is_system_user = !user && !rm->default_file && !rm->default_group;
    if (is_system_user && getpwuid_r (geteuid(), &entry, texts, sizeof texts, &found) == 0 && found)
        user = found->pw_name;
    if (!user) {
        my_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                 "the recovery account has no name: set user or recovery_user");
        return false;
    }

    size_t size = strlen (user) + sizeof suffix;
    rm->recovery_user = mem_calloc (size, 1);
    snprintf (rm->recovery_user, size, "%s%s", user, suffix);
    return true;
}

/* --- open, close ----------------------------------------------------------------------- */

static pthread_once_t s_library_once = PTHREAD_ONCE_INIT;
static int s_library_rc;

static void s_library_init (void)
{
    s_library_rc = mysql_library_init (0, NULL, NULL);
}

void my_close (txc_rm_t **rm_p)
{
    txc_rm_t *rm = *rm_p;
    if (!rm)
        return;

    MAGIC_CHECK (rm, MY_RM_MAGIC);
    ASSERT (rm->conns == NULL);
    MAGIC_CLEAR (rm, MY_RM_MAGIC);
    my_forget_facts (rm);

    char **texts[] = {&rm->host,     &rm->socket,       &rm->user,          &rm->password_file,
                      &rm->database, &rm->default_file, &rm->default_group, &rm->ssl_ca,
                      &rm->ssl_cert, &rm->ssl_key,      &rm->recovery_user, &rm->recovery_password_file};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        free (*texts[i]);
    free (rm->kill_procedure);
    free (rm->address);

    int rc = pthread_mutex_destroy (&rm->lock);
    ASSERT (rc == 0);
    free (rm);
    *rm_p = NULL;
}

/* Returns the keys that choose the server, as one text.  An option file can name the server, too. */
static char *s_make_address (const txc_rm_t *rm)
{
    const char *const texts[] = {rm->host, rm->socket, rm->default_file, rm->default_group};
    buffer_t address = {0};
    my_append (&address, "%u", rm->port);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        my_append (&address, " %s", texts[i] ? texts[i] : "");
    return (char *) address.bytes;
}

txc_rm_status_t my_open (const char *name, txc_rm_config_fn *config, void *arg, txc_rm_t **rm_p,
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

    rm->host = s_text (config, arg, "host");
    rm->socket = s_text (config, arg, "socket");
    rm->user = s_text (config, arg, "user");
    rm->password_file = s_text (config, arg, "password_file");
    rm->recovery_user = s_text (config, arg, "recovery_user");
    rm->recovery_password_file = s_text (config, arg, "recovery_password_file");
    rm->database = s_text (config, arg, "database");
    rm->default_file = s_text (config, arg, "default_file");
    rm->default_group = s_text (config, arg, "default_group");
    bool has_option_file = rm->default_file || rm->default_group;
    rm->has_work_account = rm->user || has_option_file || !rm->recovery_user;
    rm->kill_procedure = s_text (config, arg, "kill_procedure");
    rm->ssl_ca = s_text (config, arg, "ssl_ca");
    rm->ssl_cert = s_text (config, arg, "ssl_cert");
    rm->ssl_key = s_text (config, arg, "ssl_key");

    rm->connect_timeout_ms = 5000;
    rm->read_timeout_ms = 3600000; /* longer than any lock wait: a wait must not look like a lost server */
    rm->takeover_ms = 8000;
    rm->statement_cache = 64;

    bool good = s_numbers (rm, config, arg, error) && s_read_tls (rm, config, arg, error) &&
                s_name_recovery_user (rm, error);
    if (good && rm->host && rm->socket) {
        my_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "host and socket are both set: remove one of the two");
        good = false;
    }
    if (good && rm->kill_procedure && !my_is_procedure_name (rm->kill_procedure)) {
        my_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                 "kill_procedure = '%.64s': must be DATABASE.PROCEDURE, such as mysql.rds_kill",
                 rm->kill_procedure);
        good = false;
    }

    if (!good) {
        my_close (&rm);
        return TXC_RM_ERROR;
    }

    rm->address = s_make_address (rm);

    *rm_p = rm;
    return TXC_RM_OK;
}

txc_rm_status_t my_set_logins (txc_rm_t *rm, uint32_t n, const txc_rm_login_t *logins, txc_rm_error_t *error)
{
    MAGIC_CHECK (rm, MY_RM_MAGIC);
    for (uint32_t i = 0; i < n; i++)
        if (strcmp (logins[i].user, rm->recovery_user) == 0)
            return my_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                            "the user of the key %s is the recovery account: create another one with txctl "
                            "setup --account",
                            logins[i].key);

    rm->logins = logins;
    rm->n_logins = n;
    return TXC_RM_OK;
}
