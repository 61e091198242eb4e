/* SPDX-License-Identifier: Apache-2.0 */
/* deadline.c - waits for the server within a time limit, without blocking the agent's loop. */
#include <config.h>

#include "pgsql/connection/connection.h"

#include <sys/ioctl.h>

#include <openssl/ssl.h>

void pg_sleep_ms (uint32_t ms)
{
    waiting_for (-1, 0, (int) ms);
}

bool pg_wait (PGconn *pg, short events, uint64_t until_ms)
{
    enum { LOOK_MS = 1000 };
    uint64_t began_ms = waiting_now_ms();
    for (uint64_t now = began_ms; PQsocket (pg) >= 0 && now < until_ms; now = waiting_now_ms()) {
        if (now > began_ms)
            pg_end_if_silent (pg, now - began_ms);
        if (waiting_for (PQsocket (pg), events, until_ms - now < LOOK_MS ? (int) (until_ms - now) : LOOK_MS))
            return true;
    }
    return false;
}

/* Reserves some of the agent's memory for a row that is arriving.  libpq does not tell the size of a row in
 * advance, and one call can read all of it.  So the plugin asks for memory once the server has sent a full
 * buffer, but waits only briefly.  It waits without a limit if many more bytes pile up in the socket. */
static bool s_may_read_on (PGconn *pg, const txc_rm_sink_t *sink, pg_arrival_t *arrival)
{
    enum { SERVER_BUFFER = 8 << 10, MUCH = 64 << 10, ARRIVAL_MS = 20 };
    int unread;
    int rc = arrival->has_memory ? TXC_OK : TXC_ETIMEDOUT;
    if (!sink || !sink->expect_large || ioctl (PQsocket (pg), FIONREAD, &unread) != 0)
        return true;

    /* The first read only fills the buffer that libpq has, and that completes a small row. */
    if (!arrival->has_begun) {
        arrival->has_begun = true;
        return true;
    }

    if (rc != TXC_OK && arrival->size + (size_t) unread >= SERVER_BUFFER) {
        rc = sink->expect_large (sink->arg, ARRIVAL_MS);
        ioctl (PQsocket (pg), FIONREAD, &unread);
    }

    arrival->size += (size_t) unread;
    if (rc == TXC_ETIMEDOUT && arrival->size >= MUCH)
        rc = sink->expect_large (sink->arg, -1);
    arrival->has_memory = rc == TXC_OK;
    return rc != TXC_ECANCELED;
}

/* The server keeps the end of a row in its buffer while it computes the next one, or waits for a lock.  Other
 * results must not wait for that.  Returns true if more bytes have come. */
static bool s_await_rest (PGconn *pg, const txc_rm_sink_t *sink, pg_arrival_t *arrival)
{
    enum { STALL_MS = 100 };

    /* If the server pauses in the middle of the row, the memory is given back for other results. */
    arrival->has_memory = waiting_for (PQsocket (pg), POLLIN, STALL_MS);
    if (!arrival->has_memory)
        sink->stalled (sink->arg, arrival->size);
    return arrival->has_memory;
}

/* Waits for further bytes, and gives them to libpq.  The server may read the rest of a pipeline only after
 * its answers were read, so with unsent bytes this waits for both.  PQconsumeInput can leave a part of a
 * large TLS record in OpenSSL. */
static bool s_read_more (PGconn *pg, bool has_unsent, uint64_t until_ms, const txc_rm_sink_t *sink,
                         pg_arrival_t *arrival)
{
    const SSL *ssl = PQsslStruct (pg, "OpenSSL");
    bool has_bytes = ssl && SSL_pending (ssl) > 0;
    if (!has_bytes && !has_unsent && arrival->has_memory)
        has_bytes = s_await_rest (pg, sink, arrival);

    if (!has_bytes && !pg_wait (pg, has_unsent ? POLLIN | POLLOUT : POLLIN, until_ms))
        return false;
    return s_may_read_on (pg, sink, arrival) && PQconsumeInput (pg);
}

bool pg_read_more (PGconn *pg, const txc_rm_sink_t *sink, pg_arrival_t *arrival)
{
    return s_read_more (pg, false, UINT64_MAX, sink, arrival);
}

bool pg_flush (PGconn *pg)
{
    int unsent;
    while ((unsent = PQflush (pg)) > 0)
        if (!s_read_more (pg, true, UINT64_MAX, NULL, &(pg_arrival_t){0}))
            return false;
    return unsent == 0;
}

static bool s_answers (PGconn *pg, uint64_t until_ms, const txc_rm_sink_t *sink)
{
    pg_arrival_t arrival = {0};
    while (PQisBusy (pg)) {
        int unsent = PQflush (pg);
        if (unsent < 0)
            return false;
        if (!PQisBusy (pg))
            break; /* PQflush also reads */
        if (!s_read_more (pg, unsent > 0, until_ms, sink, &arrival))
            return false;
    }
    return true;
}

bool pg_answers (PGconn *pg, uint64_t until_ms)
{
    return s_answers (pg, until_ms, NULL);
}

PGresult *pg_next_result (txc_rm_conn_t *conn)
{
    return pg_next_row (conn, NULL);
}

PGresult *pg_next_row (txc_rm_conn_t *conn, const txc_rm_sink_t *sink)
{
    waiting_yield();
    if (!s_answers (conn->pg, UINT64_MAX, sink)) {
        conn->lost = true;
        return NULL;
    }

    PGresult *result = PQgetResult (conn->pg);
    if (result && PQresultMemorySize (result) > TXC_RM_LARGE_ROW)
        conn->is_bloated = true;
    return result;
}
