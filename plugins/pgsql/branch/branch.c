/* SPDX-License-Identifier: Apache-2.0 */
/*
 * branch.c - starts a branch, and runs its statements.
 */
#include "pgsql/branch/branch.h"
#include "pgsql/recovery/recovery.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include <txcoord/txcoord.h>

#define S_CHANGED                                                                                            \
    "the columns of the result have changed since the agent prepared the statement (ALTER TABLE, or "        \
    "another search_path): run the transaction again"

/* The server does not read while it waits to send a result.  So all statements of a pipeline but the first
 * must fit into the buffers of the sockets, or libpq would have to store the results without a limit. */
enum {
    S_FOLLOWING_BYTES = 32 * 1024,
    S_PARAM_BYTES = 10 /* for the type, format and size of a parameter */
};

/* One round trip: some statements, and the commands that go with them. */
typedef struct s_plan {
    int n;
    const txc_rm_statement_t *statements;
    const txc_rm_sink_t *sinks; /* can be NULL */
    pg_entry_t *entries[PG_PIPELINE_MAX];
    bool is_copy;           /* the only statement is a COPY from or to the client */
    bool first;             /* BEGIN and PG_OPEN go before the statements */
    bool precedes_snapshot; /* the only statement must run before the branch takes its snapshot */
    bool resets_all;        /* the last statement removes the branch's settings, so PG_OPEN follows it */
    bool ask;               /* PG_HAS_WRITTEN goes after them */
    bool prepare;           /* the marker and PREPARE TRANSACTION go after them */
} s_plan_t;

/* How the round trip went. */
typedef struct s_outcome {
    txc_rm_status_t status;
    int n_done; /* the statements before the first problem */
    pg_streamed_t streamed;
    bool stale;   /* the server has forgotten a prepared statement of ours, or its result's columns changed */
    bool has_run; /* the branch has begun, so the server has tried the first statement */
    bool escaped; /* the branch was ended by its own SQL */
    txc_rm_status_t vote;
} s_outcome_t;

/* --- start --------------------------------------------------------------- */

txc_rm_status_t pg_start (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                          const txc_rm_branch_options_t *options, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    if (!pg_is_alive (conn))
        return pg_fail_lost (conn, error);
    if (conn->phase != PG_IDLE || PQtransactionStatus (conn->pg) != PQTRANS_IDLE)
        return pg_fail (error, TXC_RM_ERROR, TXC_EPROTO, "the connection already has a branch");
    if (conn->account == TXC_RM_RECOVERY)
        return pg_fail (error, TXC_RM_ERROR, TXC_EPROTO, "the recovery role runs no branches");
    if (!pg_gid (xid, conn->gid) || options->isolation < 0 || options->isolation > TXC_ISOLATION_SERIALIZABLE)
        return pg_fail (error, TXC_RM_ERROR, TXC_EINVAL, "not a valid branch id or isolation level");

    conn->isolation = options->isolation;
    conn->refuses_writes = options->read_only;
    conn->keeps_order = options->keeps_order;
    conn->lock_timeout_ms = options->lock_timeout_ms;
    conn->is_long = options->timeout_ms > PG_AGENT_SILENCE_MS;
    conn->key = xid->key;
    conn->writes = conn->doomed = conn->has_untried_sql = conn->has_savepoint = false;
    conn->is_snapshot = false;
    conn->awaits_snapshot = options->isolation == TXC_ISOLATION_DEFAULT
                                ? !conn->reads_committed
                                : options->isolation > TXC_ISOLATION_READ_COMMITTED;
    conn->branch++;
    conn->phase = PG_BEGIN_PENDING;
    return TXC_RM_OK;
}

/* --- the pipeline of a first statement ------------------------------------------ */

enum { S_NAME_SIZE = PG_AGENT_NAME + 1 + GTRID_MAX + 1 };

