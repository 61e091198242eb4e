/* ctl_lock_run.c - lock run: a command that runs only while a lock is held. */
#include "config.h"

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

#include "daemon/system.h"
#include "txctl/ctl.h"

enum {
    LOOK_MS = 20,    /* how often the state of the lock is read; this sends no message */
    GRACE_MS = 2000, /* from the first signal to the command until SIGKILL */
    BY_SIGNAL = 128  /* plus the signal: an exit status, as in a shell */
};

typedef struct s_child {
    pid_t pid;
    bool has_group;   /* it leads a process group, so that its own children get the signals, too */
    uint64_t kill_ms; /* 0: it was not told to end */
    sigset_t signals; /* that this process waits for */
    sigset_t before;  /* the mask with which it was started */
} s_child_t;

/* A signal that the caller ignores, as nohup does, stays ignored. */
static void s_block_signals (sigset_t *signals, sigset_t *before)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    struct sigaction action;
    signal (SIGCHLD, SIG_DFL);
    sigemptyset (signals);
    sigaddset (signals, SIGCHLD);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        if (sigaction (numbers[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN)
            sigaddset (signals, numbers[i]);
    pthread_sigmask (SIG_BLOCK, signals, before);
}

/* In the child.  The command is killed if txctl dies, because nobody renews the lock then. */
static _Noreturn void s_exec (pid_t parent, const char *name, uint64_t sequencer, char **command)
{
    char text[24];
    snprintf (text, sizeof text, "%" PRIu64, sequencer);
    if (prctl (PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
        setenv ("TXCOORD_LOCK", name, 1) == 0 && setenv ("TXCOORD_SEQUENCER", text, 1) == 0)
        execvp (command[0], command);
    int reason = errno;
    fprintf (stderr, "txctl: %s: %s\n", command[0], strerror (reason));
    _exit (reason == ENOENT ? CTL_NO_COMMAND : CTL_CANNOT_RUN);
}

static bool s_start (s_child_t *child, const char *name, uint64_t sequencer, char **command)
{
    pid_t parent = getpid();
    child->has_group = !isatty (STDIN_FILENO); /* another group could not read from the terminal */
    child->pid = fork();
    if (child->pid >= 0 && child->has_group) /* in both processes: either can run first */
        setpgid (child->pid, child->pid);
    if (child->pid == 0) {
        pthread_sigmask (SIG_SETMASK, &child->before, NULL);
        s_exec (parent, name, sequencer, command);
    }
    if (child->pid < 0)
        perror ("txctl: fork");
    return child->pid > 0;
}

static void s_signal (s_child_t *child, int number)
{
    kill (child->has_group ? -child->pid : child->pid, number);
    if (!child->kill_ms)
        child->kill_ms = clock_ms() + GRACE_MS;
}

/* Leaves the child as a zombie, so that no other process can get its number. */
static bool s_has_ended (const s_child_t *child)
{
    siginfo_t info = {0};
    return waitid (P_PID, (id_t) child->pid, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid != 0;
}

/* Waits until the command has ended.  False: the lock was not held for all this time. */
static bool s_supervise (s_child_t *child, txc_lock_t *lock)
{
    bool held = true;
    for (bool ended = false; !ended;) {
        int number = sigtimedwait (&child->signals, NULL, &(struct timespec){.tv_nsec = LOOK_MS * 1000000L});
        if (number > 0 && number != SIGCHLD)
            s_signal (child, number);
        ended = s_has_ended (child);
        if (held && txc_lock_state (lock) != TXC_LOCK_HELD) {
            held = false;
            s_signal (child, SIGTERM);
        }
        if (child->kill_ms && (ended || clock_ms() >= child->kill_ms)) /* ended: the rest of its group */
            s_signal (child, SIGKILL);
    }
    return held;
}

static ctl_status_t s_lost (const char *name, const char *consequence)
{
    fprintf (stderr, "txctl: the lock %s may have been lost: %s\n", name, consequence);
    return CTL_LOCK_LOST;
}

static ctl_status_t s_run (const ctl_options_t *options, s_child_t child, txc_lock_t *lock, const char *name,
                           char **command)
{
    int status = 0;
    if (txc_lock_await (lock, TXC_LOCK_UNCERTAIN, options->timeout_ms) != TXC_LOCK_HELD)
        return s_lost (name, "the command was not started");
    if (!s_start (&child, name, txc_lock_sequencer (lock), command))
        return CTL_CANNOT_RUN;
    bool held = s_supervise (&child, lock);
    waitpid (child.pid, &status, 0);
    if (held)
        return (ctl_status_t) (WIFEXITED (status) ? WEXITSTATUS (status) : BY_SIGNAL + WTERMSIG (status));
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
    self->status = rc == TXC_OK ? CTL_OK : ctl_library_told (rc);
    self->status = rc == TXC_ELOCKED ? CTL_NOT_FREE : self->status;
    self->done = true;
    kill (getpid(), SIGCHLD);
    return NULL;
}

/* A signal ends the wait, so that the request does not keep its place in the queue for a whole lease. */
static ctl_status_t s_await (s_request_t *request, const sigset_t *signals)
{
    pthread_t thread;
    int ended_by = 0, rc = pthread_create (&thread, NULL, s_acquire, request);
    if (rc != 0) {
        fprintf (stderr, "txctl: cannot start a thread: %s\n", strerror (rc));
        return CTL_CANNOT_RUN;
    }
    while (!request->done) {
        int number = sigtimedwait (signals, NULL, &(struct timespec){.tv_nsec = LOOK_MS * 1000000L});
        ended_by = number > 0 && number != SIGCHLD ? number : ended_by;
        if (ended_by)
            txc_client_interrupt (request->client, thread);
    }
    pthread_join (thread, NULL);
    return ended_by ? (ctl_status_t) (BY_SIGNAL + ended_by) : request->status;
}

ctl_status_t ctl_lock_run (const ctl_options_t *options, const char *name, char **command)
{
    s_request_t request = {.options = options, .client = ctl_client (options), .name = name};
    s_child_t child = {0};
    if (!request.client)
        return ctl_library_told (txc_last_error().code);
    s_block_signals (&child.signals, &child.before);
    ctl_status_t status = s_await (&request, &child.signals);
    if (status == CTL_OK)
        status = s_run (options, child, request.lock, name, command);
    pthread_sigmask (SIG_UNBLOCK, &child.signals, NULL); /* the release may wait long for a leader */
    txc_lock_release (&request.lock);                    /* if this fails, the lock ends with the session */
    txc_client_destroy (&request.client);
    return status;
}
