/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/lists.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/protocols/exec.h"
#include "core/client/tables/tx_table.h"

enum { FEW_RESULTS = 16 };

/* Ends the set with the error that is in its run.  A part of the work is missing then, so the transaction can
 * only be rolled back. */
static void s_fail (client_parts_t *self, client_tx_t *tx, int code)
{
    tx->run.code = code;
    client_tx_set_reason (tx, code, &tx->run.error, NULL);
    exec_fail_all (self, tx, TXC_EBRANCH, &tx->error);
}

/* --- unfinished statements -------------------------------------------------------------- */

void lists_adopt_unfinished (client_tx_t *tx, bool is_commit)
{
    if (tx->state != CLIENT_TX_ACTIVE)
        return;

    const errinfo_t *failure = client_tx_failure (tx);
    if (failure)
        client_tx_set_reason (tx, failure->code, failure, NULL);

    for (uint32_t i = 0; is_commit && i < tx->n_branches; i++) {
        if (tx->branches[i].unfinished != UNFINISHED_TAKES_DATA)
            continue;
        errinfo_t error;
        error_set (&error, TXC_EPROTO,
                   "a COPY at \"%s\" still takes data: call txc_tx_copy_end before the commit",
                   tx->branches[i].ref.rm);
        client_tx_set_reason (tx, TXC_EPROTO, &error, NULL);
    }
}

/* New statements drop the further rows of a query, but cannot follow a COPY without an end. */
static int s_begin_statements (client_tx_t *tx)
{
    const statement_set_t *set = tx->run.set;
    for (int i = 0; i < set->n_rms; i++) {
        client_branch_t *branch = client_tx_branch (tx, set->rms[i]);
        if (branch && branch->unfinished == UNFINISHED_TAKES_DATA)
            return error_set (&tx->run.error, TXC_EPROTO,
                              "a COPY at \"%s\" still takes data: call txc_tx_copy_end", set->rms[i]);
        if (branch && branch->unfinished != UNFINISHED_FAILED)
            branch->unfinished = UNFINISHED_NONE;
    }
    return TXC_OK;
}

/* With this digest, an agent keeps connections for other commits while those with a slow database pile up. */
static uint8_t s_databases (const statement_set_t *set)
{
    uint64_t digest = 0; /* a sum, because the order does not matter */
    for (int rm = 0; rm < set->n_rms; rm++)
        digest += digest64 (0, set->rms[rm], strlen (set->rms[rm]));
    return (uint8_t) mix64 (digest);
}

/* These statements prepare branches, so the commit's checks come before them. */
static int s_begin_commit (client_parts_t *self, client_tx_t *tx)
{
    lists_adopt_unfinished (tx, true);
    return tx_table_begin_carrying (self->table, tx, s_databases (tx->run.set), &tx->run.error);
}

static int s_begin_fetch (client_tx_t *tx)
{
    statement_set_t *set = tx->run.set;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        bool is_query =
            branch->unfinished == UNFINISHED_HAS_ROWS || branch->unfinished == UNFINISHED_ALL_FETCHED;
        if (!is_query || branch->piece != set->follows)
            continue;

        memcpy (set->rms[0], branch->ref.rm, sizeof *set->rms);
        if (branch->unfinished == UNFINISHED_ALL_FETCHED) {
            branch->unfinished = UNFINISHED_NONE;
            tx->run.n_sent = set->n_parts;
        }
        return TXC_OK;
    }
    return error_set (
        &tx->run.error, TXC_EPROTO,
        "the query is no longer open: another statement at its resource manager has dropped its "
        "further rows");
}

/* A set without data only asks whether the COPY takes some. */
static int s_begin_data (client_tx_t *tx)
{
    client_run_t *run = &tx->run;
    const client_branch_t *branch = client_tx_branch (tx, run->set->rms[0]);

    /* If the COPY itself has failed, a savepoint must still be able to undo that. */
    if (branch && branch->unfinished == UNFINISHED_FAILED) {
        run->error = branch->failure;
        run->code = run->error.code;
        return TXC_OK;
    }
    if (!branch || branch->unfinished != UNFINISHED_TAKES_DATA)
        return error_set (
            &run->error, TXC_EPROTO,
            "no COPY takes data at this resource manager: COPY ... FROM STDIN has not run, or has "
            "failed");

    if (run->set->size == 0 && run->set->parts[0].n == 0)
        run->n_sent = run->set->n_parts;
    return TXC_OK;
}

