/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/scripts.h"

#include "core/branch/script.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/protocols/exec.h"
#include "core/client/tables/directory.h"
#include "core/client/tables/session_cache.h"

static bool s_has_turn (const client_branch_t *branch, script_turn_t turn)
{
    return branch->enlisted.script && branch->enlisted.script->turn == turn;
}

static bool s_any_has_turn (const client_tx_t *tx, script_turn_t turn)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (s_has_turn (&tx->branches[i], turn))
            return true;
    return false;
}

static void s_read_reply (const client_parts_t *self, script_t *script)
{
    script->now_ms = self->context->now_ms;
    script_next (script);
}

static void s_end_script (client_parts_t *self, script_t *script)
{
    script->turn = TURN_IDLE;
    session_cache_save (self->session_cache, script);
}

/* --- the beginning ------------------------------------------------------------------------------- */

void scripts_start_begin (client_parts_t *self, const client_tx_t *tx, const client_branch_t *branch)
{
    script_t *script = branch->enlisted.script;
    gtrid_format (&tx->gtrid, script->gtrid);
    bqual_format (script->rm, branch->ref.token, script->bqual);
    script->key = (txc_rm_key_t){.rm = rm_key (tx->gtrid.cluster, script->rm),
                                 .session = tx->gtrid.session,
                                 .n = tx->gtrid.n,
                                 .token = branch->ref.token,
                                 .mode = gtrid_letter (&tx->gtrid)};
    script->is_callee = tx->joined != nullptr;
    script->began_ms = self->context->now_ms;
    script->left_ms = client_tx_left_ms (tx, self->context->now_ms);

    script_take_entry (script, client_directory_entry (self->directory, branch->ref.rm));
    session_cache_recall (self->session_cache, script);
    script_start (script, SCRIPT_BEGIN, false);
}

client_branch_t *scripts_beginning (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        bool runs = s_has_turn (branch, TURN_STEP) || s_has_turn (branch, TURN_REPLY);
        if (runs && branch->enlisted.script->op == SCRIPT_BEGIN)
            return branch;
    }
    return nullptr;
}

static void s_take_beginning (client_parts_t *self, client_tx_t *tx, client_branch_t *branch)
{
    const work_done_t *done = &branch->enlisted.script->done;
    s_end_script (self, branch->enlisted.script);
    if (done->status == WORK_OK) {
        enlisted_answer (self, branch, TXC_OK, nullptr);
        return;
    }

    errinfo_t error = done->error;
    if (error.code == TXC_ENOTREADY && exec_check_open (self, tx, &error) == TXC_OK) {
        enlisted_await_lock (self, tx, branch);
        return;
    }

    /* A part of the work is missing now, so the transaction can only be rolled back. */
    client_tx_set_reason (tx, TXC_EBRANCH, &error, nullptr);
    enlisted_take_result (self, tx, branch, done);
    enlisted_fail (self, branch, &error);
}

static bool s_advance_beginning (client_parts_t *self, client_tx_t *tx, client_branch_t *branch)
{
    if (s_has_turn (branch, TURN_IDLE))
        scripts_start_begin (self, tx, branch);
    else if (s_has_turn (branch, TURN_REPLY))
        s_read_reply (self, branch->enlisted.script);

    if (s_has_turn (branch, TURN_STEP)) {
        enlisted_answer (self, branch, CLIENT_STEPS, nullptr);
        return false;
    }
    s_take_beginning (self, tx, branch);
    return true;
}

/* --- the rounds of the end ----------------------------------------------------------------------- */

/* A transaction can end without a branch that was left to its agent.  Its connection must still lose an open
 * branch, and the role that a prepared one has left. */
static void s_start_cleanup (script_t *script)
{
    bool is_open = script->op == SCRIPT_BEGIN || script->done.status == WORK_READ_ONLY;
    if (is_open)
        script_start (script, WORK_ROLLBACK, false);
    else if (script->must_restore_role)
        script_start (script, SCRIPT_RESTORE, false);
}

