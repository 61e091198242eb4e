/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lock.c - the user locks (GET_LOCK) that let only one agent serve a database.
 *
 *   scope   keeps other agents away.  User locks belong to the whole server, so its
 *           name is made from the names of the database and the resource manager.
 *   number  has the agent's random number in its name; see dialect/my_sql.h.  New
 *           connections and markers test it.
 *   order   admits serializable branches; see my_sql_order_lock.
 *   agent   has only the session's number, so that all agents of a server can be found.
 *   tag     is held by each session of an agent.  Its name is that of the scope,
 *           with the session's number.  The next agent ends the sessions that have
 *           such a tag, and no others, whichever accounts they use.
 *
 * One session holds the first four.  An agent can stop, or its machine can die,
 * while that session lives on.  So the server ends the session when it has been
 * idle for takeover_ms.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/id.h"

#include "mysql/connection/connection.h"

/* The session of an agent that has just ended needs a moment to release its locks. */
enum { S_LOCK_WAIT_S = 1 };

void my_name_locks (txc_rm_conn_t *conn, const char *database)
{
    uint64_t digest = digest64 (0, conn->rm->name, strlen (conn->rm->name) + 1);
    digest = digest64 (digest, database, strlen (database));
    snprintf (conn->scope, sizeof conn->scope, "txcoord.rm%016" PRIx64, digest);
    snprintf (conn->tag, sizeof conn->tag, "%.32s.%lu", conn->scope, conn->session);
}

static int s_take_number (txc_rm_conn_t *conn, uint64_t lock, bool *taken, txc_rm_error_t *error)
{
    char sql[256], value[8];
    snprintf (sql, sizeof sql,
              "SELECT GET_LOCK(CONCAT('txcoord.agent.', CONNECTION_ID()), 0) IS NOT NULL AND "
              "GET_LOCK(" MY_SERVER_LOCK ", 0) AND GET_LOCK(" MY_DATABASE_LOCK ("DATABASE()") ", 0)",
              (int64_t) lock, (int64_t) lock);
    int rc = my_value (conn, sql, value, sizeof value, error);
    *taken = strcmp (value, "1") == 0;
    return rc;
}

/* Any account can take a user lock, so the holder need not be an agent. */
static txc_rm_status_t s_blame_holder (txc_rm_conn_t *conn, const char *instance, unsigned long holder,
                                       txc_rm_error_t *error)
{
    char sql[128], user[SHAPE_NAME_MAX];
    snprintf (sql, sizeof sql, "SELECT USER FROM information_schema.PROCESSLIST WHERE ID = %lu", holder);
    if (my_value (conn, sql, user, sizeof user, error) == MY_LOST)
        return TXC_RM_LOST;

    /* While a session runs one of txcoord's procedures, MariaDB lists it under their definer, who has the
     * name of their database. */
    bool is_ours = strcmp (user, my_info (conn->my).user) == 0 || strcmp (user, conn->schema) == 0;
    if (user[0] && !is_ours)
        return my_fail (
            error, TXC_RM_ERROR, TXC_ELOCKED,
            "the account %.80s has the agent's lock. It may belong to an agent of another cluster. "
            "If it does not, run KILL %lu",
            user, holder);

    return my_fail (error, TXC_RM_ERROR, TXC_ELOCKED,
                    "another agent serves this resource manager (session %lu has its lock); %.64s can take "
                    "over when that agent ends or falls silent",
                    holder, instance);
}

txc_rm_status_t my_lock (txc_rm_conn_t *conn, const char *instance, uint64_t lock, txc_rm_error_t *error)
{
    char sql[256], holder[24];
    uint32_t idle_s = (conn->rm->takeover_ms + 999) / 1000;
    int rc = my_run (conn, error, "SET SESSION wait_timeout=%u, net_read_timeout=%u, net_write_timeout=%u",
                     idle_s, idle_s, idle_s);

    snprintf (sql, sizeof sql, "SELECT IF(GET_LOCK('%s', %d), 'ours', IS_USED_LOCK('%s'))", conn->scope,
              S_LOCK_WAIT_S, conn->scope);
    if (rc == 0)
        rc = my_value (conn, sql, holder, sizeof holder, error);
    if (rc != 0)
        return my_status (conn, rc, error);

    if (strcmp (holder, "ours") != 0)
        return s_blame_holder (conn, instance, strtoul (holder, NULL, 10), error);

    bool taken;
    rc = s_take_number (conn, lock, &taken, error);
    if (rc == 0 && !taken)
        return my_fail (error, TXC_RM_RETRY, TXC_ERM, "another session has the lock txcoord.%" PRId64,
                        (int64_t) lock);

    conn->lock = lock;
    conn->owes_order_lock = true;
    conn->knows_neighbours = false;
    return my_status (conn, rc, error);
}

