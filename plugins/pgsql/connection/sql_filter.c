/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_filter.c - refuses SQL that a branch must not run, and tells whether a statement writes.
 *
 * The filter guards against mistakes, such as a COMMIT in a branch.  It is not
 * a security boundary: a DO block or a function gets around it.  Only the
 * privileges of the database's role limit a client.
 *
 * The filter refuses statements that would end the branch, hand it to another
 * role, outlive its rollback, or change the protocol of the connection.  The
 * server reports syntax errors, and objects that only prevent PREPARE TRANSACTION
 * (temporary tables, WITH HOLD).  The statement that marks a branch fails if
 * the branch has ended in spite of the filter.
 *
 * The filter reads tokens from left to right, and builds no tree.  So its time
 * is linear, and its memory is constant, however deep or long a statement is.
 */
#include "config.h"

#include "pgsql/connection/connection.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "dialect/sql_tokens.h"

#define S_ENDS                                                                                               \
    "a branch cannot run statements that begin or end a transaction: use txc_tx_commit or txc_tx_rollback"
#define S_CHANNEL "PostgreSQL cannot prepare a transaction with LISTEN, NOTIFY or UNLISTEN"
#define S_SETTING "a branch cannot change this setting, because the agent needs it"
#define S_LOCK                                                                                               \
    "a session's advisory lock would remain after the branch: use pg_advisory_xact_lock or "                 \
    "pg_try_advisory_xact_lock"
#define S_DEFAULTS                                                                                           \
    "SET SESSION CHARACTERISTICS would remain after the branch: use the options of the transaction"
#define S_SESSIONS                                                                                           \
    "ALTER ROLE and ALTER DATABASE could change the agent's later sessions: run them on your own connection"

static bool s_begins (sql_token_t token, const char *prefix)
{
    return token.size >= strlen (prefix) && strncasecmp (token.text, prefix, strlen (prefix)) == 0;
}

/* --- what can stand anywhere in a statement -------------------------------------- */

typedef struct s_findings {
    int params;     /* the highest of $1, $2, ... */
    bool may_write; /* a call of a function, or a word that can make SELECT write or lock */
    bool writes;    /* INSERT, UPDATE, DELETE or MERGE follows the queries of a WITH */
    bool has_wildcard;
    bool calls, has_from, sets_config, locks_session;
    pg_copy_t copy; /* FROM STDIN or TO STDOUT, outside of parentheses */
} s_findings_t;

/* Before version 16, the server lets a transaction reset its own modes, which would end a snapshot. */
static bool s_is_guarded (sql_token_t setting)
{
    sql_token_t name = sql_unquoted (setting);
    if (sql_next (setting).type == '.') /* a custom setting, such as role.tenant */
        return sql_is (name, "txcoord");
    return s_begins (name, "txcoord.") ||
           sql_is (name, "role session_authorization client_encoding application_name synchronous_commit "
                         "standard_conforming_strings transaction_isolation transaction_read_only");
}

/* A keyword that this list lacks counts as a function.  That only costs a query whether the branch has
 * written. */
static bool s_is_function (sql_token_t token)
{
    return token.type == TOKEN_NAME ||
           (token.type == TOKEN_WORD &&
            !sql_is (token,
                     "values in and or not as on select from where join using exists any all when then "
                     "else having union distinct array row cast coalesce nullif greatest least"));
}

/* Returns why this call is refused, or NULL. */
static const char *s_judge_call (sql_token_t function, sql_token_t parenthesis, s_findings_t *findings)
{
    sql_token_t name = sql_unquoted (function);
    if (sql_is (name, "pg_notify"))
        return S_CHANNEL;
    if (sql_is (name,
                "pg_advisory_lock pg_advisory_lock_shared pg_try_advisory_lock pg_try_advisory_lock_shared"))
        findings->locks_session = true;
    if (!sql_is (name, "set_config"))
        return NULL;

    findings->sets_config = true;
    sql_token_t setting = sql_next (parenthesis);
    if (setting.type != TOKEN_STRING)
        return "in a branch, the first argument of set_config must be a plain string";
    return s_is_guarded (setting) ? S_SETTING : NULL;
}

