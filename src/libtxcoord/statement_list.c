/* SPDX-License-Identifier: Apache-2.0 */
/*
 * statement_list.c - runs a list of statements, and collects its results.
 *
 * The list runs in rounds, and the next round begins when all agents of the present one have answered.  A
 * round is one part of the list (statements.h).  With the option parallel, all parts of a grouped list are
 * one round.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/transaction.h"

/* The message of one part. */
typedef struct request {
    client_call_t call;
    const statement_part_t *part;
    bool is_read;  /* its answer was taken */
    bool has_rows; /* that answer says that further rows must be fetched */
} request_t;

struct list_run {
    statement_set_t set;
    txc_result_t **results; /* of the rounds that have ended; NULL: the program wants none */
    int n_sent;             /* parts */
    int n_requests;         /* of the present round */
    request_t *requests;    /* has room for each resource manager */
    blob_t *fetch;          /* the body of a request for further rows; NULL until one is needed */

    bool gives_pieces;   /* the program fetches further rows itself */
    bool undoes_failure; /* it follows a failed statement, so it must begin with a rollback to a savepoint */
    bool may_go_on;      /* it has failed, but the program can roll back to a savepoint */
};

static void s_drop_requests (list_run_t *self)
{
    while (self->n_requests > 0) {
        client_call_t *call = &self->requests[--self->n_requests].call;
        ASSERT (call->done);
        blob_destroy (&call->body);
    }
}

void list_run_destroy (list_run_t **self_p)
{
    list_run_t *self = *self_p;
    if (!self)
        return;

    *self_p = NULL;
    s_drop_requests (self);
    for (int i = 0; self->results && i < self->set.n; i++)
        txc_result_destroy (&self->results[i]);

    statement_set_fini (&self->set);
    blob_destroy (&self->fetch);
    free (self->requests);
    free (self->results);
    free (self);
}

static bool s_allocate (list_run_t *self, bool wants_results)
{
    self->requests = malloc ((size_t) self->set.n_rms * sizeof *self->requests);
    if (!self->requests || !wants_results)
        return self->requests != NULL;
    self->results = calloc ((size_t) self->set.n, sizeof *self->results);
    return self->results != NULL;
}

/* Makes self the transaction's list if its statements could be read, which rc tells. */
static int s_install (txc_tx_t *tx, list_run_t *self, int rc)
{
    ASSERT (!tx->list);
    if (rc == TXC_OK && !s_allocate (self, tx->results != NULL))
        rc = error_no_memory (&tx->error);
    tx_blame (tx, self->set.failed);
    if (rc != TXC_OK)
        list_run_destroy (&self);
    tx->list = self;
    return rc;
}

/* Deals with the unfinished statements at the resource managers of a new list. */
static int s_follow_unfinished (txc_tx_t *tx, list_run_t *self)
{
    for (int i = 0; i < self->set.n_rms; i++) {
        const char *rm = self->set.rms[i];
        const unfinished_t *earlier = unfinished_find (tx->unfinished, rm);
        if (earlier && earlier->state == UNFINISHED_TAKES_DATA)
            return error_set (&tx->error, TXC_EPROTO,
                              "a COPY at \"%s\" still takes data: call txc_tx_copy_end", rm);

        if (earlier && earlier->state == UNFINISHED_FAILED)
            self->undoes_failure = true;
        else
            unfinished_remove (&tx->unfinished, rm);
    }
    return TXC_OK;
}

int list_run_start (txc_tx_t *tx, int n, const txc_statement_t *statements, size_t size, bool gives_pieces)
{
    list_run_t *self = calloc (1, sizeof *self);
    if (!self)
        return error_no_memory (&tx->error);

    self->gives_pieces = gives_pieces;
    statement_form_t form = {
        .may_group = tx->options.parallel,
        .options = {.takes_pieces = gives_pieces || !tx->engine->wants_whole_results, .takes_failure = true}};
    int rc = statement_set_init (&self->set, n, statements, size, form, &tx->error);
    if (rc == TXC_OK)
        rc = s_follow_unfinished (tx, self);
    return s_install (tx, self, rc);
}

int list_run_continue (txc_tx_t *tx, const char *rm, piece_t piece)
{
    list_run_t *self = calloc (1, sizeof *self);
    if (!self)
        return error_no_memory (&tx->error);

    self->gives_pieces = piece.kind == PIECE_FETCH;
    return s_install (tx, self, statement_set_init_piece (&self->set, rm, piece, &tx->error));
}

/* --- the beginning of a round ---------------------------------------------------------- */

