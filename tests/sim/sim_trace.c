/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_trace.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "core/protocol/kv_items.h"
#include "core/protocol/work.h"
#include "core/paxos/paxos.h"

/* Text that grows in a buffer of SIM_TEXT_MAX. */
typedef struct s_line {
    char *text;
    size_t used;
} s_line_t;

static void s_add (s_line_t *line, const char *format, ...) __attribute__ ((format (printf, 2, 3)));

static void s_add (s_line_t *line, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    int n = vsnprintf (line->text + line->used, SIM_TEXT_MAX - line->used, format, args);
    va_end (args);
    if (n > 0)
        line->used += (size_t) n < SIM_TEXT_MAX - line->used ? (size_t) n : SIM_TEXT_MAX - line->used - 1;
}

void sim_trace_print (const sim_t *sim, const char *who, const char *format, ...)
{
    printf ("%4" PRIu64 ".%06" PRIu64 "  %-12s ", sim->now / SIM_S, sim->now % SIM_S, who);
    va_list args;
    va_start (args, format);
    vprintf (format, args);
    va_end (args);
    putchar ('\n');
}

static void s_add_gtrid (s_line_t *line, const gtrid_t *gtrid)
{
    char text[GTRID_MAX + 1];
    if (!gtrid_is_none (gtrid))
        s_add (line, " %s", gtrid_format (gtrid, text));
}

static void s_add_branch (s_line_t *line, const char *rm, uint64_t token)
{
    if (rm[0] || token)
        s_add (line, " %s/%04" PRIx64, rm, token & 0xffff);
}

static void s_add_branches (s_line_t *line, const branch_ref_t *branches, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        s_add (line, " [%s/%04" PRIx64 " n=%u v=%s@%" PRIu64 " lock=%04" PRIx64 "%s%s]", branches[i].rm,
               branches[i].token & 0xffff, branches[i].count, vote_name (branches[i].vote),
               branches[i].vote_epoch.round, branches[i].lock & 0xffff, branches[i].marked ? " marked" : "",
               branches[i].with_library ? " owned" : "");
}

static void s_add_lock (s_line_t *line, uint64_t lock)
{
    if (lock)
        s_add (line, " lock=%04" PRIx64, lock & 0xffff);
}

static void s_add_cursor (s_line_t *line, const char *name, const cursor_t *cursor)
{
    s_add (line, " %s=%" PRIu64 "@%" PRIu64 "%s", name, cursor->slot, cursor->epoch.round,
           cursor->gap ? "+gap" : "");
}

static void s_add_markers (s_line_t *line, const blob_t *markers)
{
    static const char *const kinds[] = {"",       "committed", "one-phase", "lost",
                                        "unsure", "heuristic", "unlogged",  "repaired",
                                        "open",   "member",    "expected",  "voted"};
    for (size_t i = 0; markers_are_valid (markers) && i < markers_count (markers); i++) {
        marker_t marker = markers_at (markers, i);
        s_add (line, " [%s .%" PRIx64 ".%" PRIx64 "%c]", kinds[marker.kind], marker.session, marker.n,
               marker.letter);
    }
}

static void s_add_entries (s_line_t *line, const rm_entry_t *entries, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        s_add (line, " [%s %s %s lock=%04" PRIx64 "]", entries[i].rm, entries[i].agent,
               entries[i].up ? "up" : "down", entries[i].lock & 0xffff);
}

/* Adds the name of a bool that is set. */
static void s_add_bool (s_line_t *line, bool value, const char *name)
{
    if (value)
        s_add (line, " %s", name);
}

static void s_add_code (s_line_t *line, int code)
{
    if (code)
        s_add (line, " code=%s", txc_code_name (code));
}

static void s_add_heur (s_line_t *line, uint8_t heur)
{
    if (heur)
        s_add (line, " heur=%s", heur_name (heur));
}

static void s_add_step (s_line_t *line, uint8_t step)
{
    if (step != SNAPSHOT_NONE)
        s_add (line, step == SNAPSHOT_RESERVE ? " reserve" : " take");
}

