/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "plugin/setup.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/accept.h"
#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/quote.h"
#include "config/writer.h"
#include "dialect/link.h"
#include "plugin/module.h"
#include "plugin/url.h"
#include "os/secret.h"

enum { NAME_SIZE = 256, RANDOM_BYTES = 16, ACCOUNTS = TXC_RM_FIRST_KEY + 1 };

typedef struct login {
    char user[NAME_SIZE]; /* "": the plugin has not set this account up */
    char file[PATH_MAX];  /* "": its password is in no file that we know */
} login_t;

typedef struct setup {
    const setup_options_t *options;
    setup_result_t *result;
    writer_t *section; /* for txagent.cfg */
    login_t logins[ACCOUNTS];
    char password[SECRET_SIZE];
    bool lacks_password; /* A prepared database has an account without a file. */
} setup_t;

/* --- passwords ---------------------------------------------------------------------------- */

/* The first letters satisfy servers that demand each class of characters. */
void setup_draw_password (char password[SETUP_PASSWORD_SIZE])
{
    uint8_t bytes[RANDOM_BYTES];
    if (getrandom (bytes, sizeof bytes, 0) != (ssize_t) sizeof bytes)
        NEVER();

    char *at = stpcpy (password, "Tx1-");
    for (size_t i = 0; i < sizeof bytes; i++)
        at += sprintf (at, "%02x", bytes[i]);
    explicit_bzero (bytes, sizeof bytes);
}

/* A user's name can contain a slash, so unusual bytes are written as in a URL.  False: errno says why. */
static bool s_name_file (const char *directory, const char *user, char path[PATH_MAX])
{
    char name[3 * NAME_SIZE], *at = name;
    for (; *user; user++) {
        if (strchr ("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-", *user))
            *at++ = *user;
        else
            at += sprintf (at, "%%%02X", (unsigned char) *user);
    }
    *at = '\0';

    char *absolute = realpath (directory, NULL);
    if (!absolute)
        return false;

    int size = snprintf (path, PATH_MAX, "%s/%s.password", absolute, name);
    free (absolute);
    errno = ENAMETOOLONG;
    return size < PATH_MAX;
}

/* The file comes before the account, so that a failure never leaves an account with an unknown password.
 * Returns NULL, or the reason of a failure. */
