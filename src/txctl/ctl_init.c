/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ctl_init.c - txctl init DIRECTORY NAME[@HOST,...]=URL...
 *
 * The command checks its arguments, then prepares the databases, and only then writes the machines' files. So
 * after a failure in a database, the directory has only the passwords of the new accounts, and the same
 * command can run again.
 */
#include "config.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/id.h"
#include "base/mem.h"
#include "cli/output.h"
#include "txctl/ctl.h"
#include "plugin/url.h"
#include "txctl/init.h"

/* --- machines ------------------------------------------------------------------------------- */

/* A host's name is also the name of its directory, and a word in the commands that are printed. */
static bool s_is_host (const char *host)
{
    static const char *const taken[] = {INIT_APPLICATION, INIT_PASSWORDS, FILES_OPERATOR, "keyring"};
    for (size_t i = 0; i < sizeof taken / sizeof *taken; i++)
        if (strcmp (host, taken[i]) == 0)
            return false;
    return isalnum ((unsigned char) *host) &&
           !host[strspn (host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_")];
}

/* Adds the hosts of a list to the machines, and to *set.  The list ends with its text, or at a '='. */
static bool s_take_hosts (init_t *self, const char *list, machine_set_t *set)
{
    for (size_t size;; list += size + 1) {
        char host[INIT_HOST_MAX + 1];
        size = strcspn (list, ",=");
        snprintf (host, sizeof host, "%.*s", (int) size, list);
        if (size > INIT_HOST_MAX || !s_is_host (host))
            return ctl_refuse ("\"%s\" cannot be a host: write its name or its IPv4 address, without a port",
                               host);
        unsigned i = 0;
        while (i < self->n_machines && strcmp (self->machines[i], host) != 0)
            i++;
        if (i == INIT_MACHINES_MAX)
            return ctl_refuse ("init writes the files of at most %d machines", INIT_MACHINES_MAX);
        if (machine_set_has (*set, i))
            return ctl_refuse ("%s is twice in one list of hosts", host);
        if (i == self->n_machines)
            strcpy (self->machines[self->n_machines++], host);
        *set |= UINT64_C (1) << i;
        if (list[size] != ',')
            return true;
    }
}

/* --- databases ------------------------------------------------------------------------------ */

/* No error shows the URL, because it can contain a password. */
static bool s_take_database (init_t *self, const char *word, machine_set_t replicas)
{
    size_t name_size = strcspn (word, "@="), head_size = strcspn (word, "=:");
    if (word[head_size] != '=' || !strstr (word + head_size, "://"))
        return ctl_refuse (
            "write each database as NAME=URL, or as NAME@HOST,...=URL with the hosts of its agents");
    if (self->n_databases == RMS_MAX)
        return ctl_refuse ("init takes at most %d databases", RMS_MAX);
    init_database_t *database = &self->databases[self->n_databases];
    snprintf (database->name, sizeof database->name, "%.*s", (int) name_size, word);
    if (name_size > RM_NAME_MAX || !name_is_valid (database->name))
        return ctl_refuse ("the name of a database must have 1 to 31 characters of a-z, 0-9, '_' and '-'");
    database->url = word + head_size + 1;
    url_t url;
    if (!url_split (database->url, &url))
        return ctl_refuse ("%s: " URL_SCHEME_REMEDY, database->name);
    for (unsigned i = 0; i < self->n_databases; i++) {
        if (strcmp (self->databases[i].name, database->name) == 0)
            return ctl_refuse ("two databases have the name %s", database->name);
    }
    if (word[name_size] == '@') {
        if (!s_take_hosts (self, word + name_size + 1, &database->agents))
            return false;
    } else if (self->n_replicas > 1 && url.is_local)
        return ctl_refuse (
            "%s: agents on other machines cannot use this URL: write the server's address into it, "
            "or name this machine with %s@HOST=URL",
            database->name, database->name);
    else
        database->agents = replicas;
    self->agents |= database->agents;
    self->n_databases++;
    return true;
}

static bool s_plan (init_t *self, const ctl_options_t *options, int n, char **databases)
{
    machine_set_t replicas = 0;
    if (!options->replicas)
        return ctl_refuse ("name the machines of the coordinator with --replicas HOST,HOST,HOST");
    if (!s_take_hosts (self, options->replicas, &replicas))
        return false;
    self->n_replicas = self->n_machines;
    if (self->n_replicas % 2 == 0 || self->n_replicas > 5)
        return ctl_refuse ("--replicas must have 1, 3 or 5 hosts");
    for (int i = 0; i < n; i++)
        if (!s_take_database (self, databases[i], replicas))
            return false;
    return !options->gates || s_take_hosts (self, options->gates, &self->gates);
}

/* --- the run -------------------------------------------------------------------------------- */

/* The directory must be new or empty, or have only passwords. */
static bool s_open_directory (init_t *self)
{
    if (!files_begin (self->files.directory, "init", INIT_PASSWORDS))
        return false;
    if (mkdir (files_path (&self->files, ".", INIT_PASSWORDS), 0700) != 0 && errno != EEXIST)
        files_fail (&self->files, strerror (errno));
    return !self->files.failed;
}

static ctl_status_t s_set_up (init_t *self, const ctl_options_t *options, init_database_t *database)
{
    char passwords_as[64];
    snprintf (passwords_as, sizeof passwords_as, "${CONFIG_DIR}/" INIT_PASSWORDS "/%s", database->name);
    setup_options_t setup = options->setup;
    setup.database.url = database->url;
    if (!setup.database.work)
        setup.database.work = "txagent";
    setup.database.needs_own_accounts = true;
    setup.database.grants_tables = !options->no_grants;
    setup.rm = database->name;
    setup.passwords = files_path (&self->files, INIT_PASSWORDS, database->name);
    setup.passwords_as = passwords_as;
    setup.out = text_open (&database->section);
    fprintf (stderr, "Preparing the database %s\n", database->name);
    ctl_status_t status = ctl_setup_database (&setup);
    text_close (&database->section);
    return status;
}

static void s_print_next (const init_t *self)
{
    const char *directory = self->files.directory;
    char *word = tool_shell_word (directory);
    printf ("%s has all secrets of the cluster. Keep it safe: you need it to replace a machine.\n\n"
            "Copy each machine's directory there, and start it:\n\n",
            directory);
    for (unsigned i = 0; i < self->n_machines; i++)
        ctl_print_installation (directory, self->machines[i], i < self->n_replicas);
    printf ("\nThen wait until all databases are up:\n\n"
            "    export TXCOORD_CONFIG=%s%s/" FILES_OPERATOR "/client.cfg\n"
            "    txctl status\n\n"
            "Applications get %s/" INIT_APPLICATION ".\n",
            directory[0] == '/' ? "" : "$PWD/", word, directory);
    free (word);
}

void ctl_print_installation (const char *directory, const char *host, bool is_replica)
{
    char *word = tool_shell_word (directory);
    printf ("    scp -r %s/%s root@%s:\n", word, host, host);
    printf ("    ssh root@%s %s/install%s\n", host, host, is_replica ? " --init" : "");
    free (word);
}

static ctl_status_t s_run (init_t *self, const ctl_options_t *options)
{
    bool has_tasks = false;
    for (unsigned i = 0; i < self->n_databases; i++) {
        ctl_status_t status = s_set_up (self, options, &self->databases[i]);
        if (status != CTL_OK && status != CTL_FOUND) {
            ctl_refuse ("correct this, and run the same command again: %s/" INIT_PASSWORDS
                        " keeps the passwords of the accounts that were created",
                        self->files.directory);
            return status;
        }
        has_tasks = has_tasks || status == CTL_FOUND;
    }
    init_write (self);
    if (self->files.failed) {
        ctl_refuse ("remove everything but " INIT_PASSWORDS " from %s, and run the command again",
                    self->files.directory);
        return CTL_USAGE;
    }
    if (has_tasks)
        puts ("First do what the lines with \"To do\" say. Do not run init again.");
    s_print_next (self);
    return has_tasks ? CTL_FOUND : CTL_OK;
}

ctl_status_t ctl_init (const ctl_options_t *options, int n, char **words)
{
    init_t *self = mem_calloc (1, sizeof *self);
    self->files.directory = words[0];
    bool is_valid = strstr (words[0], "://") ? ctl_refuse ("name the directory before the databases")
                                             : s_plan (self, options, n - 1, words + 1);
    ctl_status_t status = is_valid && s_open_directory (self) ? s_run (self, options) : CTL_USAGE;
    for (unsigned i = 0; i < self->n_databases; i++)
        free (self->databases[i].section.bytes);
    free (self);
    return status;
}
