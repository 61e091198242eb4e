/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sessions.c - the sessions of applications, and which sessions wait for the locks
 * of which others.
 *
 * The server does not say which session has which branch.  But an enlisted branch
 * inserts its marker when it begins, and the marker names its session (holder).
 * The plugin reads such markers before they are committed.
 *
 * A prepared marker outlives a restart and reaches replicas, where a stranger
 * can have the session's number.  So a marker also has a value of UUID_SHORT
 * (stamp), which consists of the server's id, the second of its start, and a
 * counter.  A holder counts only if the stamp is from this run of this server.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/id.h"

#include "mysql/recovery/recovery.h"
#include "shared/party.h"

/* --- uncommitted markers ------------------------------------------------------------------ */

static void s_count_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    *(uint64_t *) arg = strtoull (values[0], NULL, 10);
}

/* No marker of another run is ever added, and only this connection sweeps.  So if the second count equals the
 * first one, all these markers are committed. */
int my_admit_serializable (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (!conn->owes_order_lock)
        return 0;

    char sql[256], is_taken[8] = "";
    uint64_t n_all = 0, n_committed = 0;
    snprintf (sql, sizeof sql,
              "SELECT COUNT(*) FROM " MY_RUN ", txcoord_branch WHERE stamp > 0 AND NOT (" MY_OF_THIMY_RUN ")",
              conn->server_start);
    int rc = my_query_uncommitted (conn, sql, "1i", s_count_row, &n_all, error);
    if (rc == 0)
        rc = my_query (conn, sql, "1i", s_count_row, &n_committed, error);
    if (rc == 0)
        rc = my_await_neighbours (conn, error);
    if (rc != 0 || n_committed != n_all || conn->neighbours.size > 0)
        return rc;

    snprintf (sql, sizeof sql, "SELECT GET_LOCK(" MY_DATABASE_LOCK ("DATABASE()") ", 0)",
              (int64_t) my_sql_order_lock (conn->lock));
    rc = my_value (conn, sql, is_taken, sizeof is_taken, error);
    conn->owes_order_lock = strcmp (is_taken, "1") != 0;
    return rc;
}

/* --- listing sessions --------------------------------------------------------------------- */

/* A session, with the last marker that it has inserted. */
typedef struct s_candidate {
    txc_rm_session_t session;
    bool committed; /* the marker is committed, so the branch is over */
    bool connected; /* the server still has the session */
} s_candidate_t;

typedef struct s_candidates {
    const txc_rm_conn_t *conn;
    uint64_t rm;
    buffer_t buffer;
    s_candidate_t *all; /* in buffer */
    size_t n, n_prepared;
    bool has_markers; /* also of the agent's own sessions */
} s_candidates_t;

static void s_candidate_row (void *arg, char **values, const unsigned long *sizes)
{
    s_candidates_t *list = arg;
    (void) sizes;
    unsigned long holder = strtoul (values[4], NULL, 10);
    list->has_markers = true;
    if (my_is_own_session (list->conn, holder))
        return;

    s_candidate_t one = {.session = {.session = holder, .key = my_key_of_row (list->rm, values)}};
    buffer_add (&list->buffer, &one, sizeof one);
    list->all = (void *) list->buffer.bytes;
    list->n++;
}

/* The table has the markers of about one second.  Only a session's last marker can belong to a branch that
 * the session still has, so the server sends one row for each session. */
static int s_read_candidates (txc_rm_conn_t *conn, s_candidates_t *list, txc_rm_error_t *error)
{
    buffer_t sql = {0};
    my_append (&sql, "SELECT session, n, token, mode, holder FROM (SELECT MAX(stamp) AS latest FROM " MY_RUN
                     " STRAIGHT_JOIN");
    my_live_append (conn, &sql, list->rm);
    my_append (&sql,
               " AND " MY_OF_THIMY_RUN " GROUP BY holder) h STRAIGHT_JOIN txcoord_branch FORCE INDEX (stamp)"
               " ON stamp = latest AND rm = %" PRId64,
               conn->server_start, (int64_t) list->rm);

    int rc = my_query_uncommitted (conn, (const char *) sql.bytes, "*iiini", s_candidate_row, list, error);
    free (sql.bytes);
    conn->live.seems_idle = rc == 0 && !list->has_markers;

    /* Without new markers, no deleted ones pile up, so the floor can wait for the next list of markers.
     * But the first floor must not wait: until then, each of these queries reads all deleted markers. */
    bool is_floor_due = list->has_markers || conn->live.floor == 0;
    return rc == 0 && is_floor_due ? my_live_advance (conn, error) : rc;
}

