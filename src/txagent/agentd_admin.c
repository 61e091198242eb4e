/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/agentd.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/mem.h"
#include "daemon/report.h"
#include "os/system.h"
#include "status/any_text.h"
#include "net/roles.h"
#include "status/status.h"

/* These limits bound the size of an answer, and the time to read a request. */
enum { LISTED_MAX = 20000, REQUEST_MAX = 4096 };

static json_t *s_no (int code, const char *text)
{
    return json_pack ("{s:b, s:i, s:s}", "ok", 0, "code", code, "error", text);
}

static json_t *s_hex (uint64_t number)
{
    char text[17];
    snprintf (text, sizeof text, "%016" PRIx64, number);
    return json_string (text);
}

static const char *s_text (const json_t *request, const char *key)
{
    const char *text = json_string_value (json_object_get (request, key));
    return text ? text : "";
}

static json_t *s_gtrid (const gtrid_t *gtrid)
{
    char text[GTRID_MAX + 1];
    return json_string (gtrid_is_none (gtrid) ? "" : gtrid_format (gtrid, text));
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
} request_t;

/* --- findings ---------------------------------------------------------------------- */

static bool s_is_accepted (const agentd_t *self, const served_t *rm, const finding_t *finding)
{
    char path[RM_NAME_MAX + 16];
    snprintf (path, sizeof path, "rm/%s/accept", rm->target.name);
    const char *check;
    for (size_t i = 0; (check = config_nth (self->config, path, i)); i++)
        if (strcmp (check, finding->check) == 0)
            return finding->result == TXC_RM_WARNING || finding->result == TXC_RM_RISK;
    return false;
}

static status_finding_t s_finding (const agentd_t *self, const served_t *rm, const finding_t *finding)
{
    static const status_result_t results[] = {[TXC_RM_FINE] = RESULT_OK,
                                              [TXC_RM_NOTE] = RESULT_NOTE,
                                              [TXC_RM_WARNING] = RESULT_WARNING,
                                              [TXC_RM_RISK] = RESULT_FAILED,
                                              [TXC_RM_FAILURE] = RESULT_FAILED};
    return (status_finding_t){.check = finding->check,
                              .result = s_is_accepted (self, rm, finding) ? RESULT_ACCEPTED
                                                                          : results[finding->result],
                              .text = finding->text,
                              .consequence = finding->consequence,
                              .remedy = finding->remedy};
}

/* Lists the findings whose result is at least this bad.  If failover is not NULL, it gets the sentence that
 * says what a failover can lose. */
static status_finding_list_t s_findings (const agentd_t *self, const served_t *rm, txc_rm_result_t least,
                                         const char **failover, region_t *region)
{
    const buffer_t *scopes = pool_findings (rm->pool)->findings;
    size_t n_all = 0, n = 0;
    for (int scope = 0; scope < SCOPES; scope++)
        n_all += ARRAY_COUNT (finding_t, scopes[scope]);
    status_finding_t *items = region_alloc (region, n_all, sizeof *items);
    for (int scope = 0; scope < SCOPES; scope++)
        for (uint32_t i = 0; i < ARRAY_COUNT (finding_t, scopes[scope]); i++) {
            const finding_t *finding = &ARRAY_OF (finding_t, scopes[scope])[i];
            if (finding->result >= least)
                items[n++] = s_finding (self, rm, finding);
            if (failover && finding->failover[0])
                *failover = finding->failover;
        }
    return (status_finding_list_t){items, n};
}

