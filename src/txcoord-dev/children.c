/* SPDX-License-Identifier: Apache-2.0 */
/*
 * children.c - starts, watches and stops child processes.
 *
 * Each child has a session of its own.  So Ctrl-C reaches only the parent, which stops the daemons in the
 * right order.  A daemon writes its messages to a file, and never waits for a parent that is suspended.
 */
#include "config.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "os/system.h"
#include "txcoord-dev/dev.h"

enum { DAEMONS_MAX = 3, WATCH_MS = 100, STOP_MS = 15000, LINE_SIZE = 4096, LAST_LINES = 10 };

typedef struct child {
    const char *name, *log;
    pid_t pid;      /* 0: it has ended */
    int status;     /* from waitpid, after it has ended */
    FILE *messages; /* reads the log */
    long start;     /* where the messages of this process begin in the log */
} child_t;

static child_t s_daemons[DAEMONS_MAX]; /* in the order of their start */
static size_t s_n_daemons;
static int s_signals = -1, s_lock = -1;
static bool s_ignores_hangup;
static struct sockaddr_un s_ready = {.sun_family = AF_UNIX};

void children_begin (int lock_fd, const char *ready_socket)
{
    /* These variables would send a daemon's messages elsewhere, or give it the keys of another cluster. */
    static const char *const foreign[] = {"JOURNAL_STREAM", "WATCHDOG_USEC", "TXCOORD_KEY", "TXCOORD_KEYRING",
                                          "TXCOORD_CONFIG"};
    for (size_t i = 0; i < sizeof foreign / sizeof *foreign; i++)
        unsetenv (foreign[i]);

    struct sigaction hangup;
    s_ignores_hangup = sigaction (SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler == SIG_IGN; /* nohup */
    signal (SIGCHLD, SIG_DFL); /* waitpid reports nothing while SIGCHLD is ignored */
    s_lock = lock_fd;
    copy_text (s_ready.sun_path, sizeof s_ready.sun_path, ready_socket);
    setenv ("NOTIFY_SOCKET", ready_socket, 1);
    s_signals = signals_open();
    if (s_signals < 0)
        dev_fail (DEV_FAILED, "cannot create a signalfd: %s", strerror (errno));
}

/* --- one process ---------------------------------------------------------------------------- */

/* These variables could lead the agent to another server than the URL did.  The parent keeps them, so that
 * a removal reaches the same server as the setup. */
static void s_unset_default_server (void)
{
    unsetenv ("PGHOST");
    unsetenv ("PGHOSTADDR");
    unsetenv ("PGPORT");
    unsetenv ("PGSERVICE");
}

static pid_t s_spawn (const char *const *argv, int output_fd, int error_fd)
{
    sigset_t none;
    sigemptyset (&none);
    pid_t parent = getpid(), pid = fork();
    if (pid < 0)
        dev_fail (DEV_FAILED, "cannot start %s: %s", argv[0], strerror (errno));
    if (pid > 0)
        return pid;

    /* The child ends with its parent, also if the parent has died before this call. */
    if (prctl (PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
        _exit (DEV_FAILED);

    setsid();
    s_unset_default_server();
    dup2 (open ("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
    dup2 (output_fd, STDOUT_FILENO);
    dup2 (error_fd, STDERR_FILENO);
    fcntl (s_lock, F_SETFD, 0); /* the daemon inherits the lock on the directory */
    sigprocmask (SIG_SETMASK, &none, NULL);

    execv (argv[0], (char *const *) argv);
    dprintf (STDERR_FILENO, "cannot run %s: %s\n", argv[0], strerror (errno));
    _exit (DEV_FAILED);
}

static bool s_has_ended (child_t *child)
{
    if (child->pid && waitpid (child->pid, &child->status, WNOHANG) == child->pid)
        child->pid = 0;
    return child->pid == 0;
}

/* Waits at most timeout_ms for a signal, or until fd is readable.  True if a signal asks the program to
 * stop. */
static bool s_wait (int fd, int timeout_ms)
{
    poll ((struct pollfd[]){{.fd = s_signals, .events = POLLIN}, {.fd = fd, .events = POLLIN}}, 2,
          timeout_ms);
    int number = signals_next (s_signals);
    return number != 0 && !(number == SIGHUP && s_ignores_hangup);
}

/* --- messages ------------------------------------------------------------------------------- */

/* A daemon writes each line with one call, so the file never ends in the middle of a line. */
static bool s_read_line (const child_t *child, char line[LINE_SIZE])
{
    clearerr (child->messages);
    return fgets (line, LINE_SIZE, child->messages) != NULL;
}

/* A line begins with the time, the daemon and the level (daemon/report.h). */
static bool s_is_notable (const char *line)
{
    char level[16] = "";
    sscanf (line, "%*s %*s %15[a-z]:", level);
    return strcmp (level, "info") != 0 && strcmp (level, "debug") != 0;
}

void children_read_logs (bool prints)
{
    char line[LINE_SIZE];
    for (size_t i = 0; i < s_n_daemons; i++)
        while (s_read_line (&s_daemons[i], line))
            if (prints && s_is_notable (line))
                fputs (line, stderr);
}

/* Prints how a daemon has ended, with the last lines of its log, and ends the program. */
[[noreturn]] static void s_report_end (const child_t *child)
{
    char line[LINE_SIZE];
    size_t n_lines = 0;
    if (WIFSIGNALED (child->status))
        dev_say ("%s was ended by signal %d (%s). The end of %s:", child->name, WTERMSIG (child->status),
                 strsignal (WTERMSIG (child->status)), child->log);
    else
        dev_say ("%s has ended with status %d. The end of %s:", child->name, WEXITSTATUS (child->status),
                 child->log);

    for (fseek (child->messages, child->start, SEEK_SET); s_read_line (child, line);)
        n_lines++;
    for (fseek (child->messages, child->start, SEEK_SET); s_read_line (child, line); n_lines--)
        if (n_lines <= LAST_LINES)
            fprintf (stderr, "  %s", line);
    dev_fail (DEV_FAILED, "stopping; the next start finishes the transactions that were under way");
}

/* --- all daemons ---------------------------------------------------------------------------- */

/* A signal during the wait, such as a second Ctrl-C, kills the remaining daemons. */
void children_stop (void)
{
    uint64_t kill_ms = clock_ms() + STOP_MS;
    for (; s_n_daemons > 0; s_n_daemons--) {
        child_t *child = &s_daemons[s_n_daemons - 1];
        if (!s_has_ended (child))
            kill (child->pid, SIGTERM);
        while (!s_has_ended (child)) {
            if (s_wait (-1, 10))
                kill_ms = 0;
            if (clock_ms() >= kill_ms)
                kill (child->pid, SIGKILL);
        }
        fclose (child->messages);
    }
}

static void s_check_daemons (void)
{
    for (size_t i = 0; i < s_n_daemons; i++)
        if (s_has_ended (&s_daemons[i]))
            s_report_end (&s_daemons[i]);
}

static void s_watch (int fd)
{
    if (s_wait (fd, WATCH_MS)) {
        puts ("\nStopping ...");
        children_stop();
        puts ("txcoord has stopped.");
        dev_exit (EXIT_SUCCESS);
    }
    s_check_daemons();
}

static bool s_input_has_ended (void)
{
    char ignored[LINE_SIZE];
    bool is_readable = poll (&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, 0) > 0;
    return is_readable && read (STDIN_FILENO, ignored, sizeof ignored) <= 0;
}

void children_await_end_of_input (void)
{
    while (!s_wait (STDIN_FILENO, WATCH_MS) && !s_input_has_ended())
        s_check_daemons();
}

void children_watch (void)
{
    s_watch (-1);
}

/* Returns the socket where the next daemon sends READY=1, as a daemon under systemd does.  The socket lies in
 * a private directory, because every user can send to an abstract name. */
static int s_open_notifications (void)
{
    unlink (s_ready.sun_path);
    int fd = socket (AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0 || bind (fd, (struct sockaddr *) &s_ready, sizeof s_ready) != 0)
        dev_fail (DEV_FAILED, "cannot create the socket %s: %s", s_ready.sun_path, strerror (errno));
    return fd;
}

static bool s_hears_ready (int fd)
{
    char text[64] = "";
    return recv (fd, text, sizeof text - 1, 0) > 0 && strcmp (text, "READY=1") == 0;
}

/* The new daemon takes the next entry of s_daemons, but s_n_daemons counts it only when it is ready. */
bool children_start (const char *name, const char *log, const char *const *argv)
{
    ASSERT (s_n_daemons < DAEMONS_MAX);
    child_t *child = &s_daemons[s_n_daemons];
    if (child->messages) /* of a start that has failed */
        fclose (child->messages);

    int log_fd = open (log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    *child = (child_t){.name = name, .log = log, .messages = fopen (log, "re")};
    if (log_fd < 0 || !child->messages || fseek (child->messages, 0, SEEK_END) != 0)
        dev_fail (DEV_FAILED, "cannot open %s: %s", log, strerror (errno));
    child->start = ftell (child->messages);

    int notifications = s_open_notifications();
    child->pid = s_spawn (argv, log_fd, log_fd);
    close (log_fd);
    while (!s_hears_ready (notifications) && !s_has_ended (child))
        s_watch (notifications);

    close (notifications);
    if (child->pid != 0)
        s_n_daemons++;
    return child->pid != 0;
}

void children_fail_start (void)
{
    s_report_end (&s_daemons[s_n_daemons]);
}

json_t *children_ask (const char *const *argv)
{
    FILE *output = tmpfile();
    if (!output)
        dev_fail (DEV_FAILED, "cannot create a temporary file: %s", strerror (errno));
    child_t child = {.pid = s_spawn (argv, fileno (output), STDERR_FILENO)};
    while (!s_has_ended (&child))
        children_watch();

    rewind (output);
    json_t *answer = json_loadf (output, 0, NULL);
    fclose (output);
    return answer;
}
