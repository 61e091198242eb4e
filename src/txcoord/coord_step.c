/* SPDX-License-Identifier: Apache-2.0 */
/* coord_step.c - passes one event to the core, and carries out its update. */
#include "config.h"

#include "daemon/report.h"
#include "os/system.h"
#include "txcoord/coord.h"

/* Appends the entries and then sends the messages, as core/protocol/update.h requires.  No message of an
 * update depends on an entry of the same update, so the messages need not wait for the disk. */
void coord_carry_out (coord_t *self)
{
    const update_t *update = &self->update;
    for (uint32_t i = 0; i < update->n_entries; i++) {
        coord_report_entry (&update->entries[i]);
        coord_log_append (self, &update->entries[i]);
    }

    for (uint32_t i = 0; i < update->n_messages; i++) {
        const msg_t *message = &update->messages[i];
        if (message->type == MSG_NONE)
            continue; /* coord_admin.c has taken this message out of the update */
        /* The leader reports its own answers, and not the follower that passes them on. */
        bool is_own = message->relay.step != RELAY_FORWARDED && message->relay.step != RELAY_RETURNED;
        if (is_own) {
            coord_report_message (message);
            coord_activity_sent (self, message);
        }

        /* The client needs the agents' public keys to use the directory, and only the shell has the keyring.
         * A relayed directory gets those of the follower. */
        if (message->type == MSG_DIRECTORY_REPLY && !route_is_replica (message->route)) {
            crash_send (msg_name (MSG_AGENT_KEYS));
            net_send_agent_keys (self->net, message->route);
        }

        crash_send (msg_name (message->type));
        if (route_is_replica (message->route))
            coord_peers_send (self, message);
        else
            net_send (self->net, message->route, message);
    }

    /* The core asks for a checkpoint only after it has installed one from another replica, which is only in
     * memory. */
    if (update->checkpoint) {
        self->checkpoint_wanted = true;
        report_line (REPORT_NOTICE, NULL,
                     "this replica was far behind, and has received a checkpoint from another replica");
    }
    update_clear (&self->update);
}

int coord_feed (coord_t *self, event_t *event)
{
    /* Read the clock for each event.  The time at the start of the round can be earlier than the arrival of a
     * message, and the core's leases require a time after the arrival. */
    self->now_ms = clock_ms();
    event->now_ms = self->now_ms;
    event->wall_ms = clock_wall_ms();
    return replica_step (self->replica, event, &self->update);
}

int coord_step (coord_t *self, event_t *event)
{
    int rc = coord_feed (self, event);
    coord_carry_out (self);
    return rc;
}
