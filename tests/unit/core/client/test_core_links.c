/* SPDX-License-Identifier: Apache-2.0 */
/* When a request to an agent waits, is repeated, or fails (core/client/tables/links.h). */
#include "../../test.h"

#include "app_rig.h"

enum { LINK_WINDOW = 4000, SIZE = 3000, AGENT = 1, INCARNATION = 70, TOKEN = 33 };

static int s_setup (void **state)
{
    app_setup_with (state, (client_config_t){.link_window = LINK_WINDOW});
    app_t *self = *state;
    self->entries[PG].incarnation = INCARNATION;
    self->entries[PG].statement_size = STATEMENT_MAX;
    strcpy (self->entries[PG].agent, "east");
    app_send_directory (self);
    return 0;
}

static void s_link (app_t *self, uint64_t connection, bool is_drained)
{
    client_event_t event = {
        .op = OP_LINK, .route = AGENT, .connection = connection, .is_drained = is_drained};
    app_step (self, event, NULL);
}

static unsigned s_exec_of (app_t *self, size_t size)
{
    static char data[STATEMENT_MAX];
    statement_set_t *set =
        statement_set_new ((set_form_t){.codec = &statement_codec, .kind = SET_AT_COMMIT}, 1);
    statement_set_add (set, "bank_pg", blob_new (data, size), false, NULL);
    statement_set_divide (set); /* A set of this kind has no options, so its body is the data. */
    return app_start (self, (client_event_t){.op = OP_EXEC, .set = set});
}

static unsigned s_exec (app_t *self)
{
    return s_exec_of (self, SIZE);
}

static void s_reply (app_t *self, int code)
{
    app_hear (self, (msg_t){.type = MSG_EXEC_REPLY,
                            .route = AGENT,
                            .gtrid = client_gtrid (self->session, self->tx),
                            .rm = "bank_pg",
                            .token = code == TXC_OK ? TOKEN : 0,
                            .exec_reply = {.seq = 1, .code = code, .incarnation = INCARNATION}});
}

static unsigned s_count_bodies (const app_t *self)
{
    unsigned count = 0;
    for (unsigned i = 0; i < self->n_sent; i++)
        count += self->sent[i]->type == MSG_EXEC && self->sent[i]->body;
    return count;
}

/* Lets time pass, with a new directory in each second. */
static void s_pass (app_t *self, unsigned seconds)
{
    while (seconds-- > 0) {
        app_pass (self, 1000);
        app_send_directory (self);
    }
}

static void statements_wait_for_a_connection_and_for_room (void **state)
{
    app_t *self = *state;
    for (int i = 0; i < 3; i++) {
        app_begin (self, (client_event_t){0});
        s_exec (self);
    }
    assert_true (client_link (self->session, AGENT).wanted_ms > self->now_ms);
    assert_int_equal (app_count (self, MSG_EXEC), 0);

    s_link (self, 1, false);
    s_pass (self, 10);
    assert_int_equal (app_count (self, MSG_EXEC), 2);

    s_link (self, 1, true);
    assert_int_equal (s_count_bodies (self), 3);
    assert_int_equal (app_last (self, MSG_EXEC)->gtrid.n, client_gtrid (self->session, self->tx).n);
}

/* Begins transactions with one statement each, until one waits for the end of a backlog. */
static void s_fill_backlog (app_t *self)
{
    for (unsigned n = 0; s_count_bodies (self) == n; n++) {
        s_link (self, 1, true);
        app_begin (self, (client_event_t){0});
        s_exec_of (self, STATEMENT_MAX);
    }
    app_forget_sent (self);
}

static void a_statement_that_runs_is_no_backlog (void **state)
{
    app_t *self = *state;
    uint64_t first = self->tx;
    s_link (self, 1, false);
    s_exec_of (self, STATEMENT_MAX);
    app_forget_sent (self);
    s_fill_backlog (self);
    s_pass (self, 1);
    assert_int_equal (s_count_bodies (self), 0);

    self->tx = first;
    s_reply (self, TXC_PENDING);
    s_pass (self, 1);
    assert_int_equal (s_count_bodies (self), 1);
}

