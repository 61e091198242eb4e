/* SPDX-License-Identifier: Apache-2.0 */
/*
 * script_pg.c - the scripts of an enlisted PostgreSQL connection.
 *
 * A branch is prepared as a group, so that the agent needs none of the application's
 * rights.  To end the branch itself, the library lets the session keep that role, and
 * restores the former one afterwards.  Behind a pooler, the agent ends the branch.
 *
 * A serializable branch is prepared even if it has only read, and is then validated.
 *
 * The branch refuses the application's own COMMIT (pg_sql_refusal_t).  But that COMMIT
 * ends the branch, and so does a ROLLBACK, or a COMMIT after CLOSE ALL.  The statement that
 * marks notices this, and so does a test before each rollback.  The setting txcoord.committed
 * then tells more: the branch sets it to its own name, and only a commit or a prepare makes
 * this value stay.  The server cannot tell whether later statements have committed, so
 * only the binding can prove that none has (txc_steps.h).
 *
 * A failed transaction answers no such test.  If the binding does not watch the connection, and nothing stops
 * its writes, a savepoint tells whether the failed transaction is the branch.
 *
 * The refusal is a cursor WITH HOLD whose query fails, and which only the marking function closes.  This
 * cursor cannot identify the branch, because a harmless CLOSE ALL would then look like a ROLLBACK.  So the
 * setting txcoord.branch does that, or after RESET ALL the branch's lock on the view txcoord.enlisted.
 * With libpq, the library also commits default_transaction_read_only = on before the branch, and resets it
 * inside, so that only a commit or a prepare lifts it.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/quote.h"
#include "core/branch/script.h"

/* If the application stops and no agent ends its session, the server does, this long after the time-out. */
enum { LATE_MS = 10000 };

/* A statement is expected to reach its server within this time. */
enum { TRAVEL_MS = 1000 };

typedef enum state {
    STEP_CHECK = 1, /* can the agent finish the branches of this session? */
    STEP_IDENTIFY,  /* asks for the database's identity, if the agent's lock is not held */
    STEP_BEGIN,
    STEP_RETRACT, /* ends the beginning on a session that has become read-only since its check */
    STEP_MARK,    /* marks the branch if it has written */
    STEP_PREPARE,
    STEP_MARK_AND_PREPARE,
    STEP_VALIDATE, /* would the prepared branch commit in the order of its conflicts? */
    STEP_MARK_AND_COMMIT,
    STEP_END_READ_ONLY,
    STEP_TEST_AND_ROLL_BACK, /* fails unless the open transaction is the branch */
    STEP_ROLL_BACK_FAILED,   /* does the same for a failed transaction, by the branch's savepoint */
    STEP_ROLL_BACK,          /* follows an error, and fails if the application has committed the branch */
    STEP_CLEAN_UP, /* ends a transaction of which nothing can have committed; done.status has the result */
    STEP_FIND_PREPARED,      /* has the application only prepared the branch? */
    STEP_TAKE_ROLE,          /* only if the session has not kept the owner's role from the prepare */
    STEP_FINISH,             /* ends a prepared branch */
    STEP_FINISH_AND_RESTORE, /* also restores the role, unless the branch could not be ended */
    STEP_RESTORE_ROLE        /* The result of the script is already in done.status. */
} state_t;

/* --- the statements of each step ----------------------------------------------------------------- */

/* The application may have changed the role inside the branch, and that role must stay.  But an ordinary
 * session that has ended the prepared branch must have the owner's role. */
static void s_restore_role (const script_t *self, bool has_finished, const pg_sql_branch_t *branch,
                            pg_sql_t *sql)
{
    if (has_finished && self->pg.roles != PG_ROLES_SUPERUSER)
        pg_sql_set_role (sql, self->pg.role);
    else
        pg_sql_restore_role (sql, branch, self->pg.role);
}

