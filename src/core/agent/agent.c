/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Routes the agent's events to its machines, and passes the results of one
 * machine to the next.  All decisions are made in the machines.
 */
#include "core/agent/agent.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/heap.h"
#include "base/mem.h"
#include "core/agent/context.h"
#include "core/agent/database.h"
#include "core/agent/registration.h"
#include "core/agent/open/open.h"
#include "core/agent/principals.h"
#include "core/agent/replication.h"
#include "core/agent/resolve.h"
#include "core/agent/db_sessions.h"
#include "core/agent/servers.h"
#include "core/agent/stop.h"
#include "core/agent/three_phase/three_phase.h"
#include "core/protocol/hlc.h"
#include "core/protocol/numbers.h"

#define AGENT_MAGIC 0x7c0a6e27u

struct agent {
    uint32_t magic;
    bool started;
    uint64_t clock; /* hybrid timestamp; the agent only passes on those that it receives */
    context_t context;
    registration_t *registration;
    principals_t *principals;
    stop_t *stop;
    open_t *open;
    resolve_t *resolve;
    three_phase_t *three_phase;
    database_t *databases[RMS_MAX];
    db_sessions_t *sessions[RMS_MAX];
    replication_t *replication[RMS_MAX];
    unsigned announced[RMS_MAX]; /* see s_announce_changes */
};

static void s_default (uint32_t *setting, uint32_t value)
{
    if (*setting == 0)
        *setting = value;
}

static void s_apply_defaults (agent_config_t *settings)
{
    AGENT_SETTINGS (SETTING_DEFAULT)
    s_default (&settings->retry_ms, 50);
    s_default (&settings->enlisted_ms, ENLISTED_GRACE_MS);
    s_default (&settings->max_queued, 64);
    for (uint32_t i = 0; i < settings->n_rms; i++) {
        s_default (&settings->rms[i].connections, 100);
        if (settings->rms[i].server == 0)
            settings->rms[i].server = (uint8_t) (i + 1);
        ASSERT (settings->rms[i].server <= i + 1);
    }
}

static principals_resume_fn s_serve_client;

agent_t *agent_new (const agent_config_t *config)
{
    ASSERT (config->incarnation != 0 && config->n_rms <= RMS_MAX);
    agent_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, AGENT_MAGIC);
    context_t *context = &self->context;
    context->config = *config;
    s_apply_defaults (&context->config);
    context->random = config->seed ^ config->incarnation;
    list_init (&context->notes);

    self->registration = registration_new (context);
    self->principals = principals_new (context, s_serve_client, self);
    self->stop = stop_new (context);
    self->open = open_new (context);
    self->resolve = resolve_new (context);
    self->three_phase = three_phase_new (context);
    for (uint8_t rm = 0; rm < config->n_rms; rm++) {
        ASSERT (config->rms[rm].markers || !config->rms[rm].last_resource);
        uint8_t owner = servers_budget_owner (&context->config, rm);
        context->admission[rm] = owner == rm ? admission_new (context->config.rms[rm].connections)
                                             : admission_share (context->admission[owner]);
        self->databases[rm] = database_new (context, rm);
        self->sessions[rm] = db_sessions_new (context, rm);
        self->replication[rm] = replication_new (context, rm);
    }
    return self;
}

void agent_destroy (agent_t **self_p)
{
    agent_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    MAGIC_CLEAR (self, AGENT_MAGIC);
    for (uint32_t rm = 0; rm < self->context.config.n_rms; rm++) {
        database_destroy (&self->databases[rm]);
        db_sessions_destroy (&self->sessions[rm]);
        replication_destroy (&self->replication[rm]);
    }
    three_phase_destroy (&self->three_phase);
    resolve_destroy (&self->resolve);
    open_destroy (&self->open);
    for (uint8_t rm = 0; rm < self->context.config.n_rms; rm++)
        if (servers_budget_owner (&self->context.config, rm) == rm)
            admission_destroy (&self->context.admission[rm]);
    stop_destroy (&self->stop);
    principals_destroy (&self->principals);
    registration_destroy (&self->registration);
    free (self);
}

/* --- requests about one branch ------------------------------------------------------------------- */

/* A request goes to three_phase/ (in that mode), then to open/, and last to resolve.c, which can ask the
 * database about any branch. */

static void s_prepare (agent_t *self, const branch_id_t *id, const msg_t *prepare)
{
    if (!context_serves (&self->context, id->rm)) {
        context_drop (&self->context, prepare, "the agent does not serve this database now");
        return;
    }

    if (id->gtrid.mode == MODE_3PC &&
        three_phase_prepare (self->three_phase, id, prepare, open_active_until_ms (self->open, id)))
        return;
    if (!open_prepare (self->open, id, prepare))
        resolve_prepare (self->resolve, id, prepare);
}

