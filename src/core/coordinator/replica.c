/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/replica.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/tables/log_trust.h"
#include "core/protocol/hlc.h"
#include "core/coordinator/context.h"
#include "core/coordinator/dispatch.h"
#include "core/coordinator/relay.h"
#include "core/coordinator/handlers/operator.h"
#include "core/coordinator/handlers/snapshot.h"
#include "core/coordinator/handlers/hello.h"
#include "core/coordinator/handlers/replicated.h"
#include "core/coordinator/handlers/settle.h"
#include "core/coordinator/handlers/votes.h"
#include "core/coordinator/leadership.h"
#include "core/coordinator/tables/abandoned.h"
#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/barriers.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/read_index.h"
#include "core/coordinator/tables/sessions.h"
#include "base/heap.h"

#define REPLICA_MAGIC 0x7c03e911u

struct replica {
    uint32_t magic;
    replica_context_t context;
    state_t state;
    agents_t *agents;
    snapshots_t *snapshots;   /* outlives a leadership for the sake of its counters */
    leadership_t *leadership; /* NULL until the barrier of this replica's own epoch is applied */
    uint64_t clock;           /* the hybrid timestamp between two steps */
    uint64_t aged_ms;         /* when the last Age record was applied, or this replica started */
    uint64_t age_due_ms;      /* when the leader proposes the next Age record */
};

static paxos_t *s_paxos_new (replica_t *self);

static bool s_lock_counts (void *arg, uint32_t rm, uint64_t lock)
{
    const replica_t *self = arg;
    return databases_accepts_lock (self->leadership->databases, self->state.rms[rm - 1].rm, lock);
}

static void s_apply_defaults (replica_config_t *settings)
{
    REPLICA_SETTINGS (SETTING_DEFAULT)
    if (!settings->max_history)
        settings->max_history = 10000000;
    if (!settings->max_unswept)
        settings->max_unswept = 100000;
    if (!settings->checkpoint_chunk)
        settings->checkpoint_chunk = 256 << 10;
    if (!settings->heartbeat_ms)
        settings->heartbeat_ms = settings->election_ms / 3 < 50 ? settings->election_ms / 3 : 50;
    if (!settings->max_outcomes)
        settings->max_outcomes = 1000000;
    if (!settings->retry_ms)
        settings->retry_ms = 100;
    if (!settings->retry_max_ms)
        settings->retry_max_ms = 5000;
}

replica_t *replica_new (const replica_config_t *config)
{
    ASSERT (config->codec != NULL);

    replica_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, REPLICA_MAGIC);
    self->context.config = *config;
    s_apply_defaults (&self->context.config);
    state_init (&self->state, config->codec);
    self->context.state = &self->state;
    self->agents = agents_new (&self->context);
    self->snapshots = snapshots_new (s_lock_counts, self);
    self->context.paxos = s_paxos_new (self);
    return self;
}

void replica_destroy (replica_t **self_p)
{
    replica_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    MAGIC_CHECK (self, REPLICA_MAGIC);
    leadership_destroy (&self->leadership);
    snapshots_destroy (&self->snapshots);
    agents_destroy (&self->agents);
    state_fini (&self->state);
    paxos_destroy (&self->context.paxos);
    MAGIC_CLEAR (self, REPLICA_MAGIC);
    free (self);
}

/* --- the log ----------------------------------------------------------------- */

int replica_restore (replica_t *self, const void *bytes, size_t size)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    return paxos_restore (self->context.paxos, bytes, size);
}

int replica_replay (replica_t *self, const entry_t *entry)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    return paxos_replay (self->context.paxos, entry);
}

bool replica_log_is_outdated (const replica_t *self)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    const state_t *state = &self->state;

    /* A barrier has the version of its leader's records.  Release 0.3 wrote none. */
    return state->n_barriers > 0 && state->barriers[state->n_barriers - 1].version == 0;
}

int replica_force_new_group (replica_t *self, uint64_t *cluster)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    ASSERT (self->context.config.new_cluster);
    if (!paxos_disk (self->context.paxos))
        return TXC_ENOTREADY;

    paxos_force_alone (self->context.paxos);
    *cluster = self->state.cluster;
    if (!*cluster)
        return TXC_ENOTREADY;

    state_rename (&self->state, self->context.config.new_cluster);
    return TXC_OK;
}

/* Outcomes age in steps, by the leader's monotonic clock.  So a change of the system's time has no effect.  A
 * new leader counts from the last step that it has seen. */
