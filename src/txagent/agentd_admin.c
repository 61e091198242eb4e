/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agentd_admin.c - answers the commands that txctl and txgate send to an agent.
 *
 * The table at the end lists the commands.  The answers are structs of src/status, which are sent as JSON.
 */
#include "config.h"

#include "txagent/agentd.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/accept.h"
#include "base/duration.h"
#include "base/mem.h"
#include "daemon/report.h"
#include "os/system.h"
#include "net/roles.h"
#include "status/answers.h"
#include "txagent/safety.h"

/* These limits bound the size of an answer, and the time to read a request. */
enum { LISTED_MAX = 20000, REQUEST_MAX = 4096 };

static json_t *s_refusal (int code, const char *text)
{
    return fields_write (answer_refusal_fields(), &(answer_refusal_t){.code = code, .error = text});
}

static json_t *s_changed (const char *text)
{
    return fields_write (answer_change_fields(), &(answer_change_t){.ok = true, .text = text});
}

/* Returns a struct as an answer, and clears the region that the struct points to. */
static json_t *s_finish (fields_t fields, const void *from, region_t *region)
{
    json_t *answer = fields_write (fields, from);
    region_clear (region);
    return answer;
}

/* Returns a text of the request, or "" if the request lacks it. */
static const char *s_argument (const json_t *request, const char *key)
{
    const char *text = json_string_value (json_object_get (request, key));
    return text ? text : "";
}

static void s_reply (agentd_t *self, uint64_t route, json_t *answer)
{
    char *text = json_dumps (answer, JSON_COMPACT);
    json_decref (answer);
    msg_t reply = {.type = MSG_ADMIN_REPLY};
    reply.body = text ? blob_new (text, strlen (text)) : NULL;
    free (text);
    crash_send (msg_name (reply.type));
    if (reply.body)
        net_send (self->net, route, &reply);
    blob_destroy (&reply.body);
}

/* A command that is being answered. */
typedef struct request {
    const json_t *json;
    uint64_t route;
    readable_t readable;
} request_t;

/* --- findings ---------------------------------------------------------------------- */

static status_finding_t s_finding (const char *accepted, const finding_t *finding, region_t *region)
{
    static const status_result_t results[] = {
        [TXC_RM_FINE] = RESULT_OK,     [TXC_RM_NOTE] = RESULT_NOTE,     [TXC_RM_WARNING] = RESULT_WARNING,
        [TXC_RM_RISK] = RESULT_FAILED, [TXC_RM_UNSAFE] = RESULT_FAILED, [TXC_RM_FAILURE] = RESULT_FAILED};
    return (status_finding_t){.check = region_text (region, finding->check),
                              .result = safety_is_accepted (accepted, finding) ? RESULT_ACCEPTED
                                                                               : results[finding->result],
                              .text = region_text (region, finding->text),
                              .consequence = region_text (region, finding->consequence),
                              .remedy = region_text (region, finding->remedy)};
}

/* Lists the findings whose result is at least this bad. */
static status_finding_list_t s_findings (const agentd_t *self, const served_t *rm, txc_rm_result_t least,
                                         region_t *region)
{
    const char *accepted = safety_accepted (self->config, rm->target.name, region);
    const buffer_t *scopes = pool_findings (rm->pool)->findings;
    status_finding_list_t list = {0};

    for (int scope = 0; scope < SCOPES; scope++)
        for (uint32_t i = 0; i < ARRAY_COUNT (finding_t, scopes[scope]); i++) {
            finding_t finding = safety_with_statement (accepted, &ARRAY_OF (finding_t, scopes[scope])[i]);
            if (finding.result >= least)
                status_finding_list_add (&list, s_finding (accepted, &finding, region), region);
        }
    return list;
}

/* Returns the sentence that says what a failover can lose, or "".  The plugin's sentence assumes that commits
 * wait for the standbys. */
static const char *s_failover (const agentd_t *self, const served_t *rm, region_t *region)
{
    if (accept_has (safety_accepted (self->config, rm->target.name, region), ACCEPT_ASYNCHRONOUS))
        return "A failover can split transactions, as accept = " ACCEPT_ASYNCHRONOUS
               " allows; txctl lost then lists them.";

    const char *failover = "";
    const buffer_t *scopes = pool_findings (rm->pool)->findings;
    for (int scope = 0; scope < SCOPES; scope++)
        for (uint32_t i = 0; i < ARRAY_COUNT (finding_t, scopes[scope]); i++)
            if (ARRAY_OF (finding_t, scopes[scope])[i].failover[0])
                failover = ARRAY_OF (finding_t, scopes[scope])[i].failover;
    return failover;
}

static bool s_has_check (status_finding_list_t findings, const char *check)
{
    for (size_t i = 0; i < findings.n; i++)
        if (strcmp (findings.items[i].check, check) == 0)
            return true;
    return false;
}

/* A statement about failover has an effect even if no finding has its name. */
static bool s_has_effect (status_finding_list_t findings, const char *name)
{
    bool is_enforced = strcmp (name, ACCEPT_SYNCHRONOUS) == 0 && s_has_check (findings, ACCEPT_ASYNCHRONOUS);
    return is_enforced || strcmp (name, ACCEPT_ASYNCHRONOUS) == 0 || s_has_check (findings, name);
}

