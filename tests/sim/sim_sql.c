/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_sql.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_check.h"
#include "wire/rows.h"
#include "wire/statement.h"

enum { RESULT_BYTES = 4096, ROWS_MAX = 16 };

int sim_sql_native (const sim_statement_t *statement)
{
    return statement->verb == SIM_LASTING ? SIM_NOT_ROLLED_BACK : (int) statement->id + 10000;
}

/* --- the encoding -------------------------------------------------------------------------- */

blob_t *sim_sql_pack (const sim_statement_t *statement)
{
    blob_t *body;
    value_t param = {(const char *) statement, sizeof *statement, TXC_BYTES};
    int rc = statement_pack ("?", 1, 1, &param, ANY_ROWS, &body);
    ASSERT (rc == TXC_OK);
    return body;
}

statement_set_t *sim_sql_set_new (set_form_t form)
{
    form.codec = &statement_codec;
    form.wants_results = true;
    return statement_set_new (form, SIM_STATEMENTS_MAX);
}

void sim_sql_set_add (statement_set_t *set, const char *rm, const sim_statement_t *statement, bool is_last)
{
    int rc = statement_set_add (set, rm, sim_sql_pack (statement), is_last, NULL);
    ASSERT (rc == TXC_OK);
}

static uint32_t s_statements (const statement_list_t *list, sim_statement_t statements[SIM_STATEMENTS_MAX])
{
    for (int i = 0; i < list->n; i++) {
        const statement_t *one = &list->statements[i];
        if (i == SIM_STATEMENTS_MAX || one->n_params != 1 || one->params[0].size != sizeof *statements)
            return 0;
        memcpy (&statements[i], one->params[0].data, sizeof *statements);
    }
    return (uint32_t) list->n;
}

static statement_list_t *s_unpack (const blob_t *body)
{
    statement_list_t *list = NULL;
    if (body)
        statement_list_unpack (blob_data (body), blob_size (body), &list);
    return list;
}

uint32_t sim_sql_unpack (const blob_t *body, sim_statement_t statements[SIM_STATEMENTS_MAX])
{
    statement_list_t *list = s_unpack (body);
    uint32_t n = list ? s_statements (list, statements) : 0;
    statement_list_destroy (&list);
    return n;
}

/* --- results --------------------------------------------------------------------------------- */

static rows_builder_t *s_result_new (void)
{
    rows_builder_t *builder = rows_builder_new (RESULT_BYTES);
    rows_builder_columns (builder, 1, (const char *[]){"value"}, (const char *[]){"bytea"});
    return builder;
}

static void s_add_row (rows_builder_t *builder, const sim_statement_t *statement, uint32_t row)
{
    uint64_t value = statement->id * ROWS_MAX + row;
    rows_builder_row (builder, 1, (const char *[]){(const char *) &value}, (size_t[]){sizeof value});
}

bool sim_sql_has_rows (const rows_t *result, const sim_statement_t *statement, uint32_t first, uint32_t end)
{
    if (!result || rows_count (result) != (int) (end - first))
        return false;

    for (uint32_t row = first; row < end; row++) {
        size_t size;
        uint64_t expected = statement->id * ROWS_MAX + row;
        const char *value = rows_value (result, (int) (row - first), 0, &size);
        if (size != sizeof expected || memcmp (value, &expected, size) != 0)
            return false;
    }
    return true;
}

blob_t *sim_sql_answer (const sim_statement_t *statement)
{
    blob_t *body;
    rows_builder_t *builder = s_result_new();
    for (uint32_t row = 0; row < statement->n_rows; row++)
        s_add_row (builder, statement, row);
    rows_list_finish (1, &builder, &body);
    rows_builder_destroy (&builder);
    return body;
}

/* --- the database ---------------------------------------------------------------------------- */

bool sim_sql_has_run (const sim_tx_t *tx, uint64_t id)
{
    SIM_EACH_BRANCH (branch, tx)
        for (uint32_t i = 0; i < branch->n_statements; i++)
            if (branch->statements[i].id == id)
                return true;
    return false;
}

