/* SPDX-License-Identifier: Apache-2.0 */
/* deadline.c - waits for the server within a time limit, without blocking the agent's loop. */
#include <config.h>

#include "pgsql/connection/connection.h"

#include <openssl/ssl.h>

#include "base/check.h"

void pg_sleep_ms (uint32_t ms)
{
    waiting_for (-1, 0, (int) ms);
}

bool pg_wait (PGconn *pg, short events, uint64_t until_ms)
{
    uint64_t now = waiting_now_ms();
    if (PQsocket (pg) < 0 || now >= until_ms)
        return false;
    return waiting_for (PQsocket (pg), events, until_ms == UINT64_MAX ? -1 : (int) (until_ms - now));
}

/* The server may read the rest of a pipeline only after its answers were read, so this waits for both.
 * PQconsumeInput can leave a part of a large TLS record in OpenSSL. */
bool pg_answers (PGconn *pg, uint64_t until_ms)
{
    while (PQisBusy (pg)) {
        int unsent = PQflush (pg);
        if (unsent < 0)
            return false;
        if (!PQisBusy (pg))
            break; /* PQflush also reads */
        const SSL *ssl = PQsslStruct (pg, "OpenSSL");
        bool has_bytes = ssl && SSL_pending (ssl) > 0;
        if (!has_bytes && !pg_wait (pg, unsent ? POLLIN | POLLOUT : POLLIN, until_ms))
            return false;
        if (!PQconsumeInput (pg))
            return false;
    }
    return true;
}

PGresult *pg_next_result (txc_rm_conn_t *conn)
{
    waiting_yield();
    if (!pg_answers (conn->pg, UINT64_MAX)) {
        conn->lost = true;
        return NULL;
    }
    PGresult *result = PQgetResult (conn->pg);
    conn->is_bloated |= result && PQresultMemorySize (result) > TXC_RM_LARGE_ROW;
    return result;
}
