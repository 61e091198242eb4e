/* SPDX-License-Identifier: Apache-2.0 */
/*
 * jobs.c - reports the administrator's jobs that two-phase commit affects (doc/operations/databases.md).
 * txctl setup says the same beforehand.
 *
 * The tables come from InnoDB's own catalog.  It also shows those on which the account has no privilege, and
 * reading it waits for no lock.  Each query reads the tables of all databases, so these share the result.
 */
#include "config.h"

#include <fnmatch.h>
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
            my_append (pattern, "*");
        else if (strchr ("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_", *name))
            my_append (pattern, "%c", *name);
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

/* Lists the server's tables whose entry meets the condition, as DATABASE/TABLE with a zero byte each. */
static int s_list_tables (txc_rm_conn_t *conn, my_fact_t fact, const char *condition, buffer_t *tables,
                          txc_rm_error_t *error)
{
    char sql[2 * S_TEXT_SIZE];
    snprintf (sql, sizeof sql, "SELECT NAME FROM %s_TABLES WHERE %s ORDER BY NAME", s_catalog (conn),
              condition);
    uint64_t age_ms = fact == MY_FACT_GHOSTS ? MY_URGENT_FACT_MS : MY_WARNING_FACT_MS;
    return my_read_fact (conn, &(my_question_t){fact, my_read_texts, sql, my_ms_ago (age_ms)}, tables, error);
}

/* Reports `wrong`, with the names of those tables of the list that are in this database. */
static void s_judge_tables (const txc_rm_conn_t *conn, const findings_t *findings, const buffer_t *tables,
                            const char *fine, txc_rm_finding_t wrong)
{
    buffer_t pattern = {0};
    s_append_database (&pattern, my_info (conn->my).database);
    my_append (&pattern, "/*");

    char text[S_TEXT_SIZE] = "";
    for (size_t at = 0; at < tables->size;) {
        const char *table = (const char *) tables->bytes + at;
        size_t size = strlen (text);
        if (fnmatch ((const char *) pattern.bytes, table, FNM_PATHNAME | FNM_CASEFOLD) == 0)
            snprintf (text + size, sizeof text - size, "%s%s %s", size ? "" : wrong.text, size ? "," : ":",
                      strchr (table, '/') + 1);
        at += strlen (table) + 1;
    }
    free (pattern.bytes);

    wrong.text = text;
    findings_judge (findings, text[0] != '\0', fine, &wrong);
}

/* condition: NULL if no table can be wrong. */
static int s_examine_tables (txc_rm_conn_t *conn, const findings_t *findings, my_fact_t fact,
                             const char *condition, const char *fine, txc_rm_finding_t wrong,
                             txc_rm_error_t *error)
{
    txc_rm_error_t cause;
    buffer_t tables = {0};
    int rc = condition ? s_list_tables (conn, fact, condition, &tables, &cause) : 0;
    if (rc == 0)
        s_judge_tables (conn, findings, &tables, fine, wrong);
    free (tables.bytes);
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

    bool is_logged = strcmp (has_log, "1") == 0;
    findings_judge (findings, is_logged, "the binary log is off", &s_seeding);
    int rc = s_examine_tables (conn, findings, MY_FACT_SCHEMA_CHANGES,
                               "NAME LIKE '%new%' AND NAME REGEXP '/_.+_new(#|$)'",
                               "pt-online-schema-change is not running", s_schema_change, error);
    if (rc != 0)
        return rc;

    /* InnoDB generates the index GEN_CLUST_INDEX for a table that has no unique key without NULLs.  A
     * sequence of MariaDB has it, too, and is left out by its flags NO_ROLLBACK (0x3000). */
    char is_keyless[S_TEXT_SIZE];
    snprintf (
        is_keyless, sizeof is_keyless,
        "FLAG & 0x3000 = 0 AND TABLE_ID IN (SELECT TABLE_ID FROM %s_INDEXES WHERE NAME = 'GEN_CLUST_INDEX')",
        s_catalog (conn));
    return s_examine_tables (conn, findings, MY_FACT_KEYLESS_TABLES, is_logged ? is_keyless : NULL,
                             "the binary log is off, or each table has a primary key", s_keyless, error);
}

/* gh-ost has two tables from its start to its swap: the copy _NAME_gho, and the changelog _NAME_ghc.  LIKE
 * spares most names the costly regular expression. */
static int s_list_ghosts (txc_rm_conn_t *conn, buffer_t *tables, txc_rm_error_t *error)
{
    char condition[S_TEXT_SIZE];
    snprintf (condition, sizeof condition,
              "NAME LIKE '%%gho%%' AND NAME REGEXP '/_.+_gho(#|$)' AND REGEXP_REPLACE(NAME, "
              "'_gho(#.*)?$', '_ghc') IN (SELECT NAME FROM %s_TABLES WHERE NAME LIKE '%%ghc')",
              s_catalog (conn));
    return s_list_tables (conn, MY_FACT_GHOSTS, condition, tables, error);
}

/* Of a server's databases, an agent examines only one often, and the others when the findings of that one
 * change.  So a note tells of gh-ost in any database. */
static void s_note_ghosts (const buffer_t *tables, const findings_t *findings)
{
    char text[S_TEXT_SIZE] = "";
    size_t count = 0;
    for (size_t i = 0; i < tables->size; i++)
        count += tables->bytes[i] == '\0';
    if (count > 0)
        snprintf (text, sizeof text, "gh-ost has tables in this server: %zu, such as %.300s", count,
                  (const char *) tables->bytes);

    findings_judge (findings, count > 0, "gh-ost is not running",
                    &(txc_rm_finding_t){.check = s_gh_ost.check,
                                        .result = TXC_RM_NOTE,
                                        .text = text,
                                        .consequence = "agents refuse new transactions in their databases"});
}

int my_examine_gh_ost (txc_rm_conn_t *conn, bool has_readers, const findings_t *findings,
                       txc_rm_error_t *error)
{
    /* gh-ost reads the binary log, itself or through a replica.  After a lost connection it goes on where it
     * was, so only the end of its tables ends the danger. */
    txc_rm_error_t cause;
    buffer_t tables = {0};
    int rc = has_readers || conn->rm->has_seen_gh_ost ? s_list_ghosts (conn, &tables, &cause) : 0;
    if (rc == 0) {
        conn->rm->has_seen_gh_ost = tables.size > 0;
        s_note_ghosts (&tables, findings);
    }
    if (rc == 0 && tables.size > 0 && my_info (conn->my).database)
        s_judge_tables (conn, findings, &tables, "gh-ost has no table in this database", s_gh_ost);
    free (tables.bytes);
    return s_unless_denied (rc, &cause, error);
}
