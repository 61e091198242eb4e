/*
 * Who works with the agent: the loop, or a worker that has finished an item.
 *
 * One at a time, under the lock, which the loop gives up only to wait.  A worker that finds it free takes the
 * queue in itself, so that no thread has to be woken for an item that is done; one that finds it taken leaves
 * its item to the loop.  Workers never wait for the lock.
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
    TURNS_MAX = 4, /* a worker's own next item may wait meanwhile */
    POLL_MS = 60000,
    SILENCE_MS = 10000 /* of the coordinator, until it is reported */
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

/* What an RM's scan told about the RM itself. */
static void s_scanned (agentd_t *self, const work_done_t *done)
{
    char *last = self->last_errors[done->rm];
    bool good = done->status == WORK_OK;
    copy_text (last, TEXT_MAX + 1, good ? "" : done->error.text);
    bool refused = done->status == WORK_ERROR || (!good && done->error.code == TXC_ECONFIG);
    if (refused && done->op == WORK_RECOVER && config_bool (self->config, "agent/strict")) {
        report_line (REPORT_ERROR, NULL,
                     "resource manager %s is refused, and the agent ends because of strict = 1: %s",
                     self->served.items[done->rm].target.name, last);
        self->stop = self->refused = true;
    }
}

/* Another copy of its data has taken the place of the one before. */
static void s_compared (const agentd_t *self, const work_done_t *done)
{
    const char *name = self->served.items[done->rm].target.name;
    lost_count_t count;
    uint32_t n;
    agent_lost (self->agent, done->rm, &n, &count);
    if (done->status == WORK_LOST || done->status == WORK_RETRY)
        return; /* tried again */
    /* A plugin takes each comparison under the same identity for that of a restored state. */
    const char *which = count.repeated ? "the agent has compared this copy once more" : done->error.text;
    if (done->status != WORK_OK)
        report_line (
            REPORT_WARNING, NULL,
            "resource manager %s is another copy of its data, and may lack committed transactions: %s", name,
            done->error.text);
    else if (count.untold)
        report_line (REPORT_WARNING, NULL,
                     "resource manager %s is another copy of its data: %s; it may lack committed "
                     "transactions, but this agent remembers none to compare with",
                     name, which);
    else if (count.latest == 0)
        report_line (
            REPORT_NOTICE, NULL,
            "resource manager %s is another copy of its data: %s; no %scommit is lost among the last %u",
            name, which, count.lost + count.unsure > 0 ? "further " : "", count.compared);
    else
        report_line (REPORT_ERROR, NULL,
                     "resource manager %s is another copy of its data: %s; it lacks, or may lack, %u "
                     "committed transactions; run txctl lost %s",
                     name, which, count.latest, name);
}

static void s_results (agentd_t *self)
{
    for (item_t *item = done_queue_take (&self->queue), *next; item; item = next) {
        next = item->next;
        if (pool_finished (item->pool, item)) {
            if (item->done.op == WORK_RECOVER || item->done.op == WORK_SCAN)
                s_scanned (self, &item->done);
            if (item->done.op == WORK_LOCK_WAITS)
                agentd_name_waits (self, &item->done);
            agent_event_t event = {.type = AGENT_WORK_DONE, .done = &item->done};
            agentd_step (self, &event);
            if (item->done.op == WORK_COMPARE)
                s_compared (self, &item->done);
            if (item->done.op == WORK_EVIDENCE && item->done.error.code == TXC_HAZARD &&
                !item->work.one_phase)
                report_line (
                    REPORT_ERROR, &item->work.gtrid,
                    "resource manager %s: the decision was commit, but the branch may not be committed: %s",
                    self->served.items[item->done.rm].target.name, item->done.error.text);
        }
        item_destroy (&item);
    }
}

/* Only an operator ends this. */
static void s_tell_latch (const agentd_t *self)
{
    if (self->latched)
        report_line (REPORT_ERROR, NULL,
                     "the agent refuses the coordinator's log: it is older than what the agent has seen, for "
                     "example after a restore from a backup. Compare the databases, resolve the branches in "
                     "doubt, then run: txctl --agent %s accept-log",
                     net_endpoint (self->net, 0));
    else
        report_line (REPORT_NOTICE, NULL, "the agent accepts the coordinator's log");
}

/* A wrong address looks like a coordinator that is down. */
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

static void s_tell_manager (agentd_t *self)
{
    s_tell_silence (self);
    bool latched = agent_is_latched (self->agent);
    uint32_t up = 0;
    for (uint32_t i = 0; i < self->served.n; i++)
        up += agent_rm_is_up (self->agent, i);
    if (up == self->n_up && latched == self->latched)
        return;
    if (latched != self->latched) {
        self->latched = latched;
        s_tell_latch (self);
    }
    self->n_up = up;
    report_line (REPORT_INFO, NULL, "serving %u of %u resource managers", up, self->served.n);
    notify ("STATUS=%sserving %u of %u resource managers",
            latched ? "refusing the coordinator's log (see accept-log in txctl(8)); " : "", up,
            self->served.n);
}

/* Lets everything leave and takes in what there is, until nothing comes any more: behind the last sending
 * comes receiving, else the poll may miss what is there already (net/net.h).  True if it was given up
 * before that. */
static bool s_turn (agentd_t *self)
{
    bool any = true;
    for (int i = 0; any && i < TURNS_MAX; i++) {
        s_results (self);
        jfile_flush (self->journal);
        net_flush_due (self->net, self->now_ms);
        crash_sent();
        any = net_receive (self->net, agentd_received, self, FRAMES_A_TURN) > 0;
    }
    s_tell_manager (self);
    return any;
}

/* --- the loop's turn --------------------------------------------------------------------------- */

static void s_sooner (uint64_t *next, uint64_t due)
{
    if (due < *next)
        *next = due;
}

/* When the loop has to look at the clock again. */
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

/* Room for so many descriptors: the agent calls as many peers as there are participants of what it is in
 * doubt about. */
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
    bool failed = poll (polled, (nfds_t) n_all, timeout_ms) < 0; /* a signal: nothing is ready */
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

/* What was done may concern the loop, which polls meanwhile. */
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
