/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ctl_replace.c - txctl replace DIRECTORY HOST.
 *
 * A replica that has lost its log has forgotten its promises, so its number must never vote again.  The
 * command removes this number from the group, and gives the machine a new one in the directory that txctl
 * init has written.  The key and the endpoint stay, so the keyrings of applications remain valid.
 *
 * The command can run again after any failure.  It then uses up one more number.
 */
#include "config.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "net/keyring.h"
#include "admin/admin.h"
#include "admin/endpoint.h"
#include "cli/output.h"
#include "txctl/ctl.h"
#include "txctl/files.h"

enum { NUMBER_MAX = 255 };

typedef struct replacement {
    files_t files;
    ctl_options_t options; /* with the endpoints of the directory */
    const char *host;
    char endpoint[ENDPOINT_MAX + 1];
    long long old_number; /* 0: the group has no member at this endpoint */
    long long new_number;
    json_t *others; /* the members that stay */
} replacement_t;

/* --- the group ------------------------------------------------------------------------------ */

/* Only the directory says which cluster is meant: the environment may name another one. */
static ctl_status_t s_find_cluster (replacement_t *self)
{
    errinfo_t error;
    unsetenv ("TXCOORD");
    unsetenv ("TXCOORD_KEY");
    unsetenv ("TXCOORD_KEYRING");
    setenv ("TXCOORD_CONFIG", files_path (&self->files, FILES_OPERATOR, TOOL_CONFIG_FILE), 1);
    self->options.endpoints =
        tool_endpoint_keys (&error) == TXC_OK ? tool_endpoint_choose (NULL, &error) : NULL;
    if (self->options.endpoints)
        return CTL_OK;
    fprintf (stderr, "txctl: %s: name the directory that txctl init has written\n", error.text);
    return CTL_USAGE;
}

static void s_skip_number (replacement_t *self, long long used)
{
    if (used >= self->new_number)
        self->new_number = used + 1;
}

static ctl_status_t s_find_members (replacement_t *self, json_t *request)
{
    json_t *answer, *member;
    size_t i;
    ctl_status_t status = ctl_ask (&self->options, request, &answer);
    if (status != CTL_OK)
        return status;
    json_array_foreach (admin_list (answer, "members"), i, member)
    {
        s_skip_number (self, admin_int (member, "replica"));
        if (strcmp (admin_text (member, "endpoint"), self->endpoint) == 0)
            self->old_number = admin_int (member, "replica");
        else
            json_array_append (self->others, member);
    }
    json_decref (answer);
    return CTL_OK;
}

/* With a mistyped host, the removal of a healthy replica would leave the group without a majority. */
static ctl_status_t s_check_who_runs (const replacement_t *self, const json_t *request)
{
    size_t n_others = json_array_size (self->others), n_running = 0;
    json_t *all = json_copy (self->others);
    json_array_append_new (all, json_pack ("{s:s}", "endpoint", self->endpoint));
    json_t *answers = admin_ask_all (all, request, self->options.timeout_ms);
    for (size_t i = 0; i < n_others; i++)
        n_running += json_is_object (json_array_get (answers, i));
    bool is_running = json_is_object (json_array_get (answers, n_others));
    json_decref (answers);
    json_decref (all);
    if (is_running)
        fprintf (stderr,
                 "txctl: the replica on %s runs: check the host. If its log is lost or old, stop it first\n",
                 self->host);
    else if (2 * n_running <= n_others)
        fprintf (stderr,
                 "txctl: %zu of the %zu other replicas answer, which is no majority: start them. If they are "
                 "lost, too, see doc/operations/runbook.md\n",
                 n_running, n_others);
    else
        return CTL_OK;
    return CTL_REFUSED;
}

static ctl_status_t s_remove (const replacement_t *self)
{
    char question[256];
    if (!self->old_number)
        return CTL_OK;
    snprintf (question, sizeof question,
              "Replica %lld on %.100s leaves the group for good, and its log is given up.", self->old_number,
              self->host);
    if (!ctl_confirm (&self->options, question))
        return CTL_USAGE;
    json_t *answer, *request = json_pack ("{s:s, s:I}", "command", "member-remove", "replica",
                                          (json_int_t) self->old_number);
    ctl_status_t status = ctl_ask (&self->options, request, &answer);
    json_decref (request);
    json_decref (answer);
    return status;
}

/* --- the files ------------------------------------------------------------------------------ */

/* Returns the new text of the keyring, which the caller frees.  Other lines stay as they are. */
static char *s_renumber_keyring (replacement_t *self)
{
    errinfo_t error;
    keyring_t *keyring = keyring_load (files_path (&self->files, ".", "keyring"), &error);
    if (!keyring) {
        files_fail (&self->files, error.text);
        return NULL;
    }
    const principal_t *owner = keyring_at (keyring, self->endpoint, 0);
    if (!owner || owner->role != ROLE_REPLICA)
        files_fail (&self->files, "there is no replica on this host");
    for (size_t i = 0; (owner = keyring_nth (keyring, i)) != NULL; i++)
        if (owner->role == ROLE_REPLICA)
            s_skip_number (self, atoi (owner->name));
    if (self->new_number > NUMBER_MAX)
        files_fail (&self->files, "the group has used all 255 numbers");

    text_t text;
    FILE *out = text_open (&text);
    char *old = files_read (&self->files, ".", "keyring"), *rest = old;
    for (const char *line; rest && *rest && (line = strsep (&rest, "\n")) != NULL;) {
        char key[KEY_TEXT + 1];
        int end = 0;
        owner =
            sscanf (line, "%40s replica %*s%n", key, &end) == 1 && end ? keyring_find (keyring, key) : NULL;
        if (owner && principal_is_at (owner, self->endpoint))
            fprintf (out, "%s replica %lld%s\n", key, self->new_number, line + end);
        else
            fprintf (out, "%s\n", line);
    }
    free (old);
    keyring_destroy (&keyring);
    text_close (&text);
    return text.bytes;
}