/* For operators, the name of the session gets the gtrid without "txc-" and the cluster. */
static void s_name_session (const txc_rm_conn_t *conn, char name[S_NAME_SIZE])
{
    enum { PREFIX = sizeof "txc-0123456789abcdef-" - 1 };
    int size = (int) strcspn (conn->gid, ":");
    int skipped = size < PREFIX ? size : PREFIX;
    snprintf (name, S_NAME_SIZE, "%s %.*s", conn->rm->application, size - skipped, conn->gid + skipped);
}

static void s_send_settings (txc_rm_conn_t *conn, typeof (pg_send_own) *send)
{
    char timeout[PG_NUMBER_SIZE], name[S_NAME_SIZE];
    s_name_session (conn, name);
    const char *params[] = {conn->gid, name,
                            conn->lock_timeout_ms ? pg_int8 (conn->lock_timeout_ms, timeout) : NULL};

    if (conn->is_reserved)
        send (conn, conn->is_long ? PG_OPEN_RESERVED_LONG : PG_OPEN_RESERVED, 2, params);
    else if (conn->is_long)
        send (conn, PG_OPEN_LONG, 3, params);
    else if (conn->lock_timeout_ms)
        send (conn, PG_OPEN_WITH_TIMEOUT, 3, params);
    else
        send (conn, PG_OPEN, 2, params);
}

void pg_send_open (txc_rm_conn_t *conn, unsigned begin)
{
    pg_send_own (conn, begin, 0, NULL);
    s_send_settings (conn, pg_send_own);
}

/* Does the same with commands that take no snapshot.  Returns their number. */
static int s_send_open_without_snapshot (txc_rm_conn_t *conn, unsigned begin)
{
    char timeout[PG_NUMBER_SIZE], name[S_NAME_SIZE];
    s_name_session (conn, name);
    const char *const settings[][2] = {{"txcoord.branch", conn->gid},
                                       {"application_name", name},
                                       {"datestyle", "ISO"},
                                       {"extra_float_digits", "1"},
                                       {"lock_timeout", pg_int8 (conn->lock_timeout_ms, timeout)}};
    int n = (int) (sizeof settings / sizeof *settings) - (conn->lock_timeout_ms ? 0 : 1);
    if (conn->is_reserved)
        n = 2; /* Its session has the others, or its client's own. */

    pg_send_own (conn, begin, 0, NULL);
    for (int i = 0; i < n; i++) {
        char sql[PG_GID_SIZE + S_NAME_SIZE + 64];
        snprintf (sql, sizeof sql, "SET LOCAL %s = $txc$%s$txc$", settings[i][0], settings[i][1]);
        pg_send_sql (conn, sql, 0, NULL);
    }
    if (conn->is_long)
        pg_send_sql (conn, "SET LOCAL tcp_user_timeout = 0", 0, NULL);
    return 1 + n + conn->is_long;
}

/* Returns the first error of the n commands that begin the branch, or NULL.  The caller clears it. */
static PGresult *s_read_open (txc_rm_conn_t *conn, int n)
{
    PGresult *failed = NULL;
    for (int i = 0; i < n; i++) {
        PGresult *result = pg_read (conn);
        if (!failed && !pg_ok (result))
            failed = result;
        else
            PQclear (result);
    }
    return failed;
}

/* --- a statement --------------------------------------------------------- */

/* The OIDs of built-in types, from PostgreSQL's pg_type.dat. */
enum {
    S_INFERRED = 0,
    S_BOOL = 16,
    S_BYTEA = 17,
    S_INT8 = 20,
    S_INT4 = 23,
    S_DATE = 1082,
    S_TIMESTAMP = 1114,
    S_TIMESTAMPTZ = 1184,
    S_NUMERIC = 1700
};

/* Returns the size of the name with which a TXC_ARRAY begins; 0 if the server is to infer the type. */
static size_t s_element_size (const txc_rm_param_t *array)
{
    return strspn (array->value, "abcdefghijklmnopqrstuvwxyz0123456789");
}

static bool s_has_unknown_elements (const txc_rm_param_t *param)
{
    if (param->type != TXC_ARRAY || !param->value)
        return false;
    size_t size = s_element_size (param);
    return size > 0 && pg_array_type (param->value, size) == 0;
}

