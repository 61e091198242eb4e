/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engines.c - keeps a branch from writing to a table without transactions, and notices if it has.
 *
 * Before a connection first changes a table, the plugin asks for its engine, and lets EXPLAIN open the tables
 * of its triggers.  So the usual write is refused before it runs.  A routine can still write.  The server
 * reports that it has opened such a table for writing, and txcoord_check_branch then tells whether a row has
 * changed.  An answer with rows or an error has no report, so the plugin asks for one.  It does that only
 * once for each form of a query.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/id.h"
#include "base/mem.h"

#include "mysql/branch/branch.h"

enum {
    S_NO_SUCH_TABLE = 1146,
    S_INTERRUPTED = 1317,
    S_XA_RMFAIL = 1399,
    S_MARIADB_TOO_SLOW = 1969,
    S_ASK_TRIES = 3 /* a cancel that comes late can interrupt a statement of the plugin */
};

static bool s_is_vetted (const txc_rm_conn_t *conn, uint64_t digest)
{
    return conn->vetted[digest % MY_VETTED_MAX] == (uint32_t) (digest >> 32);
}

static void s_set_vetted (txc_rm_conn_t *conn, uint64_t digest)
{
    conn->vetted[digest % MY_VETTED_MAX] = (uint32_t) (digest >> 32);
}

/* The server itself refuses the writes of a transaction that is READ ONLY. */
static bool s_can_write (const txc_rm_conn_t *conn)
{
    return conn->phase != MY_SNAPSHOT && (!conn->refuses_writes || conn->keeps_order);
}

int my_ask_report (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    static const char *const sqls[] = {MY_ASK_FIRST, MY_ASK_THEN, MY_REPORTS_ON};
    txc_rm_error_t failure;
    int rcs[3];
    if (conn->awaits_report) /* The server never reports the user variables and locks of a query. */
        my_note_dirt (conn, MY_MAYBE_DIRTY);
    if (my_batch (conn, 3, sqls, rcs, &failure) != 0) {
        *error = failure;
        return MY_LOST;
    }

    if (rcs[0] || rcs[1] || rcs[2]) {
        conn->dirt = MY_DIRTY;
        conn->engines = MY_ENGINES_SUSPECT;
        my_note_writes (conn, MY_WROTE_MAYBE);
    }
    return 0;
}

/* --- before a statement -------------------------------------------------------------------------- */

static uint64_t s_target_digest (const my_target_t *target)
{
    return digest64 (0, target->empty_write, strlen (target->empty_write));
}

bool my_needs_vetting (const txc_rm_conn_t *conn, const txc_rm_statement_t *statement, my_target_t *target)
{
    target->empty_write[0] = '\0';
    if (!s_can_write (conn) || !my_find_target (statement->sql, statement->size, target) ||
        s_is_vetted (conn, s_target_digest (target)))
        return false;

    /* The plugin's statements would change the values of these functions. */
    return !my_contains (statement->sql, statement->size, "ROW_COUNT") &&
           !my_contains (statement->sql, statement->size, "FOUND_ROWS");
}

typedef enum s_table { S_OTHER_TABLE, S_TEMPORARY_TABLE, S_PLAIN_TABLE } s_table_t;

static void s_definition_row (void *arg, char **values, const unsigned long *sizes)
{
    static const char *const engines[] = {"MyISAM", "Aria", "MEMORY", "CSV", "ARCHIVE", "MRG_MyISAM", NULL};
    static const char temporary[] = "CREATE TEMPORARY ", option[] = "\n) ENGINE=";
    s_table_t *table = arg;
    (void) sizes;

    const char *engine = strstr (values[1], option);
    if (strncmp (values[1], temporary, strlen (temporary)) == 0)
        *table = S_TEMPORARY_TABLE;
    else
        for (const char *const *name = engines; engine && *name; name++)
            if (strncasecmp (engine + strlen (option), *name, strlen (*name)) == 0)
                *table = S_PLAIN_TABLE;
}

