/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_interrupt.h"

#include <signal.h>
#include <stdatomic.h>

static struct {
    struct sigaction before;
    txc_tx_t *_Atomic tx; /* NULL: no statement runs */
    atomic_bool is_pending, is_canceled;
} s_interrupt;

static void s_cancel_if_pending (void)
{
    if (s_interrupt.is_pending && txc_tx_cancel (s_interrupt.tx) == TXC_OK)
        s_interrupt.is_canceled = true;
}

static void s_on_signal (int number)
{
    (void) number;
    s_interrupt.is_pending = true;
    s_cancel_if_pending();
}

void sql_interrupt_open (void)
{
    struct sigaction action = {.sa_handler = s_on_signal, .sa_flags = SA_RESTART};
    sigemptyset (&action.sa_mask);
    sigaction (SIGINT, &action, &s_interrupt.before);
}

void sql_interrupt_close (void)
{
    sigaction (SIGINT, &s_interrupt.before, NULL);
}

bool sql_interrupt_is_pending (void)
{
    return s_interrupt.is_pending;
}

void sql_interrupt_forget (void)
{
    s_interrupt.is_pending = false;
}

void sql_interrupt_watch (txc_tx_t *tx)
{
    s_interrupt.is_canceled = false;
    s_interrupt.tx = tx;
    s_cancel_if_pending();
}

bool sql_interrupt_unwatch (void)
{
    s_interrupt.tx = NULL;
    return s_interrupt.is_canceled;
}
