/* SPDX-License-Identifier: Apache-2.0 */
/*
 * examine.c - reports the settings of the server that can lose data, and what a
 * failover can lose.  check.c examines the roles.
 *
 * A finding is TXC_RM_UNSAFE if one crash or one failover can lose a part of a transaction.  Its text and its
 * remedy must fit into an error of 255 bytes, together with the name that accepts it.
 */
#include "pgsql/admin/admin.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/accept.h"
#include "base/check.h"

enum {
    S_MAX_PREPARED,
    S_NO_FSYNC,
    S_NO_FULL_PAGES,
    S_NO_AUTOVACUUM,
    S_SQL_ASCII,
    S_VERSION,
    S_NAMES_STANDBYS,
    S_REQUIRED,
    S_STANDBYS,
    S_HIDDEN,
    S_CONFIRMING,
    S_CONFIRMING_OTHERS,
    S_ABSENT,
    S_SENDER_TIMEOUT_MS,
    S_MAX_CONNECTIONS,
    S_SERVED
};

/* A failover manager such as Patroni waits about this long before it promotes a standby. */
enum { S_FAILOVER_MS = 30000 };

/* Logical decoding and backups also have senders, but no server that could be promoted.  They confirm commits
 * like standbys if synchronous_standby_names matches them, as "*" does.  Only a logical sender has a
 * database. Without pg_read_all_stats, sync_state is NULL.  $1 is the key `standbys`, or NULL.  It
 * names all servers that can be promoted, so one of several names can be this server's own. */
static const char s_settings[] =
    "SELECT current_setting('max_prepared_transactions'), NOT current_setting('fsync')::bool,"
    " NOT current_setting('full_page_writes')::bool, NOT current_setting('autovacuum')::bool,"
    " current_setting('server_encoding') = 'SQL_ASCII', current_setting('server_version'),"
    " current_setting('synchronous_standby_names') <> '',"
    " coalesce(substring(current_setting('synchronous_standby_names') FROM '([0-9]+) *[(]'), '1'),"
    " count(*) FILTER (WHERE is_standby), count(*) FILTER (WHERE is_standby AND sync_state IS NULL),"
    " count(*) FILTER (WHERE sync_state <> 'async'),"
    " count(*) FILTER (WHERE sync_state <> 'async' AND NOT is_standby),"
    " (SELECT 'these standbys are named, but not connected: ' || string_agg(trim(name), ', ')"
    " FROM unnest(string_to_array($1, ',')) name WHERE trim(name) <> ''"
    " AND lower(trim(name)) NOT IN (SELECT lower(application_name) FROM pg_stat_replication)"
    " HAVING count(*) > 1 OR $1 NOT LIKE '%,%'),"
    " (extract(epoch FROM current_setting('wal_sender_timeout')::interval) * 1000)::int8, " PG_CONNECTIONS
    " FROM (SELECT sync_state, application_name !~ '^(pg_basebackup|pg_receivewal|barman_.*)$' AND NOT"
    " EXISTS (SELECT FROM pg_stat_get_activity(sender.pid) WHERE datid IS NOT NULL)"
    " AS is_standby FROM pg_stat_replication sender) senders";

/* Each connection of an agent can hold one prepared branch, and the setting counts for the whole server.  The
 * other databases are assumed to have the same configuration as this one. */
static uint64_t s_prepared_needed (const txc_rm_t *rm, const PGresult *settings)
{
    uint64_t n_served = pg_get_int8 (settings, 0, S_SERVED);
    if (n_served == 0)
        n_served = 1;
    if (rm->connections)
        return n_served * rm->connections;

    uint64_t budget =
        findings_connection_budget (pg_get_int8 (settings, 0, S_MAX_CONNECTIONS), n_served, n_served);
    return budget < n_served * PG_DEFAULT_CONNECTIONS ? budget : n_served * PG_DEFAULT_CONNECTIONS;
}

static void s_examine_max_prepared (const txc_rm_t *rm, const PGresult *settings, const findings_t *findings)
{
    char fine[64], wrong[160], remedy[128];
    uint64_t slots = pg_get_int8 (settings, 0, S_MAX_PREPARED), needed = s_prepared_needed (rm, settings);

    snprintf (fine, sizeof fine, "max_prepared_transactions is %" PRIu64, slots);
    snprintf (wrong, sizeof wrong,
              "max_prepared_transactions (%" PRIu64 ") is smaller than the %" PRIu64
              " connections that agents may open to this server",
              slots, needed);
    snprintf (remedy, sizeof remedy,
              "raise it to %" PRIu64
              ", and restart PostgreSQL; or lower connections in the database's settings in cluster.cfg",
              needed);

    findings_judge (
        findings, needed > slots && !rm->last_resource, fine,
        &(txc_rm_finding_t){.check = "max_prepared_transactions",
                            .result = TXC_RM_WARNING,
                            .text = wrong,
                            .consequence = "if many branches are prepared, others are rolled back",
                            .remedy = remedy});
}

