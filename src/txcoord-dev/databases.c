/* SPDX-License-Identifier: Apache-2.0 */
/*
 * databases.c - sets the databases up, and remembers them.
 *
 * The plugins parse the URLs, and tell with their settings where a URL leads.  The directory keeps these
 * settings, but not the URL, which can have the administrator's password.
 *
 * A crash can leave prepared branches in any database.  So a database stays in service even if a later
 * command line leaves it out, and its name is never given to another database.
 */
#include "config.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/id.h"
#include "config/writer.h"
#include "os/input.h"
#include "os/system.h"
#include "plugin/setup.h"
#include "cli/terminal.h"
#include "plugin/url.h"
#include "txcoord-dev/dev.h"

enum {
    BRANCHES_MS = 20000, /* the agent ends the branches of a dead program within this time */
    SESSIONS_MS = 5000,  /* a server notices the end of the agent's sessions within this time */
    PAUSE_MS = 100
};

/* The plugin's setup has these two jobs.  Each can also be a dry run. */
typedef enum job { SET_UP, REMOVE } job_t;

static bool s_is_postgresql (const database_t *database)
{
    return strcmp (database->plugin, "pgsql") == 0;
}

static database_t *s_append (instance_t *self)
{
    if (self->n_databases == RMS_MAX)
        dev_fail (DEV_USAGE, "an agent serves at most %d databases", RMS_MAX);
    return &self->databases[self->n_databases++];
}

/* --- arguments ------------------------------------------------------------------------------ */

/* A message must not repeat the argument, which can have a password. */
void databases_add (instance_t *self, const char *argument)
{
    database_t *database = s_append (self);
    size_t number = self->n_databases, name_size = strcspn (argument, "=:");
    if (argument[name_size] == '=' && strstr (argument, "://")) {
        database->name = text_of ("%.*s", (int) name_size, argument);
        argument += name_size + 1;
        if (!name_is_valid (database->name))
            dev_fail (DEV_USAGE, "the NAME of database %zu must have 1 to %d characters of a-z, 0-9, _ and -",
                      number, RM_NAME_MAX);
    }

    url_t url;
    if (!url_split (argument, &url))
        dev_fail (
            DEV_USAGE,
            "the URL of database %zu must begin with postgresql://, postgres://, mysql:// or mariadb://",
            number);

    if (url.is_ambiguous)
        dev_fail (DEV_USAGE, "the URL of database %zu is ambiguous: %s", number, URL_AMBIGUITY_REMEDY);

    database->url = text_of ("%s://%s", url.scheme, url.address);
    database->plugin = url.plugin;
    if (s_is_postgresql (database))
        database->driver = strcmp (url.driver, "psycopg") == 0 ? "postgresql+psycopg" : "postgresql+psycopg2";
    else
        database->driver = strcmp (url.driver, "mysqldb") == 0 ? "mysql+mysqldb" : "mysql+pymysql";
}

/* --- where a database is -------------------------------------------------------------------- */

/* Returns the settings as the options of the database's driver, which the caller releases.  The plugin pgsql
 * has them all in one setting: pairs KEY=VALUE between blanks, with a backslash before special characters. */
static json_t *s_options (const database_t *database)
{
    if (!s_is_postgresql (database))
        return json_incref (database->settings);

    json_t *options = json_object();
    const char *conninfo = json_string_value (json_object_get (database->settings, "conninfo"));
    char *from = text_of ("%s", conninfo ? conninfo : "");
    for (char *equals; (equals = strchr (from, '='));) {
        const char *key = from;
        *equals = '\0';

        /* The value loses its backslashes in place. */
        char *value = equals + 1, *to = value;
        for (from = value; *from && *from != ' '; from++) {
            if (from[0] == '\\' && from[1])
                from++;
            *to++ = *from;
        }
        if (*from == ' ')
            from++;

        json_object_set_new (options, key, json_stringn (value, (size_t) (to - value)));
    }
    return options;
}

static const char *s_option (const database_t *database, const char *key, const char *fallback)
{
    json_t *options = s_options (database);
    const char *given = json_string_value (json_object_get (options, key));
    const char *value = given && *given ? text_of ("%s", given) : fallback;
    json_decref (options);
    return value;
}

/* Returns the name that the database has in its server. */
static const char *s_own_name (const database_t *database)
{
    return s_option (database, s_is_postgresql (database) ? "dbname" : "database", "");
}

