/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_group.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/paxos/values.h"
#include "sim_reflog.h"
#include "sim_trace.h"
#include "wire/codec.h"

/* A value that was accepted in one slot under one ballot, and the replicas that accepted it. */
typedef struct s_vote {
    struct s_vote *next;
    epoch_t ballot;
    uint64_t hash;
    uint32_t replicas; /* one bit for each replica that has ever accepted the value */
    uint32_t erased;   /* those of them whose disks have gone back since */
} s_vote_t;

typedef struct s_slot {
    s_vote_t *votes;
    bool chosen;
    uint64_t chosen_at; /* us */
    uint64_t hash;
    uint64_t digest; /* of all values up to it */
    size_t size;
    uint8_t *bytes;
} s_slot_t;

/* A summary of a replica's state. Replicas that have applied the same slots must have the same summary. */
typedef struct s_state {
    uint64_t slot, members, commits, aborts, ends, heuristics, voids, outcomes, cluster;
} s_state_t;

enum { STATES = 1024, MEMBERSHIPS = 256 };

struct sim_group {
    s_slot_t *slots; /* by slot */
    uint64_t room;
    epoch_t promised[SIM_REPLICAS_MAX];
    struct {
        uint64_t slot; /* behind which they vote */
        uint32_t replicas;
    } members[MEMBERSHIPS]; /* by what is chosen so far */
    uint32_t n_members, ever;
    struct {
        epoch_t ballot;
        uint64_t slot;
    } proposed[SIM_REPLICAS_MAX]; /* the last membership that a leader sent */
    s_state_t states[STATES];     /* by slot, the latest ones */
    bool applied;                 /* anything, by anybody */
};

sim_group_t *sim_group_new (uint32_t founders)
{
    sim_group_t *self = mem_calloc (1, sizeof *self);
    self->n_members = 1;
    self->members[0].replicas = self->ever = (1u << founders) - 1;
    return self;
}

uint32_t sim_group_members (const sim_t *sim)
{
    return sim->group->members[sim->group->n_members - 1].replicas;
}

uint64_t sim_group_members_slot (const sim_t *sim)
{
    return sim->group->members[sim->group->n_members - 1].slot;
}

uint32_t sim_group_ever_members (const sim_t *sim)
{
    return sim->group->ever;
}

static void s_forget (s_slot_t *slot)
{
    for (s_vote_t *vote = slot->votes, *next; vote; vote = next) {
        next = vote->next;
        free (vote);
    }
    free (slot->bytes);
    memset (slot, 0, sizeof *slot);
}

void sim_group_destroy (sim_group_t **self_p)
{
    sim_group_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    for (uint64_t i = 0; i < self->room; i++)
        s_forget (&self->slots[i]);
    free (self->slots);
    free (self);
}

static s_slot_t *s_slot (sim_group_t *self, uint64_t slot)
{
    if (slot >= self->room) {
        uint64_t room = self->room ? self->room : 256;
        while (room <= slot)
            room *= 2;
        self->slots = mem_realloc (self->slots, room * sizeof *self->slots);
        memset (self->slots + self->room, 0, (room - self->room) * sizeof *self->slots);
        self->room = room;
    }
    return &self->slots[slot];
}

/* --- what is chosen ------------------------------------------------------------------ */

/* From the next slot on others vote. */
static void s_members_chosen (sim_t *sim, uint64_t number, const rec_t *record)
{
    sim_group_t *self = sim->group;
    uint32_t replicas = 0;
    for (uint32_t i = 0; i < record->n_members; i++)
        if (record->members[i].id >= 1 && record->members[i].id <= SIM_REPLICAS_MAX)
            replicas |= 1u << (record->members[i].id - 1);
    self->ever |= replicas;
    if (self->n_members == MEMBERSHIPS)
        sim_violation (sim, "too-many-memberships", "the simulator has no room for more");
    else {
        self->members[self->n_members].slot = number;
        self->members[self->n_members++].replicas = replicas;
    }
    for (uint64_t behind = number + 1; behind < self->room; behind++)
        if (self->slots[behind].chosen)
            sim_violation (sim, "chosen-behind-membership",
                           "slot %" PRIu64 " is chosen before the membership in slot %" PRIu64, behind,
                           number);
}

/* The chosen values that follow each other go to the reader of the log. */
static void s_read_on (sim_t *sim)
{
    sim_group_t *self = sim->group;
    for (;;) {
        uint64_t next = sim->reflog->last_slot + 1;
        s_slot_t *slot = s_slot (self, next);
        if (!slot->chosen)
            return;
        rec_t record;
        if (!record_codec.decode (slot->bytes, slot->size, &record)) {
            sim_violation (sim, "record-damaged", "slot %" PRIu64 " cannot be read", next);
            return;
        }
        slot = s_slot (self, next);
        slot->digest = digest64 (s_slot (self, next - 1)->digest, slot->bytes, slot->size);
        sim->stats->records++;
        sim_reflog_add (sim->reflog, sim, next, &record);
        if (record.type == REC_MEMBERS && epoch_compare (record.epoch, sim->reflog->barrier) >= 0)
            s_members_chosen (sim, next, &record);
    }
}

