/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/snapshots.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/duration.h"
#include "base/heap.h"
#include "base/mem.h"

#define SNAPSHOTS_MAGIC 0x7c0c0701u

enum {
    SILENCE_MS = 1000, /* a waiting reader that has not repeated its request for this long is dropped */
    BRIEF_MS = 16,     /* for a pause and its rest together */
    REST_FACTOR = 3    /* so commits pause for at most a quarter of the time */
};

typedef struct s_rm {
    list_t running;       /* the running branches, in the order of their numbers */
    uint64_t last_passed; /* the number of the last commit with a branch here */
    uint32_t holders;     /* its draining and taking readers */
} s_rm_t;

typedef enum s_reader_state { READER_WAITING, READER_DRAINING, READER_TAKING } s_reader_state_t;

typedef struct s_reader {
    list_t link;
    s_reader_state_t state;
    gtrid_t gtrid;
    uint64_t client; /* see s_client */
    uint32_t attempt, limit_ms;
    uint64_t route, heard_ms;
    uint64_t era;
    uint64_t number;  /* of the last commit that had passed when the reader began to wait, or was answered */
    bool wants_pause; /* it has tried before, or has named its own limit, as a dump does */
    bool missed;      /* a pause has reached the reader's limit before the commits had ended */
    uint32_t n_rms;
    uint32_t rms[SNAPSHOT_RMS_MAX];
    uint64_t locks[SNAPSHOT_RMS_MAX];
} s_reader_t;

struct snapshots {
    uint32_t magic;
    snapshots_lock_counts_fn *lock_counts;
    void *arg;
    epoch_t epoch;
    uint64_t era;
    uint64_t number; /* of the last commit that has passed */
    s_rm_t **rms;    /* each has its own memory, because the head of a list must not move */
    uint32_t n_rms;
    list_t readers;
    uint32_t n_readers;
    uint32_t n_pausing; /* the draining and taking readers */
    bool paused;
    bool released;         /* a resource manager has lost its last holder in this step */
    uint64_t pause_ms;     /* when the pause began */
    uint64_t pause_number; /* of the last commit that had passed by then */
    uint64_t rest_until_ms, hurry_until_ms, next_ms;
    snapshots_view_t counters;
};

snapshots_t *snapshots_new (snapshots_lock_counts_fn *lock_counts, void *arg)
{
    snapshots_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, SNAPSHOTS_MAGIC);
    self->lock_counts = lock_counts;
    self->arg = arg;
    self->number = 1; /* in SNAPSHOT_CLOSE, 0 says that the reader gives up */
    self->next_ms = NEVER_MS;
    list_init (&self->readers);
    return self;
}

void snapshots_destroy (snapshots_t **self_p)
{
    snapshots_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    snapshots_reset (self, EPOCH_NONE, self->pause_ms);
    for (uint32_t i = 0; i < self->n_rms; i++)
        free (self->rms[i]);
    free (self->rms);
    MAGIC_CLEAR (self, SNAPSHOTS_MAGIC);
    free (self);
}

static s_rm_t *s_rm (snapshots_t *self, uint32_t rm)
{
    ASSERT (rm > 0);
    if (rm > self->n_rms)
        self->rms = mem_realloc (self->rms, rm * sizeof *self->rms);
    for (; self->n_rms < rm; self->n_rms++) {
        self->rms[self->n_rms] = mem_calloc (1, sizeof (s_rm_t));
        list_init (&self->rms[self->n_rms]->running);
    }
    return self->rms[rm - 1];
}

snapshots_view_t snapshots_view (const snapshots_t *self)
{
    snapshots_view_t view = self->counters;
    view.era = self->era;
    view.requests = self->n_readers;
    view.paused = self->paused;
    return view;
}

/* --- commits ----------------------------------------------------------------------------- */

bool snapshots_is_paused (const snapshots_t *self)
{
    return self->paused;
}

bool snapshots_holds (const snapshots_t *self, uint32_t rm)
{
    return rm <= self->n_rms && self->rms[rm - 1]->holders > 0;
}

void snapshots_count_held (snapshots_t *self)
{
    self->counters.held++;
}

uint64_t snapshots_next_number (snapshots_t *self)
{
    return ++self->number;
}

