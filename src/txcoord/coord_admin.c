/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands of operators.  The body of an ADMIN message is a JSON object, and so is the reply's.
 *
 *   request                                                            answered by
 *   {"command": "status"}                                              any replica
 *   {"command": "activity"}                                            any replica (daemon/activity.h)
 *   {"command": "member-list"}                                         any replica
 *   {"command": "gate-report", the fields of status_gateway_t}            any replica
 *   {"command": "list"}, {"command": "in-doubt"}, {"command": "agents"}   the leader
 *   {"command": "show", "gtrid": TEXT}                                 the leader
 *   {"command": "outcome", "gtrid": TEXT}                              the leader
 *   {"command": "clients", "sessions": [HEX, ...]}                     the leader
 *   {"command": "lock-list", "obstructed": BOOL}                       the leader; obstructed may be missing
 *   {"command": "lock-break", "lock": TEXT, "operator": TEXT}          the leader
 *   {"command": "resolve", "gtrid": TEXT, "verdict": "commit" or "rollback", "operator": TEXT}   the leader
 *       With "branches": [[RM, TOKEN, HAS_COMMITTED], ...], as the databases show them.
 *   {"command": "leader-transfer", "replica": ID}                      the leader; no replica, or 0: to any
 *   {"command": "member-add", "replica": ID, "endpoint": TEXT}         the leader; endpoint may be missing
 *       With "request_id": NUMBER, a repeat succeeds at the leader that has added the replica for this id.
 *   {"command": "member-remove", "replica": ID}                        the leader
 *   {"command": "agent-forget", "agent": TEXT}                         the leader
 *   {"command": "accept-log", "operator": TEXT}                        the leader
 *   {"command": "accept-database", "rm": TEXT, "agent": TEXT, "operator": TEXT}   the leader
 *   {"command": "acknowledge", "number": NUMBER, "operator": TEXT}     the leader
 *
 * A success is {"ok": true, ...}.  A command that changes something describes the change in "text", and is
 * answered when the change is applied.  A failure is
 *   {"ok": false, "code": NUMBER, "error": TEXT}
 * The code -27 (TXC_ENOTREADY) means: ask again later.  A replica that does not lead names the leader:
 *   {"ok": false, "code": -18, "error": ..., "leader": {"replica": ID, "endpoint": TEXT} or null}
 *
 * status/status.h has the answers to status and agents.  The answer to member-list has two lists of
 * status_member_t: "members", and "joining" (replicas that ask to become members).
 */
#include "config.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "daemon/report.h"
#include "os/system.h"
#include "net/roles.h"
#include "txcoord/coord_answer.h"
#include "txcoord/coord_damage.h"
#include "txcoord/coord_status.h"

enum { REQUEST_MAX = 4096, TRANSACTIONS_SHOWN = 10000, CACHE_WAITS_SHOWN = 100, ACQUISITIONS_SHOWN = 10000 };

/* --- transactions ------------------------------------------------------------------------- */

static const char *s_outcome_name (int outcome)
{
    switch (outcome) {
    case TXC_OK:
        return "committed";
    case TXC_ROLLED_BACK:
        return "rolled back";
    case TXC_MIXED:
        return "mixed";
    case TXC_HAZARD:
        return "hazard";
    case TXC_PENDING:
        return "pending";
    default:
        return txc_code_name (outcome);
    }
}

static json_t *s_branch (const gtx_branch_view_t *view)
{
    char waits[2 * TEXT_MAX];
    gtx_branch_explain (view, waits, sizeof waits);
    return json_pack ("{s:s, s:o, s:s, s:s, s:b, s:s, s:s, s:s, s:I, s:s, s:I}", "rm", view->rm, "token",
                      coord_answer_hex (view->token), "state", view->state, "waits", waits, "reachable",
                      view->reachable, "heur", view->heur ? heur_name (view->heur) : "", "agent", view->agent,
                      "endpoint", view->endpoint, "silent_ms", (json_int_t) view->silent_ms, "error",
                      view->last_error, "error_ms", (json_int_t) view->last_error_ms);
}