/* Adds a note for each name in `accept` that has no effect, because the name may be misspelt. */
static void s_note_unused_accepts (const agentd_t *self, const served_t *rm, status_finding_list_t *findings,
                                   region_t *region)
{
    const char *path = region_printf (region, "rm/%s/accept", rm->target.name), *name;
    for (size_t i = 0; (name = config_nth (self->config, path, i)); i++) {
        if (s_has_effect (*findings, name))
            continue;

        status_finding_t note = {
            .check = "accept",
            .result = RESULT_NOTE,
            .text = region_printf (
                region, "the database's setting accept has no effect: the agent reports no check named %.80s",
                name),
            .consequence = "",
            .remedy = "correct the name, or remove the line"};
        status_finding_list_add (findings, note, region);
    }
}

/* Returns the greatest age of data that the request accepts.  Without the key, that is 0. */
static uint64_t s_within_ms (const request_t *request)
{
    return (uint64_t) json_integer_value (json_object_get (request->json, "within_ms"));
}

static answer_examined_t s_examined (agentd_t *self, const served_t *rm, uint64_t within_ms, region_t *region)
{
    const examined_t *seen = pool_findings (rm->pool);
    bool is_old = seen->began_ms == 0 || clock_ms() - seen->began_ms > within_ms;

    answer_examined_t examined = {.rm = rm->target.name,
                                  .looking = is_old && rm->target.plugin->connection->examine,
                                  .error = seen->error,
                                  .findings = s_findings (self, rm, TXC_RM_FINE, region),
                                  .failover = s_failover (self, rm, region)};
    s_note_unused_accepts (self, rm, &examined.findings, region);

    if (examined.looking)
        pool_examine (rm->pool);
    return examined;
}

/* Answers with the findings about the databases that this agent serves.  If they are older than within_ms,
 * the databases are examined again, and "looking" tells the caller to repeat the request. */
static json_t *s_examine (agentd_t *self, const request_t *request)
{
    region_t region = {0};
    answer_examine_t answer = {.ok = true};

    for (uint32_t i = 0; i < self->served.n; i++) {
        database_view_t view;
        agent_database (self->agent, i, &view);
        if (view.attached)
            answer_examined_list_add (
                &answer.rms, s_examined (self, &self->served.items[i], s_within_ms (request), &region),
                &region);
    }
    return s_finish (answer_examine_fields(), &answer, &region);
}

/* --- status ------------------------------------------------------------------------ */

static const char *s_time (uint64_t seconds, region_t *region)
{
    char text[40] = "";
    struct tm parts;
    if (gmtime_r (&(time_t){(time_t) seconds}, &parts))
        strftime (text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts);
    return region_text (region, text);
}

static const status_restore_t *s_restore (const marker_t *note, region_t *region)
{
    if (!note->kind)
        return NULL;
    status_restore_t *restore = region_alloc (region, 1, sizeof *restore);

    /* txagent --restored-to leaves its note in the form of a marker, whose n and token are two times in
     * seconds. */
    *restore = (status_restore_t){.point = s_time (note->n, region), .time = s_time (note->token, region)};
    return restore;
}

static const status_forged_t *s_forged (const suspect_t *suspect, region_t *region)
{
    if (!suspect)
        return NULL;
    status_forged_t *forged = region_alloc (region, 1, sizeof *forged);
    *forged =
        (status_forged_t){.gtrid = region_gtrid (region, &suspect->found.gtrid), .remedy = suspect->remedy};
    return forged;
}

typedef struct stuck {
    uint8_t rm;
    uint32_t count;
    gtrid_t oldest;
    uint64_t oldest_ms;
} stuck_t;

static bool s_count_stuck (void *arg, const branch_view_t *view)
{
    stuck_t *stuck = arg;
    if (view->id.rm != stuck->rm || !branch_view_is_stuck (view))
        return true;
    if (stuck->count++ == 0 || view->waits_ms > stuck->oldest_ms) {
        stuck->oldest = view->id.gtrid;
        stuck->oldest_ms = view->waits_ms;
    }
    return true;
}

/* The branches that wait for a connection to one resource manager. */
typedef struct queue {
    uint8_t rm;
    uint32_t count;
    uint64_t longest_ms;
    answer_queued_list_t oldest; /* the first few */
    region_t *region;
} queue_t;

static bool s_count_queued (void *arg, const branch_view_t *view)
{
    enum { SHOWN_MAX = 20 };
    queue_t *queue = arg;
    if (view->id.rm != queue->rm || !view->is_queued)
        return true;

    queue->count++;
    if (view->age_ms > queue->longest_ms)
        queue->longest_ms = view->age_ms;

    if (queue->oldest.n < SHOWN_MAX) {
        answer_queued_t queued = {.gtrid = region_gtrid (queue->region, &view->id.gtrid),
                                  .label = view->label,
                                  .waits_ms = view->age_ms};
        answer_queued_list_add (&queue->oldest, queued, queue->region);
    }
    return true;
}

static field_pairs_t s_other_names (const watch_t *watch, region_t *region)
{
    const listed_t *branches = ARRAY_OF (listed_t, watch->others);
    size_t n = ARRAY_COUNT (listed_t, watch->others);
    field_pair_t *items = region_alloc (region, n, sizeof *items);
    for (size_t i = 0; i < n; i++)
        items[i] = (field_pair_t){branches[i].rm, region_gtrid (region, &branches[i].found.gtrid)};
    return (field_pairs_t){items, n};
}

