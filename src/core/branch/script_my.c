/* SPDX-License-Identifier: Apache-2.0 */
/*
 * script_my.c - the SQL of an enlisted branch in MariaDB and MySQL.
 *
 * The branch inserts its marker right after XA START, because the agent finds
 * the branch's session by this row.  The application cannot separate the marker
 * from its work: the server refuses COMMIT, ROLLBACK and DDL inside a branch
 * (1399), and XA END fails unless the library's branch is still the active one.
 * A READ ONLY branch can insert no marker.  It cannot write either, so it is
 * never prepared.
 *
 * A called service that has only read is not prepared either, because that would keep its locks, and in
 * MariaDB cost its connection.  The session's counters of changed rows show this.
 *
 * A serializable reader is prepared, because it would lose its locks with its connection.  So it is begun
 * READ WRITE, and the same counters show whether it has only read.  Only the root of a read-only transaction
 * needs none of this: it votes after the last statement and the last prepare of a writer.
 *
 * A failed statement of the application follows the server's own rule: the server undoes
 * this statement, and the branch can commit the others.  But InnoDB can also undo the whole branch and leave
 * it active, and no rollback undoes a write to a table without transactions.  So a procedure checks for both
 * before the vote, and the script reads the warnings of each rollback.
 *
 * The procedures have a database of their own.  Its name comes from the directory.  The script must not look
 * it up: in MySQL a query of information_schema fixes the transaction's snapshot, and the application would
 * then not see what was committed while it waited for its first lock.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/quote.h"
#include "core/branch/script.h"
#include "dialect/group_name.h"

enum {
    TRIES = 3,
    WARNINGS_MAX = 8 /* so many of one statement are read */
};

enum {
    SHUTDOWN = 1053,         /* ER_SERVER_SHUTDOWN */
    SYNTAX_ERROR = 1064,     /* ER_PARSE_ERROR */
    SERVER_READ_ONLY = 1290, /* ER_OPTION_PREVENTS_STATEMENT */
    XA_NOTA = 1397,          /* ER_XAER_NOTA */
    XA_RMFAIL = 1399,        /* ER_XAER_RMFAIL */
    XA_OUTSIDE = 1400,       /* ER_XAER_OUTSIDE */
    XA_RBROLLBACK = 1402,    /* ER_XA_RBROLLBACK */
    XA_DUPID = 1440,         /* ER_XAER_DUPID */
    IN_TRANSACTION = 1568,   /* ER_CANT_CHANGE_TX_CHARACTERISTICS */
    XA_RBTIMEOUT = 1613,     /* ER_XA_RBTIMEOUT */
    XA_RBDEADLOCK = 1614,    /* ER_XA_RBDEADLOCK */
    IS_READ_ONLY = 1792,     /* ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION */
    KILLED = 1927,           /* ER_CONNECTION_KILLED */
    OUT_OF_SYNC = 2014,      /* CR_COMMANDS_OUT_OF_SYNC: the client library has sent nothing */
    WAS_IDLE = 4031          /* MySQL's ER_CLIENT_INTERACTION_TIMEOUT */
};

/* Each state names the step whose reply comes next. */
enum {
    STEP_START = 1, /* XA START, and the marker */
    STEP_SERVER,    /* asks whether the agent holds its lock on this server */
    STEP_ORDER,     /* the same, after the lock of my_sql_order_lock was not held */
    STEP_VERB,      /* ends with XA PREPARE, XA COMMIT, or XA ROLLBACK of a prepared branch */
    STEP_WARNING,
    STEP_LAST_WARNING, /* one of the application's last statement */
    STEP_CLEAR_WARNINGS,
    STEP_LAST_CHECK, /* the same as the next step, after txcoord_check_branch */
    STEP_ABANDON,    /* XA END before a rollback; the rollback follows in any case */
    STEP_ROLLBACK,
    STEP_KILL,
    STEP_COUNT,            /* asks how many rows the session has changed */
    STEP_WRITES,           /* asks how many tables the branch has opened for writing */
    STEP_IS_DETACHED,      /* has MySQL freed the session of a callee's prepared branch? */
    STEP_ROLLBACK_WARNING, /* these last two follow a rollback that has succeeded */
    STEP_CHECK_ROLLBACK
};

static const char s_not_served[] = "the agent does not serve the database on the server of this connection "
                                   "now: try again, or connect to the agent's server";
