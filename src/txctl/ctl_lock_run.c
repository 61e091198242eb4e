/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ctl_lock_run.c - lock run: a command that runs only while a lock is held.
 *
 * No process can catch SIGKILL or SIGSTOP, so there are two, and each one ends
 * the command if the other one dies:
 *
 *   txctl        the process that the user has started.  It passes signals on, and waits.
 *   the keeper   its child.  It holds the lock, runs the command, and releases the lock
 *                when the command and all its descendants have ended.
 *
 * The keeper has another name and another process group than txctl, so that a
 * signal to a name or to a group does not reach both.  Both are subreapers
 * (prctl(2)): a process that loses its parent stays their descendant.
 */
#include "config.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/output.h"
#include "os/system.h"
#include "cli/terminal.h"
#include "txctl/ctl.h"

enum {
    LOOK_MS = 20,     /* how often the state of the lock is read; this sends no message */
    GRACE_MS = 2000,  /* from the first signal to the command until SIGKILL */
    RELEASE_S = 2,    /* how long no signal interrupts the release of the lock */
    DEPTH_MAX = 4096, /* of a search for ancestors: reused process numbers could lead it in circles */
    BY_SIGNAL = 128   /* plus the signal: an exit status, as in a shell */
};

/* The keeper's facts about txctl. */
typedef struct s_origin {
    pid_t pid, group;
    sigset_t signals; /* that txctl passes on, and SIGCHLD */
    sigset_t before;  /* the mask with which txctl was started */
    bool is_gone;     /* the keeper has noticed its death */
} s_origin_t;

/* The command and its descendants. */
typedef struct s_job {
    pid_t pid;        /* of the command; 0: it has ended */
    int status;       /* of the command, as waitpid reports it */
    uint64_t kill_ms; /* 0: the job was not told to end */
} s_job_t;

/* --- processes ------------------------------------------------------------------------------ */

/* Returns the parent of a process, or 0 if the process is gone. */
static pid_t s_parent_of (pid_t pid)
{
    char path[32], line[256] = "";
    int parent = 0;
    snprintf (path, sizeof path, "/proc/%d/stat", (int) pid);
    FILE *file = fopen (path, "re");
    if (!file)
        return 0;

    line[fread (line, 1, sizeof line - 1, file)] = '\0';
    fclose (file);
    const char *name_end = strrchr (line, ')'); /* the name can have any characters */

    return name_end && sscanf (name_end, ") %*c %d", &parent) == 1 ? parent : 0;
}

static bool s_is_descendant (pid_t pid)
{
    for (int depth = 0; pid > 0 && depth < DEPTH_MAX; depth++)
        if ((pid = s_parent_of (pid)) == getpid())
            return true;
    return false;
}

/* A process group would not do: a shell with job control, timeout(1) and daemons leave it. */
static void s_signal_descendants (int number)
{
    DIR *directory = opendir ("/proc");
    if (!directory)
        return;

    for (const struct dirent *entry; (entry = readdir (directory));) {
        pid_t pid = (pid_t) strtol (entry->d_name, NULL, 10);
        if (s_is_descendant (pid))
            kill (pid, number);
    }
    closedir (directory);
}

/* Collects the children that have ended.  True if no descendant is left. */
static bool s_collect (s_job_t *job)
{
    int status;
    pid_t pid;
    while ((pid = waitpid (-1, &status, WNOHANG)) > 0) {
        if (pid != job->pid)
            continue;
        job->pid = 0;
        job->status = status;
    }
    return pid < 0;
}

static ctl_status_t s_exit_status (int status)
{
    return (ctl_status_t) (WIFEXITED (status) ? WEXITSTATUS (status) : BY_SIGNAL + WTERMSIG (status));
}

/* Waits for at most LOOK_MS, or until a child has ended.  Returns the signal that was received, or 0. */
static int s_await_signal (const sigset_t *signals)
{
    int number = sigtimedwait (signals, NULL, &(struct timespec){.tv_nsec = LOOK_MS * 1000000L});
    return number > 0 && number != SIGCHLD ? number : 0;
}

/* --- the keeper ----------------------------------------------------------------------------- */

/* The same as s_await_signal.  The death of txctl counts as one SIGTERM. */
static int s_await_order (s_origin_t *origin)
{
    if (origin->is_gone || getppid() == origin->pid)
        return s_await_signal (&origin->signals);
    origin->is_gone = true;
    return SIGTERM;
}

