/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord-tx/state.h"

#include <tx.h>

#include <txcoord/txc_codes.h>

#include "base/check.h"

/* The specification's state table: the state after each function has succeeded.  For tx_commit and
 * tx_rollback in chained mode, the table assumes that the next transaction has begun.  NONE: the call is not
 * allowed. */
enum { NONE = -1, S0 = XO_S0, S1 = XO_S1, S2 = XO_S2, S3 = XO_S3, S4 = XO_S4 };

static const signed char s_table[XO_CALLS][XO_STATES] = {
    [XO_BEGIN] = {NONE, S3, S4, NONE, NONE},
    [XO_CLOSE] = {S0, S0, S0, NONE, NONE},
    [XO_COMMIT] = {NONE, NONE, NONE, S1, S4},
    [XO_INFO] = {NONE, S1, S2, S3, S4},
    [XO_OPEN] = {S1, S1, S2, S3, S4},
    [XO_ROLLBACK] = {NONE, NONE, NONE, S1, S4},
    [XO_SET_COMMIT_RETURN] = {NONE, S1, S2, S3, S4},
    [XO_SET_CHAINED] = {NONE, S2, S2, S4, S4},
    [XO_SET_UNCHAINED] = {NONE, S1, S1, S3, S3},
    [XO_SET_TIMEOUT] = {NONE, S1, S2, S3, S4},
};

static int s_cell (xo_state_t state, xo_call_t call)
{
    ASSERT (state < XO_STATES && call < XO_CALLS);
    return s_table[call][state];
}

bool xo_allows (xo_state_t state, xo_call_t call)
{
    return s_cell (state, call) != NONE;
}

/* TX_SET1 of the specification. */
bool xo_is_end (int rc)
{
    return rc == TX_OK || rc == TX_ROLLBACK || rc == TX_MIXED || rc == TX_HAZARD || rc == TX_COMMITTED;
}

/* TX_SET2 of the specification: the transaction has ended, but the next one of the chain could not begin. */
static bool s_is_end_of_chain (int rc)
{
    return rc <= TX_NO_BEGIN && xo_is_end (rc - TX_NO_BEGIN);
}

xo_state_t xo_next (xo_state_t state, xo_call_t call, int rc)
{
    int to = s_cell (state, call);
    if (to == NONE)
        return state;

    if (call == XO_COMMIT || call == XO_ROLLBACK) {
        if (s_is_end_of_chain (rc)) {
            ASSERT (state == XO_S4);
            return XO_S2;
        }
        return xo_is_end (rc) ? (xo_state_t) to : state;
    }
    return rc >= TX_OK ? (xo_state_t) to : state;
}

bool xo_is_chained (xo_state_t state)
{
    return state == XO_S2 || state == XO_S4;
}

bool xo_is_in_transaction (xo_state_t state)
{
    return state == XO_S3 || state == XO_S4;
}

int xo_of_commit (int outcome)
{
    switch (outcome) {
    case TXC_OK:
        return TX_OK;
    case TXC_ROLLED_BACK:
        return TX_ROLLBACK;
    case TXC_MIXED:
        return TX_MIXED;
    case TXC_HAZARD:
    case TXC_FORGOTTEN: /* the outcome can no longer be found out */
        return TX_HAZARD;
    default:
        return TX_FAIL;
    }
}

int xo_of_rollback (int outcome)
{
    int rc = xo_of_commit (outcome);
    if (rc == TX_OK)
        return TX_COMMITTED;
    return rc == TX_ROLLBACK ? TX_OK : rc;
}

int xo_of_error (int code)
{
    switch (code) {
    case TXC_ETIMEDOUT:
    case TXC_ECONN:
    case TXC_EOVERLOAD:
    case TXC_ELIMIT:
    case TXC_ERMFAIL:
    case TXC_EDOWN:
    case TXC_ESESSION:
    case TXC_ENOSPACE:
    case TXC_ENOTLEADER:
    case TXC_ENOTREADY:
        return TX_ERROR;
    default:
        return TX_FAIL;
    }
}