static void s_chosen (sim_t *sim, uint64_t number, uint64_t hash, const uint8_t *bytes, size_t size)
{
    s_slot_t *slot = s_slot (sim->group, number);
    if (slot->chosen) {
        if (slot->hash != hash)
            sim_violation (sim, "chosen-twice", "two values are chosen in slot %" PRIu64, number);
        return;
    }
    if (sim->n_replicas > 1)
        sim_trace (sim, "group", "slot %" PRIu64 " is chosen", number);
    slot->chosen = true;
    slot->chosen_at = sim->now;
    slot->hash = hash;
    slot->size = size;
    slot->bytes = memcpy (mem_alloc (size), bytes, size);
    s_read_on (sim);
}

static s_vote_t *s_vote (sim_group_t *self, uint64_t number, epoch_t ballot)
{
    for (s_vote_t *vote = s_slot (self, number)->votes; vote; vote = vote->next)
        if (epoch_compare (vote->ballot, ballot) == 0)
            return vote;
    return NULL;
}

static uint32_t s_governing (const sim_group_t *self, uint64_t slot)
{
    uint32_t i = self->n_members - 1;
    while (self->members[i].slot >= slot)
        i--;
    return self->members[i].replicas;
}

static bool s_is_majority (const sim_group_t *self, uint64_t slot, uint32_t replicas)
{
    uint32_t members = s_governing (self, slot);
    return __builtin_popcount (replicas & members) > __builtin_popcount (members) / 2;
}

static void s_accepted (sim_t *sim, const sim_coordinator_t *replica, const entry_t *entry)
{
    sim_group_t *self = sim->group;
    uint64_t hash = digest64 (0, entry->bytes, entry->size);
    s_vote_t *vote = s_vote (self, entry->slot, entry->epoch);
    if (!vote) {
        s_slot_t *slot = s_slot (self, entry->slot);
        vote = mem_calloc (1, sizeof *vote);
        *vote = (s_vote_t){.next = slot->votes, .ballot = entry->epoch, .hash = hash};
        slot->votes = vote;
    }
    if (vote->hash != hash)
        sim_violation (sim, "ballot-twice", "two values are accepted in slot %" PRIu64 " under one ballot",
                       entry->slot);
    if (replica->disk_lost)
        return; /* its votes count for nothing */
    vote->replicas |= 1u << replica->proc.index;
    vote->erased &= ~(1u << replica->proc.index);
    if (s_is_majority (self, entry->slot, vote->replicas))
        s_chosen (sim, entry->slot, hash, entry->bytes, entry->size);
}

/* --- what becomes durable -------------------------------------------------------------- */

void sim_group_durable (sim_t *sim, const sim_coordinator_t *replica, const entry_t *entry)
{
    sim_group_t *self = sim->group;
    epoch_t *promised = &self->promised[replica->proc.index];
    int order = epoch_compare (entry->epoch, *promised);
    bool may_be_lower = replica->opening || entry->number <= replica->roll_entry;
    switch (entry->form) {
    case ENTRY_ACCEPTED:
        if (order < 0 && may_be_lower)
            return; /* A copy from a roll call is no vote, and s_check_accepted forbids its acknowledgement.
                     */
        if (order < 0)
            sim_violation (sim, "accepted-below-promise",
                           "%s accepts slot %" PRIu64 " under round %" PRIu64 ", it promised %" PRIu64,
                           replica->proc.name, entry->slot, entry->epoch.round, promised->round);
        s_accepted (sim, replica, entry);
        break;
    case ENTRY_LEARNED: {
        const s_slot_t *slot = s_slot (self, entry->slot);
        if (!slot->chosen || slot->hash != digest64 (0, entry->bytes, entry->size))
            sim_violation (sim, "learned-not-chosen",
                           "%s learns a value in slot %" PRIu64 " that is not chosen", replica->proc.name,
                           entry->slot);
        return;
    }
    case ENTRY_PROMISED:
        if (order < 0 && !may_be_lower)
            sim_violation (sim, "promise-lowered", "%s promises round %" PRIu64 " after %" PRIu64,
                           replica->proc.name, entry->epoch.round, promised->round);
        break;
    default:
        return;
    }
    if (order > 0)
        *promised = entry->epoch;
}

/* Checks that a restarted replica still knows every value that it had durably accepted in an unchosen
 * slot. */
