/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conn.c - connects and disconnects.
 */
#include <config.h>

#include "pgsql/connection/connection.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/quote.h"
#include "os/secret.h"
#include "shared/accounts.h"

/* --- connecting -------------------------------------------------------------- */

/* The server must notice the death of this machine within a minute, not after two hours.  It must not end
 * sessions that wait for their next branch. */
#define S_SERVER_OPTIONS                                                                                     \
    "-c tcp_keepalives_idle=30 -c tcp_keepalives_interval=10 -c tcp_keepalives_count=3 -c "                  \
    "tcp_user_timeout=60000 -c idle_session_timeout=0"

/* The recovery role can change markers.  So it must never find a function or an operator that an application
 * has put into a schema.  S_RECOVERY_SETTINGS repeats this setting, because a pooler may drop the
 * options. */
#define S_RECOVERY_PATH " -c search_path=pg_catalog,pg_temp"

/* Returns the login of a key's role, or NULL for the agent's two roles. */
static const txc_rm_login_t *s_login (const txc_rm_t *rm, txc_rm_account_t account)
{
    ASSERT (account < TXC_RM_FIRST_KEY + rm->n_logins);
    return account < TXC_RM_FIRST_KEY ? NULL : &rm->logins[account - TXC_RM_FIRST_KEY];
}

static const char *s_password_file (const txc_rm_t *rm, txc_rm_account_t account)
{
    const txc_rm_login_t *login = s_login (rm, account);
    return login ? login->password_file : rm->password_files[account];
}

/* True if the server, the database or the role has no connection left. */
static bool s_is_full (const char *text)
{
    static const char *const words[] = {"too many clients", "too many connections",
                                        "connection slots are reserved"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (strstr (text, words[i]))
            return true;
    return false;
}

/* libpq has no SQLSTATE for a failed connection.  A full server can refuse a login after it has accepted the
 * password. */
static bool s_may_be_wrong_password (const PGconn *pg)
{
    return PQstatus (pg) == CONNECTION_BAD && PQconnectionUsedPassword (pg) &&
           !s_is_full (PQerrorMessage (pg));
}

/* Returns the agent's options, and behind them those of conninfo, its service or PGOPTIONS; the caller frees
 * them.  The server takes them as the session's defaults, so RESET ALL and DISCARD ALL keep them. */
static char *s_session_options (const txc_rm_t *rm, bool recovers)
{
    char *given = pg_session_options (rm->conninfo), *all;
    if (asprintf (&all, S_SERVER_OPTIONS " %s%s", given ? given : "", recovers ? S_RECOVERY_PATH : "") < 0)
        NEVER();
    free (given);
    return all;
}

/* An empty parameter is the way to connect through a pooler that refuses all options. */
static bool s_wants_no_options (const txc_rm_t *rm)
{
    bool is_empty = false;
    PQconninfoOption *options = PQconninfoParse (rm->conninfo, NULL);
    for (const PQconninfoOption *at = options; at && at->keyword; at++)
        if (strcmp (at->keyword, "options") == 0 && at->val)
            is_empty = !*at->val;
    PQconninfoFree (options);
    return is_empty;
}

/* Where a connection goes.  A NULL leaves the choice to conninfo. */
typedef struct s_route {
    char *hosts[PG_HOST_LISTS];
    const char *timeout_s; /* for each host */
    const char *target_session_attrs;
} s_route_t;

static void s_free_route (s_route_t *route)
{
    for (int i = 0; i < PG_HOST_LISTS; i++)
        free (route->hosts[i]);
}

/* libpq takes the last value of a key that is not NULL.  So conninfo can override the keys before it, but not
 * those after it.  The server must read statements in UTF-8, as our parser does. */
static PGconn *s_dial (txc_rm_t *rm, txc_rm_account_t account, const s_route_t *route, pg_dial_fn *dial,
                       txc_rm_error_t *error)
{
    pg_tls_t tls = pg_tls_choose (rm->conninfo, rm->accepts_plain_text);
    if (*tls.refusal) {
        pg_fail (error, TXC_RM_LOST, TXC_ECONFIG, "cannot connect: %s", tls.refusal);
        return NULL;
    }

    bool recovers = account == TXC_RM_RECOVERY;
    char password[SECRET_SIZE] = "";
    const char *user = recovers ? rm->recovery_user : NULL;
    const txc_rm_login_t *login = s_login (rm, account);
    if (login)
        user = login->user;
    const char *file = s_password_file (rm, account);

    const char *why = file ? secret_read_line (file, password) : NULL;
    if (why) {
        pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "%spassword_file %s: %s", recovers ? "recovery_" : "",
                 file, why);
        return NULL;
    }

    char *session = s_wants_no_options (rm) ? NULL : s_session_options (rm, recovers);

    /* A machine that is silent for 5 s counts as gone, because a failover takes hardly longer.  Its kernel
     * answers the probes however busy the server is. */
    const char *const options[][2] = {
        {"connect_timeout", route->timeout_s},
        {"keepalives_idle", "2"},
        {"keepalives_interval", "1"},
        {"keepalives_count", "3"},
        {"tcp_user_timeout", "5000"},
        {"dbname", rm->conninfo}, /* libpq expands the first dbname */
        {"dbname", rm->database},
        {"options", session},
        {"host", route->hosts[PG_HOST]},
        {"hostaddr", route->hosts[PG_HOSTADDR]},
        {"port", route->hosts[PG_PORT]},
        {"user", user},
        {"password", password[0] ? password : NULL},
        {"application_name", rm->application},
        {"client_encoding", "UTF8"},
        {"target_session_attrs", route->target_session_attrs}, /* the last: it may be replaced below */
    };

    enum { N = sizeof options / sizeof *options };
    const char *keys[N + 1] = {NULL}, *values[N + 1] = {NULL};
    for (size_t i = 0; i < N; i++) {
        keys[i] = options[i][0];
        values[i] = options[i][1];
    }

    PGconn *pg = pg_tls_dial (&tls, dial, keys, values);

    /* For target_session_attrs=read-write, libpq refuses a frozen database.  If no server is writable, the
     * agent takes the primary, because the prepared branches there must still end. */
    if (PQstatus (pg) == CONNECTION_BAD && strstr (PQerrorMessage (pg), "failed: session is read-only")) {
        PQfinish (pg);
        values[N - 1] = "primary";
        pg = pg_tls_dial (&tls, dial, keys, values);
    }

    for (unsigned n_refused = 1; file && s_may_be_wrong_password (pg); n_refused++) {
        if (!secret_next_password (file, n_refused, password))
            break;
        PQfinish (pg);
        pg = pg_tls_dial (&tls, dial, keys, values);
    }

    explicit_bzero (password, sizeof password);
    free (session);
    if (pg == NULL)
        pg_fail (error, TXC_RM_LOST, TXC_ENOMEM, "out of memory for a connection");
    return pg;
}

