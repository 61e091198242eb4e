#include "config.h"

#include "txagent/perform.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "daemon/crash.h"
#include "daemon/report.h"
#include "wire/rows.h"
#include "wire/statement.h"

/* XA_HEUR* of the XA specification. */
enum { XA_HEURMIX = 5, XA_HEURRB = 6, XA_HEURCOM = 7 };

/* A branch's names in the form that plugins take. */
typedef struct names {
    char gtrid[GTRID_MAX + 1], bqual[BQUAL_MAX + 1];
    txc_rm_xid_t xid;
} names_t;

static const txc_rm_xid_t *s_names (const target_t *target, const work_t *work, names_t *names)
{
    names->xid = (txc_rm_xid_t){.format_id = FORMAT_ID,
                                .gtrid = gtrid_format (&work->gtrid, names->gtrid),
                                .bqual = bqual_format (target->name, work->token, names->bqual)};
    return &names->xid;
}

/* --- results ---------------------------------------------------------------- */

static work_status_t s_status (txc_rm_status_t status)
{
    switch (status) {
    case TXC_RM_OK:
        return WORK_OK;
    case TXC_RM_READ_ONLY:
        return WORK_READ_ONLY;
    case TXC_RM_ERROR:
        return WORK_ERROR;
    case TXC_RM_ROLLED_BACK:
        return WORK_ROLLED_BACK;
    case TXC_RM_LOST:
        return WORK_LOST;
    case TXC_RM_ABSENT:
        return WORK_ABSENT;
    case TXC_RM_RETRY:
        return WORK_RETRY;
    case TXC_RM_UNKNOWN:
        return WORK_UNKNOWN;
    case TXC_RM_HEURISTIC:
        return WORK_HEURISTIC;
    }
    return WORK_LOST; /* a plugin that answers nonsense has told nothing */
}

static uint8_t s_heur (int native)
{
    switch (native) {
    case XA_HEURCOM:
        return HEUR_COMMITTED;
    case XA_HEURRB:
        return HEUR_ROLLED_BACK;
    case XA_HEURMIX:
        return HEUR_MIXED;
    default:
        return HEUR_HAZARD;
    }
}

/* The status and, if it is none of success, the error that came with it. */
static void s_settle (const target_t *target, item_t *item, txc_rm_status_t status,
                      const txc_rm_error_t *error)
{
    work_done_t *done = &item->done;
    done->status = (uint8_t) s_status (status);
    if (done->status == WORK_LOST)
        done->connection_lost = true;
    if (done->status == WORK_HEURISTIC)
        done->heur = s_heur (error->native);
    if (done->status == WORK_OK || done->status == WORK_READ_ONLY)
        return;
    int code = error->code ? error->code : done->status == WORK_LOST ? TXC_ERMFAIL : TXC_ERM;
    error_set (&done->error, code, "%s", error->text[0] ? error->text : txc_strerror (code));
    done->error.native = error->native;
    copy_text (done->error.sqlstate, sizeof done->error.sqlstate, error->sqlstate);
    copy_text (done->error.rm, sizeof done->error.rm, target->name);
}

void perform_fail (const target_t *target, item_t *item, work_status_t status, int code, const char *text)
{
    item->done.status = (uint8_t) status;
    error_set (&item->done.error, code, "%s", text);
    copy_text (item->done.error.rm, sizeof item->done.error.rm, target->name);
}

void perform_lost (const target_t *target, item_t *item, const txc_rm_error_t *error)
{
    s_settle (target, item, TXC_RM_LOST, error);
}

/* What else a plugin may say of a prepare tells nothing: as if the connection had been lost. */
static txc_rm_status_t s_prepare_answer (txc_rm_status_t status)
{
    bool known = status == TXC_RM_OK || status == TXC_RM_READ_ONLY || status == TXC_RM_ROLLED_BACK;
    return known ? status : TXC_RM_LOST;
}

/* --- statements ------------------------------------------------------------- */

/* The parameters in the form that plugins take; NULL if there are none. */
static txc_rm_param_t *s_params (const statement_t *statement)
{
    if (!statement->n_params)
        return NULL;
    txc_rm_param_t *params = mem_calloc (statement->n_params, sizeof *params);
    for (uint32_t i = 0; i < statement->n_params; i++)
        params[i] =
            (txc_rm_param_t){statement->params[i].data, statement->params[i].size, statement->params[i].type};
    return params;
}

