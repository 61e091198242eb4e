/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The session's program prints a line for each row, with tabs between the values.  It writes a zero byte, a
 * tab, a newline and a backslash with the escapes of SQL, and all other bytes as they are.  Each row that is
 * asked for here begins with the value "r", and the line "e" follows the last row of a result.
 */
#include "config.h"

#include "txctl/dump_rows.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "txctl/files.h"

/* An INSERT ends with the row that makes it longer than this. */
enum { STATEMENT_SIZE = 1000000 };

/* How a column is read and written.  The queries of the catalog return these letters. */
typedef enum form : char {
    FORM_TEXT = 't',    /* the server's text, in quotes; also for numbers and times */
    FORM_LATIN1 = 'l',  /* the same after a conversion to UTF-8, which keeps each byte of latin1 */
    FORM_WIDENED = 'w', /* a FLOAT as a DOUBLE, of which the server prints all digits */
    FORM_NUMBER = 'n',  /* an ENUM or a SET as its number, without quotes */
    FORM_BYTES = 'b'    /* hexadecimal digits */
} form_t;

/* Whether a table has the history of system versioning. */
typedef enum history : char { HISTORY_NONE = 'n', HISTORY_KEPT = 'h' } history_t;

/* The query for the rows of one table. */
typedef struct plan {
    text_t names, values; /* the lists for INSERT and for SELECT */
    buffer_t forms;       /* a form_t for each column */
} plan_t;

/* --- the session -------------------------------------------------------------------------------------- */

static bool s_cannot_write (void)
{
    fprintf (stderr, "cannot write the dump: %s\n", strerror (errno));
    return false;
}

/* Ends the statement that the caller has written, and sends it. */
static bool s_send (const dump_rows_t *self)
{
    fputs (";\nSELECT 'e';\n", self->queries);
    return fflush (self->queries) == 0;
}

typedef enum line { LINE_ROW, LINE_END, LINE_LOST } line_t;

/* Reads the first letter of a line.  In a row, a tab or the newline comes next. */
static line_t s_begin_line (const dump_rows_t *self)
{
    int first = getc_unlocked (self->answers);
    if (first == 'r')
        return LINE_ROW;
    if (first == 'e' && getc_unlocked (self->answers) == '\n')
        return LINE_END;
    if (first != EOF)
        fputs ("the client program's output has an unknown format: check its option file\n", stderr);
    return LINE_LOST;
}

/* Returns the next byte of a value, or EOF behind its last one.  The separator stays unread. */
static int s_next_byte (FILE *answers)
{
    int byte = getc_unlocked (answers);
    if (byte == '\t' || byte == '\n') {
        ungetc (byte, answers);
        return EOF;
    }
    if (byte != '\\')
        return byte;

    switch (byte = getc_unlocked (answers)) {
    case '0':
        return '\0';
    case 't':
        return '\t';
    case 'n':
        return '\n';
    default:
        return byte;
    }
}

/* Sends a query whose rows have a letter and a name as their second value.  Adds each of these to the list,
 * with a zero byte behind it. */
static bool s_read_names (const dump_rows_t *self, buffer_t *list)
{
    line_t line = s_send (self) ? s_begin_line (self) : LINE_LOST;
    for (; line == LINE_ROW; line = s_begin_line (self)) {
        getc_unlocked (self->answers);
        for (int byte; (byte = s_next_byte (self->answers)) != EOF;)
            buffer_add (list, &(char){(char) byte}, 1);
        buffer_add (list, "", 1);
        getc_unlocked (self->answers);
    }
    return line == LINE_END;
}

#define EACH_NAME(list, entry)                                                                               \
    for (const char *entry = (const char *) (list).bytes;                                                    \
         (list).size > 0 && entry < (const char *) (list).bytes + (list).size; entry += strlen (entry) + 1)

/* The settings undo defaults of the server that would change the values, or cut a result short. */
bool dump_rows_begin (const dump_rows_t *self)
{
    fputs ("SET SESSION sql_mode = '', time_zone = '+00:00', character_set_results = binary,"
           " sql_select_limit = 18446744073709551615, sql_big_selects = 1, net_write_timeout = 86400,"
           " wait_timeout = 86400 /*!80000 , max_execution_time = 0 */ /*M! , max_statement_time = 0,"
           " idle_transaction_timeout = 0, idle_readonly_transaction_timeout = 0 */;\n"
           "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;\n"
           "START TRANSACTION WITH CONSISTENT SNAPSHOT;\n"
           "SAVEPOINT unlocked",
           self->queries);
    return s_send (self) && s_begin_line (self) == LINE_END;
}

/* --- SQL ---------------------------------------------------------------------------------------------- */

static void s_write_name (FILE *out, const char *name)
{
    fputc ('`', out);
    for (; *name; name++) {
        if (*name == '`')
            fputc ('`', out);
        fputc (*name, out);
    }
    fputc ('`', out);
}

