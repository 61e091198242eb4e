/* SPDX-License-Identifier: Apache-2.0 */
/* The main loop.  Each round passes all new events to the core, and then flushes the resulting messages and
 * log entries together. */
#include "config.h"

#include <poll.h>
#include <signal.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/redaction.h"

#include "core/paxos/paxos.h"
#include "core/protocol/agent_lease.h"
#include "daemon/report.h"
#include "net/roles.h"
#include "os/system.h"
#include "daemon/resources.h"
#include "txcoord/coord.h"

enum { FRAMES_A_ROUND = 256, IDLE_MS = 1000, RETRY_MS = 5, ADVERTISE_MS = 1000, BLOCKED_MS = 1000 };
enum { CONNECTIONS_MS = 200 }; /* between two checks of the sessions' connections */

/* --- events ----------------------------------------------------------------------------- */

/* Returns an agent's hello with only those resource managers that the keyring grants to this agent.  The
 * result is valid until the next call. */
static const msg_t *s_granted_hello (coord_t *self, const msg_t *message)
{
    static report_limit_t limit;
    static rm_entry_t entries[RMS_MAX];
    static msg_t granted;
    const principal_t *sender = net_sender (self->net);
    granted = *message;
    const char *ignored = sender ? role_limit_hello (sender, &granted, entries) : NULL;
    if (ignored) {
        self->denied++;
        report_limited (&limit, REPORT_WARNING, NULL,
                        "agent %s cannot serve %s: its line in the keyring lacks this name (rm=)",
                        sender->name, ignored);
    }
    return &granted;
}

/* A report of a mixed outcome goes into the log, whose texts every monitor can read.  The result is valid
 * until the next call. */
static const msg_t *s_report_without_values (const msg_t *message)
{
    static errinfo_t error;
    static msg_t report;
    char text[TEXT_MAX + 1];
    error = *message->error;
    copy_text (error.text, sizeof error.text, error_without_values (message->error, text));
    report = *message;
    report.error = &error;
    return &report;
}

static void s_handle_message (void *arg, const msg_t *message)
{
    static report_limit_t limit, outdated;
    coord_t *self = arg;
    /* The core refuses a relayed command.  No follower would pass one on. */
    if (message->type == MSG_ADMIN && message->relay.step == RELAY_NONE) {
        coord_admin (self, message);
        return;
    }
    if (coord_activity_notice (self, message))
        return;
    if (paxos_is_message (message->type) &&
        (message->relay.step != RELAY_NONE || !coord_peers_heard (self, message))) {
        self->refused++;
        return;
    }

    if (msg_is_outdated_keepalive (message))
        report_limited (
            &outdated, REPORT_WARNING, NULL,
            "the program \"%s\" is refused, because its library is older than txcoord 0.7: upgrade it",
            message->session_keepalive.client);
    else if (message->type == MSG_AGENT_HELLO)
        message = s_granted_hello (self, message);
    else if (message->type == MSG_MIXED_REPORT && message->error)
        message = s_report_without_values (message);
    int rc = coord_step (self, &(event_t){.type = EVENT_MESSAGE, .message = message});
    if (rc == TXC_OK)
        return;

    self->refused++;
    if (rc == TXC_EPERM)
        self->denied++;
    report_limited (&limit, REPORT_DEBUG, &message->gtrid, "%s dropped: %s", msg_name (message->type),
                    txc_strerror (rc));
}

/* The log has had no room for a while.  Operators and probes must still get answers, and all other senders
 * repeat their messages. */
static void s_message_while_blocked (void *arg, const msg_t *message)
{
    coord_t *self = arg;
    if (message->type == MSG_ADMIN && message->relay.step == RELAY_NONE)
        coord_admin (self, message);
    else
        self->refused++;
}

/* Tells the core which entries have become durable. */
static void s_tell_durable (coord_t *self)
{
    uint64_t durable = log_durable (self->log), number;
    if (coord_log_next_durable (self, durable, &number))
        coord_step (self, &(event_t){.type = EVENT_DURABLE, .number = number});
}

/* Takes the settings that can change at run time. */
static void s_configure (coord_t *self)
{
    self->checkpoint_size = (uint64_t) config_int (self->config, "log/checkpoint_size");
    report_level_t level = REPORT_INFO;
    const char *text =
        self->options.log_level ? self->options.log_level : config_string (self->config, "report/level");
    bool valid = report_level_parse (text, &level);
    ASSERT (valid); /* the option and the key were validated when they were read */
    report_set_level (level);
    report_set_format (config_string (self->config, "report/format"));
}

static bool s_grants (const void *net, uint64_t key, const char *rm)
{
    return net_grants (net, key, rm);
}

