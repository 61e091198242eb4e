/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/replication/candidates.h"

#include <stdlib.h>
#include <string.h>

#include "base/heap.h"

enum {
    PROMPT_MS = 1000,    /* a healthy standby has a position within this time */
    SCANS_MS = 3000,     /* the most time between two listings, if no commit waits */
    LAGGING_MS = 5000,   /* operators are told of a standby that has delayed commits for this time */
    KEPT_UP_MS = 30000,  /* after this time without a delay, a standby returns */
    LEFT_OUT_MS = 40000, /* by then, a primary that is cut off has been demoted */
    VANISHED_MS = 1000,  /* for this time, a standby counts after it has left the list */
    LOST_MS = 60 * 60000 /* for this time, operators are told of a left-out standby that has left the list */
};

typedef enum state : uint8_t { CATCHING_UP, IN_STEP, OUTVOTED, LEFT_OUT } state_t;

typedef struct candidate {
    standby_t standby; /* as it was last listed, with the highest position that counts */
    state_t state;
    uint64_t joined_ms; /* when it has connected, or has ended catching up */
    uint64_t progressed_ms;
    uint64_t silent_ms; /* since when it lacks a position, and has made no progress; or NEVER_MS */
    uint64_t missed_ms; /* since when the server's list has lacked it; or NEVER_MS */
    bool is_absent;     /* It no longer counts, because the list lacks it. */

    uint64_t cost_ms;    /* the sum of the long waits for it */
    uint64_t charged_ms; /* up to which time that sum goes */

    uint64_t listed_position; /* the highest one that the server has had */
    demand_t goal;            /* a position that the server has had */
    bool is_goal_new;         /* The listing before had a lower one, so the age of the goal is known. */
    uint64_t late_ms;         /* when the standby was last seen behind */
    bool is_slow; /* It has got a write late, and no later one promptly.  An idle server proves nothing. */
} candidate_t;

#define EACH_CANDIDATE(self, one)                                                                            \
    for (candidate_t *one = (void *) (self)->list.bytes;                                                     \
         one && (uint8_t *) one < (self)->list.bytes + (self)->list.size; one++)

void candidates_clear (candidates_t *self)
{
    free (self->list.bytes);
    *self = (candidates_t){};
}

/* Backups and logical subscribers get the log, too, but cannot replace the server. */
static bool s_is_candidate (const candidates_t *self, const standby_t *standby)
{
    return standby->is_server && (standby->is_named || !self->uses_names);
}

static bool s_is_voter (const candidate_t *candidate)
{
    return (candidate->state == IN_STEP || candidate->state == OUTVOTED) && !candidate->is_absent;
}

static bool s_is_listed (const standbys_t *standbys, const candidate_t *candidate)
{
    for (uint32_t i = 0; i < standbys->count; i++)
        if (standbys->list[i].id == candidate->standby.id && standbys->list[i].is_server)
            return true;
    return false;
}

/* A standby that connects again has a new id, and is known by its name.  Several can have the same name, and
 * then it is taken for the one that has left last. */
static candidate_t *s_find_or_add (candidates_t *self, const listing_t *listing, const standby_t *standby)
{
    EACH_CANDIDATE (self, known)
        if (known->standby.id == standby->id)
            return known;

    candidate_t *found = nullptr;
    EACH_CANDIDATE (self, known)
        if (!s_is_listed (listing->standbys, known) && strcmp (known->standby.name, standby->name) == 0 &&
            (!found || known->missed_ms > found->missed_ms))
            found = known;

    if (!found) {
        found = (void *) buffer_extend (&self->list, sizeof *found);
        *found = (candidate_t){.state = CATCHING_UP, .silent_ms = NEVER_MS};
    } else if (found->is_absent && found->state != LEFT_OUT)
        found->state = CATCHING_UP;
    found->standby.flushed = 0;
    found->joined_ms = listing->now_ms;
    return found;
}

/* True if the standby seems to have connected again while the server still listed its dead connection. */
static bool s_has_successor (const candidates_t *self, const candidate_t *candidate)
{
    EACH_CANDIDATE (self, other)
        if (other->missed_ms == NEVER_MS && other->joined_ms > candidate->progressed_ms &&
            strcmp (other->standby.name, candidate->standby.name) == 0)
            return true;
    return false;
}

/* --- one listing --------------------------------------------------------------------------------- */

/* A standby is not to blame for the wait before it has joined. */
static uint64_t s_awaited_since (const candidate_t *candidate, const demand_t *demand)
{
    return later_ms (demand->since_ms, candidate->joined_ms);
}

static bool s_has_delayed (const candidate_t *candidate, const listing_t *listing, const demand_t *demand)
{
    return candidate->standby.flushed < demand->position &&
           listing->began_ms >= s_awaited_since (candidate, demand) + PROMPT_MS;
}