static void s_schedule_aging (replica_t *self, uint64_t since_ms)
{
    self->age_due_ms = since_ms + self->context.config.keep_ms / AGES + 1;
}

static void s_propose_aging (replica_t *self)
{
    const state_t *state = &self->state;
    s_schedule_aging (self, self->context.now_ms);
    databases_record_cursors (self->leadership->databases);
    if (state->history.count == 0 && state->n_closed == 0 && !kv_has_deletions (state->kv))
        return;

    rec_t *record = context_record (&self->context, REC_AGE);
    record->age.max_history = self->context.config.max_history;
    context_propose (&self->context, record, false);
}

/* Begins the leadership.  This replica has applied the barrier of its own epoch, and therefore everything
 * that earlier leaders have told anybody. */
static void s_lead (replica_t *self)
{
    INVARIANT (epoch_compare (self->state.barrier, self->context.epoch) == 0);
    s_schedule_aging (self, self->aged_ms);
    self->context.lead_slot = self->state.applied_slot;
    self->context.lead_ms = self->context.now_ms;
    self->context.version_slot = 0;
    self->leadership = leadership_new (&self->context, self->agents, self->snapshots, &dispatch_hooks);
    dispatch_start (self->leadership);
}

/* --- the hooks of the log ----------------------------------------------------- */

/* Makes sure that everything that this replica does from now on has a higher timestamp. */
static void s_advance_clock (replica_t *self, uint64_t stamp)
{
    uint64_t *clock = self->context.update ? &self->context.update->clock : &self->clock;
    if (stamp > *clock)
        *clock = stamp;
}

/* The effects of an applied record on every replica.  Those on a leader are in dispatch.c. */
static void s_applied (replica_t *self, const rec_t *record, bool valid)
{
    if (epoch_compare (record->epoch, self->state.barrier) < 0)
        return; /* a record of an older epoch is void */
    if (record->type == REC_AGE)
        self->aged_ms = self->context.now_ms;
    if (record->type != REC_BARRIER)
        return;

    paxos_superseded (self->context.paxos, record->epoch);
    bool is_own =
        paxos_leads (self->context.paxos) && epoch_compare (record->epoch, self->context.epoch) == 0;
    if (valid && is_own && !self->leadership)
        s_lead (self);
}

static bool s_on_chosen (void *arg, uint64_t slot, uint8_t kind, const uint8_t *bytes, size_t size)
{
    replica_t *self = arg;
    rec_t record;
    (void) kind;
    bool decoded = self->context.config.codec->decode (bytes, size, &record);
    ASSERT (decoded);
    const state_session_t *session;
    const outcome_t *outcome;
    bool valid = state_apply (&self->state, slot, &record, bytes, size, &session, &outcome);

    if (valid && record.type == REC_COMMIT && !outcome->commit) { /* a guard or a comparison has failed */
        record.type = REC_ABORT;
        record.abort.multi_branch = true;
        record.n_branches = 0;
    }

    s_advance_clock (self, record.clock);
    if (valid && self->context.config.applied)
        self->context.config.applied (self->context.config.applied_arg, slot, &record);

    if (self->context.update) /* a replay has no effects */
        s_applied (self, &record, valid);
    if (self->leadership)
        dispatch_record (self->leadership, slot, &record, valid, session, outcome);
    return valid;
}

static void s_on_elected (void *arg, epoch_t ballot)
{
    replica_t *self = arg;
    INVARIANT (!self->leadership && epoch_compare (ballot, self->context.epoch) > 0);
    self->context.epoch = ballot;

    if (!self->state.cluster) {
        rec_t *record = context_record (&self->context, REC_FORMAT);
        record->format.cluster = self->context.config.new_cluster;
        if (!record->format.cluster)
            record->format.cluster = mix64 (self->context.config.seed) | 1;
        context_propose (&self->context, record, true);
    }

    rec_t *barrier = context_record (&self->context, REC_BARRIER);
    barrier->barrier.number = RECORDS_VERSION;
    context_propose (&self->context, barrier, true);
}

/* Tells all clients and agents at once whom to ask if this replica fails next. */
static void s_on_members (void *arg)
{
    replica_t *self = arg;
    if (!self->leadership || !self->context.update)
        return;
    sessions_announce_members (self->leadership->sessions);
    hello_welcome_all (self->leadership);
}

/* The replica has lost the leadership, and drops all state that only a leader has. */
static void s_on_deposed (void *arg)
{
    replica_t *self = arg;
    leadership_destroy (&self->leadership);
}

