/* SPDX-License-Identifier: Apache-2.0 */
/*
 * last.h - short forms for the last statement of a branch, and for a commit that carries statements.
 */
#ifndef TESTS_LIB_LAST_H
#define TESTS_LIB_LAST_H

#include <txcoord/txcoord.h>

static inline int exec_last (txc_tx_t *tx, const char *rm, const char *sql, int n_params,
                             const txc_param_t *params, txc_result_t **result)
{
    txc_statement_t statement = {
        .rm = rm, .sql = sql, .n_params = n_params, .params = params, .flags = TXC_LAST_STATEMENT};
    return txc_tx_exec_list (tx, 1, &statement, result);
}

/* results: NULL, or an array of n, which is filled only if this call has the outcome. */
static inline int commit_with (txc_tx_t *tx, int n, const txc_statement_t *statements, txc_result_t **results)
{
    int rc = txc_tx_exec_at_commit (tx, n, statements);
    if (rc == TXC_OK)
        rc = txc_tx_commit (tx);
    for (int i = 0; results && i < n; i++)
        results[i] = txc_tx_take_result (tx, i);
    return rc;
}

#endif
