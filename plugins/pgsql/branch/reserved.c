/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reserved.c - keeps the session of a reserved connection as psql would see it.
 *
 * PREPARE TRANSACTION keeps the settings of a branch, and ROLLBACK PREPARED does not undo them.  So the
 * plugin saves the session's settings around each branch whose text may change them, and restores them after
 * such a rollback.  Any other branch costs nothing.  If its trigger has changed a setting, the saved ones may
 * be out of date, and the session is lost with that rollback.
 *
 * The server lists no custom settings, such as app.tenant.  Their names are taken from the texts of the
 * statements and of the database's routines.  If one of these computes a name, that rollback loses the
 * session, too.
 */
#include "config.h"

#include "pgsql/branch/branch.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/mem.h"
#include "dialect/sql_tokens.h"
#include <txcoord/txcoord.h>

enum { S_NAMES_MAX = 64 << 10 }; /* bytes */

/* Stands among the names for one that is only known at run time. */
#define S_COMPUTED "*"

/* The branches of an ordinary connection get these settings one by one.  Users' routines begin with the oid
 * 16384. */
#define S_BEGIN                                                                                              \
    "SELECT (SELECT pg_catalog.string_agg(DISTINCT coalesce(m[1], '" S_COMPUTED "'), ',')"                   \
    " FROM pg_catalog.pg_proc, pg_catalog.regexp_matches(prosrc,"                                            \
    " $$\\mset(?:(?:_config\\s*\\(\\s*'(?=[\\w.]+'(?:::text)?\\s*,)|\\s+(?:session\\s+)?)(\\w+\\.[\\w.]+)"   \
    "|_config\\s*\\((?!\\s*'[^']*'(?:::text)?\\s*,))$$, 'gi') m"                                             \
    " WHERE oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid),"                                             \
    " pg_catalog.set_config('datestyle', 'ISO', false), pg_catalog.set_config('extra_float_digits', '1', "   \
    "false),"                                                                                                \
    " pg_catalog.set_config('lock_timeout', $1, false)"

/* The settings as an object of JSON, without those that end with each branch.  $1 has the custom names. */
#define S_SETTINGS                                                                                           \
    "(SELECT pg_catalog.jsonb_object_agg(name, value) FROM (SELECT name FROM pg_catalog.pg_settings"         \
    " WHERE source OPERATOR(pg_catalog.=) 'session' UNION"                                                   \
    " SELECT pg_catalog.unnest(pg_catalog.string_to_array(pg_catalog.lower($1), ','))) names,"               \
    " pg_catalog.current_setting(name, true) value"                                                          \
    " WHERE name OPERATOR(pg_catalog.!~) "                                                                   \
    "'^(transaction_[idr]|txcoord[.]|application_name$|tcp_user_timeout$)'"                                  \
    " AND (value OPERATOR(pg_catalog.<>) '' OR name OPERATOR(pg_catalog.!~) '[.]|^$'))"

#define S_READ                                                                                               \
    "SELECT coalesce(" S_SETTINGS ", '{}'),"                                                                 \
    " pg_catalog.starts_with(pg_catalog.current_setting('default_transaction_isolation'), 'read ')"

/* $1 has the present settings, and $2 the saved ones.  NULL gives a setting its default. */
#define S_RESTORE                                                                                            \
    "SELECT pg_catalog.set_config(key, saved.value, false) FROM pg_catalog.jsonb_each_text($1) present"      \
    " FULL JOIN pg_catalog.jsonb_each_text($2) saved USING (key)"

static PGresult *s_query (txc_rm_conn_t *conn, const char *shape, const char *sql, int n,
                          const char *const *params)
{
    pg_send_query (conn, shape, sql, n, params);
    pg_send_sync (conn);
    return pg_read_alone (conn);
}

/* --- the names of custom settings ---------------------------------------------------------------- */

static void s_add_names (pg_reserved_t *self, const char *names, size_t size)
{
    size_t used = strlen (self->names);
    if (size == 0 || used > S_NAMES_MAX)
        return;
    for (const char *at = self->names; (at = memmem (at, used - (size_t) (at - self->names), names, size));
         at++)
        if (at > self->names && at[-1] == ',' && (at[size] == ',' || at[size] == '\0'))
            return;

    self->names = mem_realloc (self->names, used + size + 2);
    self->names[used] = ',';
    *(char *) mempcpy (self->names + used + 1, names, size) = '\0';
}

/* True if "set" and this text begin a call of set_config whose first argument is no literal. */
static bool s_computes_name (const char *rest)
{
    if (strncasecmp (rest, "_config", strlen ("_config")) != 0)
        return false;
    rest += strlen ("_config");
    rest += strspn (rest, " \t\r\n(");
    const char *end = *rest == '\'' ? strchr (rest + 1, '\'') : NULL;
    return !end || end[strspn (end, "' \t\r\n")] != ',';
}

/* The search does not regard quotes, because a block or a routine has its code in a string.  A name that is
 * no setting does no harm. */
static void s_find_names (pg_reserved_t *self, const char *sql)
{
    static const char *const fillers[] = {"_config", " session "};
    for (const char *at = sql; (at = strcasestr (at, "set")) != NULL;) {
        at += strlen ("set");
        if (s_computes_name (at))
            s_add_names (self, S_COMPUTED, strlen (S_COMPUTED));
        for (size_t i = 0; i < sizeof fillers / sizeof *fillers; i++)
            if (strncasecmp (at, fillers[i], strlen (fillers[i])) == 0)
                at += strlen (fillers[i]);

        const char *name = at += strspn (at, " \t\r\n('\"");
        while (isalnum ((unsigned char) *at) || *at == '_' || *at == '.' || (unsigned char) *at >= 0x80)
            at++;
        if (memchr (name, '.', (size_t) (at - name)))
            s_add_names (self, name, (size_t) (at - name));
    }
}