static void s_decide (agent_t *self, const branch_id_t *id, const msg_t *message)
{
    msg_t order = *message;
    if (id->gtrid.mode == MODE_3PC)
        three_phase_decide (self->three_phase, id, &order);
    if (!open_decide (self->open, id, &order))
        resolve_decide (self->resolve, id, &order, open_client_route (self->open, id));
}

/* An application that rolls back before its first statement is answered does not know the token. */
static void s_without_token (agent_t *self, const branch_id_t *id, const msg_t *request)
{
    context_t *context = &self->context;
    if (request->type != MSG_PHASE2_ROLLBACK) {
        context_drop (context, request, "the request names no branch");
        return;
    }

    branch_id_t begun = *id;
    begun.token = open_token (self->open, id);
    if (begun.token != 0)
        s_decide (self, &begun, request);
    context_acknowledge (context, id, false, context->rms[id->rm].lock);
}

/* Lets the participant delete its row, unless the branch still exists.  Without the row, such a branch could
 * insert another one, and vote again. */
static void s_release_participant (agent_t *self, const branch_id_t *id, bool is_forgotten)
{
    if (!open_has (self->open, id) && !resolve_has (self->resolve, id))
        three_phase_release (self->three_phase, id, is_forgotten);
}

static void s_ended (agent_t *self, const branch_id_t *id, const msg_t *message)
{
    /* The log can no longer decide the transaction, so a read-only branch would keep its locks for ever. */
    if (message->ended.code == TXC_FORGOTTEN)
        open_release (self->open, id, TXC_EBRANCH, "the coordinator no longer knows the transaction");
    s_release_participant (self, id, message->ended.code == TXC_FORGOTTEN);
    resolve_ended (self->resolve, id, message);
}

/* A fence is answered as the application's repeated commit would be, but commits nothing. */
static void s_fence (agent_t *self, const branch_id_t *id)
{
    msg_t request = {.type = MSG_BRANCH_COMMIT,
                     .route = ROUTE_LEADER,
                     .gtrid = id->gtrid,
                     .token = id->token,
                     .branch_commit.is_fence = true};
    memcpy (request.rm, self->context.config.rms[id->rm].name, sizeof request.rm);
    if (!open_branch_commit (self->open, id, &request))
        resolve_branch_commit (self->resolve, id, &request);
}

static void s_branch_request (agent_t *self, const branch_id_t *id, const msg_t *request)
{
    if (id->token == 0 && request->type != MSG_EXEC && request->type != MSG_BRANCH_ROLLBACK) {
        s_without_token (self, id, request);
        return;
    }

    switch (request->type) {
    case MSG_EXEC:
        open_exec (self->open, id, request);
        db_sessions_statement_began (self->sessions[id->rm]);
        if (request->exec.snapshot == SNAPSHOT_RESERVE) {
            database_hurry (self->databases[id->rm]);
            db_sessions_snapshot_asked (self->sessions[id->rm], &id->gtrid);
        }
        break;
    case MSG_BRANCH_ROLLBACK:
        open_branch_rollback (self->open, id, request);
        break;
    case MSG_BRANCH_COMMIT:
        if (!open_branch_commit (self->open, id, request))
            resolve_branch_commit (self->resolve, id, request);
        break;
    case MSG_FENCE:
        s_fence (self, id);
        break;
    case MSG_PREPARE:
        s_prepare (self, id, request);
        break;
    case MSG_PHASE2_COMMIT:
    case MSG_PHASE2_ROLLBACK:
        s_decide (self, id, request);
        break;
    case MSG_INQUIRY_PENDING:
        if (request->inquiry_pending.code == TXC_FORGOTTEN) {
            open_release (self->open, id, TXC_EBRANCH, "the coordinator no longer knows the transaction");
            db_sessions_end (self->sessions[id->rm], id);
            s_release_participant (self, id, true);
        }
        three_phase_pending (self->three_phase, id, request->inquiry_pending.code == TXC_FORGOTTEN);
        resolve_pending (self->resolve, id, request);
        break;
    case MSG_ENDED:
        s_ended (self, id, request);
        break;
    case MSG_DEADLOCK:
        if (!open_deadlock (self->open, id, request))
            db_sessions_deadlock (self->sessions[id->rm], id, request);
        break;
    default:
        three_phase_request (self->three_phase, id, request);
    }
}

/* --- notes --------------------------------------------------------------------------------------- */

