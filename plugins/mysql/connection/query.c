/* SPDX-License-Identifier: Apache-2.0 */
/*
 * query.c - statements of our own, pipelined; the server's errors.
 */
#include "config.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cut.h"
#include "base/mem.h"

#include "mysql/connection/connection.h"
#include "shared/waiting.h"

enum {
    S_STATEMENT_SIZE = MY_JOINED_SIZE,
    S_CLIENT_FIRST = 2000,
    S_CLIENT_LAST = 2999,
    S_MARIADB_CLIENT_FIRST = 5000,
    S_MARIADB_CLIENT_LAST = 5999,
    S_OPTION_PREVENTS = 1290, /* an option of the server, such as read_only */
    S_NEW_COLUMNS = 2057      /* CR_NEW_STMT_METADATA: the client library has lost its place in the answer */
};

static const char s_new_columns[] = "the columns of the result have changed since the statement was prepared "
                                    "(ALTER TABLE): run the transaction again";

/* --- threads ------------------------------------------------------------------------- */

/* The library keeps memory for each thread that used it; it is given back when the thread ends. */
static pthread_once_t s_key_once = PTHREAD_ONCE_INIT;
static pthread_key_t s_key;

static void s_thread_end (void *used)
{
    (void) used;
    mysql_thread_end();
}

static void s_key_new (void)
{
    int rc = pthread_key_create (&s_key, s_thread_end);
    ASSERT (rc == 0);
}

void my_thread_begin (void)
{
    pthread_once (&s_key_once, s_key_new);
    if (!pthread_getspecific (s_key)) {
        mysql_thread_init();
        pthread_setspecific (s_key, &s_key);
    }
}

/* --- errors -------------------------------------------------------------------- */

txc_rm_status_t my_fail (txc_rm_error_t *error, txc_rm_status_t status, int code, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    *error = (txc_rm_error_t){.code = code};
    cut_vformat (error->text, sizeof error->text, format, args);
    va_end (args);
    return status;
}

txc_rm_status_t my_fail_lost (txc_rm_error_t *error)
{
    return my_fail (error, TXC_RM_LOST, TXC_ERMFAIL, "the connection to the server was already lost");
}

const txc_rm_login_t *my_login (const txc_rm_t *rm, txc_rm_account_t account)
{
    ASSERT (account < TXC_RM_FIRST_KEY + rm->n_logins);
    return account < TXC_RM_FIRST_KEY ? NULL : &rm->logins[account - TXC_RM_FIRST_KEY];
}

txc_rm_status_t my_status (const txc_rm_conn_t *conn, int rc, txc_rm_error_t *error)
{
    if (rc == 0)
        return TXC_RM_OK;
    if (rc == MY_LOST)
        return TXC_RM_LOST;

    if (my_sql_lacks_setup (rc)) {
        txc_rm_error_t cause = *error;
        my_fail (error, TXC_RM_RETRY, TXC_ECONFIG,
                 "txcoord's tables, procedures or privileges are incomplete: run txctl setup%s (%s)",
                 my_login (conn->rm, conn->account) ? " with --account" : "", CUT (cause.text, 164));
        error->native = rc;
    }

    return TXC_RM_RETRY;
}

txc_rm_status_t my_status_of_table (const txc_rm_conn_t *conn, int rc, txc_rm_error_t *error)
{
    if (rc != MY_LOCK_WAIT_TIMEOUT)
        return my_status (conn, rc, error);
    return my_fail (error, TXC_RM_BLOCKED, TXC_ERM,
                    "either another session, probably a backup, locks the whole server (FLUSH TABLES WITH "
                    "READ LOCK), or one "
                    "such as OPTIMIZE TABLE has or waits for a lock on txcoord's tables: if this lasts, find "
                    "it with SHOW PROCESSLIST, and KILL it");
}

/* True for errors that make the connection unusable: those of the client library (a lost server, a protocol
 * out of step), and those after which the server closes the connection. */
static bool s_is_lost (unsigned int number)
{
    switch (number) {
    case 1053: /* shutdown in progress */
    case 1152: /* aborted connection */
    case 1153: /* packet too large: the server closes */
    case 1154:
    case 1155:
    case 1156:
    case 1157:
    case 1158:
    case 1159:
    case 1160:
    case 1161: /* reading and writing the network */
    case 1184: /* new aborted connection */
    case 1927: /* MariaDB: connection was killed */
    case 3169: /* MySQL: session was killed */
    case 4031: /* MySQL: disconnected for inactivity */
        return true;
    default:
        return (number >= S_CLIENT_FIRST && number <= S_CLIENT_LAST) ||
               (number >= S_MARIADB_CLIENT_FIRST && number <= S_MARIADB_CLIENT_LAST);
    }
}

