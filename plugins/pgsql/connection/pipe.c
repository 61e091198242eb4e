/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pipe.c - commands through libpq's pipeline, and what their errors mean.
 *
 * The connection remembers what it sent: Parse messages, commands, Syncs.  A
 * reader asks for the result of the oldest command and need not know whether
 * a Parse went in front of it.
 */
#include "config.h"

#include "pgsql/connection/connection.h"

#include <inttypes.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cut.h"
#include "base/id.h"
#include "base/mem.h"
#include "shared/waiting.h"

enum { S_PARSE, S_COMMAND, S_SYNC };
enum { S_ANSWER_MS = 10000 };

/* Names are qualified, because a branch may set its search_path.
 *
 * Dates and numbers get the forms of txc_types.h, whatever the settings of the role or the database are.  The
 * order of day and month in input stays theirs. */
#define S_OPEN_RESERVED                                                                                      \
    "SELECT pg_catalog.set_config('txcoord.branch', $1, true),"                                              \
    " pg_catalog.set_config('application_name', $2, true)"
#define S_OPEN                                                                                               \
    S_OPEN_RESERVED ", pg_catalog.set_config('datestyle', 'ISO', true),"                                     \
                    " pg_catalog.set_config('extra_float_digits', '1', true)"
#define S_PATIENCE ", pg_catalog.set_config('tcp_user_timeout', '0', true)"

/* The last column is true if something is left that only DISCARD ALL removes.  Cursors WITH HOLD, LISTEN and
 * temporary objects come with a plain COMMIT only.  A temporary schema stays for as long as its session. */
#define S_CLEAN                                                                                              \
    "SELECT pg_catalog.pg_advisory_unlock_all(), pg_catalog.setseed($1),"                                    \
    " pg_catalog.current_setting('role') OPERATOR(pg_catalog.<>) 'none'"
#define S_PREPARED                                                                                           \
    " OR EXISTS (SELECT FROM pg_catalog.pg_prepared_statement() AS p"                                        \
    " WHERE p.from_sql)" /* ours come by the protocol */
#define S_COMMITTED                                                                                          \
    " OR pg_catalog.pg_my_temp_schema() OPERATOR(pg_catalog.<>) 0::pg_catalog.oid"                           \
    " OR EXISTS (SELECT FROM pg_catalog.pg_cursor() AS c WHERE c.is_holdable)"                               \
    " OR EXISTS (SELECT FROM pg_catalog.pg_listening_channels())"

#define S_MARK "txcoord.mark_executed($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)"

/* txcoord.mark_executed runs RESET ALL, so a reserved connection does its other steps by itself. */
#define S_MARK_RESERVED                                                                                      \
    PG_SQL_GUARDED (PG_SQL_IS_EXECUTED ("$1", "$2"), "txcoord.mark($3, $4, $5, $6, $7, $8, $9, $10, NOT "    \
                                                     "$10)")
#define S_END_RESERVED ", " PG_SQL_DURABLE ", pg_catalog.set_config('statement_timeout', '0', true)"

/* The result has a row for each sender, or else one without a pid.  Only a standby reports a replayed
 * position, and only the sender of a logical subscriber has a database.  The exception is WAL-G, which
 * reports the starts of segments as replayed, under no name or its own.  A role without pg_read_all_stats
 * sees no state, so it cannot count synchronous standbys, and knows backups only by their usual names.  Some
 * managed servers have neither senders nor a position.
 *
 * A sender goes on to a new timeline only when it has sent all of the old one.  Until then its standby can
 * report positions of the old timeline that this server never had, so they count only as far as was sent. */