static void s_vote (agent_t *self, const note_t *note)
{
    context_t *context = &self->context;
    const msg_t *prepare = note->request;
    const branch_vote_t *cast = &note->cast;
    bool agrees = cast->vote == VOTE_YES || cast->vote == VOTE_READ_ONLY;
    if (agrees && note->id.gtrid.mode == MODE_3PC) {
        /* The leader has changed while the database was preparing.  The new leader's snapshots wait only for
         * the branches that its first scan has found, and this one may be later.  With the vote, the former
         * leader could commit it in the middle of a snapshot.  So the vote is dropped, and the new leader
         * asks again. */
        if (epoch_compare (prepare->epoch, context->epoch) < 0)
            context_drop (context, prepare, "the leader has changed while the branch was being prepared");
        else
            three_phase_vote (self->three_phase, &note->id, prepare, cast);
        return;
    }

    msg_t *vote = context_message (context, MSG_VOTE, ROUTE_LEADER, &note->id);
    vote->epoch = prepare->epoch;
    vote->vote.vote = cast->vote;
    vote->vote.marked = cast->marked;
    vote->vote.has_committed = cast->has_committed;
    vote->vote.is_absent = cast->is_absent;
    vote->vote.lock = cast->lock;
    vote->error = context_error (context, &cast->error);

    /* The leader needs all votes before it can go on, so they may as well share a frame. */
    vote->may_wait = cast->vote == VOTE_YES && open_is_preparing (self->open, &note->id.gtrid);
}

static void s_inquire (agent_t *self, const note_t *note)
{
    context_t *context = &self->context;
    if (!context->registered || note->id.gtrid.cluster != context->cluster)
        return;

    context->inquiries++;
    msg_t *inquiry = context_message (context, MSG_INQUIRY, ROUTE_LEADER, &note->id);
    inquiry->inquiry = note->request->inquiry;
    if (three_phase_is_only (self->three_phase, &note->id))
        inquiry->inquiry.only = true;
}

static void s_outcome (agent_t *self, const note_t *note)
{
    if (open_has (self->open, &note->id) || resolve_has (self->resolve, &note->id))
        s_decide (self, &note->id, note->request);
}

static void s_pass_notes (agent_t *self)
{
    for (list_t *link; (link = list_take_first (&self->context.notes)) != NULL;) {
        note_t *note = CONTAINER (link, note_t, link);
        if (note->kind == NOTE_REQUEST)
            s_branch_request (self, &note->id, note->request);
        else if (note->kind == NOTE_OUTCOME)
            s_outcome (self, note);
        else if (note->kind == NOTE_REFUSAL)
            open_decide (self->open, &note->id, note->request);
        else if (note->kind == NOTE_VOTE)
            s_vote (self, note);
        else if (note->kind == NOTE_HANDOVER)
            resolve_adopt (self->resolve, &note->id, &note->handover);
        else if (note->kind == NOTE_RETURN)
            open_return (self->open, note->returned);
        else
            s_inquire (self, note);
        msg_destroy (&note->request);
        free (note);
    }
}

/* --- the leader ---------------------------------------------------------------------------------- */

/* Reports the obstacle of the branch that has been stuck the longest.  database_describe overwrites this text
 * if the database itself has trouble. */
static bool s_note_obstacle (void *arg, const branch_view_t *view)
{
    rm_entry_t *entry = &((rm_entry_t *) arg)[view->id.rm];
    if (view->obstacle[0] && view->waits_ms >= entry->last_error_ms) {
        copy_text (entry->last_error, sizeof entry->last_error, view->obstacle);
        entry->last_error_ms = view->waits_ms;
    }
    return true;
}

static void s_hello (agent_t *self)
{
    context_t *context = &self->context;
    uint32_t n_rms = context->config.n_rms;
    rm_entry_t *entries = update_alloc (context->update, (n_rms + 1) * sizeof *entries);
    buffer_t sessions = {0};
    agent_each (self, s_note_obstacle, entries);
    for (uint8_t rm = 0; rm < n_rms; rm++) {
        three_phase_describe (self->three_phase, rm, &entries[rm]);
        database_describe (self->databases[rm], &entries[rm]);
        replication_describe (self->replication[rm], &entries[rm]);
        db_sessions_list (self->sessions[rm], &sessions);
    }

    open_list_sessions (self->open, &sessions);
    resolve_list_sessions (self->resolve, &sessions);
    three_phase_list_sessions (self->three_phase, &sessions);
    registration_hello (self->registration, entries, &sessions);
    free (sessions.bytes);
}

/* Hurries the heartbeat if the leader must learn that branches may begin, or must wait for standbys. */
static void s_announce_changes (agent_t *self, uint8_t rm)
{
    unsigned summary =
        replication_summary (self->replication[rm]) << 8 | (uint8_t) database_objection (self->databases[rm]);
    if (summary != self->announced[rm])
        registration_hurry (self->registration);
    self->announced[rm] = summary;
}

static void s_abandon (agent_t *self, uint8_t rm, bool is_same_cluster)
{
    open_abandon (self->open, rm, is_same_cluster);
    resolve_abandon (self->resolve, rm);
    db_sessions_scanned (self->sessions[rm], NULL);
}

/* The list of the result belongs to the update. */
static closed_sessions_t s_sessions_in (context_t *context, const blob_t *body)
{
    size_t count = numbers_count (body);
    uint64_t *numbers = update_alloc (context->update, (count + 1) * sizeof *numbers);
    for (size_t i = 0; i < count; i++)
        numbers[i] = numbers_at (body, i);
    return (closed_sessions_t){context->cluster, session_numbers_sort (numbers, count), numbers};
}

