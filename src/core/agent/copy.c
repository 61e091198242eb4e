/*
 * Other copies of a resource manager's data.
 *
 * A standby was promoted, a backup restored, a snapshot put back: behind the
 * name there is another copy of the data, or an earlier state of the same one.
 * It may list as prepared what was committed before: the agent remembers its
 * latest commits and commits those again.  It may lack commits for good: the
 * resource manager is asked which, and operators are told.
 *
 * The journal names the copy that the agent works with.  Another one takes its
 * place there as soon as it was compared.  It is settled when all that was
 * prepared there in the first place has ended; until then an agent that starts
 * anew compares it once more.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/private.h"

/* Flags in the journal. */
enum { WENT_BACK = 1, UNSETTLED = 2, UNTOLD = 4 }; /* of an identity */
enum { SETTLED = 1, MOVED = 2, RETRIED = 4 };      /* of a commit */

enum {
    LOST_MAX =
        10000, /* lost commits that are named; more are counted only.  So many commits a checkpoint keeps */
    RETRY_MS = 200,
    UNSEEN_MS = 1000,
    HEARD_MS = 10000, /* after this time the agent has heard of a commit */
    ANCESTORS_MAX = 8
};

/* A branch that was committed because its coordinator said so. */
typedef struct commit {
    hash_node_t node;
    list_t link; /* oldest first */
    gtrid_t gtrid;
    uint64_t token, stamp;
    uint64_t copy;    /* of the data, at which it was committed */
    uint64_t behind;  /* how far that had come when a scan came by; 0: none did */
    uint64_t lacking; /* a copy of the data that does not have it ... */
    bool unsure;      /* ... or may not */
    bool moved;       /* it was prepared at another copy than committed */
    bool retried;     /* its first attempt failed, or was another incarnation's */
    bool settled;     /* when it was committed, its copy had been compared with what was committed before */
    uint8_t rm;
    char evidence[];
} commit_t;

/* A copy of the data: its name, and how often an earlier state was put back until then. */
static uint64_t s_copy_number (uint64_t returns, const char *identity)
{
    return digest64 (returns, identity, strlen (identity));
}

/* The copy is the one that is there now, or what an earlier state of that has replaced. */
static bool s_is_this (const agent_rm_state_t *state, uint64_t copy)
{
    const char *identity = state->scanned[0] ? state->scanned : state->identity;
    for (uint64_t returns = 0; returns <= state->returns; returns++)
        if (copy == s_copy_number (returns, identity))
            return true;
    return false;
}

/* --- commits that are remembered ------------------------------------------------------ */

static commit_t *s_commit_find (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    hash_node_t *node = hash_first (&self->commits_table, mix64 (token));
    for (; node; node = hash_next (node)) {
        commit_t *commit = CONTAINER (node, commit_t, node);
        if (commit->rm == rm && gtrid_equal (&commit->gtrid, gtrid))
            return commit;
    }
    return NULL;
}

static void s_commit_forget (agent_t *self, commit_t *commit)
{
    if (!commit)
        return;
    ASSERT (self->rms[commit->rm].commits > 0);
    self->rms[commit->rm].commits--;
    hash_remove (&self->commits_table, &commit->node);
    list_remove (&commit->link);
    free (commit);
}

/* It was listed as prepared again, and is committed once more. */
static void s_lost_strike (agent_t *self, const commit_t *commit)
{
    uint32_t i = 0;
    while (i < self->n_lost && (self->lost[i].rm != commit->rm || self->lost[i].token != commit->token ||
                                !gtrid_equal (&self->lost[i].gtrid, &commit->gtrid)))
        i++;
    if (i == self->n_lost)
        return;
    agent_rm_state_t *state = &self->rms[commit->rm];
    ASSERT ((self->lost[i].unsure ? state->unsure : state->lost) > 0);
    *(self->lost[i].unsure ? &state->unsure : &state->lost) -= 1;
    self->n_lost--;
    memmove (&self->lost[i], &self->lost[i + 1], (self->n_lost - i) * sizeof *self->lost);
}

