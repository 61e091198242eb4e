/*
 * own.c - branches on the program's own connections.
 *
 * txgate cannot see these connections, and does not take the program's word:
 * the agent looks whether the branch is prepared, and that is its vote.  The
 * agent also ends the branch.  But in MariaDB only the session that has prepared
 * a branch can commit it, so the program gets XA COMMIT with the decision.
 *
 * The statements that prepare fail by themselves unless the agent will find the
 * branch, and can end it.  They recognize its database by a lock that it holds.
 */
#include "config.h"

#include <stdlib.h>

#include "base/id.h"
#include "base/mem.h"
#include "txgate/api.h"

enum { LATE_S = 10 }; /* after the time-out the server ends the session of a program that has stopped */

static const char *const s_levels[] = {NULL, "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"};

#define POSTGRESQL_GUARD                                                                                     \
    "DO $$DECLARE agent name; BEGIN"                                                                         \
    " IF pg_catalog.current_setting('txcoord.branch', true) IS DISTINCT FROM '%s' THEN"                      \
    " RAISE 'txcoord: this is not the transaction that the statements of \"begin\" began."                   \
    " If the program has run COMMIT, that part stays committed: do not try again'; END IF;"                  \
    " SET CONSTRAINTS ALL IMMEDIATE;"                                                                        \
    " SELECT a.usename INTO agent FROM pg_catalog.pg_locks l JOIN pg_catalog.pg_stat_activity a USING (pid)" \
    " WHERE l.locktype = 'advisory' AND l.objsubid = 1 AND a.datname = pg_catalog.current_database()"        \
    " AND (l.classid::int8 << 32 | l.objid::int8) = pg_catalog.hashtextextended('txcoord.%s', 0);"           \
    " IF agent IS NULL THEN RAISE 'txcoord: no agent serves this database as %s'; END IF;"                   \
    " IF NOT pg_catalog.pg_has_role(agent, current_user, 'MEMBER') THEN"                                     \
    " RAISE 'txcoord: the agent could not end this branch: GRANT %% TO %%', current_user, agent; END IF;"    \
    " END$$"

static json_t *s_postgresql (const own_t *own, const txc_branch_name_t *name)
{
    char gid[GTRID_MAX + BQUAL_MAX + 2];
    snprintf (gid, sizeof gid, "%s:%s", name->gtrid, name->bqual);
    return json_pack (
        "{s[ooo] s[oo] s[s]}", "begin",
        own->isolation ? json_sprintf ("BEGIN ISOLATION LEVEL %s", s_levels[own->isolation])
                       : json_string ("BEGIN"),
        json_sprintf ("SET LOCAL txcoord.branch = '%s'", gid),
        json_sprintf ("SET LOCAL idle_in_transaction_session_timeout = '%us'", own->timeout_s + LATE_S),
        "prepare", json_sprintf (POSTGRESQL_GUARD, gid, own->rm, own->rm),
        json_sprintf ("PREPARE TRANSACTION '%s'", gid), "rollback", "ROLLBACK");
}

/* The lock with the branch's name tells the agent which session holds the branch (plugins/mysql/finish.c).
 * The guard fails with "Unknown or incorrect time zone" and its text: only procedures can raise errors. */
static json_t *s_mariadb (const own_t *own, const txc_branch_name_t *name, json_t **run)
{
    char xid[GTRID_MAX + BQUAL_MAX + 32];
    snprintf (xid, sizeof xid, "'%s','%s',%ld", name->gtrid, name->bqual, name->format_id);
    json_t *begin =
        json_pack ("[oo]", json_sprintf ("SET SESSION wait_timeout = %u", own->timeout_s + LATE_S),
                   json_sprintf ("DO GET_LOCK('txcoord:%s', 0)", name->bqual));
    if (own->isolation)
        json_array_append_new (begin,
                               json_sprintf ("SET TRANSACTION ISOLATION LEVEL %s", s_levels[own->isolation]));
    json_array_append_new (begin, json_sprintf ("XA START %s", xid));
    json_t *release = json_sprintf ("DO RELEASE_LOCK('txcoord:%s')", name->bqual),
           *reset = json_string ("SET SESSION wait_timeout = DEFAULT");
    *run = json_pack ("[oOO]", json_sprintf ("XA COMMIT %s", xid), release, reset);
    return json_pack ("{so s[ooo] s[oooo]}", "begin", begin, "prepare",
                      json_sprintf ("SET SESSION time_zone = IF(IS_USED_LOCK('txcoord.%s'), @@time_zone, "
                                    "'txcoord: no agent serves this server as %s')",
                                    own->rm, own->rm),
                      json_sprintf ("XA END %s", xid), json_sprintf ("XA PREPARE %s", xid), "rollback",
                      json_sprintf ("XA END %s", xid), json_sprintf ("XA ROLLBACK %s", xid), release, reset);
}

static int s_call (void *arg, int what, const txc_branch_name_t *name, char *error)
{
    (void) error;
    if (what != TXC_CALL_BEGIN)
        return TXC_CALLED_ELSEWHERE;
    *(txc_branch_name_t *) arg = *name;
    return TXC_CALLED_DONE;
}

int own_enlist (txc_tx_t *tx, const own_t *own, json_t **sql, json_t **run)
{
    static const txc_enlist_driver_t driver = {.dialect = TXC_DIALECT_CALLS, .call = s_call, .release = free};
    txc_branch_name_t *name = mem_calloc (1, sizeof *name);
    int rc = txc_tx_enlist_cb (tx, own->rm, &driver, name);
    *run = NULL;
    if (rc == TXC_OK)
        *sql = own->dialect == TXC_DIALECT_POSTGRESQL ? s_postgresql (own, name) : s_mariadb (own, name, run);
    return rc;
}
