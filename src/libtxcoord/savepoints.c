/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/savepoints.h"

#include <ctype.h>
#include <string.h>

#include "dialect/sql_tokens.h"

void savepoints_note_call (txc_tx_t *tx)
{
    tx->has_called = true;
    for (const enlisted_t *one = tx->enlisted; one; one = one->next)
        if (tx_is_with_program (tx, one) && one->driver.call_begins)
            one->driver.call_begins (one->arg);
}

/* Only PostgreSQL's quoted names keep their case. */
static uint64_t s_digest_of_name (sql_token_t token)
{
    bool keeps_case = token.type == TOKEN_NAME && !token.is_mysql;
    sql_token_t name = sql_unquoted (token);
    uint64_t digest = 0;
    for (size_t i = 0; i < name.size; i++) {
        unsigned char c = (unsigned char) name.text[i];
        if (!keeps_case)
            c = (unsigned char) tolower (c);
        digest = digest64 (digest, &c, 1);
    }
    return digest;
}

static bool s_ends_statement (sql_token_t token)
{
    return token.type == ';' || token.type == TOKEN_END;
}

/* SAVEPOINT name | RELEASE [SAVEPOINT] name | ROLLBACK [WORK | TRANSACTION] TO [SAVEPOINT] name */
static bool s_read (sql_token_t first, savepoint_statement_t *statement)
{
    sql_token_t token = sql_next (first);
    if (sql_is (first, "rollback")) {
        if (sql_is (token, "work transaction"))
            token = sql_next (token);
        if (!sql_is (token, "to"))
            return false;
        token = sql_next (token);
        statement->verb = SAVEPOINT_ROLL_BACK;
    } else if (sql_is (first, "savepoint release"))
        statement->verb = sql_is (first, "release") ? SAVEPOINT_RELEASE : SAVEPOINT_SET;
    else
        return false;

    if (sql_is (token, "savepoint") && !s_ends_statement (sql_next (token)))
        token = sql_next (token);
    statement->name = s_digest_of_name (token);
    return true;
}

/* An agent takes one statement at a time, whose first words differ between the dialects only by `#` and by
 * backticks. */
static bool s_is_mysql (const txc_tx_t *tx, const char *scope, const char *sql)
{
    for (const enlisted_t *one = tx->enlisted; one; one = one->next)
        if (strcmp (one->script.rm, scope) == 0)
            return one->script.connection.dialect != TXC_DIALECT_POSTGRESQL;
    return sql_first (sql, false).type == '#' || (strchr (sql, '`') && !strchr (sql, '\''));
}

int savepoints_check (txc_tx_t *tx, const char *scope, const char *sql)
{
    if (!tx->has_called)
        return TXC_OK;

    savepoint_statement_t statement = {.scope = digest64 (0, scope, strlen (scope))};
    client_event_t event = {.op = OP_SAVEPOINT, .rm = scope, .savepoint = &statement};
    for (sql_token_t token = sql_first (sql, s_is_mysql (tx, scope, sql)); token.type != TOKEN_END;
         token = sql_next (token)) {
        if (s_read (token, &statement) && tx_run (tx, &event, NULL) != TXC_OK)
            return tx->error.code;
        if (!strchr (token.text, ';'))
            break;
        while (!s_ends_statement (token))
            token = sql_next (token);
    }
    return TXC_OK;
}

/* These drivers do not name a savepoint, so it counts as older than all calls. */
void savepoints_check_own (txc_tx_t *tx)
{
    for (const enlisted_t *one = tx->enlisted; one && tx->has_called; one = one->next)
        if (tx_is_with_program (tx, one) && one->driver.may_have_kept_call &&
            one->driver.may_have_kept_call (one->arg))
            savepoints_check (tx, "", "ROLLBACK TO unknown");
}

int txc_tx_check_savepoints (txc_tx_t *self, const char *scope, const char *sql)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (!scope || !sql) {
        tx_fail (self, TXC_EINVAL, "the scope or the statement is missing");
        return tx_set_rollback_only (self);
    }

    /* The program's texts tell more than its driver. */
    for (enlisted_t *one = self->enlisted; one; one = one->next)
        if (strcmp (one->script.rm, scope) == 0)
            one->driver.may_have_kept_call = NULL;
    return savepoints_check (self, scope, sql);
}
