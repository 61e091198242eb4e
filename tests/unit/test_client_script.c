/* The SQL by which the library begins, prepares and ends enlisted branches, statement by statement. */
#include "test.h"

#include "base/id.h"
#include "base/mem.h"
#include "libtxcoord/enlisted.h"

static enlisted_t s_new (txc_dialect_t dialect)
{
    enlisted_t self = {.driver = {.dialect = dialect}, .session.own = true};
    strcpy (self.rm, "bank");
    strcpy (self.gid, "g:b");
    strcpy (self.name, "X'67',X'62',1");
    strcpy (self.session.user, "app");
    strcpy (self.began, "1700");
    return self;
}

static void s_begin (enlisted_t *self, int op, bool prepared)
{
    script_begin (self, (uint8_t) op, prepared);
}

/* The statement that is due is this one, and succeeds. */
static void s_ok (enlisted_t *self, const char *sql, txc_sql_reply_t reply)
{
    assert_false (self->over);
    assert_string_equal (self->sql, sql);
    script_next (self, &reply);
}

static void s_done (enlisted_t *self, const char *sql)
{
    s_ok (self, sql, (txc_sql_reply_t){0});
}

static void s_tag (enlisted_t *self, const char *sql, const char *tag)
{
    txc_sql_reply_t reply = {0};
    strcpy (reply.tag, tag);
    s_ok (self, sql, reply);
}

static void s_error (enlisted_t *self, const char *sql, int native, const char *sqlstate)
{
    txc_sql_reply_t reply = {.native = native, .text = "as the test says"};
    strcpy (reply.sqlstate, sqlstate);
    s_ok (self, sql, reply);
}

static void s_over (const enlisted_t *self, work_status_t status)
{
    assert_true (self->over);
    assert_int_equal (self->done.status, status);
}

/* --- PostgreSQL ------------------------------------------------------------------------ */

#define BEGAN "extract(epoch FROM pg_catalog.now())"
static const char s_guard[] = "SELECT pg_catalog.current_setting('txcoord.branch', true),"
                              " pg_catalog.pg_current_xact_id_if_assigned()::text,"
                              " pg_catalog.current_setting('transaction_isolation'), current_user, " BEGAN;
#define MARK                                                                                                 \
    "SELECT pg_catalog.current_setting('txcoord.committed', true), now() = statement_timestamp(), " BEGAN    \
    ", pg_catalog.set_config('txcoord.branch', 'g:b', true),"                                                \
    " pg_catalog.set_config('txcoord.committed', 'g:b', false)"
#define MARK_BY_SET                                                                                          \
    "SELECT pg_catalog.current_setting('txcoord.committed', true), now() = statement_timestamp(), " BEGAN    \
    "; SET LOCAL txcoord.branch = 'g:b'; SET txcoord.committed = 'g:b'"
#define LOOK                                                                                                 \
    "SELECT pg_catalog.current_setting('txcoord.committed', true), pg_catalog.pg_backend_pid(),"             \
    " CASE pg_catalog.current_setting('txcoord.committed', true) WHEN 'g:b' THEN"                            \
    " (SELECT min(gid) FROM pg_catalog.pg_prepared_xacts WHERE database = current_database()"                \
    " AND extract(epoch FROM prepared) >= 1700 AND gid !~ '[.][0-9a-f]{16}$') END"
static const char s_take_role[] = "SELECT pg_catalog.quote_ident(pg_catalog.current_setting('role')),"
                                  " pg_catalog.set_config('role', 'txagent', false)";

static txc_sql_reply_t s_guarded (const char *branch, const char *xid)
{
    txc_sql_reply_t reply = {.n_values = 5, .values = {"", "", "", "", "1800"}};
    strcpy (reply.values[0], branch);
    strcpy (reply.values[1], xid);
    strcpy (reply.values[2], "read committed");
    strcpy (reply.values[3], "app");
    return reply;
}

/* Behind a branch that wrote. */
static const char s_at_once[] =
    "SELECT pg_catalog.pg_current_xact_id_if_assigned(), pg_catalog.pg_current_xact_id(),"
    " current_user, 1 / CASE pg_catalog.current_setting('txcoord.branch', true) WHEN 'g:b' THEN 1"
    " WHEN '' THEN (1700 = " BEGAN
    ")::int ELSE 0 END; SET CONSTRAINTS ALL IMMEDIATE; SET LOCAL ROLE \"app\"; PREPARE TRANSACTION 'g:b'";

