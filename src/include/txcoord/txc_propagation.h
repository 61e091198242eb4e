/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_propagation.h - one transaction across services.  The rules of txcoord.h apply.
 *
 *     the caller                          the called service
 *     txc_tx_export    --- ticket --->    txc_tx_join
 *                                         enlists its connections, and works
 *     txc_tx_reattach  <-- receipt ---    txc_tx_detach
 *     txc_tx_commit
 *
 * A called service can call further ones.  Tickets and receipts are one line of printable ASCII, with fewer
 * than 3,072 bytes.  Keep both out of logs, and send them only to services that you trust.
 */
#ifndef TXC_PROPAGATION_H
#define TXC_PROPAGATION_H

#include <txcoord/txcoord.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

/* The headers of HTTP that carry the two texts. */
#define TXC_TICKET_HEADER  "Txcoord-Ticket"
#define TXC_RECEIPT_HEADER "Txcoord-Receipt"

/* Makes the ticket for one call, and sends nothing.  From now on, the transaction commits only if it gets
 * this call's receipt, or drops the call.  *ticket receives a text, which the caller must free with free().
 * Returns TXC_OK, or an error, after which the transaction can only be rolled back. */
int txc_tx_export (txc_tx_t *tx, char **ticket);

/* Joins the transaction of a ticket, which the coordinator checks.  options can be NULL; timeout_ms,
 * grace_ms, isolation and read_only count.  The time ends no later than the caller's.  Returns
 * the service's part of the transaction, which the program must destroy, or NULL: then txc_last_error says
 * why. TXC_EINVAL: the ticket is NULL or not valid.  TXC_ENOTA: its transaction is no longer open.  Any
 * thread. */
static inline txc_tx_t *txc_tx_join (txc_client_t *client, const char *ticket,
                                     const txc_tx_options_t *options);

/* Ends the part of a called service: prepares the branches that have written, and leaves them to the agents.
 * TXC_OK: they commit if the whole transaction does.  TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD: the part has
 * failed, or txc_tx_rollback has ended it.  In all these cases *receipt receives a text for the caller, which
 * the program must free with free().  Before you send it, close each connection for which txc_tx_must_discard
 * is true: in MariaDB, the branch cannot end before that.  Another call gives the same result. */
int txc_tx_detach (txc_tx_t *tx, char **receipt);

/* Makes the detach of a called service fail with this reason if the service, or one that it has called, has
 * written.  So an answer such as "not found" need not fail the caller's transaction.  reason is copied, and
 * can be NULL.  Returns TXC_OK, or TXC_EPROTO if tx is no open part of a called service. */
int txc_tx_forbid_writes (txc_tx_t *tx, const char *reason);

/* Adds the work of a call to the transaction, and sends nothing.  Returns TXC_OK, or an error.  TXC_ECALL:
 * the service has failed; an error of its database keeps its own code.  The transaction then commits only if
 * you drop the call.
 *
 * After the following errors it can only be rolled back, which txc_tx_is_rollback_only tells.  TXC_ECALL: the
 * service may have committed a part by itself, or receipt is NULL, which means that the service has reported
 * success without a receipt.  TXC_EINVAL: the text answers no open call.  TXC_EPROTO: two calls have used the
 * same database, without the option independent_calls. */
int txc_tx_reattach (txc_tx_t *tx, const char *receipt);

/* Gives up a call that has failed or has brought no response, for example to repeat it with a new ticket. The
 * transaction can then commit, and the call's work is rolled back in any case.  Do not pass its receipt on
 * after this.  ticket: the text of txc_tx_export.  Sends nothing.  Returns TXC_OK, or an error, after which
 * the transaction can only be rolled back.  TXC_EINVAL: the call has succeeded, or was already dropped. */
int txc_tx_drop (txc_tx_t *tx, const char *ticket);

/* --- the binary interface: these functions pass the size of a struct, which can grow (libtxcoord(3)) --- */

/* Implements txc_tx_join.  size: of the caller's *options, in bytes. */
txc_tx_t *txc_tx_join_sized (txc_client_t *client, const char *ticket, const txc_tx_options_t *options,
                             size_t size);

static inline txc_tx_t *txc_tx_join (txc_client_t *client, const char *ticket,
                                     const txc_tx_options_t *options)
{
    return txc_tx_join_sized (client, ticket, options, sizeof *options);
}

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
