/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_key.c - txctl key: makes a key, and prints its line for the keyring. */
#include "config.h"

#include <stdio.h>

#include "net/keyring.h"
#include "txctl/ctl.h"

/* Returns the line for the keyring, with zeros in place of the public key.   */
static const char *s_line (const ctl_options_t *options, const char *role, const char *name)
{
    const char *const attributes[][2] = {{"rm", options->rm},
                                         {"at", options->at},
                                         {"names", options->names},
                                         {"read", options->read},
                                         {"quota", options->quota}};
    const char *line = region_printf (options->region, "%0*d %s %s", KEY_TEXT, 0, role, name);
    for (size_t i = 0; i < sizeof attributes / sizeof *attributes; i++)
        if (attributes[i][1])
            line = region_printf (options->region, "%s %s=%s", line, attributes[i][0], attributes[i][1]);
    return line;
}

/* The line is checked before a file is written. */
static ctl_status_t s_create (const char *path, const char *whose, const char *line)
{
    key_pair_t pair;
    errinfo_t error;

    const char *wrong = keyring_check (line);
    if (wrong)
        return ctl_fail (CTL_USAGE, "%s", wrong);
    if (key_create (path, whose, &pair, &error))
        return ctl_fail (CTL_USAGE, "%s", error.text);

    printf ("%s%s\n", pair.public_key, line + KEY_TEXT);
    return ctl_fail (CTL_OK, "%s has the secret key; add the line above to the keyring of every machine",
                     path);
}

/* key new ROLE NAME [FILE] */
ctl_status_t ctl_key (const ctl_options_t *options)
{
    char file[AGENT_NAME_MAX + 8], whose[64];
    snprintf (file, sizeof file, "%.31s.key", options->words[2]);
    snprintf (whose, sizeof whose, "%.20s %.31s", options->words[1], options->words[2]);
    const char *line = s_line (options, options->words[1], options->words[2]);
    ctl_status_t status = s_create (options->n_words > 3 ? options->words[3] : file, whose, line);

    role_t role = role_of_name (options->words[1]);
    if (status == CTL_OK && !options->at && (role == ROLE_REPLICA || role == ROLE_AGENT))
        fputs ("txctl: the line has no at=, so nobody can connect to this daemon over TCP: add at=ENDPOINT "
               "to it\n",
               stderr);
    return status;
}