/* What is open is rolled back; the session's setting says afterwards which branch was committed. */
static void s_rolls_back (enlisted_t *self, const char *committed)
{
    txc_sql_reply_t reply = {.n_values = 2, .values = {"", "1234"}};
    strcpy (reply.values[0], committed);
    if (!self->driver.several)
        s_tag (self, "ROLLBACK", "ROLLBACK");
    s_ok (self, self->driver.several ? "ROLLBACK; " LOOK : LOOK, reply);
    s_over (self, self->done.heur ? WORK_HEURISTIC : WORK_ROLLED_BACK);
}

static unsigned long long s_number;

static unsigned long long s_numbered (void *arg)
{
    (void) arg;
    return s_number;
}

static void only_its_own_tag_is_a_yes (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("g:b", "77"));
    s_tag (&self, "PREPARE TRANSACTION 'g:b'", "PREPARE TRANSACTION");
    s_over (&self, WORK_OK);
    assert_non_null (strstr (self.done.evidence, "77/"));
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("g:b", "77"));
    s_tag (&self, "PREPARE TRANSACTION 'g:b'", "ROLLBACK");
    s_rolls_back (&self, "");
    assert_int_equal (self.done.error.code, TXC_EBRANCH);
}

/* Guard and PREPARE in one text: the last one's tag, and the values of the first. */
static void what_wrote_before_is_prepared_at_once (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    self.driver.several = 1;
    self.session.writes = true;
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_at_once,
          (txc_sql_reply_t){.n_values = 4, .values = {"77", "77", "app", "1"}, .tag = "PREPARE TRANSACTION"});
    s_over (&self, WORK_OK);
    assert_non_null (strstr (self.done.evidence, "77/"));
    s_begin (&self, WORK_PREPARE, false); /* the division: it is another transaction, or none */
    s_error (&self, s_at_once, 0, "22012");
    s_rolls_back (&self, "g:b");
    assert_int_equal (self.done.heur, HEUR_MIXED);
    assert_int_equal (self.done.error.code, TXC_EREFUSED);
    s_begin (&self, WORK_PREPARE, false);
    s_error (&self, s_at_once, 0, "25P02");
    s_rolls_back (&self, "");
    assert_int_equal (self.done.error.code, TXC_ERM);
    s_begin (&self, WORK_PREPARE, false); /* a deferred trigger divides by zero, too */
    s_ok (&self, s_at_once,
          (txc_sql_reply_t){.n_values = 4, .values = {"77", "77", "app", "1"}, .sqlstate = "22012"});
    s_rolls_back (&self, "");
    assert_int_equal (self.done.error.code, TXC_EBRANCH);
    s_begin (&self, WORK_PREPARE, false); /* the application has said SET ROLE */
    s_ok (
        &self, s_at_once,
        (txc_sql_reply_t){.n_values = 4, .values = {"77", "77", "boss", "1"}, .tag = "PREPARE TRANSACTION"});
    s_over (&self, WORK_OK);
    assert_string_equal (self.session.role, "app");
}

static void another_transaction_on_the_connection_is_a_no (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("", ""));
    s_rolls_back (&self, "");
    assert_int_equal (self.done.error.code, TXC_EREFUSED); /* once more would do the same twice */
    s_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_ok (&self, s_guard, s_guarded ("another:b", "77"));
    s_rolls_back (&self, "");
    s_begin (&self, WORK_PREPARE, false);
    s_error (&self, s_guard, 0, "25P02"); /* a statement had failed */
    s_rolls_back (&self, "");
    assert_int_equal (self.done.error.code, TXC_ERM);
}

static void a_branch_whose_mark_was_reset_is_known_by_its_beginning (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    txc_sql_reply_t reply = s_guarded ("", "77");
    strcpy (reply.values[4], "1700");
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, reply);
    s_tag (&self, "PREPARE TRANSACTION 'g:b'", "PREPARE TRANSACTION");
    s_over (&self, WORK_OK);
    strcpy (reply.values[0], "mine"); /* which is no reset */
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, reply);
    s_rolls_back (&self, "");
}

/* It is neither committed nor rolled back, and only the application can end it. */
static void a_branch_that_its_application_prepared_is_a_hazard (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    s_begin (&self, WORK_ROLLBACK, false);
    s_tag (&self, "ROLLBACK", "ROLLBACK");
    s_ok (&self, LOOK, (txc_sql_reply_t){.n_values = 3, .values = {"g:b", "1234", "mine"}});
    s_over (&self, WORK_HEURISTIC);
    assert_int_equal (self.done.heur, HEUR_HAZARD);
    assert_non_null (strstr (self.done.error.text, "ROLLBACK PREPARED 'mine'"));
}