static void s_list (const script_t *self, state_t state, const pg_sql_branch_t *branch, pg_sql_t *sql)
{
    txc_connection_t connection = self->connection;
    if (self->pg.is_deferrable)
        connection.deferrable = true;

    switch (state) {
    case STEP_CHECK:
        pg_sql_check (sql, branch);
        break;
    case STEP_IDENTIFY:
        pg_sql_add (sql, PG_SQL_DATABASE);
        break;
    case STEP_BEGIN:
        pg_sql_begin (sql, branch, &connection, self->pg.has_idle_limit ? 0 : self->left_ms + LATE_MS);
        break;
    case STEP_MARK:
        pg_sql_mark (sql, branch, self->keeps_order ? PG_SQL_ALWAYS : PG_SQL_IF_WRITTEN);
        break;
    case STEP_MARK_AND_PREPARE:
        pg_sql_mark (sql, branch, PG_SQL_ALWAYS);
        pg_sql_prepare (sql, branch->gid);
        break;
    case STEP_PREPARE:
        pg_sql_prepare (sql, branch->gid);
        break;
    case STEP_VALIDATE:
        pg_sql_add (sql, PG_SQL_VALIDATE, branch->gid, self->done.has_only_read ? "false" : "true");
        break;
    case STEP_MARK_AND_COMMIT:
        pg_sql_mark (sql, branch, PG_SQL_ONE_PHASE);
        pg_sql_add (sql, "COMMIT");
        break;
    case STEP_END_READ_ONLY:
        pg_sql_add (sql, "COMMIT");
        if (self->is_failed_reader) /* The COMMIT has rolled back. */
            pg_sql_allow_writes (sql, branch);
        break;
    case STEP_RETRACT:
    case STEP_ROLL_BACK_FAILED:
        pg_sql_roll_back_own (sql);
        break;
    case STEP_TEST_AND_ROLL_BACK:
        pg_sql_test_branch (sql, branch);
        pg_sql_add (sql, "ROLLBACK");
        pg_sql_allow_writes (sql, branch);
        break;
    case STEP_CLEAN_UP:
        pg_sql_add (sql, "ROLLBACK");
        pg_sql_allow_writes (sql, branch);
        break;
    case STEP_ROLL_BACK: /* between two steps, a pooler could give the session to another client */
        pg_sql_add (sql, "ROLLBACK");
        pg_sql_test_not_committed (sql, branch);
        pg_sql_allow_writes (sql, branch);
        break;
    case STEP_FIND_PREPARED:
        pg_sql_find_prepared (sql, self->now_ms - self->began_ms + TRAVEL_MS);
        break;
    case STEP_TAKE_ROLE:
        pg_sql_take_role (sql, branch);
        break;
    case STEP_FINISH:
    case STEP_FINISH_AND_RESTORE:
        pg_sql_add (sql, "%s PREPARED '%s'", self->op == WORK_COMMIT ? "COMMIT" : "ROLLBACK", branch->gid);
        if (state == STEP_FINISH_AND_RESTORE) /* A pipeline stops at an error. */
            s_restore_role (self, true, branch, sql);
        break;
    case STEP_RESTORE_ROLE:
        s_restore_role (self, self->op != SCRIPT_RESTORE && self->done.status == WORK_OK, branch, sql);
        break;
    }
}

/* True if the session is to keep the owner's role after the prepare. */
static bool s_borrows_role (const script_t *self)
{
    return self->pg.is_direct && !self->is_callee && !self->pg.changes_role &&
           !pg_session_has_owner_role (&self->pg);
}

/* Without a pooler, the binding has told the session's pid, and is trusted to watch the connection. */
static pg_sql_refusal_t s_refusal (const script_t *self)
{
    if (!self->pg.is_direct)
        return PG_SQL_ENDS_SESSION;
    return self->connection.is_writable && self->pg.is_writable ? PG_SQL_STOPS_WRITES : PG_SQL_FAILS;
}

