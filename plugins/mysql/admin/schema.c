/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schema.c - compares the objects of txcoord's own database with the version of the schema.
 *
 * The server shows an account only the objects on which it has a right.  So rights.c says which ones each
 * account must see.  Before 0.7, the recovery account had few such rights, and so a second account is asked.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "shared/schema.h"

#include "mysql/admin/admin.h"

enum { S_RIGHTS_MAX = 64 };

/* What the agent's accounts see. */
typedef struct s_inventory {
    unsigned kinds;             /* of the accounts that were asked */
    bool is_seen[S_RIGHTS_MAX]; /* for each of my_rights: one of these accounts sees its object */
    uint32_t newest;            /* the version that has added the newest of these objects */
    uint32_t stated;            /* by a procedure's name; 0: the schema is older than 0.7 */
    bool has_repair;
} s_inventory_t;

static void s_object_row (void *arg, char **values, const unsigned long *sizes)
{
    s_inventory_t *self = arg;
    (void) sizes;

    if (strncmp (values[0], MY_VERSION_PREFIX, strlen (MY_VERSION_PREFIX)) == 0) {
        uint32_t stated = (uint32_t) strtoul (values[0] + strlen (MY_VERSION_PREFIX), NULL, 10);
        if (stated > self->stated)
            self->stated = stated;
    }

    uint32_t added = UINT32_MAX;
    for (const my_right_t *right = my_rights; right->kinds; right++) {
        if (!my_is_on_own_object (right) || strcmp (right->object, values[0]) != 0)
            continue;
        ASSERT (right - my_rights < S_RIGHTS_MAX);
        self->is_seen[right - my_rights] = true;
        self->has_repair |= right->is_for_repair;
        if (right->since < added)
            added = right->since;
    }

    if (added != UINT32_MAX && added > self->newest)
        self->newest = added;
}

static int s_ask (txc_rm_conn_t *conn, unsigned kind, s_inventory_t *self, txc_rm_error_t *error)
{
    int rc =
        my_queryf (conn, "*t", s_object_row, self, error,
                   "SELECT ROUTINE_NAME FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = '%s'"
                   " UNION ALL SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = '%s'",
                   conn->schema, conn->schema);
    if (rc == 0)
        self->kinds |= kind;
    return rc;
}

/* The account of a key has the rights of a work account.  Other checks report an account that cannot log in.
 */
static void s_ask_work_account (txc_rm_t *rm, s_inventory_t *self)
{
    if (!rm->has_work_account && rm->n_logins == 0)
        return;

    txc_rm_conn_t *work;
    txc_rm_error_t ignored;
    if (my_connect (rm, rm->has_work_account ? TXC_RM_WORK : TXC_RM_FIRST_KEY, &work, &ignored) == TXC_RM_OK)
        s_ask (work, FOR_WORK, self, &ignored);
    my_disconnect (&work);
}

static uint32_t s_version (const s_inventory_t *self)
{
    if (self->stated != 0)
        return self->stated;
    if (self->newest >= SCHEMA_0_6)
        return SCHEMA_0_6;
    return self->kinds & FOR_WORK ? SCHEMA_0_5 : 0;
}

int my_tell_schema_version (txc_rm_conn_t *conn, uint32_t *version, txc_rm_error_t *error)
{
    /* The list of routines needs a temporary table on disk, so a known version is only confirmed. */
    if (*version == SCHEMA_VERSION) {
        int rc = my_run (conn, error, "CALL %s." MY_VERSION_PREFIX "%d()", conn->schema, SCHEMA_VERSION);
        if (rc == 0 || rc == MY_LOST)
            return rc;
    }

    s_inventory_t inventory = {0};
    int rc = s_ask (conn, FOR_RECOVERY, &inventory, error);
    if (rc == 0 && s_version (&inventory) == 0)
        s_ask_work_account (conn->rm, &inventory);
    *version = s_version (&inventory);
    return rc;
}

static bool s_is_expected (const txc_rm_conn_t *conn, const s_inventory_t *self, uint32_t version,
                           const my_right_t *right)
{
    if (!my_is_on_own_object (right) || !(right->kinds & self->kinds) || right->since > version)
        return false;
    if (right->is_mysql_only)
        return !conn->mariadb;
    return !right->is_for_repair || self->has_repair;
}

int my_examine_schema (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error)
{
    s_inventory_t inventory = {0};
    int rc = s_ask (conn, FOR_RECOVERY, &inventory, error);
    if (rc != 0)
        return rc;
    if (inventory.stated == 0)
        s_ask_work_account (conn->rm, &inventory);

    buffer_t missing = {0};
    my_append_text (&missing, "");
    uint32_t version = s_version (&inventory);
    for (const my_right_t *right = my_rights; right->kinds; right++)
        if (s_is_expected (conn, &inventory, version, right) && !inventory.is_seen[right - my_rights])
            my_append (&missing, "%s%s", missing.size > 0 ? ", " : "", right->object);

    schema_report (findings, (const char *) missing.bytes);
    free (missing.bytes);
    return 0;
}
