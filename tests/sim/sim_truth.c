/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_truth.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "sim_rm.h"

void sim_truth_init (sim_t *sim)
{
    hash_init (&sim->txs);
    list_init (&sim->tx_list);
}

void sim_truth_fini (sim_t *sim)
{
    LIST_EACH (&sim->tx_list, link) {
        sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        LIST_EACH (&tx->branches, node) {
            sim_branch_t *branch = CONTAINER (node, sim_branch_t, node);
            free (branch->sight);
            blob_destroy (&branch->rosters[0]);
            blob_destroy (&branch->rosters[1]);
            free (branch);
        }
        for (uint32_t i = 0; i < SIM_RMS_MAX; i++)
            free (tx->snapshot.own[i]);
        free (tx);
    }
    hash_fini (&sim->txs);
}

sim_tx_t *sim_tx_find (const sim_t *sim, const gtrid_t *gtrid)
{
    hash_node_t *node = hash_first (&sim->txs, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        sim_tx_t *tx = CONTAINER (node, sim_tx_t, hash_node);
        if (gtrid_equal (&tx->gtrid, gtrid))
            return tx;
    }
    return NULL;
}

sim_tx_t *sim_tx_get (sim_t *sim, const gtrid_t *gtrid)
{
    sim_tx_t *tx = sim_tx_find (sim, gtrid);
    if (tx)
        return tx;
    tx = mem_calloc (1, sizeof *tx);
    tx->gtrid = *gtrid;
    list_init (&tx->branches);
    hash_add (&sim->txs, &tx->hash_node, gtrid_hash (gtrid));
    list_append (&sim->tx_list, &tx->list_node);
    return tx;
}

sim_branch_t *sim_branch_find (const sim_t *sim, const gtrid_t *gtrid, const char *rm, uint64_t token)
{
    const sim_tx_t *tx = sim_tx_find (sim, gtrid);
    if (!tx)
        return NULL;
    LIST_EACH (&tx->branches, link) {
        sim_branch_t *branch = CONTAINER (link, sim_branch_t, node);
        if (branch->token == token && strcmp (branch->rm->proc.name, rm) == 0)
            return branch;
    }
    return NULL;
}

sim_branch_t *sim_branch_get (sim_t *sim, sim_rm_t *rm, const gtrid_t *gtrid, uint64_t token)
{
    sim_branch_t *branch = sim_branch_find (sim, gtrid, rm->proc.name, token);
    if (branch)
        return branch;
    branch = mem_calloc (1, sizeof *branch);
    branch->tx = sim_tx_get (sim, gtrid);
    branch->rm = rm;
    branch->token = token;
    branch->place = rm->n_branches++;
    list_append (&branch->tx->branches, &branch->node);
    list_append (&rm->branches, &branch->rm_node);
    return branch;
}

sim_branch_state_t sim_branch_state (const sim_branch_t *branch)
{
    const sim_server_t *server =
        branch->server && branch->server->exists ? branch->server : branch->rm->primary;
    return branch->rows[server->index].state;
}

static sim_seen_t s_seen (const sim_server_t *server, const sim_branch_t *branch)
{
    sim_branch_state_t state = branch->rows[server->index].state;
    if (state == SIM_BRANCH_COMMITTED)
        return SIM_SEEN_COMMITTED;
    if (state == SIM_BRANCH_PREPARED)
        return SIM_SEEN_PREPARED;
    return branch->prepared_at || branch->ended_at ? SIM_SEEN_GONE : SIM_SEEN_ABSENT;
}

void sim_sight_take (const sim_t *sim, const sim_server_t *server, sim_sight_t **sight_p)
{
    sim_sight_t *sight = *sight_p = mem_realloc (*sight_p, sizeof *sight + server->rm->n_branches);
    sight->server = server;
    sight->at = sim->now;
    sight->n_branches = server->rm->n_branches;
    SIM_EACH_RM_BRANCH (branch, server->rm)
        sight->seen[branch->place] = (uint8_t) s_seen (server, branch);
}

void sim_sight_destroy (sim_sight_t **sight_p)
{
    free (*sight_p);
    *sight_p = NULL;
}

const char *sim_tx_name (const sim_tx_t *tx)
{
    static char text[GTRID_MAX + 1];
    return gtrid_format (&tx->gtrid, text);
}

const char *sim_branch_name (const sim_branch_t *branch)
{
    static char text[GTRID_MAX + RM_NAME_MAX + 16];
    char gtrid[GTRID_MAX + 1];
    snprintf (text, sizeof text, "%s %s/%04x", gtrid_format (&branch->tx->gtrid, gtrid),
              branch->rm->proc.name, (unsigned) (branch->token & 0xffff));
    return text;
}

bool sim_tx_is_told_rolled_back (const sim_tx_t *tx)
{
    return tx->told_rolled_back || tx->rollback_sent;
}

bool sim_tx_wrote (const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx)
        if (branch->wrote && !branch->unclaimed)
            return true;
    return false;
}

bool sim_tx_has_committed (const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx)
        if (branch->committed)
            return true;
    return false;
}
