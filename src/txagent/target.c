/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/target.h"

#include <string.h>

#include "base/cut.h"
#include "base/mem.h"

/* XA_HEUR* of the XA specification. */
enum { XA_HEURMIX = 5, XA_HEURRB = 6, XA_HEURCOM = 7 };

txc_rm_account_t target_account (const target_t *self, uint64_t sender)
{
    for (uint32_t i = 0; i < self->n_logins; i++)
        if (self->senders[i].of_client == sender || self->senders[i].of_operator == sender)
            return TXC_RM_FIRST_KEY + i;
    return TXC_RM_WORK;
}

const txc_rm_xid_t *target_xid (const target_t *self, const item_t *item, names_t *names)
{
    const branch_id_t *id = &item->work.id;
    const char *rm = item->purpose == ITEM_FOREIGN ? item->foreign_rm : self->name;
    memcpy (names->traceparent, item->work.traceparent, sizeof names->traceparent);
    names->xid = (txc_rm_xid_t){.format_id = FORMAT_ID,
                                .gtrid = gtrid_format (&id->gtrid, names->gtrid),
                                .bqual = bqual_format (rm, id->token, names->bqual),
                                .key = {.rm = rm_key (id->gtrid.cluster, rm),
                                        .session = id->gtrid.session,
                                        .n = id->gtrid.n,
                                        .token = id->token,
                                        .mode = gtrid_letter (&id->gtrid)},
                                .traceparent = names->traceparent[0] ? names->traceparent : NULL};
    return &names->xid;
}

bool target_parse (const txc_rm_found_t *branch, listed_t *listed)
{
    *listed = (listed_t){.found.age_ms = branch->age_ms};
    return branch->format_id == FORMAT_ID &&
           gtrid_parse (branch->gtrid, strlen (branch->gtrid), &listed->found.gtrid) &&
           bqual_parse (branch->bqual, strlen (branch->bqual), listed->rm, &listed->found.token);
}

static work_status_t s_status (txc_rm_status_t status)
{
    switch (status) {
    case TXC_RM_OK:
    case TXC_RM_ALONE:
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
    case TXC_RM_BLOCKED:
        return WORK_RETRY;
    case TXC_RM_UNKNOWN:
        return WORK_UNKNOWN;
    case TXC_RM_HEURISTIC:
        return WORK_HEURISTIC;
    case TXC_RM_HELD:
        return WORK_HELD;
    }
    return WORK_LOST; /* an invalid status says nothing about the result */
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

cursor_t target_cursor_from_plugin (const txc_rm_cursor_t *cursor)
{
    return (cursor_t){.epoch = {.round = cursor->round, .replica = cursor->replica},
                      .slot = cursor->slot,
                      .gap = cursor->gap};
}

txc_rm_cursor_t target_cursor_to_plugin (const cursor_t *cursor)
{
    return (txc_rm_cursor_t){.round = cursor->epoch.round,
                             .replica = cursor->epoch.replica,
                             .slot = cursor->slot,
                             .gap = cursor->gap};
}

void target_answer (const target_t *self, item_t *item, txc_rm_status_t status, const txc_rm_error_t *error)
{
    work_done_t *done = &item->done;
    done->status = (uint8_t) s_status (status);
    done->is_blocked = status == TXC_RM_BLOCKED;
    if (done->status == WORK_LOST)
        done->connection_lost = true;
    if (done->status == WORK_HEURISTIC)
        done->heur = s_heur (error->native);
    if (done->status == WORK_OK || done->status == WORK_READ_ONLY)
        return;

    int code = error->code;
    if (code == TXC_OK)
        code = done->status == WORK_LOST ? TXC_ERMFAIL : TXC_ERM;
    done->error.code = code;
    done->error.native = error->native;
    cut_copy (done->error.text, sizeof done->error.text, error->text[0] ? error->text : txc_strerror (code));
    copy_text (done->error.constraint, sizeof done->error.constraint, error->constraint);
    copy_text (done->error.sqlstate, sizeof done->error.sqlstate, error->sqlstate);
    copy_text (done->error.rm, sizeof done->error.rm, self->name);
}

void target_fail (const target_t *self, item_t *item, txc_rm_status_t status, int code, const char *text)
{
    txc_rm_error_t error = {.code = code};
    cut_copy (error.text, sizeof error.text, text);
    target_answer (self, item, status, &error);
}

txc_rm_branch_options_t job_branch_options (const job_t *self)
{
    return (txc_rm_branch_options_t){.isolation = self->item->work.isolation,
                                     .read_only = self->item->work.read_only,
                                     .keeps_order = self->item->work.keeps_order,
                                     .timeout_ms = self->item->work.timeout_ms,
                                     .lock_timeout_ms = self->target->lock_timeout_ms};
}

txc_rm_status_t prepare_answer (txc_rm_status_t status)
{
    bool is_known = status == TXC_RM_OK || status == TXC_RM_READ_ONLY || status == TXC_RM_ROLLED_BACK;
    return is_known ? status : TXC_RM_LOST;
}

txc_rm_status_t job_await_replicas (job_t *self)
{
    const txc_rm_recovery_t *recovery = self->target->plugin->recovery;
    if (!self->item->work.awaits_replicas || !recovery->await_replicas)
        return TXC_RM_OK;
    return recovery->await_replicas (self->conn, &self->error);
}

txc_rm_status_t job_fail (job_t *self, txc_rm_status_t status, int code, const char *text)
{
    self->error = (txc_rm_error_t){.code = code};
    cut_copy (self->error.text, sizeof self->error.text, text);
    return status;
}
