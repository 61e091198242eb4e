/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hosts.c - the order in which the hosts of a conninfo are tried.
 *
 * libpq always begins with the first host.  If that machine has vanished, each new
 * connection waits for a time-out, and a cancel never reaches its server in time.
 * So only the search for the primary begins with the first host.  All other
 * connections begin with the host that this search has found.
 */
#include <config.h>

#include "pgsql/connection/connection.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"

/* Returns the rest of a list with commas from its item n on, or NULL if the list is shorter. */
static const char *s_from (const char *list, uint32_t n)
{
    for (; list && n > 0; n--) {
        list = strchr (list, ',');
        list = list ? list + 1 : NULL;
    }
    return list;
}

/* A missing or empty item stands for libpq's default, which is not known here. */
static bool s_may_be (const char *item, const char *value)
{
    size_t size = item ? strcspn (item, ",") : 0;
    return size == 0 || (strlen (value) == size && memcmp (item, value, size) == 0);
}

static const char *s_names (const txc_rm_t *rm)
{
    return rm->hosts[PG_HOST] ? rm->hosts[PG_HOST] : rm->hosts[PG_HOSTADDR];
}

bool pg_searches_hosts (const txc_rm_t *rm, uint32_t first_host)
{
    return first_host == PG_ANY_HOST && s_from (s_names (rm), 1) != NULL;
}

uint32_t pg_host_of (const txc_rm_t *rm, const PGconn *pg)
{
    const char *name;
    for (uint32_t i = 0; (name = s_from (s_names (rm), i)) != NULL; i++)
        if (s_may_be (name, PQhost (pg)) && s_may_be (s_from (rm->hosts[PG_PORT], i), PQport (pg)))
            return i;
    return 0;
}

char *pg_rotate_hosts (const char *list, uint32_t first)
{
    const char *rest = s_from (list, first);
    if (first == 0 || !rest)
        return NULL;

    size_t size = strlen (list) + 1;
    char *rotated = mem_alloc (size);
    snprintf (rotated, size, "%s,%.*s", rest, (int) (rest - list - 1), list);
    return rotated;
}

char *pg_pick_host (const char *list, uint32_t host)
{
    const char *item = s_from (list, host);
    if (!item)
        return NULL;

    char *copy = mem_strdup (item);
    copy[strcspn (copy, ",")] = '\0';
    return copy;
}

char *pg_host_name (const txc_rm_t *rm, uint32_t host)
{
    return pg_pick_host (s_names (rm), host);
}

void pg_prefer_host (txc_rm_conn_t *conn)
{
    conn->set_first_host = true;
    atomic_store (&conn->rm->first_host, conn->host);
}

void pg_forget_host (txc_rm_conn_t *conn)
{
    if (conn->set_first_host)
        atomic_store (&conn->rm->first_host, PG_ANY_HOST);
    conn->set_first_host = false;
}