static json_t *s_transaction (const coord_t *self, const gtx_view_t *view)
{
    char gtrid[GTRID_MAX + 1];
    json_t *branches = json_array();
    for (uint32_t i = 0; i < view->n_branches; i++)
        json_array_append_new (branches, s_branch (&view->branches[i]));
    return json_pack ("{s:s, s:s, s:i, s:s, s:s, s:s, s:o, s:s, s:s, s:o}", "gtrid",
                      gtrid_format (&view->gtrid, gtrid), "mode", mode_name (view->gtrid.mode), "majority",
                      (int) view->majority, "state", view->state, "decision", view->decision, "outcome",
                      s_outcome_name (view->outcome), "age_ms", coord_answer_u64 (view->age_ms), "label",
                      view->label, "client", replica_client (self->replica, view->gtrid.session), "branches",
                      branches);
}

typedef struct s_list {
    const coord_t *coord;
    json_t *transactions;
    bool only_waiting;
    bool cut;
} s_list_t;

static bool s_waits (const gtx_view_t *view)
{
    for (uint32_t i = 0; i < view->n_branches; i++)
        if (view->branches[i].waits[0])
            return true;
    return false;
}

static bool s_add (void *arg, const gtx_view_t *view)
{
    s_list_t *list = arg;
    if (list->only_waiting && !s_waits (view))
        return true;
    list->cut = json_array_size (list->transactions) >= TRANSACTIONS_SHOWN;
    if (!list->cut)
        json_array_append_new (list->transactions, s_transaction (list->coord, view));
    return !list->cut;
}

static json_t *s_list (const coord_t *self, bool only_waiting)
{
    s_list_t list = {.coord = self, .transactions = json_array(), .only_waiting = only_waiting};
    replica_each_running (self->replica, 0, s_add, &list);
    return json_pack ("{s:b, s:o, s:b}", "ok", 1, "transactions", list.transactions, "truncated", list.cut);
}

/* The gtrid of a request.  False if it has none. */
static bool s_gtrid (const json_t *request, gtrid_t *gtrid)
{
    const json_t *text = json_object_get (request, "gtrid");
    return text && json_is_string (text) &&
           gtrid_parse (json_string_value (text), json_string_length (text), gtrid);
}

static json_t *s_show (const coord_t *self, const json_t *request)
{
    gtrid_t gtrid;
    gtx_view_t view;
    if (!s_gtrid (request, &gtrid))
        return coord_answer_error (TXC_EINVAL,
                                   "gtrid is missing, or does not have the form txc-CLUSTER.SESSION.NMODE");
    if (!replica_find (self->replica, &gtrid, &view))
        return coord_answer_error (TXC_ENOTA, "the coordinator does not know this transaction: its commit "
                                              "was not requested yet, or its outcome is no longer kept");
    return json_pack ("{s:b, s:[o]}", "ok", 1, "transactions", s_transaction (self, &view));
}

/* Tells what txctl resolve must know.  "unrecorded" is the code of replica_unrecorded. */
static json_t *s_outcome (const coord_t *self, const json_t *request)
{
    gtrid_t gtrid;
    gtx_view_t view;
    if (!s_gtrid (request, &gtrid))
        return coord_answer_error (TXC_EINVAL,
                                   "gtrid is missing, or does not have the form txc-CLUSTER.SESSION.NMODE");
    bool is_known = replica_find (self->replica, &gtrid, &view);
    return json_pack ("{s:b, s:o, s:b, s:i}", "ok", 1, "transaction",
                      is_known ? s_transaction (self, &view) : json_null(), "is_running",
                      is_known && view.is_running, "unrecorded", replica_unrecorded (self->replica, &gtrid));
}

/* Names the process of each requested session, because agents know only the numbers.  The answer is
 * {"clients": {SESSION: NAME}}. */
static json_t *s_clients (const coord_t *self, const json_t *request)
{
    json_t *clients = json_object();
    size_t index;
    json_t *text;
    json_array_foreach (json_object_get (request, "sessions"), index, text)
    {
        const char *session = json_string_value (text);
        if (session)
            json_object_set_new (clients, session,
                                 json_string (replica_client (self->replica, strtoull (session, NULL, 16))));
    }
    return json_pack ("{s:b, s:o}", "ok", 1, "clients", clients);
}

