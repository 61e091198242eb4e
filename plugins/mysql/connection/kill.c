/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kill.c - ends the session of another account.
 *
 * KILL needs the privilege CONNECTION ADMIN for that, which managed services grant
 * to nobody.  Most of them offer a procedure instead (kill_procedure).  Without
 * either, the agent can only wait until the server ends the idle session.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "mysql/connection/connection.h"

/* --- finding a way to end a session --------------------------------------------------------- */

bool my_is_procedure_name (const char *name)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    size_t schema = strspn (name, letters);
    if (schema == 0 || schema > 64 || name[schema] != '.')
        return false;

    size_t procedure = strspn (name + schema + 1, letters);
    return procedure > 0 && procedure <= 64 && name[schema + 1 + procedure] == '\0';
}

/* Only the privileges before "ON *.*" count, because the name of a database or an account can be SUPER
 * too. */
static bool s_allows_kill (const char *grant)
{
    static const char *const enough[] = {"ALL PRIVILEGES", "CONNECTION ADMIN", "CONNECTION_ADMIN", "SUPER"};
    const char *end = strstr (grant, " ON *.* TO ");
    for (size_t i = 0; end && i < sizeof enough / sizeof *enough; i++)
        if (memmem (grant, (size_t) (end - grant), enough[i], strlen (enough[i])))
            return true;
    return false;
}

void my_kill_grant_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    bool *may_kill = arg;
    if (values[0] && s_allows_kill (values[0]))
        *may_kill = true;
}

int my_sees_procedure (txc_rm_conn_t *conn, const char *name, bool *sees, txc_rm_error_t *error)
{
    char sql[320], count[24];
    const char *dot = strchr (name, '.');
    snprintf (sql, sizeof sql,
              "SELECT COUNT(*) FROM information_schema.ROUTINES WHERE ROUTINE_TYPE = 'PROCEDURE'"
              " AND ROUTINE_SCHEMA = '%.*s' AND ROUTINE_NAME = '%s'",
              (int) (dot - name), name, dot + 1);

    int rc = my_value (conn, sql, count, sizeof count, error);
    *sees = atoi (count) > 0;
    return rc;
}

/* A branch counts as a writing transaction, because it has written its marker.  MariaDB applies the first of
 * these limits that is not 0. */
int my_read_idle_limit (txc_rm_conn_t *conn, uint32_t *idle_s, txc_rm_error_t *error)
{
    char value[24];
    int rc = my_value (conn,
                       conn->mariadb ? "SELECT COALESCE(NULLIF(@@global.idle_write_transaction_timeout, 0),"
                                       " NULLIF(@@global.idle_transaction_timeout, 0), @@global.wait_timeout)"
                                     : "SELECT @@global.wait_timeout",
                       value, sizeof value, error);
    *idle_s = (uint32_t) strtoul (value, NULL, 10);
    return rc;
}

static int s_read_may_kill (txc_rm_conn_t *conn, const char *sql, buffer_t *answer, txc_rm_error_t *error)
{
    bool may_kill = false;
    int rc = my_query (conn, sql, "*T", my_kill_grant_row, &may_kill, error);
    buffer_add (answer, &may_kill, sizeof may_kill);
    return rc;
}

int my_find_kill_method (txc_rm_conn_t *conn, my_fact_t fact, uint64_t *since_ms, my_kill_method_t *ending,
                         txc_rm_error_t *error)
{
    /* The list includes the account's roles.  A server without its tables of grants refuses this query, and
     * allows everything. */
    bool possible;
    my_question_t question = {fact, s_read_may_kill, "SHOW GRANTS", *since_ms};
    *ending = (my_kill_method_t){.way = MY_ENDS_BY_KILL};
    int rc = my_read_fixed_fact (conn, &question, &possible, sizeof possible, error);
    *since_ms = question.since_ms;
    if (rc != 0 || possible)
        return rc == MY_LOST ? rc : 0;

    ending->way = MY_ENDS_BY_PROCEDURE;
    if (conn->rm->kill_procedure)
        rc = my_sees_procedure (conn, conn->rm->kill_procedure, &possible, error);
    if (possible)
        return 0;

    if (rc == 0)
        rc = my_read_idle_limit (conn, &ending->idle_s, error);
    ending->way = rc == 0 && ending->idle_s <= MY_IDLE_LIMIT_MAX_S ? MY_ENDS_BY_IDLE_LIMIT : MY_ENDS_NEVER;
    return rc;
}

/* --- ending a session ----------------------------------------------------------------------- */

/* Returns the answer of KILL, or of the procedure that takes its place.  A procedure can hide its errors, so
 * KILL comes first each time: the server answers it with MY_NO_SUCH_THREAD also without the privilege. */
static int s_send_kill (txc_rm_conn_t *conn, unsigned long session, txc_rm_error_t *error)
{
    int rc = my_run (conn, error, "KILL CONNECTION %lu", session);
    if (rc != MY_KILL_DENIED || !conn->rm->kill_procedure || conn->account != TXC_RM_RECOVERY)
        return rc;

    rc = my_run (conn, error, "CALL %s(%lu)", conn->rm->kill_procedure, session);
    return my_sql_lacks_setup (rc) ? MY_KILL_DENIED : rc;
}

/* The server denies that a session exists only after the session has rolled back its open branch.  A prepared
 * branch is released a moment later, which finish.c allows for. */
txc_rm_status_t my_kill (txc_rm_conn_t *conn, unsigned long session, txc_rm_error_t *error)
{
    uint64_t deadline = waiting_now_ms() + WAITING_FENCE_MS;
    long pause_ns = 500000;

    for (bool killed = false;; killed = true) {
        int rc = s_send_kill (conn, session, error);
        if (rc == MY_NO_SUCH_THREAD) {
            *error = (txc_rm_error_t){0};
            return killed ? TXC_RM_OK : TXC_RM_ABSENT;
        }
        if (rc == MY_LOST)
            return TXC_RM_LOST;
        if (rc == MY_KILL_DENIED)
            return my_fail (
                error, TXC_RM_RETRY, TXC_EPERM,
                "session %lu of another account holds a branch until the server's idle limit: end "
                "the session, or GRANT %s ON *.* to the agent's recovery account, or set a "
                "kill_procedure that it may call",
                session, conn->mariadb ? "CONNECTION ADMIN" : "CONNECTION_ADMIN");
        if (rc != 0)
            return TXC_RM_RETRY;
        if (waiting_now_ms() >= deadline)
            return my_fail (error, TXC_RM_RETRY, TXC_ETIMEDOUT,
                            "session %lu was killed, but has not ended yet", session);

        nanosleep (&(struct timespec){.tv_nsec = pause_ns}, NULL);
        if (pause_ns < 50000000)
            pause_ns *= 2;
    }
}
