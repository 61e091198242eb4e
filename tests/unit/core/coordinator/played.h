/* SPDX-License-Identifier: Apache-2.0 */
/*
 * played.h - a leader whose agents and application the test plays itself, message by message.
 */
#ifndef UNIT_CORE_PLAYED_H
#define UNIT_CORE_PLAYED_H

#include "base/version.h"
#include "../../test.h"

#include "base/mem.h"
#include "core/protocol/markers.h"
#include "core/protocol/quorum.h"
#include "core/coordinator/replica.h"
#include "wire/codec.h"

enum {
    A,
    B,
    RMS,
    CLIENT = 1,
    AGENT = 2,
    SPARE = 3,
    LOCK = 0x10c,
    SPARE_LOCK = 0x5ba,
    LOG_MAX = 8192,
    SENT_MAX = 64
};
enum { CLUSTER = 0xc1, KEEP_MS = 60000, PAUSE_MS = 50 };

static const char *const s_rms[RMS] = {"bank_a", "bank_b"};

static struct {
    replica_t *replica;
    replica_config_t config;
    uint64_t now_ms, session;
    entry_t log[LOG_MAX];
    unsigned log_size;
    unsigned records[REC_TYPES]; /* how many were written */
    msg_t *sent[SENT_MAX];       /* the messages of the last step */
    unsigned n_sent;
    rm_entry_t offers[RMS];
    cursor_t cursors[RMS];
    bool disk_is_slow; /* entries do not become durable by themselves */
} w;

/* --- the leader ------------------------------------------------------------------------ */

static inline void s_forget_sent (void)
{
    while (w.n_sent > 0)
        msg_destroy (&w.sent[--w.n_sent]);
}

static inline int s_step_on (event_t event)
{
    update_t update;
    uint64_t number = 0;
    update_init (&update);
    event.now_ms = event.wall_ms = w.now_ms;
    int rc = replica_step (w.replica, &event, &update);
    for (uint32_t i = 0; i < update.n_entries; i++) {
        assert_true (w.log_size < LOG_MAX);
        entry_t *entry = &w.log[w.log_size++];
        *entry = update.entries[i];
        entry->bytes = mem_alloc (entry->size + 1);
        if (entry->size)
            memcpy (entry->bytes, update.entries[i].bytes, entry->size);
        w.records[entry->kind]++;
        number = entry->number;
    }
    for (uint32_t i = 0; i < update.n_messages && w.n_sent < SENT_MAX; i++)
        w.sent[w.n_sent++] = msg_copy (&update.messages[i]);
    update_fini (&update);
    if (number && !w.disk_is_slow)
        s_step_on ((event_t){.type = EVENT_DURABLE, .number = number});
    return rc;
}

static inline int s_step (event_t event)
{
    s_forget_sent();
    return s_step_on (event);
}

static inline void s_send (uint64_t route, msg_t message)
{
    message.route = route;
    if (message.type >= MSG_TERMINATE && message.type <= MSG_DECIDED)
        message.participant.lock = LOCK;
    s_step ((event_t){.type = EVENT_MESSAGE, .message = &message});
}

/* Returns the last message of this type that the last step has sent, or NULL. */
static inline const msg_t *s_sent (msg_type_t type)
{
    for (unsigned i = w.n_sent; i-- > 0;)
        if (w.sent[i]->type == type)
            return w.sent[i];
    return NULL;
}

static inline const msg_t *s_expect (msg_type_t type)
{
    if (!s_sent (type))
        fail_msg ("no %s was sent", msg_name (type));
    return s_sent (type);
}

static inline replica_status_t s_status (void)
{
    replica_status_t status;
    replica_status (w.replica, &status);
    return status;
}

/* The messages of all ticks count as those of one step. */
static inline void s_pass (uint64_t ms)
{
    s_forget_sent();
    for (uint64_t until_ms = w.now_ms + ms; w.now_ms < until_ms;) {
        uint64_t next_ms = replica_next_ms (w.replica);
        w.now_ms = next_ms > until_ms ? until_ms : next_ms > w.now_ms ? next_ms : w.now_ms + 1;
        s_step_on ((event_t){.type = EVENT_TICK});
    }
}

static inline void s_new_replica (void)
{
    replica_destroy (&w.replica);
    w.config.seed++;
    w.replica = replica_new (&w.config);
}

static inline void s_cut_log (unsigned size)
{
    while (w.log_size > size)
        free (w.log[--w.log_size].bytes);
}

/* Starts a new leader on the first entries of the log. */
static inline void s_restore_log (unsigned size)
{
    s_cut_log (size);
    s_new_replica();
    for (unsigned i = 0; i < w.log_size; i++)
        assert_int_equal (replica_replay (w.replica, &w.log[i]), TXC_OK);
    w.now_ms++;
    s_step ((event_t){.type = EVENT_START});
}

