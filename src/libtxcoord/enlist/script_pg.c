/*
 * script_pg.c - the scripts of an enlisted PostgreSQL connection.
 *
 * A script is a sequence of steps.  Each step has a list of statements, which a
 * driver with `several` gets as one text, and any other driver one by one.  The
 * step's handler sees the reply of the first statement that has failed, or else of
 * the last one.
 *
 * Behind a pooler, each transaction can have another session.  So a script relies
 * on its session only within the branch's transaction.
 *
 * The application's own SQL can end the branch.  The statement that marks notices
 * this.  The setting txcoord.committed then tells how: the branch sets it to its
 * session's name, and only a commit or a prepare makes this value stay.  The gid
 * would not do, because it can be longer than a value of a driver's reply.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/enlist/enlisted.h"
#include "dialect/pg_sql.h"

/* If the application stops and no agent ends its session, the server does, this long after the time-out. */
enum { LATE_MS = 10000 };

typedef enum step {
    STEP_CHECK = 1,   /* is the connection idle, and can the agent finish its branches? */
    STEP_CHECK_IDLE,  /* only the first question; both also give txcoord.committed a value */
    STEP_BEGIN,       /* begins the branch, and tests the agent's lock */
    STEP_BEGIN_AGAIN, /* the same, after giving txcoord.committed a value */
    STEP_GIVE_UP,     /* ends a transaction that could not become the branch */
    STEP_IDENTIFY,    /* asks for the database's identity, if the agent's lock is not held */
    STEP_END_AND_IDENTIFY,
    STEP_MARK, /* marks the branch if it has written */
    STEP_PREPARE,
    STEP_MARK_AND_PREPARE,
    STEP_UNDO_PREPARE,
    STEP_COMMIT,
    STEP_MARK_AND_COMMIT,
    STEP_END_READ_ONLY,
    STEP_ROLL_BACK, /* also looks whether the application has committed the branch */
    STEP_FINISH
} step_t;

/* --- the statements of each step ----------------------------------------------------------------- */

/* txcoord.committed needs a value before the branch.  Without one, a rollback looks like a commit followed by
 * RESET ALL. */
#define CHECK_IDLE                                                                                           \
    PG_SQL_IS_FIRST ", pg_catalog.set_config('txcoord.committed', coalesce(nullif(" PG_SQL_COMMITTED         \
                    ", ''), '-'), false)"

enum { CHECK_AGENT, CHECK_IS_MEMBER, CHECK_IS_SUPERUSER, CHECK_MAY_MARK, CHECK_LOGIN, CHECK_IS_IDLE };
enum { BEGIN_ROLE, BEGIN_FACTS };
enum { FACT_WAS_IDLE, FACT_IS_SERVED, FACT_TIME }; /* positions in the text of BEGIN_FACTS */
enum { LOOK_COMMITTED, LOOK_PID, LOOK_PREPARED, LOOK_VALUES };

static void s_add_begin (const enlisted_t *self, const pg_sql_branch_t *branch, pg_sql_t *sql)
{
    pg_sql_begin_and_ask (sql, branch, self->isolation, self->left_ms + LATE_MS);
}

/* If the setting has stayed, a transaction that was prepared since the branch began, with a gid that is not
 * one of txcoord's, may be the branch. */
static void s_add_look (const enlisted_t *self, pg_sql_t *sql)
{
    char name[PG_SQL_NAME_SIZE];
    pg_sql_name (&self->key, name);
    pg_sql_add (sql,
                "SELECT " PG_SQL_COMMITTED ", pg_catalog.pg_backend_pid(), CASE " PG_SQL_COMMITTED
                " WHEN '%s' THEN"
                " (SELECT min(gid) FROM pg_catalog.pg_prepared_xacts WHERE database = current_database()"
                " AND extract(epoch FROM prepared) >= %s AND gid !~ '[.][0-9a-f]{16}$') END",
                name, self->pg.began);
}

