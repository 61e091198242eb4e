/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_chain.c - lists of statements: how many requests they cost, and that a
 * chain gives the same values, counts and errors as single statements do.
 */
#include "config.h"

#include "my_fixture.h"

#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static const char s_add[] = "UPDATE acct SET bal = bal + ? WHERE id = ?";

/* --- a relay for one connection ------------------------------------------------------------ */

typedef struct s_relay {
    pthread_t thread;
    int listener;
    struct sockaddr_un address;
    txc_rm_t *rm;
    atomic_int requests;
    atomic_bool loses; /* the server gets all requests, but the client loses the next answer */
} s_relay_t;

static bool s_pass (int from, int to, uint8_t *bytes, size_t size)
{
    return recv (from, bytes, size, MSG_WAITALL) == (ssize_t) size &&
           send (to, bytes, size, MSG_NOSIGNAL) == (ssize_t) size;
}

static bool s_pass_request (s_relay_t *self, int client, int server)
{
    uint8_t bytes[4096];
    if (!s_pass (client, server, bytes, 4))
        return false;
    self->requests++;
    size_t left = (size_t) (bytes[0] | bytes[1] << 8 | bytes[2] << 16);
    for (size_t part; left > 0; left -= part) {
        part = left < sizeof bytes ? left : sizeof bytes;
        if (!s_pass (client, server, bytes, part))
            return false;
    }
    return true;
}

/* Ends only after the server has run all requests, and has closed its side. */
static void *s_relay (void *arg)
{
    s_relay_t *self = arg;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf (address.sun_path, sizeof address.sun_path, "%.90s/sock", getenv ("TXC_TEST_SERVER"));
    int client = accept (self->listener, NULL, NULL), server = socket (AF_UNIX, SOCK_STREAM, 0);
    bool is_open = connect (server, (struct sockaddr *) &address, sizeof address) == 0;
    char bytes[4096];
    while (is_open) {
        struct pollfd fds[] = {{client, POLLIN, 0}, {server, POLLIN, 0}};
        poll (fds, 2, -1);
        if (fds[0].revents)
            is_open = s_pass_request (self, client, server);
        else if (fds[1].revents) {
            ssize_t size = read (server, bytes, sizeof bytes);
            is_open = size > 0 && (self->loses ? shutdown (client, SHUT_WR) == 0
                                               : send (client, bytes, (size_t) size, MSG_NOSIGNAL) == size);
        }
    }
    shutdown (server, SHUT_WR);
    while (read (server, bytes, sizeof bytes) > 0)
        continue;
    close (client);
    close (server);
    return NULL;
}

static void s_relay_begin (s_relay_t *self, fx_branch_t *branch)
{
    *self = (s_relay_t){.listener = socket (AF_UNIX, SOCK_STREAM, 0), .address.sun_family = AF_UNIX};
    char *path = self->address.sun_path;
    snprintf (path, sizeof self->address.sun_path, "%.90s/relay", getenv ("TXC_TEST_SERVER"));
    self->rm = fx_open_with ("bank", (const char *[]){"socket", path, NULL});

    /* The relay takes only one connection, so the plugin reads its secret beforehand. */
    unlink (path);
    assert_int_equal (symlink ("sock", path), 0);
    fx_read_secret (self->rm);
    unlink (path);
    assert_int_equal (bind (self->listener, (struct sockaddr *) &self->address, sizeof self->address), 0);
    assert_int_equal (listen (self->listener, 1), 0);
    assert_int_equal (pthread_create (&self->thread, NULL, s_relay, self), 0);
    fx_begin (branch, fx_connect (self->rm));
}

static void s_relay_end (s_relay_t *self, fx_branch_t *branch)
{
    fx_end (branch);
    assert_int_equal (pthread_join (self->thread, NULL), 0);
    close (self->listener);
    fx_rm->connection->close (&self->rm);
}

/* --- lists ------------------------------------------------------------------------------------ */

enum { S_LIST_MAX = 600 };

