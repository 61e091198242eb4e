/* SPDX-License-Identifier: Apache-2.0 */
/*
 * last.h - runs the last statement of a branch, with the arguments of txc_tx_exec.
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

#endif