/* Its own COMMIT stays: to call the transaction rolled back would be a lie. */
static void a_branch_that_its_application_committed_is_told (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("", ""));
    s_rolls_back (&self, "g:b");
    assert_int_equal (self.done.heur, HEUR_MIXED);
    assert_int_equal (self.done.error.code, TXC_EREFUSED);
    s_begin (&self, WORK_ROLLBACK, false);
    s_rolls_back (&self, "g:b");
    assert_int_equal (self.done.heur, HEUR_MIXED);
    /* A pooler may have asked another session, or others have been in this one since. */
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("", ""));
    s_rolls_back (&self, "another:b");
    assert_int_equal (self.done.heur, HEUR_HAZARD);
    strcpy (self.session.id, "1234/1/2");
    strcpy (self.before, "before:b");
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("", ""));
    s_rolls_back (&self, "before:b");
    assert_int_equal (self.done.heur, HEUR_NONE);
    self.driver.session = s_numbered;
    s_number = 1234ull << 32;
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("", ""));
    s_rolls_back (&self, "another:b"); /* enlisted and committed again since */
    assert_int_equal (self.done.heur, HEUR_HAZARD);
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("", ""));
    s_rolls_back (&self, ""); /* reset since */
    assert_int_equal (self.done.heur, HEUR_HAZARD);
    strcpy (self.session.id, "99/1/2"); /* connected anew: the old session's end rolled back what was open */
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("", ""));
    s_rolls_back (&self, "");
    assert_int_equal (self.done.heur, HEUR_NONE);
}

/* A constraint that is checked late, say: PostgreSQL has rolled back by itself. */
static void a_prepare_that_fails_is_no_end_by_the_application (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("g:b", "77"));
    s_error (&self, "PREPARE TRANSACTION 'g:b'", 0, "23505");
    s_ok (&self, "ROLLBACK", (txc_sql_reply_t){.warned = 1});
    s_ok (&self, LOOK, (txc_sql_reply_t){.n_values = 2, .values = {"", "1234"}});
    s_over (&self, WORK_ROLLED_BACK);
    assert_string_equal (self.done.error.sqlstate, "23505");
}

/* The session may hold all its locks still; only its agent can end it. */
static void a_rollback_that_fails_leaves_the_session_to_the_agent (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    s_begin (&self, WORK_PREPARE, false);
    script_next (&self, &(txc_sql_reply_t){.sqlstate = "XX000"});
    s_error (&self, "ROLLBACK", 0, "XX000");
    s_over (&self, WORK_LOST);
    assert_string_not_equal (self.done.error.text, ""); /* though the driver said nothing */
}

static void what_wrote_nothing_is_read_only (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("g:b", ""));
    s_over (&self, WORK_READ_ONLY);
    s_begin (&self, WORK_PREPARE, false);
    txc_sql_reply_t reply = s_guarded ("g:b", "");
    strcpy (reply.values[2], "serializable"); /* what it read counts */
    s_ok (&self, s_guard, reply);
    s_tag (&self, "PREPARE TRANSACTION 'g:b'", "PREPARE TRANSACTION");
    s_over (&self, WORK_OK);
}

static void a_branch_is_prepared_and_ended_as_the_agents_role (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    strcpy (self.session.role, "txagent");
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("g:b", "77"));
    s_done (&self, "SET CONSTRAINTS ALL IMMEDIATE");
    s_done (&self, "SET LOCAL ROLE \"txagent\"");
    s_tag (&self, "PREPARE TRANSACTION 'g:b'", "PREPARE TRANSACTION");
    s_over (&self, WORK_OK);
    s_begin (&self, WORK_COMMIT, true);
    s_ok (&self, s_take_role, (txc_sql_reply_t){.n_values = 2, .values = {"app", "txagent"}});
    s_done (&self, "COMMIT PREPARED 'g:b'");
    s_done (&self, "SET ROLE app");
    s_over (&self, WORK_OK);
    /* It never keeps the agent's role, whatever happens. */
    s_begin (&self, WORK_ROLLBACK, true);
    s_ok (&self, s_take_role, (txc_sql_reply_t){.n_values = 2, .values = {"app", "txagent"}});
    s_error (&self, "ROLLBACK PREPARED 'g:b'", 0, "42704");
    s_error (&self, "SET ROLE app", 0, "42501");
    s_done (&self, "RESET ROLE");
    s_over (&self, WORK_ABSENT);
    s_begin (&self, WORK_COMMIT, true);
    s_error (&self, s_take_role, 0, "42501");
    s_error (&self, "COMMIT PREPARED 'g:b'", 0, "42501");
    s_error (&self, "COMMIT PREPARED 'g:b'", 0, "42501");
    s_error (&self, "COMMIT PREPARED 'g:b'", 0, "42501");
    s_over (&self, WORK_LOST); /* its agent goes on */
}

