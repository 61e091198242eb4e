/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include <stdlib.h>

#include "base/check.h"
#include "libtxcoord/client.h"
#include "libtxcoord/options.h"
#include "libtxcoord/ticket.h"
#include "libtxcoord/transaction.h"

/* Runs an operation whose body is a ticket for somebody else. */
static int s_issue (txc_tx_t *self, op_t op, char **ticket)
{
    if (ticket)
        *ticket = NULL;
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (!ticket)
        return tx_fail (self, TXC_EINVAL, "the argument for the ticket is missing");
    blob_t *body = NULL;
    session_event_t event = {.op = (uint8_t) op};
    rc = tx_run (self, &event, &body);
    if (rc == TXC_OK && !(*ticket = ticket_format (body)))
        rc = tx_fail (self, TXC_ENOMEM, txc_strerror (TXC_ENOMEM));
    blob_destroy (&body);
    return rc;
}

int txc_tx_export (txc_tx_t *self, char **ticket)
{
    int rc = s_issue (self, OP_EXPORT, ticket);
    if (rc == TXC_OK)
        self->is_shared = true;
    return rc;
}

int txc_tx_detach (txc_tx_t *self, char **ticket)
{
    int rc = s_issue (self, OP_DETACH, ticket);
    if (rc == TXC_OK)
        self->state = TX_STATE_OVER;
    self->reason = self->error;
    return rc;
}

int txc_tx_reattach (txc_tx_t *self, const char *ticket)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    session_event_t event = {.op = OP_REATTACH, .body = ticket ? ticket_parse (ticket) : NULL};
    if (!event.body)
        return tx_fail (self, TXC_EINVAL, "this is not a ticket from txc_tx_detach");
    rc = tx_run (self, &event, NULL);
    blob_destroy (&event.body);
    return rc;
}

txc_tx_t *txc_tx_join (txc_client_t *client, const char *ticket)
{
    errinfo_t error;
    txc_tx_t *self = NULL;
    blob_t *body = ticket ? ticket_parse (ticket) : NULL;
    if (!client)
        error_set (&error, TXC_EINVAL, "the client is missing");
    else if (!body)
        error_set (&error, TXC_EINVAL, "this is not a ticket from txc_tx_export");
    else {
        session_event_t event = {.op = OP_JOIN, .body = body};
        engine_t *engine;
        engine_answer_t answer;
        txc_tx_options_t options;
        options_read (&options, NULL, 0, &error);
        if (client_run (client, &event, &answer, &engine, &error) == TXC_OK)
            self = tx_new (engine, answer.tx, &options, &error);
    }
    blob_destroy (&body);
    if (!self) {
        client_set_last_error (&error);
        return NULL;
    }
    self->is_shared = true;
    self->cancel.state = CANCEL_TOO_LATE; /* only the transaction's owner can roll back */
    return self;
}
