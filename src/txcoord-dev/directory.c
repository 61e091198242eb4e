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
#include "config/writer.h"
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
    if (!writer_can_hold (absolute) || strpbrk (absolute, "\"\\"))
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

#define HEADING "txcoord dev writes this file at each start."

static void s_write_configuration (const instance_t *self, const char *name, writer_t *file)
{
    bool is_whole;
    const char *text = text_keep (writer_end (file, 0, &is_whole));
    directory_write (self, name, text);
    if (!is_whole)
        dev_fail (DEV_FAILED, "%s/%s cannot hold a setting that is very long or has unusual characters",
                  self->shown, name);
}

static void s_configure_coordinator (const instance_t *self)
{
    writer_t *file = writer_new (HEADING), *coordinator = writer_section (file, "coordinator");
    writer_value (coordinator, "listen", "%s", self->endpoint);
    writer_value (coordinator, "socket_mode", "0600");
    writer_value (coordinator, "drain_timeout", "3s");
    writer_value (writer_section (file, "group"), "init", "1");
    writer_path (writer_section (file, "log"), "directory", "log");
    writer_value (writer_section (file, "log"), "segment_size", "4M");
    s_write_configuration (self, "txcoord.cfg", file);
}

static void s_configure_database (const instance_t *self, const database_t *database, writer_t *section)
{
    const char *key;
    json_t *setting;
    writer_value (section, "plugin", "%s", database->plugin);
    json_object_foreach (database->settings, key, setting)
    {
        writer_value (section, key, "%s", json_is_string (setting) ? json_string_value (setting) : "");
    }

    writer_path (section, "password_file", "databases/%s.password", database->name);
    writer_value (section, "recovery_user", "%s", database->accounts[TXC_RM_RECOVERY]);
    writer_path (section, "recovery_password_file", "databases/%s.recovery-password", database->name);
    writer_value (section, "connections", "%d", CONNECTIONS);

    /* In MariaDB, the work account has the whole database, and so the tables of the markers, too.  The other
     * three names concern only replicas and restores. */
    writer_value (section, "accept", "work_account");
    if (strcmp (database->plugin, "mysql") == 0)
        writer_each (section, "accept", "binlog_format,primary_keys," ACCEPT_ASYNCHRONOUS);
    writer_each (section, "accept", self->accepted);
}

static void s_configure_agent (const instance_t *self)
{
    writer_t *file = writer_new (HEADING), *agent = writer_section (file, "agent");
    writer_value (agent, "name", AGENT_NAME);
    writer_value (agent, "socket_mode", "0600");
    writer_value (agent, "drain_timeout", "1s");
    writer_value (agent, "listen", "%s", self->agent_endpoint);
    writer_value (agent, "coordinator", "%s", self->endpoint);
    if (self->plugins)
        writer_value (agent, "plugins", "%s", self->plugins);

    writer_t *all = writer_section (file, "rm");
    for (size_t i = 0; i < self->n_databases; i++)
        s_configure_database (self, &self->databases[i], writer_section (all, self->databases[i].name));
    s_write_configuration (self, "txagent.cfg", file);
}

static void s_write_keyring (const instance_t *self)
{
    const char *names = self->databases[0].name;
    for (size_t i = 1; i < self->n_databases; i++)
        names = text_of ("%s,%s", names, self->databases[i].name);
    directory_write (self, "keyring",
                     text_of ("# " HEADING "\n%s client dev rm=%s names=/\n", self->key.public_key, names));
}

void directory_configure (const instance_t *self)
{
    s_configure_coordinator (self);
    s_configure_agent (self);
    s_write_keyring (self);
    directory_write (self, "endpoint", text_of ("%s\n", self->endpoint));
}
