/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/transaction.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cut.h"
#include "base/mem.h"
#include "core/protocol/work.h"

enum { QUEUED_MS = 50 }; /* A first statement that takes longer may be waiting for a connection. */

static _Thread_local uint64_t s_reached[STATES_MAX][STATES_MAX];

#define STATE_NAME(name, text) text,

const transitions_t *client_tx_transitions (void)
{
    static _Thread_local transitions_t table = {
        .machine = "transaction",
        .n_states = CLIENT_TX_STATES,
        .names = {CLIENT_TX_MAP (STATE_NAME)},
        .allowed =
            {
                [CLIENT_TX_NEW] = {[CLIENT_TX_JOINING] = true, [CLIENT_TX_ACTIVE] = true},
                [CLIENT_TX_JOINING] = {[CLIENT_TX_ACTIVE] = true, [CLIENT_TX_ROLLED_BACK] = true},
                [CLIENT_TX_ACTIVE] = {[CLIENT_TX_PREPARING] = true,
                                      [CLIENT_TX_COMMITTING] = true,
                                      [CLIENT_TX_ONE_PHASE] = true,
                                      [CLIENT_TX_ROLLING_BACK] = true,
                                      [CLIENT_TX_COMMITTED] = true}, /* without branches */
                [CLIENT_TX_DETACHING] = {[CLIENT_TX_DETACHED] = true},
                [CLIENT_TX_PREPARING] = {[CLIENT_TX_COMMITTING] = true,
                                         [CLIENT_TX_DETACHING] = true,
                                         [CLIENT_TX_ONE_PHASE] = true,
                                         [CLIENT_TX_ROLLING_BACK] = true},
                [CLIENT_TX_COMMITTING] = {[CLIENT_TX_COMMITTED] = true,
                                          [CLIENT_TX_ROLLED_BACK] = true,
                                          [CLIENT_TX_HEURISTIC] = true,
                                          [CLIENT_TX_LOST] = true},
                [CLIENT_TX_ONE_PHASE] = {[CLIENT_TX_ROLLING_BACK] = true, /* the library could not commit */
                                         [CLIENT_TX_COMMITTED] = true,
                                         [CLIENT_TX_ROLLED_BACK] = true,
                                         [CLIENT_TX_HEURISTIC] = true,
                                         [CLIENT_TX_LOST] = true},
                [CLIENT_TX_ROLLING_BACK] =
                    {[CLIENT_TX_ROLLED_BACK] = true, [CLIENT_TX_HEURISTIC] = true, [CLIENT_TX_LOST] = true},
                [CLIENT_TX_COMMITTED] = {[CLIENT_TX_GONE] = true},
                [CLIENT_TX_ROLLED_BACK] = {[CLIENT_TX_GONE] = true},
                [CLIENT_TX_HEURISTIC] = {[CLIENT_TX_GONE] = true},
                [CLIENT_TX_LOST] = {[CLIENT_TX_GONE] = true},
                [CLIENT_TX_DETACHED] = {[CLIENT_TX_GONE] = true},
            },
    };
    table.reached = &s_reached;
    return &table;
}

bool client_tx_has_enlisted (const client_tx_t *tx, enlisted_state_t state)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].enlisted.state == state)
            return true;
    return false;
}

client_branch_t *client_tx_writer (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->n_branches == 1 || tx->branches[i].enlisted.votes_last)
            return &tx->branches[i];
    return NULL;
}

bool client_tx_others_have_read (const client_tx_t *tx, const client_branch_t *writer)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (&tx->branches[i] != writer && tx->branches[i].enlisted.state != ENLISTED_READ_ONLY)
            return false;
    return true;
}

bool client_tx_is_over (const client_tx_t *tx)
{
    return tx->state >= CLIENT_TX_COMMITTED;
}

