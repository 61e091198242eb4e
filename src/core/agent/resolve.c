/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/resolve.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/heap.h"
#include "base/mem.h"
#include "core/protocol/transitions.h"

#define BRANCH_MAGIC 0x7c0b5e50u

enum {
    RETRY_MOST_MS = 2000,    /* the longest pause before failed work is repeated */
    SERVICE_MOST_MS = 30000, /* the same at a service */
    HELD_MOST_MS = 250,      /* the longest pause while a database session holds the branch */
    ASKED_MAX = 65536,       /* with so many branches, further requests about unknown ones are dropped */
    ASKED_BY_KEY_MAX = 1024  /* the same for the requests of one key name */
};

typedef enum state {
    UNKNOWN,
    SETTLING,
    SUPERSEDED,
    PREPARED,
    QUARANTINED,
    FINISHING,
    ENDING_SESSION,
    HEURISTIC,
    ENDED,
    STATES
} state_t;

typedef enum connection {
    CONNECTION_FOREIGN, /* somebody else has run the branch */
    CONNECTION_FREE,    /* this agent has run the branch, which has no connection any more */
    CONNECTION_PINNED   /* the branch still has the connection on which this agent has prepared it */
} connection_t;

/* The decision that must be carried out for a branch. */
typedef struct verdict {
    uint8_t outcome;         /* VOTE_YES: commit, VOTE_NO: roll back, VOTE_NONE: not decided */
    bool by_operator;        /* the coordinator has not decided this */
    bool hurry;              /* a snapshot waits for the acknowledgement */
    uint64_t end_session_ms; /* from then on, a session that holds the branch is ended */
    uint64_t client_route;   /* the application that waits to hear of the commit; 0: none does */
    msg_phase2_t order;      /* the first one that has named this application, */
    uint64_t ordered_ms;     /* and when it came */
    uint64_t doubt_ms;       /* branch_view_t.doubt_ms */
} verdict_t;

/* The facts that the leader needs to answer a query about the branch. */
typedef struct doubt {
    uint64_t began_ms;
    uint64_t deadline_ms;   /* 0: this agent has not run the branch, and so does not know it */
    epoch_t epoch;          /* under which this agent began the branch; round 0: it did not */
    uint64_t swept_slot;    /* of the cursor, when the branch was last seen as prepared */
    bool is_unverified;     /* no scan has been able to read the marker */
    uint64_t open_until_ms; /* until then, the leader's word counts that the application still works */
} doubt_t;

typedef struct branch {
    uint32_t magic;
    uint8_t state;      /* state_t */
    uint8_t connection; /* connection_t */
    uint8_t heur;       /* heur_t, in the state HEURISTIC */
    bool marked;        /* the branch is known to have a marker */
    bool read_only;     /* the branch is known to have written nothing */
    branch_id_t id;
    uint64_t number;  /* work_t.branch */
    uint64_t sender;  /* the client that owns the branch (msg_t.sender), if this agent has run the branch */
    permit_t *permit; /* NULL with CONNECTION_FOREIGN */
    hash_node_t node;
    list_t link;
    heap_node_t timer;
    uint64_t lock;     /* the agent's lock under which it was prepared or settled; 0: neither */
    uint64_t seen_ms;  /* when the branch was last known to be prepared */
    uint64_t since_ms; /* since when it has been in doubt, or decided */
    verdict_t verdict;
    doubt_t doubt;
    msg_t *request;      /* a PREPARE or BRANCH_COMMIT that waits for the database's answer */
    char *label;         /* the application's name for the transaction, or NULL */
    errinfo_t *obstacle; /* why the last work item has failed, or NULL */
    errinfo_t *veto;     /* why the prepared branch must not vote yes, or NULL */
    bool is_unlisted;    /* somebody else has ended the branch, and no marker tells how */
} branch_t;

/* A database's answer about a branch that is neither prepared nor held. */
typedef enum answer {
    ANSWER_COMMITTED,
    ANSWER_NEVER,   /* the branch has not committed */
    ANSWER_UNLISTED /* the database has no markers, so it cannot tell more */
} answer_t;

struct resolve {
    context_t *context;
    hash_t branches; /* by gtrid */
    list_t all;
    heap_t timers;
};

const transitions_t *resolve_transitions (void)
{
    static _Thread_local uint64_t reached[STATES_MAX][STATES_MAX];
    static _Thread_local transitions_t table = {
        .machine = "prepared branch",
        .n_states = STATES,
        .names = {"unknown", "settling", "superseded", "prepared", "quarantined", "finishing",
                  "ending session", "heuristic", "ended"},
        .allowed = {
            [UNKNOWN] = {[SETTLING] = true, [PREPARED] = true, [ENDED] = true},
            [SETTLING] = {[UNKNOWN] = true,
                          [SUPERSEDED] = true,
                          [PREPARED] = true,
                          [ENDING_SESSION] = true,
                          [HEURISTIC] = true,
                          [ENDED] = true},
            [SUPERSEDED] = {[UNKNOWN] = true},
            [PREPARED] = {[UNKNOWN] = true, [QUARANTINED] = true, [FINISHING] = true, [ENDED] = true},
            [QUARANTINED] = {[PREPARED] = true, [ENDED] = true},
            [FINISHING] = {[UNKNOWN] = true,
                           [PREPARED] = true,
                           [ENDING_SESSION] = true,
                           [HEURISTIC] = true,
                           [ENDED] = true},
            [ENDING_SESSION] = {[UNKNOWN] = true},
            [HEURISTIC] = {[PREPARED] = true, [ENDED] = true},
        }};
    table.reached = &reached;
    return &table;
}

/* --- the table of branches ----------------------------------------------------------------------- */

resolve_t *resolve_new (context_t *context)
{
    resolve_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    hash_init (&self->branches);
    list_init (&self->all);

    heap_init (&self->timers);
    return self;
}

static void s_free (resolve_t *self, branch_t *branch)
{
    admission_leave (&branch->permit);
    heap_set (&self->timers, &branch->timer, NEVER_MS);
    hash_remove (&self->branches, &branch->node);
    list_remove (&branch->link);
    msg_destroy (&branch->request);
    free (branch->label);
    free (branch->obstacle);
    free (branch->veto);
    MAGIC_CLEAR (branch, BRANCH_MAGIC);
    free (branch);
}