/* Writes one byte of a text in quotes.  A program that loads the dump can drop a carriage return. */
static void s_write_character (FILE *out, int byte)
{
    static const char escapes[] = {
        ['\0'] = '0', ['\n'] = 'n', ['\r'] = 'r', [26] = 'Z', ['\''] = '\'', ['\\'] = '\\'};
    if (byte < (int) sizeof escapes && escapes[byte]) {
        putc_unlocked ('\\', out);
        byte = escapes[byte];
    }
    putc_unlocked (byte, out);
}

/* --- the columns of a table --------------------------------------------------------------------------- */

/* The program prints NULL like the text "NULL", so each value follows a flag. */
static void s_add_column (plan_t *plan, form_t form, const char *name)
{
    fputs (plan->forms.size > 0 ? ", " : "", plan->names.out);
    s_write_name (plan->names.out, name);
    buffer_add (&plan->forms, &form, sizeof form);

    FILE *values = plan->values.out;
    fputs (", ", values);
    s_write_name (values, name);
    fputs (" <=> NULL, ", values);
    if (form == FORM_WIDENED || form == FORM_NUMBER)
        fputs ("CAST(", values);
    else if (form == FORM_LATIN1)
        fputs ("CONVERT(", values);
    s_write_name (values, name);
    if (form == FORM_WIDENED)
        fputs (" AS DOUBLE)", values);
    else if (form == FORM_NUMBER)
        fputs (" AS UNSIGNED)", values);
    else if (form == FORM_LATIN1)
        fputs (" USING utf8mb4)", values);
}

/* The server computes generated columns again, except those for the period of a row's version.  These get the
 * letter "p", or "x" if they have numbers of transactions. */
static const char s_columns[] =
    "SELECT 'r', CONCAT(CASE"
    " WHEN generation_expression IN ('ROW START', 'ROW END') THEN IF(data_type = 'timestamp', 'p', 'x')"
    " WHEN " DUMP_HAS_EMPTY_MEMBER " THEN 'n'"
    " WHEN data_type = 'float' THEN 'w' WHEN character_set_name = 'latin1' THEN 'l'"
    " WHEN character_set_name NOT LIKE 'utf8%' THEN 'b'"
    " WHEN data_type REGEXP 'binary|blob|^bit|^geom|point|linestring|polygon|vector' THEN 'b'"
    " ELSE 't' END, column_name) FROM information_schema.columns"
    " WHERE COALESCE(generation_expression, '') IN ('', 'ROW START', 'ROW END')"
    " AND table_schema = DATABASE() AND table_name = '";

static bool s_plan (const dump_rows_t *self, const char *table, history_t history, plan_t *plan)
{
    fputs (s_columns, self->queries);
    for (const char *at = table; *at; at++)
        s_write_character (self->queries, (unsigned char) *at);
    fputs ("' ORDER BY ordinal_position", self->queries);

    buffer_t columns = {};
    bool is_read = s_read_names (self, &columns), has_period = false, has_numbers = false;
    EACH_NAME (columns, column) {
        has_period |= *column == 'p';
        has_numbers |= *column == 'x';
        s_add_column (plan, *column == 'p' ? FORM_TEXT : (form_t) *column, column + 1);
    }
    free (columns.bytes);

    /* The catalog does not list the columns of the period if the server has added them itself. */
    if (history == HISTORY_KEPT && !has_period) {
        s_add_column (plan, FORM_TEXT, "row_start");
        s_add_column (plan, FORM_TEXT, "row_end");
    }
    if (has_numbers)
        fprintf (stderr, "the table %s has a history by transactions, which no dump can restore\n", table);
    return is_read && !has_numbers;
}

/* --- the rows of a table ------------------------------------------------------------------------------ */

/* Copies a value, with its flag and the tabs before both.  Returns the most bytes that it has written. */
static size_t s_copy_value (const dump_rows_t *self, form_t form)
{
    static const char digits[] = "0123456789ABCDEF";
    size_t size = sizeof "NULL";
    getc_unlocked (self->answers);
    bool is_null = getc_unlocked (self->answers) == '1';
    getc_unlocked (self->answers);
    if (is_null) {
        while (s_next_byte (self->answers) != EOF)
            continue;
        fputs ("NULL", self->dump);
        return size;
    }

    const char *quote = form == FORM_NUMBER ? "" : "'";
    fputs (form == FORM_BYTES ? "X'" : quote, self->dump);
    for (int byte; (byte = s_next_byte (self->answers)) != EOF; size += 2) {
        if (form == FORM_BYTES) {
            putc_unlocked (digits[byte >> 4], self->dump);
            putc_unlocked (digits[byte & 15], self->dump);
        } else
            s_write_character (self->dump, byte);
    }
    fputs (quote, self->dump);
    return size;
}