static void s_send (txc_tx_t *tx, request_t *request, const statement_part_t *part, blob_t *body)
{
    *request = (request_t){.call.waiter = &tx->waiter, .part = part};
    client_event_t event = {.op = OP_EXEC,
                            .tx = tx->handle,
                            .rm = tx->list->set.rms[part->rm],
                            .flags = part->has_last_flag ? FLAG_LAST : 0,
                            .body = body};
    loop_begin (&tx->engine->loop, &event, &request->call);
}

static void s_begin_round (txc_tx_t *tx)
{
    list_run_t *self = tx->list;
    s_drop_requests (self);
    do {
        const statement_part_t *part = &self->set.parts[self->n_sent++];
        s_send (tx, &self->requests[self->n_requests++], part, part->body);
    } while (self->set.is_grouped && self->n_sent < self->set.n_parts);
}

/* --- the end of a round ---------------------------------------------------------------- */

static bool s_is_answered (const list_run_t *self)
{
    for (int i = 0; i < self->n_requests; i++)
        if (!self->requests[i].call.done)
            return false;
    return true;
}

/* Returns the request that has failed, or NULL.  The failure of one request gives TXC_EBRANCH to the others,
 * so any other error is the cause. */
static const request_t *s_find_failure (const list_run_t *self)
{
    const request_t *failed = NULL;
    for (int i = 0; i < self->n_requests; i++) {
        const request_t *request = &self->requests[i];
        if (request->call.code == TXC_EBRANCH)
            failed = request;
        else if (request->call.code != TXC_OK)
            return request;
    }
    return failed;
}

/* Returns the index of the statement that the error of a request names, or -1. */
static int s_failed_statement (const list_run_t *self, const request_t *request)
{
    if (request->call.code == TXC_EBRANCH) /* This error can describe a statement of an earlier list. */
        return -1;
    return statement_set_index (&self->set, request->part, request->call.error.statement);
}

/* Gives a statement's place the next piece of its result, and takes that piece. */
static int s_keep_result (txc_result_t **place, txc_result_t **piece_p)
{
    if (*place)
        return result_append (*place, piece_p);

    *place = *piece_p;
    *piece_p = NULL;
    return TXC_OK;
}

/* Reads the answer to a request, and keeps its results if the program wants them. */
static int s_read_answer (list_run_t *self, const request_t *request, rows_heading_t *heading)
{
    const statement_part_t *part = request->part;
    if (!self->results || part->n == 0)
        return results_read (request->call.body, part->n, heading, NULL);

    txc_result_t **pieces = malloc ((size_t) part->n * sizeof *pieces);
    if (!pieces)
        return TXC_ENOMEM;

    int rc = results_read (request->call.body, part->n, heading, pieces);
    for (int i = part->first, n_seen = 0; i < part->end; i++) {
        if (self->set.all[i].rm != part->rm)
            continue;

        txc_result_t **piece_p = &pieces[n_seen++];
        if (rc == TXC_OK && *piece_p)
            rc = s_keep_result (&self->results[i], piece_p);
        txc_result_destroy (piece_p);
    }
    free (pieces);
    return rc;
}

/* Takes an error after which the branch is still open, because it has a savepoint. */
static int s_take_failure (txc_tx_t *tx, const request_t *request, const errinfo_t *error)
{
    list_run_t *self = tx->list;
    const char *rm = self->set.rms[request->part->rm];
    tx->error = *error;
    copy_text (tx->error.rm, sizeof tx->error.rm, rm);
    tx_note_refused_write (tx);

    /* An earlier failure stays the reason, unless the first statement of this request has undone it. */
    const unfinished_t *earlier = unfinished_find (tx->unfinished, rm);
    bool is_consequence = earlier && earlier->state == UNFINISHED_FAILED && error->statement <= 1;
    if (!is_consequence) {
        unfinished_t *failed = unfinished_set (&tx->unfinished, rm, UNFINISHED_FAILED);
        if (!failed)
            return tx->error.code;
        failed->error = tx->error;
    }

    tx->failed_statement = statement_set_index (&self->set, request->part, error->statement);
    self->may_go_on = true;
    return tx->error.code;
}

