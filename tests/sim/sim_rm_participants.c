/* SPDX-License-Identifier: Apache-2.0 */
/* A database's table of the participants of three-phase commits. */
#include <stdlib.h>

#include "base/check.h"
#include "sim_check.h"
#include "sim_rm.h"
#include "sim_trace.h"

uint8_t sim_rm_read_rows (sim_t *sim, sim_request_t *request)
{
    if (sim_strikes (sim, SIM_FAULT_RM_RETRY) || !sim_standby_confirms (request))
        return WORK_RETRY;
    buffer_t list = {0};
    SIM_EACH_RM_BRANCH (branch, request->rm) {
        const sim_participant_t *stored = &branch->participants[request->link.server->index];
        if (!stored->exists)
            continue;
        const blob_t *roster = branch->rosters[stored->state.refused];
        participant_rows_add (&list, &(participant_row_t){.gtrid = branch->tx->gtrid,
                                                          .token = branch->token,
                                                          .state = stored->state,
                                                          .roster = (const char *) blob_data (roster),
                                                          .roster_size = blob_size (roster)});
    }
    request->result.body = participant_rows_finish (&list);
    return WORK_OK;
}

static bool s_is_possible (const sim_participant_t *stored, const participant_row_t *row)
{
    if (row->change == ROW_INSERT)
        return !stored->exists;
    if (row->change == ROW_DELETE)
        return true;
    return stored->exists && stored->state.elected == row->before.elected &&
           stored->state.attempt == row->before.attempt && stored->state.outcome == row->before.outcome;
}

static void s_change (sim_t *sim, sim_server_t *server, sim_branch_t *branch, const participant_row_t *row,
                      bool first)
{
    char text[SIM_TEXT_MAX];
    if (sim->trace)
        sim_trace (sim, server->rm->proc.name, "server %u %s", server->index, sim_show_row (row, text));
    if (row->change == ROW_INSERT) {
        blob_destroy (&branch->rosters[row->state.refused]);
        branch->rosters[row->state.refused] = blob_new (row->roster, row->roster_size);
    }
    if (sim_rm_other (server->rm)) /* the other primary does not get this change */
        sim_rm_lose_participant (branch);
    sim_rm_set_participant (server, branch, (sim_participant_t){row->change != ROW_DELETE, row->state},
                            first);
    sim_check_participant (sim, server, branch, row);
}

uint8_t sim_rm_write_rows (sim_t *sim, sim_request_t *request)
{
    sim_server_t *server = request->link.server;
    if (server->lock != request->link.lock || sim_strikes (sim, SIM_FAULT_RM_RETRY))
        return WORK_RETRY;
    participant_row_t row;
    for (size_t at = 0; participant_rows_next (request->work.body, &at, &row);) {
        const sim_branch_t *branch = sim_branch_get (sim, request->rm, &row.gtrid, row.token);
        if (!s_is_possible (&branch->participants[server->index], &row))
            return WORK_RETRY;
    }
    bool first = true;
    for (size_t at = 0; participant_rows_next (request->work.body, &at, &row); first = false)
        s_change (sim, server, sim_branch_get (sim, request->rm, &row.gtrid, row.token), &row, first);
    return sim_standby_confirms (request) ? WORK_OK : WORK_LOST;
}

void sim_rm_lose_participant (sim_branch_t *branch)
{
    branch->tx->limit = SIM_WAIVER_ROW_LOST;
}