static const char s_needs_setup[] =
    "this account may not enlist: an administrator must run txctl setup with the URL of this "
    "database, and the grants that it prints. Then connect again";
static const char s_other_database[] =
    "the connection leads to another database than the resource manager's: "
    "connect to the server of the agent";

static bool s_is_true (const txc_sql_reply_t *reply, int column)
{
    return strcmp (reply->values[column], "1") == 0;
}

/* True if the reply shows that the statement has not reached the procedures of the agent's database. */
static bool s_is_misplaced (const txc_sql_reply_t *reply)
{
    return reply->native == MY_NOT_SERVED || reply->native == MY_OTHER_DATABASE ||
           my_sql_lacks_setup (reply->native);
}

/* Keeps the reason why a procedure has failed, with advice if the server's own text has none. */
static void s_set_reason_procedure (script_t *self, const txc_sql_reply_t *reply)
{
    if (reply->native == MY_NOT_SERVED)
        script_set_reason (self, TXC_ENOTREADY, NULL, s_not_served);
    else if (reply->native == MY_OTHER_DATABASE)
        script_set_reason (self, TXC_EINVAL, NULL, s_other_database);
    else if (reply->native == MY_NOT_LOGGED)
        script_set_reason (self, TXC_EINVAL, reply, NULL);
    else if (my_sql_lacks_setup (reply->native))
        script_set_reason (self, TXC_ECONFIG, reply, s_needs_setup);
    else
        script_set_reason (self, TXC_ERM, reply, NULL);
}

/* True if the reply shows that the library's branch is not the connection's active transaction. */
static bool s_is_gone (const txc_sql_reply_t *reply)
{
    return reply->native == XA_NOTA || reply->native == XA_RMFAIL || reply->native == XA_OUTSIDE ||
           reply->native == MY_NO_MARKER;
}

static bool s_is_rollback (const txc_sql_reply_t *reply)
{
    return reply->native == XA_RBROLLBACK || reply->native == XA_RBTIMEOUT || reply->native == XA_RBDEADLOCK;
}

static my_marking_t s_marking (const script_t *self)
{
    uint64_t lock = self->keeps_order ? my_sql_order_lock (self->lock) : self->lock;
    return (my_marking_t){self->my.schema, self->database, lock, self->key, self->proof.marker};
}

/* True if the branch must be prepared even if it only reads. */
static bool s_prepares_reader (const script_t *self)
{
    return self->keeps_order && !self->is_read_only_root;
}

/* True if the session's counters must show later whether the branch has written. */
static bool s_counts_changes (const script_t *self)
{
    return self->is_callee || (self->connection.read_only && s_prepares_reader (self));
}

/* True if the server has not answered, or is ending the session.  The statement may have been done. */
static bool s_is_lost (const txc_sql_reply_t *reply)
{
    int number = reply->native;
    bool is_from_client_library = number / 1000 == 2 || number / 1000 == 5;
    bool ends_session = number == SHUTDOWN || number == KILLED || number == WAS_IDLE;
    return reply->lost || is_from_client_library || ends_session || strncmp (reply->sqlstate, "08", 2) == 0;
}

/* Makes a step of these statements.  MariaDB gets all of them as one. */
static void s_send (script_t *self, int state, const my_steps_t *steps)
{
    script_step (self, state);
    if (!self->my.is_mariadb || steps->n == 1) {
        for (int i = 0; i < steps->n; i++)
            script_add_text (self, steps->sqls[i]);
        return;
    }

    char sql[MY_JOINED_SIZE];
    my_sql_join (steps, sql);
    script_add_text (self, sql);
}

static void s_send_xa (script_t *self, int state, const char *verb, const char *option)
{
    script_step (self, state);
    script_add (self, "XA %s %s%s", verb, self->my.xid, option);
    self->step.is_last = state == STEP_VERB;
}

static void s_ask_warning (script_t *self, int state)
{
    script_step (self, state);
    script_add (self, "SHOW WARNINGS LIMIT %d, 1", self->my.warnings++);
}

/* Returns the number in a reply to s_ask_warning, or 0 if there is no further warning. */
static int s_warning_number (const txc_sql_reply_t *reply)
{
    return script_ok (reply) && reply->n_values > 1 ? atoi (reply->values[1]) : 0;
}