/* Returns the type that the value would have as a literal in the statement.  If the server inferred the type,
 * it would take that of the column beside the parameter, into which a larger number may not fit. */
static Oid s_type_of (const txc_rm_param_t *param)
{
    if (!param->value)
        return S_INFERRED;
    switch (param->type) {
    case TXC_INTEGER: {
        errno = 0;
        long long value = strtoll (param->value, NULL, 10);
        if (errno != 0)
            return S_NUMERIC;
        return value == (int32_t) value ? S_INT4 : S_INT8;
    }
    case TXC_DECIMAL:
    case TXC_DOUBLE: /* A numeric stays exact until it meets a floating-point value. */
        return S_NUMERIC;
    case TXC_BOOLEAN:
        return S_BOOL;
    case TXC_BYTES:
        return S_BYTEA;
    case TXC_DATE:
        return S_DATE;
    case TXC_DATETIME: { /* text after the time is an offset from UTC, or the name of a zone */
        const char *time = strpbrk (param->value, " T");
        return time && time[1 + strspn (time + 1, "0123456789:.")] ? S_TIMESTAMPTZ : S_TIMESTAMP;
    }
    case TXC_ARRAY:
        return pg_array_type (param->value, s_element_size (param));
    default: /* A TXC_TIME may also be an interval, so the server decides. */
        return S_INFERRED;
    }
}

static void s_params_init (pg_params_t *params, const txc_rm_statement_t *statement)
{
    size_t n = (size_t) statement->n_params;
    *params = (pg_params_t){.n = statement->n_params,
                            .values = mem_calloc (n, sizeof *params->values),
                            .types = mem_calloc (n, sizeof *params->types),
                            .sizes = mem_calloc (n, sizeof *params->sizes),
                            .formats = mem_calloc (n, sizeof *params->formats)};

    for (size_t i = 0; i < n; i++) {
        const txc_rm_param_t *param = &statement->params[i];
        params->values[i] = param->value;
        if (param->type == TXC_ARRAY && param->value)
            params->values[i] += s_element_size (param);
        params->types[i] = s_type_of (param);
        params->sizes[i] = (int) param->size;
        params->formats[i] = param->type == TXC_BYTES; /* 1 is the binary format, and 0 is text. */
    }
}

static void s_params_fini (pg_params_t *params)
{
    free (params->values);
    free (params->types);
    free (params->sizes);
    free (params->formats);
}

/* Returns the number, from 1, of the first text parameter that contains a NUL byte.  0: there is none. */
static int s_find_nul (const txc_rm_statement_t *statement)
{
    for (int i = 0; i < statement->n_params; i++) {
        const txc_rm_param_t *param = &statement->params[i];
        if (param->type != TXC_BYTES && param->size && memchr (param->value, 0, param->size))
            return i + 1;
    }
    return 0;
}

/* --- a round trip -------------------------------------------------------- */

static const txc_rm_check_t *s_check_of (const s_plan_t *plan, int i)
{
    return plan->sinks ? plan->sinks[i].check : NULL;
}

/* Counts a statement that has succeeded in the server, or fails it if its number of rows is wrong. */
static void s_accept (txc_rm_conn_t *conn, const s_plan_t *plan, int i, s_outcome_t *outcome,
                      txc_rm_error_t *error)
{
    const txc_rm_check_t *check = s_check_of (plan, i);
    if (check && !check->passes (check->arg, error)) {
        outcome->status = TXC_RM_ERROR;
        conn->doomed = true;
    } else
        outcome->n_done++;
}

/* Returns the number of commands that it has sent. */
static int s_send_begin (txc_rm_conn_t *conn, const s_plan_t *plan)
{
    /* A branch that keeps the order needs a marker, so its writes are refused only when it is marked. */
    unsigned begin = conn->refuses_writes && !conn->keeps_order ? PG_BEGIN_READ_ONLY : PG_BEGIN;
    begin += (unsigned) conn->isolation;
    if (plan->precedes_snapshot)
        return s_send_open_without_snapshot (conn, begin);
    pg_send_open (conn, begin);
    return 2;
}

