/* SPDX-License-Identifier: Apache-2.0 */
/* Version 0.3 had the mode Paxos Commit.  These tests cover its requests, and its votes in an old log. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "../core_world.h"
#include "core/coordinator/context.h"
#include "core/paxos/values.h"
#include "wire/codec.h"

/* The header of a checkpoint, as version 0.3 wrote it.  The votes are among the values after the header. */
typedef struct header {
    uint64_t magic, disk, promised_round, state_size, values_size;
    uint32_t promised_replica, id;
} header_t;

/* Returns a record about a Paxos Commit in the world's open session. */
static rec_t s_record (const world_t *world, rec_type_t type)
{
    session_status_t session;
    replica_status_t status;
    session_status (world->session, &session);
    replica_status (world->replica, &status);
    return (rec_t){.type = (uint8_t) type,
                   .epoch = status.epoch,
                   .session = session.session,
                   .gtrid = {session.cluster, session.session, 5, MODE_REMOVED, false},
                   .rm = "bank_pg",
                   .token = 7,
                   .n_branches = 1,
                   .branches = {{.rm = "bank_pg", .token = 7, .vote = VOTE_YES}}};
}

static void s_replay (replica_t *replica, entry_form_t form, uint64_t slot, const rec_t *record)
{
    uint8_t bytes[RECORD_MAX];
    entry_t entry = {
        .form = (uint8_t) form, .slot = slot, .epoch = record->epoch, .kind = record->type, .bytes = bytes};
    entry.size = (uint32_t) record_codec.encode (record, bytes);
    assert_int_equal (replica_replay (replica, &entry), TXC_OK);
}

static void s_insert_vote (buffer_t *checkpoint, const rec_t *vote)
{
    uint8_t bytes[RECORD_MAX];
    paxos_value_t value = {.slot = 1, .ballot = vote->epoch, .kind = REC_VOTE, .bytes = bytes};
    value.size = (uint32_t) record_codec.encode (vote, bytes);
    header_t header;
    size_t added = PAXOS_VALUE_HEADER + (size_t) value.size, rest = checkpoint->size - sizeof header;
    buffer_extend (checkpoint, added);
    uint8_t *values = checkpoint->bytes + sizeof header;
    memmove (values + added, values, rest);
    paxos_value_pack (&value, values);
    memcpy (&header, checkpoint->bytes, sizeof header);
    header.values_size += added;
    memcpy (checkpoint->bytes, &header, sizeof header);
}

/* Checks a log with the world's state, the vote, and then the record `next` unless that is NULL.  The vote is
 * first an entry, and then a part of the checkpoint. */
static void s_assert_check (const world_t *world, const rec_t *vote, const rec_t *next, int expected)
{
    for (int in_checkpoint = 0; in_checkpoint < 2; in_checkpoint++) {
        uint64_t slot;
        buffer_t checkpoint = {0};
        parts_t parts = replica_checkpoint (world->replica, &slot);
        for (uint32_t i = 0; i < parts.n; i++)
            buffer_add (&checkpoint, blob_data (parts.blobs[i]), blob_size (parts.blobs[i]));
        parts_clear (&parts);
        if (in_checkpoint)
            s_insert_vote (&checkpoint, vote);
        replica_t *replica = replica_new (&replica_parts (world->replica).context->config);
        assert_int_equal (replica_restore (replica, checkpoint.bytes, checkpoint.size), TXC_OK);
        free (checkpoint.bytes);
        if (!in_checkpoint)
            s_replay (replica, ENTRY_VOTED, 0, vote);
        if (next)
            s_replay (replica, ENTRY_LEARNED, slot + 1, next);
        errinfo_t error = {0};
        char text[GTRID_MAX + 1];
        assert_int_equal (replica_check_upgrade (replica, &error), expected);
        if (expected != TXC_OK)
            assert_non_null (strstr (error.text, gtrid_format (&vote->gtrid, text)));
        replica_destroy (&replica);
    }
}