/* Tells the core which agents the keyring has. */
static void s_tell_keyring (coord_t *self)
{
    const keyring_t *keyring = net_keys (self->net);
    if (!keyring)
        return;

    blob_t *lines = keyring_export_agents (keyring);
    ASSERT (lines != NULL);
    event_t event = {
        .type = EVENT_KEYRING, .number = agent_keys_digest (lines), .grants = s_grants, .keyring = self->net};
    blob_destroy (&lines);
    coord_step (self, &event);
}

static void s_reload (coord_t *self)
{
    reload_begin (&self->reload);
    reload_files (&self->reload, self->config, self->net);
    s_configure (self);
    self->are_peers_current = false; /* connects to the replicas whose endpoints the keyring lacked */
    s_tell_keyring (self);
    reload_end (&self->reload);
}

static void s_handle_signals (coord_t *self)
{
    for (int number; (number = signals_next (self->signal_fd)) != 0;) {
        if (number == SIGHUP)
            s_reload (self);
        else if (self->stop_until_ms)
            self->hurry = true;
        else
            coord_stop_begin (self);
    }
}

/* If this replica leads and its endpoint has changed, proposes the new endpoint to the group.  A follower
 * with a new endpoint asks the leader to record it (paxos_join_tick). */
static void s_advertise (coord_t *self, const replica_status_t *status)
{
    if (!status->leading || !self->group.endpoint[0] || self->now_ms < self->advertise_due_ms)
        return;
    for (uint32_t i = 0; i < status->n_members; i++) {
        member_t me = status->members[i];
        if (me.id != self->group.id || strcmp (me.endpoint, self->group.endpoint) == 0)
            continue;
        self->advertise_due_ms = self->now_ms + ADVERTISE_MS;
        copy_text (me.endpoint, sizeof me.endpoint, self->group.endpoint);
        coord_step (self, &(event_t){.type = EVENT_MEMBER_MOVE, .member = &me});
    }
}

/* After a cut, the client lives on with another connection.  Its session's lease then tells its end. */
static bool s_is_closed (void *net, uint64_t route, bool has_key)
{
    return !(has_key && net_has_cut (net, route)) && net_is_closed (net, route);
}

static void s_check_connections (coord_t *self, const replica_status_t *status)
{
    if (self->now_ms < self->connections_due_ms)
        return;
    self->connections_due_ms = status->leading ? self->now_ms + CONNECTIONS_MS : 0;
    if (status->leading && !self->queue.waiting)
        coord_step (self, &(event_t){.type = EVENT_CONNECTIONS, .is_closed = s_is_closed, .net = self->net});
}

/* --- the rounds -------------------------------------------------------------------------- */

/* The log's size includes the latest checkpoint.  A new checkpoint waits until the log is twice as large as
 * the latest checkpoint.  So the cost of checkpoints grows with the new entries, and not with the state. */
static bool s_log_has_grown (const coord_t *self)
{
    uint64_t size = log_size (self->log);
    return size > self->checkpoint_size && size > 2 * self->latest_checkpoint_size;
}

/* Checks the log for failure and for lack of space, and starts a checkpoint when one is due.  A failure ends
 * the daemon.  That is safe, because no reply was sent for an entry that is not durable. */
static int s_check_log (coord_t *self, errinfo_t *error)
{
    int rc = log_error (self->log, error);
    if (rc)
        return rc;

    coord_log_retry (self);
    bool low = log_is_low (self->log);
    if (low != self->space_low) {
        self->space_low = low;
        report_line (low ? REPORT_ERROR : REPORT_NOTICE, NULL,
                     low ? "the log is almost full: new sessions and commits are refused; free space on its "
                           "disk, or raise log/max_segments"
                         : "the log has space again: new sessions and commits are accepted");
        coord_step (self, &(event_t){.type = EVENT_SPACE, .low = low});
    }

    uint64_t slot;
    if (coord_log_checkpointed (self, &slot))
        coord_step (self, &(event_t){.type = EVENT_CHECKPOINTED, .slot = slot});

    /* A running checkpoint is about to shrink the log, so the size counts only after that has ended. */
    if (log_is_checkpointing (self->log))
        return TXC_OK;

    if ((low && log_can_shrink (self->log)) || self->checkpoint_wanted || s_log_has_grown (self))
        rc = coord_log_checkpoint (self);
    if (rc == TXC_OK || rc == TXC_PENDING)
        return TXC_OK;
    int failed = log_error (self->log, error); /* prefer the log's own error, which names the file */
    return failed ? failed : error_set (error, rc, "cannot write a checkpoint: %s", txc_strerror (rc));
}