/* --- what a rollback has left ------------------------------------------------------------------------- */

/* The server no longer has the branch, and nothing of it is left. */
static void s_end_clean (script_t *self)
{
    if (self->op == SCRIPT_BEGIN)
        script_end (self, WORK_ERROR);
    else if (self->op == WORK_PREPARE || self->op == WORK_COMMIT_ONE_PHASE)
        script_end (self, WORK_ROLLED_BACK);
    else {
        self->done.is_cause = self->gone;
        script_end (self, WORK_OK);
    }
}

static void s_end_lasting (script_t *self)
{
    if (self->my.lasting == LASTING_PROVEN)
        script_end_mixed (self, HEUR_MIXED, MY_SQL_LASTING_TEXT ("has"));
    else
        script_end_mixed (self, HEUR_HAZARD, MY_SQL_LASTING_TEXT ("may have"));
    self->done.error.native = MY_INCOMPLETE_ROLLBACK;
}

/* Ends the script with what is known, because the server can tell no more. */
static void s_end_as_known (script_t *self)
{
    if (self->my.lasting >= LASTING_WARNED)
        s_end_lasting (self);
    else
        s_end_clean (self);
}

static void s_read_rollback_warning (script_t *self, const txc_sql_reply_t *reply)
{
    if (s_warning_number (reply) == MY_INCOMPLETE_ROLLBACK)
        self->my.lasting = LASTING_WARNED;

    bool has_lost_warnings = self->gone && self->my.lasting == LASTING_UNKNOWN;
    if (!has_lost_warnings && self->my.lasting != LASTING_WARNED) {
        s_end_as_known (self);
        return;
    }

    my_steps_t steps = {0};
    my_sql_check_rollback (&steps, self->my.schema, !has_lost_warnings, self->key.token,
                           self->now_ms - self->began_ms);
    s_send (self, STEP_CHECK_ROLLBACK, &steps);
}

/* Reads the reply to one of the two steps that follow a rollback. */
static void s_rollback_examined (script_t *self, const txc_sql_reply_t *reply)
{
    self->is_reusable = !s_is_lost (reply);
    if (!self->is_reusable)
        s_end_as_known (self);
    else if (self->state == STEP_ROLLBACK_WARNING)
        s_read_rollback_warning (self, reply);
    else if (reply->native == MY_LASTING_WRITE) {
        self->my.lasting = LASTING_PROVEN;
        s_end_lasting (self);
    } else if (reply->native == MY_POSSIBLE_LASTING_WRITE)
        s_end_lasting (self);
    else if (script_ok (reply))
        s_end_clean (self);
    else
        s_end_as_known (self);
}

/* Continues when the server no longer has the branch.  A branch without a marker has not written. */
static void s_examine_rollback (script_t *self)
{
    if (self->op == SCRIPT_BEGIN || !self->my.marked || self->my.lasting == LASTING_PROVEN) {
        self->is_reusable = true;
        s_end_as_known (self);
        return;
    }
    self->my.warnings = 0;
    s_ask_warning (self, STEP_ROLLBACK_WARNING);
}

/* --- rolling an open branch back ---------------------------------------------------------------------- */

static void s_abandon (script_t *self)
{
    s_send_xa (self, STEP_ABANDON, "END", "");
}

/* Does the same for a branch that seems active.  Only an active branch can show that it has not used Aria. */
static void s_check_and_abandon (script_t *self)
{
    if (!self->my.is_mariadb || self->my.lasting != LASTING_UNKNOWN) {
        s_abandon (self);
        return;
    }

    my_steps_t steps = {};
    my_sql_check_branch (&steps, self->my.schema, &self->key);
    my_sql_end (&steps, self->my.xid);
    s_send (self, STEP_LAST_CHECK, &steps);
}

/* If the server has rolled the branch back by itself, only the warnings of the failed statement tell why, and
 * whether a write has stayed.  XA END would replace them. */