static commit_t *s_commit_add (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token,
                               uint64_t stamp, const char *evidence)
{
    size_t size = strlen (evidence) + 1;
    commit_t *before = s_commit_find (self, gtrid, rm, token);
    if (before && before->lacking)
        s_lost_strike (self, before);
    s_commit_forget (self, before);
    /* Of each resource manager: one may be away while others go on, and come back as another copy. */
    agent_rm_state_t *state = &self->rms[rm];
    if (state->commits >= self->config.max_ended)
        s_commit_forget (self, CONTAINER (state->committed.next, commit_t, link));
    commit_t *commit = mem_calloc (1, sizeof *commit + size);
    commit->gtrid = *gtrid;
    commit->token = token;
    commit->stamp = stamp;
    commit->rm = rm;
    memcpy (commit->evidence, evidence, size);
    hash_add (&self->commits_table, &commit->node, mix64 (token));
    list_init (&commit->link);
    list_append (&state->committed, &commit->link);
    state->commits++;
    return commit;
}

static void s_commit_write (agent_t *self, const commit_t *commit)
{
    jrec_t record = {.kind = JOURNAL_COMMITTED,
                     .gtrid = commit->gtrid,
                     .token = commit->token,
                     .number = commit->stamp,
                     .attempt = commit->behind,
                     .slot = commit->copy,
                     .flags = (commit->moved ? MOVED : 0u) | (commit->settled ? SETTLED : 0u) |
                              (commit->retried ? RETRIED : 0u)};
    memcpy (record.rm, self->config.rms[commit->rm].name, sizeof record.rm);
    copy_text (record.text, sizeof record.text, commit->evidence);
    agent_journal (self, &record, false);
}

void agent_commit_note (agent_t *self, const branch_t *branch)
{
    commit_t *commit =
        s_commit_add (self, &branch->gtrid, branch->rm, branch->token, self->clock, branch->evidence);
    agent_rm_state_t *state = &self->rms[branch->rm];
    commit->copy = branch->copy;
    commit->moved = !s_is_this (state, branch->home);
    commit->retried = branch->retries > 0 || branch->origin != ORIGIN_BEGUN;
    commit->settled = commit->copy == state->copy && !state->is_new && !state->unasked && !state->untold;
    s_commit_write (self, commit);
    if (!state->busy && state->due_ms > agent_copy_due (self, branch->rm))
        state->due_ms = agent_copy_due (self, branch->rm);
    if (commit->copy == state->copy)
        return;
    state->unasked = true; /* its application, which committed it, was heard only now */
    if (!state->busy)
        state->due_ms = self->now_ms;
    agent_copy_write (self, branch->rm, false);
}

/* The sooner it is known how far the data went when it was committed, the less is uncertain when an earlier
 * state is restored. */
uint64_t agent_copy_due (const agent_t *self, uint8_t rm)
{
    const agent_rm_state_t *state = &self->rms[rm];
    const commit_t *last = state->commits ? CONTAINER (state->committed.prev, const commit_t, link) : NULL;
    bool unseen = last && !last->behind && last->copy == state->copy && state->position;
    return self->now_ms + (unseen && self->config.scan_ms > UNSEEN_MS ? UNSEEN_MS : self->config.scan_ms);
}

void agent_commit_replay (agent_t *self, uint8_t rm, const jrec_t *record)
{
    commit_t *commit = s_commit_add (self, &record->gtrid, rm, record->token, record->number, record->text);
    commit->behind = record->attempt;
    commit->copy = record->slot;
    commit->moved = record->flags & MOVED;
    commit->retried = record->flags & RETRIED;
    commit->settled = record->flags & SETTLED;
}

