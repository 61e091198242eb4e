/* SPDX-License-Identifier: Apache-2.0 */
/*
 * strays.c - finds the connections that have left their branches, when no steps can ask them.
 *
 * Without the pid of a connection to PostgreSQL, the library cannot rule a pooler out, and so cannot make the
 * session read-only after the program's own ROLLBACK.  Later statements then commit by themselves.  Steps
 * notice this, but DELETE and silence end a transaction without steps.  So txgate first asks the database
 * through its agent.  A session that has ended leaves no evidence, and counts as rolled back.
 */
#include "config.h"

#include <poll.h>
#include <stdlib.h>

#include <txcoord/txc_control.h>

#include "dialect/pg_sql.h"
#include "txgate/api.h"

enum {
    ASK_MS = 1000, /* The branch keeps its locks while txgate asks. */
    EXIT_MS = 100  /* A session that ends leaves its branch first, and is gone after this time. */
};

void strays_note (strays_t *self, const txc_step_t *step)
{
    uint32_t process = (uint32_t) strtoul (step->reply.values[PG_BEGIN_PROCESS], nullptr, 10);
    if (!process)
        return;

    if (!self->processes)
        self->processes = json_object();
    json_object_set_new (self->processes, step->rm, json_integer (process));
}

/* False also if the agent does not answer. */
static bool s_is_outside (txc_client_t *client, const char *parent, const char *rm, uint32_t process)
{
    pg_sql_t sql;
    sql.n = 0;
    pg_sql_find_outside (&sql, process);

    txc_result_t *result = nullptr;
    txc_tx_t *look = txc_tx_begin (client, &(txc_tx_options_t){.timeout_ms = ASK_MS, .parent = parent});
    bool is_outside = look && txc_tx_exec (look, rm, sql.statements[0], 0, nullptr, &result) == TXC_OK &&
                      txc_result_rows (result) > 0;
    txc_result_destroy (&result);
    if (look)
        (void) !txc_tx_commit (look); /* The console would list a rollback. */
    txc_tx_destroy (&look);
    return is_outside;
}

static bool s_has_left (txc_client_t *client, const char *parent, const char *rm, uint32_t process)
{
    if (!s_is_outside (client, parent, rm, process))
        return false;
    poll (nullptr, 0, EXIT_MS);
    return s_is_outside (client, parent, rm, process);
}

int strays_roll_back (const strays_t *self, txc_client_t *client, txc_tx_t *tx)
{
    static const txc_sql_reply_t has_left = {.sqlstate = "TXC03", .text = PG_SQL_NOT_BRANCH};

    json_t *left = json_object();
    for (void *at = json_object_iter (self->processes); at;
         at = json_object_iter_next (self->processes, at)) {
        const char *rm = json_object_iter_key (at);
        if (s_has_left (client, txc_tx_gtrid (tx), rm,
                        (uint32_t) json_integer_value (json_object_iter_value (at))))
            json_object_set_new (left, rm, json_null());
    }

    /* The first step of each such connection gets this reply.  All other steps count as lost. */
    txc_step_t *steps;
    int rc = txc_tx_rollback_start (tx);
    if (rc == TXC_OK)
        while ((rc = txc_tx_step_wait (tx, &steps)) == TXC_PENDING)
            for (txc_step_t *step = steps; step; step = step->next)
                if (json_object_del (left, step->rm) == 0)
                    step->reply = has_left;
    json_decref (left);
    return rc;
}