static void s_read_last_warning (script_t *self, const txc_sql_reply_t *reply)
{
    int number = s_warning_number (reply);
    if (my_sql_may_roll_back (number))
        self->my.lasting = LASTING_UNWARNED;

    if (number == MY_INCOMPLETE_ROLLBACK && self->my.lasting == LASTING_UNWARNED) {
        self->my.lasting = LASTING_WARNED;
        s_abandon (self);
    } else if (number == MY_INCOMPLETE_ROLLBACK) {
        /* This warning of ROLLBACK TO proves nothing, and would stay until a statement uses a table. */
        script_step (self, STEP_CLEAR_WARNINGS);
        script_add (self, "DO (SELECT 1 FROM (SELECT 1) t)");
    } else if (number && self->my.warnings < WARNINGS_MAX)
        s_ask_warning (self, STEP_LAST_WARNING);
    else {
        if (number) /* The unread warnings are as good as lost. */
            self->my.lasting = LASTING_UNKNOWN;
        s_check_and_abandon (self);
    }
}

/* A server that has become read-only, as in a switchover, refuses to end a branch that has written.  The
 * session would keep the branch and its locks, and answer a pool's ping, but could never be enlisted again.
 * So the script ends the session. */
static void s_end_session (script_t *self, const txc_sql_reply_t *reply)
{
    script_set_reason (self, TXC_ERMFAIL, reply, NULL);
    script_step (self, STEP_KILL);
    script_add (self, "KILL CONNECTION CONNECTION_ID()");
}

static void s_abandoned (script_t *self, const txc_sql_reply_t *reply)
{
    if (script_ok (reply))
        self->may_have_ended = false; /* the branch was still active, so no commit has reached it */
    if (self->op == WORK_ROLLBACK || self->done.error.native == MY_UNDONE)
        self->gone = s_is_gone (reply);
    if (s_is_rollback (reply)) { /* Only MySQL tells why it has rolled the branch back. */
        script_set_reason (self, TXC_EBRANCH, reply, NULL);
        self->gone = true;
    }
    s_send_xa (self, STEP_ROLLBACK, "ROLLBACK", "");
}

static void s_end_rolled_back (script_t *self, const txc_sql_reply_t *reply)
{
    /* Nothing of the branch is committed, so another try is safe. */
    if (self->gone && !s_is_gone (reply) && self->done.error.code != TXC_EBRANCH) {
        self->done.error.code = TXC_OK;
        script_set_reason (
            self, TXC_EBRANCH, NULL,
            "the enlisted branch was no longer active: the server had rolled it back, as after "
            "a deadlock, or the application had run XA END");
    }

    /* The server does not know a committed branch either. */
    if (self->op == WORK_COMMIT_ONE_PHASE && self->may_have_ended && reply->native == XA_NOTA)
        script_end_reusable (self, WORK_LOST);
    else
        s_examine_rollback (self);
}

/* The server keeps a branch that it has rolled back by itself, as after a deadlock.  So if the branch was not
 * active, and the first XA ROLLBACK does not find it either, the application has ended it. */
static void s_rollback_answered (script_t *self, const txc_sql_reply_t *reply)
{
    if (self->gone && self->tries == 0 && s_is_gone (reply))
        script_end_mixed (
            self, HEUR_HAZARD,
            "the application has ended the enlisted branch, with its own XA statements, a reset "
            "or a new session: its work in this database may be committed, so look at the data");
    else if (script_ok (reply) || s_is_rollback (reply) || reply->native == XA_NOTA)
        s_end_rolled_back (self, reply);
    else if (reply->native == SERVER_READ_ONLY)
        s_end_session (self, reply);
    else if (++self->tries < TRIES)
        s_abandon (self);
    else
        script_end (self, WORK_LOST);
}

/* --- beginning ------------------------------------------------------------------------------------------ */

static void s_ask_count (script_t *self)
{
    script_step (self, STEP_COUNT);
    script_add (
        self,
        "SELECT SUM(CAST(VARIABLE_VALUE AS UNSIGNED)) FROM %s"
        " WHERE VARIABLE_NAME IN ('Handler_write', 'Handler_update', 'Handler_delete') HAVING COUNT(*) = 3",
        self->my.is_mariadb ? "information_schema.SESSION_STATUS" : "performance_schema.session_status");
}

/* Returns 0 if the server does not tell the count.  A real one includes the marker. */
static uint64_t s_read_count (const txc_sql_reply_t *reply)
{
    return script_ok (reply) && reply->n_values > 0 ? strtoull (reply->values[0], NULL, 10) : 0;
}

static void s_begun (script_t *self, bool marked)
{
    self->my.marked = marked;
    self->my.tested_lock = self->lock;
    self->my.changes = 0;
    if (s_counts_changes (self) && marked)
        s_ask_count (self);
    else
        script_end (self, WORK_OK);
}

