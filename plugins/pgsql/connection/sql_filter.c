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
 * The rules for tokens are those of PostgreSQL's manual ("Lexical Structure"),
 * with standard_conforming_strings = on.
 */
#include "config.h"

#include "pgsql/connection/connection.h"

#include <string.h>
#include <strings.h>

#include "base/check.h"

#define S_ENDS                                                                                               \
    "a branch cannot run statements that begin or end a transaction: use txc_tx_commit or txc_tx_rollback"
#define S_CHANNEL "PostgreSQL cannot prepare a transaction with LISTEN, NOTIFY or UNLISTEN"
#define S_SETTING "a branch cannot change this setting, because the agent needs it"
#define S_LOCK                                                                                               \
    "a session's advisory lock would remain after the branch: use pg_advisory_xact_lock or "                 \
    "pg_try_advisory_xact_lock"
#define S_SESSIONS                                                                                           \
    "ALTER ROLE and ALTER DATABASE could change the agent's later sessions: run them on your own connection"

/* --- tokens -------------------------------------------------------------- */

/* The type of any other token is its only character. */
enum {
    S_END = 0,
    S_WORD = 256, /* a keyword, or a name without quotes */
    S_NAME,       /* "..." */
    S_STRING,     /* '...' */
    S_ESCAPED,    /* E'...' */
    S_CONSTANT,   /* a number, or $tag$...$tag$ */
    S_PARAM,      /* $1 */
    S_UNFINISHED  /* a string, name or comment without an end */
};

typedef struct s_token {
    int type;
    const char *text; /* the next token begins at or after text + size */
    size_t size;
} s_token_t;

static bool s_is_digit (char c)
{
    return c >= '0' && c <= '9';
}

static bool s_is_letter (char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || (unsigned char) c >= 0x80;
}

/* Each s_skip function returns the end of the construct that begins at `at`, or NULL if it has no end. */

static const char *s_skip_comment (const char *at)
{
    size_t depth = 0;
    while (*at) {
        if (at[0] == '/' && at[1] == '*') {
            depth++;
            at += 2;
        } else if (at[0] == '*' && at[1] == '/') {
            at += 2;
            if (--depth == 0)
                return at;
        } else
            at++;
    }
    return NULL;
}

/* Comments count as space. */
static const char *s_skip_space (const char *at)
{
    while (at) {
        if (*at == ' ' || (*at >= '\t' && *at <= '\r'))
            at++;
        else if (at[0] == '-' && at[1] == '-')
            at += strcspn (at, "\n\r");
        else if (at[0] == '/' && at[1] == '*')
            at = s_skip_comment (at);
        else
            break;
    }
    return at;
}

static const char *s_skip_quoted (const char *at, bool backslash_escapes)
{
    char quote = *at++;
    for (; *at; at++) {
        if (at[0] == quote && at[1] != quote)
            return at + 1;
        if (at[0] == quote || (backslash_escapes && at[0] == '\\' && at[1]))
            at++;
    }
    return NULL;
}

static const char *s_skip_word (const char *at, bool with_dollars)
{
    while (s_is_letter (*at) || s_is_digit (*at) || (with_dollars && *at == '$'))
        at++;
    return at;
}

/* A tag has no dollar sign inside.  So each comparison stops at the next one, and the time is linear. */
static const char *s_skip_dollar_quoted (const char *at)
{
    size_t tag = (size_t) (s_skip_word (at + 1, false) + 1 - at);
    for (const char *end = at + tag; (end = strchr (end, '$')) != NULL; end++)
        if (strncmp (end, at, tag) == 0)
            return end + tag;
    return NULL;
}

static s_token_t s_token (int type, const char *text, const char *end)
{
    return end ? (s_token_t){type, text, (size_t) (end - text)} : (s_token_t){S_UNFINISHED, "", 0};
}

/* Returns the token after this one.  S_END follows S_END and S_UNFINISHED. */
static s_token_t s_next (s_token_t previous)
{
    const char *at = s_skip_space (previous.text + previous.size);
    if (at == NULL || *at == '\0')
        return s_token (S_END, at, at);
    if (*at == '"')
        return s_token (S_NAME, at, s_skip_quoted (at, false));
    if (*at == '\'' && previous.type == S_ESCAPED) /* a string can continue on the next line */
        return s_token (S_ESCAPED, at, s_skip_quoted (at, true));
    if (*at == '\'')
        return s_token (S_STRING, at, s_skip_quoted (at, false));
    if ((*at == 'E' || *at == 'e') && at[1] == '\'')
        return s_token (S_ESCAPED, at, s_skip_quoted (at + 1, true));
    if (s_is_letter (*at))
        return s_token (S_WORD, at, s_skip_word (at, true));
    if (s_is_digit (*at))
        return s_token (S_CONSTANT, at, s_skip_word (at, false));
    if (*at == '$' && s_is_digit (at[1]))
        return s_token (S_PARAM, at, s_skip_word (at + 1, false));
    if (*at == '$' && *s_skip_word (at + 1, false) == '$')
        return s_token (S_CONSTANT, at, s_skip_dollar_quoted (at));
    return s_token (*at, at, at + 1);
}

