/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reload.h - reads a daemon's files again, and tells the result to the command that has asked for it.
 *
 * SIGHUP has no answer, so a reload by the signal alone would always seem to succeed.  The command of the
 * systemd unit therefore waits on a socket in $RUNTIME_DIRECTORY.  This works even if the keyring or the
 * configuration is not valid.
 */
#ifndef DAEMON_RELOAD_H
#define DAEMON_RELOAD_H

#include "config/settings.h"
#include "net/net.h"

/* The result of the last reload.  Both texts are empty if the daemon runs as its files say. */
typedef struct reload {
    char error[TEXT_MAX + 1];         /* why the daemon has refused a file */
    char needs_restart[TEXT_MAX + 1]; /* names a change that a reload cannot apply */
} reload_t;

/* Forgets the last result, and tells the service manager that a reload begins. */
void reload_begin (reload_t *self);

/* Reads the keyring and the configuration.  A file that is not valid changes nothing. */
void reload_files (reload_t *self, config_t *config, net_t *net);

/* Logs that the daemon keeps the old `part`, and makes the reload fail. */
void reload_refuse (reload_t *self, const char *part, const errinfo_t *error);

/* Tells the service manager and reload_request that the reload has ended. */
void reload_end (const reload_t *self);

/* The option --reload: signals this process, waits for its result, and returns an exit status.  A failure is
 * explained on stderr. */
int reload_request (const char *program, const char *pid);

#endif
