/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "daemon/crash.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"

enum { NAME_MAX_SIZE = 96, POINTS_MAX = 256, SENT_MAX = 64, FLUSH_NS = 100000000 };

typedef struct s_point {
    const char *where, *what;
    bool seen;
} s_point_t;

/* A point at which the process is to be killed or stopped. */
typedef struct s_target {
    char name[NAME_MAX_SIZE];
    unsigned long count; /* visits that remain until the signal; 0: not armed, or already fired */
    int signal;
} s_target_t;

bool crash_armed;

static pthread_mutex_t s_lock = PTHREAD_MUTEX_INITIALIZER; /* protects the next four variables */
static s_point_t s_points[POINTS_MAX];
static size_t s_n_points;
static s_target_t s_stop = {.signal = SIGSTOP}, s_kill = {.signal = SIGKILL};
static int s_hits_fd = -1;

static _Thread_local const char *s_sent[SENT_MAX]; /* types handed to the network and not flushed yet */
static _Thread_local size_t s_n_sent;

void crash_list (const crash_set_t *sets)
{
    for (; sets->where; sets++)
        for (const char *const *what = sets->whats; *what; what++)
            printf ("%s.%s\n", sets->where, *what);
}

static char *s_format (const char *where, const char *what, char *name)
{
    int size = snprintf (name, NAME_MAX_SIZE, "%s.%s", where, what);
    ASSERT (size > 0 && size < NAME_MAX_SIZE);
    return name;
}

static bool s_knows (const char *wanted)
{
    char name[NAME_MAX_SIZE];
    for (size_t i = 0; i < s_n_points; i++)
        if (strcmp (s_format (s_points[i].where, s_points[i].what, name), wanted) == 0)
            return true;
    return false;
}

/* Arms the target with a point, which is given as "NAME" or "NAME:COUNT". */
static int s_arm (s_target_t *target, const char *text, errinfo_t *error)
{
    if (!text)
        return TXC_OK;

    const char *colon = strchr (text, ':');
    size_t size = colon ? (size_t) (colon - text) : strlen (text);
    char *end = NULL;
    unsigned long count = colon ? strtoul (colon + 1, &end, 10) : 1;
    if (colon && (*end || end == colon + 1 || count == 0 || colon[1] == '-'))
        return error_set (error, TXC_ECONFIG, "'%s': the count after ':' must be a number from 1", text);
    if (size >= sizeof target->name)
        return error_set (error, TXC_ECONFIG, "'%s' is not a crash point", text);

    memcpy (target->name, text, size);
    target->name[size] = 0;
    if (!s_knows (target->name))
        return error_set (error, TXC_ECONFIG,
                          "'%s' is not a crash point; --list-crash-points prints all names", target->name);
    target->count = count;
    return TXC_OK;
}

int crash_init (const crash_set_t *sets, const char *kill_at, const char *stop_at, errinfo_t *error)
{
    for (; sets->where; sets++) {
        for (const char *const *what = sets->whats; *what; what++) {
            ASSERT (s_n_points < POINTS_MAX);
            s_points[s_n_points++] = (s_point_t){sets->where, *what, false};
        }
    }

    int rc = s_arm (&s_kill, kill_at, error);
    if (rc == TXC_OK)
        rc = s_arm (&s_stop, stop_at, error);
    if (rc)
        return rc;

    const char *file = getenv ("TXC_CRASH_HITS");
    if (file && file[0]) {
        s_hits_fd = open (file, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
        if (s_hits_fd < 0)
            return error_set (error, TXC_ECONFIG, "TXC_CRASH_HITS: %s: %s", file, strerror (errno));
    }
    crash_armed = s_kill.count || s_stop.count || s_hits_fd >= 0;
    return TXC_OK;
}

/* Notes the first visit of a point in the file of hits.  The lock is held. */
static void s_note (const char *where, const char *what, const char *name)
{
    for (size_t i = 0; i < s_n_points; i++) {
        s_point_t *point = &s_points[i];
        if (point->seen || strcmp (point->where, where) != 0 || strcmp (point->what, what) != 0)
            continue;
        point->seen = true;
        if (s_hits_fd < 0)
            return;

        char line[NAME_MAX_SIZE + 1];
        int size = snprintf (line, sizeof line, "%s\n", name);
        ssize_t written = write (s_hits_fd, line, (size_t) size);
        (void) written; /* a test that misses the line fails by itself */
        return;
    }
}

/* Counts a visit of a point, and raises the signal after delay_ns if the count is reached.  While a stop is
 * pending, visits of the kill point do not count.  The process stops with the lock held, so that no other
 * thread reaches the kill point first.  The signal goes to this thread, because with a signal to the process
 * this thread could run on until another one has handled it. */
static void s_visit (const char *where, const char *what, long delay_ns)
{
    char name[NAME_MAX_SIZE];
    s_format (where, what, name);
    pthread_mutex_lock (&s_lock);
    s_note (where, what, name);
    s_target_t *target = s_stop.count ? &s_stop : &s_kill;
    if (target->count && strcmp (name, target->name) == 0 && --target->count == 0) {
        nanosleep (&(struct timespec){.tv_nsec = delay_ns}, NULL);
        raise (target->signal);
    }
    pthread_mutex_unlock (&s_lock);
}

void crash_hit (const char *where, const char *what)
{
    s_visit (where, what, 0);
}

void crash_hit_send (const char *type)
{
    crash_hit ("send.before", type);
    for (size_t i = 0; i < s_n_sent; i++)
        if (strcmp (s_sent[i], type) == 0)
            return;
    ASSERT (s_n_sent < SENT_MAX);
    s_sent[s_n_sent++] = type;
}

void crash_hit_sent (void)
{
    for (size_t i = 0; i < s_n_sent; i++)
        s_visit ("send.after", s_sent[i], FLUSH_NS);
    s_n_sent = 0;
}
