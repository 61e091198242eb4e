/* SPDX-License-Identifier: Apache-2.0 */
#include "wire_sample.h"

#include "../test.h"

/* --- values ------------------------------------------------------------------ */

uint64_t wire_sample_u64 (void)
{
    switch (test_below (4)) {
    case 0:
        return 0;
    case 1:
        return UINT64_MAX;
    default:
        return test_random() >> test_below (64);
    }
}

static uint64_t s_u64 (void)
{
    return wire_sample_u64();
}

static uint32_t s_u32 (void)
{
    return (uint32_t) wire_sample_u64();
}

static int32_t s_i32 (void)
{
    return (int32_t) s_u32();
}

static uint8_t s_below (uint32_t limit)
{
    return (uint8_t) test_below (limit);
}

static bool s_bool (void)
{
    return test_below (2);
}

static uint8_t s_vote (void)
{
    return s_below (VOTE_NO_NOT_FINAL + 1);
}

static uint8_t s_heur (void)
{
    return s_below (HEUR_HAZARD + 1);
}

static void s_letters (char *text, size_t min, size_t max, const char *letters, uint32_t n_letters)
{
    size_t size = test_below (4) == 0 ? max : min + test_below ((uint32_t) (max - min + 1));
    for (size_t i = 0; i < size; i++)
        text[i] = letters[test_below (n_letters)];
    text[size] = '\0';
}

void wire_sample_name (char *name)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789_-";
    s_letters (name, 1, RM_NAME_MAX, letters, sizeof letters - 1);
}

void wire_sample_printable (char *text, size_t max)
{
    size_t size = test_below ((uint32_t) max + 1);
    for (size_t i = 0; i < size; i++)
        text[i] = (char) (' ' + test_below ('~' - ' ' + 1));
    text[size] = '\0';
}

void wire_sample_text (char *text, size_t max)
{
    size_t size = test_below (4) == 0 ? max : test_below ((uint32_t) max + 1);
    for (size_t i = 0; i < size; i++)
        text[i] = (char) (1 + test_below (255));
    text[size] = '\0';
}

void wire_sample_gtrid (gtrid_t *gtrid)
{
    gtrid->cluster = wire_sample_u64() | 1;
    gtrid->session = wire_sample_u64() | 1;
    gtrid->n = wire_sample_u64() | 1;
    gtrid->mode = (uint8_t) (MODE_2PC + test_below (MODES));
    gtrid->recorded = test_below (2);
}

void wire_sample_epoch (epoch_t *epoch)
{
    epoch->round = wire_sample_u64() | 1;
    epoch->replica = s_u32() | 1;
}

void wire_sample_branch (branch_ref_t *branch)
{
    wire_sample_name (branch->rm);
    branch->token = wire_sample_u64();
    branch->count = s_u32();
    branch->vote = (uint8_t) test_below (VOTE_NO_NOT_FINAL + 1);
    wire_sample_epoch (&branch->vote_epoch);
    branch->lock = s_u64();
    branch->marked = s_bool();
    branch->with_library = s_bool();
    branch->voucher = s_u64();
    branch->read_only = s_bool();
}

static void s_entry (rm_entry_t *entry)
{
    static const char letters[] = "tcp://[]0123456789abcdef.:*";
    wire_sample_name (entry->rm);
    if (test_below (4))
        wire_sample_name (entry->agent);
    s_letters (entry->endpoint, 0, ENDPOINT_MAX, letters, sizeof letters - 1);
    entry->incarnation = wire_sample_u64();
    entry->up = test_below (2);
    entry->last_resource = test_below (2);
    wire_sample_text (entry->last_error, TEXT_MAX);
    entry->last_error_ms = wire_sample_u64();
    entry->markers = s_bool();
    entry->ends_sessions = s_bool();
    entry->no_snapshots = s_bool();
    wire_sample_text (entry->schema, SCHEMA_MAX);
    entry->is_mariadb = s_bool();
    entry->statement_size = (uint32_t) s_u64();
    entry->needs_prepare = s_bool();
    entry->commits_alone = s_bool();
    entry->is_held = s_bool();
    entry->age_ms = s_u64();
    wire_sample_cursor (&entry->cursor);
    entry->lock = s_u64();
    entry->database = s_u64();
    entry->foreign = s_u32();
    entry->code = s_i32();
}

/* Each field can be the only one that is set, because a cursor that is all 0 is not sent. */
void wire_sample_cursor (cursor_t *cursor)
{
    if (s_bool())
        wire_sample_epoch (&cursor->epoch);
    cursor->slot = s_u64();
    cursor->gap = s_bool();
}

void wire_sample_member (member_t *member)
{
    static const char letters[] = "tcp://[]0123456789abcdef.:*";
    member->id = s_u32() | 1;
    member->disk = wire_sample_u64();
    s_letters (member->endpoint, 0, ENDPOINT_MAX, letters, sizeof letters - 1);
}

