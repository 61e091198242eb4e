/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/enlist/pg_watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <libpq-events.h>

#include "base/cut.h"
#include "dialect/pg_sql.h"

/* ROLLBACK TO SAVEPOINT has the same command tag as ROLLBACK, so some states are ambiguous. */
typedef enum course {
    IN_BRANCH,
    BLIND,       /* The same, but the program has changed the setting by which s_has_ended judges. */
    REFUSED,     /* A COMMIT has failed, and no statement since can have written. */
    ROLLED_BACK, /* The tag ROLLBACK has come, and no statement since can have written. */
    RESET,       /* PQreset has ended the session, and no statement since can have written. */
    WENT_ON,     /* Other statements have followed that tag, in the branch or outside. */
    DOUBTFUL, /* The same, and the setting says outside.  But the program may have changed it in the branch.
               */
    LEFT      /* The branch has committed, or a statement outside of it may have. */
} course_t;

typedef enum call_course { NO_CALL_IN_SAVEPOINT, CALL_IN_SAVEPOINT, CALL_KEPT } call_course_t;

typedef struct watch {
    course_t course;
    call_course_t call;
    unsigned n_savepoints; /* at most so many are open */
    bool stops_writes;     /* the branch has begun with PG_SQL_STOPS_WRITES */
    bool has_committed;    /* the tag COMMIT has come since the tag BEGIN, as it does in such a beginning */
    bool has_failed;       /* an error has come, and no command has succeeded since */
    txc_sql_reply_t error;
} watch_t;

static bool s_is (const char *text, const char *other)
{
    return text && strcmp (text, other) == 0;
}

static void s_set_error (txc_sql_reply_t *reply, const char *sqlstate, const char *text)
{
    snprintf (reply->sqlstate, sizeof reply->sqlstate, "%s", sqlstate ? sqlstate : "");
    cut_format (reply->text, sizeof reply->text, "%s", text ? text : "");
}

/* The session gets its former settings back when the branch ends or fails.  The server reports some of them,
 * after the last result of a query. */
static bool s_has_ended (const watch_t *self, const PGconn *conn)
{
    if (self->has_failed)
        return false;
    if (self->stops_writes)
        return s_is (PQparameterStatus (conn, "default_transaction_read_only"), "on");
    const char *name = PQparameterStatus (conn, "application_name");
    return name && strncmp (name, "txc:", 4) != 0;
}

static bool s_begins (const char *tag)
{
    return s_is (tag, "BEGIN") || s_is (tag, "START TRANSACTION");
}

/* A routine that fails may have committed before, and its error has a context. */
static bool s_may_have_written (const PGresult *result, const char *tag)
{
    static const char *const idle[] = {"BEGIN",     "START TRANSACTION", "COMMIT",     "ROLLBACK",
                                       "SAVEPOINT", "RELEASE",           "SET",        "RESET",
                                       "SHOW",      "CLOSE CURSOR ALL",  "DISCARD ALL"};
    if (PQresultStatus (result) == PGRES_FATAL_ERROR)
        return PQresultErrorField (result, PG_DIAG_CONTEXT) != NULL;
    for (size_t i = 0; i < sizeof idle / sizeof *idle; i++)
        if (s_is (tag, idle[i]))
            return false;
    return true;
}

/* An error of libpq itself has no SQLSTATE, and leaves the transaction as it was. */
static bool s_has_failed_in_server (const watch_t *self)
{
    return self->has_failed && self->error.sqlstate[0];
}

/* A failed transaction takes nothing but a rollback.  So if another statement runs after an error, that error
 * has ended the transaction, as that of a COMMIT or a PREPARE TRANSACTION does. */
static bool s_follows_failed_end (const watch_t *self, const PGresult *result, const char *tag)
{
    bool has_run = tag[0] || PQresultErrorField (result, PG_DIAG_CONTEXT);
    return s_has_failed_in_server (self) && has_run && !s_is (tag, "ROLLBACK");
}

static course_t s_next_course (const watch_t *self, const PGconn *conn, PGresult *result)
{
    if (s_is (PQresultErrorField (result, PG_DIAG_SQLSTATE), PG_SQL_STRAY_COMMIT))
        return REFUSED;

    const char *tag = PQcmdStatus (result);
    bool commits = s_is (tag, "COMMIT") || s_is (tag, "PREPARE TRANSACTION");
    bool rolls_back = s_is (tag, "ROLLBACK");
    bool is_harmless = !s_may_have_written (result, tag);
    bool is_outside = s_follows_failed_end (self, result, tag);
    switch (self->course) {
    case IN_BRANCH:
    case BLIND:
        if (is_outside)
            return is_harmless ? REFUSED : LEFT;
        if (commits)
            return LEFT;
        if (self->course == BLIND || s_has_ended (self, conn))
            return rolls_back ? DOUBTFUL : BLIND;
        return rolls_back ? ROLLED_BACK : IN_BRANCH;
    case ROLLED_BACK:
        if (is_outside || s_has_ended (self, conn))
            return is_harmless ? REFUSED : DOUBTFUL;
        if (commits)
            return LEFT;
        return is_harmless && !s_is (tag, "SET") && !s_is (tag, "RESET") ? ROLLED_BACK : WENT_ON;
    case WENT_ON:
    case DOUBTFUL:
        if (is_outside || commits || s_begins (tag))
            return LEFT;
        if (self->course == DOUBTFUL || s_has_ended (self, conn))
            return DOUBTFUL;
        return rolls_back ? ROLLED_BACK : WENT_ON;
    case REFUSED:
    case RESET:
        return is_harmless ? self->course : LEFT;
    default:
        return LEFT;
    }
}