static inline void s_restart_from_checkpoint (void)
{
    uint64_t slot;
    parts_t parts = replica_checkpoint (w.replica, &slot);
    uint8_t *bytes = mem_alloc (parts.size);
    parts_read (&parts, 0, bytes, parts.size);
    s_new_replica();
    assert_int_equal (replica_restore (w.replica, bytes, parts.size), TXC_OK);
    free (bytes);
    parts_clear (&parts);
    s_step ((event_t){.type = EVENT_START});
}

/* --- the agents ------------------------------------------------------------------------ */

static inline void s_hello (void)
{
    s_send (AGENT, (msg_t){.type = MSG_AGENT_HELLO,
                           .agent_hello = {.version = CLUSTER_VERSION,
                                           .agent = "agent",
                                           .incarnation = 1,
                                           .n_entries = RMS,
                                           .entries = w.offers}});
}

static inline void s_hello_spare (uint64_t database)
{
    rm_entry_t offer = {
        .rm = "bank_a", .up = true, .markers = true, .lock = SPARE_LOCK, .database = database};
    s_send (SPARE, (msg_t){.type = MSG_AGENT_HELLO,
                           .agent_hello = {.version = CLUSTER_VERSION,
                                           .agent = "spare",
                                           .incarnation = 2,
                                           .n_entries = 1,
                                           .entries = &offer}});
}

static inline msg_t s_about (msg_type_t type, int rm, gtrid_t gtrid)
{
    msg_t message = {
        .type = (uint8_t) type, .epoch = s_status().epoch, .gtrid = gtrid, .token = 10 + (uint64_t) rm};
    copy_text (message.rm, sizeof message.rm, s_rms[rm]);
    return message;
}

/* Sends SWEEP_REQUEST, and moves the cursor as the answer says.  count -1: the request has no markers. */
static inline const msg_t *s_request (int rm, const marker_t *markers, int count)
{
    msg_t request = s_about (MSG_SWEEP_REQUEST, rm, (gtrid_t){0});
    request.sweep_request.lock = w.offers[rm].lock;
    request.sweep_request.cursor = w.cursors[rm];
    request.sweep_request.has_markers = count >= 0;
    request.body = count > 0 ? markers_pack (markers, (size_t) count) : NULL;
    s_send (AGENT, request);
    blob_destroy (&request.body);
    if (!s_sent (MSG_SWEEP)) /* the leader has taken a higher epoch */
        return s_request (rm, markers, count);
    w.cursors[rm] = s_sent (MSG_SWEEP)->sweep.to;
    return s_sent (MSG_SWEEP);
}

static inline const msg_t *s_sweep (int rm)
{
    return s_request (rm, NULL, -1);
}

/* The database shows the marker of this transaction. */
static inline const msg_t *s_show (int rm, gtrid_t gtrid)
{
    marker_t marker = marker_of (&gtrid, 10 + (uint64_t) rm, MARKER_COMMITTED);
    return s_request (rm, &marker, 1);
}

static inline void s_accept (int rm)
{
    s_sweep (rm);
    assert_int_equal (s_request (rm, NULL, 0)->sweep.rm_state, RM_STATE_ACCEPTED);
}

static inline void s_serve (void)
{
    s_hello();
    s_accept (A);
    s_accept (B);
}

static inline unsigned s_count (const msg_t *sweep, marker_kind_t kind)
{
    unsigned count = 0;
    for (size_t i = 0; i < markers_count (sweep->body); i++)
        count += markers_at (sweep->body, i).kind == kind;
    return count;
}

static inline void s_vote (int rm, gtrid_t gtrid, vote_t vote, uint64_t lock)
{
    msg_t message = s_about (MSG_VOTE, rm, gtrid);
    message.vote.vote = (uint8_t) vote;
    message.vote.cast = message.epoch;
    message.vote.lock = lock;
    message.vote.marked = true;
    s_send (AGENT, message);
}

static inline void s_done (msg_type_t type, int rm, gtrid_t gtrid, vote_t outcome, heur_t heur)
{
    msg_t message = s_about (type, rm, gtrid);
    message.phase2_done.outcome = (uint8_t) outcome;
    message.phase2_done.heur = (uint8_t) heur;
    message.phase2_done.lock = LOCK;
    message.phase2_done.marked = true;
    s_send (type == MSG_ENLISTED_DONE ? CLIENT : AGENT, message);
}

/* Asks about a prepared branch.  Returns TXC_OK, TXC_ROLLED_BACK, or the code of INQUIRY_PENDING. */
static inline int s_inquire (int rm, gtrid_t gtrid, uint64_t swept_slot)
{
    msg_t message = s_about (MSG_INQUIRY, rm, gtrid);
    message.inquiry.swept_slot = swept_slot;
    s_send (AGENT, message);
    if (s_sent (MSG_PHASE2_COMMIT))
        return TXC_OK;
    return s_sent (MSG_PHASE2_ROLLBACK) ? TXC_ROLLED_BACK
                                        : s_expect (MSG_INQUIRY_PENDING)->inquiry_pending.code;
}