void agent_commits_checkpoint (agent_t *self, uint32_t rm)
{
    uint32_t skipped = self->rms[rm].commits > LOST_MAX ? self->rms[rm].commits - LOST_MAX : 0;
    LIST_EACH (&self->rms[rm].committed, link)
    {
        if (skipped > 0)
            skipped--;
        else
            s_commit_write (self, CONTAINER (link, commit_t, link));
    }
}

/* What was committed before the scan began lies before the position that it found. */
static void s_commits_seen (agent_t *self, uint8_t rm)
{
    const agent_rm_state_t *state = &self->rms[rm];
    for (const list_t *link = state->committed.prev; link != &state->committed; link = link->prev) {
        commit_t *commit = CONTAINER (link, commit_t, link);
        if (commit->stamp >= state->scan_stamp)
            continue;
        if (commit->behind)
            return; /* and so are all before it */
        if (commit->copy == state->copy)
            commit->behind = state->position;
    }
}

bool agent_has_committed (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    const commit_t *commit = s_commit_find (self, gtrid, rm, token);
    return commit && commit->copy == self->rms[rm].copy && !commit->lacking;
}

bool agent_was_committed (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    return s_commit_find (self, gtrid, rm, token) != NULL;
}

void agent_commit_recall (const agent_t *self, branch_t *branch)
{
    const commit_t *commit = s_commit_find (self, &branch->gtrid, branch->rm, branch->token);
    if (commit && !branch->evidence[0])
        copy_text (branch->evidence, sizeof branch->evidence, commit->evidence);
}

void agent_copies_fini (agent_t *self)
{
    for (uint32_t i = 0; i < self->config.n_rms; i++)
        while (self->rms[i].commits > 0)
            s_commit_forget (self, CONTAINER (self->rms[i].committed.next, commit_t, link));
    ASSERT (self->commits_table.count == 0);
    hash_fini (&self->commits_table);
    free (self->lost);
}

/* --- lost commits ------------------------------------------------------------------------ */

static void s_lost_write (agent_t *self, const lost_t *lost)
{
    jrec_t record = {.kind = JOURNAL_LOST,
                     .gtrid = lost->gtrid,
                     .token = lost->token,
                     .number = lost->stamp,
                     .attempt = lost->copy,
                     .flags = lost->unsure};
    memcpy (record.rm, self->config.rms[lost->rm].name, sizeof record.rm);
    agent_journal (self, &record, false);
}

/* An earlier state of this copy was put back: now, or since it committed this. */
static bool s_went_back (const agent_rm_state_t *state, const commit_t *commit)
{
    return state->went_back || (commit->copy != state->copy && s_is_this (state, commit->copy));
}

/* The oldest commit that is only perhaps lost leaves the list.  It is still counted. */
static void s_lost_make_room (agent_t *self)
{
    for (uint32_t i = 0; i < self->n_lost; i++)
        if (self->lost[i].unsure) {
            self->n_lost--;
            memmove (&self->lost[i], &self->lost[i + 1], (self->n_lost - i) * sizeof *self->lost);
            return;
        }
}

/* Counts it.  named: it is also put on the list, if that has room.  True if it is on the list. */
static bool s_lost_keep (agent_t *self, const lost_t *lost, bool named)
{
    agent_rm_state_t *state = &self->rms[lost->rm];
    commit_t *commit = s_commit_find (self, &lost->gtrid, lost->rm, lost->token);
    if (commit) {
        commit->lacking = lost->copy;
        commit->unsure = lost->unsure;
    }
    /* What an earlier state writes next takes the position of what it lacks, which then proves nothing. */
    if (commit && s_went_back (state, commit))
        commit->evidence[0] = '\0';
    *(lost->unsure ? &state->unsure : &state->lost) += 1;
    if (named && !lost->unsure && self->n_lost >= LOST_MAX)
        s_lost_make_room (self);
    if (!named || self->n_lost >= LOST_MAX)
        return false;
    if ((self->n_lost & (self->n_lost - 1)) == 0) /* full, as its size is a power of two */
        self->lost = mem_realloc (self->lost, (self->n_lost ? 2 * self->n_lost : 1) * sizeof *self->lost);
    self->lost[self->n_lost++] = *lost;
    return true;
}