/* Does at once what the next scans, queries and heartbeat would do.  Only the leader's answers end branches.
 */
static void s_look_for_abandoned (agent_t *self, const blob_t *body)
{
    closed_sessions_t sessions = s_sessions_in (&self->context, body);
    open_inquire_about (self->open, &sessions);
    resolve_closed (self->resolve, &sessions);
    for (uint32_t rm = 0; rm < self->context.config.n_rms; rm++) {
        db_sessions_inquire_about (self->sessions[rm], &sessions);
        database_search (self->databases[rm]);
    }
    registration_hurry (self->registration);
}

static void s_sessions_closed (agent_t *self, const blob_t *body)
{
    context_t *context = &self->context;
    if (numbers_count (body) == 0)
        return;

    closed_sessions_t closed = s_sessions_in (context, body);
    open_closed (self->open, &closed);
    resolve_closed (self->resolve, &closed);
    three_phase_closed (self->three_phase, &closed);
    for (uint32_t rm = 0; rm < context->config.n_rms; rm++)
        db_sessions_closed (self->sessions[rm], &closed);
}

static void s_welcome (agent_t *self, const msg_t *message, const char *from)
{
    bool had_cluster = self->context.cluster != 0;
    welcome_t welcome = registration_welcome (self->registration, message, from);
    if (welcome == WELCOME_IGNORED)
        return;

    for (uint8_t rm = 0; welcome != WELCOME_AGAIN && rm < self->context.config.n_rms; rm++) {
        database_new_leader (self->databases[rm], welcome == WELCOME_NEW_CLUSTER);
        if (welcome == WELCOME_NEW_CLUSTER && had_cluster)
            s_abandon (self, rm, false);
    }
    s_sessions_closed (self, message->body);
}

/* In a restored database, a committed branch can be prepared again, and its marker then blocks the sweep.
 * The leader gives no other orders before this sweep is done, so its list serves as the decision. */
static void s_commit_listed (agent_t *self, uint8_t rm, const blob_t *markers)
{
    for (size_t i = 0; i < markers_count (markers); i++) {
        marker_t marker = markers_at (markers, i);
        branch_id_t id = {marker_gtrid (&marker, self->context.cluster), marker.token, rm};
        bool is_commit = marker.kind == MARKER_COMMITTED || marker.kind == MARKER_UNSURE ||
                         marker.kind == MARKER_HEURISTIC;
        if (is_commit && resolve_is_in_doubt (self->resolve, &id))
            s_decide (self, &id, &(msg_t){.type = MSG_PHASE2_COMMIT});
    }
}

static void s_sweep (agent_t *self, uint8_t rm, const msg_t *message)
{
    const rm_facts_t *facts = &self->context.rms[rm];
    uint8_t before = facts->rm_state;
    if (!database_sweep (self->databases[rm], message))
        return;

    if (facts->rm_state == RM_STATE_CHECKING)
        s_commit_listed (self, rm, message->body);
    if (facts->rm_state != before && context_serves (&self->context, rm))
        resolve_inquire_all (self->resolve, rm);
    s_announce_changes (self, rm);
}

/* --- messages ------------------------------------------------------------------------------------ */

/* Passes on a message that names one of the agent's resource managers. */
static int s_rm_message (agent_t *self, const msg_t *message)
{
    branch_id_t id = {.gtrid = message->gtrid, .token = message->token};
    if (!context_find_rm (&self->context, message->rm, &id.rm)) {
        static const char why[] = "this agent does not serve that resource manager";
        if (message->type == MSG_EXEC)
            open_refuse (self->open, message, TXC_ENORM, why);
        else
            context_drop (&self->context, message, why);
    } else if (message->type == MSG_SWEEP)
        s_sweep (self, id.rm, message);
    else if (message->type == MSG_REPLICATION_QUERY)
        replication_query (self->replication[id.rm], message);
    else if (message->type == MSG_RESERVATION_NOTICE)
        open_reservation_notice (self->open, id.rm, message);
    else if (gtrid_is_none (&id.gtrid))
        context_drop (&self->context, message, "the message names no transaction");
    else
        s_branch_request (self, &id, message);
    return TXC_OK;
}

static void s_serve_client (void *arg, const msg_t *request, const errinfo_t *refusal)
{
    agent_t *self = arg;
    if (!refusal) {
        s_rm_message (self, request);
        s_pass_notes (self); /* Another request may follow in this step. */
        return;
    }

    if (refusal->code != TXC_ENOTREADY) {
        self->context.denied++;
        context_drop (&self->context, request, "the session belongs to another client");
    }
    if (request->type == MSG_EXEC)
        open_refuse (self->open, request, refusal->code, refusal->text);
}

static int s_from_client (agent_t *self, const msg_t *request)
{
    errinfo_t error;
    int code = principals_check (self->principals, request, &error);
    if (code == TXC_PENDING)
        return TXC_OK;
    s_serve_client (self, request, code == TXC_OK ? NULL : &error);
    return code;
}