/* These are the columns of the reply to s_ask_server. */
enum { SERVER_HAS_LOCK, SERVER_ACCOUNT, SERVER_ROLE, SERVER_DATABASE, SERVER_SCHEMA };

/* Asks whether the agent holds its lock on this server, and for the facts that the advice needs.  The last
 * column equals the script's schema if the connection's database has the name of the resource manager's. */
static void s_ask_server (script_t *self, int state)
{
    script_step (self, state);
    script_add (self,
                "SELECT IS_USED_LOCK(" MY_SERVER_LOCK ") IS NOT NULL, CURRENT_USER(), "
                "NULLIF(CURRENT_ROLE(), 'NONE'), DATABASE(), "
                "CONCAT('`txcoord_', LEFT(SHA2(DATABASE(), 256), 16), '`')",
                (int64_t) self->lock);
}

static bool s_has_database_of_rm (const script_t *self, const txc_sql_reply_t *reply)
{
    return strcmp (reply->values[SERVER_SCHEMA], self->my.schema) == 0;
}

/* Writes the advice with the statements that grant the group.  Returns false if they may be wrong or do not
 * fit, because an administrator will run them as they are.  The account cannot see whether the setup has
 * added a number to the group's name, so the advice also refers to the setup's output. */
static bool s_write_grants (const script_t *self, const txc_sql_reply_t *reply, char text[TEXT_MAX + 1])
{
    const char *database = reply->values[SERVER_DATABASE], *user = reply->values[SERVER_ACCOUNT];
    const char *at = strrchr (user, '@');
    if (!s_has_database_of_rm (self, reply) || !at || strchr (user, '\\'))
        return false;
    if (*reply->values[SERVER_ROLE]) /* SET DEFAULT ROLE would take this role away. */
        return false;
    char group[GROUP_NAME_SIZE];
    group_default_name (group, database);
    if (strcmp (group + strlen (GROUP_PREFIX), database) != 0) /* Another database may have got this name. */
        return false;

    char name[TXC_SQL_VALUE_SIZE], account[TEXT_MAX + 1];
    snprintf (name, sizeof name, "%.*s", (int) (at - user), user);
    snprintf (account, sizeof account, "%s@%s", QUOTE (MY_STRING, name), QUOTE (MY_STRING, at + 1));
    int size = snprintf (text, TEXT_MAX + 1,
                         "this account may not enlist. As the account that set the database up, run: "
                         "GRANT %s TO %s; SET DEFAULT ROLE %s %s %s; and connect again. "
                         "If the setup printed another role, use it",
                         group, account, group, self->my.is_mariadb ? "FOR" : "TO", account);
    return size <= TEXT_MAX;
}

/* The answer only explains why the procedure could not be called. */
static void s_server_answered (script_t *self, const txc_sql_reply_t *reply)
{
    char grants[TEXT_MAX + 1];
    if (!script_ok (reply))
        script_set_reason (self, TXC_ERM, reply, NULL);
    else if (self->state == STEP_ORDER && s_is_true (reply, SERVER_HAS_LOCK))
        script_set_reason (self, TXC_EBRANCH, NULL, MY_SQL_NO_ORDER_TEXT);
    else if (s_is_true (reply, SERVER_HAS_LOCK))
        script_set_reason (self, TXC_ECONFIG, NULL,
                           s_write_grants (self, reply, grants) ? grants : s_needs_setup);
    else if (self->state == STEP_ORDER ||
             s_has_database_of_rm (self, reply)) /* The agent may be restarting. */
        script_set_reason (self, TXC_ENOTREADY, NULL, s_not_served);
    else
        script_set_reason (self, TXC_EINVAL, NULL, s_other_database);
    s_abandon (self);
}

/* The procedure tests the lock before it inserts the marker, so a READ ONLY branch has passed that test. */
static void s_marked (script_t *self, const txc_sql_reply_t *reply)
{
    if (reply->native == IS_READ_ONLY && s_prepares_reader (self)) {
        script_set_reason (
            self, TXC_EREFUSED, NULL,
            "a serializable branch inserts a marker, but this session is READ ONLY: use another "
            "connection, and begin the transaction with the option read_only");
        s_abandon (self);
    } else if (script_ok (reply) || reply->native == IS_READ_ONLY)
        s_begun (self, script_ok (reply));
    else if (my_sql_lacks_setup (reply->native))
        s_ask_server (self, STEP_SERVER);
    else if (reply->native == MY_NOT_SERVED && self->keeps_order)
        s_ask_server (self, STEP_ORDER);
    else {
        s_set_reason_procedure (self, reply);
        s_abandon (self);
    }
}