static void s_send (script_t *self, state_t state)
{
    static const struct {
        bool needs_autocommit, is_last;
    } kinds[] = {[STEP_CHECK] = {.needs_autocommit = true},
                 [STEP_IDENTIFY] = {.needs_autocommit = true},
                 [STEP_BEGIN] = {.needs_autocommit = true, .is_last = true},
                 [STEP_TAKE_ROLE] = {.needs_autocommit = true},
                 [STEP_VALIDATE] = {.needs_autocommit = true},
                 [STEP_MARK_AND_COMMIT] = {.is_last = true},
                 [STEP_END_READ_ONLY] = {.is_last = true},
                 [STEP_FIND_PREPARED] = {.needs_autocommit = true},
                 [STEP_FINISH] = {.needs_autocommit = true, .is_last = true},
                 [STEP_FINISH_AND_RESTORE] = {.needs_autocommit = true},
                 [STEP_RESTORE_ROLE] = {.needs_autocommit = true}};
    char gid[GTRID_MAX + BQUAL_MAX + 2];
    snprintf (gid, sizeof gid, "%s:%s", self->gtrid, self->bqual);
    const pg_sql_branch_t branch = {.gid = gid,
                                    .key = self->key,
                                    .proof = self->proof,
                                    .lock = self->lock,
                                    .login = self->pg.login,
                                    .owner = self->pg.owner,
                                    .refusal = s_refusal (self),
                                    .asks_role = pg_session_may_have_new_role (&self->pg),
                                    .keeps_order = self->keeps_order,
                                    .read_only = self->connection.read_only,
                                    .restorable = s_borrows_role (self) ? self->pg.role : NULL};
    pg_sql_t sql;
    sql.n = 0;
    s_list (self, state, &branch, &sql);

    script_step (self, (int) state);
    self->step.is_pipeline = state == STEP_FINISH_AND_RESTORE;
    self->step.needs_autocommit = kinds[state].needs_autocommit;
    self->step.is_last = self->step.is_pipeline || (kinds[state].is_last && !self->must_restore_role);
    for (int i = 0; i < sql.n; i++)
        script_add_text (self, sql.statements[i]);
}

static bool s_is_true (const txc_sql_reply_t *reply, int value)
{
    return value < reply->n_values && reply->values[value][0] == 't';
}

static bool s_has_state (const txc_sql_reply_t *reply, const char *prefix)
{
    return strncmp (reply->sqlstate, prefix, strlen (prefix)) == 0;
}

/* A server or a pooler sends these errors when it ends the session.  The statement may have been done. */
static bool s_is_lost (const txc_sql_reply_t *reply)
{
    bool has_timed_out = s_has_state (reply, "25P03") || s_has_state (reply, "25P04");
    return reply->lost || has_timed_out || s_has_state (reply, "08") || s_has_state (reply, "57P");
}

static void s_clean_up (script_t *self, work_status_t status)
{
    self->done.status = (uint8_t) status;
    s_send (self, STEP_CLEAN_UP);
}

/* --- beginning ----------------------------------------------------------------------------------- */

/* True if the connection has a transaction of which the driver has not told.  That transaction has failed
 * now. */
static bool s_is_busy (const txc_sql_reply_t *reply)
{
    return s_has_state (reply, "25001") || s_has_state (reply, "25P02");
}

/* The transaction is the application's, so the script does not roll it back. */
static void s_end_busy (script_t *self)
{
    script_set_reason (self, TXC_EPROTO, NULL, SCRIPT_IS_BUSY);
    script_end (self, WORK_ERROR);
}

static void s_keep_role (script_t *self, const char *role)
{
    copy_text (self->pg.role, sizeof self->pg.role, role);
}