void snapshots_pass (snapshots_t *self, uint32_t rm, uint64_t number, snapshots_branch_t *branch)
{
    ASSERT (number == self->number);
    s_rm_t *known = s_rm (self, rm);
    known->last_passed = number;
    if (!branch)
        return;

    ASSERT (list_is_empty (&branch->link));
    branch->number = number;
    list_append (&known->running, &branch->link);
}

bool snapshots_ended (snapshots_branch_t *branch)
{
    bool was_running = !list_is_empty (&branch->link);
    list_remove (&branch->link);
    return was_running;
}

/* Returns the oldest commit that runs in the resource manager, if its number is at most `number`. */
static const snapshots_branch_t *s_running (snapshots_t *self, uint32_t rm, uint64_t number)
{
    list_t *running = &s_rm (self, rm)->running;
    if (list_is_empty (running))
        return NULL;
    const snapshots_branch_t *oldest = CONTAINER (running->next, snapshots_branch_t, link);
    return oldest->number <= number ? oldest : NULL;
}

/* True if all commits up to this number have ended in the reader's resource managers. */
static bool s_have_ended (snapshots_t *self, const s_reader_t *reader, uint64_t number)
{
    for (uint32_t i = 0; i < reader->n_rms; i++)
        if (s_running (self, reader->rms[i], number))
            return false;
    return true;
}

void snapshots_new_era (snapshots_t *self)
{
    self->era++;
}

uint64_t snapshots_era (const snapshots_t *self)
{
    return self->era;
}

bool snapshots_hurries (const snapshots_t *self, uint64_t now_ms)
{
    return now_ms < self->hurry_until_ms;
}

/* --- answers ------------------------------------------------------------------------------ */

/* error NULL: the code is TXC_OK. */
static msg_t *s_send (const snapshots_t *self, msg_type_t type, uint64_t route, const errinfo_t *error,
                      update_t *update)
{
    msg_t *reply = update_message (update, type, route);
    reply->epoch = self->epoch;
    if (error) {
        errinfo_t *copy = update_alloc (update, sizeof *copy);
        *copy = *error;
        reply->error = copy;
        reply->snapshot_reply.code = error->code;
    }
    return reply;
}

static void s_answer (const snapshots_t *self, const msg_t *request, const errinfo_t *error, update_t *update)
{
    msg_type_t type = request->type == MSG_SNAPSHOT_OPEN ? MSG_SNAPSHOT_READY : MSG_SNAPSHOT_CLOSED;
    msg_t *reply = s_send (self, type, request->route, error, update);
    reply->gtrid = request->gtrid;
    reply->snapshot_reply.attempt = request->snapshot.attempt;
}

void snapshots_refuse (const snapshots_t *self, const msg_t *request, const errinfo_t *error,
                       update_t *update)
{
    ASSERT (error->code < 0);
    s_answer (self, request, error, update);
}

static void s_send_ready (const snapshots_t *self, const s_reader_t *reader, const errinfo_t *error,
                          update_t *update)
{
    msg_t *reply = s_send (self, MSG_SNAPSHOT_READY, reader->route, error, update);
    reply->gtrid = reader->gtrid;
    reply->snapshot_reply.attempt = reader->attempt;
    reply->snapshot_reply.number = error ? 0 : reader->number;
}

/* Fills error with the reason why the reader waits.  Only an operator learns the gtrid of another client's
 * transaction. */
static void s_explain (snapshots_t *self, const s_reader_t *reader, const msg_t *request, const uint32_t *rms,
                       errinfo_t *error)
{
    char advice[TEXT_MAX + 1] = "", limit[DURATION_SIZE], gtrid[GTRID_MAX + 1];
    if (reader->missed)
        snprintf (advice, sizeof advice, "; they did not end within a pause of %s: raise snapshot/pause",
                  duration_format (reader->limit_ms, limit));
    else if (reader->limit_ms == 0)
        snprintf (advice, sizeof advice, "; they do not pause for snapshots: raise snapshot/pause");

    bool needs_all = reader->state == READER_DRAINING || reader->limit_ms == 0;
    for (uint32_t i = 0; i < request->snapshot.n_branches; i++) {
        const snapshots_branch_t *branch =
            s_running (self, rms[i], needs_all ? self->number : reader->number);
        if (!branch)
            continue;
        const char *rm = request->snapshot.branches[i].rm;
        if (request->grant.is_operator || !request->grant.key)
            error_set (error, TXC_PENDING, "commits have not ended in %s (see txctl show %s)%s", rm,
                       gtrid_format (branch->gtrid, gtrid), advice);
        else
            error_set (error, TXC_PENDING, "commits have not ended in %s (see txctl list)%s", rm, advice);
        copy_text (error->rm, sizeof error->rm, rm);
        return;
    }

    error_set (error, TXC_PENDING, "commits are catching up after a pause%s", advice);
}

