/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "shared/denial.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/quote.h"
#include "dialect/sql_tokens.h"

static const char *const s_privileges[] = {"SELECT", "INSERT", "UPDATE", "DELETE", "TRUNCATE"};
enum { S_PRIVILEGES = sizeof s_privileges / sizeof *s_privileges };

const char *denial_spell (unsigned privileges, char text[DENIAL_PRIVILEGES_SIZE])
{
    char *at = text;
    *at = '\0';
    for (unsigned i = 0; i < S_PRIVILEGES; i++)
        if (privileges & 1u << i)
            at = stpcpy (stpcpy (at, at == text ? "" : ", "), s_privileges[i]);
    return text;
}

unsigned denial_read (const char *text)
{
    unsigned privileges = 0;
    for (unsigned i = 0; i < S_PRIVILEGES; i++)
        if (words_have (text, ", ", s_privileges[i]))
            privileges |= 1u << i;
    return privileges;
}

/* --- the statement ------------------------------------------------------------------------------- */

/* Writes the name that a token stands for, or "" if it is no name. */
static void s_read_name (sql_token_t token, char name[DENIAL_NAME_SIZE])
{
    size_t size = 0;
    if (token.type == TOKEN_NAME)
        for (size_t i = 1; i + 1 < token.size && size < DENIAL_NAME_SIZE - 1; i++) {
            name[size++] = token.text[i];
            i += token.text[i] == token.text[0]; /* a doubled quote */
        }
    else if (token.type == TOKEN_WORD)
        for (size_t i = 0; i < token.size && size < DENIAL_NAME_SIZE - 1; i++) {
            bool folds = !token.is_mysql && token.text[i] >= 'A' && token.text[i] <= 'Z';
            name[size++] = folds ? (char) (token.text[i] - 'A' + 'a') : token.text[i];
        }
    name[size] = '\0';
}

/* What the words of a statement say about all its tables. */
typedef struct clauses {
    bool reads_target;     /* a condition, a result or a new value can have a column of the changed table */
    bool updates_existing; /* an INSERT changes the rows that exist */
    bool locks_rows;
    unsigned merges; /* the privileges for the actions of a MERGE */
} clauses_t;

static clauses_t s_read_clauses (const char *sql, bool is_mysql)
{
    clauses_t clauses = {0};
    sql_token_t last = {0};
    for (sql_token_t token = sql_first (sql, is_mysql); token.type != TOKEN_END;
         token = sql_next (last = token)) {
        bool is_name =
            token.type == TOKEN_NAME || (token.type == TOKEN_WORD && !sql_is (token, "NULL TRUE FALSE"));
        clauses.reads_target |= sql_is (token, "WHERE RETURNING") || (last.type == '=' && is_name) ||
                                (sql_is (last, "CONFLICT") && !sql_is (token, "DO"));
        clauses.updates_existing |= sql_is (last, is_mysql ? "KEY" : "DO") && sql_is (token, "UPDATE");
        clauses.locks_rows |= !is_mysql && sql_is (last, "FOR") && sql_is (token, "UPDATE SHARE NO KEY");
        if (sql_is (last, "THEN") && sql_is (token, "INSERT"))
            clauses.merges |= PRIVILEGE_INSERT;
        if (sql_is (last, "THEN") && sql_is (token, "UPDATE DELETE"))
            clauses.merges |= sql_is (token, "UPDATE") ? PRIVILEGE_UPDATE : PRIVILEGE_DELETE;
    }
    return clauses;
}

/* Returns the privileges for a table that stands between these two tokens. */
static unsigned s_privileges_for (sql_token_t verb, sql_token_t next, clauses_t clauses)
{
    unsigned reading = clauses.reads_target ? PRIVILEGE_SELECT : 0;
    if (sql_is (verb, "INSERT")) {
        /* The WHERE of INSERT ... SELECT is about other tables. */
        bool reads = false;
        for (sql_token_t last = {0}; next.type != TOKEN_END; next = sql_next (last = next))
            reads |= sql_is (next, "RETURNING") || (sql_is (last, "CONFLICT") && !sql_is (next, "DO"));
        return PRIVILEGE_INSERT | (reads ? PRIVILEGE_SELECT : 0) |
               (clauses.updates_existing ? PRIVILEGE_UPDATE | PRIVILEGE_SELECT : 0);
    }
    if (sql_is (verb, "REPLACE"))
        return PRIVILEGE_INSERT | PRIVILEGE_DELETE;
    if (sql_is (verb, "UPDATE"))
        return PRIVILEGE_UPDATE | reading;
    if (sql_is (verb, "DELETE"))
        return PRIVILEGE_DELETE | reading;
    if (sql_is (verb, "MERGE"))
        return PRIVILEGE_SELECT | clauses.merges;
    if (sql_is (verb, "TRUNCATE"))
        return PRIVILEGE_TRUNCATE;

    while (sql_is (verb, "COPY") && next.type != TOKEN_END && !sql_is (next, "FROM TO"))
        next = sql_next (next);
    if (sql_is (verb, "COPY") && sql_is (next, "FROM"))
        return PRIVILEGE_INSERT;
    return PRIVILEGE_SELECT | (clauses.locks_rows ? PRIVILEGE_UPDATE : 0);
}