static void s_lost_add (agent_t *self, const lost_t *lost)
{
    if (s_lost_keep (self, lost, true))
        s_lost_write (self, lost);
}

/* repaired: an operator has entered them again, so that no later copy is asked for them. */
static void s_lost_clear (agent_t *self, uint8_t rm, bool repaired)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < self->n_lost; i++)
        if (self->lost[i].rm != rm)
            self->lost[n++] = self->lost[i];
        else if (repaired)
            s_commit_forget (self, s_commit_find (self, &self->lost[i].gtrid, rm, self->lost[i].token));
    self->n_lost = n;
    self->rms[rm].lost = self->rms[rm].unsure = 0;
}

/* The list begins anew, in the journal, too. */
static void s_lost_begin (agent_t *self, uint8_t rm, bool repaired)
{
    s_lost_clear (self, rm, repaired);
    jrec_t record = {.kind = JOURNAL_LOST, .flags = repaired};
    memcpy (record.rm, self->config.rms[rm].name, sizeof record.rm);
    agent_journal (self, &record, false);
}

void agent_lost_repaired (agent_t *self, const char *name)
{
    int rm = agent_rm_index (self, name);
    if (rm < 0)
        return;
    s_lost_begin (self, (uint8_t) rm, true);
    self->rms[rm].untold = false;
    agent_copy_write (self, (uint8_t) rm, false);
}

/* Another copy may have what the one before lacked.  answered: it told of all commits that are remembered;
 * of the others nothing is known. */
static void s_lost_anew (agent_t *self, uint8_t rm, bool answered)
{
    const agent_rm_state_t *state = &self->rms[rm];
    if (state->lost + state->unsure == 0)
        return;
    uint32_t n = self->n_lost;
    lost_t *before = mem_alloc ((n + 1) * sizeof *before);
    if (n)
        memcpy (before, self->lost, n * sizeof *before);
    s_lost_begin (self, rm, false);
    for (uint32_t i = 0; i < n; i++) {
        lost_t *lost = &before[i];
        if (lost->rm != rm)
            continue;
        const commit_t *commit = s_commit_find (self, &lost->gtrid, rm, lost->token);
        if (answered && commit && !s_is_this (state, commit->lacking))
            continue; /* else it was not asked for again */
        lost->unsure = lost->unsure || lost->copy != state->copy;
        s_lost_add (self, lost);
    }
    free (before);
}

bool agent_is_lost (const agent_t *self, const branch_t *branch)
{
    const commit_t *commit = s_commit_find (self, &branch->gtrid, branch->rm, branch->token);
    return commit && commit->lacking == self->rms[branch->rm].copy && !commit->unsure;
}

void agent_lost_branch (agent_t *self, const branch_t *branch, bool unsure)
{
    const commit_t *commit = s_commit_find (self, &branch->gtrid, branch->rm, branch->token);
    if (commit && commit->lacking == self->rms[branch->rm].copy)
        return; /* it is on the list */
    s_lost_add (self, &(lost_t){.gtrid = branch->gtrid,
                                .token = branch->token,
                                .stamp = self->clock,
                                .copy = self->rms[branch->rm].copy,
                                .rm = branch->rm,
                                .unsure = unsure});
}

void agent_lost_replay (agent_t *self, uint8_t rm, const jrec_t *record)
{
    if (gtrid_is_none (&record->gtrid)) {
        s_lost_clear (self, rm, record->flags != 0);
        return;
    }
    s_lost_keep (self,
                 &(lost_t){.gtrid = record->gtrid,
                           .token = record->token,
                           .stamp = record->number,
                           .copy = record->attempt,
                           .rm = rm,
                           .unsure = record->flags != 0},
                 true);
}