/* Describes one database.  With `looks`, this also starts the probe of progress.h. */
static status_database_t s_database (agentd_t *self, uint32_t index, uint64_t incarnation, bool looks,
                                     region_t *region)
{
    const served_t *rm = &self->served.items[index];
    pool_status_t pool;
    database_view_t view;
    stuck_t stuck = {.rm = (uint8_t) index};
    queue_t queue = {.rm = (uint8_t) index, .region = region};
    pool_status (rm->pool, &pool);
    agent_database (self->agent, index, &view);
    agent_each (self->agent, s_count_queued, &queue);
    agent_each (self->agent, s_count_stuck, &stuck);

    status_database_t database = {.rm = rm->target.name,
                                  .markers = rm->target.plugin->markers != NULL,
                                  .attached = view.attached,
                                  .locked_out = view.locked_out,
                                  .rm_state = view.rm_state,
                                  .last_error = region_text (region, view.last_error),
                                  .gap = view.cursor.gap,
                                  .swept_slot = view.cursor.slot,
                                  .n_lost = watch_count (view.lost, MARKER_LOST),
                                  .n_unsure = watch_count (view.lost, MARKER_UNSURE),
                                  .n_unlogged = markers_count (view.unlogged),
                                  .restore = s_restore (&view.restore, region),
                                  .plugin = rm->module.plugin->name,
                                  .agent = self->name,
                                  .incarnation = incarnation,
                                  .up = agent_rm_is_up (self->agent, index),
                                  .progress = view.is_full ? PROGRESS_FULL : PROGRESS_FAILING,
                                  .progress_text = region_text (region, view.last_error),
                                  .connections = pool.connections,
                                  .pinned = pool.pinned,
                                  .waiting = queue.count,
                                  .longest_wait_ms = queue.longest_ms,
                                  .n_waits = view.queue.n_waits,
                                  .waited_ms = view.queue.waited_ms,
                                  .n_overloads = view.queue.n_refused,
                                  .lost = pool.lost,
                                  .permits = view.permits,
                                  .foreign = ARRAY_COUNT (listed_t, rm->watch.foreign),
                                  .connection_error = region_text (region, pool.last_error),
                                  .forged = s_forged (rm->watch.forged, region),
                                  .n_stuck = stuck.count,
                                  .oldest_stuck = region_gtrid (region, &stuck.oldest),
                                  .other_names = s_other_names (&rm->watch, region)};

    if (view.attached) {
        progress_verdict_t verdict = pool_progress (rm->pool, queue.longest_ms);
        database.progress = verdict.progress;
        database.progress_text = region_text (region, verdict.text);
        database.looking = looks && pool_probe (rm->pool);
        database.warnings = s_findings (self, rm, TXC_RM_WARNING, region);
    }
    return database;
}

static status_agent_counters_t s_counters (agentd_t *self, const agent_status_t *status)
{
    net_counters_t net;
    net_counters (self->net, &net);
    return (status_agent_counters_t){.denied = status->denied + net.refused,
                                     .commits = status->commits,
                                     .one_phase_commits = activity_totals (self->activity).unlogged,
                                     .rollbacks = status->rollbacks,
                                     .inquiries = status->inquiries,
                                     .heuristics = status->heuristics,
                                     .terminations = status->terminations,
                                     .refused = status->dropped + self->n_forbidden + net.refused,
                                     .messages_in = net.messages_in,
                                     .messages_out = net.messages_out,
                                     .malformed = net.malformed,
                                     .dropped = net.dropped,
                                     .peers = net.routes,
                                     .active = status->active,
                                     .prepared = status->prepared};
}

/* Returns why the agent could not serve all its databases now, or NULL.  A standby is ready. */
static const char *s_not_ready (const agentd_t *self, const status_agent_t *status, region_t *region)
{
    if (status->draining)
        return "the agent is stopping";
    if (*agent_refusal (self->agent))
        return agent_refusal (self->agent);
    if (!status->registered)
        return "the agent is not registered with a leader";

    for (size_t i = 0; i < status->rms.n; i++) {
        const status_database_t *database = &status->rms.items[i];
        bool is_usable = database->attached && database->rm_state != RM_STATE_REJECTED;
        if (!is_usable && !database->locked_out)
            return region_printf (region, "%s: %s", database->rm,
                                  *database->last_error ? database->last_error : "not served yet");
    }
    return NULL;
}

static json_t *s_status (agentd_t *self, const request_t *request)
{
    bool looks = json_is_true (json_object_get (request->json, "look"));
    region_t region = {0};
    agent_status_t status;
    agent_status (self->agent, &status);
    status_database_t *rms = region_alloc (&region, self->served.n, sizeof *rms);
    for (uint32_t i = 0; i < self->served.n; i++)
        rms[i] = s_database (self, i, status.incarnation, looks, &region);

    status_agent_t answer = {
        .ok = true,
        .role = STATUS_OF_AGENT,
        .name = self->name,
        .version = PACKAGE_VERSION,
        .pid = (uint64_t) getpid(),
        .incarnation = status.incarnation,
        .cluster = status.cluster,
        .coordinator = agent_leader (self->agent),
        .epoch = {status.epoch.round, status.epoch.replica},
        .leader_silent_ms = agent_silent_ms (self->agent),
        .registered = status.registered,
        .draining = status.draining,
        .quarantined = status.quarantined,
        .ended = status.ended,
        .rms = {rms, self->served.n},
        .keyring = status_keys (net_keyring (self->net, NULL), config_bool (self->config, "agent/insecure")),
        .reload_error = self->reload.error,
        .needs_restart = self->reload.needs_restart,
        .counters = s_counters (self, &status),
        .time_ms = clock_wall_ms()};
    answer.not_ready = s_not_ready (self, &answer, &region);
    return s_finish (status_agent_fields(), &answer, &region);
}

