/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands of operators.  The body of an ADMIN message is a JSON object, and so is the reply's.
 *
 *   request                                                            answered by
 *   {"command": "status"}                                              any replica
 *   {"command": "activity"}                                            any replica (daemon/activity.h)
 *   {"command": "member-list"}                                         any replica
 *   {"command": "gate-report", the fields of status_gateway_t}         any replica
 *   {"command": "list"}, {"command": "in-doubt"}, {"command": "agents"}   the leader
 *   {"command": "show", "gtrid": TEXT}                                 the leader
 *   {"command": "outcome", "gtrid": TEXT}                              the leader
 *   {"command": "clients", "sessions": [HEX, ...], "gtrids": [...]}    the leader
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
 * status/status.h and status/answers.h have the answers.  A command that changes something is answered when
 * the change is applied.
 */
#include "config.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "daemon/report.h"
#include "os/system.h"
#include "net/roles.h"
#include "txcoord/coord_answer.h"
#include "txcoord/coord_damage.h"
#include "txcoord/coord_status.h"

enum { REQUEST_MAX = 4096, TRANSACTIONS_SHOWN = 10000, CACHE_WAITS_SHOWN = 100, ACQUISITIONS_SHOWN = 10000 };

/* --- transactions ------------------------------------------------------------------------- */

#define NO_GTRID "gtrid is missing, or does not have the form txc-CLUSTER.SESSION.NMODE"

static answer_outcome_t s_outcome_of (int code)
{
    switch (code) {
    case TXC_PENDING:
        return ANSWER_PENDING;
    case TXC_OK:
        return ANSWER_COMMITTED;
    case TXC_ROLLED_BACK:
        return ANSWER_ROLLED_BACK;
    case TXC_MIXED:
        return ANSWER_MIXED;
    case TXC_HAZARD:
        return ANSWER_HAZARD;
    case TXC_FORGOTTEN:
        return ANSWER_FORGOTTEN;
    default:
        return ANSWER_UNKNOWN;
    }
}

static answer_tx_branch_t s_branch (const gtx_branch_view_t *view, region_t *region)
{
    char waits[2 * TEXT_MAX];
    gtx_branch_explain (view, waits, sizeof waits);

    return (answer_tx_branch_t){.rm = region_text (region, view->rm),
                                .token = view->token,
                                .state = view->state,
                                .waits = region_text (region, waits),
                                .reachable = view->reachable,
                                .heur = view->heur ? heur_name (view->heur) : "",
                                .agent = view->agent,
                                .endpoint = view->endpoint,
                                .silent_ms = view->silent_ms,
                                .error = view->last_error,
                                .error_ms = view->last_error_ms};
}

static answer_transaction_t s_transaction (const coord_t *self, const gtx_view_t *view, region_t *region)
{
    answer_transaction_t transaction = {.gtrid = region_gtrid (region, &view->gtrid),
                                        .mode = mode_name (view->gtrid.mode),
                                        .majority = view->majority,
                                        .state = view->state,
                                        .decision = view->decision,
                                        .outcome = s_outcome_of (view->outcome),
                                        .age_ms = view->age_ms,
                                        .label = view->label,
                                        .client = replica_client (self->replica, view->gtrid.session)};

    for (uint32_t i = 0; i < view->n_branches; i++)
        answer_tx_branch_list_add (&transaction.branches, s_branch (&view->branches[i], region), region);
    return transaction;
}

typedef struct listing {
    const coord_t *coord;
    region_t *region;
    bool only_waiting;
    answer_running_t answer;
} listing_t;

static bool s_has_waiting_branch (const gtx_view_t *view)
{
    for (uint32_t i = 0; i < view->n_branches; i++)
        if (view->branches[i].waits[0])
            return true;
    return false;
}

static bool s_add_transaction (void *arg, const gtx_view_t *view)
{
    listing_t *listing = arg;
    answer_running_t *answer = &listing->answer;
    if (listing->only_waiting && !s_has_waiting_branch (view))
        return true;

    if (answer->transactions.n == TRANSACTIONS_SHOWN) {
        answer->truncated = true;
        return false;
    }

    answer_transaction_list_add (&answer->transactions, s_transaction (listing->coord, view, listing->region),
                                 listing->region);
    return true;
}

static answer_running_t s_running (const coord_t *self, bool only_waiting, region_t *region)
{
    listing_t listing = {.coord = self, .region = region, .only_waiting = only_waiting, .answer.ok = true};
    replica_each_running (self->replica, 0, s_add_transaction, &listing);
    return listing.answer;
}