static void s_list (const enlisted_t *self, step_t step, pg_sql_t *sql)
{
    const pg_sql_branch_t branch = {.gid = self->gid,
                                    .key = self->key,
                                    .lock = self->lock,
                                    .markers = self->markers,
                                    .began = self->pg.began,
                                    .owner = self->pg.role};
    sql->n = 0;
    switch (step) {
    case STEP_CHECK:
        pg_sql_ask_rights (sql, &branch, ", session_user, " CHECK_IDLE);
        break;
    case STEP_CHECK_IDLE:
        pg_sql_add (sql, "SELECT " CHECK_IDLE);
        break;
    case STEP_BEGIN_AGAIN:
        pg_sql_add (sql, "ROLLBACK; BEGIN; SET txcoord.committed = '-'; COMMIT");
        s_add_begin (self, &branch, sql);
        break;
    case STEP_BEGIN:
        s_add_begin (self, &branch, sql);
        break;
    case STEP_GIVE_UP:
        pg_sql_add (sql, "ROLLBACK");
        break;
    case STEP_END_AND_IDENTIFY:
    case STEP_IDENTIFY:
        if (step == STEP_END_AND_IDENTIFY)
            pg_sql_add (sql, "ROLLBACK");
        pg_sql_add (sql, self->markers ? PG_SQL_DATABASE : PG_SQL_DATABASE_DIGEST);
        break;
    case STEP_MARK:
        pg_sql_mark (sql, &branch, self->op == WORK_PREPARE ? PG_SQL_IF_WRITTEN : PG_SQL_ONE_PHASE);
        break;
    case STEP_MARK_AND_PREPARE:
        pg_sql_mark (sql, &branch, PG_SQL_ALWAYS);
        pg_sql_prepare (sql, self->gid);
        break;
    case STEP_PREPARE:
        pg_sql_prepare (sql, self->gid);
        break;
    case STEP_MARK_AND_COMMIT:
        pg_sql_mark (sql, &branch, PG_SQL_ONE_PHASE);
        pg_sql_add (sql, "COMMIT");
        break;
    case STEP_COMMIT:
    case STEP_END_READ_ONLY:
        pg_sql_add (sql, "COMMIT");
        break;
    case STEP_ROLL_BACK:
        pg_sql_add (sql, "ROLLBACK");
        s_add_look (self, sql);
        break;
    case STEP_UNDO_PREPARE:
    case STEP_FINISH:
        pg_sql_add (sql, "%s PREPARED '%s'", self->op == WORK_COMMIT ? "COMMIT" : "ROLLBACK", self->gid);
        break;
    }
}

/* Sends the step's statements from this one on: all together, or only this one. */
static void s_send_from (enlisted_t *self, step_t step, int first)
{
    pg_sql_t sql;
    s_list (self, step, &sql);
    int end = self->driver.several ? sql.n : first + 1;
    size_t size = 0;
    for (int i = first; i < end; i++) {
        size += (size_t) snprintf (self->sql + size, sizeof self->sql - size, "%s%s", i > first ? "; " : "",
                                   sql.statements[i]);
        ASSERT (size < sizeof self->sql);
    }
    self->step = (int) step;
    self->pg.next = end < sql.n ? end : 0;
}

static void s_send (enlisted_t *self, step_t step)
{
    s_send_from (self, step, 0);
}

static bool s_ok (const txc_sql_reply_t *reply)
{
    return reply->sqlstate[0] == '\0' && !reply->native;
}

static bool s_is_true (const txc_sql_reply_t *reply, int value)
{
    return value < reply->n_values && reply->values[value][0] == 't';
}

/* --- beginning ----------------------------------------------------------------------------------- */

static void s_start (enlisted_t *self)
{
    const txc_enlist_driver_t *driver = &self->driver;
    if (driver->in_transaction && driver->in_transaction (self->arg))
        script_fail (self, TXC_EPROTO, NULL, ENLISTED_IS_BUSY);
    else if (!self->session.checked)
        s_send (self, STEP_CHECK);
    else /* only a text that begins with BEGIN can tell by itself that it has begun the transaction */
        s_send (self, driver->several ? STEP_BEGIN : STEP_CHECK_IDLE);
}