static json_t *s_activity (agentd_t *self, const request_t *request)
{
    return activity_answer (self->activity, clock_wall_ms(), request->readable);
}

/* --- branches ----------------------------------------------------------------------- */

/* Returns what the branch waits for.  If its end fails, the text also says why, and for how long. */
static const char *s_waits (const branch_view_t *view, region_t *region)
{
    if (!view->obstacle[0] || view->phase != BRANCH_ENDING)
        return view->waits;

    char since[DURATION_SIZE];
    return region_printf (region, "%s, for %s: %s", view->waits, duration_format (view->waits_ms, since),
                          view->obstacle);
}

/* Returns the server's number for the session that has the branch, or 0. */
static uint64_t s_session_of (const agentd_t *self, const branch_view_t *view)
{
    const served_t *rm = &self->served.items[view->id.rm];
    return view->pinned ? pool_session_of (rm->pool, view->number) : watch_session_of (&rm->watch, &view->id);
}

typedef struct listing {
    const agentd_t *agentd;
    region_t *region;
    answer_branch_list_t *branches;
} listing_t;

static bool s_list (void *arg, const branch_view_t *view)
{
    const listing_t *listing = arg;
    region_t *region = listing->region;
    answer_branch_t branch = {.gtrid = region_gtrid (region, &view->id.gtrid),
                              .session = s_session_of (listing->agentd, view),
                              .label = view->label,
                              .rm = view->rm,
                              .token = view->id.token,
                              .state = view->state,
                              .phase = view->phase,
                              .waits = s_waits (view, region),
                              .error = view->obstacle,
                              .error_ms = view->obstacle[0] ? view->waits_ms : 0,
                              .age_ms = view->age_ms,
                              .waits_ms = view->waits_ms,
                              .statements = view->statements,
                              .vote = vote_name ((vote_t) view->vote),
                              .quarantined = view->quarantined,
                              .enlisted = view->number == 0};

    answer_branch_list_add (listing->branches, branch, region);
    return listing->branches->n < LISTED_MAX;
}

/* True if data of this age is older than the request's within_ms allows. */
static bool s_is_too_old (const request_t *request, uint64_t age_ms)
{
    const json_t *within = json_object_get (request->json, "within_ms");
    return within && age_ms > (uint64_t) json_integer_value (within);
}

/* Makes the core scan and sweep its databases now. */
static void s_look (agentd_t *self)
{
    agentd_step (self, &(agent_event_t){.type = AGENT_LOOK});
}

/* Lists the resource managers that may have prepared branches which the agent does not know.  Starts a scan
 * if the last one is too old for the request. */
static answer_unserved_list_t s_unserved (agentd_t *self, const request_t *request, region_t *region)
{
    answer_unserved_list_t list = {0};
    bool must_scan = false;

    for (uint32_t i = 0; i < self->served.n; i++) {
        const served_t *rm = &self->served.items[i];
        database_view_t view;
        agent_database (self->agent, i, &view);
        if (view.attached && !s_is_too_old (request, view.scanned_ms))
            continue;

        const char *error =
            view.attached ? "the agent is searching it for prepared branches" : rm->watch.scan_error;
        answer_unserved_t unserved = {.rm = rm->target.name,
                                      .error = region_text (region, error),
                                      .looking = view.attached,
                                      .standby = rm->watch.is_locked_out};
        answer_unserved_list_add (&list, unserved, region);
        if (view.attached)
            must_scan = true;
    }

    if (must_scan)
        s_look (self);
    return list;
}

static void s_add_strays (answer_stray_list_t *list, const watch_t *watch, const buffer_t *strays,
                          region_t *region)
{
    const listed_t *branches = ARRAY_OF (listed_t, *strays);
    for (uint32_t i = 0; i < ARRAY_COUNT (listed_t, *strays) && i < LISTED_MAX; i++) {
        answer_stray_t stray = {.gtrid = region_gtrid (region, &branches[i].found.gtrid),
                                .rm = branches[i].rm,
                                .token = branches[i].found.token,
                                .database = watch->rm,
                                .age_ms = branches[i].found.age_ms};
        answer_stray_list_add (list, stray, region);
    }
}

static json_t *s_branches (agentd_t *self, const request_t *request)
{
    region_t region = {0};
    answer_branches_t answer = {.ok = true, .unserved = s_unserved (self, request, &region)};

    agent_each (self->agent, s_list, &(listing_t){self, &region, &answer.branches});
    answer.complete = answer.branches.n < LISTED_MAX;

    for (uint32_t i = 0; i < self->served.n; i++) {
        const watch_t *watch = &self->served.items[i].watch;
        s_add_strays (&answer.foreign, watch, &watch->foreign, &region);
        s_add_strays (&answer.other_names, watch, &watch->others, &region);
    }
    return s_finish (answer_branches_fields(), &answer, &region);
}