void resolve_destroy (resolve_t **self_p)
{
    resolve_t *self = *self_p;
    *self_p = NULL;
    LIST_EACH (&self->all, link)
        s_free (self, CONTAINER (link, branch_t, link));
    hash_fini (&self->branches);
    heap_fini (&self->timers);
    free (self);
}

/* Also finds a branch in the state ENDED. */
static branch_t *s_find_any (const resolve_t *self, const branch_id_t *id)
{
    for (hash_node_t *node = hash_first (&self->branches, gtrid_hash (&id->gtrid)); node;
         node = hash_next (node))
        if (branch_id_equal (&CONTAINER (node, branch_t, node)->id, id))
            return CONTAINER (node, branch_t, node);
    return NULL;
}

static branch_t *s_find (const resolve_t *self, const branch_id_t *id)
{
    branch_t *branch = s_find_any (self, id);
    return branch && branch->state != ENDED ? branch : NULL;
}

static branch_t *s_add (resolve_t *self, const branch_id_t *id)
{
    context_t *context = self->context;
    branch_t *branch = s_find_any (self, id);
    if (branch) {
        ASSERT (branch->state == ENDED);
        s_free (self, branch);
    }

    branch = mem_calloc (1, sizeof *branch);
    MAGIC_SET (branch, BRANCH_MAGIC);
    branch->state = UNKNOWN;
    branch->id = *id;
    branch->number = ++context->numbers;
    branch->since_ms = context->now_ms;
    branch->doubt = (doubt_t){.began_ms = context->now_ms, .swept_slot = context->rms[id->rm].swept_slot};

    hash_add (&self->branches, &branch->node, gtrid_hash (&id->gtrid));
    list_append (&self->all, &branch->link);
    return branch;
}

static void s_move (resolve_t *self, branch_t *branch, state_t to)
{
    MAGIC_CHECK (branch, BRANCH_MAGIC);
    transitions_check (resolve_transitions(), branch->state, to);
    INVARIANT (to != FINISHING || branch->verdict.outcome != VOTE_NONE);
    branch->state = (uint8_t) to;
    heap_set (&self->timers, &branch->timer, NEVER_MS);
}

static const agent_rm_t *s_rm (const resolve_t *self, const branch_t *branch)
{
    return &self->context->config.rms[branch->id.rm];
}

static bool s_is_decided (const branch_t *branch)
{
    return branch->verdict.outcome != VOTE_NONE;
}

static bool s_is_in_doubt (const branch_t *branch)
{
    return (branch->state == PREPARED || branch->state == QUARANTINED) && !s_is_decided (branch);
}

/* The next branch of a reserved connection must see this one's end, so it gets the permit only now. */
static void s_return_permit (resolve_t *self, permit_t **permit_p, turn_end_t end)
{
    permit_t *permit = *permit_p;
    if (permit && permit->reservation)
        context_note (self->context, NOTE_RETURN, &permit->id, NULL)->returned = (returned_t){permit, end};
    else
        admission_leave (&permit);
    *permit_p = NULL;
}

/* Gives up the connection and the permit. */
static void s_disown (resolve_t *self, branch_t *branch, turn_end_t end)
{
    if (branch->connection == CONNECTION_PINNED)
        context_work (self->context, WORK_UNPIN, &branch->id, branch->number);
    s_return_permit (self, &branch->permit, end);
    branch->connection = CONNECTION_FOREIGN;
}

static void s_forget (resolve_t *self, branch_t *branch)
{
    bool has_obeyed = s_is_decided (branch) && branch->heur == HEUR_NONE;
    turn_end_t decided = branch->verdict.outcome == VOTE_YES ? TURN_COMMITTED : TURN_UNDONE;
    s_disown (self, branch, has_obeyed ? decided : TURN_LOST);

    s_move (self, branch, ENDED);
    if (!self->context->rms[branch->id.rm].scanning)
        s_free (self, branch);
}

/* --- answers ------------------------------------------------------------------------------------- */

static branch_vote_t *s_vote (resolve_t *self, const branch_t *branch, const msg_t *prepare, vote_t vote,
                              uint64_t lock, const char *why)
{
    errinfo_t error;
    if (why)
        error_set (&error, TXC_EBRANCH, "%s", why);
    branch_vote_t *cast = context_vote (self->context, &branch->id, prepare, vote, why ? &error : NULL);

    cast->lock = lock;
    cast->marked = vote == VOTE_YES && branch->marked;
    cast->deadline_ms = branch->connection == CONNECTION_FOREIGN ? 0 : branch->doubt.deadline_ms;
    return cast;
}

/* Answers the waiting request of a branch that is prepared. */
static void s_answer_prepared (resolve_t *self, branch_t *branch)
{
    const msg_t *request = branch->request;
    ASSERT (branch->lock != 0);

    if (request->type == MSG_BRANCH_COMMIT)
        context_tell_client (self->context, request->route, &branch->id, TXC_EPROTO, NULL);
    else if (branch->veto)
        s_vote (self, branch, request, VOTE_NO_NOT_FINAL, branch->lock, branch->veto->text);
    else if (branch->marked || !s_rm (self, branch)->markers)
        s_vote (self, branch, request, VOTE_YES, branch->lock, NULL);
    else
        s_vote (
            self, branch, request, VOTE_NO_NOT_FINAL, branch->lock,
            "another session locks the table of the markers, so the agent cannot verify the prepared branch");
    msg_destroy (&branch->request);
}

/* "Never" is a final no only at a last resource, where the query has ruled out a later commit.  Any other
 * branch may still be prepared by a session that the agent has not seen. */
static void s_answer_prepare (resolve_t *self, const branch_t *branch, answer_t answer, uint64_t lock)
{
    static const char missing[] =
        "the branch is not known here: it was lost, it ended, or it was prepared without its marker";
    const msg_t *prepare = branch->request;
    bool is_last = s_rm (self, branch)->last_resource;

    if (answer == ANSWER_COMMITTED)
        s_vote (self, branch, prepare, VOTE_YES, lock, NULL)->has_committed = true;
    else if (prepare->prepare.last_resource && !is_last)
        context_drop (self->context, prepare, "the branch may have committed while this was a last resource");
    else
        s_vote (self, branch, prepare, is_last ? VOTE_NO : VOTE_NO_NOT_FINAL, lock, missing)->is_absent =
            answer == ANSWER_NEVER;
}