/* Checks the invariants of the state that the transaction has just entered. */
static void s_check (const client_tx_t *tx)
{
    switch (tx->state) {
    case CLIENT_TX_ONE_PHASE:
        INVARIANT (client_tx_others_have_read (tx, client_tx_writer (tx)) && !tx->branches[0].last);
        INVARIANT (!tx->exported && !tx->gtrid.recorded && !tx->items.size);
        INVARIANT (!client_tx_writer (tx)->needs_prepare);
        /* fall through */
    case CLIENT_TX_PREPARING:
    case CLIENT_TX_COMMITTING:
    case CLIENT_TX_DETACHING:
        INVARIANT (!tx->rollback_only && tx->calls.size == 0);
        INVARIANT (tx->state == CLIENT_TX_PREPARING ||
                   (tx->state == CLIENT_TX_DETACHING) == (tx->joined != NULL));
        /* fall through */
    case CLIENT_TX_ROLLING_BACK:
        INVARIANT (tx->code == TXC_PENDING && !client_tx_is_busy (tx));
        break;
    case CLIENT_TX_COMMITTED:
        INVARIANT (tx->code == TXC_OK && !tx->rollback_only);
        break;
    case CLIENT_TX_ROLLED_BACK:
        INVARIANT (tx->code == TXC_ROLLED_BACK && !client_tx_has_enlisted (tx, ENLISTED_HEURISTIC));
        break;
    case CLIENT_TX_DETACHED: /* only the root learns the outcome */
        INVARIANT (tx->joined && tx->code == TXC_OK && !tx->rollback_only);
        break;
    case CLIENT_TX_GONE:
        ASSERT (tx->released && !tx->operation && !tx->run.set);
        break;
    default:
        break;
    }
}

void client_tx_move (client_tx_t *tx, client_tx_state_t to)
{
    transitions_check (client_tx_transitions(), tx->state, to);

    tx->state = (uint8_t) to;
    tx->retry = (retry_t){0};
    for (uint32_t i = 0; i < tx->n_branches; i++)
        tx->branches[i].retry = (retry_t){0};

    if (client_tx_is_over (tx))
        list_remove (&tx->session_link);
    s_check (tx);
}

client_branch_t *client_tx_branch (client_tx_t *tx, const char *rm)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].call == 0 && strcmp (tx->branches[i].ref.rm, rm) == 0)
            return &tx->branches[i];
    return NULL;
}

client_branch_t *client_tx_branch_with_token (client_tx_t *tx, const char *rm, uint64_t token)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].ref.token == token && strcmp (tx->branches[i].ref.rm, rm) == 0)
            return &tx->branches[i];
    return NULL;
}

static bool s_uses_rm (const client_tx_t *tx, const char *rm)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (strcmp (tx->branches[i].ref.rm, rm) == 0)
            return true;
    return tx->joined && ticket_has_rm (tx->joined, rm);
}

/* A second branch would not see the changes of the first one, and would wait for its locks. */
int client_tx_check_new_branch (client_tx_t *tx, const char *rm, errinfo_t *error)
{
    if (!tx->has_independent_calls && s_uses_rm (tx, rm))
        return error_set (error, TXC_EPROTO,
                          "another call or service already uses \"%s\" in this transaction, and its changes "
                          "are not visible here: do all work in this database in one call, or begin the "
                          "transaction with the option for independent calls",
                          rm);
    if (tx->n_branches + (tx->joined ? tx->joined->n_rms : 0) >= BRANCHES_MAX)
        return error_set (error, TXC_ELIMIT, "a transaction has at most %d branches", BRANCHES_MAX);
    return TXC_OK;
}

client_branch_t *client_tx_branch_add (client_tx_t *tx, const char *rm)
{
    ASSERT (tx->n_branches < (tx->snapshot ? SNAPSHOT_RMS_MAX : BRANCHES_MAX));

    client_branch_t *grown = realloc (tx->branches, (tx->n_branches + 1) * sizeof *grown);
    if (!grown)
        return NULL;
    tx->branches = grown;

    client_branch_t *branch = memset (&grown[tx->n_branches++], 0, sizeof *branch);
    copy_text (branch->ref.rm, sizeof branch->ref.rm, rm);
    return branch;
}

