/* SPDX-License-Identifier: Apache-2.0 */
#include "core/branch/script.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/quote.h"

static void s_dialect (script_t *self, const txc_sql_reply_t *reply)
{
    if (self->connection.dialect == TXC_DIALECT_POSTGRESQL)
        script_pg (self, reply);
    else if (self->connection.dialect == TXC_DIALECT_MARIADB)
        script_my (self, reply);
    else
        script_xa (self, reply);
}

/* The states of the dialects are not negative. */
enum { STEP_ASK_LEVEL = -1 };

static void s_ask_level (script_t *self)
{
    script_step (self, STEP_ASK_LEVEL);
    self->step.needs_autocommit = self->connection.dialect == TXC_DIALECT_POSTGRESQL;
    if (self->connection.dialect == TXC_DIALECT_POSTGRESQL)
        script_add (self, "SELECT 'level', pg_catalog.current_setting('default_transaction_isolation')");
    else
        script_add (
            self, "SHOW SESSION VARIABLES WHERE Variable_name IN ('tx_isolation', 'transaction_isolation')");
}

static void s_take_level (script_t *self, const txc_sql_reply_t *reply)
{
    if (reply->lost)
        script_lose (self, reply);
    else if (!script_ok (reply) || reply->n_values < 2)
        script_refuse (self, TXC_ERM, reply,
                       script_ok (reply) ? "the session does not tell its isolation level" : NULL);
    else {
        if (strcmp (reply->values[1], "serializable") != 0 && strcmp (reply->values[1], "SERIALIZABLE") != 0)
            self->connection.isolation = self->least_isolation;
        self->state = 0;
        s_dialect (self, NULL);
    }
}

void script_init (script_t *self, const char *rm, const txc_connection_t *connection)
{
    *self = (script_t){.connection = *connection,
                       .keeps_order = connection->isolation == TXC_ISOLATION_SERIALIZABLE,
                       .is_reusable = true};
    copy_text (self->rm, sizeof self->rm, rm);
}

void script_take_entry (script_t *self, const rm_entry_t *entry)
{
    self->database = entry->database;
    self->markers = entry->markers;
    if (self->connection.dialect == TXC_DIALECT_MARIADB) {
        quote_write (QUOTE_MY_NAME, entry->schema, self->my.schema, sizeof self->my.schema);
        my_sql_xid (FORMAT_ID, self->gtrid, self->bqual, self->my.xid);
        self->my.is_mariadb = entry->is_mariadb;
        self->my.commits_alone = entry->commits_alone;
    }
}

void script_start (script_t *self, uint8_t op, bool prepared)
{
    bool follows_program = self->op == SCRIPT_BEGIN && op != SCRIPT_BEGIN;
    memset (&self->done, 0, sizeof self->done);
    self->done.op = self->op = op;
    self->prepared = prepared;
    self->may_have_ended = self->gone = false;
    self->state = self->tries = 0;
    if (op == SCRIPT_BEGIN && self->connection.in_transaction)
        script_refuse (self, TXC_EPROTO, NULL, SCRIPT_IS_BUSY);
    else if (op == SCRIPT_BEGIN && self->connection.isolation < self->least_isolation)
        s_ask_level (self);
    else
        s_dialect (self, NULL);

    if (follows_program && self->connection.dialect == TXC_DIALECT_POSTGRESQL)
        script_pg_take_last_error (self, &self->last_error);
}

void script_next (script_t *self)
{
    ASSERT (self->turn != TURN_IDLE && self->turn != TURN_RESULT);
    txc_sql_reply_t reply = self->step.reply; /* the next step overwrites the original */
    if (self->state == STEP_ASK_LEVEL)
        s_take_level (self, &reply);
    else
        s_dialect (self, &reply);
}

bool script_probably_reads (const script_t *self)
{
    if (self->keeps_order)
        return false;
    if (self->connection.dialect == TXC_DIALECT_POSTGRESQL)
        return self->connection.read_only || self->pg.habit == HABIT_READS;
    return self->connection.dialect == TXC_DIALECT_MARIADB && !self->my.marked;
}