/* True for the plugin's statements that mark or end a branch. */
static bool s_is_branch_control (const char *sql)
{
    static const char *const starts[] = {"XA ", "BEGIN NOT ATOMIC ", "CALL txcoord_"};
    for (size_t i = 0; i < sizeof starts / sizeof *starts; i++)
        if (strncmp (sql, starts[i], strlen (starts[i])) == 0)
            return true;
    return false;
}

/* The server has one number for all options that prevent a statement. */
static bool s_is_read_only (unsigned int number, const char *text)
{
    return number == S_OPTION_PREVENTS && strstr (text, "read-only");
}

/* Returns a better text for errors where the server's text does not say what to do.  A statement that ends a
 * branch waits only for locks on the whole server. */
static const char *s_explain (unsigned int number, const char *text, const char *context)
{
    if (number == S_NEW_COLUMNS)
        return s_new_columns;

    if (!s_is_branch_control (context))
        return text;
    if (number == MY_LOCK_WAIT_TIMEOUT)
        return "another session, probably a backup, locks the whole server (FLUSH TABLES WITH READ LOCK or "
               "BACKUP STAGE): let it end, or KILL it";
    if (s_is_read_only (number, text))
        return "the server is read-only: run SET GLOBAL read_only=0, or let the agent connect to the primary";
    return text;
}

/* The first words of a statement are enough.  An XID or a key would leave no room for the reason. */
static int s_context_size (const char *context)
{
    enum { CONTEXT_MAX = 40 };
    const char *xid = strstr (context, " X'");
    size_t size = xid ? (size_t) (xid - context) : strlen (context);
    if (s_is_branch_control (context) && strcspn (context, "(") < size)
        size = strcspn (context, "(");
    return size < CONTEXT_MAX ? (int) size : CONTEXT_MAX;
}

/* These servers name a constraint only in the error's text.  In the text of a duplicate, the user's value
 * comes first, and can contain quotes. */
static void s_find_constraint (const txc_rm_conn_t *conn, const char *text, txc_rm_error_t *error)
{
    enum {
        DUPLICATE = 1062,
        IS_REFERENCED = 1451,
        NO_PARENT = 1452,
        MYSQL_CHECK = 3819,
        MARIADB_CHECK = 4025
    };
    static const char keyword[] = "CONSTRAINT `";
    const char *name = NULL, *end = NULL;

    /* The server's messages in other languages can end with the value, and not with the key's name. */
    if (error->native == DUPLICATE && !strstr (text, "' for key '"))
        return;

    switch (error->native) {
    case DUPLICATE:
    case MYSQL_CHECK:
        name = end = strrchr (text, '\'');
        const char *stops =
            error->native == DUPLICATE && !conn->mariadb ? "'." : "'"; /* MySQL writes TABLE.KEY */
        while (name && name > text && !strchr (stops, name[-1]))
            name--;
        break;
    case IS_REFERENCED:
    case NO_PARENT:
    case MARIADB_CHECK:
        name = strstr (text, keyword);
        name = name ? name + strlen (keyword) : NULL;
        end = name ? strchr (name, '`') : NULL;
        break;
    default:
        break;
    }
    if (end)
        snprintf (error->constraint, sizeof error->constraint, "%.*s", (int) (end - name), name);
}

int my_take_error (txc_rm_conn_t *conn, unsigned int number, const char *sqlstate, const char *text,
                   const char *context, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);

    /* Without a number of the server, the state of the session is not known, so it counts as lost. */
    bool lost = number == 0 || s_is_lost (number);
    *error = (txc_rm_error_t){.code = lost ? TXC_ERMFAIL : TXC_ERM, .native = (int) number};

    /* The server's error has the general SQLSTATE HY000, and only its text says that the server is read-only.
     * s_explain replaces that text.  So the error gets the standard code for "read-only SQL transaction",
     * which is retryable. */
    if (s_is_branch_control (context) && s_is_read_only (number, text))
        sqlstate = "25006";
    copy_text (error->sqlstate, sizeof error->sqlstate, sqlstate);
    s_find_constraint (conn, text, error);
    cut_format (error->text, sizeof error->text, "%.*s%s%s", s_context_size (context), context,
                *context ? ": " : "", s_explain (number, text, context));

    if (!lost)
        return (int) number;

    conn->lost = true;
    if (my_info (conn->my).socket < 0)
        waiting_release (conn->wire);
    return MY_LOST;
}