/* The agent could not finish what belongs to any role that the session may take. */
static void a_branch_belongs_to_who_was_greeted_whatever_role_was_taken (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    txc_sql_reply_t guarded = s_guarded ("g:b", "77");
    strcpy (guarded.values[3], "tenant");
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, guarded);
    s_done (&self, "SET CONSTRAINTS ALL IMMEDIATE");
    s_done (&self, "SET LOCAL ROLE \"app\"");
    s_tag (&self, "PREPARE TRANSACTION 'g:b'", "PREPARE TRANSACTION");
    s_over (&self, WORK_OK);
    s_begin (&self, WORK_COMMIT, true);
    txc_sql_reply_t was = {.n_values = 2, .values = {"tenant", "app"}};
    s_ok (&self,
          "SELECT pg_catalog.quote_ident(pg_catalog.current_setting('role')),"
          " pg_catalog.set_config('role', 'app', false)",
          was);
    s_done (&self, "COMMIT PREPARED 'g:b'");
    s_done (&self, "SET ROLE tenant");
    s_over (&self, WORK_OK);
    self.session.role[0] = '\0';
    strcpy (self.session.user, "a\"b"); /* no name to be pasted into SQL */
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, guarded);
    s_rolls_back (&self, "");
}

/* The first statement of its transaction. */
static const txc_sql_reply_t s_fresh = {.n_values = 5, .values = {"-", "t", "1700", "g:b", "g:b"}};