static void s_committed_row (void *arg, char **values, const unsigned long *sizes)
{
    s_candidates_t *list = arg;
    (void) sizes;
    unsigned long holder = strtoul (values[0], NULL, 10);
    for (size_t i = 0; i < list->n; i++)
        if (list->all[i].session.session == holder)
            list->all[i].committed = true;
}

/* A list of keys is safe here, because the query takes no locks. */
static int s_find_committed (txc_rm_conn_t *conn, s_candidates_t *list, txc_rm_error_t *error)
{
    buffer_t sql = {0};
    my_append (&sql, "SELECT holder FROM txcoord_branch WHERE FALSE");
    for (size_t i = 0; i < list->n; i++)
        my_append (&sql, " OR (" MY_KEY_IS ")", MY_KEY (&list->all[i].session.key));

    int rc = my_query (conn, (const char *) sql.bytes, "*i", s_committed_row, list, error);
    free (sql.bytes);
    return rc;
}

static void s_prepared_found (void *arg, const txc_rm_found_t *branch)
{
    s_candidates_t *list = arg;
    gtrid_t gtrid;
    char name[RM_NAME_MAX + 1];
    uint64_t token;
    if (!gtrid_parse (branch->gtrid, strlen (branch->gtrid), &gtrid) ||
        !bqual_parse (branch->bqual, strlen (branch->bqual), name, &token))
        return;

    for (size_t i = 0; i < list->n; i++) {
        txc_rm_session_t *one = &list->all[i].session;
        if (one->key.token == token && one->key.session == gtrid.session && one->key.n == gtrid.n) {
            one->prepared = true;
            list->n_prepared++;
        }
    }
}

static void s_connected_row (void *arg, char **values, const unsigned long *sizes)
{
    s_candidates_t *list = arg;
    (void) sizes;
    unsigned long session = strtoul (values[0], NULL, 10);
    for (size_t i = 0; i < list->n; i++)
        if (list->all[i].session.session == session)
            list->all[i].connected = true;
}

/* An open branch ends with its session.  Only for a prepared one must the plugin ask whether the session is
 * still there. */
static txc_rm_status_t s_classify (txc_rm_conn_t *conn, s_candidates_t *list, txc_rm_error_t *error)
{
    txc_rm_status_t status = my_list_prepared (conn, s_prepared_found, list, error);
    if (status != TXC_RM_OK)
        return status;

    int rc = s_find_committed (conn, list, error);
    if (rc == 0 && list->n_prepared > 0)
        rc = my_query (conn, MY_LIST_SESSIONS, MY_SESSIONS_SHAPE, s_connected_row, list, error);
    return my_status_of_table (conn, rc, error);
}

txc_rm_status_t my_list_sessions (txc_rm_conn_t *conn, uint64_t rm, txc_rm_session_fn *found, void *arg,
                                  txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_candidates_t list = {.conn = conn, .rm = rm};
    txc_rm_status_t status = my_status_of_table (conn, s_read_candidates (conn, &list, error), error);
    if (status == TXC_RM_OK && list.n > 0)
        status = s_classify (conn, &list, error);

    for (size_t i = 0; i < list.n && status == TXC_RM_OK; i++) {
        const s_candidate_t *one = &list.all[i];
        bool has_left = one->session.prepared && !one->connected;
        if (!one->committed && !has_left)
            found (arg, &one->session);
    }

    free (list.buffer.bytes);
    return status;
}

