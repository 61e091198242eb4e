/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "cli/terminal.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/mem.h"
#include "os/system.h"

enum { SILENCE_MS = 1000, REDRAW_MS = 200, USUAL_WIDTH = 80 };

static const char s_erase_line[] = "\r\033[K";

/* --- colour and width --------------------------------------------------------------- */

static int s_descriptor (const FILE *stream)
{
    if (stream == stdout)
        return STDOUT_FILENO;
    return stream == stderr ? STDERR_FILENO : -1;
}

/* True if the descriptor is a terminal that understands escape sequences. */
static bool s_is_capable (int fd)
{
    const char *term = getenv ("TERM");
    return isatty (fd) && term && *term && strcmp (term, "dumb") != 0;
}

const char *tool_colour (const FILE *stream, tool_colour_t colour)
{
    static const char *const sequences[] = {[TOOL_PLAIN] = "\033[0m",
                                            [TOOL_BOLD] = "\033[1m",
                                            [TOOL_RED] = "\033[31m",
                                            [TOOL_YELLOW] = "\033[33m",
                                            [TOOL_GREEN] = "\033[32m"};
    const char *refusal = getenv ("NO_COLOR");
    return (refusal && *refusal) || !s_is_capable (s_descriptor (stream)) ? "" : sequences[colour];
}

bool tool_is_terminal (const FILE *stream)
{
    return isatty (s_descriptor (stream));
}

size_t tool_width (const FILE *stream)
{
    struct winsize size;
    return ioctl (s_descriptor (stream), TIOCGWINSZ, &size) == 0 ? size.ws_col : 0;
}

/* --- progress ------------------------------------------------------------------------ */

static struct {
    const char *text; /* NULL: the thread does not run */
    bool is_off;      /* the program's output would not erase the line */
    pthread_t thread;
    sem_t stop;
    uint64_t started_ms;
    /* The process group in which the program has started, or 0.  txctl lock run draws the line from a child
     * that is in another group. */
    pid_t job;
    pthread_mutex_t mutex; /* for the terminal, and for the following members */
    uint64_t written_ms;   /* when the program wrote last */
    bool is_inside_line;   /* the program has written a part of a line, such as a question */
    bool is_shown;
    char shown[120];
} s_progress = {.mutex = PTHREAD_MUTEX_INITIALIZER};

/* Returns how many bytes were written; fewer than size after an error. */
static size_t s_write_all (int fd, const char *bytes, size_t size)
{
    size_t done = 0;
    while (done < size) {
        ssize_t n = write (fd, bytes + done, size - done);
        if (n < 0 && errno != EINTR)
            break;
        if (n > 0)
            done += (size_t) n;
    }
    return done;
}

static void s_erase (void)
{
    if (s_progress.is_shown)
        s_write_all (STDERR_FILENO, s_erase_line, strlen (s_erase_line));
    s_progress.is_shown = false;
}

static void s_draw (void)
{
    char line[160], lasts[DURATION_SIZE];
    uint64_t now_ms = clock_ms();
    bool is_foreground = tcgetpgrp (STDERR_FILENO) == (s_progress.job ? s_progress.job : getpgrp());
    if (!is_foreground || s_progress.is_inside_line || now_ms - s_progress.written_ms < SILENCE_MS)
        return;

    snprintf (line, sizeof line, "%s ... %s", s_progress.shown,
              duration_format (now_ms - s_progress.started_ms, lasts));

    /* A line that the terminal has wrapped could not be erased. */
    size_t width = tool_width (stderr) ? tool_width (stderr) : USUAL_WIDTH;
    s_write_all (STDERR_FILENO, s_erase_line, strlen (s_erase_line));
    s_write_all (STDERR_FILENO, line, strnlen (line, width - 1));
    s_progress.is_shown = true;
}

static void *s_show_progress (void *unused)
{
    for (;;) {
        uint64_t until_ms = clock_wall_ms() + REDRAW_MS;
        struct timespec until = {(time_t) (until_ms / 1000), (long) (until_ms % 1000) * 1000000};
        if (sem_timedwait (&s_progress.stop, &until) == 0)
            return unused;
        pthread_mutex_lock (&s_progress.mutex);
        s_draw();
        pthread_mutex_unlock (&s_progress.mutex);
    }
}

void tool_progress_change (const char *text)
{
    pthread_mutex_lock (&s_progress.mutex);
    copy_text (s_progress.shown, sizeof s_progress.shown, text);
    pthread_mutex_unlock (&s_progress.mutex);
}

void tool_progress_start (const char *text)
{
    tool_progress_stop();
    if (!text || s_progress.is_off || !s_is_capable (STDERR_FILENO))
        return;

    s_progress.text = text;
    tool_progress_change (text);
    s_progress.started_ms = s_progress.written_ms = clock_ms();
    s_progress.is_inside_line = false;
    sem_init (&s_progress.stop, 0, 0);

    /* The thread inherits a full mask, because it must not take the program's signals. */
    sigset_t all, before;
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);
    if (pthread_create (&s_progress.thread, NULL, s_show_progress, NULL) != 0)
        s_progress.text = NULL;
    pthread_sigmask (SIG_SETMASK, &before, NULL);
}

const char *tool_progress_stop (void)
{
    const char *text = s_progress.text;
    if (!text)
        return NULL;

    sem_post (&s_progress.stop);
    pthread_join (s_progress.thread, NULL);
    sem_destroy (&s_progress.stop);
    s_progress.text = NULL;
    pthread_mutex_lock (&s_progress.mutex);
    s_erase();
    pthread_mutex_unlock (&s_progress.mutex);
    return text;
}

#ifdef __GLIBC__
static ssize_t s_write_output (void *fd, const char *bytes, size_t size)
{
    pthread_mutex_lock (&s_progress.mutex);
    s_erase();
    size_t done = s_write_all ((int) (intptr_t) fd, bytes, size);
    s_progress.written_ms = clock_ms();
    if (done > 0)
        s_progress.is_inside_line = bytes[done - 1] != '\n';
    pthread_mutex_unlock (&s_progress.mutex);
    return (ssize_t) done;
}

static void s_replace_stream (FILE **stream, int buffering)
{
    void *fd = (void *) (intptr_t) s_descriptor (*stream);
    FILE *replacement = fopencookie (fd, "w", (cookie_io_functions_t){.write = s_write_output});
    if (!replacement)
        return;
    setvbuf (replacement, NULL, buffering, BUFSIZ);
    *stream = replacement;
}

void tool_progress_yield_to_output (void)
{
    if (!s_is_capable (STDERR_FILENO))
        return;
    s_progress.job = getpgrp();
    s_replace_stream (&stdout, isatty (STDOUT_FILENO) ? _IOLBF : _IOFBF);
    s_replace_stream (&stderr, _IONBF);
}
#else
void tool_progress_yield_to_output (void)
{
    s_progress.is_off = true;
}
#endif

/* --- passwords --------------------------------------------------------------------- */

char *tool_ask_password (const char *prompt)
{
    if (!isatty (STDIN_FILENO))
        return NULL;
    const char *progress = tool_progress_stop();
    char *password = getpass (prompt);
    tool_progress_start (progress);
    return password;
}