static void s_start_due (client_parts_t *self, const client_tx_t *tx, const client_branch_t *branch)
{
    script_t *script = branch->enlisted.script;
    if (client_tx_is_over (tx)) {
        s_start_cleanup (script);
        return;
    }

    work_op_t op = enlisted_work (tx, branch);
    if (op == WORK_NONE)
        return;
    if (script->turn == TURN_VOTED) { /* Also a rollback must first learn whether it is prepared. */
        s_read_reply (self, script);
        return;
    }

    const rm_entry_t *entry = client_directory_entry (self->directory, branch->ref.rm);
    script->lock = entry ? entry->lock : 0;
    script_start (script, (uint8_t) op, branch->enlisted.state == ENLISTED_PREPARED);
}

/* True if the transaction is committed when the present steps have succeeded. */
static bool s_is_last_of_commit (const client_tx_t *tx)
{
    if (tx->joined || tx->exported)
        return false;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const script_t *script = tx->branches[i].enlisted.script;
        if (!script)
            return false;

        bool commits = script->op == WORK_COMMIT || script->op == WORK_COMMIT_ONE_PHASE;
        bool is_at_end = script->turn == TURN_STEP ? script->step.is_last : script->done.status == WORK_OK;
        if (!commits || !is_at_end)
            return false;
    }
    return true;
}

/* is_last promises the caller that the operation succeeds if these steps do.  A script sets it for its own
 * last step, and does not know whether more work follows. */
static void s_return_steps (client_parts_t *self, client_tx_t *tx)
{
    bool is_last = s_is_last_of_commit (tx);
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (s_has_turn (&tx->branches[i], TURN_STEP))
            tx->branches[i].enlisted.script->step.is_last = is_last;

    context_complete (self->context, tx->operation, CLIENT_STEPS, nullptr);
    tx->operation = 0;
}

/* An agent first finds the session of a branch, and then kills it.  If the application rolls back between the
 * two, the kill hits the next user of the connection.  So a connection is not reused after a late rollback,
 * or after a callee's late prepare. */
static bool s_may_be_killed (const client_parts_t *self, const client_tx_t *tx, const script_t *script)
{
    txc_dialect_t dialect = script->connection.dialect;
    bool has_session = dialect == TXC_DIALECT_POSTGRESQL || dialect == TXC_DIALECT_MARIADB;
    bool leaves_branch = script->op == WORK_ROLLBACK || (script->is_callee && script->op == WORK_PREPARE);
    return has_session && leaves_branch && self->context->now_ms >= tx->overdue_ms;
}

/* The first failure becomes the reason of a rollback, and the newest branch comes first. */
static void s_take_results (client_parts_t *self, client_tx_t *tx)
{
    for (uint32_t i = tx->n_branches; i-- > 0;) {
        client_branch_t *branch = &tx->branches[i];
        if (!s_has_turn (branch, TURN_RESULT))
            continue;

        script_t *script = branch->enlisted.script;
        if (s_may_be_killed (self, tx, script))
            script->is_reusable = false;
        s_end_script (self, script);
        enlisted_take_result (self, tx, branch, &script->done);
    }
}

static bool s_advance_round (client_parts_t *self, client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (s_has_turn (&tx->branches[i], TURN_REPLY))
            s_read_reply (self, tx->branches[i].enlisted.script);

    bool is_running = s_any_has_turn (tx, TURN_STEP) || s_any_has_turn (tx, TURN_RESULT);
    if (!is_running && !enlisted_awaits_agent (self, tx))
        for (uint32_t i = 0; i < tx->n_branches; i++)
            if (tx->branches[i].enlisted.script)
                s_start_due (self, tx, &tx->branches[i]);

    if (s_any_has_turn (tx, TURN_STEP)) {
        s_return_steps (self, tx);
        return false;
    }
    if (!s_any_has_turn (tx, TURN_RESULT))
        return false;
    s_take_results (self, tx);
    return true;
}

bool scripts_advance (client_parts_t *self, client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (branch->enlisted.operation && branch->enlisted.state == ENLISTED_OPEN)
            return s_advance_beginning (self, tx, branch);
    }
    return tx->operation && s_advance_round (self, tx);
}