/* Starts the branch if this is its first statement, and runs the statement. */
static txc_rm_status_t s_start_and_run (const target_t *target, txc_rm_conn_t *conn, item_t *item,
                                        const txc_rm_statement_t *statement, const txc_rm_sink_t *sink,
                                        txc_rm_status_t *prepared, txc_rm_error_t *error)
{
    const work_t *work = &item->work;
    names_t names;
    if (work->first) {
        txc_rm_branch_options_t options = {.isolation = work->isolation,
                                           .lock_timeout_ms = target->lock_timeout_ms};
        txc_rm_status_t status =
            target->plugin->start (conn, s_names (target, work, &names), &options, error);
        if (status != TXC_RM_OK)
            return status;
    }
    bool last = (work->flags & FLAG_LAST) != 0;
    return target->plugin->execute (conn, statement, sink, item->done.evidence, last ? prepared : NULL,
                                    error);
}

static void s_exec_statement (const target_t *target, txc_rm_conn_t *conn, item_t *item,
                              const statement_t *statement)
{
    rows_builder_t *rows = rows_builder_new (target->result_size);
    txc_rm_param_t *params = s_params (statement);
    txc_rm_statement_t call = {statement->sql, statement->size, (int) statement->n_params, params};
    txc_rm_sink_t sink = {rows, rows_builder_columns, rows_builder_row, rows_builder_done};
    txc_rm_status_t prepared = TXC_RM_LOST;
    txc_rm_error_t error = {0};
    txc_rm_status_t status = s_start_and_run (target, conn, item, &call, &sink, &prepared, &error);
    s_settle (target, item, status, &error);
    if (status == TXC_RM_OK && (item->work.flags & FLAG_LAST)) {
        s_settle (target, item, s_prepare_answer (prepared),
                  &error); /* with the error, if it was not prepared */
        item->done.prepare_status = item->done.status;
        item->done.status = WORK_OK;
    }
    int rc = status == TXC_RM_OK ? rows_builder_finish (rows, &item->done.body) : TXC_OK;
    if (rc != TXC_OK)
        perform_fail (target, item, WORK_ERROR, rc, "the result is larger than the agent's result_size");
    free (params);
    rows_builder_destroy (&rows);
}

static void s_exec (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    size_t size = blob_size (item->work.body);
    statement_t *statement = NULL;
    int rc = size ? TXC_ELIMIT : TXC_ECORRUPT;
    if (size && size <= target->statement_size)
        rc = statement_unpack (blob_data (item->work.body), size, &statement);
    if (rc != TXC_OK) {
        perform_fail (target, item, WORK_ERROR, rc,
                      rc == TXC_ELIMIT ? "the statement is larger than the agent's statement_size"
                                       : "the statement cannot be read");
        return;
    }
    s_exec_statement (target, conn, item, statement);
    statement_destroy (&statement);
}

/* --- the end of a branch ------------------------------------------------------ */

static void s_prepare (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    names_t names;
    txc_rm_error_t error = {0};
    txc_rm_status_t status =
        target->plugin->prepare (conn, s_names (target, &item->work, &names), item->done.evidence, &error);
    s_settle (target, item, s_prepare_answer (status), &error);
}

static void s_commit_one_phase (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    names_t names;
    txc_rm_error_t error = {0};
    txc_rm_status_t status =
        target->plugin->commit_one_phase (conn, s_names (target, &item->work, &names), &error);
    s_settle (target, item, status, &error);
}

/* Ends a branch on the connection that it is open on.  A lost connection ends it too: it was never prepared.
 */
static void s_end_open (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    names_t names;
    txc_rm_error_t error = {0};
    const txc_rm_xid_t *xid = s_names (target, &item->work, &names);
    txc_rm_status_t status = item->work.op == WORK_COMMIT
                                 ? target->plugin->commit_read_only (conn, xid, &error)
                                 : target->plugin->rollback_active (conn, xid, &error);
    s_settle (target, item, status, &error);
    item->done.connection_lost = status != TXC_RM_OK; /* whatever else it says, no branch goes on there */
    item->done.status = WORK_OK;
}

static void s_end_prepared (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    names_t names;
    txc_rm_error_t error = {0};
    const txc_rm_xid_t *xid = s_names (target, &item->work, &names);
    txc_rm_status_t status = item->work.op == WORK_COMMIT
                                 ? target->plugin->commit (conn, xid, item->work.evidence, &error)
                                 : target->plugin->rollback (conn, xid, item->work.evidence, &error);
    s_settle (target, item, status, &error);
}