static void s_checked (script_t *self, const txc_sql_reply_t *reply)
{
    errinfo_t why;
    if (s_is_busy (reply))
        s_end_busy (self);
    else if (!script_ok (reply))
        script_refuse (self, TXC_ERM, reply, NULL);
    else if (reply->n_values < PG_CHECK_VALUES)
        script_refuse (self, TXC_ERM, reply, "the driver has not passed on a row");
    else if (!reply->values[PG_CHECK_AGENT][0])
        s_send (self, STEP_IDENTIFY);
    else if (pg_session_is_refused (reply, &why))
        script_refuse (self, why.code, NULL, why.text);
    else {
        pg_session_take_check (&self->pg, reply, &self->connection, self->lock, self->began_ms);
        s_send (self, STEP_BEGIN);
    }
}

static void s_begun (script_t *self, const txc_sql_reply_t *reply)
{
    if (s_has_state (reply, "25001") && pg_sql_tests_access (s_refusal (self), &self->connection))
        s_send (self, STEP_RETRACT);
    else if (s_is_busy (reply))
        s_end_busy (self);
    else if (!script_ok (reply)) {
        self->pg.checked_lock = 0;
        script_set_reason (self, TXC_ERM, reply, NULL);
        s_clean_up (self, WORK_ERROR);
    } else {
        if (reply->n_values > 0)
            s_keep_role (self, reply->values[PG_BEGIN_ROLE]);
        script_end (self, WORK_OK);
    }
}

/* A transaction of the application gives the same error as a read-only session, but lacks the savepoint. */
static void s_retracted (script_t *self, const txc_sql_reply_t *reply)
{
    if (!script_ok (reply)) {
        s_end_busy (self);
        return;
    }

    /* The facts may be those of a whole kind, so no later branch must use them. */
    self->pg.checked_lock = 0;
    self->pg.is_writable = false;
    self->pg.habit = HABIT_READS;
    s_send (self, STEP_BEGIN);
}

/* The agent's database has txcoord.identity, so a database without this table is another one. */
static bool s_is_other_database (const script_t *self, const txc_sql_reply_t *reply)
{
    if (!script_ok (reply))
        return s_has_state (reply, "42P01") || s_has_state (reply, "3F000");
    return (uint64_t) strtoll (reply->values[0], NULL, 10) != self->database;
}

static void s_identified (script_t *self, const txc_sql_reply_t *reply)
{
    if (s_is_other_database (self, reply))
        script_refuse (
            self, TXC_EINVAL, NULL,
            "the connection leads to another database than the one that the resource manager's agent "
            "serves: connect to the database in the agent's conninfo");
    else if (pg_sql_failure (reply->sqlstate, reply->text) == PG_SQL_IS_NOT_SET_UP)
        script_refuse (
            self, TXC_ECONFIG, NULL,
            "this connection's role may not read txcoord.identity: run txctl setup in this database");
    else
        script_refuse (
            self, TXC_ENOTREADY, NULL,
            "the agent does not serve this server now: it is connecting again, or this connection leads to "
            "a replica, a copy or a former primary");
}

/* --- rolling back a branch that is not prepared -------------------------------------------------- */

static void s_end_hazard (script_t *self)
{
    script_end_mixed (
        self, HEUR_HAZARD,
        "the application's own SQL ended the enlisted branch (ROLLBACK, a reset, a new session, "
        "...): its work in this database may be committed in part, so look at the data");
}

/* The connection takes no more statements.  The agent ends the session if that still has the branch. */
static void s_lose (script_t *self, const txc_sql_reply_t *reply)
{
    self->must_restore_role = false;
    if (self->gone)
        s_end_hazard (self);
    else
        script_lose (self, reply);

    /* Some drivers drop the error with which the server has ended a session. */
    char *text = self->done.error.text;
    bool was_open = self->op != SCRIPT_BEGIN && !self->prepared && !self->gone;
    if (was_open && s_refusal (self) == PG_SQL_ENDS_SESSION)
        copy_text (text + strlen (text), sizeof self->done.error.text - strlen (text),
                   "; a COMMIT by the program also ends it");
}

static void s_ended_by_application (script_t *self)
{
    script_set_reason (
        self, TXC_EREFUSED, NULL,
        "the application's own COMMIT or ROLLBACK has rolled the enlisted branch back: remove that "
        "statement, because only the global transaction may end a branch");
    s_clean_up (self, WORK_ROLLED_BACK);
}