/* The name in a SET can have quotes, blanks and comments, which s_find_names does not read. */
static void s_take_name_of_set (pg_reserved_t *self, const char *sql)
{
    sql_token_t token = sql_first (sql, false);
    if (!sql_is (token, "set"))
        return;
    token = sql_next (token);
    if (sql_is (token, "session") && sql_next (token).type != '.')
        token = sql_next (token);
    if (sql_next (token).type != '.')
        return;

    buffer_t name = {};
    for (;; token = sql_next (sql_next (token))) {
        sql_token_t part = sql_unquoted (token);
        buffer_add (&name, part.text, part.size);
        if (sql_next (token).type != '.')
            break;
        buffer_add (&name, ".", 1);
    }
    s_add_names (self, (const char *) name.bytes, name.size);
    free (name.bytes);
}

/* --- saved settings -------------------------------------------------------------------------------- */

/* Returns the session's settings, which the caller frees.  NULL: they are not known. */
static char *s_read (txc_rm_conn_t *conn)
{
    const char *names = conn->reserved.names;
    if (strlen (names) > S_NAMES_MAX)
        return NULL;

    PGresult *result = s_query (conn, "1tb", S_READ, 1, &names);
    char *settings = pg_ok (result) ? mem_strdup (PQgetvalue (result, 0, 0)) : NULL;
    if (settings)
        conn->reads_committed = pg_is_true (result, 1);
    PQclear (result);
    return settings;
}

static void s_save (txc_rm_conn_t *conn)
{
    pg_reserved_t *self = &conn->reserved;
    free (self->saved);
    self->saved = s_read (conn);
    self->is_exact = self->saved != NULL;
}

void pg_reserved_expect (txc_rm_conn_t *conn, const char *sql, const pg_verdict_t *verdict)
{
    pg_reserved_t *self = &conn->reserved;
    if (verdict->may_set || verdict->defines)
        s_find_names (self, sql);
    if (verdict->may_set)
        s_take_name_of_set (self, sql);
    if (!verdict->may_set || self->may_have_set)
        return;

    self->may_have_set = true;
    if (self->is_exact)
        return;
    if (conn->phase == PG_BEGIN_PENDING) {
        s_save (conn);
    } else if (!conn->awaits_snapshot && PQtransactionStatus (conn->pg) == PQTRANS_INTRANS) {
        /* A difference could be the work of this branch, or of an earlier one. */
        char *settings = s_read (conn);
        self->is_exact = settings && self->saved && strcmp (settings, self->saved) == 0;
        free (settings);
    }
}

/* Returns false if the settings from before the last branch are not known, or cannot be set. */
static bool s_undo (txc_rm_conn_t *conn)
{
    const pg_reserved_t *self = &conn->reserved;
    char *settings = self->saved && !strstr (self->names, S_COMPUTED) ? s_read (conn) : NULL;
    bool is_undone = settings && strcmp (settings, self->saved) == 0;
    if (settings && !is_undone && self->is_exact) {
        PGresult *result = s_query (conn, NULL, S_RESTORE, 2, (const char *[]){settings, self->saved});
        is_undone = pg_ok (result);
        PQclear (result);
    }
    free (settings);
    return is_undone;
}

/* --- the start of a branch ------------------------------------------------------------------------- */

static txc_rm_status_t s_begin (txc_rm_conn_t *conn, uint32_t lock_timeout_ms, txc_rm_error_t *error)
{
    conn->dirty = true; /* This removes the statements that the cache has prepared. */
    pg_read_cleanup (conn, pg_send_cleanup (conn));
    conn->is_reserved = true;
    conn->reserved = (pg_reserved_t){.names = mem_strdup ("")};

    char text[PG_NUMBER_SIZE];
    const char *timeout = lock_timeout_ms ? pg_int8 (lock_timeout_ms, text) : NULL;
    PGresult *result = s_query (conn, "1T", S_BEGIN, 1, &timeout);
    txc_rm_status_t status = TXC_RM_OK;
    if (pg_ok (result)) {
        s_add_names (&conn->reserved, PQgetvalue (result, 0, 0), (size_t) PQgetlength (result, 0, 0));
        s_save (conn);
    } else {
        status = result ? pg_fail_result (error, TXC_RM_LOST, TXC_ERM, result) : pg_fail_lost (conn, error);
    }
    PQclear (result);
    return status;
}

txc_rm_status_t pg_reserve (txc_rm_conn_t *conn, txc_rm_sequel_t sequel,
                            const txc_rm_branch_options_t *options, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    ASSERT (conn->is_reserved == (sequel != TXC_RM_FIRST));
    if (sequel == TXC_RM_FIRST)
        return s_begin (conn, options->lock_timeout_ms, error);

    pg_reserved_t *self = &conn->reserved;
    if ((sequel == TXC_RM_UNDOES || self->must_undo) && !s_undo (conn)) {
        conn->lost = true;
        return pg_fail (error, TXC_RM_LOST, TXC_ELOST,
                        "the session is lost: PostgreSQL has kept a setting of a transaction that was rolled "
                        "back after its prepare, and the value from before is not known");
    }

    self->is_exact = false;
    if (self->may_have_set)
        s_save (conn);
    self->may_have_set = self->must_undo = false;
    return TXC_RM_OK;
}