static bool s_copy_rows (const dump_rows_t *self, const char *table, const plan_t *plan)
{
    size_t size = 0; /* of the open statement */
    line_t line;
    while ((line = s_begin_line (self)) == LINE_ROW) {
        if (size == 0) {
            fputs ("INSERT INTO ", self->dump);
            s_write_name (self->dump, table);
            fprintf (self->dump, " (%s) VALUES", plan->names.bytes);
        }

        fputs (size == 0 ? "\n(" : ",\n(", self->dump);
        size += sizeof ",\n()";
        for (size_t i = 0; i < plan->forms.size; i++) {
            if (i > 0)
                putc_unlocked (',', self->dump);
            size += s_copy_value (self, (form_t) plan->forms.bytes[i]);
        }
        putc_unlocked (')', self->dump);
        if (getc_unlocked (self->answers) != '\n')
            return false;
        if (ferror (self->dump))
            return s_cannot_write();

        if (size > STATEMENT_SIZE) {
            fputs (";\n", self->dump);
            size = 0;
        }
    }
    fputs (size > 0 ? ";\n" : "", self->dump);
    return line == LINE_END;
}

/* The rollback releases the table's metadata lock, and keeps the snapshot. */
static bool s_ask_for_rows (const dump_rows_t *self, const char *table, history_t history, const plan_t *plan)
{
    fprintf (self->queries, "SELECT /*M! SQL_NO_CACHE */ 'r'%s FROM ", plan->values.bytes);
    s_write_name (self->queries, table);
    fputs (history == HISTORY_KEPT ? " FOR SYSTEM_TIME ALL" : "", self->queries);
    fputs (";\nROLLBACK TO SAVEPOINT unlocked", self->queries);
    return s_send (self);
}

static bool s_write_table (const dump_rows_t *self, const char *table, history_t history)
{
    fprintf (stderr, DUMP_TABLE_MESSAGE "%.*s\n", (int) strcspn (table, "\n"), table);
    plan_t plan = {};
    text_open (&plan.names);
    text_open (&plan.values);
    bool is_planned = s_plan (self, table, history, &plan);
    text_close (&plan.names);
    text_close (&plan.values);

    bool has_history = history == HISTORY_KEPT;
    fputs (has_history ? "SET system_versioning_insert_history = 1;\n" : "", self->dump);
    bool is_written =
        is_planned && s_ask_for_rows (self, table, history, &plan) && s_copy_rows (self, table, &plan);
    fputs (has_history ? "SET system_versioning_insert_history = DEFAULT;\n" : "", self->dump);

    free (plan.names.bytes);
    free (plan.values.bytes);
    free (plan.forms.bytes);
    return is_written;
}

/* --- all tables --------------------------------------------------------------------------------------- */

/* The dump programs leave out the rows of these engines, too, because they are stored elsewhere. */
static const char s_tables[] =
    "SELECT 'r', CONCAT(IF(table_type = 'SYSTEM VERSIONED', 'h', 'n'), table_name)"
    " FROM information_schema.tables WHERE table_schema = DATABASE()"
    " AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND UPPER(COALESCE(engine, '')) NOT IN"
    " ('MRG_MYISAM', 'FEDERATED', 'CONNECT', 'OQGRAPH', 'SPIDER', 'VP', 'S3') ORDER BY table_name";

/* These are the settings under which the dump programs let their rows be loaded. */
static const char s_opening[] =
    "\n/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;\n"
    "/*!40101 SET @OLD_CHARACTER_SET_RESULTS=@@CHARACTER_SET_RESULTS */;\n"
    "/*!40101 SET @OLD_COLLATION_CONNECTION=@@COLLATION_CONNECTION */;\n"
    "/*!40101 SET NAMES utf8mb4 */;\n"
    "/*!40103 SET @OLD_TIME_ZONE=@@TIME_ZONE */;\n"
    "/*!40103 SET TIME_ZONE='+00:00' */;\n"
    "/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */;\n"
    "/*!40014 SET @OLD_FOREIGN_KEY_CHECKS=@@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS=0 */;\n"
    "/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES' */;\n";
static const char s_closing[] = "/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;\n"
                                "/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;\n"
                                "/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;\n"
                                "/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;\n"
                                "/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;\n"
                                "/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;\n"
                                "/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;\n\n";

bool dump_rows_list_tables (const dump_rows_t *self, buffer_t *tables)
{
    fputs (s_tables, self->queries);
    return s_read_names (self, tables);
}

bool dump_rows_write (const dump_rows_t *self, const buffer_t *tables)
{
    bool is_written = true;
    fputs (s_opening, self->dump);
    EACH_NAME (*tables, table)
        is_written = is_written && s_write_table (self, table + 1, (history_t) *table);
    fputs (s_closing, self->dump);
    return is_written && ((fflush (self->dump) == 0 && !ferror (self->dump)) || s_cannot_write());
}
