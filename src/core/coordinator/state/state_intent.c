/* SPDX-License-Identifier: Apache-2.0 */
/* state_intent.c - the transactions with an Intent.  Their last resource may have been asked to commit, and
 * no outcome is recorded yet. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/state/internal.h"

const intent_t *state_intent (const state_t *self, const gtrid_t *gtrid)
{
    hash_node_t *node = hash_first (&self->intents, gtrid_hash (gtrid));
    for (; node; node = hash_next (node)) {
        intent_t *intent = CONTAINER (node, intent_t, node);
        if (gtrid_equal (&intent->gtrid, gtrid))
            return intent;
    }
    return NULL;
}

static bool s_names_its_last (const rec_t *record)
{
    for (uint32_t i = 0; i < record->n_branches; i++)
        if (record->branches[i].token == record->token && strcmp (record->branches[i].rm, record->rm) == 0)
            return true;
    return false;
}

bool state_intent_apply (state_t *self, state_session_t *session, const rec_t *record)
{
    ASSERT (record->type == REC_INTENT);
    if (!state_is_open (session, record->gtrid.n) || !s_names_its_last (record))
        return false;
    if (state_intent (self, &record->gtrid))
        return false;

    intent_t *intent = mem_calloc (1, sizeof *intent);
    intent->gtrid = record->gtrid;
    intent->token = record->token;
    memcpy (intent->rm, record->rm, sizeof intent->rm);
    intent->n_branches = record->n_branches;
    intent->branches = mem_calloc (record->n_branches, sizeof *intent->branches);
    memcpy (intent->branches, record->branches, record->n_branches * sizeof *intent->branches);
    hash_add (&self->intents, &intent->node, gtrid_hash (&intent->gtrid));
    list_append (&session->intents, &intent->link);
    return true;
}

void state_intent_remove (state_t *self, intent_t *intent)
{
    if (!intent)
        return;
    hash_remove (&self->intents, &intent->node);
    list_remove (&intent->link);
    free (intent->branches);
    free (intent);
}

void state_intent_record (const intent_t *intent, rec_t *record)
{
    memset (record, 0, sizeof *record);
    record->type = REC_INTENT;
    record->gtrid = intent->gtrid;
    record->token = intent->token;
    memcpy (record->rm, intent->rm, sizeof record->rm);
    record->n_branches = intent->n_branches;
    memcpy (record->branches, intent->branches, intent->n_branches * sizeof *intent->branches);
}