#define S_STANDBYS                                                                                           \
    "SELECT CASE WHEN s.pid IS NULL THEN 0 ELSE pg_current_wal_flush_lsn() - '0/0' END::int8,"               \
    " CASE WHEN names = '' OR (s.pid IS NOT NULL AND s.state IS NULL) THEN 0"                                \
    "      ELSE coalesce(substring(names FROM '([0-9]+) *[(]'), '1')::int END,"                              \
    " s.pid, application_name, (least(coalesce(flush_lsn, '0/0'), sent_lsn) - '0/0')::int8,"                 \
    " (extract(epoch FROM flush_lag) * 1000)::int8,"                                                         \
    " replay_lsn IS NOT NULL AND datid IS NULL"                                                              \
    "  AND NOT (application_name ~* '^(wal.?g.*)?$' AND (replay_lsn - '0/0') % 1048576 = 0),"                \
    " s.state IN ('streaming', 'stopping'),"                                                                 \
    " sync_state IN ('sync', 'quorum'), sync_state <> 'async',"                                              \
    " s.state IS NULL AND datid IS NULL AND application_name !~ '^(pg_basebackup|pg_receivewal|barman_.*)$'" \
    " FROM current_setting('synchronous_standby_names') names"                                               \
    " LEFT JOIN (pg_stat_get_wal_senders() s CROSS JOIN LATERAL pg_stat_get_activity(s.pid) a) ON true"

static const char *const s_own[PG_OWNS] = {
    [PG_OPEN] = S_OPEN,
    [PG_OPEN_WITH_TIMEOUT] = S_OPEN ", pg_catalog.set_config('lock_timeout', $3, true)",
    [PG_OPEN_LONG] = S_OPEN ", pg_catalog.set_config('lock_timeout', $3, true)" S_PATIENCE,
    [PG_OPEN_RESERVED] = S_OPEN_RESERVED,
    [PG_OPEN_RESERVED_LONG] = S_OPEN_RESERVED S_PATIENCE,
    [PG_HAS_WRITTEN] = "SELECT " PG_SQL_GUARDED (PG_SQL_IS_EXECUTED ("$1", "$2"), PG_SQL_WROTE),
    [PG_MARK] = "SELECT " S_MARK,
    [PG_MARK_SERIALIZABLE] = "SELECT txcoord.mark_serializable(" S_MARK ", $11)",
    [PG_CONSTRAINTS] = "SET CONSTRAINTS ALL IMMEDIATE",
    [PG_MARK_RESERVED] = "SELECT " S_MARK_RESERVED S_END_RESERVED,
    [PG_MARK_RESERVED_SERIALIZABLE] =
        "SELECT txcoord.mark_serializable(" S_MARK_RESERVED ", $11)" S_END_RESERVED,
    [PG_RESET] = "RESET ALL",
    [PG_CLEAN] = S_CLEAN,
    [PG_CLEAN_THOROUGHLY] = S_CLEAN S_PREPARED,
    [PG_CLEAN_COMMITTED] = S_CLEAN S_PREPARED S_COMMITTED,
    [PG_SEQUENCES] = "DISCARD SEQUENCES",
    [PG_BEGIN_SNAPSHOT] = PG_SQL_BEGIN_SNAPSHOT,
    [PG_SERVED] = "SELECT " PG_SQL_IS_SERVED ("$1"),
    [PG_STANDBYS] = S_STANDBYS,
};

static const char *const s_own_shapes[PG_OWNS] = {
    [PG_HAS_WRITTEN] = "1b",       [PG_MARK] = "1b",
    [PG_CLEAN] = "1TTb",           [PG_CLEAN_THOROUGHLY] = "1TTb",
    [PG_CLEAN_COMMITTED] = "1TTb", [PG_SERVED] = "1b",
    [PG_MARK_SERIALIZABLE] = "1b", [PG_STANDBYS] = "*iiITIIBBBBB",
    [PG_MARK_RESERVED] = "1b",     [PG_MARK_RESERVED_SERIALIZABLE] = "1b"};

/* --- sending ------------------------------------------------------------- */

static void s_sent (txc_rm_conn_t *conn, int sent, pg_expected_t expected)
{
    if (!sent) {
        conn->lost = true;
        return;
    }

    ASSERT (conn->n_expect < PG_EXPECT_MAX);
    conn->expect[(conn->expect_head + conn->n_expect++) % PG_EXPECT_MAX] = expected;
}

static const pg_expected_t s_command = {.what = S_COMMAND};

void pg_send_query (txc_rm_conn_t *conn, const char *shape, const char *sql, int n, const char *const *params)
{
    pg_expected_t query = {.what = S_COMMAND, .shape = shape};
    if (!conn->lost)
        s_sent (conn, PQsendQueryParams (conn->pg, sql, n, NULL, params, NULL, NULL, 0), query);
}

