/* SPDX-License-Identifier: Apache-2.0 */
/* script_step.c - the steps and the ends that all dialects share. */
#include "core/branch/script.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/cut.h"
#include "base/mem.h"

/* --- steps --------------------------------------------------------------------------------------- */

static txc_phase_t s_phase (uint8_t op)
{
    switch (op) {
    case SCRIPT_BEGIN:
        return TXC_PHASE_BEGIN;
    case WORK_PREPARE:
        return TXC_PHASE_PREPARE;
    case WORK_COMMIT:
        return TXC_PHASE_COMMIT;
    case WORK_COMMIT_ONE_PHASE:
        return TXC_PHASE_ONE_PHASE;
    default:
        return TXC_PHASE_ROLLBACK;
    }
}

void script_step (script_t *self, int state)
{
    self->turn = TURN_STEP;
    self->state = state;
    self->is_reusable = false;
    self->step = (txc_step_t){.reply.lost = 1,
                              .phase = s_phase (self->op),
                              .format_id = FORMAT_ID,
                              .gtrid = self->gtrid,
                              .bqual = self->bqual,
                              .sqls = self->sqls,
                              .rm = self->rm};
}

/* Adds a statement to the step, and returns where its text must be written. */
static char *s_next_text (script_t *self, size_t *room)
{
    int n = self->step.n_sqls++;
    ASSERT (n < SCRIPT_SQLS);
    size_t used = n == 0 ? 0 : (size_t) (self->sqls[n - 1] - self->text) + strlen (self->sqls[n - 1]) + 1;
    *room = sizeof self->text - used;
    self->sqls[n] = self->text + used;
    return self->text + used;
}

void script_add_text (script_t *self, const char *sql)
{
    size_t room, size = strlen (sql) + 1;
    char *text = s_next_text (self, &room);
    ASSERT (size > 1 && size <= room);
    memcpy (text, sql, size);
}

void script_add (script_t *self, const char *format, ...)
{
    size_t room;
    char *text = s_next_text (self, &room);
    va_list args;
    va_start (args, format);
    int size = vsnprintf (text, room, format, args);
    va_end (args);
    ASSERT (size > 0 && (size_t) size < room);
}

bool script_ok (const txc_sql_reply_t *reply)
{
    return reply->native == 0 && reply->sqlstate[0] == '\0';
}

/* --- ends ---------------------------------------------------------------------------------------- */

void script_set_reason (script_t *self, int code, const txc_sql_reply_t *reply, const char *text)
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

void script_end (script_t *self, work_status_t status)
{
    bool commit_was_not_sent = self->op == WORK_COMMIT_ONE_PHASE && !self->may_have_ended && !self->gone;
    self->turn = TURN_RESULT;
    self->done.status = (uint8_t) (status == WORK_LOST && commit_was_not_sent ? WORK_ERROR : status);
    if ((status == WORK_OK || status == WORK_READ_ONLY) && !self->done.must_roll_back && !self->done.is_cause)
        memset (&self->done.error, 0, sizeof self->done.error);
}

void script_end_reusable (script_t *self, work_status_t status)
{
    self->is_reusable = true;
    script_end (self, status);
}

void script_refuse (script_t *self, int code, const txc_sql_reply_t *reply, const char *text)
{
    ASSERT (self->op == SCRIPT_BEGIN);
    script_set_reason (self, code, reply, text);
    script_end_reusable (self, WORK_ERROR);
}

void script_end_mixed (script_t *self, heur_t heur, const char *text)
{
    self->done.heur = (uint8_t) heur;
    self->done.error.code = TXC_OK;
    script_set_reason (self, TXC_EREFUSED, NULL, text);
    script_end (self, WORK_HEURISTIC);
}

void script_lose (script_t *self, const txc_sql_reply_t *reply)
{
    char text[TEXT_MAX + 1];
    int size = (int) strcspn (reply->text, "\n");
    cut_format (text, sizeof text, "the connection was lost%s%s%.*s%s",
                self->op == SCRIPT_BEGIN ? ": open a new one, and run the transaction again on it" : "",
                size ? " (" : "", size, reply->text, size ? ")" : "");
    script_set_reason (self, TXC_ERMFAIL, reply, text);
    script_end (self, WORK_LOST);
}
