/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rm_contract.c - tests a plugin against the promises of txc_rm.h.
 *
 * usage: rm_contract DIRECTORY PLUGIN [KEY=VALUE]...
 *
 * The pairs are the plugin's configuration.  test_contract.py starts the servers, and runs this
 * program for every plugin.  A test runs only if the plugin has the group or the feature that it is about.
 */
#include "config.h"

#include <dlfcn.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <time.h>
#include <xa.h>

#include "../../unit/test.h"
#include "os/system.h"
#include "plugin/module.h"

enum { WAIT_MS = 30000, CONNECTIONS = 8, MARKERS = 16 };

#define RM_NAME "contract"

/* --- what differs between the plugins -------------------------------------------------------- */

/* A test changes numbered counters.  In a statement, # stands for the counter's number. */
typedef struct dialect {
    const char *plugin;
    const char *add;                 /* adds 1 to a counter; NULL: only applications can work there */
    const char *read, *fail, *sleep; /* NULL: a branch is one call */
} dialect_t;

#define SQL_ADD  "UPDATE counter SET n = n + 1 WHERE id = #"
#define SQL_READ "SELECT n FROM counter WHERE id = #"
#define SQL_FAIL "UPDATE counter SET n = NULL WHERE id = #"

static const dialect_t s_dialects[] = {
    {"pgsql", SQL_ADD, SQL_READ, SQL_FAIL, "SELECT pg_sleep (600) FROM counter WHERE id = #"},
    {"mysql", SQL_ADD, SQL_READ, SQL_FAIL, "SELECT n FROM counter WHERE id >= # AND SLEEP (600) = 0"},
    {"mem", "add k# 1", "get k#", "fail", "sleep 600000"},
    {"unmarked", "add k# 1", "get k#", "fail", "sleep 600000"},
    {"http", "charge", NULL, NULL, NULL},
    {"xa", NULL, NULL, NULL, NULL}};

static const dialect_t *dialect;
static const txc_rm_switch_t *plugin;
static char **settings;
static bool has_markers;

static bool s_is_in_memory (void)
{
    return strcmp (plugin->name, "mem") == 0 || strcmp (plugin->name, "unmarked") == 0;
}

/* --- an agent ------------------------------------------------------------------------------------ */

typedef struct agent {
    txc_rm_t *rm;
    uint64_t lock;
    txc_rm_conn_t *keeper;   /* holds the lock */
    txc_rm_conn_t *recovery; /* another connection with the recovery account */
    txc_rm_conn_t *work[CONNECTIONS];
    int n_work;
} agent_t;

static agent_t a;
static uint64_t cluster; /* Each test gets a new cluster id, and so has its own markers and cursor. */
static txc_rm_error_t error;