/* Reads the gtrid of a request.  Returns false if the request has no valid one. */
static bool s_gtrid (const json_t *request, gtrid_t *gtrid)
{
    const json_t *text = json_object_get (request, "gtrid");
    return text && json_is_string (text) &&
           gtrid_parse (json_string_value (text), json_string_length (text), gtrid);
}

static json_t *s_show (const coord_t *self, const json_t *request)
{
    gtrid_t gtrid;
    if (!s_gtrid (request, &gtrid))
        return coord_answer_error (TXC_EINVAL, NO_GTRID);

    gtx_view_t view;
    if (!replica_find (self->replica, &gtrid, &view))
        return coord_answer_error (TXC_ENOTA, "the coordinator has no record of this transaction: it may be "
                                              "open, have ended in one phase, or be forgotten");

    region_t region = {0};
    answer_transaction_t transaction = s_transaction (self, &view, &region);
    answer_show_t answer = {.ok = true, .transactions = {&transaction, 1}};
    return coord_answer_finish (answer_show_fields(), &answer, &region);
}

/* Tells txctl resolve what the leader knows about a transaction. */
static json_t *s_outcome (const coord_t *self, const json_t *request)
{
    gtrid_t gtrid;
    if (!s_gtrid (request, &gtrid))
        return coord_answer_error (TXC_EINVAL, NO_GTRID);

    region_t region = {0};
    gtx_view_t view;
    answer_transaction_t transaction;
    answer_decision_t answer = {.ok = true, .unrecorded = replica_unrecorded (self->replica, &gtrid)};
    if (replica_find (self->replica, &gtrid, &view)) {
        transaction = s_transaction (self, &view, &region);
        answer.transaction = &transaction;
        answer.is_running = view.is_running;
    }
    return coord_answer_finish (answer_decision_fields(), &answer, &region);
}

