/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/state/upgrade.h"

#include <string.h>

int upgrade_note_vote (buffer_t *voted, const codec_t *codec, const uint8_t *bytes, size_t size)
{
    rec_t record;
    if (!codec->decode (bytes, size, &record) || record.type != REC_VOTE)
        return TXC_ECORRUPT;
    buffer_add (voted, &record.gtrid, sizeof record.gtrid);
    return TXC_OK;
}

/* Version 0.3 neither closed a session nor moved its low-water mark while votes could still decide. */
static bool s_is_decided (const state_t *state, const gtrid_t *gtrid)
{
    const state_session_t *session = state_session (state, gtrid->session);
    if (!session) /* a session with a higher number is one whose opening is not applied yet */
        return gtrid->session <= state->newest;
    return session->closed || gtrid->n < session->low || state_outcome (state, gtrid);
}

/* Returns a three-phase commit of version 0.3 that has no outcome yet, or NULL. */
static const gtrid_t *s_open_three_phase (const state_t *state)
{
    if (state->n_barriers == 0 || state->barriers[state->n_barriers - 1].version != 0)
        return NULL;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&state->participants, &cursor); node;
         node = hash_step (&state->participants, &cursor)) {
        const gtrid_t *gtrid = &CONTAINER (node, state_participant_t, node)->gtrid;
        if (!state_is_over (state, state_session (state, gtrid->session), gtrid->n))
            return gtrid;
    }
    return NULL;
}

int upgrade_check (const buffer_t *voted, const state_t *state, errinfo_t *error)
{
    gtrid_t gtrid;
    char text[GTRID_MAX + 1];
    for (size_t at = 0; at < voted->size; at += sizeof gtrid) {
        memcpy (&gtrid, voted->bytes + at, sizeof gtrid);
        if (!s_is_decided (state, &gtrid))
            return error_set (
                error, TXC_ECONFIG,
                "the log has the undecided transaction %s of the removed mode paxos. Run version 0.3 "
                "until txctl list shows no transaction, stop it, and upgrade again",
                gtrid_format (&gtrid, text));
    }
    const gtrid_t *open = s_open_three_phase (state);
    if (open)
        return error_set (error, TXC_ECONFIG,
                          "the log has the undecided three-phase commit %s, whose votes are in the journals "
                          "of version 0.3. Run that version "
                          "until txctl list shows no transaction, stop it, and upgrade again",
                          gtrid_format (open, text));
    return TXC_OK;
}