static void a_branch_has_the_isolation_of_its_transaction (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    self.isolation = TXC_ISOLATION_SERIALIZABLE;
    s_begin (&self, SCRIPT_BEGIN, false);
    s_done (&self, "BEGIN ISOLATION LEVEL SERIALIZABLE; " MARK);
    s_over (&self, WORK_ERROR); /* in a transaction of its own already, or nobody could tell */
    self.isolation = TXC_ISOLATION_REPEATABLE_READ;
    s_begin (&self, SCRIPT_BEGIN, false);
    s_ok (&self, "BEGIN ISOLATION LEVEL REPEATABLE READ; " MARK, s_fresh);
    s_over (&self, WORK_OK);
    self = s_new (TXC_DIALECT_MARIADB);
    s_begin (&self, SCRIPT_BEGIN, false);
    s_done (&self, "XA START X'67',X'62',1");
    s_over (&self, WORK_OK);
    self.isolation = TXC_ISOLATION_READ_COMMITTED;
    s_begin (&self, SCRIPT_BEGIN, false);
    s_done (&self, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED");
    s_done (&self, "XA START X'67',X'62',1");
    s_over (&self, WORK_OK);
    s_begin (&self, SCRIPT_BEGIN, false);
    s_error (&self, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", 1568, "25001");
    s_over (&self, WORK_ERROR);
}

/* Whatever a driver takes in one text is handed to it so. */
/* With no agent there, the server ends the session of an application that has stopped. */
static void an_idle_session_outlives_its_transaction_by_ten_seconds (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    self.begun = self.session.may_idle = true;
    self.left_ms = 60000;
    s_begin (&self, SCRIPT_BEGIN, false);
    assert_non_null (strstr (self.sql, "'idle_in_transaction_session_timeout', '70000', true"));
    self.left_ms = UINT32_MAX; /* more than the server takes */
    s_begin (&self, SCRIPT_BEGIN, false);
    assert_non_null (strstr (self.sql, "'idle_in_transaction_session_timeout', '2147483647', true"));
    self.session.may_idle = false; /* the application has set a limit of its own */
    s_begin (&self, SCRIPT_BEGIN, false);
    assert_null (strstr (self.sql, "idle"));
}

static void a_driver_of_several_statements_is_asked_less_often (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    self.begun = true; /* by the greeting */
    s_begin (&self, SCRIPT_BEGIN, false);
    s_done (&self, MARK);
    s_over (&self, WORK_OK);
    self.begun = false;
    self.driver.several = 1;
    strcpy (self.session.role, "txagent");
    s_begin (&self, SCRIPT_BEGIN, false);
    s_ok (&self, "BEGIN; " MARK_BY_SET, s_fresh);
    s_over (&self, WORK_OK);
    /* A session that was reset has no setting whose return would show a rollback. */
    s_begin (&self, SCRIPT_BEGIN, false);
    s_ok (&self, "BEGIN; " MARK_BY_SET,
          (txc_sql_reply_t){.n_values = 5, .values = {"", "t", "1700", "g:b", "g:b"}});
    s_ok (&self,
          "ROLLBACK; BEGIN; SELECT pg_catalog.set_config('txcoord.committed', '-', false); COMMIT; "
          "BEGIN; " MARK_BY_SET,
          s_fresh);
    s_over (&self, WORK_OK);
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("g:b", "77"));
    s_error (&self, "SET CONSTRAINTS ALL IMMEDIATE; SET LOCAL ROLE \"txagent\"; PREPARE TRANSACTION 'g:b'", 0,
             "23505");
    s_rolls_back (&self, "");
    s_begin (&self, SCRIPT_BEGIN, false);
    s_error (&self, "BEGIN; " MARK_BY_SET, 0, "42501");
    s_done (&self, "ROLLBACK"); /* the connection is as it was */
    s_over (&self, WORK_ERROR);
}

static void a_session_is_asked_who_it_is_once (void **state)
{
    (void) state;
    enlisted_t first = s_new (TXC_DIALECT_MARIADB), self = s_new (TXC_DIALECT_MARIADB);
    first.driver.session = self.driver.session = s_numbered;
    strcpy (first.session.id, "55");
    strcpy (first.done.evidence, "mysql 1 55 -");
    strcpy (first.session.identity, "mariadb a b");
    first.arg = self.arg = &s_number;
    s_number = 55;
    assert_false (greeting_recall (&self));
    greeting_save (&first);
    assert_true (greeting_recall (&self));
    assert_string_equal (self.done.evidence, "mysql 1 55 -");
    assert_string_equal (self.session.id, "55");
    assert_string_equal (self.session.identity, "mariadb a b");
    self.arg = &self;
    assert_false (greeting_recall (&self));
    self.arg = &s_number;
    strcpy (self.rm, "other");
    assert_false (greeting_recall (&self));
    strcpy (self.rm, "bank");
    s_number = 56; /* it was connected anew */
    assert_false (greeting_recall (&self));
    s_number = 0; /* a driver that cannot tell */
    assert_false (greeting_recall (&self));
    greeting_save (&first);
    assert_false (greeting_recall (&self));
}

/* Whose role it has, and so whether it could finish the branch, is not known without it. */
static void an_agent_must_be_able_to_finish_a_branch_and_to_end_its_session (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    txc_sql_reply_t greeted = {.n_values = 8,
                               .values = {"7000/10", "16384", "t", "app", "txagent", "t", "f", "t"}};
    txc_sql_reply_t session = {.n_values = 5, .values = {"99", "1234", "1200", "77", "0"}};
    s_begin (&self, SCRIPT_GREET, false);
    script_next (&self, &greeted);
    s_done (&self, "BEGIN");
    script_next (&self, &session);
    s_over (&self, WORK_OK);
    assert_string_equal (self.session.role, "");
    assert_string_equal (self.session.identity, "7000/10/16384"); /* as the agent's plugin spells them */
    assert_string_equal (self.done.evidence, "-/7000/10/99/1234/77");
    assert_true (self.session.may_idle);
    s_begin (&self, SCRIPT_GREET, false);
    strcpy (greeted.values[4], "");
    script_next (&self, &greeted);
    s_over (&self, WORK_ERROR);
    assert_int_equal (self.done.error.code, TXC_ERMFAIL);
    s_begin (&self, SCRIPT_GREET, false);
    strcpy (greeted.values[4], "txagent");
    strcpy (greeted.values[7], "f");
    script_next (&self, &greeted);
    s_over (&self, WORK_ERROR);
    assert_int_equal (self.done.error.code, TXC_EPERM);
}

static void a_deferred_trigger_that_fails_is_a_no (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    strcpy (self.session.role, "txagent");
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("g:b", "77"));
    s_error (&self, "SET CONSTRAINTS ALL IMMEDIATE", 0, "23505");
    s_rolls_back (&self, "");
    assert_string_equal (self.done.error.sqlstate, "23505");
}