static void s_answer_one_phase (resolve_t *self, const branch_t *branch, answer_t answer)
{
    context_t *context = self->context;
    const msg_t *request = branch->request;

    if (answer != ANSWER_NEVER) {
        context_tell_client (context, request->route, &branch->id,
                             answer == ANSWER_COMMITTED ? TXC_OK : TXC_UNKNOWN, NULL);
        return;
    }

    /* A restored log may call a session open whose markers have been swept since. */
    if (!rm_state_gets_orders (context->rms[branch->id.rm].rm_state)) {
        context_drop (context, request, "the database has not accepted the leader's log yet");
        return;
    }
    errinfo_t error;
    error_set (&error, TXC_ERMFAIL, "the connection was lost, and the database has not committed the branch");
    memcpy (error.rm, s_rm (self, branch)->name, sizeof error.rm);

    context_tell_client (context, request->route, &branch->id, TXC_ROLLED_BACK, &error)
        ->branch_ended.unmarked = true;
}

/* A fence follows an Abort.  So a branch that has committed after a prepare was committed by hand, and tells
 * nothing about the other branches. */
static void s_report_commit_to_fence (resolve_t *self, branch_t *branch)
{
    const msg_t *request = branch->request;
    if (!request || request->type != MSG_BRANCH_COMMIT || !request->branch_commit.is_fence)
        return;
    context_tell_client (self->context, request->route, &branch->id, TXC_HAZARD, nullptr);
    msg_destroy (&branch->request);
}

/* True if another branch of the transaction is being committed or rolled back here. */
static bool s_has_finishing_sibling (const resolve_t *self, const branch_t *branch)
{
    const gtrid_t *gtrid = &branch->id.gtrid;
    for (hash_node_t *node = hash_first (&self->branches, gtrid_hash (gtrid)); node;
         node = hash_next (node)) {
        const branch_t *other = CONTAINER (node, branch_t, node);
        if (other != branch && other->state == FINISHING && gtrid_equal (&other->id.gtrid, gtrid))
            return true;
    }
    return false;
}

/* Tells the leader, and a waiting application, how a decided branch has ended.  end: how it has ended, even
 * if this is as decided. */
static void s_acknowledge (resolve_t *self, const branch_t *branch, bool commit, heur_t end, uint64_t lock)
{
    context_t *context = self->context;
    bool is_as_decided = end == (commit ? HEUR_COMMITTED : HEUR_ROLLED_BACK);
    bool tells_client = commit && is_as_decided && branch->verdict.client_route != 0;

    /* The application also waits for its other branches, so their answers may share a frame. */
    if (tells_client) {
        const verdict_t *verdict = &branch->verdict;
        msg_t *message = context_tell_committed (context, verdict->client_route, &branch->id, &verdict->order,
                                                 verdict->ordered_ms);
        message->may_wait = s_has_finishing_sibling (self, branch);
    }

    msg_t *done = context_acknowledge (context, &branch->id, commit, lock);
    done->phase2_done.marked = branch->marked;
    done->phase2_done.presumed = branch->is_unlisted;
    done->phase2_done.client_told = tells_client;
    done->may_wait = tells_client && !branch->verdict.hurry;
    if (is_as_decided)
        return;

    errinfo_t error;
    if (branch->verdict.by_operator)
        error_set (&error, TXC_HAZARD, "%s by an operator",
                   branch->verdict.outcome == VOTE_YES ? "committed" : "rolled back");
    else if (branch->state == HEURISTIC)
        error_set (&error, TXC_HAZARD, "the resource manager ended the branch by itself");
    else if (end == HEUR_HAZARD)
        error_set (
            &error, TXC_HAZARD,
            "the decision is commit, and the database does not have the branch: it was lost, unless it "
            "had only read");
    else if (commit)
        error_set (
            &error, TXC_HAZARD,
            "the decision is commit, but the database does not have the branch: it was rolled back by hand, "
            "or lost in a failover or a restore");
    else
        error_set (&error, TXC_HAZARD, "the decision is rollback, but somebody has committed the branch");

    memcpy (error.rm, s_rm (self, branch)->name, sizeof error.rm);
    done->phase2_done.heur = (uint8_t) end;
    done->error = context_error (context, &error);
}

/* --- heuristic ends without markers -------------------------------------------------------------- */

static void s_keep_heuristic (resolve_t *self, branch_t *branch, heur_t heur, uint64_t lock)
{
    context_t *context = self->context;
    ASSERT (heur != HEUR_NONE && s_is_decided (branch));

    context->heuristics++;
    branch->heur = (uint8_t) heur;
    branch->since_ms = context->now_ms;
    msg_destroy (&branch->request);

    s_disown (self, branch, TURN_LOST);
    s_move (self, branch, HEURISTIC);
    heap_set (&self->timers, &branch->timer, context->now_ms + context->config.retry_ms);

    if (!branch->verdict.by_operator)
        s_acknowledge (self, branch, branch->verdict.outcome == VOTE_YES, heur, lock);
}

/* --- asking the database ------------------------------------------------------------------------- */

static work_t *s_work (resolve_t *self, branch_t *branch, state_t state, work_op_t op)
{
    s_move (self, branch, state);
    return context_work (self->context, op, &branch->id, branch->number);
}

static void s_settle (resolve_t *self, branch_t *branch)
{
    /* A one-phase commit and a last resource get a final no.  So `refuse` first rules out a commit that is
     * still on its way. */
    const msg_t *request = branch->request;
    bool needs_final_no =
        request && (request->type == MSG_BRANCH_COMMIT || s_rm (self, branch)->last_resource);

    work_t *work = s_work (self, branch, SETTLING, WORK_SETTLE);

    work->for_vote = request && request->type == MSG_PREPARE;
    work->refuse = needs_final_no && s_rm (self, branch)->markers;

    /* A serializable branch is validated after its prepare, and an agent can fail between the two.  A branch
     * without statements is enlisted, and its library asks for a commit only after it has validated it. */
    bool is_enlisted = work->for_vote && request->prepare.count == 0;
    work->validates = !s_is_decided (branch) && !is_enlisted;

    /* Any account of the database can prepare a transaction under a branch's XID, so usually only the marker
     * proves that it is the branch.  by_name waives this proof, for a branch that was prepared before its
     * database got markers.  But a forgery may never end.  So after a failure, which sets `obstacle`, the
     * agent tries again only for a commit. */
    bool may_lack_marker = s_is_decided (branch) && !branch->marked && branch->id.gtrid.mode != MODE_3PC;
    bool must_commit = branch->verdict.outcome == VOTE_YES && !branch->doubt.is_unverified;
    work->by_name = may_lack_marker && (must_commit || !branch->obstacle);
}