static void s_send (txc_rm_conn_t *conn, const s_plan_t *plan)
{
    for (int i = 0; i < plan->n; i++) {
        pg_params_t params;
        s_params_init (&params, &plan->statements[i]);
        pg_send_entry (conn, plan->entries[i], plan->statements[i].sql, &params);
        s_params_fini (&params);

        /* The server would keep the answer until the Sync, also while a later statement waits for a lock. */
        if (s_check_of (plan, i) && i + 1 < plan->n)
            pg_send_flush (conn);
    }

    if (plan->resets_all) /* This pipeline may already prepare the same command. */
        s_send_settings (conn, pg_send_own_unnamed);
    if (plan->ask)
        pg_send_has_written (conn);
    if (plan->prepare)
        pg_send_prepare (conn);
    pg_send_sync (conn);
}

static void s_read_statement (txc_rm_conn_t *conn, const s_plan_t *plan, int i, s_outcome_t *outcome,
                              txc_rm_error_t *error)
{
    PGresult *failed;

    if (outcome->status != TXC_RM_OK) {
        /* The server has skipped the statement, unless the sink or its check has refused a result. */
        pg_stream (conn, NULL, &outcome->streamed, &failed, NULL);
        PQclear (failed);
        return;
    }

    outcome->status =
        pg_stream (conn, plan->sinks ? &plan->sinks[i] : NULL, &outcome->streamed, &failed, error);
    if (outcome->status == TXC_RM_OK)
        s_accept (conn, plan, i, outcome, error);
    pg_explain_denial (conn, failed, plan->statements[i].sql, error);
    outcome->stale = pg_note_stale (conn, failed);
    if (pg_has_changed (conn, plan->entries[i], failed)) {
        outcome->stale = true;
        pg_fail (error, TXC_RM_ERROR, TXC_EBRANCH, S_CHANGED);
    }

    PQclear (failed);
}

/* Reads what s_send_begin and s_send have sent.  The vote counts only if status is OK. */
static s_outcome_t s_read (txc_rm_conn_t *conn, const s_plan_t *plan, int n_begin, txc_rm_error_t *error)
{
    s_outcome_t outcome = {.status = TXC_RM_OK, .vote = TXC_RM_ERROR};
    PGresult *failed = s_read_open (conn, n_begin);

    outcome.has_run = !failed;
    if (failed) {
        outcome.status = pg_fail_result (error, TXC_RM_ERROR, TXC_ERM, failed);
        outcome.stale = pg_note_stale (conn, failed);
        PQclear (failed);
    }

    for (int i = 0; i < plan->n; i++)
        s_read_statement (conn, plan, i, &outcome, error);

    if (plan->resets_all) /* If this command fails, so does the next one of the branch. */
        PQclear (pg_read (conn));
    if (plan->ask) {
        PGresult *asked = pg_read (conn);
        if (outcome.status == TXC_RM_OK && asked && !pg_ok (asked)) {
            outcome.stale = pg_note_stale (conn, asked);
            outcome.escaped = pg_failure (asked) == PG_SQL_IS_NOT_BRANCH;
            outcome.status = pg_fail_result (error, TXC_RM_ERROR, TXC_EBRANCH, asked);
        } else if (pg_is_true (asked, 0))
            conn->writes = true;
        else if (pg_ok (asked))
            outcome.vote = TXC_RM_READ_ONLY;
        PQclear (asked);
    }

    if (plan->prepare) {
        /* If a statement has failed, its error is reported, and not that of the vote. */
        txc_rm_error_t *vote_error = outcome.status == TXC_RM_OK ? error : NULL;
        outcome.vote = pg_read_vote (conn, vote_error);
    } else
        pg_read_sync (conn);

    if (conn->lost && outcome.status == TXC_RM_OK && !plan->prepare)
        outcome.status = pg_fail_lost (conn, error);
    return outcome;
}

