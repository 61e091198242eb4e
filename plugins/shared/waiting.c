/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "shared/waiting.h"

#include <errno.h>
#include <time.h>
#include <fcntl.h>
#include <unistd.h>

static const txc_rm_loop_t *s_loop;

void waiting_use_loop (const txc_rm_loop_t *loop)
{
    s_loop = loop;
}

uint64_t waiting_now_ms (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return (uint64_t) now.tv_sec * 1000 + (uint64_t) now.tv_nsec / 1000000;
}

bool waiting_for (int fd, short events, int timeout_ms)
{
    if (s_loop)
        return s_loop->wait (fd, events, timeout_ms);

    struct pollfd polled = {.fd = fd, .events = events};
    int ready;
    while ((ready = poll (&polled, 1, timeout_ms)) < 0 && errno == EINTR)
        continue;
    return ready > 0;
}

void waiting_yield (void)
{
    if (s_loop)
        s_loop->yield();
}

void waiting_block (void (*call) (void *arg), void *arg)
{
    if (s_loop)
        s_loop->block (call, arg);
    else
        call (arg);
}

void waiting_release (int fd)
{
    int nowhere = fd < 0 ? -1 : open ("/dev/null", O_RDONLY | O_CLOEXEC);
    if (nowhere < 0)
        return;

    dup3 (nowhere, fd, O_CLOEXEC);
    close (nowhere);
}