/* Ends the script if the connection was in a transaction before this reply's statement.  That transaction is
 * the application's, so it is not rolled back.  The driver's answer counts if it gives one: in the extended
 * query protocol, even a first statement has a later time than its transaction. */
static bool s_refuse_busy (enlisted_t *self, const txc_sql_reply_t *reply, int was_idle)
{
    if (self->driver.in_transaction)
        return false;
    bool busy = s_ok (reply) ? !s_is_true (reply, was_idle) : strncmp (reply->sqlstate, "25", 2) == 0;
    if (busy)
        script_fail (self, TXC_EPROTO, NULL, ENLISTED_IS_BUSY);
    return busy;
}

/* Ends the script if the agent could not finish this session's branches, or end the session. */
static bool s_refuse_role (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (s_is_true (reply, CHECK_IS_SUPERUSER)) {
        script_fail (
            self, TXC_EPERM, NULL,
            "the agent could not end this session if the application stopped, because a superuser has "
            "opened it: connect as a role without SUPERUSER (SET SESSION AUTHORIZATION is not enough)");
        return true;
    }
    const char *problem = NULL;
    if (!s_is_true (reply, CHECK_IS_MEMBER))
        problem = "the agent cannot finish the branches of this connection's role";
    else if (self->markers && !s_is_true (reply, CHECK_MAY_MARK))
        problem = "this connection's role may not call txcoord.mark";
    if (!problem)
        return false;
    char text[TEXT_MAX + 1];
    snprintf (text, sizeof text, "%s: run txctl setup with --app %.63s --recovery %.63s", problem,
              reply->values[CHECK_LOGIN], reply->values[CHECK_AGENT]);
    script_fail (self, TXC_ECONFIG, NULL, text);
    return true;
}

static void s_checked (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (s_refuse_busy (self, reply, self->step == STEP_CHECK ? CHECK_IS_IDLE : 0))
        return;
    if (!s_ok (reply)) {
        script_fail (self, TXC_ERM, reply, NULL);
        return;
    }
    if (self->step == STEP_CHECK) {
        if (!reply->values[CHECK_AGENT][0]) {
            s_send (self, STEP_IDENTIFY);
            return;
        }
        if (s_refuse_role (self, reply))
            return;
        self->session.checked = true;
        session_cache_save (self);
    }
    s_send (self, STEP_BEGIN);
}

/* Reads the time, the pid and the earlier value of txcoord.committed.  Returns false if the text of
 * BEGIN_FACTS has another form. */
static bool s_read_facts (pg_enlisted_t *pg, const char *facts)
{
    if (strspn (facts, "tf") != FACT_TIME)
        return false;
    const char *began = facts + FACT_TIME;
    size_t size = strspn (began, "0123456789.");
    if (size == 0 || size >= sizeof pg->began || began[size] != ' ')
        return false;
    copy_text (pg->began, size + 1, began);
    char *end;
    pg->pid = strtoull (began + size, &end, 10);
    if (pg->pid == 0 || *end != ' ')
        return false;
    copy_text (pg->before, sizeof pg->before, end + 1);
    return true;
}

static void s_begun (enlisted_t *self, const txc_sql_reply_t *reply)
{
    const char *facts = reply->values[BEGIN_FACTS];
    _Static_assert(FACT_WAS_IDLE == 0, "s_refuse_busy reads the first character");
    /* STEP_CHECK_IDLE has asked for a driver that sends BEGIN alone. */
    if (self->driver.several && s_refuse_busy (self, reply, BEGIN_FACTS))
        return;
    pg_enlisted_t *pg = &self->pg;
    if (!s_ok (reply) || reply->n_values <= BEGIN_FACTS || !s_read_facts (pg, facts)) {
        script_set_reason (self, TXC_ERM, reply, NULL);
        s_send (self, STEP_GIVE_UP);
        return;
    }
    if (facts[FACT_IS_SERVED] != 't') {
        s_send (self, STEP_END_AND_IDENTIFY);
        return;
    }
    copy_text (pg->role, sizeof pg->role, reply->values[BEGIN_ROLE]);
    /* The session has been reset since its check, or a pooler has chosen another one. */
    bool is_new = !pg->before[0] && self->step == STEP_BEGIN;
    if (is_new && self->driver.several)
        s_send (self, STEP_BEGIN_AGAIN);
    else
        script_end (self, WORK_OK);
}