/* A prepared statement that the server has forgotten fails before it does anything.  So if it was among the
 * branch's first statements, and no result was passed on, the pipeline can run again in a cleaned session. */
static bool s_may_repeat (txc_rm_conn_t *conn, const s_plan_t *plan, const s_outcome_t *outcome)
{
    if (!outcome->stale || !plan->first || outcome->streamed.started || conn->lost)
        return false;
    if (conn->is_reserved && outcome->has_run) /* The statement is the application's own. */
        return false;

    if (PQtransactionStatus (conn->pg) != PQTRANS_IDLE)
        pg_roll_back (conn);
    return pg_is_alive (conn);
}

/* Brings the branch's state in line with the outcome, and completes the outcome. */
static void s_conclude (txc_rm_conn_t *conn, s_outcome_t *outcome, txc_rm_error_t *error)
{
    if (conn->lost) {
        conn->phase = PG_IDLE;
        return;
    }

    if (outcome->streamed.refused)
        conn->doomed = true;
    if (outcome->escaped)
        pg_fail (error, TXC_RM_ERROR, TXC_EBRANCH,
                 "the statement ended its branch or changed its role; what it has committed stays committed");

    if (outcome->status == TXC_RM_ERROR && outcome->vote == TXC_RM_OK) {
        /* The server has prepared the branch although the sink refused a result, so this is undone. */
        txc_rm_status_t undone = pg_undo_prepared (conn, NULL);
        outcome->vote = undone == TXC_RM_OK ? TXC_RM_ROLLED_BACK : TXC_RM_LOST;
        if (undone != TXC_RM_OK)
            outcome->status = pg_fail_lost (conn, error);
    }
}

static s_outcome_t s_attempt (txc_rm_conn_t *conn, const s_plan_t *plan, txc_rm_error_t *error)
{
    uint32_t cleanup = plan->first ? pg_send_cleanup (conn) : 0;
    int n_begin = plan->first ? s_send_begin (conn, plan) : 0;
    s_send (conn, plan);
    conn->phase = PG_ACTIVE;

    pg_read_cleanup (conn, cleanup);
    return s_read (conn, plan, n_begin, error);
}

/* Runs the plan, and repeats it once if the server had forgotten a prepared statement. */
static s_outcome_t s_carry_out (txc_rm_conn_t *conn, const s_plan_t *plan, txc_rm_error_t *error)
{
    s_outcome_t outcome = s_attempt (conn, plan, error);
    if (s_may_repeat (conn, plan, &outcome))
        outcome = s_attempt (conn, plan, error);

    s_conclude (conn, &outcome, error);

    /* A failure of the commands after the statements is blamed on the last statement. */
    if (outcome.status != TXC_RM_OK && outcome.n_done == plan->n && plan->n > 0)
        outcome.n_done--;

    /* The texts that carry the branch's number count as harmless after its clean end.  A statement that has
     * failed or was skipped has not shown that, so it loses the number. */
    for (int i = outcome.n_done; i < plan->n; i++)
        plan->entries[i]->branch = 0;
    return outcome;
}

/* Begins the branch if necessary, and then runs the plan's COPY. */
static s_outcome_t s_carry_out_copy (txc_rm_conn_t *conn, const s_plan_t *plan, txc_rm_error_t *error)
{
    s_outcome_t outcome = {.status = TXC_RM_OK, .vote = TXC_RM_ERROR};
    if (plan->first)
        outcome = s_carry_out (conn, &(s_plan_t){.first = true}, error);
    if (outcome.status == TXC_RM_OK)
        outcome.status = pg_copy (conn, plan->statements, plan->sinks, error);

    s_conclude (conn, &outcome, error);
    if (outcome.status == TXC_RM_OK)
        s_accept (conn, plan, 0, &outcome, error);
    if (outcome.status != TXC_RM_OK)
        plan->entries[0]->branch = 0; /* as in s_carry_out */
    return outcome;
}

/* --- planning -------------------------------------------------------------- */