/* Messages of a client, and to it. */
static void s_add_client (s_line_t *line, const msg_t *m)
{
    switch (m->type) {
    case MSG_SESSION_OPENED:
        s_add (line, " session=%" PRIx64, m->session_opened.session);
        s_add_code (line, m->session_opened.code);
        break;
    case MSG_SESSION_KEEPALIVE:
        s_add (line, " session=%" PRIx64 " low=%" PRIu64, m->session_keepalive.session,
               m->session_keepalive.low);
        break;
    case MSG_SESSION_ALIVE:
        s_add (line, " session=%" PRIx64 " low=%" PRIu64, m->session_alive.session, m->session_alive.low);
        s_add_code (line, m->session_alive.code);
        break;
    case MSG_SESSION_CLOSE:
        s_add (line, " session=%" PRIx64, m->session_close.session);
        break;
    case MSG_NOT_LEADER:
        s_add (line, " replica=%u", m->not_leader.replica);
        break;
    case MSG_COMMIT:
        s_add (line, " low=%" PRIu64, m->commit.low);
        s_add_bool (line, m->commit.decision_logged, "decision-logged");
        s_add_bool (line, m->commit.tell_client, "tell-client");
        s_add_branches (line, m->commit.branches, m->commit.n_branches);
        break;
    case MSG_ROLLBACK:
        s_add_branches (line, m->rollback.branches, m->rollback.n_branches);
        break;
    case MSG_OUTCOME:
    case MSG_DECISION:
        s_add (line, " low=%" PRIu64, m->outcome.low);
        s_add_code (line, m->outcome.code);
        break;
    case MSG_EXEC:
        s_add (line, " seq=%u low=%" PRIu64 " inc=%04" PRIx64, m->exec.seq, m->exec.low,
               m->exec.incarnation & 0xffff);
        s_add_bool (line, m->exec.last, "last");
        s_add_step (line, m->exec.snapshot);
        break;
    case MSG_EXEC_REPLY:
        s_add (line, " seq=%u vote=%s inc=%04" PRIx64, m->exec_reply.seq, vote_name (m->exec_reply.vote),
               m->exec_reply.incarnation & 0xffff);
        s_add_lock (line, m->exec_reply.lock);
        s_add_code (line, m->exec_reply.code);
        break;
    case MSG_SNAPSHOT_OPEN:
    case MSG_SNAPSHOT_CLOSE:
        s_add (line, " attempt=%u pause=%u era=%" PRIu64 " number=%" PRIu64, m->snapshot.attempt,
               m->snapshot.pause_ms, m->snapshot.era, m->snapshot.number);
        for (uint32_t i = 0; i < m->snapshot.n_branches; i++) {
            s_add (line, " %s", m->snapshot.branches[i].rm);
            s_add_lock (line, m->snapshot.branches[i].lock);
        }
        break;
    case MSG_SNAPSHOT_READY:
    case MSG_SNAPSHOT_CLOSED:
        s_add (line, " attempt=%u number=%" PRIu64, m->snapshot_reply.attempt, m->snapshot_reply.number);
        s_add_code (line, m->snapshot_reply.code);
        break;
    case MSG_BRANCH_COMMIT:
        s_add (line, " count=%u", m->branch_commit.count);
        s_add_bool (line, m->branch_commit.first, "first");
        break;
    case MSG_OUTCOME_QUERY:
        s_add_bool (line, m->outcome_query.settles, "settles");
        break;
    case MSG_OUTCOME_NOTICE:
        s_add_code (line, m->outcome_notice.code);
        break;
    case MSG_BRANCH_ENDED:
    case MSG_FENCED:
        s_add_code (line, m->branch_ended.code);
        s_add_bool (line, m->branch_ended.unmarked, "unmarked");
        break;
    case MSG_DIRECTORY_REPLY:
        s_add_entries (line, m->directory_reply.entries, m->directory_reply.n_entries);
        break;
    default:
        break;
    }
}

