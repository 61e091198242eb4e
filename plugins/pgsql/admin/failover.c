/* SPDX-License-Identifier: Apache-2.0 */
/*
 * failover.c - reports what a failover can lose.
 *
 * The standbys come from the list on which the agent's own waits rest (recovery/standbys.c).
 */
#include "pgsql/admin/admin.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/accept.h"
#include "base/buffer.h"
#include "base/mem.h"
#include "pgsql/recovery/recovery.h"

/* A failover manager such as Patroni waits about this long before it promotes a standby. */
enum { S_FAILOVER_MS = 30000 };

#define S_SPLITS_NOTHING                                                                                     \
    "A failover to the standby that has received most splits no transaction, because commits wait for it; "  \
    "it can lose the latest transactions that wrote only this database."

#define S_LOSES_ALL                                                                                          \
    "No standby is connected, so a failover or a restore loses all that the other copy lacks, unless the "   \
    "storage is replicated."

/* The text of a finding that ends with a list.  What does not fit is cut off. */
typedef struct s_names {
    char text[256];
    uint32_t count;
} s_names_t;

static void s_add_name (s_names_t *names, const char *name, size_t length)
{
    size_t size = strlen (names->text);
    snprintf (names->text + size, sizeof names->text - size, "%s %.*s", names->count++ ? "," : "",
              (int) length, name);
}

/* --- the server's senders ------------------------------------------------------------------------- */

/* Backups and logical subscribers confirm commits like standbys if synchronous_standby_names matches them, as
 * "*" does. */
typedef struct s_counts {
    uint32_t required; /* by synchronous_standby_names */
    uint32_t standbys, hidden, confirming, confirming_others;
} s_counts_t;

static s_counts_t s_count (const pg_senders_t *senders)
{
    s_counts_t counts = {.required = senders->log.n_synchronous};
    for (const pg_sender_t *at = senders->list; at < senders->list + senders->count; at++) {
        counts.standbys += at->standby.is_server;
        counts.hidden += at->is_hidden;
        counts.confirming += at->can_confirm;
        counts.confirming_others += at->can_confirm && !at->standby.is_server;
    }
    return counts;
}

/* True if the server's own commits can end without a standby, so that txcoord must wait for the standbys. */
static bool s_is_asynchronous (const s_counts_t *counts)
{
    return counts->standbys > 0 && counts->confirming_others >= counts->required;
}

static txc_rm_finding_t s_synchronous_replication (const s_counts_t *counts)
{
    if (counts->confirming_others >= counts->required)
        return (txc_rm_finding_t){
            .result = TXC_RM_WARNING,
            .text = "a backup or a logical subscriber can confirm commits, but is no standby",
            .consequence = "a commit can end before a standby has it",
            .remedy =
                "name only standbys that may be promoted in synchronous_standby_names, and do not use *",
            .failover = counts->standbys > 0 ? S_SPLITS_NOTHING : S_LOSES_ALL};

    if (counts->confirming >= counts->required)
        return (txc_rm_finding_t){
            .text = "commits wait for a synchronous standby",
            .failover = "A failover to the synchronous standby that has received most loses nothing; a "
                        "failover to any other standby can lose the latest branches."};

    return (txc_rm_finding_t){
        .result = TXC_RM_WARNING,
        .text = counts->confirming > 0
                    ? "synchronous_standby_names is set, but too few such standbys are connected"
                    : "synchronous_standby_names is set, but no such standby is connected",
        .consequence = "every prepare and commit waits until one connects",
        .remedy = "start the standby, or correct synchronous_standby_names",
        .failover = "A synchronous standby is missing, and a failover to a standby that is not synchronous "
                    "can lose prepared and committed branches."};
}

static txc_rm_finding_t s_replication (const txc_rm_t *rm, const s_counts_t *counts)
{
    if (counts->required > 0)
        return s_synchronous_replication (counts);
    if (counts->standbys == 0)
        return (txc_rm_finding_t){.text = rm->never_promoted ? "no standby is connected that may be promoted"
                                                             : "no standby is connected",
                                  .failover = S_LOSES_ALL};
    return (txc_rm_finding_t){.text = "the server has asynchronous standbys",
                              .failover = rm->standbys ? S_SPLITS_NOTHING
                                              " This holds only for those in the key standbys."
                                                       : S_SPLITS_NOTHING};
}

