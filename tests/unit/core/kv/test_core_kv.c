/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Entries and locks: limits, checkpoints, and the rules that the simulator's small world does not reach.
 */
#include "../../test.h"

#include <stdio.h>

#include "base/mem.h"
#include "core/kv/server.h"
#include "../core_world.h"

enum { LEASE = 1000, AGES = 2, ANNA = 7, BEN = 8, PROPOSED_MAX = 8 };

/* A leader's entries and locks, with a log that chooses every proposal at once. */
typedef struct bench {
    kv_t *kv;
    kv_server_t *server;
    update_t update;
    uint64_t now_ms, slot, numbers;
    uint32_t quota, max_kv;
    uint32_t n_proposed;
    rec_t proposed[PROPOSED_MAX];
} bench_t;

static const epoch_t s_epoch = {1, 1};

static uint64_t s_propose (void *arg, const kv_change_t *change)
{
    bench_t *self = arg;
    assert_true (self->n_proposed < PROPOSED_MAX);
    rec_t *record = &self->proposed[self->n_proposed++];
    *record = (rec_t){.type = REC_KV,
                      .session = change->session,
                      .kv = {.number = change->number, .low = change->low, .lease_ms = LEASE},
                      .quota = change->quota,
                      .max_kv = self->max_kv,
                      .n_items = (uint32_t) blob_size (change->items)};
    memcpy (record->items, blob_data (change->items), record->n_items);
    return self->slot + self->n_proposed;
}

static void s_lead (bench_t *self)
{
    kv_server_config_t config = {.epoch = s_epoch, .lease_ms = LEASE, .arg = self, .propose = s_propose};
    self->server = kv_server_new (self->kv, &config, &self->update, self->now_ms);
}

static int s_setup (void **state)
{
    bench_t *self = *state = mem_calloc (1, sizeof *self);
    self->kv = kv_new (AGES);
    self->now_ms = self->slot = 10;
    self->max_kv = 100000;
    update_init (&self->update);
    s_lead (self);
    return 0;
}

static int s_teardown (void **state)
{
    bench_t *self = *state;
    kv_server_destroy (&self->server);
    kv_destroy (&self->kv);
    update_fini (&self->update);
    free (self);
    return 0;
}

/* Delivers a message, and returns the last message sent in response, or NULL. The number of a session also
 * serves as its key. */
static const msg_t *s_send (bench_t *self, msg_t message)
{
    update_clear (&self->update);
    kv_server_begin (self->server, &self->update, self->now_ms);
    message.route = msg_kv_session (&message);
    message.grant.quota = self->quota;
    kv_server_message (self->server, &message, KV_SESSION_OPEN, TXC_OK);
    blob_destroy (&message.body);
    for (uint32_t i = 0; i < self->n_proposed; i++) {
        const rec_t *record = &self->proposed[i];
        kv_apply (self->kv, &(kv_origin_t){self->slot + i + 1, record->session, record->session}, record);
        kv_server_applied (self->server, self->slot + i + 1);
    }
    self->slot += self->n_proposed;
    self->n_proposed = 0;
    return self->update.n_messages ? &self->update.messages[self->update.n_messages - 1] : NULL;
}

static const msg_t *s_change (bench_t *self, uint64_t session, kv_item_kind_t kind, const char *name,
                              uint64_t number, size_t size)
{
    static const char data[KV_DATA_MAX];
    buffer_t items = {0};
    kv_items_add (&items, kind, name, number, data, size);
    self->numbers++;
    return s_send (self, (msg_t){.type = MSG_KV_CHANGE,
                                 .kv_change = {.session = session,
                                               .number = self->numbers,
                                               .low = self->numbers,
                                               .sent_ms = self->now_ms},
                                 .body = kv_items_finish (&items)});
}

static int s_put (bench_t *self, uint64_t session, const char *name)
{
    return s_change (self, session, KV_ITEM_ENTRY, name, VERSION_ANY, 1)->kv_reply.code;
}

static const msg_t *s_read (bench_t *self, kv_read_t what, const char *name, uint64_t after)
{
    msg_t message = {
        .type = MSG_KV_READ,
        .kv_read = {
            .session = BEN, .number = ++self->numbers, .after = after, .what = (uint8_t) what, .keep = true}};
    copy_text (message.kv_read.name, sizeof message.kv_read.name, name);
    return s_send (self, message);
}