/* True if a three-phase commit has a vote for this leader, or may get one, and is not decided yet. */
static bool s_has_running_votes (void *arg)
{
    const replica_t *self = arg;
    if (!self->leadership)
        return false;

    HASH_EACH (gtx_table_all (self->leadership->table), const gtx_t, gtx)
        if (gtx->gtrid.mode == MODE_3PC && (gtx->state == GTX_PREPARING || gtx->state == GTX_PRECOMMITTING))
            return true;
    return false;
}

static void s_on_save (void *arg, buffer_t *to, parts_t *parts)
{
    const replica_t *self = arg;
    state_checkpoint (&self->state, to, parts);
}

/* Loads into a new state first, so that a damaged checkpoint does not destroy the present one. */
static int s_on_load (void *arg, uint64_t slot, const void *bytes, size_t size)
{
    replica_t *self = arg;
    state_t loaded;
    ASSERT (!self->leadership); /* a leadership points into the state */
    state_init (&loaded, self->context.config.codec);

    int rc = state_restore (&loaded, bytes, size);
    if (rc == TXC_OK && loaded.applied_slot != slot)
        rc = TXC_ECORRUPT;
    if (rc) {
        state_fini (&loaded);
        return rc;
    }

    state_fini (&self->state);
    state_take_over (&self->state, &loaded);
    s_advance_clock (self, self->state.clock);
    return TXC_OK;
}

static paxos_t *s_paxos_new (replica_t *self)
{
    const replica_config_t *c = &self->context.config;
    paxos_config_t config = {
        .id = c->id,
        .seed = c->seed,
        .new_disk = c->new_disk ? c->new_disk : mix64 (c->seed) | 1,
        .format = c->new_cluster != 0,
        .n_members = c->n_members,
        .heartbeat_ms = c->heartbeat_ms,
        .election_ms = c->election_ms,
        .clock_skew = c->clock_skew,
        .keep_bytes = c->keep_bytes,
        .checkpoint_chunk = c->checkpoint_chunk,
        .codec = c->codec,
        .witnesses = &self->state.witnesses,
    };
    config.lease_ms = config.election_ms;
    memcpy (config.members, c->members, sizeof config.members);
    memcpy (config.endpoint, c->endpoint, sizeof config.endpoint);
    paxos_hooks_t hooks = {
        .arg = self,
        .chosen = s_on_chosen,
        .elected = s_on_elected,
        .deposed = s_on_deposed,
        .members = s_on_members,
        .has_fragile_work = s_has_running_votes,
        .save = s_on_save,
        .load = s_on_load,
    };
    return paxos_new (&config, &hooks);
}

/* --- events ------------------------------------------------------------------- */

/* Tells the sender which replica leads, if this is known. */
static msg_t *s_name_leader (replica_t *self, const msg_t *message)
{
    msg_t *reply = update_message (self->context.update, MSG_NOT_LEADER, message->route);
    reply->not_leader.n_members = context_members (&self->context, &reply->not_leader.members);
    reply->not_leader.replica = paxos_leader (self->context.paxos);
    reply->not_leader.answerer = self->context.config.id;
    reply->not_leader.relays = relay_is_possible (&self->context);
    return reply;
}

/* Takes a message of a client or an agent while another replica leads, or none. */
static int s_request_to_follower (replica_t *self, const msg_t *message)
{
    if (message->type == MSG_AGENT_HELLO)
        agents_note (self->agents, message);
    if (message->relay.step == RELAY_REQUESTED)
        relay_forward (&self->context, message);

    bool will_lead = paxos_leader (self->context.paxos) == self->context.config.id;
    if (!will_lead)
        s_name_leader (self, message);
    return TXC_ENOTLEADER;
}

/* Rounds begin at 1 and grow slowly.  A message with a very high round is refused: no higher round would be
 * left for the next leader. */
static bool s_is_too_high (epoch_t epoch)
{
    return epoch.round >= ROUND_MAX;
}

/* A replica can propose safely even if it no longer leads.  But its answers are correct only if no other
 * replica leads.  Without the leader's lease, a request therefore waits until a majority has confirmed the
 * leader.  Only reports, which the leader does not answer, are served at once. */
static bool s_needs_answer (msg_type_t type)
{
    switch (type) {
    case MSG_VOTE:
    case MSG_REPLICATION_REPLY:
    case MSG_PHASE2_DONE:
    case MSG_ENLISTED_DONE:
    case MSG_OUTCOME_NOTICE:
    case MSG_LOCK_WAITS:
    case MSG_PARTICIPANT_STATE:
    case MSG_PRE_DECIDED:
        return false;
    default:
        return true;
    }
}