void agent_lost_checkpoint (agent_t *self)
{
    for (uint32_t i = 0; i < self->n_lost; i++)
        s_lost_write (self, &self->lost[i]);
}

const lost_t *agent_lost (const agent_t *self, uint32_t rm, uint32_t *n, lost_count_t *count)
{
    const agent_rm_state_t *state = &self->rms[rm];
    *count = (lost_count_t){.lost = state->lost,
                            .unsure = state->unsure,
                            .latest = state->latest,
                            .compared = state->asked,
                            .untold = state->untold,
                            .repeated = state->repeated};
    *n = self->n_lost;
    return self->lost;
}

/* --- the copy that is there ---------------------------------------------------------------- */

/* A later version of its plugin may tell more of the same copy. */
static bool s_tells_more (const char *before, const char *now)
{
    size_t size = strlen (before);
    return strncmp (before, now, size) == 0 && now[size] == '/';
}

void agent_copy_write (agent_t *self, uint32_t rm, bool forced)
{
    const agent_rm_state_t *state = &self->rms[rm];
    jrec_t record = {.kind = JOURNAL_IDENTITY,
                     .number = state->position,
                     .attempt = state->returns,
                     .slot = state->scan_stamp,
                     .flags = (state->went_back ? WENT_BACK : 0u) |
                              (state->is_other || state->unasked ? UNSETTLED : 0u) |
                              (state->untold ? UNTOLD : 0u),
                     .count = state->asked};
    memcpy (record.rm, self->config.rms[rm].name, sizeof record.rm);
    memcpy (record.text, state->identity, sizeof record.text);
    agent_journal (self, &record, forced);
}

void agent_copy_replay (agent_t *self, uint8_t rm, const jrec_t *record)
{
    agent_rm_state_t *state = &self->rms[rm];
    memcpy (state->identity, record->text, sizeof state->identity);
    state->position = record->number;
    state->returns = record->attempt;
    state->scan_stamp = record->slot;
    state->went_back = record->flags & WENT_BACK;
    state->is_other = state->is_new = record->flags & (WENT_BACK | UNSETTLED);
    state->untold = record->flags & UNTOLD;
    if (record->slot > state->seen_stamp)
        state->seen_stamp = record->slot;
    state->asked = record->count;
    state->copy = s_copy_number (state->returns, state->identity);
    if (state->position)
        s_commits_seen (self, rm);
}

static void s_take_over (agent_t *self, uint8_t rm)
{
    agent_rm_state_t *state = &self->rms[rm];
    memcpy (state->identity, state->scanned, sizeof state->identity);
    state->is_other = state->went_back = false;
    agent_copy_write (self, rm, true);
}

void agent_copy_scanned (agent_t *self, const work_done_t *done)
{
    ASSERT (done->op == WORK_SCAN || done->op == WORK_RECOVER);
    agent_rm_state_t *state = &self->rms[done->rm];
    if (!done->identity[0])
        return;
    bool same = strcmp (state->identity, done->identity) == 0;
    bool went_back = same && (done->went_back || state->fell_back);
    memcpy (state->scanned, done->identity, sizeof state->scanned);
    state->position = done->position;
    state->returns += went_back;
    state->connections += done->reconnected;
    if (same && state->scan_stamp > state->seen_stamp)
        state->seen_stamp = state->scan_stamp;
    state->copy = s_copy_number (state->returns, state->scanned);
    if (!state->identity[0] || s_tells_more (state->identity, done->identity))
        s_take_over (self, done->rm);
    else if (!same || went_back || state->is_new || state->unasked) {
        state->is_other = state->is_new = true;
        state->unverified = state->fell_back = false;
        if (went_back) { /* its log goes on: a later incarnation could not notice that */
            state->went_back = true;
            agent_copy_write (self, done->rm, true);
        }
    } else if (done->reconnected || state->unverified) {
        state->unverified = true;
    } else if (state->position) {
        s_commits_seen (self, done->rm);
        agent_copy_write (self, done->rm, false);
    }
}

