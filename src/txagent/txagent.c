/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txagent.c - the agent daemon's program.
 */
#include "config.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "daemon/options.h"
#include "daemon/report.h"
#include "os/system.h"
#include "txagent/agentd.h"
#include "txagent/logins.h"
#include "txagent/restored.h"

/* EX_UNAVAILABLE, EX_NOPERM and EX_CONFIG of sysexits.h. */
enum { EXIT_UNSAFE = 69, EXIT_REFUSED = 77, EXIT_CONFIG = 78 };

static bool s_init;          /* --init */
static const char *s_point;  /* --restored-to */
static const char *s_logins; /* --check-logins */

static const flag_t s_flags[] = {
    {"init", "create the agent's key, print its line for the keyring, then exit", &s_init, NULL, NULL},
    {"restored-to", "roll back what was prepared at this restore point, then exit", NULL, &s_point, "FILE"},
    {"check-logins", "check the settings and these databases, then exit", NULL, &s_logins, "RM,..."},
    {0}};

static const daemon_t s_daemon = {.name = "txagent",
                                  .summary = "runs the branches of distributed transactions on its databases",
                                  .file = SYSCONF_DIR "/txagent.cfg",
                                  .keys = agent_keys,
                                  .points = agent_crash_points,
                                  .flags = s_flags};

static int s_fail (const errinfo_t *error)
{
    report_line (REPORT_ERROR, NULL, "%s", error->text);
    return error->code == TXC_ECONFIG || error->code == TXC_EVERSION ? EXIT_CONFIG : EXIT_FAILURE;
}

static void s_set_level (const config_t *config, const options_t *options)
{
    report_level_t level;
    if (!options->log_level && report_level_parse (config_string (config, "report/level"), &level))
        report_set_level (level);
}

static int s_serve (config_t *config, served_list_t *served)
{
    int signals = signals_open();
    errinfo_t error = {0};
    if (signals < 0) {
        error_set (&error, TXC_EIO, "cannot create a signalfd: raise the limit of open files");
        return s_fail (&error);
    }

    agentd_t *agentd = agentd_new (config, served, signals, &error);
    if (!agentd)
        return s_fail (&error);

    int status = agentd_run (agentd);
    if (!agentd_destroy (&agentd))
        _exit (status); /* a thread hangs in a database's library, so exit handlers must not run */
    return status;
}

static int s_make_key (const config_t *config, errinfo_t *error)
{
    net_t *net = net_new (NULL);
    if (!net)
        return error_set (error, TXC_EIO, "cannot create a ZeroMQ context: raise the limit of open files");
    int rc = agentd_use_keys (config, net, OWN_KEY_INIT, error);
    net_destroy (&net);
    return rc;
}

/* Does what the options ask for in place of serving: --check-config, --init or --restored-to. */
static int s_run_task (const config_t *config, const served_list_t *served, const options_t *options,
                       errinfo_t *error)
{
    if (options->check_config) {
        int rc = agentd_use_keys (config, NULL, OWN_KEY_CHECK, error);
        if (rc == TXC_OK)
            printf ("the configuration is valid\n");
        return rc;
    }
    if (s_init)
        return s_make_key (config, error);

    signal (SIGPIPE, SIG_IGN);
    return restored_roll_back (served, s_point, error);
}

int main (int argc, char **argv)
{
    options_t options;
    int status;
    memory_use_one_heap();
    config_t *config = options_start (&s_daemon, argc, argv, &options, &status);
    if (!config)
        return status;
    s_set_level (config, &options);

    /* The key can be made before the files with the passwords exist. */
    static served_list_t served;
    errinfo_t error;
    bool only_makes_key = s_init && !options.check_config;
    int rc = agentd_check (config, &error);
    if (rc == TXC_OK)
        rc = served_open (&served, config, &error);
    if (rc == TXC_OK && s_logins) {
        static const int statuses[] = {
            [LOGINS_PASSED] = EXIT_SUCCESS, [LOGINS_UNSAFE] = EXIT_UNSAFE, [LOGINS_REFUSED] = EXIT_REFUSED};
        logins_result_t result = logins_check (&served, config, s_logins);
        served_close (&served);
        config_destroy (&config);
        return statuses[result];
    }
    if (rc == TXC_OK && !only_makes_key)
        rc = served_check_secrets (&served, config, &error);

    bool has_task = options.check_config || s_init || s_point;
    if (rc == TXC_OK && !has_task)
        return s_serve (config, &served);
    if (rc == TXC_OK)
        rc = s_run_task (config, &served, &options, &error);

    served_close (&served);
    config_destroy (&config);
    return rc == TXC_OK ? EXIT_SUCCESS : s_fail (&error);
}
