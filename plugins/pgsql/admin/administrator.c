/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "administrator.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

bool administrator_failed (const administrator_t *self)
{
    return self->error->code != TXC_OK;
}

/* Returns the text, which the caller frees. */
__attribute__ ((format (printf, 1, 0))) static char *s_print (const char *format, va_list args)
{
    char *text;
    if (vasprintf (&text, format, args) < 0)
        NEVER();
    return text;
}

void administrator_say (const administrator_t *self, txc_rm_say_t kind, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    char *text = s_print (format, args);
    va_end (args);
    if (!administrator_failed (self))
        self->request->say (self->request->arg, kind, text);
    free (text);
}

/* Returns the result of a statement that has succeeded.  Otherwise sets the error, and returns NULL. */
static PGresult *s_check (administrator_t *self, const char *shape, PGresult *result)
{
    if (shape && pg_ok (result) && !pg_has_shape (result, shape)) {
        pg_fail (self->error, TXC_RM_ERROR, TXC_ERM, SHAPE_WRONG_TEXT "; nothing was changed");
        PQclear (result);
        return NULL;
    }
    if (pg_ok (result) || PQresultStatus (result) == PGRES_COPY_OUT)
        return result;

    const char *text = PQresultErrorField (result, PG_DIAG_MESSAGE_PRIMARY);
    const char *detail = PQresultErrorField (result, PG_DIAG_MESSAGE_DETAIL);
    bool is_denied = pg_has_state (result, "42501");
    if (!text) {
        /* The connection may have been lost during COMMIT, so the setup may be done. */
        pg_fail (self->error, TXC_RM_ERROR, TXC_ERMFAIL, "the connection was lost: run the command again");
    } else if (is_denied && detail) {
        /* From version 16, the detail names the missing right. */
        pg_fail (self->error, TXC_RM_ERROR, TXC_ERM, "%.80s; nothing was changed. %.150s", text, detail);
    } else {
        const char *advice = is_denied ? ": use a role that has CREATEROLE and owns the database" : "";
        pg_fail (self->error, TXC_RM_ERROR, TXC_ERM, "%.150s; nothing was changed%s", text, advice);
    }

    PQclear (result);
    return NULL;
}

PGresult *administrator_query (administrator_t *self, const char *shape, const char *sql, int n,
                               const char *const *params)
{
    if (administrator_failed (self) || !self->pg)
        return NULL;
    return s_check (self, shape, PQexecParams (self->pg, sql, n, NULL, params, NULL, NULL, 0));
}

void administrator_run_script (administrator_t *self, const char *script)
{
    if (self->request->dry_run)
        administrator_say (self, TXC_RM_SAY_SQL, "\n%s", script);
    else if (!administrator_failed (self))
        PQclear (s_check (self, NULL, PQexec (self->pg, script)));
}

void administrator_comment (const administrator_t *self, const char *text)
{
    if (self->request->dry_run)
        administrator_say (self, TXC_RM_SAY_SQL, "\n-- %s", text);
}

void administrator_change (administrator_t *self, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    char *sql = s_print (format, args);
    va_end (args);

    if (self->request->dry_run)
        administrator_say (self, TXC_RM_SAY_SQL, "%s;", sql);
    else
        PQclear (administrator_query (self, NULL, sql, 0, NULL));
    free (sql);
}

bool administrator_ask (administrator_t *self, const char *sql, const char *param)
{
    PGresult *result = administrator_query (self, "?B", sql, param != NULL, &param);
    bool yes = pg_is_true (result, 0);
    PQclear (result);
    return yes;
}

static bool s_is_among (const char *value, const char *const *values)
{
    while (*values && strcmp (*values, value) != 0)
        values++;
    return *values != NULL;
}

bool administrator_finds (administrator_t *self, const char *table, const char *column,
                          const char *const *harmless)
{
    if (!administrator_ask (self, "SELECT to_regclass($1) IS NOT NULL", table))
        return false;

    char sql[128], *line;
    snprintf (sql, sizeof sql, "COPY %s (%s) TO STDOUT", table, column);
    PQclear (administrator_query (self, NULL, sql, 0, NULL));
    if (administrator_failed (self))
        return false;

    bool is_found = false;
    while (PQgetCopyData (self->pg, &line, false) > 0) {
        line[strcspn (line, "\n")] = '\0';
        if (!s_is_among (line, harmless))
            is_found = true;
        PQfreemem (line);
    }

    PGresult *end = PQgetResult (self->pg);
    if (!pg_ok (end))
        pg_fail (self->error, TXC_RM_ERROR, TXC_ERM, "cannot read %s: %.150s", table,
                 PQerrorMessage (self->pg));
    PQclear (end);
    return is_found;
}
