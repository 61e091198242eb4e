/* SPDX-License-Identifier: Apache-2.0 */
/* retryable.c - decides whether an error can go away when the transaction is run again. */
#include "config.h"

#include <string.h>

#include <txcoord/txcoord.h>

/* True for the SQLSTATEs of temporary failures.  Most are PostgreSQL's, since MariaDB has few of its own. */
static int s_sqlstate_is_retryable (const char *sqlstate)
{
    static const char *const list[] = {
        "40001", /* serialization_failure */
        "40P01", /* deadlock_detected */
        "55P03", /* lock_not_available */
        "57P01", /* admin_shutdown */
        "57P02", /* crash_shutdown */
        "57P03", /* cannot_connect_now */
        "53300", /* too_many_connections */
        "53200", /* out_of_memory, as when max_prepared_transactions is used up */
        "25006", /* read_only_sql_transaction, as during a planned switch to another server */
        "25P03", /* idle_in_transaction_session_timeout */
        "57P05", /* idle_session_timeout */
    };
    for (size_t i = 0; i < sizeof list / sizeof *list; i++)
        if (strcmp (sqlstate, list[i]) == 0)
            return 1;

    /* Class 08 has the lost connections.  But 08P01 is a protocol violation, such as a wrong number of
     * parameters, and not a lost connection. */
    return strncmp (sqlstate, "08", 2) == 0 && strcmp (sqlstate, "08P01") != 0;
}

/* The error numbers of MariaDB and MySQL.  The library is built without their headers. */
enum { ER_OPTION_PREVENTS_STATEMENT = 1290, ER_READ_ONLY_MODE = 1836 };

static int s_native_is_retryable (int native)
{
    static const int list[] = {
        1020, /* ER_CHECKREAD: the row has changed since it was read */
        1040, /* ER_CON_COUNT_ERROR: too many connections */
        1053, /* ER_SERVER_SHUTDOWN */
        1205, /* ER_LOCK_WAIT_TIMEOUT */
        1213, /* ER_LOCK_DEADLOCK */
        1402, /* ER_XA_RBROLLBACK: the server has rolled the branch back */
        1613, /* ER_XA_RBTIMEOUT */
        1614, /* ER_XA_RBDEADLOCK */
        1927, /* ER_CONNECTION_KILLED */
        2002, /* CR_CONNECTION_ERROR: no server at the socket */
        2003, /* CR_CONN_HOST_ERROR: no server at the address */
        2006, /* CR_SERVER_GONE_ERROR */
        2013, /* CR_SERVER_LOST */
        2055, /* CR_SERVER_LOST_EXTENDED */
        2057, /* CR_NEW_STMT_METADATA: a table has changed since the statement was prepared */
    };
    for (size_t i = 0; i < sizeof list / sizeof *list; i++)
        if (native == list[i])
            return 1;
    return 0;
}

static int s_says (const txc_error_info_t *error, const char *words)
{
    return error->text && strstr (error->text, words);
}

/* True if the server is read-only, as during a failover.  MariaDB and MySQL use 1290 for every option that
 * prevents a statement, so the text must be checked.  libpq has no SQLSTATE for the case that
 * target_session_attrs finds only standbys. */
static int s_is_read_only (const txc_error_info_t *error)
{
    int is_refused_by_option = error->native == ER_OPTION_PREVENTS_STATEMENT && s_says (error, "read-only");
    return error->native == ER_READ_ONLY_MODE || is_refused_by_option ||
           s_says (error, "failed: session is read-only");
}

/* PostgreSQL: true if a table has changed since the driver prepared the statement.  The driver prepares it
 * again after the rollback.  0A000 also stands for unsupported features, so the text must be checked. */
static int s_is_old_plan (const txc_error_info_t *error)
{
    if (!error->sqlstate || strcmp (error->sqlstate, "0A000") != 0)
        return 0;
    return s_says (error, "cached plan must not change") ||
           s_says (error, "cached statement plan is invalid"); /* asyncpg's words */
}

/* True if the resource manager's own error (SQLSTATE, number or text) is a temporary one. */
static int s_reason_is_retryable (const txc_error_info_t *error)
{
    if (error->sqlstate && s_sqlstate_is_retryable (error->sqlstate))
        return 1;
    return s_is_read_only (error) || s_is_old_plan (error) || s_native_is_retryable (error->native);
}

static int s_has_reason (const txc_error_info_t *error)
{
    return error->native || (error->sqlstate && *error->sqlstate);
}

int txc_error_is_retryable (const txc_error_info_t *error)
{
    if (!error)
        return 0;

    switch (error->code) {
    case TXC_ERM:
    case TXC_ROLLED_BACK:
        return s_reason_is_retryable (error); /* without a temporary reason, the failure would repeat */
    case TXC_EBRANCH:
        /* Without a reason the branch was lost, and a new attempt can succeed.  Otherwise the prepare failed,
         * for example on a deferred constraint, and the reason decides. */
        return !s_has_reason (error) || s_reason_is_retryable (error);
    case TXC_ECONN:
    case TXC_ENOTA: /* the agent no longer has the branch */
    case TXC_ERMFAIL:
    case TXC_ESESSION:
    case TXC_ENOTLEADER:
    case TXC_ENOTREADY:
    case TXC_ECOUNT:
    case TXC_ECONFLICT: /* the new attempt reads the entry's new version */
        return 1;
    default:
        /* In particular, after TXC_UNKNOWN, TXC_MIXED or TXC_HAZARD, the transaction may have committed. */
        return 0;
    }
}
