/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/execute.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "txagent/budget.h"
#include "wire/rows.h"
#include "wire/statement.h"

/* Rows leave as a piece when they have so many bytes.  A piece of small rows is then too small to wait for
 * the budget, and the core keeps it for a repeated request. */
enum { PIECE_BYTES = 120 << 10 };

#define TOO_LARGE_RESULT "the result is larger than the agent's result_size"

typedef struct execution execution_t;

/* The result of one statement. */
typedef struct result {
    execution_t *execution;
    int index;
    txc_rm_check_t check;
    int64_t count; /* of its rows; valid once the result has left in a piece */
} result_t;

/* The statements of an EXEC in the form that plugins take, with a builder for each result. */
struct execution {
    job_t *job;
    statement_list_t *list;
    statement_list_t *request; /* the latest EXEC that has had a piece, or NULL */
    bool is_overtaken;         /* job->item is not about these statements */

    txc_rm_statement_t *statements;
    txc_rm_param_t *params; /* of all statements */
    txc_rm_source_t source;
    bool expects_rows; /* of any statement */

    txc_rm_sink_t *sinks;
    rows_builder_t **builders;
    result_t *results;
    size_t results_size;
    int n_sent; /* results that have left completely */
};

/* --- pieces ---------------------------------------------------------------------------------------- */

static int s_unpack (const blob_t *body, statement_list_t **list)
{
    size_t size = blob_size (body);
    return size > 0 ? statement_list_unpack (blob_data (body), size, list) : TXC_ECORRUPT;
}

/* True if the request has the kind of piece that the answer with this heading has asked for. */
static bool s_continues (const statement_list_t *request, const rows_heading_t *heading)
{
    piece_kind_t kind = request->piece.kind;
    if (heading->progress == PROGRESS_HAS_ROWS)
        return kind == PIECE_FETCH;
    if (heading->progress == PROGRESS_TAKES_DATA)
        return kind == PIECE_DATA || kind == PIECE_LAST_DATA;
    return kind == PIECE_STATEMENTS; /* The answer to a piece of a statement is an empty list. */
}

/* Answers the present item, and waits for the next one.  Returns its piece, or NULL if it does not continue
 * the statement. */
static const piece_t *s_exchange (execution_t *self, const rows_heading_t *heading)
{
    job_t *job = self->job;
    uint64_t lock = job->item->work.lock;
    statement_list_destroy (&self->request);

    /* The core would take the answer to a last statement for that of the prepare. */
    if (job->item->work.last)
        return NULL;
    if (rows_answer_finish (heading, self->builders, &job->item->done.body) != TXC_OK)
        return NULL;

    item_t *next = job->item->answer_and_await (job->item);
    if (!next) {
        blob_destroy (&job->item->done.body);
        return NULL;
    }

    /* Under another lock of the agent, this connection may lead to a former primary. */
    job->item = next;
    bool may_continue = next->work.op == WORK_EXEC && next->work.lock == lock;
    if (may_continue && s_unpack (next->work.body, &self->request) == TXC_OK &&
        s_continues (self->request, heading))
        return &self->request->piece;

    self->is_overtaken = true;
    return NULL;
}

/* True if the item ends the branch without a commit, or closes its connection. */
static bool s_abandons_branch (const item_t *item)
{
    return item->work.op == WORK_END || item->purpose == ITEM_CLOSE;
}

/* Sends the rows so far if they fill a piece.  False: the statement must stop. */
static bool s_after_row (void *arg)
{
    const result_t *result = arg;
    execution_t *self = result->execution;
    if (self->results_size < PIECE_BYTES)
        return true;

    if (self->is_overtaken) {
        rows_builder_drop_rows (self->builders[result->index]);
        return true;
    }

    rows_heading_t heading = {
        .progress = PROGRESS_HAS_ROWS, .first = self->n_sent, .n = result->index + 1 - self->n_sent};
    for (; self->n_sent < result->index; self->n_sent++)
        self->results[self->n_sent].count = rows_builder_count (self->builders[self->n_sent]);

    if (s_exchange (self, &heading))
        return true;
    return self->is_overtaken && !s_abandons_branch (self->job->item);
}

/* Implements txc_rm_source_t. */
static int s_read_data (void *arg, const char **data, size_t *size)
{
    execution_t *self = arg;
    *size = 0;
    while (*size == 0) {
        if (self->request && self->request->piece.kind == PIECE_LAST_DATA)
            return TXC_OK;

        const piece_t *piece = s_exchange (self, &(rows_heading_t){.progress = PROGRESS_TAKES_DATA});
        if (!piece)
            return TXC_ECANCELED;
        *data = piece->data;
        *size = piece->size;
    }
    return TXC_OK;
}

