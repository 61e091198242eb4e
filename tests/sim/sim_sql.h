/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_sql.h - the workload's statements in the product's encoding, and how a database runs a list of them.
 *
 * A statement travels as the parameter of a dummy text.  Its result has one column, whose values tell the
 * statement and the row.  If the client takes pieces, each row is one piece.
 */
#ifndef SIM_SIM_SQL_H
#define SIM_SIM_SQL_H

#include "core/client/tables/statement_set.h"
#include "sim_rm.h"

enum { SIM_NOT_ROLLED_BACK = 1196 }; /* the error number of SIM_LASTING */

/* Returns the number of the error with which this statement fails. */
int sim_sql_native (const sim_statement_t *statement);

blob_t *sim_sql_pack (const sim_statement_t *statement);

/* Returns an empty set of the product's codec, which wants results. */
statement_set_t *sim_sql_set_new (set_form_t form);
void sim_sql_set_add (statement_set_t *set, const char *rm, const sim_statement_t *statement, bool is_last);

/* Decodes the statements of an EXEC, and returns their number.  0: it has none of the workload's. */
uint32_t sim_sql_unpack (const blob_t *body, sim_statement_t statements[SIM_STATEMENTS_MAX]);

/* True if the result has exactly the rows `first` to `end` - 1 of this statement. */
bool sim_sql_has_rows (const rows_t *result, const sim_statement_t *statement, uint32_t first, uint32_t end);

/* Returns the whole answer to one statement. */
blob_t *sim_sql_answer (const sim_statement_t *statement);

/* True if a branch of the transaction has the statement with this id. */
bool sim_sql_has_run (const sim_tx_t *tx, uint64_t id);

/* Runs the statements or the piece of a request in an open branch.  Returns WORK_OK or WORK_ERROR. */
uint8_t sim_sql_run (sim_t *sim, sim_request_t *request, sim_branch_t *branch);

#endif
