/* SPDX-License-Identifier: Apache-2.0 */
/*
 * explain.h - says in words how far a running transaction is, and for what it waits.  Changes nothing.
 */
#ifndef CORE_COORDINATOR_PROTOCOLS_EXPLAIN_H
#define CORE_COORDINATOR_PROTOCOLS_EXPLAIN_H

#include "core/coordinator/leadership.h"
#include "core/coordinator/tables/transaction.h"
#include "core/coordinator/view.h"

/* Returns the value of gtx_view_t.decision for a decided transaction. */
gtx_decision_t explain_decision (bool commit);

/* Fills in the view for operators. */
void explain_transaction (const leadership_t *self, const gtx_t *gtx, gtx_view_t *view);

/* Says for what the transaction waits.  False: for nothing that is known to take long. */
bool explain_delay (const leadership_t *self, const gtx_t *gtx, errinfo_t *error);

#endif
