/* SPDX-License-Identifier: Apache-2.0 */
/*
 * examine.c - reports the settings of the server that can lose data.  check.c examines the roles.
 *
 * A finding is TXC_RM_UNSAFE if one crash or one failover can lose a part of a transaction.  Its text and its
 * remedy must fit into an error of 255 bytes, together with the name that accepts it.
 */
#include "pgsql/admin/admin.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"

enum {
    S_MAX_PREPARED,
    S_NO_FSYNC,
    S_NO_FULL_PAGES,
    S_NO_AUTOVACUUM,
    S_SQL_ASCII,
    S_VERSION,
    S_SENDER_TIMEOUT_MS,
    S_MAX_CONNECTIONS,
    S_SERVED
};

static const char s_settings[] =
    "SELECT current_setting('max_prepared_transactions'), NOT current_setting('fsync')::bool,"
    " NOT current_setting('full_page_writes')::bool, NOT current_setting('autovacuum')::bool,"
    " current_setting('server_encoding') = 'SQL_ASCII', current_setting('server_version'),"
    " (extract(epoch FROM current_setting('wal_sender_timeout')::interval) * 1000)::int8, " PG_CONNECTIONS;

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

txc_rm_status_t pg_examine (txc_rm_conn_t *conn, txc_rm_scope_t scope, txc_rm_finding_fn *found, void *arg,
                            txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    const findings_t findings = {found, arg};
    if (scope == TXC_RM_RIGHTS)
        return pg_examine_rights (conn, &findings, error);
    if (scope == TXC_RM_ACCOUNTS)
        return pg_examine_roles (conn, &findings, error);
    if (scope == TXC_RM_HOSTS)
        return pg_examine_hosts (conn, &findings, error);

    PGresult *settings;
    txc_rm_status_t status = pg_query_rows (conn, "1ibbbbniii", s_settings, 0, NULL, &settings, error);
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
    status = pg_examine_standbys (conn, pg_get_int8 (settings, 0, S_SENDER_TIMEOUT_MS), &findings, error);
    PQclear (settings);
    return status;
}