typedef struct s_list {
    int n, n_done;
    txc_rm_statement_t statements[S_LIST_MAX];
    txc_rm_param_t params[S_LIST_MAX][2];
    struct s_result {
        int64_t affected; /* -2: the sink was not told of a success */
        int64_t matched;  /* 0: the sink was not told */
        uint64_t insert_id;
        int rows;
    } results[S_LIST_MAX];
} s_list_t;

static s_list_t s_list;

/* Adds a statement with up to two integers as its parameters. */
static txc_rm_param_t *s_push (const char *sql, const char *first, const char *second)
{
    int i = s_list.n++;
    assert_true (i < S_LIST_MAX);
    txc_rm_param_t *params = s_list.params[i];
    params[0] = (txc_rm_param_t){first, first ? strlen (first) : 0, TXC_INTEGER};
    params[1] = (txc_rm_param_t){second, second ? strlen (second) : 0, TXC_INTEGER};
    s_list.statements[i] =
        (txc_rm_statement_t){sql, strlen (sql), (first != NULL) + (second != NULL), params, NULL};
    return params;
}

static int s_columns (void *arg, int n, const char *const *names, const char *const *types)
{
    (void) arg, (void) n, (void) names, (void) types;
    return 0;
}

static int s_row (void *arg, int n, const char *const *values, const size_t *sizes)
{
    (void) n, (void) values, (void) sizes;
    ((struct s_result *) arg)->rows++;
    return 0;
}

static void s_done (void *arg, int64_t affected, const char *tag)
{
    assert_non_null (tag);
    ((struct s_result *) arg)->affected = affected;
}

static void s_insert_id (void *arg, uint64_t id)
{
    ((struct s_result *) arg)->insert_id = id;
}

static void s_matched (void *arg, int64_t rows)
{
    ((struct s_result *) arg)->matched = rows;
}

/* Runs the statements that were pushed, and empties the list. */
static txc_rm_status_t s_run (fx_branch_t *branch, txc_rm_status_t *vote)
{
    static txc_rm_sink_t sinks[S_LIST_MAX];
    int n = s_list.n;
    s_list.n = 0;
    for (int i = 0; i < n; i++) {
        s_list.results[i] = (struct s_result){.affected = -2};
        sinks[i] = (txc_rm_sink_t){&s_list.results[i], s_columns, s_row, s_done, s_insert_id,
                                   s_matched,          NULL,      NULL,  NULL};
    }
    branch->error = (txc_rm_error_t){0};
    return fx_rm->branch->execute (branch->conn, n, s_list.statements, sinks, &s_list.n_done, vote,
                                   &branch->error);
}

/* Prepares and commits the list, and begins the next branch. */
static void s_commit (fx_branch_t *branch)
{
    txc_rm_status_t vote;
    if (s_run (branch, &vote) != TXC_RM_OK)
        fail_msg ("statement %d: %s", s_list.n_done, branch->error.text);
    if (vote != TXC_RM_OK)
        fail_msg ("the vote is no: %s", branch->error.text);
    assert_status (fx_commit (branch), TXC_RM_OK);
    fx_begin (branch, branch->conn);
}

/* Lets the connection learn that s_add is harmless, and changes nothing. */
static void s_warm_up (fx_branch_t *branch)
{
    for (int i = 0; i < 2; i++) {
        s_push (s_add, "0", "0");
        s_commit (branch);
    }
}

static int s_setup (void **state)
{
    s_list.n = 0;
    return fx_fresh (state);
}

/* --- requests --------------------------------------------------------------------------------- */

/* XA COMMIT is the second request.  So the session is neither cleaned nor reset, either. */
static void chain_reaches_from_start_to_prepare (void **state)
{
    (void) state;
    fx_needs_mariadb();
    s_relay_t relay;
    fx_branch_t branch;
    s_relay_begin (&relay, &branch);
    s_warm_up (&branch);
    for (int n = 1; n <= 256; n *= 16) {
        txc_rm_key_t key = branch.id.xid.key;
        relay.requests = 0;
        for (int i = 0; i < n; i++)
            s_push (s_add, "1", "0");
        s_commit (&branch);
        assert_int_equal (relay.requests, 2);
        assert_string_equal (fx_marker (&key), "committed");
    }
    s_relay_end (&relay, &branch);
    assert_balance (0, "373");
}

