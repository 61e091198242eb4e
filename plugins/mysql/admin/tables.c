/* SPDX-License-Identifier: Apache-2.0 */
/* tables.c - grants the application's tables that the administrator has named. */
#include "config.h"

#include <string.h>

#include "administrator.h"
#include "mysql/recovery/recovery.h"
#include "shared/table_list.h"

#define S_TABLES                                                                                             \
    " FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME NOT IN " MY_TABLES

static void s_grant (administrator_t *self, const char *table)
{
    const account_t *runner = accounts_runner (&self->accounts);
    const char *name = QUOTE (MY_NAME, table); /* A name has at most 64 characters of three bytes. */
    administrator_say (self, TXC_RM_SAY_NOTE, "Running: GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO %s;",
                       QUOTE (TERMINAL, name), runner->sql);
    administrator_change (self, "GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO %s", name, runner->sql);
}

/* my_query has read all rows before it calls this function. */
static void s_grant_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    s_grant (arg, values[0]);
}

void administrator_check_tables (administrator_t *self)
{
    table_name_t name;
    for (const char *list = self->request->tables; table_list_next (&list, &name, self->error);) {
        bool is_here = !*name.schema || strcmp (name.schema, self->database) == 0;
        if (!is_here ||
            !administrator_ask (self, "SELECT COUNT(*) > 0" S_TABLES " AND CAST(TABLE_NAME AS BINARY) = %s",
                                administrator_literal (name.table).sql))
            table_list_refuse (&name, self->error);
    }
}

void administrator_grant_tables (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    const account_t *runner = accounts_runner (&self->accounts);
    if (!runner && (request->grants_tables || request->tables) && !administrator_failed (self))
        my_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, ACCOUNT_NOBODY_TO_GRANT);
    if (!runner)
        return;

    /* A view or a routine runs with the privileges of its definer, so it must be named. */
    if (request->grants_tables && account_is_arriving (runner))
        administrator_each (self, "*n", s_grant_row,
                            "SELECT TABLE_NAME" S_TABLES
                            " AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED', 'SEQUENCE') ORDER BY 1");

    table_name_t name;
    for (const char *list = request->tables; table_list_next (&list, &name, self->error);)
        s_grant (self, name.table);
}