/* True for the errors that the application's statement would have got.  Other ones, such as a missing
 * privilege, only mean that the plugin cannot tell. */
static bool s_stops_statement (int rc)
{
    return rc == MY_LOST || rc == S_INTERRUPTED || rc == S_MARIADB_TOO_SLOW || my_sql_may_roll_back (rc);
}

static my_outcome_t s_refuse (const my_target_t *target, const char *how, txc_rm_error_t *error)
{
    my_fail (error, TXC_RM_ERROR, TXC_EREFUSED,
             "refused: %.64s %s " MY_SQL_ENGINES_TEXT
             ", whose changes cannot be rolled back: run ALTER TABLE ... ENGINE=InnoDB",
             target->table, how);
    return (my_outcome_t){.refused = true};
}

my_outcome_t my_vet (txc_rm_conn_t *conn, const my_target_t *target, txc_rm_error_t *error)
{
    s_table_t table = S_OTHER_TABLE;
    txc_rm_error_t failure;
    int rc =
        my_queryf (conn, "?tt", s_definition_row, &table, &failure, "SHOW CREATE TABLE %s", target->table);
    if (table == S_PLAIN_TABLE)
        return s_refuse (target, "is", error);

    /* The report does not tell a temporary table from another one, and never takes a table back. */
    bool can_tell = conn->dirt != MY_DIRTY && conn->engines == MY_ENGINES_SAFE;
    if (rc == S_NO_SUCH_TABLE || table == S_TEMPORARY_TABLE)
        can_tell = false;
    if (can_tell && !s_stops_statement (rc))
        rc = my_run (conn, &failure, "EXPLAIN %s", target->empty_write);
    if (s_stops_statement (rc)) {
        *error = failure;
        return (my_outcome_t){.rc = rc};
    }
    if (!can_tell)
        return (my_outcome_t){0};

    if (my_ask_report (conn, error) == MY_LOST)
        return (my_outcome_t){.rc = MY_LOST};
    if (conn->engines == MY_ENGINES_SAFE)
        s_set_vetted (conn, s_target_digest (target));
    else if (conn->dirt != MY_DIRTY) {
        conn->engines = MY_ENGINES_CHECKED;
        return s_refuse (target, "is a view of, or has a trigger that writes to,", error);
    }
    return (my_outcome_t){0};
}

/* --- after a statement --------------------------------------------------------------------------- */

void my_fail_lasting (txc_rm_conn_t *conn, bool is_proven, txc_rm_error_t *error)
{
    my_fail (error, TXC_RM_ERROR, TXC_EBRANCH, "%s",
             is_proven ? MY_SQL_LASTING_TEXT ("has") : MY_SQL_LASTING_TEXT ("may have"));
    error->native = MY_INCOMPLETE_ROLLBACK;
    strcpy (error->sqlstate, is_proven ? SQLSTATE_LASTING_WRITE : SQLSTATE_POSSIBLE_LASTING_WRITE);
    conn->failed = true;
    conn->can_undo_failure = false;
    conn->engines = MY_ENGINES_CHECKED;
    memset (conn->vetted, 0, sizeof conn->vetted); /* A table may have changed its engine. */
}

/* Runs one of the two procedures that look for such a write.  Returns 0, an error number, or MY_LOST. */
static int s_call (txc_rm_conn_t *conn, const my_steps_t *steps)
{
    txc_rm_error_t ignored;
    int rc = S_INTERRUPTED;
    for (int i = 0; i < S_ASK_TRIES && rc == S_INTERRUPTED; i++)
        rc = my_run (conn, &ignored, "%s", steps->sqls[0]);
    return rc;
}

static int s_look_at_tables (txc_rm_conn_t *conn, bool has_warned, uint64_t token)
{
    my_steps_t steps = {0};
    my_sql_check_rollback (&steps, conn->schema, has_warned, token, waiting_now_ms() - conn->began_ms);
    return s_call (conn, &steps);
}

