/* SPDX-License-Identifier: Apache-2.0 */
/* offers.c - the calls with which a remote binding gets the steps of a branch in advance. */
#include "config.h"

#include <stdlib.h>

#include "libtxcoord/transaction.h"

/* Runs an operation that the core completes at once.  The transaction keeps its last error. */
static int s_run (txc_tx_t *tx, op_t op, enlist_event_t enlist, engine_answer_t *answer)
{
    errinfo_t error;
    client_event_t event = {.op = (uint8_t) op, .tx = tx->handle, .enlist = enlist};
    return engine_run (tx->engine, &event, answer, &error);
}

uint64_t txc_tx_connection_kind (txc_tx_t *tx, const char *rm)
{
    enlisted_t *one = tx && !engine_is_inherited (tx->engine) ? enlist_find (tx, rm) : nullptr;
    engine_answer_t answer = {};
    if (one)
        s_run (tx, OP_KIND, (enlist_event_t){.script = &one->script}, &answer);
    return answer.number;
}

const txc_step_t *txc_tx_offer (txc_tx_t *tx, const char *rm, uint64_t kind, int read_only)
{
    if (tx_enter (tx) != TXC_OK || !kind || enlist_find (tx, rm))
        return nullptr;

    txc_connection_t connection = {.dialect =
                                       kind == KIND_OF_MARIADB ? TXC_DIALECT_MARIADB : TXC_DIALECT_POSTGRESQL,
                                   .read_only = read_only,
                                   .pipelines = true,
                                   .session = kind,
                                   .is_writable = true,
                                   .is_unwatched = true};
    if (enlist_add (tx, rm, &connection) != TXC_OK)
        return nullptr;

    enlisted_t *one = tx->enlisted;
    one->foreseen = malloc (sizeof *one->foreseen);
    if (s_run (tx, OP_OFFER, (enlist_event_t){.script = &one->script, .foreseen = one->foreseen}, nullptr) !=
        TXC_OK) {
        enlist_remove (tx, one);
        return nullptr;
    }
    enlist_note_reusable (tx);
    return &one->script.step;
}

int txc_tx_offer_end (txc_tx_t *tx, const char *rm, const txc_sql_reply_t *begin,
                      const txc_sql_reply_t *prepare)
{
    int rc = tx_enter (tx);
    if (rc != TXC_OK)
        return rc;

    enlisted_t *one = enlist_find (tx, rm);
    bool has_begun = begin && !begin->lost && script_ok (begin);
    if (!one || one->script.turn != TURN_OFFERED || (prepare && (!has_begun || !one->script.step.next))) {
        tx_fail (tx, TXC_EPROTO,
                 "these steps were not offered, or a branch was prepared before it had begun");
        return tx_set_rollback_only (tx);
    }

    enlist_event_t report = {.script = &one->script, .begin = begin, .prepare = prepare};
    if (begin && !has_begun) {
        tx->enlisting = one;
        tx_set_limit (tx, shell_left_ms (tx->deadline_ms));
        tx->pending = OP_ENLIST;
        tx_begin_call (tx, (client_event_t){.op = OP_OFFER_END, .enlist = report});
        return TXC_PENDING;
    }

    s_run (tx, OP_OFFER_END, report, nullptr);
    if (!begin)
        enlist_remove (tx, one);
    return TXC_OK;
}