/* --- resolve ------------------------------------------------------------------------------- */

/* The core answers EVENT_RESOLVE in the same step, with an OUTCOME message.  This function takes that message
 * out of the update and turns it into JSON, so that the caller can hold the answer until the change is
 * applied. */
static json_t *s_take_answer (coord_t *self, uint64_t route)
{
    for (uint32_t i = 0; i < self->update.n_messages; i++) {
        msg_t *message = &self->update.messages[i];
        if (message->type != MSG_OUTCOME || message->route != route)
            continue;
        message->type = MSG_NONE;
        const char *text = message->error ? message->error->text : txc_strerror (message->outcome.code);
        if (message->outcome.code < 0)
            return coord_answer_error (message->outcome.code, text);
        return json_pack ("{s:b, s:s}", "ok", 1, "text", text);
    }
    return coord_answer_error (TXC_EINVAL, "the request got no answer");
}

/* Reads the branches of a request into the event.  False if they are not valid. */
static bool s_read_branches (const json_t *request, branch_ref_t branches[BRANCHES_MAX], event_t *event)
{
    size_t index;
    json_t *one;
    event->branches = branches;
    json_array_foreach (json_object_get (request, "branches"), index, one)
    {
        const char *rm, *token;
        int has_committed;
        if (index == BRANCHES_MAX || json_unpack (one, "[ssb]", &rm, &token, &has_committed) != 0 ||
            !name_is_valid (rm))
            return false;
        branches[index] = (branch_ref_t){.token = strtoull (token, NULL, 16), .marked = has_committed};
        copy_text (branches[index].rm, sizeof branches[index].rm, rm);
        event->n_branches++;
    }
    return true;
}

static void s_resolve (coord_t *self, uint64_t route, const json_t *request)
{
    event_t event = {.type = EVENT_RESOLVE, .route = route};
    const char *verdict = json_string_value (json_object_get (request, "verdict"));
    const char *who = json_string_value (json_object_get (request, "operator"));
    bool commit = verdict && strcmp (verdict, "commit") == 0;
    branch_ref_t branches[BRANCHES_MAX];
    json_t *answer = NULL;
    if (!s_gtrid (request, &event.gtrid))
        answer = coord_answer_error (TXC_EINVAL,
                                     "gtrid is missing, or does not have the form txc-CLUSTER.SESSION.NMODE");
    else if (!commit && !(verdict && strcmp (verdict, "rollback") == 0))
        answer = coord_answer_error (TXC_EINVAL, "verdict must be commit or rollback");
    else if (!s_read_branches (request, branches, &event))
        answer = coord_answer_error (TXC_EINVAL, "each of the branches must have the form [RM, TOKEN, BOOL]");
    else if (!coord_answer_may_hold (self))
        answer = coord_answer_busy();
    if (answer) {
        coord_answer (self, route, answer);
        return;
    }
    event.vote = commit ? VOTE_YES : VOTE_NO;
    event.if_undecided = json_is_true (json_object_get (request, "if_undecided"));
    event.text = who ? who : "operator";
    report_line (REPORT_WARNING, &event.gtrid, "operator %.60s resolves the transaction: %s", event.text,
                 verdict);
    coord_feed (self, &event);
    answer = s_take_answer (self, route);
    coord_carry_out (self);
    coord_answer_hold (self, route, answer);
}

/* --- agents --------------------------------------------------------------------------------- */

