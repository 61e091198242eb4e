/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_lists.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_sql.h"
#include "wire/rows.h"
#include "wire/statement.h"

/*
 * Each letter of a script is one call of the program:
 *
 *   S  sets a savepoint          F  writes and fails in one list    X  does so in two databases
 *   U  rolls back to it          R  reads                           L  reads, as the branch's last statement
 *   Q  begins a query            f  fetches its next rows           o  fetches those of the first query
 *   C  begins a COPY             d  gives it data                   e  ends it
 *   W  has a write refused       !  cancels the transaction             E  exports a ticket, and gets no
 * receipt
 */
static const char *const s_good_scripts[] = {"SFU", "SFUFU", "SFRU", "SR", "Qffff", "Qf", "Q", "Cdde", "Ce"};
static const char *const s_bad_scripts[] = {"SF",  "SFR", "SFL", "SF!", "E", "ESF", "SXU",
                                            "QRf", "QQo", "Cd",  "CR",  "d", "W"};

static sim_tx_t *s_tx (sim_t *sim, const sim_slot_t *slot)
{
    return sim_tx_get (sim, &slot->gtrid);
}

/* --- requests --------------------------------------------------------------------------------- */

static void s_issue (sim_t *sim, sim_slot_t *slot, statement_set_t *set, uint32_t rm,
                     sim_statement_t statement, bool is_last)
{
    sim_tx_t *tx = s_tx (sim, slot);
    ASSERT (tx->n_issued < SIM_STATEMENTS_MAX);
    if (set->n > 0 && !set->form.is_parallel)
        statement.after = tx->issued[tx->n_issued - 1].statement.id;

    sim_issued_t *issued = &tx->issued[tx->n_issued++];
    issued->statement = statement;
    copy_text (issued->rm, sizeof issued->rm, sim->rms[rm]->proc.name);
    slot->written |= (uint32_t) statement.writes << rm;
    sim_sql_set_add (set, issued->rm, &statement, is_last);
}

/* first: the index of the set's first statement among the issued ones. */
static void s_send (sim_t *sim, sim_client_t *client, uint32_t index, statement_set_t *set, uint32_t first)
{
    sim_slot_t *slot = sim_client_slot (client, index);
    slot->waiting++;
    sim_client_do (sim, client, &(client_event_t){.op = OP_EXEC, .tx = slot->tx, .set = set}, index, first,
                   NULL);
}

static void s_send_list (sim_t *sim, sim_client_t *client, uint32_t index, statement_set_t *set)
{
    statement_set_divide (set);
    s_send (sim, client, index, set,
            s_tx (sim, sim_client_slot (client, index))->n_issued - (uint32_t) set->n);
}

static bool s_is_last_of_branch (const sim_slot_t *slot, uint32_t statement)
{
    for (uint32_t i = statement + 1; i < slot->n_statements; i++)
        if (slot->plan[i].rm == slot->plan[statement].rm)
            return false;
    return true;
}

static bool s_has_scripts (const sim_t *sim, const sim_slot_t *slot, uint32_t statement)
{
    uint32_t rm = slot->plan[statement].rm;
    return !slot->own[rm].wanted && !sim->rms[rm]->service;
}

static void s_draw_script (sim_t *sim, sim_slot_t *slot)
{
    enum {
        GOOD = sizeof s_good_scripts / sizeof *s_good_scripts,
        BAD = sizeof s_bad_scripts / sizeof *s_bad_scripts
    };
    slot->script.moves =
        sim_percent (sim, 60) ? s_good_scripts[sim_below (sim, GOOD)] : s_bad_scripts[sim_below (sim, BAD)];
    slot->script.rm = slot->plan[slot->next].rm;
}

void sim_lists_exec (sim_t *sim, sim_client_t *client, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (client, index);
    if (!slot->script.moves && s_has_scripts (sim, slot, slot->next) && sim_percent (sim, sim->listing / 2)) {
        s_draw_script (sim, slot);
        sim_lists_play (sim, client, index);
        return;
    }

    uint32_t end = slot->next + 1;
    bool is_list = slot->is_parallel || (!slot->may_call && sim_percent (sim, sim->listing));
    while (is_list && end < slot->n_statements && !slot->own[slot->plan[end].rm].wanted)
        end++;

    set_form_t form = {.may_group = slot->is_parallel, .is_parallel = slot->is_parallel};
    if (end == slot->n_statements && sim_percent (sim, sim->listing / 2))
        form.kind = SET_AT_COMMIT;
    statement_set_t *set = sim_sql_set_new (form);
    for (; slot->next < end; slot->next++) {
        uint32_t rm = slot->plan[slot->next].rm;
        bool is_last = sim->rms[rm]->service || (slot->last_hint && s_is_last_of_branch (slot, slot->next));
        s_issue (sim, slot, set, rm, slot->plan[slot->next].statement, is_last);
    }

    slot->script.move = 0;
    s_send_list (sim, client, index, set);
}