void pg_judge_durability (bool lacks_fsync, bool lacks_full_pages, const findings_t *findings)
{
    findings_judge (findings, lacks_fsync, "fsync is on",
                    &(txc_rm_finding_t){.check = "fsync",
                                        .result = TXC_RM_UNSAFE,
                                        .text = "fsync is off",
                                        .consequence =
                                            "a crash of the machine can lose prepared and committed "
                                            "branches, or damage the database",
                                        .remedy = "set fsync = on, and reload PostgreSQL"});
    findings_judge (findings, lacks_full_pages, "full_page_writes is on",
                    &(txc_rm_finding_t){.check = "full_page_writes",
                                        .result = TXC_RM_UNSAFE,
                                        .text = "full_page_writes is off",
                                        .consequence = "a crash of the machine can damage the database",
                                        .remedy = "set full_page_writes = on, and reload PostgreSQL"});
}

static void s_examine_settings (const PGresult *settings, const findings_t *findings)
{
    pg_judge_durability (pg_is_true (settings, S_NO_FSYNC), pg_is_true (settings, S_NO_FULL_PAGES), findings);
    findings_judge (findings, pg_is_true (settings, S_NO_AUTOVACUUM), "autovacuum is on",
                    &(txc_rm_finding_t){.check = "autovacuum",
                                        .result = TXC_RM_WARNING,
                                        .text = "autovacuum is off",
                                        .consequence = "the table txcoord.branch grows with each commit",
                                        .remedy = "set autovacuum = on, or run VACUUM on it regularly"});
    findings_judge (findings, pg_is_true (settings, S_SQL_ASCII), "the database has an encoding",
                    &(txc_rm_finding_t){.check = "encoding",
                                        .result = TXC_RM_WARNING,
                                        .text = "the database's encoding is SQL_ASCII",
                                        .consequence = "the agent cannot read text that is not UTF-8",
                                        .remedy = "move the data into a database with the encoding UTF8"});
}

static void s_examine_tls (const txc_rm_conn_t *conn, const findings_t *findings)
{
    bool is_gss = PQgssEncInUse (conn->pg);
    bool is_verified = is_gss;
    PQconninfoOption *options = PQconninfo (conn->pg);
    for (const PQconninfoOption *at = options; at && at->keyword; at++)
        if (strcmp (at->keyword, "sslmode") == 0 && at->val && strncmp (at->val, "verify-", 7) == 0)
            is_verified = true;
    PQconninfoFree (options);

    findings_tls (findings, conn->wire, is_gss || PQsslInUse (conn->pg), is_verified,
                  conn->rm->accepts_plain_text,
                  "add sslmode=verify-full and sslrootcert to the database's url in cluster.cfg, or else to "
                  "conninfo in txagent.cfg");
}

/* --- standbys ------------------------------------------------------------------------------- */

#define S_SPLITS_NOTHING                                                                                     \
    "A failover to a standby that keeps up splits no transaction, because commits wait for it; it can lose " \
    "the latest transactions that wrote only this database."

/* True if the server's own commits can end without a standby, so that txcoord must wait for the standbys. */
static bool s_is_asynchronous (const PGresult *settings)
{
    bool has_other_confirmers =
        pg_get_int8 (settings, 0, S_CONFIRMING_OTHERS) >= pg_get_int8 (settings, 0, S_REQUIRED);
    return pg_get_int8 (settings, 0, S_STANDBYS) > 0 &&
           (!pg_is_true (settings, S_NAMES_STANDBYS) || has_other_confirmers);
}

static txc_rm_finding_t s_synchronous_replication (const PGresult *settings)
{
    uint64_t required = pg_get_int8 (settings, 0, S_REQUIRED);
    uint64_t confirming = pg_get_int8 (settings, 0, S_CONFIRMING);
    if (pg_get_int8 (settings, 0, S_CONFIRMING_OTHERS) >= required)
        return (txc_rm_finding_t){
            .result = TXC_RM_WARNING,
            .text = "a backup or a logical subscriber can confirm commits, but is no standby",
            .consequence = "the standbys are in fact asynchronous",
            .remedy = "name only the standbys in synchronous_standby_names, and do not use *",
            .failover = s_is_asynchronous (settings) ? S_SPLITS_NOTHING : FINDINGS_LOSES_LATEST};

    if (confirming >= required)
        return (txc_rm_finding_t){
            .text = "commits wait for a synchronous standby",
            .failover = "A failover to the synchronous standby that has received most loses nothing; a "
                        "failover to any other standby can lose the latest branches."};

    return (txc_rm_finding_t){
        .result = TXC_RM_WARNING,
        .text = confirming > 0 ? "synchronous_standby_names is set, but too few such standbys are connected"
                               : "synchronous_standby_names is set, but no such standby is connected",
        .consequence = "every prepare and commit waits until one connects",
        .remedy = "start the standby, or correct synchronous_standby_names",
        .failover = "A synchronous standby is missing, and a failover to a standby that is not synchronous "
                    "can lose prepared and committed branches."};
}

