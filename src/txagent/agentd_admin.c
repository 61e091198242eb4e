#include "config.h"

#include "txagent/agentd.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/mem.h"
#include "core/common/hlc.h"
#include "daemon/report.h"
#include "daemon/system.h"
#include "net/roles.h"

/* As many branches are listed at most, and so long is a command: what an answer may hold, and what reading
 * takes, is bounded. */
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

/* A database's text: JSON takes UTF-8 only, and this may be in any encoding, or cut within a character. */
static json_t *s_foreign (const char *text)
{
    json_t *string = json_string (text);
    if (string)
        return string;
    char copy[TEXT_MAX + 1];
    copy_text (copy, sizeof copy, text);
    for (char *c = copy; *c; c++)
        if ((unsigned char) *c >= 0x80)
            *c = '?';
    return json_string (copy);
}

static const char *s_text (const json_t *request, const char *key)
{
    const char *text = json_string_value (json_object_get (request, key));
    return text ? text : "";
}

/* --- status ------------------------------------------------------------------------ */

static json_t *s_rm (agentd_t *self, uint32_t index, uint64_t incarnation)
{
    const served_t *rm = &self->served.items[index];
    pool_status_t pool;
    pool_status (rm->pool, &pool);
    return json_pack ("{s:s, s:s, s:s, s:o, s:b, s:i, s:i, s:i, s:i, s:i, s:o}", "rm", rm->target.name,
                      "plugin", rm->module.plugin->name, "agent", self->name, "incarnation",
                      s_hex (incarnation), "up", agent_rm_is_up (self->agent, index), "connections",
                      (int) pool.connections, "pinned", (int) pool.pinned, "waiting", (int) pool.waiting,
                      "lost", (int) pool.lost, "max_branches", (int) rm->max_branches, "last_error",
                      s_foreign (pool.last_error[0] ? pool.last_error : self->last_errors[index]));
}

static json_t *s_counters (agentd_t *self, const agent_status_t *status)
{
    net_counters_t net;
    log_stats_t journal;
    net_counters (self->net, &net);
    jfile_stats (self->journal, &journal);
    return json_pack (
        "{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "commits",
        (json_int_t) status->commits, "rollbacks", (json_int_t) status->rollbacks, "inquiries",
        (json_int_t) status->inquiries, "heuristics", (json_int_t) status->heuristics, "terminations",
        (json_int_t) status->terminations, "told_by_peers", (json_int_t) status->told_by_peers, "refused",
        (json_int_t) (status->dropped + self->misplaced + net.refused), "messages_in",
        (json_int_t) net.messages_in, "messages_out", (json_int_t) net.messages_out, "malformed",
        (json_int_t) net.malformed, "dropped", (json_int_t) net.dropped, "peers", (json_int_t) net.routes,
        "journal_entries", (json_int_t) journal.entries, "journal_forced", (json_int_t) journal.forced,
        "journal_segments", (json_int_t) journal.segments, "active", (json_int_t) status->active, "prepared",
        (json_int_t) status->prepared);
}

static json_t *s_keyring (const agentd_t *self)
{
    uint64_t keyring = net_keyring (self->net, NULL);
    return keyring ? s_hex (keyring)
                   : json_string (config_bool (self->config, "agent/insecure") ? "none: insecure = 1"
                                                                               : "none: ipc only");
}

