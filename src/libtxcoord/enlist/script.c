#include "config.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/enlist/enlisted.h"

void script_sql (enlisted_t *self, int step, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    int size = vsnprintf (self->sql, sizeof self->sql, format, args);
    va_end (args);
    ASSERT (size > 0 && size < (int) sizeof self->sql);
    self->step = step;
}

void script_end (enlisted_t *self, work_status_t status)
{
    bool unsent = self->op == WORK_COMMIT_ONE_PHASE && !self->doubtful && !self->gone;
    self->over = true;
    self->done.status = (uint8_t) (status == WORK_LOST && unsent ? WORK_ERROR : status);
    if (status == WORK_OK || status == WORK_READ_ONLY)
        memset (&self->done.error, 0, sizeof self->done.error);
}

void script_set_reason (enlisted_t *self, int code, const txc_sql_reply_t *reply, const char *text)
{
    errinfo_t *error = &self->done.error;
    if (error->code != TXC_OK)
        return;
    if (!text)
        text =
            reply->text[0] ? reply->text : "a statement of the library failed, and the driver gave no reason";
    error_set (error, code, "%s", text);
    copy_text (error->rm, sizeof error->rm, self->rm);
    if (!reply)
        return;
    error->native = reply->native;
    copy_text (error->sqlstate, sizeof error->sqlstate, reply->sqlstate);
}

void script_fail (enlisted_t *self, int code, const txc_sql_reply_t *reply, const char *text)
{
    script_set_reason (self, code, reply, text);
    script_end (self, WORK_ERROR);
}

static void s_dialect (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (self->driver.dialect == TXC_DIALECT_CALLS || self->driver.dialect == TXC_DIALECT_ELSEWHERE)
        script_call (self);
    else if (self->driver.dialect == TXC_DIALECT_POSTGRESQL)
        script_pg (self, reply);
    else
        script_my (self, reply);
}

void script_begin (enlisted_t *self, uint8_t op, bool prepared)
{
    memset (&self->done, 0, sizeof self->done);
    self->done.op = self->op = op;
    self->prepared = prepared;
    self->over = self->doubtful = self->found = self->gone = false;
    self->step = self->tries = 0;
    s_dialect (self, NULL);
}

static bool s_is_enlisting (const enlisted_t *self)
{
    return self->op == SCRIPT_BEGIN;
}

static void s_lose (enlisted_t *self, const txc_sql_reply_t *reply)
{
    char text[TEXT_MAX + 1];
    int size = (int) strcspn (reply->text, "\n");
    snprintf (text, sizeof text, "the connection was lost%s%s%.*s%s",
              s_is_enlisting (self) ? ": open a new one, and run the transaction again on it" : "",
              size ? " (" : "", size, reply->text, size ? ")" : "");
    script_set_reason (self, TXC_ERMFAIL, reply, text);
    script_end (self, WORK_LOST);
}

/* The client library of MariaDB and MySQL has sent nothing (CR_COMMANDS_OUT_OF_SYNC).  So the branch
 * cannot be ended on this connection. */
static bool s_is_unread (const enlisted_t *self, const txc_sql_reply_t *reply)
{
    return self->driver.dialect == TXC_DIALECT_MARIADB && reply->native == 2014;
}

void script_next (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (s_is_unread (self, reply)) {
        script_set_reason (self, TXC_EPROTO, reply,
                           "the application has not read the whole result of its last statement on the "
                           "connection: read all its rows, or close its cursor, before this call");
        script_end (self, s_is_enlisting (self) ? WORK_ERROR : WORK_LOST);
        return;
    }
    if (reply->lost) {
        s_lose (self, reply);
        return;
    }
    s_dialect (self, reply);
}
