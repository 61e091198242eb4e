/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/store.h"

#include "plugin/url.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "admin/endpoint.h"
#include "base/quote.h"
#include "os/system.h"
#include "txctl/apply/bundle.h"
#include "txctl/apply/gateways.h"
#include "txctl/apply/preflight.h"

#define STATE_FILE "state.json"

/* The key under which state.json has the last verified layout, while a later one is not verified. */
#define VERIFIED_KEY "verified"

/* --- reading ------------------------------------------------------------------------------------- */

static bool s_exists (store_t *self, const char *name)
{
    return access (files_path (&self->files, ".", name), F_OK) == 0 || errno != ENOENT;
}

/* Remembers the present layout as the last verified one. */
static void s_keep_as_verified (store_t *self)
{
    layout_t *copy = region_alloc (&self->description.region, 1, sizeof *copy);
    *copy = self->layout;
    self->installed = (installed_t){.verified = copy};
}

static bool s_read_state (store_t *self)
{
    if (!s_exists (self, STATE_FILE)) {
        self->layout = layout_empty();
        self->layout.id = random64();
        return !s_exists (self, "keyring") ||
               ctl_refuse ("%s/" STATE_FILE
                           " is missing. It has the cluster's keys: restore it from your backup",
                           self->files.directory);
    }

    char *text;
    json_error_t error;
    const char *wrong = input_read (self->files.path, INPUT_16_MIB, &text);
    self->state = text ? json_loads (text, 0, &error) : NULL;
    if (text && !self->state)
        wrong = region_printf (&self->description.region, "no valid JSON in line %d", error.line);
    input_erase (text);

    const layout_t *layout =
        self->state ? fields_read (layout_fields(), self->state, &self->description.region, &wrong) : NULL;
    json_t *verified = layout ? json_object_get (self->state, VERIFIED_KEY) : NULL;
    if (verified)
        self->installed.verified = fields_read (layout_fields(), verified, &self->description.region, &wrong);
    if (!layout || (verified && !self->installed.verified))
        return ctl_refuse ("cannot read %s (%s): check its owner, or restore it from your backup",
                           self->files.path, wrong ? wrong : "no valid JSON");

    self->layout = *layout;
    if (layout->is_verified)
        s_keep_as_verified (self);
    self->is_finishing = !layout->is_verified;
    return true;
}

/* True if the first line of a password's file is none of the known passwords. */
static bool s_has_new_password (const char *file, const char *known, region_t *region)
{
    int size = (int) strcspn (file, "\n");
    return size > 0 &&
           !strstr (region_printf (region, "\n%s\n", known), region_printf (region, "\n%.*s\n", size, file));
}

/* Takes over the passwords that the operator has written into the directory, because they are changed at the
 * server.  A second line can have the old password, which the agents then try, too. */
static void s_adopt_passwords (store_t *self, described_database_t *database)
{
    region_t *region = &self->description.region;
    field_pair_t *files = region_alloc (region, database->passwords.n, sizeof *files);
    for (size_t i = 0; i < database->passwords.n; i++) {
        files[i] = database->passwords.items[i];
        const char *path = region_printf (region, LAYOUT_PASSWORDS "/%s/%s", database->name, files[i].key);
        if (!s_exists (self, path))
            continue;

        char *text = files_read (&self->files, ".", path, INPUT_64_KIB);
        if (text[0] == '\n' && text[strspn (text, "\n")])
            files_fail (&self->files, "its first line is empty");
        if (s_has_new_password (text, files[i].value, region)) {
            fprintf (stderr, "%s has a new password, which the agents get.\n", self->files.path);
            files[i].value =
                region_printf (region, "%s%s", text, text[strlen (text) - 1] == '\n' ? "" : "\n");
            self->has_edited_password = true;
        }
        free (text);
    }
    database->passwords.items = files;
}

static bool s_read_edited_passwords (store_t *self)
{
    const layout_t before = self->layout;
    self->layout.databases.n = 0;
    DATABASES_EACH (&before, one) {
        described_database_t database = *one;
        s_adopt_passwords (self, &database);
        layout_add_database (&self->layout, &database, &self->description.region);
    }
    return !self->files.failed;
}

