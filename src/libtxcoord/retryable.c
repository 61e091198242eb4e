/* SPDX-License-Identifier: Apache-2.0 */
/* retryable.c - decides whether an error can go away when the transaction is run again. */
#include "config.h"

#include <string.h>

#include <txcoord/txcoord.h>

/* SQLSTATEs of PostgreSQL, and of MariaDB where it has one of its own: serialization failures and deadlocks
 * (class 40), lost connections (class 08), a server that starts or stops (57P01 to 57P03), a lock that was
 * not to be had (55P03), no free connection (53300), no free slot for a prepared transaction (53200); a
 * server that only reads (25006), as in the middle of a planned switch to another one; a session that
 * had been idle for too long (25P03, 57P05). */
static int s_sqlstate_is_retryable (const char *sqlstate)
{
    static const char *const list[] = {"40001", "40P01", "55P03", "57P01", "57P02", "57P03",
                                       "53300", "53200", "25006", "25P03", "57P05"};
    for (size_t i = 0; i < sizeof list / sizeof *list; i++)
        if (strcmp (sqlstate, list[i]) == 0)
            return 1;
    /* 08P01 is a protocol violation, such as a wrong number of parameters, and not a lost connection. */
    return strncmp (sqlstate, "08", 2) == 0 && strcmp (sqlstate, "08P01") != 0;
}

/* MariaDB and MySQL: lock time-out, deadlock, record changed since last read, too many connections, server
 * shutdown, session killed, no server at the socket or the address, server gone, connection lost; an XA
 * branch that the server rolled back for no reason that it tells, a time-out, a deadlock. */
static int s_native_is_retryable (int native)
{
    static const int list[] = {1205, 1213, 1020, 1040, 1053, 1927, 2002,
                               2003, 2006, 2013, 2055, 1402, 1613, 1614};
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
    int is_refused_by_option = error->native == 1290 && s_says (error, "read-only");
    return error->native == 1836 || is_refused_by_option || s_says (error, "failed: session is read-only");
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
    return s_is_read_only (error) || s_is_old_plan (error) ||
           (error->sqlstate && s_sqlstate_is_retryable (error->sqlstate)) ||
           s_native_is_retryable (error->native);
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
    case TXC_ETIMEDOUT:
    case TXC_ECONN:
    case TXC_ENOTA: /* the agent no longer has the branch */
    case TXC_EOVERLOAD:
    case TXC_ERMFAIL:
    case TXC_ESESSION:
    case TXC_ENOTLEADER:
    case TXC_ENOTREADY:
    case TXC_ECOUNT:
    case TXC_ECONFLICT: /* the new attempt reads the node's new version */
        return 1;
    default:
        /* In particular, after TXC_UNKNOWN, TXC_MIXED or TXC_HAZARD, the transaction may have committed. */
        return 0;
    }
}