static void chain_of_a_transfer_has_six_statements (void **state)
{
    (void) state;
    fx_needs_mariadb();
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    s_warm_up (&branch);
    fx_admin ("TRUNCATE TABLE mysql.general_log");
    fx_admin ("SET GLOBAL log_output = 'TABLE', GLOBAL general_log = 1");
    s_push (s_add, "5", "1");
    s_commit (&branch);
    fx_admin ("SET GLOBAL general_log = 0");
    assert_string_equal (
        fx_value ("SELECT GROUP_CONCAT(REGEXP_REPLACE(argument, ' X''[^;]*|[(][^;]*', '') SEPARATOR ' | ')"
                  " FROM mysql.general_log WHERE thread_id = %lu AND command_type = 'Query'",
                  branch.session),
        "XA START;EXECUTE txcoord_0 USING 5,1;CALL " FX_PROCEDURES
        ".txcoord_mark;XA END;XA PREPARE | XA COMMIT");
    fx_end (&branch);
}

static void chain_of_new_texts_is_one_request (void **state)
{
    (void) state;
    fx_needs_mariadb();
    s_relay_t relay;
    fx_branch_t branch;
    char sqls[40][80];
    s_relay_begin (&relay, &branch);
    s_warm_up (&branch);
    relay.requests = 0;
    for (int i = 0; i < 80; i++) { /* the session has fewer names than there are texts */
        snprintf (sqls[i % 40], sizeof *sqls, "UPDATE acct SET bal = bal + %d WHERE id = ?", i % 40);
        s_push (sqls[i % 40], "1", NULL);
    }
    s_push ("UPDATE acct SET bal = bal + 7 WHERE id = 2", NULL, NULL);
    assert_status (s_run (&branch, NULL), TXC_RM_OK);
    assert_int_equal (relay.requests, 1);
    assert_status (fx_commit_one_phase (&branch), TXC_RM_OK);
    assert_balance (1, "1660");
    assert_balance (2, "107");
    s_relay_end (&relay, &branch);
}

/* Large parameters follow large results, and the list has more statements and bytes than one chain takes. */
static void long_list_with_large_values_runs_to_its_end (void **state)
{
    (void) state;
    static char large[1000000];
    memset (large, 'x', sizeof large - 1);
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    s_warm_up (&branch);
    for (int i = 0; i < 24; i++) {
        if (i < 4)
            s_push ("SELECT REPEAT('y', 1000000) FROM acct", NULL, NULL);
        s_push ("UPDATE acct SET bal = bal + LENGTH(?) WHERE id = 1", large + (i < 4 ? 0 : 990000), NULL)
            ->type = TXC_BYTES;
    }
    for (int i = 0; i < 550; i++)
        s_push (s_add, "1", "2");
    s_commit (&branch);
    assert_int_equal (s_list.results[6].rows, 3);
    assert_balance (1, "4200076");
    assert_balance (2, "650");
    fx_end (&branch);
}

/* --- results ---------------------------------------------------------------------------------- */