static void an_undecided_vote_is_refused (void **state)
{
    rec_t vote = s_record (*state, REC_VOTE), other = s_record (*state, REC_COMMIT);
    s_assert_check (*state, &vote, NULL, TXC_ECONFIG);
    other.gtrid.n++;
    s_assert_check (*state, &vote, &other, TXC_ECONFIG);
    vote.gtrid.session++; /* The opening of this session is not applied yet. */
    s_assert_check (*state, &vote, NULL, TXC_ECONFIG);
}

static void an_outcome_or_a_close_decides_a_vote (void **state)
{
    static const rec_type_t types[] = {REC_COMMIT, REC_ABORT, REC_SESSION_CLOSE};
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        rec_t vote = s_record (*state, REC_VOTE), next = s_record (*state, types[i]);
        s_assert_check (*state, &vote, &next, TXC_OK);
    }
}

static void a_low_water_mark_decides_the_votes_below_it (void **state)
{
    rec_t vote = s_record (*state, REC_VOTE), mark = s_record (*state, REC_LOW_WATER);
    mark.low_water.low = vote.gtrid.n;
    s_assert_check (*state, &vote, &mark, TXC_ECONFIG);
    mark.low_water.low++;
    s_assert_check (*state, &vote, &mark, TXC_OK);
}

/* Only a log whose last leader had version 0.3 is refused, because this version keeps the votes in rows. */
static void an_undecided_three_phase_commit_is_refused (void **state)
{
    const world_t *world = *state;
    for (uint64_t version = 0; version <= RECORDS_VERSION; version += RECORDS_VERSION) {
        uint64_t slot;
        parts_t parts = replica_checkpoint (world->replica, &slot);
        uint8_t *bytes = malloc (parts.size);
        parts_read (&parts, 0, bytes, parts.size);
        replica_t *replica = replica_new (&replica_parts (world->replica).context->config);
        assert_int_equal (replica_restore (replica, bytes, parts.size), TXC_OK);
        free (bytes);
        parts_clear (&parts);

        rec_t elected = s_record (world, REC_ELECTED);
        elected.epoch.round++;
        elected.gtrid.mode = MODE_3PC;
        elected.participant.number = 0x202;
        rec_t barrier = {.type = REC_BARRIER, .epoch = elected.epoch, .barrier.number = version};
        s_replay (replica, ENTRY_LEARNED, slot + 1, &barrier);
        s_replay (replica, ENTRY_LEARNED, slot + 2, &elected);
        errinfo_t error;
        assert_int_equal (replica_check_upgrade (replica, &error), version == 0 ? TXC_ECONFIG : TXC_OK);
        replica_destroy (&replica);
    }
}

static void a_commit_in_the_removed_mode_is_refused (void **state)
{
    world_t *world = *state;
    const branch_ref_t branch = {.rm = "bank_pg", .token = 7, .count = 1};
    assert_int_equal (world_commit (world, world_transfer (world)), TXC_OK);
    msg_t request = world->last[MSG_COMMIT];
    request.gtrid = s_record (world, REC_VOTE).gtrid;
    request.commit.branches = &branch;
    request.commit.n_branches = 1;
    request.route = 1;
    event_t event = {
        .type = EVENT_MESSAGE, .message = &request, .now_ms = world->now_ms, .wall_ms = world->now_ms};
    update_t update;
    update_init (&update);
    replica_step (world->replica, &event, &update);
    assert_int_equal (update.n_messages, 1);
    assert_int_equal (update.messages[0].type, MSG_OUTCOME);
    assert_int_equal (update.messages[0].outcome.code, TXC_EINVAL);
    assert_non_null (strstr (update.messages[0].error->text, "use 2pc"));
    update_fini (&update);
}

int main (void)
{
#define TEST(function) cmocka_unit_test_setup_teardown (function, world_setup, world_teardown)
    const struct CMUnitTest tests[] = {
        TEST (an_undecided_vote_is_refused),
        TEST (an_outcome_or_a_close_decides_a_vote),
        TEST (a_low_water_mark_decides_the_votes_below_it),
        TEST (an_undecided_three_phase_commit_is_refused),
        TEST (a_commit_in_the_removed_mode_is_refused),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
