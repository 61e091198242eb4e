/* SPDX-License-Identifier: Apache-2.0 */
#include "base/redaction.h"

#include <stdio.h>
#include <string.h>

/* The conditions that applications usually meet.  The first row that fits counts. */
static const struct {
    const char *sqlstate; /* a whole one, or a class */
    int native;           /* of MariaDB and MySQL, which have few SQLSTATEs; 0: none */
    const char *meaning;
} s_conditions[] = {
    {"23505", 1062, "duplicate key"},
    {"23503", 1451, "a foreign key is violated"},
    {"23503", 1452, "a foreign key is violated"},
    {"23502", 1048, "a column must not be null"},
    {"23514", 4025, "a check constraint is violated"},
    {"23514", 3819, "a check constraint is violated"},
    {"40P01", 1213, "deadlock"},
    {"55P03", 1205, "the wait for a lock has timed out"},
    {"57014", 1317, "the statement was canceled, or has timed out"},
    {"57014", 1969, "the statement was canceled, or has timed out"},
    {"42501", 1142, "the account lacks a privilege"},
    {"42P01", 1146, "a table does not exist"},
    {"42703", 1054, "a column does not exist"},
    {"42601", 1064, "syntax error"},
    {"P0001", 1644, "a routine has raised an error"},
    {"53100", 1114, "the disk is full"},
    {"40001", 0, "the transaction conflicts with another one"},
    {"25P02", 0, "an earlier statement has failed"},
    {"08P01", 0, "the request is not valid, as with a wrong number of parameters"},
    {"08", 2013, "the connection to the database has failed"},
    {"0A", 0, "the database does not support a feature"},
    {"22", 0, "a value is not valid"},
    {"23", 0, "a constraint is violated"},
    {"25", 0, "the statement is not allowed in this transaction"},
    {"28", 0, "the database has refused the login"},
    {"42", 0, "the statement is not valid, or not allowed"},
    {"53", 0, "the database lacks resources"},
    {"57", 1927, "the server has ended the session"},
};

static const char *s_meaning (const errinfo_t *error)
{
    for (size_t i = 0; i < sizeof s_conditions / sizeof *s_conditions; i++) {
        const char *sqlstate = s_conditions[i].sqlstate;
        bool is_native = error->native != 0 && error->native == s_conditions[i].native;
        if (is_native || strncmp (error->sqlstate, sqlstate, strlen (sqlstate)) == 0)
            return s_conditions[i].meaning;
    }

    /* txc_tx_set_rollback_only has this code, with a text of the program. */
    if (error->code == TXC_EPROTO)
        return "the program has rolled the transaction back, for a reason of its own";
    return txc_strerror (error->code);
}

/* True if txcoord composes each text with this code from names, ids and times alone.  The name of an
 * entry counts as a value, because a monitor may not list the entries. */
static bool s_is_own_text (const errinfo_t *error)
{
    static const int codes[] = {TXC_ROLLED_BACK, TXC_ETIMEDOUT, TXC_ECONN,     TXC_ENOTA,    TXC_EOVERLOAD,
                                TXC_EBRANCH,     TXC_ENORM,     TXC_ESESSION,  TXC_ENOSPACE, TXC_ENOTLEADER,
                                TXC_ECANCELED,   TXC_ELOGLOSS,  TXC_ENOTREADY, TXC_ECOUNT,   TXC_EPERM,
                                TXC_EMODE,       TXC_ELOST,     TXC_EROWS,     TXC_EDOWN,    TXC_EREFUSED,
                                TXC_MIXED,       TXC_HAZARD};
    enum {
        INCOMPLETE_ROLLBACK = 1196
    }; /* txcoord uses this number of MariaDB for a write that has lasted. */
    if (error->native == INCOMPLETE_ROLLBACK && error->code != TXC_ERM && error->code != TXC_ECALL)
        return true;
    if (error->sqlstate[0] || error->native)
        return false;

    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++)
        if (error->code == codes[i])
            return true;
    return false;
}

/* A routine can put any text into the field of the constraint.  The server quotes a real name in its message.
 */
static const char *s_constraint (const errinfo_t *error)
{
    size_t size = strlen (error->constraint);
    for (const char *at = error->text; size > 0 && (at = strstr (at, error->constraint)) != NULL; at++)
        if (at[size] && strchr ("\"'`", at[size]))
            return error->constraint;
    return "";
}

const char *error_without_values (const errinfo_t *error, char text[TEXT_MAX + 1])
{
    if (!error->text[0] || s_is_own_text (error))
        return error->text;

    char native[sizeof " (error -2147483648)"] = "";
    if (error->native)
        snprintf (native, sizeof native, " (error %d)", error->native);
    const char *constraint = s_constraint (error);
    snprintf (text, TEXT_MAX + 1, "%.120s%s%.64s%s", s_meaning (error), *constraint ? ": " : "", constraint,
              native);
    return text;
}