/* Returns how long the loop may sleep if nothing arrives. */
static int s_timeout_ms (const coord_t *self)
{
    uint64_t due_ms = replica_next_ms (self->replica), now_ms = clock_ms();
    if (net_next_ms (self->net) < due_ms)
        due_ms = net_next_ms (self->net);
    if (self->queue.waiting)
        due_ms = now_ms + RETRY_MS; /* the log has no room */
    if (self->watchdog_ms && self->watchdog_due_ms < due_ms)
        due_ms = self->watchdog_due_ms;
    if (self->connections_due_ms && self->connections_due_ms < due_ms)
        due_ms = self->connections_due_ms;
    if (due_ms <= now_ms)
        return 0;
    return due_ms - now_ms > IDLE_MS ? IDLE_MS : (int) (due_ms - now_ms);
}

/* True if the log has had no room for so long that the daemon must read its sockets again. */
static bool s_is_blocked (const coord_t *self)
{
    return self->queue.waiting && replica_disk_wait_ms (self->replica, self->now_ms) >= BLOCKED_MS;
}

/* Waits for messages, the log and signals.  If the log has no room, messages first stay unread in the
 * sockets. The sockets are then not polled, because they would end every wait at once. */
static void s_wait (coord_t *self, bool *log, bool *signals)
{
    int fds[] = {log_fd (self->log), self->signal_fd};
    bool readable[2] = {false, false};
    if (self->queue.waiting && !s_is_blocked (self)) {
        struct pollfd polled[] = {{.fd = fds[0], .events = POLLIN}, {.fd = fds[1], .events = POLLIN}};
        bool any = poll (polled, 2, s_timeout_ms (self)) > 0;
        for (int i = 0; i < 2; i++)
            readable[i] = any && polled[i].revents;
    } else
        net_poll (self->net, fds, readable, 2, s_timeout_ms (self));
    *log = readable[0];
    *signals = readable[1];
}

static int s_round (coord_t *self, errinfo_t *error)
{
    bool log, signals;
    s_wait (self, &log, &signals);
    self->now_ms = clock_ms();

    if (signals)
        s_handle_signals (self);
    if (self->watches_keyring && net_keyring_has_changed (self->net, self->now_ms))
        s_reload (self);
    if (log)
        s_tell_durable (self);
    if (!self->queue.waiting)
        net_receive (self->net, s_handle_message, self, FRAMES_A_ROUND);
    else if (s_is_blocked (self))
        net_receive (self->net, s_message_while_blocked, self, FRAMES_A_ROUND);

    if (replica_next_ms (self->replica) <= self->now_ms)
        coord_step (self, &(event_t){.type = EVENT_TICK});

    coord_admin_held (self);
    coord_removal_review (self);
    int rc = s_check_log (self, error);
    if (rc)
        return rc;

    /* Flush the network before the log, so that the messages travel to the other replicas while the log's
     * thread wakes up.  The disks of all replicas then work at the same time. */
    net_flush_due (self->net, self->now_ms);
    log_flush (self->log);
    crash_sent();
    memory_give_back (self->now_ms);
    resources_watch (self->net, self->now_ms);
    return TXC_OK;
}

/* True when --init has done its work: a single replica has become the leader, or a replica that joins or
 * founds a larger group has made the identity of its disk durable. */
static bool s_is_formatted (const coord_t *self, const replica_status_t *status)
{
    return status->leading || (status->n_members != 1 && self->queue.count == 0);
}

static const coord_t *s_running; /* for s_label */

static const char *s_label (const gtrid_t *gtrid)
{
    return replica_label (s_running->replica, gtrid);
}

int coord_loop_run (coord_t *self, bool only_formats, errinfo_t *error)
{
    replica_status_t status;
    s_running = self;
    report_set_label (s_label);
    s_configure (self);
    self->watches_keyring = config_bool (self->config, "coordinator/watch_keyring");

    replica_status (self->replica, &status);
    if (!only_formats)
        coord_peers_update (self, &status);
    coord_step (self, &(event_t){.type = EVENT_START});
    s_tell_keyring (self);
    log_flush (self->log);

    for (;;) {
        int rc = s_round (self, error);
        if (rc)
            return rc;
        replica_status (self->replica, &status);
        if (only_formats && s_is_formatted (self, &status))
            return TXC_OK;
        if (!only_formats) {
            coord_peers_update (self, &status);
            s_advertise (self, &status);
            s_check_connections (self, &status);
        }

        coord_report_state (self, &status);
        coord_activity_round (self, &status);
        if (coord_stop_is_over (self, &status))
            return TXC_OK;
    }
}