/* Reports what limits txcoord's own wait for asynchronous standbys. */
static void s_examine_barrier (bool is_asynchronous, uint64_t sender_timeout_ms, const findings_t *findings)
{
    findings_judge (findings, is_asynchronous, "no standby prevents three-phase commit",
                    &(txc_rm_finding_t){.check = ACCEPT_THREE_PHASE,
                                        .result = TXC_RM_NOTE,
                                        .text = "a standby is asynchronous",
                                        .consequence =
                                            "three-phase commit is refused, unless the database has "
                                            "accept = " ACCEPT_ASYNCHRONOUS});

    findings_judge (
        findings, is_asynchronous && sender_timeout_ms > 0 && sender_timeout_ms < S_FAILOVER_MS,
        "wal_sender_timeout is long enough, or no standby is asynchronous",
        &(txc_rm_finding_t){
            .check = "wal_sender_timeout",
            .result = TXC_RM_WARNING,
            .text = "wal_sender_timeout is below 30 s",
            .consequence = "commits can stop waiting for a standby behind a dead link before a failover "
                           "manager acts, and its promotion can then split transactions",
            .remedy = "set wal_sender_timeout = 60s, and reload PostgreSQL",
            .failover = "A failover can split transactions if it comes later than wal_sender_timeout "
                        "after the standby's link has died; txctl lost then lists them."});
}

static bool s_is_connected (const pg_senders_t *senders, const char *name, size_t length)
{
    for (const pg_sender_t *at = senders->list; at < senders->list + senders->count; at++)
        if ((at->standby.is_server || at->is_hidden) && strncasecmp (at->standby.name, name, length) == 0 &&
            at->standby.name[length] == '\0')
            return true;
    return false;
}

/* The key `standbys` names all servers that can be promoted, so one of several names can be the primary's. */
static void s_examine_named (const char *names, const pg_senders_t *senders, const findings_t *findings)
{
    s_names_t absent = {.text = "these standbys are named, but not connected:"};
    uint32_t n_names = 0;
    size_t length;
    for (const char *name; (name = pg_next_name (&names, &length)) != NULL; n_names++)
        if (!s_is_connected (senders, name, length))
            s_add_name (&absent, name, length);

    findings_judge (findings, absent.count > (n_names > 1 ? 1 : 0), "the named standbys are connected",
                    &(txc_rm_finding_t){
                        .check = "standbys",
                        .result = TXC_RM_RISK,
                        .text = absent.text,
                        .consequence = "if such a standby is promoted, " FINDINGS_MIXED,
                        .remedy = "start the standby, or correct its application_name or the key standbys",
                        .failover = "A named standby is not connected, and a failover to it can split "
                                    "transactions; txctl lost then lists them."});
}

static const txc_rm_finding_t s_hidden = {
    .check = ACCEPT_ASYNCHRONOUS,
    .result = TXC_RM_UNSAFE,
    .text = "the server has standbys, but the recovery role may not see their positions",
    .consequence = "commits cannot wait for the standbys, so after a failover " FINDINGS_MIXED,
    .remedy = "GRANT pg_read_all_stats TO the recovery role (pg_monitor includes it)",
    .failover = "The standbys cannot be seen, so it is not known what a failover can lose."};

txc_rm_status_t pg_examine_standbys (txc_rm_conn_t *conn, uint64_t sender_timeout_ms,
                                     const findings_t *findings, txc_rm_error_t *error)
{
    pg_senders_t senders;
    txc_rm_status_t status = pg_read_senders (conn, &senders, error);
    if (status != TXC_RM_OK)
        return status;

    s_counts_t counts = s_count (&senders);
    if (counts.hidden > 0)
        findings_add (findings, &s_hidden);
    else {
        txc_rm_finding_t replication = s_replication (conn->rm, &counts);
        replication.check = "replication";
        findings_add (findings, &replication);
        s_examine_barrier (s_is_asynchronous (&counts), sender_timeout_ms, findings);
        if (conn->rm->standbys)
            s_examine_named (conn->rm->standbys, &senders, findings);
    }

    pg_free_senders (&senders);
    return TXC_RM_OK;
}

/* --- the other hosts of conninfo ------------------------------------------------------------------ */

/* The hosts are matched with the senders in this order, because several standbys can have one name. */
typedef enum s_role : uint8_t {
    S_FOLLOWER,   /* a standby that names its source as conninfo names the primary */
    S_STANDBY,    /* another standby */
    S_SILENT,     /* a host that does not answer, and so can be any standby */
    S_UNPROMOTED, /* a primary, or a standby that the configuration excludes */
} s_role_t;

typedef struct s_host {
    char *address;
    s_role_t role;
    char name[64]; /* its application_name as a standby */
} s_host_t;

enum { S_IS_STANDBY, S_CLUSTER_NAME, S_CONNINFO, S_FOLLOWS };