static txc_rm_status_t s_refuse_size (job_t *job)
{
    return job_fail (job, TXC_RM_ERROR, TXC_ELIMIT,
                     "the statement is larger than the agent's statement_size");
}

/* Receives the pieces after the one in self->request, into a buffer of `total` bytes. */
static bool s_receive_pieces (execution_t *self, char *bytes, size_t total)
{
    const piece_t *piece = &self->request->piece;
    for (size_t size = 0;;) {
        if (!piece || piece->size == 0 || piece->size > total - size)
            return false;

        memcpy (bytes + size, piece->data, piece->size);
        size += piece->size;
        self->job->item->has_large_statement = true;
        if (size == total)
            return true;
        piece = s_exchange (self, &(rows_heading_t){.progress = PROGRESS_DONE});
    }
}

/* Puts self->list together from its pieces.  The statement counts in the budget as a large row does. */
static txc_rm_status_t s_assemble (execution_t *self)
{
    job_t *job = self->job;
    if (self->request->piece.kind != PIECE_STATEMENTS)
        return job_fail (job, TXC_RM_ERROR, TXC_EPROTO, "no statement waits for this request");
    if (self->request->piece.total > job->target->statement_size)
        return s_refuse_size (job);

    size_t total = (size_t) self->request->piece.total;

    /* The reader with the largest buffer waits for no other one.  So the buffer counts only once it is
     * granted. */
    reader_t *reader = job->item->reader;
    if (reader_expect (reader, -1) != TXC_OK || !reader_grow (reader, total, total))
        return job_fail (job, TXC_RM_ERROR, TXC_ECANCELED, txc_strerror (TXC_ECANCELED));
    char *bytes = malloc (total);
    if (!bytes)
        return job_fail (job, TXC_RM_ERROR, TXC_ENOMEM, "the agent has no memory for the statement");

    bool is_whole = s_receive_pieces (self, bytes, total) &&
                    statement_list_unpack (bytes, total, &self->list) == TXC_OK && self->list->n > 0;
    free (bytes);
    statement_list_destroy (&self->request);
    return is_whole ? TXC_RM_OK : job_fail (job, TXC_RM_ERROR, TXC_ECORRUPT, "the statement is incomplete");
}

/* --- expected rows --------------------------------------------------------------------------------- */

/* True if statement i, which has succeeded, has the number of rows that it expects.  Otherwise sets *error.
 */
static bool s_has_expected_rows (const execution_t *self, int i, txc_rm_error_t *error)
{
    int64_t expected = self->list->statements[i].rows;
    int64_t count = i < self->n_sent ? self->results[i].count : rows_builder_count (self->builders[i]);
    if (expected == ANY_ROWS || expected == count)
        return true;

    *error = (txc_rm_error_t){.code = TXC_EROWS};
    if (count < 0)
        snprintf (error->text, sizeof error->text,
                  "the database gives no row count for this statement: remove the expected number");
    else
        snprintf (error->text, sizeof error->text,
                  "the statement's number of rows is %" PRId64 ", but %" PRId64 " was expected", count,
                  expected);
    return false;
}

/* Implements txc_rm_check_t.  The server may already run the next statement, which could wait for a lock
 * until the time-out.  So a wrong number of rows also cancels the rest of the list. */
static bool s_passes_check (void *arg, txc_rm_error_t *error)
{
    const result_t *result = arg;
    const execution_t *self = result->execution;
    if (s_has_expected_rows (self, result->index, error))
        return true;

    if (!self->is_overtaken)
        self->job->item->cancel_soon (self->job->item);
    return false;
}

/* Returns the index of the first of n statements with an unexpected number of rows, and sets *error.  Returns
 * n if there is none.  This covers the last statement of a list, and the plugins that call no check. */
static int s_check_rows (const execution_t *self, int n, txc_rm_error_t *error)
{
    int i = 0;
    while (i < n && s_has_expected_rows (self, i, error))
        i++;
    return i;
}

/* --- the arguments of the plugin ------------------------------------------------------------------- */

/* With its last statement the branch is being prepared, so the core would take no further piece. */
static bool s_takes_pieces (const execution_t *self)
{
    return self->list->options.takes_pieces && !self->job->item->work.last;
}