/* --- waits for locks ------------------------------------------------------------------------ */

static const char *s_party (const party_text_t *party, bool shows_values)
{
    return shows_values ? party->text : party->without_values;
}

static void s_add_waits (answer_lock_wait_list_t *list, const served_t *rm, const described_t *seen,
                         readable_t readable, region_t *region)
{
    bool shows_values = readable_has (readable, rm->target.name);
    const seen_wait_t *waits = ARRAY_OF (seen_wait_t, seen->waits);
    const wait_text_t *texts = ARRAY_OF (wait_text_t, seen->texts);

    for (uint32_t i = 0; i < ARRAY_COUNT (seen_wait_t, seen->waits); i++) {
        answer_lock_wait_t wait = {.rm = rm->target.name,
                                   .plugin = rm->target.plugin->name,
                                   .waits_ms = texts[i].waits_ms,
                                   .waiter = region_gtrid (region, &waits[i].waiter.id.gtrid),
                                   .waiter_is = s_party (&texts[i].waiter_is, shows_values),
                                   .blocker = region_gtrid (region, &waits[i].blocker.id.gtrid),
                                   .blocker_is = s_party (&texts[i].blocker_is, shows_values),
                                   .guess = texts[i].guess};
        answer_lock_wait_list_add (list, wait, region);
    }
}

static answer_queue_list_t s_queues (const agentd_t *self, region_t *region)
{
    answer_queue_list_t list = {0};
    for (uint8_t rm = 0; rm < self->served.n; rm++) {
        queue_t queue = {.rm = rm, .region = region};
        agent_each (self->agent, s_count_queued, &queue);
        if (queue.count == 0)
            continue;

        database_view_t view;
        agent_database (self->agent, rm, &view);
        answer_queue_t shown = {.rm = self->served.items[rm].target.name,
                                .permits = view.permits,
                                .waiting = queue.count,
                                .oldest = queue.oldest};
        answer_queue_list_add (&list, shown, region);
    }
    return list;
}

/* Answers with the waits that were read last.  If they are too old, the database is asked again, and
 * "looking" tells the caller to repeat the request. */
static json_t *s_lock_waits (agentd_t *self, const request_t *request)
{
    region_t region = {0};
    answer_waits_t answer = {.ok = true, .queues = s_queues (self, &region)};

    for (uint32_t i = 0; i < self->served.n; i++) {
        const served_t *rm = &self->served.items[i];
        if (rm->watch.is_locked_out || rm->target.plugin->is_service)
            continue;

        const described_t *seen = pool_waits (rm->pool);
        bool is_old = seen->seen_ms == 0 || clock_ms() - seen->seen_ms > s_within_ms (request);
        if (is_old && rm->target.plugin->sessions) {
            pool_describe_waits (rm->pool);
            answer.looking = true;
        } else if (*seen->error)
            answer_rm_error_list_add (&answer.unable, (answer_rm_error_t){rm->target.name, seen->error},
                                      &region);

        s_add_waits (&answer.waits, rm, seen, request->readable, &region);
    }
    return s_finish (answer_waits_fields(), &answer, &region);
}

/* --- commits that a database lacks --------------------------------------------------------- */

#define NOT_SERVED "this agent does not serve that resource manager"

/* Returns the index of the request's resource manager, or served.n if there is none. */
static uint32_t s_requested_rm (const agentd_t *self, const request_t *request)
{
    uint32_t index = 0;
    while (index < self->served.n &&
           strcmp (self->served.items[index].target.name, s_argument (request->json, "rm")) != 0)
        index++;
    return index;
}

static status_marker_list_t s_markers (const blob_t *markers, uint64_t cluster, region_t *region)
{
    size_t n = markers_count (markers) < LOST_LISTED_MAX ? markers_count (markers) : LOST_LISTED_MAX;
    status_marker_t *items = region_alloc (region, n, sizeof *items);
    for (size_t i = 0; i < n; i++) {
        marker_t marker = markers_at (markers, i);
        gtrid_t gtrid = marker_gtrid (&marker, cluster);
        items[i] = (status_marker_t){.gtrid = region_gtrid (region, &gtrid),
                                     .token = marker.token,
                                     .unsure = marker.kind == MARKER_UNSURE};
    }
    return (status_marker_list_t){items, n};
}

/* Returns the lists of one resource manager.  If they are too old for the request, a new sweep begins. */
static status_losses_t s_losses (agentd_t *self, uint32_t index, const request_t *request, region_t *region)
{
    const served_t *rm = &self->served.items[index];
    agent_status_t status;
    database_view_t view;
    agent_status (self->agent, &status);
    agent_database (self->agent, index, &view);

    /* No list will come while another agent has the database, or while the log lacks its cursor. */
    bool was_swept = view.swept_ms != UINT64_MAX;
    bool is_hopeless = rm->watch.is_locked_out || (view.rm_state == RM_STATE_REJECTED && !was_swept);
    bool is_old = !was_swept || s_is_too_old (request, view.swept_ms);
    bool looking = rm->target.plugin->markers && is_old && !is_hopeless;
    bool is_served = view.attached && view.rm_state != RM_STATE_STANDBY;

    status_database_t database = s_database (self, index, status.incarnation, false, region);
    status_losses_t losses = {.rm = database.rm,
                              .markers = database.markers,
                              .attached = database.attached,
                              .rm_state = database.rm_state,
                              .last_error = database.last_error,
                              .gap = database.gap,
                              .swept_slot = database.swept_slot,
                              .n_lost = database.n_lost,
                              .n_unsure = database.n_unsure,
                              .n_unlogged = database.n_unlogged,
                              .restore = database.restore,
                              .ok = true,
                              .served = is_served,
                              .looking = looking,
                              .truncated = view.truncated,
                              .lost = s_markers (view.lost, status.cluster, region),
                              .unlogged = s_markers (view.unlogged, status.cluster, region)};

    if (looking && is_served)
        s_look (self);
    return losses;
}