bool store_open (store_t *self, const char *directory)
{
    *self =
        (store_t){.files.directory = directory, .lock = open (directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    if (self->lock < 0)
        return ctl_refuse ("%s: %s: name the directory that txctl init has written", directory,
                           strerror (errno));
    if (flock (self->lock, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return ctl_refuse ("another txctl is changing %s: wait for it", directory);

    /* The daemons do not get this variable, so only the description can choose plain text for them. */
    unsetenv ("TXCOORD_PLAIN_TEXT");
    return description_read (&self->description, files_path (&self->files, ".", DESCRIPTION_FILE)) &&
           s_read_state (self) && gateways_check_choice (&self->description, &self->layout, directory) &&
           s_read_edited_passwords (self);
}

void store_close (store_t *self)
{
    description_fini (&self->description);
    json_decref (self->state);
    free (self->said.bytes);
    if (self->lock >= 0)
        close (self->lock);
}

char *store_use_operator (store_t *self, const layout_t *layout)
{
    errinfo_t error;
    unsetenv ("TXCOORD_KEY");
    unsetenv ("TXCOORD_KEYRING");
    const char *directory = layout_operator (layout)->directory;
    setenv ("TXCOORD_CONFIG", files_path (&self->files, directory, TOOL_CONFIG_FILE), 1);
    char *endpoints = tool_endpoint_keys (&error) == TXC_OK ? tool_endpoint_choose (NULL, &error) : NULL;
    if (!endpoints)
        ctl_refuse ("%s", error.text);
    return endpoints;
}

/* --- databases ----------------------------------------------------------------------------------- */

static int s_is_password (const struct dirent *entry)
{
    const char *dot = strrchr (entry->d_name, '.');
    return dot && strcmp (dot, ".password") == 0;
}

static field_pairs_t s_read_passwords (store_t *self, const char *below)
{
    region_t *region = &self->description.region;
    struct dirent **entries = NULL;
    int n = scandir (files_path (&self->files, ".", below), &entries, s_is_password, alphasort);
    if (n < 0) {
        files_fail (&self->files, strerror (errno));
        return (field_pairs_t){0};
    }

    field_pair_t *files = region_alloc (region, (size_t) n, sizeof *files);
    for (int i = 0; i < n; i++) {
        char *text = files_read (&self->files, below, entries[i]->d_name, INPUT_64_KIB);
        files[i] = (field_pair_t){.key = region_text (region, entries[i]->d_name),
                                  .value = region_text (region, text)};
        free (text);
        free (entries[i]);
    }
    free (entries);
    return (field_pairs_t){files, (size_t) n};
}

/* Returns how many databases of the description are in the server of this URL. */
static uint32_t s_count_in_server (store_t *self, const char *url)
{
    uint32_t count = 0;
    size_t size = url_server_size (url);
    DATABASES_EACH (&self->description.wanted, other)
        if (url_server_size (other->url) == size && strncmp (other->url, url, size) == 0)
            count++;
    return count;
}

/* Runs txctl setup, and stores its section and its passwords in *database.  The setup writes a password's
 * file before it creates the account, so a failure loses no password. */
static ctl_status_t s_set_up (store_t *self, const ctl_options_t *options, described_database_t *database,
                              bool sets_passwords)
{
    const described_database_t *old = layout_database (&self->layout, database->name);
    region_t *region = &self->description.region;
    const char *below = region_printf (region, LAYOUT_PASSWORDS "/%s", database->name);
    files_make_parents (&self->files, below);
    for (size_t i = 0; i < database->passwords.n; i++)
        files_replace (&self->files, region_printf (region, "%s/%s", below, database->passwords.items[i].key),
                       0600, database->passwords.items[i].value);
    if (self->files.failed)
        return CTL_USAGE;

    bool is_prepared = !sets_passwords && description_is_prepared (&self->description, database->name);
    text_t section;
    setup_options_t setup = {
        .database = {.url = database->url,
                     .work = database->work,
                     .needs_own_accounts = true,
                     .grants_tables = database->grants_tables,
                     .tables = sets_passwords ? NULL : database_tables_to_grant (database, region),
                     .sets_passwords = sets_passwords,
                     .n_databases = s_count_in_server (self, database->url)},
        .plugins = options->setup.plugins,
        .rm = database->name,
        .accepted = description_accepted (&self->description, database->name),
        .is_served = *database->verified_agents && *old->url && strcmp (old->work, database->work) == 0,
        .is_prepared = is_prepared,
        .said = &self->said,
        .passwords = files_path (&self->files, ".", below),
        .passwords_as = render_password_directory (&self->description.wanted, database->name, region),
        .out = text_open (&section)};
    if (!is_prepared)
        fprintf (stderr, "%s %s\n",
                 sets_passwords ? "Setting the new passwords in" : "Preparing the database", database->name);
    ctl_status_t status = ctl_setup_database (&setup);

    /* A setup that only grants must not change the agents' files. */
    const char *written = text_keep (&section, region);
    if (!*database->section)
        database->section = written;
    if (status != CTL_OK && status != CTL_FOUND) {
        if (is_prepared)
            ctl_refuse ("then run txctl apply %s", QUOTE (SHELL, self->files.directory));
        else
            ctl_refuse ("correct the database or %s/" DESCRIPTION_FILE ", and then run txctl apply %s",
                        self->files.directory, QUOTE (SHELL, self->files.directory));
        return status;
    }

    if (status == CTL_FOUND)
        self->has_tasks = true;
    database->granted_tables = database->tables;
    database->passwords = s_read_passwords (self, below);
    return self->files.failed ? CTL_USAGE : CTL_OK;
}

ctl_status_t store_set_passwords (store_t *self, const ctl_options_t *options)
{
    DATABASES_EACH (&self->layout, database) {
        if (!database->has_new_passwords || database->phase != DATABASE_SERVED)
            continue;

        /* The operator may have corrected the URL after a failure here. */
        const described_database_t *wanted = layout_database (&self->description.wanted, database->name);
        described_database_t copy = *database;
        copy.url = wanted ? wanted->url : database->url;
        ctl_status_t status = s_set_up (self, options, &copy, true);
        if (status != CTL_OK)
            return status;
    }
    return CTL_OK;
}

void store_note_verified (store_t *self)
{
    s_keep_as_verified (self);
    self->layout = plan_verified (&self->layout, &self->description.region);
}

/* --- writing ------------------------------------------------------------------------------------- */

/* Returns the revision that all daemons are known to have although a later one was written, or NULL. */
static const layout_t *s_running (const store_t *self)
{
    return self->installed.is_untouched ? self->installed.verified : NULL;
}

/* Returns an object with the text for each path, and lists the paths in the layout. */
static json_t *s_render (store_t *self)
{
    region_t *region = &self->description.region;
    rendering_t rendering = render (&self->description, &self->layout, s_running (self));
    bundle_add (&rendering);

    const char *directory, *name;
    json_t *all = json_object(), *files, *text;
    text_t paths;
    FILE *out = text_open (&paths);
    json_object_foreach (rendering.directories, directory, files)
    {
        json_object_foreach (files, name, text)
        {
            const char *path = region_printf (region, "%s/%s", directory, name);
            fprintf (out, "%s%s", json_object_size (all) > 0 ? "," : "", path);
            json_object_set (all, path, text);
        }
    }
    self->layout.paths = text_keep (&paths, region);
    json_decref (rendering.directories);
    return all;
}

static mode_t s_mode (const char *path)
{
    const char *name = strrchr (path, '/') + 1;
    bool is_public =
        strstr (name, ".cfg") || names_have ("keyring,values.json," GATEWAYS_AUTHORITY_FILE, name);
    return is_public ? 0644 : 0600;
}

static void s_write (store_t *self)
{
    const char *old_paths = self->layout.paths, *path;
    json_t *files = s_render (self), *state = fields_write (layout_fields(), &self->layout), *text;
    if (!self->layout.is_verified && self->installed.verified)
        json_object_set_new (state, VERIFIED_KEY, fields_write (layout_fields(), self->installed.verified));
    char *state_text = json_dumps (state, JSON_INDENT (2));

    files_replace (&self->files, STATE_FILE, 0600, state_text);
    json_object_foreach (files, path, text)
    {
        files_replace (&self->files, path, s_mode (path), json_string_value (text));
    }
    while ((path = names_next (&old_paths, &self->description.region)) != NULL)
        if (!json_object_get (files, path))
            files_remove (&self->files, path);

    free (state_text);
    json_decref (state);
    json_decref (files);
}

/* Only a changed description can be refused.  Otherwise a change that was forced could not be finished.  But
 * an upgrade changes no description, so an unsafe database is also refused if nothing is left to finish. */
static preflight_options_t s_preflight_options (const store_t *self, const layout_t *next,
                                                const ctl_options_t *options)
{
    const char *before = self->layout.description;
    bool is_changed = !before || strcmp (before, next->description) != 0;
    return (preflight_options_t){.directory = self->files.directory,
                                 .plugins = options->setup.plugins,
                                 .may_refuse = is_changed && !options->force,
                                 .needs_all_logins = self->has_edited_password && !options->force,
                                 .needs_safety = (is_changed || !self->is_finishing) && !self->is_repair &&
                                                 !options->force};
}

static bool s_check (store_t *self, const layout_t *next, const ctl_options_t *options)
{
    preflight_options_t preflight = s_preflight_options (self, next, options);
    preflight_result_t result = preflight_check (&self->description, next, &preflight);
    self->has_refused_login = result == PREFLIGHT_LOGIN_REFUSED && !options->force;
    return result != PREFLIGHT_FAILED;
}

/* Only an administrator can set a password in a database. */
static bool s_check_prepared_passwords (store_t *self)
{
    DATABASES_EACH (&self->description.wanted, wanted) {
        const described_database_t *present = layout_database (&self->layout, wanted->name);
        bool is_raised = present && wanted->version > present->version;
        if (is_raised && description_is_prepared (&self->description, wanted->name))
            return ctl_refuse (
                "%s has prepared = 1, so txctl cannot set its passwords. Take the number back, "
                "let the administrator change them, and write them into their files in "
                "%s/" LAYOUT_PASSWORDS "/%s",
                wanted->name, self->files.directory, wanted->name);
    }
    return true;
}

static bool s_plan (store_t *self, const ctl_options_t *options, layout_t *planned)
{
    if (!s_check_prepared_passwords (self))
        return false;
    if (!plan_next (&self->layout, self->installed, &self->description.wanted, planned,
                    &self->description.region))
        return false;
    gateways_plan (&self->description, &self->layout, self->installed.verified, planned);
    if (self->is_checked)
        return true;

    self->is_checked = true;
    return s_check (self, planned, options);
}

ctl_status_t store_preview (store_t *self, const ctl_options_t *options)
{
    region_t *region = &self->description.region;
    layout_t planned = {0};
    if (!s_plan (self, options, &planned))
        return CTL_USAGE;

    self->layout = planned;
    self->layout.databases.n = 0;
    DATABASES_EACH (&planned, one) {
        described_database_t database = *one;
        if (!*database.section) {
            bool is_prepared = description_is_prepared (&self->description, database.name);
            printf (is_prepared ? "txctl apply will read the passwords of %s, and check its logins.\n"
                                : "txctl apply will set the database %s up, and then check its logins.\n",
                    database.name);
            database.section = region_printf (region, "    %s\n", database.name);
        }
        const char *tables = database_tables_to_grant (&database, region);
        if (tables)
            printf ("txctl apply will grant these tables of %s: %s.\n", database.name,
                    QUOTE (TERMINAL, tables));
        layout_add_database (&self->layout, &database, region);
    }

    json_decref (s_render (self));
    return CTL_OK;
}

ctl_status_t store_advance (store_t *self, const ctl_options_t *options)
{
    region_t *region = &self->description.region;
    layout_t planned = {0};
    if (!s_plan (self, options, &planned))
        return CTL_USAGE;

    bool has_set_up = false;
    layout_t next = planned;
    next.databases.n = 0;
    DATABASES_EACH (&planned, one) {
        described_database_t database = *one;
        bool needs_setup = !*database.section || database_tables_to_grant (&database, region);
        ctl_status_t status = needs_setup ? s_set_up (self, options, &database, false) : CTL_OK;
        if (status != CTL_OK)
            return status;
        has_set_up = has_set_up || !*one->section;
        layout_add_database (&next, &database, region);
    }

    /* The first check had to leave out the databases that were not set up. */
    if (has_set_up && !s_check (self, &next, options))
        return CTL_USAGE;

    self->layout = next;
    s_write (self);
    return self->files.failed ? CTL_USAGE : CTL_OK;
}
