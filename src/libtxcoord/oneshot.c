#include "config.h"

#include "libtxcoord/oneshot.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "wire/statement.h"

_Static_assert((int) BATCH_STATEMENTS <= (int) STATEMENT_LIST_MAX && (int) BATCH_BYTES <= (int) STATEMENT_MAX,
               "a batch fits into one EXEC");

/* --- checking and encoding -------------------------------------------------------- */

/* Returns the index of rm in the shot's sorted list, or where it belongs. */
static int s_find_rm (const shot_t *self, const char *rm)
{
    int at = 0;
    while (at < self->n_rms && strcmp (self->rms[at], rm) < 0)
        at++;
    return at;
}

static int s_add_rm (shot_t *self, const char *rm, errinfo_t *error)
{
    int at = s_find_rm (self, rm);
    if (at < self->n_rms && strcmp (self->rms[at], rm) == 0)
        return TXC_OK;
    if (self->n_rms == BRANCHES_MAX)
        return error_set (error, TXC_ELIMIT, "a transaction has at most %d branches", BRANCHES_MAX);
    memmove (&self->rms[at + 1], &self->rms[at], (size_t) (self->n_rms++ - at) * sizeof *self->rms);
    self->rms[at] = rm;
    return TXC_OK;
}

/* Sets the transaction's error if it fails.  s_shot_fini must follow in any case. */
static int s_shot_init (shot_t *self, txc_tx_t *tx, int n, const txc_statement_t *statements,
                        txc_result_t **results)
{
    *self = (shot_t){.results = results, .failed_statement = -1};
    if (n < 1 || !statements)
        return tx_fail (tx, TXC_EINVAL, "the list of statements is missing or empty");
    if (n > STATEMENT_LIST_MAX)
        return error_set (&tx->error, TXC_ELIMIT, "a list has at most %d statements", STATEMENT_LIST_MAX);
    self->n = n;
    self->statements = mem_calloc ((size_t) n, sizeof *self->statements);
    for (int i = 0; i < n; i++) {
        int rc = tx_pack (tx, &statements[i], &self->statements[i].body);
        self->size += blob_size (self->statements[i].body);
        if (rc == TXC_OK && self->size > STATEMENT_MAX)
            rc = error_set (&tx->error, TXC_ELIMIT,
                            "the statements with their parameters are larger than %d bytes together",
                            STATEMENT_MAX);
        if (rc == TXC_OK)
            rc = s_add_rm (self, statements[i].rm, &tx->error);
        if (rc != TXC_OK) {
            self->failed_statement = i;
            return rc;
        }
    }
    for (int i = 0; i < n; i++)
        self->statements[i].rm = s_find_rm (self, statements[i].rm);
    return TXC_OK;
}

static void s_shot_fini (shot_t *self)
{
    for (int i = 0; i < self->n; i++)
        blob_destroy (&self->statements[i].body);
    free (self->statements);
}

/* --- running ---------------------------------------------------------------------- */

/* The place of a statement among the shots. */
typedef struct place {
    shot_t *shot;
    int index;
} place_t;

/* Lists the statements of one resource manager in the order in which they run.  Returns their number. */
static int s_places (int n, shot_t *const *shots, int rm, place_t places[STATEMENT_LIST_MAX])
{
    int count = 0;
    for (int i = 0; i < n; i++)
        for (int index = 0; index < shots[i]->n; index++)
            if (shots[i]->statements[index].rm == rm) {
                ASSERT (count < STATEMENT_LIST_MAX);
                places[count++] = (place_t){shots[i], index};
            }
    return count;
}

/* Returns the body of the EXEC for one resource manager. */
static blob_t *s_body (int n, shot_t *const *shots, int rm)
{
    place_t places[STATEMENT_LIST_MAX];
    blob_t *bodies[STATEMENT_LIST_MAX];
    int count = s_places (n, shots, rm, places);
    for (int i = 0; i < count; i++)
        bodies[i] = places[i].shot->statements[places[i].index].body;
    return statement_list_join (count, bodies);
}

