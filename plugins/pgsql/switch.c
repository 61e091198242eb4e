/* SPDX-License-Identifier: Apache-2.0 */
/*
 * switch.c - the plugin's table, and the configuration of a resource manager.
 *
 * The plugin has four parts, each with one header.  A part calls only those before it in this list:
 * connection, recovery, branch, admin.
 */
#include "pgsql/admin/admin.h"
#include "pgsql/branch/branch.h"
#include "pgsql/recovery/recovery.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"
#include "shared/numbers.h"

static const char *const s_keys[] = {
    "conninfo",               /* libpq's connection string or URI, without a password */
    "never_promoted",         /* the standbys that are never promoted, separated by commas */
    "password_file",          /* a file with the password in its first line */
    "recovery_user",          /* the recovery role [the work role's name + _recovery] */
    "recovery_password_file", /* the file with that role's password */
    "standbys",               /* the standbys that may be promoted, separated by commas [all] */
    "statement_cache",        /* texts kept for each connection [256], 0: none */
    "takeover",               /* another agent whose session is silent for so long is dead [8s] */
    NULL,
};

static bool s_numbers (txc_rm_t *rm, txc_rm_config_fn *config, void *arg, txc_rm_error_t *error)
{
    rm->statement_cache = 256;
    rm->takeover_ms = 8000;
    const number_key_t keys[] = {{"statement_cache", UNIT_NONE, 0, 100000, &rm->statement_cache},
                                 /* A running agent contacts the database every second. */
                                 {"takeover", UNIT_MS, PG_TAKEOVER_MIN_MS, 86400000, &rm->takeover_ms},
                                 /* This key of the agent is compared with max_prepared_transactions. */
                                 {"connections", UNIT_NONE, 0, UINT32_MAX, &rm->connections},
                                 {0}};
    return numbers_read (keys, config, arg, error);
}

static bool s_check_conninfo (const char *conninfo, txc_rm_error_t *error)
{
    if (conninfo == NULL) {
        pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                 "conninfo is missing: the connection string of libpq, for example \"host=/run/postgresql "
                 "dbname=bank\"");
        return false;
    }

    char *problem = NULL;
    PQconninfoOption *options = PQconninfoParse (conninfo, &problem);
    const char *weak = pg_tls_check_conninfo (conninfo);
    bool password = false;
    for (const PQconninfoOption *at = options; at && at->keyword; at++)
        if (strcmp (at->keyword, "password") == 0 && at->val != NULL)
            password = true;

    /* libpq's message can quote a part of the string. */
    if (options == NULL)
        pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "conninfo is not a valid connection string of libpq: %.*s",
                 problem ? (int) strcspn (problem, "\n") : 0, problem ? problem : "");
    else if (password)
        pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                 "conninfo must not contain a password: use password_file, or libpq's passfile or service");
    else if (weak)
        pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "%s", weak);

    bool ok = options && !password && !weak;
    PQfreemem (problem);
    PQconninfoFree (options);
    return ok;
}

/* Returns a copy of the value that conninfo or libpq's environment gives this keyword, or NULL. */
static char *s_option (const char *conninfo, const char *keyword)
{
    PQconninfoOption *lists[] = {PQconninfoParse (conninfo, NULL), PQconndefaults()};
    char *value = NULL;
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        for (const PQconninfoOption *at = lists[i]; !value && at && at->keyword; at++)
            if (strcmp (at->keyword, keyword) == 0 && at->val && at->val[0])
                value = mem_strdup (at->val);
        PQconninfoFree (lists[i]);
    }
    return value;
}

/* libpq's default, which is the system's user, does not count. */
static bool s_names_user (const char *conninfo)
{
    bool names = getenv ("PGUSER") != NULL;
    PQconninfoOption *options = PQconninfoParse (conninfo, NULL);
    for (const PQconninfoOption *at = options; at && at->keyword; at++)
        if (strcmp (at->keyword, "user") == 0 && at->val != NULL)
            names = true;
    PQconninfoFree (options);
    return names;
}

static char *s_copy (const char *text)
{
    return text ? mem_strdup (text) : NULL;
}