void pg_send_sql (txc_rm_conn_t *conn, const char *sql, int n, const char *const *params)
{
    pg_send_query (conn, NULL, sql, n, params);
}

void pg_send_own (txc_rm_conn_t *conn, unsigned own, int n, const char *const *params)
{
    ASSERT (own < PG_OWNS);
    const char *sql = s_own[own];
    char read_only[64];
    if (own < PG_BEGIN_READ_ONLY)
        sql = pg_sql_begin_text ((int) (own - PG_BEGIN));
    else if (own < PG_OPEN) {
        snprintf (read_only, sizeof read_only, "%s READ ONLY",
                  pg_sql_begin_text ((int) (own - PG_BEGIN_READ_ONLY)));
        sql = read_only;
    }

    if (conn->is_reserved && conn->dirty) {
        pg_send_query (conn, s_own_shapes[own], sql, n, params);
        return;
    }

    char name[16];
    snprintf (name, sizeof name, "txc_o%u", own);
    if (!conn->lost && !(conn->own_prepared & 1u << own)) {
        pg_expected_t parse = {.what = S_PARSE, .own = (uint8_t) own};
        s_sent (conn, PQsendPrepare (conn->pg, name, sql, 0, NULL), parse);
    }

    pg_expected_t query = {.what = S_COMMAND, .shape = s_own_shapes[own]};
    if (!conn->lost)
        s_sent (conn, PQsendQueryPrepared (conn->pg, name, n, params, NULL, NULL, 0), query);
}

void pg_send_own_unnamed (txc_rm_conn_t *conn, unsigned own, int n, const char *const *params)
{
    ASSERT (own >= PG_OPEN && own < PG_OWNS);
    pg_send_query (conn, s_own_shapes[own], s_own[own], n, params);
}

static bool s_is_changing (const txc_rm_t *rm, const pg_entry_t *entry)
{
    uint64_t bit = entry->hash % PG_CHANGING_MAX;
    return rm->changing[bit / 64] >> bit % 64 & 1;
}

void pg_send_entry (txc_rm_conn_t *conn, pg_entry_t *entry, const char *sql, const pg_params_t *params)
{
    uint64_t types = digest64 (0, params->types, (size_t) params->n * sizeof *params->types);
    char name[24];
    snprintf (name, sizeof name, "txc_s%u", entry->number);
    if (conn->lost)
        return;

    /* A text gets a named statement on the server from its second use.  That statement serves only one list
     * of parameter types, and fails if its columns change. */
    bool may_change = entry->verdict.has_wildcard || s_is_changing (conn->rm, entry);
    bool is_named = entry->prepared || entry->parsing;
    bool deserves_name = entry->number != 0 && entry->uses >= 2 && !may_change && !conn->is_reserved;
    if (!deserves_name || (is_named && entry->types != types)) {
        s_sent (conn,
                PQsendQueryParams (conn->pg, sql, params->n, params->types, params->values, params->sizes,
                                   params->formats, 0),
                s_command);
        return;
    }

    if (!is_named) {
        pg_expected_t parse = {.what = S_PARSE, .entry = entry};
        entry->types = types;
        entry->parsing = true;
        s_sent (conn, PQsendPrepare (conn->pg, name, sql, params->n, params->types), parse);
    }

    if (!conn->lost)
        s_sent (conn,
                PQsendQueryPrepared (conn->pg, name, params->n, params->values, params->sizes,
                                     params->formats, 0),
                s_command);
}

void pg_send_flush (txc_rm_conn_t *conn)
{
    if (!conn->lost && !PQsendFlushRequest (conn->pg))
        conn->lost = true;
}

void pg_send_sync (txc_rm_conn_t *conn)
{
    if (!conn->lost)
        s_sent (conn, PQpipelineSync (conn->pg), (pg_expected_t){.what = S_SYNC});
}

/* --- reading ------------------------------------------------------------- */

static pg_expected_t s_pop (txc_rm_conn_t *conn, uint8_t what)
{
    ASSERT (conn->n_expect > 0);
    pg_expected_t expected = conn->expect[conn->expect_head];
    ASSERT (expected.what == what);
    conn->expect_head = (conn->expect_head + 1) % PG_EXPECT_MAX;
    conn->n_expect--;
    return expected;
}

