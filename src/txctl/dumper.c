/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/dumper.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "cli/output.h"
#include "os/secret.h"
#include "dialect/link.h"
#include "dialect/my_url.h"
#include "plugin/url.h"
#include "txctl/ctl.h"
#include "txctl/dump_link.h"
#include "txctl/dump_rows.h"
#include "txctl/files.h"

enum { ARGUMENTS_MAX = 24, LINE_SIZE = 1024 };

#define S_TLS     "sslmode=require"
#define S_BINDING "channel_binding=require"

/* The client programs of one kind of server. */
typedef struct maker {
    const char *dump, *shell;
    const char *verify; /* the option with which these programs insist on TLS, and verify the server */
} maker_t;

static const maker_t s_postgresql = {.dump = "pg_dump"};
static const maker_t s_mariadb = {"mariadb-dump", "mariadb", "--ssl-verify-server-cert=1"};
static const maker_t s_mysql = {"mysqldump", "mysql", "--ssl-mode=VERIFY_IDENTITY"};

struct dumper {
    const maker_t *maker;
    bool reads_rows; /* the dump program gives only the definitions, and dump_rows.h the rows */
    bool needs_tls;
    dump_demands_t demands; /* for pg_dump */
    bool is_tls_by_rule;    /* only dialect/link.h demands TLS, so a failure needs an explanation */
    char rm[RM_NAME_MAX + 1];
    char path[PATH_MAX];
    char *url;
    my_url_t my;                /* text NULL: the database is a PostgreSQL */
    char *login[ARGUMENTS_MAX]; /* the options with which MariaDB's programs connect, and NULL */
    char password[sizeof "MYSQL_PWD=" + SECRET_MAX]; /* "MYSQL_PWD=...", or "" */
    int file;                                        /* -1: the dump has not been created */
    pid_t pid;                                       /* 0: no program runs */
    int messages;                                    /* the program's stderr, while it runs */
    char line[LINE_SIZE];                            /* the part of a message that has been read */
    size_t line_size;
    char table[128];
};

static bool s_begins (const char *text, const char *prefix)
{
    return strncmp (text, prefix, strlen (prefix)) == 0;
}

/* --- URLs.  No error shows one, because it can contain a password. ------------------------------------ */

static char *s_option (const char *name, const char *value)
{
    char *option = mem_alloc (strlen (name) + strlen (value) + sizeof "--=");
    sprintf (option, "--%s=%s", name, value);
    return option;
}

static bool s_read_password (dumper_t *self)
{
    const char *file = my_url_value (&self->my, "password_file");
    if (!file)
        return true;

    char *value = stpcpy (self->password, "MYSQL_PWD=");
    const char *why = secret_read_line (file, value);
    return !why || ctl_refuse ("%s: %s", file, why);
}

/* As in txctl setup, only the option file of the URL counts, and any TLS option means TLS or no connection.
 * MariaDB's programs insist on TLS only if they verify the server's certificate. */
static bool s_read_mariadb (dumper_t *self)
{
    static const char *const keys[] = {"user", "host", "port", "socket", "ssl_ca", "ssl_cert", "ssl_key"};
    const my_url_t *url = &self->my;
    txc_rm_error_t error;
    if (!my_url_parse (&self->my, self->url, false, &error))
        return ctl_refuse ("%s: %s", self->rm, error.text);

    const char *file = my_url_value (url, "default_file"), *verify = my_url_value (url, "ssl_verify");
    if (my_url_value (url, "default_group") || (verify && strcmp (verify, "1") != 0))
        return ctl_refuse (
            "%s: the dump program has nothing like default_group or ssl_verify=0: write its options "
            "into the group [client] of a default_file",
            self->rm);

    my_options_t options = {0};
    if (file)
        my_options_read (&options, file, "mysql,mariadb-client,mysqldump,mariadb-dump");
    if (*options.fault)
        return ctl_refuse ("%s: %s", self->rm, options.fault);

    char **next = self->login;
    *next++ = file ? s_option ("defaults-file", file) : mem_strdup ("--no-defaults");
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++)
        if (my_url_value (url, keys[i]))
            *next++ = s_option (keys[i], my_url_value (url, keys[i]));

    self->needs_tls = verify || my_url_value (url, "ssl_ca") || my_url_value (url, "ssl_cert");
    self->is_tls_by_rule = !self->needs_tls && dump_link_to_mariadb_needs_tls (url, &options);
    self->needs_tls |= self->is_tls_by_rule;
    return s_read_password (self);
}