/* Something that was prepared there when it was found is still in doubt. */
static bool s_has_older (const agent_t *self, uint8_t rm)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->branches, &cursor); node;
         node = hash_step (&self->branches, &cursor)) {
        const branch_t *branch = CONTAINER (node, branch_t, node);
        if (branch->rm == rm && branch->origin == ORIGIN_FOUND_OLDER && !branch_is_ended (branch))
            return true;
    }
    return false;
}

/* It is prepared there, and will be committed again. */
static bool s_is_under_way (const branch_t *branch)
{
    return branch && !branch_is_ended (branch) && branch->state != BRANCH_PROVING &&
           branch->state != BRANCH_UNPROVED;
}

/* The commits that the resource manager is asked for: all but those that are under way again, and those that
 * this copy of the data is known to lack.  Also those that it has committed itself: since then it may have
 * been filled from another one. */
static uint32_t s_commits_of (agent_t *self, uint8_t rm, part_t *parts)
{
    uint32_t n = 0;
    LIST_EACH (&self->rms[rm].committed, link)
    {
        const commit_t *commit = CONTAINER (link, commit_t, link);
        const branch_t *branch = agent_branch_find (self, &commit->gtrid, rm, commit->token);
        if (s_is_this (&self->rms[rm], commit->lacking) || s_is_under_way (branch))
            continue;
        part_t *part = &parts[n++];
        part->gtrid = commit->gtrid;
        part->token = commit->token;
        part->stamp = commit->stamp;
        part->behind = commit->behind;
        part->lacked = commit->lacking != 0;
        part->retried = commit->retried;
        part->elsewhere = commit->moved || !s_is_this (&self->rms[rm], commit->copy);
        copy_text (part->evidence, sizeof part->evidence, commit->evidence);
    }
    return n;
}

/* Branches that have voted: an earlier state may lack their PREPARE, and no commit.  Only where absence could
 * count as a commit.  And only those that this copy has had: a failover may have lost the others. */
static uint32_t s_votes_of (agent_t *self, uint8_t rm, part_t *parts)
{
    uint64_t here = self->rms[rm].copy;
    uint32_t n = 0;
    LIST_EACH (&self->open, link)
    {
        const branch_t *branch = CONTAINER (link, branch_t, link);
        if (!self->config.rms[rm].journal_committing || branch->rm != rm || branch->vote != VOTE_YES ||
            !branch->evidence[0] || (branch->prepared_copy != here && branch->vote_copy != here))
            continue;
        part_t *part = &parts[n++];
        part->gtrid = branch->gtrid;
        part->token = branch->token;
        copy_text (part->evidence, sizeof part->evidence, branch->evidence);
    }
    return n;
}

static part_t *s_room (const agent_t *self, uint8_t rm)
{
    return mem_calloc (self->rms[rm].commits + self->rms[rm].branches + 1, sizeof (part_t));
}

/* Its log may have gone on since an earlier state was put back, beyond the position where it was seen last.
 */
bool agent_copy_verify (agent_t *self, uint8_t rm)
{
    agent_rm_state_t *state = &self->rms[rm];
    if (!state->unverified)
        return false;
    part_t *parts = s_room (self, rm);
    uint32_t n = s_commits_of (self, rm, parts);
    n += s_votes_of (self, rm, parts + n);
    if (n == 0) {
        free (parts);
        state->unverified = false;
        return false;
    }
    work_t *work = update_work (self->update, WORK_VERIFY);
    work->rm = rm;
    memcpy (work->evidence, state->identity, sizeof work->evidence);
    work->body = blob_new (parts, n * sizeof *parts);
    free (parts);
    state->busy = true;
    state->due_ms = NEVER_MS;
    return true;
}