/* Reads all results of the oldest message, and returns the last one. */
static PGresult *s_one (txc_rm_conn_t *conn)
{
    PGresult *last = NULL, *next;
    while (!conn->lost && (next = pg_next_result (conn)) != NULL) {
        PQclear (last);
        last = next;
        if (PQresultStatus (next) == PGRES_PIPELINE_SYNC || pg_is_lost (conn, next))
            break;
    }

    if (PQstatus (conn->pg) != CONNECTION_OK)
        conn->lost = true;
    return last;
}

PGresult *pg_read_parse (txc_rm_conn_t *conn)
{
    if (conn->lost || conn->expect[conn->expect_head].what != S_PARSE)
        return NULL;

    pg_expected_t parse = s_pop (conn, S_PARSE);
    PGresult *parsed = s_one (conn);
    if (parse.entry)
        parse.entry->parsing = false;

    if (pg_ok (parsed)) {
        /* Only this answer shows that the statement exists, because the server skips a Parse after an
         * error. */
        if (parse.entry)
            parse.entry->prepared = true;
        else
            conn->own_prepared |= 1u << parse.own;
        PQclear (parsed);
        return NULL;
    }

    if (!conn->lost) {
        s_pop (conn, S_COMMAND);
        PQclear (s_one (conn));
    }
    return parsed;
}

void pg_read_done (txc_rm_conn_t *conn)
{
    if (!conn->lost)
        s_pop (conn, S_COMMAND);
}

PGresult *pg_read (txc_rm_conn_t *conn)
{
    PGresult *result = pg_read_parse (conn);
    if (result == NULL && !conn->lost) {
        const char *shape = s_pop (conn, S_COMMAND).shape;
        result = s_one (conn);
        if (shape && pg_ok (result) && !pg_has_shape (result, shape))
            conn->lost = conn->misshapen = true;
    }

    if (conn->lost) {
        PQclear (result);
        return NULL;
    }
    return result;
}

PGresult *pg_read_all (txc_rm_conn_t *conn, int n)
{
    PGresult *kept = pg_read (conn);
    while (--n > 0) {
        conn->standby_wait_failed = false; /* only a warning of the last command counts */
        PGresult *next = pg_read (conn);
        if (pg_ok (kept)) {
            PQclear (kept);
            kept = next;
        } else
            PQclear (next);
    }
    return kept;
}

bool pg_read_sync (txc_rm_conn_t *conn)
{
    if (conn->lost)
        return false;

    s_pop (conn, S_SYNC);
    PGresult *result = s_one (conn);
    if (PQresultStatus (result) != PGRES_PIPELINE_SYNC)
        conn->lost = true;
    PQclear (result);
    return !conn->lost;
}

/* Reads the result of a command that has a Sync of its own. */
PGresult *pg_read_alone (txc_rm_conn_t *conn)
{
    PGresult *result = pg_read (conn);
    if (!pg_read_sync (conn)) {
        PQclear (result);
        return NULL;
    }
    return result;
}

PGresult *pg_run (txc_rm_conn_t *conn, const char *sql)
{
    pg_send_sql (conn, sql, 0, NULL);
    pg_send_sync (conn);
    return pg_read_alone (conn);
}

PGresult *pg_run_in_time (txc_rm_conn_t *conn, const char *shape, const char *sql, int n,
                          const char *const *params)
{
    pg_send_query (conn, shape, sql, n, params);
    pg_send_sync (conn);
    if (!conn->lost && !pg_answers (conn->pg, waiting_now_ms() + S_ANSWER_MS))
        conn->lost = true;
    return pg_read_alone (conn);
}

/* Ends the query that was just sent, and reads its rows. */
static txc_rm_status_t s_read_rows (txc_rm_conn_t *conn, PGresult **result, txc_rm_error_t *error)
{
    pg_send_sync (conn);
    PGresult *rows = pg_read_alone (conn);
    if (rows == NULL)
        return pg_fail_lost (conn, error);

    if (!pg_ok (rows)) {
        txc_rm_status_t status = pg_fail_own (error, TXC_RM_RETRY, rows);
        PQclear (rows);
        return status;
    }
    *result = rows;
    return TXC_RM_OK;
}

