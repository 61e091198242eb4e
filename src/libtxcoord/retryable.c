/* SPDX-License-Identifier: Apache-2.0 */
/* retryable.c - decides whether an error can go away when the transaction is run again. */
#include "config.h"

#include "libtxcoord/retryable.h"

#include <string.h>

/* An error of a server, a pooler or a driver.  It has the SQLSTATE or the number, and its text has the words.
 * A field that is zero fits each error.  Words are needed where one code has several meanings. */
typedef struct reason {
    const char *sqlstate;
    int native;
    const char *words;
} reason_t;

/* The library is built without the headers of the databases. */
static const reason_t s_temporary[] = {
    /* PostgreSQL */
    {.sqlstate = "40001"}, /* serialization_failure */
    {.sqlstate = "40P01"}, /* deadlock_detected */
    {.sqlstate = "55P03"}, /* lock_not_available */
    {.sqlstate = "57P01"}, /* admin_shutdown */
    {.sqlstate = "57P02"}, /* crash_shutdown */
    {.sqlstate = "57P03"}, /* cannot_connect_now */
    {.sqlstate = "53300"}, /* too_many_connections */
    {.sqlstate = "53200"}, /* out_of_memory, as when max_prepared_transactions is used up */
    {.sqlstate = "25006"}, /* read_only_sql_transaction, as during a planned switch to another server */
    {.sqlstate = "25P03"}, /* idle_in_transaction_session_timeout */
    {.sqlstate = "25P04"}, /* transaction_timeout, which also ends the session */
    {.sqlstate = "57P05"}, /* idle_session_timeout */

    /* A table has changed since the driver prepared the statement.  The driver prepares it again. */
    {.sqlstate = "0A000", .words = "cached plan must not change"},
    {.sqlstate = "0A000", .words = "cached statement plan is invalid"}, /* asyncpg */

    /* libpq has no SQLSTATE for the case that target_session_attrs finds only standbys. */
    {.words = "failed: session is read-only"},
    {.words = "failed: server is in hot standby mode"},

    /* A connection is lost, or cannot be made.  The rest of class 08 does not pass: a client that the server
     * rejects (08004), a commit whose outcome is unknown (08007), and a protocol violation (08P01). */
    {.sqlstate = "08"}, /* MariaDB Connector/J 2 */
    {.sqlstate = "08000"},
    {.sqlstate = "08001"},
    {.sqlstate = "08003"},
    {.sqlstate = "08006"},
    {.sqlstate = "08S01"},

    /* PgBouncer has 08P01 for all its errors, and does not translate them.  Its query_timeout is missing
     * here, as statement_timeout is. */
    {.sqlstate = "08P01", .words = "server conn crashed"},
    {.sqlstate = "08P01", .words = "server connection closed"},
    {.sqlstate = "08P01", .words = "shutting down"},
    {.sqlstate = "08P01", .words = "cannot connect"},
    {.sqlstate = "08P01", .words = "server login has been failing"},
    {.sqlstate = "08P01", .words = "client_login_timeout"},
    {.sqlstate = "08P01", .words = "query_wait_timeout"},
    {.sqlstate = "08P01", .words = "no more connections allowed"},
    {.sqlstate = "08P01", .words = "client connections exceeded"},
    {.sqlstate = "08P01", .words = "client_idle_timeout"},
    {.sqlstate = "08P01", .words = "transaction timeout"},
    {.sqlstate = "08P01", .words = "suspend_timeout"},
    {.sqlstate = "08P01", .words = "database removed"},               /* KILL */
    {.sqlstate = "08P01", .words = "admin forced disconnect"},        /* KILL_CLIENT */
    {.sqlstate = "08P01", .words = "\" is disabled"},                 /* DISABLE */
    {.sqlstate = "08P01", .words = "database configuration changed"}, /* server_fast_close */

    /* MariaDB and MySQL: conflicts */
    {.native = 1020}, /* ER_CHECKREAD: the row has changed since it was read */
    {.native = 1205}, /* ER_LOCK_WAIT_TIMEOUT, in MariaDB also for NOWAIT */
    {.native = 1213}, /* ER_LOCK_DEADLOCK */
    {.native = 1402}, /* ER_XA_RBROLLBACK: the server has rolled the branch back */
    {.native = 1412}, /* ER_TABLE_DEF_CHANGED */
    {.native = 1613}, /* ER_XA_RBTIMEOUT */
    {.native = 1614}, /* ER_XA_RBDEADLOCK */
    {.native = 1615}, /* ER_NEED_REPREPARE */
    {.native = 1689}, /* ER_LOCK_ABORTED */
    {.native = 2057}, /* CR_NEW_STMT_METADATA: a table has changed since the statement was prepared */
    {.native = 3058}, /* ER_USER_LOCK_DEADLOCK */
    {.native = 3101}, /* ER_TRANSACTION_ROLLBACK_DURING_COMMIT: a conflict in Group Replication */
    {.native = 3572}, /* ER_LOCK_NOWAIT */
    {.native = 1399, .words = "ROLLBACK ONLY"}, /* ER_XAER_RMFAIL, for a statement after a deadlock */

    /* MariaDB and MySQL: the server is full, or changes its role */
    {.native = 1040},                                  /* ER_CON_COUNT_ERROR */
    {.native = 1135},                                  /* ER_CANT_CREATE_THREAD */
    {.native = 1203},                                  /* ER_TOO_MANY_USER_CONNECTIONS */
    {.native = 1637},                                  /* ER_TOO_MANY_CONCURRENT_TRXS */
    {.native = 1836},                                  /* ER_READ_ONLY_MODE */
    {.native = 3032},                                  /* ER_SERVER_OFFLINE_MODE */
    {.native = 1226, .words = "max_user_connections"}, /* ER_USER_LIMIT_REACHED */
    {.native = 1290, .words = "read-only"},            /* ER_OPTION_PREVENTS_STATEMENT */

    /* MariaDB and MySQL: the connection is lost.  Some drivers tell no SQLSTATE. */
    {.native = 1053}, /* ER_SERVER_SHUTDOWN */
    {.native = 1152}, /* ER_ABORTING_CONNECTION */
    {.native = 1158}, /* ER_NET_READ_ERROR */
    {.native = 1159}, /* ER_NET_READ_INTERRUPTED */
    {.native = 1160}, /* ER_NET_ERROR_ON_WRITE */
    {.native = 1161}, /* ER_NET_WRITE_INTERRUPTED */
    {.native = 1184}, /* ER_NEW_ABORTING_CONNECTION */
    {.native = 1927}, /* ER_CONNECTION_KILLED */
    {.native = 2002}, /* CR_CONNECTION_ERROR: no server at the socket */
    {.native = 2003}, /* CR_CONN_HOST_ERROR: no server at the address */
    {.native = 2006}, /* CR_SERVER_GONE_ERROR */
    {.native = 2013}, /* CR_SERVER_LOST */
    {.native = 2055}, /* CR_SERVER_LOST_EXTENDED */
    {.native = 3169}, /* ER_SESSION_WAS_KILLED */
    {.native = 4031,
     .words = "inactivity"}, /* ER_CLIENT_INTERACTION_TIMEOUT; in MariaDB, a missing trigger */

    /* MariaDB Connector/C has CR_SSL_CONNECTION_ERROR for a lost connection with TLS. */
    {.native = 2026, .words = "unexpected eof"},
    {.native = 2026, .words = "reset by peer"},
    {.native = 2026, .words = "Broken pipe"},
};

