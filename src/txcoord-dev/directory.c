/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directory.c - the directory with all state.  txcoord-dev(1) lists its files.
 */
#include "config.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <txcoord/txc_rm.h>

#include "base/accept.h"
#include "base/check.h"
#include "base/id.h"
#include "plugin/setup.h"
#include "os/secret.h"
#include "os/file.h"
#include "txcoord-dev/dev.h"

enum {
    CONNECTIONS = 16 /* so that several databases fit into PostgreSQL's default of 100 connections */
};

static const char s_daemons_lock[] = "txcoord-dev.lock";
static const char s_agent_socket[] = "agent.socket", s_ready_socket[] = "ready.socket";
_Static_assert(sizeof s_ready_socket <= sizeof s_agent_socket,
               "s_can_hold_sockets measures the longest name");

/* --- files ---------------------------------------------------------------------------------- */

[[noreturn]] static void s_fail (const char *verb, const char *path)
{
    dev_fail (DEV_FAILED, "cannot %s %s: %s", verb, path, strerror (errno));
}

const char *directory_path (const instance_t *self, const char *name)
{
    return text_of ("%s/%s", self->directory, name);
}

void directory_write (const instance_t *self, const char *name, const char *text)
{
    const char *path = directory_path (self, name);
    int failure = tool_file_replace (path, 0600, text);
    if (failure)
        dev_fail (DEV_FAILED, "cannot write %s: %s", path, strerror (failure));
}

/* Returns the line in a file.  A file that does not exist yet gets the line `first`. */
static const char *s_keep (const instance_t *self, const char *name, const char *first)
{
    char line[SECRET_SIZE];
    const char *path = directory_path (self, name);
    if (access (path, F_OK) != 0)
        directory_write (self, name, text_of ("%s\n", first));
    const char *why = secret_read_line (path, line);
    if (why)
        dev_fail (DEV_FAILED, "cannot read %s: %s", path, why);
    return text_of ("%s", line);
}

/* --- opening -------------------------------------------------------------------------------- */

static bool s_is_empty (const char *path)
{
    DIR *directory = opendir (path);
    if (!directory)
        s_fail ("read", path);

    size_t n_entries = 0;
    while (readdir (directory))
        n_entries++;
    closedir (directory);
    return n_entries <= 2; /* "." and ".." */
}