static const msg_t *s_renew (bench_t *self, uint64_t invalidated)
{
    return s_send (
        self, (msg_t){.type = MSG_KV_RENEW,
                      .epoch = s_epoch,
                      .kv_renew = {.session = BEN, .sent_ms = self->now_ms, .invalidated = invalidated}});
}

static const char *s_name (unsigned i)
{
    static char name[32];
    snprintf (name, sizeof name, "/n/%u", i);
    return name;
}

static unsigned s_count (const msg_t *message)
{
    unsigned count = 0;
    kv_items_t items = kv_items_of (message->body);
    for (kv_item_t item; kv_items_next (&items, &item);)
        count++;
    return count;
}

/* --- limits ------------------------------------------------------------------------ */

static void a_quota_counts_the_entries_and_locks_of_one_key (void **state)
{
    bench_t *b = *state;
    b->quota = 2;
    assert_int_equal (s_put (b, ANNA, "/a"), TXC_OK);
    assert_int_equal (s_change (b, ANNA, KV_ITEM_LOCK, "/lock", 0, 0)->kv_reply.code, TXC_OK);
    assert_int_equal (s_put (b, ANNA, "/b"), TXC_ELIMIT);
    assert_int_equal (s_put (b, ANNA, "/a"), TXC_OK);
    assert_int_equal (s_put (b, BEN, "/b"), TXC_OK);
    /* Overwriting Ben's entry would move it to Anna's quota. */
    assert_int_equal (s_put (b, ANNA, "/b"), TXC_ELIMIT);
    assert_int_equal (s_put (b, BEN, "/a"), TXC_OK);
    assert_int_equal (s_put (b, ANNA, "/c"), TXC_OK);
}

static void a_change_whose_number_is_below_its_own_low_mark_is_refused (void **state)
{
    buffer_t items = {0};
    kv_items_add (&items, KV_ITEM_ENTRY, "/entry", VERSION_ANY, "x", 1);
    msg_t change = {.type = MSG_KV_CHANGE,
                    .kv_change = {.session = ANNA, .number = 1, .low = 2},
                    .body = kv_items_finish (&items)};
    assert_int_equal (s_send (*state, change)->kv_reply.code, TXC_EINVAL);
}

/* An unlock can overtake only an earlier request of its session. */
static void an_unlock_does_not_cancel_a_later_request (void **state)
{
    bench_t *b = *state;
    uint64_t later = b->numbers + 2;
    s_change (b, ANNA, KV_ITEM_UNLOCK, "/lock", later, 0);
    assert_int_equal (s_change (b, ANNA, KV_ITEM_LOCK, "/lock", 0, 0)->kv_reply.code, TXC_OK);
    assert_int_equal (b->numbers, later);
}

static void a_watch_that_is_far_behind_gets_pages (void **state)
{
    bench_t *b = *state;
    for (unsigned i = 0; i < 100; i++)
        s_change (b, ANNA, KV_ITEM_ENTRY, s_name (i), 0, KV_DATA_MAX);
    const msg_t *reply = s_read (b, READ_WATCH, "/n/", 1);
    unsigned first = s_count (reply);
    assert_in_range (first, 1, 99);
    reply = s_read (b, READ_WATCH, "/n/", reply->kv_reply.position);
    assert_int_equal (first + s_count (reply), 100);
    assert_null (s_read (b, READ_WATCH, "/n/", reply->kv_reply.position));
}

static void a_watch_before_a_forgotten_deletion_begins_again (void **state)
{
    bench_t *b = *state;
    uint64_t put = s_change (b, ANNA, KV_ITEM_ENTRY, "/a", 0, 1)->kv_reply.position;
    uint64_t deleted = s_change (b, ANNA, KV_ITEM_DELETE, "/a", put, 0)->kv_reply.position;
    for (unsigned i = 0; i <= AGES; i++) {
        assert_int_equal (s_count (s_read (b, READ_WATCH, "/", put)), 1);
        kv_age (b->kv);
    }
    assert_int_equal (s_read (b, READ_WATCH, "/", put)->kv_reply.code, TXC_FORGOTTEN);
    assert_null (s_read (b, READ_WATCH, "/", deleted));
    assert_false (kv_has_deletions (b->kv));
}