/* Two URLs of one database must give the same text, also if only one of them has the default port. */
const char *database_describe (const database_t *database)
{
    bool is_postgresql = s_is_postgresql (database);
    const char *usual_port = is_postgresql ? "5432" : "3306", *port = s_option (database, "port", usual_port);
    const char *host =
        s_option (database, "socket",
                  s_option (database, "hostaddr", s_option (database, "host", "the default socket")));
    return text_for_terminal (text_of ("%s, %s at %s%s", is_postgresql ? "PostgreSQL" : "MariaDB or MySQL",
                                       s_own_name (database),
                                       strcmp (host, "localhost") == 0 ? "127.0.0.1" : host,
                                       strcmp (port, usual_port) == 0 ? "" : text_of (" port %s", port)));
}

/* Returns "&NAME=VALUE" with the value of the option `key`, or "" if the database lacks this option. */
static const char *s_parameter (const database_t *database, const char *name, const char *key)
{
    const char *value = s_option (database, key, NULL);
    return value ? text_of ("&%s=%s", name, text_for_url (value)) : "";
}

/* Any of these parameters makes Python's drivers for MySQL use TLS.  They verify only with an authority. */
static const char *s_tls_parameters (const database_t *database)
{
    const char *authority = s_parameter (database, "ssl_ca", "ssl_ca");
    const char *verify = s_option (database, "ssl_verify", "");
    if (strcmp (verify, "0") == 0)
        authority = "";
    else if (!*authority && strcmp (verify, "1") == 0)
        authority = "&ssl_capath=/etc/ssl/certs";
    return text_of ("%s%s%s%s", authority, s_parameter (database, "ssl_check_hostname", "ssl_verify"),
                    s_parameter (database, "ssl_cert", "ssl_cert"),
                    s_parameter (database, "ssl_key", "ssl_key"));
}

/* Returns SQLAlchemy's URL for the work account.  With it, the example needs none of the user's passwords. */
static const char *s_example_url (const database_t *database)
{
    const char *key, *server = "", *parameters = "";
    if (s_is_postgresql (database)) {
        json_t *options = s_options (database), *value;
        json_object_foreach (options, key, value)
        {
            if (strcmp (key, "user") != 0 && strcmp (key, "dbname") != 0)
                parameters = text_of ("%s%s", parameters, s_parameter (database, key, key));
        }
        json_decref (options);
    } else {
        const char *host = s_option (database, "host", "localhost");
        server =
            text_of (strchr (host, ':') ? "[%s]:%s" : "%s:%s", host, s_option (database, "port", "3306"));
        parameters =
            text_of ("%s%s", s_parameter (database, "unix_socket", "socket"), s_tls_parameters (database));
    }

    const char *own_name = s_is_postgresql (database) ? "dbname" : "database";
    return text_of ("%s://%s:%s@%s/?%s%s", database->driver, database->accounts[TXC_RM_WORK],
                    database->passwords[TXC_RM_WORK], server,
                    s_parameter (database, own_name, own_name) + strlen ("&"), parameters);
}

/* --- the plugin's setup --------------------------------------------------------------------- */

/* One run of the plugin's setup. */
typedef struct run {
    const char *sql;   /* of a dry run */
    const char *tasks; /* lines for the user */
    bool has_new_account;
    const char *failure; /* a message for the user; NULL: the setup has succeeded */
    int code;            /* of that failure */
} run_t;

static void s_setting (void *settings, const char *key, const char *value)
{
    if (!writer_can_hold (value) || json_object_set_new (settings, key, json_string (value)) != 0)
        dev_fail (DEV_FAILED, "a configuration file cannot hold the %s of a URL: it has unusual characters",
                  key);
}

static const char *s_label (const instance_t *self, const database_t *database)
{
    size_t number = (size_t) (database - self->databases) + 1;
    return database->name ? database->name
                          : text_of ("database %zu (%s)", number,
                                     s_is_postgresql (database) ? "PostgreSQL" : "MariaDB or MySQL");
}

static bool s_ask_password (const instance_t *self, database_t *database)
{
    if (database->password || self->is_temporary)
        return false;
    char *password = tool_ask_password (text_of ("Password for %s: ", s_label (self, database)));
    if (!password)
        return false;
    database->password = text_of ("%s", password);
    explicit_bzero (password, strlen (password));
    return true;
}

