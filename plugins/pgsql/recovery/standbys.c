/* SPDX-License-Identifier: Apache-2.0 */
/*
 * standbys.c - how far the programs have come that get the server's write-ahead log.
 */
#include "pgsql/recovery/recovery.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/mem.h"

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
    S_IS_SYNCHRONOUS,
    S_CAN_CONFIRM,
    S_IS_HIDDEN
};

const char *pg_next_name (const char **names, size_t *length)
{
    if (!*names)
        return NULL;
    const char *name = *names + strspn (*names, ", \t");
    size_t size = strcspn (name, ",");
    *names = name + size;
    while (size > 0 && (name[size - 1] == ' ' || name[size - 1] == '\t'))
        size--;
    *length = size;
    return size > 0 ? name : NULL;
}

bool pg_is_among (const char *names, const char *name)
{
    size_t length;
    for (const char *at; (at = pg_next_name (&names, &length)) != NULL;)
        if (strncasecmp (at, name, length) == 0 && name[length] == '\0')
            return true;
    return false;
}

static bool s_is_true (const PGresult *result, int row, int column)
{
    return *PQgetvalue (result, row, column) == 't';
}

static pg_sender_t s_sender (const txc_rm_t *rm, const PGresult *result, int row)
{
    const char *name = PQgetvalue (result, row, S_NAME);
    bool may_be_promoted = !pg_is_among (rm->never_promoted, name);
    return (pg_sender_t){.standby = {.id = pg_get_int8 (result, row, S_PID),
                                     .name = name,
                                     .flushed = pg_get_int8 (result, row, S_FLUSHED),
                                     .lag_ms = pg_get_int8 (result, row, S_LAG_MS),
                                     .is_server = may_be_promoted && s_is_true (result, row, S_IS_SERVER),
                                     .is_named = pg_is_among (rm->standbys, name),
                                     .is_streaming = s_is_true (result, row, S_IS_STREAMING),
                                     .is_synchronous = s_is_true (result, row, S_IS_SYNCHRONOUS)},
                         .can_confirm = s_is_true (result, row, S_CAN_CONFIRM),
                         .is_hidden = may_be_promoted && s_is_true (result, row, S_IS_HIDDEN)};
}

txc_rm_status_t pg_read_senders (txc_rm_conn_t *conn, pg_senders_t *senders, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    PGresult *result;
    txc_rm_status_t status = pg_query_own (conn, PG_STANDBYS, &result, error);
    if (status != TXC_RM_OK)
        return status;

    *senders = (pg_senders_t){.log.has_names = conn->rm->standbys != NULL,
                              .list = mem_alloc (((size_t) PQntuples (result) + 1) * sizeof *senders->list),
                              .result = result};
    for (int row = 0; row < PQntuples (result); row++) {
        senders->log.flushed = pg_get_int8 (result, row, S_POSITION);
        senders->log.n_synchronous = (uint32_t) pg_get_int8 (result, row, S_N_SYNCHRONOUS);
        if (!PQgetisnull (result, row, S_PID))
            senders->list[senders->count++] = s_sender (conn->rm, result, row);
    }
    return TXC_RM_OK;
}

void pg_free_senders (pg_senders_t *senders)
{
    free (senders->list);
    PQclear (senders->result);
}

txc_rm_status_t pg_list_standbys (txc_rm_conn_t *conn, txc_rm_log_t *log, txc_rm_standby_fn *found, void *arg,
                                  txc_rm_error_t *error)
{
    pg_senders_t senders;
    txc_rm_status_t status = pg_read_senders (conn, &senders, error);
    if (status != TXC_RM_OK)
        return status;

    *log = senders.log;
    for (uint32_t i = 0; i < senders.count; i++)
        found (arg, &senders.list[i].standby);
    pg_free_senders (&senders);
    return TXC_RM_OK;
}