/* Creates or opens the directory, locks it, and checks that it is new or was made by this program. */
static void s_claim (instance_t *self)
{
    char absolute[PATH_MAX];
    struct stat status;
    if (mkdir (self->shown, 0700) != 0 && errno != EEXIST)
        s_fail ("create the directory", self->shown);
    self->directory_fd = open (self->shown, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (self->directory_fd < 0 || fstat (self->directory_fd, &status) != 0 ||
        !realpath (self->shown, absolute))
        s_fail ("open the directory", self->shown);
    self->directory = text_of ("%s", absolute);

    if (status.st_uid != geteuid())
        dev_fail (DEV_FAILED, "%s belongs to another user: choose another --directory", absolute);
    if (!setup_can_write (absolute) || strpbrk (absolute, "\"\\"))
        dev_fail (DEV_FAILED, "a configuration file cannot name %s: choose another --directory",
                  text_for_terminal (absolute));

    if (flock (self->directory_fd, LOCK_EX | LOCK_NB) != 0) {
        if (errno != EWOULDBLOCK)
            s_fail ("lock", absolute);
        dev_fail (DEV_FAILED,
                  "another txcoord dev already runs in %s: stop it, or choose another --directory", absolute);
    }

    if (s_is_empty (absolute)) {
        if (fchmod (self->directory_fd, 0700) != 0)
            s_fail ("change the mode of", absolute);
    } else if (access (directory_path (self, s_daemons_lock), F_OK) != 0)
        dev_fail (DEV_FAILED, "%s has other files: give --directory a new or empty directory", absolute);
    else if (status.st_mode & 077) /* its files and links can be a stranger's, for example from a checkout */
        dev_fail (DEV_FAILED,
                  "%s is open to other users, so txcoord dev did not leave it like this.\n"
                  "Choose another --directory. If you trust its files: chmod 700 %s",
                  absolute, text_for_shell (absolute));
}

/* The daemons inherit this lock.  After a kill -9 of their parent, they can take a moment longer to end. */
static void s_await_earlier_daemons (instance_t *self)
{
    const char *path = directory_path (self, s_daemons_lock);
    self->daemons_fd = open (path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (self->daemons_fd < 0)
        s_fail ("open", path);
    if (flock (self->daemons_fd, LOCK_EX | LOCK_NB) == 0)
        return;

    dev_say ("waiting for the daemons of the last start to end ...");
    if (flock (self->daemons_fd, LOCK_EX) != 0)
        s_fail ("lock", path);
}

/* Returns a number that depends only on the machine, the path and the name.  So a directory that was deleted
 * and is made again gets the same accounts, which may finish the branches that were left prepared. */
static uint32_t s_digest (const instance_t *self, const char *name)
{
    char host[HOST_NAME_MAX + 1] = "";
    gethostname (host, sizeof host - 1);
    const char *place = text_of ("%s:%s:%s", host, self->directory, name);
    return (uint32_t) (digest64 (0, place, strlen (place)) >> 32);
}

/* The path of a Unix socket has at most 107 bytes, and an endpoint has no commas or blanks. */
static bool s_can_hold_sockets (const char *directory)
{
    size_t size = strlen (directory) + strlen ("/") + sizeof s_agent_socket;
    return size <= sizeof ((struct sockaddr_un *) NULL)->sun_path && !strpbrk (directory, ", ");
}

/* Returns the directory for the sockets if the path of the instance's own directory cannot hold them. */
static const char *s_spare_directory (const instance_t *self)
{
    const char *name = text_of ("txcoord-dev.%u.%08" PRIx32, (unsigned) geteuid(), s_digest (self, ""));
    const char *runtime = getenv ("XDG_RUNTIME_DIR");
    if (runtime && *runtime == '/' && access (runtime, W_OK) == 0) {
        const char *path = text_of ("%s/%s", runtime, name);
        if (s_can_hold_sockets (path))
            return path;
    }
    return text_of ("/tmp/%s", name);
}

static void s_choose_endpoints (instance_t *self)
{
    const char *sockets = self->directory;
    if (!s_can_hold_sockets (sockets)) {
        struct stat status;
        sockets = s_spare_directory (self);
        if ((mkdir (sockets, 0700) != 0 && errno != EEXIST) || lstat (sockets, &status) != 0)
            s_fail ("create the directory", sockets);
        if (!S_ISDIR (status.st_mode) || status.st_uid != geteuid() || (status.st_mode & 077))
            dev_fail (DEV_FAILED,
                      "%s is not your private directory: remove it, or choose a shorter --directory",
                      sockets);
    }

    self->endpoint = text_of ("ipc://%s/socket", sockets);
    self->agent_endpoint = text_of ("ipc://%s/%s", sockets, s_agent_socket);
    self->ready_socket = text_of ("%s/%s", sockets, s_ready_socket);
}

static const char *s_new_password (void)
{
    char password[SETUP_PASSWORD_SIZE];
    setup_draw_password (password);
    return text_of ("%s", password);
}

void directory_load_logins (const instance_t *self, database_t *database)
{
    const char *stem = text_of ("databases/%s", database->name);
    const char *account = s_keep (self, text_of ("%s.account", stem),
                                  text_of ("txdev_%08" PRIx32, s_digest (self, database->name)));
    database->accounts[TXC_RM_WORK] = account;
    database->accounts[TXC_RM_RECOVERY] = text_of ("%s_recovery", account);
    database->passwords[TXC_RM_WORK] = s_keep (self, text_of ("%s.password", stem), s_new_password());
    database->passwords[TXC_RM_RECOVERY] =
        s_keep (self, text_of ("%s.recovery-password", stem), s_new_password());
}

static void s_load_key (instance_t *self)
{
    errinfo_t error;
    const char *key = directory_path (self, "http.key");
    int rc = access (key, F_OK) == 0 ? key_load (key, &self->key, &error)
                                     : key_create (key, "client dev", &self->key, &error);
    if (rc != TXC_OK)
        dev_fail (DEV_FAILED, "%s; delete the file to get a new key", error.text);
}

static const char *s_new_temporary_directory (void)
{
    const char *parent = getenv ("TMPDIR");
    char *path = text_of ("%s/txcoord-dev.XXXXXX", parent && *parent ? parent : "/tmp");
    if (!mkdtemp (path))
        s_fail ("create the directory", path);
    return path;
}

void directory_open (instance_t *self)
{
    if (self->is_temporary)
        self->shown = s_new_temporary_directory();
    s_claim (self);
    s_await_earlier_daemons (self);
    directory_write (self, ".gitignore", "*\n");
    s_load_key (self);
    s_choose_endpoints (self);
}

/* --- the console ---------------------------------------------------------------------------- */

/* Each start has a new token.  Between two starts, another user can listen on the port, and an open tab would
 * send the token there. */
const char *directory_forget_console (const instance_t *self)
{
    const char *token = directory_path (self, "console.token");
    unlink (directory_path (self, "console.url"));
    unlink (directory_path (self, "console.html"));
    unlink (token);
    return token;
}

/* A browser that is started with the link shows it to all users in its command line.  The page that leads to
 * the link avoids that.  txgate has checked that the token needs no escape. */
void directory_keep_console (instance_t *self)
{
    char token[SECRET_SIZE];
    const char *path = directory_path (self, "console.token"), *why = secret_read_line (path, token);
    if (why)
        dev_fail (DEV_FAILED, "cannot read %s: %s", path, why);

    self->console = text_of ("http://127.0.0.1:%u/#token=%s", self->port, token);
    directory_write (self, "console.url", text_of ("%s\n", self->console));
    directory_write (self, "console.html",
                     text_of ("<!doctype html>\n<title>txcoord</title>\n"
                              "<meta http-equiv=\"refresh\" content=\"0; url=%s\">\n",
                              self->console));
}

/* --- closing -------------------------------------------------------------------------------- */

bool directory_is_deleted (const instance_t *self)
{
    struct stat status;
    return fstat (self->daemons_fd, &status) != 0 || status.st_nlink == 0;
}

static int s_remove_entry (const char *path, const struct stat *status, int type, struct FTW *position)
{
    (void) status, (void) type, (void) position;
    return remove (path);
}

void directory_close (const instance_t *self)
{
    unlink (self->endpoint + strlen ("ipc://"));
    unlink (self->agent_endpoint + strlen ("ipc://"));
    unlink (self->ready_socket);
    directory_forget_console (self);
    if (!s_can_hold_sockets (self->directory))
        rmdir (s_spare_directory (self));
    if (self->is_temporary && nftw (self->directory, s_remove_entry, 4, FTW_DEPTH | FTW_PHYS) != 0)
        dev_say ("cannot remove %s: %s", self->directory, strerror (errno));
}

/* --- the configuration ---------------------------------------------------------------------- */

static const char s_heading[] = "# txcoord dev writes this file at each start.\n";

static const char *s_line (int depth, const char *key, const char *value)
{
    char *line;
    size_t size;
    FILE *out = open_memstream (&line, &size);
    ASSERT (out);
    if (!setup_print_line (out, depth, key, value))
        dev_fail (DEV_FAILED, "a configuration file cannot hold the setting %s: it has unusual characters",
                  key);
    fclose (out);
    return text_keep (line);
}

static void s_configure_coordinator (const instance_t *self)
{
    directory_write (self, "txcoord.cfg",
                     text_of ("%s"
                              "coordinator\n"
                              "%s"
                              "    socket_mode = 0600\n"
                              "    drain_timeout = 3s\n"
                              "group\n"
                              "    init = 1\n"
                              "log\n"
                              "    directory = ${CONFIG_DIR}/log\n"
                              "    segment_size = 4M\n",
                              s_heading, s_line (1, "listen", self->endpoint)));
}

/* Returns the lines `accept`.  In MariaDB and MySQL, the three fixed names concern only replicas and
 * restores. */
static const char *s_accept_lines (const instance_t *self, const database_t *database)
{
    char *lines = NULL;
    size_t size;
    FILE *out = open_memstream (&lines, &size);
    ASSERT (out);
    if (strcmp (database->plugin, "mysql") == 0)
        setup_print_accepted (out, 2, "binlog_format,primary_keys," ACCEPT_ASYNCHRONOUS);
    setup_print_accepted (out, 2, self->accepted);
    fclose (out);
    return text_keep (lines);
}

static const char *s_section (const instance_t *self, const database_t *database)
{
    const char *key, *text = text_of ("    %s\n        plugin = %s\n", database->name, database->plugin);
    json_t *setting;
    json_object_foreach (database->settings, key, setting)
    {
        const char *value = json_string_value (setting);
        text = text_of ("%s%s", text, s_line (2, key, value ? value : ""));
    }

    /* In MariaDB, the work account has the whole database, and so the tables of the markers, too. */
    return text_of ("%s"
                    "        password_file = ${CONFIG_DIR}/databases/%s.password\n"
                    "        recovery_user = %s\n"
                    "        recovery_password_file = ${CONFIG_DIR}/databases/%s.recovery-password\n"
                    "        connections = %d\n"
                    "        accept = work_account\n%s",
                    text, database->name, database->accounts[TXC_RM_RECOVERY], database->name, CONNECTIONS,
                    s_accept_lines (self, database));
}

static void s_configure_agent (const instance_t *self)
{
    const char *text = text_of ("%s"
                                "agent\n"
                                "    name = " AGENT_NAME "\n"
                                "    socket_mode = 0600\n"
                                "    drain_timeout = 1s\n"
                                "%s%s%s"
                                "rm\n",
                                s_heading, s_line (1, "listen", self->agent_endpoint),
                                s_line (1, "coordinator", self->endpoint),
                                self->plugins ? s_line (1, "plugins", self->plugins) : "");
    for (size_t i = 0; i < self->n_databases; i++)
        text = text_of ("%s%s", text, s_section (self, &self->databases[i]));
    directory_write (self, "txagent.cfg", text);
}

static void s_write_keyring (const instance_t *self)
{
    const char *names = self->databases[0].name;
    for (size_t i = 1; i < self->n_databases; i++)
        names = text_of ("%s,%s", names, self->databases[i].name);
    directory_write (self, "keyring",
                     text_of ("%s%s client dev rm=%s names=/\n", s_heading, self->key.public_key, names));
}

void directory_configure (const instance_t *self)
{
    s_configure_coordinator (self);
    s_configure_agent (self);
    s_write_keyring (self);
    directory_write (self, "endpoint", text_of ("%s\n", self->endpoint));
}