/* --- scripts ----------------------------------------------------------------------------------- */

static sim_statement_t s_statement (sim_t *sim, sim_verb_t verb)
{
    return (sim_statement_t){.id = ++sim->statements, .verb = (uint8_t) verb, .n_rows = verb == SIM_PLAIN};
}

/* Returns a database of the rest of the plan besides the script's, if there is one. */
static uint32_t s_other_rm (const sim_t *sim, const sim_slot_t *slot)
{
    for (uint32_t i = slot->next; i < slot->n_statements && !slot->may_call; i++)
        if (slot->plan[i].rm != slot->script.rm && s_has_scripts (sim, slot, i))
            return slot->plan[i].rm;
    return slot->script.rm;
}

static sim_verb_t s_verb (char move)
{
    static const char moves[] = "SUFXCW";
    static const sim_verb_t verbs[] = {SIM_SAVEPOINT, SIM_ROLLBACK_TO, SIM_FAILS,
                                       SIM_FAILS,     SIM_COPY,        SIM_REFUSED};
    return strchr (moves, move) ? verbs[strchr (moves, move) - moves] : SIM_PLAIN;
}

static void s_play_statement (sim_t *sim, sim_client_t *client, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (client, index);
    sim_script_t *script = &slot->script;
    uint32_t other_rm = script->move == 'X' ? s_other_rm (sim, slot) : script->rm;
    if (script->move == 'X' && other_rm == script->rm)
        script->move = 'F';

    sim_statement_t statement = s_statement (sim, s_verb (script->move));
    set_form_t form = {.kind = script->move == 'Q' ? SET_QUERY : SET_LIST};
    if (script->move == 'Q') {
        statement.n_rows = (uint8_t) sim_between (sim, 1, 4);
        form.piece = ++sim->statements;
    }
    statement_set_t *set = sim_sql_set_new (form);

    /* The money of this write comes from nowhere, so it must never be committed. */
    if (statement.verb == SIM_FAILS) {
        sim_statement_t write = {.id = ++sim->statements, .writes = true, .amount = 1000};
        s_issue (sim, slot, set, other_rm, write, false);
    }
    s_issue (sim, slot, set, script->rm, statement, script->move == 'L');
    s_send_list (sim, client, index, set);
}

static void s_play_piece (sim_t *sim, sim_client_t *client, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (client, index);
    sim_script_t *script = &slot->script;
    set_form_t form = {.codec = &statement_codec, .kind = SET_DATA, .wants_results = script->move != 'd'};
    piece_t piece = {.kind = script->move == 'd' ? PIECE_DATA : PIECE_LAST_DATA, .data = "abc", .size = 3};
    const char *rm = sim->rms[script->rm]->proc.name;
    if (script->move == 'f' || script->move == 'o') {
        form.kind = SET_FETCH;
        form.piece = ++sim->statements;
        piece = (piece_t){.kind = PIECE_FETCH};
        rm = "";
    }

    statement_set_t *set = statement_set_new_piece (form, rm, piece);
    set->follows = script->move == 'o' ? script->first_piece : script->piece;
    s_send (sim, client, index, set, script->issued);
}

bool sim_lists_play (sim_t *sim, sim_client_t *client, uint32_t index)
{
    sim_slot_t *slot = sim_client_slot (client, index);
    sim_script_t *script = &slot->script;
    if (!script->moves || !*script->moves)
        return false;

    script->move = *script->moves++;
    if (script->move == '!') {
        slot->failed = true;
        script->is_canceled = !client_report (client->core, slot->tx).is_rollback_only;
        script->failure = 0;
        s_tx (sim, slot)->ap_rollback = true;
        slot->waiting++;
        sim_client_do (sim, client, &(client_event_t){.op = OP_CANCEL, .tx = slot->tx}, index, 0, NULL);
        if (client->proc.up)
            sim_client_advance (sim, client, index);
    } else if (script->move == 'E') {
        slot->has_exported = true;
        slot->waiting++;
        sim_client_do (sim, client, &(client_event_t){.op = OP_EXPORT, .tx = slot->tx}, index, 0, NULL);
    } else if (strchr ("fode", script->move))
        s_play_piece (sim, client, index);
    else
        s_play_statement (sim, client, index);
    return true;
}

/* --- answers ------------------------------------------------------------------------------------ */

static void s_wrong_result (sim_t *sim, const sim_client_t *client)
{
    sim_violation (sim, "wrong-result", "%s gets other rows than its statement has given", client->proc.name);
}

/* True if the call is a mistake of the program, or has a statement that fails. */
static bool s_must_fail (const sim_script_t *script)
{
    if (script->move == 'f')
        return !script->piece;
    if (script->move == 'd' || script->move == 'e')
        return !script->has_open_copy;
    if (script->move == 'U')
        return script->is_beyond_undo;
    return script->move && (strchr ("FXWo", script->move) || script->failure || script->has_open_copy);
}