static json_t *s_status (agentd_t *self, const json_t *request)
{
    (void) request;
    agent_status_t status;
    agent_status (self->agent, &status);
    json_t *rms = json_array();
    for (uint32_t i = 0; i < self->served.n; i++)
        json_array_append_new (rms, s_rm (self, i, status.incarnation));
    return json_pack (
        "{s:b, s:s, s:s, s:s, s:i, s:o, s:o, s:s, s:{s:I, s:i}, s:b, s:b, s:b, s:i, s:i, s:o, s:o, s:o}",
        "ok", 1, "role", "txagent", "name", self->name, "version", PACKAGE_VERSION, "pid", (int) getpid(),
        "incarnation", s_hex (status.incarnation), "cluster", s_hex (status.cluster), "coordinator",
        agent_leader (self->agent), "epoch", "round", (json_int_t) status.epoch.round, "replica",
        (int) status.epoch.replica, "registered", status.registered, "latched", status.latched, "draining",
        status.draining, "quarantined", (int) status.quarantined, "ended", (int) status.ended, "rms", rms,
        "keyring", s_keyring (self), "counters", s_counters (self, &status));
}

/* --- branches ----------------------------------------------------------------------- */

static bool s_is_live (const branch_view_t *view)
{
    return view->waits[0] != '\0';
}

/* What it waits for; of one that is being ended also why that fails, and for how long. */
static json_t *s_waits (const branch_view_t *view)
{
    char text[TEXT_MAX + 1], since[DURATION_SIZE];
    if (!view->obstacle[0] || strcmp (view->waits, "the resource manager") != 0)
        return json_string (view->waits);
    snprintf (text, sizeof text, "the resource manager, for %s: %s", duration_format (view->waits_ms, since),
              view->obstacle);
    return s_foreign (text);
}

typedef struct listed {
    const agentd_t *agentd;
    json_t *list;
} listed_t;

static bool s_list (void *arg, const branch_view_t *view)
{
    const listed_t *listed = arg;
    json_t *list = listed->list;
    char gtrid[GTRID_MAX + 1];
    if (s_is_live (view))
        json_array_append_new (
            list, json_pack ("{s:s, s:I, s:s, s:s, s:o, s:s, s:o, s:o, s:I, s:I, s:I, s:i, s:s, s:b, s:b}",
                             "gtrid", gtrid_format (&view->gtrid, gtrid), "session",
                             (json_int_t) agentd_session_of (listed->agentd, view), "label", view->label,
                             "rm", view->rm, "token", s_hex (view->token), "state", view->state, "waits",
                             s_waits (view), "error", s_foreign (view->obstacle), "error_ms",
                             (json_int_t) (view->obstacle[0] ? view->waits_ms : 0), "age_ms",
                             (json_int_t) view->age_ms, "waits_ms", (json_int_t) view->waits_ms, "statements",
                             (int) view->statements, "vote", vote_name ((vote_t) view->vote), "quarantined",
                             view->quarantined, "owner", view->owner));
    return json_array_size (list) < LISTED_MAX;
}

static const char *s_last_error (const agentd_t *self, uint32_t index, const pool_status_t *pool)
{
    return pool->last_error[0] ? pool->last_error : self->last_errors[index];
}

/* The request may say within which time the data are to have been looked through; if they were not, that
 * begins now, and the answer is false. */
static bool s_is_looked (agentd_t *self, const json_t *request, uint32_t index)
{
    const json_t *within = json_object_get (request, "within_ms");
    return !within || agent_rm_looked (self->agent, index) <= (uint64_t) json_integer_value (within);
}

static void s_look (agentd_t *self, const json_t *request)
{
    bool all = true;
    for (uint32_t i = 0; i < self->served.n; i++)
        all = all && s_is_looked (self, request, i);
    if (!all)
        agentd_step (self, &(agent_event_t){.type = AGENT_LOOK});
}

/* Resource managers that may have prepared branches of which nothing is known. */
static json_t *s_unserved (agentd_t *self, const json_t *request)
{
    json_t *list = json_array();
    for (uint32_t i = 0; i < self->served.n; i++) {
        pool_status_t pool;
        pool_status (self->served.items[i].pool, &pool);
        bool up = agent_rm_is_up (self->agent, i), looked = s_is_looked (self, request, i);
        if (!up || !looked)
            json_array_append_new (
                list, json_pack ("{s:s, s:o, s:b}", "rm", self->served.items[i].target.name, "error",
                                 s_foreign (up ? "the agent is searching it for prepared branches"
                                               : s_last_error (self, i, &pool)),
                                 "looking", up));
    }
    return list;
}

