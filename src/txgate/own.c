/*
 * own.c - branches on the program's own connections.
 *
 * txgate cannot see these connections, so it hands the program the SQL that
 * begins, marks and prepares a branch.  It does not trust the program: the agent
 * votes yes only if it finds the branch prepared, with its marker.  The agent
 * also ends the branch.  But in MariaDB only the session that has prepared a
 * branch can commit it, so the program gets XA COMMIT with the decision.  MySQL
 * detaches a prepared branch from its session, so its agent commits it.
 *
 * The statement that marks fails unless the agent serves this very database.
 */
#include "config.h"

#include <stdlib.h>

#include "base/id.h"
#include "base/mem.h"
#include "dialect/my_sql.h"
#include "dialect/pg_sql.h"
#include "txgate/api.h"

enum { LATE_S = 10 }; /* after the time-out the server ends the session of a program that has stopped */

static txc_rm_key_t s_key (const txc_branch_name_t *name)
{
    return (txc_rm_key_t){
        .rm = name->rm, .session = name->session, .n = name->n, .token = name->token, .mode = name->mode};
}

static json_t *s_pg_list (const pg_sql_t *sql)
{
    json_t *list = json_array();
    for (int i = 0; i < sql->n; i++)
        json_array_append_new (list, json_string (sql->statements[i]));
    return list;
}

static json_t *s_postgresql (const own_t *own, const txc_branch_name_t *name)
{
    char gid[GTRID_MAX + BQUAL_MAX + 2];
    snprintf (gid, sizeof gid, "%s:%s", name->gtrid, name->bqual);
    pg_sql_branch_t branch = {.gid = gid, .key = s_key (name), .lock = name->lock, .markers = name->markers};
    pg_sql_t begin = {0}, prepare = {0};
    pg_sql_begin (&begin, &branch, (int) own->isolation, (uint64_t) (own->timeout_s + LATE_S) * 1000);
    pg_sql_require_rights (&prepare, &branch);
    pg_sql_mark (&prepare, &branch, PG_SQL_ALWAYS);
    pg_sql_prepare (&prepare, gid);
    return json_pack ("{so so s[s]}", "begin", s_pg_list (&begin), "prepare", s_pg_list (&prepare),
                      "rollback", "ROLLBACK");
}

static json_t *s_my_list (const my_steps_t *steps)
{
    json_t *list = json_array();
    for (int i = 0; i < steps->n; i++)
        json_array_append_new (list, json_string (steps->sqls[i]));
    return list;
}

/* Makes the SQL for MariaDB and MySQL.  The branch inserts the marker at the start, because the agent finds
 * the branch's session through the marker. */
static json_t *s_mariadb (const own_t *own, const txc_branch_name_t *name, json_t **run)
{
    char xid[MY_XID_SIZE];
    my_sql_xid ((int32_t) name->format_id, name->gtrid, name->bqual, xid);
    my_marking_t marking = {.database = name->database, .lock = name->lock, .key = s_key (name)};
    my_steps_t begin = {0}, prepare = {0};
    my_sql_start (&begin, xid, (int) own->isolation);
    if (name->markers)
        my_sql_mark (&begin, &marking, false);
    else
        my_sql_test_lock (&prepare, name->lock);
    my_sql_prepare (&prepare, xid);
    json_t *first = s_my_list (&begin), *reset = json_string ("SET SESSION wait_timeout = DEFAULT");
    json_array_insert_new (first, 0, json_sprintf ("SET SESSION wait_timeout = %u", own->timeout_s + LATE_S));
    json_t *last = s_my_list (&prepare);
    if (own->dialect == OWN_MYSQL)
        json_array_append (last, reset);
    else
        *run = json_pack ("[oO]", json_sprintf ("XA COMMIT %s", xid), reset);
    return json_pack ("{so so s[ooo]}", "begin", first, "prepare", last, "rollback",
                      json_sprintf ("XA END %s", xid), json_sprintf ("XA ROLLBACK %s", xid), reset);
}

static int s_call (void *arg, int what, const txc_branch_name_t *name, char *error)
{
    (void) what; /* always TXC_CALL_BEGIN */
    (void) error;
    *(txc_branch_name_t *) arg = *name;
    return TXC_CALLED_DONE;
}

int own_enlist (txc_tx_t *tx, const own_t *own, json_t **sql, json_t **run)
{
    static const txc_enlist_driver_t driver = {
        .dialect = TXC_DIALECT_ELSEWHERE, .call = s_call, .release = free};
    txc_branch_name_t *name = mem_calloc (1, sizeof *name);
    int rc = txc_tx_enlist_cb (tx, own->rm, &driver, name);
    *run = NULL;
    if (rc == TXC_OK)
        *sql = own->dialect == OWN_POSTGRESQL ? s_postgresql (own, name) : s_mariadb (own, name, run);
    return rc;
}