static void each_statement_of_a_list_has_its_own_result (void **state)
{
    (void) state;
    static const struct {
        const char *sql, *param;
        int64_t affected, matched;
        uint64_t insert_id;
    } cases[] = {
        {"INSERT INTO counted (a) VALUES (?), (0)", "5", 2, 0, 1},
        {"UPDATE acct SET bal = bal WHERE id < ?", "3", 0, 3, 0},
        {"UPDATE acct SET bal = 0 WHERE 0 = ?", "1", 0, 0, 0},
        {"INSERT INTO counted (a) VALUES (LAST_INSERT_ID())", NULL, 1, 0, 3},
        {"UPDATE counted SET a = 1", NULL, 2, 3, 0},
        {"DELETE FROM counted WHERE id = ?", "2", 1, 0, 0},
        {"INSERT INTO acct VALUES (?, 0) ON DUPLICATE KEY UPDATE id = id", "1", 0, 0, 0},
        {"SELECT * FROM acct WHERE id < ?", "2", 0, 0, 0},
        {"UPDATE acct SET bal = bal WHERE id < ? -- RETURNING keeps this out of a chain", "2", 0, 2, 0},
        {"UPDATE acct a, counted c SET a.bal = a.bal WHERE a.id = c.id", NULL, 0, 1, 0}};
    static const char *const languages[] = {"SET lc_messages = 'en_US'", "SET lc_messages = 'ja_JP'"};
    const int n = sizeof cases / sizeof *cases;
    for (int language = 0; language < 2; language++) {
        fx_branch_t branch;
        fx_create ("TABLE", "counted", "(id INT AUTO_INCREMENT PRIMARY KEY, a INT) ENGINE=InnoDB");
        fx_begin (&branch, NULL);
        assert_status (fx_exec (&branch, languages[language]), TXC_RM_OK);
        for (int i = 0; i < n; i++)
            s_push (cases[i].sql, cases[i].param, NULL);
        s_commit (&branch);
        assert_int_equal (s_list.n_done, n);
        for (int i = 0; i < n; i++) {
            assert_int_equal (s_list.results[i].affected, cases[i].affected);
            assert_int_equal (s_list.results[i].matched, cases[i].matched);
            assert_int_equal (s_list.results[i].insert_id, cases[i].insert_id);
        }
        fx_end (&branch);
    }
}

/* Returns what the server has seen of a parameter, or its error.  Each text is new, so no earlier type
 * counts. */
static const char *s_seen (fx_branch_t *branch, const char *expression, const txc_rm_param_t *param,
                           bool chained)
{
    static char seen[2][sizeof branch->rows];
    static int texts;
    char sql[256];
    snprintf (sql, sizeof sql, "INSERT INTO seen VALUES (%s) -- %d", expression, texts++);
    *s_push (sql, "0", NULL) = *param;
    if (chained)
        s_push ("DELETE FROM notes", NULL, NULL);
    if (s_run (branch, NULL) == TXC_RM_OK) {
        assert_status (fx_exec (branch, "SELECT HEX(v) FROM seen"), TXC_RM_OK);
        strcpy (seen[chained], branch->rows);
    } else
        sprintf (seen[chained], "error %d %d", branch->error.code, branch->error.native);
    assert_status (fx_rollback_active (branch), TXC_RM_OK);
    fx_begin (branch, branch->conn);
    return seen[chained];
}