static void s_make_statements (execution_t *self)
{
    const statement_list_t *list = self->list;
    size_t n_params = 0;
    for (int i = 0; i < list->n; i++)
        n_params += list->statements[i].n_params;
    self->statements = mem_calloc ((size_t) list->n, sizeof *self->statements);
    self->params = mem_calloc (n_params, sizeof *self->params);

    txc_rm_param_t *param = self->params;
    for (int i = 0; i < list->n; i++) {
        const statement_t *statement = &list->statements[i];
        self->statements[i] = (txc_rm_statement_t){.sql = statement->sql,
                                                   .size = statement->size,
                                                   .n_params = (int) statement->n_params,
                                                   .params = param};
        for (const value_t *value = statement->params; value < statement->params + statement->n_params;
             value++)
            *param++ = (txc_rm_param_t){value->data, value->size, value->type};
        if (statement->rows != ANY_ROWS)
            self->expects_rows = true;
    }

    self->source = (txc_rm_source_t){self, s_read_data};
    if (list->n == 1 && s_takes_pieces (self))
        self->statements[0].source = &self->source;
}

static void s_make_sinks (execution_t *self)
{
    size_t n = (size_t) self->list->n;
    self->sinks = mem_calloc (n, sizeof *self->sinks);
    self->builders = mem_calloc (n, sizeof *self->builders);
    self->results = mem_calloc (n, sizeof *self->results);

    /* The limit counts for all results together.  With pieces, it is that of one row. */
    size_t limit = self->job->target->result_size + (s_takes_pieces (self) ? PIECE_BYTES : 0);
    for (size_t i = 0; i < n; i++) {
        rows_builder_t *builder = self->builders[i] = rows_builder_new (limit);
        result_t *result = &self->results[i];
        *result = (result_t){.execution = self, .index = (int) i, .check = {result, s_passes_check}};
        bool can_stop_list = self->list->statements[i].rows != ANY_ROWS && i + 1 < n;

        rows_builder_pace (builder, (rows_pacer_t){self->job->item->reader, reader_grow, reader_expect});
        rows_builder_share (builder, &self->results_size);
        if (s_takes_pieces (self))
            rows_builder_watch (builder, s_after_row, result);
        self->sinks[i] = (txc_rm_sink_t){builder,
                                         rows_builder_columns,
                                         rows_builder_row,
                                         rows_builder_done,
                                         rows_builder_insert_id,
                                         rows_builder_matched,
                                         rows_builder_expect,
                                         rows_builder_stalled,
                                         can_stop_list ? &result->check : NULL};
    }
}

static void s_execution_fini (execution_t *self)
{
    for (int i = 0; self->builders && i < self->list->n; i++)
        rows_builder_destroy (&self->builders[i]);
    free (self->statements);
    free (self->params);
    free (self->sinks);
    free (self->builders);
    free (self->results);
    statement_list_destroy (&self->list);
    statement_list_destroy (&self->request);
}

/* --- answers --------------------------------------------------------------------------------------- */

/* True if the branch stays open after its failure, so that the application can roll back to a savepoint. */
static bool s_stays_open (const execution_t *self)
{
    const job_t *job = self->job;
    if (!job->error.is_recoverable || !self->list->options.takes_failure)
        return false;
    return !job->item->work.last && !reader_is_canceled (job->item->reader);
}

/* Answers with the error of the statement with this number.  If the branch stays open, the error travels as a
 * result.  The core then sees a success, and the plugin keeps the branch from committing. */
static txc_rm_status_t s_answer_failure (const execution_t *self, txc_rm_status_t status, uint32_t number)
{
    job_t *job = self->job;
    if (status != TXC_RM_ERROR || !s_stays_open (self)) {
        job->item->done.error.statement = number;
        return status;
    }

    rows_heading_t heading = {
        .progress = PROGRESS_FAILED,
        .error = {.code = job->error.code, .native = job->error.native, .statement = number}};
    copy_text (heading.error.sqlstate, sizeof heading.error.sqlstate, job->error.sqlstate);
    copy_text (heading.error.text, sizeof heading.error.text, job->error.text);
    copy_text (heading.error.constraint, sizeof heading.error.constraint, job->error.constraint);
    return rows_answer_finish (&heading, NULL, &job->item->done.body) == TXC_OK ? TXC_RM_OK : status;
}

/* Stores the result of a prepare that has followed the statements. */
static void s_answer_prepare (job_t *job, txc_rm_status_t prepared)
{
    work_done_t *done = &job->item->done;
    target_answer (job->target, job->item, prepare_answer (prepared), &job->error);

    /* target_answer has written the result of the prepare into done->status.  But that field is for the
     * statements, which have succeeded, so the result moves to its own field. */
    done->prepare_status = done->status;
    done->status = WORK_OK;
}

static txc_rm_status_t s_answer_results (const execution_t *self, bool is_last)
{
    rows_heading_t heading = {.first = self->n_sent, .n = self->list->n - self->n_sent};
    int rc = rows_answer_finish (&heading, self->builders, &self->job->item->done.body);
    if (rc == TXC_OK)
        return TXC_RM_OK;

    /* After a last statement the branch may be prepared, which ERROR would deny. */
    return job_fail (self->job, is_last ? TXC_RM_LOST : TXC_RM_ERROR, rc, TOO_LARGE_RESULT);
}