/* These errors have the SQLSTATE of a temporary one, but would come again. */
static const reason_t s_lasting[] = {
    {.native = 1043}, /* ER_HANDSHAKE_ERROR, 08S01 */
    {.native = 1153}, /* ER_NET_PACKET_TOO_LARGE, 08S01 */
    {.native = 1792}, /* ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION, 25006: the program has asked for that */
    {.sqlstate = "08000", .words = "max_allowed_packet"}, /* MariaDB Connector/J */
};

static int s_fits (const txc_error_info_t *error, const reason_t *reason)
{
    if (reason->sqlstate && (!error->sqlstate || strcmp (error->sqlstate, reason->sqlstate) != 0))
        return 0;
    if (reason->native && error->native != reason->native)
        return 0;
    return !reason->words || (error->text && strstr (error->text, reason->words));
}

static const reason_t *s_find (const txc_error_info_t *error, const reason_t *reasons, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (s_fits (error, &reasons[i]))
            return &reasons[i];
    return nullptr;
}

const char *retryable_words (const txc_error_info_t *error)
{
    const reason_t *reason = s_find (error, s_lasting, sizeof s_lasting / sizeof *s_lasting);
    if (!reason)
        reason = s_find (error, s_temporary, sizeof s_temporary / sizeof *s_temporary);
    return reason ? reason->words : nullptr;
}

/* True if the resource manager's own error (SQLSTATE, number or text) is a temporary one. */
static int s_reason_is_retryable (const txc_error_info_t *error)
{
    return s_find (error, s_temporary, sizeof s_temporary / sizeof *s_temporary) &&
           !s_find (error, s_lasting, sizeof s_lasting / sizeof *s_lasting);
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
