/*
 * copy.c - which copy of the data it is, and what that lacks.
 *
 * MariaDB keeps no record of branches that ended.  Two things tell of them.
 *
 * InnoDB's log has a position, which each search notes.  The server tells how
 * much it has written since its start, and so at which position it began: this
 * is how far the data went that it was started with.
 *
 * The binary log numbers all that is written: XA PREPARE gets a GTID, which the
 * server reports with its answer, and which the branch's evidence keeps.  This is
 * exact, but the binary log need not be as old as the data: it may lie in another
 * folder, or have been begun anew (RESET MASTER).
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/id.h"

#include "my.h"

/* --- identity, position ------------------------------------------------------------ */

/* Neither server keeps a mark in its data that copies would lose; so: which server and which data folder.
 * MySQL draws the server's name once for a data folder.  MariaDB makes it of the machine's network address
 * and the port, which containers of two machines can share: their replication needs different server_ids.  A
 * backup restored in place is not told from the original.  The library says the same of an enlisted
 * connection (script_my.c). */
txc_rm_status_t my_identity (txc_rm_conn_t *conn, char identity[TXC_RM_EVIDENCE_SIZE], txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    char server[128], folder[512];
    static const char named[] = "SELECT CONCAT(IF(@@server_uid = 'unknown', CONCAT(@@hostname, ':', @@port),"
                                " @@server_uid), '/', @@server_id)";
    int rc = my_value (conn, conn->mariadb ? named : "SELECT @@server_uuid", server, sizeof server, error);
    if (rc == MY_UNKNOWN_VARIABLE) /* MariaDB before 10.5.26, 10.6.19, 10.11.9 */
        rc = my_value (conn, "SELECT CONCAT(@@hostname, ':', @@port, '/', @@server_id)", server,
                       sizeof server, error);
    if (rc == 0)
        rc = my_value (conn, "SELECT @@datadir", folder, sizeof folder, error);
    if (rc != 0)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
    snprintf (identity, TXC_RM_EVIDENCE_SIZE, "%s %.63s %016" PRIx64, conn->mariadb ? "mariadb" : "mysql",
              server, digest64 (0, folder, strlen (folder)));
    return TXC_RM_OK;
}

/* How far InnoDB has forced its log: what lies behind that a crash may take back.  MySQL tells it to accounts
 * with more privileges only: 0 then. */
txc_rm_status_t my_position (txc_rm_conn_t *conn, uint64_t *position, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    char value[32] = "";
    int rc = 0;
    if (conn->mariadb)
        rc = my_value (conn,
                       "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS"
                       " WHERE VARIABLE_NAME = 'INNODB_LSN_FLUSHED'",
                       value, sizeof value, error);
    *position = strtoull (value, NULL, 10);
    return rc == 0 ? TXC_RM_OK : rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
}

/* --- what it lacks --------------------------------------------------------------------- */

enum { S_SAMPLES = 3, S_ANY = 0 /* no server has this number */ };

typedef struct s_gtid {
    uint32_t domain, server;
    uint64_t number;
} s_gtid_t;

/* How far the logs go; texts are lists of GTIDs. */
typedef struct s_extent {
    uint32_t server; /* this one's own number */
    char
        began[1024]; /* when it began its latest file, as it does at its start: the last one of each domain */
    char now[4096];  /* the last one of each domain and server */
    bool inside;     /* the binary log lies in the data folder, and is put back with it */
    uint64_t start;  /* the position of InnoDB's log when the server started; 0: not known */
} s_extent_t;

static bool s_gtid_parse (const char *text, s_gtid_t *gtid)
{
    return sscanf (text, "%" SCNu32 "-%" SCNu32 "-%" SCNu64, &gtid->domain, &gtid->server, &gtid->number) ==
           3;
}

/* The highest number that a list has of this domain, and of this server unless it is S_ANY; 0: none. */
static uint64_t s_highest (const char *list, uint32_t domain, uint32_t server)
{
    uint64_t highest = 0;
    s_gtid_t last;
    for (const char *at = list; at && s_gtid_parse (at + (*at == ','), &last); at = strchr (at + 1, ','))
        if (last.domain == domain && (server == S_ANY || last.server == server) && last.number > highest)
            highest = last.number;
    return highest;
}

