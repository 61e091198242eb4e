/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_filter.c - the filter, which refuses SQL that a branch must not run.
 *
 * The filter guards against mistakes, such as a COMMIT in a branch.  It is not
 * a security boundary: a stored procedure gets around it, and the server may
 * read a text differently.  Only the privileges of the database's account limit
 * a client.  The filter needs linear time and constant memory, however deep or
 * long a statement is.
 *
 * The first words tell the kind of a statement, because the server never takes a
 * client's text as several statements.  A list has the first words that may run.  All others are
 * refused: XA, BEGIN, COMMIT, LOCK, DDL, compound statements, KILL, USE, HANDLER,
 * LOAD DATA, PREPARE and EXECUTE, and any statement that a later server adds.
 *
 * The words are read as the server reads them: plain comments count as space.
 * The server's version decides whether an executable comment (slash, star, exclamation mark) runs.  So such a
 * comment is refused among the deciding words, and so is a byte that cannot begin a word (a byte order mark,
 * NUL).
 */
#include "config.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/id.h"
#include "dialect/sql_tokens.h"

#include "mysql/connection/connection.h"

/* --- tokens ----------------------------------------------------------------------- */

/* The type of text that the server could read in another way than this filter.  Such text is refused. */
enum { S_AMBIGUOUS = '\1' };

typedef struct s_token {
    char type; /* 'w': a word; 0: the end; S_AMBIGUOUS; else the character */
    const char *text;
    size_t size;
} s_token_t;

typedef struct s_scan {
    const char *at, *end;
} s_scan_t;

/* Backslashes escape, as they do without NO_BACKSLASH_ESCAPES. */
static s_token_t s_next (s_scan_t *scan)
{
    sql_lexer_t lexer = {.is_mysql = true, .single_escapes = true, .double_escapes = true};
    for (const char *text; (text = scan->at) < scan->end;) {
        if (*text == '/' && sql_at_executable (text, scan->end))
            return (s_token_t){S_AMBIGUOUS, text, 0};

        int type = sql_lex (&lexer, &scan->at, scan->end);
        s_token_t token = {*text, text, (size_t) (scan->at - text)};
        if (type == TOKEN_WORD || type == TOKEN_CONSTANT)
            token.type = 'w';
        else if (type == TOKEN_UNFINISHED || type < ' ')
            token.type = S_AMBIGUOUS;
        if (type < TOKEN_SPACE)
            return token;
    }
    return (s_token_t){'\0', scan->at, 0};
}

static bool s_is (const s_token_t *token, const char *word)
{
    return token->type == 'w' && strlen (word) == token->size &&
           strncasecmp (token->text, word, token->size) == 0;
}

static bool s_is_one_of (const s_token_t *token, const char *const *words)
{
    while (*words)
        if (s_is (token, *words++))
            return true;
    return false;
}

bool my_contains (const char *text, size_t size, const char *word)
{
    size_t length = strlen (word);
    for (size_t i = 0; i + length <= size; i++)
        if ((text[i] | 0x20) == (*word | 0x20) && strncasecmp (text + i, word, length) == 0)
            return true;
    return false;
}

/* --- verdicts --------------------------------------------------------------------------- */

static const char s_why_unknown[] =
    "a branch cannot run this kind of statement: no statements that begin or end a transaction, and no DDL, "
    "LOCK, USE, LOAD, PREPARE, EXECUTE, KILL or compound statements";
static const char s_why_comment[] =
    "the statement begins with an executable or unfinished comment, or with a byte that is not SQL";
static const char s_why_set[] =
    "a branch cannot SET autocommit, a global or replication variable, a password, a role, the transaction's "
    "properties, or a variable that the agent needs";
static const char s_why_rollback[] =
    "ROLLBACK without TO SAVEPOINT would end the branch: roll the global transaction back";
static const char s_why_own_table[] =
    "only the agent may use txcoord_branch, txcoord_participant, txcoord_swept and txcoord_database: "
    "if the name is only a part of a value, pass this value as a parameter";
static const char s_why_set_statement[] = "each value of SET STATEMENT must be a word, a variable, a string "
                                          "without backslashes, or decimal numbers with "
                                          "+ - * /, and a space must stand before FOR";
static const char s_why_temporary[] = "a branch can create and drop only temporary tables";

static my_verdict_t s_refuse (const s_token_t *token, const char *why)
{
    return (my_verdict_t){.kind = MY_REFUSED, .why = token->type == S_AMBIGUOUS ? s_why_comment : why};
}

static my_verdict_t s_allow (my_kind_t kind)
{
    return (my_verdict_t){.kind = kind};
}