/* Debian and its relatives give postgres and root no password, so that the usual URLs cannot log in. */
static const char *s_login_advice (const database_t *database, const errinfo_t *error)
{
    bool is_refused_by_pg =
        strstr (error->text, "authentication failed") || strstr (error->text, "FATAL:  role");
    bool is_refused_by_my = strstr (error->text, "Access denied") || strstr (error->text, "command denied");
    if (error->code != TXC_EPERM && !is_refused_by_pg && !is_refused_by_my)
        return "";

    return text_of ("\nThe URL needs an administrator who logs in with a password. To create one on this "
                    "machine, with a\n"
                    "password of your own in place of SECRET:\n"
                    "  sudo %s\n"
                    "Then the URL begins with %s://dev:SECRET@127.0.0.1",
                    s_is_postgresql (database)
                        ? "-u postgres psql -c \"CREATE USER dev SUPERUSER PASSWORD 'SECRET'\""
                        : "mysql -e \"CREATE USER dev@localhost IDENTIFIED BY 'SECRET'; \\\n"
                          "      GRANT ALL ON *.* TO dev@localhost WITH GRANT OPTION\"",
                    s_is_postgresql (database) ? "postgresql" : "mysql");
}

/* All examples of the guide use this table, with the accounts 0 to 999.  contrib/demo has the same. */
#define S_TUTORIAL_COLUMNS "(id integer PRIMARY KEY, bal bigint NOT NULL CHECK (bal >= 0))"

/* Neither statement touches a table that exists.  Its rows may be locked by a prepared transaction, which can
 * end only after the setup. */
static const char *s_tutorial_sql (const database_t *database)
{
    if (!s_is_postgresql (database))
        return "CREATE TABLE IF NOT EXISTS acct " S_TUTORIAL_COLUMNS
               " ENGINE=InnoDB WITH RECURSIVE n (id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM n WHERE id < "
               "999)"
               " SELECT id, 1000 AS bal FROM n";
    return "DO $$ BEGIN\n"
           "    IF pg_catalog.to_regclass('acct') IS NULL THEN\n"
           "        CREATE TABLE acct " S_TUTORIAL_COLUMNS ";\n"
           "        INSERT INTO acct SELECT id, 1000 FROM pg_catalog.generate_series(0, 999) AS id;\n"
           "    END IF;\n"
           "END $$";
}

static run_t s_try_setup (const instance_t *self, database_t *database, job_t job, bool dry_run)
{
    char *sql, *tasks;
    size_t sql_size, tasks_size;
    setup_options_t options = {.database = {.url = database->url,
                                            .password = database->password,
                                            .work = database->accounts[TXC_RM_WORK],
                                            .recovery = database->accounts[TXC_RM_RECOVERY],
                                            .grants_tables = true,
                                            .dry_run = dry_run,
                                            .remove = job == REMOVE,
                                            .force = job == REMOVE,
                                            .is_development = true,
                                            .sets_passwords = true,
                                            .must_be_new = job == SET_UP && self->is_temporary,
                                            .extra_sql = self->tutorial ? s_tutorial_sql (database) : NULL},
                               .plugins = self->plugins,
                               .accepted = self->accepted,
                               .host = &(setup_host_t){database->passwords, s_setting, database->settings},
                               .out = open_memstream (&sql, &sql_size),
                               .notes = open_memstream (&tasks, &tasks_size)};
    ASSERT (options.out && options.notes);

    errinfo_t error;
    setup_result_t result;
    run_t run = {.code = setup_run (&options, &result, &error)};
    fclose (options.out);
    fclose (options.notes);
    run.sql = text_keep (sql);
    run.tasks = *text_keep (tasks) ? text_of ("\n%.*s", (int) tasks_size - 1, tasks) : "";
    run.has_new_account = result.has_new_account;

    if (run.code == TXC_EPERM && s_ask_password (self, database))
        return s_try_setup (self, database, job, dry_run);
    if (run.code != TXC_OK)
        run.failure = text_of ("%s: %s%s%s", s_label (self, database), error.text, run.tasks,
                               s_login_advice (database, &error));
    return run;
}

/* --- what the directory remembers ----------------------------------------------------------- */

static const char *s_file (const char *name, const char *extension)
{
    return text_of ("databases/%s.%s", name, extension);
}

/* False: no earlier start has served a database with this name. */
static bool s_recall (const instance_t *self, const char *name, database_t *database)
{
    const char *path = directory_path (self, s_file (name, "json")), *plugin, *driver;
    if (access (path, F_OK) != 0)
        return false;

    char *text;
    const char *why = input_read (path, INPUT_16_MIB, &text);
    if (why)
        dev_fail (DEV_FAILED, "cannot read %s: %s", path, why);

    json_t *settings, *all = json_loads (text, 0, NULL);
    free (text);
    if (json_unpack (all, "{s:s, s:s, s:O}", "plugin", &plugin, "driver", &driver, "settings", &settings) !=
        0)
        dev_fail (DEV_FAILED, "%s is damaged: delete it, and give the URL of %s again", path, name);
    *database = (database_t){.name = name,
                             .plugin = text_of ("%s", plugin),
                             .driver = text_of ("%s", driver),
                             .settings = settings};
    json_decref (all);
    directory_load_logins (self, database);
    return true;
}