static json_t *s_lost (agentd_t *self, const request_t *request)
{
    uint32_t index = s_requested_rm (self, request);
    if (index == self->served.n)
        return s_refusal (TXC_EINVAL, NOT_SERVED);

    region_t region = {0};
    status_losses_t losses = s_losses (self, index, request, &region);
    return s_finish (status_losses_fields(), &losses, &region);
}

static json_t *s_repaired (agentd_t *self, const request_t *request)
{
    uint32_t index = s_requested_rm (self, request);
    if (index == self->served.n)
        return s_refusal (TXC_EINVAL, NOT_SERVED);

    database_view_t view;
    agent_database (self->agent, index, &view);
    size_t deleted = markers_count (view.lost) + markers_count (view.unlogged);
    int rc = agentd_step (self, &(agent_event_t){.type = AGENT_REPAIRED, .id.rm = (uint8_t) index});
    if (rc == TXC_EPROTO)
        return s_refusal (
            rc, "older branches in this database are still in doubt: end them first (txctl in-doubt)");
    if (rc != TXC_OK)
        return s_refusal (rc,
                          "the database is not compared with the coordinator's log yet, has not accepted it, "
                          "or this agent does not serve it now; txctl status tells why");

    report_line (REPORT_WARNING, NULL,
                 "operator %.64s has repaired what was lost in %s: the list begins anew",
                 s_argument (request->json, "operator"), self->served.items[index].target.name);

    region_t region = {0};
    answer_repaired_t answer = {.losses = s_losses (self, index, request, &region), .deleted = deleted};
    return s_finish (answer_repaired_fields(), &answer, &region);
}

/* Returns NULL if the pool reads the markers; then agentd_markers_listed answers. */
static json_t *s_committed (agentd_t *self, const request_t *request)
{
    uint32_t index = s_requested_rm (self, request);
    const char *text = s_argument (request->json, "gtrid");
    gtrid_t gtrid;
    if (index == self->served.n)
        return s_refusal (TXC_EINVAL, NOT_SERVED);
    if (!gtrid_parse (text, strlen (text), &gtrid))
        return s_refusal (TXC_EINVAL, "the gtrid does not have the form txc-CLUSTER.SESSION.NMODE");

    database_view_t view;
    agent_database (self->agent, index, &view);
    if (!view.attached || !self->served.items[index].target.plugin->markers)
        return fields_write (answer_committed_fields(), &(answer_committed_t){.ok = true, .complete = false});
    pool_list_markers (self->served.items[index].pool, &gtrid, (uint8_t) index, request->route);
    return NULL;
}

void agentd_markers_listed (agentd_t *self, const item_t *item)
{
    const gtrid_t *gtrid = &item->work.id.gtrid;
    const marker_t *markers = ARRAY_OF (marker_t, item->markers);
    uint32_t n_markers = ARRAY_COUNT (marker_t, item->markers);

    region_t region = {0};
    uint64_t *tokens = region_alloc (&region, n_markers, sizeof *tokens);
    size_t n = 0;
    for (uint32_t i = 0; i < n_markers; i++)
        if (markers[i].kind == MARKER_COMMITTED && markers[i].session == gtrid->session &&
            markers[i].n == gtrid->n)
            tokens[n++] = markers[i].token;

    answer_committed_t answer = {.ok = true,
                                 .tokens = {tokens, n},
                                 .complete = item->done.status == WORK_OK && !item->done.scan.truncated};
    s_reply (self, item->route, s_finish (answer_committed_fields(), &answer, &region));
}

/* --- what operators decide -------------------------------------------------------------- */

enum { RESOLVED_MAX = RMS_MAX };

/* The branches that a "resolve" request names. */
typedef struct wanted {
    gtrid_t gtrid;
    uint64_t token; /* 0: any */
    const char *rm; /* "": any */
    bool commit;
    bool if_open; /* only a branch that has not voted may be ended */
    uint32_t n;
    struct {
        branch_id_t id;
        uint8_t phase;
        bool has_obstacle;
    } branches[RESOLVED_MAX]; /* copies, because a view is not valid after a step of the core */
} wanted_t;

static bool s_is_wanted (const wanted_t *wanted, const gtrid_t *gtrid, const char *rm, uint64_t token)
{
    if (wanted->token && token != wanted->token)
        return false;
    if (*wanted->rm && strcmp (rm, wanted->rm) != 0)
        return false;
    return gtrid_equal (gtrid, &wanted->gtrid);
}