txc_rm_status_t pg_query_rows (txc_rm_conn_t *conn, const char *shape, const char *sql, int n,
                               const char *const *params, PGresult **result, txc_rm_error_t *error)
{
    *result = NULL;
    txc_rm_status_t status = pg_require_idle (conn, error);
    if (status != TXC_RM_OK)
        return status;

    pg_send_query (conn, shape, sql, n, params);
    return s_read_rows (conn, result, error);
}

txc_rm_status_t pg_query_own (txc_rm_conn_t *conn, unsigned own, PGresult **result, txc_rm_error_t *error)
{
    *result = NULL;
    txc_rm_status_t status = pg_require_idle (conn, error);
    if (status != TXC_RM_OK)
        return status;

    pg_send_own (conn, own, 0, NULL);
    return s_read_rows (conn, result, error);
}

/* --- what results mean ------------------------------------------------------ */

bool pg_has_shape (const PGresult *result, const char *shape)
{
    if (!shape_allows_counts (shape, (size_t) PQntuples (result), (size_t) PQnfields (result)))
        return false;

    int n_columns = (int) shape_columns (shape);
    for (int row = 0; row < PQntuples (result); row++)
        for (int i = 0; i < n_columns; i++) {
            const char *value = PQgetisnull (result, row, i) ? NULL : PQgetvalue (result, row, i);
            if (!shape_allows_value (shape, (size_t) i, value, (size_t) PQgetlength (result, row, i)))
                return false;
        }
    return true;
}

const char *pg_int8 (uint64_t number, char text[PG_NUMBER_SIZE])
{
    snprintf (text, PG_NUMBER_SIZE, "%" PRId64, (int64_t) number);
    return text;
}

uint64_t pg_get_int8 (const PGresult *result, int row, int column)
{
    return (uint64_t) strtoll (PQgetvalue (result, row, column), NULL, 10);
}

bool pg_is_true (const PGresult *result, int column)
{
    return PQntuples (result) > 0 && PQgetvalue (result, 0, column)[0] == 't';
}

pg_sql_failure_t pg_failure (const PGresult *result)
{
    return pg_sql_failure (PQresultErrorField (result, PG_DIAG_SQLSTATE),
                           PQresultErrorField (result, PG_DIAG_MESSAGE_PRIMARY));
}

bool pg_ok (const PGresult *result)
{
    ExecStatusType status = PQresultStatus (result);
    return status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK || status == PGRES_EMPTY_QUERY;
}

bool pg_has_state (const PGresult *result, const char *sqlstate)
{
    const char *state = result ? PQresultErrorField (result, PG_DIAG_SQLSTATE) : NULL;
    return state && strncmp (state, sqlstate, strlen (sqlstate)) == 0;
}

bool pg_is_lost (txc_rm_conn_t *conn, const PGresult *result)
{
    if (PQstatus (conn->pg) != CONNECTION_OK)
        conn->lost = true;
    if (conn->lost)
        return true;

    /* COPY switches to another protocol, after which the pipeline's answers are out of step. */
    ExecStatusType status = PQresultStatus (result);
    bool is_copy = status == PGRES_COPY_IN || status == PGRES_COPY_OUT || status == PGRES_COPY_BOTH;
    if (is_copy || status == PGRES_BAD_RESPONSE) {
        conn->lost = true;
        return true;
    }
    if (status != PGRES_FATAL_ERROR)
        return false;

    /* An error without SQLSTATE is libpq's own: the protocol is out of step.  FATAL ends the session,
     * whatever it had been doing.  Any other error is an answer: even one of class 08 may be a foreign
     * server's. */
    const char *state = PQresultErrorField (result, PG_DIAG_SQLSTATE);
    const char *severity = PQresultErrorField (result, PG_DIAG_SEVERITY_NONLOCALIZED);
    bool is_fatal = severity && (strcmp (severity, "FATAL") == 0 || strcmp (severity, "PANIC") == 0);
    if (state == NULL || is_fatal)
        conn->lost = true;
    return conn->lost;
}