void lists_begin (client_parts_t *self, client_tx_t *tx, const client_event_t *event)
{
    ASSERT (tx->state == CLIENT_TX_ACTIVE && !tx->run.set);
    tx->run = (client_run_t){.set = event->set, .operation = event->operation};

    int code;
    switch (event->set->form.kind) {
    case SET_AT_COMMIT:
        code = s_begin_commit (self, tx);
        break;
    case SET_FETCH:
        code = s_begin_fetch (tx);
        break;
    case SET_DATA:
        code = s_begin_data (tx);
        break;
    default:
        code = s_begin_statements (tx);
    }

    if (code != TXC_OK)
        s_fail (self, tx, code);
}

/* --- requests ----------------------------------------------------------------------------- */

/* True if this part also prepares its branch.  The only branch of a commit's statements is not prepared, so
 * that it can commit in one phase. */
static bool s_prepares (const statement_set_t *set, const statement_part_t *part)
{
    return part->has_last_flag || (set->form.kind == SET_AT_COMMIT && part->is_last_of_rm && set->n_rms > 1);
}

static int s_begin_round (client_parts_t *self, client_tx_t *tx)
{
    client_run_t *run = &tx->run;
    const statement_set_t *set = run->set;
    bool is_parallel = set->is_grouped && set->form.is_parallel;

    int code;
    do {
        const statement_part_t *part = &set->parts[run->n_sent++];
        code = exec_queue (self, tx, part, part->body, s_prepares (set, part), &run->error);
    } while (code == TXC_OK && is_parallel && run->n_sent < set->n_parts);
    return code;
}

static int s_fetch_rows (client_parts_t *self, client_tx_t *tx, const statement_part_t *part)
{
    blob_t *body = tx->run.set->form.codec->piece_pack ((piece_t){.kind = PIECE_FETCH});
    int code =
        body ? exec_queue (self, tx, part, body, false, &tx->run.error) : error_no_memory (&tx->run.error);
    blob_destroy (&body);
    return code;
}

/* --- answers ------------------------------------------------------------------------------ */

/* Moves the next piece of each result of a part to the place of its statement. */
static int s_place_pieces (statement_set_t *set, const statement_part_t *part, rows_t **pieces)
{
    int code = TXC_OK;
    for (int i = part->first; i < part->end; i++) {
        if (set->all[i].rm != part->rm)
            continue;

        rows_t *piece = *pieces++;
        if (!set->results[i]) {
            set->results[i] = piece;
            continue;
        }
        if (piece && code == TXC_OK)
            code = set->form.codec->rows_append (set->results[i], piece);
        set->form.codec->rows_destroy (&piece);
    }
    return code;
}

/* Decodes the answer to a part, and keeps its results if the program wants them. */
static int s_read (statement_set_t *set, const statement_part_t *part, const blob_t *body,
                   rows_heading_t *heading)
{
    const body_codec_t *codec = set->form.codec;
    heading->progress = PROGRESS_DONE;
    if (!body)
        return TXC_OK;
    if (!set->results || part->n == 0)
        return codec->rows_answer_read (blob_data (body), blob_size (body), part->n, heading, NULL);

    rows_t *few[FEW_RESULTS];
    rows_t **pieces = part->n <= FEW_RESULTS ? few : malloc ((size_t) part->n * sizeof *pieces);
    if (!pieces)
        return TXC_ENOMEM;

    int code = codec->rows_answer_read (blob_data (body), blob_size (body), part->n, heading, pieces);
    if (code == TXC_OK)
        code = s_place_pieces (set, part, pieces);
    if (pieces != few)
        free (pieces);
    return code;
}