/* 0, a number, MY_LOST; both lists are empty where there is no binary log. */
static int s_read_extent (txc_rm_conn_t *conn, s_extent_t *extent, txc_rm_error_t *error)
{
    char server[16] = "", inside[4] = "";
    extent->began[0] = '\0';
    int rc = my_value (
        conn, "SELECT IF(@@log_bin, CONCAT_WS(',', NULLIF(@@gtid_binlog_state, ''), @@gtid_slave_pos), '')",
        extent->now, sizeof extent->now, error);
    if (rc == 0 && extent->now[0])
        rc = my_value (conn, "SELECT @@server_id", server, sizeof server, error);
    if (rc == 0 && extent->now[0])
        rc = my_value (conn,
                       "SELECT BINLOG_GTID_POS(VARIABLE_VALUE, 4) FROM information_schema.GLOBAL_STATUS"
                       " WHERE VARIABLE_NAME = 'BINLOG_SNAPSHOT_FILE'",
                       extent->began, sizeof extent->began, error);
    if (rc == 0 && extent->now[0])
        rc =
            my_value (conn, "SELECT LOCATE(@@datadir, @@log_bin_basename) = 1", inside, sizeof inside, error);
    extent->server = (uint32_t) strtoul (server, NULL, 10);
    extent->inside = inside[0] == '1';
    return rc;
}

/* InnoDB's log at the start of the server.  What it holds in memory only counts as written too early, so the
 * lowest of some answers is right.  Before MariaDB 10.8 the number has the gaps between the blocks, too. */
static int s_read_start (txc_rm_conn_t *conn, uint64_t *start, txc_rm_error_t *error)
{
    char value[32];
    *start = 0;
    if (mysql_get_server_version (conn->my) < 100800)
        return 0;
    for (int i = 0; i < S_SAMPLES; i++) {
        int rc = my_value (
            conn,
            "SELECT SUM(CAST(VARIABLE_VALUE AS SIGNED) * IF(VARIABLE_NAME = 'INNODB_LSN_CURRENT', 1, -1))"
            " FROM information_schema.GLOBAL_STATUS"
            " WHERE VARIABLE_NAME IN ('INNODB_LSN_CURRENT', 'INNODB_OS_LOG_WRITTEN')",
            value, sizeof value, error);
        if (rc != 0)
            return rc;
        uint64_t position = strtoull (value, NULL, 10);
        if (i == 0 || position < *start)
            *start = position;
    }
    return 0;
}

/* What InnoDB's log says, of commits in their order: it had come to `behind` when a search saw them, and the
 * search before the last one had seen `before`. */
static txc_rm_part_t s_part_by_position (const s_extent_t *extent, uint64_t before, uint64_t behind)
{
    if (!extent->start)
        return TXC_RM_PART_UNSURE;
    return behind && behind <= extent->start   ? TXC_RM_PART_HERE
           : before && before >= extent->start ? TXC_RM_PART_LOST
                                               : TXC_RM_PART_UNSURE;
}

/* Nobody has replaced the data since. */
static bool s_is_of_run (const txc_rm_conn_t *conn, const txc_rm_commit_t *commit)
{
    uint64_t server_start;
    return !commit->elsewhere && sscanf (commit->evidence, "mysql %" SCNu64, &server_start) == 1 &&
           server_start == conn->server_start;
}

/* What the binary log says of a GTID of this server.  It gives out the same numbers again when an earlier
 * state of it is put back: only what lies before its last start tells. */
static txc_rm_part_t s_part_of_own (const s_extent_t *extent, const s_gtid_t *gtid)
{
    uint64_t began = s_highest (extent->began, gtid->domain, S_ANY);
    uint64_t own = s_highest (extent->now, gtid->domain, gtid->server);
    if (!extent->began[0]) /* its log was begun anew, perhaps when it was filled from another one */
        return s_highest (extent->now, gtid->domain, S_ANY) < gtid->number ? TXC_RM_PART_LOST
                                                                           : TXC_RM_PART_UNSURE;
    if (began < gtid->number)
        return TXC_RM_PART_LOST;
    if (s_highest (extent->began, gtid->domain, gtid->server) >= gtid->number)
        return TXC_RM_PART_HERE;
    /* Another server wrote last before the start, so the own numbers of that time are not told. */
    return own == 0 || own > began ? TXC_RM_PART_UNSURE
           : own >= gtid->number   ? TXC_RM_PART_HERE
                                   : TXC_RM_PART_LOST;
}

/* What the binary log says.  The numbers of a domain rise, whoever gives them out: a copy that has not come
 * so far lacks the commit.  One that has, and knows nothing of the server that wrote it, was filled from a
 * copy that may have lacked it.  So was one whose server has the server_id of another. */