/* --- ending a session ----------------------------------------------------------------------- */

static txc_rm_status_t s_none_ended (txc_rm_error_t *error)
{
    *error = (txc_rm_error_t){0};
    return TXC_RM_OK;
}

/* A session that prepares or ends its branch may be waiting for a replica, and will be free in a moment.  If
 * it were killed, its application would lose the answer, or its next transaction.  OK, RETRY, LOST. */
static txc_rm_status_t s_check_not_ending (txc_rm_conn_t *conn, unsigned long holder, txc_rm_error_t *error)
{
    char sql[256], count[24];
    snprintf (sql, sizeof sql,
              "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = %lu"
              " AND INFO REGEXP '^(BEGIN NOT ATOMIC .*)?XA (PREPARE|COMMIT|ROLLBACK) '",
              holder);

    int rc = my_value (conn, sql, count, sizeof count, error);
    if (rc != 0 || strcmp (count, "0") == 0)
        return my_status (conn, rc, error);
    return my_fail (error, TXC_RM_RETRY, TXC_ERM, "session %lu is preparing or ending its branch itself",
                    holder);
}

/* Ends the holder if the branch still has its marker locked.  This test comes last, because the holder can
 * finish the branch and begin another transaction at any time. */
static txc_rm_status_t s_end_holder (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, unsigned long holder,
                                     bool prepared, txc_rm_error_t *error)
{
    txc_rm_status_t status = s_check_not_ending (conn, holder, error);
    if (status != TXC_RM_OK)
        return status;

    status = my_settle (conn, &xid->key, false, error);
    if (status == TXC_RM_OK || status == TXC_RM_ALONE || status == TXC_RM_ABSENT)
        return s_none_ended (error);
    if (status != TXC_RM_HELD)
        return status;

    /* A called service may just have prepared the branch, and returned the connection to its pool. */
    status = prepared ? TXC_RM_ABSENT : my_is_listed (conn, my_list_prepared, xid, error);
    if (status != TXC_RM_ABSENT)
        return status == TXC_RM_OK ? s_none_ended (error) : status;

    status = my_kill (conn, holder, error);
    if (status == TXC_RM_OK)
        /* On success, the text names the session that was ended. */
        return my_fail (error, TXC_RM_OK, TXC_OK, "connection %lu", holder);

    /* A session has the privileges that its account had when it began.  So after a refusal, the connection
     * counts as lost: only a new one sees a GRANT. */
    if (status == TXC_RM_RETRY && error->code == TXC_EPERM)
        conn->lost = true;
    return status == TXC_RM_ABSENT ? s_none_ended (error) : status;
}

txc_rm_status_t my_end_session (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool prepared,
                                txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    txc_rm_status_t status = my_is_listed (conn, my_list_prepared, xid, error);
    if (status != TXC_RM_OK && status != TXC_RM_ABSENT)
        return status;

    /* `prepared` says that finish has just answered HELD. Without this proof, the session of a prepared
     * branch is left alone.  In MySQL it may have released the branch, and have another transaction now. */
    bool listed = status == TXC_RM_OK;
    if (listed && !prepared)
        return s_none_ended (error);

    unsigned long holder = 0;
    int rc = my_find_holder (conn, &xid->key, &holder, error);
    if (rc != 0)
        return my_status_of_table (conn, rc, error);
    return holder ? s_end_holder (conn, xid, holder, prepared, error) : s_none_ended (error);
}

/* --- lock waits ------------------------------------------------------------------------------- */

/* These queries need the privilege PROCESS.  A blocker with the session 0 is a prepared branch without a
 * session, which blockers.c names. */
#define S_MARIADB                                                                                            \
    " FROM information_schema.INNODB_LOCK_WAITS w"                                                           \
    " JOIN information_schema.INNODB_TRX r ON r.trx_id = w.requesting_trx_id"                                \
    " JOIN information_schema.INNODB_TRX b ON b.trx_id = w.blocking_trx_id"
