/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "daemon/reload.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/mem.h"
#include "daemon/notify.h"
#include "daemon/report.h"

enum { ANSWER_MS = 20000, ANSWER_SIZE = 2 * TEXT_MAX };

/* The socket receives one datagram: the reason of a failure, or no bytes after a success. */
static bool s_address (struct sockaddr_un *address)
{
    const char *directory = getenv ("RUNTIME_DIRECTORY");
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    if (!directory)
        return false;
    int first_size = (int) strcspn (directory, ":");
    int size = snprintf (address->sun_path, sizeof address->sun_path, "%.*s/reload", first_size, directory);
    return size < (int) sizeof address->sun_path;
}

/* --- the daemon ---------------------------------------------------------------------------------- */

void reload_begin (reload_t *self)
{
    *self = (reload_t){0};
    notify_reloading();
}

void reload_refuse (reload_t *self, const char *part, const errinfo_t *error)
{
    report_line (REPORT_ERROR, NULL, "the %s was not changed: %s", part, error->text);
    if (!self->error[0])
        copy_text (self->error, sizeof self->error, error->text);
}

static void s_changed (void *arg, const char *path, bool applied)
{
    reload_t *self = arg;
    if (applied) {
        report_line (REPORT_NOTICE, NULL, "%s: new value active", path);
        return;
    }
    report_line (REPORT_WARNING, NULL, "%s: changed, but the new value needs a restart", path);
    copy_text (self->needs_restart, sizeof self->needs_restart, path);
}

static void s_reload_keys (reload_t *self, net_t *net)
{
    errinfo_t error;
    if (net_reload_keyring (net, &error) != TXC_OK)
        reload_refuse (self, "keyring", &error);
    else
        report_line (REPORT_NOTICE, NULL, "the keyring was read again: its digest is %016" PRIx64,
                     net_keyring (net, NULL));

    const char *used;
    key_pair_t stored;
    net_keyring (net, &used);
    if (key_load (net_key_file (net), &stored, &error) != TXC_OK)
        reload_refuse (self, "key", &error);
    else if (strcmp (stored.public_key, used) != 0)
        s_changed (self, net_key_file (net), false);
    explicit_bzero (&stored, sizeof stored);
}

/* The keyring is installed last, and is read first.  So a daemon that has the new keyring has seen all
 * files. */
void reload_files (reload_t *self, config_t *config, net_t *net)
{
    errinfo_t error;
    if (net_key_file (net))
        s_reload_keys (self, net);
    if (config_reload (config, s_changed, self, &error) != TXC_OK)
        reload_refuse (self, "configuration", &error);
    else
        report_line (REPORT_NOTICE, NULL, "the configuration was read again");
}

void reload_end (const reload_t *self)
{
    notify ("READY=1");
    char answer[ANSWER_SIZE] = "";
    if (self->error[0])
        snprintf (answer, sizeof answer, "%s. Correct this file, and reload again", self->error);
    else if (self->needs_restart[0])
        snprintf (answer, sizeof answer, "%s has changed, which needs a restart", self->needs_restart);

    struct sockaddr_un address;
    int fd = s_address (&address) ? socket (AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
    if (fd < 0)
        return;

    /* After a plain SIGHUP nobody waits, so a failure is no error. */
    sendto (fd, answer, strlen (answer), MSG_DONTWAIT, (struct sockaddr *) &address, sizeof address);
    close (fd);
}

/* --- the command --------------------------------------------------------------------------------- */

/* Returns the reason of a failure, or "". */
static const char *s_ask (int fd, const struct sockaddr_un *address, pid_t pid, char answer[ANSWER_SIZE])
{
    if (fd < 0 || bind (fd, (const struct sockaddr *) address, sizeof *address) != 0)
        return strerror (errno);
    if (kill (pid, SIGHUP) != 0)
        return strerror (errno);
    if (poll (&(struct pollfd){.fd = fd, .events = POLLIN}, 1, ANSWER_MS) != 1)
        return "the daemon has not answered within 20 s: see its log";

    ssize_t size = recv (fd, answer, ANSWER_SIZE - 1, 0);
    if (size < 0)
        return strerror (errno);
    answer[size] = '\0';
    return answer;
}

int reload_request (const char *program, const char *pid)
{
    char *end, answer[ANSWER_SIZE];
    struct sockaddr_un address;
    long number = strtol (pid, &end, 10);
    bool is_pid = !*end && number > 0 && number <= INT_MAX;
    if (!is_pid || !s_address (&address)) {
        fprintf (stderr, "%s: --reload needs the daemon's process id and its $RUNTIME_DIRECTORY\n", program);
        return EXIT_FAILURE;
    }

    unlink (address.sun_path); /* A command that was killed leaves its socket behind. */
    int fd = socket (AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    const char *why = s_ask (fd, &address, (pid_t) number, answer);
    if (*why)
        fprintf (stderr, "%s: the reload has failed: %s\n", program, why);
    unlink (address.sun_path);
    if (fd >= 0)
        close (fd);
    return *why ? EXIT_FAILURE : EXIT_SUCCESS;
}