/* Notes what a request without an error has left at its resource manager. */
static int s_take_progress (txc_tx_t *tx, request_t *request, rows_progress_t progress)
{
    list_run_t *self = tx->list;
    const char *rm = self->set.rms[request->part->rm];
    if (request->part->n == 0) /* The request has only had a piece of a statement or of its data. */
        return TXC_OK;

    /* After a failure, only a rollback to a savepoint succeeds. */
    unfinished_remove (&tx->unfinished, rm);
    if (!unfinished_first (tx->unfinished, UNFINISHED_FAILED) && self->undoes_failure)
        tx->failed_statement = -1;

    request->has_rows = progress == PROGRESS_HAS_ROWS && !self->gives_pieces;
    if (progress != PROGRESS_TAKES_DATA && !self->gives_pieces)
        return TXC_OK;

    static const unfinished_state_t states[] = {[PROGRESS_DONE] = UNFINISHED_ALL_FETCHED,
                                                [PROGRESS_HAS_ROWS] = UNFINISHED_HAS_ROWS,
                                                [PROGRESS_TAKES_DATA] = UNFINISHED_TAKES_DATA};
    unfinished_t *statement = unfinished_set (&tx->unfinished, rm, states[progress]);
    if (!statement)
        return error_no_memory (&tx->error);
    if (progress != PROGRESS_TAKES_DATA && self->results && self->results[0])
        statement->query = result_mark_as_piece (self->results[0]);
    return TXC_OK;
}

static int s_take_answer (txc_tx_t *tx, request_t *request)
{
    rows_heading_t heading;
    int rc = s_read_answer (tx->list, request, &heading);
    request->is_read = true;
    request->has_rows = false;
    if (rc == TXC_ELIMIT)
        return tx_fail (tx, rc, "the result is too large to be kept whole: read it with txc_tx_query");
    if (rc != TXC_OK)
        return error_set (&tx->error, rc, "the statement ran, but its result cannot be read: %s",
                          txc_strerror (rc));

    if (heading.progress == PROGRESS_FAILED)
        return s_take_failure (tx, request, &heading.error);
    return s_take_progress (tx, request, heading.progress);
}

static int s_take_answers (txc_tx_t *tx)
{
    list_run_t *self = tx->list;
    const request_t *failed = s_find_failure (self);
    if (failed) {
        tx_blame (tx, s_failed_statement (self, failed));
        return tx_take_result (tx, &failed->call);
    }

    int rc = TXC_OK;
    for (int i = 0; rc == TXC_OK && i < self->n_requests; i++)
        if (!self->requests[i].is_read)
            rc = s_take_answer (tx, &self->requests[i]);
    return rc;
}

static bool s_has_rows (const list_run_t *self)
{
    for (int i = 0; i < self->n_requests; i++)
        if (self->requests[i].has_rows)
            return true;
    return false;
}

/* Asks for the next piece of each result that has further rows. */
static int s_fetch_rows (txc_tx_t *tx)
{
    list_run_t *self = tx->list;
    if (!self->fetch)
        self->fetch = piece_pack ((piece_t){.kind = PIECE_FETCH});
    if (!self->fetch)
        return error_no_memory (&tx->error);

    for (int i = 0; i < self->n_requests; i++) {
        request_t *request = &self->requests[i];
        if (!request->has_rows)
            continue;
        blob_destroy (&request->call.body);
        s_send (tx, request, request->part, self->fetch);
    }
    return TXC_OK;
}

/* A COPY that waits for its data has no result yet, so it gets an empty one. */
static int s_fill_results (txc_tx_t *tx)
{
    list_run_t *self = tx->list;
    for (int i = 0; self->results && i < self->set.n; i++)
        if (!self->results[i] && results_new (NULL, 1, &self->results[i]) != TXC_OK)
            return error_no_memory (&tx->error);
    return TXC_OK;
}

static int s_finish (txc_tx_t *tx, int rc)
{
    list_run_t *self = tx->list;
    if (rc == TXC_OK)
        memset (&tx->error, 0, sizeof tx->error);
    else if (!self->may_go_on)
        tx_set_rollback_only (tx);

    for (int i = 0; rc == TXC_OK && self->results && i < self->set.n; i++) {
        tx->results[i] = self->results[i];
        self->results[i] = NULL;
    }
    list_run_destroy (&tx->list);
    return rc;
}

int list_run_advance (txc_tx_t *tx)
{
    list_run_t *self = tx->list;

    /* A new list counts as having answered an empty round, so this loop also begins the first one. */
    while (s_is_answered (self)) {
        int rc = s_take_answers (tx);
        if (rc == TXC_OK && s_has_rows (self))
            rc = s_fetch_rows (tx);
        else if (rc == TXC_OK && self->n_sent == self->set.n_parts)
            return s_finish (tx, s_fill_results (tx));
        else if (rc == TXC_OK)
            s_begin_round (tx);

        if (rc != TXC_OK)
            return s_finish (tx, rc);
    }
    return TX_WAITS;
}