/* The agent's database has txcoord.identity if it has markers.  So a database without this table is another
 * one. */
static bool s_is_other_database (const enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (!s_ok (reply))
        return strcmp (reply->sqlstate, "42P01") == 0 || strcmp (reply->sqlstate, "3F000") == 0;
    return (uint64_t) strtoll (reply->values[0], NULL, 10) != self->database;
}

static void s_identified (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (s_is_other_database (self, reply))
        script_fail (
            self, TXC_EINVAL, NULL,
            "the connection leads to another database than the one that the resource manager's agent "
            "serves: connect to the database in the agent's conninfo");
    else if (pg_sql_failure (reply->sqlstate, reply->text) == PG_SQL_IS_NOT_SET_UP)
        script_fail (
            self, TXC_ECONFIG, NULL,
            "this connection's role may not read txcoord.identity: run txctl setup in this database");
    else
        script_fail (
            self, TXC_ENOTREADY, NULL,
            "the agent does not serve this server now: it is connecting again, or this connection leads to "
            "a replica, a copy or a former primary");
}

/* --- rolling back a branch that is not prepared -------------------------------------------------- */

/* True if the branch, which is no longer open, was certainly rolled back.  Either the session still has the
 * value from before the branch; or the driver has connected again, so that the old session has ended with the
 * branch open.  A pooler gives its clients pids of its own, and its sessions do not end with the connection.
 */
static bool s_was_rolled_back (const enlisted_t *self, const txc_sql_reply_t *reply)
{
    uint64_t pid = strtoull (reply->values[LOOK_PID], NULL, 10);
    if (pid != self->pg.pid)
        return self->driver.session && self->driver.session (self->arg) >> 32 == pid;
    return self->pg.before[0] && strcmp (reply->values[LOOK_COMMITTED], self->pg.before) == 0;
}

/* This error replaces an earlier one, because it tells that a part of the transaction may stay. */
static void s_end_torn (enlisted_t *self, heur_t heur, const char *text)
{
    self->done.heur = (uint8_t) heur;
    self->done.error.code = TXC_OK;
    script_set_reason (self, TXC_EREFUSED, NULL, text);
    script_end (self, WORK_HEURISTIC);
}

static void s_rolled_back (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (!s_ok (reply) ||
        reply->n_values < LOOK_VALUES) { /* the agent ends the session if it still has the branch */
        script_end (self, WORK_LOST);
        return;
    }
    char name[PG_SQL_NAME_SIZE];
    pg_sql_name (&self->key, name);
    bool has_stayed = strcmp (reply->values[LOOK_COMMITTED], name) == 0;
    if (has_stayed && reply->values[LOOK_PREPARED][0]) {
        char text[TEXT_MAX + 1];
        snprintf (
            text, sizeof text,
            "the application's own SQL prepared the enlisted branch (PREPARE TRANSACTION), or committed it, "
            "and everything else is rolled back: run ROLLBACK PREPARED '%.60s' to undo this part, too",
            reply->values[LOOK_PREPARED]);
        s_end_torn (self, HEUR_HAZARD, text);
    } else if (has_stayed)
        s_end_torn (self, HEUR_MIXED,
                    "the application's own SQL committed the enlisted branch (COMMIT, ...): this part stays "
                    "committed, and everything else is rolled back");
    else if (self->gone && !s_was_rolled_back (self, reply))
        s_end_torn (
            self, HEUR_HAZARD,
            "the application's own SQL ended the enlisted branch, and then its session was reset or used "
            "by others, so that nothing shows how: if it was a COMMIT, this part stays committed");
    else
        script_end (self, WORK_ROLLED_BACK);
}

/* The marker, PREPARE TRANSACTION or COMMIT has failed.  Without a SQLSTATE, TXC_EBRANCH invites another try.
 */