PGconn *pg_dial (txc_rm_t *rm, txc_rm_account_t account, uint32_t first_host, pg_dial_fn *dial,
                 txc_rm_error_t *error)
{
    s_route_t route = {.timeout_s = pg_searches_hosts (rm, first_host) ? "2" : "10"};
    for (int i = 0; i < PG_HOST_LISTS; i++)
        route.hosts[i] = pg_rotate_hosts (rm->hosts[i], first_host);

    PGconn *pg = s_dial (rm, account, &route, dial, error);
    s_free_route (&route);
    return pg;
}

PGconn *pg_dial_host (txc_rm_t *rm, uint32_t host, txc_rm_error_t *error)
{
    s_route_t route = {.timeout_s = "2", .target_session_attrs = "any"};
    for (int i = 0; i < PG_HOST_LISTS; i++)
        route.hosts[i] = pg_pick_host (rm->hosts[i], host);

    /* A URL without ports has a list of empty ones.  But libpq ignores an empty value. */
    if (route.hosts[PG_PORT] && !*route.hosts[PG_PORT]) {
        free (route.hosts[PG_PORT]);
        route.hosts[PG_PORT] = mem_strdup ("5432");
    }

    PGconn *pg = s_dial (rm, TXC_RM_RECOVERY, &route, PQconnectdbParams, error);
    s_free_route (&route);
    return pg;
}

/* Only one notice matters: that the wait for a synchronous standby was cancelled.  The command is then done
 * on this server, but the standby may not have it. */
static void s_notice (void *arg, const PGresult *notice)
{
    txc_rm_conn_t *conn = arg;
    const char *file = PQresultErrorField (notice, PG_DIAG_SOURCE_FILE);
    const char *severity = PQresultErrorField (notice, PG_DIAG_SEVERITY_NONLOCALIZED);
    if (severity && strcmp (severity, "WARNING") == 0 && (file == NULL || strcmp (file, "syncrep.c") == 0))
        conn->standby_wait_failed = true;
    if (PQresultMemorySize (notice) > TXC_RM_LARGE_ROW)
        conn->is_bloated = true;
}

enum { S_STANDBY, S_PID, S_USER, S_STARTED, S_READS_COMMITTED };

#define S_GREETING                                                                                           \
    "SELECT pg_catalog.pg_is_in_recovery(), pid, session_user,"                                              \
    " (extract(epoch FROM backend_start) * 1000000)::int8,"                                                  \
    " pg_catalog.current_setting('default_transaction_isolation') LIKE 'read %'"                             \
    " FROM pg_catalog.pg_stat_get_activity(pg_catalog.pg_backend_pid())"

