/* SPDX-License-Identifier: Apache-2.0 */
/*
 * denial.c - finds the GRANT that a denied statement lacks.
 *
 * The server's message has the first missing privilege and the object.  It is the same for an object that
 * does not exist, and the account cannot look that up.
 */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/quote.h"
#include "dialect/sql_tokens.h"
#include "shared/denial.h"

#include "mysql/branch/branch.h"

enum { S_COLUMN_DENIED = 1143 };

typedef struct s_object {
    char database[DENIAL_NAME_SIZE]; /* "": the message has none */
    char name[DENIAL_NAME_SIZE];
} s_object_t;

static void s_unquote (sql_token_t token, char name[DENIAL_NAME_SIZE])
{
    size_t size = 0;
    for (size_t i = 1; token.type == TOKEN_NAME && i + 1 < token.size && size < DENIAL_NAME_SIZE - 1; i++) {
        name[size++] = token.text[i];
        i += token.text[i] == '`';
    }
    name[size] = '\0';
}

/* MariaDB writes `DATABASE`.`TABLE`.  All other names stand between single quotes, without escapes. */
static s_object_t s_read_object (const char *text)
{
    s_object_t object = {0};
    size_t size = strlen (text);
    if (*text == '`') {
        sql_token_t database = sql_first (text, true);
        s_unquote (database, object.database);
        s_unquote (sql_next (sql_next (database)), object.name);
    } else if (size > 2 && text[0] == '\'' && text[size - 1] == '\'')
        snprintf (object.name, sizeof object.name, "%.*s", (int) size - 2, text + 1);
    return object;
}

/* The advice never opens another database, or the tables of the markers. */
static bool s_is_of_application (const txc_rm_conn_t *conn, const char *database, const char *name)
{
    bool is_own = words_have ("txcoord_branch,txcoord_swept,txcoord_participant,txcoord_database", ",", name);
    return *name && !is_own && (!*database || strcmp (database, conn->database) == 0);
}

static bool s_grant_table (const txc_rm_conn_t *conn, const char *message, const char *sql, char *what,
                           size_t size)
{
    const char *command = strstr (message, " command denied"),
               *table = command ? strstr (command, " table ") : NULL;
    if (!table)
        return false;

    /* The message can begin with the statement's first words. */
    const char *named = command;
    while (named > message && named[-1] != ':')
        named--;
    char words[64], privileges[DENIAL_PRIVILEGES_SIZE];
    snprintf (words, sizeof words, "%.*s", (int) (command - named), named);

    s_object_t object = s_read_object (table + strlen (" table "));
    denial_use_t use = denial_find_use (sql, true, object.name);
    if (!denial_read (words) ||
        !s_is_of_application (conn, *object.database ? object.database : use.schema, object.name))
        return false;

    /* A trigger or a view needs the privileges of its definer. */
    snprintf (what, size, "%s ON %s.%s", denial_spell (denial_read (words) | use.privileges, privileges),
              QUOTE (MY_NAME, conn->database), QUOTE (MY_NAME, object.name));
    return use.privileges != 0;
}

static bool s_grant_routine (const txc_rm_conn_t *conn, const char *message, const char *sql, char *what,
                             size_t size)
{
    const char *routine = strstr (message, " for routine ");
    s_object_t object = s_read_object (routine ? routine + strlen (" for routine ") : "");
    size_t n = strlen (conn->database);
    if (strncmp (object.name, conn->database, n) != 0 || object.name[n] != '.')
        return false;

    const char *name = object.name + n + 1;
    denial_use_t use = denial_find_use (sql, true, name);
    snprintf (what, size, "EXECUTE ON %s %s.%s", use.is_called ? "PROCEDURE" : "FUNCTION",
              QUOTE (MY_NAME, conn->database), QUOTE (MY_NAME, name));
    return use.privileges != 0;
}

void my_explain_denial (const txc_rm_conn_t *conn, const char *sql, txc_rm_error_t *error)
{
    char what[2 * sizeof error->text], grant[4 * sizeof error->text], user[sizeof conn->user];
    bool is_known;
    if (error->native == MY_TABLE_DENIED || error->native == S_COLUMN_DENIED)
        is_known = s_grant_table (conn, error->text, sql, what, sizeof what);
    else if (error->native == MY_ROUTINE_DENIED)
        is_known = s_grant_routine (conn, error->text, sql, what, sizeof what);
    else
        return;

    copy_text (user, sizeof user, conn->user);
    char *host = strrchr (user, '@');
    if (is_known && host) {
        *host++ = '\0';
        is_known = snprintf (grant, sizeof grant, "GRANT %s TO %s@%s;", what, QUOTE (MY_NAME, user),
                             QUOTE (MY_NAME, host)) < (int) sizeof grant;
    }
    denial_advise (error, "if it exists, an administrator can run", is_known && host ? grant : NULL);
}