/* In MariaDB, the first argument of these functions is the name of a sequence. */
#define S_SEQUENCE_FUNCTIONS "NEXTVAL LASTVAL SETVAL"

denial_use_t denial_find_use (const char *sql, bool is_mysql, const char *object)
{
    enum { USES_MAX = 16 }; /* keeps the time linear */
    denial_use_t use = {0};
    clauses_t clauses = s_read_clauses (sql, is_mysql);
    sql_token_t verb = {0}, qualifier = {0}; /* the words before the present name */
    bool has_two_schemas = false;
    int n_uses = 0;

    sql_token_t token = sql_first (sql, is_mysql);
    for (sql_token_t next; token.type != TOKEN_END && n_uses < USES_MAX; token = next) {
        next = sql_next (token);
        if (next.type == '.') {
            qualifier = token;
            next = sql_next (next);
            continue;
        }

        /* After other words, a namesake is a column or an alias.  FROM is missing if it follows DELETE. */
        char name[DENIAL_NAME_SIZE], schema[DENIAL_NAME_SIZE];
        s_read_name (token, name);
        s_read_name (qualifier, schema);
        bool is_table =
            verb.type == ',' || sql_is (verb, "FROM JOIN USING TABLE INSERT REPLACE UPDATE DELETE MERGE "
                                              "TRUNCATE COPY LOCK CALL FOR " S_SEQUENCE_FUNCTIONS);
        if (strcmp (name, object) == 0 && (is_table || next.type == '(') &&
            (verb.type != ',' || n_uses == 0)) {
            has_two_schemas |= n_uses++ > 0 && strcmp (schema, use.schema) != 0;
            memcpy (use.schema, schema, sizeof schema);
            use.privileges |= s_privileges_for (verb, next, clauses);
            use.is_called |= sql_is (verb, "CALL");
        }

        bool continues_verb = sql_is (token, "INTO ONLY IGNORE LOW_PRIORITY") ||
                              (token.type == '(' && sql_is (verb, S_SEQUENCE_FUNCTIONS)) ||
                              (sql_is (token, "FROM") && sql_is (verb, "DELETE")) ||
                              (sql_is (token, "TABLE") && sql_is (verb, "TRUNCATE"));
        if (!continues_verb)
            verb = token;
        qualifier = (sql_token_t){0};
    }

    if (has_two_schemas)
        use.schema[0] = '\0';
    return use;
}

/* --- the error ----------------------------------------------------------------------------------- */

void denial_advise (txc_rm_error_t *error, const char *advice, const char *grant)
{
    /* The libraries put the database's name before an error's text, and must not cut its end then. */
    enum { TEXT_SIZE = 216, CAUSE_LEAST = 24 };
    char cause[TEXT_SIZE], ending[2 * TEXT_SIZE], shown[2 * TEXT_SIZE];
    snprintf (ending, sizeof ending, "; %s: %s", advice, grant ? grant : "");

    /* A terminal would show a control character in another form, so that the pasted statement would differ.
     */
    bool is_printable = strcmp (quote_write (QUOTE_TERMINAL, ending, shown, sizeof shown), ending) == 0;
    if (!grant || !is_printable || strlen (ending) > TEXT_SIZE - CAUSE_LEAST)
        copy_text (ending, sizeof ending,
                   "; an administrator must grant what is missing to the agent's account");

    size_t room = TEXT_SIZE - strlen (ending);
    const char *ellipsis = strlen (error->text) < room ? "" : "...";
    copy_text (cause, room - strlen (ellipsis), error->text);
    stpcpy (stpcpy (stpcpy (error->text, cause), ellipsis), ending);
}