int my_error (txc_rm_conn_t *conn, const char *context, txc_rm_error_t *error)
{
    return my_take_error (conn, mysql_errno (conn->my), mysql_sqlstate (conn->my), mysql_error (conn->my),
                          context, error);
}

/* --- what the server reports beside its answers ----------------------------------- */

void my_note_dirt (txc_rm_conn_t *conn, my_dirt_t dirt)
{
    if (conn->dirt < dirt)
        conn->dirt = dirt;
}

void my_note_writes (txc_rm_conn_t *conn, my_writes_t writes)
{
    if (conn->writes < writes)
        conn->writes = writes;
}

/* Finds a report of this type in the last answer.  The status must be tested first, because within a chain
 * the client library would repeat the report of an earlier answer. */
static bool s_find_report (txc_rm_conn_t *conn, enum enum_session_state_type type, const char **text,
                           size_t *size)
{
    if (!(my_info (conn->my).status & SERVER_SESSION_STATE_CHANGED))
        return false;
    return mysql_session_track_get_first (conn->my, type, text, size) == 0;
}

static void s_note_session_change (txc_rm_conn_t *conn)
{
    const char *text;
    size_t size;
    if (s_find_report (conn, SESSION_TRACK_STATE_CHANGE, &text, &size))
        conn->dirt = MY_DIRTY;
    if (conn->mariadb && s_find_report (conn, SESSION_TRACK_SYSTEM_VARIABLES, &text, &size) &&
        size == strlen ("unique_checks") && memcmp (text, "unique_checks", size) == 0 &&
        conn->bulk == MY_BULK_NONE)
        conn->bulk = MY_BULK_UNWITNESSED;
}

/* The server reports the state of a transaction as eight letters; see session_track_transaction_info in its
 * manual. */
static void s_note_transaction_state (txc_rm_conn_t *conn)
{
    enum { TRANSACTION = 0, UNTRANSACTIONAL_WRITE = 3, TRANSACTIONAL_WRITE = 4, UNSAFE = 5, N_LETTERS = 8 };
    const char *state;
    size_t size;
    if (!s_find_report (conn, SESSION_TRACK_TRANSACTION_STATE, &state, &size) || size != N_LETTERS)
        return;
    conn->awaits_report = false;

    /* "Unsafe" means unsafe to repeat on a replica, such as GET_LOCK, a sequence, or LIMIT. */
    if (state[UNSAFE] == 's')
        my_note_dirt (conn, MY_MAYBE_DIRTY);

    if (state[UNTRANSACTIONAL_WRITE] == 'w' && conn->engines == MY_ENGINES_SAFE)
        conn->engines = MY_ENGINES_SUSPECT;
    if (state[UNTRANSACTIONAL_WRITE] == 'w' || state[TRANSACTIONAL_WRITE] == 'W')
        my_note_writes (conn, MY_WROTE_MAYBE);
    else if (conn->writes <= MY_WROTE_NOTHING)
        conn->writes = state[TRANSACTION] == 'T' ? MY_WROTE_NOTHING : MY_WROTE_UNKNOWN;
}

void my_note_state (txc_rm_conn_t *conn)
{
    s_note_session_change (conn);
    s_note_transaction_state (conn);
}

/* --- one statement ------------------------------------------------------------------ */

/* The query that cleans a session fails if it finds something that it cannot remove (session.c). */
static void s_read_cleaning (txc_rm_conn_t *conn)
{
    txc_rm_error_t error;
    if (my_read (conn, "", &error) != 0)
        conn->dirt = MY_DIRTY;
    if (conn->dirt == MY_DIRTY)
        return;

    /* The branch has left the session clean, so its new texts need no check next time. */
    for (uint32_t i = 0; i < conn->n_texts; i++)
        conn->harmless[conn->texts[i] % MY_TEXTS_MAX] = conn->texts[i];
}