/* --- readers ------------------------------------------------------------------------------ */

static void s_join_pause (snapshots_t *self, s_reader_t *reader)
{
    ASSERT (reader->state == READER_WAITING);
    reader->state = READER_DRAINING;
    self->n_pausing++;
    for (uint32_t i = 0; i < reader->n_rms; i++)
        s_rm (self, reader->rms[i])->holders++;
}

static void s_leave_pause (snapshots_t *self, s_reader_t *reader)
{
    ASSERT (reader->state != READER_WAITING && self->n_pausing > 0);
    reader->state = READER_WAITING;
    reader->number = self->number;
    self->n_pausing--;
    for (uint32_t i = 0; i < reader->n_rms; i++)
        if (--s_rm (self, reader->rms[i])->holders == 0)
            self->released = true;
}

static void s_drop (snapshots_t *self, s_reader_t *reader)
{
    if (reader->state != READER_WAITING)
        s_leave_pause (self, reader);
    list_remove (&reader->link);
    self->n_readers--;
    free (reader);
}

static s_reader_t *s_find (snapshots_t *self, const gtrid_t *gtrid)
{
    LIST_EACH (&self->readers, link) {
        s_reader_t *reader = CONTAINER (link, s_reader_t, link);
        if (gtrid_equal (&reader->gtrid, gtrid))
            return reader;
    }
    return NULL;
}

/* A key can open many sessions, so the session stands for a client only where there are no keys. */
static uint64_t s_client (const msg_t *request)
{
    return request->grant.key ? request->grant.key : request->gtrid.session;
}

static bool s_has_room (snapshots_t *self, uint64_t client)
{
    uint32_t own = 0;
    LIST_EACH (&self->readers, link)
        if (CONTAINER (link, s_reader_t, link)->client == client)
            own++;
    return self->n_readers < SNAPSHOT_REQUESTS_MAX && own < SNAPSHOT_REQUESTS_OF_CLIENT_MAX;
}

/* Drops a reader whose facts are out of date, and tells it so.  Before its request, the client has heard from
 * each agent that no leftover branch is prepared there, in a certain era and under a certain lock.  That
 * proves nothing in a later era, or if commits now go to another server. */
static bool s_drop_if_stale (snapshots_t *self, s_reader_t *reader, update_t *update)
{
    const char *why = reader->era != self->era ? "the agents have yet to look for unfinished commits" : NULL;
    for (uint32_t i = 0; !why && i < reader->n_rms; i++)
        if (!self->lock_counts (self->arg, reader->rms[i], reader->locks[i]))
            why = "a database has changed its server or its agent: see txctl status";
    if (!why)
        return false;

    errinfo_t error;
    error_set (&error, TXC_ESTALE, "%s", why);
    s_send_ready (self, reader, &error, update);
    s_drop (self, reader);
    return true;
}

static s_reader_t *s_add (snapshots_t *self, const msg_t *request, const uint32_t *rms, uint32_t limit_ms)
{
    s_reader_t *reader = mem_alloc (sizeof *reader);
    *reader = (s_reader_t){.gtrid = request->gtrid,
                           .client = s_client (request),
                           .attempt = request->snapshot.attempt,
                           .limit_ms = limit_ms,
                           .wants_pause = request->snapshot.pause_ms != 0 || request->snapshot.attempt > 1,
                           .era = request->snapshot.era,
                           .number = self->number,
                           .n_rms = request->snapshot.n_branches};
    for (uint32_t i = 0; i < reader->n_rms; i++) {
        reader->rms[i] = rms[i];
        reader->locks[i] = request->snapshot.branches[i].lock;
    }

    list_append (&self->readers, &reader->link);
    self->n_readers++;
    return reader;
}

