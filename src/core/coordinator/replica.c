#include "core/coordinator/private.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/upgrade.h"

#define REPLICA_MAGIC 0x7c03e911u

static paxos_t *s_paxos_new (replica_t *self);
static void s_forget_openings (replica_t *self);

static uint32_t s_or (uint32_t value, uint32_t otherwise)
{
    return value ? value : otherwise;
}

replica_t *replica_new (const replica_config_t *config)
{
    ASSERT (config->codec != NULL);
    replica_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, REPLICA_MAGIC);
    self->config = *config;
    replica_config_t *c = &self->config;
    c->lease_ms = s_or (c->lease_ms, 10000);
    c->retry_ms = s_or (c->retry_ms, 100);
    c->retry_max_ms = s_or (c->retry_max_ms, 5000);
    c->keep_ms = s_or (c->keep_ms, 3600000);
    c->max_history = c->max_history ? c->max_history : 10000000;
    c->max_unswept = s_or (c->max_unswept, 100000);
    c->timeout_ms = s_or (c->timeout_ms, 60000);
    c->max_transactions = s_or (c->max_transactions, 20000);
    c->max_sessions = s_or (c->max_sessions, 10000);
    c->max_outcomes = s_or (c->max_outcomes, 1000000);
    c->max_names = s_or (c->max_names, 20000);
    c->clock_skew = s_or (c->clock_skew, 50);
    registry_init (&self->registry, c->codec);
    list_init (&self->openings);
    list_init (&self->questions);
    hash_init (&self->transactions);
    heap_init (&self->timers);
    list_init (&self->agents);
    list_init (&self->waits);
    list_init (&self->held);
    self->cut = cut_new (replica_cut_lock_counts, self);
    self->lease_due_ms = self->age_due_ms = NEVER_MS;
    self->paxos = s_paxos_new (self);
    return self;
}

void replica_destroy (replica_t **self_p)
{
    replica_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    MAGIC_CHECK (self, REPLICA_MAGIC);
    names_server_destroy (&self->names_server);
    replica_transactions_forget (self);
    hash_fini (&self->transactions);
    heap_fini (&self->timers);
    cut_destroy (&self->cut);
    s_forget_openings (self);
    replica_questions_forget (self);
    replica_waits_forget (self);
    replica_databases_forget (self);
    LIST_EACH (&self->agents, agent)
        free (CONTAINER (agent, replica_agent_t, link));
    registry_fini (&self->registry);
    free (self->voted.bytes);
    paxos_destroy (&self->paxos);
    MAGIC_CLEAR (self, REPLICA_MAGIC);
    free (self);
}

/* --- the log ----------------------------------------------------------------- */

rec_t *replica_record (replica_t *self, rec_type_t type)
{
    rec_t *record = &self->scratch;
    memset (record, 0, offsetof (rec_t, branches));
    record->type = (uint8_t) type;
    return record;
}

uint64_t replica_propose (replica_t *self, const rec_t *record, bool forced)
{
    ASSERT (record == &self->scratch);
    self->scratch.epoch = self->epoch;
    self->scratch.time_ms = self->wall_ms;
    self->scratch.clock = ++self->update->clock;
    return paxos_propose (self->paxos, record, forced);
}

int replica_restore (replica_t *self, const void *bytes, size_t size)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    return paxos_restore (self->paxos, bytes, size);
}

int replica_replay (replica_t *self, const entry_t *entry)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    return paxos_replay (self->paxos, entry);
}

int replica_check_upgrade (const replica_t *self, errinfo_t *error)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    return upgrade_check (&self->voted, &self->registry, error);
}

int replica_force_new_group (replica_t *self, uint64_t *cluster)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    ASSERT (self->config.new_cluster);
    if (!paxos_disk (self->paxos))
        return TXC_ENOTREADY;
    paxos_force_alone (self->paxos);
    *cluster = self->registry.cluster;
    if (!*cluster)
        return TXC_ENOTREADY;
    registry_rename (&self->registry, self->config.new_cluster);
    return TXC_OK;
}