/* Returns OK if the branch can take a statement. */
static txc_rm_status_t s_precheck (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (!pg_is_alive (conn))
        return pg_fail_lost (conn, error);

    /* Outside of a transaction, a statement would commit by itself.  So none runs after the branch has ended,
     * whatever has ended it. */
    bool ended = conn->phase == PG_ACTIVE && PQtransactionStatus (conn->pg) == PQTRANS_IDLE;
    if (conn->phase == PG_IDLE || conn->doomed || ended)
        return pg_fail (error, TXC_RM_ERROR, TXC_EBRANCH, "the branch can only be rolled back");
    return TXC_RM_OK;
}

static txc_rm_status_t s_check_params (const txc_rm_statement_t *statement, txc_rm_error_t *error)
{
    if (statement->n_params < 0 || statement->n_params > PG_PARAMS_MAX)
        return pg_fail (error, TXC_RM_ERROR, TXC_EINVAL, "a statement can have at most %d parameters",
                        PG_PARAMS_MAX);

    int nul = s_find_nul (statement);
    if (nul)
        return pg_fail (error, TXC_RM_ERROR, TXC_EINVAL, "parameter %d contains a NUL byte", nul);

    for (int i = 0; i < statement->n_params; i++)
        if (s_has_unknown_elements (&statement->params[i]))
            return pg_fail (
                error, TXC_RM_ERROR, TXC_EINVAL,
                "parameter %d is an array of an unknown type: write it as \"text {a,b}\", and cast it "
                "in the statement",
                i + 1);
    return TXC_RM_OK;
}

/* Judges a statement.  Returns its entry of the cache, or NULL if the statement is refused. */
static pg_entry_t *s_admit (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, txc_rm_error_t *error)
{
    if (s_check_params (statement, error) != TXC_RM_OK)
        return NULL;

    uint32_t dropped;
    pg_entry_t *entry = pg_cache_find (conn->cache, statement->sql, statement->size, &dropped);

    if (dropped && conn->n_closing < PG_CLOSING_MAX)
        conn->closing[conn->n_closing++] = dropped;
    else if (dropped)
        conn->dirty = true;

    if (entry->verdict.refused && !(entry->verdict.needs_reserved && conn->is_reserved)) {
        pg_fail (error, TXC_RM_ERROR, TXC_EREFUSED, "%s", entry->verdict.refused);
        return NULL;
    }

    /* The server would accept a surplus parameter if its type is given. */
    if (statement->n_params > entry->verdict.params) {
        pg_fail (error, TXC_RM_ERROR, TXC_EINVAL,
                 "the statement needs %d parameters, but got %d (they are written $1, $2, ...)",
                 entry->verdict.params, statement->n_params);
        return NULL;
    }

    if (entry->verdict.copy == PG_COPY_FROM_CLIENT && !statement->source) {
        pg_fail (error, TXC_RM_ERROR, TXC_EREFUSED,
                 "COPY FROM STDIN cannot get its data here: run it by itself, with txc_tx_exec or Python's "
                 "copy_in");
        return NULL;
    }

    if (conn->is_reserved)
        pg_reserved_expect (conn, statement->sql, &entry->verdict);
    if (entry->verdict.sets_savepoint)
        conn->has_savepoint = true;
    entry->branch = conn->branch;
    if (!entry->harmless)
        conn->has_untried_sql = true;
    return entry;
}

/* Returns how many of these statements fit into one pipeline.  They must also fit into the cache together,
 * because the pipeline uses their entries. */
static int s_count_fitting (const txc_rm_conn_t *conn, int n, const txc_rm_statement_t *statements)
{
    uint32_t cache = conn->rm->statement_cache;
    int most = cache > 0 && cache < PG_PIPELINE_MAX ? (int) cache : PG_PIPELINE_MAX;
    int fitting = 1;

    for (size_t bytes = 0; fitting < n && fitting < most; fitting++) {
        const txc_rm_statement_t *statement = &statements[fitting];
        bytes += statement->size;
        for (int i = 0; i < statement->n_params; i++)
            bytes += statement->params[i].size + S_PARAM_BYTES;
        if (bytes > S_FOLLOWING_BYTES)
            break;
    }
    return fitting;
}