/* The URL has room for the parameter.  libpq refuses an empty parameter between two separators. */
static void s_add_parameter (char *url, const char *parameter)
{
    bool has_query = strchr (url, '?') != NULL;
    if (!has_query || !strchr ("?&", url[strlen (url) - 1]))
        strcat (url, has_query ? "&" : "?");
    strcat (url, parameter);
}

/* Reads the argument NAME=URL. */
static bool s_read_word (dumper_t *self, const char *word)
{
    size_t size = strcspn (word, "=");
    snprintf (self->rm, sizeof self->rm, "%.*s", (int) size, word);
    if (!word[size] || size > RM_NAME_MAX || !name_is_valid (self->rm))
        return ctl_refuse ("write each database as NAME=URL, with the name that txctl status shows");

    url_t url;
    if (!url_split (word + size + 1, &url))
        return ctl_refuse ("%s: " URL_SCHEME_REMEDY, self->rm);

    self->url = url_without_driver (&url, strlen ("&" S_TLS "&" S_BINDING));
    bool is_postgresql = strcmp (url.plugin, "pgsql") == 0;
    if (url.has_password)
        return ctl_refuse ("%s: all users of this machine could read a password in the URL: %s", self->rm,
                           is_postgresql ? "put it into ~/.pgpass" : "write ?password_file=FILE");
    if (!is_postgresql)
        return s_read_mariadb (self);

    self->demands = dump_link_to_postgresql (url.address);
    self->is_tls_by_rule = self->demands.tls;
    if (self->demands.tls && !self->demands.must_yield)
        s_add_parameter (self->url, S_TLS);
    if (self->demands.binding && !self->demands.must_yield)
        s_add_parameter (self->url, S_BINDING);
    return true;
}

dumper_t *dumper_new (const char *word, const char *directory)
{
    dumper_t *self = mem_calloc (1, sizeof *self);
    self->file = -1;
    if (!s_read_word (self, word)) {
        dumper_destroy (&self, false);
        return NULL;
    }

    if (snprintf (self->path, sizeof self->path, "%s/%s.%s", directory, self->rm,
                  self->my.text ? "sql" : "dump") >= (int) sizeof self->path) {
        ctl_refuse ("%s: %s", directory, strerror (ENAMETOOLONG));
        dumper_destroy (&self, false);
    }
    return self;
}

/* --- processes ---------------------------------------------------------------------------------------- */

/* Returns the environment for a program; the caller frees the list.  The program's messages must be in
 * English, because they are parsed. */
static const char **s_environment (const dumper_t *self)
{
    size_t n = 0;
    while (environ[n])
        n++;

    const char **list = mem_calloc (n + 5, sizeof *list), **next = list;
    *next++ = "LC_ALL=C";
    if (*self->password)
        *next++ = self->password;
    bool sets_tls = self->demands.tls && self->demands.must_yield;
    bool sets_binding = self->demands.binding && self->demands.must_yield;
    if (sets_tls)
        *next++ = "PGSSLMODE=require";
    if (sets_binding)
        *next++ = "PGCHANNELBINDING=require";

    for (char **old = environ; *old; old++)
        if (!s_begins (*old, "LC_ALL=") && !(*self->password && s_begins (*old, "MYSQL_PWD=")) &&
            !(sets_tls && s_begins (*old, "PGSSLMODE=")) &&
            !(sets_binding && s_begins (*old, "PGCHANNELBINDING=")))
            *next++ = *old;
    return list;
}

