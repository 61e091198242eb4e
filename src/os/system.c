/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "os/system.h"

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <signal.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"

static uint64_t s_clock (clockid_t id, uint64_t per_second)
{
    struct timespec now;
    int rc = clock_gettime (id, &now);
    ASSERT (rc == 0);
    return (uint64_t) now.tv_sec * per_second + (uint64_t) now.tv_nsec / (1000000000 / per_second);
}

/* A lease goes on while the machine is suspended. */
uint64_t clock_ms (void)
{
    return s_clock (CLOCK_BOOTTIME, 1000);
}

uint64_t clock_us (void)
{
    return s_clock (CLOCK_MONOTONIC, 1000000);
}

uint64_t clock_wall_ms (void)
{
    return s_clock (CLOCK_REALTIME, 1000);
}

/* Without this, glibc would move blocks of up to 32 MB into its heaps, and keep them after they are freed. */
static void s_map_large_blocks (void)
{
#ifdef M_MMAP_THRESHOLD
    mallopt (M_MMAP_THRESHOLD, 2 << 20);
#endif
}

/* malloc_trim cannot shrink the end of a heap that glibc has made for a thread. */
void memory_use_one_heap (void)
{
#ifdef M_ARENA_MAX
    mallopt (M_ARENA_MAX, 1);
    mallopt (M_TRIM_THRESHOLD, 4 << 20);
#endif
    s_map_large_blocks();
}

/* A small block in one of glibc's fast bins is merged with the free memory around it only later.  If that
 * happens at the end of a thread's heap, neither free nor malloc_trim shrinks this heap, of up to 64 MB. */
void memory_use_thread_heaps (void)
{
#ifdef M_MXFAST
    mallopt (M_MXFAST, 0);
#endif
    s_map_large_blocks();
}

void memory_give_back (uint64_t now_ms)
{
#ifdef __GLIBC__
    enum { PAUSE_MS = 5000 };
    static uint64_t due_ms;
    if (now_ms < due_ms)
        return;
    due_ms = now_ms + PAUSE_MS;
    malloc_trim (0);
#else
    (void) now_ms;
#endif
}

uint64_t random64 (void)
{
    uint64_t value = 0;
    while (value == 0) {
        ssize_t rc = getrandom (&value, sizeof value, 0);
        ASSERT (rc == sizeof value || errno == EINTR);
    }
    return value;
}

/* The file is read-only, so that a tool still notices that its output is lost. */
void standard_files_reserve (void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl (fd, F_GETFD) < 0 && open ("/dev/null", O_RDONLY) != fd)
            return;
}

void signals_block (sigset_t *set)
{
    sigemptyset (set);
    sigaddset (set, SIGTERM);
    sigaddset (set, SIGINT);
    sigaddset (set, SIGHUP);
    pthread_sigmask (SIG_BLOCK, set, NULL);
}

int signals_open (void)
{
    sigset_t set;
    signal (SIGPIPE, SIG_IGN);
    signals_block (&set);
    return signalfd (-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
}

int signals_next (int fd)
{
    struct signalfd_siginfo info;
    return read (fd, &info, sizeof info) == sizeof info ? (int) info.ssi_signo : 0;
}
