/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "daemon/own_key.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "daemon/report.h"

enum { LINE_MAX_SIZE = KEY_TEXT + 112 + RMS_MAX * (RM_NAME_MAX + 1) + ENDPOINT_MAX };

/* Writes the line that the keyring must have for this daemon. */
static void s_line (const own_key_t *self, const char *public_key, char line[LINE_MAX_SIZE])
{
    bool tcp = strncmp (self->endpoint, "tcp://", 6) == 0;
    snprintf (line, LINE_MAX_SIZE, "%s %s %s%s%s%s%s", public_key, role_name (self->role), self->name,
              *self->rms ? " rm=" : "", self->rms, tcp ? " at=" : "", tcp ? self->endpoint : "");
}

static bool s_has_rms (const principal_t *principal, const char *rms)
{
    for (size_t size; *rms; rms += size + (rms[size] == ',')) {
        char rm[RM_NAME_MAX + 1];
        size = strcspn (rms, ",");
        snprintf (rm, sizeof rm, "%.*s", (int) size, rms);
        if (!principal_has_rm (principal, rm))
            return false;
    }
    return true;
}

/* Describes how the daemon's line in the keyring differs from the configuration.  Returns NULL if they
 * agree. */
static const char *s_difference (const own_key_t *self, const principal_t *principal)
{
    if (!principal)
        return "does not have the key of this process";
    if (principal->role != self->role || strcmp (principal->name, self->name) != 0)
        return "has another role or name for the key of this process";
    if (!s_has_rms (principal, self->rms))
        return "lacks a resource manager (rm=) in the line of this process";
    if (strncmp (self->endpoint, "tcp://", 6) == 0 && !principal_is_at (principal, self->endpoint))
        return "lacks the endpoint (at=) in the line of this process";
    return NULL;
}

#define ADVICE "%s %s: put this line there, on every machine, and reload the daemons: %s"

/* The log would cut the line of an agent with many databases. */
static const char *s_for_log (const char *line)
{
    return strlen (line) < 1024 ? line : "(it is too long for this log, and txagent --init prints it)";
}

/* A replica that has lost its disk comes back at its endpoint with a higher number, and the old number leaves
 * the keyring.  The configurations of the other replicas may still list the old number. */
static bool s_is_or_replaces (const keyring_t *keyring, const principal_t *replica, uint32_t number)
{
    unsigned long own_number = strtoul (replica->name, NULL, 10);
    if (own_number <= number)
        return own_number == number;

    const principal_t *other;
    for (size_t i = 0; (other = keyring_nth (keyring, i)) != NULL; i++)
        if (other->role == ROLE_REPLICA && strtoul (other->name, NULL, 10) == number)
            return false;
    return true;
}

static int s_check_peer (const keyring_t *keyring, const char *path, const char *endpoint, uint32_t number,
                         errinfo_t *error)
{
    if (strncmp (endpoint, "tcp://", 6) != 0)
        return TXC_OK;
    const principal_t *principal = keyring_at (keyring, endpoint, 0);
    if (!principal)
        return error_set (error, TXC_ECONFIG, "%.100s has no line with at=%s: add the line of this replica",
                          path, endpoint);
    if (principal->role != ROLE_REPLICA || (number && !s_is_or_replaces (keyring, principal, number)))
        return error_set (
            error, TXC_ECONFIG,
            "%.60s has at=%s in the line of %s %s, but the configuration has another daemon there", path,
            endpoint, role_name (principal->role), principal->name);
    return TXC_OK;
}

static int s_check (const own_key_t *self, const char *file, const char *path, errinfo_t *error)
{
    key_pair_t pair;
    char line[LINE_MAX_SIZE];
    if (access (file, F_OK) != 0 && errno == ENOENT)
        return error_set (
            error, TXC_ECONFIG,
            "TCP needs a key, and %.100s does not exist: for a new daemon, --init makes it%s", file,
            self->role == ROLE_REPLICA ? ". If this replica has lost its disk, see doc/operations/cluster.md"
                                       : "");

    keyring_t *keyring = key_load (file, &pair, error) == TXC_OK ? keyring_load (path, error) : NULL;
    if (!keyring)
        return error->code = TXC_ECONFIG;

    int rc = TXC_OK;
    const char *difference = s_difference (self, keyring_find (keyring, pair.public_key));
    if (difference) {
        s_line (self, pair.public_key, line);
        report_line (REPORT_ERROR, NULL, ADVICE, path, difference, s_for_log (line));
        rc = error_set (error, TXC_ECONFIG, "the keyring does not match the configuration");
    }

    for (size_t i = 0; rc == TXC_OK && i < REPLICAS_MAX && self->peers[i]; i++)
        rc = s_check_peer (keyring, path, self->peers[i], self->numbers[i], error);
    keyring_destroy (&keyring);
    return rc;
}

int own_key_use (const own_key_t *self, own_key_mode_t mode, net_t *net, errinfo_t *error)
{
    key_pair_t pair;
    char default_file[PATH_MAX], whose[64], line[LINE_MAX_SIZE];
    const char *file = self->file ? self->file : default_file;
    const char *keyring = self->keyring ? self->keyring : SYSCONF_DIR "/keyring";
    if (self->insecure) {
        report_line (REPORT_WARNING, NULL,
                     "insecure = 1: TCP connections are not encrypted, and everybody who can connect can end "
                     "transactions and run SQL");
        return TXC_OK;
    }

    snprintf (default_file, sizeof default_file, "%s.key", self->directory);
    if (mode == OWN_KEY_CHECK)
        return s_check (self, file, keyring, error);

    snprintf (whose, sizeof whose, "%s %s", role_name (self->role), self->name);
    int rc =
        access (file, F_OK) == 0 ? key_load (file, &pair, error) : key_create (file, whose, &pair, error);
    if (rc)
        return rc;

    rc = net_use_keys (net, file, keyring, false, error);
    const char *difference = s_difference (self, rc == TXC_OK ? net_principal (net, pair.public_key) : NULL);
    if (!difference)
        return TXC_OK;

    s_line (self, pair.public_key, line);
    if (mode == OWN_KEY_INIT) {
        puts (line);
        return TXC_OK;
    }
    if (rc && access (keyring, F_OK) == 0)
        return rc; /* the keyring is unreadable and may have the key, so give no advice */
    report_line (REPORT_WARNING, NULL, ADVICE, keyring, difference, s_for_log (line));
    return rc;
}