/* Ends the set with an error after which the branch is still open, because it has a savepoint. */
static void s_take_failure (client_tx_t *tx, client_branch_t *branch, const statement_part_t *part,
                            const errinfo_t *error)
{
    client_run_t *run = &tx->run;
    run->error = *error;
    memcpy (run->error.rm, branch->ref.rm, sizeof run->error.rm);
    client_tx_classify (tx, &run->error);
    run->code = run->error.code;
    tx->failed_statement = statement_set_index (run->set, part, error->statement);

    /* An earlier failure stays the reason, unless the first statement of this request has undone it. */
    bool has_failed = branch->unfinished == UNFINISHED_FAILED;
    if (has_failed && error->statement <= 1)
        return;

    if (!has_failed)
        branch->failed_at = ++tx->n_failures;
    branch->unfinished = UNFINISHED_FAILED;
    branch->failure = run->error;
}

/* Notes the state in which a request without an error leaves the branch's statement. */
static int s_take_progress (client_parts_t *self, client_tx_t *tx, client_branch_t *branch,
                            const statement_part_t *part, rows_progress_t progress)
{
    if (part->n == 0) /* The request has only had a piece of a statement or of its data. */
        return TXC_OK;

    /* After a failure, only a rollback to a savepoint succeeds. */
    bool has_undone_failure = branch->unfinished == UNFINISHED_FAILED;
    branch->unfinished = UNFINISHED_NONE;
    if (has_undone_failure && !client_tx_failure (tx))
        tx->failed_statement = -1;

    const set_form_t *form = &tx->run.set->form;
    if (progress == PROGRESS_TAKES_DATA) {
        branch->unfinished = UNFINISHED_TAKES_DATA;
    } else if (form->kind == SET_QUERY || form->kind == SET_FETCH) {
        branch->unfinished = progress == PROGRESS_HAS_ROWS ? UNFINISHED_HAS_ROWS : UNFINISHED_ALL_FETCHED;
        branch->piece = form->piece;
    } else if (progress == PROGRESS_HAS_ROWS)
        return s_fetch_rows (self, tx, part);
    return TXC_OK;
}

/* Returns TXC_OK, or an error that leaves only a rollback. */
static int s_take_answer (client_parts_t *self, client_tx_t *tx, const statement_part_t *part,
                          const blob_t *body)
{
    client_run_t *run = &tx->run;
    rows_heading_t heading;
    int code = s_read (run->set, part, body, &heading);
    if (code == TXC_ELIMIT)
        return error_set (&run->error, code,
                          "the result is too large to be kept whole: read it with txc_tx_query");
    if (code != TXC_OK)
        return error_set (&run->error, code, "the statement ran, but its result cannot be read: %s",
                          txc_strerror (code));

    client_branch_t *branch = client_tx_branch (tx, run->set->rms[part->rm]);
    if (heading.progress == PROGRESS_FAILED) {
        s_take_failure (tx, branch, part, &heading.error);
        return run->n_awaited > 0 ? run->code : TXC_OK;
    }

    /* A COPY that waits for its data has no result yet, and a reply can lack a body. */
    bool is_complete = heading.progress != PROGRESS_HAS_ROWS && part->n > 0;
    rows_t **results = run->set->results;
    for (int i = part->first; is_complete && results && i < part->end; i++) {
        if (run->set->all[i].rm == part->rm && !results[i] &&
            !(results[i] = run->set->form.codec->rows_new()))
            return error_no_memory (&run->error);
    }
    return s_take_progress (self, tx, branch, part, heading.progress);
}

void lists_advance (client_parts_t *self, client_tx_t *tx)
{
    client_run_t *run = &tx->run;
    if (!run->set)
        return;

    int code = TXC_OK;
    if (run->answered && run->code == TXC_OK)
        code = s_take_answer (self, tx, run->answered, run->answer);
    run->answered = NULL;
    blob_destroy (&run->answer);

    bool is_round_over = code == TXC_OK && run->code == TXC_OK && run->n_awaited == 0;
    if (is_round_over && run->n_sent < run->set->n_parts)
        code = s_begin_round (self, tx);
    if (code != TXC_OK)
        s_fail (self, tx, code);

    if (run->n_awaited > 0)
        return;
    context_complete (self->context, run->operation, run->code, run->code == TXC_OK ? NULL : &run->error);
    run->set = NULL;
}