static const char s_receiver[] =
    "SELECT pg_is_in_recovery(), current_setting('cluster_name'), conninfo,"
    " sender_host = $1 AND sender_port::text = $2 FROM (SELECT) one LEFT JOIN pg_stat_wal_receiver ON true";

/* A standby's application_name is that in its primary_conninfo, or else its cluster_name. */
static void s_take_name (s_host_t *host, const PGresult *receiver)
{
    const char *name = PQgetvalue (receiver, 0, S_CLUSTER_NAME);
    copy_text (host->name, sizeof host->name, *name ? name : "walreceiver");

    PQconninfoOption *options = PQconninfoParse (PQgetvalue (receiver, 0, S_CONNINFO), NULL);
    for (const PQconninfoOption *at = options; at && at->keyword; at++)
        if (strcmp (at->keyword, "application_name") == 0 && at->val)
            copy_text (host->name, sizeof host->name, at->val);
    PQconninfoFree (options);
}

static void s_ask_host (txc_rm_conn_t *conn, uint32_t position, s_host_t *host)
{
    const txc_rm_t *rm = conn->rm;
    const char *primary[] = {PQhost (conn->pg), PQport (conn->pg)};
    PGresult *receiver = pg_ask_host (conn->rm, position, "1btTB", s_receiver, 2, primary);
    host->role = S_SILENT;
    if (!receiver)
        return;

    s_take_name (host, receiver);
    if (!pg_is_true (receiver, S_IS_STANDBY) || pg_is_among (rm->never_promoted, host->name) ||
        (rm->standbys && !pg_is_among (rm->standbys, host->name)))
        host->role = S_UNPROMOTED;
    else
        host->role = pg_is_true (receiver, S_FOLLOWS) ? S_FOLLOWER : S_STANDBY;
    PQclear (receiver);
}

/* True if commits wait for a sender that can be this host's.  That sender is then taken from the list. */
static bool s_take_sender (pg_senders_t *senders, bool waits_for_all, const s_host_t *host)
{
    for (pg_sender_t *at = senders->list; at < senders->list + senders->count; at++) {
        bool is_awaited = at->standby.is_server && (waits_for_all || at->can_confirm);
        if (is_awaited && (host->role == S_SILENT || strcasecmp (at->standby.name, host->name) == 0)) {
            *at = senders->list[--senders->count];
            return true;
        }
    }
    return false;
}

static void s_judge_hosts (const buffer_t *hosts, pg_senders_t *senders, const findings_t *findings)
{
    s_counts_t counts = s_count (senders);
    bool waits_for_all = s_is_asynchronous (&counts) || senders->log.has_names;
    s_names_t unawaited = {.text = "no commit waits for these hosts:"};
    for (s_role_t role = S_FOLLOWER; role < S_UNPROMOTED; role++)
        for (uint32_t i = 0; i < ARRAY_COUNT (s_host_t, *hosts); i++) {
            const s_host_t *host = &ARRAY_OF (s_host_t, *hosts)[i];
            if (host->role == role && !s_take_sender (senders, waits_for_all, host))
                s_add_name (&unawaited, host->address, strlen (host->address));
        }

    findings_judge (findings, unawaited.count > 0, "commits wait for each host that may be promoted",
                    &(txc_rm_finding_t){
                        .check = "hosts",
                        .result = TXC_RM_WARNING,
                        .text = unawaited.text,
                        .consequence = "if such a host is promoted, " FINDINGS_MIXED,
                        .remedy =
                            "let it stream from the primary, and name it in the key standbys if others are "
                            "synchronous; or name it in the key never_promoted"});
}

txc_rm_status_t pg_examine_hosts (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error)
{
    buffer_t hosts = {};
    char *address;
    for (uint32_t i = 0; (address = pg_host_name (conn->rm, i)) != NULL; i++) {
        s_host_t host = {.address = address, .role = S_UNPROMOTED};
        if (i != conn->host)
            s_ask_host (conn, i, &host);
        buffer_add (&hosts, &host, sizeof host);
    }

    txc_rm_status_t status = TXC_RM_OK;
    if (ARRAY_COUNT (s_host_t, hosts) > 1) {
        pg_senders_t senders;
        status = pg_read_senders (conn, &senders, error);
        if (status == TXC_RM_OK) {
            s_judge_hosts (&hosts, &senders, findings);
            pg_free_senders (&senders);
        }
    }

    for (uint32_t i = 0; i < ARRAY_COUNT (s_host_t, hosts); i++)
        free (ARRAY_OF (s_host_t, hosts)[i].address);
    free (hosts.bytes);
    return status;
}
