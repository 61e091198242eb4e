/* SPDX-License-Identifier: Apache-2.0 */
/* callbacks.c - the binding for connections with a txc_enlist_driver_t. */
#include "config.h"

#include <limits.h>
#include <string.h>
#include <sys/socket.h>

#include "base/heap.h"
#include "libtxcoord/enlist/enlist.h"
#include "libtxcoord/shell.h"

enum { JOINED_SIZE = SCRIPT_TEXT_SIZE + SCRIPT_SQLS };

static bool s_joins (const enlisted_t *self)
{
    return (self->driver.several || self->script.step.is_pipeline) &&
           self->driver.dialect == TXC_DIALECT_POSTGRESQL;
}

static const char *s_next_text (const enlisted_t *self, char joined[JOINED_SIZE])
{
    const txc_step_t *step = &self->script.step;
    if (!s_joins (self))
        return step->sqls[self->answered];
    char *at = stpcpy (joined, step->sqls[0]);
    for (int i = 1; i < step->n_sqls; i++)
        at = stpcpy (stpcpy (at, "; "), step->sqls[i]);
    return joined;
}

/* Continues the next statement.  Returns as the driver's `receive`. */
static int s_exchange (enlisted_t *self)
{
    if (self->state == CONNECTION_SENDING) {
        char joined[JOINED_SIZE];
        self->reply = (txc_sql_reply_t){.lost = 1};
        if (!self->driver.send) {
            self->driver.run (self->arg, s_next_text (self, joined), &self->reply);
            return 0;
        }
        const txc_step_t *step = &self->script.step;
        int events = self->script.step.is_pipeline
                         ? self->driver.send_pipeline (self->arg, step->n_sqls, step->sqls)
                         : self->driver.send (self->arg, s_next_text (self, joined));
        if (events)
            return events;
        self->state = CONNECTION_RECEIVING;
    }
    if (self->script.step.is_pipeline)
        return self->driver.receive_pipeline (self->arg, &self->reply);
    return self->driver.receive (self->arg, &self->reply);
}

/* Adds the reply of a statement to that of the step.  True: the step is over. */
static bool s_take_reply (enlisted_t *self)
{
    txc_step_t *step = &self->script.step;
    txc_sql_reply_t *reply = &self->reply;
    if (reply->n_values == 0) {
        reply->n_values = step->reply.n_values;
        memcpy (reply->values, step->reply.values, sizeof reply->values);
    }

    step->reply = *reply;
    self->answered = s_joins (self) ? step->n_sqls : self->answered + 1;
    return reply->lost || !script_ok (reply) || self->answered == step->n_sqls;
}

bool callbacks_advance (enlisted_t *self)
{
    if (self->script.step.call) {
        self->driver.call (self->arg, &self->script.step);
        return true;
    }

    if (self->state == CONNECTION_HELD) {
        self->answered = 0;
        self->state = CONNECTION_SENDING;
    }

    int events;
    while ((events = s_exchange (self)) <= 0) {
        if (events < 0)
            self->reply.lost = true;

        /* The session may still be alive, and must not take the application's next statements. */
        if (self->reply.lost && self->driver.socket)
            shutdown (self->driver.socket (self->arg), SHUT_RDWR);
        if (s_take_reply (self)) {
            self->state = CONNECTION_HELD;
            return true;
        }
        self->state = CONNECTION_SENDING;
    }
    self->awaited = (struct pollfd){.fd = self->driver.socket (self->arg), .events = (short) events};
    return false;
}

/* False: the time is up. */
static bool s_await (const enlisted_t *self, int events, uint64_t until_ms)
{
    struct pollfd awaited = {.fd = self->driver.socket (self->arg), .events = (short) events};
    poll (&awaited, 1, (int) earlier_ms (shell_left_ms (until_ms), INT_MAX));
    return shell_now_ms() < until_ms;
}

bool callbacks_run (enlisted_t *self, const char *sql, uint64_t until_ms)
{
    txc_sql_reply_t reply = {.lost = 1};
    int events;
    while ((events = self->driver.send (self->arg, sql)) > 0 && s_await (self, events, until_ms))
        continue;
    if (events == 0)
        while ((events = self->driver.receive (self->arg, &reply)) > 0 && s_await (self, events, until_ms))
            continue;

    if (events == 0 && !reply.lost)
        return script_ok (&reply);
    shutdown (self->driver.socket (self->arg), SHUT_RDWR);
    return false;
}