static opening_t s_take_opening (replica_t *self, uint64_t slot)
{
    opening_t found = {0};
    while (!list_is_empty (&self->openings)) {
        opening_t *opening = CONTAINER (self->openings.next, opening_t, link);
        if (opening->slot > slot)
            break;
        if (opening->slot == slot)
            found = *opening;
        list_remove (&opening->link);
        free (opening);
    }
    return found;
}

/* Outcomes age in steps, by the leader's monotonic clock.  So a change of the system's time has no effect.  A
 * new leader counts from the last step that it has seen. */
static void s_age_later (replica_t *self, uint64_t since_ms)
{
    self->age_due_ms = since_ms + self->config.keep_ms / AGES + 1;
}

static void s_age (replica_t *self)
{
    const registry_t *registry = &self->registry;
    s_age_later (self, self->now_ms);
    replica_record_cursors (self);
    if (registry->history.count == 0 && registry->n_closed == 0 && !names_has_deletions (registry->names))
        return;
    rec_t *record = replica_record (self, REC_AGE);
    record->age.max_history = self->config.max_history;
    replica_propose (self, record, false);
}

/* This replica has applied the barrier of its own leadership.  So it has applied everything that earlier
 * leaders have told anybody. */
static void s_lead (replica_t *self)
{
    INVARIANT (epoch_compare (self->registry.barrier, self->epoch) == 0);
    self->leading = true;
    self->lease_due_ms = NEVER_MS;
    self->greedy = 0;
    replica_session_reset_all (self);
    hash_fini (&self->transactions);
    hash_init (&self->transactions);
    s_age_later (self, self->aged_ms);
    self->lead_slot = self->registry.applied_slot;
    self->lead_ms = self->now_ms;
    cut_reset (self->cut, self->epoch, self->now_ms);
    memset (self->latencies, 0, sizeof self->latencies); /* those of an earlier leadership were told */
    self->directory = ++self->update->clock;
    replica_names_lead (self);
    replica_session_renew_all (self);
    replica_agents_welcome (self);
    replica_resume_all (self);
    replica_resume_intents (self);
    replica_session_close_lapsed (self);
}

/* The effects of an applied value.  Nothing that depends on a value happens anywhere else. */
static void s_applied (replica_t *self, uint64_t slot, const rec_t *record, bool valid,
                       reg_session_t *session, outcome_t *outcome)
{
    /* A record of an older epoch is void and proves nothing, not even that its session is closed.  This
     * leader decides its running transactions by its own records. */
    if (epoch_compare (record->epoch, self->registry.barrier) < 0)
        return;
    switch (record->type) {
    case REC_BARRIER:
        paxos_superseded (self->paxos, record->epoch);
        if (valid && !self->leading && paxos_leads (self->paxos) &&
            epoch_compare (record->epoch, self->epoch) == 0)
            s_lead (self);
        break;
    case REC_SESSION_OPEN:
        if (valid) {
            opening_t opening = s_take_opening (self, slot);
            replica_session_opened (self, session, &opening);
        }
        break;
    case REC_SESSION_CLOSE:
        if (valid)
            replica_session_closed (self, session);
        break;
    case REC_LOSS:
        if (valid) {
            replica_sessions_lost (self);
            replica_databases_lost (self);
        }
        break;
    case REC_AGENT:
        if (valid)
            replica_agent_applied (self, record);
        break;
    case REC_COMMIT:
    case REC_ABORT:
        replica_outcome_applied (self, record, outcome);
        if (session)
            replica_session_released (self, session);
        break;
    case REC_INTENT:
        replica_intent_applied (self, record, valid);
        if (session)
            replica_session_released (self, session);
        break;
    case REC_END:
        replica_ended (self, &record->gtrid);
        break;
    case REC_ELECTED:
    case REC_PRE_DECIDED:
        replica_elected_applied (self, record, valid);
        break;
    case REC_HEURISTIC:
        replica_heuristic_applied (self, record);
        break;
    case REC_AGE:
        self->aged_ms = self->now_ms;
        break;
    default:
        break;
    }
}