static void s_forget_agent (coord_t *self, uint64_t route, const json_t *request)
{
    const char *name = json_string_value (json_object_get (request, "agent"));
    event_t event = {.type = EVENT_AGENT_FORGET, .text = name ? name : ""};
    if (!coord_answer_may_hold (self)) {
        coord_answer (self, route, coord_answer_busy());
        return;
    }
    int rc = coord_step (self, &event);
    if (rc) {
        coord_answer (self, route,
                      coord_answer_error (rc, rc == TXC_EINVAL ? "no agent with this name is registered"
                                              : rc == TXC_ELOCKED
                                                  ? "the agent may be alive: it was heard, or this leader "
                                                    "was elected, less than 5 s ago; try again later"
                                                  : txc_strerror (rc)));
        return;
    }
    report_line (REPORT_WARNING, NULL,
                 "agent %s is forgotten: an operator says that the resource managers which it no longer "
                 "serves are gone",
                 name);
    coord_answer_hold (self, route,
                       json_pack ("{s:b, s:s}", "ok", 1, "text",
                                  "the agent is forgotten; the coordinator no longer waits for the resource "
                                  "managers that it has stopped serving"));
}

static void s_accept_log (coord_t *self, uint64_t route, const json_t *request)
{
    const char *who = json_string_value (json_object_get (request, "operator"));
    if (!coord_answer_may_hold (self)) {
        coord_answer (self, route, coord_answer_busy());
        return;
    }
    int rc = coord_step (self, &(event_t){.type = EVENT_ACCEPT_LOG});
    if (rc) {
        const char *why = rc == TXC_ENOTA ? "there is nothing to accept: no database has rejected the log"
                                          : txc_strerror (rc);
        coord_answer (self, route, coord_answer_error (rc, why));
        return;
    }
    report_line (REPORT_WARNING, NULL, "operator %.60s accepts that the log is an older copy",
                 who ? who : "?");
    coord_answer_hold (self, route,
                       json_pack ("{s:b, s:s}", "ok", 1, "text",
                                  "the log is accepted as an older copy, and older sessions are closed; "
                                  "txctl status says what is left to do"));
}

static const char *s_why_no_consent (int rc)
{
    switch (rc) {
    case TXC_EINVAL:
        return "this name is not on record, or no such agent offers it";
    case TXC_ELOCKED:
        return "another agent keeps the lock: if txctl status asks for this consent, stop the other agents "
               "of this database";
    case TXC_ENOTREADY:
        return "the agent holds no lock in this database now: txctl status names the agents that need "
               "consent";
    default:
        return txc_strerror (rc);
    }
}

static void s_accept_database (coord_t *self, uint64_t route, const json_t *request)
{
    const char *rm = json_string_value (json_object_get (request, "rm"));
    const char *agent = json_string_value (json_object_get (request, "agent"));
    const char *who = json_string_value (json_object_get (request, "operator"));
    if (!coord_answer_may_hold (self)) {
        coord_answer (self, route, coord_answer_busy());
        return;
    }
    int rc = rm && agent
                 ? coord_step (self, &(event_t){.type = EVENT_ACCEPT_DATABASE, .rm = rm, .text = agent})
                 : TXC_EINVAL;
    if (rc) {
        coord_answer (self, route, coord_answer_error (rc, s_why_no_consent (rc)));
        return;
    }
    report_line (REPORT_WARNING, NULL, "operator %.60s accepts the database of agent %s as %s",
                 who ? who : "?", agent, rm);
    coord_answer_hold (
        self, route,
        json_pack (
            "{s:b, s:o}", "ok", 1, "text",
            json_sprintf ("agent %s serves %s now; txctl lost %s lists the commits that this database lacks",
                          agent, rm, rm)));
}

/* --- locks ---------------------------------------------------------------------------------- */

static json_t *s_acquisition (const coord_t *self, const acquisition_view_t *view)
{
    const char *state = view->released ? "released" : view->sequencer ? "holds" : "waits";
    json_t *one =
        json_pack ("{s:s, s:s, s:s, s:o, s:o, s:s, s:i}", "lock", view->lock, "state", state, "mode",
                   view->shared ? "shared" : "exclusive", "sequencer",
                   view->sequencer ? coord_answer_u64 (view->sequencer) : json_null(), "session",
                   json_sprintf ("%" PRIx64, view->session), "client",
                   replica_client (self->replica, view->session), "transactions", (int) view->n_fences);
    gtx_view_t oldest;
    if (view->released && replica_find (self->replica, &view->fence, &oldest))
        json_object_set_new (one, "oldest", s_transaction (self, &oldest));
    return one;
}