static void s_take_piece (sim_t *sim, const sim_client_t *client, sim_script_t *script,
                          const sim_pending_t *pending, const sim_statement_t *query)
{
    const rows_t *result = pending->set->results[0];
    if (script->move == 'Q') {
        script->issued = pending->statement;
        script->n_rows = 0;
    }

    script->piece = pending->set->form.piece;
    if (!script->first_piece)
        script->first_piece = script->piece;
    if (script->n_rows < query->n_rows) {
        script->n_rows++;
        if (!sim_sql_has_rows (result, query, script->n_rows - 1, script->n_rows))
            s_wrong_result (sim, client);
        return;
    }

    if (result)
        s_wrong_result (sim, client);
    script->moves = "";
}

static void s_succeeded (sim_t *sim, sim_client_t *client, sim_slot_t *slot, const sim_pending_t *pending)
{
    sim_script_t *script = &slot->script;
    sim_issued_t *issued = &s_tx (sim, slot)->issued[pending->statement];
    const statement_set_t *set = pending->set;
    for (int i = 0; i < set->n; i++)
        issued[i].done = issued[i].ok = true;

    switch (script->move) {
    case 'Q':
    case 'f':
        s_take_piece (sim, client, script, pending, &issued->statement);
        return;
    case 'C':
        script->issued = pending->statement;
        script->has_open_copy = true;
        break;
    case 'd':
        script->n_bytes += set->size;
        return;
    case 'e':
        script->has_open_copy = false;
        if (!set->results[0] || rows_affected (set->results[0]) != (int64_t) (script->n_bytes + set->size))
            s_wrong_result (sim, client);
        return;
    case 'U':
        script->failure = 0;
        break;
    default:
        break;
    }

    script->piece = 0;
    for (int i = 0; i < set->n; i++)
        if (!sim_sql_has_rows (set->results[i], &issued[i].statement, 0, issued[i].statement.n_rows))
            s_wrong_result (sim, client);
    sim->stats->lists += set->n > 1;
    sim->stats->undone += script->move == 'U';
}

/* Returns the index of the statement whose own error this is, or -1. */
static int s_culprit (const sim_issued_t *issued, const statement_set_t *set, const errinfo_t *error)
{
    for (int i = 0; i < set->n; i++)
        if (error->native == sim_sql_native (&issued[i].statement))
            return i;
    return -1;
}

static void s_failed (sim_t *sim, sim_client_t *client, sim_slot_t *slot, const sim_pending_t *pending,
                      const completion_t *completion)
{
    sim_script_t *script = &slot->script;
    const sim_tx_t *tx = s_tx (sim, slot);
    const sim_issued_t *issued = &tx->issued[pending->statement];
    int culprit = completion->code == TXC_EBRANCH ? -1 : s_culprit (issued, pending->set, &completion->error);
    if (culprit >= 0 && !script->failure && !script->is_beyond_undo &&
        client_report (client->core, slot->tx).failed_statement != culprit)
        sim_violation (sim, "wrong-blame", "%s hears that another statement has failed", client->proc.name);

    if (script->move == 'W' && culprit >= 0 && (completion->code == TXC_EREFUSED) != slot->is_read_only)
        sim_violation (sim, "refused-write", "%s is told %s for a refused write", client->proc.name,
                       txc_code_name (completion->code));

    /* At first the leader has not chosen its agents, so the directory is incomplete and can change. */
    bool is_early = sim->now < 3 * SIM_S && (completion->code == TXC_ENORM || sim->has_standby);
    bool is_expected = s_must_fail (script) || (script->move != 'U' && sim_slot_is_doomed (slot));
    if (sim->calm && !client->closing && !is_early && !tx->is_victim && !is_expected)
        sim_violation (sim, "needless-failure", "%s: a statement fails with %s although nothing went wrong",
                       client->proc.name, txc_code_name (completion->code));

    /* The program goes on after the errors that it has provoked behind a savepoint. */
    bool is_provoked = culprit == 1 && (script->move == 'F' || script->move == 'X');
    if (is_provoked && script->move == 'F')
        script->failure = completion->error.native;
    else if (is_provoked)
        script->is_beyond_undo = true;
    else if (script->move != 'R' || !script->failure || completion->code != TXC_ERM)
        slot->failed = true;
}

void sim_lists_completed (sim_t *sim, sim_client_t *client, const sim_pending_t *pending,
                          const completion_t *completion)
{
    sim_slot_t *slot = sim_client_slot (client, pending->slot);
    if (!slot->tx) /* The program has abandoned the transaction. */
        return;
    if (completion->code != TXC_OK)
        s_failed (sim, client, slot, pending, completion);
    else if (s_must_fail (&slot->script))
        sim_violation (sim, "mistake-accepted", "%s succeeds with the move '%c'", client->proc.name,
                       slot->script.move);
    else
        s_succeeded (sim, client, slot, pending);
}