bool pg_note_stale (txc_rm_conn_t *conn, const PGresult *result)
{
    /* These states say that there is no such statement, or that its name is already taken. */
    bool stale = pg_has_state (result, "26000") || pg_has_state (result, "42P05");
    if (stale)
        conn->dirty = true;
    return stale;
}

bool pg_has_changed (txc_rm_conn_t *conn, const pg_entry_t *entry, const PGresult *result)
{
    const char *function = result ? PQresultErrorField (result, PG_DIAG_SOURCE_FUNCTION) : NULL;
    if (!pg_has_state (result, "0A000") || !function || strcmp (function, "RevalidateCachedQuery") != 0)
        return false;

    uint64_t bit = entry->hash % PG_CHANGING_MAX;
    conn->rm->changing[bit / 64] |= UINT64_C (1) << bit % 64;
    return true;
}

txc_rm_status_t pg_fail (txc_rm_error_t *error, txc_rm_status_t status, int code, const char *format, ...)
{
    if (error) {
        *error = (txc_rm_error_t){.code = code};
        va_list args;
        va_start (args, format);
        cut_vformat (error->text, sizeof error->text, format, args);
        va_end (args);
    }
    return status;
}

txc_rm_status_t pg_fail_result (txc_rm_error_t *error, txc_rm_status_t status, int code,
                                const PGresult *result)
{
    const char *text = PQresultErrorField (result, PG_DIAG_MESSAGE_PRIMARY);
    const char *detail = PQresultErrorField (result, PG_DIAG_MESSAGE_DETAIL);
    pg_fail (error, status, code, "%s%s%s", text ? text : "PostgreSQL gave no error text", detail ? ": " : "",
             detail ? detail : "");
    if (!error)
        return status;

    copy_text (error->constraint, sizeof error->constraint,
               PQresultErrorField (result, PG_DIAG_CONSTRAINT_NAME));
    copy_text (error->sqlstate, sizeof error->sqlstate, PQresultErrorField (result, PG_DIAG_SQLSTATE));
    return status;
}

txc_rm_status_t pg_fail_own (txc_rm_error_t *error, txc_rm_status_t status, const PGresult *result)
{
    if (pg_has_state (result, PG_LOCK_TIMEOUT))
        return pg_fail (error, status, TXC_ERM,
                        "another session has or waits for a lock in the schema txcoord, as REINDEX and "
                        "VACUUM FULL do: if this lasts, find it in pg_stat_activity, and cancel it");

    if (pg_failure (result) != PG_SQL_IS_NOT_SET_UP && !pg_has_state (result, "42501"))
        return pg_fail_result (error, status, TXC_ERM, result);
    return pg_fail (error, status, TXC_ECONFIG, "%s: run txctl setup in this database",
                    CUT (PQresultErrorField (result, PG_DIAG_MESSAGE_PRIMARY), 150));
}

txc_rm_status_t pg_fail_lost (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    conn->lost = true;
    if (PQsocket (conn->pg) < 0)
        waiting_release (conn->wire);
    pg_forget_host (conn);

    const char *text = conn->misshapen ? SHAPE_WRONG_TEXT : PQerrorMessage (conn->pg);
    int length = (int) strcspn (text, "\n");

    /* This text is logged.  But libpq can begin it with the error of the last statement, which may quote
     * values. */
    bool is_of_server = memmem (text, (size_t) length, ":  ", strlen (":  ")) != NULL;
    if (is_of_server && strncmp (text, "FATAL:", strlen ("FATAL:")) != 0)
        length = 0;
    return pg_fail (error, TXC_RM_LOST, TXC_ERMFAIL, "the connection to PostgreSQL was lost%s%.*s",
                    length ? ": " : "", length, text);
}

/* --- lost connections --------------------------------------------------- */

bool pg_is_alive (const txc_rm_conn_t *conn)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    return !conn->lost && PQstatus (conn->pg) == CONNECTION_OK;
}

txc_rm_status_t pg_require_idle (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (!pg_is_alive (conn))
        return pg_fail_lost (conn, error);
    if (conn->phase != PG_IDLE || PQtransactionStatus (conn->pg) != PQTRANS_IDLE)
        return pg_fail (error, TXC_RM_RETRY, TXC_EPROTO, "the connection has an open branch");
    return TXC_RM_OK;
}