static bool s_is_arithmetic (const s_token_t *token)
{
    if (token->type != 'w')
        return token->type != '\0' && strchr (".+-*/", token->type);
    for (size_t i = 0; i < token->size; i++)
        if (token->text[i] < '0' || token->text[i] > '9')
            return false;
    return true;
}

/* Steps over a value of SET STATEMENT, and returns the token after it.  Only simple values pass, because FOR
 * can be a part of an expression, and because the server splits 9e0FOR into a number and a keyword. */
static s_token_t s_after_value (s_scan_t *scan)
{
    s_token_t token = s_next (scan);
    if (s_is_arithmetic (&token)) {
        while (s_is_arithmetic (&token))
            token = s_next (scan);
        return token;
    }

    while (token.type == '@')
        token = s_next (scan);

    bool is_word = token.type == 'w' && (*token.text < '0' || *token.text > '9');
    bool is_string = (token.type == '\'' || token.type == '"') && !memchr (token.text, '\\', token.size);
    return is_word || is_string ? s_next (scan) : token;
}

/* Steps over "variable = value, ... FOR".  Returns false if the text has another form. */
static bool s_skip_statement_variables (s_scan_t *scan)
{
    s_token_t token;
    do {
        s_next (scan);
        if (s_next (scan).type != '=')
            return false;
        token = s_after_value (scan);
    } while (token.type == ',');
    return s_is (&token, "FOR");
}

/* A change of one of these variables would let the branch end, escape the binary log, or turn off the
 * server's reports.  A new isolation level would come too late for the branch.  The names are searched in the
 * whole text, also as parts of words, so that no spelling
 * (@@session., quoted names, several assignments) hides one. */
static const char *const s_forbidden_variables[] = {
    "autocommit",  "global",         "persist",   "session_track", "completion_type",
    "sql_log_bin", "gtid_",          "pseudo_",   "wsrep",         "skip_repl",
    "server_id",   "binlog_",        "xa_detach", "character_set", "max_prepared",
    "proxy_",      "resource group", "delayed",   "tx_isolation",  "transaction_isolation",
    NULL};

/* No assignment of a SET may begin with one of these words, not even a later one: SET @a = 1, NAMES
 * latin1. */
static const char *const s_barred[] = {"PASSWORD", "ROLE",      "DEFAULT", "TRANSACTION", "GLOBAL", "PERSIST",
                                       "NAMES",    "CHARACTER", "CHARSET", "CHAR",        NULL};

static bool s_has_forbidden_variable (s_scan_t scan)
{
    for (const char *const *name = s_forbidden_variables; *name; name++)
        if (my_contains (scan.at, (size_t) (scan.end - scan.at), *name))
            return true;
    return false;
}

static my_verdict_t s_assignments (s_scan_t scan)
{
    int parentheses = 0;
    bool begins = true;
    bool is_plain = !memchr (scan.at, '(', (size_t) (scan.end - scan.at));
    for (s_token_t token = s_next (&scan); token.type != '\0'; token = s_next (&scan)) {
        if (token.type == S_AMBIGUOUS || (begins && s_is_one_of (&token, s_barred)))
            return s_refuse (&token, s_why_set);
        if (token.type == '(')
            parentheses++;
        else if (token.type == ')')
            parentheses--;
        bool is_scope = begins && (s_is (&token, "SESSION") || s_is (&token, "LOCAL"));
        begins = is_scope || (token.type == ',' && parentheses == 0);
    }
    return (my_verdict_t){.kind = MY_CONTROLS, .is_plain_setting = is_plain};
}

/* ROLLBACK [WORK] TO [SAVEPOINT] name */
static my_verdict_t s_rollback (s_scan_t scan)
{
    s_token_t token = s_next (&scan);
    if (s_is (&token, "WORK"))
        token = s_next (&scan);
    if (!s_is (&token, "TO"))
        return s_refuse (&token, s_why_rollback);
    return (my_verdict_t){.kind = MY_CONTROLS, .savepoint = MY_ROLLS_BACK_TO_SAVEPOINT};
}

/* CREATE [OR REPLACE] TEMPORARY, DROP TEMPORARY: no implicit commit goes with these. */
static my_verdict_t s_create_or_drop (s_scan_t scan)
{
    s_token_t token = s_next (&scan);
    if (s_is (&token, "OR")) {
        token = s_next (&scan);
        if (!s_is (&token, "REPLACE"))
            return s_refuse (&token, s_why_temporary);
        token = s_next (&scan);
    }
    return s_is (&token, "TEMPORARY") ? s_allow (MY_CONTROLS) : s_refuse (&token, s_why_temporary);
}

