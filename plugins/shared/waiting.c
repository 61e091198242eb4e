#include "config.h"

#include "shared/waiting.h"

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <time.h>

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

/* --- OpenSSL ------------------------------------------------------------------------------ */

/* The client library of the database chooses the TLS library, so the plugin is not linked with one.  These
 * functions are NULL if that library is not OpenSSL. */
static unsigned long (*s_peek_error) (void);
static void (*s_clear_errors) (void);
static int (*s_pending) (const void *ssl);
static pthread_once_t s_once = PTHREAD_ONCE_INIT;

static void s_find_openssl (void)
{
    void *peek_error = dlsym (RTLD_DEFAULT, "ERR_peek_error");
    void *clear_errors = dlsym (RTLD_DEFAULT, "ERR_clear_error");
    void *pending = dlsym (RTLD_DEFAULT, "SSL_pending");
    memcpy (&s_peek_error, &peek_error, sizeof peek_error);
    memcpy (&s_clear_errors, &clear_errors, sizeof clear_errors);
    memcpy (&s_pending, &pending, sizeof pending);
}

void waiting_clear_thread (void)
{
    pthread_once (&s_once, s_find_openssl);
    /* ERR_clear_error visits all slots of the queue, also if the queue is empty. */
    if (s_peek_error && s_clear_errors && s_peek_error() != 0)
        s_clear_errors();
}

bool waiting_has_bytes (const void *ssl)
{
    pthread_once (&s_once, s_find_openssl);
    return ssl && s_pending && s_pending (ssl) > 0;
}
