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

/* Asks the coordinator how the work of a call has ended, so that the service can act after its commit.
 * receipt: the text of txc_tx_detach.  TXC_OK: the work is committed, and all databases of the transaction
 * show it. TXC_ROLLED_BACK: it never commits, although the transaction may have.  TXC_PENDING: ask again
 * after a pause, because the transaction has not ended, or no leader has answered within a second.  These are
 * final, and leave the work in doubt: TXC_MIXED, TXC_HAZARD, TXC_UNKNOWN, TXC_FORGOTTEN, TXC_EFOREIGN.
 * TXC_EINVAL: the text is no receipt.  A call that has not written gets the outcome of the transaction.  Any
 * thread. */
int txc_client_call_outcome (txc_client_t *client, const char *receipt);

/* Makes the detach of a called service fail with this reason if the service, or one that it has called, has
 * written.  So an answer such as "not found" need not fail the caller's transaction.  reason is copied, the
 * caller gets it, and it can be NULL.   Returns TXC_OK, or TXC_EPROTO if tx is no open part of a called
 * service. */
int txc_tx_forbid_writes (txc_tx_t *tx, const char *reason);

/* Adds the work of a call to the transaction, and sends nothing.  Returns TXC_OK, or an error.  TXC_ECALL:
 * the service has failed; an error of its database keeps its own code.  The transaction then commits only if
 * you drop the call.
 *
 * After the following errors it can only be rolled back, which txc_tx_is_rollback_only tells.  TXC_ECALL: the
 * service may have committed a part by itself, or receipt is NULL, which means that the service has reported
 * success without a receipt; the outcome is then TXC_MIXED or TXC_HAZARD.  TXC_EINVAL: the text answers no
 * open call.  TXC_EPROTO: two calls have used the same database, without the option independent_calls. */
int txc_tx_reattach (txc_tx_t *tx, const char *receipt);

/* Gives up a call that has failed or has brought no response, for example to repeat it with a new ticket. The
 * transaction can then commit, and the call's work is rolled back in any case.  Do not pass its receipt on
 * after this.  ticket: the text of txc_tx_export.  Sends nothing.  Returns TXC_OK, or an error, after which
 * the transaction can only be rolled back.  TXC_EINVAL: the call has succeeded, or was already dropped. */
int txc_tx_drop (txc_tx_t *tx, const char *ticket);

/* Refuses a rollback to a savepoint that would keep the work of a call.  Before the program's own SQL runs on
 * an enlisted connection, pass its text here; statements other than SAVEPOINT, RELEASE and ROLLBACK TO are
 * ignored.  Leave out a SAVEPOINT that must fail, as in a failed transaction of PostgreSQL.  This is needless
 * before the transaction's first call, and for the statements of agents.  scope: the resource manager, or
 * another name for savepoints that belong together, such as those of an ORM.  Sends nothing.  Returns TXC_OK,
 * or an error, after which the transaction can only be rolled back.  TXC_EPROTO: a call that began after the
 * savepoint has written, or is still running. */
int txc_tx_check_savepoints (txc_tx_t *tx, const char *scope, const char *sql);

/* --- calls over HTTP: these functions add the rules of doc/guide/services.md to those above --- */

/* With the value "true", the transaction commits without this call if the call fails. */
#define TXC_OPTIONAL_HEADER "Txcoord-Optional"
/* Requests with the same value repeat each other, even if their URLs or bodies differ. */
#define TXC_CALL_HEADER "Txcoord-Call"

/* Begins a call, as txc_tx_export does.  If the request repeats one that has failed, that one is dropped.
 * body: its bytes, or a digest of them; NULL if they are not known, so that only a name makes a repetition.
 * name, optional, idempotency_key: the values of TXC_CALL_HEADER, TXC_OPTIONAL_HEADER and Idempotency-Key, or
 * NULL.  TXC_EPROTO: a call of this name is running, or has succeeded.  All arguments are only read during
 * the call.  Give each ticket to txc_tx_take_response, also if no response arrives. */
int txc_tx_begin_request (txc_tx_t *tx, const char *method, const char *url, const void *body,
                          size_t body_size, const char *name, const char *optional,
                          const char *idempotency_key, char **ticket);

/* Ends the call of this ticket, and sends nothing.  status: of the response; 0 if none has arrived.  receipt:
 * its header, or NULL.  After a failed call that is not optional, the transaction commits only if the request
 * is repeated.
 *
 * TXC_OK: the program may have the response, or the error of its client, because that tells truly whether the
 * call has succeeded.  Any other code: the status tells of success although the call has failed, or its
 * transaction has ended, so give the program this error in place of the response. */
int txc_tx_take_response (txc_tx_t *tx, const char *ticket, int status, const char *receipt);

/* Tells the part of a called service how its request will be answered.  Call txc_tx_detach next, whatever the
 * result.  failure: NULL, or the first error that has ended one of the service's own transactions; its text,
 * sqlstate and native count, and are copied.  A text can quote values, so the caller gets only the codes.
 * With the code TXC_ECALL and neither sqlstate nor native, the text is meant for the caller, and it gets
 * that.
 *
 * TXC_OK: the detach will prepare the work; after a GET or a HEAD with the status 404, only if nothing was
 * written.  TXC_ECALL: it will roll back, because of the failure or of a status from 400 on.  TXC_EPROTO: tx
 * is no open part of a called service. */
int txc_tx_respond (txc_tx_t *tx, const char *method, int status, const txc_error_info_t *failure);

/* Returns the status with which a called service answers.  status: the one that it has chosen, or 0 if its
 * code has not run.  code: the result of its join or its detach.  If the result differs from status, send the
 * error's text as the body.  Any thread. */
int txc_response_status (int status, int code);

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