static void s_send_start (script_t *self)
{
    my_steps_t steps = {0};
    my_marking_t marking = s_marking (self);
    if (self->connection.read_only && s_prepares_reader (self))
        my_sql_read_write (&steps);
    else if (self->connection.read_only)
        my_sql_read_only (&steps);
    my_sql_start (&steps, self->my.xid, (int) self->connection.isolation);
    if (self->keeps_order && self->is_read_only_root) /* Its marker is refused. */
        my_sql_begin_serializable (&steps, self->my.schema);
    my_sql_mark (&steps, &marking, false);
    s_send (self, STEP_START, &steps);
    self->step.is_last = !s_counts_changes (self);
}

static void s_start (script_t *self)
{
    /* Only MariaDB and MySQL have a database for txcoord's procedures.  For any other server, this is the
     * quoted empty name. */
    if (strcmp (self->my.schema, "``") == 0)
        script_refuse (self, TXC_EINVAL, NULL,
                       "the resource manager is no database of MariaDB or MySQL: check the name that the "
                       "connection is enlisted under");
    else
        s_send_start (self);
}

/* True if the connection is in a transaction of the application's own, or in another branch. */
static bool s_is_busy (const txc_sql_reply_t *reply)
{
    return reply->native == XA_OUTSIDE || reply->native == XA_RMFAIL || reply->native == IN_TRANSACTION;
}

static void s_started (script_t *self, const txc_sql_reply_t *reply)
{
    if (s_is_busy (reply))
        script_refuse (self, TXC_EPROTO, reply, SCRIPT_IS_BUSY);
    else if (reply->native == XA_DUPID) /* a rollback by name would end the other branch */
        script_refuse (self, TXC_ERM, reply, NULL);
    else if (reply->native == SYNTAX_ERROR && self->my.is_mariadb) {
        /* The connection may lead to a server of MySQL, which lacks MariaDB's compound statements. */
        self->my.is_mariadb = false;
        s_start (self);
    } else
        s_marked (self, reply);
}

static void s_begin (script_t *self, const txc_sql_reply_t *reply)
{
    if (self->state == 0)
        s_start (self);
    else if (self->state == STEP_START)
        s_started (self, reply);
    else if (self->state == STEP_COUNT) {
        self->my.changes = s_read_count (reply);
        script_end (self, WORK_OK);
    } else
        s_server_answered (self, reply);
}

/* --- preparing, and committing in one phase ------------------------------------------------------ */

static bool s_is_read_only (const script_t *self)
{
    return !self->my.marked;
}

/* Sends a prepare or a one-phase commit.  The counters of a reader can miss a DELETE of all rows in a table
 * without transactions, so it is checked, too. */
static void s_send_end (script_t *self)
{
    my_steps_t steps = {0};
    my_marking_t marking = s_marking (self);
    bool changes_marker = self->op == WORK_COMMIT_ONE_PHASE && self->my.marked;
    if (changes_marker)
        my_sql_mark_alone (&steps, &marking, self->my.commits_alone);
    else if (self->my.marked || self->my.changes > 0)
        my_sql_check_branch (&steps, self->my.schema, &self->key);

    if (self->op == WORK_COMMIT_ONE_PHASE)
        my_sql_commit_one_phase (&steps, self->my.xid, changes_marker && self->my.commits_alone);
    else {
        my_sql_prepare (&steps, self->my.xid);
        if (s_is_read_only (self))
            /* A READ ONLY branch is never prepared, so XA PREPARE is dropped.  XA END alone shows that the
             * branch is still the active one. */
            steps.n--;
    }

    s_send (self, STEP_VERB, &steps);
    self->step.is_last = true;
    self->may_have_ended = true;
    self->my.warnings = 0;
}

