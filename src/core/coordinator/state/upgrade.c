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
    return TXC_OK;
}