/* Adds a note for each name in `accept` that no finding has, because the name may be misspelt. */
static void s_note_unused_accepts (const agentd_t *self, const served_t *rm, json_t *findings)
{
    char path[RM_NAME_MAX + 16];
    snprintf (path, sizeof path, "rm/%s/accept", rm->target.name);
    const char *name;
    for (size_t i = 0; (name = config_nth (self->config, path, i)); i++) {
        bool is_used = false;
        for (size_t j = 0; j < json_array_size (findings); j++)
            is_used |=
                strcmp (name, json_string_value (json_object_get (json_array_get (findings, j), "check"))) ==
                0;
        char text[160];
        snprintf (text, sizeof text,
                  "accept in txagent.cfg has no effect: the agent reports no check named %.80s", name);
        if (!is_used)
            json_array_append_new (findings,
                                   json_pack ("{s:s, s:s, s:o, s:s, s:s}", "check", "accept", "result",
                                              "note", "text", any_text (text), "consequence", "", "remedy",
                                              "correct the name, or remove the line"));
    }
}

/* Answers with the findings about the databases that this agent serves.  If they are older than within_ms,
 * the databases are examined again, and "looking" tells the caller to repeat the request. */
static json_t *s_examine (agentd_t *self, const request_t *request)
{
    uint64_t within_ms = (uint64_t) json_integer_value (json_object_get (request->json, "within_ms"));
    json_t *rms = json_array();
    for (uint32_t i = 0; i < self->served.n; i++) {
        const served_t *rm = &self->served.items[i];
        database_view_t view;
        agent_database (self->agent, i, &view);
        if (!view.attached)
            continue;
        const examined_t *seen = pool_findings (rm->pool);
        bool is_old = rm->target.plugin->connection->examine &&
                      (seen->began_ms == 0 || clock_ms() - seen->began_ms > within_ms);
        const char *failover = "";
        region_t region = {0};
        status_finding_list_t list = s_findings (self, rm, TXC_RM_FINE, &failover, &region);
        json_t *findings = fields_write_list (status_finding_fields(), list.items, list.n);
        region_clear (&region);
        s_note_unused_accepts (self, rm, findings);
        json_array_append_new (rms, json_pack ("{s:s, s:b, s:o, s:o, s:o}", "rm", rm->target.name, "looking",
                                               is_old, "error", any_text (seen->error), "findings", findings,
                                               "failover", any_text (failover)));
        if (is_old)
            pool_examine (rm->pool);
    }
    return json_pack ("{s:b, s:o}", "ok", 1, "rms", rms);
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
    json_t *oldest; /* receives the first few; NULL: they are only counted */
} queue_t;

