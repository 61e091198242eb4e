/* SPDX-License-Identifier: Apache-2.0 */
/* Reports that operators get without asking: lines in the system log, and the status for the service
 * manager. */
#include "config.h"

#include <inttypes.h>

#include "base/duration.h"
#include "core/paxos/paxos.h"
#include "daemon/notify.h"
#include "daemon/report.h"
#include "txcoord/coord.h"
#include "wire/codec.h"

enum {
    STATUS_MS = 5000,
    WAIT_MS = 5000 /* commits and agents that take longer are reported */
};

void coord_report_entry (const entry_t *entry)
{
    rec_t record;
    bool is_notable = entry->kind == REC_HEURISTIC || entry->kind == REC_AGENT || entry->kind == REC_COPY;
    if (!is_notable && !report_is_on (REPORT_DEBUG))
        return;
    if (!entry->size || !record_codec.decode (entry->bytes, entry->size, &record))
        return;

    if (record.type == REC_HEURISTIC)
        report_line (REPORT_WARNING, &record.gtrid, "heuristic outcome of the branch at %s: %s (%s)",
                     record.rm, heur_name (record.heuristic.heur), record.heuristic.text);
    else if (record.type == REC_AGENT && record.agent.name[0])
        report_line (REPORT_NOTICE, NULL, "agent %s is chosen to serve %s", record.agent.name, record.rm);
    else if (record.type == REC_COPY && record.copy.name[0])
        report_line (
            REPORT_ERROR, NULL,
            "%s has two writable copies: agent %s has reached one that is not served; see txctl status",
            record.rm, record.copy.name);
    else
        report_line (REPORT_DEBUG, &record.gtrid, "slot %" PRIu64 ": %s %s", entry->slot,
                     entry_form_name (entry->form), rec_name (record.type));
}

void coord_report_message (const msg_t *message)
{
    static report_limit_t refused, rejected, foreign, heuristic;
    static const char *const reasons[] = {[HANDOVER_REQUESTED] = "this was requested",
                                          [HANDOVER_SPACE] = "the log of this replica is almost full",
                                          [HANDOVER_DISK] = "the disk of this replica has stalled"};
    if (message->type == MSG_PAXOS_TRANSFER)
        report_line (REPORT_NOTICE, NULL, "handing leadership over to replica %" PRIu32 ": %s",
                     (uint32_t) message->route, reasons[message->paxos.transfer.reason]);
    if (message->type == MSG_SWEEP && message->error)
        report_limited (&rejected, REPORT_ERROR, NULL, "%s; see txctl status", message->error->text);
    if (message->type == MSG_AGENT_WELCOME && message->agent_welcome.code != TXC_OK)
        report_limited (&refused, REPORT_WARNING, NULL, "agent %s is refused: %s",
                        message->agent_welcome.agent,
                        message->error ? message->error->text : txc_strerror (message->agent_welcome.code));

    if (message->type == MSG_INQUIRY_PENDING && message->inquiry_pending.code == TXC_EFOREIGN)
        report_limited (&foreign, REPORT_WARNING, &message->gtrid,
                        "a prepared branch at %s belongs to a session that this log never opened; it stays "
                        "prepared until an operator resolves it",
                        message->rm);

    if (message->type == MSG_OUTCOME &&
        (message->outcome.code == TXC_MIXED || message->outcome.code == TXC_HAZARD))
        report_limited (&heuristic, REPORT_WARNING, &message->gtrid, "%s",
                        txc_strerror (message->outcome.code));
}

/* Logs each change of the leader or of the epoch. */
static void s_report_leader (coord_t *self, const replica_status_t *status)
{
    /* A replica that has been elected counts as the leader only when it has begun to lead. */
    uint32_t leader = status->leader;
    if (status->leading)
        leader = status->id;
    else if (leader == status->id)
        leader = 0;

    bool same_epoch = epoch_compare (self->told_epoch, status->epoch) == 0;
    if (leader == self->told_leader && (same_epoch || !leader))
        return;

    self->told_leader = leader;
    self->told_epoch = status->epoch;
    if (status->leading)
        report_line (REPORT_NOTICE, NULL,
                     "replica %u leads cluster %016" PRIx64 " in epoch %" PRIu64
                     ".%u: %u sessions, %u recorded outcomes",
                     status->id, status->cluster, status->epoch.round, status->epoch.replica,
                     status->sessions, status->outcomes);
    else if (leader)
        report_line (REPORT_NOTICE, NULL, "replica %u follows replica %u", status->id, leader);
    else
        report_line (REPORT_NOTICE, NULL, "replica %u knows no leader", status->id);
}

/* True if a wait of this length should be reported now.  A wait is reported after WAIT_MS, and again each
 * time that its length has doubled. */
static bool s_is_due (uint64_t lasts_ms)
{
    uint64_t mark = WAIT_MS;
    while (mark <= lasts_ms / 2)
        mark *= 2;

    /* The waits are looked at every STATUS_MS, so exactly one look falls into about this span. */
    return lasts_ms >= mark && lasts_ms - mark <= STATUS_MS + 1000;
}

static bool s_report_waiting (void *unused, const gtx_view_t *view)
{
    static report_limit_t limit;
    char text[2 * TEXT_MAX], age[DURATION_SIZE];
    (void) unused;

    for (uint32_t i = 0; s_is_due (view->age_ms) && i < view->n_branches; i++) {
        gtx_branch_explain (&view->branches[i], text, sizeof text);
        if (text[0])
            report_limited (&limit, REPORT_WARNING, &view->gtrid, "the transaction has waited %s for %s: %s",
                            duration_format (view->age_ms, age), view->branches[i].rm, text);
    }
    return true;
}

static void s_report_agents (const coord_t *self)
{
    static rm_entry_t entries[AGENTS_MAX];
    static report_limit_t limit;
    char since[DURATION_SIZE];
    uint32_t count = replica_agents (self->replica, entries, AGENTS_MAX);
    for (uint32_t i = 0; i < count; i++)
        if (s_is_due (entries[i].silent_ms))
            report_limited (&limit, REPORT_WARNING, NULL, "agent %s at %s has been unreachable for %s",
                            entries[i].agent, entries[i].endpoint,
                            duration_format (entries[i].silent_ms, since));
}

static const char *s_state_text (const coord_t *self, const replica_status_t *status)
{
    if (self->stop_until_ms)
        return "stopping";
    if (status->leading)
        return "leading";
    if (status->n_members == 1)
        return "starting";
    if (!status->voter)
        return "not a member";
    return self->told_leader ? "following" : "looking for a leader";
}

void coord_report_state (coord_t *self, const replica_status_t *status)
{
    s_report_leader (self, status);

    /* A replica of a group reports readiness without waiting for a leader, because the other replicas may be
     * started only after this one is ready.  The configuration can name a group, and so can the log of a
     * single coordinator that others have joined. */
    if (!self->ready && (status->leading || self->group.n_members > 0 || status->n_members > 1)) {
        self->ready = true;
        notify ("READY=1");
    }

    if (self->now_ms >= self->status_due_ms) {
        self->status_due_ms = self->now_ms + STATUS_MS;
        if (status->leading) {
            replica_each_running (self->replica, WAIT_MS, s_report_waiting, NULL);
            s_report_agents (self);
        }
        notify ("STATUS=%s; %u agents, %u sessions, %u transactions", s_state_text (self, status),
                status->agents, status->sessions, status->transactions);
    }

    if (self->watchdog_ms && self->now_ms >= self->watchdog_due_ms) {
        self->watchdog_due_ms = self->now_ms + self->watchdog_ms;
        notify ("WATCHDOG=1");
    }
}
