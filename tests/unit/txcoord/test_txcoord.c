/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test_txcoord.c - compares the coordinator's configuration table with the sample file and the manual page,
 * and tests the crash points.
 */
#include "config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "config/value.h"
#include "txcoord/coord.h"
#include "../wrong_values.h"

static char *s_read (const char *name)
{
    static char text[65536];
    char path[1024];
    snprintf (path, sizeof path, "%s/%s", TEST_SOURCES, name);
    FILE *file = fopen (path, "r");
    assert_non_null (file);
    text[fread (text, 1, sizeof text - 1, file)] = 0;
    fclose (file);
    return text;
}

static void test_the_sample_is_valid (void **state)
{
    (void) state;
    errinfo_t error;
    config_t *config = config_load (TEST_SOURCES "/etc/txcoord.cfg", coord_keys, &error);
    if (!config || coord_config_check (config, &error))
        fail_msg ("%s", error.text);
    replica_config_t replica = {0};
    coord_config_replica (config, &replica);
    assert_int_equal (replica.id, 1);
    assert_int_equal (replica.election_ms, 300);
    assert_int_equal (replica.max_transactions, 20000);
    config_destroy (&config);
}

/* Sample and manual name every key with its default. */
static void test_every_key_is_explained (void **state)
{
    (void) state;
    char line[128], room[160];
    for (const config_key_t *key = coord_keys; key->path; key++) {
        const char *name = strchr (key->path, '/') + 1;
        if (key->fallback && value_check (key, key->fallback, NULL, room))
            fail_msg ("%s: its default is not valid", key->path);
        if (key->fallback)
            snprintf (line, sizeof line, "    # %s = %s\n", name, key->fallback);
        else
            snprintf (line, sizeof line, "    %s%s = ", key->flags & KEY_REQUIRED ? "" : "# ", name);
        if (!strstr (s_read ("etc/txcoord.cfg"), line))
            fail_msg ("etc/txcoord.cfg lacks '%s'", line);
        if (key->fallback)
            snprintf (line, sizeof line, ".BR %s \" [%s]\"\n", name, key->fallback);
        else
            snprintf (line, sizeof line, ".B %s\n%s", name, key->flags & KEY_REQUIRED ? "Required" : "");
        if (!strstr (s_read ("doc/man/txcoord.cfg.5"), line))
            fail_msg ("doc/man/txcoord.cfg.5 lacks '%s'", line);
    }
}

static void test_every_key_refuses_a_wrong_value (void **state)
{
    (void) state;
    every_key_refuses_a_wrong_value (coord_keys);
}

/* --- the group -------------------------------------------------------------------- */

/* Reads a configuration with these lines in coordinator and group. */
static config_t *s_group (const char *coordinator, const char *group)
{
    char path[] = "/tmp/txc-group-XXXXXX";
    int fd = mkstemp (path);
    assert_true (fd >= 0);
    FILE *file = fdopen (fd, "w");
    fprintf (file, "coordinator\n    listen = tcp://*:7400\n%sgroup\n%slog\n    directory = /nowhere\n",
             coordinator, group);
    assert_int_equal (fclose (file), 0);
    errinfo_t error;
    config_t *config = config_load (path, coord_keys, &error);
    if (!config)
        fail_msg ("%s", error.text);
    unlink (path);
    return config;
}

#define THREE                                                                                                \
    "    member = \"1 tcp://10.0.0.1:7400\"\n    member = \"2 tcp://10.0.0.2:7400\"\n"                       \
    "    member = \"3 tcp://10.0.0.3:7400\"\n"