#define S_MYSQL                                                                                              \
    " FROM performance_schema.data_lock_waits w"                                                             \
    " JOIN performance_schema.threads r ON r.THREAD_ID = w.REQUESTING_THREAD_ID"                             \
    " LEFT JOIN performance_schema.threads b ON b.THREAD_ID = w.BLOCKING_THREAD_ID"
/* Joins the lines of the waiting and the blocking session from the list of processes. */
#define S_WHO(one, other)                                                                                    \
    " LEFT JOIN information_schema.PROCESSLIST p ON p.ID = " one                                             \
    " LEFT JOIN information_schema.PROCESSLIST q ON q.ID = " other
/* The columns that describe the session in this line of the list. */
#define S_PARTY(line)                                                                                        \
    ", CONCAT('session ', " line ".ID, ', ', " line ".USER), COALESCE(" line ".INFO, " line                  \
    ".COMMAND), " line ".DB <=> CAST(DATABASE() AS BINARY)"
#define S_TEXTS S_PARTY ("p") S_PARTY ("q")

enum { S_WHO_COLUMN, S_STATEMENT_COLUMN, S_IS_HERE_COLUMN, S_PARTY_COLUMNS };
enum {
    S_WAITER_IS = 3,
    S_BLOCKER_IS = S_WAITER_IS + S_PARTY_COLUMNS,
    S_DESCRIBED_COLUMNS = S_BLOCKER_IS + S_PARTY_COLUMNS
};
#define S_DESCRIBED_SHAPE "*IINTTiTTi"

/* The first index says whether the query describes the sessions, and the second whether it is for MariaDB.
 * The last column is the number of the blocking transaction. */
static const char *const s_wait_queries[2][2] = {
    {"SELECT r.PROCESSLIST_ID, COALESCE(b.PROCESSLIST_ID, 0), BLOCKING_ENGINE_TRANSACTION_ID" S_MYSQL,
     "SELECT r.trx_mysql_thread_id, b.trx_mysql_thread_id, b.trx_id" S_MARIADB},
    {"SELECT r.PROCESSLIST_ID, COALESCE(b.PROCESSLIST_ID, 0), 1000 * r.PROCESSLIST_TIME" S_TEXTS
     ", BLOCKING_ENGINE_TRANSACTION_ID" S_MYSQL S_WHO ("r.PROCESSLIST_ID", "b.PROCESSLIST_ID"),
     "SELECT r.trx_mysql_thread_id, b.trx_mysql_thread_id, 1000 * TIMESTAMPDIFF(SECOND, r.trx_wait_started, "
     "NOW())" S_TEXTS ", b.trx_id" S_MARIADB S_WHO ("r.trx_mysql_thread_id", "b.trx_mysql_thread_id")},
};

#define S_AWAITS_METADATA "Waiting for table metadata lock"

/* MySQL lists the metadata locks of tables.  A request waits for the granted locks that conflict with it, and
 * for the pending ones that have priority, as a statement queues behind an ALTER TABLE. */
/* clang-format off */
#define S_STRONGEST "SHARED_NO_READ_WRITE,EXCLUSIVE"
#define S_WRITES    "SHARED_WRITE,SHARED_WRITE_LOW_PRIO"
#define S_KEEPS_OUT_WRITES "SHARED_READ_ONLY,SHARED_NO_WRITE," S_STRONGEST
#define S_GRANTED_CONFLICTS                                                                           \
    "CASE w.LOCK_TYPE WHEN 'SHARED_READ' THEN '" S_STRONGEST "'"                                      \
    " WHEN 'SHARED_WRITE' THEN '" S_KEEPS_OUT_WRITES "'"                                              \
    " WHEN 'SHARED_WRITE_LOW_PRIO' THEN '" S_KEEPS_OUT_WRITES "'"                                     \
    " WHEN 'SHARED_UPGRADABLE' THEN 'SHARED_UPGRADABLE,SHARED_NO_WRITE," S_STRONGEST "'"              \
    " WHEN 'SHARED_READ_ONLY' THEN '" S_WRITES "," S_STRONGEST "'"                                    \
    " WHEN 'SHARED_NO_WRITE' THEN '" S_WRITES ",SHARED_UPGRADABLE,SHARED_NO_WRITE," S_STRONGEST "'"   \
    " WHEN 'SHARED_NO_READ_WRITE' THEN 'SHARED_READ," S_WRITES ",SHARED_UPGRADABLE," S_KEEPS_OUT_WRITES "'" \
    " WHEN 'EXCLUSIVE' THEN g.LOCK_TYPE ELSE 'EXCLUSIVE' END"
