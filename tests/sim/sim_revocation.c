/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_revocation.h"

#include <inttypes.h>
#include <string.h>

#include "core/protocol/agent_lease.h"
#include "sim_client.h"
#include "sim_coordinator.h"
#include "sim_net.h"
#include "sim_trace.h"

static blob_t *s_lines (const sim_coordinator_t *replica)
{
    return blob_new (&replica->keyring, sizeof replica->keyring);
}

/* The agents of the simulator have no keys, so the core never asks. */
static bool s_grants (const void *keyring, uint64_t key, const char *rm)
{
    (void) keyring, (void) key, (void) rm;
    return true;
}

void sim_revocation_reload (sim_t *sim, sim_coordinator_t *replica)
{
    if (!sim_revocations || !replica->proc.up)
        return;

    blob_t *lines = s_lines (replica);
    event_t event = {.type = EVENT_KEYRING, .number = agent_keys_digest (lines), .grants = s_grants};
    blob_destroy (&lines);
    sim_trace (sim, replica->proc.name, "reads keyring %" PRIu64, replica->keyring);
    sim_coordinator_command (sim, replica, &event);
}

void sim_revocation_precede (sim_t *sim, sim_coordinator_t *replica, const msg_t *message)
{
    if (!sim_revocations || message->type != MSG_DIRECTORY_REPLY || route_is_replica (message->route))
        return;

    msg_t keys = {.type = MSG_AGENT_KEYS, .body = s_lines (replica)};
    sim_net_answer (sim, &replica->proc, message->route, &keys);
    blob_destroy (&keys.body);
}

void sim_revocation_receive (sim_client_t *client, const msg_t *message)
{
    if (sim_revocations && message->type == MSG_AGENT_KEYS)
        memcpy (&client->keyring, blob_data (message->body), sizeof client->keyring);
}

void sim_revocation_check (sim_t *sim, const sim_client_t *client, const msg_t *message)
{
    if (message->type == MSG_EXEC && client->keyring < sim->verified_keyring)
        sim_violation (sim, "revoked-key",
                       "%s sends a statement with keyring %" PRIu64 ", although %" PRIu64 " is verified",
                       client->proc.name, client->keyring, sim->verified_keyring);
}

/* --- the operator ------------------------------------------------------------------------------- */

static void s_note_behind (void *arg, const key_holder_view_t *)
{
    *(bool *) arg = true;
}

/* Judges as src/txctl/ctl_verify.c does. */
static bool s_is_verified (const sim_t *sim)
{
    uint64_t leaders_round = 0, promised_round = 0;
    bool is_behind = false;
    for (uint32_t i = 0; i < sim->n_replicas; i++) {
        const sim_coordinator_t *replica = sim->coordinators[i];
        if (!replica->proc.up || replica->keyring != sim->keyring)
            return false;

        replica_status_t status;
        replica_status (replica->core, &status);
        replica_each_key_holder (replica->core, s_note_behind, &is_behind);
        if (status.promised.round > promised_round)
            promised_round = status.promised.round;
        if (status.leading && status.epoch.round > leaders_round)
            leaders_round = status.epoch.round;
    }
    return !is_behind && leaders_round != 0 && promised_round <= leaders_round;
}

static void s_on_turn (sim_t *sim, sim_event_t *event)
{
    (void) event;
    if (sim->verified_keyring == sim->keyring && sim->healed)
        return;

    sim_coordinator_t *replica = sim->coordinators[sim_below (sim, sim->n_replicas)];
    if (replica->keyring != sim->keyring && !sim_proc_stopped (sim, &replica->proc)) {
        replica->keyring = sim->keyring;
        sim_revocation_reload (sim, replica);
    }

    if (sim->verified_keyring == sim->keyring)
        sim->keyring += sim_percent (sim, 10);
    else if (s_is_verified (sim)) {
        sim->verified_keyring = sim->keyring;
        sim_trace (sim, "operator", "has verified keyring %" PRIu64, sim->keyring);
    }
    sim_revocation_begin (sim);
}

void sim_revocation_begin (sim_t *sim)
{
    if (sim_revocations)
        sim_after (sim, sim_between (sim, 1, 100 * SIM_MS), NULL, 0, s_on_turn);
}
