/* SPDX-License-Identifier: Apache-2.0 */
/*
 * silence.c - notices a server whose machine has gone, without TCP_USER_TIMEOUT.
 *
 * That option also ends a connection whose server is alive but does not read, as while a COPY waits for a
 * lock. So a connection for branches leaves only its keepalives to the kernel.  The plugin itself looks for
 * data that the server's machine has not acknowledged.
 */
#include <config.h>

#include "pgsql/connection/connection.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

/* Returns 0 if the socket lacks this option, as a Unix socket does. */
static int s_get (int fd, int option)
{
    int value = 0;
    socklen_t size = sizeof value;
    return getsockopt (fd, IPPROTO_TCP, option, &value, &size) == 0 ? value : 0;
}

static void s_set (int fd, int option, int value)
{
    setsockopt (fd, IPPROTO_TCP, option, &value, sizeof value);
}

void pg_allow_pauses (PGconn *pg)
{
    enum { PROBES_MAX = 127 }; /* of Linux */
    int fd = PQsocket (pg), limit_s = (s_get (fd, TCP_USER_TIMEOUT) + 999) / 1000;
    if (limit_s <= 0)
        return;

    /* The keepalives must give up after the same time as before. */
    int probing_s = limit_s - s_get (fd, TCP_KEEPIDLE), interval_s = s_get (fd, TCP_KEEPINTVL);
    if (interval_s <= probing_s / PROBES_MAX)
        s_set (fd, TCP_KEEPINTVL, interval_s = probing_s / PROBES_MAX + 1);
    s_set (fd, TCP_KEEPCNT, probing_s > 0 ? (probing_s + interval_s - 1) / interval_s : 1);
    s_set (fd, TCP_USER_TIMEOUT, 0);
}

/* Returns the connection's tcp_user_timeout, or 0. */
static uint64_t s_limit_ms (PGconn *pg)
{
    uint64_t limit_ms = 0;
    PQconninfoOption *options = PQconninfo (pg);
    for (const PQconninfoOption *option = options; option && option->keyword; option++)
        if (option->val && strcmp (option->keyword, "tcp_user_timeout") == 0)
            limit_ms = strtoull (option->val, NULL, 10);
    PQconninfoFree (options);
    return limit_ms;
}

void pg_end_if_silent (PGconn *pg, uint64_t waited_ms)
{
    struct tcp_info info;
    socklen_t size = sizeof info;
    int fd = PQsocket (pg);
    if (getsockopt (fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0)
        return;

    /* A server that does not read is probed ever more seldom.  The answer to one probe can be on its way. */
    if (info.tcpi_retransmits == 0 && info.tcpi_probes < 2)
        return;
    uint64_t limit_ms = s_limit_ms (pg);
    if (limit_ms == 0 || waited_ms < limit_ms || info.tcpi_last_ack_recv < limit_ms)
        return;

    s_set (fd, TCP_USER_TIMEOUT, 1); /* The kernel must not deliver the rest when the network is back. */
    shutdown (fd, SHUT_RDWR);
}