static void lists_leave_the_leader_time_for_other_work (void **state)
{
    bench_t *b = *state;
    for (unsigned i = 0; i < 100; i++)
        s_change (b, ANNA, KV_ITEM_ENTRY, s_name (i), 0, KV_DATA_MAX);
    unsigned answered = 0;
    while (s_read (b, READ_LIST, "/", 0)->kv_reply.code == TXC_OK)
        assert_true (++answered < 100);
    assert_int_equal (s_read (b, READ_WATCH, "/", 1)->kv_reply.code, TXC_EOVERLOAD);
    b->now_ms += 100;
    assert_int_equal (s_count (s_read (b, READ_LIST, "/", 0)), 100);
}

static void a_full_cache_drops_its_oldest_entry (void **state)
{
    bench_t *b = *state;
    s_change (b, BEN, KV_ITEM_CACHE, "/", 0, 0);
    s_renew (b, 0);
    unsigned kept = 0;
    while (s_read (b, READ_ENTRY, s_name (kept), 0)->kv_reply.keep)
        assert_true (++kept < 10000);
    const msg_t *told = s_renew (b, 0);
    kv_items_t items = kv_items_of (told->body);
    kv_item_t item;
    assert_true (kv_items_next (&items, &item));
    assert_string_equal (item.name, s_name (0));
    s_renew (b, told->kv_renewed.invalidated);
    assert_true (s_read (b, READ_ENTRY, s_name (kept), 0)->kv_reply.keep);
}

static void many_invalidations_empty_the_cache (void **state)
{
    bench_t *b = *state;
    s_change (b, BEN, KV_ITEM_CACHE, "/", 0, 0);
    for (unsigned i = 0; i < 100; i++)
        s_read (b, READ_ENTRY, s_name (i), 0);
    for (unsigned i = 0; i < 100; i++) /* the cache has no lease, so nothing waits for it */
        assert_int_equal (s_put (b, ANNA, s_name (i)), TXC_OK);
    assert_true (s_renew (b, 0)->kv_renewed.drop_all);
    assert_false (s_renew (b, 100)->kv_renewed.drop_all);
}

/* --- checkpoints --------------------------------------------------------------------- */

static void s_fill (bench_t *b)
{
    s_change (b, BEN, KV_ITEM_CACHE, "/", 0, 0);
    s_change (b, ANNA, KV_ITEM_EPHEMERAL, "/a", 0, 3);
    s_put (b, ANNA, "/b");
    s_change (b, ANNA, KV_ITEM_DELETE, "/b", VERSION_ANY, 0);
    uint64_t sequencer = s_change (b, ANNA, KV_ITEM_LOCK, "/lock", 0, 0)->kv_reply.position,
             number = b->numbers;
    rec_t *commit = b->proposed;
    buffer_t items = {0};
    kv_items_add (&items, KV_ITEM_GUARD, "/lock", sequencer, NULL, 0);
    *commit =
        (rec_t){.type = REC_COMMIT, .gtrid = {1, ANNA, 1, MODE_2PC, false}, .n_items = (uint32_t) items.size};
    memcpy (commit->items, items.bytes, items.size);
    free (items.bytes);
    assert_int_equal (kv_commit (b->kv, &(kv_origin_t){++b->slot, ANNA, ANNA}, commit), TXC_OK);
    s_change (b, ANNA, KV_ITEM_UNLOCK, "/lock", number, 0);
    assert_int_equal (s_change (b, BEN, KV_ITEM_LOCK_SHARED, "/lock", 1, 0)->kv_reply.code, TXC_PENDING);
    kv_age (b->kv);
}

