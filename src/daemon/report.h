/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.h - what a daemon tells its operators: one line per event on stderr.
 *
 * Under systemd (JOURNAL_STREAM) a line starts with "<N>", the priority that
 * the journal understands; elsewhere with time, daemon and level.  A line that
 * concerns a transaction ends with gtrid=...  Thread-safe; never fails.
 */
#ifndef DAEMON_REPORT_H
#define DAEMON_REPORT_H

#include <stdatomic.h>
#include <stdint.h>

#include "base/id.h"
#include "core/protocol/message.h"

/* The numbers are syslog's. */
typedef enum report_level {
    REPORT_ERROR = 3,
    REPORT_WARNING = 4,
    REPORT_NOTICE = 5,
    REPORT_INFO = 6,
    REPORT_DEBUG = 7
} report_level_t;

/* The daemon's name; called once, first. */
void report_init (const char *name);

/* From now on, each line of this thread that names a transaction also shows the text that `label` returns for
 * it.  NULL turns this off. */
void report_set_label (const char *(*label) (const gtrid_t *gtrid));

/* format: "text", or "json" for one object in each line.  False if it is neither. */
bool report_set_format (const char *format);

void report_set_level (report_level_t level);
bool report_is_on (report_level_t level);

/* "error", "warning", "notice", "info", "debug".  False if text is none of them. */
bool report_level_parse (const char *text, report_level_t *level);

/* One line; gtrid may be NULL or none.  Line breaks and control characters in it are escaped. */
void report_line (report_level_t level, const gtrid_t *gtrid, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));

/* At level debug: a message that was not obeyed (update_refused_fn). */
void report_refused (void *unused, const msg_t *message, int code, const char *why);

/* Limits a message to 5 lines in 10 seconds, and later reports how many were left out.  Initialize it with
 * {0}.  Use one for each message that a peer can trigger. */
typedef struct report_limit {
    _Atomic uint64_t window_ms;
    _Atomic uint32_t used, hidden;
} report_limit_t;

void report_limited (report_limit_t *limit, report_level_t level, const gtrid_t *gtrid, const char *format,
                     ...) __attribute__ ((format (printf, 4, 5)));

#endif