static void s_ended (script_t *self)
{
    if (self->op == WORK_PREPARE && s_is_read_only (self)) {
        script_end (self, WORK_READ_ONLY);
        return;
    }
    self->done.marked = self->my.marked;
    self->done.lock = self->my.tested_lock;

    /* A prepared branch can stay bound to its session. */
    self->is_reusable = self->op == WORK_COMMIT_ONE_PHASE;
    if (!self->is_callee || self->my.is_mariadb) {
        script_end (self, WORK_OK);
        return;
    }
    script_step (self, STEP_IS_DETACHED);
    script_add (self, "SELECT @@xa_detach_on_prepare + 0");
}

/* The branch is prepared, whatever this reply is. */
static void s_asked_if_detached (script_t *self, const txc_sql_reply_t *reply)
{
    self->is_reusable = script_ok (reply) && strcmp (reply->values[0], "1") == 0;
    script_end (self, WORK_OK);
}

/* A one-phase commit that was killed, or ran out of time, may have been done.  If the server has rolled the
 * branch back instead, it says so in a warning behind the error. */
static void s_read_warning (script_t *self, const txc_sql_reply_t *reply)
{
    int number = s_warning_number (reply);
    if (number == XA_RBROLLBACK)
        script_end_reusable (self, WORK_ROLLED_BACK);
    else if (number && self->my.warnings < WARNINGS_MAX)
        s_ask_warning (self, STEP_WARNING);
    else
        s_abandon (self);
}

static void s_end_failed (script_t *self, const txc_sql_reply_t *reply)
{
    /* The application's work may be committed, so the error is not retryable before XA ROLLBACK succeeds. */
    self->gone = s_is_gone (reply);
    if (self->gone)
        script_set_reason (
            self, TXC_EREFUSED, reply,
            "the enlisted branch is no longer active: the application's own SQL, or the server, "
            "ended it");
    else if (s_is_misplaced (reply))
        s_set_reason_procedure (self, reply);
    else
        script_set_reason (self, TXC_EBRANCH, reply, NULL);

    if (self->gone || s_is_misplaced (reply) || s_is_rollback (reply))
        self->may_have_ended = false;
    if (self->op == WORK_COMMIT_ONE_PHASE && self->may_have_ended)
        s_ask_warning (self, STEP_WARNING);
    else
        s_abandon (self);
}

/* txcoord_check_branch has failed, so nothing after it has run. */
static void s_refused (script_t *self, const txc_sql_reply_t *reply)
{
    self->may_have_ended = false;
    if (reply->native == MY_LASTING_WRITE)
        self->my.lasting = LASTING_PROVEN;
    else
        script_set_reason (self, TXC_EBRANCH, reply, MY_SQL_UNDONE_TEXT);
    s_abandon (self);
}

static void s_counted (script_t *self, const txc_sql_reply_t *reply)
{
    /* The marker's table is the only one that a reader has opened for writing. */
    bool has_only_read = s_read_count (reply) == (self->state == STEP_COUNT ? self->my.changes : 1);

    /* MySQL also counts the rows of the temporary tables with which it runs GROUP BY, DISTINCT and UNION. */
    if (!has_only_read && self->state == STEP_COUNT && !self->my.is_mariadb) {
        script_step (self, STEP_WRITES);
        script_add (self, "SELECT COUNT(*) FROM %s." MY_OWN_WRITES " LIMIT 1", self->my.schema);
        return;
    }

    if (!has_only_read && self->connection.read_only) {
        script_set_reason (self, TXC_EREFUSED, NULL, MY_SQL_HAS_WRITTEN_TEXT);
        s_abandon (self);
        return;
    }

    if (self->keeps_order)
        self->done.has_only_read = has_only_read;
    else if (has_only_read) /* The marker of a reader is rolled back with its branch. */
        self->my.marked = false;
    s_send_end (self);
}

static void s_end (script_t *self, const txc_sql_reply_t *reply)
{
    if (self->state == 0 && self->my.changes > 0)
        s_ask_count (self);
    else if (self->state == 0)
        s_send_end (self);
    else if (self->state == STEP_COUNT || self->state == STEP_WRITES)
        s_counted (self, reply);
    else if (self->state == STEP_WARNING)
        s_read_warning (self, reply);
    else if (reply->native == MY_UNDONE || reply->native == MY_LASTING_WRITE)
        s_refused (self, reply);
    else if (!script_ok (reply))
        s_end_failed (self, reply);
    else
        s_ended (self);
}

/* --- carrying out the decision ------------------------------------------------------------------- */