static void s_remember (const instance_t *self, const database_t *database)
{
    json_t *all = json_pack ("{s:s, s:s, s:O}", "plugin", database->plugin, "driver", database->driver,
                             "settings", database->settings);
    char *text = json_dumps (all, JSON_INDENT (2));
    ASSERT (text);
    directory_write (self, s_file (database->name, "url"), s_example_url (database));
    directory_write (self, s_file (database->name, "json"), text_of ("%s\n", text));
    free (text);
    json_decref (all);
}

static database_t *s_find (instance_t *self, const char *name)
{
    for (size_t i = 0; i < self->n_databases; i++)
        if (self->databases[i].name && strcmp (self->databases[i].name, name) == 0)
            return &self->databases[i];
    return NULL;
}

static void s_add_remembered (instance_t *self)
{
    struct dirent **files;
    int n_files = scandir (directory_path (self, "databases"), &files, NULL, alphasort);
    if (n_files < 0)
        dev_fail (DEV_FAILED, "cannot read %s/databases: %s", self->shown, strerror (errno));

    for (int i = 0; i < n_files; i++) {
        database_t database;
        const char *name = text_of ("%.*s", (int) strcspn (files[i]->d_name, "."), files[i]->d_name);
        if (name_is_valid (name) && !s_find (self, name) && s_recall (self, name, &database))
            *s_append (self) = database;
        free (files[i]);
    }
    free (files);
}

/* --- the steps ------------------------------------------------------------------------------ */

/* Tries every URL, so that one start reports the problems of all databases.  The accounts depend on the
 * database's name, which only this dry run finds out, so it has placeholders for them. */
static void s_reach_all (instance_t *self)
{
    bool has_failed = false;
    for (size_t i = 0; i < self->n_databases; i++) {
        database_t *database = &self->databases[i];
        database->settings = json_object();
        database->accounts[TXC_RM_WORK] = "txdev_placeholder";
        database->accounts[TXC_RM_RECOVERY] = "txdev_placeholder_recovery";
        database->passwords[TXC_RM_WORK] = database->passwords[TXC_RM_RECOVERY] = "";
        const char *failure = s_try_setup (self, database, SET_UP, true).failure;
        if (failure) {
            dev_say ("%s", failure);
            has_failed = true;
        }
    }
    if (has_failed)
        dev_exit (DEV_FAILED);
}

static const char *s_default_name (const database_t *database)
{
    char *name = text_of ("%.*s", RM_NAME_MAX, s_own_name (database));
    for (char *at = name; *at; at++)
        *at = isalnum ((unsigned char) *at) || *at == '-' ? (char) tolower (*at) : '_';
    return name;
}

/* Finds out with a dry run where the URL leads, and whether the user must be asked. */
static void s_inspect (instance_t *self, database_t *database)
{
    if (!database->name)
        database->name = s_default_name (database);
    for (const database_t *other = self->databases; other < database; other++)
        if (strcmp (other->name, database->name) == 0)
            dev_fail (DEV_USAGE,
                      "two databases are named %s: give them different names, as in %s1=URL %s2=URL",
                      database->name, database->name, database->name);

    directory_load_logins (self, database);
    run_t run = s_try_setup (self, database, SET_UP, true);
    if (run.failure)
        dev_fail (DEV_FAILED, "%s", run.failure);
    for (const database_t *other = self->databases; other < database; other++)
        if (strcmp (database_describe (other), database_describe (database)) == 0)
            dev_fail (DEV_USAGE, "%s and %s are the same database: give each database only once", other->name,
                      database->name);

    database_t earlier = {0};
    bool is_known = s_recall (self, database->name, &earlier);
    const char *place = database_describe (database),
               *earlier_place = is_known ? database_describe (&earlier) : place;
    json_decref (earlier.settings);
    if (strcmp (place, earlier_place) != 0)
        dev_fail (DEV_FAILED,
                  "the name %s belongs to another database, which may have unfinished transactions.\n"
                  "  before: %s\n"
                  "  now:    %s\n"
                  "Choose another name (NAME=URL), or another --directory. If the database has moved, or is "
                  "gone for good:\n"
                  "  rm %s",
                  database->name, earlier_place, place,
                  text_for_shell (text_of ("%s/%s", self->shown, s_file (database->name, "json"))));

    database->needs_consent = !is_known || run.has_new_account;
    if (database->needs_consent)
        directory_write (self, s_file (database->name, "sql"), run.sql);
}