/* ANALYZE runs the statement behind it and reports; ANALYZE TABLE commits. */
static my_verdict_t s_analyze (s_scan_t scan)
{
    static const char *const tables[] = {"TABLE", "TABLES", "LOCAL", "NO_WRITE_TO_BINLOG", NULL};
    s_token_t token = s_next (&scan);
    if (token.type != 'w' || s_is_one_of (&token, tables))
        return s_refuse (&token, s_why_unknown);
    return s_allow (MY_CONTROLS);
}

/* Judges a statement other than SET. */
static my_verdict_t s_classify (s_scan_t scan)
{
    static const char *const reads[] = {"SELECT",   "WITH", "VALUES", "SHOW", "EXPLAIN",
                                        "DESCRIBE", "DESC", "HELP",   NULL};
    static const char *const writes[] = {"INSERT", "UPDATE", "DELETE", "REPLACE", NULL};
    s_token_t token = s_next (&scan);
    while (token.type == '(')
        token = s_next (&scan);

    if (s_is_one_of (&token, reads))
        return (my_verdict_t){.kind = MY_READS, .updates = s_is (&token, "WITH"), .is_query = true};
    if (s_is_one_of (&token, writes))
        return (my_verdict_t){.kind = MY_WRITES, .updates = s_is (&token, "UPDATE")};
    if (s_is (&token, "CALL"))
        return s_allow (MY_CALLS);
    if (s_is (&token, "DO"))
        return s_allow (MY_READS);
    if (s_is (&token, "SAVEPOINT"))
        return (my_verdict_t){.kind = MY_CONTROLS, .savepoint = MY_SETS_SAVEPOINT};
    if (s_is (&token, "RELEASE"))
        return s_allow (MY_CONTROLS);
    if (s_is (&token, "ROLLBACK"))
        return s_rollback (scan);
    if (s_is (&token, "CREATE") || s_is (&token, "DROP"))
        return s_create_or_drop (scan);
    if (s_is (&token, "ANALYZE"))
        return s_analyze (scan);
    return s_refuse (&token, s_why_unknown);
}

/* True for "@name = ..." without any comma.  In each sql_mode, that sets one user variable and nothing else.
 */
static bool s_sets_one_user_variable (s_scan_t scan)
{
    bool has_comma = memchr (scan.at, ',', (size_t) (scan.end - scan.at)) != NULL;
    return !has_comma && s_next (&scan).type == '@' && s_next (&scan).type == 'w';
}

static my_verdict_t s_set (s_scan_t scan)
{
    if (!s_sets_one_user_variable (scan) && s_has_forbidden_variable (scan))
        return (my_verdict_t){.kind = MY_REFUSED, .why = s_why_set};
    s_scan_t rest = scan;
    s_token_t token = s_next (&rest);

    if (!s_is (&token, "STATEMENT"))
        return s_assignments (scan);
    if (!s_skip_statement_variables (&rest))
        return (my_verdict_t){.kind = MY_REFUSED, .why = s_why_set_statement};
    return s_classify (rest);
}

/* An account with privileges on the whole database could empty these tables by mistake, for example in a loop
 * over all tables. */
static bool s_names_own_table (const char *sql, size_t size)
{
    if (!my_contains (sql, size, "txcoord_"))
        return false;
    return my_contains (sql, size, "txcoord_branch") || my_contains (sql, size, "txcoord_swept") ||
           my_contains (sql, size, "txcoord_database") || my_contains (sql, size, "txcoord_participant");
}

my_verdict_t my_sql_filter (const char *sql, size_t size)
{
    if (s_names_own_table (sql, size))
        return (my_verdict_t){.kind = MY_REFUSED, .why = s_why_own_table};

    s_scan_t scan = {sql, sql + size}, rest = scan;
    s_token_t token;
    while ((token = s_next (&rest)).type == ';')
        scan = rest;
    return s_is (&token, "SET") ? s_set (rest) : s_classify (scan);
}

/* True for a name that can be copied into a statement of the plugin, whatever the sql_mode is. */
static bool s_is_plain_name (const s_token_t *token)
{
    if (token->type != '`' && token->type != '"')
        return token->type == 'w';
    for (size_t i = 1; i + 1 < token->size; i++)
        if (!sql_is_letter (token->text[i]) && !sql_is_digit (token->text[i]) &&
            !memchr ("$- ", token->text[i], 3))
            return false;
    return true;
}