/* Adds the time for which commits have waited for the standby, if that is long.  An outvoted one pays for the
 * time that they would have waited.  The listing proves nothing about the time after its beginning. */
static void s_charge (candidate_t *candidate, const listing_t *listing)
{
    const demand_t *demand = candidate->state == OUTVOTED ? &candidate->goal : &listing->demand;
    if (!s_has_delayed (candidate, listing, demand) || listing->began_ms < candidate->charged_ms)
        return;
    candidate->cost_ms +=
        listing->began_ms - later_ms (s_awaited_since (candidate, demand), candidate->charged_ms);
    candidate->charged_ms = listing->began_ms;
    candidate->late_ms = listing->now_ms;
}

/* Judges the standby's speed by the positions that the server has had, also while no commit waits for it. */
static void s_measure (candidate_t *candidate, const listing_t *listing, bool has_progressed)
{
    const standby_t *standby = &candidate->standby;
    bool has_goal = standby->flushed >= candidate->goal.position;
    bool is_late = listing->began_ms >= candidate->goal.since_ms + (has_goal ? SCANS_MS : PROMPT_MS) &&
                   (!has_goal || candidate->is_goal_new);
    bool was_late_for_goal = candidate->late_ms > candidate->goal.since_ms;
    if (is_late || !standby->is_streaming || (has_progressed && standby->lag_ms >= PROMPT_MS)) {
        candidate->late_ms = listing->now_ms;
        candidate->is_slow |= has_progressed && s_is_voter (candidate) && candidate->cost_ms > 0;
    } else if (has_goal && candidate->is_goal_new && !was_late_for_goal && standby->lag_ms < PROMPT_MS)
        candidate->is_slow = false;

    if (has_goal) {
        candidate->is_goal_new = listing->standbys->flushed > candidate->listed_position;
        candidate->goal = (demand_t){.position = listing->standbys->flushed, .since_ms = listing->now_ms};
    }
    if (listing->standbys->flushed > candidate->listed_position)
        candidate->listed_position = listing->standbys->flushed;
}

static bool s_is_silent_for (const candidate_t *candidate, const listing_t *listing, uint64_t time_ms)
{
    return candidate->silent_ms != NEVER_MS && listing->began_ms >= candidate->silent_ms + time_ms;
}

/* The server's own measure of the lag spares a new agent the time that its predecessor has waited. */
static void s_catch_up (candidate_t *candidate, const listing_t *listing)
{
    const standby_t *standby = &candidate->standby;
    bool lacks_position = standby->flushed < listing->standbys->flushed;
    candidate->silent_ms = lacks_position ? listing->now_ms : NEVER_MS;
    if (standby->is_streaming) {
        candidate->state = lacks_position && standby->lag_ms >= LEFT_OUT_MS ? LEFT_OUT : IN_STEP;
        candidate->joined_ms = candidate->late_ms = listing->now_ms;
    }
}

static void s_judge_listed (candidate_t *candidate, const listing_t *listing, bool has_progressed)
{
    /* The progress can lie just after the previous listing, so only the cost up to then counts. */
    bool has_cost_too_much = has_progressed && candidate->cost_ms >= LEFT_OUT_MS;

    if (candidate->standby.flushed >= listing->standbys->flushed)
        candidate->silent_ms = NEVER_MS;
    else if (has_progressed || candidate->silent_ms == NEVER_MS)
        candidate->silent_ms = listing->now_ms;
    if (s_is_voter (candidate))
        s_charge (candidate, listing);
    s_measure (candidate, listing, has_progressed);

    if (s_is_voter (candidate) && !candidate->standby.is_streaming)
        candidate->state = candidate->state == IN_STEP ? CATCHING_UP : LEFT_OUT;
    bool has_kept_up = listing->began_ms >= candidate->late_ms + KEPT_UP_MS && !candidate->is_slow;

    if (candidate->state == CATCHING_UP)
        s_catch_up (candidate, listing);
    else if (has_kept_up) {
        candidate->state = IN_STEP;
        candidate->cost_ms = 0;
    } else if (has_cost_too_much || s_is_silent_for (candidate, listing, LEFT_OUT_MS))
        candidate->state = LEFT_OUT;
}

/* Moves a standby on that the server has not listed. */
static void s_judge_missed (candidate_t *candidate, const listing_t *listing)
{
    if (candidate->missed_ms == NEVER_MS) {
        candidate->missed_ms = listing->now_ms;
        if (!s_is_silent_for (candidate, listing, SCANS_MS))
            candidate->silent_ms = NEVER_MS;
    }
    candidate->late_ms = listing->now_ms;

    if (candidate->silent_ms != NEVER_MS && s_is_voter (candidate)) {
        s_charge (candidate, listing);
        if (!s_is_silent_for (candidate, listing, LEFT_OUT_MS))
            return;
        candidate->state = LEFT_OUT;
    }
    if (listing->began_ms < candidate->missed_ms + VANISHED_MS)
        return;

    candidate->is_absent = true;
    if (candidate->state == OUTVOTED || candidate->cost_ms >= LAGGING_MS)
        candidate->state = LEFT_OUT;
}

