/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/enlist/script.h"

#include <string.h>

#include "base/check.h"

static void s_dialect (script_t *self, const txc_sql_reply_t *reply)
{
    if (self->connection.dialect == TXC_DIALECT_POSTGRESQL)
        script_pg (self, reply);
    else if (self->connection.dialect == TXC_DIALECT_MARIADB)
        script_my (self, reply);
    else
        script_xa (self, reply);
}

void script_start (script_t *self, uint8_t op, bool prepared)
{
    memset (&self->done, 0, sizeof self->done);
    self->done.op = self->op = op;
    self->prepared = prepared;
    self->over = self->may_have_ended = self->gone = false;
    self->state = self->tries = 0;
    if (op == SCRIPT_BEGIN && self->connection.in_transaction)
        script_refuse (self, TXC_EPROTO, NULL, SCRIPT_IS_BUSY);
    else
        s_dialect (self, NULL);
}

void script_next (script_t *self)
{
    ASSERT (!self->over);
    txc_sql_reply_t reply = self->step.reply; /* the next step overwrites the original */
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