/* Returns false if no database is new. */
static bool s_print_plan (const instance_t *self)
{
    bool is_first = true;
    for (size_t i = 0; i < self->n_databases; i++) {
        const database_t *database = &self->databases[i];
        if (!database->needs_consent)
            continue;
        printf ("%s  %s: %s (account %s)\n", is_first ? "txcoord must set up:\n" : "", database->name,
                database_describe (database), database->accounts[TXC_RM_WORK]);
        is_first = false;
    }

    if (is_first)
        return false;
    printf ("Each database gets:\n"
            "  - a few small tables of txcoord, and the routines that write to them;\n"
            "%s"
            "  - its account, which may read and change your tables;\n"
            "  - a second account (..._recovery), which finishes transactions after a crash and may end "
            "sessions;\n"
            "  - a role (txcoord_DATABASE), whose members may use txcoord on their own connections.\n"
            "Your data is not changed. The SQL is in %s/databases/NAME.sql.\n",
            self->tutorial ? "  - the table acct with 1,000 rows for the examples, unless it exists;\n" : "",
            text_for_terminal (self->shown));
    return true;
}

static void s_ask_consent (void)
{
    char answer[16];
    if (!isatty (STDIN_FILENO))
        dev_fail (DEV_FAILED, "nothing was changed: to agree without a terminal, add --yes");

    fputs ("Set these databases up? [y/N] ", stderr);
    if (!fgets (answer, sizeof answer, stdin) ||
        (strcasecmp (answer, "y\n") != 0 && strcasecmp (answer, "yes\n") != 0))
        dev_fail (DEV_FAILED, "nothing was changed");
}

/* The setup runs at each start, because developers often drop a database and create it again. */
void databases_prepare (instance_t *self)
{
    if (mkdirat (self->directory_fd, "databases", 0700) != 0 && errno != EEXIST)
        dev_fail (DEV_FAILED, "cannot create %s/databases: %s", self->shown, strerror (errno));
    if (self->n_databases > 0 && !self->is_temporary)
        puts ("Connecting to the databases ...");
    s_reach_all (self);
    for (size_t i = 0; i < self->n_databases; i++)
        s_inspect (self, &self->databases[i]);

    /* A signal must not end a temporary instance before it can clean up.  children_watch finds it later. */
    sigset_t signals;
    if (self->is_temporary)
        signals_block (&signals);
    else if (s_print_plan (self) && !self->yes)
        s_ask_consent();

    for (size_t i = 0; i < self->n_databases; i++) {
        database_t *database = &self->databases[i];
        run_t run = s_try_setup (self, database, SET_UP, false);

        /* A failed setup can leave a part behind, unless another process has set the database up first. */
        database->is_changed = run.code != TXC_ECONFLICT;
        if (run.failure)
            dev_fail (DEV_FAILED, "%s", run.failure);
        if (*run.tasks && !self->is_temporary)
            dev_say ("%s is set up, but note:%s", database->name, run.tasks);
        s_remember (self, database);
    }
    s_add_remembered (self);
}

/* --- the end of a temporary instance -------------------------------------------------------- */

/* Repeats a removal while it fails with the code `obstacle`.  Returns the last failure, or NULL. */
static const char *s_retry_removal (const instance_t *self, database_t *database, bool dry_run, int obstacle,
                                    uint64_t deadline_ms)
{
    for (;;) {
        run_t run = s_try_setup (self, database, REMOVE, dry_run);
        if (run.code != obstacle || clock_ms() >= deadline_ms)
            return run.failure;
        poll (NULL, 0, PAUSE_MS);
    }
}

void databases_await_branches (instance_t *self)
{
    uint64_t deadline_ms = clock_ms() + BRANCHES_MS;
    for (size_t i = 0; i < self->n_databases; i++)
        s_retry_removal (self, &self->databases[i], true, TXC_ENOTREADY, deadline_ms);
}

bool databases_remove (instance_t *self)
{
    bool is_clean = true;
    for (size_t i = 0; i < self->n_databases; i++) {
        database_t *database = &self->databases[i];
        if (!database->is_changed)
            continue;

        database->is_changed = false; /* dev_fail would come here again */
        const char *failure = s_retry_removal (self, database, false, TXC_ELOCKED, clock_ms() + SESSIONS_MS);
        if (failure) {
            dev_say ("cannot undo the setup of %s", failure);
            is_clean = false;
        }
    }
    return is_clean;
}