static json_t *s_branches (agentd_t *self, const json_t *request)
{
    json_t *list = json_array();
    s_look (self, request);
    agent_each (self->agent, s_list, &(listed_t){self, list});
    bool all = json_array_size (list) < LISTED_MAX;
    return json_pack ("{s:b, s:o, s:b, s:b, s:o}", "ok", 1, "branches", list, "complete", all, "latched",
                      agent_is_latched (self->agent), "unserved", s_unserved (self, request));
}

/* --- who waits for whom ------------------------------------------------------------------- */

static json_t *s_gtrid_of (const agentd_t *self, uint64_t branch)
{
    gtrid_t gtrid;
    char text[GTRID_MAX + 1];
    return json_string (
        branch && agent_branch_gtrid (self->agent, branch, &gtrid) ? gtrid_format (&gtrid, text) : "");
}

/* The answer may be that of an earlier request: then the next one is on its way. */
static json_t *s_lock_waits (agentd_t *self, const json_t *request)
{
    uint64_t within_ms = (uint64_t) json_integer_value (json_object_get (request, "within_ms"));
    json_t *list = json_array(), *unable = json_array();
    bool looking = false;
    for (uint32_t i = 0; i < self->served.n; i++) {
        const served_t *rm = &self->served.items[i];
        uint32_t n;
        uint64_t seen_ms;
        const char *error;
        const seen_wait_t *waits = pool_waits (rm->pool, &n, &seen_ms, &error);
        bool old = rm->target.plugin->lock_waits && (seen_ms == 0 || clock_ms() - seen_ms > within_ms);
        if (old)
            pool_describe_waits (rm->pool);
        else if (*error && !rm->target.plugin->is_service)
            json_array_append_new (
                unable, json_pack ("{s:s, s:o}", "rm", rm->target.name, "error", s_foreign (error)));
        looking |= old;
        for (uint32_t w = 0; w < n; w++)
            json_array_append_new (list,
                                   json_pack ("{s:s, s:I, s:o, s:o, s:o, s:o}", "rm", rm->target.name,
                                              "waits_ms", (json_int_t) waits[w].waits_ms, "waiter",
                                              s_gtrid_of (self, agentd_branch_of (self, i, waits[w].waiter)),
                                              "waiter_is", s_foreign (waits[w].waiter_is), "blocker",
                                              s_gtrid_of (self, agentd_branch_of (self, i, waits[w].blocker)),
                                              "blocker_is", s_foreign (waits[w].blocker_is)));
    }
    return json_pack ("{s:b, s:b, s:o, s:o}", "ok", 1, "looking", looking, "waits", list, "unable", unable);
}

/* --- commits that a database lacks --------------------------------------------------------- */

static json_t *s_lost (agentd_t *self, const json_t *request)
{
    const char *rm = s_text (request, "rm");
    uint32_t index = 0, n;
    while (index < self->served.n && strcmp (self->served.items[index].target.name, rm) != 0)
        index++;
    if (index == self->served.n)
        return s_no (TXC_EINVAL, "this agent does not serve that resource manager");
    if (strcmp (s_text (request, "command"), "repaired") == 0) {
        report_line (REPORT_WARNING, NULL,
                     "operator %.64s has repaired what was lost in %s: the list begins anew",
                     s_text (request, "operator"), rm);
        agent_event_t event = {.type = AGENT_REPAIRED};
        copy_text (event.rm, sizeof event.rm, rm);
        agentd_step (self, &event);
    }
    s_look (self, request);
    lost_count_t count;
    const lost_t *lost = agent_lost (self->agent, index, &n, &count);
    json_t *list = json_array();
    for (uint32_t i = 0; i < n; i++) {
        char gtrid[GTRID_MAX + 1];
        if (lost[i].rm == index)
            json_array_append_new (
                list, json_pack ("{s:s, s:o, s:I, s:b}", "gtrid", gtrid_format (&lost[i].gtrid, gtrid),
                                 "token", s_hex (lost[i].token), "committed_ms",
                                 (json_int_t) hlc_ms (lost[i].stamp), "unsure", lost[i].unsure));
    }
    bool looking = !agent_rm_is_up (self->agent, index) || !s_is_looked (self, request, index);
    return json_pack ("{s:b, s:s, s:o, s:b, s:b, s:i, s:i, s:i}", "ok", 1, "rm", rm, "lost", list, "looking",
                      looking, "untold", count.untold, "n_lost", (int) count.lost, "n_unsure",
                      (int) count.unsure, "n_compared", (int) count.compared);
}

