/* SPDX-License-Identifier: Apache-2.0 */
/*
 * offers.c - computes the steps of a branch in advance, and takes their replies later.
 *
 * If an offer has the steps of the prepare, its branch can vote early.  That has these consequences:
 *
 * - The vote carries the epoch of the offer, so a newer leader does not count it, and asks the agent.
 * - The steps name the agent's lock of that time.  After a restart of the agent, PostgreSQL refuses them,
 *   and the transaction rolls back with a retryable error.
 * - The transaction never commits in one phase, because its branch may be prepared already.  If no report
 *   comes, the agent settles the branch.
 * - A rollback goes through the leader, which logs an Abort.  Otherwise a prepared branch could keep its
 *   locks after the answer "rolled back".
 */
#include "core/client/protocols/offers.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "core/branch/script.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/protocols/scripts.h"
#include "core/client/tables/directory.h"
#include "core/client/tables/session_cache.h"
#include "core/client/tables/tx_table.h"

/* --- kinds --------------------------------------------------------------------------------------- */

static uint64_t s_digest (const pg_session_t *session)
{
    char facts[4 * SCRIPT_ROLE_SIZE];
    int size = snprintf (facts, sizeof facts, "%" PRIx64 " %" PRIx32 " %d%d%d%d%d%d %s%c%s",
                         session->checked_lock, session->login, session->has_idle_limit,
                         session->is_deferrable, session->roles, session->is_writable, session->is_direct,
                         session->is_owner, session->owner, '\0', session->role);
    return digest64 (0, facts, (size_t) size) | UINT64_C (1) << 63;
}

static uint64_t s_kind (client_parts_t *self, const script_t *script)
{
    if (script->connection.dialect == TXC_DIALECT_MARIADB)
        return KIND_OF_MARIADB;
    if (script->connection.dialect != TXC_DIALECT_POSTGRESQL || !script->pg.checked_lock)
        return 0;

    pg_session_t facts = script->pg;
    facts.is_writable = facts.is_writable && script->connection.is_writable;
    uint64_t kind = s_digest (&facts);
    session_cache_save_kind (self->session_cache, script->rm, kind, &facts);
    return kind;
}

void offers_tell_kind (client_parts_t *self, const client_event_t *event)
{
    uint64_t kind = s_kind (self, event->enlist.script);
    update_complete (self->context->update, event->operation, TXC_OK)->number = kind;
}

/* --- offering ------------------------------------------------------------------------------------ */

static bool s_can_offer (client_tx_t *tx, const char *rm)
{
    bool is_plain = !tx->joined && !tx->snapshot && tx->gtrid.mode == MODE_2PC;
    bool is_open = tx->state == CLIENT_TX_ACTIVE && !tx->rollback_only && !tx->operation;
    return is_plain && is_open && !client_tx_branch (tx, rm) &&
           client_tx_check_new_branch (tx, rm, nullptr) == TXC_OK;
}

/* The prepare is foreseen from a beginning without a row, so the real script must not get one either. */
static void s_take_for_begun (script_t *script)
{
    script->step.reply = (txc_sql_reply_t){};
    script_next (script);
}

/* Returns the first step of the prepare, or NULL.  Serializable branches vote in an order that is not known
 * yet.  After a branch that has only read, the other one can commit in one phase, so none must be prepared in
 * advance. */
static txc_step_t *s_foresee_prepare (const script_t *script, script_t *foreseen)
{
    bool may_spare_prepare = script->connection.dialect == TXC_DIALECT_POSTGRESQL &&
                             !script->connection.read_only && script_probably_reads (script);
    if (script->keeps_order || may_spare_prepare || !foreseen)
        return nullptr;

    *foreseen = *script;
    s_take_for_begun (foreseen);
    script_start (foreseen, WORK_PREPARE, false);
    return &foreseen->step;
}

static bool s_offer (client_parts_t *self, client_tx_t *tx, const enlist_event_t *offer)
{
    script_t *script = offer->script;
    client_branch_t *branch = s_can_offer (tx, script->rm) ? client_tx_branch_add (tx, script->rm) : nullptr;
    if (!branch)
        return false;

    enlisted_begin (self, tx, branch, script);
    if (branch->enlisted.state == ENLISTED_OPEN)
        scripts_start_begin (self, tx, branch);

    /* An earlier step would ask the session something, because its facts are unknown or too old. */
    if (script->turn != TURN_STEP || !script->step.is_last) {
        enlisted_drop_unused (self, tx, branch);
        return false;
    }

    /* The vote can be cast at any time from now on, so it gets the epoch that is known now. */
    branch->enlisted.may_vote_early = true;
    branch->ref.vote_epoch = client_directory_epoch (self->directory);
    script->turn = TURN_OFFERED;
    script->step.next = s_foresee_prepare (script, offer->foreseen);
    return true;
}

client_tx_t *offers_begin (client_parts_t *self, const client_event_t *event)
{
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    bool is_offered = tx && s_offer (self, tx, &event->enlist);
    context_complete (self->context, event->operation, is_offered ? TXC_OK : TXC_ENOTREADY, nullptr);
    return tx;
}

/* --- the caller's report ------------------------------------------------------------------------- */

client_tx_t *offers_end (client_parts_t *self, const client_event_t *event)
{
    const enlist_event_t *report = &event->enlist;
    script_t *script = report->script;
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    ASSERT (tx && script->turn == TURN_OFFERED);
    client_branch_t *branch = client_tx_branch (tx, script->rm);
    branch->enlisted.may_vote_early = report->prepare != nullptr;

    if (report->begin && (report->begin->lost || !script_ok (report->begin))) {
        script->step.reply = *report->begin;
        script->turn = TURN_REPLY;
        branch->enlisted.operation = event->operation;
        return tx;
    }

    context_complete (self->context, event->operation, TXC_OK, nullptr);
    if (!report->begin) {
        enlisted_drop_unused (self, tx, branch);
        return tx;
    }

    s_take_for_begun (script);
    script->turn = TURN_IDLE;
    if (report->prepare) {
        script_start (script, WORK_PREPARE, false);
        script->step.reply = *report->prepare;
        script->turn = TURN_VOTED;
    }
    return tx;
}

void offers_abandon (client_parts_t *self, client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        script_t *script = branch->enlisted.script;
        if (!script || script->turn != TURN_OFFERED)
            continue;

        script_next (script); /* A step without a reply counts as lost. */
        enlisted_take_result (self, tx, branch, &script->done);
        branch->enlisted.script = nullptr;
    }
}