static bool s_can_be_forgotten (const candidates_t *self, const candidate_t *candidate, uint64_t now_ms)
{
    if (!s_is_candidate (self, &candidate->standby))
        return true;
    if (!candidate->is_absent)
        return false;
    uint64_t memory_ms = candidate->state == LEFT_OUT ? LOST_MS : CANDIDATE_ABSENT_MS;
    return now_ms >= candidate->missed_ms + memory_ms || s_has_successor (self, candidate);
}

static void s_take_listed (candidates_t *self, const listing_t *listing, const standby_t *standby)
{
    candidate_t *candidate = s_find_or_add (self, listing, standby);
    uint64_t flushed = candidate->standby.flushed;
    candidate->standby = *standby;

    /* A sender that does not stream can report a position of an old timeline.  A scan can return after a poll
     * that began later. */
    bool has_progressed = standby->is_streaming && standby->flushed > flushed;
    if (has_progressed)
        candidate->progressed_ms = listing->now_ms;
    else
        candidate->standby.flushed = flushed;

    candidate->missed_ms = NEVER_MS;
    candidate->is_absent = false;
    s_judge_listed (candidate, listing, has_progressed);
}

void candidates_take (candidates_t *self, const listing_t *listing)
{
    const standbys_t *standbys = listing->standbys;
    self->has_synchronous_backup = false;
    self->uses_names &= standbys->has_names;
    for (uint32_t i = 0; i < standbys->count; i++) {
        const standby_t *standby = &standbys->list[i];
        self->uses_names |= standby->is_server && standby->is_named;
        self->has_synchronous_backup |= standby->is_synchronous && !standby->is_server;
    }
    self->are_awaited = standbys->n_synchronous == 0 || standbys->has_names || self->has_synchronous_backup;

    /* If the synchronous standbys are enough, no other one delays a commit. */
    listing_t own = *listing;
    if (!self->are_awaited)
        own.demand.position = 0;
    for (uint32_t i = 0; i < standbys->count; i++)
        if (s_is_candidate (self, &standbys->list[i]))
            s_take_listed (self, &own, &standbys->list[i]);

    EACH_CANDIDATE (self, candidate)
        if (!s_is_listed (standbys, candidate))
            s_judge_missed (candidate, &own);

    candidate_t *kept = (void *) self->list.bytes;
    size_t n_kept = 0;
    EACH_CANDIDATE (self, candidate)
        if (!s_can_be_forgotten (self, candidate, listing->began_ms))
            kept[n_kept++] = *candidate;
    self->list.size = n_kept * sizeof *kept;
}

/* --- what follows from these states -------------------------------------------------------------- */

bool candidates_confirm (candidates_t *self, const listing_t *listing)
{
    if (!self->are_awaited)
        return true;

    /* A standby that has the position protects it, even if it has not returned yet. */
    uint32_t n_voters = 0, n_holders = 0;
    bool is_unanimous = true;
    EACH_CANDIDATE (self, candidate) {
        bool holds = candidate->standby.flushed >= listing->demand.position && !candidate->is_absent;
        n_voters += s_is_voter (candidate) || holds;
        n_holders += holds;
        is_unanimous &= holds || candidate->state != IN_STEP || candidate->is_absent;
    }

    bool has_majority = n_holders >= (n_voters + 1) / 2; /* The primary is one more server, and has it. */
    if (!has_majority || (!is_unanimous && listing->began_ms < listing->demand.since_ms + PROMPT_MS))
        return false;

    EACH_CANDIDATE (self, candidate) {
        bool has_left = candidate->missed_ms != NEVER_MS && candidate->silent_ms == NEVER_MS;
        if (candidate->state == IN_STEP && !has_left && s_has_delayed (candidate, listing, &listing->demand))
            candidate->state = OUTVOTED;
    }
    return true;
}

bool candidates_exist (const candidates_t *self)
{
    return self->list.size > 0;
}

bool candidates_are_asynchronous (const candidates_t *self)
{
    EACH_CANDIDATE (self, candidate)
        if ((!candidate->standby.is_synchronous || self->has_synchronous_backup) && !candidate->is_absent)
            return self->are_awaited;
    return false;
}

const char *candidates_lagging (const candidates_t *self)
{
    EACH_CANDIDATE (self, candidate)
        if (self->are_awaited && candidate->cost_ms >= LAGGING_MS && candidate->state <= IN_STEP)
            return candidate->standby.name;
    return "";
}

const char *candidates_left_out (const candidates_t *self)
{
    EACH_CANDIDATE (self, candidate)
        if (self->are_awaited && candidate->state >= OUTVOTED)
            return candidate->standby.name;
    return "";
}