static void s_refuse (enlisted_t *self, const txc_sql_reply_t *reply)
{
    switch (pg_sql_failure (reply->sqlstate, reply->text)) {
    case PG_SQL_IS_NOT_BRANCH:
        self->gone = true;
        script_set_reason (
            self, TXC_EREFUSED, NULL,
            "the application's own SQL ended the enlisted branch (ROLLBACK, ...): what it has changed on "
            "the connection since then stays");
        break;
    case PG_SQL_IS_NOT_SERVED:
        script_set_reason (self, TXC_EBRANCH, NULL, PG_SQL_NOT_SERVED_TEXT);
        break;
    case PG_SQL_IS_REFUSED:
        script_set_reason (self, TXC_EBRANCH, NULL, PG_SQL_REFUSED_TEXT);
        break;
    case PG_SQL_IS_NOT_SET_UP:
        script_set_reason (
            self, TXC_ECONFIG, NULL,
            "the branch cannot insert its marker: run txctl setup in this database, with --app and "
            "the role of this connection");
        break;
    default:
        if (s_ok (reply))
            script_set_reason (self, TXC_EBRANCH, NULL, "PostgreSQL has rolled the enlisted branch back");
        else if (strcmp (reply->sqlstate, "25P02") == 0) /* the server no longer tells the first error */
            script_set_reason (self, TXC_ERM, reply, "a statement of the enlisted branch had failed");
        else
            script_set_reason (self, TXC_EBRANCH, reply, NULL);
    }
    self->doubtful = false;
    s_send (self, STEP_ROLL_BACK);
}

/* --- prepare, and commit in one phase ------------------------------------------------------------ */

/* After this step, a lost connection leaves the outcome open. */
static void s_send_commit (enlisted_t *self, step_t step)
{
    self->doubtful = true;
    self->done.marked = self->markers;
    self->done.lock = self->lock;
    s_send (self, step);
}

/* One round trip is enough in two cases.  If the connection's last branch has written, this one probably has,
 * too, and at worst is prepared in vain.  And with markers, the agent can tell later how a lost COMMIT has
 * ended. */
static void s_conclude (enlisted_t *self)
{
    bool joins = self->driver.several;
    if (self->failed) {
        script_set_reason (self, TXC_ERM, NULL,
                           "the application said that a statement of the enlisted branch failed");
        s_send (self, STEP_ROLL_BACK);
    } else if (self->op == WORK_PREPARE)
        s_send (self, joins && self->session.writes ? STEP_MARK_AND_PREPARE : STEP_MARK);
    else if (joins && self->markers)
        s_send_commit (self, STEP_MARK_AND_COMMIT);
    else
        s_send (self, STEP_MARK);
}

static void s_marked (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (!s_ok (reply) || reply->n_values == 0) {
        s_refuse (self, reply);
        return;
    }
    self->found = true;
    if (self->op == WORK_COMMIT_ONE_PHASE) {
        s_send_commit (self, STEP_COMMIT);
        return;
    }
    bool wrote = s_is_true (reply, 0);
    session_cache_note_prepared (self, wrote);
    if (wrote)
        s_send (self, STEP_PREPARE);
    else
        script_end (self, WORK_READ_ONLY);
}

/* In a failed transaction, PREPARE TRANSACTION and COMMIT answer OK with the tag ROLLBACK. */
static bool s_has_tag (const txc_sql_reply_t *reply, const char *tag)
{
    return s_ok (reply) && strcmp (reply->tag, tag) == 0;
}

static void s_prepared (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (!s_has_tag (reply, "PREPARE TRANSACTION"))
        s_refuse (self, reply);
    else if (reply->warned) {
        script_set_reason (self, TXC_EBRANCH, NULL,
                           "the synchronous standby did not confirm the branch, which a failover could lose");
        s_send (self, STEP_UNDO_PREPARE);
    } else {
        self->done.marked = self->markers;
        self->done.lock = self->lock;
        script_end (self, WORK_OK);
    }
}