/* --- what the log says -------------------------------------------------------- */

/* Makes sure that everything that this replica does from now on has a higher timestamp. */
static void s_see (replica_t *self, uint64_t stamp)
{
    uint64_t *clock = self->update ? &self->update->clock : &self->clock;
    if (stamp > *clock)
        *clock = stamp;
}

static bool s_on_chosen (void *arg, uint64_t slot, uint8_t kind, const uint8_t *bytes, size_t size)
{
    replica_t *self = arg;
    rec_t record;
    (void) kind;
    bool decoded = self->config.codec->decode (bytes, size, &record);
    ASSERT (decoded);
    reg_session_t *session;
    outcome_t *outcome;
    bool valid = registry_apply (&self->registry, slot, &record, bytes, size, &session, &outcome);
    if (valid && record.type == REC_COMMIT && !outcome->commit) { /* a guard or a comparison has failed */
        record.type = REC_ABORT;
        record.abort.several = true;
        record.n_branches = 0;
    }
    s_see (self, record.clock);
    if (valid && self->config.applied)
        self->config.applied (self->config.applied_arg, slot, &record);
    if (self->update) /* a replay has no effects */
        s_applied (self, slot, &record, valid, session, outcome);
    if (self->names_server) /* watches are answered behind what a commit sends */
        replica_names_applied (self, slot, &record, valid);
    return valid;
}

static void s_on_elected (void *arg, epoch_t ballot)
{
    replica_t *self = arg;
    INVARIANT (!self->leading && epoch_compare (ballot, self->epoch) > 0);
    self->epoch = ballot;
    if (!self->registry.cluster) {
        rec_t *record = replica_record (self, REC_FORMAT);
        record->format.cluster = self->config.new_cluster;
        if (!record->format.cluster)
            record->format.cluster = mix64 (self->config.seed) | 1;
        replica_propose (self, record, true);
    }
    replica_propose (self, replica_record (self, REC_BARRIER), true);
}

static void s_forget_openings (replica_t *self)
{
    for (list_t *link; (link = list_take_first (&self->openings)) != NULL;)
        free (CONTAINER (link, opening_t, link));
}

/* Tells all clients and agents at once whom to ask if this replica fails next. */
static void s_on_members (void *arg)
{
    replica_t *self = arg;
    if (!self->leading || !self->update)
        return;
    replica_session_tell_all (self);
    replica_agents_welcome (self);
}

/* The replica has lost the leadership, and drops all state that only a leader has. */
static void s_on_deposed (void *arg)
{
    replica_t *self = arg;
    self->leading = false;
    self->lease_due_ms = self->age_due_ms = NEVER_MS;
    names_server_destroy (&self->names_server);
    replica_transactions_forget (self);
    replica_session_reset_all (self);
    cut_reset (self->cut, EPOCH_NONE, self->now_ms);
    s_forget_openings (self);
    replica_questions_forget (self);
    replica_waits_forget (self);
    replica_databases_forget (self);
}

static int s_on_obsolete (void *arg, const uint8_t *bytes, size_t size)
{
    replica_t *self = arg;
    return upgrade_note_vote (&self->voted, self->config.codec, bytes, size);
}

static void s_on_save (void *arg, buffer_t *to, parts_t *parts)
{
    const replica_t *self = arg;
    registry_snapshot (&self->registry, to, parts);
}

/* Loads into a new state first, so that a damaged snapshot does not destroy the present one. */
static int s_on_load (void *arg, uint64_t slot, const void *bytes, size_t size)
{
    replica_t *self = arg;
    registry_t loaded;
    ASSERT (!self->leading && self->transactions.count == 0); /* they are listed in its sessions */
    registry_init (&loaded, self->config.codec);
    int rc = registry_restore (&loaded, bytes, size);
    if (rc == TXC_OK && loaded.applied_slot != slot)
        rc = TXC_ECORRUPT;
    if (rc) {
        registry_fini (&loaded);
        return rc;
    }
    registry_fini (&self->registry);
    registry_take_over (&self->registry, &loaded);
    s_see (self, self->registry.clock);
    return TXC_OK;
}

