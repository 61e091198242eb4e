/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txagent's configuration: the sample is valid, sample and manual name every key.
 */
#include "config.h"

#include "../test.h"
#include "../wrong_values.h"

#include "daemon/report.h"
#include "txagent/agentd.h"
#include "txagent/agentd_config.h"

static const char *s_read (const char *name)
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

static void s_has (const char *file, const char *line)
{
    if (!strstr (s_read (file), line))
        fail_msg ("%s lacks '%s'", file, line);
}

static void test_the_sample_is_valid (void **state)
{
    (void) state;
    errinfo_t error;
    config_t *config = config_load (TEST_SOURCES "/etc/txagent.cfg", agent_keys, &error);
    if (!config)
        fail_msg ("%s", error.text);
    assert_int_equal (config_int (config, "rm/bank_pg/connections"), 64);
    assert_int_equal (config_int (config, "rm/bank_pg/lock_timeout"), 60000);
    assert_string_equal (config_string (config, "rm/bank_pg/plugin"), "pgsql");
    assert_non_null (config_string (config, "rm/bank_pg/conninfo"));
    config_destroy (&config);
}

static void test_every_key_is_explained (void **state)
{
    (void) state;
    char line[160];
    for (const config_key_t *key = agent_keys; key->path; key++) {
        const char *name = strrchr (key->path, '/') + 1;
        if (key->type == KEY_FREE)
            continue;
        bool folder = strcmp (name, "plugins") == 0; /* its default is a matter of the build */
        snprintf (line, sizeof line, key->fallback && !folder ? "# %s = %s\n" : " %s = ", name,
                  key->fallback);
        s_has ("etc/txagent.cfg", line);
        if (key->fallback && !folder)
            snprintf (line, sizeof line, ".BR %s \" [%s]\"\n", name, key->fallback);
        else if (key->flags & KEY_REQUIRED)
            snprintf (line, sizeof line, ".B %s\nRequired", name);
        else
            snprintf (line, sizeof line, strcmp (name, "listen") == 0 ? ".BR %s " : ".B %s\n", name);
        s_has ("doc/man/txagent.cfg.5", line);
    }
}

static void test_every_key_refuses_a_wrong_value (void **state)
{
    (void) state;
    every_key_refuses_a_wrong_value (agent_keys);
}

/* A plugin's keys are its own affair, but in the agent's file they are checked before anything starts. */
static void test_plugins_keys (void **state)
{
    (void) state;
    char path[] = "/tmp/txc-agent-cfg-XXXXXX";
    int fd = mkstemp (path);
    FILE *file = fdopen (fd, "w");
    fprintf (file,
             "agent\n    name = a\n    coordinator = tcp://127.0.0.1:7400\n    plugins = %s\n"
             "rm\n    one\n        plugin = mem\n        connections = 3\n        fault_commit = retry 2\n",
             TEST_PLUGINS "/mem/.libs");
    assert_int_equal (fclose (file), 0);
    errinfo_t error;
    config_t *config = config_load (path, agent_keys, &error);
    assert_non_null (config);
    static served_list_t served;
    assert_int_equal (served_open (&served, config, &error), TXC_OK);
    assert_int_equal (served.n, 1);
    served_close (&served);
    config_destroy (&config);
    remove (path);
}

/* Opens a resource manager with these lines in its section.  Returns the code of served_open. */
static int s_serve (const char *lines, served_list_t *served, errinfo_t *error)
{
    char path[] = "/tmp/txc-agent-cfg-XXXXXX";
    FILE *file = fdopen (mkstemp (path), "w");
    fprintf (file,
             "agent\n    name = a\n    coordinator = tcp://127.0.0.1:7400\n    plugins = %s\nrm\n    one\n   "
             "     %s\n",
             TEST_PLUGINS "/mem/.libs:" TEST_PLUGINS "/../../plugins/xa/.libs", lines);
    assert_int_equal (fclose (file), 0);
    config_t *config = config_load (path, agent_keys, error);
    assert_non_null (config);
    int rc = served_open (served, config, error);
    config_destroy (&config);
    remove (path);
    return rc;
}

static void test_markers_are_on_where_the_plugin_has_them (void **state)
{
    (void) state;
    static served_list_t served;
    errinfo_t error;
    assert_int_equal (s_serve ("plugin = mem", &served, &error), TXC_OK);
    assert_non_null (served.items[0].target.plugin->markers);
    served_close (&served);
    assert_int_equal (s_serve ("plugin = mem\n        markers = 0", &served, &error), TXC_ECONFIG);
    assert_non_null (strstr (error.text, "markers"));
    assert_int_equal (s_serve ("plugin = mem\n        last_resource = 1", &served, &error), TXC_ECONFIG);
    assert_non_null (strstr (error.text, "cannot be a last resource"));
}

/* --check-config refuses the endpoints that the start would refuse. */
static void test_endpoints_are_checked_before_the_start (void **state)
{
    (void) state;
    static const struct {
        const char *lines, *says;
    } cases[] = {
        {"listen = tcp://0.0.0.0:7410", "agent/advertise"},
        {"listen = tcp://0.0.0.0:7410\n    advertise = tcp://db1:7410", NULL},
        {"listen = tcp://127.0.0.1:70000", "agent/listen"},
        {"listen = ipc:///run/a\n    listen = ipc:///run/b\n    listen = ipc:///run/a", "listed twice"},
        {"coordinator = tcp://*:7400", "agent/coordinator"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char path[] = "/tmp/txc-agent-cfg-XXXXXX";
        FILE *file = fdopen (mkstemp (path), "w");
        fprintf (file, "agent\n    name = a\n    %s\n    coordinator = tcp://127.0.0.1:7400\n",
                 cases[i].lines);
        assert_int_equal (fclose (file), 0);
        errinfo_t error = {0};
        config_t *config = config_load (path, agent_keys, &error);
        int rc = config ? agentd_check (config, &error) : error.code;
        assert_int_equal (rc, cases[i].says ? TXC_ECONFIG : TXC_OK);
        if (cases[i].says && !strstr (error.text, cases[i].says))
            fail_msg ("'%s' is not in '%s'", cases[i].says, error.text);
        if (config)
            config_destroy (&config);
        remove (path);
    }
}

int main (void)
{
    report_init ("test");
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (test_the_sample_is_valid),
        cmocka_unit_test (test_every_key_is_explained),
        cmocka_unit_test (test_every_key_refuses_a_wrong_value),
        cmocka_unit_test (test_plugins_keys),
        cmocka_unit_test (test_markers_are_on_where_the_plugin_has_them),
        cmocka_unit_test (test_endpoints_are_checked_before_the_start),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