/* --- what operators decide -------------------------------------------------------------- */

enum { RESOLVED_MAX = RMS_MAX };

/* What a request names, and the branches that it is about. */
typedef struct wanted {
    gtrid_t gtrid;
    uint64_t token; /* 0: any */
    const char *rm; /* "": any */
    bool commit;
    uint32_t n;
    branch_view_t branches[RESOLVED_MAX];
} wanted_t;

static bool s_match (void *arg, const branch_view_t *view)
{
    wanted_t *wanted = arg;
    if (gtrid_equal (&view->gtrid, &wanted->gtrid) && (!wanted->token || view->token == wanted->token) &&
        (!*wanted->rm || strcmp (view->rm, wanted->rm) == 0))
        wanted->branches[wanted->n++] = *view;
    return wanted->n < RESOLVED_MAX;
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
    if (!gtrid_parse (gtrid, strlen (gtrid), &wanted->gtrid) ||
        (*wanted->rm && !name_is_valid (wanted->rm)) || (*token && !s_read_token (token, &wanted->token)) ||
        (!wanted->commit && strcmp (verdict, "rollback") != 0))
        return "resolve needs gtrid and verdict (commit or rollback); for a single branch also rm and token "
               "(hexadecimal)";
    if (wanted->commit && (!*wanted->rm || !wanted->token))
        return "to commit a branch by hand, name it by rm and token";
    return NULL;
}

/* Why a branch that is neither open nor in doubt is not ended by hand, and what else can be done. */
static const char *s_explain (const branch_view_t *view)
{
    if (strcmp (view->state, "preparing") == 0 || strcmp (view->state, "looking") == 0)
        return "is being prepared: to roll the transaction back, run txctl resolve GTRID rollback without "
               "--agent";
    return view->obstacle[0]
               ? "is decided, and ends as soon as its database allows it (see \"branches\"): to end the "
                 "transaction without this database, run txctl resolve GTRID commit|rollback without --agent"
               : "is not in doubt: it is decided, and just ending";
}

/* Ends one branch, if it can be ended by hand; *text: what was done, or why nothing. */
static bool s_resolve_one (agentd_t *self, const wanted_t *wanted, const branch_view_t *view,
                           const char **text)
{
    bool active = strcmp (view->state, "active") == 0, read_only = strcmp (view->state, "read-only") == 0;
    if (!s_is_live (view))
        *text = "is not in doubt: it has already ended";
    else if (active && wanted->commit)
        *text = "is not in doubt: it has not voted, so it can only be rolled back";
    else if (!active && !read_only && strcmp (view->state, "prepared") != 0)
        *text = s_explain (view);
    else {
        *text = active           ? "is rolled back: it had not voted, so its transaction can no longer commit"
                : read_only      ? "is ended: it had changed nothing"
                : wanted->commit ? "is committed by hand; the agent reports this to the coordinator"
                                 : "is rolled back by hand; the agent reports this to the coordinator";
        agent_event_t event = {.type = AGENT_OPERATOR,
                               .vote = wanted->commit ? VOTE_YES : VOTE_NO,
                               .gtrid = view->gtrid,
                               .token = view->token};
        copy_text (event.rm, sizeof event.rm, view->rm);
        agentd_step (self, &event);
        return true;
    }
    return false;
}

