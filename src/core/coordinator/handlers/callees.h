/* SPDX-License-Identifier: Apache-2.0 */
/*
 * callees.h - lets a called service add a branch to another client's transaction.
 *
 * The leader stores nothing about callees.  It gives each branch a voucher, which is a message authentication
 * code. The callee returns it to the caller in its receipt.  With this voucher, the caller may name the
 * branch in its commit, although its own key has no grant for the database.
 */
#ifndef CORE_COORDINATOR_HANDLERS_CALLEES_H
#define CORE_COORDINATOR_HANDLERS_CALLEES_H

#include "core/coordinator/leadership.h"

/* Handles JOIN. */
void callees_join (leadership_t *self, const msg_t *message);

/* The branches of a request on which the leader may act. */
typedef struct vouched {
    /* TXC_OK: these are all branches of the request.  Otherwise why one is left out.  TXC_ENOTREADY: no agent
     * has told the secret of its database.  TXC_EPERM: its voucher is wrong. */
    int code;
    uint32_t n;
    branch_ref_t branches[BRANCHES_MAX];
} vouched_t;

/* Checks the vouchers of a COMMIT or a ROLLBACK. */
void callees_check (const leadership_t *self, const msg_t *message, vouched_t *vouched);

/* Checks the voucher of a MIXED_REPORT.  Returns a code as in vouched_t. */
int callees_check_mixed_report (const leadership_t *self, const msg_t *message);

#endif