/* --- recovery ----------------------------------------------------------------- */

typedef struct listing {
    const target_t *target;
    item_t *item;
} listing_t;

static void s_found (void *arg, const txc_rm_found_t *branch)
{
    item_t *item = ((listing_t *) arg)->item;
    const target_t *target = ((listing_t *) arg)->target;
    char rm[RM_NAME_MAX + 1];
    found_t one = {.age_ms = branch->age_ms};
    /* Whatever is not spelled exactly as ours, or belongs to another RM's name, is foreign. */
    if (branch->format_id != FORMAT_ID || !gtrid_parse (branch->gtrid, strlen (branch->gtrid), &one.gtrid) ||
        !bqual_parse (branch->bqual, strlen (branch->bqual), rm, &one.token) ||
        strcmp (rm, target->name) != 0)
        return;
    copy_text (one.evidence, sizeof one.evidence, branch->evidence);
    if (item->n_found == item->max_found) {
        item->max_found = item->max_found ? item->max_found * 2 : 16;
        item->found = mem_realloc (item->found, item->max_found * sizeof *item->found);
    }
    item->found[item->n_found++] = one;
}

static txc_rm_status_t s_list (const target_t *target, txc_rm_conn_t *conn, item_t *item,
                               txc_rm_error_t *error)
{
    listing_t list = {target, item};
    item->n_found = 0;
    return target->plugin->recover (conn, s_found, &list, error);
}

/* Sees the session gone that worked on the branch. */
static txc_rm_status_t s_fence (const target_t *target, txc_rm_conn_t *conn, item_t *item,
                                txc_rm_error_t *error)
{
    txc_rm_status_t status = target->plugin->fence (conn, item->dead, item->work.evidence, error);
    if (status == TXC_RM_OK && item->dead)
        target->plugin->disconnect (&item->dead);
    return status;
}

static void s_fence_and_look (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    names_t names;
    txc_rm_error_t error = {0};
    txc_rm_status_t status = s_fence (target, conn, item, &error);
    if (status == TXC_RM_OK && item->work.refuse) {
        const txc_rm_xid_t *xid = s_names (target, &item->work, &names);
        s_settle (target, item, target->plugin->refuse (conn, xid, item->done.evidence, &error), &error);
        return;
    }
    if (status == TXC_RM_OK)
        status = s_list (target, conn, item, &error);
    if (status == TXC_RM_OK) {
        status = TXC_RM_ABSENT;
        for (uint32_t i = 0; i < item->n_found; i++)
            if (item->found[i].token == item->work.token &&
                gtrid_equal (&item->found[i].gtrid, &item->work.gtrid)) {
                status = TXC_RM_OK;
                copy_text (item->done.evidence, sizeof item->done.evidence, item->found[i].evidence);
            }
    }
    s_settle (target, item, status, &error);
}

static void s_end_owner (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    names_t names;
    txc_rm_error_t error = {0};
    const txc_rm_xid_t *xid = s_names (target, &item->work, &names);
    txc_rm_status_t status = target->plugin->end_owner
                                 ? target->plugin->end_owner (conn, xid, item->work.evidence, &error)
                                 : TXC_RM_OK;
    s_settle (target, item, status, &error);
}

static void s_end_stalled (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    txc_rm_error_t error = {0};
    txc_rm_status_t status = TXC_RM_OK;
    if (target->plugin->end_stalled && strcmp (item->work.evidence, TXC_RM_NO_SESSION) != 0)
        status = target->plugin->end_stalled (conn, item->work.evidence, item->work.age_ms, &error);
    s_settle (target, item, status, &error);
    if (status == TXC_RM_OK && error.text[0])
        report_line (REPORT_WARNING, NULL,
                     "resource manager %s: ended %s: it may hold a branch, and the session of its "
                     "application is closed",
                     target->name, error.text);
}

/* Where the log of this copy is, if its plugin can tell, and whether that is behind where it was. */
static txc_rm_status_t s_position (const target_t *target, txc_rm_conn_t *conn, item_t *item,
                                   txc_rm_error_t *error)
{
    if (!target->plugin->position)
        return TXC_RM_OK;
    txc_rm_status_t status = target->plugin->position (conn, &item->done.position, error);
    item->done.went_back =
        status == TXC_RM_OK && item->done.position && item->done.position < item->work.position;
    return status;
}