#define S_PENDING_CONFLICTS                                                                           \
    "CASE w.LOCK_TYPE WHEN 'SHARED_READ' THEN '" S_STRONGEST "'"                                      \
    " WHEN 'SHARED_WRITE' THEN 'SHARED_NO_WRITE," S_STRONGEST "'"                                     \
    " WHEN 'SHARED_WRITE_LOW_PRIO' THEN '" S_KEEPS_OUT_WRITES "'"                                     \
    " WHEN 'SHARED_READ_ONLY' THEN 'SHARED_WRITE," S_STRONGEST "'"                                    \
    " WHEN 'SHARED_HIGH_PRIO' THEN '' WHEN 'EXCLUSIVE' THEN '' ELSE 'EXCLUSIVE' END"

static const char s_mysql_metadata[] =
    "SELECT DISTINCT p.ID, q.ID, 1000 * p.TIME" S_TEXTS " FROM performance_schema.metadata_locks w"
    " JOIN performance_schema.metadata_locks g USING (OBJECT_TYPE, OBJECT_SCHEMA, OBJECT_NAME)"
    " JOIN performance_schema.threads r ON r.THREAD_ID = w.OWNER_THREAD_ID"
    " JOIN performance_schema.threads b ON b.THREAD_ID = g.OWNER_THREAD_ID"
    S_WHO ("r.PROCESSLIST_ID", "b.PROCESSLIST_ID")
    " WHERE OBJECT_TYPE = 'TABLE' AND w.LOCK_STATUS = 'PENDING' AND p.ID <> q.ID"
    " AND FIND_IN_SET(g.LOCK_TYPE, CASE g.LOCK_STATUS WHEN 'GRANTED' THEN " S_GRANTED_CONFLICTS
    " WHEN 'PENDING' THEN " S_PENDING_CONFLICTS " END)";

/* True if the statement in this line of the list of processes seems to need a table for itself. */
#define S_IS_EXCLUSIVE(line)                                                                          \
    "(COALESCE(" line ".INFO, '') REGEXP '(?i)(^|[^[:alnum:]_])"                                      \
    "(ALTER|CREATE|DROP|FLUSH|LOCK[[:space:]]+TABLES?|OPTIMIZE|RENAME|REPAIR|TRUNCATE)[[:space:]]')"

/* With its default settings, MariaDB does not tell who has a metadata lock, so this query guesses.  An
 * exclusive statement can wait for each older transaction.  Any statement can wait for an exclusive one, and
 * for a transaction that has locked tables.  InnoDB does not list LOCK TABLES in autocommit mode, so there
 * may be no guess at all.  After a wrong guess, a waiting transaction may be rolled back needlessly. */
static const char s_mariadb_metadata[] =
    "SELECT p.ID, COALESCE(q.ID, 0), 1000 * p.TIME" S_TEXTS " FROM information_schema.PROCESSLIST p"
    " LEFT JOIN (information_schema.PROCESSLIST q"
    "     LEFT JOIN information_schema.INNODB_TRX b ON b.trx_mysql_thread_id = q.ID)"
    " ON q.ID <> p.ID AND q.ID <> CONNECTION_ID() AND ("
    "     (b.trx_started <= CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM') - INTERVAL p.TIME SECOND"
    "      AND NOT q.STATE <=> p.STATE AND (b.trx_tables_in_use > 0 OR " S_IS_EXCLUSIVE ("p") "))"
    "     OR (" S_IS_EXCLUSIVE ("q") " AND (q.TIME_MS > p.TIME_MS OR NOT " S_IS_EXCLUSIVE ("p") ")))"
    " WHERE p.STATE = '" S_AWAITS_METADATA "' AND p.TIME >= 1";
