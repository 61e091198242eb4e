/* SPDX-License-Identifier: Apache-2.0 */
/*
 * standbys.c - how far the programs have come that get the server's write-ahead log.
 */
#include "pgsql/recovery/recovery.h"

#include <string.h>
#include <strings.h>

#include "base/check.h"

/* The columns of PG_STANDBYS (connection/pipe.c). */
enum {
    S_POSITION,
    S_N_SYNCHRONOUS,
    S_PID,
    S_NAME,
    S_FLUSHED,
    S_LAG_MS,
    S_IS_SERVER,
    S_IS_STREAMING,
    S_IS_SYNCHRONOUS
};

/* Names are compared as in synchronous_standby_names: without regard to case. */
static bool s_is_named (const char *names, const char *name)
{
    size_t size = strlen (name);
    for (const char *at = names; at && *at;) {
        at += strspn (at, ", \t");
        size_t length = strcspn (at, ",");
        const char *next = at + length;
        while (length > 0 && (at[length - 1] == ' ' || at[length - 1] == '\t'))
            length--;

        if (length > 0 && length == size && strncasecmp (at, name, size) == 0)
            return true;
        at = next;
    }
    return false;
}

static bool s_is_true (const PGresult *result, int row, int column)
{
    return *PQgetvalue (result, row, column) == 't';
}

txc_rm_status_t pg_list_standbys (txc_rm_conn_t *conn, txc_rm_log_t *log, txc_rm_standby_fn *found, void *arg,
                                  txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    PGresult *result;
    txc_rm_status_t status = pg_query_own (conn, PG_STANDBYS, &result, error);
    if (status != TXC_RM_OK)
        return status;

    *log = (txc_rm_log_t){.has_names = conn->rm->standbys != NULL};
    for (int row = 0; row < PQntuples (result); row++) {
        log->flushed = pg_get_int8 (result, row, S_POSITION);
        log->n_synchronous = (uint32_t) pg_get_int8 (result, row, S_N_SYNCHRONOUS);
        if (PQgetisnull (result, row, S_PID))
            continue;

        const char *name = PQgetvalue (result, row, S_NAME);
        found (arg, &(txc_rm_standby_t){.id = pg_get_int8 (result, row, S_PID),
                                        .name = name,
                                        .flushed = pg_get_int8 (result, row, S_FLUSHED),
                                        .lag_ms = pg_get_int8 (result, row, S_LAG_MS),
                                        .is_server = s_is_true (result, row, S_IS_SERVER),
                                        .is_named = s_is_named (conn->rm->standbys, name),
                                        .is_streaming = s_is_true (result, row, S_IS_STREAMING),
                                        .is_synchronous = s_is_true (result, row, S_IS_SYNCHRONOUS)});
    }

    PQclear (result);
    return TXC_RM_OK;
}