static void a_wait_for_a_standby_that_was_given_up_is_a_no (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    s_begin (&self, WORK_PREPARE, false);
    s_ok (&self, s_guard, s_guarded ("g:b", "77"));
    s_ok (&self, "PREPARE TRANSACTION 'g:b'", (txc_sql_reply_t){.tag = "PREPARE TRANSACTION", .warned = 1});
    s_error (&self, "ROLLBACK PREPARED 'g:b'", 0, "55000");
    s_over (&self, WORK_LOST); /* it is listed, and whoever looks finds it */
}

static void a_lost_connection_is_never_an_outcome (void **state)
{
    (void) state;
    for (int dialect = TXC_DIALECT_POSTGRESQL; dialect <= TXC_DIALECT_MARIADB; dialect++)
        for (int op = WORK_PREPARE; op <= WORK_ROLLBACK; op++)
            for (int prepared = 0; prepared < 2; prepared++) {
                enlisted_t self = s_new ((txc_dialect_t) dialect);
                s_begin (&self, op, prepared);
                script_next (&self, &(txc_sql_reply_t){.lost = 1});
                /* but that the only commit was never sent */
                s_over (&self, op == WORK_COMMIT_ONE_PHASE ? WORK_ERROR : WORK_LOST);
                assert_int_equal (self.done.error.code, TXC_ERMFAIL);
            }
}

static void a_commit_that_was_sent_may_have_happened (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_POSTGRESQL);
    s_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_ok (&self, s_guard, s_guarded ("g:b", "7"));
    s_ok (&self, "COMMIT", (txc_sql_reply_t){.lost = 1});
    s_over (&self, WORK_LOST);
    s_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_ok (&self, s_guard, s_guarded ("g:b", "7"));
    s_error (&self, "COMMIT", 0, "23505"); /* it has not, for sure */
    s_ok (&self, "ROLLBACK", (txc_sql_reply_t){.lost = 1});
    s_over (&self, WORK_ERROR);
    self = s_new (TXC_DIALECT_MARIADB);
    s_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_done (&self, "XA END X'67',X'62',1");
    s_ok (&self, "XA COMMIT X'67',X'62',1 ONE PHASE", (txc_sql_reply_t){.lost = 1});
    s_over (&self, WORK_LOST);
}

/* --- MariaDB --------------------------------------------------------------------------------- */

static void mariadb_is_prepared_by_name (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_MARIADB);
    s_begin (&self, WORK_PREPARE, false);
    s_done (&self, "XA END X'67',X'62',1");
    s_done (&self, "XA PREPARE X'67',X'62',1");
    s_over (&self, WORK_OK);
    s_begin (&self, WORK_COMMIT, true);
    s_done (&self, "XA COMMIT X'67',X'62',1");
    s_over (&self, WORK_OK);
    s_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_done (&self, "XA END X'67',X'62',1");
    s_done (&self, "XA COMMIT X'67',X'62',1 ONE PHASE");
    s_over (&self, WORK_OK);
}

static void what_failed_in_mariadb_is_never_prepared (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_MARIADB);
    self.failed = true;
    s_begin (&self, WORK_PREPARE, false);
    s_done (&self, "XA END X'67',X'62',1");
    s_done (&self, "XA ROLLBACK X'67',X'62',1");
    s_over (&self, WORK_ROLLED_BACK);
    self.failed = false;
    s_begin (&self, WORK_PREPARE, false);
    s_error (&self, "XA END X'67',X'62',1", 1399, "XAE07"); /* a deadlock took it, say */
    s_done (&self, "XA ROLLBACK X'67',X'62',1");
    s_over (&self, WORK_ROLLED_BACK);
}

static txc_sql_reply_t s_warning (const char *number)
{
    txc_sql_reply_t reply = {.n_values = 3, .values[0] = "Error"};
    strcpy (reply.values[1], number);
    return reply;
}