/* Hands the results of one resource manager to the shots that want theirs. */
static int s_take_results (int n, shot_t *const *shots, int rm, const blob_t *body)
{
    bool is_wanted = false;
    for (int i = 0; i < n; i++)
        is_wanted |= shots[i]->results != NULL;
    if (!is_wanted)
        return TXC_OK;
    place_t places[STATEMENT_LIST_MAX];
    txc_result_t *results[STATEMENT_LIST_MAX];
    int count = s_places (n, shots, rm, places);
    int rc = results_new (body, count, results);
    for (int i = 0; i < count; i++) {
        if (places[i].shot->results)
            places[i].shot->results[places[i].index] = results[i];
        else
            txc_result_destroy (&results[i]);
    }
    return rc;
}

/* Runs the statements of `count` resource managers, from the index `first` on, at the same time.  commits: as
 * for tx_run_all. */
static int s_execute_at (txc_tx_t *tx, int n, shot_t *const *shots, int first, int count, bool commits)
{
    session_event_t events[BRANCHES_MAX];
    call_t *calls = mem_alloc ((size_t) count * sizeof *calls);
    /* The only branch is not prepared, so that it can commit in one phase. */
    uint32_t flags = shots[0]->n_rms > 1 ? FLAG_LAST : 0;
    int rc = TXC_OK;
    for (int i = 0; i < count; i++) {
        call_init (&calls[i]);
        events[i] = (session_event_t){.op = OP_EXEC,
                                      .tx = tx->handle,
                                      .rm = shots[0]->rms[first + i],
                                      .flags = flags,
                                      .body = s_body (n, shots, first + i)};
        if (!events[i].body)
            rc = tx_fail (tx, TXC_ENOMEM, "there is no memory for the statements");
    }
    if (rc == TXC_OK)
        tx_run_all (tx, count, events, calls, commits);
    for (int i = 0; i < count; i++) {
        if (rc == TXC_OK)
            rc = tx_take (tx, &calls[i]);
        if (rc == TXC_OK && (rc = s_take_results (n, shots, first + i, calls[i].body)) != TXC_OK)
            tx_fail (tx, rc, "the statements ran, but their results cannot be read");
        blob_destroy (&events[i].body);
        call_fini (&calls[i]);
    }
    free (calls);
    return rc;
}

/* commits: the commit may begin before this function returns. */
static int s_execute (txc_tx_t *tx, int n, shot_t *const *shots, bool commits)
{
    int n_rms = shots[0]->n_rms, step = tx->is_ordered ? 1 : n_rms, rc = TXC_OK;
    for (int rm = 0; rm < n_rms && rc == TXC_OK; rm += step)
        rc = s_execute_at (tx, n, shots, rm, step, commits && rm + step == n_rms);
    if (rc == TXC_OK)
        return rc;
    /* The session keeps the first reason, so an error that another one has caused never replaces that one. */
    errinfo_t reason = tx->error;
    session_event_t event = {.op = OP_SET_ROLLBACK_ONLY, .error = &reason};
    if (tx_run (tx, &event, NULL) == TXC_OK)
        return TXC_OK;
    tx->error = reason;
    return rc;
}

int shots_execute (txc_tx_t *tx, int n, shot_t *const *shots)
{
    return s_execute (tx, n, shots, false);
}

/* Finds the statement that the agent's error names. */
static void s_set_reason (const errinfo_t *error, int n, shot_t *const *shots)
{
    int rm = s_find_rm (shots[0], error->rm);
    if (!error->statement || rm == shots[0]->n_rms || strcmp (shots[0]->rms[rm], error->rm) != 0)
        return;
    place_t places[STATEMENT_LIST_MAX];
    if (error->statement <= (uint32_t) s_places (n, shots, rm, places))
        places[error->statement - 1].shot->failed_statement = places[error->statement - 1].index;
}