/* Puts as many of the n statements into the plan as fit, and chooses the commands that go with them.  A
 * refused statement ends the plan, so that a problem of an earlier one is told first.  Returns false if the
 * first is refused. */
static bool s_make_plan (txc_rm_conn_t *conn, int n, bool ends_branch, s_plan_t *plan, txc_rm_error_t *error)
{
    plan->first = conn->phase == PG_BEGIN_PENDING;
    bool writes = conn->writes;
    bool only_reads = true;

    for (int fitting = s_count_fitting (conn, n, plan->statements); plan->n < fitting; plan->n++) {
        pg_entry_t *entry = s_admit (conn, &plan->statements[plan->n], plan->n == 0 ? error : NULL);
        if (!entry)
            break;

        /* libpq does not allow such a COPY in a pipeline. */
        if (entry->verdict.copy != PG_NO_COPY && plan->n > 0)
            break;
        plan->entries[plan->n] = entry;
        if (entry->verdict.copy != PG_NO_COPY) {
            plan->is_copy = true;
            plan->n = 1;
            return true;
        }

        /* If the text shows a write, the plugin need not ask whether the branch has written.  If no row has
         * changed, the branch is prepared in vain, which costs less than a round trip for all branches. */
        if (entry->verdict.kind == PG_WRITES)
            writes = true;
        if (plan->n == 0 && conn->awaits_snapshot && entry->verdict.precedes_snapshot) {
            plan->precedes_snapshot = true;
            plan->n = 1;
            break;
        }
        if (entry->verdict.resets_all) {
            plan->resets_all = true;
            plan->n++;
            break;
        }
        if (entry->verdict.kind != PG_READS)
            only_reads = false;
        if (plan->first && plan->n == 0 && writes)
            conn->writes = true;
    }

    bool last = ends_branch && plan->n == n;
    plan->prepare = last && (writes || conn->keeps_order) && !conn->rm->last_resource;
    bool may_have_written = !conn->writes && (last || !only_reads);

    /* If a statement had ended the branch in spite of sql_filter.c, the Sync would commit those after it.  So
     * several statements are always followed by a command that fails outside of the branch. */
    plan->ask = !plan->prepare && (may_have_written || plan->n > 1);
    return plan->n > 0;
}

/* Runs as many of these n statements as fit into one round trip. */
static s_outcome_t s_run_some (txc_rm_conn_t *conn, int n, const txc_rm_statement_t *statements,
                               const txc_rm_sink_t *sinks, bool ends_branch, txc_rm_error_t *error)
{
    s_plan_t plan = {.statements = statements, .sinks = sinks};
    txc_rm_status_t status = s_precheck (conn, error);
    if (status != TXC_RM_OK)
        return (s_outcome_t){.status = status, .vote = TXC_RM_ERROR};
    if (!s_make_plan (conn, n, ends_branch, &plan, error))
        return (s_outcome_t){.status = TXC_RM_ERROR, .vote = TXC_RM_ERROR};

    /* A query takes the snapshot now, because this statement could be a SAVEPOINT or SET TRANSACTION. */
    if (conn->awaits_snapshot && !plan.precedes_snapshot) {
        conn->awaits_snapshot = false;
        s_outcome_t asked = {.status = TXC_RM_OK};
        if (!plan.first)
            asked = s_carry_out (conn, &(s_plan_t){.ask = true}, error);
        if (asked.status != TXC_RM_OK)
            return asked;
    }
    return plan.is_copy ? s_carry_out_copy (conn, &plan, error) : s_carry_out (conn, &plan, error);
}

/* True if the server has refused a statement, and the branch may have a savepoint from before.  The server
 * itself then takes nothing but a rollback, and pg_prepare sees its state. */
static bool s_can_roll_back_to_savepoint (const txc_rm_conn_t *conn, const txc_rm_error_t *error)
{
    bool has_failed_at_server = error->code == TXC_ERM && PQtransactionStatus (conn->pg) == PQTRANS_INERROR;
    return has_failed_at_server && conn->has_savepoint && !conn->doomed;
}