/* A branch that has voted read-only may have changed temporary tables, so it is committed, too. */
static void s_finish_open (script_t *self, const txc_sql_reply_t *reply)
{
    if (self->state == 0 && self->op == WORK_COMMIT)
        s_send_xa (self, STEP_VERB, "COMMIT", " ONE PHASE");
    else if (self->state == STEP_VERB && script_ok (reply))
        script_end_reusable (self, WORK_OK);
    else if (self->state == STEP_LAST_WARNING)
        s_read_last_warning (self, reply);
    else if (self->state == 0 && self->my.marked)
        s_ask_warning (self, STEP_LAST_WARNING);
    else
        s_abandon (self);
}

/* In MySQL no session holds a prepared branch, so any account can end it, and prepare another transaction
 * under its XID. A further statement therefore checks the marker. */
static void s_send_finish (script_t *self, bool commit)
{
    s_send_xa (self, STEP_VERB, commit ? "COMMIT" : "ROLLBACK", "");
    if (self->my.is_mariadb)
        return;
    my_steps_t steps = {0};
    my_sql_verify (&steps, self->my.schema, &self->key, commit);
    script_add_text (self, steps.sqls[0]);
}

static bool s_is_absent (const txc_sql_reply_t *reply)
{
    return reply->native == XA_NOTA || reply->native == XA_RBROLLBACK || reply->native == MY_NO_MARKER;
}

/* A statement that is killed in its last moment answers with an error although it was done.  The next try
 * then finds no branch, and the agent asks the marker. */
static void s_finish_prepared (script_t *self, const txc_sql_reply_t *reply)
{
    bool commit = self->op == WORK_COMMIT;
    if (reply && script_ok (reply) && !commit && self->my.is_mariadb)
        s_examine_rollback (self); /* The check before the vote passes a session with temporary tables. */
    else if (reply && script_ok (reply))
        script_end_reusable (self, WORK_OK);
    else if (reply && s_is_absent (reply))
        script_end_reusable (self, WORK_ABSENT);
    else if (reply && reply->native == SERVER_READ_ONLY)
        s_end_session (self, reply);
    else if (self->tries++ < TRIES)
        s_send_finish (self, commit);
    else {
        script_set_reason (self, TXC_ERM, reply, NULL);
        script_end (self, WORK_LOST);
    }
}

/* --- the scripts --------------------------------------------------------------------------------- */

static void s_end_unread (script_t *self, const txc_sql_reply_t *reply)
{
    script_set_reason (self, TXC_EPROTO, reply,
                       "the application has not read the whole result of its last statement on the "
                       "connection: read all its rows, or close its cursor, before this call");
    if (self->op == SCRIPT_BEGIN)
        script_end_reusable (self, WORK_ERROR);
    else
        script_end (self, WORK_LOST);
}

void script_my (script_t *self, const txc_sql_reply_t *reply)
{
    if (reply && self->state == STEP_IS_DETACHED)
        s_asked_if_detached (self, reply);
    else if (self->state == STEP_ROLLBACK_WARNING || self->state == STEP_CHECK_ROLLBACK)
        s_rollback_examined (self, reply);
    else if (reply && reply->native == OUT_OF_SYNC)
        s_end_unread (self, reply);
    else if (reply && (s_is_lost (reply) || self->state == STEP_KILL))
        script_lose (self, reply);
    else if (self->state == STEP_CLEAR_WARNINGS)
        s_check_and_abandon (self);
    else if (self->state == STEP_LAST_CHECK && !script_ok (reply))
        s_abandon (self);
    else if (self->state == STEP_LAST_CHECK || self->state == STEP_ABANDON)
        s_abandoned (self, reply);
    else if (self->state == STEP_ROLLBACK)
        s_rollback_answered (self, reply);
    else if (self->op == SCRIPT_BEGIN)
        s_begin (self, reply);
    else if (self->op == WORK_PREPARE || self->op == WORK_COMMIT_ONE_PHASE)
        s_end (self, reply);
    else if (self->prepared)
        s_finish_prepared (self, reply);
    else
        s_finish_open (self, reply);

    /* A rollback that fails does not take back what is known. */
    if (self->turn == TURN_RESULT && self->my.lasting >= LASTING_WARNED &&
        self->state < STEP_ROLLBACK_WARNING)
        s_end_lasting (self);
}