static txc_rm_part_t s_part_by_gtid (const txc_rm_conn_t *conn, const s_extent_t *extent,
                                     const txc_rm_commit_t *commit)
{
    s_gtid_t gtid;
    int at = 0;
    if (s_is_of_run (conn, commit))
        return TXC_RM_PART_HERE;
    if (sscanf (commit->evidence, "mysql %*u %*u %*s%n", &at) == EOF || at == 0 || !extent->now[0] ||
        !s_gtid_parse (commit->evidence + at, &gtid))
        return TXC_RM_PART_UNSURE;
    bool own = gtid.server == extent->server;
    if (own && !commit->elsewhere)
        return s_part_of_own (extent, &gtid);
    uint64_t known = s_highest (extent->now, gtid.domain, gtid.server);
    if (s_highest (extent->now, gtid.domain, S_ANY) < gtid.number)
        return TXC_RM_PART_LOST;
    return own || known == 0      ? TXC_RM_PART_UNSURE
           : known >= gtid.number ? TXC_RM_PART_HERE
                                  : TXC_RM_PART_LOST;
}

/* Data that was put back in place: both logs, where they agree.  Of what another server has committed, the
 * position is one of that server's log. */
static void s_compare_earlier (const txc_rm_conn_t *conn, const s_extent_t *extent, uint32_t n,
                               txc_rm_commit_t *commits)
{
    bool agrees = true;
    uint64_t seen[3] = {0}; /* the positions of the last searches, latest first */
    for (uint32_t i = 0; i < n; i++) {
        txc_rm_part_t binary = commits[i].part = s_part_by_gtid (conn, extent, &commits[i]);
        if (commits[i].elsewhere || s_is_of_run (conn, &commits[i]))
            continue;
        if (!commits[i].retried && commits[i].behind != seen[0]) {
            seen[2] = seen[1];
            seen[1] = seen[0];
            seen[0] = commits[i].behind;
        }
        /* The searches before a late commit do not tell when it was prepared. */
        commits[i].part = s_part_by_position (extent, commits[i].retried ? 0 : seen[2], commits[i].behind);
        agrees = agrees && (commits[i].part == TXC_RM_PART_UNSURE || binary == TXC_RM_PART_UNSURE ||
                            commits[i].part == binary);
    }
    for (uint32_t i = 0; i < n && agrees && extent->inside; i++)
        if (commits[i].part == TXC_RM_PART_UNSURE)
            commits[i].part = s_part_by_gtid (conn, extent, &commits[i]);
}

/* Numbers and positions that were lost are given out again. */
static void s_doubt (const txc_rm_conn_t *conn, uint32_t n, txc_rm_commit_t *commits)
{
    for (uint32_t i = 0; i < n; i++)
        if (commits[i].lacked && commits[i].part == TXC_RM_PART_HERE && !s_is_of_run (conn, &commits[i]))
            commits[i].part = TXC_RM_PART_UNSURE;
}

txc_rm_status_t my_compare (txc_rm_conn_t *conn, const char *before, uint32_t n, txc_rm_commit_t *commits,
                            txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    char identity[TXC_RM_EVIDENCE_SIZE];
    s_extent_t extent;
    if (!conn->mariadb)
        return my_fail (error, TXC_RM_UNKNOWN, TXC_ERM, "MySQL cannot tell which commits this copy has");
    txc_rm_status_t status = my_identity (conn, identity, error);
    if (status != TXC_RM_OK)
        return status;
    int rc = s_read_extent (conn, &extent, error);
    if (rc == 0)
        rc = s_read_start (conn, &extent.start, error);
    if (rc != 0)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_UNKNOWN;
    bool same = strcmp (identity, before) == 0;
    if (same) {
        s_compare_earlier (conn, &extent, n, commits);
        s_doubt (conn, n, commits);
        return my_fail (error, TXC_RM_OK, TXC_OK,
                        "an earlier state was restored, which ends at position %" PRIu64 " of InnoDB's log",
                        extent.start);
    }
    if (!extent.now[0])
        return my_fail (error, TXC_RM_UNKNOWN, TXC_ERM,
                        "without a binary log, the server cannot tell which commits this copy has");
    for (uint32_t i = 0; i < n; i++)
        commits[i].part = s_part_by_gtid (conn, &extent, &commits[i]);
    s_doubt (conn, n, commits);
    return my_fail (error, TXC_RM_OK, TXC_OK, "another server, which has all GTIDs up to %.100s", extent.now);
}