/* clang-format on */

static const char s_metadata_guess[] =
    "MariaDB does not tell who holds a table's metadata lock. To find out, run INSTALL SONAME "
    "'metadata_lock_info', and read information_schema.METADATA_LOCK_INFO";

static void s_metadata_waiter_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    bool *awaits_metadata = arg;
    if (values[MY_SESSION_STATE] && strcmp (values[MY_SESSION_STATE], S_AWAITS_METADATA) == 0)
        *awaits_metadata = true;
}

typedef struct s_listing {
    txc_rm_conn_t *conn;
    int transaction_column; /* 0: the query has none */
    bool describe;
    txc_rm_wait_fn *found;
    void *arg;
    const char *guess; /* as in txc_rm_wait_t */
} s_listing_t;

static txc_rm_party_t s_party (char **values, party_texts_t *texts)
{
    return party_describe ((listed_session_t){.who = values[S_WHO_COLUMN],
                                              .statement = values[S_STATEMENT_COLUMN],
                                              .is_mysql = true,
                                              .is_in_own_database = values[S_IS_HERE_COLUMN][0] == '1'},
                           texts);
}

static void s_row (void *arg, char **values, const unsigned long *sizes)
{
    const s_listing_t *listing = arg;
    party_texts_t waiter, blocker;
    (void) sizes;
    if (!values[0] || !values[1])
        return;

    txc_rm_wait_t wait = {.waiter = strtoull (values[0], NULL, 10),
                          .blocker = strtoull (values[1], NULL, 10),
                          .guess = listing->guess};
    if (listing->describe) {
        wait.waits_ms = values[2] ? strtoull (values[2], NULL, 10) : 0;
        wait.waiter_is = s_party (values + S_WAITER_IS, &waiter);
        wait.blocker_is = s_party (values + S_BLOCKER_IS, &blocker);
    }

    const char *transaction = listing->transaction_column ? values[listing->transaction_column] : NULL;
    if (transaction && (wait.blocker == 0 || !listing->conn->mariadb))
        wait.prepared = my_note_blocker (listing->conn, strtoull (transaction, NULL, 10));
    if (wait.prepared)
        wait.blocker = 0;

    if (wait.blocker != 0 || wait.prepared || wait.guess || listing->describe)
        listing->found (listing->arg, &wait);
}

uint64_t my_session (const txc_rm_conn_t *conn)
{
    return conn->session;
}

txc_rm_status_t my_lock_waits (txc_rm_conn_t *conn, bool describe, txc_rm_wait_fn *found, void *arg,
                               txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_listing_t listing = {conn, describe ? S_DESCRIBED_COLUMNS : 2, describe, found, arg, NULL};
    int rc = my_query (conn, s_wait_queries[describe][conn->mariadb],
                       describe ? S_DESCRIBED_SHAPE "I" : "*III", s_row, &listing, error);
    listing.transaction_column = 0;
    listing.guess = conn->mariadb ? s_metadata_guess : NULL;

    bool awaits_metadata = false;
    if (rc == 0)
        rc = my_query (conn, MY_LIST_SESSIONS, MY_SESSIONS_SHAPE, s_metadata_waiter_row, &awaits_metadata,
                       error);
    if (rc == 0 && awaits_metadata)
        rc = my_query (conn, conn->mariadb ? s_mariadb_metadata : s_mysql_metadata,
                       describe ? S_DESCRIBED_SHAPE : "*II", s_row, &listing, error);

    /* The next listing has the names. */
    if (rc == 0)
        my_name_blockers (conn);
    if (rc == 0)
        return conn->lost ? TXC_RM_LOST : TXC_RM_OK;
    return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_UNKNOWN;
}