static void s_add_items (s_line_t *line, kv_items_t items)
{
    static const char *const kinds[] = {"",     "entry",  "ephemeral", "delete", "check", "guard",
                                        "lock", "shared", "unlock",    "cache",  "break"};
    for (kv_item_t item; kv_items_next (&items, &item);)
        s_add (line, " [%s %s %" PRIx64 "]", kinds[item.kind], item.name, item.number);
}

static void s_add_kv (s_line_t *line, const msg_t *m)
{
    switch (m->type) {
    case MSG_KV_CHANGE:
        s_add (line, " session=%" PRIx64 " #%" PRIx64 " low=%" PRIx64, m->kv_change.session,
               m->kv_change.number, m->kv_change.low);
        break;
    case MSG_KV_READ:
        s_add (line, " #%" PRIx64 " what=%u %s after=%" PRIx64, m->kv_read.number, m->kv_read.what,
               m->kv_read.name, m->kv_read.after);
        break;
    case MSG_KV_REPLY:
        s_add (line, " #%" PRIx64 " position=%" PRIx64 " lease=%u invalidated=%" PRIu64, m->kv_reply.number,
               m->kv_reply.position, m->kv_reply.lease_ms, m->kv_reply.invalidated);
        s_add_bool (line, m->kv_reply.keep, "keep");
        s_add_code (line, m->kv_reply.code);
        break;
    case MSG_KV_RENEW:
        s_add (line, " session=%" PRIx64 " invalidated=%" PRIu64, m->kv_renew.session,
               m->kv_renew.invalidated);
        break;
    case MSG_KV_RENEWED:
        s_add (line, " lease=%u invalidated=%" PRIu64, m->kv_renewed.lease_ms, m->kv_renewed.invalidated);
        s_add_code (line, m->kv_renewed.code);
        break;
    case MSG_COMMIT:
        break;
    default:
        return;
    }
    s_add_items (line, kv_items_of (m->body));
}