static bool s_match (void *arg, const branch_view_t *view)
{
    wanted_t *wanted = arg;
    if (!s_is_wanted (wanted, &view->id.gtrid, view->rm, view->id.token))
        return true;
    wanted->branches[wanted->n].id = view->id;
    wanted->branches[wanted->n].phase = view->phase;
    wanted->branches[wanted->n].has_obstacle = view->obstacle[0] != '\0';
    return ++wanted->n < RESOLVED_MAX;
}

static bool s_read_token (const char *text, uint64_t *token)
{
    char *end;
    errno = 0;
    *token = strtoull (text, &end, 16);
    return *text && !*end && !errno && strlen (text) <= 16;
}

static const char *s_read_wanted (const json_t *request, wanted_t *wanted)
{
    const char *gtrid = s_argument (request, "gtrid"), *verdict = s_argument (request, "verdict");
    const char *token = s_argument (request, "token");
    wanted->rm = s_argument (request, "rm");
    wanted->commit = strcmp (verdict, "commit") == 0;
    wanted->if_open = json_is_true (json_object_get (request, "if_open"));

    bool has_verdict = wanted->commit || strcmp (verdict, "rollback") == 0;
    bool is_rm_valid = !*wanted->rm || name_is_valid (wanted->rm);
    bool is_token_valid = !*token || s_read_token (token, &wanted->token);
    if (!gtrid_parse (gtrid, strlen (gtrid), &wanted->gtrid) || !has_verdict || !is_rm_valid ||
        !is_token_valid)
        return "resolve needs gtrid and verdict (commit or rollback); for a single branch also rm and token "
               "(hexadecimal)";
    if (wanted->commit && (!*wanted->rm || !wanted->token))
        return "to commit a branch by hand, name it by rm and token";
    return NULL;
}

/* Returns why the i-th branch cannot be ended by hand, and what else can be done.  NULL: it can be ended. */
static const char *s_why_not (const wanted_t *wanted, uint32_t i)
{
    switch (wanted->branches[i].phase) {
    case BRANCH_ACTIVE:
        return wanted->commit ? "is not in doubt: it has not voted, so it can only be rolled back" : NULL;
    case BRANCH_PREPARING:
        return "is being prepared: to roll the transaction back, run txctl resolve without --agent";
    case BRANCH_ENDING:
        return wanted->branches[i].has_obstacle
                   ? "is decided, and ends as soon as its database allows it (see \"branches\"): to end the "
                     "transaction without this database, run txctl resolve without --agent"
                   : "is not in doubt: it is decided, and just ending";
    default:
        return wanted->if_open ? "has voted, so its transaction may still commit" : NULL;
    }
}

/* Ends the i-th branch, if that is possible.  *text says what was done, or why nothing was done. */
static bool s_resolve_one (agentd_t *self, const wanted_t *wanted, uint32_t i, const char **text)
{
    agent_event_t event = {
        .type = AGENT_OPERATOR, .vote = wanted->commit ? VOTE_YES : VOTE_NO, .id = wanted->branches[i].id};
    if ((*text = s_why_not (wanted, i)) != NULL)
        return false;
    if (agentd_step (self, &event) != TXC_OK) {
        *text = "cannot be ended by hand at this agent now; \"branches\" tells what it waits for";
        return false;
    }

    if (wanted->branches[i].phase == BRANCH_ACTIVE)
        *text = "is rolled back: it had not voted, so its transaction can no longer commit";
    else if (wanted->branches[i].phase == BRANCH_READ_ONLY)
        *text = "is ended: it had changed nothing";
    else
        *text = wanted->commit ? "is committed by hand; the agent reports this to the coordinator"
                               : "is rolled back by hand; the agent reports this to the coordinator";
    return true;
}

static void s_tell_resolve (const request_t *request, const wanted_t *wanted)
{
    report_line (REPORT_WARNING, &wanted->gtrid, "operator %.64s ends branches by hand: %s",
                 s_argument (request->json, "operator"), s_argument (request->json, "verdict"));
}

static const listed_t *s_find_stray (const wanted_t *wanted, const buffer_t *strays)
{
    const listed_t *branches = ARRAY_OF (listed_t, *strays);
    for (uint32_t k = 0; k < ARRAY_COUNT (listed_t, *strays); k++)
        if (s_is_wanted (wanted, &branches[k].found.gtrid, branches[k].rm, branches[k].found.token))
            return &branches[k];
    return NULL;
}

/* The core knows nothing of the branches of other clusters and names, so the pool ends them.  Returns NULL if
 * it has begun to do so; then agentd_foreign_finished answers. */
static json_t *s_resolve_foreign (agentd_t *self, const request_t *request, const wanted_t *wanted)
{
    for (uint32_t i = 0; i < self->served.n; i++) {
        const served_t *rm = &self->served.items[i];
        const listed_t *branch = s_find_stray (wanted, &rm->watch.foreign);
        if (!branch)
            branch = s_find_stray (wanted, &rm->watch.others);
        if (!branch)
            continue;
        if (!*wanted->rm || !wanted->token)
            return s_refusal (TXC_EINVAL,
                              "to end a branch of another cluster or database, name it by rm and token");
        if (wanted->if_open)
            return s_refusal (TXC_EPROTO, "the branch is prepared, so its transaction may still commit");
        s_tell_resolve (request, wanted);
        pool_finish_foreign (rm->pool, branch, wanted->commit, request->route);
        return NULL;
    }
    return s_refusal (TXC_ENOTA, "this agent has no such branch; \"branches\" lists its branches");
}