static paxos_t *s_paxos_new (replica_t *self)
{
    const replica_config_t *c = &self->config;
    paxos_config_t config = {
        .id = c->id,
        .seed = c->seed,
        .new_disk = c->new_disk ? c->new_disk : mix64 (c->seed) | 1,
        .format = c->new_cluster != 0,
        .n_members = c->n_members,
        .heartbeat_ms = s_or (c->heartbeat_ms, 50),
        .election_ms = s_or (c->election_ms, 300),
        .clock_skew = c->clock_skew,
        .keep_bytes = c->keep_bytes ? c->keep_bytes : 64 << 20,
        .snapshot_chunk = s_or (c->snapshot_chunk, 256 << 10),
        .learn_direct = c->learn_direct,
        .codec = c->codec,
    };
    config.lease_ms = config.election_ms;
    memcpy (config.members, c->members, sizeof config.members);
    memcpy (config.endpoint, c->endpoint, sizeof config.endpoint);
    paxos_hooks_t hooks = {
        .arg = self,
        .chosen = s_on_chosen,
        .elected = s_on_elected,
        .deposed = s_on_deposed,
        .obsolete = s_on_obsolete,
        .members = s_on_members,
        .save = s_on_save,
        .load = s_on_load,
    };
    return paxos_new (&config, &hooks);
}

/* --- events ------------------------------------------------------------------- */

uint32_t replica_members (replica_t *self, const member_t **copy_p)
{
    uint32_t n;
    const member_t *members = paxos_members (self->paxos, &n);
    if (n < 2)
        n = 0;
    member_t *copy = update_alloc (self->update, (n + 1) * sizeof *copy);
    memcpy (copy, members, n * sizeof *copy);
    *copy_p = copy;
    return n;
}

/* Tells the sender which replica leads, if this is known. */
static void s_redirect (replica_t *self, const msg_t *message)
{
    uint32_t leader = paxos_leader (self->paxos);
    if (leader == self->config.id)
        return; /* this replica will lead in a moment */
    msg_t *reply = update_message (self->update, MSG_NOT_LEADER, message->route);
    reply->not_leader.n_members = replica_members (self, &reply->not_leader.members);
    reply->not_leader.replica = leader;
    if (message->type == MSG_AGENT_HELLO)
        reply->not_leader.journal = replica_heard (self, message->agent_hello.agent);
}

void replica_drop (replica_t *self, const msg_t *message, const char *why)
{
    self->dropped++;
    update_refuse (self->update, message, TXC_OK, why);
}

/* Rounds begin at 1 and grow slowly.  A message with a very high round is refused: no higher round would be
 * left for the next leader. */
static bool s_is_beyond (epoch_t epoch)
{
    return epoch.round >= ROUND_MAX;
}

static int s_message (replica_t *self, const msg_t *message)
{
    if (s_is_beyond (message->epoch)) {
        replica_drop (self, message, "its epoch leaves none above it");
        return TXC_EPROTO;
    }
    if (paxos_is_message (message->type))
        return paxos_message (self->paxos, message);
    if (!self->leading && !paxos_leads (self->paxos)) {
        if (message->type == MSG_AGENT_HELLO)
            replica_agent_noted (self, message);
        s_redirect (self, message);
        return TXC_ENOTLEADER;
    }
    if (!self->leading)
        return TXC_ENOTREADY; /* the barrier is not applied yet, so nobody is served; the sender will ask
                                 again */
    /* A replica can propose safely even if it no longer leads.  But its answers are correct only if no other
     * replica leads. */
    bool answer = message->type != MSG_VOTE && message->type != MSG_PHASE2_DONE &&
                  message->type != MSG_OWNER_DONE && message->type != MSG_LOCK_WAITS &&
                  message->type != MSG_MEMBER_STATE && message->type != MSG_PRE_DECIDED;
    if (answer && !paxos_has_lease (self->paxos))
        return replica_question_keep (self, message);
    return replica_serve (self, message);
}

