/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/ticket.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

enum { LINE_SIZE = 3072, NUMBER_SIZE = 17 };

static const char s_ticket[] = "txc-ticket-3", s_receipt[] = "txc-receipt-3";
static const char s_independent[] = "independent", s_serializable[] = "serializable", s_readers[] = "readers";

/* --- writing ------------------------------------------------------------------------------ */

typedef struct line {
    size_t size;
    char text[LINE_SIZE];
} line_t;

/* Appends a word and a space.  A database's words can have any bytes, so this replaces all below `least`. */
static void s_put_text (line_t *line, const char *text, char least)
{
    ASSERT (line->size + strlen (text) + 2 <= LINE_SIZE);
    for (const char *at = *text ? text : "?"; *at; at++)
        line->text[line->size++] = *at >= least && *at <= '~' ? *at : '?';
    line->text[line->size++] = ' ';
}

static void s_put_word (line_t *line, const char *word)
{
    s_put_text (line, word, '!');
}

static void s_put_number (line_t *line, uint64_t number)
{
    char word[NUMBER_SIZE];
    snprintf (word, sizeof word, "%" PRIx64, number);
    s_put_word (line, word);
}

static void s_put_head (line_t *line, const char *kind, const gtrid_t *gtrid, uint64_t call)
{
    char word[GTRID_MAX + 1];
    line->size = 0;
    s_put_word (line, kind);
    s_put_word (line, gtrid_format (gtrid, word));
    s_put_number (line, call);
}

/* A header must not end with a space. */
static blob_t *s_finish (line_t *line)
{
    while (line->text[line->size - 1] == ' ')
        line->text[--line->size] = '\0';
    return blob_new (line->text, line->size + 1);
}

blob_t *ticket_format (const ticket_t *self)
{
    line_t line;
    s_put_head (&line, s_ticket, &self->gtrid, self->call);
    s_put_number (&line, self->seal);
    if (self->has_repeatable_read)
        line.text[line.size++] = '0';
    s_put_number (&line, self->left_ms);
    s_put_number (&line, self->n_rms);
    for (uint64_t i = 0; i < self->n_rms; i++)
        s_put_word (&line, self->rms[i]);
    if (self->has_independent_calls)
        s_put_word (&line, s_independent);
    if (self->is_serializable)
        s_put_word (&line, s_serializable);
    return s_finish (&line);
}

blob_t *receipt_format (const receipt_t *self)
{
    line_t line;
    s_put_head (&line, s_receipt, &self->gtrid, self->call);
    s_put_number (&line, self->n_branches);
    for (uint64_t i = 0; i < self->n_branches; i++) {
        s_put_word (&line, self->branches[i].rm);
        s_put_number (&line, self->branches[i].token);
        s_put_number (&line, self->branches[i].voucher);
    }
    s_put_number (&line, (uint64_t) self->outcome);

    if (self->outcome != TXC_OK) {
        s_put_number (&line, self->error.code < 0 ? 0u - (uint32_t) self->error.code : 0);
        s_put_number (&line, (uint32_t) self->error.native);
        s_put_word (&line, self->error.sqlstate);
        s_put_word (&line, self->error.rm);
        s_put_text (&line, self->error.text, ' ');
    } else if (self->has_only_readers)
        s_put_word (&line, s_readers);
    return s_finish (&line);
}

/* --- reading ------------------------------------------------------------------------------ */

/* After a mistake, all further words are empty, and all numbers 0. */
typedef struct reader {
    const char *at;
    bool is_valid;
} reader_t;

static void s_require (reader_t *reader, bool condition)
{
    if (!condition)
        reader->is_valid = false;
}

static void s_get_word (reader_t *reader, char *word, size_t size)
{
    size_t length = strcspn (reader->at, " ");
    s_require (reader, length > 0 && length < size);
    word[0] = '\0';
    if (!reader->is_valid)
        return;

    copy_text (word, length + 1, reader->at);
    reader->at += length;
    if (*reader->at == ' ')
        reader->at++;
}