static int s_from_participant (agent_t *self, const msg_t *message)
{
    if (message->gtrid.mode != MODE_3PC) {
        context_drop (&self->context, message, "only three-phase commits have participants");
        return TXC_EPROTO;
    }

    bool is_from_group = message->epoch.round != 0;
    if (is_from_group && !registration_obeys (self->registration, message))
        return TXC_OK;

    if (message->type != MSG_PARTICIPANT_STATE && message->type != MSG_PRE_DECIDED)
        return s_rm_message (self, message);
    three_phase_answer (self->three_phase, message);
    return TXC_OK;
}

static int s_message (agent_t *self, const msg_t *message, const char *from)
{
    switch (message->type) {
    case MSG_EXEC:
    case MSG_BRANCH_ROLLBACK:
    case MSG_BRANCH_COMMIT:
        return s_from_client (self, message);
    case MSG_RESERVATION_NOTICE:
        return s_rm_message (self, message);
    case MSG_PRINCIPAL_REPLY:
        principals_reply (self->principals, message);
        return TXC_OK;
    case MSG_AGENT_WELCOME:
        s_welcome (self, message, from);
        return TXC_OK;
    case MSG_NOT_LEADER:
        registration_not_leader (self->registration, message);
        return TXC_OK;
    case MSG_ABANDONED:
        if (registration_obeys (self->registration, message))
            s_look_for_abandoned (self, message->body);
        return TXC_OK;
    case MSG_FENCE:
    case MSG_PREPARE:
    case MSG_PHASE2_COMMIT:
    case MSG_PHASE2_ROLLBACK:
    case MSG_INQUIRY_PENDING:
    case MSG_ENDED:
    case MSG_SWEEP:
    case MSG_REPLICATION_QUERY:
        return registration_obeys (self->registration, message) ? s_rm_message (self, message) : TXC_OK;
    case MSG_DEADLOCK: /* A victim has not voted, so any leader may choose it. */
        return s_rm_message (self, message);
    case MSG_TERMINATE:
    case MSG_PARTICIPANT_STATE:
    case MSG_PRE_DECIDE:
    case MSG_PRE_DECIDED:
    case MSG_DECIDED:
        return s_from_participant (self, message);
    default:
        context_drop (&self->context, message, "agents do not take this message");
        return TXC_EPROTO;
    }
}

/* --- results of work ----------------------------------------------------------------------------- */

static void s_scanned (agent_t *self, const work_done_t *done, bool is_first)
{
    uint8_t rm = done->id.rm;
    for (uint32_t i = 0; i < done->scan.n_prepared; i++) {
        const found_t *found = &done->scan.prepared[i];
        branch_id_t id = {found->gtrid, found->token, rm};

        /* Until a leader names the cluster, only the rows tell which branches are the agent's. */
        bool is_ours =
            id.gtrid.cluster == self->context.cluster || three_phase_is_participant (self->three_phase, &id);
        if (!is_ours || id.token == 0 || open_has (self->open, &id))
            continue;
        resolve_found (self->resolve, &id, found, is_first);
        if (resolve_is_in_doubt (self->resolve, &id))
            three_phase_found (self->three_phase, &id);
    }

    resolve_scanned (self->resolve, rm, database_scan_began_ms (self->databases[rm]));
    db_sessions_scanned (self->sessions[rm], &done->scan);
}

/* The participants of a three-phase commit can commit before the log hears of it.  The leader must know which
 * markers are theirs, so that it waits for their outcome instead of taking its log for an older copy. */
static void s_flag_markers_of_participants (agent_t *self, work_done_t *done)
{
    scan_t *scan = &done->scan;
    marker_t *markers = update_alloc (self->context.update, (scan->n_markers + 1) * sizeof *markers);
    for (uint32_t i = 0; i < scan->n_markers; i++) {
        marker_t *marker = &markers[i];
        *marker = scan->markers[i];
        branch_id_t id = {marker_gtrid (marker, done->id.gtrid.cluster), marker->token, done->id.rm};
        if (marker->kind == MARKER_COMMITTED && three_phase_reports_commit (self->three_phase, &id))
            marker->kind = MARKER_PARTICIPANT;
    }
    scan->markers = markers;
}

