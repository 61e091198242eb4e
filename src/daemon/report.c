/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "daemon/report.h"

#include <errno.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/quote.h"
#include "base/txc_codes.h"
#include "os/system.h"
#include "status/any_text.h"

/* JSON can double a message's size.  A pipe does not mix writes of up to 4,096 bytes. */
enum { MESSAGE_SIZE = 1750, LINE_SIZE = 4096 };
enum { LINES_IN_WINDOW = 5, WINDOW_MS = 10000 };

static const char *s_name = "txcoord";
static bool s_to_journal;
static _Atomic bool s_is_json;
static _Atomic int s_level = REPORT_INFO;

/* Returns a transaction's label. */
static _Thread_local const char *(*s_label) (const gtrid_t *gtrid);

static const char *const s_levels[] = {[REPORT_ERROR] = "error",
                                       [REPORT_WARNING] = "warning",
                                       [REPORT_NOTICE] = "notice",
                                       [REPORT_INFO] = "info",
                                       [REPORT_DEBUG] = "debug"};

void report_init (const char *name)
{
    s_name = name;
    s_to_journal = getenv ("JOURNAL_STREAM") != NULL;
}

void report_set_label (const char *(*label) (const gtrid_t *gtrid))
{
    s_label = label;
}

void report_set_level (report_level_t level)
{
    s_level = (int) level;
}

bool report_set_format (const char *format)
{
    bool is_json = strcmp (format, "json") == 0;
    if (!is_json && strcmp (format, "text") != 0)
        return false;
    s_is_json = is_json;
    return true;
}

bool report_is_on (report_level_t level)
{
    return (int) level <= s_level;
}

bool report_level_parse (const char *text, report_level_t *level)
{
    for (*level = REPORT_ERROR; *level <= REPORT_DEBUG; ++*level)
        if (strcmp (s_levels[*level], text) == 0)
            return true;
    return false;
}

/* What a line says. */
typedef struct entry {
    report_level_t level;
    char time[sizeof "2026-01-31T12:00:00.123Z"];
    char message[MESSAGE_SIZE];
    char gtrid[GTRID_MAX + 1]; /* empty if the line concerns no transaction */
    const char *label;
} entry_t;

static void s_format_time (entry_t *entry)
{
    struct timespec now;
    struct tm utc;
    clock_gettime (CLOCK_REALTIME, &now);
    gmtime_r (&now.tv_sec, &utc);
    size_t used = strftime (entry->time, sizeof entry->time, "%Y-%m-%dT%H:%M:%S", &utc);
    snprintf (entry->time + used, sizeof entry->time - used, ".%03uZ",
              (unsigned) (now.tv_nsec / 1000000) % 1000);
}

/* Both functions write a line without its end, and return its size.  The journal has the time and the name
 * itself. */
static size_t s_as_text (const entry_t *entry, char *line, size_t size)
{
    int used = 0;
    if (!s_to_journal)
        used = snprintf (line, size, "%s %s %s: ", entry->time, s_name, s_levels[entry->level]);

    used += snprintf (line + used, size - (size_t) used, "%s", entry->message);
    if (entry->gtrid[0])
        used += snprintf (line + used, size - (size_t) used, " gtrid=%s", entry->gtrid);
    if (entry->label[0])
        used += snprintf (line + used, size - (size_t) used, " (%s)", entry->label);
    return (size_t) used;
}

static size_t s_as_json (const entry_t *entry, char *line, size_t size)
{
    enum { TRACE_AT = 3, TRACE_SIZE = 32, SPAN_AT = 36, SPAN_SIZE = 16 }; /* in a traceparent */
    json_t *object = json_pack ("{ss ss ss so}", "time", entry->time, "level", s_levels[entry->level],
                                "daemon", s_name, "message", any_text (entry->message));
    if (entry->gtrid[0])
        json_object_set_new (object, "gtrid", json_string (entry->gtrid));

    size_t name_size = label_name_size (entry->label);
    if (name_size > 0)
        json_object_set_new (object, "name", json_stringn (entry->label, name_size));

    char traceparent[TRACEPARENT_SIZE + 1];
    label_traceparent (entry->label, traceparent);
    if (traceparent[0]) {
        json_object_set_new (object, "trace_id", json_stringn (traceparent + TRACE_AT, TRACE_SIZE));
        json_object_set_new (object, "span_id", json_stringn (traceparent + SPAN_AT, SPAN_SIZE));
    }

    size_t used = json_dumpb (object, line, size, JSON_COMPACT);
    json_decref (object);
    ASSERT (used <= size);
    return used;
}

static void s_write (report_level_t level, const gtrid_t *gtrid, const char *format, va_list args)
{
    int saved = errno; /* the caller may still need errno */
    entry_t entry = {.level = level, .label = ""};
    s_format_time (&entry);

    /* A text can come from a peer, who must not forge further lines with control characters. */
    char message[MESSAGE_SIZE];
    vsnprintf (message, sizeof message, format, args);
    quote_write (QUOTE_TERMINAL, message, entry.message, sizeof entry.message);

    if (gtrid && !gtrid_is_none (gtrid)) {
        gtrid_format (gtrid, entry.gtrid);
        if (s_label)
            entry.label = s_label (gtrid);
    }

    char line[LINE_SIZE];
    size_t end = s_to_journal ? (size_t) snprintf (line, sizeof line, "<%d>", (int) level) : 0;
    end += (s_is_json ? s_as_json : s_as_text) (&entry, line + end, sizeof line - end - 1);
    line[end++] = '\n';

    /* Each line is one write, so that the lines of several threads do not mix.  A failure cannot be reported
     * anywhere. */
    ssize_t written = write (STDERR_FILENO, line, end);
    (void) written;
    errno = saved;
}

void report_line (report_level_t level, const gtrid_t *gtrid, const char *format, ...)
{
    if (!report_is_on (level))
        return;
    va_list args;
    va_start (args, format);
    s_write (level, gtrid, format, args);
    va_end (args);
}

void report_limited (report_limit_t *limit, report_level_t level, const gtrid_t *gtrid, const char *format,
                     ...)
{
    if (!report_is_on (level))
        return;

    uint64_t now_ms = clock_ms(), window_ms = limit->window_ms;
    bool is_window_over = window_ms == 0 || now_ms - window_ms >= WINDOW_MS;
    if (is_window_over && atomic_compare_exchange_strong (&limit->window_ms, &window_ms, now_ms)) {
        limit->used = 0;
        uint32_t hidden = atomic_exchange (&limit->hidden, 0);
        if (hidden)
            report_line (level, NULL, "%u messages like the next one were not logged", hidden);
    }
    if (atomic_fetch_add (&limit->used, 1) >= LINES_IN_WINDOW) {
        limit->hidden++;
        return;
    }

    va_list args;
    va_start (args, format);
    s_write (level, gtrid, format, args);
    va_end (args);
}

void report_refused (void *unused, const msg_t *message, int code, const char *why)
{
    (void) unused;
    if (report_is_on (REPORT_DEBUG))
        report_line (REPORT_DEBUG, &message->gtrid, "%s refused: %s%s%s", msg_name (message->type), why,
                     code ? ": " : "", code ? txc_code_name (code) : "");
}