void client_tx_remove_call (client_tx_t *tx, uint64_t call)
{
    ASSERT (call != 0);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].call != call)
            tx->branches[kept++] = tx->branches[i];
    tx->n_branches = kept;
}

void client_tx_start (const client_tx_t *tx, client_branch_t *branch, client_statement_t statement)
{
    ASSERT (!branch->statement.seq);
    branch->statement = statement;
    branch->statement.seq = ++branch->seq;
    branch->last = statement.is_last;
    branch->keeps_order = tx->isolation == ISOLATION_SERIALIZABLE;
}

void client_tx_hold (client_tx_t *tx, uint64_t since_ms, uint64_t now_ms)
{
    if (tx->holder_ms != NEVER_MS)
        return;

    tx->holder_ms = since_ms < now_ms ? since_ms : now_ms;

    /* The transaction has a connection now, so its waiting statements go before newcomers
     * (agent/admission.h).  Their agents learn this from the next repetition, which is brought forward. */
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        tx->branches[i].has_news = true;
        if (tx->branches[i].retry.due_ms > now_ms + QUEUED_MS)
            tx->branches[i].retry.due_ms = now_ms + QUEUED_MS;
    }
}

void client_tx_set_reason (client_tx_t *tx, int code, const errinfo_t *error, const char *text)
{
    tx->rollback_only = true;
    if (tx->error.code != TXC_OK)
        return;

    if (error)
        tx->error = *error;
    else
        error_set (&tx->error, code, "%s", text ? text : txc_strerror (code));
    if (tx->error.code == TXC_OK)
        tx->error.code = code;
    client_tx_classify (tx, &tx->error);
}

void client_tx_set_final_reason (client_tx_t *tx, const errinfo_t *error)
{
    bool is_mixed = tx->callee_outcome != TXC_OK || client_tx_has_enlisted (tx, ENLISTED_HEURISTIC);
    if (tx->is_reason_final || is_mixed)
        return;

    tx->is_reason_final = true;
    tx->error = *error;
}

void client_tx_note_lasting_write (client_tx_t *tx, const errinfo_t *error)
{
    if (!error || !error_is_lasting_write (error) || tx->is_reason_final)
        return;

    if (!error_is_lasting_write (&tx->error))
        tx->failed_statement = -1; /* That statement has caused another error. */
    client_tx_set_final_reason (tx, error);
}

void client_tx_classify (const client_tx_t *tx, errinfo_t *error)
{
    bool only_reads = tx->snapshot || tx->read_only;
    if (only_reads && error->code == TXC_ERM && strcmp (error->sqlstate, "25006") == 0)
        error->code = TXC_EREFUSED;
}

void client_tx_blame (client_tx_t *tx, int index)
{
    if (tx->failed_statement < 0)
        tx->failed_statement = index;
}

const errinfo_t *client_tx_failure (const client_tx_t *tx)
{
    const client_branch_t *first = NULL;
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        if (branch->unfinished == UNFINISHED_FAILED && (!first || branch->failed_at < first->failed_at))
            first = branch;
    }
    return first ? &first->failure : NULL;
}

bool client_tx_lacks_receipt (const client_tx_t *tx)
{
    const client_call_out_t *calls = ARRAY_OF (client_call_out_t, tx->calls);
    for (uint32_t i = 0; i < ARRAY_COUNT (client_call_out_t, tx->calls); i++)
        if (calls[i].state != CALL_FAILED)
            return true;
    return false;
}

/* A later request may have been meant as a repetition, for example at another instance of the service. */
static void s_set_reason_of_call (client_tx_t *tx, const client_call_out_t *call, errinfo_t reason)
{
    static const char remedy[] = "; to repeat a call at another URL or with another body, give all its tries "
                                 "the same header Txcoord-Call";
    if (call->has_request && call->state != CALL_RUNNING && call->order < tx->n_calls) {
        size_t room = sizeof reason.text - strlen (remedy);
        if (strlen (reason.text) >= room)
            cut_mark (reason.text, room);
        memcpy (reason.text + strlen (reason.text), remedy, sizeof remedy);
    }
    client_tx_set_reason (tx, reason.code, &reason, NULL);
}