bool my_check_engines (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (conn->engines != MY_ENGINES_SUSPECT)
        return true;

    /* These texts must not count as harmless, or they would be sent together with a prepare. */
    conn->n_texts = 0;
    my_steps_t steps = {0};
    my_sql_check_branch (&steps, conn->schema, NULL);

    /* The write may have been to a temporary table, so the other tables must tell.  Only after a procedure
     * do those count that have no time of their last change. */
    int rc = s_call (conn, &steps);
    if (rc == MY_POSSIBLE_LASTING_WRITE && conn->bulk != MY_BULK_WITNESSED)
        rc = s_look_at_tables (conn, conn->has_called, 0);
    conn->engines = MY_ENGINES_CHECKED;
    if (rc != 0)
        my_fail_lasting (conn, rc == MY_LASTING_WRITE, error);
    return rc == 0;
}

int my_note_query (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, txc_rm_error_t *error)
{
    if (!conn->awaits_report || !s_can_write (conn) || conn->engines != MY_ENGINES_SAFE)
        return 0;
    uint64_t digest = my_form_digest (statement->sql, statement->size);
    if (s_is_vetted (conn, digest) || my_contains (statement->sql, statement->size, "FOUND_ROWS"))
        return 0;

    int rc = my_ask_report (conn, error);
    if (rc == 0 && conn->engines == MY_ENGINES_SAFE)
        s_set_vetted (conn, digest);
    return rc;
}

bool my_check_queries (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    txc_rm_error_t ignored;
    bool is_open = conn->phase == MY_ACTIVE && !conn->failed;
    if (is_open && conn->awaits_report && s_can_write (conn) && conn->engines == MY_ENGINES_SAFE)
        my_ask_report (conn, &ignored);
    return conn->lost || my_check_engines (conn, error);
}

static void s_warning_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    if (values[1] && atoi (values[1]) == MY_INCOMPLETE_ROLLBACK)
        *(bool *) arg = true;
}

/* The server has rolled the branch back by itself.  That has also cleared its report. */
static void s_check_rollback (txc_rm_conn_t *conn, bool has_warned, txc_rm_error_t *error)
{
    /* No check had this token, so none from before the last statement counts. */
    int rc = s_look_at_tables (conn, has_warned, conn->key.token);
    if (rc == MY_POSSIBLE_LASTING_WRITE || (rc != 0 && has_warned))
        my_fail_lasting (conn, rc == MY_LASTING_WRITE, error);
}

/* True if the session is in a branch that the server has rolled back, and that no procedure has ended. */
static bool s_is_rollback_only (txc_rm_conn_t *conn)
{
    my_steps_t steps = {0};
    my_sql_begin_serializable (&steps, conn->schema); /* any use of a table will do */
    int rc = s_call (conn, &steps);
    return rc == S_XA_RMFAIL || rc == MY_XA_RBDEADLOCK || rc == MY_XA_RBTIMEOUT || rc == MY_XA_RBROLLBACK;
}

void my_note_failure (txc_rm_conn_t *conn, my_kind_t kind, txc_rm_error_t *error)
{
    txc_rm_error_t ignored;
    bool has_warned = false, may_be_rolled_back = my_sql_may_roll_back (error->native);
    if (conn->phase != MY_ACTIVE)
        return;
    if (may_be_rolled_back)
        my_query (conn, "SHOW WARNINGS", "*TI", s_warning_row, &has_warned, &ignored);
    if (!conn->lost)
        my_ask_report (conn, &ignored);
    if (!has_warned && (conn->lost || (my_info (conn->my).status & SERVER_STATUS_IN_TRANS)))
        return;

    conn->can_undo_failure = false; /* The savepoints are gone. */
    if (has_warned)
        s_check_rollback (conn, true, error);
    else if (kind == MY_CALLS && !may_be_rolled_back && s_is_rollback_only (conn)) {
        my_fail (error, TXC_RM_ERROR, TXC_EBRANCH,
                 "the server has rolled the branch back, as after a deadlock, and the procedure has hidden "
                 "this error: run the transaction again");
        s_check_rollback (conn, false, error);
    }
    conn->engines = MY_ENGINES_CHECKED;
}