int shots_commit (txc_tx_t *tx, int n, shot_t *const *shots)
{
    int rc = txc_tx_commit (tx);
    for (int i = 0; i < n && rc != TXC_OK; i++)
        for (int index = 0; index < shots[i]->n && shots[i]->results; index++)
            txc_result_destroy (&shots[i]->results[index]);
    if (rc == TXC_ROLLED_BACK)
        s_set_reason (&tx->error, n, shots);
    return rc;
}

/* --- the application's calls ---------------------------------------------------------- */

static int s_run (txc_tx_t *self, shot_t *shot, const txc_statement_t *statements)
{
    if (!self->batched) {
        /* Results are read before the commit, because the transaction must roll back if that fails. */
        int rc = s_execute (self, 1, &shot, !shot->results);
        return rc == TXC_OK ? shots_commit (self, 1, &shot) : rc;
    }
    bool may_share = true;
    for (int i = 0; i < shot->n && may_share; i++)
        may_share = batch_admits (statements[i].sql);
    return batched_run (self, shot, may_share);
}

int txc_tx_oneshot (txc_tx_t *self, int n, const txc_statement_t *statements, txc_result_t **results)
{
    for (int i = 0; i < n && results; i++)
        results[i] = NULL;
    int rc = tx_enter_oneshot (self);
    if (rc != TXC_OK)
        return rc;
    if (self->snapshot) {
        tx_fail (self, TXC_EPROTO, "txc_tx_oneshot cannot run in a snapshot: use txc_tx_exec");
        return tx_refuse (self);
    }
    if (self->has_statements) {
        tx_fail (self, TXC_EPROTO, "txc_tx_oneshot needs a transaction that has not run a statement yet");
        return tx_refuse (self);
    }
    /* The session could refuse the commit, and a later commit would then include the statements. */
    if (self->is_shared) {
        tx_fail (self, TXC_EPROTO,
                 "txc_tx_oneshot cannot commit an exported or joined transaction: use txc_tx_exec");
        return tx_refuse (self);
    }
    if (enlist_needs_host (self)) {
        tx_fail (self, TXC_EPROTO,
                 "txc_tx_oneshot cannot run the steps of enlisted connections: use txc_tx_exec");
        return tx_refuse (self);
    }
    self->has_statements = true;
    shot_t shot;
    rc = s_shot_init (&shot, self, n, statements, results);
    if (rc == TXC_OK)
        rc = s_run (self, &shot, statements);
    else if (!self->batched)
        tx_refuse (self);
    if (self->batched)
        self->state = TX_STATE_OVER;
    self->failed_statement = shot.failed_statement;
    s_shot_fini (&shot);
    return rc;
}

/* Runs a shot that has room for results, and adds up the changed rows. */
static int s_run_many (txc_tx_t *self, shot_t *shot, int64_t *affected)
{
    if (shot->n_rms > 1)
        return tx_fail (self, TXC_EINVAL, "txc_tx_exec_many takes the statements of one resource manager");
    int rc = s_execute_at (self, 1, &shot, 0, 1, false);
    for (int i = 0; rc == TXC_OK && affected && i < shot->n; i++) {
        int64_t rows = txc_result_affected (shot->results[i]);
        *affected += rows > 0 ? rows : 0;
        txc_result_destroy (&shot->results[i]);
    }
    return rc;
}

int txc_tx_exec_many (txc_tx_t *self, int n, const txc_statement_t *statements, int64_t *affected)
{
    if (affected)
        *affected = 0;
    int rc = tx_enter_statement (self);
    if (rc != TXC_OK)
        return rc;
    txc_result_t *results[STATEMENT_LIST_MAX];
    shot_t shot;
    rc = s_shot_init (&shot, self, n, statements, affected ? results : NULL);
    if (rc == TXC_OK)
        rc = s_run_many (self, &shot, affected);
    s_shot_fini (&shot);
    return rc == TXC_OK ? TXC_OK : tx_refuse (self);
}

int txc_tx_failed_statement (const txc_tx_t *self)
{
    return self ? self->failed_statement : -1;
}