/* How much the sender's journal has said for members of three-phase commits.  0: the message does not say. */
static uint64_t s_journal_of (const msg_t *message)
{
    switch (message->type) {
    case MSG_VOTE:
        return message->vote.journal;
    case MSG_TERMINATE:
    case MSG_MEMBER_STATE:
    case MSG_PRE_DECIDE:
    case MSG_PRE_DECIDED:
    case MSG_DECIDED:
        return message->member.journal;
    default:
        return 0;
    }
}

int replica_serve (replica_t *self, const msg_t *message)
{
    INVARIANT (self->leading);
    if (replica_session_is_foreign (self, message)) {
        replica_drop (self, message, "the session belongs to another client");
        return TXC_EPERM;
    }
    uint64_t journal = s_journal_of (message);
    if (protocol_of (&message->gtrid)->members_decide && journal)
        replica_agent_said (self, message, journal);
    switch (message->type) {
    case MSG_SESSION_OPEN:
        replica_session_open (self, message);
        return TXC_OK;
    case MSG_SESSION_KEEPALIVE:
        replica_session_keepalive (self, message);
        return TXC_OK;
    case MSG_SESSION_CLOSE:
        replica_session_close (self, message);
        return TXC_OK;
    case MSG_DIRECTORY:
        replica_send_directory (self, message->route);
        return TXC_OK;
    case MSG_COMMIT:
        replica_commit (self, message);
        return TXC_OK;
    case MSG_ROLLBACK:
        replica_rollback (self, message);
        return TXC_OK;
    case MSG_OUTCOME_QUERY:
        replica_outcome_query (self, message);
        return TXC_OK;
    case MSG_NAMES_CHANGE:
    case MSG_NAMES_READ:
    case MSG_NAMES_RENEW:
        replica_names_message (self, message);
        return TXC_OK;
    case MSG_CUT_OPEN:
    case MSG_CUT_CLOSE:
        replica_cut_request (self, message);
        return TXC_OK;
    case MSG_AGENT_HELLO:
        replica_agent_hello (self, message);
        return TXC_OK;
    case MSG_VOTE:
        replica_vote (self, message);
        return TXC_OK;
    case MSG_PHASE2_DONE:
        replica_phase2_done (self, message);
        return TXC_OK;
    case MSG_OWNER_DONE:
        replica_owner_done (self, message);
        return TXC_OK;
    case MSG_SWEEP_REQUEST:
        replica_sweep_request (self, message);
        return TXC_OK;
    case MSG_INQUIRY:
        replica_inquiry (self, message);
        return TXC_OK;
    case MSG_LOCK_WAITS:
        replica_lock_waits (self, message);
        return TXC_OK;
    case MSG_TERMINATE:
    case MSG_MEMBER_STATE:
    case MSG_PRE_DECIDE:
    case MSG_PRE_DECIDED:
    case MSG_DECIDED:
        replica_from_member (self, message);
        return TXC_OK;
    default:
        replica_drop (self, message, "coordinators do not take it");
        return TXC_EPROTO;
    }
}

static void s_tick (replica_t *self)
{
    paxos_tick (self->paxos);
    if (!self->leading)
        return;
    for (heap_node_t *node; (node = heap_pop (&self->timers, self->now_ms)) != NULL;)
        replica_timer (self, CONTAINER (node, gtx_t, timer));
    if (self->lease_due_ms <= self->now_ms)
        replica_session_leases (self);
    if (self->age_due_ms <= self->now_ms)
        s_age (self);
    names_server_tick (self->names_server);
}

/* The timestamp of a step.  The timestamps of other replicas are accepted without a check, because they are
 * in the log. */
