/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replicas.c - makes sure that a semi-synchronous replica has all that the server has prepared or committed.
 *
 * The server's answer to a prepare or a commit does not prove that.  Its wait for the replica also ends,
 * without an error, by a KILL, a time limit, or a change of the settings, and a restart forgets the wait.
 * But the server counts each wait as acknowledged or not, and a replica acknowledges the log in order.  So
 * there are two proofs:
 *
 *   A write.      The connection commits a change, and no wait of that time was counted as unacknowledged.
 *                 The replica then has all that was logged before this change.
 *   The counters. Since an earlier proof, no wait was counted so, and semi-synchronous replication was never
 *                 off.  With the wait point AFTER_SYNC, a branch is prepared or committed only after its
 *                 wait, so the replica has each such branch.
 *
 * The second proof costs one query, and is the usual one.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"

#include "mysql/recovery/recovery.h"

/* No counter shows that the wait point was changed and changed back, so an old proof is not extended. */
enum { S_PROOF_LASTS_MS = 2000 };

/* --- the server's counters --------------------------------------------------------------------- */

/* MariaDB's session has the global values of these counters, and need not add up those of all sessions. */
static const char s_status_of_mariadb[] =
    "SELECT VARIABLE_NAME, VARIABLE_VALUE FROM information_schema.SESSION_STATUS"
    " WHERE VARIABLE_NAME LIKE 'RPL_SEMI_SYNC_MASTER%'"
    " UNION ALL SELECT 'rpl_semi_sync_master_wait_point', @@rpl_semi_sync_master_wait_point";

/* MySQL has two plugins, whose names begin with rpl_semi_sync_master_ and rpl_semi_sync_source_. */
static const char s_status_of_mysql[] = "SHOW STATUS LIKE 'Rpl_semi_sync_%'";

static void s_status_row (void *arg, char **values, const unsigned long *sizes)
{
    enum { PREFIX_SIZE = sizeof "rpl_semi_sync_master_" - 1 };
    my_semi_sync_t *self = arg;
    (void) sizes;

    bool says_source = strncasecmp (values[0], "rpl_semi_sync_source_", PREFIX_SIZE) == 0;
    if (!says_source && strncasecmp (values[0], "rpl_semi_sync_master_", PREFIX_SIZE) != 0)
        return;
    self->says_source = says_source;

    const char *name = values[0] + PREFIX_SIZE, *value = values[1] ? values[1] : "";
    if (strcasecmp (name, "status") == 0)
        self->is_on = strcmp (value, "ON") == 0;
    else if (strcasecmp (name, "wait_point") == 0)
        self->is_after_sync = strcmp (value, "AFTER_SYNC") == 0;
    else if (strcasecmp (name, "clients") == 0)
        self->n_replicas = strtoull (value, NULL, 10);
    else if (strcasecmp (name, "yes_tx") == 0)
        self->n_acknowledged = strtoull (value, NULL, 10);
    else if (strcasecmp (name, "no_tx") == 0)
        self->n_unacknowledged = strtoull (value, NULL, 10);
    else if (strcasecmp (name, "no_times") == 0)
        self->n_times_off = strtoull (value, NULL, 10);
}

/* Returns 0, an error number, or MY_LOST. */
static int s_read (txc_rm_conn_t *conn, my_semi_sync_t *self, txc_rm_error_t *error)
{
    *self = (my_semi_sync_t){.read_ms = waiting_now_ms()};
    int rc = my_query (conn, conn->mariadb ? s_status_of_mariadb : s_status_of_mysql, "*tT", s_status_row,
                       self, error);
    if (rc != 0 || conn->mariadb || !self->is_on)
        return rc;

    return my_queryf (conn, "1tT", s_status_row, self, error,
                      "SELECT 'rpl_semi_sync_master_wait_point', @@rpl_semi_sync_%s_wait_point",
                      self->says_source ? "source" : "master");
}

