/* SPDX-License-Identifier: Apache-2.0 */
/*
 * jobs.c - reports the administrator's jobs that two-phase commit affects (doc/operations/databases.md).
 * txctl setup says the same beforehand.
 *
 * The tables come from InnoDB's own catalog.  It also shows those on which the account has no privilege, and
 * reading it waits for no lock.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mysql/admin/admin.h"

enum { S_TEXT_SIZE = 400 };

/* InnoDB spells a name like that of a file.  Its codes for characters beyond ASCII are not computed here. */
static void s_append_database (buffer_t *pattern, const char *name)
{
    for (; *name; name++) {
        if ((unsigned char) *name > 127)
            my_append (pattern, "%%");
        else if (strchr ("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789", *name))
            my_append (pattern, "%c", *name);
        else if (*name == '_')
            my_append (pattern, "|_");
        else
            my_append (pattern, "@%04x", (unsigned) *name);
    }
}

static const char *s_catalog (const txc_rm_conn_t *conn)
{
    return conn->mariadb ? "information_schema.INNODB_SYS" : "information_schema.INNODB";
}

/* Without the privilege PROCESS nothing is reported, which the check "lock_waits" explains. */
static int s_unless_denied (int rc, const txc_rm_error_t *cause, txc_rm_error_t *error)
{
    if (rc == 0 || rc == MY_PRIVILEGE_DENIED)
        return 0;
    *error = *cause;
    return rc;
}

/* Reports `wrong`, with the names of the database's tables whose index i and entry t meet the condition. */
static int s_judge_tables (txc_rm_conn_t *conn, const findings_t *findings, const char *condition,
                           const char *fine, txc_rm_finding_t wrong, txc_rm_error_t *error)
{
    const char *catalog = s_catalog (conn);
    char text[S_TEXT_SIZE];
    buffer_t sql = {0};
    my_append (&sql,
               "SELECT CONCAT('%s: ', GROUP_CONCAT(DISTINCT SUBSTRING_INDEX(t.NAME, '/', -1) SEPARATOR ', '))"
               " FROM %s_TABLES t JOIN %s_INDEXES i USING (TABLE_ID) WHERE %s AND t.NAME LIKE '",
               wrong.text, catalog, catalog, condition);
    s_append_database (&sql, my_info (conn->my).database);
    my_append (&sql, "/%%' ESCAPE '|'");

    txc_rm_error_t cause;
    int rc = my_value (conn, (const char *) sql.bytes, text, sizeof text, &cause);
    free (sql.bytes);

    wrong.text = text;
    if (rc == 0)
        findings_judge (findings, text[0] != '\0', fine, &wrong);
    return s_unless_denied (rc, &cause, error);
}

static const txc_rm_finding_t s_keyless = {
    .check = "primary_keys",
    .result = TXC_RM_WARNING,
    .text = "the binary log is on, and these tables have no primary key",
    .consequence = "if branches write to them, a replica or a restore from this log can stop for good",
    .remedy = "add the keys, or accept this check if no branch writes to these tables. Then check again: "
              "txctl doctor"};

static const txc_rm_finding_t s_schema_change = {
    .check = "schema_change",
    .result = TXC_RM_WARNING,
    .text = "pt-online-schema-change is at work, or has left these tables",
    .consequence = "the new table can lack committed rows",
    .remedy = "stop the tool before it swaps the tables, unless it runs with txcoord's --plugin "
              "(doc/operations/databases.md)"};

static const txc_rm_finding_t s_gh_ost = {
    .check = "gh_ost",
    .result = TXC_RM_UNSAFE,
    .text = "gh-ost is at work, or has left these tables",
    .consequence = "the new table can lack committed rows, and get rows that were rolled back",
    .remedy = "stop gh-ost before it swaps the tables, and drop them"};

static const txc_rm_finding_t s_seeding = {
    .check = "seeding",
    .result = TXC_RM_NOTE,
    .text = "a dump lacks the branches that are prepared at its position in the binary log",
    .consequence = "a replica that is seeded from a dump can stop with error 1397",
    .remedy = "seed it from a physical backup (mariadb-backup; in MySQL: CLONE), or stop the applications "
              "until the dump has begun (doc/operations/databases.md)"};

int my_examine_jobs (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error)
{
    char has_log[8];
    if (!my_info (conn->my).database)
        return 0;

    if (my_value (conn, "SELECT @@log_bin", has_log, sizeof has_log, error) == MY_LOST)
        return MY_LOST;

    findings_judge (findings, strcmp (has_log, "1") == 0, "the binary log is off", &s_seeding);
    int rc = s_judge_tables (conn, findings, "t.NAME REGEXP '/_.+_new(#|$)'",
                             "pt-online-schema-change is not running", s_schema_change, error);

    /* InnoDB generates the index GEN_CLUST_INDEX for a table that has no unique key without NULLs.  A
     * sequence of MariaDB has it, too, and is left out by its flags NO_ROLLBACK (0x3000). */
    if (rc != 0)
        return rc;
    return s_judge_tables (conn, findings, "@@log_bin AND i.NAME = 'GEN_CLUST_INDEX' AND t.FLAG & 0x3000 = 0",
                           "the binary log is off, or each table has a primary key", s_keyless, error);
}

/* gh-ost has two tables from its start to its swap: the copy _NAME_gho, and the changelog _NAME_ghc.  LIKE
 * spares most names the costly regular expression. */
static void s_describe_ghosts (const txc_rm_conn_t *conn, char condition[static S_TEXT_SIZE])
{
    snprintf (condition, S_TEXT_SIZE,
              "t.NAME LIKE '%%gho%%' AND t.NAME REGEXP '/_.+_gho(#|$)' AND REGEXP_REPLACE(t.NAME, "
              "'_gho(#.*)?$', '_ghc') IN (SELECT NAME FROM %s_TABLES WHERE NAME LIKE '%%ghc')",
              s_catalog (conn));
}

/* Of a server's databases, an agent examines only one often, and the others when the findings of that one
 * change.  So a note tells of gh-ost in any database.  GROUP_CONCAT would need a temporary table on disk. */
int my_examine_gh_ost (txc_rm_conn_t *conn, bool has_readers, const findings_t *findings,
                       txc_rm_error_t *error)
{
    char is_ghost[S_TEXT_SIZE], sql[2 * S_TEXT_SIZE], text[S_TEXT_SIZE] = "";
    s_describe_ghosts (conn, is_ghost);

    /* gh-ost reads the binary log, itself or through a replica.  After a lost connection it goes on where it
     * was, so only the end of its tables ends the danger. */
    if (has_readers || conn->rm->has_seen_gh_ost) {
        snprintf (sql, sizeof sql,
                  "SELECT CONCAT('gh-ost has tables in this server: ', COUNT(*), ', such as ', MAX(t.NAME))"
                  " FROM %s_TABLES t WHERE %s",
                  s_catalog (conn), is_ghost);
        txc_rm_error_t cause;
        int rc = my_value (conn, sql, text, sizeof text, &cause);
        if (rc != 0)
            return s_unless_denied (rc, &cause, error);
        conn->rm->has_seen_gh_ost = text[0] != '\0';
    }

    findings_judge (findings, text[0] != '\0', "gh-ost is not running",
                    &(txc_rm_finding_t){.check = s_gh_ost.check,
                                        .result = TXC_RM_NOTE,
                                        .text = text,
                                        .consequence = "agents refuse new transactions in their databases"});
    if (!text[0] || !my_info (conn->my).database)
        return 0;
    return s_judge_tables (conn, findings, is_ghost, "gh-ost has no table in this database", s_gh_ost, error);
}