void my_session_enter (txc_rm_conn_t *conn, my_session_state_t state)
{
    if (conn->session_state == MY_SESSION_CLEANING && !conn->lost)
        s_read_cleaning (conn);
    conn->session_state = state;
}

int my_send (txc_rm_conn_t *conn, const char *sql, size_t size, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    if (conn->lost) {
        my_fail_lost (error);
        return MY_LOST;
    }

    my_thread_begin();

    /* Answers come in order, so the answer to the cleaning query must be read first. */
    if (conn->session_state == MY_SESSION_CLEANING)
        my_session_enter (conn, MY_SESSION_LEFT);

    if (!conn->lost && mysql_send_query (conn->my, sql, (unsigned long) size) == 0)
        return 0;

    my_error (conn, "", error);
    conn->lost = true; /* a part of the statement may have been sent, so the connection is unusable */
    return MY_LOST;
}

int my_read (txc_rm_conn_t *conn, const char *context, txc_rm_error_t *error)
{
    if (mysql_read_query_result (conn->my) != 0)
        return my_error (conn, context, error);

    /* The marker's procedure is in another database, to which the server switches for the call.  It reports
     * that as a change of the session.  The report is ignored, unless an earlier answer with rows has
     * withheld its own, which this one then includes. */
    bool is_only_about_marker = !conn->awaits_report && strstr (context, "CALL txcoord_");
    if (!is_only_about_marker && strcmp (context, MY_REPORTS_ON) != 0)
        s_note_session_change (conn);
    s_note_transaction_state (conn);

    for (;;) {
        MYSQL_RES *rows = mysql_use_result (conn->my);
        while (rows && mysql_fetch_row (rows) != NULL)
            continue;
        int rc = mysql_errno (conn->my) ? my_error (conn, context, error) : 0;
        if (rows)
            mysql_free_result (rows);
        if (rc != 0)
            return rc;
        int next = mysql_next_result (conn->my);
        if (next != 0)
            return next > 0 ? my_error (conn, context, error) : 0;
    }
}

int my_run (txc_rm_conn_t *conn, txc_rm_error_t *error, const char *format, ...)
{
    char sql[S_STATEMENT_SIZE];
    va_list args;
    va_start (args, format);
    int size = vsnprintf (sql, sizeof sql, format, args);
    va_end (args);
    ASSERT (size > 0 && (size_t) size < sizeof sql);

    int rc = my_send (conn, sql, (size_t) size, error);
    return rc ? rc : my_read (conn, sql, error);
}

/* --- several statements ------------------------------------------------------------------ */

int my_read_all (txc_rm_conn_t *conn, int n, const char *const *sqls, int *rcs, txc_rm_error_t *error)
{
    bool failed = false;
    for (int i = 0; i < n; i++) {
        txc_rm_error_t one;
        rcs[i] = my_read (conn, sqls[i], &one);
        if (rcs[i] != 0 && !failed) {
            *error = one;
            failed = true;
        }
        if (rcs[i] == MY_LOST)
            return MY_LOST;
    }
    return 0;
}

#if MY_PIPELINE
int my_batch_ahead (txc_rm_conn_t *conn, int n, bool ahead, const char *const *sqls, int *rcs,
                    txc_rm_error_t *error)
{
    for (int i = 0; i < n + ahead; i++)
        if (my_send (conn, sqls[i], strlen (sqls[i]), error) != 0)
            return MY_LOST;
    return my_read_all (conn, n, sqls, rcs, error);
}
#else
int my_batch_ahead (txc_rm_conn_t *conn, int n, bool ahead, const char *const *sqls, int *rcs,
                    txc_rm_error_t *error)
{
    int failed = 0;
    (void) ahead;
    for (int i = 0; i < n; i++) {
        rcs[i] = failed ? failed : my_run (conn, error, "%s", sqls[i]);
        failed = rcs[i];
        if (failed == MY_LOST)
            return MY_LOST;
    }
    return 0;
}
#endif

int my_batch (txc_rm_conn_t *conn, int n, const char *const *sqls, int *rcs, txc_rm_error_t *error)
{
    return my_batch_ahead (conn, n, false, sqls, rcs, error);
}

/* --- queries ---------------------------------------------------------------------------- */

