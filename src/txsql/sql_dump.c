/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_dump.h"

#include <string.h>

/* The starts of lines.  --skip-comments leaves only the last three, and --compact only the last two. */
static const struct {
    const char *header, *trailer;
    bool is_once; /* in a dump */
} s_marks[] = {
    {"-- PostgreSQL database dump", "-- PostgreSQL database dump complete", true},
    {"-- PostgreSQL database cluster dump", "-- PostgreSQL database cluster dump complete", true},
    {"\\restrict ", "\\unrestrict ", true},
    {"-- MariaDB dump ", "-- Dump completed", true},
    {"-- MySQL dump ", "-- Dump completed", true},
    {"/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE", "/*!40101 SET SQL_MODE=", false},
    {"/*M!999999\\- ", NULL, false},
    {"INSERT INTO `", NULL, false},
};

enum { MARKS = sizeof s_marks / sizeof *s_marks };

static bool s_begins (const sql_line_t *line, const char *text)
{
    return text && line->size >= strlen (text) && memcmp (line->text, text, strlen (text)) == 0;
}

void sql_dump_see (sql_dump_t *self, const sql_line_t *line)
{
    for (unsigned i = 0; i < MARKS; i++) {
        if (s_begins (line, s_marks[i].trailer)) {
            self->open &= ~(1u << i);
        } else if (s_begins (line, s_marks[i].header)) {
            if (s_marks[i].is_once && (self->open & 1u << i))
                self->missing = s_marks[i].trailer;
            if (s_marks[i].trailer)
                self->open |= 1u << i;
            self->is_dump = true;
        }
    }
}

const char *sql_dump_missing (const sql_dump_t *self)
{
    for (unsigned i = 0; i < MARKS; i++)
        if (self->open & 1u << i)
            return s_marks[i].trailer;
    return self->missing;
}
