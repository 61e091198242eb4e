/* SPDX-License-Identifier: Apache-2.0 */
/* The orderly stop of the daemon.
 *
 * The leader of a group first hands leadership over, so that the others need not wait for an election
 * time-out.  The successor continues the running transactions.  If there is no successor, the leader refuses
 * new transactions and lets the running ones end. */
#include "config.h"

#include <inttypes.h>

#include "daemon/notify.h"
#include "daemon/report.h"
#include "os/system.h"
#include "txcoord/coord.h"

enum { TRANSFER_MS = 1000 /* between attempts */ };

void coord_stop_begin (coord_t *self)
{
    uint64_t limit_ms = (uint64_t) config_int (self->config, "coordinator/drain_timeout");
    replica_status_t status;
    replica_status (self->replica, &status);
    self->stop_until_ms = clock_ms() + limit_ms;
    self->led = status.leading ? status.epoch : (epoch_t){0, 0};
    notify ("STOPPING=1");
    if (status.n_members > 1)
        report_line (REPORT_NOTICE, NULL, status.leading ? "stopping: handing leadership over" : "stopping");
    else {
        report_line (REPORT_NOTICE, NULL,
                     "stopping: new transactions are refused; running ones have %" PRIu64 " ms to end",
                     limit_ms);
        coord_step (self, &(event_t){.type = EVENT_DRAIN});
    }
}

/* Tries to hand leadership over, and returns true when this replica may exit.  A former leader stays until
 * its successor leads, because the successor may need its promise for a majority. */
static bool s_is_handed_over (coord_t *self, const replica_status_t *status)
{
    if (status->leading && self->now_ms >= self->transfer_due_ms) {
        self->transfer_due_ms = self->now_ms + TRANSFER_MS;
        int rc = coord_step (self, &(event_t){.type = EVENT_TRANSFER});
        if (rc) {
            report_line (
                REPORT_NOTICE, NULL,
                "no other replica can take over: new transactions are refused, running ones can end");
            coord_step (self, &(event_t){.type = EVENT_DRAIN});
        }
        net_flush (self->net);
        return false;
    }
    if (status->leading)
        return status->draining && status->transactions == 0;

    bool has_led = self->led.round != 0;
    bool knows_other_leader = status->leader && status->leader != status->id;
    return !has_led || (knows_other_leader && epoch_compare (status->epoch, self->led) > 0);
}

bool coord_stop_is_over (coord_t *self, const replica_status_t *status)
{
    if (!self->stop_until_ms)
        return false;
    bool over = status->n_members > 1 ? s_is_handed_over (self, status) : status->transactions == 0;
    if (!over && !self->hurry && self->now_ms < self->stop_until_ms)
        return false;

    if (status->transactions)
        report_line (REPORT_WARNING, NULL, "stopped with %u running transactions; %s", status->transactions,
                     status->n_members > 1 ? "the next leader continues them"
                                           : "the next start continues them");
    return true;
}