/* Reads the next word only if it is this one. */
static bool s_get_optional (reader_t *reader, const char *word)
{
    size_t length = strlen (word);
    if (strncmp (reader->at, word, length) != 0)
        return false;

    const char *rest = reader->at + length;
    bool has_more = rest[0] == ' ' && rest[1] != '\0';
    if (*rest && !has_more)
        return false;
    reader->at = has_more ? rest + 1 : rest;
    return true;
}

static uint64_t s_get_number (reader_t *reader, uint64_t least, uint64_t most)
{
    char word[NUMBER_SIZE];
    s_get_word (reader, word, sizeof word);
    s_require (reader, word[strspn (word, "0123456789abcdef")] == '\0');

    uint64_t number = strtoull (word, NULL, 16);
    s_require (reader, number >= least && number <= most);
    return reader->is_valid ? number : 0;
}

static void s_get_rm (reader_t *reader, char rm[RM_NAME_MAX + 1])
{
    s_get_word (reader, rm, RM_NAME_MAX + 1);
    s_require (reader, name_is_valid (rm));
}

static reader_t s_get_head (const char *text, const char *kind, gtrid_t *gtrid, uint64_t *call)
{
    reader_t reader = {.at = text ? text : "", .is_valid = true};
    for (const char *at = reader.at; *at; at++)
        s_require (&reader, *at >= ' ' && *at <= '~');

    char word[GTRID_MAX + 1];
    s_get_word (&reader, word, sizeof word);
    s_require (&reader, strcmp (word, kind) == 0);
    s_get_word (&reader, word, sizeof word);
    s_require (&reader, gtrid_parse (word, strlen (word), gtrid));
    *call = s_get_number (&reader, 0, UINT64_MAX);
    return reader;
}

bool ticket_parse (const char *text, ticket_t *self)
{
    reader_t reader = s_get_head (text, s_ticket, &self->gtrid, &self->call);
    self->seal = s_get_number (&reader, 0, UINT64_MAX);
    self->has_repeatable_read = *reader.at == '0';
    self->left_ms = s_get_number (&reader, 1, UINT32_MAX);
    self->n_rms = s_get_number (&reader, 0, BRANCHES_MAX);
    for (uint64_t i = 0; i < self->n_rms; i++)
        s_get_rm (&reader, self->rms[i]);

    self->has_independent_calls = s_get_optional (&reader, s_independent);
    self->is_serializable = s_get_optional (&reader, s_serializable);
    return reader.is_valid && !*reader.at;
}

static void s_get_error (reader_t *reader, errinfo_t *error)
{
    error->code = -(int) s_get_number (reader, 0, INT32_MAX);
    error->native = (int32_t) s_get_number (reader, 0, UINT32_MAX);

    s_get_word (reader, error->sqlstate, sizeof error->sqlstate);
    if (strchr (error->sqlstate, '?'))
        error->sqlstate[0] = '\0';

    s_get_word (reader, error->rm, sizeof error->rm);
    if (!name_is_valid (error->rm))
        error->rm[0] = '\0';
    copy_text (error->text, sizeof error->text, reader->at);
}

bool receipt_parse (const char *text, receipt_t *self)
{
    reader_t reader = s_get_head (text, s_receipt, &self->gtrid, &self->call);

    self->n_branches = s_get_number (&reader, 0, BRANCHES_MAX);
    for (uint64_t i = 0; i < self->n_branches; i++) {
        s_get_rm (&reader, self->branches[i].rm);
        self->branches[i].token = s_get_number (&reader, 1, UINT64_MAX);
        self->branches[i].voucher = s_get_number (&reader, 1, UINT64_MAX);
    }

    self->outcome = (int) s_get_number (&reader, 0, INT32_MAX);
    self->error = (errinfo_t){0};

    self->has_only_readers = self->outcome == TXC_OK && s_get_optional (&reader, s_readers);
    if (self->outcome == TXC_OK)
        return reader.is_valid && !*reader.at;

    s_get_error (&reader, &self->error);
    bool is_mixed = self->outcome == TXC_MIXED || self->outcome == TXC_HAZARD;
    return reader.is_valid && (is_mixed || self->outcome == TXC_ROLLED_BACK);
}

bool ticket_has_rm (const ticket_t *self, const char *rm)
{
    for (uint64_t i = 0; i < self->n_rms; i++)
        if (strcmp (self->rms[i], rm) == 0)
            return true;
    return false;
}