static void s_compare_values (void)
{
#define V(type, text)                                                                                        \
    {                                                                                                        \
        text, sizeof text - 1, TXC_##type                                                                    \
    }
    /* clang-format off */
    static const txc_rm_param_t params[] = {
        {NULL, 0, TXC_INTEGER},
        V (INTEGER, "0"), V (INTEGER, "+007"), V (INTEGER, "-5"), V (INTEGER, "4294967296"),
        V (INTEGER, "9223372036854775807"), V (INTEGER, "-9223372036854775807"),
        V (INTEGER, "-9223372036854775808"), V (INTEGER, "18446744073709551615"), V (INTEGER, "1;DO 1"),
        V (DECIMAL, "5"), V (DECIMAL, "5."), V (DECIMAL, "-.5"), V (DECIMAL, "+001.500"), V (DECIMAL, "-0.00"),
        V (DECIMAL, "123456789012345678901234567890.123456789012345678901234567890"), V (DECIMAL, "1;DO 1"),
        V (DOUBLE, "0.1"), V (DOUBLE, "-0"), V (DOUBLE, "3"), V (DOUBLE, "1.7976931348623157e308"),
        V (DOUBLE, "-5e-324"), V (DOUBLE, "0x1.8p1"), V (DOUBLE, "inf"),
        V (BOOLEAN, "t"), V (BOOLEAN, "0"),
        V (DATE, "2028-02-29"), V (DATE, "0000-01-01"), V (DATE, "2026-02-29"),
        V (TIME, "-100:30"), V (TIME, "838:59:59.999999"), V (TIME, "1:02:03.5"), V (TIME, "-0:00"),
        V (DATETIME, "2026-12-31"), V (DATETIME, "9999-12-31T23:59:59.25"), V (DATETIME, "2026-06-30 23:30Z"),
        V (BYTES, ""), V (BYTES, "12"), V (BYTES, "\0\xff'\\"),
        V (TEXT, ""), V (TEXT, "12"), V (TEXT, "a "), V (TEXT, "\\'; XA END 'a'; -- ?"), V (TEXT, "a\0b"),
        V (TEXT, "\xc3\xa4\xe2\x82\xac\xf0\x9f\x99\x82"), V (TEXT, "\xbf'"), V (TEXT, "\xc0\xa7"),
        V (TEXT, "\xed\xa0\x80"), V (TEXT, "\xf0\x9f"), V (TEXT, "\xf4\x90\x80\x80"),
        V (JSON, "{\"a\": [1]}"), V (ARRAY, "{1}")};
    static const char *const expressions[] = {
        "?", "? + 0", "? / 3", "-?", "? - 10", "? * 1.10", "~?", "HEX(?)", "COLLATION(?)", "COERCIBILITY(?)",
        "? = 'A'", "? < 9", "COALESCE(?, 1.5)", "JSON_ARRAY(?)", "? + INTERVAL 1 SECOND", "ROUND(?, 1)",
        "HEX(COLUMN_CREATE('a', ?))", "(SELECT v FROM (SELECT ? v UNION SELECT NULL) t LIMIT 1)"};
    /* clang-format on */
#undef V
    fx_branch_t branch;
    int differences = 0;
    fx_begin (&branch, NULL);
    for (size_t i = 0; i < sizeof params / sizeof *params; i++)
        for (size_t k = 0; k < sizeof expressions / sizeof *expressions; k++) {
            const char *alone = s_seen (&branch, expressions[k], &params[i], false);
            const char *chained = s_seen (&branch, expressions[k], &params[i], true);
            if (strcmp (alone, chained) == 0)
                continue;
            print_error ("%s with '%s' of type %d: %s alone, but %s in a chain\n", expressions[k],
                         params[i].value ? params[i].value : "NULL", (int) params[i].type, alone, chained);
            differences++;
        }
    fx_end (&branch);
    assert_int_equal (differences, 0);
}

static void chain_changes_no_value (void **state)
{
    (void) state;
    fx_needs_mariadb();
    fx_create ("TABLE", "seen", "(v BLOB) ENGINE=InnoDB");
    s_compare_values();
    fx_admin ("SET GLOBAL sql_mode = 'EMPTY_STRING_IS_NULL,NO_BACKSLASH_ESCAPES,ANSI_QUOTES'");
    s_compare_values();
}

/* MySQL keeps the widest type that a parameter of a prepared statement has had. */
static void earlier_type_of_a_parameter_does_not_count (void **state)
{
    (void) state;
    static const char add[] = "UPDATE cents SET n = n + ? WHERE id = ?";
    fx_create ("TABLE", "cents", "(id INT PRIMARY KEY, n DECIMAL(30, 2)) ENGINE=InnoDB");
    fx_admin ("INSERT INTO bank.cents VALUES (1, 1234567890123456.78)");
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    for (int n = 1; n <= 2; n++) { /* alone, and in a chain */
        for (int i = 0; i < n; i++)
            s_push (add, "0.5", "2")->type = TXC_DOUBLE;
        assert_status (s_run (&branch, NULL), TXC_RM_OK);
        for (int i = 0; i < n; i++)
            s_push (add, "1", "1");
        assert_status (s_run (&branch, NULL), TXC_RM_OK);
    }
    assert_status (fx_commit_one_phase (&branch), TXC_RM_OK);
    assert_string_equal (fx_value ("SELECT n FROM bank.cents"), "1234567890123459.78");
    fx_end (&branch);
}