static void s_follow_savepoints (watch_t *self, const char *tag)
{
    if (s_is (tag, "SAVEPOINT"))
        self->n_savepoints++;
    else if (s_is (tag, "RELEASE") && self->n_savepoints > 0)
        self->n_savepoints--;

    if (self->call == CALL_IN_SAVEPOINT && s_is (tag, "ROLLBACK"))
        self->call = CALL_KEPT;
    else if (self->call == CALL_IN_SAVEPOINT && self->n_savepoints == 0)
        self->call = NO_CALL_IN_SAVEPOINT;
}

static int s_take_event (PGEventId event, void *info, void *unused)
{
    (void) unused;
    if (event == PGEVT_CONNDESTROY)
        free (PQinstanceData (((PGEventConnDestroy *) info)->conn, s_take_event));
    if (event == PGEVT_CONNRESET) {
        watch_t *self = PQinstanceData (((PGEventConnReset *) info)->conn, s_take_event);
        if (self && (self->course == IN_BRANCH || self->course == BLIND || self->course == ROLLED_BACK))
            self->course = RESET;
    }
    if (event != PGEVT_RESULTCREATE)
        return 1;

    const PGEventResultCreate *made = info;
    watch_t *self = PQinstanceData (made->conn, s_take_event);
    const char *sqlstate = PQresultErrorField (made->result, PG_DIAG_SQLSTATE);
    bool has_failed = PQresultStatus (made->result) == PGRES_FATAL_ERROR;

    if (!self)
        return 1;
    self->course = s_next_course (self, made->conn, made->result);

    const char *tag = PQcmdStatus (made->result);
    self->has_failed = has_failed || (self->has_failed && !tag[0]);
    self->has_committed = s_is (tag, "COMMIT") || (self->has_committed && !s_begins (tag));
    s_follow_savepoints (self, tag);

    /* 25P02 only says that an earlier statement has failed. */
    if (has_failed && !s_is (sqlstate, "25P02"))
        s_set_error (&self->error, sqlstate, PQresultErrorField (made->result, PG_DIAG_MESSAGE_PRIMARY));
    return 1;
}

/* libpq refuses a second registration. */
void pg_watch_attach (PGconn *conn)
{
    if (PQregisterEventProc (conn, s_take_event, "txcoord", NULL))
        PQsetInstanceData (conn, s_take_event, calloc (1, sizeof (watch_t)));
}

void pg_watch_begin (PGconn *conn)
{
    watch_t *self = PQinstanceData (conn, s_take_event);
    if (self)
        *self = (watch_t){.stops_writes = self->has_committed};
}

void pg_watch_note_call (PGconn *conn)
{
    watch_t *self = PQinstanceData (conn, s_take_event);
    if (self && self->call == NO_CALL_IN_SAVEPOINT && self->n_savepoints > 0)
        self->call = CALL_IN_SAVEPOINT;
}

bool pg_watch_may_have_kept_call (PGconn *conn)
{
    const watch_t *self = PQinstanceData (conn, s_take_event);
    return self && self->call == CALL_KEPT;
}

void pg_watch_report (PGconn *conn, txc_sql_reply_t *reply)
{
    static const watch_t nothing;
    const watch_t *self = PQinstanceData (conn, s_take_event);
    if (!self)
        self = &nothing;

    PGTransactionStatusType status = PQtransactionStatus (conn);
    bool has_ended = status == PQTRANS_IDLE || (status == PQTRANS_UNKNOWN && s_has_ended (self, conn));
    bool is_untouched = self->course == IN_BRANCH || self->course == BLIND;
    bool has_failed_to_end = is_untouched && status == PQTRANS_IDLE && s_has_failed_in_server (self);
    bool is_clean =
        self->course == REFUSED || (self->course == ROLLED_BACK && has_ended) || has_failed_to_end;

    /* Without the tag BEGIN, a failed transaction is the branch or is chained to it, so nothing has
     * committed. */
    bool has_left = self->course == LEFT || (self->course == WENT_ON && has_ended) ||
                    (self->course == DOUBTFUL && status != PQTRANS_INERROR);

    /* In a sound transaction, the library's own test tells more. */
    if (is_clean && status != PQTRANS_ACTIVE)
        s_set_error (reply, PG_SQL_STRAY_COMMIT, "txcoord: the program has rolled the branch back");
    else if (has_left && status != PQTRANS_INTRANS)
        s_set_error (reply, "TXC03", PG_SQL_NOT_BRANCH);
    else if (PQstatus (conn) != CONNECTION_OK || self->course == RESET) {
        reply->lost = true;
        s_set_error (reply, NULL,
                     self->course == RESET ? "the program has called PQreset" : PQerrorMessage (conn));
    } else if (status != PQTRANS_INTRANS && !s_is (self->error.sqlstate, PG_SQL_STRAY_COMMIT))
        *reply = self->error;
}