typedef struct s_queues {
    const coord_t *coord;
    json_t *acquisitions;
    const char *obstructed; /* the last lock that had a released acquisition */
    bool only_obstructed;   /* only released acquisitions, and those behind them */
    bool cut;
} s_queues_t;

static bool s_add_acquisition (void *arg, const acquisition_view_t *view)
{
    s_queues_t *queues = arg;
    if (view->released)
        queues->obstructed = view->lock;
    if (queues->only_obstructed && strcmp (view->lock, queues->obstructed) != 0)
        return true;
    queues->cut = json_array_size (queues->acquisitions) >= ACQUISITIONS_SHOWN;
    if (!queues->cut)
        json_array_append_new (queues->acquisitions, s_acquisition (queues->coord, view));
    return !queues->cut;
}

static json_t *s_cache_waits (const coord_t *self)
{
    cache_wait_t waits[CACHE_WAITS_SHOWN];
    char gtrid[GTRID_MAX + 1];
    json_t *list = json_array();
    for (uint32_t n = replica_cache_waits (self->replica, waits, CACHE_WAITS_SHOWN), i = 0; i < n; i++)
        json_array_append_new (
            list, json_pack ("{s:s, s:s?, s:o, s:s, s:o}", "entry", waits[i].entry, "gtrid",
                             gtrid_is_none (&waits[i].gtrid) ? NULL : gtrid_format (&waits[i].gtrid, gtrid),
                             "session", json_sprintf ("%" PRIx64, waits[i].session), "client",
                             replica_client (self->replica, waits[i].session), "left_ms",
                             coord_answer_u64 (waits[i].left_ms)));
    return list;
}

static json_t *s_list_locks (const coord_t *self, const json_t *request)
{
    s_queues_t queues = {.coord = self,
                         .acquisitions = json_array(),
                         .obstructed = "",
                         .only_obstructed = json_is_true (json_object_get (request, "obstructed"))};
    kv_each_acquisition (replica_kv (self->replica, NULL), s_add_acquisition, &queues);
    return json_pack ("{s:b, s:o, s:o, s:b}", "ok", 1, "acquisitions", queues.acquisitions, "changes",
                      s_cache_waits (self), "truncated", queues.cut);
}

/* The answers tell the lock's state, not its cause: the transactions can end before the record is applied,
 * and a request is repeated after a change of leader. */
static void s_break_lock (coord_t *self, uint64_t route, const json_t *request)
{
    const char *lock = json_string_value (json_object_get (request, "lock"));
    const char *who = json_string_value (json_object_get (request, "operator"));
    if (!coord_answer_may_hold (self)) {
        coord_answer (self, route, coord_answer_busy());
        return;
    }
    int rc = coord_step (self, &(event_t){.type = EVENT_LOCK_BREAK, .text = lock ? lock : ""});
    if (rc) {
        const char *why = rc == TXC_ENOTA
                              ? "there is nothing to break: this lock does not wait for a transaction "
                                "of a former holder now"
                          : rc == TXC_EINVAL ? "the name of the lock is not valid"
                                             : txc_strerror (rc);
        coord_answer (self, route, coord_answer_error (rc, why));
        return;
    }
    report_line (REPORT_WARNING, NULL, "operator %.60s breaks the lock %s", who ? who : "?", lock);
    coord_answer_hold (self, route,
                       json_pack ("{s:b, s:s}", "ok", 1, "text",
                                  "the lock no longer waits for the transactions of its former holders"));
}

/* --- requests --------------------------------------------------------------------------- */

static json_t *s_request (const msg_t *message)
{
    size_t size = blob_size (message->body);
    if (size == 0 || size > REQUEST_MAX)
        return NULL;
    return json_loadb ((const char *) blob_data (message->body), size, JSON_REJECT_DUPLICATES, NULL);
}

static json_t *s_activity (const coord_t *self, const json_t *request)
{
    (void) request;
    return activity_answer (self->activity.recent, clock_wall_ms());
}