static txc_rm_status_t s_power (const target_t *target, txc_rm_conn_t *conn, item_t *item,
                                txc_rm_error_t *error)
{
    txc_rm_status_t status =
        target->plugin->may_end_sessions ? target->plugin->may_end_sessions (conn, error) : TXC_RM_OK;
    item->done.powerless = status == TXC_RM_ERROR;
    return status == TXC_RM_ERROR ? TXC_RM_OK : status;
}

/* Whether this copy of the data never had the branch, which its plugin may tell though it has no evidence. */
static bool s_lacks (const target_t *target, txc_rm_conn_t *conn, const char *evidence)
{
    char identity[TXC_RM_EVIDENCE_SIZE];
    txc_rm_error_t error = {0};
    txc_rm_commit_t commit = {.evidence = evidence};
    return target->plugin->compare && target->plugin->identity (conn, identity, &error) == TXC_RM_OK &&
           target->plugin->compare (conn, identity, 1, &commit, &error) == TXC_RM_OK &&
           commit.part == TXC_RM_PART_LOST;
}

static void s_evidence (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    names_t names;
    txc_rm_error_t error = {0};
    txc_rm_status_t status =
        target->plugin->evidence (conn, s_names (target, &item->work, &names), item->work.evidence, &error);
    if (status == TXC_RM_UNKNOWN && s_position (target, conn, item, &error) != TXC_RM_OK)
        status = TXC_RM_LOST;
    if (status == TXC_RM_UNKNOWN && s_lacks (target, conn, item->work.evidence))
        item->done.went_back = true;
    s_settle (target, item, status, &error);
}

/* Which commits of the copy before are part of this one. */
static txc_rm_status_t s_compare_parts (const target_t *target, txc_rm_conn_t *conn, const char *before,
                                        part_t *parts, uint32_t n, txc_rm_error_t *error)
{
    txc_rm_commit_t *commits = mem_calloc (n + 1, sizeof *commits);
    for (uint32_t i = 0; i < n; i++)
        commits[i] = (txc_rm_commit_t){.evidence = parts[i].evidence,
                                       .behind = parts[i].behind,
                                       .elsewhere = parts[i].elsewhere,
                                       .lacked = parts[i].lacked,
                                       .retried = parts[i].retried};
    txc_rm_status_t status = target->plugin->compare (conn, before, n, commits, error);
    for (uint32_t i = 0; i < n; i++)
        parts[i].here = commits[i].part == TXC_RM_PART_HERE   ? PART_HERE
                        : commits[i].part == TXC_RM_PART_LOST ? PART_LOST
                                                              : PART_UNSURE;
    free (commits);
    return status;
}

static void s_compare (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    size_t size = blob_size (item->work.body);
    part_t *parts = mem_alloc (size + 1);
    txc_rm_error_t error = {.text = "this kind of resource manager cannot tell which commits it has"};
    txc_rm_status_t status = TXC_RM_UNKNOWN;
    if (size)
        memcpy (parts, blob_data (item->work.body), size);
    if (target->plugin->compare)
        status = s_compare_parts (target, conn, item->work.evidence, parts, (uint32_t) (size / sizeof *parts),
                                  &error);
    s_settle (target, item, status, &error);
    if (status == TXC_RM_OK) {
        item->done.body = blob_new (parts, size);
        copy_text (item->done.error.text, sizeof item->done.error.text, error.text);
    }
    free (parts);
}

enum { DESCRIBED_MAX = 1024, PAIRS_MAX = 32768 }; /* of one row each waiter waits for all before it */

/* An array that grows. */
typedef struct found_waits {
    size_t n, max, size; /* size: of an element */
    uint8_t *elements;
} found_waits_t;

static void s_add (found_waits_t *self, const void *element, size_t limit)
{
    if (self->n == limit)
        return;
    if (self->n == self->max) {
        self->max = self->max ? 2 * self->max : 16;
        self->elements = mem_realloc (self->elements, self->max * self->size);
    }
    memcpy (self->elements + self->n++ * self->size, element, self->size);
}

static void s_add_pair (void *arg, const txc_rm_wait_t *wait)
{
    s_add (arg, &(wait_pair_t){wait->waiter, wait->blocker}, PAIRS_MAX);
}