static void s_finish (resolve_t *self, branch_t *branch)
{
    work_op_t op = branch->verdict.outcome == VOTE_YES ? WORK_COMMIT : WORK_ROLLBACK;
    work_t *work = s_work (self, branch, FINISHING, op);

    /* `own` ends the branch with the account that has run it, in place of the recovery account.  That is not
     * safe in MariaDB once the branch has lost its connection: any account can then end the branch, and take
     * its XID. Only the recovery account can tell when the connection has released the branch. */
    const agent_rm_t *rm = s_rm (self, branch);
    bool is_exposed = branch->connection == CONNECTION_FREE && rm->markers && !rm->detaches;

    work->own = branch->connection != CONNECTION_FOREIGN && !is_exposed;
    work->sender = branch->sender;
    label_traceparent (branch->label, work->traceparent);
}

static void s_inquire_later (resolve_t *self, branch_t *branch)
{
    const context_t *context = self->context;
    heap_set (&self->timers, &branch->timer,
              context_again_ms (context, branch->since_ms, context->config.inquiry_ms, INQUIRY_MAX_MS));
}

/* Does the next thing for a branch at which no work is running. */
static void s_advance (resolve_t *self, branch_t *branch)
{
    const rm_facts_t *facts = &self->context->rms[branch->id.rm];
    ASSERT (branch->state == UNKNOWN || branch->state == PREPARED);

    /* resolve_scanned calls this function again when the database is back. */
    if (!facts->attached)
        return;

    /* A service is not asked first.  It may not list a try that is still on its way, and only the rollback
     * stops such a try. */
    if (branch->state == UNKNOWN && s_rm (self, branch)->service && s_is_decided (branch))
        s_move (self, branch, PREPARED);

    if (branch->state == PREPARED && s_is_decided (branch)) {
        s_finish (self, branch);
        return;
    }

    if (branch->state == PREPARED && branch->request && branch->lock != facts->lock)
        s_move (self, branch, UNKNOWN);
    if (branch->state == UNKNOWN) {
        s_settle (self, branch);
        return;
    }

    if (branch->request)
        s_answer_prepared (self, branch);
    bool has_timer = branch->timer.index != 0;
    if (!has_timer)
        s_inquire_later (self, branch);
}

/* The branch has a new request or decision. */
static void s_wake (resolve_t *self, branch_t *branch)
{
    if (branch->state == QUARANTINED)
        s_move (self, branch, PREPARED);
    if (branch->state == SETTLING)
        s_move (self, branch, SUPERSEDED);
    else if (branch->state == UNKNOWN || branch->state == PREPARED)
        s_advance (self, branch);
}

/* A branch in a database holds locks, so it must end soon after the database has recovered.  A try holds
 * no locks, and its service may be failing because it has too many requests. */
static uint64_t s_longest_pause_ms (const resolve_t *self, const branch_t *branch)
{
    return s_rm (self, branch)->service ? SERVICE_MOST_MS : RETRY_MOST_MS;
}

static void s_retry (resolve_t *self, branch_t *branch, state_t state, uint64_t most_ms)
{
    const context_t *context = self->context;

    s_move (self, branch, state);
    heap_set (&self->timers, &branch->timer,
              context_again_ms (context, branch->since_ms, context->config.retry_ms, most_ms));
}

/* --- what the database has answered -------------------------------------------------------------- */

/* Returns how a decided branch has ended. */
static heur_t s_end_of (const branch_t *branch, answer_t answer)
{
    if (answer == ANSWER_COMMITTED)
        return HEUR_COMMITTED;
    if (answer == ANSWER_NEVER && branch->marked)
        return HEUR_ROLLED_BACK;

    /* The participants of a three-phase commit have decided without telling the log whether this branch
     * wrote.  So it is either lost, or it had only read. */
    bool may_have_written = branch->id.gtrid.mode == MODE_3PC && !branch->read_only;
    if (answer == ANSWER_NEVER && may_have_written && branch->verdict.outcome == VOTE_YES)
        return HEUR_HAZARD;

    /* No marker can tell.  The coordinator's decision counts as carried out, as in X/Open.  An operator's
     * does not, because somebody may have carried out the coordinator's decision first. */
    if (branch->verdict.by_operator)
        return HEUR_HAZARD;
    return branch->verdict.outcome == VOTE_YES ? HEUR_COMMITTED : HEUR_ROLLED_BACK;
}

/* Reports how a decided branch has ended. */
static void s_conclude (resolve_t *self, branch_t *branch, heur_t end, uint64_t lock)
{
    context_t *context = self->context;
    if (branch->verdict.by_operator && !s_rm (self, branch)->markers) {
        s_keep_heuristic (self, branch, end, lock);
        return;
    }

    /* The marker tells the leader what an operator has done, when the leader asks or with the next report. */
    if (branch->verdict.by_operator)
        context->heuristics++;
    else
        s_acknowledge (self, branch, branch->verdict.outcome == VOTE_YES, end, lock);
    s_forget (self, branch);
}

/* The branch is neither prepared nor held: answers the waiting request, and the decision. */
static void s_is_over (resolve_t *self, branch_t *branch, answer_t answer, uint64_t lock)
{
    if (answer == ANSWER_COMMITTED)
        branch->marked = true;
    branch->is_unlisted = answer == ANSWER_UNLISTED;

    if (branch->request && branch->request->type == MSG_PREPARE)
        s_answer_prepare (self, branch, answer, lock);
    else if (branch->request)
        s_answer_one_phase (self, branch, answer);

    if (s_is_decided (branch))
        s_conclude (self, branch, s_end_of (branch, answer), lock);
    else
        s_forget (self, branch);
}

/* An application asks for a two-phase commit only after it has tried to prepare its branches.  So a branch
 * that is still open has failed, and waiting for it would keep its locks until the time-out.  This no is not
 * final: it has the effect of the leader's time-out. */
static void s_refuse_open (resolve_t *self, const branch_t *branch, uint64_t lock)
{
    if (branch->id.gtrid.mode != MODE_2PC || s_rm (self, branch)->last_resource)
        return; /* The leader repeats its PREPARE. */

    if (branch->request && !branch->request->prepare.last_resource)
        s_vote (self, branch, branch->request, VOTE_NO_NOT_FINAL, lock,
                "the branch is still open in its session: it was not prepared before the commit");
}