static void s_database_done (agent_t *self, const work_done_t *result)
{
    uint8_t rm = result->id.rm;
    const rm_facts_t *facts = &self->context.rms[rm];
    bool was_attached = facts->attached;
    int last_error = facts->last_error.code;
    work_done_t done = *result;
    s_flag_markers_of_participants (self, &done);

    uint64_t began_ms = database_work_began_ms (self->databases[rm]);
    database_news_t news = database_work_done (self->databases[rm], &done);
    if (done.status == WORK_OK && (done.op == WORK_RECOVER || done.op == WORK_SCAN))
        replication_scanned (self->replication[rm], &done, began_ms);

    if (news == DATABASE_SCANNED || news == DATABASE_FIRST_SCAN)
        s_scanned (self, &done, news == DATABASE_FIRST_SCAN);
    /* The time 0 says that there is no new list.  resolve.c still frees the branches that it has kept during
     * the work. */
    else if (!work_is_of_sweep (done.op))
        resolve_scanned (self->resolve, rm, 0);

    if (news == DATABASE_TAKEN)
        s_abandon (self, rm, true);
    if (news == DATABASE_DETACHED)
        db_sessions_scanned (self->sessions[rm], NULL);

    if (facts->attached != was_attached || facts->last_error.code != last_error)
        registration_hurry (self->registration);
    s_announce_changes (self, rm);
}

/* Turns size bytes of wait_pair_t into the waits of a report, which are allocated in the update. */
static const lock_wait_t *s_describe_waits (agent_t *self, const uint8_t *pairs, size_t size, uint32_t *count)
{
    size_t n_pairs = size / sizeof (wait_pair_t);
    *count = n_pairs < LOCK_WAITS_MAX ? (uint32_t) n_pairs : LOCK_WAITS_MAX;
    lock_wait_t *waits = update_alloc (self->context.update, (*count + 1) * sizeof *waits);
    for (size_t i = 0; i < *count; i++) {
        wait_pair_t pair;
        memcpy (&pair, pairs + i * sizeof pair, sizeof pair);
        waits[i].waiter = open_lock_party (self->open, &pair.waiter);
        waits[i].blocker = open_lock_party (self->open, &pair.blocker);
        waits[i].is_paused = open_is_paused (self->open, &pair.waiter);
    }
    return waits;
}

static void s_lock_waits_done (agent_t *self, const work_done_t *done)
{
    uint32_t count;
    size_t size = done->status == WORK_OK ? blob_size (done->body) : 0;
    const lock_wait_t *waits = s_describe_waits (self, size ? blob_data (done->body) : NULL, size, &count);
    db_sessions_waits_seen (self->sessions[done->id.rm], (work_status_t) done->status, waits, count);
}

static void s_report_stalls (agent_t *self, uint8_t rm)
{
    uint64_t now_ms = self->context.now_ms;
    buffer_t pairs = {0};
    db_sessions_list_stalled (self->sessions[rm], &pairs);
    open_list_stalled (self->open, rm, now_ms - earlier_ms (now_ms, STALL_MS), &pairs);
    uint32_t count;
    const lock_wait_t *waits = s_describe_waits (self, pairs.bytes, pairs.size, &count);
    db_sessions_report_stalls (self->sessions[rm], waits, count);
    free (pairs.bytes);
}

static void s_work_done (agent_t *self, work_done_t *done)
{
    switch (done->op) {
    case WORK_EXEC:
    case WORK_PREPARE:
    case WORK_COMMIT_ONE_PHASE:
    case WORK_END:
        open_work_done (self->open, done);
        break;
    case WORK_SETTLE:
    case WORK_COMMIT:
    case WORK_ROLLBACK:
    case WORK_END_SESSION:
        if (done->branch != 0) /* The sessions machine sees the result of its END_SESSION in the next scan. */
            resolve_work_done (self->resolve, done);
        break;
    case WORK_RECOVER:
    case WORK_SCAN:
    case WORK_VERIFY:
    case WORK_HOLD:
    case WORK_SWEEP:
    case WORK_RELEASE:
        s_database_done (self, done);
        break;
    case WORK_READ_ROWS:
    case WORK_WRITE_ROWS:
        three_phase_work_done (self->three_phase, done);
        break;
    case WORK_LOCK_WAITS:
        s_lock_waits_done (self, done);
        break;
    case WORK_REPLICATION:
        replication_work_done (self->replication[done->id.rm], done);
        s_announce_changes (self, done->id.rm);
        break;
    default:
        ASSERT (done->op == WORK_FORGET);
    }
    blob_destroy (&done->body);
}

/* --- time ---------------------------------------------------------------------------------------- */

static void s_tick (agent_t *self)
{
    const context_t *context = &self->context;
    three_phase_tick (self->three_phase);
    open_tick (self->open);
    resolve_tick (self->resolve);

    /* The heartbeat comes first, because the leader takes a SWEEP_REQUEST only for a lock that it knows. */
    if (registration_next_ms (self->registration) <= context->now_ms)
        s_hello (self);
    for (uint8_t rm; servers_next_attach_ms (context, &rm) <= context->now_ms;)
        database_attach (self->databases[rm]);

    for (uint8_t rm = 0; rm < context->config.n_rms; rm++) {
        database_tick (self->databases[rm]);
        s_announce_changes (self, rm);
        replication_tick (self->replication[rm]);
        db_sessions_t *sessions = self->sessions[rm];
        if (db_sessions_stalls_due_ms (sessions) <= context->now_ms)
            s_report_stalls (self, rm);
        if (db_sessions_next_ms (sessions) <= context->now_ms)
            db_sessions_tick (sessions,
                              open_oldest_statement_ms (self->open, rm, db_sessions_covered_ms (sessions)));
    }
}