static uint64_t s_clock (const replica_t *self, const msg_t *message)
{
    uint64_t clock = self->clock;
    if (message)
        clock = hlc_seen (clock, message->clock, paxos_is_message (message->type) ? 0 : self->wall_ms);
    return hlc_next (clock, self->wall_ms);
}

/* Checks the invariants that hold between two steps. */
static void s_check (const replica_t *self)
{
    INVARIANT (self->registry.applied_slot == paxos_chosen (self->paxos));
    if (self->leading) {
        /* No later leadership has begun, as far as this replica has applied the log. */
        INVARIANT (paxos_leads (self->paxos));
        INVARIANT (epoch_compare (self->registry.barrier, self->epoch) == 0);
        return;
    }
    /* A replica that does not lead has no running transactions and no unanswered requests. */
    INVARIANT (self->transactions.count == 0 && self->timers.count == 0);
    ASSERT (self->n_questions == 0 && list_is_empty (&self->openings));
}

int replica_step (replica_t *self, const event_t *event, update_t *update)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    int rc = TXC_OK;
    self->update = update;
    if (event->now_ms > self->now_ms)
        self->now_ms = event->now_ms;
    if (event->wall_ms > self->wall_ms)
        self->wall_ms = event->wall_ms;
    update->clock = s_clock (self, event->message);
    paxos_begin (self->paxos, update, self->now_ms);
    if (self->names_server)
        names_server_begin (self->names_server, update, self->now_ms);
    switch (event->type) {
    case EVENT_START:
        self->aged_ms = self->now_ms;
        paxos_start (self->paxos);
        break;
    case EVENT_MESSAGE:
        rc = s_message (self, event->message);
        break;
    case EVENT_DURABLE:
        paxos_durable (self->paxos, event->number);
        break;
    case EVENT_TICK:
        s_tick (self);
        break;
    case EVENT_SPACE:
        self->space_low = event->low;
        paxos_space (self->paxos, event->low);
        break;
    case EVENT_RESOLVE:
        replica_resolve (self, event);
        break;
    case EVENT_DRAIN:
        self->draining = true;
        break;
    case EVENT_CHECKPOINTED:
        paxos_checkpointed (self->paxos, event->slot);
        break;
    case EVENT_TRANSFER:
        rc = paxos_transfer (self->paxos, event->replica);
        break;
    case EVENT_MEMBER_ADD:
        rc = paxos_add (self->paxos, event->member);
        break;
    case EVENT_MEMBER_REMOVE:
        rc = paxos_remove (self->paxos, event->replica);
        break;
    case EVENT_MEMBER_MOVE:
        rc = paxos_move (self->paxos, event->member);
        break;
    case EVENT_LOCK_BREAK:
        rc = replica_names_break (self, event->text);
        break;
    case EVENT_AGENT_FORGET:
        rc = replica_agent_forget (self, event->text);
        break;
    case EVENT_ACCEPT_LOG:
        rc = replica_accept_log (self);
        break;
    default:
        rc = TXC_EINVAL;
    }
    replica_questions_answer (self);
    replica_advance_cuts (self);
    paxos_end (self->paxos, event->type == EVENT_MESSAGE);
    s_check (self);
    self->clock = update->clock;
    self->update = NULL;
    return rc;
}

uint64_t replica_next_ms (const replica_t *self)
{
    uint64_t next = paxos_next_ms (self->paxos), due = heap_next_ms (&self->timers);
    if (!self->leading)
        return next;
    next = due < next ? due : next;
    due = names_server_next_ms (self->names_server);
    next = due < next ? due : next;
    due = cut_next_ms (self->cut);
    next = due < next ? due : next;
    next = self->age_due_ms < next ? self->age_due_ms : next;
    return next < self->lease_due_ms ? next : self->lease_due_ms;
}

parts_t replica_snapshot (const replica_t *self, uint64_t *slot)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    *slot = self->registry.applied_slot;
    return paxos_snapshot (self->paxos);
}