static bool s_count_queued (void *arg, const branch_view_t *view)
{
    enum { SHOWN_MAX = 20 };
    queue_t *queue = arg;
    if (view->id.rm != queue->rm || !view->is_queued)
        return true;
    if (view->age_ms > queue->longest_ms)
        queue->longest_ms = view->age_ms;
    if (queue->count++ < SHOWN_MAX && queue->oldest)
        json_array_append_new (queue->oldest,
                               json_pack ("{s:o, s:o, s:I}", "gtrid", s_gtrid (&view->id.gtrid), "label",
                                          any_text (view->label), "waits_ms", (json_int_t) view->age_ms));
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

/* looks: start the probe. */
static status_database_t s_database (agentd_t *self, uint32_t index, uint64_t incarnation, bool looks,
                                     region_t *region)
{
    const served_t *rm = &self->served.items[index];
    pool_status_t pool;
    database_view_t view;
    stuck_t stuck = {.rm = (uint8_t) index};
    queue_t queue = {.rm = (uint8_t) index};
    agent_each (self->agent, s_count_queued, &queue);
    pool_status (rm->pool, &pool);
    agent_database (self->agent, index, &view);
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
        database.warnings = s_findings (self, rm, TXC_RM_WARNING, NULL, region);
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
                                     .refused = status->dropped + self->misplaced + net.refused,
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
    json_t *json = fields_write (status_agent_fields(), &answer);
    region_clear (&region);
    return json;
}

static json_t *s_activity (agentd_t *self, const request_t *request)
{
    (void) request;
    return activity_answer (self->activity, clock_wall_ms());
}

/* --- branches ----------------------------------------------------------------------- */

static const char *const s_phases[] = {[BRANCH_ACTIVE] = "active",
                                       [BRANCH_PREPARING] = "preparing",
                                       [BRANCH_READ_ONLY] = "read-only",
                                       [BRANCH_IN_DOUBT] = "in-doubt",
                                       [BRANCH_ENDING] = "ending"};

/* Returns what the branch waits for.  If its end fails, the text also says why, and for how long. */
static json_t *s_waits (const branch_view_t *view)
{
    char text[TEXT_MAX + 1], since[DURATION_SIZE];
    if (!view->obstacle[0] || view->phase != BRANCH_ENDING)
        return json_string (view->waits);
    snprintf (text, sizeof text, "%s, for %s: %s", view->waits, duration_format (view->waits_ms, since),
              view->obstacle);
    return any_text (text);
}

/* Returns the server's number for the session that has the branch, or 0. */
static uint64_t s_session_of (const agentd_t *self, const branch_view_t *view)
{
    const served_t *rm = &self->served.items[view->id.rm];
    return view->pinned ? pool_session_of (rm->pool, view->number) : watch_session_of (&rm->watch, &view->id);
}

typedef struct listing {
    const agentd_t *agentd;
    json_t *list;
} listing_t;

static bool s_list (void *arg, const branch_view_t *view)
{
    const listing_t *listing = arg;
    json_array_append_new (
        listing->list,
        json_pack ("{s:o, s:I, s:o, s:s, s:o, s:s, s:s, s:o, s:o, s:I, s:I, s:I, s:i, s:s, s:b, s:b}",
                   "gtrid", s_gtrid (&view->id.gtrid), "session",
                   (json_int_t) s_session_of (listing->agentd, view), "label", any_text (view->label), "rm",
                   view->rm, "token", s_hex (view->id.token), "state", view->state, "phase",
                   s_phases[view->phase], "waits", s_waits (view), "error", any_text (view->obstacle),
                   "error_ms", (json_int_t) (view->obstacle[0] ? view->waits_ms : 0), "age_ms",
                   (json_int_t) view->age_ms, "waits_ms", (json_int_t) view->waits_ms, "statements",
                   (int) view->statements, "vote", vote_name ((vote_t) view->vote), "quarantined",
                   view->quarantined, "enlisted", view->number == 0));
    return json_array_size (listing->list) < LISTED_MAX;
}

/* True if data of this age is older than the request's within_ms allows. */
static bool s_is_too_old (const request_t *request, uint64_t age_ms)
{
    const json_t *within = json_object_get (request->json, "within_ms");
    return within && age_ms > (uint64_t) json_integer_value (within);
}

static void s_look (agentd_t *self)
{
    agentd_step (self, &(agent_event_t){.type = AGENT_LOOK});
}

/* Lists the resource managers that may have prepared branches which the agent does not know.  Starts a scan
 * if the last one is too old for the request. */
static json_t *s_unserved (agentd_t *self, const request_t *request)
{
    json_t *list = json_array();
    bool must_look = false;
    for (uint32_t i = 0; i < self->served.n; i++) {
        const served_t *rm = &self->served.items[i];
        database_view_t view;
        agent_database (self->agent, i, &view);
        bool is_old = s_is_too_old (request, view.scanned_ms);
        must_look |= is_old && view.attached;
        if (view.attached && !is_old)
            continue;
        const char *error =
            view.attached ? "the agent is searching it for prepared branches" : rm->watch.scan_error;
        json_array_append_new (list, json_pack ("{s:s, s:o, s:b, s:b}", "rm", rm->target.name, "error",
                                                any_text (error), "looking", view.attached, "standby",
                                                rm->watch.is_locked_out));
    }
    if (must_look)
        s_look (self);
    return list;
}

static void s_add_strays (json_t *list, const watch_t *watch, const buffer_t *strays)
{
    const listed_t *branches = ARRAY_OF (listed_t, *strays);
    for (uint32_t k = 0; k < ARRAY_COUNT (listed_t, *strays) && k < LISTED_MAX; k++)
        json_array_append_new (list, json_pack ("{s:o, s:s, s:o, s:s, s:I}", "gtrid",
                                                s_gtrid (&branches[k].found.gtrid), "rm", branches[k].rm,
                                                "token", s_hex (branches[k].found.token), "database",
                                                watch->rm, "age_ms", (json_int_t) branches[k].found.age_ms));
}

static json_t *s_branches (agentd_t *self, const request_t *request)
{
    json_t *list = json_array(), *unserved = s_unserved (self, request), *foreign = json_array(),
           *others = json_array();
    agent_each (self->agent, s_list, &(listing_t){self, list});
    for (uint32_t i = 0; i < self->served.n; i++) {
        const watch_t *watch = &self->served.items[i].watch;
        s_add_strays (foreign, watch, &watch->foreign);
        s_add_strays (others, watch, &watch->others);
    }
    bool all = json_array_size (list) < LISTED_MAX;
    return json_pack ("{s:b, s:o, s:b, s:o, s:o, s:o}", "ok", 1, "branches", list, "complete", all,
                      "unserved", unserved, "foreign", foreign, "other_names", others);
}

/* --- waits for locks ------------------------------------------------------------------------ */

static void s_add_waits (json_t *list, const served_t *rm, const described_t *seen)
{
    const seen_wait_t *waits = ARRAY_OF (seen_wait_t, seen->waits);
    const wait_text_t *texts = ARRAY_OF (wait_text_t, seen->texts);
    for (uint32_t i = 0; i < ARRAY_COUNT (seen_wait_t, seen->waits); i++)
        json_array_append_new (
            list, json_pack ("{s:s, s:s, s:I, s:o, s:o, s:o, s:o}", "rm", rm->target.name, "plugin",
                             rm->target.plugin->name, "waits_ms", (json_int_t) texts[i].waits_ms, "waiter",
                             s_gtrid (&waits[i].waiter.id.gtrid), "waiter_is", any_text (texts[i].waiter_is),
                             "blocker", s_gtrid (&waits[i].blocker.id.gtrid), "blocker_is",
                             any_text (texts[i].blocker_is)));
}

static json_t *s_queues (const agentd_t *self)
{
    json_t *list = json_array();
    for (uint8_t rm = 0; rm < self->served.n; rm++) {
        database_view_t view;
        queue_t queue = {.rm = rm, .oldest = json_array()};
        agent_database (self->agent, rm, &view);
        agent_each (self->agent, s_count_queued, &queue);
        if (queue.count > 0)
            json_array_append_new (
                list, json_pack ("{s:s, s:i, s:i, s:O}", "rm", self->served.items[rm].target.name, "places",
                                 (int) view.permits, "waiting", (int) queue.count, "oldest", queue.oldest));
        json_decref (queue.oldest);
    }
    return list;
}

/* Answers with the waits that were read last.  If they are too old, the database is asked again, and
 * "looking" tells the caller to repeat the request. */
static json_t *s_lock_waits (agentd_t *self, const request_t *request)
{
    uint64_t within_ms = (uint64_t) json_integer_value (json_object_get (request->json, "within_ms"));
    json_t *list = json_array(), *unable = json_array();
    bool looking = false;
    for (uint32_t i = 0; i < self->served.n; i++) {
        const served_t *rm = &self->served.items[i];
        if (rm->watch.is_locked_out || rm->target.plugin->is_service)
            continue;
        const described_t *seen = pool_waits (rm->pool);
        bool is_old =
            rm->target.plugin->sessions && (seen->seen_ms == 0 || clock_ms() - seen->seen_ms > within_ms);
        if (is_old)
            pool_describe_waits (rm->pool);
        else if (*seen->error)
            json_array_append_new (
                unable, json_pack ("{s:s, s:o}", "rm", rm->target.name, "error", any_text (seen->error)));
        looking |= is_old;
        s_add_waits (list, rm, seen);
    }
    return json_pack ("{s:b, s:b, s:o, s:o, s:o}", "ok", 1, "looking", looking, "waits", list, "unable",
                      unable, "queues", s_queues (self));
}

/* --- commits that a database lacks --------------------------------------------------------- */

#define NOT_SERVED "this agent does not serve that resource manager"

/* Returns the index of the request's resource manager, or served.n if there is none. */
static uint32_t s_requested_rm (const agentd_t *self, const request_t *request)
{
    uint32_t index = 0;
    while (index < self->served.n &&
           strcmp (self->served.items[index].target.name, s_text (request->json, "rm")) != 0)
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

static json_t *s_lost (agentd_t *self, const request_t *request)
{
    uint32_t index = s_requested_rm (self, request);
    if (index == self->served.n)
        return s_no (TXC_EINVAL, NOT_SERVED);
    const served_t *rm = &self->served.items[index];
    agent_status_t status;
    database_view_t view;
    agent_status (self->agent, &status);
    agent_database (self->agent, index, &view);
    bool is_served = view.attached && view.rm_state != RM_STATE_STANDBY;
    bool is_old = view.swept_ms == UINT64_MAX || s_is_too_old (request, view.swept_ms);
    /* No list will come while another agent has the database, or while the log lacks its cursor. */
    bool is_hopeless =
        rm->watch.is_locked_out || (view.rm_state == RM_STATE_REJECTED && view.swept_ms == UINT64_MAX);
    bool looking = rm->target.plugin->markers && is_old && !is_hopeless;
    region_t region = {0};
    status_database_t database = s_database (self, index, status.incarnation, false, &region);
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
                              .lost = s_markers (view.lost, status.cluster, &region),
                              .unlogged = s_markers (view.unlogged, status.cluster, &region)};
    json_t *answer = fields_write (status_losses_fields(), &losses);
    region_clear (&region);
    if (looking && is_served)
        s_look (self);
    return answer;
}

static json_t *s_repaired (agentd_t *self, const request_t *request)
{
    uint32_t index = s_requested_rm (self, request);
    if (index == self->served.n)
        return s_no (TXC_EINVAL, NOT_SERVED);
    database_view_t view;
    agent_database (self->agent, index, &view);
    size_t deleted = markers_count (view.lost) + markers_count (view.unlogged);
    int rc = agentd_step (self, &(agent_event_t){.type = AGENT_REPAIRED, .id.rm = (uint8_t) index});
    if (rc == TXC_EPROTO)
        return s_no (rc,
                     "older branches in this database are still in doubt: end them first (txctl in-doubt)");
    if (rc != TXC_OK)
        return s_no (rc, "the database has not accepted the coordinator's log, or this agent does not serve "
                         "it now; txctl status tells why");
    report_line (REPORT_WARNING, NULL,
                 "operator %.64s has repaired what was lost in %s: the list begins anew",
                 s_text (request->json, "operator"), self->served.items[index].target.name);
    json_t *answer = s_lost (self, request);
    json_object_set_new (answer, "deleted", json_integer ((json_int_t) deleted));
    return answer;
}

/* Returns NULL if the pool reads the markers; then agentd_markers_listed answers. */
static json_t *s_committed (agentd_t *self, const request_t *request)
{
    uint32_t index = s_requested_rm (self, request);
    const char *text = s_text (request->json, "gtrid");
    gtrid_t gtrid;
    if (index == self->served.n)
        return s_no (TXC_EINVAL, NOT_SERVED);
    if (!gtrid_parse (text, strlen (text), &gtrid))
        return s_no (TXC_EINVAL, "the gtrid does not have the form txc-CLUSTER.SESSION.NMODE");
    database_view_t view;
    agent_database (self->agent, index, &view);
    if (!view.attached || !self->served.items[index].target.plugin->markers)
        return json_pack ("{s:b, s:[], s:b}", "ok", 1, "tokens", "complete", 0);
    pool_list_markers (self->served.items[index].pool, &gtrid, (uint8_t) index, request->route);
    return NULL;
}

void agentd_markers_listed (agentd_t *self, const item_t *item)
{
    const gtrid_t *gtrid = &item->work.id.gtrid;
    const marker_t *markers = ARRAY_OF (marker_t, item->markers);
    json_t *tokens = json_array();
    for (uint32_t i = 0; i < ARRAY_COUNT (marker_t, item->markers); i++)
        if (markers[i].kind == MARKER_COMMITTED && markers[i].session == gtrid->session &&
            markers[i].n == gtrid->n)
            json_array_append_new (tokens, s_hex (markers[i].token));
    bool is_complete = item->done.status == WORK_OK && !item->done.scan.truncated;
    s_reply (self, item->route,
             json_pack ("{s:b, s:o, s:b}", "ok", 1, "tokens", tokens, "complete", is_complete));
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
    const char *gtrid = s_text (request, "gtrid"), *verdict = s_text (request, "verdict");
    const char *token = s_text (request, "token");
    wanted->rm = s_text (request, "rm");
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
                 s_text (request->json, "operator"), s_text (request->json, "verdict"));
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
            return s_no (TXC_EINVAL,
                         "to end a branch of another cluster or database, name it by rm and token");
        if (wanted->if_open)
            return s_no (TXC_EPROTO, "the branch is prepared, so its transaction may still commit");
        s_tell_resolve (request, wanted);
        pool_finish_foreign (rm->pool, branch, wanted->commit, request->route);
        return NULL;
    }
    return s_no (TXC_ENOTA, "this agent has no such branch; \"branches\" lists its branches");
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
    s_reply (self, item->route,
             is_ended ? json_pack ("{s:b, s:s}", "ok", 1, "text", text)
                      : json_pack ("{s:b, s:i, s:o}", "ok", 0, "code", item->done.error.code, "error",
                                   any_text (text)));
    s_look (self); /* the next scan removes the branch from the list */
}