/* Names the process of each requested session, because agents know only the numbers. */
static json_t *s_clients (const coord_t *self, const json_t *request)
{
    const json_t *sessions = json_object_get (request, "sessions");
    const json_t *gtrids = json_object_get (request, "gtrids");
    region_t region = {0};
    field_pair_t *clients =
        region_alloc (&region, json_array_size (sessions) + json_array_size (gtrids), sizeof *clients);
    size_t n = 0;

    for (size_t i = 0; i < json_array_size (sessions); i++) {
        const char *session = json_string_value (json_array_get (sessions, i));
        if (session)
            clients[n++] =
                (field_pair_t){session, replica_client (self->replica, strtoull (session, NULL, 16))};
    }
    for (size_t i = 0; i < json_array_size (gtrids); i++) {
        const char *text = json_string_value (json_array_get (gtrids, i));
        gtrid_t gtrid;
        if (text && gtrid_parse (text, strlen (text), &gtrid))
            clients[n++] = (field_pair_t){text, coord_activity_name (self, &gtrid)};
    }

    answer_clients_t answer = {.ok = true, .clients = {clients, n}};
    return coord_answer_finish (answer_clients_fields(), &answer, &region);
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
        return coord_answer_change ("%s", text);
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
        answer = coord_answer_error (TXC_EINVAL, NO_GTRID);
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

static const char *s_why_not_forgotten (int rc)
{
    switch (rc) {
    case TXC_EINVAL:
        return "no agent with this name is registered";
    case TXC_ELOCKED:
        return "the agent may be alive: it was heard, or this leader was elected, less than 5 s ago; try "
               "again "
               "later";
    default:
        return txc_strerror (rc);
    }
}

static json_t *s_forget_agent (coord_t *self, const json_t *request)
{
    const char *name = json_string_value (json_object_get (request, "agent"));
    event_t event = {.type = EVENT_AGENT_FORGET, .text = name ? name : ""};

    int rc = coord_step (self, &event);
    if (rc)
        return coord_answer_error (rc, s_why_not_forgotten (rc));

    report_line (REPORT_WARNING, NULL,
                 "agent %s is forgotten: an operator says that the resource managers which it no longer "
                 "serves are gone",
                 name);
    return coord_answer_change ("the agent is forgotten; the coordinator no longer waits for the resource "
                                "managers that it has stopped serving");
}

static json_t *s_accept_log (coord_t *self, const json_t *request)
{
    const char *who = json_string_value (json_object_get (request, "operator"));

    int rc = coord_step (self, &(event_t){.type = EVENT_ACCEPT_LOG});
    if (rc) {
        const char *why = rc == TXC_ENOTA ? "there is nothing to accept: no database has rejected the log"
                                          : txc_strerror (rc);
        return coord_answer_error (rc, why);
    }

    report_line (REPORT_WARNING, NULL, "operator %.60s accepts that the log is an older copy",
                 who ? who : "?");
    return coord_answer_change ("the log is accepted as an older copy, and older sessions are closed; "
                                "txctl status says what is left to do");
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

static json_t *s_accept_database (coord_t *self, const json_t *request)
{
    const char *rm = json_string_value (json_object_get (request, "rm"));
    const char *agent = json_string_value (json_object_get (request, "agent"));
    const char *who = json_string_value (json_object_get (request, "operator"));

    int rc = TXC_EINVAL;
    if (rm && agent)
        rc = coord_step (self, &(event_t){.type = EVENT_ACCEPT_DATABASE, .rm = rm, .text = agent});
    if (rc)
        return coord_answer_error (rc, s_why_no_consent (rc));

    report_line (REPORT_WARNING, NULL, "operator %.60s accepts the database of agent %s as %s",
                 who ? who : "?", agent, rm);
    return coord_answer_change (
        "agent %s serves %s now; txctl lost %s lists the commits that this database lacks", agent, rm, rm);
}

/* --- locks ---------------------------------------------------------------------------------- */

static answer_lock_state_t s_lock_state (const acquisition_view_t *view)
{
    if (view->released)
        return ACQUISITION_RELEASED;

    /* An acquisition gets its sequencer when it is granted. */
    return view->sequencer ? ACQUISITION_HOLDS : ACQUISITION_WAITS;
}

static answer_acquisition_t s_acquisition (const coord_t *self, const acquisition_view_t *view,
                                           region_t *region)
{
    answer_acquisition_t acquisition = {.lock = view->lock,
                                        .state = s_lock_state (view),
                                        .mode = view->shared ? "shared" : "exclusive",
                                        .session = region_printf (region, "%" PRIx64, view->session),
                                        .client = replica_client (self->replica, view->session),
                                        .transactions = view->n_fences};

    if (view->sequencer) {
        uint64_t *sequencer = region_alloc (region, 1, sizeof *sequencer);
        *sequencer = view->sequencer;
        acquisition.sequencer = sequencer;
    }

    gtx_view_t guarded;
    if (view->released && replica_find (self->replica, &view->fence, &guarded)) {
        answer_transaction_t *oldest = region_alloc (region, 1, sizeof *oldest);
        *oldest = s_transaction (self, &guarded, region);
        acquisition.oldest = oldest;
    }
    return acquisition;
}

/* A lock is "obstructed" if its holder has released or lost it, but a transaction that it guarded has not
 * ended. The next holder must wait for that transaction. */
typedef struct lock_listing {
    const coord_t *coord;
    region_t region;
    const char *obstructed; /* the last lock that had a released acquisition */
    bool only_obstructed;   /* only released acquisitions, and those behind them */
    answer_locks_t answer;
} lock_listing_t;

static bool s_add_acquisition (void *arg, const acquisition_view_t *view)
{
    lock_listing_t *listing = arg;
    answer_locks_t *answer = &listing->answer;
    if (view->released)
        listing->obstructed = view->lock;
    if (listing->only_obstructed && strcmp (view->lock, listing->obstructed) != 0)
        return true;

    if (answer->acquisitions.n == ACQUISITIONS_SHOWN) {
        answer->truncated = true;
        return false;
    }

    answer_acquisition_list_add (&answer->acquisitions,
                                 s_acquisition (listing->coord, view, &listing->region), &listing->region);
    return true;
}

static answer_cache_wait_list_t s_cache_waits (const coord_t *self, region_t *region)
{
    cache_wait_t *waits = region_alloc (region, CACHE_WAITS_SHOWN, sizeof *waits);
    uint32_t n = replica_cache_waits (self->replica, waits, CACHE_WAITS_SHOWN);

    answer_cache_wait_list_t list = {0};
    for (const cache_wait_t *wait = waits; wait < waits + n; wait++) {
        answer_cache_wait_t shown = {
            .entry = wait->entry,
            .gtrid = gtrid_is_none (&wait->gtrid) ? NULL : region_gtrid (region, &wait->gtrid),
            .session = region_printf (region, "%" PRIx64, wait->session),
            .client = replica_client (self->replica, wait->session),
            .left_ms = wait->left_ms};
        answer_cache_wait_list_add (&list, shown, region);
    }
    return list;
}

static json_t *s_list_locks (const coord_t *self, const json_t *request)
{
    lock_listing_t listing = {.coord = self,
                              .obstructed = "",
                              .only_obstructed = json_is_true (json_object_get (request, "obstructed")),
                              .answer.ok = true};

    kv_each_acquisition (replica_kv (self->replica, NULL), s_add_acquisition, &listing);
    listing.answer.changes = s_cache_waits (self, &listing.region);
    return coord_answer_finish (answer_locks_fields(), &listing.answer, &listing.region);
}

static const char *s_why_not_broken (int rc)
{
    switch (rc) {
    case TXC_ENOTA:
        return "there is nothing to break: this lock does not wait for a transaction of a former holder now";
    case TXC_EINVAL:
        return "the name of the lock is not valid";
    default:
        return txc_strerror (rc);
    }
}

/* The answers say that the lock no longer waits, and not that this request has broken it.  The guarded
 * transactions can have ended by themselves, or a former leader can have applied an earlier copy of the
 * request. */
static json_t *s_break_lock (coord_t *self, const json_t *request)
{
    const char *lock = json_string_value (json_object_get (request, "lock"));
    const char *who = json_string_value (json_object_get (request, "operator"));

    int rc = coord_step (self, &(event_t){.type = EVENT_LOCK_BREAK, .text = lock ? lock : ""});
    if (rc)
        return coord_answer_error (rc, s_why_not_broken (rc));

    report_line (REPORT_WARNING, NULL, "operator %.60s breaks the lock %s", who ? who : "?", lock);
    return coord_answer_change ("the lock no longer waits for the transactions of its former holders");
}

/* --- requests --------------------------------------------------------------------------- */

static json_t *s_request (const msg_t *message)
{
    size_t size = blob_size (message->body);
    if (size == 0 || size > REQUEST_MAX)
        return NULL;
    return json_loadb ((const char *) blob_data (message->body), size, JSON_REJECT_DUPLICATES, NULL);
}

static bool s_covers_cluster (const coord_t *self, readable_t readable)
{
    static rm_entry_t entries[DIRECTORY_MAX];
    uint32_t n = replica_directory (self->replica, entries, DIRECTORY_MAX);
    for (uint32_t i = 0; i < n; i++)
        if (!readable_has (readable, entries[i].rm))
            return false;
    return n > 0;
}

/* A program's own reason for a rollback names no database, and can quote any of them. */
static json_t *s_activity (const coord_t *self, const json_t *request)
{
    const principal_t *sender = net_sender (self->net);
    readable_t readable = readable_of (sender ? sender->rms : NULL, request);
    if (s_covers_cluster (self, readable))
        readable = (readable_t){};
    return activity_answer (self->activity.recent, clock_wall_ms(), readable);
}

static json_t *s_list_members (const coord_t *self, const json_t *request)
{
    (void) request;
    return coord_group_list (self);
}

static json_t *s_list_all (const coord_t *self, const json_t *request)
{
    (void) request;
    region_t region = {0};
    answer_running_t answer = s_running (self, false, &region);
    return coord_answer_finish (answer_running_fields(), &answer, &region);
}

static json_t *s_list_in_doubt (const coord_t *self, const json_t *request)
{
    (void) request;
    region_t region = {0};
    answer_in_doubt_t answer = {.waiting = s_running (self, true, &region)};
    coord_status_add_rms (self, &answer, &region);
    return coord_answer_finish (answer_in_doubt_fields(), &answer, &region);
}

static void s_take_gateway_report (coord_t *self, uint64_t route, const json_t *request)
{
    if (coord_gateways_take (self, request))
        coord_answer (self, route, fields_write (answer_success_fields(), &(answer_success_t){.ok = true}));
    else
        coord_answer (self, route, coord_answer_error (TXC_EINVAL, "the report lacks a field"));
}

/* A command has one of read, step, change and group_event. */
typedef struct command {
    const char *name;
    json_t *(*read) (const coord_t *self, const json_t *request);
    json_t *(*step) (coord_t *self, const json_t *request);                /* passes one event to the core */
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
    {"agent-forget", .step = s_forget_agent},
    {"accept-log", .step = s_accept_log},
    {"accept-database", .step = s_accept_database},
    {"acknowledge", .step = coord_damage_acknowledge},
    {"lock-break", .step = s_break_lock},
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

/* A refusal is sent at once, and a success when the change is applied. */
static void s_step (coord_t *self, uint64_t route, const command_t *command, const json_t *request)
{
    json_t *answer = coord_answer_may_hold (self) ? command->step (self, request) : coord_answer_busy();
    if (json_is_true (json_object_get (answer, "ok")))
        coord_answer_hold (self, route, answer);
    else
        coord_answer (self, route, answer);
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
    /* A single replica that does not lead is only starting, and has no leader to name.  The core refuses its
     * changes. */
    else if (!command->on_followers && !status.leading && status.n_members != 1)
        coord_answer (self, route, coord_answer_not_leader (&status));
    else if (command->read)
        coord_answer (self, route, command->read (self, request));
    else if (command->step)
        s_step (self, route, command, request);
    else if (command->change)
        command->change (self, route, request);
    else
        coord_group_change (self, route, request, command->group_event);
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