static json_t *s_list_members (const coord_t *self, const json_t *request)
{
    (void) request;
    return coord_group_list (self);
}

static json_t *s_list_all (const coord_t *self, const json_t *request)
{
    (void) request;
    return s_list (self, false);
}

static json_t *s_list_in_doubt (const coord_t *self, const json_t *request)
{
    (void) request;
    json_t *answer = s_list (self, true);
    coord_status_add_rms (self, answer);
    return answer;
}

static void s_take_gateway_report (coord_t *self, uint64_t route, const json_t *request)
{
    coord_answer (self, route,
                  coord_gateways_take (self, request)
                      ? json_pack ("{s:b}", "ok", 1)
                      : coord_answer_error (TXC_EINVAL, "the report lacks a field"));
}

/* A command has one of read, change and group_event. */
typedef struct command {
    const char *name;
    json_t *(*read) (const coord_t *self, const json_t *request);
    void (*change) (coord_t *self, uint64_t route, const json_t *request); /* answers by itself */
    event_type_t group_event;
    bool on_followers; /* every replica answers it, not only the leader */
    bool for_monitors; /* a monitor may give it, like every command that only reads */
} command_t;

static const command_t s_commands[] = {
    {"status", .read = coord_status, .on_followers = true},
    {"activity", .read = s_activity, .on_followers = true},
    {"member-list", .read = s_list_members, .on_followers = true},
    {"gate-report", .change = s_take_gateway_report, .on_followers = true, .for_monitors = true},
    {"list", .read = s_list_all},
    {"in-doubt", .read = s_list_in_doubt},
    {"show", .read = s_show},
    {"outcome", .read = s_outcome},
    {"agents", .read = coord_status_directory},
    {"clients", .read = s_clients},
    {"lock-list", .read = s_list_locks},
    {"resolve", .change = s_resolve},
    {"agent-forget", .change = s_forget_agent},
    {"accept-log", .change = s_accept_log},
    {"accept-database", .change = s_accept_database},
    {"acknowledge", .change = coord_damage_acknowledge},
    {"lock-break", .change = s_break_lock},
    {"leader-transfer", .group_event = EVENT_TRANSFER},
    {"member-add", .group_event = EVENT_MEMBER_ADD},
    {"member-remove", .group_event = EVENT_MEMBER_REMOVE},
    {0},
};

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
    char text[2 * TEXT_MAX] = "the commands are";
    for (const command_t *command = s_commands; command->name; command++)
        snprintf (text + strlen (text), sizeof text - strlen (text), " %s%s", command->name,
                  command[1].name ? "," : "");
    return coord_answer_error (TXC_EINVAL, text);
}

static void s_run (coord_t *self, uint64_t route, const char *name, const json_t *request)
{
    const command_t *command = s_command (name);
    char audit[TEXT_MAX + 1];
    const char *refused =
        role_refuses_command (net_sender (self->net), name, command->read || command->for_monitors, audit);
    if (refused) {
        static report_limit_t refusals;
        report_limited (&refusals, REPORT_NOTICE, NULL, "%s", audit);
        coord_answer (self, route, coord_answer_error (TXC_EPERM, refused));
        return;
    }
    if (*audit)
        report_line (REPORT_NOTICE, NULL, "%s", audit);

    replica_status_t status;
    replica_status (self->replica, &status);
    if (!command->name)
        coord_answer (self, route, s_unknown_command());
    else if (!command->on_followers && !status.leading && status.n_members != 1)
        coord_answer (self, route, coord_answer_not_leader (&status));
    else if (command->read)
        coord_answer (self, route, command->read (self, request));
    else if (command->change)
        command->change (self, route, request);
    else
        coord_group_change (self, route, request, (uint8_t) command->group_event);
}

void coord_admin (coord_t *self, const msg_t *message)
{
    json_t *request = s_request (message);
    const char *name = json_string_value (json_object_get (request, "command"));
    if (name)
        s_run (self, message->route, name, request);
    else
        coord_answer (self, message->route,
                      coord_answer_error (TXC_EINVAL, "the request must have the form {\"command\": ...}"));
    json_decref (request);
}
