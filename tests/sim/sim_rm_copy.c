/*
 * Copies of a resource manager's data: an earlier state of it is put back in
 * place, or a standby is promoted that may not have seen the last of its log.
 *
 * What a copy holds is told by one number, how far its log goes: what a branch
 * did behind that, it never did there.  Positions and transaction ids are given
 * out again then, as the databases do it.
 */
#include "sim_rm.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "sim_reflog.h"
#include "sim_trace.h"

enum { EVENTS_MAX = 12 /* of the log, as many as a copy lacks at most */ };

uint64_t sim_rm_write (const sim_t *sim, sim_rm_t *self)
{
    self->position += (sim->now - self->wrote_at) / SIM_MS * self->others;
    self->wrote_at = sim->now;
    return ++self->position;
}

/* --- what became of an earlier copy's branches ------------------------------------------ */

void sim_rm_evidence (const sim_rm_t *self, const sim_branch_t *branch, uint64_t position,
                      char evidence[EVIDENCE_MAX + 1])
{
    snprintf (evidence, EVIDENCE_MAX + 1, "%" PRIu64 " %u %" PRIu64 " %" PRIu64 " %" PRIu64, branch->number,
              self->timeline, branch->session, position, self->proc.life);
}

uint64_t sim_rm_session (const char *evidence)
{
    uint64_t session = 0;
    return sscanf (evidence, "%*u %*u %" SCNu64, &session) == 1 ? session : 0;
}

typedef enum s_part { S_HAS, S_LACKS, S_UNSURE } s_part_t;

typedef struct s_evidence {
    uint64_t number, flushed;
    uint64_t run; /* of the server */
    uint32_t timeline;
} s_evidence_t;

static bool s_parse (const char *text, s_evidence_t *evidence)
{
    uint64_t session;
    return sscanf (text, "%" SCNu64 " %" SCNu32 " %" SCNu64 " %" SCNu64 " %" SCNu64, &evidence->number,
                   &evidence->timeline, &session, &evidence->flushed, &evidence->run) == 5;
}

/* What was written before the server was started, as far as this copy goes, and all that was written since.
 */
static s_part_t s_has (const sim_rm_t *self, const s_evidence_t *then)
{
    if (then->run == self->proc.life)
        return S_HAS;
    if (then->timeline == self->timeline)
        return then->flushed <= self->began || then->run >= self->copy_life ? S_HAS : S_LACKS;
    if (then->flushed == 0)
        return S_UNSURE;
    return then->flushed <= self->left[then->timeline] ? S_HAS : S_LACKS;
}

/* The branch that has this transaction id here. */
static const sim_branch_t *s_numbered (const sim_t *sim, const sim_rm_t *self, uint64_t number)
{
    LIST_EACH ((list_t *) &sim->tx_list, link)
    {
        const sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        LIST_EACH ((list_t *) &tx->branches, node)
        {
            const sim_branch_t *branch = CONTAINER (node, sim_branch_t, node);
            if (branch->rm == self && branch->number == number)
                return branch;
        }
    }
    return NULL;
}

/* As pg_compare, and my_compare. */
static uint8_t s_compare (const sim_t *sim, const sim_rm_t *self, const part_t *part)
{
    s_evidence_t then;
    if (!s_parse (part->evidence, &then))
        return PART_UNSURE;
    bool is_exact = then.flushed != 0;
    then.flushed = is_exact ? then.flushed : part->behind;
    s_part_t had = s_has (self, &then);
    if (had != S_HAS)
        return had == S_LACKS && is_exact ? PART_LOST : PART_UNSURE;
    if (self->kind == SIM_RM_MYSQL)
        return PART_HERE;
    const sim_branch_t *branch = s_numbered (sim, self, then.number);
    return !branch ? PART_UNSURE : branch->state == SIM_BRANCH_ROLLED_BACK ? PART_LOST : PART_HERE;
}