static s_token_t s_first (const char *sql)
{
    s_token_t token = s_next (s_token (S_END, sql, sql));
    while (token.type == ';')
        token = s_next (token);
    return token;
}

/* True if the token is one of these keywords, which are separated by single spaces. */
static bool s_is (s_token_t token, const char *words)
{
    while (token.type == S_WORD && *words) {
        size_t size = strcspn (words, " ");
        if (size == token.size && strncasecmp (token.text, words, size) == 0)
            return true;
        words += size;
        if (*words == ' ')
            words++;
    }
    return false;
}

/* Returns a quoted name or a plain string as a word without its quotes, for comparisons only. */
static s_token_t s_unquoted (s_token_t token)
{
    if (token.type != S_NAME && token.type != S_STRING)
        return token;
    return (s_token_t){S_WORD, token.text + 1, token.size - 2};
}

static bool s_begins (s_token_t token, const char *prefix)
{
    return token.size >= strlen (prefix) && strncasecmp (token.text, prefix, strlen (prefix)) == 0;
}

/* --- what can stand anywhere in a statement -------------------------------------- */

typedef struct s_findings {
    int params;     /* the highest of $1, $2, ... */
    bool may_write; /* a call of a function, or a word that can make SELECT write or lock */
    bool writes;    /* INSERT, UPDATE, DELETE or MERGE follows the queries of a WITH */
    bool has_wildcard;
    pg_copy_t copy; /* FROM STDIN or TO STDOUT, outside of parentheses */
} s_findings_t;

/* Before version 16, the server lets a transaction reset its own modes, which would end a snapshot. */
static bool s_is_guarded (s_token_t setting)
{
    s_token_t name = s_unquoted (setting);
    if (s_next (setting).type == '.') /* a custom setting, such as role.tenant */
        return s_is (name, "txcoord");
    return s_begins (name, "txcoord.") ||
           s_is (name, "role session_authorization client_encoding application_name synchronous_commit "
                       "standard_conforming_strings transaction_isolation transaction_read_only");
}

/* A keyword that this list lacks counts as a function.  That only costs a query whether the branch has
 * written. */
static bool s_is_function (s_token_t token)
{
    return token.type == S_NAME ||
           (token.type == S_WORD &&
            !s_is (token, "values in and or not as on select from where join using exists any all when then "
                          "else having union distinct array row cast coalesce nullif greatest least"));
}

/* Returns why this call is refused, or NULL. */
static const char *s_judge_call (s_token_t function, s_token_t parenthesis)
{
    s_token_t name = s_unquoted (function);
    if (s_is (name, "pg_notify"))
        return S_CHANNEL;
    if (s_is (name,
              "pg_advisory_lock pg_advisory_lock_shared pg_try_advisory_lock pg_try_advisory_lock_shared"))
        return S_LOCK;
    if (!s_is (name, "set_config"))
        return NULL;

    s_token_t setting = s_next (parenthesis);
    if (setting.type != S_STRING)
        return "in a branch, the first argument of set_config must be a plain string";
    return s_is_guarded (setting) ? S_SETTING : NULL;
}

static int s_param_number (s_token_t param)
{
    int number = 0;
    for (size_t i = 1; i < param.size && number <= PG_PARAMS_MAX; i++)
        if (s_is_digit (param.text[i]))
            number = number * 10 + (param.text[i] - '0');
    return number < PG_PARAMS_MAX ? number : PG_PARAMS_MAX;
}

static void s_note (s_findings_t *findings, s_token_t previous, s_token_t token, bool outermost)
{
    if (token.type == S_PARAM && s_param_number (token) > findings->params)
        findings->params = s_param_number (token);
    bool begins_column =
        previous.type == ',' || previous.type == '.' || s_is (previous, "select distinct all returning");
    if (token.type == '*' && begins_column)
        findings->has_wildcard = true;
    if (s_is (token, "into for insert update delete merge"))
        findings->may_write = true;
    if (outermost && previous.type == ')' && s_is (token, "insert update delete merge"))
        findings->writes = true;
    if (outermost && s_is (previous, "from to") && s_is (token, "stdin stdout"))
        findings->copy = s_is (previous, "from") ? PG_COPY_FROM_CLIENT : PG_COPY_TO_CLIENT;
}

/* Reads all tokens.  Returns why the statement is refused, or NULL. */
static const char *s_read_all (s_token_t first, s_findings_t *findings)
{
    long parentheses = 0;  /* the actions of CREATE RULE have semicolons in parentheses */
    bool has_body = false; /* a function's body has semicolons after BEGIN ATOMIC */
    s_token_t previous = {S_END, "", 0};
    for (s_token_t token = first; token.type != S_END; previous = token, token = s_next (token)) {
        if (token.type == S_UNFINISHED)
            return "the statement has an unfinished string or comment";
        if (previous.type == ';' && token.type != ';' && parentheses == 0 && !has_body)
            return "the SQL text has more than one statement: pass each statement separately";
        if (token.type == '(' && s_is_function (previous)) {
            const char *refused = s_judge_call (previous, token);
            if (refused)
                return refused;
            findings->may_write = true;
        }

        if (token.type == '(')
            parentheses++;
        else if (token.type == ')')
            parentheses--;
        if (s_is (previous, "begin") && s_is (token, "atomic"))
            has_body = true;
        s_note (findings, previous, token, parentheses == 0);
    }
    return NULL;
}