static const errinfo_t *s_error (wire_sample_t *self)
{
    errinfo_t *error = &self->error;
    static const char letters[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ";
    if (test_below (4) == 0)
        return NULL;
    error->code = (int) s_u32();
    error->native = (int) s_u32();
    s_letters (error->constraint, 0, CONSTRAINT_MAX, letters, sizeof letters - 1);
    s_letters (error->sqlstate, 0, SQLSTATE_MAX, letters, sizeof letters - 1);
    if (test_below (2))
        wire_sample_name (error->rm);
    wire_sample_text (error->text, TEXT_MAX);
    return error;
}

static blob_t *s_body (void)
{
    static const uint32_t sizes[] = {0, 1, 100, 127, 128, 3000, 20000};
    uint32_t size = sizes[test_below (sizeof sizes / sizeof *sizes)];
    if (size == 0)
        return NULL;
    blob_t *body = blob_new (NULL, size);
    uint8_t *bytes = blob_edit (body);
    for (uint32_t i = 0; i < size; i++)
        bytes[i] = (uint8_t) test_random();
    return body;
}

static blob_t *s_items (void)
{
    blob_t *body;
    while (blob_size (body = s_body()) > KV_ITEMS_MAX)
        blob_destroy (&body);
    return body;
}

static const branch_ref_t *s_branches (wire_sample_t *self, uint32_t *n)
{
    *n = test_below (4) == 0 ? 0 : test_below (4) ? 1 + test_below (4) : BRANCHES_MAX;
    for (uint32_t i = 0; i < *n; i++)
        wire_sample_branch (&self->branches[i]);
    return *n ? self->branches : NULL;
}

static const rm_entry_t *s_entries (wire_sample_t *self, uint32_t *n)
{
    *n = test_below (4) == 0 ? 0 : 1 + test_below (RMS_MAX);
    for (uint32_t i = 0; i < *n; i++)
        s_entry (&self->entries[i]);
    return *n ? self->entries : NULL;
}

static const member_t *s_members (wire_sample_t *self, uint32_t *n)
{
    *n = test_below (4) == 0 ? 0 : 1 + test_below (REPLICAS_MAX);
    for (uint32_t i = 0; i < *n; i++)
        wire_sample_member (&self->members[i]);
    return *n ? self->members : NULL;
}

/* --- messages: the fields of each, once more and independently of src/wire -------- */

static void s_branch (msg_t *message)
{
    wire_sample_gtrid (&message->gtrid);
    wire_sample_name (message->rm);
    message->token = s_u64();
}

static void s_fill_paxos (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    m->paxos.replica = s_u32() | 1;
    m->paxos.disk = s_u64();
    m->paxos.your_disk = s_u64();
    m->paxos.cluster = s_u64();
    m->paxos.settings = s_u64();
    m->paxos.chosen_slot = s_u64();
    if (type != MSG_PAXOS_FETCH && type != MSG_PAXOS_CHOSEN && type != MSG_PAXOS_CHECKPOINT_FETCH &&
        type != MSG_PAXOS_CHECKPOINT && type != MSG_PAXOS_JOIN)
        wire_sample_epoch (&m->epoch);
    switch (type) {
    case MSG_PAXOS_PREVOTE:
        m->paxos.prevote.from = s_u64();
        break;
    case MSG_PAXOS_PREVOTED:
        m->paxos.prevoted.code = s_i32();
        wire_sample_epoch (&m->paxos.prevoted.promised);
        break;
    case MSG_PAXOS_PREPARE:
        m->paxos.prepare.from = s_u64();
        wire_sample_epoch (&m->paxos.prepare.prior);
        break;
    case MSG_PAXOS_PROMISE:
        m->paxos.promise.from = s_u64();
        m->paxos.promise.to = s_u64();
        m->paxos.promise.first = s_u64();
        m->paxos.promise.last = s_u64();
        m->paxos.promise.run = s_u64();
        m->body = s_body();
        break;
    case MSG_PAXOS_ACCEPTED:
        m->paxos.accepted.from = s_u64();
        m->paxos.accepted.to = s_u64();
        break;
    case MSG_PAXOS_HEARTBEAT:
    case MSG_PAXOS_GRANT:
        m->paxos.heartbeat.number = s_u64();
        m->paxos.heartbeat.sent_ms = s_u64();
        m->paxos.heartbeat.run = type == MSG_PAXOS_GRANT ? s_u64() : 0;
        m->paxos.heartbeat.space_low = type == MSG_PAXOS_GRANT && s_bool();
        m->paxos.heartbeat.handover_round = s_u64();
        m->paxos.heartbeat.is_stalled = type == MSG_PAXOS_GRANT && s_bool();
        break;
    case MSG_PAXOS_TRANSFER:
        m->paxos.transfer.reason = s_u32();
        break;
    case MSG_PAXOS_FETCH:
        m->paxos.fetch.from = s_u64();
        break;
    case MSG_PAXOS_CHECKPOINT:
        m->paxos.checkpoint.size = s_u64();
        m->paxos.checkpoint.digest = s_u64();
        m->body = s_body();
        /* fall through */
    case MSG_PAXOS_CHECKPOINT_FETCH:
        m->paxos.checkpoint.slot = s_u64();
        m->paxos.checkpoint.offset = s_u64();
        break;
    case MSG_PAXOS_JOIN:
        m->paxos.join.durable = s_u64();
        m->paxos.join.members = s_members (self, &m->paxos.join.n_members);
        break;
    case MSG_PAXOS_ACCEPT:
    case MSG_PAXOS_CHOSEN:
        m->body = s_body();
        break;
    default: /* REJECT, TRANSFER */
        break;
    }
}

static void s_fill_session (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    switch (type) {
    case MSG_SESSION_OPEN:
        m->session_open.nonce = s_u64();
        break;
    case MSG_SESSION_OPENED:
        wire_sample_epoch (&m->epoch);
        m->session_opened.nonce = s_u64();
        m->session_opened.session = s_u64();
        m->session_opened.cluster = s_u64();
        m->session_opened.lease_ms = s_u32();
        m->session_opened.code = s_i32();
        m->session_opened.members = s_members (self, &m->session_opened.n_members);
        break;
    case MSG_SESSION_KEEPALIVE:
        m->session_keepalive.session = s_u64();
        m->session_keepalive.cluster = s_u64();
        m->session_keepalive.low = s_u64();
        m->session_keepalive.probe = s_u64();
        m->session_keepalive.agent_keys = s_u64();
        m->session_keepalive.sent_ms = s_u64();
        wire_sample_printable (m->session_keepalive.client, CLIENT_NAME_MAX);
        break;
    case MSG_SESSION_ALIVE:
        wire_sample_epoch (&m->epoch);
        m->session_alive.session = s_u64();
        m->session_alive.cluster = s_u64();
        m->session_alive.low = s_u64();
        m->session_alive.probe = s_u64();
        m->session_alive.agent_keys = s_u64();
        m->session_alive.sent_ms = s_u64();
        m->session_alive.directory = s_u64();
        m->session_alive.lease_ms = s_u32();
        m->session_alive.code = s_i32();
        m->session_alive.members = s_members (self, &m->session_alive.n_members);
        break;
    case MSG_SESSION_CLOSE:
        m->session_close.session = s_u64();
        m->session_close.cluster = s_u64();
        break;
    case MSG_DIRECTORY_REPLY:
        wire_sample_epoch (&m->epoch);
        m->directory_reply.version = s_u64();
        m->directory_reply.entries = s_entries (self, &m->directory_reply.n_entries);
        break;
    default: /* DIRECTORY */
        break;
    }
}

/* The end of a transaction. */
static void s_fill_end (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    wire_sample_gtrid (&m->gtrid);
    switch (type) {
    case MSG_COMMIT:
        m->commit.low = s_u64();
        m->commit.timeout_ms = s_u32();
        m->commit.decision_logged = s_bool();
        m->commit.tell_client = s_bool();
        m->commit.branches = s_branches (self, &m->commit.n_branches);
        wire_sample_printable (m->commit.label, LABEL_MAX);
        m->body = s_items();
        break;
    case MSG_ROLLBACK:
        m->rollback.branches = s_branches (self, &m->rollback.n_branches);
        break;
    case MSG_NAME_NOTICE:
        wire_sample_printable (m->name_notice.label, LABEL_MAX);
        break;
    case MSG_ROLLBACK_COPY:
    case MSG_ROLLBACK_NOTICE:
        wire_sample_printable (m->rollback_notice.label, LABEL_MAX);
        m->error = s_error (self);
        break;
    case MSG_OUTCOME_QUERY:
        m->outcome_query.query = s_u64();
        m->outcome_query.multi_branch = s_bool();
        m->outcome_query.settles = s_bool();
        m->outcome_query.key = s_u64();
        m->outcome_query.principal = s_u64();
        m->outcome_query.of_call = s_bool();
        m->outcome_query.branches = s_branches (self, &m->outcome_query.n_branches);
        s_branch (m);
        break;
    case MSG_OUTCOME_NOTICE:
        m->outcome_notice.code = s_i32();
        s_branch (m);
        break;
    default: /* OUTCOME, DECISION */
        wire_sample_epoch (&m->epoch);
        m->outcome.low = s_u64();
        m->outcome.query = s_u64();
        m->outcome.code = s_i32();
        m->outcome.hurry = s_bool();
        m->outcome.has_times = s_bool();
        m->outcome.prepare_ms = s_u32();
        m->outcome.last_voter = s_u64();
        m->outcome.commit_ms = s_u32();
        m->outcome.presumed_set = s_u64();
        m->outcome.has_call_code = s_bool();
        m->outcome.call_code = s_i32();
        m->error = s_error (self);
    }
}

/* Between a client and an agent. */
static void s_fill_branch (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    s_branch (m);
    switch (type) {
    case MSG_EXEC:
        m->exec.seq = s_u32();
        m->exec.acked = s_u32();
        wire_sample_printable (m->exec.label, LABEL_MAX);
        m->exec.timeout_ms = s_u32();
        m->exec.isolation = s_below (4);
        m->exec.read_only = s_bool();
        m->exec.keeps_order = s_bool();
        m->exec.is_reminder = s_bool();
        m->exec.is_question = s_bool();
        m->exec.turn = (turn_t){s_u64(), s_u64(), s_u64()};
        m->exec.depth = s_u32();
        m->exec.last = s_bool();
        m->exec.snapshot = s_below (SNAPSHOT_TAKE_POSITION + 1);
        m->exec.incarnation = s_u64();
        m->exec.low = s_u64();
        m->body = s_body();
        break;
    case MSG_EXEC_REPLY:
        wire_sample_epoch (&m->epoch);
        m->exec_reply.seq = s_u32();
        m->exec_reply.code = s_i32();
        m->exec_reply.vote = s_vote();
        m->exec_reply.has_result = s_bool();
        m->exec_reply.marked = s_bool();
        m->exec_reply.needs_prepare = s_bool();
        m->exec_reply.lock = s_u64();
        m->exec_reply.era = s_u64();
        m->exec_reply.reserved_ms = s_u32();
        m->exec_reply.incarnation = s_u64();
        m->error = s_error (self);
        m->body = s_body();
        break;
    case MSG_BRANCH_COMMIT:
        m->branch_commit.count = s_u32();
        m->branch_commit.first = s_bool();
        break;
    case MSG_FENCE:
        wire_sample_epoch (&m->epoch);
        break;
    case MSG_BRANCH_ENDED:
    case MSG_FENCED:
        wire_sample_epoch (&m->epoch);
        m->branch_ended.code = s_i32();
        m->branch_ended.unmarked = s_bool();
        m->branch_ended.has_times = s_bool();
        m->branch_ended.prepare_ms = s_u32();
        m->branch_ended.last_voter = s_u64();
        m->branch_ended.commit_ms = s_u32();
        m->error = s_error (self);
        break;
    default: /* BRANCH_ROLLBACK */
        m->branch_rollback.keeps_settings = s_bool();
        break;
    }
}

static void s_fill_hello (wire_sample_t *self)
{
    msg_t *m = &self->message;
    wire_sample_epoch (&m->epoch);
    wire_sample_name (m->agent_hello.agent);
    m->agent_hello.incarnation = s_u64();
    m->agent_hello.cluster = s_u64();

    m->agent_hello.entries = s_entries (self, &m->agent_hello.n_entries);
    m->body = s_body();
}

/* The field `agent` of AGENT_WELCOME is not sent, because the receiver knows its own name. */
static void s_fill_welcome (wire_sample_t *self)
{
    msg_t *m = &self->message;
    wire_sample_epoch (&m->epoch);
    m->agent_welcome.incarnation = s_u64();
    m->agent_welcome.cluster = s_u64();
    m->agent_welcome.code = s_i32();
    m->error = s_error (self);
    m->agent_welcome.members = s_members (self, &m->agent_welcome.n_members);
    m->body = s_body();
}

static void s_fill_replication (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    wire_sample_epoch (&m->epoch);
    wire_sample_name (m->rm);
    if (type == MSG_REPLICATION_QUERY) {
        m->replication_query = (msg_replication_query_t){.lock = s_u64(), .number = s_u64()};
        return;
    }
    m->replication_reply.lock = s_u64();
    m->replication_reply.number = s_u64();
    m->replication_reply.code = TXC_ERMFAIL;
}

static void s_fill_sweep (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    wire_sample_epoch (&m->epoch);
    wire_sample_name (m->rm);
    m->body = s_body();
    if (type == MSG_SWEEP_REQUEST) {
        m->sweep_request.lock = s_u64();
        wire_sample_cursor (&m->sweep_request.cursor);
        m->sweep_request.has_markers = s_bool();
        m->sweep_request.outlived = s_u64();
        m->sweep_request.is_blocked = s_bool();
        m->sweep_request.verifies = s_bool();
        m->sweep_request.is_verified = s_bool();
        wire_sample_cursor (&m->sweep_request.accepted);
        return;
    }
    m->sweep.lock = s_u64();
    m->sweep.rm_state = s_below (RM_STATE_BLOCKED + 1);
    wire_sample_cursor (&m->sweep.from);
    wire_sample_cursor (&m->sweep.to);
    m->sweep.more = s_bool();
    m->sweep.era = s_u64();
    m->sweep.rival = s_u64();
    m->sweep.take_over = s_u64();
    m->sweep.is_vacant = s_bool();
    m->sweep.has_forgotten = s_bool();
    m->sweep.is_accepted = s_bool();
    m->sweep.has_markers = s_bool();
    m->error = s_error (self);
}

/* Two-phase commit. */
static void s_fill_phases (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    wire_sample_epoch (&m->epoch);
    s_branch (m);
    switch (type) {
    case MSG_PREPARE:
        m->prepare.count = s_u32();
        m->prepare.last_resource = s_bool();
        m->body = s_items();
        break;
    case MSG_VOTE:
        m->vote.vote = s_vote();
        wire_sample_epoch (&m->vote.cast);
        m->vote.marked = s_bool();
        m->vote.read_only = s_bool();
        m->vote.lock = s_u64();
        m->error = s_error (self);
        break;
    case MSG_PHASE2_COMMIT:
    case MSG_PHASE2_ROLLBACK:
        m->phase2.read_only = s_bool();
        m->phase2.marked = s_bool();
        m->phase2.tell_client = s_bool();
        m->phase2.session_closed = s_bool();
        m->phase2.hurry = s_bool();
        m->phase2.has_times = s_bool();
        m->phase2.prepare_ms = s_u32();
        m->phase2.last_voter = s_u64();
        m->phase2.is_first = s_bool();
        break;
    case MSG_PHASE2_DONE:
    case MSG_ENLISTED_DONE:
        m->phase2_done.outcome = s_vote();
        m->phase2_done.heur = s_heur();
        m->phase2_done.client_told = s_bool();
        m->phase2_done.marked = s_bool();
        m->phase2_done.presumed = s_bool();
        m->phase2_done.lock = s_u64();
        m->error = s_error (self);
        break;
    case MSG_INQUIRY:
        m->inquiry.age_ms = s_u64();
        m->inquiry.timeout_ms = s_u32();
        m->inquiry.read_only = s_bool();
        m->inquiry.finished = s_bool();
        m->inquiry.swept_slot = s_u64();
        m->inquiry.only = s_bool();
        m->inquiry.young = s_bool();
        m->inquiry.heur = s_heur();
        break;
    case MSG_INQUIRY_PENDING:
        m->inquiry_pending.code = s_i32();
        m->inquiry_pending.is_open = s_bool();
        break;
    default: /* ENDED */
        m->ended.code = s_i32();
        m->ended.heur = s_heur();
    }
}

/* Between the members of a transaction. */
static void s_fill_member (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    wire_sample_epoch (&m->epoch);
    s_branch (m);
    m->participant.vote = s_vote();
    m->participant.lock = s_u64();
    if (type != MSG_DECIDED)
        m->participant.number = s_u64();
    if (type == MSG_PARTICIPANT_STATE || type == MSG_PRE_DECIDED)
        m->participant.elected = s_u64();
    if (type == MSG_PARTICIPANT_STATE) {
        m->participant.attempt = s_u64();
        m->participant.final = s_bool();
    }
    if (type != MSG_PARTICIPANT_STATE && type != MSG_PRE_DECIDED)
        m->participant.database = s_u64();
    if (type != MSG_PRE_DECIDED)
        m->participant.branches = s_branches (self, &m->participant.n_branches);
}

static void s_party (lock_party_t *party)
{
    wire_sample_gtrid (&party->gtrid);
    party->token = s_u64();
    party->statement = s_u32();
}

static void s_fill_locks (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    wire_sample_epoch (&m->epoch);
    if (type == MSG_DEADLOCK) {
        s_branch (m);
        m->deadlock.statement = s_u32();
        m->deadlock.waits = s_bool();
        wire_sample_gtrid (&m->deadlock.other);
        return;
    }
    wire_sample_name (m->rm);
    m->lock_waits.n_waits = test_below (4) == 0 ? LOCK_WAITS_MAX : test_below (4);
    m->lock_waits.waits = m->lock_waits.n_waits ? self->waits : NULL;
    for (uint32_t i = 0; i < m->lock_waits.n_waits; i++) {
        s_party (&self->waits[i].waiter);
        s_party (&self->waits[i].blocker);
    }
}

static void s_fill_cut (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    wire_sample_epoch (&m->epoch);
    wire_sample_gtrid (&m->gtrid);
    if (type == MSG_SNAPSHOT_OPEN || type == MSG_SNAPSHOT_CLOSE) {
        m->snapshot.attempt = s_u32();
        m->snapshot.pause_ms = s_u32();
        m->snapshot.era = s_u64();
        m->snapshot.number = s_u64();
        m->snapshot.branches = s_branches (self, &m->snapshot.n_branches);
        return;
    }
    m->snapshot_reply.attempt = s_u32();
    m->snapshot_reply.code = s_i32();
    m->snapshot_reply.number = s_u64();
    m->error = s_error (self);
}

static void s_fill_names (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    if (type != MSG_KV_CHANGE && type != MSG_KV_READ)
        wire_sample_epoch (&m->epoch);
    switch (type) {
    case MSG_KV_CHANGE:
        m->kv_change.session = s_u64();
        m->kv_change.cluster = s_u64();
        m->kv_change.number = s_u64();
        m->kv_change.low = s_u64();
        m->kv_change.sent_ms = s_u64();
        m->body = s_items();
        break;
    case MSG_KV_READ:
        m->kv_read.session = s_u64();
        m->kv_read.cluster = s_u64();
        m->kv_read.number = s_u64();
        m->kv_read.sent_ms = s_u64();
        m->kv_read.after = s_u64();
        m->kv_read.what = READ_ENTRY + s_below (READ_LOCK);
        m->kv_read.keep = s_bool();
        m->kv_read.again = s_bool();
        s_letters (m->kv_read.name, 0, KV_NAME_MAX, "/!~az09", 7);
        break;
    case MSG_KV_REPLY:
        m->kv_reply.session = s_u64();
        m->kv_reply.number = s_u64();
        m->kv_reply.code = s_i32();
        m->kv_reply.position = s_u64();
        m->kv_reply.sent_ms = s_u64();
        m->kv_reply.lease_ms = s_u32();
        m->kv_reply.keep = s_bool();
        m->kv_reply.invalidated = s_u64();
        m->body = s_body();
        break;
    case MSG_KV_RENEW:
        m->kv_renew.session = s_u64();
        m->kv_renew.cluster = s_u64();
        m->kv_renew.sent_ms = s_u64();
        m->kv_renew.invalidated = s_u64();
        break;
    default: /* KV_RENEWED */
        m->kv_renewed.session = s_u64();
        m->kv_renewed.code = s_i32();
        m->kv_renewed.sent_ms = s_u64();
        m->kv_renewed.lease_ms = s_u32();
        m->kv_renewed.invalidated = s_u64();
        m->kv_renewed.drop_all = s_bool();
        m->body = s_body();
    }
}

static void s_fill (wire_sample_t *self, msg_type_t type)
{
    msg_t *m = &self->message;
    switch (type) {
    case MSG_COMMIT:
    case MSG_ROLLBACK:
    case MSG_NAME_NOTICE:
    case MSG_ROLLBACK_COPY:
    case MSG_ROLLBACK_NOTICE:
    case MSG_OUTCOME_QUERY:
    case MSG_OUTCOME_NOTICE:
    case MSG_OUTCOME:
    case MSG_DECISION:
        s_fill_end (self, type);
        break;
    case MSG_RESERVATION_NOTICE:
        strcpy (self->message.rm, "bank");
        self->message.reservation_notice = (msg_reservation_notice_t){s_u64() | 1, s_bool()};
        break;
    case MSG_EXEC:
    case MSG_EXEC_REPLY:
    case MSG_BRANCH_ROLLBACK:
    case MSG_BRANCH_COMMIT:
    case MSG_BRANCH_ENDED:
    case MSG_FENCE:
    case MSG_FENCED:
        s_fill_branch (self, type);
        break;
    case MSG_ABANDONED:
        wire_sample_epoch (&m->epoch);
        m->body = s_body();
        break;
    case MSG_AGENT_HELLO:
        s_fill_hello (self);
        break;
    case MSG_JOIN:
        s_branch (m);
        m->join.may_have_siblings = s_bool();
        m->join.part = s_u64();
        m->join.seal = s_u64();
        break;
    case MSG_JOIN_REPLY:
        s_branch (m);
        m->error = s_error (self);
        m->join_reply.code = s_i32();
        m->join_reply.part = s_u64();
        m->join_reply.proof = s_u64();
        m->join_reply.pad = s_u64();
        m->join_reply.voucher = s_u64();
        m->join_reply.waited_for_sibling = s_bool();
        break;
    case MSG_MIXED_REPORT:
        s_branch (m);
        m->mixed_report.is_hazard = s_bool();
        m->mixed_report.voucher = s_u64();
        m->error = s_error (self);
        break;
    case MSG_PRINCIPAL_QUERY:
        m->principal_query.session = s_u64();
        break;
    case MSG_PRINCIPAL_REPLY:
        m->principal_reply = (msg_principal_reply_t){s_u64(), s_u64(), s_u64()};
        break;
    case MSG_AGENT_WELCOME:
        s_fill_welcome (self);
        break;
    case MSG_SWEEP_REQUEST:
    case MSG_SWEEP:
        s_fill_sweep (self, type);
        break;
    case MSG_NOT_LEADER:
        m->not_leader.replica = s_u32();
        m->not_leader.answerer = s_u32();
        m->not_leader.relays = s_bool();
        m->not_leader.members = s_members (self, &m->not_leader.n_members);
        break;
    case MSG_PREPARE:
    case MSG_VOTE:
    case MSG_PHASE2_COMMIT:
    case MSG_PHASE2_ROLLBACK:
    case MSG_PHASE2_DONE:
    case MSG_ENLISTED_DONE:
    case MSG_INQUIRY:
    case MSG_INQUIRY_PENDING:
    case MSG_ENDED:
        s_fill_phases (self, type);
        break;
    case MSG_TERMINATE:
    case MSG_PARTICIPANT_STATE:
    case MSG_PRE_DECIDE:
    case MSG_PRE_DECIDED:
    case MSG_DECIDED:
        s_fill_member (self, type);
        break;
    case MSG_LOCK_WAITS:
    case MSG_DEADLOCK:
        s_fill_locks (self, type);
        break;
    case MSG_REPLICATION_QUERY:
    case MSG_REPLICATION_REPLY:
        s_fill_replication (self, type);
        break;
    case MSG_SNAPSHOT_OPEN:
    case MSG_SNAPSHOT_READY:
    case MSG_SNAPSHOT_CLOSE:
    case MSG_SNAPSHOT_CLOSED:
        s_fill_cut (self, type);
        break;
    case MSG_AGENT_KEYS:
    case MSG_ADMIN_REPLY:
    case MSG_ADMIN:
        m->body = s_body();
        break;
    default:
        s_fill_session (self, type);
    }
}

void wire_sample_fill (wire_sample_t *self, msg_type_t type)
{
    memset (self, 0, sizeof *self);
    msg_t *message = &self->message;
    while (strcmp (msg_name (type), "?") == 0) /* no message has this number */
        type--;
    message->type = (uint8_t) type;
    message->clock = s_u64();
    if (s_bool())
        message->relay = (relay_t){s_below (RELAY_PROBE + 1), s_u32(), s_u64(), s_u64(), s_u64()};
    if (type >= MSG_PAXOS_PREVOTE && type <= MSG_PAXOS_JOIN)
        s_fill_paxos (self, type);
    else if (type >= MSG_KV_CHANGE && type <= MSG_KV_RENEWED)
        s_fill_names (self, type);
    else
        s_fill (self, type);
}

void wire_sample_fini (wire_sample_t *self)
{
    blob_destroy (&self->message.body);
}

static void s_assert_errors_equal (const errinfo_t *a, const errinfo_t *b)
{
    assert_int_equal (a != NULL, b != NULL);
    if (!a)
        return;
    assert_int_equal (a->code, b->code);
    assert_int_equal (a->native, b->native);
    assert_string_equal (a->sqlstate, b->sqlstate);
    assert_string_equal (a->constraint, b->constraint);
    assert_string_equal (a->rm, b->rm);
    assert_string_equal (a->text, b->text);
}

static const branch_ref_t *s_branches_of (const msg_t *m, uint32_t *n)
{
    switch (m->type) {
    case MSG_COMMIT:
        *n = m->commit.n_branches;
        return m->commit.branches;
    case MSG_ROLLBACK:
        *n = m->rollback.n_branches;
        return m->rollback.branches;
    case MSG_OUTCOME_QUERY:
        *n = m->outcome_query.n_branches;
        return m->outcome_query.branches;
    case MSG_TERMINATE:
    case MSG_PARTICIPANT_STATE:
    case MSG_PRE_DECIDE:
    case MSG_DECIDED:
        *n = m->participant.n_branches;
        return m->participant.branches;
    case MSG_SNAPSHOT_OPEN:
    case MSG_SNAPSHOT_CLOSE:
        *n = m->snapshot.n_branches;
        return m->snapshot.branches;
    default:
        *n = 0;
        return NULL;
    }
}

static const rm_entry_t *s_entries_of (const msg_t *m, uint32_t *n)
{
    switch (m->type) {
    case MSG_DIRECTORY_REPLY:
        *n = m->directory_reply.n_entries;
        return m->directory_reply.entries;
    case MSG_AGENT_HELLO:
        *n = m->agent_hello.n_entries;
        return m->agent_hello.entries;
    default:
        *n = 0;
        return NULL;
    }
}

static const member_t *s_members_of (const msg_t *m, uint32_t *n)
{
    switch (m->type) {
    case MSG_SESSION_OPENED:
        *n = m->session_opened.n_members;
        return m->session_opened.members;
    case MSG_SESSION_ALIVE:
        *n = m->session_alive.n_members;
        return m->session_alive.members;
    case MSG_AGENT_WELCOME:
        *n = m->agent_welcome.n_members;
        return m->agent_welcome.members;
    case MSG_NOT_LEADER:
        *n = m->not_leader.n_members;
        return m->not_leader.members;
    case MSG_PAXOS_JOIN:
        *n = m->paxos.join.n_members;
        return m->paxos.join.members;
    default:
        *n = 0;
        return NULL;
    }
}

static void s_assert_branches_equal (const msg_t *a, const msg_t *b)
{
    uint32_t n, m;
    const branch_ref_t *x = s_branches_of (a, &n), *y = s_branches_of (b, &m);
    assert_int_equal (n, m);
    for (uint32_t i = 0; i < n; i++, x++, y++) {
        assert_string_equal (x->rm, y->rm);
        assert_true (x->lock == y->lock && x->marked == y->marked && x->with_library == y->with_library);
        assert_true (x->token == y->token && x->count == y->count && x->vote == y->vote);
        assert_true (x->voucher == y->voucher);
        assert_int_equal (epoch_compare (x->vote_epoch, y->vote_epoch), 0);
    }
}

static void s_assert_entries_equal (const msg_t *a, const msg_t *b)
{
    uint32_t n, m;
    const rm_entry_t *x = s_entries_of (a, &n), *y = s_entries_of (b, &m);
    assert_int_equal (n, m);
    for (uint32_t i = 0; i < n; i++, x++, y++) {
        assert_string_equal (x->rm, y->rm);
        assert_string_equal (x->agent, y->agent);
        assert_string_equal (x->endpoint, y->endpoint);
        assert_string_equal (x->last_error, y->last_error);
        assert_true (x->incarnation == y->incarnation && x->up == y->up &&
                     x->last_resource == y->last_resource && x->last_error_ms == y->last_error_ms);
        assert_true (x->markers == y->markers && x->ends_sessions == y->ends_sessions && x->lock == y->lock);
        assert_true (x->database == y->database && x->foreign == y->foreign && x->code == y->code);
        assert_true (x->no_snapshots == y->no_snapshots && x->is_mariadb == y->is_mariadb);
        assert_true (x->statement_size == y->statement_size);
        assert_true (x->needs_prepare == y->needs_prepare && x->age_ms == y->age_ms);
        assert_true (x->commits_alone == y->commits_alone);
        assert_true (x->is_held == y->is_held);
        assert_string_equal (x->schema, y->schema);
    }
}

static void s_assert_members_equal (const msg_t *a, const msg_t *b)
{
    uint32_t n, m;
    const member_t *x = s_members_of (a, &n), *y = s_members_of (b, &m);
    assert_int_equal (n, m);
    for (uint32_t i = 0; i < n; i++, x++, y++) {
        assert_string_equal (x->endpoint, y->endpoint);
        assert_true (x->id == y->id && x->disk == y->disk);
    }
}

static void s_assert_waits_equal (const msg_t *a, const msg_t *b)
{
    uint32_t n = a->type == MSG_LOCK_WAITS ? a->lock_waits.n_waits : 0;
    assert_int_equal (n, b->type == MSG_LOCK_WAITS ? b->lock_waits.n_waits : 0);
    if (n)
        assert_memory_equal (a->lock_waits.waits, b->lock_waits.waits, n * sizeof a->lock_waits.waits[0]);
}

void wire_sample_assert_equal (const msg_t *a, const msg_t *b)
{
    assert_int_equal (blob_size (a->body), blob_size (b->body));
    if (a->body && b->body)
        assert_memory_equal (blob_data (a->body), blob_data (b->body), blob_size (a->body));
    s_assert_errors_equal (a->error, b->error);
    s_assert_branches_equal (a, b);
    s_assert_entries_equal (a, b);
    s_assert_members_equal (a, b);
    s_assert_waits_equal (a, b);

    /* All the rest at once: nothing may have gone, and nothing may have come. */
    msg_t x, y;
    memcpy (&x, a, sizeof x); /* with its padding */
    memcpy (&y, b, sizeof y);
    msg_strip (&x);
    msg_strip (&y);
    x.route = y.route = 0;
    assert_memory_equal (&x, &y, sizeof x);
}

msg_type_t wire_sample_next (msg_type_t type)
{
    do
        type++;
    while (type < MSG_TYPES && strcmp (msg_name (type), msg_name (MSG_TYPES)) == 0);
    return type;
}

msg_type_t wire_sample_type (void)
{
    return wire_sample_next ((msg_type_t) test_below (MSG_TYPES - 1));
}