/* A database session holds the branch.  Its application usually ends the branch itself in a moment.  But an
 * application sends BRANCH_COMMIT here only after it has lost the connection of this session. */
static void s_is_held (resolve_t *self, branch_t *branch, const work_done_t *done)
{
    const context_t *context = self->context;
    bool was_finishing = branch->state == FINISHING;
    bool owner_is_gone = branch->request && branch->request->type == MSG_BRANCH_COMMIT;
    if (!s_is_decided (branch) && !owner_is_gone) {
        s_refuse_open (self, branch, done->lock);
        s_forget (self, branch);
        return;
    }

    /* After a restart of the server, the number of a session can belong to a stranger. */
    bool is_same_server = done->lock == context->rms[branch->id.rm].lock;
    bool is_due = owner_is_gone || context->now_ms >= branch->verdict.end_session_ms;
    if (is_due && is_same_server && s_rm (self, branch)->sessions)
        s_work (self, branch, ENDING_SESSION, WORK_END_SESSION)->prepared = was_finishing;
    else
        s_retry (self, branch, was_finishing ? PREPARED : UNKNOWN, HELD_MOST_MS);
}

static void s_settled (resolve_t *self, branch_t *branch, const work_done_t *done)
{
    /* The branch has outlived a lost connection, and may have held its locks during a whole failover. */
    bool has_waited = branch->lock != done->lock && !branch->request && !s_is_decided (branch);

    switch (done->status) {
    case WORK_PREPARED:
        if (done->marked)
            branch->marked = true;
        if (done->must_roll_back && !branch->veto) {
            branch->veto = mem_alloc (sizeof *branch->veto);
            *branch->veto = done->error;
        }
        branch->lock = done->lock;
        branch->seen_ms = self->context->now_ms;
        s_move (self, branch, PREPARED);
        if (has_waited)
            heap_set (&self->timers, &branch->timer, self->context->now_ms);

        s_advance (self, branch);
        break;
    case WORK_HELD:
        s_is_held (self, branch, done);
        break;
    case WORK_OK:
        if (done->is_two_phase)
            s_report_commit_to_fence (self, branch);
        s_is_over (self, branch, ANSWER_COMMITTED, done->lock);
        break;
    case WORK_ABSENT:
        s_is_over (self, branch, ANSWER_NEVER, done->lock);
        break;
    case WORK_UNKNOWN:
        s_is_over (self, branch, ANSWER_UNLISTED, done->lock);
        break;
    default:
        if (done->error.code == TXC_ECANCELED && !branch->request)
            s_forget (self, branch); /* s_withdraw has canceled the query. */
        else
            s_retry (self, branch, UNKNOWN, RETRY_MOST_MS);
    }
}

static void s_finished (resolve_t *self, branch_t *branch, const work_done_t *done)
{
    context_t *context = self->context;
    bool commit = branch->verdict.outcome == VOTE_YES;
    switch (done->status) {
    case WORK_OK:
        if (commit)
            context->commits++;
        else
            context->rollbacks++;

        /* A decision that was learned from the participants of a three-phase commit does not say who has a
         * marker.  But an agent has prepared this branch, and agents always insert one. */
        if (branch->id.gtrid.mode == MODE_3PC && s_rm (self, branch)->markers)
            branch->marked = true;
        s_conclude (self, branch, commit ? HEUR_COMMITTED : HEUR_ROLLED_BACK, done->lock);
        break;
    case WORK_ABSENT:
        if (!s_rm (self, branch)->markers) {
            branch->is_unlisted = true;
            s_conclude (self, branch, s_end_of (branch, ANSWER_UNLISTED), done->lock);
            break;
        }
        s_move (self, branch, UNKNOWN);
        s_advance (self, branch);
        break;
    case WORK_HEURISTIC:
        s_keep_heuristic (self, branch, (heur_t) done->heur, done->lock);
        break;
    case WORK_HELD:
        s_is_held (self, branch, done);
        break;
    case WORK_LOST:
        s_retry (self, branch, UNKNOWN, s_longest_pause_ms (self, branch));
        break;
    default: /* The marker tells whether the transaction that does not end is still the branch. */
        s_retry (self, branch, s_rm (self, branch)->markers ? UNKNOWN : PREPARED,
                 s_longest_pause_ms (self, branch));
    }
}

/* Keeps the reason of a failure for operators.  A successful query does not clear it, since the next
 * attempt to end the branch may fail in the same way. */
static void s_note_obstacle (branch_t *branch, const work_done_t *done)
{
    bool has_failed = done->status == WORK_RETRY || done->status == WORK_ERROR || done->status == WORK_LOST;
    if (!has_failed && done->status != WORK_HELD)
        return;

    if (!branch->obstacle)
        branch->obstacle = mem_alloc (sizeof *branch->obstacle);
    *branch->obstacle = done->error;
    if (done->status == WORK_HELD)
        error_set (branch->obstacle, TXC_ERM, "a session of the application holds the branch");
}

void resolve_work_done (resolve_t *self, const work_done_t *done)
{
    branch_t *branch = s_find (self, &done->id);
    ASSERT (branch != NULL && branch->number == done->branch);

    s_note_obstacle (branch, done);

    bool lost_own_connection =
        branch->state == FINISHING && (done->connection_lost || done->status == WORK_LOST);
    if (lost_own_connection && branch->connection == CONNECTION_PINNED)
        branch->connection = CONNECTION_FREE;

    switch (branch->state) {
    case SETTLING:
        s_settled (self, branch, done);
        break;
    case FINISHING:
        s_finished (self, branch, done);
        break;
    case SUPERSEDED:
        s_move (self, branch, UNKNOWN);
        s_advance (self, branch);
        break;
    default:
        ASSERT (branch->state == ENDING_SESSION);
        s_retry (self, branch, UNKNOWN, done->status == WORK_OK ? 0 : RETRY_MOST_MS);
    }
}

/* --- where branches come from -------------------------------------------------------------------- */