void agent_copy_verified (agent_t *self, const work_done_t *done)
{
    ASSERT (done->op == WORK_VERIFY);
    agent_rm_state_t *state = &self->rms[done->rm];
    bool answered = done->status != WORK_LOST; /* a server that cannot tell is served all the same */
    state->busy = false;
    state->due_ms = self->now_ms + (answered ? 0 : RETRY_MS);
    state->unverified = !answered;
    const uint8_t *at = done->body ? blob_data (done->body) : NULL;
    for (size_t left = blob_size (done->body); left >= sizeof (part_t); left -= sizeof (part_t)) {
        part_t part;
        memcpy (&part, at, sizeof part);
        at += sizeof part;
        state->fell_back |= part.here == PART_LOST;
    }
}

void agent_copy_settle (agent_t *self, uint8_t rm)
{
    agent_rm_state_t *state = &self->rms[rm];
    if (state->heard_late && !state->is_other) {
        state->heard_late = false;
        state->unverified = true;
        agent_copy_verify (self, rm);
    }
    if (!state->is_other || !state->scanned[0] || !self->cluster)
        return;
    if (!state->is_new) {
        if (!s_has_older (self, rm))
            s_take_over (self, rm);
        return;
    }
    work_t *work = update_work (self->update, WORK_COMPARE);
    work->rm = rm;
    memcpy (work->evidence, state->identity, sizeof work->evidence);
    part_t *parts = s_room (self, rm);
    state->asked = s_commits_of (self, rm, parts);
    work->body = blob_new (parts, state->asked * sizeof *parts);
    free (parts);
    state->unasked = false;
    state->busy = true;
    state->due_ms = NEVER_MS;
}

/* Copies from which the present one descends: it has what was prepared and committed there. */
typedef struct ancestors {
    uint32_t n;
    struct {
        uint64_t copy;
        uint64_t stamp; /* of the latest such commit that was surely made there; 0: none was */
    } at[ANCESTORS_MAX];
} ancestors_t;

static bool s_descends (const ancestors_t *self, uint64_t copy)
{
    for (uint32_t i = 0; i < self->n; i++)
        if (copy && self->at[i].copy == copy)
            return true;
    return false;
}

/* One of them had this commit.  Of the same copy, what was noted long before the latest one came before it in
 * the database's log, too: an agent can hear of a commit late. */
static bool s_had (const ancestors_t *self, const commit_t *commit)
{
    for (uint32_t i = 0; i < self->n; i++)
        if (self->at[i].stamp && (self->at[i].copy != commit->copy ||
                                  hlc_ms (commit->stamp) + HEARD_MS < hlc_ms (self->at[i].stamp)))
            return true;
    return false;
}

/* The present copy has this commit.  Unless a later scan has found the copy that it names, it may have been
 * made here, before the agent noticed the change. */
static void s_add_ancestor (ancestors_t *self, const agent_rm_state_t *state, const commit_t *commit)
{
    uint32_t i = 0;
    while (i < self->n && self->at[i].copy != commit->copy)
        i++;
    if (i == ANCESTORS_MAX)
        return;
    self->n += i == self->n;
    self->at[i].copy = commit->copy;
    if (!self->at[i].stamp && (commit->behind || !state->position))
        self->at[i].stamp = commit->stamp;
}

/* Who has what was prepared and committed at another copy was filled from that one: it lacks what that
 * lacked, and has what that had.  This tells of commits of which the resource manager cannot.  parts: oldest
 * first. */
static void s_inherit (const agent_t *self, uint8_t rm, part_t *parts, size_t n)
{
    ancestors_t ancestors = {0};
    while (n-- > 0) {
        const commit_t *commit = s_commit_find (self, &parts[n].gtrid, rm, parts[n].token);
        if (!commit)
            continue;
        if (!commit->evidence[0])
            parts[n].here = PART_UNSURE; /* whatever it says */
        if (s_descends (&ancestors, commit->lacking))
            parts[n].here = commit->unsure ? PART_UNSURE : PART_LOST;
        else if (!commit->lacking && parts[n].here == PART_UNSURE && s_had (&ancestors, commit))
            parts[n].here = PART_HERE;
        else if (parts[n].here == PART_HERE && commit->settled && !commit->moved)
            s_add_ancestor (&ancestors, &self->rms[rm], commit);
    }
}

