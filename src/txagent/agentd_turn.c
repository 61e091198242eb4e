/*
 * agentd_turn.c - one turn of the thread that has the agent's mutex.
 *
 * The loop releases the mutex only while it polls.  A worker that has finished an item and finds the mutex
 * free takes a turn itself, so that no thread must be woken.  If the mutex is taken, the worker leaves its
 * item to the loop.  A worker never waits for the mutex.
 */
#include "config.h"

#include <errno.h>
#include <poll.h>

#include "base/check.h"
#include "base/mem.h"
#include "daemon/notify.h"
#include "daemon/report.h"
#include "daemon/system.h"
#include "txagent/agentd.h"

enum {
    FRAMES_A_TURN = 256,
    TURNS_MAX = 4, /* few, because a worker's own next item may be waiting */
    POLL_MS = 60000,
    SILENCE_MS = 10000 /* a coordinator that is silent for this time is reported */
};

void agentd_init_turns (agentd_t *self)
{
    int rc = pthread_mutex_init (&self->lock, NULL);
    rc = rc ? rc : pthread_mutex_lock (&self->lock);
    ASSERT (rc == 0);
}

void agentd_fini_turns (agentd_t *self)
{
    pthread_mutex_unlock (&self->lock);
    pthread_mutex_destroy (&self->lock);
}

/* --- a turn ----------------------------------------------------------------------------------------- */

/* With strict = 1, the agent ends if only an operator can make a database usable at the start.  A database
 * that is down is no such reason, nor is the lock of another agent. */
static void s_be_strict (agentd_t *self, const served_t *rm, const work_done_t *done)
{
    if (self->refused || rm->watch.was_attached || !config_bool (self->config, "agent/strict"))
        return;
    if (done->status == WORK_OK || done->error.code != TXC_ECONFIG)
        return;
    report_line (REPORT_ERROR, NULL,
                 "resource manager %s is refused, and the agent ends because of strict = 1: %s",
                 rm->target.name, done->error.text);
    self->stop = self->refused = true;
}

static void s_tell_core (agentd_t *self, item_t *item)
{
    served_t *rm = &self->served.items[item->done.id.rm];
    uint8_t op = item->done.op;
    if (op == WORK_RECOVER || op == WORK_SCAN || op == WORK_SWEEP)
        watch_result (&rm->watch, item);
    if (op == WORK_RECOVER)
        s_be_strict (self, rm, &item->done);
    agentd_step (self, &(agent_event_t){.type = AGENT_WORK_DONE, .done = &item->done});
}

static void s_results (agentd_t *self)
{
    for (item_t *item = done_queue_take (&self->queue), *next; item; item = next) {
        next = item->next;
        bool is_awaited = pool_finished (item->pool, item);
        if (is_awaited && item->purpose == ITEM_FOREIGN)
            agentd_foreign_finished (self, item);
        else if (is_awaited)
            s_tell_core (self, item);
        item_destroy (&item);
    }
}

/* The warning names the address, because a wrong address looks like a coordinator that is down. */
static void s_tell_silence (agentd_t *self)
{
    bool silent = agent_silent_ms (self->agent) >= SILENCE_MS;
    if (silent == self->told_silent)
        return;
    self->told_silent = silent;
    if (!silent) {
        report_line (REPORT_NOTICE, NULL, "the coordinator answers again");
        return;
    }
    const char *endpoint = config_nth (self->config, "agent/coordinator", 0);
    report_line (REPORT_WARNING, NULL,
                 "no coordinator that leads has answered for %d s: check that it is running, and that "
                 "agent/coordinator (%s%s) is its address",
                 SILENCE_MS / 1000, endpoint,
                 config_nth (self->config, "agent/coordinator", 1) ? ", ..." : "");
}

/* Tells the log and the service manager what has changed in this turn. */
static void s_tell_changes (agentd_t *self)
{
    s_tell_silence (self);
    uint32_t up = 0;
    for (uint32_t i = 0; i < self->served.n; i++) {
        database_view_t view;
        agent_database (self->agent, i, &view);
        watch_view (&self->served.items[i].watch, &view);
        up += agent_rm_is_up (self->agent, i);
    }
    if (up == self->n_up)
        return;
    self->n_up = up;
    report_line (REPORT_INFO, NULL, "serving %u of %u resource managers", up, self->served.n);
    notify ("STATUS=serving %u of %u resource managers", up, self->served.n);
}