static txc_rm_finding_t s_replication (const txc_rm_t *rm, const PGresult *settings)
{
    if (pg_is_true (settings, S_NAMES_STANDBYS))
        return s_synchronous_replication (settings);
    if (pg_get_int8 (settings, 0, S_STANDBYS) == 0)
        return (txc_rm_finding_t){.text = "no standby is connected",
                                  .failover = "No standby is connected, so a failover or a restore loses all "
                                              "that the other copy lacks, unless the storage is replicated."};
    return (txc_rm_finding_t){.text = "the server has asynchronous standbys",
                              .failover = rm->standbys ? S_SPLITS_NOTHING
                                              " This holds only for those in the key standbys."
                                                       : S_SPLITS_NOTHING};
}

/* Reports what limits txcoord's own wait for asynchronous standbys. */
static void s_examine_barrier (const PGresult *settings, const findings_t *findings)
{
    bool is_asynchronous = s_is_asynchronous (settings);
    findings_judge (findings, is_asynchronous, "no standby prevents three-phase commit",
                    &(txc_rm_finding_t){.check = ACCEPT_THREE_PHASE,
                                        .result = TXC_RM_NOTE,
                                        .text = "a standby is asynchronous",
                                        .consequence =
                                            "three-phase commit is refused, unless the database has "
                                            "accept = " ACCEPT_ASYNCHRONOUS});

    uint64_t timeout_ms = pg_get_int8 (settings, 0, S_SENDER_TIMEOUT_MS);
    findings_judge (
        findings, is_asynchronous && timeout_ms > 0 && timeout_ms < S_FAILOVER_MS,
        "wal_sender_timeout is long enough, or no standby is asynchronous",
        &(txc_rm_finding_t){
            .check = "wal_sender_timeout",
            .result = TXC_RM_WARNING,
            .text = "wal_sender_timeout is below 30 s",
            .consequence = "commits stop waiting for a standby behind a dead link before a failover "
                           "manager acts, and its promotion can then split transactions",
            .remedy = "set wal_sender_timeout = 60s, and reload PostgreSQL",
            .failover = "A failover can split transactions if it comes later than wal_sender_timeout "
                        "after the standby's link has died; txctl lost then lists them."});
}

static void s_examine_standbys (const txc_rm_t *rm, const PGresult *settings, const findings_t *findings)
{
    if (pg_get_int8 (settings, 0, S_HIDDEN) > 0) {
        findings_add (
            findings,
            &(txc_rm_finding_t){
                .check = ACCEPT_ASYNCHRONOUS,
                .result = TXC_RM_UNSAFE,
                .text = "the server has standbys, but the recovery role may not see their positions",
                .consequence = "commits cannot wait for the standbys, so after a failover " FINDINGS_MIXED,
                .remedy = "GRANT pg_read_all_stats TO the recovery role (pg_monitor includes it)",
                .failover = "The standbys cannot be seen, so it is not known what a failover can lose."});
        return;
    }

    txc_rm_finding_t replication = s_replication (rm, settings);
    replication.check = "replication";
    findings_add (findings, &replication);
    s_examine_barrier (settings, findings);
    if (!rm->standbys)
        return;

    findings_judge (findings, !PQgetisnull (settings, 0, S_ABSENT), "the named standbys are connected",
                    &(txc_rm_finding_t){
                        .check = "standbys",
                        .result = TXC_RM_RISK,
                        .text = PQgetvalue (settings, 0, S_ABSENT),
                        .consequence = "if such a standby is promoted, " FINDINGS_MIXED,
                        .remedy = "start the standby, or correct its application_name or the key standbys",
                        .failover = "A named standby is not connected, and a failover to it can split "
                                    "transactions; txctl lost then lists them."});
}

txc_rm_status_t pg_examine (txc_rm_conn_t *conn, txc_rm_scope_t scope, txc_rm_finding_fn *found, void *arg,
                            txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    const findings_t findings = {found, arg};
    if (scope == TXC_RM_RIGHTS)
        return pg_examine_rights (conn, &findings, error);
    if (scope == TXC_RM_ACCOUNTS)
        return pg_examine_roles (conn, &findings, error);

    PGresult *settings;
    const char *params[] = {conn->rm->standbys};
    txc_rm_status_t status =
        pg_query_rows (conn, "1ibbbbnbiiiiiTiii", s_settings, 1, params, &settings, error);
    if (status != TXC_RM_OK)
        return status;

    char version[128];
    snprintf (version, sizeof version, "PostgreSQL %s", PQgetvalue (settings, 0, S_VERSION));
    findings_add (&findings, &(txc_rm_finding_t){.check = "version", .text = version});
    s_examine_max_prepared (conn->rm, settings, &findings);
    s_examine_settings (settings, &findings);
    findings_connections (&findings, pg_get_int8 (settings, 0, S_MAX_CONNECTIONS),
                          pg_get_int8 (settings, 0, S_SERVED));
    s_examine_tls (conn, &findings);
    s_examine_standbys (conn->rm, settings, &findings);
    PQclear (settings);
    return TXC_RM_OK;
}