/* Copies the name that begins at *token, with its dots.  *token becomes the token after it. */
static bool s_take_name (s_scan_t *scan, s_token_t *token, char name[MY_NAME_SIZE])
{
    for (size_t size = 0; s_is_plain_name (token) && size + token->size + 1 < MY_NAME_SIZE;) {
        memcpy (name + size, token->text, token->size);
        size += token->size;
        name[size] = '\0';
        *token = s_next (scan);
        if (token->type != '.')
            return true;
        name[size++] = '.';
        *token = s_next (scan);
    }
    return false;
}

/* Reads "[[AS] alias] SET column", and keeps the column's own name.  A join may only read its first table. */
static bool s_take_column (s_scan_t *scan, s_token_t token, char column[MY_NAME_SIZE])
{
    if (s_is (&token, "AS"))
        token = s_next (scan);
    if (!s_is (&token, "SET"))
        token = s_next (scan);
    if (!s_is (&token, "SET"))
        return false;

    token = s_next (scan);
    if (!s_take_name (scan, &token, column))
        return false;
    const char *dot = strrchr (column, '.');
    if (dot)
        memmove (column, dot + 1, strlen (dot));
    return true;
}

bool my_find_target (const char *sql, size_t size, my_target_t *target)
{
    static const char *const options[] = {"LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED",
                                          "QUICK",        "IGNORE",        NULL};
    s_scan_t scan = {sql, sql + size};
    s_token_t verb = s_next (&scan), token = s_next (&scan);
    while (s_is_one_of (&token, options))
        token = s_next (&scan);

    char column[MY_NAME_SIZE], *write = target->empty_write;
    const size_t room = sizeof target->empty_write;
    if (s_is (&verb, "UPDATE")) {
        if (!s_take_name (&scan, &token, target->table) || !s_take_column (&scan, token, column))
            return false;
        return snprintf (write, room, "UPDATE %s SET %s = NULL WHERE 0", target->table, column) > 0;
    }

    bool is_delete = s_is (&verb, "DELETE") && s_is (&token, "FROM");
    if (!is_delete && !s_is (&verb, "INSERT") && !s_is (&verb, "REPLACE"))
        return false;
    if (is_delete || s_is (&token, "INTO"))
        token = s_next (&scan);
    if (!s_take_name (&scan, &token, target->table))
        return false;
    if (is_delete) /* With USING, the name can be an alias. */
        return token.type != ',' && !s_is (&token, "USING") &&
               snprintf (write, room, "DELETE FROM %s WHERE 0", target->table) > 0;
    return snprintf (write, room, "%.*s %s VALUES ()", (int) verb.size, verb.text, target->table) > 0;
}

uint64_t my_form_digest (const char *sql, size_t size)
{
    uint64_t digest = 0;
    s_scan_t scan = {sql, sql + size};
    for (s_token_t token = s_next (&scan); token.type != '\0'; token = s_next (&scan)) {
        if (token.type == S_AMBIGUOUS)
            return digest64 (0, sql, size);
        bool is_number = token.type == 'w' && *token.text >= '0' && *token.text <= '9';
        if ((token.type == 'w' && !is_number) || token.type == '`')
            digest = digest64 (digest, token.text, token.size);
    }
    return digest;
}

/* True if the token can follow the sign of a multiplication. */
static bool s_begins_operand (const s_token_t *token)
{
    if (token->type == 'w')
        return !s_is (token, "FROM") && !s_is (token, "INTO");
    return token->type == '?' || token->type == '(' || token->type == '`';
}

bool my_has_wildcard (const char *sql, size_t size)
{
    if (!memchr (sql, '*', size))
        return false;

    s_scan_t scan = {sql, sql + size};
    s_token_t previous = {0}, token = s_next (&scan);
    for (; token.type != '\0'; previous = token, token = s_next (&scan)) {
        if (token.type == S_AMBIGUOUS)
            return true;

        bool may_be_wildcard = token.type == '*' && previous.type != '('; /* but not that of COUNT(*) */
        s_scan_t rest = scan;
        s_token_t next = s_next (&rest);
        if (may_be_wildcard && !s_begins_operand (&next))
            return true;
    }
    return false;
}

/* The server itself refuses FOR UPDATE in a transaction that only reads.  Ambiguous text could hide such a
 * clause. */
bool my_fits_snapshot (const char *sql, size_t size)
{
    s_scan_t scan = {sql, sql + size};
    s_token_t previous = {0}, token = s_next (&scan);
    for (; token.type != '\0'; previous = token, token = s_next (&scan)) {
        if (token.type == S_AMBIGUOUS)
            return false;
        if (s_is (&previous, "FOR") && s_is (&token, "SHARE"))
            return false;
        if (s_is (&previous, "LOCK") && s_is (&token, "IN"))
            return false;
    }
    return my_sql_filter (sql, size).is_query;
}