static int s_message (replica_t *self, const msg_t *message)
{
    if (s_is_too_high (message->epoch)) {
        context_reject (&self->context, message, "its epoch leaves none above it");
        return TXC_EPROTO;
    }

    if (message->relay.step == RELAY_RETURNING)
        return relay_return (&self->context, message);

    msg_t unwrapped;
    if (message->relay.step == RELAY_FORWARDED) {
        if (!self->leadership || !relay_unwrap (message, &unwrapped))
            return TXC_ENOTLEADER; /* The sender asks again, and its follower then knows more. */
        message = &unwrapped;
    }

    if (paxos_is_message (message->type)) {
        int rc = paxos_message (self->context.paxos, message);
        if (self->leadership && message->type == MSG_PAXOS_GRANT)
            log_trust_name_witness (self->leadership->trust);
        return rc;
    }

    if (!self->leadership && !paxos_leads (self->context.paxos))
        return s_request_to_follower (self, message);
    if (message->relay.step == RELAY_PROBE) {
        s_name_leader (self, message)->relay.step = RELAY_PROBE;
        return TXC_OK;
    }
    if (!self->leadership)
        return TXC_ENOTREADY; /* The barrier is not applied yet.  The sender will ask again. */
    if (s_needs_answer (message->type) && !paxos_has_lease (self->context.paxos))
        return read_index_add (self->leadership->read_index, message);
    return dispatch_message (self->leadership, message);
}

/* Serves the requests that have waited for a majority.  Each of them can end the leadership. */
static void s_serve_confirmed (replica_t *self)
{
    for (msg_t *message; self->leadership && (message = read_index_take (self->leadership->read_index));) {
        dispatch_message (self->leadership, message);
        msg_destroy (&message);
    }
}

static void s_resolve (replica_t *self, const event_t *event)
{
    if (!self->leadership) {
        errinfo_t error;
        error_set (&error, TXC_ENOTREADY, "this replica does not lead yet");
        context_answer (&self->context, event->route, &event->gtrid, error.code, &error);
        return;
    }

    resolution_t request = {.gtrid = event->gtrid,
                            .vote = event->vote,
                            .if_undecided = event->if_undecided,
                            .text = event->text,
                            .route = event->route,
                            .branches = event->branches,
                            .n_branches = event->n_branches};
    operator_resolve (self->leadership, &request);
}

static void s_tick (replica_t *self)
{
    paxos_tick (self->context.paxos);
    if (!self->leadership)
        return;

    for (gtx_t *gtx; (gtx = gtx_table_take_due (self->leadership->table)) != NULL;)
        votes_timer (self->leadership, gtx);
    replicated_tick (self->leadership);
    abandoned_tick (self->leadership->abandoned);

    if (sessions_next_ms (self->leadership->sessions) <= self->context.now_ms)
        sessions_tick (self->leadership->sessions);
    directory_t *directory = self->leadership->directory;
    if (directory_next_ms (directory) <= self->context.now_ms && directory_review (directory))
        sessions_announce_directory (self->leadership->sessions);

    if (self->age_due_ms <= self->context.now_ms)
        s_propose_aging (self);
    kv_server_tick (self->leadership->kv_server);
}

/* The timestamp of a step.  The timestamps of other replicas are accepted without a check, because they are
 * in the log. */
static uint64_t s_clock (const replica_t *self, const msg_t *message)
{
    uint64_t clock = self->clock;
    if (message)
        clock =
            hlc_seen (clock, message->clock, paxos_is_message (message->type) ? 0 : self->context.wall_ms);
    return hlc_next (clock, self->context.wall_ms);
}

/* Checks the invariants that hold between two steps. */
static void s_check (const replica_t *self)
{
    INVARIANT (self->state.applied_slot == paxos_chosen (self->context.paxos));
    if (self->leadership) {
        /* No later leadership has begun, as far as this replica has applied the log. */
        INVARIANT (paxos_leads (self->context.paxos));
        INVARIANT (epoch_compare (self->state.barrier, self->context.epoch) == 0);
    }
}