static json_t *s_resolve (agentd_t *self, const request_t *request)
{
    wanted_t wanted = {.n = 0};
    const char *wrong = s_read_wanted (request->json, &wanted);
    if (wrong)
        return s_no (TXC_EINVAL, wrong);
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
        done |= s_resolve_one (self, &wanted, i, &what);
        size += (size_t) snprintf (text + size, sizeof text - size, "%s%s %016" PRIx64 " %s", i ? "\n" : "",
                                   self->served.items[id->rm].target.name, id->token, what);
    }
    if (done)
        return json_pack ("{s:b, s:s}", "ok", 1, "text", text);
    bool ends_by_itself = wanted.branches[0].phase == BRANCH_ENDING && !wanted.branches[0].has_obstacle;
    return s_no (ends_by_itself ? TXC_ESTALE : TXC_EPROTO, text);
}

/* --- dispatch ------------------------------------------------------------------------------ */

typedef struct command {
    const char *name;
    json_t *(*answer) (agentd_t *self,
                       const request_t *request); /* returns NULL if the answer is sent later */
    bool only_reads;                              /* a monitor may give the command */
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
    return s_no (TXC_EINVAL, text);
}

static json_t *s_answer (agentd_t *self, const request_t *request)
{
    char audit[TEXT_MAX + 1];
    const char *name = s_text (request->json, "command");
    const command_t *command = s_command (name);
    const char *refused = role_refuses_command (net_sender (self->net), name, command->only_reads, audit);
    if (refused) {
        static report_limit_t refusals;
        report_limited (&refusals, REPORT_NOTICE, NULL, "%s", audit);
        return s_no (TXC_EPERM, refused);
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
        s_reply (self, message->route, s_no (TXC_ELIMIT, "the command is longer than 4096 bytes"));
        return;
    }
    /* The last step of an idle core is long ago.  With its time, an old scan would look fresh. */
    self->now_ms = clock_ms();
    agentd_step (self, &(agent_event_t){.type = AGENT_CLOCK});
    json_t *json = json_loadb ((const char *) blob_data (message->body), size, JSON_REJECT_DUPLICATES, NULL);
    json_t *answer = s_answer (self, &(request_t){json, message->route});
    json_decref (json);
    if (answer)
        s_reply (self, message->route, answer);
}