/* Sends and receives until nothing more comes.  The last action must be to receive, or poll can miss a
 * message that is already there (net/net.h).  Returns true if the turn has ended early. */
static bool s_turn (agentd_t *self)
{
    bool any = true;
    for (int i = 0; any && i < TURNS_MAX; i++) {
        s_results (self);
        if (self->journal)
            jfile_flush (self->journal);
        net_flush_due (self->net, self->now_ms);
        crash_sent();
        any = net_receive (self->net, agentd_received, self, FRAMES_A_TURN) > 0;
    }
    s_tell_changes (self);
    return any;
}

/* --- the loop's turn --------------------------------------------------------------------------- */

static void s_sooner (uint64_t *next, uint64_t due)
{
    if (due < *next)
        *next = due;
}

/* Returns the time of the next timer. */
static uint64_t s_next_ms (const agentd_t *self)
{
    uint64_t next = agent_next_ms (self->agent);
    s_sooner (&next, net_next_ms (self->net));
    for (uint32_t i = 0; i < self->served.n; i++)
        s_sooner (&next, pool_next_ms (self->served.items[i].pool));
    if (self->watchdog_ms)
        s_sooner (&next, self->watchdog_due_ms);
    if (self->drain_until_ms)
        s_sooner (&next, self->drain_until_ms);
    return next;
}

static int s_timeout_ms (const agentd_t *self)
{
    uint64_t now = clock_ms(), until = self->poll_until_ms;
    if (self->unfinished || until <= now)
        return 0;
    return until - now < POLL_MS ? (int) (until - now) : POLL_MS;
}

void agentd_turn (agentd_t *self)
{
    self->unfinished = s_turn (self);
}

/* Returns an array for n descriptors.  Their number grows with the connections to other agents. */
static struct pollfd *s_polled (agentd_t *self, size_t n)
{
    if (n > self->polled_room) {
        self->polled_room = 2 * n;
        self->polled = mem_realloc (self->polled, self->polled_room * sizeof *self->polled);
    }
    return self->polled;
}

void agentd_poll (agentd_t *self, const int *fds, bool *readable, size_t n)
{
    struct pollfd *polled = s_polled (self, 1 + n + net_n_fds (self->net));
    polled[0] = (struct pollfd){.fd = self->queue.fd, .events = POLLIN};
    for (size_t i = 0; i < n; i++)
        polled[1 + i] = (struct pollfd){.fd = fds[i], .events = POLLIN};
    size_t n_all = 1 + n + net_fds (self->net, polled + 1 + n, self->polled_room - 1 - n);
    self->poll_until_ms = s_next_ms (self);
    self->poll_version = agentd_calls_version (self);
    int timeout_ms = s_timeout_ms (self);
    pthread_mutex_unlock (&self->lock);
    bool failed = poll (polled, (nfds_t) n_all, timeout_ms) < 0; /* a signal has interrupted it */
    pthread_mutex_lock (&self->lock);
    self->now_ms = clock_ms();
    for (size_t i = 0; i < n; i++)
        readable[i] = !failed && polled[1 + i].revents;
    if (failed)
        return;
    net_polled (self->net, polled + 1 + n, n_all - 1 - n);
    if (polled[0].revents)
        done_queue_clear (&self->queue);
}

/* --- a worker's turn ----------------------------------------------------------------------------- */

/* True if a worker's turn has changed what the loop is polling for. */
static bool s_concerns_loop (const agentd_t *self)
{
    return self->stop || self->drain_until_ms || self->poll_version != agentd_calls_version (self) ||
           s_next_ms (self) < self->poll_until_ms;
}

bool agentd_try_turn (void *arg)
{
    agentd_t *self = arg;
    if (pthread_mutex_trylock (&self->lock) != 0)
        return false;
    self->now_ms = clock_ms();
    bool unfinished = s_turn (self);
    bool wake = unfinished || s_concerns_loop (self);
    pthread_mutex_unlock (&self->lock);
    if (wake)
        done_queue_wake (&self->queue);
    return true;
}