static int s_param_number (sql_token_t param)
{
    int number = 0;
    for (size_t i = 1; i < param.size && number <= PG_PARAMS_MAX; i++)
        if (isdigit ((unsigned char) param.text[i]))
            number = number * 10 + (param.text[i] - '0');
    return number < PG_PARAMS_MAX ? number : PG_PARAMS_MAX;
}

static void s_note (s_findings_t *findings, sql_token_t previous, sql_token_t token, bool outermost)
{
    if (token.type == TOKEN_PARAM && s_param_number (token) > findings->params)
        findings->params = s_param_number (token);
    bool begins_column =
        previous.type == ',' || previous.type == '.' || sql_is (previous, "select distinct all returning");
    if (token.type == '*' && begins_column)
        findings->has_wildcard = true;
    if (outermost && sql_is (token, "from"))
        findings->has_from = true;
    if (sql_is (token, "into for insert update delete merge"))
        findings->may_write = true;
    if (outermost && previous.type == ')' && sql_is (token, "insert update delete merge"))
        findings->writes = true;
    if (outermost && sql_is (previous, "from to") && sql_is (token, "stdin stdout"))
        findings->copy = sql_is (previous, "from") ? PG_COPY_FROM_CLIENT : PG_COPY_TO_CLIENT;
}

/* Reads all tokens.  Returns why the statement is refused, or NULL. */
static const char *s_read_all (sql_token_t first, s_findings_t *findings)
{
    long parentheses = 0;  /* the actions of CREATE RULE have semicolons in parentheses */
    bool has_body = false; /* a function's body has semicolons after BEGIN ATOMIC */
    sql_token_t previous = {.text = ""};
    for (sql_token_t token = first; token.type != TOKEN_END; previous = token, token = sql_next (token)) {
        if (token.type == TOKEN_UNFINISHED)
            return "the statement has an unfinished string or comment";
        if (previous.type == ';' && token.type != ';' && parentheses == 0 && !has_body)
            return "the SQL text has more than one statement: pass each statement separately";
        if (token.type == '(' && s_is_function (previous)) {
            const char *refused = s_judge_call (previous, token, findings);
            if (refused)
                return refused;
            findings->may_write = findings->calls = true;
        }

        if (token.type == '(')
            parentheses++;
        else if (token.type == ')')
            parentheses--;
        if (sql_is (previous, "begin") && sql_is (token, "atomic"))
            has_body = true;
        s_note (findings, previous, token, parentheses == 0);
    }
    return NULL;
}

/* --- the first words ------------------------------------------------------------ */

/* Each of these functions gets the second token of its statement, and returns why it is refused, or NULL. */

/* ROLLBACK [WORK | TRANSACTION] TO ... */
static const char *s_judge_rollback (sql_token_t token)
{
    if (sql_is (token, "work transaction"))
        token = sql_next (token);
    return sql_is (token, "to") ? NULL : S_ENDS;
}

/* SET [SESSION | LOCAL] name ... */
static const char *s_judge_set (sql_token_t token)
{
    while (sql_is (token, "session local"))
        token = sql_next (token);
    bool is_keyword = sql_is (token, "all authorization names") && sql_next (token).type != '.';
    return is_keyword || s_is_guarded (token) ? S_SETTING : NULL;
}

/* RESET name, and RESET TRANSACTION ISOLATION LEVEL */
static const char *s_judge_reset (sql_token_t token)
{
    return sql_is (token, "transaction") && sql_next (token).type != '.' ? S_SETTING : s_judge_set (token);
}

static const char *s_judge_prepared_name (sql_token_t name)
{
    if (sql_is (name, "all") || s_begins (sql_unquoted (name), "txc_"))
        return "the agent's own prepared statements are named txc_...: a branch cannot use these names, or "
               "run DEALLOCATE ALL";
    return NULL;
}

/* PREPARE name [(types)] AS ..., but not PREPARE TRANSACTION 'gid' */
static const char *s_judge_prepare (sql_token_t name)
{
    sql_token_t third = sql_next (name);
    return third.type == '(' || sql_is (third, "as") ? s_judge_prepared_name (name) : S_ENDS;
}

