/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "daemon/options.h"

#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "daemon/reload.h"
#include "daemon/report.h"
#include "os/system.h"
#include "cli/usage.h"

/* The exit codes of sysexits.h, which systemd prints by name. */
enum { STATUS_USAGE = 2, STATUS_CONFIG = 78 };

enum { OPT_CONFIG = 256, OPT_CHECK, OPT_CRASH, OPT_STOP, OPT_LIST, OPT_LEVEL, OPT_RELOAD, OPT_FLAG };

enum { FLAGS_MAX = 8 };

static const struct option s_common[] = {{"config", required_argument, NULL, OPT_CONFIG},
                                         {"check-config", no_argument, NULL, OPT_CHECK},
                                         {"reload", required_argument, NULL, OPT_RELOAD},
                                         {"log-level", required_argument, NULL, OPT_LEVEL},
                                         {"crash-at", required_argument, NULL, OPT_CRASH},
                                         {"stop-at", required_argument, NULL, OPT_STOP},
                                         {"list-crash-points", no_argument, NULL, OPT_LIST},
                                         {"help", no_argument, NULL, 'h'},
                                         {"version", no_argument, NULL, 'V'}};
enum { N_COMMON = sizeof s_common / sizeof *s_common };

static void s_help (const daemon_t *daemon)
{
    printf (
        "%s - %s\n\n"
        "usage: %s [OPTION]...\n%s\n"
        "  -c, --config FILE           the configuration [%s]\n"
        "      --check-config          check the configuration and exit\n"
        "      --reload PID            for systemd: make the daemon read its files again, and wait for it\n"
        "      --log-level LEVEL       error, warning, notice, info or debug\n",
        daemon->name, daemon->summary, daemon->name, daemon->more_usage ? daemon->more_usage : "",
        daemon->file);
    for (const flag_t *flag = daemon->flags; flag && flag->name; flag++) {
        char name[32];
        snprintf (name, sizeof name, "%s%s%s", flag->name, flag->unit ? "=" : "",
                  flag->unit ? flag->unit : "");
        printf ("      --%-21s %s\n", name, flag->help);
    }
    printf ("      --version               print the version and exit\n"
            "  -h, --help                  print this text and exit\n");
}

typedef struct s_command_line {
    const char *file, *crash_at, *stop_at;
} s_command_line_t;

/* Fills in the table for getopt_long: first the common options, then those of this daemon. */
static void s_table (const daemon_t *daemon, struct option table[N_COMMON + FLAGS_MAX + 1])
{
    memcpy (table, s_common, sizeof s_common);
    size_t n = N_COMMON;
    for (const flag_t *flag = daemon->flags; flag && flag->name; flag++, n++) {
        ASSERT (n < N_COMMON + FLAGS_MAX);
        table[n] = (struct option){flag->name, flag->argument ? required_argument : no_argument, NULL,
                                   OPT_FLAG + (int) (n - N_COMMON)};
    }
    table[n] = (struct option){0};
}

/* Returns the exit status, or -1 if the daemon goes on. */
static int s_parse (const daemon_t *daemon, int argc, char **argv, options_t *options, s_command_line_t *line)
{
    struct option table[N_COMMON + FLAGS_MAX + 1];
    s_table (daemon, table);
    int option;
    while ((option = usage_next_option (daemon->name, argc, argv, "c:hV", table)) != -1) {
        switch (option) {
        case 'c':
        case OPT_CONFIG:
            line->file = optarg;
            break;
        case OPT_CHECK:
            options->check_config = true;
            break;
        case OPT_RELOAD:
            return reload_request (daemon->name, optarg);
        case OPT_LEVEL:
            options->log_level = optarg;
            break;
        case OPT_CRASH:
            line->crash_at = optarg;
            break;
        case OPT_STOP:
            line->stop_at = optarg;
            break;
        case OPT_LIST:
            crash_list (daemon->points);
            return 0;
        case 'h':
            s_help (daemon);
            return 0;
        case 'V':
            printf ("%s %s\n", daemon->name, PACKAGE_VERSION);
            return 0;
        case '?':
            return STATUS_USAGE;
        default:
            if (daemon->flags[option - OPT_FLAG].argument)
                *daemon->flags[option - OPT_FLAG].argument = optarg;
            else
                *daemon->flags[option - OPT_FLAG].value = true;
        }
    }

    if (optind < argc) {
        fprintf (stderr, "%s: unexpected argument '%s'; see --help\n", daemon->name, argv[optind]);
        return STATUS_USAGE;
    }
    return -1;
}

config_t *options_start (const daemon_t *daemon, int argc, char **argv, options_t *options, int *status)
{
    s_command_line_t line = {.file = daemon->file};
    memset (options, 0, sizeof *options);
    standard_files_reserve();
    report_init (daemon->name);
    *status = s_parse (daemon, argc, argv, options, &line);
    if (*status >= 0)
        return NULL;

    errinfo_t error;
    report_level_t level = REPORT_INFO;
    *status = STATUS_USAGE;
    if (options->log_level && !report_level_parse (options->log_level, &level)) {
        fprintf (stderr, "%s: --log-level must be error, warning, notice, info or debug, not '%s'\n",
                 daemon->name, options->log_level);
        return NULL;
    }
    report_set_level (level);
    if (crash_init (daemon->points, line.crash_at, line.stop_at, &error)) {
        fprintf (stderr, "%s: %s\n", daemon->name, error.text);
        return NULL;
    }

    config_t *config = config_load (line.file, daemon->keys, &error);
    if (!config) {
        report_line (REPORT_ERROR, NULL, "%s", error.text);
        *status = STATUS_CONFIG;
        return NULL;
    }
    report_set_format (config_string (config, "report/format"));
    return config;
}