/* "Unknown" behind a one-phase commit that failed tells nothing. */
static void a_one_phase_commit_that_may_have_happened_is_lost (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_MARIADB);
    s_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_done (&self, "XA END X'67',X'62',1");
    s_error (&self, "XA COMMIT X'67',X'62',1 ONE PHASE", 1317, "70100");
    s_ok (&self, "SHOW WARNINGS LIMIT 0, 1", s_warning ("1317"));
    s_done (&self, "SHOW WARNINGS LIMIT 1, 1");
    s_error (&self, "XA ROLLBACK X'67',X'62',1", 1397, "XAE04");
    s_over (&self, WORK_LOST);
    s_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_done (&self, "XA END X'67',X'62',1");
    s_ok (&self, "XA COMMIT X'67',X'62',1 ONE PHASE", (txc_sql_reply_t){.lost = 1});
    s_over (&self, WORK_LOST);
    s_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_error (&self, "XA END X'67',X'62',1", 1397, "XAE04"); /* the application ended it, perhaps so */
    s_ok (&self, "XA ROLLBACK X'67',X'62',1", (txc_sql_reply_t){.lost = 1});
    s_over (&self, WORK_LOST);
}

/* Its error tells why; the server's warnings, what became of the branch. */
static void an_interrupted_one_phase_commit_was_rolled_back (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_MARIADB);
    s_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_done (&self, "XA END X'67',X'62',1");
    s_error (&self, "XA COMMIT X'67',X'62',1 ONE PHASE", 1205, "HY000");
    s_ok (&self, "SHOW WARNINGS LIMIT 0, 1", s_warning ("1205"));
    s_ok (&self, "SHOW WARNINGS LIMIT 1, 1", s_warning ("1180"));
    s_ok (&self, "SHOW WARNINGS LIMIT 2, 1", s_warning ("1402"));
    s_over (&self, WORK_ROLLED_BACK);
    assert_int_equal (self.done.error.native, 1205);
}

/* 1402 means "rolled back": right for a rollback, and for what is known to have written nothing only. */
static void a_commit_that_is_answered_rolled_back_is_no_commit (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_MARIADB);
    self.wrote = true;
    s_begin (&self, WORK_COMMIT, true);
    s_error (&self, "XA COMMIT X'67',X'62',1", 1402, "XA100");
    s_over (&self, WORK_ERROR); /* not "lost": its absence is no sign that it committed */
    s_begin (&self, WORK_ROLLBACK, true);
    s_error (&self, "XA ROLLBACK X'67',X'62',1", 1402, "XA100");
    s_over (&self, WORK_OK);
    s_begin (&self, WORK_COMMIT, true);
    s_error (&self, "XA COMMIT X'67',X'62',1", 1397, "XAE04");
    s_over (&self, WORK_ABSENT);
}

/* The statement was killed when it was done. */
static void a_commit_that_may_have_happened_is_not_absent (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_MARIADB);
    s_begin (&self, WORK_COMMIT, true);
    s_error (&self, "XA COMMIT X'67',X'62',1", 1317, "70100");
    s_error (&self, "XA COMMIT X'67',X'62',1", 1397, "XAE04");
    s_over (&self, WORK_LOST);
    s_begin (&self, WORK_ROLLBACK, true);
    s_error (&self, "XA ROLLBACK X'67',X'62',1", 1317, "70100");
    s_error (&self, "XA ROLLBACK X'67',X'62',1", 1397, "XAE04");
    s_over (&self, WORK_ABSENT);
}

static void a_one_phase_commit_that_is_answered_rolled_back_is_a_no (void **state)
{
    (void) state;
    enlisted_t self = s_new (TXC_DIALECT_MARIADB);
    s_begin (&self, WORK_COMMIT_ONE_PHASE, false);
    s_done (&self, "XA END X'67',X'62',1");
    s_error (&self, "XA COMMIT X'67',X'62',1 ONE PHASE", 1402, "XA100");
    s_error (&self, "XA ROLLBACK X'67',X'62',1", 1397, "XAE04");
    s_over (&self, WORK_ROLLED_BACK);
}

static void s_folder (txc_sql_reply_t *reply, size_t size)
{
    static const char digits[] = "2f7661722f6c69622f6d7973716c2f"; /* /var/lib/mysql/ */
    char all[512] = "";
    for (size_t i = 0; i < 2 * size; i++)
        all[i] = digits[i % (sizeof digits - 1)];
    for (int i = 0; i < 5; i++)
        snprintf (reply->values[3 + i], sizeof reply->values[3 + i], "%.94s",
                  strlen (all) > 94 * (size_t) i ? all + 94 * i : "");
}