/* Returns the options of conninfo that choose the server, as one text. */
static char *s_make_address (const char *conninfo)
{
    static const char *const keys[] = {"service", "host", "hostaddr", "port"};
    buffer_t address = {0};
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        char *value = s_option (conninfo, keys[i]);
        if (value)
            buffer_add (&address, value, strlen (value));
        buffer_add (&address, " ", 1);
        free (value);
    }

    buffer_add (&address, "", 1);
    return (char *) address.bytes;
}

static const char *s_address (const txc_rm_t *rm)
{
    return rm->address;
}

/* Finds the hosts, and the name of the recovery role.  Without dbname, libpq takes the role's name for the
 * database; then both roles must use the name of the work role.  libpq does not tell what the file of a
 * service contains. */
static bool s_read_conninfo (txc_rm_t *rm, txc_rm_config_fn *config, void *arg, txc_rm_error_t *error)
{
    char *user = s_option (rm->conninfo, "user");
    char *database = s_option (rm->conninfo, "dbname");
    char *service = s_option (rm->conninfo, "service");

    rm->recovery_user = s_copy (config (arg, "recovery_user"));
    if (!rm->recovery_user && user && !service) {
        char name[PG_USER_SIZE];
        snprintf (name, sizeof name, "%s_recovery", user);
        rm->recovery_user = mem_strdup (name);
    }

    /* Without recovery_user, the recovery role is named after libpq's user, which is then the work role.  A
     * service file may name a user, too. */
    rm->has_work_account = s_names_user (rm->conninfo) || service || !config (arg, "recovery_user");
    if (!database && !service)
        rm->database = s_copy (user);

    rm->password_files[TXC_RM_WORK] = s_copy (config (arg, "password_file"));
    rm->password_files[TXC_RM_RECOVERY] = s_copy (config (arg, "recovery_password_file"));

    rm->address = s_make_address (rm->conninfo);
    static const char *const lists[] = {[PG_HOST] = "host", [PG_HOSTADDR] = "hostaddr", [PG_PORT] = "port"};
    for (int i = 0; i < PG_HOST_LISTS && !service; i++)
        rm->hosts[i] = s_option (rm->conninfo, lists[i]);

    free (user);
    free (database);
    free (service);

    if (!rm->recovery_user)
        pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                 "recovery_user is missing: it has no default if conninfo names a service, or no user");
    return rm->recovery_user != NULL;
}

/* Draws the application_name of this agent's sessions; see struct txc_rm. */
static void s_draw_application (txc_rm_t *rm)
{
    uint64_t number;
    if (getrandom (&number, sizeof number, 0) != (ssize_t) sizeof number)
        NEVER();

    uint32_t digest = (uint32_t) mix64 (digest64 (0, rm->name, strlen (rm->name)));
    snprintf (rm->application, sizeof rm->application, "txagent/%08" PRIx32 "%012" PRIx64, digest,
              number >> 16);
}

static bool s_is (txc_rm_config_fn *config, void *arg, const char *key, const char *value)
{
    const char *text = config (arg, key);
    return text && strcmp (text, value) == 0;
}

static void s_close (txc_rm_t **rm_p)
{
    txc_rm_t *rm = *rm_p;
    if (rm == NULL)
        return;

    MAGIC_CHECK (rm, PG_RM_MAGIC);
    MAGIC_CLEAR (rm, PG_RM_MAGIC);

    for (int i = 0; i < PG_SETTLING; i++)
        pthread_mutex_destroy (&rm->settling[i]);
    free (rm->conninfo);
    free (rm->address);
    for (int i = 0; i < PG_HOST_LISTS; i++)
        free (rm->hosts[i]);
    free (rm->database);
    free (rm->recovery_user);
    free (rm->standbys);
    free (rm->never_promoted);
    free (rm->password_files[TXC_RM_WORK]);
    free (rm->password_files[TXC_RM_RECOVERY]);
    free (rm);
    *rm_p = NULL;
}