/* True if each wait that has ended between the two readings was acknowledged.  FLUSH STATUS resets the
 * counters, which lowers n_acknowledged.  If that number has caught up again, the replica has acknowledged a
 * later part of the log than that of any wait before the reset. */
static bool s_were_acknowledged (const my_semi_sync_t *before, const my_semi_sync_t *after)
{
    return before->is_on && after->is_on && before->is_after_sync == after->is_after_sync &&
           before->n_times_off == after->n_times_off && before->n_unacknowledged == after->n_unacknowledged &&
           before->n_acknowledged <= after->n_acknowledged;
}

/* --- the proofs -------------------------------------------------------------------------------- */

/* Older versions of MariaDB can count a wait that a KILL has ended as acknowledged.  There the proof is
 * always a write, and a KILL of that very write can go unnoticed. */
static bool s_counts_kills (const txc_rm_conn_t *conn)
{
    unsigned long version = my_server_version (conn);
    return !conn->mariadb || version >= 110408 || (version >= 101114 && version < 110000);
}

static bool s_counters_prove (const txc_rm_conn_t *conn, const my_semi_sync_t *now)
{
    const my_semi_sync_t *proven = &conn->proven;
    bool is_recent = waiting_now_ms() < proven->read_ms + S_PROOF_LASTS_MS;
    return is_recent && now->is_after_sync && s_counts_kills (conn) && s_were_acknowledged (proven, now);
}

static txc_rm_status_t s_doubt (txc_rm_error_t *error, const char *why)
{
    return my_fail (error, TXC_RM_RETRY, TXC_ERM, "no replica is known to have the latest changes: %s", why);
}

/* Replaces *now by a reading after the write.  OK, RETRY, LOST. */
static txc_rm_status_t s_prove_by_write (txc_rm_conn_t *conn, my_semi_sync_t *now, txc_rm_error_t *error)
{
    const my_semi_sync_t before = *now;
    if (!before.is_on)
        return s_doubt (error, "semi-synchronous replication is off, or has become asynchronous after its "
                               "time-out; see txctl doctor");
    if (before.n_replicas == 0) /* The write would wait until one connects. */
        return s_doubt (error, "no semi-synchronous replica is connected");

    txc_rm_status_t status = my_await_disk (conn, error);
    if (status == TXC_RM_OK)
        status = my_status (conn, s_read (conn, now, error), error);
    if (status != TXC_RM_OK)
        return status;

    if (!now->is_on || now->n_times_off != before.n_times_off)
        return s_doubt (error, "semi-synchronous replication has timed out, or was switched off");
    if (!s_were_acknowledged (&before, now) || now->n_acknowledged == before.n_acknowledged)
        return s_doubt (error,
                        "a wait for the semi-synchronous replica was cut short, for example by a KILL");
    return TXC_RM_OK;
}

txc_rm_status_t my_await_replicas (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    my_semi_sync_t now;
    txc_rm_status_t status = my_status (conn, s_read (conn, &now, error), error);
    if (status == TXC_RM_OK && !s_counters_prove (conn, &now))
        status = s_prove_by_write (conn, &now, error);

    conn->proven = status == TXC_RM_OK ? now : (my_semi_sync_t){0};
    return status;
}

/* A member of Group Replication logs a prepare only after a majority of the group has it, and no KILL ends
 * that wait.  After a crash, MySQL rolls back a branch that its log lacks. */
int my_needs_barrier (txc_rm_conn_t *conn, bool *needs, txc_rm_error_t *error)
{
    char is_in_group[8] = "";
    int rc =
        conn->mariadb ? 0 : my_value (conn, "SELECT " MY_IN_GROUP, is_in_group, sizeof is_in_group, error);
    *needs = strcmp (is_in_group, "1") != 0;
    return rc == MY_UNKNOWN_VARIABLE ? 0 : rc; /* A server without the plugin lacks the variable. */
}
