/*
 * The journal: writing it, what goes on when an entry is durable, replay and
 * checkpoint; and how an agent notices that it has lost an earlier one.
 */
#include <string.h>

#include "base/check.h"
#include "core/agent/member.h"

enum { HEARD_MORE = 1 << 20 /* entries of a lost journal that another replica may have heard of */ };

uint64_t agent_journal (agent_t *self, const jrec_t *record, bool forced)
{
    uint8_t bytes[RECORD_MAX];
    size_t size = self->config.codec->encode (record, bytes);
    update_entry (self->update, ++self->journal_slot, forced, record->kind, bytes, size);
    return self->journal_slot;
}

void agent_journaled (agent_t *self, uint64_t slot)
{
    if (self->birth_slot <= slot)
        self->birth_slot = 0;
    if (self->epoch_slot && self->epoch_slot <= slot)
        agent_epoch_journaled (self);
    while (!list_is_empty (&self->writing)) {
        agent_member_t *member = CONTAINER (self->writing.next, agent_member_t, link);
        if (member->slot > slot)
            break;
        agent_member_journaled (self, member);
    }
}

/* --- its number ---------------------------------------------------------------------- */

/* An agent that lost its journal does not know what it said for its older branches.  So that it can tell
 * which these are, a journal has a number of its own, which the tokens drawn under it begin with. */
static void s_bear (agent_t *self)
{
    do
        self->birth = (uint32_t) (random_next (&self->random) >> 32);
    while (self->birth == 0);
    LIST_EACH (&self->writing, link) /* their entries are on their way, and count from there on */
    CONTAINER (link, agent_member_t, link)->said = ++self->said;
    jrec_t record = {.kind = JOURNAL_BIRTH, .number = self->birth, .slot = self->said};
    self->birth_slot = agent_journal (self, &record, true);
}

void agent_heard (agent_t *self, uint64_t said)
{
    if (said <= self->said || said >= NUMBER_MAX)
        return;
    self->said = self->kept = said + HEARD_MORE;
    if (self->birth)
        s_bear (self);
    agent_members_abstain (self);
}

bool agent_knows_members (const agent_t *self)
{
    return self->looked || self->now_ms >= self->started_ms + self->config.terminate_ms;
}

bool agent_is_born (agent_t *self)
{
    if (!self->birth)
        s_bear (self);
    return self->birth_slot == 0;
}

uint64_t agent_random_token (agent_t *self)
{
    uint64_t token;
    do
        token = random_next (&self->random);
    while (token == 0);
    return token;
}

uint64_t agent_journal_token (agent_t *self)
{
    ASSERT (self->birth != 0 && self->birth_slot == 0);
    return (uint64_t) self->birth << 32 | agent_random_token (self) >> 32;
}

bool agent_token_is_own (const agent_t *self, uint64_t token)
{
    return self->birth && token >> 32 == self->birth;
}

/* --- replay and checkpoint ----------------------------------------------------------- */

static void s_replay_copy (agent_t *self, const jrec_t *record)
{
    int rm = agent_rm_index (self, record->rm);
    if (rm < 0)
        return; /* of an RM that is no longer configured */
    if (record->kind == JOURNAL_LOST) {
        agent_lost_replay (self, (uint8_t) rm, record);
        return;
    }
    if (record->kind == JOURNAL_COMMITTED) {
        agent_commit_replay (self, (uint8_t) rm, record);
        return;
    }
    agent_copy_replay (self, (uint8_t) rm, record);
}

int agent_replay (agent_t *self, const void *bytes, size_t size)
{
    jrec_t record;
    if (!self->config.codec->decode (bytes, size, &record))
        return TXC_ECORRUPT;
    self->journal_slot++;
    switch (record.kind) {
    case JOURNAL_EPOCH:
        self->cluster = record.cluster;
        self->epoch = record.epoch;
        self->high_slot = self->noted_slot = record.slot;
        return TXC_OK;
    case JOURNAL_LATCH:
        self->latched = record.code != TXC_OK;
        return TXC_OK;
    case JOURNAL_IDENTITY:
    case JOURNAL_LOST:
    case JOURNAL_COMMITTED:
        s_replay_copy (self, &record);
        return TXC_OK;
    case JOURNAL_BIRTH:
        self->birth = (uint32_t) record.number;
        self->said = self->kept = record.slot > self->said ? record.slot : self->said;
        return TXC_OK;
    case JOURNAL_MEMBER:
        return agent_member_replay (self, &record);
    default:
        if (record.flags & JOURNAL_REGISTRATION)
            agent_registration_replay (self, &record);
        else
            agent_proof_replay (self, &record);
        return TXC_OK;
    }
}

void agent_checkpoint (agent_t *self, update_t *update)
{
    /* What is on its way to the disk counts: its entry goes with all that lies before these ones. */
    bool offered = self->epoch_slot != 0;
    jrec_t record = {.kind = JOURNAL_EPOCH,
                     .cluster = offered ? self->offered_cluster : self->cluster,
                     .epoch = offered ? self->offered : self->epoch,
                     .slot = offered ? self->offered_slot : self->high_slot};
    self->update = update;
    if (record.cluster)
        agent_journal (self, &record, false);
    record = (jrec_t){.kind = JOURNAL_BIRTH, .number = self->birth, .slot = self->said};
    if (self->birth)
        agent_journal (self, &record, false);
    record = (jrec_t){.kind = JOURNAL_LATCH, .code = self->latched ? TXC_ELOGLOSS : TXC_OK};
    agent_journal (self, &record, false);
    for (uint32_t i = 0; i < self->config.n_rms; i++) {
        if (self->rms[i].identity[0])
            agent_copy_write (self, i, false);
        agent_commits_checkpoint (self, i);
    }
    agent_lost_checkpoint (self); /* behind the commits that it is about */
    agent_proofs_checkpoint (self);
    agent_registrations_checkpoint (self);
    agent_members_checkpoint (self);
    self->update = NULL;
}