/* As pg_evidence. */
uint8_t sim_rm_look_for_evidence (const sim_t *sim, const sim_rm_t *self, sim_request_t *request)
{
    const work_t *work = &request->work;
    part_t asked_for = {0};
    s_evidence_t then;
    copy_text (asked_for.evidence, sizeof asked_for.evidence, work->evidence);
    if (self->kind == SIM_RM_MYSQL && !self->blind && s_compare (sim, self, &asked_for) == PART_LOST)
        request->result.went_back = true;
    if (self->kind == SIM_RM_MYSQL || !s_parse (work->evidence, &then))
        return WORK_UNKNOWN;
    bool is_earlier = then.timeline == self->timeline && then.run != self->proc.life;
    /* Of what was not prepared only the next run can tell, which is a crash and a start away. */
    if (is_earlier && then.flushed == 0 && !MUTANT (REUSED_ID_PROVES) &&
        (then.run + 2 < self->proc.life || then.number >= self->first_number))
        return WORK_UNKNOWN;
    s_part_t part = s_has (self, &then);
    const sim_branch_t *asked = sim_rm_branch (sim, self, work);
    if (part == S_UNSURE)
        return WORK_UNKNOWN;
    if (part == S_LACKS)
        return asked && asked->state == SIM_BRANCH_PREPARED ? WORK_RETRY : WORK_ROLLED_BACK;
    const sim_branch_t *branch = s_numbered (sim, self, then.number);
    if (!branch)
        return WORK_UNKNOWN;
    return branch->state == SIM_BRANCH_COMMITTED     ? WORK_OK
           : branch->state == SIM_BRANCH_ROLLED_BACK ? WORK_ROLLED_BACK
                                                     : WORK_RETRY;
}

uint8_t sim_rm_compare (const sim_t *sim, const sim_rm_t *self, sim_request_t *request)
{
    if (self->blind)
        return WORK_UNKNOWN;
    size_t size = blob_size (request->work.body);
    part_t *parts = mem_alloc (size + 1);
    if (size)
        memcpy (parts, blob_data (request->work.body), size);
    for (size_t i = 0; i < size / sizeof *parts; i++)
        parts[i].here = s_compare (sim, self, &parts[i]);
    request->result.body = blob_new (parts, size);
    request->server_life = self->proc.life;
    free (parts);
    return WORK_OK;
}

void sim_rm_identity (const sim_rm_t *self, char identity[EVIDENCE_MAX + 1])
{
    snprintf (identity, EVIDENCE_MAX + 1, "%s timeline %u", self->proc.name, self->timeline);
}

/* --- another copy ------------------------------------------------------------------------ */

void sim_rm_forget_numbers (sim_t *sim, sim_rm_t *self, uint64_t position)
{
    self->numbers = 0;
    LIST_EACH (&sim->tx_list, link)
    {
        sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        LIST_EACH (&tx->branches, node)
        {
            sim_branch_t *branch = CONTAINER (node, sim_branch_t, node);
            if (branch->rm != self)
                continue;
            if (branch->born_position > position)
                branch->number = 0;
            if (branch->number > self->numbers)
                self->numbers = branch->number;
        }
    }
    self->first_number = self->numbers + 1;
    self->forced = position;
}

/* The branch as a copy has it whose log goes up to position. */
static void s_fall_back (sim_t *sim, sim_rm_t *self, sim_branch_t *branch, uint64_t position)
{
    if (branch->ended_position && branch->ended_position <= position)
        return;
    bool was_prepared = branch->prepared_position && branch->prepared_position <= position;
    if (was_prepared && branch->state != SIM_BRANCH_PREPARED) {
        self->ledger -= branch->state == SIM_BRANCH_COMMITTED && branch->wrote;
        list_remove (&branch->rm_node);
        sim_rm_reappear (sim, branch);
    } else if (!was_prepared)
        sim_rm_vanish (sim, branch);
}