/* Lets a statement take effect.  False: it fails with *error. */
static bool s_apply (sim_t *sim, const sim_request_t *request, sim_branch_t *branch,
                     const sim_statement_t *statement, errinfo_t *error)
{
    if (statement->verb == SIM_ROLLBACK_TO && branch->savepoint) {
        branch->n_statements = branch->savepoint;
        branch->failed = false;
    }
    if (branch->failed)
        return !error_set (error, TXC_ERM, "the transaction is aborted");

    bool is_doomed =
        statement->verb == SIM_FAILS || statement->verb == SIM_LASTING || statement->verb == SIM_REFUSED;
    if (is_doomed || sim_strikes (sim, SIM_FAULT_STATEMENT_ERROR) || request->cancelled) {
        error_set (error, TXC_ERM, "the statement failed");
        error->native = sim_sql_native (statement);
        if (statement->verb == SIM_REFUSED)
            copy_text (error->sqlstate, sizeof error->sqlstate, "25006");
        if (statement->verb == SIM_LASTING && !request->cancelled)
            branch->tx->lasting = statement->id;
        return false;
    }

    ASSERT (branch->n_statements < SIM_STATEMENTS_MAX);
    sim_check_statement (sim, branch, statement, request->incarnation);
    if (statement->after && !sim_sql_has_run (branch->tx, statement->after))
        sim_violation (sim, "statement-early", "%s runs a statement before an earlier one of its list",
                       sim_branch_name (branch));
    if (branch->tx->snapshot.rms && MUTANT (SNAPSHOT_TAKES_ANEW))
        sim_sight_take (sim, branch->server, &branch->sight);
    if (sim_readers)
        sim_check_read (sim, branch);

    branch->statements[branch->n_statements++] = *statement;
    branch->wrote |= statement->writes;
    if (statement->verb == SIM_SAVEPOINT || statement->verb == SIM_ROLLBACK_TO)
        branch->savepoint = branch->n_statements;
    return true;
}

/* Runs the branch's list until it ends, fails, or has to wait for the client. */
static rows_heading_t s_proceed (sim_t *sim, const sim_request_t *request, sim_branch_t *branch,
                                 rows_builder_t **builders)
{
    sim_running_t *list = &branch->running;
    rows_heading_t heading = {.first = (int) list->at};
    for (; list->at < list->n; list->at++, list->n_rows = 0, list->has_begun = false) {
        const sim_statement_t *statement = &list->statements[list->at];
        errinfo_t error;
        if (!list->has_begun && !s_apply (sim, request, branch, statement, &error)) {
            error.statement = list->at + 1;
            return (rows_heading_t){.progress = PROGRESS_FAILED, .error = error};
        }

        list->has_begun = true;
        if (statement->verb == SIM_COPY && !list->has_all_data)
            return (rows_heading_t){.progress = PROGRESS_TAKES_DATA};

        rows_builder_t *builder = builders[list->at] = s_result_new();
        heading.n++;
        while (list->n_rows < statement->n_rows) {
            s_add_row (builder, statement, list->n_rows++);
            if (list->takes_pieces && list->n_rows < statement->n_rows) {
                heading.progress = PROGRESS_HAS_ROWS;
                return heading;
            }
        }
        rows_builder_done (builder, list->n_bytes, "");
    }
    return heading;
}

/* Takes a new list, which drops the further rows of the previous one; or a piece.  False: it is refused. */
static bool s_take (sim_running_t *running, const statement_list_t *list, bool is_last)
{
    bool is_waiting = running->at < running->n;
    bool takes_data = is_waiting && running->statements[running->at].verb == SIM_COPY;
    if (list->piece.kind == PIECE_FETCH)
        return is_waiting && !takes_data;
    if (list->piece.kind != PIECE_NONE) {
        running->n_bytes += (uint32_t) list->piece.size;
        running->has_all_data = list->piece.kind == PIECE_LAST_DATA;
        return takes_data;
    }

    *running = (sim_running_t){.takes_pieces = list->options.takes_pieces && !is_last,
                               .takes_failure = list->options.takes_failure && !is_last};
    running->n = s_statements (list, running->statements);
    return running->n > 0;
}

uint8_t sim_sql_run (sim_t *sim, sim_request_t *request, sim_branch_t *branch)
{
    statement_list_t *list = s_unpack (request->work.body);
    bool is_taken = list && s_take (&branch->running, list, request->work.last);
    statement_list_destroy (&list);
    if (!is_taken) { /* a hostile peer has sent it */
        error_set (&request->result.error, TXC_ERM, "syntax error");
        return WORK_ERROR;
    }

    rows_builder_t *builders[SIM_STATEMENTS_MAX] = {0};
    rows_heading_t heading = s_proceed (sim, request, branch, builders);
    uint8_t status = WORK_OK;
    if (heading.progress == PROGRESS_FAILED) {
        branch->failed = true;
        branch->running.n = 0;
        if (!branch->savepoint || !branch->running.takes_failure || request->cancelled) {
            request->result.error = heading.error;
            status = WORK_ERROR;
        }
    }

    if (status == WORK_OK)
        rows_answer_finish (&heading, builders, &request->result.body);
    for (uint32_t i = 0; i < SIM_STATEMENTS_MAX; i++)
        rows_builder_destroy (&builders[i]);
    return status;
}