/* True if the line has this section or key, indented by so many blanks. */
static bool s_names (const char *line, size_t blanks, const char *name)
{
    size_t size = strcspn (line + strspn (line, " "), " \t\r=#");
    return strspn (line, " ") == blanks && size == strlen (name) && strncmp (line + blanks, name, size) == 0;
}

static void s_print_group (const replacement_t *self, FILE *out)
{
    size_t i;
    json_t *member;
    fputs ("group\n    join = 1\n", out);
    json_array_foreach (self->others, i, member)
    {
        fprintf (out, "    member = \"%lld %s\"\n", admin_int (member, "replica"),
                 admin_text (member, "endpoint"));
    }
}

/* Returns the new text of txcoord.cfg, which the caller frees.  Settings that the operator has added stay. */
static char *s_renumber_configuration (replacement_t *self)
{
    text_t text;
    FILE *out = text_open (&text);
    bool has_number = false, has_group = false;
    char *old = files_read (&self->files, self->host, "txcoord.cfg"), *rest = old;
    for (const char *line; rest && *rest && (line = strsep (&rest, "\n")) != NULL;) {
        if (s_names (line, 4, "replica")) {
            fprintf (out, "    replica = %lld\n", self->new_number);
            has_number = true;
        } else if (s_names (line, 0, "group")) {
            s_print_group (self, out);
            has_group = true;
        } else if (!s_names (line, 4, "member") && !s_names (line, 4, "join"))
            fprintf (out, "%s\n", line);
    }
    if (!has_number || !has_group)
        files_fail (&self->files, "coordinator/replica or the section group is missing");
    free (old);
    text_close (&text);
    return text.bytes;
}

static bool s_has (replacement_t *self, const char *below, const char *name)
{
    return below[0] != '.' && access (files_path (&self->files, below, name), F_OK) == 0;
}

/* False for the directory of a machine, which has only a link to the keyring. */
static bool s_has_own_keyring (replacement_t *self, const char *below)
{
    struct stat status;
    return below[0] != '.' && lstat (files_path (&self->files, below, "keyring"), &status) == 0 &&
           S_ISREG (status.st_mode);
}

/* Replaces every copy of the keyring, and writes the commands that give it to the running daemons. */
static void s_write_keyrings (replacement_t *self, const char *keyring, FILE *commands)
{
    struct dirent **entries = NULL;
    char *directory = tool_shell_word (self->files.directory);
    files_replace (&self->files, ".", "keyring", keyring);
    int n = scandir (self->files.directory, &entries, NULL, alphasort);
    if (n < 0)
        files_fail (&self->files, strerror (errno));
    for (int i = 0; i < n; i++) {
        const char *name = entries[i]->d_name;
        if (s_has_own_keyring (self, name))
            files_replace (&self->files, name, "keyring", keyring);
        bool has_replica = s_has (self, name, "txcoord.cfg"), has_agent = s_has (self, name, "txagent.cfg");
        if ((has_replica || has_agent) && strcmp (name, self->host) != 0)
            fprintf (commands,
                     "    scp %s/keyring root@%s:/etc/txcoord/\n    ssh root@%s systemctl reload%s%s\n",
                     directory, name, name, has_replica ? " txcoord" : "", has_agent ? " txagent" : "");
        free (entries[i]);
    }
    free (entries);
    free (directory);
}

static ctl_status_t s_write (replacement_t *self, const char *keyring, const char *configuration)
{
    text_t commands;
    s_write_keyrings (self, keyring, text_open (&commands));
    text_close (&commands);
    files_replace (&self->files, self->host, "txcoord.cfg", configuration);
    if (self->files.failed)
        fputs ("txctl: correct this, and run the command again\n", stderr);
    else {
        printf ("%s will be replica %lld. Until then, the group has %zu replicas. Now run:\n\n%s", self->host,
                self->new_number, json_array_size (self->others), commands.bytes);
        ctl_print_installation (self->files.directory, self->host, true);
        printf ("    txctl member add %lld --timeout 5m\n", self->new_number);
    }
    free (commands.bytes);
    return self->files.failed ? CTL_USAGE : CTL_OK;
}

/* --- the run -------------------------------------------------------------------------------- */

/* Both new texts are made before the removal, so that a wrong file or host changes nothing. */
static ctl_status_t s_replace (replacement_t *self, const json_t *request)
{
    char *keyring = s_renumber_keyring (self), *configuration = s_renumber_configuration (self);
    ctl_status_t status = self->files.failed ? CTL_USAGE : s_check_who_runs (self, request);
    if (status == CTL_OK)
        status = s_remove (self);
    if (status == CTL_OK)
        status = s_write (self, keyring, configuration);
    free (keyring);
    free (configuration);
    return status;
}

ctl_status_t ctl_replace (const ctl_options_t *options, int n, char **words)
{
    (void) n;
    replacement_t self = {
        .files.directory = words[0], .options = *options, .host = words[1], .others = json_array()};
    snprintf (self.endpoint, sizeof self.endpoint, "tcp://%.100s:%d", self.host, FILES_REPLICA_PORT);
    json_t *request = json_pack ("{s:s}", "command", "member-list");
    ctl_status_t status = s_find_cluster (&self);
    if (status == CTL_OK)
        status = s_find_members (&self, request);
    if (status == CTL_OK)
        status = s_replace (&self, request);
    json_decref (request);
    json_decref (self.others);
    free (self.options.endpoints);
    return status;
}