static void s_check_remembered (sim_t *sim, const sim_coordinator_t *replica, uint64_t applied)
{
    sim_group_t *self = sim->group;
    for (uint64_t number = applied + 1; number < self->room && !replica->disk_lost; number++) {
        if (self->slots[number].chosen)
            continue; /* The replica may have replaced its own value by the chosen one. */
        for (const s_vote_t *vote = self->slots[number].votes; vote; vote = vote->next) {
            entry_t entry = {.slot = number};
            if (vote->replicas & ~vote->erased & 1u << replica->proc.index &&
                (!replica_accepted (replica->core, &entry) || epoch_compare (entry.epoch, vote->ballot) < 0))
                sim_violation (sim, "acceptance-forgotten", "%s does not know that it accepted slot %" PRIu64,
                               replica->proc.name, number);
        }
    }
}

void sim_group_opened (sim_t *sim, const sim_coordinator_t *replica)
{
    replica_status_t status;
    replica_status (replica->core, &status);
    epoch_t *promised = &sim->group->promised[replica->proc.index];
    int order = epoch_compare (status.promised, *promised);
    if (order < 0 && !replica->disk_lost && replica->disk_age != SIM_DISK_OLD && !replica->gave_up_disk)
        sim_violation (sim, "promise-forgotten",
                       "%s starts with the promise %" PRIu64 ", it had made %" PRIu64, replica->proc.name,
                       status.promised.round, promised->round);
    if (order > 0)
        *promised = status.promised;
    if (status.voter && !status.cluster && sim->group->applied && !replica->disk_lost)
        sim_violation (sim, "group-unknown", "%s has a vote and starts without knowing in which group",
                       replica->proc.name);
    s_check_remembered (sim, replica, status.applied_slot);
    entry_t entry = {.form = ENTRY_ACCEPTED};
    for (entry.slot = status.applied_slot + 1; entry.slot <= status.proposed_slot; entry.slot++)
        if (replica_accepted (replica->core, &entry) && epoch_compare (entry.epoch, *promised) >= 0)
            s_accepted (sim, replica, &entry);
}

/* --- what replicas say and do ------------------------------------------------------------ */

static void s_check_accepted (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message)
{
    for (uint64_t slot = message->paxos.accepted.from; slot <= message->paxos.accepted.to; slot++) {
        const s_vote_t *vote = s_vote (sim->group, slot, message->epoch);
        bool durable = vote && vote->replicas & 1u << replica->proc.index;
        if (!durable && !s_slot (sim->group, slot)->chosen) {
            sim_violation (sim, "accepted-not-durable",
                           "%s says that it accepted slot %" PRIu64 ", its disk does not", replica->proc.name,
                           slot);
            return;
        }
    }
}

/* Nothing is proposed behind a membership that is not chosen. */
static void s_check_proposed (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message)
{
    sim_group_t *self = sim->group;
    uint32_t index = replica->proc.index;
    paxos_value_t value;
    size_t at = 0;
    while (message->body && paxos_value_next (message->body, &at, &value)) {
        bool open = epoch_compare (self->proposed[index].ballot, message->epoch) == 0 &&
                    value.slot > self->proposed[index].slot;
        if (open && !s_slot (self, self->proposed[index].slot)->chosen)
            sim_violation (sim, "proposed-behind-membership",
                           "%s proposes slot %" PRIu64 ", the membership in slot %" PRIu64 " is not chosen",
                           replica->proc.name, value.slot, self->proposed[index].slot);
        if (value.kind == REC_MEMBERS) {
            self->proposed[index].ballot = message->epoch;
            self->proposed[index].slot = value.slot;
        }
    }
}

void sim_group_sent (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message)
{
    bool votes = message->type == MSG_PAXOS_ACCEPTED || message->type == MSG_PAXOS_PROMISE ||
                 message->type == MSG_PAXOS_GRANT || message->type == MSG_PAXOS_PREPARE;
    if (votes && replica->disk_lost && !replica->formatted_again)
        sim_violation (sim, "amnesia-votes", "%s has lost its disk and sends %s", replica->proc.name,
                       msg_name (message->type));
    if (votes && !(sim->group->ever & 1u << replica->proc.index))
        sim_violation (sim, "stranger-votes", "%s was never a member and sends %s", replica->proc.name,
                       msg_name (message->type));
    if (message->type == MSG_PAXOS_ACCEPT)
        s_check_proposed (sim, replica, message);
    if (message->type == MSG_PAXOS_ACCEPTED && !replica->disk_lost)
        s_check_accepted (sim, replica, message);
    if (message->type == MSG_PAXOS_PROMISE &&
        epoch_compare (message->epoch, sim->group->promised[replica->proc.index]) > 0)
        sim_violation (sim, "promise-not-durable", "%s sends a promise that its disk does not hold",
                       replica->proc.name);
}

