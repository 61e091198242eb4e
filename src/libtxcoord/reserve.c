/* SPDX-License-Identifier: Apache-2.0 */
/* reserve.c - the public functions about the connections that agents reserve for a client. */
#include "config.h"

#include <txcoord/txc_control.h>

#include "libtxcoord/client.h"
#include "libtxcoord/transaction.h"

static_assert (TXC_REUSE == RESERVING_REUSES && TXC_RESERVE == RESERVING_ADDS &&
               TXC_QUESTION == RESERVING_ASKS);

int txc_tx_reserve (txc_tx_t *self, unsigned flags)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (flags & ~(TXC_REUSE | TXC_RESERVE | TXC_QUESTION))
        return tx_fail (self, TXC_EINVAL, "the flags must be TXC_RESERVE, TXC_REUSE or TXC_QUESTION");
    if (self->options.batch)
        return tx_fail (self, TXC_EPROTO, "a batch cannot use the reserved connections of one caller");
    return tx_run (self, &(client_event_t){.op = OP_RESERVE, .flags = flags}, NULL);
}

int txc_client_has_reserved (txc_client_t *self, const char *rm)
{
    engine_t *engine = self && rm ? client_engine (self) : NULL;
    if (!engine)
        return 0;

    bool has_reserved = client_has_reserved (loop_lock (&engine->loop), rm);
    loop_unlock (&engine->loop);
    engine_unref (&engine);
    return has_reserved;
}

int txc_client_unreserve (txc_client_t *self, const char *rm)
{
    errinfo_t error;
    if (!self)
        return TXC_EINVAL;
    return client_run (self, &(client_event_t){.op = OP_UNRESERVE, .rm = rm}, NULL, NULL, &error);
}