/* A sweep must see the markers that commit while it runs.  Our queries are too small to gain from
 * compilation.  A session that waits for a table does not notice its agent's death, and would keep the
 * agent's lock: lock_timeout ends that. */
#define S_RECOVERY_SETTINGS                                                                                  \
    "SELECT pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', false),"                             \
    " pg_catalog.set_config('default_transaction_isolation', 'read committed', false),"                      \
    " pg_catalog.set_config('statement_timeout', '0', false),"                                               \
    " pg_catalog.set_config('lock_timeout', '5s', false),"                                                   \
    " pg_catalog.set_config('jit', 'off', false)"

static txc_rm_status_t s_greet (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    int version = PQserverVersion (conn->pg);
    if (version < 140000)
        return pg_fail (error, TXC_RM_LOST, TXC_ECONFIG, "PostgreSQL %d is too old: 14 or newer is needed",
                        version / 10000);

    PGresult *result = NULL;
    if (conn->account == TXC_RM_RECOVERY) {
        result = pg_run_in_time (conn, NULL, S_RECOVERY_SETTINGS, 0, NULL);
        conn->lost = !pg_ok (result);
        PQclear (result);
    }

    result = pg_run_in_time (conn, "1binIb", S_GREETING, 0, NULL);
    if (result == NULL)
        return pg_fail_lost (conn, error);

    txc_rm_status_t status = TXC_RM_OK;
    if (PQntuples (result) != 1)
        status = pg_fail_result (error, TXC_RM_LOST, TXC_ERMFAIL, result);
    else if (pg_is_true (result, S_STANDBY))
        status = pg_fail (error, TXC_RM_LOST, TXC_ERMFAIL,
                          "the server is a standby: write the primary into conninfo, or all hosts and "
                          "target_session_attrs=read-write");
    else {
        copy_text (conn->pid, sizeof conn->pid, PQgetvalue (result, 0, S_PID));
        copy_text (conn->started_us, sizeof conn->started_us, PQgetvalue (result, 0, S_STARTED));
        copy_text (conn->user, sizeof conn->user, PQgetvalue (result, 0, S_USER));
        conn->reads_committed = pg_is_true (result, S_READS_COMMITTED);
        conn->pooled = atoi (conn->pid) != PQbackendPID (conn->pg);
    }

    PQclear (result);
    return status;
}

/* Finds a schema of the path that the role may not use, and behind which the path goes on. */
#define S_SKIPPED_SCHEMA                                                                                     \
    "WITH path AS (SELECT n, s.oid, nspname FROM pg_catalog.regexp_matches("                                 \
    "pg_catalog.current_setting('search_path'), '" PG_PATH_WORD "', 'g') WITH ORDINALITY AS found (m, n)"    \
    " JOIN pg_catalog.pg_namespace s ON nspname OPERATOR(pg_catalog.=) " PG_PATH_NAME ")"                    \
    " SELECT nspname FROM path WHERE NOT pg_catalog.has_schema_privilege(oid, 'USAGE')"                      \
    " AND n OPERATOR(pg_catalog.<) (SELECT pg_catalog.max(n) FROM path) LIMIT 1"

/* The server would silently skip such a schema, and a statement would change a table of the next one. */
static txc_rm_status_t s_check_path (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    const char *options = PQoptions (conn->pg);
    if (conn->account == TXC_RM_RECOVERY || !options || !strcasestr (options, "path="))
        return TXC_RM_OK;

    PGresult *skipped = pg_run_in_time (conn, "?n", S_SKIPPED_SCHEMA, 0, NULL);
    if (skipped == NULL)
        return pg_fail_lost (conn, error);

    txc_rm_status_t status = TXC_RM_OK;
    if (!pg_ok (skipped))
        status = pg_fail_result (error, TXC_RM_LOST, TXC_ERMFAIL, skipped);
    else if (PQntuples (skipped) > 0)
        status =
            pg_fail (error, TXC_RM_LOST, TXC_ECONFIG,
                     "the role may not use a schema of its search_path: GRANT USAGE ON SCHEMA %.80s TO %.80s",
                     QUOTE (PG_NAME, PQgetvalue (skipped, 0, 0)), QUOTE (PG_NAME, conn->user));
    PQclear (skipped);
    return status;
}

/* Returns the server's words if it has refused the role or the database, or NULL.  libpq has no SQLSTATE for
 * a failed connection.  In another language, a refusal counts as an error that can go away. */
static const char *s_refusal (const char *text)
{
    static const char *const words[] = {"authentication failed", "pg_hba.conf", "\" does not exist",
                                        "not permitted to log in", "permission denied for database"};
    static const char severity[] = "FATAL:  ";
    for (const char *at = text; (at = strstr (at, severity)) != NULL;) {
        at += sizeof severity - 1;
        for (size_t i = 0; i < sizeof words / sizeof *words; i++)
            if (memmem (at, strcspn (at, "\n"), words[i], strlen (words[i])))
                return at;
    }
    return NULL;
}

