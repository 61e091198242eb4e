/* SPDX-License-Identifier: Apache-2.0 */
/*
 * random_calls.c - calls the functions of a transaction in random orders, also wrong ones, and compares each
 * answer about the outcome with the databases.
 *
 * usage: random_calls SEED ROUNDS [control]
 *
 * Each statement inserts a row with a new number into the table `work`.  A model notes which rows the program
 * may expect, and whether it has overlooked an error.  With "control", the model also expects a row that no
 * statement has inserted.
 */
#include "program.h"

#include <txcoord/txc_async.h>

enum { PG, MY, RMS, CALLS_MAX = 10, SQL_SIZE = 64 };
static const char *const s_names[RMS] = {"bank_pg", "bank_my"};

/* What the program knows of its work in one database. */
typedef struct work {
    int n_rows;
    int64_t sum;     /* of the numbers of these rows */
    bool has_failed; /* a statement has failed, and was not undone */
} work_t;

typedef struct model {
    work_t now[RMS], at_savepoint[RMS];
    work_t at_commit[RMS]; /* of txc_tx_exec_at_commit */
    work_t copied;         /* by a COPY that has not ended */
    bool is_copying;
    bool is_incomplete; /* a call has failed, and no savepoint undoes that */
    bool has_ended;     /* the program has called commit or rollback */

    bool was_told_committed, was_told_not_committed;
} model_t;

static model_t s_model;
static bool s_is_control;
static int s_number;     /* of the latest row */
static bool s_is_in_run; /* txc_run commits */
static bool s_has_savepoint[RMS];
static txc_result_t *s_rows[RMS]; /* of the latest query, which can be of an earlier transaction */

static int s_below (int n)
{
    return (int) (random() % n);
}

static void s_add (work_t *work, work_t more)
{
    work->n_rows += more.n_rows;
    work->sum += more.sum;
}

static txc_statement_t s_insert (int rm, char sql[SQL_SIZE], work_t *work)
{
    snprintf (sql, SQL_SIZE, "INSERT INTO work VALUES (%d)", ++s_number);
    s_add (work, (work_t){.n_rows = 1, .sum = s_number});
    return (txc_statement_t){.rm = s_names[rm], .sql = sql};
}

/* Waits for a call that does work at rm.  True if it has succeeded. */
static bool s_works (int rm, int rc)
{
    rc = s_await (rc);
    printf (" %s", txc_code_name (rc));
    MUST (rc <= TXC_OK); /* An outcome would be mistaken for an error of this call. */
    if (s_model.has_ended)
        MUST (rc != TXC_OK);
    else if (rc == TXC_ERM)
        s_model.now[rm].has_failed = true;
    else if (rc != TXC_OK)
        s_model.is_incomplete = true;
    return rc == TXC_OK;
}

static void s_note_outcome (int outcome)
{
    printf (" %s", txc_code_name (outcome));
    if (outcome == TXC_OK)
        s_model.was_told_committed = true;
    if (outcome == TXC_ROLLED_BACK)
        s_model.was_told_not_committed = true;
}

static void s_note_report (const txc_report_t *report)
{
    MUST (report->outcome >= TXC_OK);
    s_note_outcome (report->outcome);
    if (report->may_retry || (report->outcome != TXC_PENDING && !report->may_be_committed))
        s_model.was_told_not_committed = true;
}

/* --- the calls ------------------------------------------------------------------------------------- */

static void s_exec (int rm)
{
    char sql[SQL_SIZE];
    work_t work = {0};
    txc_statement_t statement = s_insert (rm, sql, &work);
    statement.flags = s_below (8) == 0 ? TXC_LAST_STATEMENT : 0;
    if (s_works (rm, txc_tx_exec_list (s_tx, 1, &statement, NULL)))
        s_add (&s_model.now[rm], work);
}

static void s_exec_failing (int rm)
{
    s_works (rm, txc_tx_exec (s_tx, s_names[rm], "SELECT missing FROM work", 0, NULL, NULL));
}

static void s_exec_wrongly (int rm)
{
    const char *name = s_below (2) ? NULL : s_names[rm];
    s_works (rm, txc_tx_exec (s_tx, name, "COMMIT", 0, NULL, NULL));
}

/* Makes a list with a statement for each database, which begins at rm.  One list in four fails at its end. */
static bool s_make_list (int rm, txc_statement_t list[RMS], char sqls[RMS][SQL_SIZE], work_t works[RMS])
{
    for (int i = 0; i < RMS; i++)
        list[i] = s_insert ((rm + i) % RMS, sqls[i], &works[(rm + i) % RMS]);

    bool fails = s_below (4) == 0;
    if (fails)
        list[RMS - 1].rows = TXC_ROWS (2);
    return !fails;
}