/* Deals with the item that has overtaken the statements, which have now ended with this status. */
static txc_rm_status_t s_answer_overtaker (job_t *job, txc_rm_status_t status)
{
    item_t *item = job->item;
    if (status == TXC_RM_OK || s_abandons_branch (item)) {
        item->is_postponed = true;
        return TXC_RM_OK;
    }
    if (status == TXC_RM_LOST || item->work.op == WORK_EXEC)
        return status;

    /* The item wants to prepare or commit a branch whose statement has failed. */
    if (reader_is_canceled (item->reader))
        job_fail (job, status, TXC_ETIMEDOUT,
                  "the transaction's time-out passed while the commit dropped the unread rows of a query");
    txc_rm_error_t ignored = {0};
    status = job->target->plugin->branch->end (job->conn, job->xid, TXC_RM_END_ROLLBACK, &ignored);
    return status == TXC_RM_OK ? TXC_RM_ROLLED_BACK : TXC_RM_LOST;
}

/* --- the course of an EXEC ------------------------------------------------------------------------- */

static txc_rm_status_t s_run (execution_t *self)
{
    job_t *job = self->job;
    const txc_rm_branch_t *branch = job->target->plugin->branch;
    int n = self->list->n, n_done = 0;
    s_make_statements (self);
    s_make_sinks (self);
    if (job->target->plugin->is_service && (n > 1 || self->expects_rows))
        return job_fail (job, TXC_RM_ERROR, TXC_EINVAL,
                         "a service takes one call in a transaction, without an expected number of rows");

    /* A restarted agent votes yes for every prepared branch, so the rows are checked before the prepare. */
    bool prepares_at_once = job->item->work.last && !self->expects_rows;
    txc_rm_status_t prepared = TXC_RM_LOST;
    txc_rm_status_t status = branch->execute (job->conn, n, self->statements, self->sinks, &n_done,
                                              prepares_at_once ? &prepared : NULL, &job->error);
    int n_good = s_check_rows (self, n_done, &job->error);
    if (n_good < n_done && status != TXC_RM_LOST)
        status = TXC_RM_ERROR;
    if (self->is_overtaken)
        return status;
    if (status != TXC_RM_OK)
        return s_answer_failure (self, status, n_good < n ? (uint32_t) n_good + 1 : 0);

    bool is_last = job->item->work.last;
    if (is_last && !prepares_at_once)
        prepared = branch->prepare (job->conn, job->xid, &job->error);
    if (is_last)
        s_answer_prepare (job, prepared);
    return s_answer_results (self, is_last);
}

/* Reads the item's body into self->list, or into self->request if it is a piece. */
static txc_rm_status_t s_read (execution_t *self)
{
    job_t *job = self->job;
    if (blob_size (job->item->work.body) > job->target->statement_size)
        return s_refuse_size (job);

    statement_list_t *list = NULL;
    int rc = s_unpack (job->item->work.body, &list);
    if (rc != TXC_OK)
        return job_fail (job, TXC_RM_ERROR, rc, "the statement cannot be read");

    if (list->n > 0)
        self->list = list;
    else
        self->request = list;
    return TXC_RM_OK;
}

static txc_rm_status_t s_start (job_t *job)
{
    const target_t *target = job->target;
    txc_rm_branch_options_t options = job_branch_options (job);
    if (options.keeps_order && !target->plugin->can_keep_order)
        return job_fail (
            job, TXC_RM_ERROR, TXC_EMODE,
            "a serializable transaction can use only PostgreSQL, MariaDB and MySQL: begin this one "
            "with a lower isolation level");
    if (options.keeps_order && target->last_resource)
        return job_fail (job, TXC_RM_ERROR, TXC_EMODE,
                         "a serializable transaction cannot use a last resource: let this server prepare "
                         "transactions, or begin with a lower isolation level");

    return target->plugin->branch->start (job->conn, job->xid, &options, &job->error);
}

txc_rm_status_t execute_statements (job_t *job)
{
    execution_t self = {.job = job};
    txc_rm_status_t status = s_read (&self);
    if (status == TXC_RM_OK && job->item->work.first)
        status = s_start (job);
    if (status == TXC_RM_OK && self.request)
        status = s_assemble (&self);
    if (status == TXC_RM_OK)
        status = s_run (&self);

    if (self.is_overtaken)
        status = s_answer_overtaker (job, status);
    s_execution_fini (&self);
    return status;
}