static void s_marked_and_prepared (enlisted_t *self, const txc_sql_reply_t *reply)
{
    /* A READ ONLY transaction cannot insert a marker.  It has failed now, but had nothing to commit. */
    if (pg_sql_failure (reply->sqlstate, reply->text) == PG_SQL_IS_READ_ONLY) {
        session_cache_note_prepared (self, false);
        script_end (self, WORK_READ_ONLY);
        return;
    }
    self->found = reply->n_values > 0;
    if (self->found)
        session_cache_note_prepared (self, s_is_true (reply, 0));
    s_prepared (self, reply);
}

static void s_committed (enlisted_t *self, const txc_sql_reply_t *reply)
{
    self->found |= reply->n_values > 0;
    if (!s_has_tag (reply, "COMMIT"))
        s_refuse (self, reply);
    else if (reply->warned) { /* the agent reads the marker, and waits for the standby before it answers */
        script_set_reason (self, TXC_ERMFAIL, NULL,
                           "the synchronous standby did not confirm the commit, which a failover could lose");
        script_end (self, WORK_LOST);
    } else
        script_end (self, WORK_OK);
}

/* --- finishing a prepared branch ----------------------------------------------------------------- */

/* After any other result than OK, the agent finishes the branch, or tells from its marker how it has ended.
 * This includes a session that has set another role than the branch's owner since the branch began. */
static void s_finished (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (s_ok (reply))
        script_end (self, WORK_OK);
    else if (strcmp (reply->sqlstate, "42704") == 0)
        script_end (self, WORK_ABSENT);
    else {
        script_set_reason (self, TXC_ERM, reply, NULL);
        script_end (self, WORK_LOST);
    }
}

/* --- the scripts --------------------------------------------------------------------------------- */

static void s_first_step (enlisted_t *self)
{
    if (self->op == SCRIPT_BEGIN)
        s_start (self);
    else if (self->op == WORK_PREPARE || self->op == WORK_COMMIT_ONE_PHASE)
        s_conclude (self);
    else if (self->prepared)
        s_send (self, STEP_FINISH);
    else
        s_send (self, self->op == WORK_COMMIT ? STEP_END_READ_ONLY : STEP_ROLL_BACK);
}

static void s_handle (enlisted_t *self, const txc_sql_reply_t *reply)
{
    switch ((step_t) self->step) {
    case STEP_CHECK:
    case STEP_CHECK_IDLE:
        s_checked (self, reply);
        break;
    case STEP_BEGIN:
    case STEP_BEGIN_AGAIN:
        s_begun (self, reply);
        break;
    case STEP_GIVE_UP:
        script_end (self, WORK_ERROR);
        break;
    case STEP_IDENTIFY:
    case STEP_END_AND_IDENTIFY:
        s_identified (self, reply);
        break;
    case STEP_MARK:
        s_marked (self, reply);
        break;
    case STEP_PREPARE:
        s_prepared (self, reply);
        break;
    case STEP_MARK_AND_PREPARE:
        s_marked_and_prepared (self, reply);
        break;
    case STEP_UNDO_PREPARE:
        script_end (self, s_ok (reply) ? WORK_ROLLED_BACK : WORK_LOST);
        break;
    case STEP_COMMIT:
    case STEP_MARK_AND_COMMIT:
        s_committed (self, reply);
        break;
    case STEP_END_READ_ONLY:
        script_end (self, s_ok (reply) ? WORK_OK : WORK_LOST);
        break;
    case STEP_ROLL_BACK:
        s_rolled_back (self, reply);
        break;
    case STEP_FINISH:
        s_finished (self, reply);
        break;
    }
}

void script_pg (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (!reply) {
        s_first_step (self);
        return;
    }
    /* ROLLBACK warns if it finds no transaction.  That is expected only after our own failed PREPARE or
     * COMMIT. */
    if (self->step == STEP_ROLL_BACK && reply->warned && !self->found)
        self->gone = true;
    if (s_ok (reply) && self->pg.next)
        s_send_from (self, (step_t) self->step, self->pg.next);
    else
        s_handle (self, reply);
}