static void s_append_session (void *arg, char **values, const unsigned long *sizes)
{
    enum { ID, DATABASE = 3 };
    if (values[DATABASE])
        my_append (arg, " UNION ALL SELECT %s, %" PRId64, values[ID],
                   (int64_t) digest64 (0, values[DATABASE], sizes[DATABASE]));
}

/* The sessions of SHOW PROCESSLIST go back to the server as constants, so that it tests their locks, and
 * counts the databases that have an agent.  MY_AGENTS would need only one query, but MariaDB writes that list
 * to a temporary table on disk. */
int my_count_agents (txc_rm_conn_t *conn, uint64_t *max_connections, uint64_t *n_agents,
                     txc_rm_error_t *error)
{
    char numbers[48] = "", *second;
    buffer_t sql = {0};
    my_append (&sql, "SELECT CONCAT(@@max_connections, ' ', COUNT(DISTINCT db)) FROM (SELECT 0 ID, 0 db");
    int rc = my_query (conn, MY_LIST_SESSIONS, MY_SESSIONS_SHAPE, s_append_session, &sql, error);
    my_append (&sql, ") sessions WHERE " MY_IS_AGENT);
    if (rc == 0)
        rc = my_value (conn, (const char *) sql.bytes, numbers, sizeof numbers, error);
    free (sql.bytes);

    *max_connections = strtoull (numbers, &second, 10);
    *n_agents = strtoull (second, NULL, 10);
    return rc;
}

txc_rm_status_t my_test_scope (txc_rm_conn_t *conn, bool *is_taken, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    char sql[128], is_free[8];
    snprintf (sql, sizeof sql, "SELECT IS_FREE_LOCK('%s')", conn->scope);
    int rc = my_value (conn, sql, is_free, sizeof is_free, error);
    if (rc != 0)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;

    *is_taken = strcmp (is_free, "0") == 0;
    return TXC_RM_OK;
}

txc_rm_status_t my_evict (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    char sql[128], holder[24];
    snprintf (sql, sizeof sql, "SELECT IS_USED_LOCK('%s')", conn->scope);
    int rc = my_value (conn, sql, holder, sizeof holder, error);
    if (rc != 0)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;

    txc_rm_status_t status = holder[0] ? my_kill (conn, strtoul (holder, NULL, 10), error) : TXC_RM_OK;
    return status == TXC_RM_ABSENT ? TXC_RM_OK : status;
}

/* A new agent takes the lock, and then ends all sessions that have a tag.  So a session takes its tag before
 * it tests its own agent's lock.  Either the new agent finds the tag, or the test fails. */
txc_rm_status_t my_test_lock (txc_rm_conn_t *conn, uint64_t lock, txc_rm_error_t *error)
{
    char name[96], sql[384], held[8];
    snprintf (name, sizeof name, MY_DATABASE_LOCK ("DATABASE()"), (int64_t) lock);
    snprintf (sql, sizeof sql,
              "SELECT IF(IF(IS_FREE_LOCK('%s'), GET_LOCK('%s', 0), 1), IS_USED_LOCK(%s) IS NOT NULL, 0)",
              conn->tag, conn->tag, name);

    if (my_value (conn, sql, held, sizeof held, error) != 0) {
        conn->lost = true;
        return TXC_RM_LOST;
    }

    conn->lock = lock;
    if (strcmp (held, "1") == 0)
        return TXC_RM_OK;
    return my_fail (
        error, TXC_RM_ERROR, TXC_ENOTREADY,
        "the agent's lock is not held on the server of this connection: the agent has lost it, or the "
        "connection leads to another server");
}