static void s_exec_list (int rm)
{
    txc_statement_t list[RMS];
    char sqls[RMS][SQL_SIZE];
    work_t works[RMS] = {{0}};
    bool is_good = s_make_list (rm, list, sqls, works);
    if (!s_works (rm, txc_tx_exec_list (s_tx, RMS, list, NULL))) {
        s_model.is_incomplete = s_model.is_incomplete || !s_model.has_ended;
        return;
    }

    MUST (is_good);
    for (int i = 0; i < RMS; i++)
        s_add (&s_model.now[i], works[i]);
}

static void s_exec_at_commit (int rm)
{
    txc_statement_t list[RMS];
    char sqls[RMS][SQL_SIZE];
    work_t works[RMS] = {{0}};
    bool is_good = s_make_list (rm, list, sqls, works);
    if (!s_works (rm, txc_tx_exec_at_commit (s_tx, RMS, list)))
        return;

    memcpy (s_model.at_commit, works, sizeof works);
    if (!is_good)
        s_model.is_incomplete = true;
}

static void s_savepoint (int rm)
{
    if (!s_works (rm, txc_tx_savepoint (s_tx, s_names[rm], "mark")))
        return;
    s_model.at_savepoint[rm] = s_model.now[rm];
    s_has_savepoint[rm] = true;
}

static void s_rollback_to_savepoint (int rm)
{
    if (!s_works (rm, txc_tx_rollback_to_savepoint (s_tx, s_names[rm], "mark")))
        return;
    MUST (s_has_savepoint[rm]);
    s_model.now[rm] = s_model.at_savepoint[rm];
}

static void s_undo_failure (int rm)
{
    s_savepoint (rm);
    s_exec (rm);
    s_exec_failing (rm);
    s_rollback_to_savepoint (rm);
}

/* The result has three pieces. */
static void s_query (int rm)
{
    txc_result_destroy (&s_rows[rm]);
    const char *sql = "SELECT repeat('x', 3000) FROM acct AS one, acct AS other";
    s_works (rm, txc_tx_query (s_tx, s_names[rm], sql, 0, NULL, &s_rows[rm]));
}

static void s_fetch (int rm)
{
    s_works (rm, txc_tx_fetch (s_tx, &s_rows[rm]));
}

static void s_copy_data (int rm)
{
    char line[16];
    int size = snprintf (line, sizeof line, "%d\n", ++s_number);
    if (s_works (rm, txc_tx_copy_data (s_tx, s_names[rm], line, (size_t) size)))
        s_add (&s_model.copied, (work_t){.n_rows = 1, .sum = s_number});
}

static void s_copy_end (int rm)
{
    if (!s_works (rm, txc_tx_copy_end (s_tx, s_names[rm], NULL)))
        return;
    s_add (&s_model.now[PG], s_model.copied);
    s_model.copied = (work_t){0};
    s_model.is_copying = false;
}

static void s_copy (int rm)
{
    if (s_works (PG, txc_tx_exec (s_tx, s_names[PG], "COPY work FROM STDIN", 0, NULL, NULL)))
        s_model.is_copying = true;
    s_copy_data (PG);
    if (rm == PG)
        s_copy_end (PG);
}

static void s_give_up (int rm)
{
    int rc = rm == PG ? txc_tx_cancel (s_tx) : txc_tx_set_rollback_only (s_tx, NULL);
    if (rc == TXC_OK && !s_model.has_ended)
        s_model.is_incomplete = true;
}

static void s_commit (int rm)
{
    (void) rm;
    int rc = s_await (txc_tx_commit (s_tx));
    s_note_outcome (rc);
    if (s_is_in_run && !s_model.has_ended) {
        MUST (rc != TXC_OK);
        s_model.is_incomplete = true;
    }
    if (rc >= TXC_OK)
        s_model.has_ended = true;
}

static void s_rollback (int rm)
{
    (void) rm;
    if (s_await (txc_tx_rollback (s_tx)) == TXC_OK)
        s_model.was_told_not_committed = s_model.has_ended = true;
}

static void s_ask (int rm)
{
    s_note_report (txc_tx_report (s_tx));
    txc_result_t *result = txc_tx_take_result (s_tx, rm);
    if (result)
        s_model.was_told_committed = true;
    txc_result_destroy (&result);
}

/* --- a transaction --------------------------------------------------------------------------------- */