void resolve_adopt (resolve_t *self, const branch_id_t *id, const handover_t *handover)
{
    context_t *context = self->context;
    const agent_rm_t *rm = &context->config.rms[id->rm];
    bool is_taken = s_find (self, id) != NULL; /* Only a client that has guessed the token can cause this. */
    bool keeps_connection = handover->pinned && handover->lock && !rm->detaches && !is_taken;

    if (handover->pinned && !keeps_connection)
        context_work (context, WORK_UNPIN, id, handover->number);
    permit_t *permit = handover->permit;
    if (is_taken) {
        s_return_permit (self, &permit, TURN_LOST);
        return;
    }

    branch_t *branch = s_add (self, id);
    branch->number = handover->number;
    branch->sender = handover->sender;
    branch->connection = keeps_connection ? CONNECTION_PINNED : CONNECTION_FREE;
    branch->permit = permit;
    if (permit)
        admission_note_vote (permit, self->context->now_ms);

    branch->doubt.began_ms = handover->began_ms;
    branch->doubt.deadline_ms = handover->deadline_ms;
    branch->doubt.epoch = handover->epoch;
    branch->label = handover->label[0] ? mem_strdup (handover->label) : NULL;

    branch->seen_ms = context->now_ms;

    /* A try whose answer was lost may still arrive at its service, so it counts as prepared. */
    if (handover->lock || rm->service) {
        branch->marked = rm->markers;
        branch->lock = handover->lock;
        s_move (self, branch, PREPARED);
        s_inquire_later (self, branch);
    } else
        heap_set (&self->timers, &branch->timer, context->now_ms);
}

void resolve_found (resolve_t *self, const branch_id_t *id, const found_t *found, bool is_first)
{
    context_t *context = self->context;

    branch_t *branch = s_find_any (self, id);
    if (!branch) {
        branch = s_add (self, id);
        branch->doubt.began_ms -= earlier_ms (found->age_ms, context->now_ms);
        branch->doubt.is_unverified = true;
        branch->since_ms = branch->doubt.began_ms;
        s_move (self, branch, PREPARED);

        /* A later scan mostly finds enlisted branches that their applications are just committing. */
        bool has_waited = is_first || found->age_ms >= context->config.inquiry_ms;
        heap_set (&self->timers, &branch->timer,
                  context->now_ms + (has_waited ? 0 : context->config.inquiry_ms));
    }

    branch->seen_ms = context->now_ms;

    /* Any account of the database can prepare a transaction whose gtrid differs from the branch's only in its
     * last letter, and gtrid_equal ignores that difference.  An earlier scan may have listed this forgery, so
     * the id is taken from the verified one now. */
    if (!found->is_unverified) {
        branch->id = *id;
        branch->doubt.is_unverified = false;
    }
    branch->doubt.swept_slot = context->rms[id->rm].swept_slot;
}

/* True if an operator has ended the branch, and a later scan lists it: the database has gone back since. */
static bool s_is_undone (const branch_t *branch, uint64_t scan_began_ms)
{
    bool was_ended = branch->state == HEURISTIC && branch->verdict.by_operator;
    return was_ended && branch->since_ms < scan_began_ms && branch->seen_ms >= scan_began_ms;
}

static void s_end_again (resolve_t *self, branch_t *branch)
{
    branch->heur = HEUR_NONE;
    s_move (self, branch, PREPARED);
    s_advance (self, branch);
}

void resolve_scanned (resolve_t *self, uint8_t rm, uint64_t began_ms)
{
    const context_t *context = self->context;
    LIST_EACH (&self->all, link) {
        branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->id.rm != rm)
            continue;
        bool is_unlisted = branch->seen_ms < began_ms && !context->config.rms[rm].service;
        bool is_stalled = (branch->state == UNKNOWN || branch->state == PREPARED) && branch->timer.index == 0;

        if (branch->state == ENDED)
            s_free (self, branch);
        else if (s_is_in_doubt (branch) && is_unlisted && !branch->request)
            s_forget (self, branch);
        else if (s_is_undone (branch, began_ms))
            s_end_again (self, branch);
        else if (is_stalled)
            s_advance (self, branch);
    }
}

void resolve_abandon (resolve_t *self, uint8_t rm)
{
    LIST_EACH (&self->all, link) {
        branch_t *branch = CONTAINER (link, branch_t, link);
        bool is_idle = branch->state == UNKNOWN || branch->state == PREPARED || branch->state == QUARANTINED;
        if (branch->id.rm == rm && is_idle && !branch->verdict.by_operator)
            s_forget (self, branch);
    }
}

/* --- requests ------------------------------------------------------------------------------------ */

/* Returns the branch that a request is about, or NULL if the request is dropped.  Its sender repeats it. */
static branch_t *s_branch_for (resolve_t *self, const branch_id_t *id, const msg_t *request)
{
    branch_t *branch = s_find (self, id);
    if (branch) {
        /* The scan may have listed a stranger's spelling of the name. */
        if (branch->doubt.is_unverified)
            branch->id = *id;
        return branch;
    }

    if (!self->context->rms[id->rm].attached)
        context_drop (self->context, request, "the database cannot be asked now");
    else if (self->branches.count >= ASKED_MAX)
        context_drop (self->context, request, "the database is being asked about too many branches");
    else
        return s_add (self, id);
    return NULL;
}

static void s_take_request (resolve_t *self, branch_t *branch, const msg_t *request)
{
    bool is_repeated = branch->request && branch->request->type == request->type;
    msg_destroy (&branch->request);
    branch->request = msg_copy (request);

    if (is_repeated)
        return;

    /* A commit in one phase may have left the branch prepared.  Only the database can tell. */
    bool is_doubtful = request->type == MSG_BRANCH_COMMIT && s_is_in_doubt (branch);
    if (is_doubtful && branch->state == QUARANTINED)
        s_move (self, branch, PREPARED);
    if (is_doubtful)
        s_move (self, branch, UNKNOWN);
    s_wake (self, branch);
}