/* Messages between agents and the leader. */
static void s_add_agent (s_line_t *line, const msg_t *m)
{
    static const char *const rm_states[] = {"STANDBY",  "CHECKING",   "ACCEPTED",
                                            "REJECTED", "QUESTIONED", "BLOCKED"};
    switch (m->type) {
    case MSG_AGENT_HELLO:
        s_add (line, " inc=%04" PRIx64, m->agent_hello.incarnation & 0xffff);
        s_add_entries (line, m->agent_hello.entries, m->agent_hello.n_entries);
        break;
    case MSG_AGENT_WELCOME:
        s_add (line, " inc=%04" PRIx64, m->agent_welcome.incarnation & 0xffff);
        s_add_code (line, m->agent_welcome.code);
        break;
    case MSG_REPLICATION_QUERY:
        s_add_lock (line, m->replication_query.lock);
        s_add (line, " number=%" PRIu64, m->replication_query.number);
        break;
    case MSG_REPLICATION_REPLY:
        s_add_lock (line, m->replication_reply.lock);
        s_add (line, " number=%" PRIu64 " code=%d", m->replication_reply.number, m->replication_reply.code);
        break;
    case MSG_SWEEP_REQUEST:
        s_add_lock (line, m->sweep_request.lock);
        s_add_cursor (line, "cursor", &m->sweep_request.cursor);
        s_add_bool (line, m->sweep_request.has_markers, "has-markers");
        s_add_bool (line, m->sweep_request.verifies, "verifies");
        s_add_markers (line, m->body);
        break;
    case MSG_SWEEP:
        s_add (line, " %s", m->sweep.rm_state <= RM_STATE_BLOCKED ? rm_states[m->sweep.rm_state] : "?");
        s_add_lock (line, m->sweep.lock);
        s_add (line, " era=%" PRIu64, m->sweep.era);
        s_add_cursor (line, "from", &m->sweep.from);
        s_add_cursor (line, "to", &m->sweep.to);
        s_add_bool (line, m->sweep.has_markers, "has-markers");
        s_add_bool (line, m->sweep.is_accepted, "consent");
        s_add_markers (line, m->body);
        break;
    case MSG_PREPARE:
        s_add (line, " count=%u", m->prepare.count);
        s_add_bool (line, m->prepare.last_resource, "last-resource");
        break;
    case MSG_VOTE:
        s_add (line, " vote=%s", vote_name (m->vote.vote));
        s_add_bool (line, m->vote.marked, "marked");
        s_add_lock (line, m->vote.lock);
        break;
    case MSG_PHASE2_COMMIT:
    case MSG_PHASE2_ROLLBACK:
        s_add_bool (line, m->phase2.read_only, "read-only");
        s_add_bool (line, m->phase2.marked, "marked");
        s_add_bool (line, m->phase2.tell_client, "tell-client");
        s_add_bool (line, m->phase2.session_closed, "session-closed");
        break;
    case MSG_PHASE2_DONE:
    case MSG_ENLISTED_DONE:
        s_add_lock (line, m->phase2_done.lock);
        s_add (line, " outcome=%s", vote_name (m->phase2_done.outcome));
        s_add_heur (line, m->phase2_done.heur);
        s_add_bool (line, m->phase2_done.client_told, "client-told");
        break;
    case MSG_INQUIRY:
        s_add (line, " age=%" PRIu64, m->inquiry.age_ms);
        s_add_bool (line, m->inquiry.read_only, "read-only");
        s_add_bool (line, m->inquiry.finished, "finished");
        s_add (line, " swept=%" PRIu64, m->inquiry.swept_slot);
        s_add_bool (line, m->inquiry.only, "only");
        s_add_bool (line, m->inquiry.young, "young");
        s_add_heur (line, m->inquiry.heur);
        break;
    case MSG_INQUIRY_PENDING:
        s_add_code (line, m->inquiry_pending.code);
        break;
    case MSG_ENDED:
        s_add_code (line, m->ended.code);
        s_add_heur (line, m->ended.heur);
        break;
    case MSG_TERMINATE:
    case MSG_PARTICIPANT_STATE:
    case MSG_PRE_DECIDE:
    case MSG_PRE_DECIDED:
    case MSG_DECIDED:
        s_add (line, " number=%" PRIx64 " elected=%" PRIx64 " vote=%s", m->participant.number,
               m->participant.elected, vote_name (m->participant.vote));
        s_add_bool (line, m->participant.final, "final");
        s_add_branches (line, m->participant.branches, m->participant.n_branches);
        break;
    default:
        break;
    }
}

char *sim_show_message (const msg_t *m, char *text)
{
    s_line_t line = {text, 0};
    s_add (&line, "%s", msg_name (m->type));
    s_add_gtrid (&line, &m->gtrid);
    s_add_branch (&line, m->rm, m->token);
    s_add_client (&line, m);
    s_add_kv (&line, m);
    s_add_agent (&line, m);
    if (m->epoch.round)
        s_add (&line, " epoch=%" PRIu64, m->epoch.round);
    if (m->type == MSG_PAXOS_ACCEPTED)
        s_add (&line, " slots=%" PRIu64 "-%" PRIu64, m->paxos.accepted.from, m->paxos.accepted.to);
    if (paxos_is_message (m->type))
        s_add (&line, " replica=%u chosen=%" PRIu64, m->paxos.replica, m->paxos.chosen_slot);
    if (m->error && m->error->text[0])
        s_add (&line, " \"%s\"", m->error->text);
    return text;
}

