/* SPDX-License-Identifier: Apache-2.0 */
/* xa_code.h - interprets the return codes of the XA functions, without side effects.
 *
 * The table follows chapter 5 of the XA specification (C193).  A code counts as an outcome only where the
 * specification says so.  A code that the specification does not allow for a function is a vendor's mistake,
 * and proves nothing. */
#ifndef DIALECT_XA_CODE_H
#define DIALECT_XA_CODE_H

#include <txcoord/txc_rm.h>

typedef enum xa_function {
    XA_FN_OPEN,
    XA_FN_START,
    XA_FN_END,
    XA_FN_PREPARE,
    XA_FN_COMMIT,
    XA_FN_COMMIT_ONE_PHASE, /* xa_commit with TMONEPHASE */
    XA_FN_ROLLBACK,
    XA_FN_RECOVER,
    XA_FN_FORGET,
    XA_FNS
} xa_function_t;

/* Returns what the return code rc of this function means for the branch.  With TXC_RM_HEURISTIC, *heuristic
 * is one of XA_HEUR*, and otherwise 0.  The counts that xa_recover returns mean success. */
txc_rm_status_t xa_code_meaning (xa_function_t function, int rc, int *heuristic);

/* True for XA_RB*, and for XA_HEUR*. */
bool xa_code_is_rollback (int rc);
bool xa_code_is_heuristic (int rc);

/* Returns a static text such as "XAER_RMFAIL", or "unknown" for a code that the specification lacks. */
const char *xa_code_name (int rc);

/* Returns a static text such as "xa_commit". */
const char *xa_function_name (xa_function_t function);

#endif