void resolve_prepare (resolve_t *self, const branch_id_t *id, const msg_t *prepare)
{
    ASSERT (prepare->type == MSG_PREPARE);
    context_t *context = self->context;
    branch_t *branch = s_branch_for (self, id, prepare);
    if (!branch)
        return;

    uint64_t lock = context->rms[id->rm].lock;

    /* Without a marker, the agent cannot find a session that holds the branch.  So an operator's order may
     * wait for the application, which in turn waits for this vote.  To end that wait, the vote follows the
     * operator's order. */
    bool is_prepared_under_lock = lock != 0 && branch->lock == lock;
    bool is_ordered = branch->verdict.by_operator && !s_rm (self, branch)->markers && is_prepared_under_lock;
    bool commits = is_ordered && branch->verdict.outcome == VOTE_YES;
    if (branch->state == HEURISTIC)
        commits = branch->heur == HEUR_COMMITTED;

    if (commits)
        s_vote (self, branch, prepare, VOTE_YES, lock, NULL)->has_committed = true;
    else if (branch->state == HEURISTIC || is_ordered)
        s_vote (self, branch, prepare, VOTE_NO_NOT_FINAL, lock,
                "the branch was not ended by the coordinator");
    else if (s_is_decided (branch))
        context_drop (context, prepare, "the branch is being ended; the database tells afterwards how");
    else
        s_take_request (self, branch, prepare);
}

static bool s_has_asked_too_much (const resolve_t *self, uint64_t sender)
{
    uint32_t count = 0;
    LIST_EACH (&self->all, link) {
        const branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->request && branch->request->sender == sender)
            count++;
    }
    return sender != 0 && count >= ASKED_BY_KEY_MAX;
}

void resolve_branch_commit (resolve_t *self, const branch_id_t *id, const msg_t *request)
{
    ASSERT (request->type == MSG_BRANCH_COMMIT);
    context_t *context = self->context;

    if (!context_serves (context, id->rm) || id->gtrid.cluster != context->cluster) {
        context_drop (context, request, "the agent does not serve this database for this cluster");
        return;
    }

    if (s_has_asked_too_much (self, request->sender)) {
        context_drop (context, request, "the database is being asked about too many branches of this key");
        return;
    }

    branch_t *branch = s_branch_for (self, id, request);
    if (!branch)
        return;

    if (branch->state == HEURISTIC)
        context_tell_client (context, request->route, id, TXC_EPROTO, NULL);
    else
        s_take_request (self, branch, request);
}

static void s_set_verdict (resolve_t *self, branch_t *branch, bool commit)
{
    const context_t *context = self->context;
    INVARIANT (!s_is_decided (branch));

    branch->verdict.outcome = commit ? VOTE_YES : VOTE_NO;
    branch->verdict.end_session_ms = context->now_ms + context->config.enlisted_ms;

    uint64_t last_open_ms = branch->doubt.open_until_ms ? branch->doubt.open_until_ms - STUCK_MS : 0;
    branch->verdict.doubt_ms = context->now_ms - later_ms (branch->since_ms, last_open_ms);
    branch->since_ms = context->now_ms;

    if (branch->request && branch->request->type == MSG_PREPARE)
        msg_destroy (&branch->request);
}

/* True if the agent can commit a branch before it has asked its database about it.  That is the usual commit
 * behind a pooler, in Go and over HTTP.  The vote has shown that the branch was prepared with its marker, and
 * here no session can hold a prepared branch.  After any failure, the agent asks. */
static bool s_may_commit_unseen (const resolve_t *self, const branch_t *branch)
{
    const agent_rm_t *rm = s_rm (self, branch);
    bool has_voted =
        branch->verdict.outcome == VOTE_YES && branch->marked && branch->id.gtrid.mode == MODE_2PC;
    return has_voted && branch->state == UNKNOWN && !branch->request && rm->detaches && !rm->last_resource;
}

void resolve_decide (resolve_t *self, const branch_id_t *id, const msg_t *order, uint64_t client_route)
{
    context_t *context = self->context;
    bool commit = order->type == MSG_PHASE2_COMMIT;

    if (order->phase2.read_only && !s_find (self, id)) { /* The branch has left nothing in its database. */
        context_acknowledge (context, id, commit, context->rms[id->rm].lock);
        return;
    }

    branch_t *branch = s_branch_for (self, id, order);
    if (!branch)
        return;

    if (branch->state == HEURISTIC) {
        s_acknowledge (self, branch, commit, (heur_t) branch->heur, context->rms[id->rm].lock);
        return;
    }

    bool is_news = !s_is_decided (branch);
    bool contradicts = commit != (branch->verdict.outcome == VOTE_YES);
    if (!is_news && (branch->verdict.by_operator || contradicts)) {
        context_drop (context, order, "the branch is being ended by another decision");
        return;
    }

    if (is_news)
        s_set_verdict (self, branch, commit);

    if (order->phase2.marked && s_rm (self, branch)->markers)
        branch->marked = true;
    if (order->phase2.read_only)
        branch->read_only = true;
    if (order->phase2.hurry)
        branch->verdict.hurry = true;
    if (order->phase2.tell_client && !branch->verdict.client_route) {
        branch->verdict.order = order->phase2;
        branch->verdict.ordered_ms = context->now_ms;
    }
    if (order->phase2.tell_client)
        branch->verdict.client_route = client_route;
    if (order->phase2.session_closed)
        branch->verdict.end_session_ms = context->now_ms;

    if (is_news && order->phase2.is_first && s_may_commit_unseen (self, branch))
        s_move (self, branch, PREPARED);
    if (is_news)
        s_wake (self, branch);
}

bool resolve_operator (resolve_t *self, const branch_id_t *id, bool commit)
{
    branch_t *branch = s_find (self, id);
    if (!branch || !s_is_in_doubt (branch))
        return false;

    s_set_verdict (self, branch, commit);
    branch->verdict.by_operator = true;
    branch->verdict.end_session_ms = self->context->now_ms;

    if (branch->state == QUARANTINED)
        s_move (self, branch, PREPARED);
    s_advance (self, branch);
    return true;
}

/* --- asking the leader --------------------------------------------------------------------------- */

static void s_inquire (resolve_t *self, branch_t *branch)
{
    context_t *context = self->context;
    const doubt_t *doubt = &branch->doubt;
    s_inquire_later (self, branch);

    msg_t *inquiry = context_inquire (context, &branch->id);

    /* The leader aborts the transaction of an old branch, which a stranger must not bring about. */
    inquiry->inquiry.age_ms = doubt->is_unverified ? 0 : context->now_ms - doubt->began_ms;
    inquiry->inquiry.timeout_ms = doubt->deadline_ms ? (uint32_t) (doubt->deadline_ms - doubt->began_ms) : 0;
    inquiry->inquiry.swept_slot = doubt->swept_slot;
    inquiry->inquiry.young = doubt->epoch.round != 0 && epoch_compare (doubt->epoch, context->epoch) == 0;
    inquiry->inquiry.finished = branch->state == HEURISTIC;
    inquiry->inquiry.heur = branch->heur;
}