void script_pg_take_last_error (script_t *self, const txc_sql_reply_t *error)
{
    pg_sql_failure_t failure = pg_sql_failure (error->sqlstate, error->text);
    if (error->lost || failure == PG_SQL_IS_STRAY_COMMIT || failure == PG_SQL_IS_NOT_BRANCH)
        script_pg (self, error);
    else if (failure == PG_SQL_IS_TOO_LATE)
        script_set_reason (self, TXC_ERM, error, PG_SQL_TOO_LATE_TEXT);
}

/* Follows the error of a statement that tests the branch.  With 25P02, that test has not run. */
static void s_roll_back_after (script_t *self, const txc_sql_reply_t *error)
{
    bool has_savepoint = pg_sql_has_savepoint (s_refusal (self), &self->connection);
    s_send (self, has_savepoint && s_has_state (error, "25P02") ? STEP_ROLL_BACK_FAILED : STEP_ROLL_BACK);
}

static void s_tested (script_t *self, const txc_sql_reply_t *reply)
{
    if (script_ok (reply)) {
        script_end_reusable (self, WORK_ROLLED_BACK);
        return;
    }
    bool lacks_savepoint = s_has_state (reply, "3B001");
    self->gone = lacks_savepoint || pg_sql_failure (reply->sqlstate, reply->text) == PG_SQL_IS_NOT_BRANCH;
    s_roll_back_after (self, reply);
}

static void s_rolled_back (script_t *self, const txc_sql_reply_t *reply)
{
    if (pg_sql_failure (reply->sqlstate, reply->text) == PG_SQL_IS_NOT_BRANCH) {
        self->gone = true;
        s_send (self, STEP_FIND_PREPARED);
        return;
    }

    self->is_reusable = script_ok (reply);
    if (self->gone)
        s_end_hazard (self);
    else if (script_ok (reply)) /* the session has survived the error, so a COMMIT before it was not done */
        script_end (self, WORK_ROLLED_BACK);
    else
        script_lose (self, reply);
}

static void s_found_prepared (script_t *self, const txc_sql_reply_t *reply)
{
    if (!script_ok (reply)) {
        s_lose (self, reply);
        return;
    }

    self->is_reusable = true;
    if (reply->values[0][0]) {
        char text[TEXT_MAX + 1], gid[64];
        snprintf (
            text, sizeof text,
            "the application's own SQL prepared the enlisted branch (PREPARE TRANSACTION), or committed it, "
            "and everything else is rolled back: run ROLLBACK PREPARED %s if the application made it",
            quote_write (QUOTE_PG_STRING, reply->values[0], gid, sizeof gid));
        script_end_mixed (self, HEUR_HAZARD, text);
    } else
        script_end_mixed (self, HEUR_MIXED,
                          "the application's own SQL committed the enlisted branch (COMMIT, ...): this part "
                          "stays committed, and everything else is rolled back");
}

/* The marker, PREPARE TRANSACTION or COMMIT has failed.  TXC_EBRANCH without a SQLSTATE invites the
 * application to try again. */