#define EXPECT(call, expected)                                                                               \
    do {                                                                                                     \
        error = (txc_rm_error_t){0};                                                                         \
        txc_rm_status_t got_ = (call);                                                                       \
        if (got_ != (expected))                                                                              \
            fail_msg ("%s is %d, not %s: %s", #call, got_, #expected, error.text);                           \
    } while (0)

/* Repeats the body while the condition holds, for something that a server does in its own time. */
#define WHILE(condition)                                                                                     \
    for (uint64_t until_ = clock_ms() + WAIT_MS; (condition); s_pause (until_, #condition))

#define AWAIT_NOT(condition) WHILE (condition) continue

static void s_pause (uint64_t until_ms, const char *condition)
{
    if (clock_ms() > until_ms)
        fail_msg ("still %s: %s", condition, error.text);
    nanosleep (&(struct timespec){.tv_nsec = 20000000}, NULL);
}

static const char *s_setting (void *arg, const char *key)
{
    size_t size = strlen (key);
    (void) arg;
    if (strcmp (key, "last_resource") == 0)
        return "0";
    for (char **at = settings; *at; at++)
        if (strncmp (*at, key, size) == 0 && (*at)[size] == '=')
            return *at + size + 1;
    return NULL;
}

static void s_ignore_warning (void *arg, const char *text)
{
    (void) arg, (void) text;
}

static txc_rm_conn_t *s_connect (txc_rm_t *rm, txc_rm_account_t account)
{
    txc_rm_conn_t *conn = NULL;
    EXPECT (plugin->connection->connect (rm, account, &conn, &error), TXC_RM_OK);
    assert_true (plugin->connection->is_alive (conn));
    return conn;
}

static void s_disconnect (txc_rm_conn_t **conn_p)
{
    if (*conn_p)
        plugin->connection->disconnect (conn_p);
    assert_null (*conn_p);
}

/* Tries once to take the lock, on a new connection. */
static txc_rm_status_t s_take_lock (agent_t *self, const char *name)
{
    s_disconnect (&self->keeper);
    self->keeper = s_connect (self->rm, TXC_RM_RECOVERY);
    self->lock = random64() | 1;
    return plugin->connection->check (self->keeper, name, self->lock, s_ignore_warning, NULL, &error);
}

/* The server may need a moment to notice that the last holder of the lock is gone. */
static void s_start (agent_t *self)
{
    *self = (agent_t){0};
    EXPECT (plugin->connection->open (RM_NAME, s_setting, NULL, &self->rm, &error), TXC_RM_OK);
    WHILE (s_take_lock (self, "agent1") != TXC_RM_OK)
    {
        assert_int_not_equal (error.code, TXC_ECONFIG);
    }
    self->recovery = s_connect (self->rm, TXC_RM_RECOVERY);
    EXPECT (plugin->connection->ping (self->recovery, self->lock, &error), TXC_RM_OK);
}

static void s_stop (agent_t *self)
{
    for (int i = 0; i < self->n_work; i++)
        s_disconnect (&self->work[i]);
    s_disconnect (&self->recovery);
    s_disconnect (&self->keeper);
    if (self->rm)
        plugin->connection->close (&self->rm);
    assert_null (self->rm);
}

/* --- branches ------------------------------------------------------------------------------------- */

typedef struct branch {
    char gtrid[GTRID_MAX + 1], bqual[BQUAL_MAX + 1];
    txc_rm_xid_t xid;
    txc_rm_conn_t **conn; /* with the work account */
    unsigned counter;
} branch_t;

static branch_t branches[MARKERS];
static int n_branches;

/* Names a branch that works on a counter which no test has used.  The numbers have their highest bit set,
 * because a database stores them with a sign. */
static branch_t *s_name (uint64_t session, uint64_t n)
{
    static unsigned last_counter;
    gtrid_t gtrid = {.cluster = cluster, .session = session, .n = n, .mode = MODE_2PC, .recorded = true};
    uint64_t token = random64() | UINT64_C (1) << 63;
    assert_true (n_branches < MARKERS);
    branch_t *self = &branches[n_branches++];
    *self = (branch_t){.counter = ++last_counter};
    self->xid = (txc_rm_xid_t){FORMAT_ID,
                               gtrid_format (&gtrid, self->gtrid),
                               bqual_format (RM_NAME, token, self->bqual),
                               {rm_key (cluster, RM_NAME), session, n, token, gtrid_letter (&gtrid)},
                               NULL};
    return self;
}

static txc_rm_conn_t **s_work_connection (void)
{
    int i = 0;
    while (i < a.n_work && a.work[i])
        i++;
    assert_true (i < CONNECTIONS);
    a.n_work += i == a.n_work;
    a.work[i] = s_connect (a.rm, TXC_RM_WORK);
    EXPECT (plugin->connection->ping (a.work[i], a.lock, &error), TXC_RM_OK);
    return &a.work[i];
}

static branch_t *s_begin (uint64_t session, uint64_t n)
{
    branch_t *self = s_name (session, n);
    self->conn = s_work_connection();
    txc_rm_branch_options_t options = {.lock_timeout_ms = 600000};
    EXPECT (plugin->branch->start (*self->conn, &self->xid, &options, &error), TXC_RM_OK);
    return self;
}

static int s_columns (void *arg, int n, const char *const *names, const char *const *types)
{
    (void) arg, (void) n, (void) names, (void) types;
    return 0;
}

static int s_row (void *arg, int n, const char *const *values, const size_t *sizes)
{
    char text[32];
    snprintf (text, sizeof text, "%.*s", (int) sizes[n - 1], values[n - 1]);
    *(long *) arg = strtol (text, NULL, 10);
    return 0;
}

static void s_done (void *arg, int64_t affected, const char *tag)
{
    (void) arg, (void) affected, (void) tag;
}

/* Runs a statement of the dialect for the branch's counter.  *value takes the last column of its result. */
static txc_rm_status_t s_execute (const branch_t *self, const char *pattern, txc_rm_status_t *prepared,
                                  long *value, txc_rm_error_t *failure)
{
    static const char body[] = "{\"card\": 1, \"amount\": \"1.00\"}";
    char sql[128];
    int size = (int) strcspn (pattern, "#");
    if (pattern[size])
        snprintf (sql, sizeof sql, "%.*s%u%s", size, pattern, self->counter, pattern + size + 1);
    else
        snprintf (sql, sizeof sql, "%s", pattern);
    txc_rm_param_t param = {.value = body, .size = sizeof body - 1};
    txc_rm_statement_t statement = {sql, strlen (sql), plugin->is_service ? 1 : 0, &param, NULL};
    txc_rm_sink_t sink = {.arg = value, .columns = s_columns, .row = s_row, .done = s_done};
    return plugin->branch->execute (*self->conn, 1, &statement, &sink, &(int){0}, prepared, failure);
}

static txc_rm_status_t s_run (const branch_t *self, const char *pattern)
{
    long value;
    return s_execute (self, pattern, NULL, &value, &error);
}

static txc_rm_status_t s_end (const branch_t *self, txc_rm_end_t how)
{
    return plugin->branch->end (*self->conn, &self->xid, how, &error);
}

static branch_t *s_written (uint64_t session, uint64_t n)
{
    branch_t *self = s_begin (session, n);
    EXPECT (s_run (self, dialect->add), TXC_RM_OK);
    return self;
}

static void *s_xa_symbol (const char *name)
{
    void *library = dlopen (s_setting (NULL, "switch"), RTLD_LAZY), *symbol = dlsym (library, name);
    assert_non_null (symbol);
    dlclose (library); /* the plugin keeps it loaded */
    return symbol;
}

/* Prepares a branch at the XA switch, as an application does. */
static branch_t *s_prepared_by_application (uint64_t session, uint64_t n)
{
    enum { RMID = 9 };
    branch_t *self = s_name (session, n);
    const struct xa_switch_t *xa = s_xa_symbol (s_setting (NULL, "symbol"));
    int (*add) (int, long);
    *(void **) &add = s_xa_symbol ("file_xa_add");
    char info[MAXINFOSIZE];
    XID xid = {FORMAT_ID, (long) strlen (self->gtrid), (long) strlen (self->bqual), {0}};
    memcpy (xid.data, self->gtrid, (size_t) xid.gtrid_length);
    memcpy (xid.data + xid.gtrid_length, self->bqual, (size_t) xid.bqual_length);
    snprintf (info, sizeof info, "%s", s_setting (NULL, "open_info"));
    assert_int_equal (xa->xa_open_entry (info, RMID, TMNOFLAGS), XA_OK);
    assert_int_equal (xa->xa_start_entry (&xid, RMID, TMNOFLAGS), XA_OK);
    assert_int_equal (add (RMID, 1), 0);
    assert_int_equal (xa->xa_end_entry (&xid, RMID, TMSUCCESS), XA_OK);
    assert_int_equal (xa->xa_prepare_entry (&xid, RMID, TMNOFLAGS), XA_OK);
    assert_int_equal (xa->xa_close_entry (info, RMID, TMNOFLAGS), XA_OK);
    return self;
}

/* Returns a branch that was prepared with its last statement and is still connected. */
static branch_t *s_prepared (uint64_t session, uint64_t n)
{
    if (!dialect->add)
        return s_prepared_by_application (session, n);
    long value;
    txc_rm_status_t prepared = TXC_RM_LOST;
    branch_t *self = s_begin (session, n);
    EXPECT (s_execute (self, dialect->add, &prepared, &value, &error), TXC_RM_OK);
    assert_int_equal (prepared, TXC_RM_OK);
    return self;
}

/* Finishes a prepared branch with the recovery account, after its own connection is closed.  The session is
 * fenced first, as by an agent: without markers, a plugin cannot tell when a closed session has ended. */
static txc_rm_status_t s_finish (branch_t *self, bool commit)
{
    txc_rm_status_t status;
    if (self->conn && !has_markers && !plugin->detaches && plugin->connection->fence)
        EXPECT (plugin->connection->fence (a.recovery, *self->conn, &error), TXC_RM_OK);
    if (self->conn)
        s_disconnect (self->conn);
    self->conn = NULL;
    AWAIT_NOT ((status = plugin->recovery->finish (a.recovery, &self->xid, commit, &error)) == TXC_RM_HELD);
    return status;
}

static branch_t *s_committed (uint64_t session, uint64_t n)
{
    branch_t *self = s_prepared (session, n);
    EXPECT (s_finish (self, true), TXC_RM_OK);
    return self;
}

static branch_t *s_committed_in_one_phase (uint64_t session, uint64_t n)
{
    branch_t *self = s_written (session, n);
    EXPECT (s_end (self, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
    s_disconnect (self->conn);
    self->conn = NULL;
    return self;
}

/* True if the branch's work is committed.  The servers keep their counters from one run to the next, so the
 * script resets them. */
static bool s_has_work (const branch_t *self)
{
    long value = 0;
    branch_t *reader = s_begin (900, (uint64_t) n_branches);
    reader->counter = self->counter;
    EXPECT (s_execute (reader, dialect->read, NULL, &value, &error), TXC_RM_OK);
    EXPECT (s_end (reader, TXC_RM_END_ROLLBACK), TXC_RM_OK);
    s_disconnect (reader->conn);
    reader->conn = NULL;
    return value == 1;
}

typedef struct search {
    const branch_t *branch;
    int count;
} search_t;

static bool s_is_branch (const txc_rm_found_t *found, const branch_t *branch)
{
    return found->format_id == FORMAT_ID && strcmp (found->gtrid, branch->gtrid) == 0 &&
           strcmp (found->bqual, branch->bqual) == 0;
}

static void s_count_branch (void *arg, const txc_rm_found_t *found)
{
    search_t *search = arg;
    search->count += s_is_branch (found, search->branch);
}

static bool s_is_listed (const branch_t *self)
{
    search_t search = {self, 0};
    EXPECT (plugin->recovery->list_prepared (a.recovery, s_count_branch, &search, &error), TXC_RM_OK);
    assert_in_range (search.count, 0, 1);
    return search.count == 1;
}

/* A statement that runs on a thread of its own. */
typedef struct running {
    pthread_t thread;
    const branch_t *branch;
    const char *pattern;
    txc_rm_status_t status;
    txc_rm_error_t error;
    atomic_bool has_ended;
} running_t;

static void *s_run_on_side (void *arg)
{
    running_t *self = arg;
    long value;
    self->status = s_execute (self->branch, self->pattern, NULL, &value, &self->error);
    atomic_store (&self->has_ended, true);
    return NULL;
}

static void s_launch (running_t *self, const branch_t *branch, const char *pattern)
{
    *self = (running_t){.branch = branch, .pattern = pattern};
    assert_int_equal (pthread_create (&self->thread, NULL, s_run_on_side, self), 0);
}

static int s_setup (void **state)
{
    (void) state;
    cluster = random64() | 1;
    n_branches = 0;
    s_start (&a);
    return 0;
}

static int s_teardown (void **state)
{
    (void) state;
    s_stop (&a);
    return 0;
}

/* --- connection ------------------------------------------------------------------------------------ */

static void every_connection_names_the_same_database (void **state)
{
    (void) state;
    txc_rm_identity_t first = {0}, second = {0};
    EXPECT (plugin->connection->identify (a.keeper, &first, &error), TXC_RM_OK);
    s_stop (&a);
    s_start (&a);
    EXPECT (plugin->connection->identify (a.keeper, &second, &error), TXC_RM_OK);
    assert_int_not_equal (first.database, 0);
    assert_int_equal (first.database, second.database);
}

static void ping_finds_only_a_lock_that_is_held (void **state)
{
    (void) state;
    txc_rm_conn_t *work = *s_work_connection();
    EXPECT (plugin->connection->ping (work, a.lock + 2, &error), TXC_RM_ERROR);
    EXPECT (plugin->connection->ping (a.recovery, a.lock + 2, &error), TXC_RM_ERROR);
    EXPECT (plugin->connection->ping (work, a.lock, &error), TXC_RM_OK);
    s_disconnect (&a.keeper);
    AWAIT_NOT (plugin->connection->ping (work, a.lock, &error) == TXC_RM_OK);
    EXPECT (plugin->connection->ping (a.recovery, a.lock, &error), TXC_RM_ERROR);
}

/* The store of the plugin mem is in the process, so its second agent shares the first one's. */
static void a_second_agent_waits_and_then_ends_the_sessions_of_the_first (void **state)
{
    (void) state;
    bool has_server = !s_is_in_memory();
    agent_t second = {.rm = a.rm};
    if (has_server)
        EXPECT (plugin->connection->open (RM_NAME, s_setting, NULL, &second.rm, &error), TXC_RM_OK);
    branch_t *open = s_written (1, 1);
    EXPECT (s_take_lock (&second, "agent2"), TXC_RM_ERROR);
    assert_int_equal (error.code, TXC_ELOCKED);
    EXPECT (s_run (open, dialect->read), TXC_RM_OK);
    s_disconnect (&a.keeper);
    AWAIT_NOT (s_take_lock (&second, "agent2") != TXC_RM_OK);
    EXPECT (plugin->branch->prepare (*open->conn, &open->xid, &error),
            has_server ? TXC_RM_LOST : TXC_RM_ROLLED_BACK);
    second.rm = has_server ? second.rm : NULL;
    s_stop (&second);
}

static void evict_frees_the_lock_at_once (void **state)
{
    (void) state;
    agent_t second = {0};
    EXPECT (plugin->connection->open (RM_NAME, s_setting, NULL, &second.rm, &error), TXC_RM_OK);
    EXPECT (s_take_lock (&second, "agent2"), TXC_RM_ERROR);
    EXPECT (plugin->connection->evict (second.keeper, &error), TXC_RM_OK);
    EXPECT (plugin->connection->evict (second.keeper, &error), TXC_RM_OK); /* Nobody holds it now. */
    EXPECT (s_take_lock (&second, "agent2"), TXC_RM_OK);
    EXPECT (plugin->connection->ping (a.keeper, a.lock, &error), TXC_RM_LOST);
    s_stop (&second);
}

static void cancel_ends_a_statement_and_keeps_the_connection (void **state)
{
    (void) state;
    running_t sleeper;
    branch_t *branch = s_written (1, 1);
    s_launch (&sleeper, branch, dialect->sleep);
    WHILE (!atomic_load (&sleeper.has_ended))
    {
        plugin->connection->cancel (
            *branch->conn); /* a cancel that comes before the statement has no effect */
    }
    pthread_join (sleeper.thread, NULL);
    assert_int_equal (sleeper.status, TXC_RM_ERROR);
    EXPECT (s_end (branch, TXC_RM_END_ROLLBACK), TXC_RM_OK);
    assert_false (s_has_work (branch));
}

static void a_fenced_session_cannot_prepare (void **state)
{
    (void) state;
    branch_t *branch = s_written (1, 1);
    EXPECT (plugin->connection->fence (a.recovery, *branch->conn, &error), TXC_RM_OK);
    EXPECT (plugin->branch->prepare (*branch->conn, &branch->xid, &error), TXC_RM_LOST);
    assert_false (plugin->connection->is_alive (*branch->conn));
    assert_false (s_is_listed (branch));
    EXPECT (plugin->connection->fence (a.recovery, *branch->conn, &error), TXC_RM_OK);
}

/* --- branch ---------------------------------------------------------------------------------------- */

static void a_failed_branch_is_never_prepared (void **state)
{
    (void) state;
    branch_t *branch = s_written (1, 1);
    EXPECT (s_run (branch, dialect->fail), TXC_RM_ERROR);
    EXPECT (plugin->branch->prepare (*branch->conn, &branch->xid, &error), TXC_RM_ROLLED_BACK);
    assert_false (s_is_listed (branch));

    long value;
    txc_rm_status_t prepared = TXC_RM_LOST;
    branch = s_written (1, 2);
    EXPECT (s_execute (branch, dialect->fail, &prepared, &value, &error), TXC_RM_ERROR);
    assert_false (s_is_listed (branch));
    EXPECT (s_end (branch, TXC_RM_END_ROLLBACK), TXC_RM_OK);
    assert_false (s_has_work (branch));
}

static void a_branch_that_only_reads_is_not_prepared (void **state)
{
    (void) state;
    branch_t *branch = s_begin (1, 1);
    EXPECT (s_run (branch, dialect->read), TXC_RM_OK);
    EXPECT (plugin->branch->prepare (*branch->conn, &branch->xid, &error), TXC_RM_READ_ONLY);
    assert_false (s_is_listed (branch));
    EXPECT (s_end (branch, TXC_RM_END_READ_ONLY), TXC_RM_OK);
    if (has_markers)
        EXPECT (plugin->markers->settle (a.recovery, &branch->xid.key, false, &error), TXC_RM_ABSENT);
}

static void a_connection_serves_one_branch_after_the_other (void **state)
{
    (void) state;
    txc_rm_branch_options_t options = {0};
    branch_t *first = s_written (1, 1), *second = s_name (1, 2), *third = s_name (1, 3);
    second->conn = third->conn = first->conn;
    EXPECT (s_end (first, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
    EXPECT (plugin->branch->start (*second->conn, &second->xid, &options, &error), TXC_RM_OK);
    EXPECT (s_run (second, dialect->add), TXC_RM_OK);
    EXPECT (plugin->branch->prepare (*second->conn, &second->xid, &error), TXC_RM_OK);
    EXPECT (plugin->recovery->finish (*second->conn, &second->xid, true, &error), TXC_RM_OK);
    EXPECT (plugin->branch->start (*third->conn, &third->xid, &options, &error), TXC_RM_OK);
    EXPECT (s_run (third, dialect->add), TXC_RM_OK);
    EXPECT (s_end (third, TXC_RM_END_ROLLBACK), TXC_RM_OK);
    assert_true (s_has_work (first));
    assert_true (s_has_work (second));
    assert_false (s_has_work (third));
}

/* Otherwise a branch could commit on an old primary, and the agent would look for it on the new one. */
static void no_branch_commits_where_the_lock_is_not_held (void **state)
{
    (void) state;
    branch_t *two_phase = s_written (1, 1), *one_phase = s_written (1, 2);
    s_disconnect (&a.keeper);
    AWAIT_NOT (plugin->connection->ping (a.recovery, a.lock, &error) == TXC_RM_OK);
    EXPECT (plugin->branch->prepare (*two_phase->conn, &two_phase->xid, &error), TXC_RM_ROLLED_BACK);
    EXPECT (s_end (one_phase, TXC_RM_END_ONE_PHASE), TXC_RM_ROLLED_BACK);
    s_stop (&a);
    s_start (&a);
    assert_false (s_is_listed (two_phase));
    assert_false (s_has_work (one_phase));
}

static void an_agent_runs_no_statement_at_an_xa_switch (void **state)
{
    (void) state;
    txc_rm_branch_options_t options = {0};
    EXPECT (plugin->branch->start (*s_work_connection(), &s_name (1, 1)->xid, &options, &error),
            TXC_RM_ERROR);
    assert_int_equal (error.code, TXC_EREFUSED);
}

/* --- participants of three-phase commits ----------------------------------------------------------- */

static const char s_roster[] =
    "contract.1 00000000000000aa tcp://a:1 ipc:///o'brien\\\nother.2 00000000000000bb\n";

/* The numbers have their highest bit set, because a database stores them with a sign. */
static txc_rm_change_t s_change (txc_rm_change_kind_t kind, uint64_t n, uint64_t before, uint64_t elected)
{
    txc_rm_participant_t row = {.cluster = cluster,
                                .session = UINT64_MAX - 1,
                                .n = n,
                                .token = UINT64_MAX - n,
                                .mode = 't',
                                .state = {elected, 0, UINT32_MAX, TXC_RM_UNDECIDED, TXC_RM_UNDECIDED},
                                .roster = s_roster,
                                .roster_size = sizeof s_roster - 1};
    txc_rm_change_t change = {kind, row, row.state};
    change.before.elected = before;
    return change;
}

static txc_rm_status_t s_write_rows (uint32_t n, const txc_rm_change_t *changes)
{
    return plugin->markers->write_participants (a.recovery, n, changes, &error);
}

static void s_note_row (void *arg, const txc_rm_participant_t *row)
{
    if (row->cluster != cluster)
        return;
    assert_true (row->session == UINT64_MAX - 1 && row->token == UINT64_MAX - row->n && row->mode == 't');
    assert_int_equal (row->state.readers, UINT32_MAX);
    assert_int_equal (row->roster_size, sizeof s_roster - 1);
    assert_memory_equal (row->roster, s_roster, row->roster_size);
    ((txc_rm_participant_state_t *) arg)[row->n] = row->state;
}

/* Returns the state of row n, which is 1 or 2.  A missing row has elected 0. */
static txc_rm_participant_state_t s_stored (uint64_t n)
{
    txc_rm_participant_state_t states[3] = {{0}};
    EXPECT (plugin->markers->read_participants (a.recovery, s_note_row, states, &error), TXC_RM_OK);
    return states[n];
}

static void the_next_agent_reads_the_participants (void **state)
{
    (void) state;
    txc_rm_change_t changes[] = {s_change (TXC_RM_INSERT, 1, 0, 256), s_change (TXC_RM_INSERT, 2, 0, 256)};
    EXPECT (s_write_rows (2, changes), TXC_RM_OK);
    changes[0] = s_change (TXC_RM_UPDATE, 1, 256, 513);
    changes[0].row.state = (txc_rm_participant_state_t){513, 513, UINT32_MAX, TXC_RM_COMMIT, TXC_RM_ABORT};
    changes[1].kind = TXC_RM_DELETE;
    EXPECT (s_write_rows (2, changes), TXC_RM_OK);
    EXPECT (s_write_rows (1, &changes[1]), TXC_RM_OK);

    s_stop (&a);
    s_start (&a);
    txc_rm_participant_state_t stored = s_stored (1);
    assert_true (stored.elected == 513 && stored.attempt == 513);
    assert_true (stored.attempted == TXC_RM_COMMIT && stored.outcome == TXC_RM_ABORT);
    assert_int_equal (s_stored (2).elected, 0);
}

/* A deposed agent may have written since this one has read. */
static void a_change_of_a_participant_requires_its_former_state (void **state)
{
    (void) state;
    txc_rm_change_t changes[] = {s_change (TXC_RM_INSERT, 1, 0, 256), s_change (TXC_RM_INSERT, 2, 0, 256)};
    EXPECT (s_write_rows (1, changes), TXC_RM_OK);
    EXPECT (s_write_rows (2, changes), TXC_RM_RETRY);
    changes[0] = s_change (TXC_RM_UPDATE, 1, 513, 770);
    EXPECT (s_write_rows (2, changes), TXC_RM_RETRY);
    changes[0] = s_change (TXC_RM_UPDATE, 1, 256, 770);
    changes[1] = s_change (TXC_RM_UPDATE, 2, 256, 770);
    EXPECT (s_write_rows (2, changes), TXC_RM_RETRY);
    assert_int_equal (s_stored (1).elected, 256);
    assert_int_equal (s_stored (2).elected, 0);
}

static void no_participant_is_written_where_the_lock_is_not_held (void **state)
{
    (void) state;
    txc_rm_conn_t *witness = s_connect (a.rm, TXC_RM_RECOVERY);
    s_disconnect (&a.keeper);
    AWAIT_NOT (plugin->connection->ping (witness, a.lock, &error) == TXC_RM_OK);
    s_disconnect (&witness);
    txc_rm_change_t change = s_change (TXC_RM_INSERT, 1, 0, 256);
    EXPECT (s_write_rows (1, &change), TXC_RM_RETRY);
    s_stop (&a);
    s_start (&a);
    assert_int_equal (s_stored (1).elected, 0);
}

/* --- snapshots ------------------------------------------------------------------------------------- */

static _Thread_local unsigned n_sends;

/* Takes the place of the C library's function, with which both client libraries send their requests. */
__attribute__ ((visibility ("default"))) ssize_t send (int fd, const void *bytes, size_t size, int flags)
{
    n_sends++;
    return sendto (fd, bytes, size, flags, NULL, 0);
}

static int s_ignore_row (void *arg, int n, const char *const *values, const size_t *sizes)
{
    (void) arg, (void) values, (void) sizes;
    assert_int_equal (n, 5);
    return 0;
}

static txc_rm_status_t s_snapshot (const branch_t *self, txc_rm_snapshot_t step)
{
    txc_rm_branch_options_t options = {.lock_timeout_ms = 600000};
    txc_rm_sink_t sink = {.columns = s_columns, .row = s_ignore_row, .done = s_done};
    return plugin->branch->snapshot (*self->conn, &self->xid, step, &options, &sink, &error);
}

static branch_t *s_reserved (void)
{
    branch_t *self = s_name (901, (uint64_t) n_branches);
    self->conn = s_work_connection();
    EXPECT (s_snapshot (self, TXC_RM_RESERVE), TXC_RM_OK);
    return self;
}

/* Returns the writer's counter, as the reader sees it. */
static long s_seen (branch_t *reader, const branch_t *writer)
{
    long value = 0;
    reader->counter = writer->counter;
    EXPECT (s_execute (reader, dialect->read, NULL, &value, &error), TXC_RM_OK);
    return value;
}

static void only_a_take_fixes_the_snapshot (void **state)
{
    (void) state;
    branch_t *reader = s_reserved(), *before = s_committed (1, 1), *during = s_prepared (1, 2);
    EXPECT (s_snapshot (reader, TXC_RM_TAKE), TXC_RM_OK);
    EXPECT (s_finish (during, true), TXC_RM_OK);
    assert_int_equal (s_seen (reader, before), 1);
    assert_int_equal (s_seen (reader, during), 0);
    branch_t *after = s_committed_in_one_phase (1, 3);
    assert_int_equal (s_seen (reader, after), 0);

    EXPECT (s_snapshot (reader, TXC_RM_RESERVE), TXC_RM_OK);
    EXPECT (s_snapshot (reader, TXC_RM_TAKE), TXC_RM_OK);
    assert_int_equal (s_seen (reader, after), 1);
}

static void a_snapshot_does_not_write_but_the_next_branch_does (void **state)
{
    (void) state;
    for (int takes = 0; takes <= 1; takes++) {
        branch_t *branch = s_reserved();
        if (takes)
            EXPECT (s_snapshot (branch, TXC_RM_TAKE), TXC_RM_OK);
        EXPECT (s_run (branch, dialect->add), TXC_RM_ERROR);
        EXPECT (s_end (branch, TXC_RM_END_ROLLBACK), TXC_RM_OK);
        EXPECT (plugin->branch->start (*branch->conn, &branch->xid, &(txc_rm_branch_options_t){0}, &error),
                TXC_RM_OK);
        EXPECT (s_run (branch, dialect->add), TXC_RM_OK);
        EXPECT (s_end (branch, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
        assert_true (s_has_work (branch));
    }
}

static void no_snapshot_is_taken_where_the_lock_is_not_held (void **state)
{
    (void) state;
    branch_t *reader = s_reserved();
    s_disconnect (&a.keeper);
    AWAIT_NOT (plugin->connection->ping (a.recovery, a.lock, &error) == TXC_RM_OK);
    EXPECT (s_snapshot (reader, TXC_RM_TAKE), TXC_RM_ERROR);
    assert_int_not_equal (error.code, TXC_ENOTREADY); /* the client would repeat the step for ever */
    EXPECT (s_run (reader, dialect->read), TXC_RM_ERROR);
    EXPECT (s_end (reader, TXC_RM_END_ROLLBACK), TXC_RM_OK);
}

static void a_take_is_one_request (void **state)
{
    (void) state;
    branch_t *reader = s_reserved();
    for (int i = 0; i < 4; i++) {
        n_sends = 0;
        EXPECT (s_snapshot (reader, i % 2 ? TXC_RM_TAKE_POSITION : TXC_RM_TAKE), TXC_RM_OK);
        assert_int_equal (n_sends, 1);
        /* These statements leave work for the next reservation. */
        bool is_pgsql = strcmp (dialect->plugin, "pgsql") == 0;
        EXPECT (s_run (reader, is_pgsql ? "PREPARE mine AS SELECT 1" : "SELECT @mine := 1;"), TXC_RM_OK);
        EXPECT (s_snapshot (reader, TXC_RM_RESERVE), TXC_RM_OK);
    }
}

/* --- recovery --------------------------------------------------------------------------------------- */

static void the_next_agent_finds_and_finishes_prepared_branches (void **state)
{
    (void) state;
    branch_t *committed = s_prepared (1, 1), *rolled_back = s_prepared (1, 2);
    s_stop (&a);
    committed->conn = rolled_back->conn = NULL;
    s_start (&a);
    assert_true (s_is_listed (committed) && s_is_listed (rolled_back));
    EXPECT (s_finish (committed, true), TXC_RM_OK);
    assert_true (!s_is_listed (committed) && s_is_listed (rolled_back));
    EXPECT (s_finish (rolled_back, false), TXC_RM_OK);
    assert_false (s_is_listed (rolled_back));
    if (dialect->read)
        assert_true (s_has_work (committed) && !s_has_work (rolled_back));
}

static void a_branch_that_has_ended_is_absent (void **state)
{
    (void) state;
    branch_t *ended = s_committed (1, 1), *unknown = s_name (1, 2);
    for (int commit = 0; commit < 2; commit++) {
        EXPECT (s_finish (ended, commit), TXC_RM_ABSENT);
        EXPECT (s_finish (unknown, commit), TXC_RM_ABSENT);
    }
}

/* The agent would take ABSENT for a commit, because a service has no markers. */
static void a_service_that_does_not_confirm_is_not_absent (void **state)
{
    (void) state;
    branch_t *cancelled = s_prepared (1, 1), *confirmed = s_committed (1, 2), *unknown = s_name (1, 3);
    EXPECT (s_finish (cancelled, false), TXC_RM_OK);
    EXPECT (s_finish (cancelled, true), TXC_RM_HEURISTIC);
    assert_int_equal (error.native, XA_HEURRB);
    EXPECT (s_finish (unknown, true), TXC_RM_HEURISTIC);
    assert_int_equal (error.native, XA_HEURHAZ);
    EXPECT (s_finish (confirmed, true), TXC_RM_OK);
    EXPECT (s_finish (confirmed, false), TXC_RM_HEURISTIC);
    assert_int_equal (error.native, XA_HEURCOM);
}

static void a_rollback_stops_a_call_that_arrives_later (void **state)
{
    (void) state;
    long value;
    txc_rm_status_t prepared = TXC_RM_LOST;
    branch_t *late = s_begin (1, 1);
    EXPECT (plugin->recovery->finish (a.recovery, &late->xid, false, &error), TXC_RM_OK);
    EXPECT (s_execute (late, dialect->add, &prepared, &value, &error), TXC_RM_ERROR);
    assert_false (s_is_listed (late));
}

static void another_connection_finishes_a_branch_that_detaches (void **state)
{
    (void) state;
    branch_t *branch = s_prepared (1, 1);
    EXPECT (plugin->recovery->finish (*s_work_connection(), &branch->xid, true, &error), TXC_RM_OK);
}

/* --- markers ---------------------------------------------------------------------------------------- */

typedef struct table {
    txc_rm_cursor_t cursor;
    int n;
    txc_rm_marker_t markers[MARKERS];
} table_t;

static void s_add_marker (void *arg, const txc_rm_marker_t *marker)
{
    table_t *table = arg;
    assert_true (table->n < MARKERS);
    table->markers[table->n++] = *marker;
}

static table_t s_read_at_most (uint32_t max)
{
    table_t table = {.cursor.slot = 12345};
    EXPECT (plugin->markers->list_markers (a.keeper, rm_key (cluster, RM_NAME), &table.cursor, max,
                                           s_add_marker, &table, &error),
            TXC_RM_OK);
    return table;
}

static table_t s_read_table (void)
{
    return s_read_at_most (MARKERS);
}

/* Returns the kind under which the branch's marker is listed, or 0. */
static txc_rm_marker_kind_t s_kind_of (const branch_t *branch)
{
    table_t table = s_read_table();
    for (int i = 0; i < table.n; i++) {
        const txc_rm_key_t *key = &table.markers[i].key, *wanted = &branch->xid.key;
        if (key->token != wanted->token)
            continue;
        assert_true (key->session == wanted->session && key->n == wanted->n && key->mode == wanted->mode);
        return table.markers[i].kind;
    }
    return 0;
}

static txc_rm_status_t s_settle (const branch_t *branch, bool refuse)
{
    return plugin->markers->settle (a.recovery, &branch->xid.key, refuse, &error);
}

/* Sweeps from the present cursor to the next slot. */
static txc_rm_status_t s_sweep (uint32_t n, const txc_rm_marker_t *markers)
{
    txc_rm_cursor_t from = s_read_table().cursor, to = {.round = 2, .replica = 1, .slot = from.slot + 1};
    return plugin->markers->sweep (a.keeper, rm_key (cluster, RM_NAME), &from, &to, n, markers, &error);
}

#define DUE(branch, kind) ((txc_rm_marker_t){(branch)->xid.key, TXC_RM_MARKER_##kind})

static void a_marker_tells_how_its_branch_has_ended (void **state)
{
    (void) state;
    branch_t *committed = s_prepared (1, 1), *rolled_back = s_prepared (1, 2);
    EXPECT (s_settle (committed, false), TXC_RM_HELD);
    EXPECT (s_settle (committed, true), TXC_RM_HELD);
    assert_int_equal (s_read_table().n, 0);
    EXPECT (s_finish (committed, true), TXC_RM_OK);
    EXPECT (s_finish (rolled_back, false), TXC_RM_OK);
    for (int refuse = 0; refuse < 2; refuse++) {
        EXPECT (s_settle (committed, refuse), TXC_RM_OK);
        EXPECT (s_settle (rolled_back, refuse), TXC_RM_ABSENT);
    }
    assert_int_equal (s_kind_of (committed), TXC_RM_MARKER_COMMITTED);
    assert_int_equal (s_read_table().n, 1);
    EXPECT (s_settle (s_committed_in_one_phase (1, 3), true), TXC_RM_ALONE);
}

static void a_refused_branch_cannot_commit_late (void **state)
{
    (void) state;
    branch_t *asked = s_written (1, 1), *refused = s_written (1, 2);
    EXPECT (s_settle (asked, false), TXC_RM_ABSENT);
    EXPECT (s_settle (refused, true), TXC_RM_ABSENT);
    EXPECT (s_settle (refused, true), TXC_RM_ABSENT);
    EXPECT (s_end (asked, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
    EXPECT (s_end (refused, TXC_RM_END_ONE_PHASE), TXC_RM_ROLLED_BACK);
    assert_false (s_has_work (refused));
    EXPECT (s_settle (refused, false), TXC_RM_ABSENT);
}

static void a_sweep_names_exactly_the_missing_commits (void **state)
{
    (void) state;
    branch_t *here = s_committed (1, 1), *old = s_committed (1, 2), *by_hand = s_committed (1, 3);
    branch_t *unlisted = s_committed (1, 4), *lost = s_name (2, 1), *refused = s_name (2, 2);
    branch_t *unsure = s_name (2, 3), *never = s_name (2, 4);
    EXPECT (s_settle (refused, true), TXC_RM_ABSENT);
    txc_rm_marker_t due[] = {DUE (here, COMMITTED), DUE (old, UNSURE),        DUE (by_hand, HEURISTIC),
                             DUE (lost, COMMITTED), DUE (refused, COMMITTED), DUE (unsure, UNSURE),
                             DUE (never, HEURISTIC)};
    EXPECT (s_sweep (sizeof due / sizeof *due, due), TXC_RM_OK);
    assert_int_equal (s_kind_of (unlisted), TXC_RM_MARKER_COMMITTED);
    assert_int_equal (s_kind_of (lost), TXC_RM_MARKER_LOST);
    assert_int_equal (s_kind_of (refused), TXC_RM_MARKER_LOST);
    assert_int_equal (s_kind_of (unsure), TXC_RM_MARKER_UNSURE);
    assert_int_equal (s_read_table().n, 4);
    EXPECT (s_settle (lost, false), TXC_RM_ABSENT);

    EXPECT (s_sweep (1, &DUE (lost, COMMITTED)), TXC_RM_OK); /* as after a second restore */
    assert_int_equal (s_kind_of (lost), TXC_RM_MARKER_LOST);
    txc_rm_marker_t repaired[] = {DUE (unlisted, REPAIRED), DUE (lost, REPAIRED), DUE (refused, REPAIRED),
                                  DUE (unsure, REPAIRED), DUE (never, REPAIRED)};
    EXPECT (s_sweep (sizeof repaired / sizeof *repaired, repaired), TXC_RM_OK);
    assert_int_equal (s_read_table().n, 0);
}

/* The markers of the first sweep are gone, so a second one would call them all lost. */
static void a_repeated_sweep_changes_nothing (void **state)
{
    (void) state;
    uint64_t rm = rm_key (cluster, RM_NAME);
    txc_rm_cursor_t never = {0}, first = {.round = 7, .replica = 3, .slot = 40, .gap = true}, second = first;
    second.gap = false;
    branch_t *branch = s_committed (1, 1);
    table_t table = s_read_table();
    assert_true (!table.cursor.round && !table.cursor.replica && !table.cursor.slot && !table.cursor.gap);
    EXPECT (plugin->markers->sweep (a.keeper, rm, &first, &second, 0, NULL, &error), TXC_RM_RETRY);
    EXPECT (plugin->markers->sweep (a.keeper, rm, &never, &first, 1, &DUE (branch, COMMITTED), &error),
            TXC_RM_OK);
    EXPECT (plugin->markers->sweep (a.keeper, rm, &never, &first, 1, &DUE (branch, COMMITTED), &error),
            TXC_RM_RETRY);
    table = s_read_table();
    assert_int_equal (table.n, 0);
    assert_true (table.cursor.round == 7 && table.cursor.replica == 3 && table.cursor.slot == 40 &&
                 table.cursor.gap);
    EXPECT (plugin->markers->sweep (a.keeper, rm, &first, &second, 0, NULL, &error), TXC_RM_OK);
    EXPECT (plugin->markers->list_markers (a.keeper, rm, &table.cursor, 0, NULL, NULL, &error), TXC_RM_OK);
    assert_true (table.cursor.slot == 40 && !table.cursor.gap);
}

static void a_prepared_branch_stops_only_a_sweep_that_lists_it (void **state)
{
    (void) state;
    branch_t *before = s_committed (1, 1), *prepared = s_prepared (1, 2), *after = s_committed (1, 3);
    txc_rm_marker_t due[] = {DUE (before, COMMITTED), DUE (after, COMMITTED), DUE (prepared, COMMITTED)};
    EXPECT (s_sweep (3, due), TXC_RM_RETRY);
    table_t table = s_read_table();
    assert_true (table.n == 2 && table.cursor.slot == 0);
    EXPECT (s_sweep (2, due), TXC_RM_OK);
    EXPECT (s_finish (prepared, true), TXC_RM_OK);
    EXPECT (s_sweep (1, due + 2), TXC_RM_OK);
    assert_int_equal (s_read_table().n, 0);
}

static void one_phase_markers_stay_until_their_session_has_passed_them (void **state)
{
    (void) state;
    branch_t *passed = s_committed_in_one_phase (1, 1), *awaited = s_committed_in_one_phase (1, 5);
    branch_t *other = s_committed_in_one_phase (2, 1), *two_phase = s_committed (1, 2),
             *prepared = s_prepared (1, 3);
    assert_int_equal (s_read_table().n, 3); /* one for each session, and that of two_phase */
    txc_rm_marker_t below = {{.rm = passed->xid.key.rm, .session = 1, .n = 5, .mode = 'p'},
                             TXC_RM_MARKER_ONE_PHASE};
    EXPECT (s_sweep (1, &below), TXC_RM_OK);
    EXPECT (s_settle (passed, false), TXC_RM_ABSENT);
    EXPECT (s_settle (awaited, false), TXC_RM_ALONE);
    below.key.n = UINT64_MAX; /* the session is closed */
    EXPECT (s_sweep (1, &below), TXC_RM_OK);
    EXPECT (s_settle (awaited, false), TXC_RM_ABSENT);
    EXPECT (s_settle (other, false), TXC_RM_ALONE);
    EXPECT (s_settle (two_phase, false), TXC_RM_OK);
    EXPECT (s_finish (prepared, false), TXC_RM_OK);
}

/* The leader accepts a database only after it has seen all its commits, however many lost ones there are. */
static void a_short_list_has_the_commits_first (void **state)
{
    (void) state;
    txc_rm_marker_t due[] = {DUE (s_name (1, 1), COMMITTED), DUE (s_name (1, 2), UNSURE),
                             DUE (s_name (9, 1), COMMITTED)};
    EXPECT (s_sweep (3, due), TXC_RM_OK);
    s_committed (5, 1);
    s_committed_in_one_phase (6, 1);
    table_t table = s_read_at_most (3);
    assert_int_equal (table.n, 3);
    assert_int_equal (table.markers[0].kind + table.markers[1].kind,
                      TXC_RM_MARKER_COMMITTED + TXC_RM_MARKER_ONE_PHASE);
}

/* --- sessions ---------------------------------------------------------------------------------------- */

typedef struct waits {
    uint64_t waiter, blocker;
    const branch_t *prepared; /* the blocker, if it has no session */
    bool is_seen;
} waits_t;

static void s_see_wait (void *arg, const txc_rm_wait_t *wait)
{
    waits_t *waits = arg;
    if (wait->waiter != waits->waiter)
        return;
    assert_int_equal (wait->blocker, waits->blocker);
    if (waits->prepared)
        assert_true (wait->prepared && s_is_branch (wait->prepared, waits->prepared));
    waits->is_seen = true;
}

static void s_await_wait (waits_t waits, bool describe)
{
    uint32_t pause_ms = 2 * plugin->sessions->lock_waits_ms;
    WHILE (!waits.is_seen)
    {
        nanosleep (&(struct timespec){pause_ms / 1000, pause_ms % 1000 * 1000000L}, NULL);
        EXPECT (plugin->sessions->lock_waits (a.recovery, describe, s_see_wait, &waits, &error), TXC_RM_OK);
    }
}

static void a_wait_names_the_waiter_and_the_blocker (void **state)
{
    (void) state;
    running_t running;
    branch_t *blocker = s_written (1, 1), *waiter = s_begin (2, 1);
    waits_t waits = {plugin->sessions->session (*waiter->conn), plugin->sessions->session (*blocker->conn),
                     NULL, false};
    assert_true (waits.waiter != 0 && waits.blocker != 0 && waits.waiter != waits.blocker);
    waiter->counter = blocker->counter;
    s_launch (&running, waiter, dialect->add);
    s_await_wait (waits, false);
    s_await_wait (waits, true);
    EXPECT (plugin->branch->prepare (*blocker->conn, &blocker->xid, &error), TXC_RM_OK);
    if (plugin->detaches)
        s_await_wait ((waits_t){.waiter = waits.waiter, .prepared = blocker}, false);
    EXPECT (s_finish (blocker, false), TXC_RM_OK);
    pthread_join (running.thread, NULL);
    assert_int_equal (running.status, TXC_RM_OK);
}

static void s_see_no_session (void *arg, const txc_rm_session_t *session)
{
    (void) arg;
    fail_msg ("the session %llu is listed, but no application has a branch",
              (unsigned long long) session->session);
}

static void the_sessions_of_other_branches_are_left_alone (void **state)
{
    (void) state;
    branch_t *ended = s_written (1, 1), *prepared = s_prepared (1, 2);
    EXPECT (s_end (ended, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
    branch_t *next = s_name (1, 3);
    next->conn = ended->conn;
    EXPECT (plugin->branch->start (*next->conn, &next->xid, &(txc_rm_branch_options_t){0}, &error),
            TXC_RM_OK);
    EXPECT (s_run (next, dialect->add), TXC_RM_OK);
    EXPECT (plugin->sessions->end_session (a.recovery, &ended->xid, false, &error), TXC_RM_OK);
    assert_string_equal (error.text, "");
    EXPECT (plugin->sessions->end_session (a.recovery, &prepared->xid, false, &error), TXC_RM_OK);
    assert_string_equal (error.text, "");
    EXPECT (plugin->recovery->finish (*prepared->conn, &prepared->xid, false, &error), TXC_RM_OK);
    EXPECT (plugin->sessions->list_sessions (a.recovery, ended->xid.key.rm, s_see_no_session, NULL, &error),
            TXC_RM_OK);
    EXPECT (s_end (next, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
}

/* --- the agent's loop ------------------------------------------------------------------------------ */

/* This loop has no coroutines: it only counts. */
static struct {
    unsigned yields, blocks;
    unsigned rows, rows_without_yield, yields_at_last_row, max_rows;
} seen;

static bool s_loop_wait (int fd, short events, int timeout_ms)
{
    return poll (&(struct pollfd){.fd = fd, .events = events}, 1, timeout_ms) > 0;
}

static void s_loop_yield (void)
{
    seen.yields++;
}

static void s_loop_block (void (*call) (void *arg), void *arg)
{
    seen.blocks++;
    call (arg);
}

static int s_count_row (void *arg, int n, const char *const *values, const size_t *sizes)
{
    (void) arg, (void) n, (void) values, (void) sizes;
    seen.rows_without_yield += seen.yields == seen.yields_at_last_row;
    seen.yields_at_last_row = seen.yields;
    return ++seen.rows > seen.max_rows;
}

static txc_rm_status_t s_read_rows (const char *sql, int n_params, unsigned max_rows)
{
    static const txc_rm_loop_t loop = {s_loop_wait, s_loop_yield, s_loop_block};
    branch_t *branch = s_begin (1, 1 + (uint64_t) n_branches);
    txc_rm_param_t param = {.value = "0", .size = 1};
    txc_rm_statement_t statement = {sql, strlen (sql), n_params, &param, NULL};
    txc_rm_sink_t sink = {.columns = s_columns, .row = s_count_row, .done = s_done};
    memset (&seen, 0, sizeof seen);
    seen.max_rows = max_rows;
    plugin->use_loop (&loop);
    txc_rm_status_t status =
        plugin->branch->execute (*branch->conn, 1, &statement, &sink, &(int){0}, NULL, &error);
    plugin->use_loop (NULL);
    return status;
}

/* A fast server never makes the plugin wait.  And to cancel the rest of a result, the plugin must connect. */
static void a_large_result_does_not_stop_the_loop (void **state)
{
    (void) state;
    const char *with_param = strcmp (dialect->plugin, "pgsql") == 0 ? "SELECT n FROM counter WHERE id > $1"
                                                                    : "SELECT n FROM counter WHERE id > ?";
    for (int n_params = 0; n_params <= 1; n_params++) {
        EXPECT (s_read_rows (n_params ? with_param : "SELECT n FROM counter", n_params, 1000), TXC_RM_OK);
        assert_true (seen.rows > 100);
        assert_int_equal (seen.rows_without_yield, 0);
        assert_int_equal (seen.blocks, 0);
    }
    EXPECT (s_read_rows ("SELECT n FROM counter", 0, 10), TXC_RM_ERROR);
    assert_int_equal (seen.blocks, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)

int main (int argc, char **argv)
{
    static module_t module;
    errinfo_t failure;
    for (size_t i = 0; argc > 2 && i < sizeof s_dialects / sizeof *s_dialects; i++)
        if (strcmp (s_dialects[i].plugin, argv[2]) == 0)
            dialect = &s_dialects[i];
    if (!dialect) {
        fprintf (stderr, "usage: rm_contract DIRECTORY pgsql|mysql|mem|http|xa [KEY=VALUE]...\n");
        return 2;
    }
    if (module_load (&module, argv[1], argv[2], &failure) != TXC_OK) {
        fprintf (stderr, "%s\n", failure.text);
        return 1;
    }
    plugin = module.plugin;
    settings = argv + 3;
    has_markers = plugin->markers != NULL;

    /* A service and an XA switch have no lock for the agent, and run no branch of several statements. */
    bool has_sql = dialect->read != NULL;
    bool has_snapshots = plugin->branch->snapshot != NULL;
    const struct {
        struct CMUnitTest test;
        bool applies;
    } all[] = {
        {TEST (every_connection_names_the_same_database), true},
        {TEST (ping_finds_only_a_lock_that_is_held), has_sql},
        {TEST (evict_frees_the_lock_at_once), plugin->connection->evict != NULL},
        {TEST (a_second_agent_waits_and_then_ends_the_sessions_of_the_first), has_sql},
        {TEST (cancel_ends_a_statement_and_keeps_the_connection), has_sql},
        {TEST (a_large_result_does_not_stop_the_loop), plugin->use_loop != NULL},
        {TEST (a_fenced_session_cannot_prepare), plugin->connection->fence != NULL},
        {TEST (a_failed_branch_is_never_prepared), has_sql},
        {TEST (a_branch_that_only_reads_is_not_prepared), has_sql},
        {TEST (a_connection_serves_one_branch_after_the_other), has_sql},
        {TEST (no_branch_commits_where_the_lock_is_not_held), has_sql},
        {TEST (an_agent_runs_no_statement_at_an_xa_switch), !dialect->add},
        {TEST (only_a_take_fixes_the_snapshot), has_snapshots},
        {TEST (a_snapshot_does_not_write_but_the_next_branch_does), has_snapshots},
        {TEST (no_snapshot_is_taken_where_the_lock_is_not_held), has_snapshots},
        {TEST (a_take_is_one_request), has_snapshots && !s_is_in_memory()},
        {TEST (the_next_agent_finds_and_finishes_prepared_branches), true},
        {TEST (a_branch_that_has_ended_is_absent), !plugin->is_service},
        {TEST (a_service_that_does_not_confirm_is_not_absent), plugin->is_service},
        {TEST (a_rollback_stops_a_call_that_arrives_later), plugin->is_service},
        {TEST (another_connection_finishes_a_branch_that_detaches), plugin->detaches},
        {TEST (a_marker_tells_how_its_branch_has_ended), has_markers},
        {TEST (a_refused_branch_cannot_commit_late), has_markers},
        {TEST (a_sweep_names_exactly_the_missing_commits), has_markers},
        {TEST (a_repeated_sweep_changes_nothing), has_markers},
        {TEST (a_prepared_branch_stops_only_a_sweep_that_lists_it), has_markers},
        {TEST (one_phase_markers_stay_until_their_session_has_passed_them), has_markers},
        {TEST (a_short_list_has_the_commits_first), has_markers},
        {TEST (the_next_agent_reads_the_participants), has_markers},
        {TEST (a_change_of_a_participant_requires_its_former_state), has_markers},
        {TEST (no_participant_is_written_where_the_lock_is_not_held), has_markers},
        {TEST (a_wait_names_the_waiter_and_the_blocker), plugin->sessions != NULL},
        {TEST (the_sessions_of_other_branches_are_left_alone), plugin->sessions != NULL},
    };
    struct CMUnitTest tests[sizeof all / sizeof *all];
    size_t count = 0;
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        if (all[i].applies)
            tests[count++] = all[i].test;
    return _cmocka_run_group_tests (argv[2], tests, count, NULL, NULL);
}