/* The server gets an integer of more than 64 bits as a decimal. */
static void earlier_size_of_an_integer_does_not_count (void **state)
{
    (void) state;
    static const char divide[] = "SELECT ? / id FROM acct WHERE id = 2";
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (fx_exec_typed (&branch, divide, TXC_INTEGER, "18446744073709551616"), TXC_RM_OK);
    assert_status (fx_exec_typed (&branch, divide, TXC_INTEGER, "7"), TXC_RM_OK);
    assert_string_equal (branch.rows, "3.5000;");
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    fx_end (&branch);
}

/* A PREPARE statement, and the request that allows or forbids chains, would each reset ROW_COUNT(). */
static void row_count_is_that_of_the_previous_statement (void **state)
{
    (void) state;
    static const char two[] = "UPDATE acct SET bal = bal + 1 WHERE id < 2";
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    s_push ("UPDATE acct SET bal = bal + 1 WHERE id < 2 AND '' = ?", "", NULL)->type =
        TXC_TEXT; /* no chain */
    s_push ("UPDATE acct SET bal = bal + 100 * ROW_COUNT() WHERE id = 2", NULL, NULL);
    s_push (two, NULL, NULL);
    s_push ("UPDATE acct SET bal = bal + 10 * row_count() WHERE id = ?", "2", NULL);
    s_push (two, NULL, NULL);
    s_push ("UPDATE acct SET bal = bal + ROW_COUNT() WHERE id = 2;", NULL, NULL);
    assert_status (s_run (&branch, NULL), TXC_RM_OK);
    assert_status (fx_commit_one_phase (&branch), TXC_RM_OK);
    assert_balance (2, "322");
    fx_end (&branch);
}

/* --- failures --------------------------------------------------------------------------------- */

static void s_expect_nothing (fx_branch_t *branch)
{
    assert_false (fx_listed (branch));
    assert_string_equal (fx_value ("SELECT GROUP_CONCAT(bal ORDER BY id) FROM bank.acct FOR UPDATE NOWAIT"),
                         "100,100,100");
}

/* A statement after the failed one would wait for the lock. */
static void list_stops_at_its_first_failure (void **state)
{
    (void) state;
    const struct {
        const char *sql, *first, *second;
        int code, native;
    } cases[] = {{s_add, "-500", "1", TXC_ERM, FX_CHECK_FAILED},
                 {s_add, "1", NULL, TXC_EINVAL, 0},
                 {s_add, "1", "x", TXC_EINVAL, 0},
                 {"INSERT INTO nowhere VALUES (?)", "1", NULL, TXC_ERM, 1146},
                 {"DELETE FROM notes WHERE id = ?", NULL, NULL, TXC_ERM, 1064},
                 {"DELETE FROM notes; DELETE FROM notes", NULL, NULL, TXC_ERM, 1064},
                 {"DELETE FROM notes WHERE id = ?; DELETE FROM notes", "1", NULL, TXC_ERM, 1064},
                 {"DELETE FROM notes WHERE text = '", NULL, NULL, TXC_ERM, 1064},
                 {"SELECT 1; DELETE FROM notes", NULL, NULL, TXC_ERM, 1064},
                 {"COMMIT", NULL, NULL, TXC_EREFUSED, 0}};
    fx_branch_t branch, holder;
    fx_begin (&holder, NULL);
    assert_status (fx_exec (&holder, "UPDATE acct SET bal = 0 WHERE id = 2"), TXC_RM_OK);
    fx_begin (&branch, NULL);
    s_warm_up (&branch);
    static const char waits[] = "SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_waits'";
    assert_status (fx_exec (&holder, waits), TXC_RM_OK);
    fx_branch_t before = holder;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        txc_rm_status_t vote;
        s_push (s_add, "1", "0");
        s_push (cases[i].sql, cases[i].first, cases[i].second);
        s_push (s_add, "1", "2");
        assert_status (s_run (&branch, &vote), TXC_RM_ERROR);
        assert_int_equal (s_list.n_done, 1);
        assert_int_equal (branch.error.code, cases[i].code);
        assert_int_equal (branch.error.native, cases[i].native);
        assert_int_equal (s_list.results[0].affected, 1);
        assert_int_equal (s_list.results[1].affected, -2);
        assert_int_equal (s_list.results[2].affected, -2);
        assert_false (fx_listed (&branch));
        assert_status (fx_rollback_active (&branch), TXC_RM_OK);
        fx_begin (&branch, branch.conn);
    }
    assert_status (fx_exec (&holder, waits), TXC_RM_OK);
    assert_string_equal (holder.rows, before.rows);
    assert_status (fx_rollback_active (&holder), TXC_RM_OK);
    s_expect_nothing (&branch);
    fx_end (&holder);
    fx_end (&branch);
}