/* MariaDB and MySQL do not know each other's variables, nor older ones later ones'. */
/* The client library says "Commands out of sync", and sends nothing. */
static void an_unread_result_is_no_lost_connection (void **state)
{
    (void) state;
    txc_sql_reply_t reply = {.lost = 1, .native = 2014};
    enlisted_t self = s_new (TXC_DIALECT_MARIADB);
    s_begin (&self, SCRIPT_BEGIN, false);
    script_next (&self, &reply);
    s_over (&self, WORK_ERROR); /* its session needs not be ended */
    assert_int_equal (self.done.error.code, TXC_EPROTO);
    s_begin (&self, WORK_PREPARE, false);
    script_next (&self, &reply);
    s_over (&self, WORK_LOST);
    assert_int_equal (self.done.error.code, TXC_EPROTO);
}

static void mariadb_says_which_server_it_is (void **state)
{
    (void) state;
    char expected[96];
    enlisted_t self = s_new (TXC_DIALECT_MARIADB);
    txc_sql_reply_t greeted = {.n_values = 8, .values = {"55", "1764000000", "host:3306"}};
    s_folder (&greeted, 15);
    s_begin (&self, SCRIPT_GREET, false);
    assert_non_null (strstr (self.sql, "@@server_uid"));
    s_error (&self, self.sql, 1193, "HY000");
    assert_non_null (strstr (self.sql, "@@hostname"));
    script_next (&self, &greeted);
    s_over (&self, WORK_OK);
    assert_string_equal (self.done.evidence, "mysql 1764000000 55 -");
    snprintf (expected, sizeof expected, "mariadb host:3306 %016llx",
              (unsigned long long) digest64 (0, "/var/lib/mysql/", 15));
    assert_string_equal (self.session.identity, expected);
    s_begin (&self, SCRIPT_GREET, false);
    s_error (&self, self.sql, 1193, "HY000");
    s_error (&self, self.sql, 1109, "42S02");
    assert_non_null (strstr (self.sql, "@@server_uuid"));
    s_folder (&greeted, 234);
    script_next (&self, &greeted);
    s_over (&self, WORK_OK);
    assert_memory_equal (self.session.identity, "mysql host:3306 ", 16);
    s_begin (&self, SCRIPT_GREET, false);
    s_folder (&greeted, 235); /* perhaps longer: then it is not known */
    script_next (&self, &greeted);
    s_over (&self, WORK_OK);
    assert_string_equal (self.session.identity, "");
}

#define TEST(name) cmocka_unit_test (name)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (only_its_own_tag_is_a_yes),
        TEST (what_wrote_before_is_prepared_at_once),
        TEST (another_transaction_on_the_connection_is_a_no),
        TEST (a_branch_whose_mark_was_reset_is_known_by_its_beginning),
        TEST (a_branch_that_its_application_prepared_is_a_hazard),
        TEST (a_branch_that_its_application_committed_is_told),
        TEST (a_prepare_that_fails_is_no_end_by_the_application),
        TEST (a_rollback_that_fails_leaves_the_session_to_the_agent),
        TEST (what_wrote_nothing_is_read_only),
        TEST (a_branch_is_prepared_and_ended_as_the_agents_role),
        TEST (a_branch_belongs_to_who_was_greeted_whatever_role_was_taken),
        TEST (a_branch_has_the_isolation_of_its_transaction),
        TEST (an_idle_session_outlives_its_transaction_by_ten_seconds),
        TEST (a_driver_of_several_statements_is_asked_less_often),
        TEST (a_session_is_asked_who_it_is_once),
        TEST (an_agent_must_be_able_to_finish_a_branch_and_to_end_its_session),
        TEST (a_deferred_trigger_that_fails_is_a_no),
        TEST (a_wait_for_a_standby_that_was_given_up_is_a_no),
        TEST (a_lost_connection_is_never_an_outcome),
        TEST (a_commit_that_was_sent_may_have_happened),
        TEST (mariadb_is_prepared_by_name),
        TEST (what_failed_in_mariadb_is_never_prepared),
        TEST (a_one_phase_commit_that_may_have_happened_is_lost),
        TEST (an_interrupted_one_phase_commit_was_rolled_back),
        TEST (a_commit_that_is_answered_rolled_back_is_no_commit),
        TEST (a_commit_that_may_have_happened_is_not_absent),
        TEST (a_one_phase_commit_that_is_answered_rolled_back_is_a_no),
        TEST (an_unread_result_is_no_lost_connection),
        TEST (mariadb_says_which_server_it_is),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