/* Finds a table that the session has read, and whose file is another one than in the snapshot, or whose name
 * belonged to another table.  PostgreSQL shows such a table as empty, and reports no error.  Users' objects
 * begin with the oid 16384. */
#define S_REWRITTEN                                                                                          \
    "WITH read AS MATERIALIZED (SELECT relation, (pg_catalog.pg_identify_object_as_address("                 \
    "'pg_catalog.pg_class'::pg_catalog.regclass, relation, 0)).object_names::pg_catalog.name[] AS names"     \
    " FROM pg_catalog.pg_locks WHERE pid = pg_catalog.pg_backend_pid() AND relation >= 16384)"               \
    " SELECT pg_catalog.min(names[2]::pg_catalog.text) FROM read WHERE (SELECT relkind IN ('r', 'm')"        \
    " AND relfilenode <> pg_catalog.pg_relation_filenode(oid) FROM pg_catalog.pg_class WHERE oid = "         \
    "relation)"                                                                                              \
    " OR (SELECT relkind IN ('r', 'm', 'p') AND c.oid <> relation FROM pg_catalog.pg_class c"                \
    " JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace WHERE (nspname, relname) = (names[1], "         \
    "names[2]))"

/* Fails with a retryable error if a snapshot has read a table that has lost its rows. */
static txc_rm_status_t s_check_snapshot (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    pg_send_query (conn, "1T", S_REWRITTEN, 0, NULL);
    pg_send_sync (conn);
    PGresult *table = pg_read (conn);

    txc_rm_status_t status = TXC_RM_OK;
    if (!pg_read_sync (conn))
        status = pg_fail_lost (conn, error);
    else if (!pg_ok (table))
        status = pg_fail_result (error, TXC_RM_ERROR, TXC_ERM, table);
    else if (!PQgetisnull (table, 0, 0)) {
        status = pg_fail (
            error, TXC_RM_ERROR, TXC_ERM,
            "the table %s was truncated, rewritten or replaced after the snapshot began, so the result "
            "can lack its rows: take a new snapshot",
            PQgetvalue (table, 0, 0));
        if (error)
            snprintf (error->sqlstate, sizeof error->sqlstate, "40001"); /* serialization_failure */
    }

    if (status != TXC_RM_OK)
        conn->doomed = true;
    PQclear (table);
    return status;
}

txc_rm_status_t pg_execute (txc_rm_conn_t *conn, int n, const txc_rm_statement_t *statements,
                            const txc_rm_sink_t *sinks, int *n_done, txc_rm_status_t *prepare_status,
                            txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    s_outcome_t outcome = {.status = TXC_RM_OK, .vote = TXC_RM_ERROR};
    for (*n_done = 0; *n_done < n && outcome.status == TXC_RM_OK; *n_done += outcome.n_done)
        outcome = s_run_some (conn, n - *n_done, statements + *n_done, sinks ? sinks + *n_done : NULL,
                              prepare_status != NULL, error);

    if (conn->is_snapshot && outcome.status == TXC_RM_OK && n > 0) {
        outcome.status = s_check_snapshot (conn, error);
        if (outcome.status != TXC_RM_OK) {
            outcome.vote = TXC_RM_ERROR;
            *n_done = n - 1;
        }
    }

    if (prepare_status == NULL && outcome.status == TXC_RM_ERROR && error)
        error->is_recoverable = s_can_roll_back_to_savepoint (conn, error);
    if (prepare_status == NULL)
        return outcome.status;
    *prepare_status = outcome.status == TXC_RM_LOST ? TXC_RM_LOST : outcome.vote;

    /* TXC_RM_ERROR is the initial value, and means that there is no vote yet.  The branch has then written,
     * and must still be prepared. */
    if (outcome.status == TXC_RM_OK && outcome.vote == TXC_RM_ERROR)
        *prepare_status = pg_prepare (conn, NULL, error);
    return outcome.status;
}