/* Two that would both answer now. */
static void s_check_leases (sim_t *sim, const sim_coordinator_t *replica)
{
    epoch_t mine, other;
    if (!replica_serves (replica->core, sim_proc_ms (sim, &replica->proc), &mine))
        return;
    for (uint32_t i = 0; i < sim->n_replicas; i++) {
        const sim_coordinator_t *peer = sim->coordinators[i];
        if (peer != replica && peer->proc.up &&
            replica_serves (peer->core, sim_proc_ms (sim, &peer->proc), &other))
            sim_violation (sim, "leases-overlap", "%s and %s both have the lease", replica->proc.name,
                           peer->proc.name);
    }
}

/* The same values make the same state. */
static void s_check_state (sim_t *sim, const sim_coordinator_t *replica)
{
    replica_status_t status;
    replica_status (replica->core, &status);
    s_state_t now = {.slot = status.applied_slot,
                     .commits = status.commits,
                     .aborts = status.aborts,
                     .ends = status.ends,
                     .heuristics = status.heuristics,
                     .voids = status.voids,
                     .outcomes = status.outcomes,
                     .cluster = status.cluster};
    for (uint32_t i = 0; i < status.n_members; i++)
        now.members |= 1u << (status.members[i].id - 1);
    if (now.members != s_governing (sim->group, now.slot + 1))
        sim_violation (sim, "members-differ", "%s goes by other members behind slot %" PRIu64,
                       replica->proc.name, now.slot);
    sim->group->applied = true;
    s_state_t *known = &sim->group->states[now.slot % STATES];
    if (known->slot < now.slot)
        *known = now;
    else if (known->slot == now.slot && memcmp (known, &now, sizeof now) != 0)
        sim_violation (sim, "states-differ", "%s has come to another state at slot %" PRIu64,
                       replica->proc.name, now.slot);
}

void sim_group_stepped (sim_t *sim, sim_coordinator_t *replica)
{
    uint64_t digest, slot = replica_applied (replica->core, &digest);
    if (slot > sim->reflog->last_slot)
        sim_violation (sim, "applied-not-chosen",
                       "%s has applied slot %" PRIu64 ", only %" PRIu64 " are chosen", replica->proc.name,
                       slot, sim->reflog->last_slot);
    else if (s_slot (sim->group, slot)->digest != digest)
        sim_violation (sim, "states-differ", "%s has applied something else up to slot %" PRIu64,
                       replica->proc.name, slot);
    if (sim->n_replicas == 1)
        return;
    s_check_leases (sim, replica);
    if (slot && slot != replica->applied)
        s_check_state (sim, replica);
    replica->applied = slot;
}

/* --- disks ---------------------------------------------------------------------------------- */

uint64_t sim_group_chosen_at (const sim_t *sim, uint64_t slot)
{
    return s_slot (sim->group, slot)->chosen_at;
}

void sim_group_disk_went_back (sim_t *sim, const sim_coordinator_t *replica)
{
    sim_group_t *self = sim->group;
    uint32_t index = replica->proc.index, bit = 1u << index;

    /* A promise stays binding as far as another member shares it.  Above that, nobody has relied on it. */
    epoch_t shared = {0, 0};
    for (uint32_t i = 0; i < sim->n_replicas; i++) {
        bool is_other = i != index && sim_group_members (sim) & 1u << i && !sim->coordinators[i]->disk_lost &&
                        !sim->coordinators[i]->gave_up_disk;
        if (is_other && epoch_compare (self->promised[i], shared) > 0)
            shared = self->promised[i];
    }
    if (epoch_compare (shared, self->promised[index]) < 0)
        self->promised[index] = shared;

    /* A leader can still count a vote that the replica has sent to it, but nobody counts a leader's own. */
    for (uint64_t number = 1; number < self->room; number++)
        for (s_vote_t *vote = self->slots[number].votes; vote; vote = vote->next) {
            vote->erased |= bit;
            if (vote->ballot.replica == index + 1)
                vote->replicas &= ~bit;
        }
}

void sim_group_disk_given_up (sim_t *sim, sim_coordinator_t *replica)
{
    sim_trace (sim, replica->proc.name, "gives up its disk");
    sim_count (sim, SIM_FAULT_OLD_DISK_NOTICED);
    replica->gave_up_disk = true;
    if (!replica->went_back)
        sim_violation (sim, "disk-wrongly-given-up", "%s gives up a disk that has never gone back",
                       replica->proc.name);
}

void sim_group_disk_lost (sim_t *sim, const sim_coordinator_t *replica)
{
    sim->group->promised[replica->proc.index] = (epoch_t){0, 0};
}
