/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.h - a daemon's command line.
 */
#ifndef DAEMON_OPTIONS_H
#define DAEMON_OPTIONS_H

#include "config/settings.h"
#include "daemon/crash.h"

/* An option that only one of the daemons has. */
typedef struct flag {
    const char *name; /* "init" for --init; NULL ends the list */
    const char *help;
    bool *value;           /* set to true; NULL if it takes an argument */
    const char **argument; /* receives the argument; NULL if the option takes none */
    const char *unit;      /* the argument's name in the help */
} flag_t;

typedef struct daemon {
    const char *name;       /* "txcoord" */
    const char *summary;    /* one line */
    const char *more_usage; /* further lines of the usage; may be NULL */
    const char *file;       /* the configuration file if --config is not given */
    const config_key_t *keys;
    const crash_set_t *points;
    const flag_t *flags; /* may be NULL */
} daemon_t;

typedef struct options {
    bool check_config;     /* read and check the configuration, then exit */
    const char *log_level; /* --log-level, or NULL: overrides the configuration */
} options_t;

/* Parses the command line, sets up reporting, arms the crash points, and reads the configuration.  Everything
 * that is wrong is told on stderr.  Returns the configuration, or NULL if the daemon must exit with *status:
 * 0 after --help and the like, 2 after wrong usage, 78 after a wrong configuration. */
config_t *options_start (const daemon_t *daemon, int argc, char **argv, options_t *options, int *status);

#endif