/* --- the first words ------------------------------------------------------------ */

/* Each of these functions gets the second token of its statement, and returns why it is refused, or NULL. */

/* ROLLBACK [WORK | TRANSACTION] TO ... */
static const char *s_judge_rollback (s_token_t token)
{
    if (s_is (token, "work transaction"))
        token = s_next (token);
    return s_is (token, "to") ? NULL : S_ENDS;
}

/* SET [SESSION | LOCAL] name ... */
static const char *s_judge_set (s_token_t token)
{
    while (s_is (token, "session local"))
        token = s_next (token);
    if (s_is (token, "characteristics"))
        return "SET SESSION CHARACTERISTICS would remain after the branch: use the options of the "
               "transaction";
    bool is_keyword = s_is (token, "all authorization names") && s_next (token).type != '.';
    return is_keyword || s_is_guarded (token) ? S_SETTING : NULL;
}

/* RESET name, and RESET TRANSACTION ISOLATION LEVEL */
static const char *s_judge_reset (s_token_t token)
{
    return s_is (token, "transaction") && s_next (token).type != '.' ? S_SETTING : s_judge_set (token);
}

static const char *s_judge_prepared_name (s_token_t name)
{
    if (s_is (name, "all") || s_begins (s_unquoted (name), "txc_"))
        return "the agent's own prepared statements are named txc_...: a branch cannot use these names, or "
               "run DEALLOCATE ALL";
    return NULL;
}

/* PREPARE name [(types)] AS ..., but not PREPARE TRANSACTION 'gid' */
static const char *s_judge_prepare (s_token_t name)
{
    s_token_t third = s_next (name);
    return third.type == '(' || s_is (third, "as") ? s_judge_prepared_name (name) : S_ENDS;
}

static const char *s_judge_first_words (s_token_t first)
{
    s_token_t second = s_next (first);
    if (s_is (first, "begin start commit end abort"))
        return S_ENDS;
    if (s_is (first, "rollback"))
        return s_judge_rollback (second);
    if (s_is (first, "set"))
        return s_judge_set (second);
    if (s_is (first, "reset"))
        return s_judge_reset (second);
    if (s_is (first, "prepare"))
        return s_judge_prepare (second);
    if (s_is (first, "deallocate"))
        return s_judge_prepared_name (s_is (second, "prepare") ? s_next (second) : second);
    if (s_is (first, "listen notify unlisten"))
        return S_CHANNEL;
    if (s_is (first, "load"))
        return "LOAD is not allowed: the library would remain in the agent's session";
    if (s_is (first, "discard") && s_is (second, "all"))
        return "DISCARD ALL is not allowed: the agent needs its prepared statements and settings";
    if (s_is (first, "alter") && s_is (second, "role user group database") &&
        !s_is (s_next (second), "mapping"))
        return S_SESSIONS;
    return NULL;
}

static pg_kind_t s_kind (s_token_t first, const s_findings_t *findings)
{
    if (s_is (first, "with") && findings->writes)
        return PG_WRITES;
    if (first.type == '(' || s_is (first, "select with values table"))
        return findings->may_write ? PG_MAY_WRITE : PG_READS;
    if (s_is (first, "declare fetch move explain lock call do execute copy") ||
        (s_is (first, "set") && s_is (s_next (first), "constraints")))
        return PG_MAY_WRITE;
    if (first.type == S_END ||
        s_is (first, "savepoint release rollback set reset prepare deallocate discard show close"))
        return PG_READS;
    return PG_WRITES;
}

/* A snapshot that is taken after SET TRANSACTION READ ONLY would miss the conflicts of a later write. */
static bool s_precedes_snapshot (s_token_t first)
{
    s_token_t name = s_next (first);
    while (s_is (name, "session local"))
        name = s_next (name);
    return s_is (first, "lock") || (s_is (first, "set") && !s_is (name, "transaction constraints"));
}

pg_verdict_t pg_judge (const char *sql, size_t size)
{
    ASSERT (sql[size] == '\0');
    if (strlen (sql) != size)
        return (pg_verdict_t){.refused = "the statement contains a NUL byte"};

    s_token_t first = s_first (sql);
    s_findings_t findings = {0};
    const char *refused = s_read_all (first, &findings);
    return (pg_verdict_t){.kind = s_kind (first, &findings),
                          .refused = refused ? refused : s_judge_first_words (first),
                          .params = findings.params,
                          .has_wildcard = findings.has_wildcard,
                          .sets_savepoint = s_is (first, "savepoint"),
                          .precedes_snapshot = s_precedes_snapshot (first),
                          .copy = s_is (first, "copy") ? findings.copy : PG_NO_COPY};
}