static void s_end_failed (script_t *self, const txc_sql_reply_t *reply)
{
    switch (pg_sql_failure (reply->sqlstate, reply->text)) {
    case PG_SQL_IS_NOT_BRANCH:
        self->gone = true;
        break;
    case PG_SQL_IS_NOT_SERVED:
        self->pg.checked_lock = 0; /* the next branch then waits for the agent before it does any work */
        script_set_reason (self, TXC_EBRANCH, NULL, PG_SQL_NOT_SERVED_TEXT);
        break;
    case PG_SQL_IS_REFUSED:
        script_set_reason (self, TXC_EBRANCH, NULL, PG_SQL_REFUSED_TEXT);
        break;
    case PG_SQL_IS_NOT_SET_UP:
        script_set_reason (self, TXC_ECONFIG, NULL,
                           "the branch cannot insert its marker: run txctl setup in this database, and the "
                           "grants that it prints");
        self->pg.checked_lock = 0;
        break;
    default:
        if (script_ok (reply))
            script_set_reason (self, TXC_EBRANCH, NULL, "PostgreSQL has rolled the enlisted branch back");
        else if (s_has_state (reply, "25P02")) /* the server no longer tells the first error */
            script_set_reason (self, TXC_ERM, reply, "a statement of the enlisted branch had failed");
        else if (s_has_state (reply, "25006")) /* a standby cannot have written, so another try fails, too */
            script_set_reason (
                self, TXC_EREFUSED, reply,
                "the branch has become READ ONLY after a write, and so cannot insert its marker");
        else
            script_set_reason (self, TXC_EBRANCH, reply, NULL);
    }
    s_roll_back_after (self, reply);
}

/* --- finishing a prepared branch ----------------------------------------------------------------- */

/* With WORK_LOST, the library asks the leader at once to let the agent finish the branch. */
static void s_start_finish (script_t *self)
{
    /* A callee has not kept the owner's role.  But a branch that fails its validation must end at once,
     * because it stops all serializable writers of its database. */
    bool is_owner = pg_session_has_owner_role (&self->pg);
    bool must_hurry = self->is_callee && self->keeps_order && self->pg.is_direct && !is_owner;
    if (self->pg.changes_role || must_hurry)
        s_send (self, STEP_TAKE_ROLE);
    else if (self->must_restore_role && self->connection.pipelines)
        s_send (self, STEP_FINISH_AND_RESTORE);
    else if (self->must_restore_role || is_owner)
        s_send (self, STEP_FINISH);
    else
        script_end_reusable (self, WORK_LOST);
}

static void s_took_role (script_t *self, const txc_sql_reply_t *reply)
{
    if (!script_ok (reply))
        script_end_reusable (self, WORK_LOST);
    else if (reply->n_values == 0) /* The former role is not known, so the connection must be discarded. */
        script_end (self, WORK_LOST);
    else {
        /* The owner's role may be left from the prepare, and is then not the one to restore. */
        if (strcmp (reply->values[0], self->pg.owner) != 0)
            s_keep_role (self, reply->values[0]);
        self->must_restore_role = true;
        s_send (self, STEP_FINISH);
    }
}

static void s_end_finish (script_t *self, work_status_t status)
{
    if (!self->must_restore_role) {
        script_end_reusable (self, status);
        return;
    }
    self->must_restore_role = false;
    self->done.status = (uint8_t) status;
    s_send (self, STEP_RESTORE_ROLE);
}

/* After any other result than OK, the agent finishes the branch, or reads from its marker how it ended. */
static void s_finished (script_t *self, const txc_sql_reply_t *reply)
{
    bool may_take_role = self->pg.is_direct && !self->pg.changes_role;
    if (script_ok (reply))
        s_end_finish (self, WORK_OK);
    else if (s_has_state (reply, "42704"))
        s_end_finish (self, WORK_ABSENT);
    else if (s_has_state (reply, "42501") && may_take_role) {
        /* The application has changed the role inside the branch, so the session has not kept the owner. */
        self->must_restore_role = false;
        self->pg.changes_role = true;
        s_send (self, STEP_TAKE_ROLE);
    } else {
        script_set_reason (self, TXC_ERM, reply, NULL);
        s_end_finish (self, WORK_LOST);
    }
}

/* --- prepare, and commit in one phase ------------------------------------------------------------ */

/* From now on, a lost connection no longer proves a rollback. */
static void s_send_commit (script_t *self)
{
    self->may_have_ended = true;
    self->done.marked = true;
    self->done.lock = self->lock;
    s_send (self, STEP_MARK_AND_COMMIT);
}

/* One step is enough in two cases.  If the session's last branch has written, this one probably has, too, and
 * at worst is prepared in vain.  And the marker tells the agent later how a lost COMMIT has ended. */