/* The plugin reads no answer and rolls nothing back, as if the agent had died.  The next agent lists the
 * prepared branches, and takes each for a yes.  The last round shows that XA PREPARE was really on its way.
 */
static void failed_branch_is_not_prepared_when_its_answers_are_lost (void **state)
{
    (void) state;
    fx_needs_mariadb();
    static const char *const ids[] = {"0", "1", "2"};
    for (int failing = 0; failing <= 3; failing++) {
        s_relay_t relay;
        fx_branch_t branch;
        txc_rm_status_t vote;
        s_relay_begin (&relay, &branch);
        s_warm_up (&branch);
        for (int i = 0; i < 3; i++)
            s_push (s_add, i == failing ? "-500" : "1", ids[i]);
        relay.loses = true;
        assert_status (s_run (&branch, &vote), TXC_RM_LOST);
        assert_status (vote, TXC_RM_LOST);
        s_relay_end (&relay, &branch);
        fx_wait_gone (branch.session);
        if (failing < 3)
            s_expect_nothing (&branch);
        else
            assert_true (fx_listed (&branch));
    }
}

/* Only the plugin sees this failure, so XA PREPARE must wait for the answer. */
static void write_without_transactions_is_not_prepared_when_its_answer_is_lost (void **state)
{
    (void) state;
    fx_needs_mariadb();
    s_relay_t relay;
    fx_branch_t branch;
    txc_rm_status_t vote;
    s_relay_begin (&relay, &branch);
    for (int loses = 0; loses < 2; loses++) {
        s_warm_up (&branch);
        s_push (s_add, "1", "0");
        s_push ("INSERT /*! */ INTO plain VALUES (?)", "1", NULL); /* The comment hides the table. */
        s_push (s_add, "1", "1");
        relay.loses = loses;
        assert_status (s_run (&branch, &vote), loses ? TXC_RM_LOST : TXC_RM_ERROR);
        if (loses)
            break;
        assert_int_equal (s_list.n_done, 1);
        assert_int_equal (branch.error.native, 1196);
        assert_status (fx_prepare (&branch), TXC_RM_ROLLED_BACK);
        fx_begin (&branch, branch.conn);
    }
    s_relay_end (&relay, &branch);
    fx_wait_gone (branch.session);
    s_expect_nothing (&branch);
}

static void table_that_has_lost_its_transactions_votes_no (void **state)
{
    (void) state;
    fx_needs_mariadb();
    static const char insert[] = "INSERT INTO moved VALUES (?)";
    fx_branch_t branch;
    txc_rm_status_t vote;
    fx_create ("TABLE", "moved", "(a INT) ENGINE=InnoDB");
    fx_begin (&branch, NULL);
    s_warm_up (&branch);
    s_push (insert, "1", NULL);
    s_commit (&branch);
    fx_admin ("ALTER TABLE bank.moved ENGINE=MyISAM");
    s_push (insert, "1", NULL);
    s_push (s_add, "1", "0");
    assert_status (s_run (&branch, &vote), TXC_RM_ERROR);
    assert_int_equal (s_list.n_done, 0);
    assert_int_equal (branch.error.native, 1196);
    assert_false (fx_listed (&branch));
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    s_expect_nothing (&branch);
    fx_end (&branch);
}