/* The agent saw this copy make the commit.  The resource manager may be unable to prove it.  If another copy
 * was in use since then, this copy may have been restored from it. */
static bool s_is_witnessed (const agent_t *self, uint8_t rm, const part_t *part)
{
    const commit_t *commit = s_commit_find (self, &part->gtrid, rm, part->token);
    const agent_rm_state_t *state = &self->rms[rm];
    return commit && commit->copy == state->copy && !commit->lacking &&
           (strcmp (state->identity, state->scanned) == 0 || commit->stamp > state->seen_stamp);
}

/* If the copy lacks one of its own commits, it went back once more, and may lack the others, too. */
static bool s_is_steady (const agent_t *self, uint8_t rm, const part_t *parts, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (parts[i].here == PART_LOST && s_is_witnessed (self, rm, &parts[i]))
            return false;
    return true;
}

/* Lists what the copy may lack.  If the list cannot hold all, it leaves out the oldest, and first those that
 * are only perhaps lost: a copy lacks the end of the log.  parts: oldest first. */
static void s_lost_add_parts (agent_t *self, uint8_t rm, const part_t *parts, size_t n)
{
    size_t lost = 0, unsure = 0, room = LOST_MAX - self->n_lost;
    for (size_t i = 0; i < n; i++) {
        lost += parts[i].here == PART_LOST;
        unsure += parts[i].here == PART_UNSURE;
    }
    size_t room_unsure = room > lost ? room - lost : 0;
    for (const part_t *part = parts; part < parts + n; part++) {
        if (part->here == PART_HERE)
            continue;
        lost_t one = {.gtrid = part->gtrid,
                      .token = part->token,
                      .stamp = part->stamp,
                      .copy = self->rms[rm].copy,
                      .rm = rm,
                      .unsure = part->here == PART_UNSURE};
        self->rms[rm].latest++;
        if (s_lost_keep (self, &one, one.unsure ? unsure-- <= room_unsure : lost-- <= LOST_MAX))
            s_lost_write (self, &one);
    }
}

void agent_copy_compared (agent_t *self, const work_done_t *done)
{
    ASSERT (done->op == WORK_COMPARE);
    agent_rm_state_t *state = &self->rms[done->rm];
    state->busy = false;
    state->due_ms = self->now_ms + RETRY_MS;
    if (done->status == WORK_LOST || done->status == WORK_RETRY)
        return; /* the next scan asks again */
    state->is_new = false;
    state->repeated = !state->went_back && strcmp (state->identity, state->scanned) == 0;
    state->latest = 0;
    state->untold = done->status != WORK_OK || state->asked == 0;
    size_t n = blob_size (done->body) / sizeof (part_t);
    part_t *parts = mem_alloc ((n + 1) * sizeof *parts);
    if (n)
        memcpy (parts, blob_data (done->body), n * sizeof *parts);
    s_inherit (self, done->rm, parts, n);
    bool steady = s_is_steady (self, done->rm, parts, n);
    s_lost_anew (self, done->rm, done->body != NULL);
    for (part_t *part = parts; part < parts + n; part++)
        if (steady && s_is_witnessed (self, done->rm, part))
            part->here = PART_HERE;
    s_lost_add_parts (self, done->rm, parts, n);
    free (parts);
    state->seen_stamp = self->clock;
    state->looked_ms = state->scan_ms;
    memcpy (state->identity, state->scanned, sizeof state->identity);
    if (s_has_older (self, done->rm))
        agent_copy_write (self, done->rm, true);
    else
        s_take_over (self, done->rm);
}