static void s_send_end (script_t *self)
{
    bool probably_writes = self->pg.habit == HABIT_WRITES && !self->connection.read_only;
    ASSERT (self->op == WORK_PREPARE || !self->keeps_order);

    if (self->is_callee) /* A needless prepare would keep later calls out of this database. */
        s_send (self, STEP_MARK);
    else if (self->op == WORK_PREPARE)
        s_send (self, probably_writes || self->keeps_order ? STEP_MARK_AND_PREPARE : STEP_MARK);
    else
        s_send_commit (self);
}

static void s_note_habit (script_t *self, const txc_sql_reply_t *marked)
{
    if (marked->n_values > 0)
        self->pg.habit = s_is_true (marked, 0) ? HABIT_WRITES : HABIT_READS;
}

/* False also if the binding has not passed the marker's result on. */
static bool s_has_only_read (const txc_sql_reply_t *marked)
{
    return marked->n_values > 0 && marked->values[0][0] == 'f';
}

static void s_marked (script_t *self, const txc_sql_reply_t *reply)
{
    self->done.has_only_read = s_has_only_read (reply);
    s_note_habit (self, reply);
    if (!script_ok (reply))
        s_end_failed (self, reply);
    else if (self->done.has_only_read && !self->keeps_order)
        script_end (self, WORK_READ_ONLY);
    else
        s_send (self, STEP_PREPARE);
}

/* In a failed transaction, PREPARE TRANSACTION and COMMIT succeed with the tag ROLLBACK.  The statement that
 * marks has just succeeded, so this happens only if another thread uses the connection. */
static bool s_is_done (const txc_sql_reply_t *reply)
{
    return script_ok (reply) && strcmp (reply->tag, "ROLLBACK") != 0;
}

/* The branch stays prepared, and the core rolls its transaction back. */
static void s_veto (script_t *self, const txc_sql_reply_t *reply, const char *text)
{
    self->done.must_roll_back = true;
    script_set_reason (self, TXC_EBRANCH, reply, text);
}

static void s_end_prepared (script_t *self)
{
    self->done.marked = true;
    self->done.lock = self->lock;
    self->must_restore_role = s_borrows_role (self);
    self->is_reusable = !self->must_restore_role;
    script_end (self, WORK_OK);
}

/* The branch may have been prepared in vain, because the last one has written. */
static void s_prepare_failed (script_t *self, const txc_sql_reply_t *reply)
{
    if (self->keeps_order) {
        s_end_failed (self, reply);
        return;
    }

    /* PostgreSQL cannot prepare after NOTIFY, for example.  If the branch may only have read, the next try
     * asks that first, and can succeed. */
    if (self->state == STEP_MARK_AND_PREPARE && s_has_state (reply, "0A000") && !s_is_true (reply, 0)) {
        self->pg.habit = HABIT_UNKNOWN;
        script_set_reason (self, TXC_EBRANCH, NULL, reply->text);
    }

    if (pg_sql_failure (reply->sqlstate, reply->text) == PG_SQL_IS_READ_ONLY) {
        /* A READ ONLY transaction cannot insert a marker.  It has failed now, but had nothing to commit. */
        self->pg.habit = HABIT_READS;
        self->is_failed_reader = true;
        script_end (self, WORK_READ_ONLY);
    } else
        s_end_failed (self, reply);
}

static void s_prepared (script_t *self, const txc_sql_reply_t *reply)
{
    s_note_habit (self, reply);
    if (!s_is_done (reply)) {
        s_prepare_failed (self, reply);
        return;
    }

    if (self->keeps_order && self->state == STEP_MARK_AND_PREPARE)
        self->done.has_only_read = self->connection.read_only || s_has_only_read (reply);
    if (reply->warned)
        s_veto (self, NULL,
                "the synchronous standby did not confirm the branch, which a failover could lose");

    if (self->keeps_order && !self->done.must_roll_back)
        s_send (self, STEP_VALIDATE);
    else
        s_end_prepared (self);
}