uint64_t agent_next_ms (const agent_t *self)
{
    if (!self->started)
        return NEVER_MS;
    uint64_t next_ms =
        earlier_ms (registration_next_ms (self->registration), three_phase_next_ms (self->three_phase));
    next_ms = earlier_ms (next_ms, earlier_ms (open_next_ms (self->open), resolve_next_ms (self->resolve)));
    for (uint32_t rm = 0; rm < self->context.config.n_rms; rm++) {
        next_ms = earlier_ms (next_ms, database_next_ms (self->databases[rm]));
        next_ms = earlier_ms (next_ms, replication_next_ms (self->replication[rm]));
        next_ms = earlier_ms (next_ms, db_sessions_next_ms (self->sessions[rm]));
        next_ms = earlier_ms (next_ms, db_sessions_stalls_due_ms (self->sessions[rm]));
    }
    uint8_t attaching;
    next_ms = earlier_ms (next_ms, servers_next_attach_ms (&self->context, &attaching));
    return earlier_ms (next_ms, stop_next_ms (self->stop));
}

/* --- operators ----------------------------------------------------------------------------------- */

static int s_operator (agent_t *self, const branch_id_t *id, bool commit)
{
    if (id->rm >= self->context.config.n_rms || id->token == 0)
        return TXC_EINVAL;

    if (open_release (self->open, id, TXC_ECANCELED, "an operator rolled the branch back"))
        return TXC_OK;
    if (resolve_operator (self->resolve, id, commit))
        return TXC_OK;
    return !commit && db_sessions_end (self->sessions[id->rm], id) ? TXC_OK : TXC_ENOTA;
}

typedef struct search {
    uint8_t rm;
    uint64_t age_ms;
    bool found;
} search_t;

/* Looks for an undecided branch that has at least this age, or that waits for an operator. */
static bool s_find_undecided (void *arg, const branch_view_t *view)
{
    search_t *search = arg;
    bool is_old = view->phase != BRANCH_ENDING && view->age_ms >= search->age_ms;
    search->found = view->id.rm == search->rm && (is_old || view->quarantined);
    return !search->found;
}

static int s_repaired (agent_t *self, uint8_t rm)
{
    if (rm >= self->context.config.n_rms || self->context.rms[rm].rm_state != RM_STATE_ACCEPTED)
        return TXC_ENOTREADY;

    /* Once the gap is cleared, the leader rolls back the branches whose commits it may have forgotten.  These
     * came with the restored copy, so they are older than the gap. */
    database_view_t view;
    database_view (self->databases[rm], &view);
    if (!view.is_verified)
        return TXC_ENOTREADY;
    search_t search = {.rm = rm, .age_ms = view.gap_ms};
    resolve_each (self->resolve, s_find_undecided, &search);
    if (view.cursor.gap && search.found)
        return TXC_EPROTO;
    if (view.cursor.gap && view.swept_ms == UINT64_MAX)
        /* The markers have not been judged since the gap appeared.  A repair would clear the gap, but leave
         * markers for which the log has no outcome, and these would reject the next leader's log. */
        return TXC_ENOTREADY;
    database_repaired (self->databases[rm]);
    s_announce_changes (self, rm);
    return TXC_OK;
}

/* --- steps --------------------------------------------------------------------------------------- */

static int s_event (agent_t *self, const agent_event_t *event)
{
    switch (event->type) {
    case AGENT_START:
        self->started = true;
        self->context.started_ms = self->context.now_ms;
        s_tick (self);
        return TXC_OK;
    case AGENT_MESSAGE:
        return s_message (self, event->message, event->from);
    case AGENT_WORK_DONE:
        s_work_done (self, event->done);
        return TXC_OK;
    case AGENT_TICK:
        s_tick (self);
        return TXC_OK;
    case AGENT_CLOCK:
        return TXC_OK;
    case AGENT_OPERATOR:
        return s_operator (self, &event->id, event->vote == VOTE_YES);
    case AGENT_LOOK:
        for (uint32_t rm = 0; rm < self->context.config.n_rms; rm++)
            database_look (self->databases[rm]);
        return TXC_OK;
    case AGENT_REPAIRED:
        return s_repaired (self, event->id.rm);
    case AGENT_REVOKED:
        open_revoke (self->open, &event->id);
        return TXC_OK;
    case AGENT_DISCONNECTED:
        open_disconnected (self->open, &event->id);
        return TXC_OK;
    case AGENT_UNRESERVE:
        open_unreserve (self->open, event->reservation);
        return TXC_OK;
    case AGENT_DRAIN:
        stop_begin (self->stop, event->drain_ms);
        return TXC_OK;
    case AGENT_PAUSED:
        db_sessions_set_paused (self->sessions[event->id.rm], event->paused);
        return TXC_OK;
    default:
        return TXC_EINVAL;
    }
}