static json_t *s_resolve (agentd_t *self, const json_t *request)
{
    wanted_t wanted = {.n = 0};
    const char *wrong = s_read_wanted (request, &wanted);
    if (wrong)
        return s_no (TXC_EINVAL, wrong);
    agent_each (self->agent, s_match, &wanted);
    if (!wanted.n)
        return s_no (TXC_ENOTA, "this agent has no such branch; \"branches\" lists its branches");
    report_line (REPORT_WARNING, &wanted.gtrid, "operator %.64s ends branches by hand: %s",
                 s_text (request, "operator"), s_text (request, "verdict"));
    char text[RESOLVED_MAX * 256] = "";
    size_t size = 0;
    bool done = false;
    for (uint32_t i = 0; i < wanted.n && size < sizeof text; i++) {
        const branch_view_t *view = &wanted.branches[i];
        const char *what;
        done |= s_resolve_one (self, &wanted, view, &what);
        size += (size_t) snprintf (text + size, sizeof text - size, "%s%s %016" PRIx64 " %s", i ? "\n" : "",
                                   view->rm, view->token, what);
    }
    return done ? json_pack ("{s:b, s:s}", "ok", 1, "text", text) : s_no (TXC_EPROTO, text);
}

static json_t *s_accept_log (agentd_t *self, const json_t *request)
{
    report_line (REPORT_WARNING, NULL,
                 "operator %.64s accepts the coordinator's log and all databases in their present state",
                 s_text (request, "operator"));
    agent_event_t event = {.type = AGENT_ACCEPT_LOG};
    agentd_step (self, &event);
    return json_pack ("{s:b}", "ok", 1);
}

/* --- dispatch ------------------------------------------------------------------------------ */

static const struct {
    const char *name;
    json_t *(*answer) (agentd_t *self, const json_t *request);
} s_commands[] = {
    {"status", s_status}, {"branches", s_branches}, {"resolve", s_resolve},      {"lost", s_lost},
    {"repaired", s_lost}, {"waits", s_lock_waits},  {"accept-log", s_accept_log}};

static json_t *s_answer (agentd_t *self, const msg_t *message)
{
    char audit[TEXT_MAX + 1];
    size_t size = blob_size (message->body);
    if (size > REQUEST_MAX)
        return s_no (TXC_ELIMIT, "the command is longer than 4096 bytes");
    json_t *request =
        json_loadb ((const char *) blob_data (message->body), size, JSON_REJECT_DUPLICATES, NULL);
    const char *command = s_text (request, "command");
    const char *refused = role_refuses_command (net_sender (self->net, message->route), command, audit);
    json_t *answer = refused ? s_no (TXC_EPERM, refused) : NULL;
    if (*audit)
        report_line (REPORT_NOTICE, NULL, "%s", audit);
    for (size_t i = 0; !refused && i < sizeof s_commands / sizeof *s_commands; i++)
        if (strcmp (s_commands[i].name, command) == 0)
            answer = s_commands[i].answer (self, request);
    if (!answer)
        answer = s_no (TXC_EINVAL, "the commands are status, branches, waits, lost, resolve, accept-log");
    json_decref (request);
    return answer;
}

void agentd_admin (agentd_t *self, const msg_t *message)
{
    if (!message->body)
        return;
    json_t *answer = s_answer (self, message);
    char *text = json_dumps (answer, JSON_COMPACT);
    json_decref (answer);
    msg_t reply = {.type = MSG_ADMIN_REPLY};
    reply.body = text ? blob_new (text, strlen (text)) : NULL;
    free (text);
    if (reply.body)
        net_send (self->net, message->route, &reply);
    blob_destroy (&reply.body);
}