static void s_replace (sim_t *sim, sim_rm_t *self, uint64_t position)
{
    sim_rm_forget_numbers (sim, self, position);
    LIST_EACH (&sim->tx_list, link)
    {
        sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        LIST_EACH (&tx->branches, node)
        {
            sim_branch_t *branch = CONTAINER (node, sim_branch_t, node);
            if (branch->rm != self)
                continue;
            branch->identity_lost = true;
            if (!branch->foreign) /* those are in every copy */
                s_fall_back (sim, self, branch, position);
        }
    }
    if (!self->unseen || position < self->began)
        self->began = position;
    self->unseen = true;
    self->copy_life = self->proc.life;
    self->position = position + 1;
    self->wrote_at = sim->now;
}

static int s_descending (const void *left, const void *right)
{
    const uint64_t *a = left, *b = right;
    return (*a < *b) - (*a > *b);
}

/* In front of the latest commit that the group has forgotten, so that the branch is prepared again; 0: it has
 * forgotten none. */
static uint64_t s_forgotten (const sim_t *sim, const sim_rm_t *self)
{
    uint64_t latest = 0;
    LIST_EACH ((list_t *) &sim->tx_list, link)
    {
        const sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        LIST_EACH ((list_t *) &tx->branches, node)
        {
            const sim_branch_t *branch = CONTAINER (node, sim_branch_t, node);
            if (branch->rm == self && branch->state == SIM_BRANCH_COMMITTED && branch->prepared_position &&
                branch->prepared_position > self->left[self->timeline - 1] + 1 &&
                branch->ended_position > latest && sim_reflog_forgotten (sim->reflog, sim, tx))
                latest = branch->ended_position;
        }
    }
    return latest ? latest - 1 : 0;
}

/* Shortly in front of one of the last events of its log; or it lacks nothing. */
static uint64_t s_draw_position (sim_t *sim, const sim_rm_t *self)
{
    uint64_t *events = NULL, forgotten = s_forgotten (sim, self);
    uint32_t n = 0;
    if (forgotten && sim_percent (sim, 50))
        return forgotten;
    LIST_EACH (&sim->tx_list, link)
    {
        sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        LIST_EACH (&tx->branches, node)
        {
            const sim_branch_t *branch = CONTAINER (node, sim_branch_t, node);
            const uint64_t own[] = {branch->prepared_position, branch->ended_position};
            for (int i = 0; i < 2 && branch->rm == self; i++)
                if (own[i] > self->left[self->timeline - 1] + 1 && own[i] <= self->position) {
                    events = mem_realloc (events, (n + 1) * sizeof *events);
                    events[n++] = own[i];
                }
        }
    }
    uint64_t position = self->position;
    if (n > 0) {
        qsort (events, n, sizeof *events, s_descending);
        position = events[sim_below (sim, n < EVENTS_MAX ? n : EVENTS_MAX)] - 1;
    }
    free (events);
    return position;
}

void sim_rm_promote (sim_t *sim, sim_rm_t *self)
{
    if (self->timeline + 1 == SIM_TIMELINES_MAX)
        return;
    uint64_t position = sim_percent (sim, 40) ? self->position : s_draw_position (sim, self);
    sim_count (sim, SIM_FAULT_RM_IDENTITY_CHANGED);
    sim_trace (sim, self->proc.name, "comes back as a promoted standby, which has its log up to %" PRIu64,
               position);
    self->left[self->timeline++] = self->unseen && self->began < position ? self->began : position;
    sim->rm_history_lost = true;
    s_replace (sim, self, position);
}

void sim_rm_put_back (sim_t *sim, sim_rm_t *self)
{
    uint64_t position = s_draw_position (sim, self);
    sim_count (sim, SIM_FAULT_RM_PUT_BACK);
    self->put_back = true;
    sim_trace (sim, self->proc.name, "gets an earlier state of its data, with its log up to %" PRIu64,
               position);
    sim->rm_history_lost = true;
    s_replace (sim, self, position);
}