static txc_rm_status_t s_open (const char *name, txc_rm_config_fn *config, void *arg, txc_rm_t **rm_p,
                               txc_rm_error_t *error)
{
    *rm_p = NULL;
    txc_rm_t rm = {.magic = PG_RM_MAGIC, .first_host = PG_ANY_HOST};
    if (!PQisthreadsafe())
        return pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "this libpq is not thread-safe");
    if (!s_check_conninfo (config (arg, "conninfo"), error) || !s_numbers (&rm, config, arg, error))
        return TXC_RM_ERROR;

    rm.last_resource = s_is (config, arg, "last_resource", "1");
    rm.accepts_plain_text = config (arg, LINK_PLAIN_TEXT) != NULL;
    copy_text (rm.name, sizeof rm.name, name);
    rm.conninfo = mem_strdup (config (arg, "conninfo"));
    rm.standbys = s_copy (config (arg, "standbys"));
    rm.never_promoted = s_copy (config (arg, "never_promoted"));
    s_draw_application (&rm);

    *rm_p = mem_alloc (sizeof **rm_p);
    **rm_p = rm;
    for (int i = 0; i < PG_SETTLING; i++)
        pthread_mutex_init (&(*rm_p)->settling[i], NULL);

    if (s_read_conninfo (*rm_p, config, arg, error))
        return TXC_RM_OK;
    s_close (rm_p);
    return TXC_RM_ERROR;
}

static txc_rm_status_t s_set_logins (txc_rm_t *rm, uint32_t n, const txc_rm_login_t *logins,
                                     txc_rm_error_t *error)
{
    MAGIC_CHECK (rm, PG_RM_MAGIC);
    for (uint32_t i = 0; i < n; i++)
        if (strcmp (logins[i].user, rm->recovery_user) == 0)
            return pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                            "the user of the key %s is the recovery account: create another one with txctl "
                            "setup --account",
                            logins[i].key);

    rm->logins = logins;
    rm->n_logins = n;
    return TXC_RM_OK;
}

__attribute__ ((visibility ("default"))) const txc_rm_switch_t *txc_rm_switch (void)
{
    static const txc_rm_connection_t connection = {
        .open = s_open,
        .close = s_close,
        .set_logins = s_set_logins,
        .connect = pg_connect_checked,
        .disconnect = pg_disconnect,
        .is_alive = pg_is_alive,
        .is_bloated = pg_is_bloated,
        .ping = pg_ping,
        .cancel = pg_cancel,
        .cut_off = pg_cut_off,
        .fence = pg_fence,
        .check = pg_check,
        .evict = pg_evict,
        .identify = pg_identify,
        .examine = pg_examine,
    };
    static const txc_rm_branch_t branch = {
        .start = pg_start,
        .execute = pg_execute,
        .prepare = pg_prepare,
        .end = pg_end,
        .snapshot = pg_snapshot,
        .reserve = pg_reserve,
    };
    static const txc_rm_recovery_t recovery = {
        .list_prepared = pg_list_prepared,
        .finish = pg_finish,
        .validate = pg_validate,
        .list_standbys = pg_list_standbys,
    };
    static const txc_rm_markers_t markers = {
        .settle = pg_settle,
        .list_markers = pg_list_markers,
        .sweep = pg_sweep,
        .read_participants = pg_read_participants,
        .write_participants = pg_write_participants,
    };
    static const txc_rm_sessions_t sessions = {
        .session = pg_session,
        .list_sessions = pg_list_sessions,
        .lock_waits = pg_lock_waits,
        .end_session = pg_end_session,
    };
    static const txc_rm_server_t server = {
        .address = s_address,
        .test_lock = pg_test_lock,
        .budget = pg_budget,
        .list_prepared = pg_list_prepared_in_server,
    };
    static const txc_rm_switch_t table = {
        .abi = TXC_RM_ABI,
        .name = "pgsql",
        .keys = s_keys,
        .detaches = true,
        .can_be_last = true,
        .can_keep_order = true,
        .connection = &connection,
        .branch = &branch,
        .recovery = &recovery,
        .markers = &markers,
        .sessions = &sessions,
        .server = &server,
        .setup = pg_setup,
        /* Coroutines share the thread's queue of OpenSSL errors.  That is safe here, because libpq clears it
         * before each call. */
        .use_loop = waiting_use_loop,
    };
    return &table;
}