static void list_is_not_prepared_without_its_marker (void **state)
{
    (void) state;
    fx_branch_t branch;
    txc_rm_status_t vote;
    fx_begin (&branch, NULL);
    s_warm_up (&branch);
    fx_hold_lock (false);
    s_push (s_add, "1", "0");
    assert_status (s_run (&branch, &vote), TXC_RM_OK);
    assert_status (vote, TXC_RM_ROLLED_BACK);
    assert_int_equal (branch.error.code, TXC_ENOTREADY);
    s_expect_nothing (&branch);
    fx_end (&branch);
}

/* --- sessions --------------------------------------------------------------------------------- */

static void procedure_cannot_replace_a_statement_of_a_list (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_create ("PROCEDURE", "replaces", "() PREPARE txcoord_0 FROM 'UPDATE acct SET bal = ? WHERE id = ?'");
    fx_begin (&branch, NULL);
    s_warm_up (&branch);
    s_push ("CALL replaces ()", NULL, NULL);
    for (int i = 0; i < 3; i++) {
        s_push (s_add, "1", "0");
        s_commit (&branch);
    }
    assert_balance (0, "103");
    fx_end (&branch);
}

/* The plugin ignores the reports of its own statements in a chain, but must not miss those between them. */
static void list_leaves_a_clean_session (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_create ("FUNCTION", "may_move",
               "(a INT) RETURNS INT BEGIN IF a THEN SET time_zone = '+05:00'; END IF; RETURN 0; END");
    fx_begin (&branch, NULL);
    for (int i = 0; i < 5; i++) {
        s_push ("UPDATE acct SET bal = bal WHERE id = may_move (?)", i % 4 == 0 ? "1" : "0", NULL);
        s_push (s_add, "1", "0");
        s_commit (&branch);
        assert_status (fx_exec (&branch, "SELECT @@time_zone"), TXC_RM_OK);
        assert_string_equal (branch.rows, "SYSTEM;");
        assert_status (fx_rollback_active (&branch), TXC_RM_OK);
        fx_begin (&branch, branch.conn);
    }
    fx_end (&branch);
}

int my_chain_tests (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup (chain_reaches_from_start_to_prepare, s_setup),
        cmocka_unit_test_setup (chain_of_a_transfer_has_six_statements, s_setup),
        cmocka_unit_test_setup (chain_of_new_texts_is_one_request, s_setup),
        cmocka_unit_test_setup (long_list_with_large_values_runs_to_its_end, s_setup),
        cmocka_unit_test_setup (each_statement_of_a_list_has_its_own_result, s_setup),
        cmocka_unit_test_setup (chain_changes_no_value, s_setup),
        cmocka_unit_test_setup (earlier_type_of_a_parameter_does_not_count, s_setup),
        cmocka_unit_test_setup (earlier_size_of_an_integer_does_not_count, s_setup),
        cmocka_unit_test_setup (row_count_is_that_of_the_previous_statement, s_setup),
        cmocka_unit_test_setup (list_stops_at_its_first_failure, s_setup),
        cmocka_unit_test_setup (failed_branch_is_not_prepared_when_its_answers_are_lost, s_setup),
        cmocka_unit_test_setup (write_without_transactions_is_not_prepared_when_its_answer_is_lost, s_setup),
        cmocka_unit_test_setup (table_that_has_lost_its_transactions_votes_no, s_setup),
        cmocka_unit_test_setup (list_is_not_prepared_without_its_marker, s_setup),
        cmocka_unit_test_setup (procedure_cannot_replace_a_statement_of_a_list, s_setup),
        cmocka_unit_test_setup (list_leaves_a_clean_session, s_setup),
    };
    return cmocka_run_group_tests_name ("chains", tests, fx_setup, fx_teardown);
}
