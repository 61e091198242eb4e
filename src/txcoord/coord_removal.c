/* SPDX-License-Identifier: Apache-2.0 */
/* coord_removal.c - forgets the agents and databases that an operator has removed from the cluster's
 * files. */
#include "config.h"

#include <string.h>

#include "daemon/report.h"
#include "txcoord/coord.h"

enum { REVIEW_MS = 1000 };

/* Forgets the silent agents whose lines have left the keyring.  Each replica has its own list of agents, and
 * would otherwise show a removed one as unreachable whenever it leads. */
static void s_drop_agents (coord_t *self, const keyring_t *keyring)
{
    static rm_entry_t agents[AGENTS_MAX];
    uint32_t n = replica_agents (self->replica, agents, AGENTS_MAX);
    for (uint32_t i = 0; i < n; i++) {
        bool needs_key = strncmp (agents[i].endpoint, "tcp:", 4) == 0;
        if (agents[i].silent_ms && needs_key && !keyring_at (keyring, agents[i].endpoint, 0))
            coord_step (self, &(event_t){.type = EVENT_AGENT_DROP, .text = agents[i].agent});
    }
}

/* Removes the databases that coordinator/retired names, once the keyring has no agent for them.  The keyring
 * alone is no reason, because an operator may only have revoked the key of the last agent. */
static void s_remove_databases (coord_t *self, const keyring_t *keyring)
{
    const char *rm;
    for (size_t i = 0; (rm = config_nth (self->config, "coordinator/retired", i)) != NULL; i++) {
        if (keyring_has_agent_for (keyring, rm))
            continue;
        if (coord_step (self, &(event_t){.type = EVENT_RM_REMOVE, .rm = rm}) == TXC_OK)
            report_line (REPORT_NOTICE, NULL,
                         "%s is removed: it is retired, and the keyring has no agent for it", rm);
    }
}

void coord_removal_review (coord_t *self)
{
    const keyring_t *keyring = net_keys (self->net);
    if (!keyring || self->queue.waiting || self->now_ms < self->removal_due_ms)
        return;
    self->removal_due_ms = self->now_ms + REVIEW_MS;
    s_drop_agents (self, keyring);
    s_remove_databases (self, keyring);
}