/* Numbers and eras count only within one leadership.  A request of another epoch is told so. */
static bool s_refuse_other_epoch (const snapshots_t *self, const msg_t *request, update_t *update)
{
    if (epoch_compare (request->epoch, self->epoch) == 0)
        return false;
    errinfo_t error;
    error_set (&error, TXC_ESTALE, "the coordinator has a new leader");
    snapshots_refuse (self, request, &error, update);
    return true;
}

void snapshots_open (snapshots_t *self, const msg_t *request, const uint32_t *rms, uint32_t limit_ms,
                     uint64_t now_ms, update_t *update)
{
    MAGIC_CHECK (self, SNAPSHOTS_MAGIC);
    ASSERT (request->type == MSG_SNAPSHOT_OPEN && request->snapshot.n_branches <= SNAPSHOT_RMS_MAX);
    errinfo_t error;
    s_reader_t *reader = s_find (self, &request->gtrid);

    if (reader && request->snapshot.attempt < reader->attempt) {
        update_refuse (update, request, TXC_OK, "the reader has begun a later attempt");
        return;
    }

    bool is_repeated = reader && request->snapshot.attempt == reader->attempt;
    if (reader && !is_repeated)
        s_drop (self, reader);
    if (s_refuse_other_epoch (self, request, update))
        return;

    if (!is_repeated && !s_has_room (self, s_client (request))) {
        error_set (&error, TXC_EOVERLOAD, "too many readers wait for a snapshot");
        snapshots_refuse (self, request, &error, update);
        return;
    }

    if (!is_repeated)
        reader = s_add (self, request, rms, limit_ms);
    reader->route = request->route;
    reader->heard_ms = now_ms;
    self->hurry_until_ms = now_ms + SILENCE_MS;

    if (s_drop_if_stale (self, reader, update) || !is_repeated)
        return;
    if (reader->state == READER_TAKING) {
        s_send_ready (self, reader, NULL, update);
        return;
    }
    s_explain (self, reader, request, rms, &error);
    s_send_ready (self, reader, &error, update);
}

/* The verdict needs no reader, so a late or repeated request gets a true answer, too. */
void snapshots_close (snapshots_t *self, const msg_t *request, const uint32_t *rms, update_t *update)
{
    MAGIC_CHECK (self, SNAPSHOTS_MAGIC);
    ASSERT (request->type == MSG_SNAPSHOT_CLOSE);
    s_reader_t *reader = s_find (self, &request->gtrid);
    if (reader && reader->attempt <= request->snapshot.attempt)
        s_drop (self, reader);

    if (request->snapshot.number == 0)
        return; /* the reader has given up, and waits for no answer */
    if (s_refuse_other_epoch (self, request, update)) {
        self->counters.voided++;
        return;
    }

    for (uint32_t i = 0; i < request->snapshot.n_branches; i++) {
        if (s_rm (self, rms[i])->last_passed <= request->snapshot.number)
            continue;
        errinfo_t error;
        error_set (&error, TXC_ESTALE,
                   "a commit began in %s before all snapshots were taken: raise snapshot/pause",
                   request->snapshot.branches[i].rm);
        self->counters.voided++;
        snapshots_refuse (self, request, &error, update);
        return;
    }

    self->counters.whole++;
    s_answer (self, request, NULL, update);
}

/* --- the pause ---------------------------------------------------------------------------- */

/* The clock counts whole milliseconds, so a timer can be almost 1 ms late.  A pause allows for that. */
static uint64_t s_deadline_ms (const snapshots_t *self, const s_reader_t *reader)
{
    if (reader->state == READER_WAITING)
        return reader->heard_ms + SILENCE_MS;
    return self->pause_ms + (reader->limit_ms > 1 ? reader->limit_ms - 1 : 1);
}

static void s_expire (snapshots_t *self, s_reader_t *reader, uint64_t now_ms)
{
    if (reader->state == READER_DRAINING && s_deadline_ms (self, reader) <= now_ms) {
        s_leave_pause (self, reader);
        reader->missed = true;
    }
    if (s_deadline_ms (self, reader) <= now_ms)
        s_drop (self, reader);
}