static void s_advance_stop (agent_t *self)
{
    while (
        stop_advance (self->stop, open_has_any (self->open), registration_has_leader (self->registration))) {
        if (self->context.stop_state == STOP_CLOSING)
            open_close (self->open);
        else
            s_hello (self);
        s_pass_notes (self);
    }
}

int agent_step (agent_t *self, const agent_event_t *event, update_t *update)
{
    MAGIC_CHECK (self, AGENT_MAGIC);
    context_t *context = &self->context;
    context->update = update;
    context->now_ms = later_ms (context->now_ms, event->now_ms);
    uint64_t seen = event->message ? event->message->clock : 0;
    self->clock = update->clock = hlc_next (hlc_seen (self->clock, seen, 0), 0);

    int rc = s_event (self, event);
    s_pass_notes (self);
    if (context->stop_state != STOP_SERVING)
        s_advance_stop (self);
    open_admit (self->open);
    s_pass_notes (self);
    three_phase_advance (self->three_phase);
    registration_mark_messages (self->registration);
    context->update = NULL;
    return rc;
}

/* --- queries ----------------------------------------------------------------------------------- */

bool agent_has_stopped (const agent_t *self)
{
    return self->context.stop_state == STOP_STOPPED;
}

const char *agent_leader (const agent_t *self)
{
    return registration_leader (self->registration);
}

const char *agent_coordinator_nth (const agent_t *self, uint32_t i)
{
    return registration_coordinator_nth (self->registration, i);
}

const char *agent_peer (const agent_t *self, uint64_t route)
{
    return three_phase_peer (self->three_phase, route);
}

const char *agent_refusal (const agent_t *self)
{
    return registration_refusal (self->registration);
}

uint64_t agent_silent_ms (const agent_t *self)
{
    return registration_silent_ms (self->registration);
}

typedef struct visitor {
    const agent_t *agent;
    branch_visit_fn *visit;
    void *arg;
} visitor_t;

/* In a three-phase commit, only the participant knows the reason why the branch waits. */
static bool s_visit (void *arg, const branch_view_t *view)
{
    const visitor_t *visitor = arg;
    branch_view_t shown = *view;
    bool waits_for_outcome = view->phase == BRANCH_IN_DOUBT || view->phase == BRANCH_READ_ONLY;
    if (view->id.gtrid.mode == MODE_3PC && waits_for_outcome && !view->quarantined)
        shown.waits = three_phase_waits (visitor->agent->three_phase, &view->id);
    return visitor->visit (visitor->arg, &shown);
}

void agent_each (const agent_t *self, branch_visit_fn *visit, void *arg)
{
    visitor_t visitor = {self, visit, arg};
    bool goes_on =
        open_each (self->open, s_visit, &visitor) && resolve_each (self->resolve, s_visit, &visitor);
    for (uint32_t rm = 0; goes_on && rm < self->context.config.n_rms; rm++)
        goes_on = db_sessions_each (self->sessions[rm], visit, arg);
}

const char *agent_label (const agent_t *self, const gtrid_t *gtrid)
{
    return open_label (self->open, gtrid);
}

void agent_each_reservation (const agent_t *self, reservation_visit_fn *visit, void *arg)
{
    open_each_reservation (self->open, visit, arg);
}

bool agent_is_uncounted (const agent_t *self, const gtrid_t *gtrid)
{
    return open_is_uncounted (self->open, gtrid);
}

void agent_database (const agent_t *self, uint32_t rm, database_view_t *view)
{
    ASSERT (rm < self->context.config.n_rms);
    database_view (self->databases[rm], view);
    replication_view (self->replication[rm], view);
}

bool agent_rm_is_up (const agent_t *self, uint32_t rm)
{
    return rm < self->context.config.n_rms && context_serves (&self->context, (uint8_t) rm);
}

static bool s_count (void *arg, const branch_view_t *view)
{
    agent_status_t *status = arg;
    if (view->is_queued)
        return true;

    if (view->vote == VOTE_NONE)
        status->active++;
    else
        status->prepared++;
    if (view->quarantined)
        status->quarantined++;
    return true;
}

void agent_status (const agent_t *self, agent_status_t *status)
{
    const context_t *context = &self->context;
    *status = (agent_status_t){.cluster = context->cluster,
                               .incarnation = context->config.incarnation,
                               .epoch = context->epoch,
                               .registered = context->registered,
                               .draining = context->stop_state != STOP_SERVING,
                               .ended = open_count_ended (self->open),
                               .commits = context->commits,
                               .rollbacks = context->rollbacks,
                               .inquiries = context->inquiries,
                               .heuristics = context->heuristics,
                               .dropped = context->dropped,
                               .denied = context->denied,
                               .terminations = context->terminations};
    open_each (self->open, s_count, status);
    resolve_each (self->resolve, s_count, status);
}
