/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/participants.h"

#include <stdlib.h>

#include "core/protocol/participant_row.h"

static uint8_t s_vote_of (txc_rm_direction_t direction)
{
    if (direction == TXC_RM_UNDECIDED)
        return VOTE_NONE;
    return direction == TXC_RM_COMMIT ? VOTE_YES : VOTE_NO;
}

static txc_rm_direction_t s_direction_of (uint8_t vote)
{
    if (vote == VOTE_NONE)
        return TXC_RM_UNDECIDED;
    return vote == VOTE_YES ? TXC_RM_COMMIT : TXC_RM_ABORT;
}

static void s_add_row (void *arg, const txc_rm_participant_t *found)
{
    participant_row_t row = {.gtrid = {.cluster = found->cluster, .session = found->session, .n = found->n},
                             .token = found->token,
                             .state = {.elected = found->state.elected,
                                       .attempt = found->state.attempt,
                                       .readers = found->state.readers,
                                       /* The core writes the direction of an attempt as a vote: yes for
                                        * commit, and no for abort. */
                                       .kind = s_vote_of (found->state.attempted),
                                       .outcome = s_vote_of (found->state.outcome),
                                       .refused = found->state.outcome == TXC_RM_REFUSED},
                             .roster = found->roster,
                             .roster_size = found->roster_size};
    if (gtrid_set_letter (&row.gtrid, found->mode) && row.roster_size <= ROSTER_MAX)
        participant_rows_add (arg, &row);
}

txc_rm_status_t participants_read (job_t *job)
{
    buffer_t rows = {0};
    txc_rm_status_t status =
        job->target->plugin->markers->read_participants (job->conn, s_add_row, &rows, &job->error);
    if (status == TXC_RM_OK && rows.size > 0)
        status = job_await_replicas (job);
    job->item->done.body = participant_rows_finish (&rows);
    return status;
}

static txc_rm_participant_state_t s_state_of (const row_state_t *state)
{
    return (txc_rm_participant_state_t){.elected = state->elected,
                                        .attempt = state->attempt,
                                        .readers = state->readers,
                                        .attempted = s_direction_of (state->kind),
                                        .outcome = state->refused ? TXC_RM_REFUSED
                                                                  : s_direction_of (state->outcome)};
}

txc_rm_status_t participants_write (job_t *job)
{
    static const txc_rm_change_kind_t kinds[] = {
        [ROW_INSERT] = TXC_RM_INSERT, [ROW_UPDATE] = TXC_RM_UPDATE, [ROW_DELETE] = TXC_RM_DELETE};
    buffer_t changes = {0};
    participant_row_t row;
    for (size_t at = 0; participant_rows_next (job->item->work.body, &at, &row);) {
        txc_rm_change_t change = {.kind = kinds[row.change],
                                  .before = s_state_of (&row.before),
                                  .row = {.cluster = row.gtrid.cluster,
                                          .session = row.gtrid.session,
                                          .n = row.gtrid.n,
                                          .token = row.token,
                                          .mode = gtrid_letter (&row.gtrid),
                                          .state = s_state_of (&row.state),
                                          .roster = row.roster,
                                          .roster_size = row.roster_size}};
        buffer_add (&changes, &change, sizeof change);
    }

    txc_rm_status_t status = job->target->plugin->markers->write_participants (
        job->conn, ARRAY_COUNT (txc_rm_change_t, changes), ARRAY_OF (txc_rm_change_t, changes), &job->error);
    free (changes.bytes);
    return status == TXC_RM_OK ? job_await_replicas (job) : status;
}