char *sim_show_record (const rec_t *r, uint64_t slot, char *text)
{
    s_line_t line = {text, 0};
    s_add (&line, "%" PRIu64 ": %s", slot, rec_name (r->type));
    s_add_gtrid (&line, &r->gtrid);
    s_add_branch (&line, r->rm, r->token);
    if (r->session)
        s_add (&line, " session=%" PRIx64, r->session);
    if (r->type == REC_LOW_WATER)
        s_add (&line, " low=%" PRIu64, r->low_water.low);
    if (r->type == REC_ELECTED || r->type == REC_PRE_DECIDED)
        s_add (&line, " number=%" PRIx64 " vote=%s", r->participant.number, vote_name (r->participant.vote));
    if (r->type == REC_AGENT)
        s_add (&line, " %s", r->agent.name);
    if (r->type == REC_COPY)
        s_add (&line, " lock=%04" PRIx64 " rival=%s", r->copy.lock & 0xffff, r->copy.name);
    if (r->type == REC_WITNESS)
        s_add (&line, " run=%04" PRIx64, r->witness.nonce & 0xffff);
    if (r->type == REC_END)
        s_add (&line, " marked=%x", r->end.marked);
    if (r->type == REC_HEURISTIC)
        s_add (&line, " heur=%s \"%s\"", heur_name (r->heuristic.heur), r->heuristic.text);
    s_add (&line, " epoch=%" PRIu64, r->epoch.round);
    for (uint32_t i = 0; i < r->n_branches; i++)
        s_add_branch (&line, r->branches[i].rm, r->branches[i].token);
    s_add_items (&line, (kv_items_t){r->items, r->n_items});
    return text;
}

char *sim_show_row (const participant_row_t *row, char *text)
{
    static const char *const verbs[] = {"reads", "inserts", "updates", "deletes"};
    s_line_t line = {text, 0};
    s_add (&line, "%s the row of", verbs[row->change]);
    s_add_gtrid (&line, &row->gtrid);
    s_add (&line, " elected=%" PRIx64 " attempt=%" PRIx64 " kind=%s outcome=%s", row->state.elected,
           row->state.attempt, vote_name (row->state.kind), vote_name (row->state.outcome));
    s_add_bool (&line, row->state.refused, "refused");
    return text;
}

static void s_add_item (s_line_t *line, work_op_t op, const char *rm, const branch_id_t *id, uint64_t lock)
{
    s_add (line, "%s", work_name (op));
    if (id->gtrid.session)
        s_add_gtrid (line, &id->gtrid);
    s_add_branch (line, rm, id->token);
    s_add_lock (line, lock);
}

char *sim_show_work (const work_t *w, const char *rm, char *text)
{
    s_line_t line = {text, 0};
    s_add_item (&line, (work_op_t) w->op, rm, &w->id, w->lock);
    s_add_step (&line, w->snapshot);
    s_add_bool (&line, w->first, "first");
    s_add_bool (&line, w->last, "last");
    s_add_bool (&line, w->commit, "commit");
    s_add_bool (&line, w->refuse, "refuse");
    s_add_bool (&line, w->prepared, "prepared");
    s_add_bool (&line, w->read_markers, "read-markers");
    if (work_is_of_sweep (w->op)) {
        s_add_cursor (&line, "from", &w->from);
        s_add_cursor (&line, "to", &w->to);
        s_add_markers (&line, w->body);
    }
    return text;
}

char *sim_show_done (const work_done_t *d, const char *rm, char *text)
{
    static const char *const status[] = {"ok",        "read-only", "error",   "rolled back",
                                         "lost",      "absent",    "retry",   "unknown",
                                         "heuristic", "held",      "prepared"};
    s_line_t line = {text, 0};
    s_add_item (&line, (work_op_t) d->op, rm, &d->id, d->lock);
    s_add (&line, " -> %s", status[d->status]);
    if (d->op == WORK_EXEC)
        s_add (&line, " prepare=%s", status[d->prepare_status]);
    if ((d->op == WORK_RECOVER || d->op == WORK_SCAN) && d->status == WORK_OK) {
        s_add_cursor (&line, "cursor", &d->scan.cursor);
        s_add (&line, " prepared=%u open=%u markers=%u", d->scan.n_prepared, d->scan.n_open,
               d->scan.n_markers);
    }
    s_add_bool (&line, d->connection_lost, "connection lost");
    return text;
}

void sim_trace_refused (void *arg, const msg_t *message, int code, const char *why)
{
    const sim_proc_t *proc = arg;
    sim_trace (proc->sim, proc->name, "does not obey %s: %s%s%s", msg_name (message->type), why,
               code ? ": " : "", code ? txc_code_name (code) : "");
}