static void s_make_calls (void)
{
    /* Most calls must be right, or few transactions would commit. */
    static const struct {
        const char *name;
        void (*call) (int rm);
        int weight;
    } calls[] = {
#define CALL(name, weight) {#name, s_##name, weight}
        CALL (exec, 12),
        CALL (exec_list, 3),
        CALL (exec_at_commit, 3),
        CALL (savepoint, 3),
        CALL (undo_failure, 4),
        CALL (query, 3),
        CALL (copy, 2),
        CALL (commit, 3),
        CALL (ask, 3),
        CALL (exec_failing, 2),
        CALL (fetch, 1),
        CALL (copy_data, 1),
        CALL (copy_end, 1),
        CALL (give_up, 1),
        CALL (exec_wrongly, 1),
        CALL (rollback, 1),
        CALL (rollback_to_savepoint, 2)};
    int total = 0;
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++)
        total += calls[i].weight;

    for (int n = s_below (CALLS_MAX); n > 0; n--) {
        int i = 0, rm = s_below (RMS);
        for (int drawn = s_below (total); drawn >= calls[i].weight; i++)
            drawn -= calls[i].weight;
        printf (", %s at %s:", calls[i].name, s_names[rm]);
        calls[i].call (rm);
    }
}

static void s_begin_model (void)
{
    s_model = (model_t){.at_commit[MY].n_rows = s_is_control};
    memset (s_has_savepoint, 0, sizeof s_has_savepoint);
}

/* Work that cannot be batched runs again alone, and nothing of its first run may stay. */
static int s_work (txc_tx_t *tx, void *runs_left)
{
    MUST (--*(int *) runs_left >= 0 && !s_model.was_told_committed);
    s_begin_model();
    s_tx = tx;
    s_make_calls();
    if (s_below (8) > 0)
        return TXC_OK;
    s_model.is_incomplete = true;
    return 17;
}

static void s_run_transaction (void)
{
    txc_tx_options_t options = {.timeout_ms = LATE_MS,
                                .tries = 1,
                                .mode = s_below (6) == 0 ? TXC_MODE_3PC : TXC_MODE_2PC,
                                .parallel = s_below (3) == 0,
                                .batch = s_below (12) == 0};
    s_is_in_run = s_below (3) == 0;
    options.nonblocking = !s_is_in_run && s_below (2);
    printf ("\nrun %d, mode %d, parallel %d, batch %d, nonblocking %d", s_is_in_run, options.mode,
            options.parallel, options.batch, options.nonblocking);
    if (s_is_in_run) {
        int runs_left = options.batch ? 2 : 1;
        s_note_outcome (txc_run (s_client, &options, s_work, &runs_left));
        s_tx = NULL;
        s_note_report (txc_run_report());
        return;
    }

    s_tx = txc_tx_begin (s_client, &options);
    s_make_calls();
    if (s_below (8) > 0)
        s_commit (PG);
    s_ask (PG);
    txc_tx_destroy (&s_tx);
}

/* Returns what the database has above this number. */
static work_t s_truth (int rm, int before)
{
    char sql[2 * SQL_SIZE];
    int64_t count;
    work_t truth = {0};
    txc_result_t *result;
    snprintf (sql, sizeof sql, "SELECT count(*), coalesce(sum(id), 0) FROM work WHERE id > %d", before);

    txc_tx_t *tx = txc_tx_begin (s_client, NULL);
    MUST (txc_tx_exec (tx, s_names[rm], sql, 0, NULL, &result) == TXC_OK);
    MUST (txc_result_int (result, 0, 0, &count) == TXC_OK &&
          txc_result_int (result, 0, 1, &truth.sum) == TXC_OK);
    txc_result_destroy (&result);
    txc_tx_destroy (&tx);
    truth.n_rows = (int) count;
    return truth;
}

static void s_check (int before)
{
    const model_t *model = &s_model;
    MUST (!model->was_told_committed || !model->was_told_not_committed);
    MUST (!model->was_told_committed || (!model->is_incomplete && !model->is_copying));
    for (int rm = 0; rm < RMS; rm++) {
        work_t expected = {0}, truth = s_truth (rm, before);
        if (model->was_told_committed) {
            MUST (!model->now[rm].has_failed);
            s_add (&expected, model->now[rm]);
            s_add (&expected, model->at_commit[rm]);
        }
        MUST (truth.n_rows == expected.n_rows && truth.sum == expected.sum);
    }
}

int main (int argc, char **argv)
{
    MUST (argc >= 3);
    s_is_control = argc > 3;
    setvbuf (stdout, NULL, _IONBF, 0);
    srandom ((unsigned) strtoul (argv[1], NULL, 10));
    s_client = s_client_new();
    MUST (s_client);

    int n_committed = 0;
    for (long round = strtol (argv[2], NULL, 10); round > 0; round--) {
        int before = s_number;
        s_begin_model();
        s_run_transaction();
        s_check (before);
        n_committed += s_model.was_told_committed;
    }

    printf ("\n%d committed\n", n_committed);
    for (int rm = 0; rm < RMS; rm++)
        txc_result_destroy (&s_rows[rm]);
    txc_client_destroy (&s_client);
    return 0;
}