static void s_begin_pause_if_due (snapshots_t *self, uint64_t now_ms)
{
    LIST_EACH (&self->readers, link) {
        s_reader_t *reader = CONTAINER (link, s_reader_t, link);
        if (reader->limit_ms > 0 && s_have_ended (self, reader, reader->number))
            s_join_pause (self, reader);
    }
    self->paused = self->n_pausing > 0;
    self->pause_ms = now_ms;
    if (self->paused)
        self->pause_number = self->number;
}

static void s_end_pause (snapshots_t *self, uint64_t now_ms)
{
    uint64_t length_ms = now_ms - self->pause_ms;
    self->paused = false;

    /* The clock counts whole milliseconds, so the pause may have been almost 1 ms longer. */
    self->rest_until_ms = now_ms + REST_FACTOR * (length_ms + 1);

    self->counters.pauses++;
    self->counters.paused_ms += length_ms;
    if (length_ms > self->counters.longest_ms)
        self->counters.longest_ms = length_ms;
}

/* True if the leader rests after a brief pause, and no commit has passed in the reader's databases since.
 * The reader then tries without a pause.  If a commit voids its snapshot, it waits for the next one. */
static bool s_is_quiet (snapshots_t *self, const s_reader_t *reader, uint64_t now_ms)
{
    for (uint32_t i = 0; i < reader->n_rms; i++)
        if (s_rm (self, reader->rms[i])->last_passed > self->pause_number)
            return false;
    return !reader->wants_pause && now_ms < self->rest_until_ms &&
           self->rest_until_ms <= self->pause_ms + BRIEF_MS;
}

static void s_ready_if_drained (snapshots_t *self, s_reader_t *reader, uint64_t now_ms, update_t *update)
{
    if (reader->state != READER_DRAINING && reader->limit_ms > 0 && !s_is_quiet (self, reader, now_ms))
        return;
    if (!s_have_ended (self, reader, self->number) || s_drop_if_stale (self, reader, update))
        return;

    reader->number = self->number;
    s_send_ready (self, reader, NULL, update);
    if (reader->state == READER_DRAINING)
        reader->state = READER_TAKING;
    else
        s_drop (self, reader);
}

static uint64_t s_next_ms (snapshots_t *self, uint64_t now_ms)
{
    uint64_t next_ms = self->n_readers > 0 && now_ms < self->rest_until_ms ? self->rest_until_ms : NEVER_MS;
    LIST_EACH (&self->readers, link) {
        uint64_t deadline_ms = s_deadline_ms (self, CONTAINER (link, s_reader_t, link));
        next_ms = deadline_ms < next_ms ? deadline_ms : next_ms;
    }
    return next_ms;
}

bool snapshots_advance (snapshots_t *self, uint64_t now_ms, update_t *update)
{
    MAGIC_CHECK (self, SNAPSHOTS_MAGIC);
    LIST_EACH (&self->readers, link)
        s_expire (self, CONTAINER (link, s_reader_t, link), now_ms);

    if (!self->paused && now_ms >= self->rest_until_ms)
        s_begin_pause_if_due (self, now_ms);

    LIST_EACH (&self->readers, link)
        s_ready_if_drained (self, CONTAINER (link, s_reader_t, link), now_ms, update);
    if (self->paused && self->n_pausing == 0)
        s_end_pause (self, now_ms);

    self->next_ms = s_next_ms (self, now_ms);
    bool released = self->released;
    self->released = false;
    return released;
}

uint64_t snapshots_next_ms (const snapshots_t *self)
{
    return self->next_ms;
}

void snapshots_reset (snapshots_t *self, epoch_t epoch, uint64_t now_ms)
{
    MAGIC_CHECK (self, SNAPSHOTS_MAGIC);
    LIST_EACH (&self->readers, link)
        s_drop (self, CONTAINER (link, s_reader_t, link));
    if (self->paused)
        s_end_pause (self, now_ms);
    for (uint32_t i = 0; i < self->n_rms; i++)
        ASSERT (list_is_empty (&self->rms[i]->running) && self->rms[i]->holders == 0);

    self->epoch = epoch;
    self->era = 0;
    self->next_ms = NEVER_MS;
}