/* In the child.  The command is killed if the keeper dies, because nobody renews the lock then. */
[[noreturn]] static void s_exec (pid_t parent, const char *name, uint64_t sequencer, char **command)
{
    char text[24];
    snprintf (text, sizeof text, "%" PRIu64, sequencer);
    if (prctl (PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
        setenv ("TXCOORD_LOCK", name, 1) == 0 && setenv ("TXCOORD_SEQUENCER", text, 1) == 0)
        execvp (command[0], command);
    int reason = errno;
    tool_print (stderr, "txctl: %s: %s\n", command[0], strerror (reason));
    _exit (reason == ENOENT ? CTL_NO_COMMAND : CTL_CANNOT_RUN);
}

/* Returns the process of the command, or -1. */
static pid_t s_start (const s_origin_t *origin, const char *name, uint64_t sequencer, char **command)
{
    pid_t keeper = getpid(), pid = fork();
    if (pid == 0) {
        /* Only the process group of txctl can read from the terminal. */
        setpgid (0, isatty (STDIN_FILENO) ? origin->group : 0);
        pthread_sigmask (SIG_SETMASK, &origin->before, NULL);
        s_exec (keeper, name, sequencer, command);
    }

    if (pid < 0)
        perror ("txctl: fork");
    return pid;
}

static void s_tell_to_end (s_job_t *job, int number)
{
    s_signal_descendants (number);
    if (!job->kill_ms)
        job->kill_ms = clock_ms() + GRACE_MS;
}

/* Waits until the whole job has ended.  False: the lock was not held for all this time. */
static bool s_supervise (s_origin_t *origin, s_job_t *job, txc_lock_t *lock)
{
    bool held = true;
    for (bool ended = false; !ended;) {
        int number = s_await_order (origin);
        if (number)
            s_tell_to_end (job, number);
        ended = s_collect (job);

        if (held && txc_lock_state (lock) != TXC_LOCK_HELD) {
            held = false;
            s_tell_to_end (job, SIGTERM);
        }

        bool has_leftovers = !job->pid && !ended;
        if (has_leftovers && !job->kill_ms)
            s_tell_to_end (job, SIGTERM);

        if (job->kill_ms && clock_ms() >= job->kill_ms)
            s_signal_descendants (SIGKILL);
    }
    return held;
}

static ctl_status_t s_lost (const char *name, const char *consequence)
{
    return ctl_fail (CTL_LOCK_LOST, "the lock %s may have been lost: %s", name, consequence);
}

static ctl_status_t s_run (const ctl_options_t *options, s_origin_t *origin, txc_lock_t *lock,
                           const char *name, char **command)
{
    if (txc_lock_await (lock, TXC_LOCK_UNCERTAIN, options->timeout_ms) != TXC_LOCK_HELD)
        return s_lost (name, "the command was not started");

    s_job_t job = {.pid = s_start (origin, name, txc_lock_sequencer (lock), command)};
    if (job.pid < 0)
        return CTL_CANNOT_RUN;

    if (s_supervise (origin, &job, lock))
        return s_exit_status (job.status);
    return s_lost (name, "the command was terminated, unless it had ended");
}

/* The wait for the lock, in a thread of its own. */
typedef struct s_request {
    const ctl_options_t *options;
    txc_client_t *client;
    const char *name;
    txc_lock_t *lock;
    ctl_status_t status;
    atomic_bool done;
} s_request_t;

static void *s_acquire (void *arg)
{
    s_request_t *self = arg;
    int rc = txc_lock_acquire (self->client, self->name, self->options->shared ? TXC_SHARED : 0,
                               self->options->wait_ms, &self->lock);
    if (rc == TXC_OK)
        self->status = CTL_OK;
    else
        self->status = ctl_library_told (rc);
    if (rc == TXC_ELOCKED)
        self->status = CTL_NOT_FREE;

    /* The signal wakes the keeper's main thread, which waits in sigtimedwait. */
    self->done = true;
    kill (getpid(), SIGCHLD);
    return NULL;
}

/* A signal ends the wait, so that the request does not keep its place in the queue for a whole lease. */
static ctl_status_t s_await (s_request_t *request, s_origin_t *origin)
{
    pthread_t thread;
    int ended_by = 0, rc = pthread_create (&thread, NULL, s_acquire, request);
    if (rc != 0)
        return ctl_fail (CTL_CANNOT_RUN, "cannot start a thread: %s", strerror (rc));

    while (!request->done) {
        int number = s_await_order (origin);
        if (number)
            ended_by = number;
        if (ended_by)
            txc_client_interrupt (request->client, thread);
    }
    pthread_join (thread, NULL);
    return ended_by ? (ctl_status_t) (BY_SIGNAL + ended_by) : request->status;
}

static void *s_unblock_later (void *signals)
{
    sleep (RELEASE_S);
    pthread_sigmask (SIG_UNBLOCK, signals, NULL);
    pause(); /* the signals have no handlers, so they end the process */
    return NULL;
}

/* The release may wait long for a leader, so a signal must be able to end the keeper.  But not at once:
 * Ctrl-C can end the command before txctl has passed the signal on, and the lock would then stay for a whole
 * lease. */
static void s_allow_signals_soon (const s_origin_t *origin)
{
    static sigset_t signals; /* the thread lives longer than origin */
    pthread_t thread;
    signals = origin->signals;
    if (pthread_create (&thread, NULL, s_unblock_later, &signals) == 0)
        pthread_detach (thread);
}

/* The life of the keeper: it waits for the lock, runs the command, and releases the lock. */
static ctl_status_t s_keep (const ctl_options_t *options, s_origin_t *origin, const char *name,
                            char **command)
{
    sigset_t all;
    sigfillset (&all);
    pthread_sigmask (SIG_BLOCK, &all, NULL);
    setpgid (0, 0);
    prctl (PR_SET_NAME, "lock-keeper");
    prctl (PR_SET_CHILD_SUBREAPER, 1);

    tool_progress_start ("waiting for the lock");
    s_request_t request = {.options = options, .client = ctl_client (options), .name = name};
    if (!request.client)
        return ctl_library_told (txc_last_error().code);

    ctl_status_t status = s_await (&request, origin);
    tool_progress_stop();
    if (status == CTL_OK)
        status = s_run (options, origin, request.lock, name, command);

    s_allow_signals_soon (origin);
    txc_lock_release (&request.lock); /* if this fails, the lock ends with the session */
    txc_client_destroy (&request.client);
    return status;
}

/* --- txctl ---------------------------------------------------------------------------------- */

/* A signal that the caller ignores, as nohup does, stays ignored. */
static void s_block_signals (s_origin_t *origin)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    struct sigaction action;
    signal (SIGCHLD, SIG_DFL);
    sigemptyset (&origin->signals);
    sigaddset (&origin->signals, SIGCHLD);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        if (sigaction (numbers[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN)
            sigaddset (&origin->signals, numbers[i]);
    pthread_sigmask (SIG_BLOCK, &origin->signals, &origin->before);
}

/* Passes signals on until the keeper has ended, and returns its status as waitpid does. */
static int s_watch_keeper (const s_origin_t *origin, pid_t keeper)
{
    for (;;) {
        int status, number = sigwaitinfo (&origin->signals, NULL);
        if (number > 0 && number != SIGCHLD)
            kill (keeper, number);
        if (waitpid (keeper, &status, WNOHANG | WUNTRACED) != keeper)
            continue;
        if (!WIFSTOPPED (status))
            return status;
        kill (keeper, SIGCONT); /* a paused keeper would lose the lock while the job runs */
    }
}

/* Nobody renews the lock of a dead keeper, so the job gets no time to end by itself. */
static void s_kill_orphans (const s_origin_t *origin)
{
    for (s_job_t job = {0}; !s_collect (&job); s_await_signal (&origin->signals))
        s_signal_descendants (SIGKILL);
}

ctl_status_t ctl_lock_run (const ctl_options_t *options, const char *name, char **command)
{
    s_origin_t origin = {.pid = getpid(), .group = getpgrp()};
    if (s_parent_of (origin.pid) != getppid() || prctl (PR_SET_CHILD_SUBREAPER, 1) != 0)
        return ctl_fail (CTL_CANNOT_RUN, "lock run cannot follow the processes of its command: mount /proc");

    s_block_signals (&origin);
    pid_t keeper = fork();
    if (keeper == 0)
        return s_keep (options, &origin, name, command);
    if (keeper < 0) {
        perror ("txctl: fork");
        return CTL_CANNOT_RUN;
    }

    int status = s_watch_keeper (&origin, keeper);
    if (WIFSIGNALED (status))
        s_kill_orphans (&origin);
    return s_exit_status (status);
}