static const char *s_judge_first_words (sql_token_t first)
{
    sql_token_t second = sql_next (first);
    if (sql_is (first, "begin start commit end abort"))
        return S_ENDS;
    if (sql_is (first, "rollback"))
        return s_judge_rollback (second);
    if (sql_is (first, "set"))
        return s_judge_set (second);
    if (sql_is (first, "reset"))
        return s_judge_reset (second);
    if (sql_is (first, "prepare"))
        return s_judge_prepare (second);
    if (sql_is (first, "deallocate"))
        return s_judge_prepared_name (sql_is (second, "prepare") ? sql_next (second) : second);
    if (sql_is (first, "listen notify unlisten"))
        return S_CHANNEL;
    if (sql_is (first, "load"))
        return "LOAD is not allowed: the library would remain in the agent's session";
    if (sql_is (first, "discard") && sql_is (second, "all"))
        return "DISCARD ALL is not allowed: the agent needs its prepared statements and settings";
    if (sql_is (first, "alter") && sql_is (second, "role user group database") &&
        !sql_is (sql_next (second), "mapping"))
        return S_SESSIONS;
    return NULL;
}

static pg_kind_t s_kind (sql_token_t first, const s_findings_t *findings)
{
    if (sql_is (first, "with") && findings->writes)
        return PG_WRITES;
    if (first.type == '(' || sql_is (first, "select with values table"))
        return findings->may_write ? PG_MAY_WRITE : PG_READS;
    if (sql_is (first, "declare fetch move explain lock call do execute copy") ||
        (sql_is (first, "set") && sql_is (sql_next (first), "constraints")))
        return PG_MAY_WRITE;
    if (first.type == TOKEN_END ||
        sql_is (first, "savepoint release rollback set reset prepare deallocate discard show close"))
        return PG_READS;
    return PG_WRITES;
}

/* A snapshot that is taken after SET TRANSACTION READ ONLY would miss the conflicts of a later write. */
static bool s_precedes_snapshot (sql_token_t first)
{
    sql_token_t name = sql_next (first);
    while (sql_is (name, "session local"))
        name = sql_next (name);
    return sql_is (first, "lock") || (sql_is (first, "set") && !sql_is (name, "transaction constraints"));
}

static bool s_may_set (sql_token_t first, const s_findings_t *findings)
{
    if (sql_is (first, "set"))
        return !sql_is (sql_next (first), "local transaction constraints");
    bool only_calls = sql_is (first, "select") && findings->calls && !findings->has_from;
    return only_calls || findings->sets_config || sql_is (first, "reset do call");
}

/* Returns why the statement needs a reserved connection, or NULL. */
static const char *s_judge_session (sql_token_t first, const s_findings_t *findings, bool resets_all)
{
    sql_token_t name = sql_next (first);
    while (sql_is (name, "session local"))
        name = sql_next (name);
    if (sql_is (first, "set") && sql_is (name, "characteristics"))
        return S_DEFAULTS;
    if (findings->locks_session)
        return S_LOCK;
    return resets_all ? S_SETTING : NULL;
}

pg_verdict_t pg_judge (const char *sql, size_t size)
{
    ASSERT (sql[size] == '\0');
    if (strlen (sql) != size)
        return (pg_verdict_t){.refused = "the statement contains a NUL byte"};

    sql_token_t first = sql_first (sql, false);
    s_findings_t findings = {0};
    const char *refused = s_read_all (first, &findings);
    sql_token_t second = sql_next (first);
    bool resets_all = sql_is (first, "reset") && sql_is (second, "all") && sql_next (second).type != '.';
    if (!refused && !resets_all)
        refused = s_judge_first_words (first);
    const char *unless_reserved = refused ? NULL : s_judge_session (first, &findings, resets_all);

    return (pg_verdict_t){.kind = s_kind (first, &findings),
                          .refused = refused ? refused : unless_reserved,
                          .needs_reserved = unless_reserved != NULL,
                          .resets_all = resets_all,
                          .may_set = s_may_set (first, &findings),
                          .defines = sql_is (first, "create prepare"),
                          .params = findings.params,
                          .has_wildcard = findings.has_wildcard,
                          .sets_savepoint = sql_is (first, "savepoint"),
                          .precedes_snapshot = s_precedes_snapshot (first),
                          .copy = sql_is (first, "copy") ? findings.copy : PG_NO_COPY};
}