static txc_rm_status_t s_fail_connect (const txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    const char *text = PQerrorMessage (conn->pg);
    const char *refusal =
        PQconnectionNeedsPassword (conn->pg) ? "the role needs a password" : s_refusal (text);
    if (pg_tls_refusal (conn->pg))
        return pg_fail (error, TXC_RM_LOST, TXC_ECONFIG, "cannot connect: %s", pg_tls_refusal (conn->pg));
    if (!refusal) {
        pg_fail (error, TXC_RM_LOST, s_is_full (text) ? TXC_EOVERLOAD : TXC_ERMFAIL, "cannot connect: %.*s",
                 (int) strcspn (text, "\n"), text);
        /* The limit is that of the database or of the role.  Each database usually has its own roles. */
        error->is_database_full = strstr (text, "too many connections for ") != NULL;
        return TXC_RM_LOST;
    }

    const txc_rm_login_t *login = s_login (conn->rm, conn->account);
    const char *hint =
        s_may_be_wrong_password (conn->pg) ? secret_hint (s_password_file (conn->rm, conn->account)) : "";
    if (login)
        return pg_fail (
            error, TXC_RM_LOST, TXC_ECONFIG,
            "cannot connect: %s%.*s: run txctl setup with --account %s, and check pg_hba.conf and "
            "accounts/%s/password_file",
            hint, (int) strcspn (refusal, "\n"), refusal, QUOTE (SHELL, login->user), login->key);

    return pg_fail (error, TXC_RM_LOST, TXC_ECONFIG,
                    "cannot connect: %s%.*s: run txctl setup, and check pg_hba.conf, %s", hint,
                    (int) strcspn (refusal, "\n"), refusal,
                    conn->account == TXC_RM_RECOVERY ? "conninfo, recovery_user and recovery_password_file"
                                                     : "conninfo and password_file");
}

txc_rm_status_t pg_connect (txc_rm_t *rm, txc_rm_account_t account, txc_rm_conn_t **conn_p,
                            txc_rm_error_t *error)
{
    MAGIC_CHECK (rm, PG_RM_MAGIC);
    *conn_p = NULL;
    txc_rm_error_t local = {0};
    if (!error)
        error = &local;

    if (account == TXC_RM_WORK && !rm->has_work_account)
        return pg_fail (error, TXC_RM_LOST, TXC_EPERM, ACCOUNT_NO_WORK);

    PGconn *pg = pg_dial (rm, account, atomic_load (&rm->first_host), PQconnectdbParams, error);
    if (pg == NULL)
        return TXC_RM_LOST;

    txc_rm_conn_t *conn = mem_calloc (1, sizeof *conn);
    MAGIC_SET (conn, PG_CONN_MAGIC);
    conn->rm = rm;
    conn->pg = pg;
    conn->account = account;
    conn->host = pg_host_of (rm, pg);
    conn->wire = -1;
    conn->cache = pg_cache_new (rm->statement_cache);
    PQsetNoticeReceiver (pg, s_notice, conn);

    txc_rm_status_t status;
    if (PQstatus (pg) != CONNECTION_OK || PQsetnonblocking (pg, 1) != 0 || !PQenterPipelineMode (pg))
        status = s_fail_connect (conn, error);
    else
        status = s_greet (conn, error);
    if (status == TXC_RM_OK)
        status = s_check_path (conn, error);
    if (status == TXC_RM_OK && account != TXC_RM_RECOVERY)
        pg_allow_pauses (pg);
    if (status == TXC_RM_OK)
        conn->wire = fcntl (PQsocket (pg), F_DUPFD_CLOEXEC, 0);
    if (status == TXC_RM_OK && conn->wire < 0)
        status = pg_fail (error, TXC_RM_LOST, TXC_EIO, "too many open files: raise the limit of open files");

    if (status != TXC_RM_OK) {
        pg_disconnect (&conn);
        return status;
    }
    *conn_p = conn;
    return TXC_RM_OK;
}

void pg_disconnect (txc_rm_conn_t **conn_p)
{
    txc_rm_conn_t *conn = *conn_p;
    if (conn == NULL)
        return;

    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    MAGIC_CLEAR (conn, PG_CONN_MAGIC);

    pg_forget_host (conn);
    PQfinish (conn->pg);
    if (conn->wire >= 0)
        close (conn->wire);
    pg_cache_destroy (&conn->cache);
    free (conn->live_below);
    free (conn->reserved.names);
    free (conn->reserved.saved);
    free (conn);
    *conn_p = NULL;
}