static void s_add_described (void *arg, const txc_rm_wait_t *wait)
{
    seen_wait_t seen = {.waiter = wait->waiter, .blocker = wait->blocker, .waits_ms = wait->waits_ms};
    copy_text (seen.waiter_is, sizeof seen.waiter_is, wait->waiter_is ? wait->waiter_is : "");
    copy_text (seen.blocker_is, sizeof seen.blocker_is, wait->blocker_is ? wait->blocker_is : "");
    s_add (arg, &seen, DESCRIBED_MAX);
}

/* Between sessions; which branches these have is found out later. */
static void s_lock_waits (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    found_waits_t waits = {.size = item->describe ? sizeof (seen_wait_t) : sizeof (wait_pair_t)};
    txc_rm_error_t error = {0};
    txc_rm_status_t status = target->plugin->lock_waits (
        conn, item->describe, item->describe ? s_add_described : s_add_pair, &waits, &error);
    s_settle (target, item, status, &error);
    item->done.body = blob_new (waits.elements, waits.n * waits.size);
    free (waits.elements);
}

static void s_forget (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    names_t names;
    txc_rm_error_t error = {0};
    txc_rm_status_t status = target->plugin->forget (conn, s_names (target, &item->work, &names), &error);
    s_settle (target, item, status, &error);
}

txc_rm_status_t perform_check (const target_t *target, txc_rm_conn_t *conn,
                               void (*warn) (void *arg, const char *text), void *arg, txc_rm_error_t *error)
{
    txc_rm_status_t status = target->plugin->check (conn, target->instance, warn, arg, error);
    return status == TXC_RM_OK ? target->plugin->fence_all (conn, error) : status;
}

void perform_scan (const target_t *target, txc_rm_conn_t *conn, bool fresh, item_t *item,
                   void (*warn) (void *arg, const char *text), void *arg)
{
    const char *name = work_name (item->work.op);
    txc_rm_error_t error = {0};
    txc_rm_status_t status = TXC_RM_OK;
    crash_point ("work.before", name);
    if (fresh || item->work.op == WORK_RECOVER)
        status = perform_check (target, conn, warn, arg, &error);
    if (status == TXC_RM_OK)
        status = target->plugin->identity (conn, item->done.identity, &error);
    if (status == TXC_RM_OK)
        status = s_position (target, conn, item, &error);
    if (status == TXC_RM_OK)
        status = s_power (target, conn, item, &error);
    if (status == TXC_RM_OK)
        status = s_list (target, conn, item, &error);
    s_settle (target, item, status, &error);
    item->done.found = item->found;
    item->done.n_found = status == TXC_RM_OK ? item->n_found : 0;
    crash_point ("work.after", name);
}

/* --- dispatch ------------------------------------------------------------------- */

static void s_perform (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    txc_rm_error_t error = {0};
    switch (item->work.op) {
    case WORK_EXEC:
        s_exec (target, conn, item);
        return;
    case WORK_PREPARE:
        s_prepare (target, conn, item);
        return;
    case WORK_COMMIT:
    case WORK_ROLLBACK:
        (item->work.read_only ? s_end_open : s_end_prepared) (target, conn, item);
        return;
    case WORK_COMMIT_ONE_PHASE:
        s_commit_one_phase (target, conn, item);
        return;
    case WORK_FENCE_AND_LOOK:
        s_fence_and_look (target, conn, item);
        return;
    case WORK_END_OWNER:
        s_end_owner (target, conn, item);
        return;
    case WORK_END_STALLED:
        s_end_stalled (target, conn, item);
        return;
    case WORK_EVIDENCE:
        s_evidence (target, conn, item);
        return;
    case WORK_COMPARE:
    case WORK_VERIFY:
        s_compare (target, conn, item);
        return;
    case WORK_FORGET:
        s_forget (target, conn, item);
        return;
    case WORK_LOCK_WAITS:
        s_lock_waits (target, conn, item);
        return;
    default:
        ASSERT (item->fence_only);
        s_settle (target, item, s_fence (target, conn, item, &error), &error);
    }
}

void perform (const target_t *target, txc_rm_conn_t *conn, item_t *item)
{
    const char *name = work_name (item->work.op);
    if (!item->fence_only) /* which is no work of core's, and no crash point */
        crash_point ("work.before", name);
    s_perform (target, conn, item);
    if (!target->plugin->is_alive (conn))
        item->done.connection_lost = true;
    if (!item->fence_only)
        crash_point ("work.after", name);
}
