/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schema.c - compares the objects of txcoord's own database with the version of the schema.
 *
 * The server shows an account only the objects on which it has a right.  So rights.c says which ones the
 * recovery account must see.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "shared/schema.h"

#include "mysql/admin/admin.h"

enum { S_RIGHTS_MAX = 64 };

/* What the recovery account sees. */
typedef struct s_inventory {
    bool is_seen[S_RIGHTS_MAX]; /* the object of each of my_rights */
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

    for (const my_right_t *right = my_rights; right->kinds; right++) {
        if (!my_is_on_own_object (right) || strcmp (right->object, values[0]) != 0)
            continue;
        ASSERT (right - my_rights < S_RIGHTS_MAX);
        self->is_seen[right - my_rights] = true;
        self->has_repair |= right->is_for_repair;
    }
}

static int s_ask (txc_rm_conn_t *conn, s_inventory_t *self, txc_rm_error_t *error)
{
    return my_queryf (conn, "*t", s_object_row, self, error,
                      "SELECT ROUTINE_NAME FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = '%s'"
                      " UNION ALL SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = '%s'",
                      conn->schema, conn->schema);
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
    int rc = s_ask (conn, &inventory, error);
    *version = inventory.stated;
    return rc;
}

static bool s_is_expected (const s_inventory_t *self, const my_right_t *right)
{
    if (!my_is_on_own_object (right) || !(right->kinds & FOR_RECOVERY) || right->since > self->stated)
        return false;
    return !right->is_for_repair || self->has_repair;
}

int my_examine_schema (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error)
{
    s_inventory_t inventory = {0};
    int rc = s_ask (conn, &inventory, error);
    if (rc != 0)
        return rc;

    buffer_t missing = {0};
    my_append_text (&missing, "");
    for (const my_right_t *right = my_rights; right->kinds; right++)
        if (s_is_expected (&inventory, right) && !inventory.is_seen[right - my_rights])
            my_append (&missing, "%s%s", missing.size > 0 ? ", " : "", right->object);

    schema_report (findings, (const char *) missing.bytes);
    free (missing.bytes);
    return 0;
}