static bool s_has_shape (MYSQL_RES *rows, const char *shape)
{
    if (!shape_allows_counts (shape, (size_t) mysql_num_rows (rows), mysql_num_fields (rows)))
        return false;

    size_t n_columns = shape_columns (shape);
    for (MYSQL_ROW values; (values = mysql_fetch_row (rows)) != NULL;) {
        const unsigned long *sizes = mysql_fetch_lengths (rows);
        for (size_t i = 0; i < n_columns; i++)
            if (!shape_allows_value (shape, i, values[i], sizes[i]))
                return false;
    }
    return true;
}

int my_take_rows (txc_rm_conn_t *conn, MYSQL_RES *rows, const char *shape, my_row_fn *row, void *arg,
                  txc_rm_error_t *error)
{
    if (!s_has_shape (rows, shape))
        return my_take_error (conn, 0, "", SHAPE_WRONG_TEXT, "", error);

    mysql_data_seek (rows, 0);
    for (MYSQL_ROW values; (values = mysql_fetch_row (rows)) != NULL;)
        row (arg, values, mysql_fetch_lengths (rows));
    return 0;
}

int my_query (txc_rm_conn_t *conn, const char *sql, const char *shape, my_row_fn *row, void *arg,
              txc_rm_error_t *error)
{
    int rc = my_send (conn, sql, strlen (sql), error);
    if (rc != 0)
        return rc;

    if (mysql_read_query_result (conn->my) != 0)
        return my_error (conn, sql, error);
    MYSQL_RES *rows = mysql_store_result (conn->my);
    if (!rows && mysql_errno (conn->my) != 0) /* an error can follow the columns, such as a lock time-out */
        return my_error (conn, sql, error);
    if (!rows) {
        my_error (conn, sql, error);
        conn->lost = true; /* this query always returns rows, so the connection is out of step */
        return MY_LOST;
    }

    rc = my_take_rows (conn, rows, shape, row, arg, error);
    mysql_free_result (rows);
    if (rc != 0 || conn->lost || !mysql_more_results (conn->my))
        return rc;

    /* The rows of a procedure are followed by its status. */
    if (mysql_next_result (conn->my) != 0)
        return my_error (conn, sql, error);

    bool is_end = mysql_field_count (conn->my) == 0 && !mysql_more_results (conn->my);
    return is_end ? 0 : my_take_error (conn, 0, "", SHAPE_WRONG_TEXT, "", error);
}

int my_queryf (txc_rm_conn_t *conn, const char *shape, my_row_fn *row, void *arg, txc_rm_error_t *error,
               const char *format, ...)
{
    char sql[S_STATEMENT_SIZE];
    va_list args;
    va_start (args, format);
    int size = vsnprintf (sql, sizeof sql, format, args);
    va_end (args);
    ASSERT (size > 0 && (size_t) size < sizeof sql);

    return my_query (conn, sql, shape, row, arg, error);
}

void my_append (buffer_t *sql, const char *format, ...)
{
    char part[S_STATEMENT_SIZE];
    va_list args;
    va_start (args, format);
    int size = vsnprintf (part, sizeof part, format, args);
    va_end (args);
    ASSERT (size >= 0 && (size_t) size < sizeof part);
    buffer_add (sql, part, (size_t) size + 1);
    sql->size--; /* the next part replaces the NUL byte */
}

void my_append_text (buffer_t *sql, const char *text)
{
    buffer_add (sql, text, strlen (text) + 1);
    sql->size--;
}

void my_append_hex (buffer_t *sql, const char *bytes, size_t size)
{
    static const uint8_t digits[] = "0123456789abcdef";
    my_append_text (sql, "X'");
    uint8_t *at = buffer_extend (sql, 2 * size);
    for (size_t i = 0; i < size; i++) {
        *at++ = digits[(unsigned char) bytes[i] >> 4];
        *at++ = digits[bytes[i] & 15];
    }
    my_append_text (sql, "'");
}

typedef struct s_first {
    char *value;
    size_t size;
    bool seen;
} s_first_t;

static void s_first_row (void *arg, char **values, const unsigned long *sizes)
{
    s_first_t *first = arg;
    (void) sizes;
    if (!first->seen)
        copy_text (first->value, first->size, values[0]);
    first->seen = true;
}

int my_value (txc_rm_conn_t *conn, const char *sql, char *value, size_t size, txc_rm_error_t *error)
{
    s_first_t first = {value, size, false};
    value[0] = '\0';
    return my_query (conn, sql, "*T", s_first_row, &first, error);
}
