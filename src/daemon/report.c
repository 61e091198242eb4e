/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "daemon/report.h"

#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/txc_codes.h"
#include "os/system.h"

enum { LINE_SIZE = 2048, LINES_IN_WINDOW = 5, WINDOW_MS = 10000 };

static const char *s_name = "txcoord";
static bool s_to_journal;
static _Atomic int s_level = REPORT_INFO;

/* Returns a transaction's label.  Only s_label_thread may call this function. */
static const char *(*s_label) (const gtrid_t *gtrid);
static pthread_t s_label_thread;

static const struct {
    const char *text;
    report_level_t level;
} s_levels[] = {{"error", REPORT_ERROR},
                {"warning", REPORT_WARNING},
                {"notice", REPORT_NOTICE},
                {"info", REPORT_INFO},
                {"debug", REPORT_DEBUG}};

static const char *s_level_name (report_level_t level)
{
    for (size_t i = 0; i < sizeof s_levels / sizeof *s_levels; i++)
        if (s_levels[i].level == level)
            return s_levels[i].text;
    return "?";
}

void report_init (const char *name)
{
    s_name = name;
    s_to_journal = getenv ("JOURNAL_STREAM") != NULL;
}

void report_set_label (const char *(*label) (const gtrid_t *gtrid))
{
    s_label_thread = pthread_self();
    s_label = label;
}

void report_set_level (report_level_t level)
{
    s_level = (int) level;
}

bool report_is_on (report_level_t level)
{
    return (int) level <= s_level;
}

bool report_level_parse (const char *text, report_level_t *level)
{
    for (size_t i = 0; i < sizeof s_levels / sizeof *s_levels; i++) {
        if (strcmp (s_levels[i].text, text) == 0) {
            *level = s_levels[i].level;
            return true;
        }
    }
    return false;
}

/* Writes the beginning of a line, and returns its size.  The journal has the time and the name itself, and
 * gets only the level: "<6>".  Otherwise it is "2026-01-31T12:00:00.123Z txcoord info: ". */
static size_t s_prefix (char *line, size_t size, report_level_t level)
{
    if (s_to_journal)
        return (size_t) snprintf (line, size, "<%d>", (int) level);

    struct timespec now;
    struct tm utc;
    clock_gettime (CLOCK_REALTIME, &now);
    gmtime_r (&now.tv_sec, &utc);
    size_t used = strftime (line, size, "%Y-%m-%dT%H:%M:%S", &utc);
    return used + (size_t) snprintf (line + used, size - used,
                                     ".%03dZ %s %s: ", (int) (now.tv_nsec / 1000000), s_name,
                                     s_level_name (level));
}

static void s_write (report_level_t level, const gtrid_t *gtrid, const char *format, va_list args)
{
    int saved = errno; /* the caller may still need errno */
    char line[LINE_SIZE], suffix[sizeof " gtrid= ()" + GTRID_MAX + LABEL_MAX + 1], text[GTRID_MAX + 1];
    int suffix_size = 0;
    if (gtrid && !gtrid_is_none (gtrid)) {
        const char *label = s_label && pthread_equal (pthread_self(), s_label_thread) ? s_label (gtrid) : "";
        suffix_size = snprintf (suffix, sizeof suffix, " gtrid=%s%s%s%s", gtrid_format (gtrid, text),
                                *label ? " (" : "", label, *label ? ")" : "");
    }

    size_t used = s_prefix (line, sizeof line, level);
    size_t room = sizeof line - used - (size_t) suffix_size - 1; /* 1 for the line break */
    int size = vsnprintf (line + used, room, format, args);
    size_t end = used;
    if (size > 0)
        end += (size_t) size < room ? (size_t) size : room - 1;

    /* A text can come from a peer, who must not forge further lines with control characters. */
    for (size_t i = used; i < end; i++)
        if ((unsigned char) line[i] < ' ' || line[i] == 0x7f)
            line[i] = ' ';

    memcpy (line + end, suffix, (size_t) suffix_size);
    end += (size_t) suffix_size;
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