static void s_validated (script_t *self, const txc_sql_reply_t *reply)
{
    if (!script_ok (reply))
        s_veto (self, reply, NULL);
    s_end_prepared (self);
}

static void s_ended_reader (script_t *self, const txc_sql_reply_t *reply)
{
    if (!script_ok (reply))
        script_end (self, WORK_LOST);
    else
        script_end_reusable (self, WORK_OK);
}

static void s_committed (script_t *self, const txc_sql_reply_t *reply)
{
    s_note_habit (self, reply);
    if (!s_is_done (reply))
        s_end_failed (self, reply);
    else if (reply->warned) { /* the agent reads the marker, and waits for the standby before it answers */
        script_set_reason (self, TXC_ERMFAIL, NULL,
                           "the synchronous standby did not confirm the commit, which a failover could lose");
        script_end_reusable (self, WORK_LOST);
    } else
        script_end_reusable (self, WORK_OK);
}

/* --- the scripts --------------------------------------------------------------------------------- */

static void s_first_step (script_t *self)
{
    if (self->op == SCRIPT_BEGIN)
        s_send (self,
                pg_session_is_checked (&self->pg, self->lock, self->began_ms) ? STEP_BEGIN : STEP_CHECK);
    else if (self->op == WORK_PREPARE || self->op == WORK_COMMIT_ONE_PHASE)
        s_send_end (self);
    else if (self->op == SCRIPT_RESTORE)
        s_end_finish (self, WORK_OK);
    else if (self->prepared)
        s_start_finish (self);
    else
        s_send (self, self->op == WORK_COMMIT ? STEP_END_READ_ONLY : STEP_TEST_AND_ROLL_BACK);
}

static void s_handle (script_t *self, const txc_sql_reply_t *reply)
{
    switch ((state_t) self->state) {
    case STEP_CHECK:
        s_checked (self, reply);
        break;
    case STEP_IDENTIFY:
        s_identified (self, reply);
        break;
    case STEP_BEGIN:
        s_begun (self, reply);
        break;
    case STEP_RETRACT:
        s_retracted (self, reply);
        break;
    case STEP_MARK:
        s_marked (self, reply);
        break;
    case STEP_PREPARE:
    case STEP_MARK_AND_PREPARE:
        s_prepared (self, reply);
        break;
    case STEP_VALIDATE:
        s_validated (self, reply);
        break;
    case STEP_MARK_AND_COMMIT:
        s_committed (self, reply);
        break;
    case STEP_END_READ_ONLY:
        s_ended_reader (self, reply);
        break;
    case STEP_TEST_AND_ROLL_BACK:
    case STEP_ROLL_BACK_FAILED:
        s_tested (self, reply);
        break;
    case STEP_ROLL_BACK:
        s_rolled_back (self, reply);
        break;
    case STEP_FIND_PREPARED:
        s_found_prepared (self, reply);
        break;
    case STEP_TAKE_ROLE:
        s_took_role (self, reply);
        break;
    case STEP_FINISH_AND_RESTORE:
        self->must_restore_role = !script_ok (reply);
        s_finished (self, reply);
        break;
    case STEP_FINISH:
        s_finished (self, reply);
        break;
    case STEP_CLEAN_UP:
    case STEP_RESTORE_ROLE:
        self->is_reusable = script_ok (reply) && !reply->lost;
        script_end (self, (work_status_t) self->done.status);
        break;
    }
}

void script_pg (script_t *self, const txc_sql_reply_t *reply)
{
    bool has_result = self->state == STEP_CLEAN_UP || self->state == STEP_RESTORE_ROLE;
    if (!reply)
        s_first_step (self);
    else if (!has_result && pg_sql_failure (reply->sqlstate, reply->text) == PG_SQL_IS_STRAY_COMMIT)
        s_ended_by_application (self);
    else if (!has_result && s_is_lost (reply))
        s_lose (self, reply);
    else
        s_handle (self, reply);
}
