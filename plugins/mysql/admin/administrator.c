/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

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

bool administrator_is_online (const administrator_t *self)
{
    return self->conn && !administrator_failed (self);
}

literal_t administrator_literal (const char *name)
{
    literal_t literal;
    buffer_t sql = {0};
    my_append_hex (&sql, name, strlen (name));
    ASSERT (sql.size < sizeof literal.sql);
    memcpy (literal.sql, sql.bytes, sql.size + 1);
    free (sql.bytes);
    return literal;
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

void administrator_send (administrator_t *self, const char *sql, const char *shown)
{
    if (self->request->dry_run)
        administrator_say (self, TXC_RM_SAY_SQL,
                           strstr (sql, ";\n") ? "DELIMITER //\n%s//\nDELIMITER ;" : "%s;", sql);
    else if (!administrator_failed (self) && my_send (self->conn, sql, strlen (sql), self->error) == 0)
        my_read (self->conn, shown, self->error);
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
    administrator_send (self, sql, sql);
    free (sql);
}

bool administrator_ask (administrator_t *self, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    char *sql = s_print (format, args), value[8] = "";
    va_end (args);

    if (administrator_is_online (self))
        my_value (self->conn, sql, value, sizeof value, self->error);
    free (sql);
    return strcmp (value, "1") == 0;
}

bool administrator_has_table (administrator_t *self, const char *name)
{
    return administrator_ask (self,
                              "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = "
                              "DATABASE() AND TABLE_NAME = '%s'",
                              name);
}

void administrator_each (administrator_t *self, const char *shape, my_row_fn *row, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    char *sql = s_print (format, args);
    va_end (args);

    if (administrator_is_online (self))
        my_query (self->conn, sql, shape, row, self, self->error);
    free (sql);
}

/* my_query has read all rows before it calls this function. */
void administrator_change_row (void *self, char **values, const unsigned long *sizes)
{
    (void) sizes;
    if (values[0])
        administrator_change (self, "%s", values[0]);
}
