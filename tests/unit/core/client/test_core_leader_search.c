/* SPDX-License-Identifier: Apache-2.0 */
/* Which replica gets the repetition of a request after a long election (context_try_leader). */
#include "../../test.h"

#include "app_rig.h"

enum { STEP_MS = 10, ELECTION_MS = 11000, LATE_MS = 450, PAUSE_MAX_MS = 5000 };

static void s_leader_answers (app_t *self)
{
    static const member_t members[] = {{.id = 1, .endpoint = "tcp://one:1"},
                                       {.id = 2, .endpoint = "tcp://two:1"},
                                       {.id = 3, .endpoint = "tcp://three:1"}};
    app_hear (self, (msg_t){.type = MSG_SESSION_ALIVE,
                            .session_alive = {.session = SESSION,
                                              .cluster = CLUSTER,
                                              .directory = self->version,
                                              .members = members,
                                              .n_members = 3}});
}

/* Lets time pass until the request is sent again.  Returns the replica that it goes to. */
static const char *s_await_try (app_t *self, msg_type_t type, bool answers_keepalives)
{
    for (unsigned ms = 0; ms <= PAUSE_MAX_MS; ms += STEP_MS) {
        app_forget_sent (self);
        app_pass (self, STEP_MS);
        if (app_count (self, type) > 0)
            return client_leader (self->session);
        if (answers_keepalives && app_count (self, MSG_SESSION_KEEPALIVE) > 0)
            s_leader_answers (self);
    }
    fail_msg ("%s was not repeated", msg_name (type));
    return NULL;
}

/* The request has just been sent.  After the election, only a keepalive finds the leader. */
static void s_assert_repeated_to_leader (app_t *self, msg_type_t type)
{
    assert_int_equal (app_count (self, type), 1);
    s_leader_answers (self);
    app_pass (self, ELECTION_MS);
    s_await_try (self, type, false);

    app_pass (self, LATE_MS);
    s_leader_answers (self);
    char leader[ENDPOINT_MAX + 1];
    strcpy (leader, client_leader (self->session));
    assert_string_equal (s_await_try (self, type, true), leader);

    /* That leader may have died since, so it gets one try only. */
    assert_string_not_equal (s_await_try (self, type, false), leader);
}

static void s_write (app_t *self, unsigned rm)
{
    statement_set_t *set =
        statement_set_new ((set_form_t){.codec = &statement_codec, .kind = SET_AT_COMMIT}, 1);
    statement_set_add (set, app_rms[rm], blob_new ("x", 1), false, NULL);
    statement_set_divide (set);
    app_start (self, (client_event_t){.op = OP_EXEC, .set = set});

    msg_t reply = {.type = MSG_EXEC_REPLY,
                   .route = app_last (self, MSG_EXEC)->route,
                   .gtrid = client_gtrid (self->session, self->tx),
                   .token = 30 + rm,
                   .exec_reply.seq = 1};
    strcpy (reply.rm, app_rms[rm]);
    app_hear (self, reply);
}

static void a_commit_goes_to_the_leader_that_has_answered (void **state)
{
    app_t *self = *state;
    s_write (self, PG);
    s_write (self, MY);
    app_start (self, (client_event_t){.op = OP_COMMIT, .timeout_ms = 60000});
    s_assert_repeated_to_leader (self, MSG_COMMIT);
}

static void a_query_for_an_outcome_does_so (void **state)
{
    app_t *self = *state;
    gtrid_t gtrid = client_gtrid (self->session, self->tx);
    gtrid.session++;
    app_start (self, (client_event_t){.op = OP_OUTCOME, .gtrid = gtrid, .timeout_ms = 60000});
    s_assert_repeated_to_leader (self, MSG_OUTCOME_QUERY);
}

static void a_request_for_a_lock_does_so (void **state)
{
    app_t *self = *state;
    kv_item_t item = {.kind = KV_ITEM_LOCK, .name = "/job"};
    app_start (self, (client_event_t){.op = OP_KV_CHANGE, .item = &item, .timeout_ms = 60000});
    s_assert_repeated_to_leader (self, MSG_KV_CHANGE);
}

static void a_read_of_an_entry_does_so (void **state)
{
    app_t *self = *state;
    app_start (self, (client_event_t){.op = OP_ENTRY_GET, .item = &(kv_item_t){.name = "/setting"}});
    s_assert_repeated_to_leader (self, MSG_KV_READ);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, app_setup, app_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_commit_goes_to_the_leader_that_has_answered),
        TEST (a_query_for_an_outcome_does_so),
        TEST (a_request_for_a_lock_does_so),
        TEST (a_read_of_an_entry_does_so),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