static void test_groups_that_make_no_sense (void **state)
{
    (void) state;
    static const struct {
        const char *coordinator, *group, *error;
    } cases[] = {
        {"    replica = 2\n", "    member = two\n", "'two'"},
        {"    listen = ipc:///run/a\n    listen = ipc:///run/a\n", "", "listed twice"},
        {"    replica = 2\n", "    member = \"2\"\n", "a blank"},
        {"    replica = 2\n", "    member = \"0 tcp://10.0.0.1:7400\"\n", "from 1 to 255"},
        {"    replica = 2\n", "    member = \"256 tcp://10.0.0.1:7400\"\n", "from 1 to 255"},
        {"    replica = 2\n", "    member = \"2 10.0.0.1:7400\"\n", "group/member: '10.0.0.1:7400'"},
        {"    replica = 2\n", "    member = \"2 tcp://*:7400\"\n", "group/member"},
        {"    replica = 2\n", THREE "    member = \"2 tcp://10.0.0.4:7400\"\n", "listed twice"},
        {"    replica = 2\n", THREE "    member = \"4 tcp://10.0.0.3:7400\"\n", "listed twice"},
        {"    replica = 2\n", THREE "    member = \"4 tcp://10.0.0.4:7400\"\n", "odd number"},
        {"    replica = 4\n", THREE, "does not list this replica"},
        {"", THREE, "coordinator/replica is missing"},
        {"    replica = 2\n", THREE "    join = 1\n", "group/join = 1"},
        {"    replica = 4\n", "    join = 1\n", "group/join = 1"},
        {"    replica = 4\n", THREE "    join = 1\n", "coordinator/advertise"},
        {"    replica = 2\n    advertise = tcp://*:7400\n", THREE, "coordinator/advertise"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        errinfo_t error = {0};
        config_t *config = s_group (cases[i].coordinator, cases[i].group);
        if (coord_config_check (config, &error) != TXC_ECONFIG || !strstr (error.text, cases[i].error))
            fail_msg ("'%s' was expected of\n%s%s, not: %s", cases[i].error, cases[i].coordinator,
                      cases[i].group, error.text);
        config_destroy (&config);
    }
}

static void s_check_replica (const char *coordinator, const char *group, uint32_t n, const char *endpoint)
{
    errinfo_t error = {0};
    replica_config_t replica = {0};
    config_t *config = s_group (coordinator, group);
    if (coord_config_check (config, &error))
        fail_msg ("%s", error.text);
    coord_config_replica (config, &replica);
    assert_int_equal (replica.n_members, n);
    assert_string_equal (replica.endpoint, endpoint);
    config_destroy (&config);
}

static void test_where_a_replica_is_reached (void **state)
{
    (void) state;
    /* By default the replica listens on all addresses, so it has no single endpoint to advertise. */
    s_check_replica ("", "", 0, "");
    s_check_replica ("    listen = tcp://127.0.0.1:7401\n", "", 0, "");
    s_check_replica ("    advertise = tcp://db1:7400\n", "", 0, "tcp://db1:7400");
    s_check_replica ("    replica = 2\n", THREE, 3, "tcp://10.0.0.2:7400");
    s_check_replica ("    replica = 2\n    advertise = tcp://db2:7400\n", THREE, 3, "tcp://db2:7400");
    s_check_replica ("    replica = 4\n    advertise = tcp://db4:7400\n", THREE "    join = 1\n", 3,
                     "tcp://db4:7400");
}

/* The digest covers the settings that must be equal on all replicas, and no others. */
static void test_settings_that_must_be_alike (void **state)
{
    (void) state;
    const replica_config_t base = {.id = 1, .election_ms = 300, .heartbeat_ms = 50, .clock_skew = 50};
    replica_config_t other = base;
    other.id = 2;
    other.heartbeat_ms = 40;
    assert_true (coord_config_lease_digest (&base) == coord_config_lease_digest (&other));
    other.election_ms = 301;
    assert_true (coord_config_lease_digest (&base) != coord_config_lease_digest (&other));
    other = base;
    other.clock_skew = 51;
    assert_true (coord_config_lease_digest (&base) != coord_config_lease_digest (&other));
}

/* --- crash points ----------------------------------------------------------------- */

static bool s_has_point (const char *where, const char *what)
{
    for (const crash_set_t *set = coord_crash_points; set->where; set++)
        for (const char *const *name = set->whats; *name; name++)
            if (strcmp (set->where, where) == 0 && strcmp (*name, what) == 0)
                return true;
    return false;
}

/* Each record before and after its write; each message that a coordinator sends, and no other. */
static void test_crash_points (void **state)
{
    (void) state;
    for (int type = 1; type < REC_TYPES; type++) {
        if (*rec_name ((rec_type_t) type) == '?')
            continue; /* no longer in use */
        assert_true (s_has_point ("append.before", rec_name ((rec_type_t) type)));
        assert_true (s_has_point ("append.after", rec_name ((rec_type_t) type)));
    }
    assert_true (s_has_point ("send.before", msg_name (MSG_PREPARE)));
    assert_true (s_has_point ("send.after", msg_name (MSG_PHASE2_ROLLBACK)));
    assert_true (s_has_point ("send.after", msg_name (MSG_ADMIN_REPLY)));
    assert_false (s_has_point ("send.after", msg_name (MSG_VOTE)));
    for (const crash_set_t *set = coord_crash_points; set->where; set++)
        for (const char *const *name = set->whats; strncmp (set->where, "send.", 5) == 0 && *name; name++) {
            int type = 1;
            while (type < MSG_TYPES && strcmp (*name, msg_name ((msg_type_t) type)) != 0)
                type++;
            if (type == MSG_TYPES)
                fail_msg ("%s is no message", *name);
        }
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (test_the_sample_is_valid),
        cmocka_unit_test (test_every_key_is_explained),
        cmocka_unit_test (test_every_key_refuses_a_wrong_value),
        cmocka_unit_test (test_groups_that_make_no_sense),
        cmocka_unit_test (test_where_a_replica_is_reached),
        cmocka_unit_test (test_settings_that_must_be_alike),
        cmocka_unit_test (test_crash_points),
    };
    return cmocka_run_group_tests_name ("txcoord", tests, NULL, NULL);
}