void agentd_foreign_finished (agentd_t *self, const item_t *item)
{
    char text[RM_NAME_MAX + TEXT_MAX + 80];
    bool is_ended = item->done.status == WORK_OK;
    const char *verdict = item->work.op == WORK_COMMIT ? "committed" : "rolled back";
    if (is_ended)
        snprintf (text, sizeof text, "%s %016" PRIx64 " is %s by hand", item->foreign_rm, item->work.id.token,
                  verdict);
    else
        snprintf (text, sizeof text, "%s %016" PRIx64 " %s %s: %s", item->foreign_rm, item->work.id.token,
                  item->done.status == WORK_LOST ? "may not be" : "was not", verdict, item->done.error.text);

    report_line (REPORT_WARNING, &item->work.id.gtrid, "%s", text);
    s_reply (self, item->route, is_ended ? s_changed (text) : s_refusal (item->done.error.code, text));
    s_look (self); /* the next scan removes the branch from the list */
}

static json_t *s_resolve (agentd_t *self, const request_t *request)
{
    wanted_t wanted = {.n = 0};
    const char *wrong = s_read_wanted (request->json, &wanted);
    if (wrong)
        return s_refusal (TXC_EINVAL, wrong);
    agent_each (self->agent, s_match, &wanted);
    if (!wanted.n)
        return s_resolve_foreign (self, request, &wanted);

    s_tell_resolve (request, &wanted);
    char text[RESOLVED_MAX * 256] = "";
    size_t size = 0;
    bool done = false;
    for (uint32_t i = 0; i < wanted.n && size < sizeof text; i++) {
        const branch_id_t *id = &wanted.branches[i].id;
        const char *what;
        if (s_resolve_one (self, &wanted, i, &what))
            done = true;
        size += (size_t) snprintf (text + size, sizeof text - size, "%s%s %016" PRIx64 " %s", i ? "; " : "",
                                   self->served.items[id->rm].target.name, id->token, what);
    }

    if (done)
        return s_changed (text);
    bool ends_by_itself = wanted.branches[0].phase == BRANCH_ENDING && !wanted.branches[0].has_obstacle;
    return s_refusal (ends_by_itself ? TXC_ESTALE : TXC_EPROTO, text);
}

/* --- dispatch ------------------------------------------------------------------------------ */

typedef struct command {
    const char *name;

    /* Returns the answer, or NULL if it is sent later. */
    json_t *(*answer) (agentd_t *self, const request_t *request);

    bool only_reads; /* a monitor may give the command */
} command_t;

/* clang-format off */
static const command_t s_commands[] = {
    {"status", s_status, .only_reads = true},
    {"branches", s_branches, .only_reads = true},
    {"waits", s_lock_waits, .only_reads = true},
    {"examine", s_examine, .only_reads = true},
    {"lost", s_lost, .only_reads = true},
    {"committed", s_committed, .only_reads = true},
    {"repaired", s_repaired, .only_reads = false},
    {"resolve", s_resolve, .only_reads = false},
    {"activity", s_activity, .only_reads = true},
    {0},
};
/* clang-format on */

/* Returns the command with this name, or else the empty entry at the end of the table. */
static const command_t *s_command (const char *name)
{
    const command_t *command = s_commands;
    while (command->name && strcmp (command->name, name) != 0)
        command++;
    return command;
}

static json_t *s_unknown_command (void)
{
    char text[2 * TEXT_MAX] = "the commands of an agent are";
    for (const command_t *command = s_commands; command->name; command++)
        snprintf (text + strlen (text), sizeof text - strlen (text), " %s%s", command->name,
                  command[1].name ? "," : "");
    return s_refusal (TXC_EINVAL, text);
}

static json_t *s_answer (agentd_t *self, const request_t *request)
{
    char audit[TEXT_MAX + 1];
    const char *name = s_argument (request->json, "command");
    const command_t *command = s_command (name);
    const char *refused = role_refuses_command (net_sender (self->net), name, command->only_reads, audit);
    if (refused) {
        static report_limit_t refusals;
        report_limited (&refusals, REPORT_NOTICE, NULL, "%s", audit);
        return s_refusal (TXC_EPERM, refused);
    }

    if (*audit)
        report_line (REPORT_NOTICE, NULL, "%s", audit);
    return command->name ? command->answer (self, request) : s_unknown_command();
}

void agentd_admin (agentd_t *self, const msg_t *message)
{
    size_t size = blob_size (message->body);
    if (!message->body)
        return;
    if (size > REQUEST_MAX) {
        s_reply (self, message->route, s_refusal (TXC_ELIMIT, "the command is longer than 4096 bytes"));
        return;
    }

    /* The last step of an idle core is long ago.  With its time, an old scan would look fresh. */
    self->now_ms = clock_ms();
    agentd_step (self, &(agent_event_t){.type = AGENT_CLOCK});
    json_t *json = json_loadb ((const char *) blob_data (message->body), size, JSON_REJECT_DUPLICATES, NULL);
    const principal_t *sender = net_sender (self->net);
    json_t *answer =
        s_answer (self, &(request_t){json, message->route, readable_of (sender ? sender->rms : NULL, json)});
    json_decref (json);
    if (answer)
        s_reply (self, message->route, answer);
}