void client_tx_blame_failed_call (client_tx_t *tx)
{
    const client_call_out_t *calls = ARRAY_OF (client_call_out_t, tx->calls);
    for (uint32_t i = 0; i < ARRAY_COUNT (client_call_out_t, tx->calls); i++) {
        if (calls[i].state != CALL_FAILED)
            continue;

        /* A program that has set rollback-only has most likely done so because of this failure. */
        if (tx->error.code == TXC_EPROTO)
            tx->error.code = TXC_OK;
        s_set_reason_of_call (tx, &calls[i], calls[i].failure);
        return;
    }
}

/* TXC_ECALL is not retryable, because a service that has ignored the ticket has committed alone. */
void client_tx_blame_missing_receipt (client_tx_t *tx)
{
    const client_call_out_t *call = ARRAY_OF (client_call_out_t, tx->calls);
    errinfo_t reason;
    if (call->has_request && call->state == CALL_RUNNING)
        error_set (&reason, TXC_ECALL,
                   "a call has brought no receipt so far: wait for all calls before the commit");
    else if (call->status != HTTP_NO_RESPONSE)
        error_set (&reason, TXC_ECALL,
                   "a call has brought no receipt, but the status %d from a proxy, or from a service that "
                   "has not joined the transaction",
                   call->status);
    else
        error_set (&reason, TXC_ECALL,
                   "a call has brought no receipt: its request or its response was lost, or the service has "
                   "not joined the transaction");
    s_set_reason_of_call (tx, call, reason);
}

bool client_tx_is_busy (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++)
        if (tx->branches[i].statement.seq)
            return true;
    return client_tx_has_enlisted (tx, ENLISTED_WAITING);
}

uint32_t client_tx_left_ms (const client_tx_t *tx, uint64_t now_ms)
{
    return tx->deadline_ms > now_ms ? (uint32_t) (tx->deadline_ms - now_ms) : 1;
}

rm_names_t client_tx_unapplied (const client_tx_t *tx)
{
    rm_names_t names = {0};
    if (tx->joined)
        return names;

    /* A branch that is missing or was ended by hand may have been rolled back, so the outcome can be mixed.
     */
    bool is_in_doubt =
        client_tx_has_enlisted (tx, ENLISTED_MISSING) || client_tx_has_enlisted (tx, ENLISTED_HEURISTIC);
    bool is_committing = tx->code == TXC_PENDING && tx->decision == TXC_OK && !is_in_doubt;

    /* Only a caller with the option decision_logged gets TXC_OK before all branches have ended. */
    bool is_told_early = tx->code == TXC_OK && tx->decision_logged && tx->decision == TXC_OK;
    if (!is_committing && !is_told_early)
        return names;

    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        bool is_listed = false; /* for a sibling */
        for (uint32_t k = 0; k < names.n; k++)
            if (strcmp (names.all[k], branch->ref.rm) == 0)
                is_listed = true;

        if (!is_listed && branch->phase != BRANCH_ENDED && branch->enlisted.state != ENLISTED_COMMITTED)
            memcpy (names.all[names.n++], branch->ref.rm, sizeof *names.all);
    }
    return names;
}

timings_t client_tx_timings (const client_tx_t *tx, uint64_t now_ms)
{
    timings_t timings = {0};
    uint64_t slowest = tx ? stopwatch_read (&tx->stopwatch, now_ms, &timings) : 0;
    for (uint32_t i = 0; slowest && i < tx->n_branches; i++)
        if (tx->branches[i].ref.token == slowest)
            copy_text (timings.slowest_rm, sizeof timings.slowest_rm, tx->branches[i].ref.rm);
    return timings;
}