static void a_backlog_holds_only_its_own_database_back (void **state)
{
    app_t *self = *state;
    self->entries[MY] = self->entries[PG];
    strcpy (self->entries[MY].rm, app_rms[MY]);
    app_send_directory (self);
    s_fill_backlog (self);
    app_begin (self, (client_event_t){0});
    app_start (self, (client_event_t){.op = OP_EXEC, .set = one_statement (app_rms[MY], false)});
    assert_int_equal (s_count_bodies (self), 1);
}

static void data_is_repeated_only_if_the_agent_lacks_it (void **state)
{
    app_t *self = *state;
    s_link (self, 1, false);
    unsigned operation = s_exec (self);
    s_pass (self, 1);
    assert_true (app_last (self, MSG_EXEC)->exec.is_reminder);

    app_forget_sent (self);
    s_link (self, 2, false);
    assert_int_equal (app_count (self, MSG_EXEC), 1);
    assert_int_equal (s_count_bodies (self), 0);

    s_reply (self, TXC_ENOTREADY);
    assert_int_equal (s_count_bodies (self), 1);
    s_reply (self, TXC_OK);
    assert_int_equal (self->codes[operation], TXC_OK);
}

static void a_cut_link_fails_a_statement_and_is_named (void **state)
{
    app_t *self = *state;
    unsigned operation = s_exec (self);
    s_pass (self, 4);
    assert_int_equal (self->codes[operation], TXC_PENDING);

    s_pass (self, 3);
    assert_int_equal (self->codes[operation], TXC_ECONN);
    assert_non_null (strstr (self->errors[operation].text, "east of \"bank_pg\" at ipc:///pg"));
    assert_int_equal (app_end (self, OP_ROLLBACK), TXC_ROLLED_BACK);
}

static void a_silent_agent_is_no_cut_link (void **state)
{
    app_t *self = *state;
    s_link (self, 1, false);
    unsigned operation = s_exec (self);
    s_pass (self, 15);
    assert_int_equal (self->codes[operation], TXC_PENDING);
}

static void an_agent_that_restarts_is_no_cut_link (void **state)
{
    app_t *self = *state;
    unsigned operation = s_exec (self);
    for (int second = 0; second < 10; second++) {
        self->entries[PG].age_ms += 1000;
        s_pass (self, 1);
    }

    self->entries[PG].age_ms = 0;
    self->entries[PG].incarnation++;
    s_pass (self, 3);
    assert_int_equal (self->codes[operation], TXC_PENDING);

    s_link (self, 1, false);
    assert_int_equal (app_last (self, MSG_EXEC)->exec.incarnation, INCARNATION + 1);
}

/* Runs a statement, and commits it in one phase.  The link goes down before or after the commit. */
static void s_commit_over_a_cut_link (app_t *self, bool is_sent)
{
    s_link (self, 1, false);
    s_exec (self);
    s_reply (self, TXC_OK);
    s_link (self, is_sent ? 1 : 0, false);
    app_end (self, OP_COMMIT);
    s_link (self, 0, false);
    s_pass (self, 13);
    assert_int_equal (app_count (self, MSG_BRANCH_COMMIT), is_sent);
}

static void a_commit_that_was_not_sent_rolls_back (void **state)
{
    app_t *self = *state;
    s_commit_over_a_cut_link (self, false);
    assert_int_equal (app_told (self), TXC_ROLLED_BACK);
    assert_int_equal (self->errors[self->end].code, TXC_ECONN);
}

static void a_commit_that_was_sent_stays_unknown (void **state)
{
    app_t *self = *state;
    s_commit_over_a_cut_link (self, true);
    assert_int_equal (app_told (self), TXC_PENDING);

    s_pass (self, 30);
    assert_int_equal (app_told (self), TXC_UNKNOWN);
    assert_non_null (strstr (self->errors[self->end].text, "ipc:///pg"));
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, app_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (statements_wait_for_a_connection_and_for_room),
        TEST (a_statement_that_runs_is_no_backlog),
        TEST (a_backlog_holds_only_its_own_database_back),
        TEST (data_is_repeated_only_if_the_agent_lacks_it),
        TEST (a_cut_link_fails_a_statement_and_is_named),
        TEST (a_silent_agent_is_no_cut_link),
        TEST (an_agent_that_restarts_is_no_cut_link),
        TEST (a_commit_that_was_not_sent_rolls_back),
        TEST (a_commit_that_was_sent_stays_unknown),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