/* Gives a new process its standard streams, and lets it end with its parent. */
static bool s_become_child (pid_t parent, int in, int out, int err)
{
    return prctl (PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
           (in == STDIN_FILENO || dup2 (in, STDIN_FILENO) >= 0) && dup2 (out, STDOUT_FILENO) >= 0 &&
           dup2 (err, STDERR_FILENO) >= 0;
}

/* Starts a program that ends when txctl does, and returns its pid, or 0.  words: its name, the arguments that
 * follow the login, and NULL.  Exit status CTL_NO_COMMAND: it could not be executed. */
static pid_t s_spawn (const dumper_t *self, const char *const *words, int in, int out, int err)
{
    const char *arguments[2 * ARGUMENTS_MAX] = {*words++}, **next = arguments + 1;
    for (char *const *option = self->login; *option; option++)
        *next++ = *option;
    if (self->needs_tls)
        *next++ = self->maker->verify;
    while (*words)
        *next++ = *words++;

    const char **environment = s_environment (self);
    pid_t parent = getpid(), pid = fork();
    if (pid == 0) {
        if (s_become_child (parent, in, out, err))
            execvpe (arguments[0], (char *const *) arguments, (char *const *) environment);
        _exit (CTL_NO_COMMAND);
    }

    if (pid < 0)
        ctl_refuse ("cannot start %s: %s", arguments[0], strerror (errno));
    free (environment);
    return pid < 0 ? 0 : pid;
}

/* Waits for the end of a program.  True if it has succeeded. */
static bool s_collect (const dumper_t *self, pid_t pid, const char *program)
{
    int status;
    if (waitpid (pid, &status, 0) != pid)
        return ctl_refuse ("%s: cannot wait for %s: %s", self->rm, program, strerror (errno));
    if (WIFEXITED (status) && WEXITSTATUS (status) == CTL_NO_COMMAND)
        return ctl_refuse ("%s: cannot run %s: install it, or add its directory to PATH", self->rm, program);
    if (status != 0 && self->demands.binding)
        return ctl_refuse ("%s: %s has failed. If it could not connect: " LINK_UNPROVED_PG
                           " into the URL, or choose plain text with sslmode=disable",
                           self->rm, program);
    if (status != 0 && self->is_tls_by_rule)
        return ctl_refuse ("%s: %s has failed. If it could not connect: " LINK_REFUSAL
                           ". Write the options for TLS "
                           "into the URL, or choose plain text with sslmode=disable",
                           self->rm, program);
    return status == 0 || ctl_refuse ("%s: %s%s has failed", self->rm,
                                      secret_hint (my_url_value (&self->my, "password_file")), program);
}

static void s_stop (dumper_t *self)
{
    if (!self->pid)
        return;

    kill (self->pid, SIGKILL);
    waitpid (self->pid, NULL, 0);
    close (self->messages);
    self->pid = 0;
}

static void s_close_file (dumper_t *self, bool keeps)
{
    if (self->file < 0)
        return;
    close (self->file);
    self->file = -1;
    if (!keeps)
        unlink (self->path);
}

void dumper_destroy (dumper_t **self_p, bool keeps)
{
    dumper_t *self = *self_p;
    s_stop (self);
    s_close_file (self, keeps);
    for (char **option = self->login; *option; option++)
        free (*option);

    free (self->url);
    free (self->my.text);
    explicit_bzero (self->password, sizeof self->password);
    free (self);
    *self_p = NULL;
}

/* Starts mariadb-dump or mysqldump.  part: the options that choose what it writes, and NULL. */
static pid_t s_spawn_my_dump (const dumper_t *self, const char *const *part, int out, int err)
{
    const char *words[ARGUMENTS_MAX] = {self->maker->dump, "--single-transaction", "--hex-blob",
                                        "--max-allowed-packet=1G", "--default-character-set=utf8mb4"};
    const char **next = words;
    while (*next)
        next++;

    /* With GTIDs, mysqldump would lock the whole server, and its dump could not be loaded into the same
     * one. */
    if (self->maker == &s_mysql) {
        *next++ = "--set-gtid-purged=OFF";
        *next++ = "--no-tablespaces";
    } else if (!self->reads_rows)
        *next++ = "--dump-history";

    while (*part)
        *next++ = *part++;
    *next++ = "--";
    *next = dumper_view (self).database;
    return s_spawn (self, words, STDIN_FILENO, out, err);
}

/* --- a dump with exact rows.  A copy of txctl's process takes the place of the dump program. ----------- */

static bool s_write_definitions (const dumper_t *self, const char *const *part, int file)
{
    int status;
    pid_t pid = s_spawn_my_dump (self, part, file, STDERR_FILENO);
    if (!pid || waitpid (pid, &status, 0) != pid)
        return false;
    if (WIFEXITED (status) && WEXITSTATUS (status) == CTL_NO_COMMAND)
        _exit (CTL_NO_COMMAND);
    return status == 0;
}

static bool s_append_file (FILE *out, int file)
{
    char bytes[4096];
    ssize_t n;
    for (off_t at = 0; (n = pread (file, bytes, sizeof bytes, at)) > 0; at += n)
        fwrite (bytes, 1, (size_t) n, out);
    if (n == 0 && fflush (out) == 0 && !ferror (out))
        return true;
    perror ("cannot write the dump");
    return false;
}

/* The definitions are read after the snapshot, so that no sequence is behind the rows.  The tables are
 * defined last of all, so that one that is created meanwhile cannot have rows or triggers in the dump without
 * its definition.
 *
 * In the file, triggers and events come last, because they must not run while the rows are loaded.  Only that
 * part has the comment that ends a dump, by which a reader knows that the file is whole. */
static bool s_write_exact_dump (const dumper_t *self)
{
    static const char *const tables[] = {"--no-data", "--skip-comments", "--skip-triggers", "--routines",
                                         NULL};
    static const char *const triggers[] = {"--no-data", "--no-create-info", "--events", NULL};
    const char *database = dumper_view (self).database;
    const char *const shell[] = {self->maker->shell, DUMP_SHELL_OPTIONS, "--database", database, NULL};

    int queries[2], answers[2];
    if (pipe2 (queries, O_CLOEXEC) != 0 || pipe2 (answers, O_CLOEXEC) != 0)
        return false;
    pid_t pid = s_spawn (self, shell, queries[0], answers[1], STDERR_FILENO);
    close (queries[0]);
    close (answers[1]);

    dump_rows_t rows = {fdopen (queries[1], "w"), fdopen (answers[0], "r"), stdout};
    if (!pid || !rows.queries || !rows.answers || !dump_rows_begin (&rows))
        return false;

    fputs (DUMP_TABLE_MESSAGE "definitions\n", stderr);
    buffer_t list = {};
    int ending = memfd_create ("triggers", MFD_CLOEXEC);
    bool is_written = ending >= 0 && dump_rows_list_tables (&rows, &list) &&
                      s_write_definitions (self, triggers, ending) &&
                      s_write_definitions (self, tables, STDOUT_FILENO) && dump_rows_write (&rows, &list) &&
                      s_append_file (stdout, ending);
    free (list.bytes);
    fclose (rows.queries);
    return is_written && waitpid (pid, NULL, 0) == pid;
}

static pid_t s_fork_exact_dump (const dumper_t *self, int err)
{
    fflush (stdout);
    pid_t parent = getpid(), pid = fork();
    if (pid < 0)
        ctl_refuse ("cannot start the dump: %s", strerror (errno));
    if (pid != 0)
        return pid < 0 ? 0 : pid;

    bool is_ready = s_become_child (parent, STDIN_FILENO, self->file, err) &&
                    close_range (STDERR_FILENO + 1, ~0u, 0) == 0;
    _exit (is_ready && s_write_exact_dump (self) ? EXIT_SUCCESS : EXIT_FAILURE);
}

/* --- starting and asking ------------------------------------------------------------------------------ */

bool dumper_start (dumper_t *self, const char *snapshot)
{
    static const char *const whole[] = {"--verbose", "--routines", "--events", NULL};
    const char *database = dumper_view (self).database;
    const char *const pg_dump[] = {"pg_dump",       "--verbose",  "--format=custom",
                                   "--no-password", "--snapshot", snapshot,
                                   "--dbname",      self->url,    NULL};

    ASSERT ((database == NULL) != (snapshot == NULL));
    s_stop (self);
    s_close_file (self, false);
    self->line_size = 0;
    self->table[0] = '\0';

    int messages[2];
    self->file = open (self->path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (self->file < 0 || pipe2 (messages, O_CLOEXEC) != 0)
        return ctl_refuse ("%s: %s", self->path, strerror (errno));

    if (!database)
        self->pid = s_spawn (self, pg_dump, STDIN_FILENO, self->file, messages[1]);
    else if (self->reads_rows)
        self->pid = s_fork_exact_dump (self, messages[1]);
    else
        self->pid = s_spawn_my_dump (self, whole, self->file, messages[1]);
    self->messages = messages[0];
    close (messages[1]);
    if (!self->pid)
        close (messages[0]);
    return self->pid != 0;
}

/* Returns the output of a program, which the caller frees, or NULL. */
static char *s_capture (const dumper_t *self, const char *const *words)
{
    int answer[2];
    if (pipe2 (answer, O_CLOEXEC) != 0) {
        ctl_refuse ("cannot start %s: %s", words[0], strerror (errno));
        return NULL;
    }

    pid_t pid = s_spawn (self, words, STDIN_FILENO, answer[1], STDERR_FILENO);
    close (answer[1]);
    text_t output;
    text_open (&output);
    char bytes[4096];
    for (ssize_t n; (n = TEMP_FAILURE_RETRY (read (answer[0], bytes, sizeof bytes))) > 0;)
        fwrite (bytes, 1, (size_t) n, output.out);
    close (answer[0]);
    text_close (&output);

    if (pid && s_collect (self, pid, words[0]))
        return output.bytes;
    free (output.bytes);
    return NULL;
}

char *dumper_ask (const dumper_t *self, const char *sql)
{
    text_t database;
    fprintf (text_open (&database), "--database=%s", dumper_view (self).database);

    /* The dump programs have no such option, but this connection comes before theirs. */
    char timeout[48];
    snprintf (timeout, sizeof timeout, "--connect-timeout=%u", (self->my.connect_timeout_ms + 999) / 1000);
    const char *const words[] = {self->maker->shell,
                                 DUMP_SHELL_OPTIONS,
                                 text_close (&database),
                                 "--execute",
                                 sql,
                                 self->my.connect_timeout_ms ? timeout : NULL,
                                 NULL};
    char *rows = s_capture (self, words);
    free (database.bytes);
    return rows;
}

/* MariaDB's packages install their program under MySQL's name, too. */
bool dumper_choose (dumper_t *self, bool is_mysql)
{
    self->maker = self->my.text ? &s_mariadb : &s_postgresql;
    if (!self->my.text || !is_mysql)
        return true;

    self->maker = &s_mysql;
    dumper_t without_login = {.maker = self->maker};
    memcpy (without_login.rm, self->rm, sizeof self->rm);
    char *version =
        s_capture (&without_login, (const char *const[]){s_mysql.dump, "--no-defaults", "--version", NULL});
    bool is_own = version && !strstr (version, "MariaDB");
    if (version && !is_own)
        ctl_refuse ("%s: the server is MySQL, but mysqldump is MariaDB's program: put MySQL's client "
                    "programs first in PATH",
                    self->rm);
    free (version);
    return is_own;
}

static bool s_needs_exact_rows (const dumper_t *self, bool *needs)
{
    char *answer = dumper_ask (self, DUMP_ROWS_ARE_NEEDED);
    *needs = answer && *answer;
    bool has_answer = answer != NULL;
    free (answer);
    return has_answer;
}

bool dumper_plan_rows (dumper_t *self)
{
    return s_needs_exact_rows (self, &self->reads_rows);
}

bool dumper_has_exact_rows (const dumper_t *self)
{
    bool needs;
    if (self->reads_rows)
        return true;
    return s_needs_exact_rows (self, &needs) &&
           (!needs || ctl_refuse ("%s: a column was added or changed during the dump: dump again", self->rm));
}

/* --- progress ----------------------------------------------------------------------------------------- */

/* True for the lines that only --verbose causes. */
static bool s_is_chatter (const char *line)
{
    char level[8], colon;
    bool has_level = sscanf (line, "pg_dump: %7[a-z]%c", level, &colon) == 2 && colon == ':';
    return s_begins (line, "-- ") || (s_begins (line, "pg_dump: ") && !has_level);
}

/* Handles a whole line of the program's stderr: notes the table that it names, or passes it on. */
static void s_take_line (dumper_t *self)
{
    self->line[self->line_size] = '\0';
    self->line_size = 0;

    /* MariaDB's programs write three dots behind the name of the table. */
    if (sscanf (self->line, DUMP_TABLE_MESSAGE "%127[^\n]", self->table) == 1) {
        char *dots = strstr (self->table + 1, "...");
        if (dots)
            *dots = '\0';
        return;
    }
    if (sscanf (self->line, "pg_dump: dumping contents of table \"%127[^\"]", self->table) == 1)
        return;

    if (!s_is_chatter (self->line))
        tool_print (stderr, "%s: %s\n", self->rm, self->line);
}

static bool s_finish (dumper_t *self)
{
    pid_t pid = self->pid;
    self->pid = 0;
    close (self->messages);
    if (self->line_size > 0)
        s_take_line (self);
    if (!s_collect (self, pid, self->maker->dump))
        return false;
    return fsync (self->file) == 0 || ctl_refuse ("%s: %s", self->path, strerror (errno));
}

static bool s_read_messages (dumper_t *self)
{
    char bytes[4096];
    ssize_t n = read (self->messages, bytes, sizeof bytes);
    for (ssize_t i = 0; i < n; i++) {
        if (bytes[i] == '\n')
            s_take_line (self);
        else if (self->line_size < LINE_SIZE - 1)
            self->line[self->line_size++] = bytes[i];
    }
    return n > 0 || s_finish (self);
}

bool dumper_follow (dumper_t *const *dumpers, size_t n, int timeout_ms)
{
    struct pollfd polled[SNAPSHOT_RMS_MAX];
    ASSERT (n <= SNAPSHOT_RMS_MAX);
    for (size_t i = 0; i < n; i++)
        polled[i] = (struct pollfd){.fd = dumpers[i]->pid ? dumpers[i]->messages : -1, .events = POLLIN};

    if (poll (polled, n, timeout_ms) < 0 && errno != EINTR)
        return ctl_refuse ("cannot wait for the dumps: %s", strerror (errno));
    for (size_t i = 0; i < n; i++)
        if (polled[i].revents && !s_read_messages (dumpers[i]))
            return false;
    return true;
}

dumper_view_t dumper_view (const dumper_t *self)
{
    struct stat file;
    return (dumper_view_t){.rm = self->rm,
                           .database = self->my.text ? my_url_value (&self->my, "database") : NULL,
                           .path = self->path,
                           .table = self->table,
                           .bytes = fstat (self->file, &file) == 0 ? (uint64_t) file.st_size : 0,
                           .is_running = self->pid != 0};
}