int replica_step (replica_t *self, const event_t *event, update_t *update)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    int rc = TXC_OK;
    self->context.update = update;

    if (event->now_ms > self->context.now_ms)
        self->context.now_ms = event->now_ms;
    if (event->wall_ms > self->context.wall_ms)
        self->context.wall_ms = event->wall_ms;

    update->clock = s_clock (self, event->message);
    paxos_begin (self->context.paxos, update, self->context.now_ms);
    if (self->leadership)
        kv_server_begin (self->leadership->kv_server, update, self->context.now_ms);

    switch (event->type) {
    case EVENT_START:
        self->aged_ms = self->context.now_ms;
        paxos_start (self->context.paxos);
        break;
    case EVENT_MESSAGE:
        rc = s_message (self, event->message);
        break;
    case EVENT_DURABLE:
        paxos_durable (self->context.paxos, event->number);
        break;
    case EVENT_TICK:
        s_tick (self);
        break;
    case EVENT_SPACE:
        self->context.space_low = event->low;
        paxos_space (self->context.paxos, event->low);
        break;
    case EVENT_RESOLVE:
        s_resolve (self, event);
        break;
    case EVENT_DRAIN:
        self->context.draining = true;
        break;
    case EVENT_KEYRING:
        self->context.agent_keys = event->number;
        agents_restrict (self->agents, event->grants, event->keyring);
        if (self->leadership)
            sessions_announce_directory (self->leadership->sessions);
        break;
    case EVENT_CONNECTIONS:
        if (self->leadership)
            settle_disconnected (self->leadership, event->is_closed, event->net);
        break;
    case EVENT_CHECKPOINTED:
        paxos_checkpointed (self->context.paxos, event->slot);
        break;
    case EVENT_TRANSFER:
        rc = paxos_transfer (self->context.paxos, event->replica);
        break;
    case EVENT_MEMBER_ADD:
        rc = paxos_add (self->context.paxos, event->member);
        break;
    case EVENT_MEMBER_REMOVE:
        rc = paxos_remove (self->context.paxos, event->replica);
        break;
    case EVENT_MEMBER_MOVE:
        rc = paxos_move (self->context.paxos, event->member);
        break;
    case EVENT_LOCK_BREAK:
        rc = self->leadership ? operator_break_lock (self->leadership, event->text) : TXC_ENOTLEADER;
        break;
    case EVENT_AGENT_FORGET:
        rc = self->leadership ? operator_forget_agent (self->leadership, event->text) : TXC_ENOTLEADER;
        break;
    case EVENT_AGENT_DROP:
        agents_remove (self->agents, event->text);
        if (self->leadership)
            sessions_announce_directory (self->leadership->sessions);
        break;
    case EVENT_RM_REMOVE:
        rc = self->leadership ? databases_remove (self->leadership->databases, event->rm) : TXC_ENOTLEADER;
        break;
    case EVENT_ACCEPT_LOG:
        rc = self->leadership ? operator_accept_log (self->leadership) : TXC_ENOTLEADER;
        break;
    case EVENT_ACCEPT_DATABASE:
        rc = self->leadership ? databases_consent (self->leadership->databases, event->rm, event->text)
                              : TXC_ENOTLEADER;
        break;
    case EVENT_ACKNOWLEDGE:
        rc = self->leadership ? operator_acknowledge (self->leadership, event->number) : TXC_ENOTLEADER;
        break;
    default:
        rc = TXC_EINVAL;
    }

    s_serve_confirmed (self);
    if (self->leadership)
        snapshot_advance (self->leadership);

    paxos_end (self->context.paxos, event->type == EVENT_MESSAGE);
    relay_wrap_answers (update);
    s_check (self);
    self->clock = update->clock;
    self->context.update = NULL;
    return rc;
}

uint64_t replica_next_ms (const replica_t *self)
{
    uint64_t next = paxos_next_ms (self->context.paxos);
    if (!self->leadership)
        return next;

    next = earlier_ms (next, gtx_table_next_ms (self->leadership->table));
    next = earlier_ms (next, barriers_next_ms (self->leadership->barriers));
    next = earlier_ms (next, abandoned_next_ms (self->leadership->abandoned));
    next = earlier_ms (next, directory_next_ms (self->leadership->directory));
    next = earlier_ms (next, sessions_next_ms (self->leadership->sessions));
    next = earlier_ms (next, kv_server_next_ms (self->leadership->kv_server));
    next = earlier_ms (next, snapshots_next_ms (self->snapshots));
    return earlier_ms (next, self->age_due_ms);
}

replica_parts_t replica_parts (const replica_t *self)
{
    return (replica_parts_t){&self->context, self->agents, self->snapshots, self->leadership};
}

parts_t replica_checkpoint (const replica_t *self, uint64_t *slot)
{
    MAGIC_CHECK (self, REPLICA_MAGIC);
    *slot = self->state.applied_slot;
    return paxos_checkpoint (self->context.paxos);
}