static void a_checkpoint_has_the_fences (void **state)
{
    bench_t *b = *state;
    buffer_t saved = {0};
    s_fill (b);
    uint64_t waiting = b->numbers;
    kv_save (b->kv, &saved);
    kv_server_destroy (&b->server);
    kv_destroy (&b->kv);
    b->kv = kv_new (AGES);
    assert_true (kv_load (b->kv, saved.bytes, saved.size));
    free (saved.bytes);
    s_lead (b);
    msg_t ask = {.type = MSG_KV_READ, .kv_read = {.session = BEN, .number = waiting, .what = READ_LOCK}};
    assert_int_equal (s_send (b, ask)->kv_reply.code, TXC_PENDING);
    kv_ended (b->kv, ++b->slot, &(gtrid_t){1, ANNA, 1, MODE_2PC, false});
    assert_int_equal (s_send (b, ask)->kv_reply.code, TXC_OK);
    /* The change must wait, because a client may still cache the entry under a lease of an earlier leader. */
    assert_null (s_change (b, ANNA, KV_ITEM_ENTRY, "/c", 0, 1));
}

static bool s_loads (const buffer_t *saved, size_t size)
{
    kv_t *kv = kv_new (AGES);
    bool loads = kv_load (kv, saved->bytes, size);
    if (loads) { /* and can be used */
        kv_ended (kv, 100, &(gtrid_t){1, ANNA, 1, MODE_2PC, false});
        kv_lapse (kv, 101, ANNA);
        kv_lapse (kv, 102, BEN);
    }
    kv_destroy (&kv);
    return loads;
}

static void a_damaged_checkpoint_does_no_harm (void **state)
{
    bench_t *b = *state;
    buffer_t saved = {0};
    s_fill (b);
    kv_save (b->kv, &saved);
    unsigned refused = 0;
    for (size_t bit = 0; bit < saved.size * 8; bit++) {
        saved.bytes[bit / 8] ^= (uint8_t) (1 << bit % 8);
        refused += !s_loads (&saved, saved.size);
        saved.bytes[bit / 8] ^= (uint8_t) (1 << bit % 8);
    }
    for (size_t size = 0; size < saved.size; size++)
        s_loads (&saved, size);
    assert_true (refused > 0 && s_loads (&saved, saved.size));
    free (saved.bytes);
}

/* --- with transactions --------------------------------------------------------------- */

/* The branch is still prepared in its database, so the next holder would read the old rows. */
static void an_operators_word_does_not_pass_a_lock_on (void **state)
{
    world_t *w = *state;
    kv_item_t item = {.kind = KV_ITEM_LOCK, .name = "/lock"};
    assert_int_equal (world_code (w, (client_event_t){.op = OP_KV_CHANGE, .item = &item}), TXC_OK);
    kv_item_t guard = {
        .kind = KV_ITEM_GUARD, .name = "/lock", .number = w->last[MSG_KV_REPLY].kv_reply.position};
    uint64_t lock = w->last[MSG_KV_REPLY].kv_reply.number, tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx);
    assert_int_equal (world_code (w, (client_event_t){.op = OP_TX_ITEM, .tx = tx, .item = &guard}), TXC_OK);
    w->drop = MSG_PHASE2_COMMIT;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    assert_int_equal (world_code (w, (client_event_t){.op = OP_LOCK_RELEASE, .lock = lock}), TXC_OK);
    world_replica_event (w,
                         (event_t){.type = EVENT_RESOLVE, .gtrid = gtrid, .vote = VOTE_YES, .text = "anna"});
    assert_int_equal (world_count (w, "+END"), 1);
    assert_int_equal (world_code (w, (client_event_t){.op = OP_KV_CHANGE, .item = &item}), TXC_ELOCKED);
    w->drop = 0;
    world_pass (w, 60000);
    assert_int_equal (world_code (w, (client_event_t){.op = OP_KV_CHANGE, .item = &item}), TXC_OK);
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)
    const struct CMUnitTest tests[] = {
        TEST (a_quota_counts_the_entries_and_locks_of_one_key),
        TEST (a_change_whose_number_is_below_its_own_low_mark_is_refused),
        TEST (an_unlock_does_not_cancel_a_later_request),
        TEST (a_watch_that_is_far_behind_gets_pages),
        TEST (a_watch_before_a_forgotten_deletion_begins_again),
        TEST (lists_leave_the_leader_time_for_other_work),
        TEST (a_full_cache_drops_its_oldest_entry),
        TEST (many_invalidations_empty_the_cache),
        TEST (a_checkpoint_has_the_fences),
        TEST (a_damaged_checkpoint_does_no_harm),
        cmocka_unit_test_setup_teardown (an_operators_word_does_not_pass_a_lock_on, world_setup,
                                         world_teardown),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
