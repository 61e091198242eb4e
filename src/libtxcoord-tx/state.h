/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state.h - the state table of the TX interface (CAE specification C504), without side effects.
 *
 * A thread of control is in one of five states; the table says which function
 * may be called in which, and where its result leads.  A function that is not
 * in the table for a state gives TX_PROTOCOL_ERROR and changes nothing.
 */
#ifndef LIBTXCOORD_TX_STATE_H
#define LIBTXCOORD_TX_STATE_H

typedef enum xo_state {
    XO_S0, /* no resource manager is open */
    XO_S1, /* open, not in a transaction; unchained */
    XO_S2, /* open, not in a transaction; chained */
    XO_S3, /* in a transaction; unchained */
    XO_S4, /* in a transaction; chained */
    XO_STATES
} xo_state_t;

typedef enum xo_call {
    XO_BEGIN,
    XO_CLOSE,
    XO_COMMIT,
    XO_INFO,
    XO_OPEN,
    XO_ROLLBACK,
    XO_SET_COMMIT_RETURN,
    XO_SET_CHAINED,
    XO_SET_UNCHAINED,
    XO_SET_TIMEOUT,
    XO_CALLS
} xo_call_t;

/* True if the function may be called in this state. */
bool xo_allows (xo_state_t state, xo_call_t call);

/* Returns the state after the function has returned rc.  Only a success or the end of a transaction changes
 * the state. */
xo_state_t xo_next (xo_state_t state, xo_call_t call, int rc);

/* True if rc says that the transaction has ended. */
bool xo_is_end (int rc);

bool xo_is_chained (xo_state_t state);
bool xo_is_in_transaction (xo_state_t state);

/* Maps an outcome of txcoord (TXC_OK, TXC_ROLLED_BACK, ...) to the result of tx_commit.  Returns TX_FAIL if
 * the outcome is not known. */
int xo_of_commit (int outcome);

/* The same for tx_rollback. */
int xo_of_rollback (int outcome);

/* Maps an error of txcoord to the result of tx_open or tx_begin: TX_ERROR if the error is temporary, else
 * TX_FAIL. */
int xo_of_error (int code);

#endif
