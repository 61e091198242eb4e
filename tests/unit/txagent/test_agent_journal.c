/*
 * test_agent_journal.c - an agent's journal on a disk that is full.
 */
#include "config.h"

#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "log/log_impl.h"
#include "txagent/jfile.h"
#include "fake_disk.h"
#include "wire/codec.h"

enum { SEGMENT = 131072 };

static const log_options_t s_options = {.segment_size = SEGMENT, .max_segments = 64, .lazy_ms = 5};

typedef struct s_fixture {
    fake_disk_t *disk;
    jfile_t *journal;
    agent_t *agent;
    update_t update;
    uint64_t slot;
} s_fixture_t;

static void s_open (s_fixture_t *f, uint64_t capacity)
{
    errinfo_t error;
    f->slot = 0;
    f->disk = fake_disk_new();
    fake_disk_set_capacity (f->disk, capacity);
    log_t *log = log_open_on (fake_disk_table (f->disk), &s_options, &error);
    if (!log)
        fail_msg ("%s", error.text);
    f->journal = jfile_new (log, &s_options);
    agent_config_t config = {.name = "agent", .incarnation = 7, .seed = 7, .codec = &journal_codec};
    f->agent = agent_new (&config);
    update_init (&f->update);
}

static void s_close (s_fixture_t *f)
{
    jfile_close (&f->journal);
    agent_destroy (&f->agent);
    update_fini (&f->update);
    fake_disk_destroy (&f->disk);
}

/* Writes an entry, and then does what the agent's loop does in each round.  The agent has no live entries. */
static void s_put (s_fixture_t *f)
{
    uint8_t bytes[100] = {0};
    struct pollfd fd = {.fd = jfile_fd (f->journal), .events = POLLIN};
    entry_t entry = {
        .kind = JOURNAL_PARTICIPANT, .slot = ++f->slot, .forced = true, .size = sizeof bytes, .bytes = bytes};
    jfile_put (f->journal, &entry);
    jfile_flush (f->journal);
    while (jfile_durable (f->journal) < f->slot)
        assert_int_equal (poll (&fd, 1, 30000), 1);
    jfile_tidy (f->journal, f->agent, &f->update);
}

/* The disk has no room for max_segments, so the journal must be compacted within the segments that it has. */
static void test_a_full_disk_is_no_reason_to_end (void **state)
{
    (void) state;
    s_fixture_t f;
    s_open (&f, 3 * SEGMENT + SEGMENT / 2);
    for (int i = 0; i < 20 * SEGMENT / 4096; i++) /* each takes a block */
        s_put (&f);
    log_stats_t stats;
    jfile_stats (f.journal, &stats);
    assert_int_equal (stats.segments, 3);
    assert_true (stats.checkpoints > 5);
    s_close (&f);
}

/* If the disk has room, the journal grows to a quarter of its limit before it is compacted. */
static void test_it_grows_where_there_is_room (void **state)
{
    (void) state;
    s_fixture_t f;
    s_open (&f, 0);
    for (int i = 0; i < 15 * SEGMENT / 4096; i++)
        s_put (&f);
    log_stats_t stats;
    jfile_stats (f.journal, &stats);
    assert_int_equal (stats.checkpoints, 0);
    s_close (&f);
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (test_a_full_disk_is_no_reason_to_end),
        cmocka_unit_test (test_it_grows_where_there_is_room),
    };
    return cmocka_run_group_tests_name ("agent journal", tests, NULL, NULL);
}
