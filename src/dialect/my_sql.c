/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <txcoord/txcoord.h>

#include "base/bounds.h"
#include "base/check.h"
#include "dialect/my_sql.h"

__attribute__ ((format (printf, 2, 3))) static void s_add (my_steps_t *steps, const char *format, ...)
{
    ASSERT (steps->n < MY_STEPS_MAX);
    va_list args;
    va_start (args, format);
    int size = vsnprintf (steps->sqls[steps->n++], MY_STEP_SIZE, format, args);
    va_end (args);
    ASSERT (size > 0 && size < MY_STEP_SIZE);
}

/* Appends a text as a hexadecimal literal, and a comma.  Hexadecimal digits mean the same bytes in every
 * character set and sql_mode. */
static char *s_hex (char *at, const char *text)
{
    static const char digits[] = "0123456789abcdef";
    at = stpcpy (at, "X'");
    for (; *text; text++) {
        *at++ = digits[(unsigned char) *text >> 4];
        *at++ = digits[*text & 15];
    }
    return stpcpy (at, "',");
}

void my_sql_xid (int32_t format_id, const char *gtrid, const char *bqual, char xid[MY_XID_SIZE])
{
    ASSERT (*gtrid && strlen (gtrid) <= GTRID_MAX);
    ASSERT (strlen (bqual) <= BQUAL_MAX);
    sprintf (s_hex (s_hex (xid, gtrid), bqual), "%" PRId32, format_id);
}

void my_sql_read_only (my_steps_t *steps)
{
    s_add (steps, "SET TRANSACTION READ ONLY");
}

void my_sql_read_write (my_steps_t *steps)
{
    s_add (steps, "SET TRANSACTION READ WRITE");
}

/* The level holds only for the next transaction. */
void my_sql_start (my_steps_t *steps, const char *xid, int isolation)
{
    if (isolation == TXC_ISOLATION_READ_COMMITTED)
        s_add (steps, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED");
    else if (isolation == TXC_ISOLATION_REPEATABLE_READ)
        s_add (steps, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    else if (isolation == TXC_ISOLATION_SERIALIZABLE)
        s_add (steps, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
    s_add (steps, "XA START %s", xid);
}

/* All procedures begin with the same parameters; more is the text of the others. */
static void s_call (my_steps_t *steps, const char *procedure, const my_marking_t *marking, const char *more)
{
    const txc_rm_key_t *key = &marking->key;
    s_add (
        steps,
        "CALL %s.%s(%" PRId64 ",%" PRId64 ",%" PRId64 ",%" PRId64 ",%" PRId64 ",%" PRId64 ",%" PRId64 "%s)",
        marking->schema, procedure, (int64_t) marking->database, (int64_t) marking->lock, (int64_t) key->rm,
        (int64_t) key->session, (int64_t) key->n, (int64_t) key->token, (int64_t) marking->proof, more);
}

void my_sql_begin_serializable (my_steps_t *steps, const char *schema)
{
    s_add (steps, "CALL %s.txcoord_begin()", schema);
}

void my_sql_mark (my_steps_t *steps, const my_marking_t *marking, bool one_phase)
{
    ASSERT (marking->key.mode >= 'a' && marking->key.mode <= 'z');
    char more[8];
    snprintf (more, sizeof more, ",'%c',%c", marking->key.mode, one_phase ? '1' : '0');
    s_call (steps, "txcoord_mark", marking, more);
}

void my_sql_mark_alone (my_steps_t *steps, const my_marking_t *marking, bool prepares)
{
    s_call (steps, "txcoord_alone", marking, prepares ? ",1" : ",0");
    s_add (steps, "CALL %s.txcoord_check_branch(0,NULL,NULL,NULL)", marking->schema);
}

void my_sql_check_branch (my_steps_t *steps, const char *schema, const txc_rm_key_t *key)
{
    if (!key) {
        s_add (steps, "CALL %s.txcoord_check_branch(NULL,NULL,NULL,NULL)", schema);
        return;
    }
    s_add (steps, "CALL %s.txcoord_check_branch(%" PRId64 ",%" PRId64 ",%" PRId64 ",%" PRId64 ")", schema,
           (int64_t) key->rm, (int64_t) key->session, (int64_t) key->n, (int64_t) key->token);
}

void my_sql_check_rollback (my_steps_t *steps, const char *schema, bool has_warned, uint64_t token,
                            uint64_t age_ms)
{
    enum { TRANSIT_MS = 100 }; /* the branch grows older until the server runs the statement */
    char warning[64] = "0";
    if (has_warned)
        snprintf (warning, sizeof warning, "1+(@txcoord_without_aria<=>%" PRId64 ")", (int64_t) token);
    s_add (steps, "CALL %s.txcoord_check_rollback(%s,%" PRIu64 ")", schema, warning, age_ms + TRANSIT_MS);
}

bool my_sql_may_roll_back (int error)
{
    switch (error) {
    case 1020: /* a row has changed since the snapshot */
    case 1205: /* a lock time-out, with innodb_rollback_on_timeout */
    case 1206: /* the table of locks is full */
    case 1213: /* a deadlock */
        return true;
    default:
        return false;
    }
}

void my_sql_end (my_steps_t *steps, const char *xid)
{
    s_add (steps, "XA END %s", xid);
}

void my_sql_prepare (my_steps_t *steps, const char *xid)
{
    my_sql_end (steps, xid);
    s_add (steps, "XA PREPARE %s", xid);
}

void my_sql_commit_one_phase (my_steps_t *steps, const char *xid, bool prepares)
{
    if (prepares)
        my_sql_prepare (steps, xid);
    else
        my_sql_end (steps, xid);
    s_add (steps, "XA COMMIT %s%s", xid, prepares ? "" : " ONE PHASE");
}

void my_sql_verify (my_steps_t *steps, const char *schema, const txc_rm_key_t *key, bool commit)
{
    s_add (steps, "CALL %s.txcoord_verify(%" PRId64 ",%" PRId64 ",%" PRId64 ",%" PRId64 ",%d)", schema,
           (int64_t) key->rm, (int64_t) key->session, (int64_t) key->n, (int64_t) key->token, commit);
}

/* XA START fixes no snapshot, and other levels see later commits.  LIMIT overrides sql_select_limit = 0. */
void my_sql_snapshot (my_steps_t *steps, uint64_t lock)
{
    s_add (steps, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    s_add (steps, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY");
    s_add (steps, "SELECT IS_USED_LOCK(" MY_SERVER_LOCK ") IS NOT NULL LIMIT 1", (int64_t) lock);
}

void my_sql_join (const my_steps_t *steps, char sql[MY_JOINED_SIZE])
{
    ASSERT (steps->n > 0);
    char *at = stpcpy (sql, "BEGIN NOT ATOMIC ");
    for (int i = 0; i < steps->n; i++)
        at = stpcpy (stpcpy (at, steps->sqls[i]), "; ");
    strcpy (at, "END");
}

bool my_sql_lacks_setup (int error)
{
    switch (error) {
    case 1044: /* the account may not use the database */
    case 1046: /* no database is selected */
    case 1049: /* there is no such database */
    case 1054: /* there is no such column, as after an upgrade */
    case 1142: /* the account may not use the table */
    case 1146: /* there is no such table */
    case 1176: /* there is no such index */
    case 1305: /* there is no such procedure */
    case 1318: /* the procedure has other parameters */
    case 1370: /* the account may not call the procedure */
    case 1449: /* the account that has created the procedure is gone */
        return true;
    default:
        return false;
    }
}
