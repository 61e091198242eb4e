/* callbacks.c - the host for connections with a txc_enlist_driver_t. */
#include "config.h"

#include <string.h>

#include "libtxcoord/enlist/enlist.h"

typedef struct progress {
    enlisted_t *enlisted;
    int answered; /* so many statements of the step have a reply */
    bool is_over;
} progress_t;

enum { JOINED_SIZE = SCRIPT_TEXT_SIZE + SCRIPT_SQLS };

static bool s_joins (const enlisted_t *enlisted)
{
    return enlisted->driver.several && enlisted->driver.dialect == TXC_DIALECT_POSTGRESQL;
}

static const char *s_next_text (const progress_t *self, char joined[JOINED_SIZE])
{
    const txc_step_t *step = &self->enlisted->script.step;
    if (!s_joins (self->enlisted))
        return step->sqls[self->answered];
    char *at = stpcpy (joined, step->sqls[0]);
    for (int i = 1; i < step->n_sqls; i++)
        at = stpcpy (stpcpy (at, "; "), step->sqls[i]);
    return joined;
}

static void s_send (const progress_t *self)
{
    char joined[JOINED_SIZE];
    const enlisted_t *enlisted = self->enlisted;
    if (enlisted->driver.send && !enlisted->script.step.call)
        enlisted->driver.send (enlisted->arg, s_next_text (self, joined));
}

/* Reads the reply to the last statement, and sends the next one. */
static void s_receive (progress_t *self)
{
    enlisted_t *enlisted = self->enlisted;
    txc_step_t *step = &enlisted->script.step;
    if (step->call) {
        enlisted->driver.call (enlisted->arg, step);
        self->is_over = true;
        return;
    }
    char joined[JOINED_SIZE];
    txc_sql_reply_t reply = {.lost = 1};
    if (enlisted->driver.send)
        enlisted->driver.receive (enlisted->arg, &reply);
    else
        enlisted->driver.run (enlisted->arg, s_next_text (self, joined), &reply);
    if (reply.n_values == 0) {
        reply.n_values = step->reply.n_values;
        memcpy (reply.values, step->reply.values, sizeof reply.values);
    }
    step->reply = reply;
    self->answered = s_joins (enlisted) ? step->n_sqls : self->answered + 1;
    self->is_over = reply.lost || !script_ok (&reply) || self->answered == step->n_sqls;
    if (!self->is_over)
        s_send (self);
}

void callbacks_run (enlisted_t *const *all, int n)
{
    progress_t steps[BRANCHES_MAX];
    for (int i = 0; i < n; i++) {
        steps[i] = (progress_t){.enlisted = all[i]};
        s_send (&steps[i]);
    }
    /* MySQL's XA PREPARE follows its XA END, and would otherwise wait for PostgreSQL's fsync. */
    for (int i = 0; i < n; i++)
        if (all[i]->driver.dialect == TXC_DIALECT_MARIADB)
            s_receive (&steps[i]);
    for (int statement = 0; statement < SCRIPT_SQLS; statement++)
        for (int i = 0; i < n; i++)
            if (!steps[i].is_over)
                s_receive (&steps[i]);
}
