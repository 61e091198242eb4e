/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/preflight.h"

#include <errno.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "base/quote.h"
#include "dialect/link.h"
#include "os/program.h"
#include "plugin/module.h"
#include "plugin/url.h"
#include "txctl/apply/render.h"
#include "txctl/ctl.h"
#include "txctl/files.h"

enum { OUTPUT_MAX = 8192 };

typedef struct preflight {
    description_t *description;
    const preflight_options_t *options;
    region_t *region;
    layout_t layout;     /* with only the databases that can be checked here */
    json_t *directories; /* see rendering_t */
    bool has_refused_login;
} preflight_t;

/* What a daemon's program has found. */
typedef struct outcome {
    int status; /* its exit status; 0 also if it could not run */
    const char *output;
} outcome_t;

/* --- running a program --------------------------------------------------------------------------- */

static outcome_t s_run (const char *const *arguments, region_t *region)
{
    char *output = region_alloc (region, 1, OUTPUT_MAX);
    int file = memfd_create ("output", MFD_CLOEXEC), status = 0;
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init (&actions);
    posix_spawn_file_actions_adddup2 (&actions, file, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2 (&actions, file, STDERR_FILENO);

    pid_t pid;
    int failure = file < 0
                      ? errno
                      : posix_spawn (&pid, arguments[0], &actions, NULL, (char *const *) arguments, environ);
    if (failure)
        fprintf (stderr, "Warning: %s cannot check the settings: %s\n", arguments[0], strerror (failure));
    else if (waitpid (pid, &status, 0) == pid) {
        ssize_t size = pread (file, output, OUTPUT_MAX - 1, 0);
        output[size > 0 ? size : 0] = '\0';
    }

    posix_spawn_file_actions_destroy (&actions);
    if (file >= 0)
        close (file);
    return (outcome_t){.status = WIFEXITED (status) ? WEXITSTATUS (status) : EX_SOFTWARE, .output = output};
}

/* Returns a file as the check needs it.  The agent must find the plugins where txctl does. */
static const char *s_text_for_check (const preflight_t *self, const layout_principal_t *daemon,
                                     const char *text)
{
    bool has_own_plugins = *description_text (self->description, "txagent", "agent", "plugins");
    if (daemon->kind != PRINCIPAL_AGENT || !strstr (text, "\nagent\n") || !self->options->plugins ||
        has_own_plugins)
        return text;

    writer_t *file = writer_new (nullptr);
    writer_lines (file, text);
    writer_value (writer_section (file, "agent"), "plugins", "%s", self->options->plugins);
    return text_of_file (file, 0, self->region);
}

/* Runs the daemon's program with this option, on a temporary copy of its files. */
static outcome_t s_run_on_files (const preflight_t *self, const layout_principal_t *daemon,
                                 const char *option)
{
    outcome_t outcome = {.output = ""};
    const char *parent = getenv ("TMPDIR") ? getenv ("TMPDIR") : "/tmp", *name;
    char *program = program_find (principal_programs[daemon->kind]), directory[PATH_MAX];
    snprintf (directory, sizeof directory, "%s/txctl.XXXXXX", parent);
    if (!program || !mkdtemp (directory)) {
        fprintf (stderr, "Warning: %s cannot run here, so only the installation checks its settings.\n",
                 principal_programs[daemon->kind]);
        free (program);
        return outcome;
    }

    files_t files = {.directory = directory};
    json_t *all = json_object_get (self->directories, daemon->directory), *text;
    json_object_foreach (all, name, text)
    {
        files_replace (&files, name, 0600, s_text_for_check (self, daemon, json_string_value (text)));
    }

    const char *config = region_printf (self->region, "%s/%s.cfg", directory, daemon->stem);
    if (!files.failed)
        outcome = s_run ((const char *const[]){program, "--config", config, option, NULL}, self->region);

    files.failed = false; /* The copy has secrets, so it is removed after a failure, too. */
    json_object_foreach (all, name, text)
    {
        files_remove (&files, name);
    }
    rmdir (directory);
    free (program);
    return outcome;
}

/* --- the checks ---------------------------------------------------------------------------------- */

static bool s_report_settings (const preflight_t *self, const layout_principal_t *daemon, const char *output)
{
    const char *program = principal_programs[daemon->kind];
    fputs (output, stderr);
    if (self->options->may_refuse)
        return ctl_refuse (
            "%s refuses these settings, so no revision was written: correct %s/" DESCRIPTION_FILE
            ". If they only name a file that this machine lacks, add --force",
            program, self->options->directory);
    fprintf (stderr, "Warning: %s refuses these settings on this machine.\n", program);
    return true;
}

/* A running agent keeps its connections after a password was changed.  It would lose them with a restart. */
static bool s_report_logins (preflight_t *self, const layout_principal_t *agent, const char *output)
{
    const char *remedy = region_printf (
        self->region,
        "If a password was changed at the server, write it into its file below %s/" LAYOUT_PASSWORDS
        ", and run txctl apply %s",
        self->options->directory, QUOTE (SHELL, self->options->directory));
    fputs (output, stderr);
    if (self->options->needs_all_logins)
        return ctl_refuse (
            "a password below %s/" LAYOUT_PASSWORDS
            " has changed, and a login is refused, so no revision was written. Correct the file; if the "
            "server still has the old password, put that into a second line. If only this machine is "
            "refused, "
            "add --force",
            self->options->directory);
    if (self->options->may_refuse && agent->needs_restart && agent->phase != PRINCIPAL_NEW)
        return ctl_refuse (
            "the agent %s would restart, and could not log in again, so no revision was written. %s. "
            "If only this machine is refused, add --force",
            agent->name, remedy);
    fprintf (
        stderr,
        "Warning: a login of the agent %s is refused. %s. If only this machine is refused, add --force.\n",
        agent->name, remedy);
    self->has_refused_login = true;
    return true;
}

static bool s_report_unsafe (const preflight_options_t *options, const char *findings)
{
    fputs (findings, stderr);
    if (options->needs_safety)
        return ctl_refuse (
            "the agents would refuse transactions, so no revision was written. Repair each finding "
            "above, or write its line \"accept = NAME\" into the settings of its database in "
            "%s/" DESCRIPTION_FILE ". Then run txctl apply %s. If another change cannot wait, add --force",
            options->directory, QUOTE (SHELL, options->directory));
    fputs ("Warning: agents of this version refuse transactions until the findings above are settled.\n",
           stderr);
    return true;
}

static bool s_report_link (const preflight_options_t *options, const char *output)
{
    fputs (output, stderr);
    if (options->needs_safety)
        return ctl_refuse ("the agents would not connect, so no revision was written. In %s/" DESCRIPTION_FILE
                           ", write the options for TLS into the url of each database above, or the line "
                           "\"accept = " LINK_PLAIN_TEXT
                           "\" into its settings. Then run txctl apply %s. If another change cannot "
                           "wait, add --force",
                           options->directory, QUOTE (SHELL, options->directory));
    fputs ("Warning: agents of this version do not connect to the databases above.\n", stderr);
    return true;
}

/* True if the check of an earlier agent has covered this one. */
static bool s_has_twin (const preflight_t *self, const layout_principal_t *agent)
{
    for (const layout_principal_t *other = self->layout.principals.items; other < agent; other++) {
        bool is_alike = other->kind == agent->kind && other->phase == agent->phase &&
                        other->needs_restart == agent->needs_restart;
        if (is_alike && strcmp (other->databases, agent->databases) == 0)
            return true;
    }
    return false;
}

static bool s_check_agent (preflight_t *self, const layout_principal_t *agent)
{
    /* txctl has the passwords only of the databases that it has set up. */
    const char *logins = "";
    bool has_database = false;
    DATABASES_EACH (&self->layout, database) {
        if (!names_have (agent->databases, database->name))
            continue;
        has_database = true;
        if (*database->url && database->phase == DATABASE_SERVED)
            logins = names_add (logins, database->name, self->region);
    }
    if (!has_database || (!*logins && !agent->needs_restart) || s_has_twin (self, agent))
        return true;

    outcome_t outcome =
        s_run_on_files (self, agent, region_printf (self->region, "--check-logins=%s", logins));
    if (outcome.status == EX_NOPERM && strstr (outcome.output, LINK_REFUSAL))
        return s_report_link (self->options, outcome.output);
    if (outcome.status == EX_NOPERM)
        return s_report_logins (self, agent, outcome.output);
    if (outcome.status == EX_UNAVAILABLE)
        return s_report_unsafe (self->options, outcome.output);
    if (outcome.status != 0)
        return !agent->needs_restart || s_report_settings (self, agent, outcome.output);

    fputs (outcome.output, stderr); /* It names the databases that do not answer. */
    return true;
}

/* All replicas have the same settings, and without any from the description there is nothing to check. */
static bool s_check_replicas (const preflight_t *self)
{
    if (config_line (self->description->config, "txcoord") == 0)
        return true;

    PRINCIPALS_EACH (&self->layout, replica) {
        if (replica->kind != PRINCIPAL_REPLICA || !principal_is_daemon (replica) || !replica->needs_restart)
            continue;
        outcome_t outcome = s_run_on_files (self, replica, "--check-config");
        return outcome.status == 0 || s_report_settings (self, replica, outcome.output);
    }
    return true;
}

static bool s_has_plugin (const preflight_t *self, const described_database_t *database)
{
    url_t url;
    const char *name = description_text (self->description, "databases", database->name, "settings/plugin");
    if (url_split (database->url, &url))
        name = url.plugin;

    module_t module = {0};
    errinfo_t error;
    bool is_here = *name && module_load (&module, self->options->plugins, name, &error) == TXC_OK;
    module_unload (&module);
    return is_here;
}

preflight_result_t preflight_check (description_t *description, const layout_t *next,
                                    const preflight_options_t *options)
{
    preflight_t self = {
        .description = description, .options = options, .region = &description->region, .layout = *next};

    /* The whole layout tells which daemons restart.  The files for the check then lack some databases. */
    layout_t whole = *next;
    json_decref (render (description, &whole, NULL).directories);
    self.layout.databases.n = 0;
    DATABASES_EACH (next, database)
        if (*database->section && s_has_plugin (&self, database))
            layout_add_database (&self.layout, database, self.region);
    self.directories = render (description, &self.layout, NULL).directories;
    self.layout.principals = whole.principals;

    bool is_valid = s_check_replicas (&self);
    PRINCIPALS_EACH (&self.layout, principal)
        if (is_valid && principal->kind == PRINCIPAL_AGENT && principal_is_daemon (principal))
            is_valid = s_check_agent (&self, principal);

    json_decref (self.directories);
    if (!is_valid)
        return PREFLIGHT_FAILED;
    return self.has_refused_login ? PREFLIGHT_LOGIN_REFUSED : PREFLIGHT_PASSED;
}