/* --- the application ------------------------------------------------------------------- */

static inline void s_open (void)
{
    s_send (CLIENT, (msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = test_random() | 1});
    w.session = s_expect (MSG_SESSION_OPENED)->session_opened.session;
}

static inline void s_close (void)
{
    s_send (CLIENT,
            (msg_t){.type = MSG_SESSION_CLOSE, .session_close = {.session = w.session, .cluster = CLUSTER}});
}

static inline const msg_t *s_keep_alive (uint64_t session, uint64_t low)
{
    s_send (CLIENT,
            (msg_t){.type = MSG_SESSION_KEEPALIVE,
                    .session_keepalive = {.session = session, .cluster = CLUSTER, .low = low, .probe = 77}});
    return s_expect (MSG_SESSION_ALIVE);
}

static inline gtrid_t s_gtrid (uint64_t n)
{
    return (gtrid_t){CLUSTER, w.session, n, MODE_2PC, false};
}

/* Sends COMMIT or ROLLBACK for two branches that are like the model. */
static inline void s_ask (msg_type_t type, gtrid_t gtrid, branch_ref_t model)
{
    branch_ref_t branches[RMS] = {model, model};
    for (int rm = 0; rm < RMS; rm++) {
        copy_text (branches[rm].rm, sizeof branches[rm].rm, s_rms[rm]);
        branches[rm].token = 10 + (uint64_t) rm;
    }
    msg_t message = {.type = (uint8_t) type, .gtrid = gtrid};
    if (type == MSG_COMMIT) {
        message.commit.branches = branches;
        message.commit.n_branches = RMS;
        message.commit.timeout_ms = 5000;
    } else {
        message.rollback.branches = branches;
        message.rollback.n_branches = RMS;
    }
    s_send (CLIENT, message);
}

static inline branch_ref_t s_yes (bool owned)
{
    return (branch_ref_t){.vote = VOTE_YES,
                          .vote_epoch = s_status().epoch,
                          .lock = LOCK,
                          .marked = true,
                          .with_library = owned,
                          .count = !owned};
}

static inline gtrid_t s_decide (uint64_t n)
{
    s_ask (MSG_COMMIT, s_gtrid (n), s_yes (false));
    s_expect (MSG_PHASE2_COMMIT);
    return s_gtrid (n);
}

static inline gtrid_t s_commit (uint64_t n)
{
    gtrid_t gtrid = s_decide (n);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_NONE);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_YES, HEUR_NONE);
    assert_int_equal (s_expect (MSG_OUTCOME)->outcome.code, TXC_OK);
    return gtrid;
}

static inline int s_outcome (gtrid_t gtrid)
{
    s_send (CLIENT, (msg_t){.type = MSG_OUTCOME_QUERY, .gtrid = gtrid});
    return s_expect (MSG_OUTCOME)->outcome.code;
}

static inline int s_resolve (gtrid_t gtrid, vote_t vote)
{
    s_step ((event_t){.type = EVENT_RESOLVE, .gtrid = gtrid, .vote = (uint8_t) vote, .route = 9});
    for (unsigned i = 0; i < w.n_sent; i++)
        if (w.sent[i]->route == 9)
            return w.sent[i]->outcome.code;
    return TXC_PENDING;
}

/* An operator accepts the database that this agent has reached as bank_a. */
static inline int s_consent (const char *agent)
{
    return s_step ((event_t){.type = EVENT_ACCEPT_DATABASE, .rm = "bank_a", .text = agent});
}

/* Lets the history forget every transaction so far. */
static inline void s_forget (void)
{
    s_close();
    s_pass (2 * KEEP_MS);
    assert_int_equal (s_status().history, 0);
    s_open();
}

static inline int s_setup (void **state)
{
    (void) state;
    memset (&w, 0, sizeof w);
    w.config = (replica_config_t){.id = 1,
                                  .new_cluster = CLUSTER,
                                  .codec = &record_codec,
                                  .keep_ms = KEEP_MS,
                                  .lease_ms = 3600000,
                                  .max_unswept = 3,
                                  .snapshot_pause_ms = PAUSE_MS};
    w.now_ms = 1000;
    for (int rm = 0; rm < RMS; rm++) {
        w.offers[rm] = (rm_entry_t){.up = true, .markers = true, .lock = LOCK, .database = 1 + (uint64_t) rm};
        copy_text (w.offers[rm].rm, sizeof w.offers[rm].rm, s_rms[rm]);
    }
    s_restore_log (0);
    s_serve();
    s_open();
    return 0;
}

static inline int s_teardown (void **state)
{
    (void) state;
    s_forget_sent();
    s_cut_log (0);
    replica_destroy (&w.replica);
    return 0;
}

#endif