static const char *s_write_password (const char *path, char password[SETUP_PASSWORD_SIZE])
{
    setup_draw_password (password);
    int fd = open (path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return strerror (errno);

    const char *why = dprintf (fd, "%s\n", password) < 0 || fsync (fd) != 0 ? strerror (errno) : NULL;
    close (fd);
    if (why)
        unlink (path);
    return why;
}

/* Makes the directory of the passwords, and names the login's file in it.  False: errno says why. */
static bool s_locate_file (const setup_t *self, login_t *login)
{
    const char *directory = self->options->passwords;
    if (mkdir (directory, 0700) != 0 && errno != EEXIST)
        return false;
    return s_name_file (directory, login->user, login->file);
}

/* Finds or makes the file of a login.  Returns NULL, or the reason of a failure. */
static const char *s_use_file (setup_t *self, login_t *login, bool is_new)
{
    const setup_options_t *options = self->options;
    if (!s_locate_file (self, login))
        return strerror (errno);

    if (access (login->file, F_OK) == 0) {
        bool needs_password = is_new || options->database.sets_passwords;
        return needs_password ? secret_read_line (login->file, self->password) : NULL;
    }

    if (errno != ENOENT || options->database.sets_passwords)
        return strerror (errno);
    if (!is_new && options->passwords_as)
        return "the account exists: write its password into ACCOUNT.password there, or name another account "
               "as \"work\" in cluster.cfg";

    if (!is_new) {
        fprintf (options->notes,
                 "The account %s exists, and keeps its password. There is no file %s: write the password "
                 "into it, or set a new one with ALTER USER first.\n",
                 QUOTE (TERMINAL, login->user), QUOTE (TERMINAL, login->file));
        login->file[0] = '\0';
        return NULL;
    }

    const char *why = s_write_password (login->file, self->password);
    if (!why && !options->passwords_as)
        fprintf (options->notes, "The password of %s is in %s: make the agent's user its owner.\n",
                 QUOTE (TERMINAL, login->user), QUOTE (TERMINAL, login->file));
    return why;
}

/* Notes the file of an account that an administrator has created.  A missing file is reported at the end, so
 * that one error can name all of them.  Returns NULL, or the reason of a failure. */
static const char *s_expect_file (setup_t *self, login_t *login)
{
    if (!s_locate_file (self, login))
        return strerror (errno);

    if (access (login->file, R_OK) != 0) {
        fprintf (self->options->notes, "The password of the account %s belongs into %s\n",
                 QUOTE (TERMINAL, login->user), QUOTE (TERMINAL, login->file));
        self->lacks_password = true;
    }
    return NULL;
}

static const char *s_login (void *arg, txc_rm_account_t account, const char *user, bool is_new,
                            txc_rm_error_t *error)
{
    setup_t *self = arg;
    const setup_options_t *options = self->options;
    ASSERT (account < ACCOUNTS);
    login_t *login = &self->logins[account];
    copy_text (login->user, sizeof login->user, user);
    explicit_bzero (self->password, sizeof self->password);

    self->result->has_new_account |= is_new;
    if (options->host)
        return options->host->passwords[account];
    if (options->database.dry_run)
        return self->password;

    /* Without a connection, the plugin takes each account for new. */
    if (options->is_prepared)
        is_new = false;

    if (options->is_served && is_new && account == TXC_RM_RECOVERY) {
        error->code = TXC_ECONFIG;
        snprintf (error->text, sizeof error->text,
                  "the server lacks the account %.64s, so it is another server than the agents use: correct "
                  "the host and the port in the URL",
                  user);
        return NULL;
    }

    const char *why = NULL;
    if (options->is_prepared)
        why = s_expect_file (self, login);
    else if (options->passwords)
        why = s_use_file (self, login, is_new);
    if (why) {
        error->code = TXC_EIO;
        snprintf (error->text, sizeof error->text, "cannot keep the password of %.32s in %.80s: %.100s", user,
                  options->passwords, why);
        return NULL;
    }

    if (is_new && !options->passwords) {
        setup_draw_password (self->password);
        fprintf (options->notes, "The password of %s, which is not shown again: %s\n", QUOTE (TERMINAL, user),
                 self->password);
    }
    return self->password;
}

/* --- output ------------------------------------------------------------------------------- */

/* Remembers a note about the server.  Returns false if it was said before. */
static bool s_is_news (const setup_options_t *options, const char *text)
{
    buffer_t *said = options->said;
    if (!said)
        return true;

    size_t before = said->size;
    buffer_add (said, options->database.url, url_server_size (options->database.url));
    buffer_add (said, text, strlen (text) + 1);

    const char *all = (const char *) said->bytes;
    for (const char *earlier = all; earlier < all + before; earlier += strlen (earlier) + 1) {
        if (strcmp (earlier, all + before) == 0) {
            said->size = before;
            return false;
        }
    }
    return true;
}

/* True if the text is a finding that the operator has accepted.  Its first line ends with "[CHECK]". */
static bool s_is_accepted (const setup_options_t *options, const char *text)
{
    const char *end = strstr (text, "]\n  consequence: ");
    const char *bracket = end ? memrchr (text, '[', (size_t) (end - text)) : NULL;
    if (!bracket)
        return false;

    char check[NAME_SIZE];
    snprintf (check, sizeof check, "%.*s", (int) (end - bracket - 1), bracket + 1);
    return accept_covers (options->accepted, check);
}

/* A note can have names from the database. */
static void s_print_note (FILE *out, const char *heading, const char *text)
{
    char *copy = mem_strdup (text), *rest = copy;
    for (const char *line; (line = strsep (&rest, "\n")) != NULL; heading = "") {
        char *shown = quote_new (QUOTE_TERMINAL, line);
        fprintf (out, "%s%s\n", heading, shown);
        free (shown);
    }
    free (copy);
}

static void s_say (void *arg, txc_rm_say_t kind, const char *text)
{
    setup_t *self = arg;
    if (self->options->is_prepared) /* The administrator has got all this with the scripts. */
        return;

    if (kind != TXC_RM_SAY_SQL && s_is_accepted (self->options, text))
        return;
    if (kind == TXC_RM_SAY_TASK)
        self->result->n_tasks++;

    /* Findings and restarts concern the server.  Other notes have statements for this database. */
    bool concerns_server = strstr (text, "\n  consequence: ") || strstr (text, "restart");
    if (kind != TXC_RM_SAY_SQL && concerns_server && !s_is_news (self->options, text))
        return;

    if (kind == TXC_RM_SAY_SQL)
        fprintf (self->options->out, "%s\n", text);
    else if (kind == TXC_RM_SAY_TASK || !self->options->host)
        s_print_note (self->options->notes, kind == TXC_RM_SAY_TASK ? "To do: " : "", text);
}

static void s_setting (void *arg, const char *key, const char *value)
{
    setup_t *self = arg;
    if (self->options->host)
        self->options->host->setting (self->options->host->arg, key, value);
    else
        writer_value (self->section, key, "%s", value);
}

static void s_add_password_file (const setup_t *self, writer_t *to, const char *key, const login_t *login)
{
    const char *below = self->options->passwords_as;
    char comment[NAME_SIZE];
    snprintf (comment, sizeof comment, "%s = FILE", key);
    if (below)
        writer_path (to, key, "%s%s", below, strrchr (login->file, '/') + !*below);
    else if (login->file[0])
        writer_value (to, key, "%s", login->file);
    else
        writer_comment (to, comment);
}

static void s_add_logins (const setup_t *self)
{
    const login_t *recovery = &self->logins[TXC_RM_RECOVERY], *key = &self->logins[TXC_RM_FIRST_KEY];
    if (self->logins[TXC_RM_WORK].user[0])
        s_add_password_file (self, self->section, "password_file", &self->logins[TXC_RM_WORK]);
    writer_value (self->section, "recovery_user", "%s", recovery->user);
    s_add_password_file (self, self->section, "recovery_password_file", recovery);
    if (!self->options->passwords_as) /* Otherwise the caller's own settings have these lines. */
        writer_each (self->section, "accept", self->options->accepted);

    if (!key->user[0])
        return;
    writer_t *accounts = writer_section (self->section, "accounts");
    writer_comment (accounts, "KEY is the name of the key in the keyring.");
    writer_t *account = writer_section (accounts, "KEY");
    writer_value (account, "user", "%s", key->user);
    s_add_password_file (self, account, "password_file", key);
}

/* An administrator can correct the section, but a caller that installs the section itself must fail. */
static int s_print_section (setup_t *self, const char *section, bool is_whole, errinfo_t *error)
{
    static const char text[] = "txagent.cfg cannot hold a value with a control character, with both kinds "
                               "of quotes, or with about 1000 bytes: use another name";
    const setup_options_t *options = self->options;
    if (!options->passwords_as)
        fputs ("If you configure the agent by hand, put these lines below \"rm\" in txagent.cfg:\n",
               options->notes);
    fputs (section, options->database.dry_run ? options->notes : options->out);

    if (!is_whole && options->passwords_as)
        return error_set (error, TXC_EINVAL, "%s", text);
    if (!is_whole)
        s_say (self, TXC_RM_SAY_TASK, text);
    return TXC_OK;
}

/* --- the run ------------------------------------------------------------------------------ */

/* A name becomes a part of one line in txagent.cfg. */
static bool s_is_name (const char *name)
{
    for (const char *at = name; *at; at++)
        if ((unsigned char) *at < ' ')
            return false;
    return *name && strlen (name) < NAME_SIZE;
}

static int s_check_options (const setup_options_t *options, url_t *url, errinfo_t *error)
{
    const txc_rm_setup_t *database = &options->database;
    const char *names[] = {database->work, database->recovery, database->account, database->group};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (names[i] && !s_is_name (names[i]))
            return error_set (error, TXC_EINVAL,
                              "the name of an account must have 1 to %d bytes, and no control characters",
                              NAME_SIZE - 1);

    if (database->force && !database->remove)
        return error_set (error, TXC_EINVAL, "--force needs --remove");
    if (database->remove && (database->account || database->group || database->script))
        return error_set (
            error, TXC_EINVAL,
            "--remove removes all of txcoord from the database: leave --account, --group and --script out");

    if (options->rm && !name_is_valid (options->rm))
        return error_set (error, TXC_EINVAL, "\"%.64s\" is not a valid name of a resource manager",
                          options->rm);

    if (!url_split (database->url, url))
        return error_set (error, TXC_EINVAL, URL_SCHEME_REMEDY);
    if (url->is_ambiguous)
        return error_set (error, TXC_EINVAL, "the URL is ambiguous: %s", URL_AMBIGUITY_REMEDY);
    return TXC_OK;
}

static int s_call (setup_t *self, const txc_rm_switch_t *plugin, const char *url, errinfo_t *error)
{
    if (!plugin->setup)
        return error_set (error, TXC_EVERSION, "the plugin %s cannot set a database up", plugin->name);

    txc_rm_setup_t database = self->options->database;
    database.url = url;
    database.accepts_plain_text = accept_has (self->options->accepted, LINK_PLAIN_TEXT);
    database.arg = self;
    database.login = s_login;
    database.say = s_say;
    database.setting = s_setting;
    if (self->options->is_prepared) {
        database.dry_run = true;
        database.script = TXC_RM_SCRIPT_ROLES;
    }

    writer_t *file = writer_new (nullptr);
    self->section = writer_section (file, self->options->rm ? self->options->rm : plugin->name);
    writer_value (self->section, "plugin", "%s", plugin->name);
    txc_rm_error_t failure = {0};
    txc_rm_status_t status = plugin->setup (&database, &failure);
    if (status == TXC_RM_OK && database.remove && !database.dry_run)
        s_say (self, TXC_RM_SAY_NOTE, "txcoord is removed from this database.");

    /* After the scripts, txctl init and txctl apply write the section. */
    bool is_whole, has_section = status == TXC_RM_OK && !database.remove && !self->options->database.script &&
                                 !self->lacks_password && !self->options->host;
    if (has_section)
        s_add_logins (self);
    char *section = writer_end (file, 1, &is_whole);
    int rc = has_section ? s_print_section (self, section, is_whole, error) : TXC_OK;
    free (section);

    if (status != TXC_RM_OK)
        return error_set (error, failure.code, "%s", failure.text);
    if (self->lacks_password)
        return error_set (
            error, TXC_ECONFIG,
            "get these passwords from the administrator who has run the scripts of txctl setup, "
            "and write each one into its file");
    return rc;
}

int setup_run (const setup_options_t *options, setup_result_t *result, errinfo_t *error)
{
    module_t module = {0};
    setup_t self = {.options = options, .result = result};
    *result = (setup_result_t){};
    url_t url = {0};
    int rc = s_check_options (options, &url, error);
    if (rc == TXC_OK)
        rc = module_load (&module, options->plugins, url.plugin, error);
    if (rc == TXC_OK) {
        char *plain_url = url_without_driver (&url, 0);
        rc = s_call (&self, module.plugin, plain_url, error);
        free (plain_url);
    }

    explicit_bzero (self.password, sizeof self.password);
    module_unload (&module);
    return rc;
}