void resolve_pending (resolve_t *self, const branch_id_t *id, const msg_t *message)
{
    ASSERT (message->type == MSG_INQUIRY_PENDING);
    branch_t *branch = s_find (self, id);
    if (!branch || !s_is_in_doubt (branch) || branch->request)
        return;

    if (message->inquiry_pending.is_open && !branch->doubt.is_unverified)
        branch->doubt.open_until_ms = self->context->now_ms + STUCK_MS;

    int code = message->inquiry_pending.code;
    state_t state = code == TXC_EFOREIGN || code == TXC_FORGOTTEN ? QUARANTINED : PREPARED;
    if (state == branch->state)
        return;

    s_move (self, branch, state);
    s_inquire_later (self, branch);
}

/* The leader no longer waits for its order to commit, because the branch has ended meanwhile.  On a slow
 * machine that is true of most orders for unknown branches, and their queries would pile up without limit.  A
 * query that has begun goes on.  If the branch is prepared after all, the next scan finds it. */
static void s_withdraw (resolve_t *self, const branch_t *branch)
{
    bool is_only_ordered = branch->connection == CONNECTION_FOREIGN && !branch->request &&
                           branch->verdict.outcome == VOTE_YES && !branch->verdict.by_operator;
    if (is_only_ordered && branch->state == SETTLING)
        context_work (self->context, WORK_CANCEL, &branch->id, branch->number);
}

void resolve_ended (resolve_t *self, const branch_id_t *id, const msg_t *message)
{
    ASSERT (message->type == MSG_ENDED);
    branch_t *branch = s_find (self, id);
    if (branch && message->ended.code == TXC_OK)
        s_withdraw (self, branch);
    if (!branch || branch->state != HEURISTIC || message->ended.heur != branch->heur)
        return;

    context_work (self->context, WORK_FORGET, id, 0);
    s_forget (self, branch);
}

void resolve_inquire_all (resolve_t *self, uint8_t rm)
{
    LIST_EACH (&self->all, link) {
        branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->id.rm == rm && s_is_in_doubt (branch))
            s_inquire (self, branch);
    }
}

void resolve_list_sessions (const resolve_t *self, buffer_t *numbers)
{
    LIST_EACH (&self->all, link) {
        const branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->state == PREPARED && !s_is_decided (branch))
            context_name_session (self->context, numbers, &branch->id.gtrid);
    }
}

void resolve_closed (resolve_t *self, const closed_sessions_t *closed)
{
    LIST_EACH (&self->all, link) {
        branch_t *branch = CONTAINER (link, branch_t, link);
        if (s_is_in_doubt (branch) && closed_sessions_have (closed, &branch->id.gtrid))
            s_inquire (self, branch);
    }
}

uint64_t resolve_next_ms (const resolve_t *self)
{
    return heap_next_ms (&self->timers);
}

void resolve_tick (resolve_t *self)
{
    for (heap_node_t *node; (node = heap_pop (&self->timers, self->context->now_ms)) != NULL;) {
        branch_t *branch = CONTAINER (node, branch_t, timer);
        if (branch->state == HEURISTIC || (s_is_in_doubt (branch) && !branch->request))
            s_inquire (self, branch);
        else
            s_advance (self, branch);
    }
}

/* --- queries ------------------------------------------------------------------------------------- */

bool resolve_is_in_doubt (const resolve_t *self, const branch_id_t *id)
{
    const branch_t *branch = s_find (self, id);
    return branch && s_is_in_doubt (branch);
}

bool resolve_has (const resolve_t *self, const branch_id_t *id)
{
    return s_find (self, id) != NULL;
}

/* Says for operators whom a branch in doubt waits for. */
static const char *s_doubt_waits (const resolve_t *self, const branch_t *branch)
{
    const context_t *context = self->context;
    if (context->rms[branch->id.rm].rm_state == RM_STATE_REJECTED)
        return "an operator: its database rejects the coordinator's log";
    if (branch->state == QUARANTINED)
        return "an operator";

    uint64_t heard_ms = later_ms (context->welcomed_ms, context->started_ms);
    if (context->now_ms >= heard_ms + context->config.terminate_ms)
        return "the coordinator, which is silent";
    return context->now_ms < branch->doubt.open_until_ms ? "the application" : "the coordinator";
}

static void s_view (const resolve_t *self, const branch_t *branch, branch_view_t *view)
{
    const context_t *context = self->context;
    const rm_facts_t *facts = &context->rms[branch->id.rm];

    *view = (branch_view_t){.id = branch->id,
                            .number = branch->number,
                            .age_ms = context->now_ms - branch->doubt.began_ms,
                            .waits_ms = context->now_ms - branch->since_ms,
                            .rm = s_rm (self, branch)->name,
                            .state = "looking",
                            .waits = "the resource manager",
                            .label = branch->label ? branch->label : "",
                            .obstacle = branch->obstacle ? branch->obstacle->text : "",
                            .phase = BRANCH_PREPARING,
                            .quarantined = branch->state == QUARANTINED,
                            .pinned = branch->connection == CONNECTION_PINNED};

    if (s_is_in_doubt (branch)) {
        view->state = "prepared";
        view->waits = s_doubt_waits (self, branch);
        view->obstacle = "";
        view->phase = BRANCH_IN_DOUBT;
        view->is_open = context->now_ms < branch->doubt.open_until_ms;
        view->vote = VOTE_YES;
        return;
    }

    if (s_is_decided (branch)) {
        view->state = branch->verdict.outcome == VOTE_YES ? "committing" : "rolling back";
        view->phase = BRANCH_ENDING;
        view->doubt_ms = branch->verdict.doubt_ms;
        view->vote = VOTE_YES;
    }

    if (!facts->attached)
        view->obstacle = facts->last_error.text;
    else if (!branch->obstacle && view->waits_ms >= DATABASE_SLOW_MS)
        view->obstacle = DATABASE_IS_SLOW;
}

bool resolve_each (const resolve_t *self, branch_visit_fn *visit, void *arg)
{
    LIST_EACH (&self->all, link) {
        const branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->state == HEURISTIC || branch->state == ENDED)
            continue;

        branch_view_t view;
        s_view (self, branch, &view);
        if (!visit (arg, &view))
            return false;
    }
    return true;
}
