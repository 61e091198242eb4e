/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outcomes.c - what it costs a replica to keep an hour of outcomes.
 *
 * usage: outcomes RATE [long|single]
 *
 * Applies the records of an hour at that many transactions a second to a registry: commits over two branches,
 * ended and passed by their session's mark; in 100 sessions that stay (long), or in one session each
 * (single). Then prints the memory that is used, and how long a snapshot, its restoration, and a question
 * take.
 */
#define _POSIX_C_SOURCE 200809L
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "core/coordinator/state/state.h"
#include "wire/codec.h"

enum { SESSIONS = 100, STEP = 256, QUESTIONS = 1000 };

static state_t s_registry;

/* Of the processor. */
static double s_ms (void)
{
    struct timespec now;
    clock_gettime (CLOCK_PROCESS_CPUTIME_ID, &now);
    return (double) now.tv_sec * 1e3 + (double) now.tv_nsec / 1e6;
}

static uint64_t s_apply (const rec_t *record)
{
    state_apply (&s_registry, s_registry.applied_slot + 1, record, "", 0, NULL, NULL);
    return s_registry.applied_slot;
}

static uint64_t s_open (uint64_t nonce)
{
    return s_apply (&(rec_t){.type = REC_SESSION_OPEN, .session_open.nonce = nonce});
}

static void s_commit (rec_t *record, uint64_t session, uint64_t n)
{
    record->type = REC_COMMIT;
    record->gtrid = (gtrid_t){7, session, n, MODE_2PC, false};
    record->branches[0].token = mix64 (session ^ n << 32);
    record->branches[1].token = ~record->branches[0].token;
    s_apply (record);
    record->type = REC_END;
    s_apply (record);
}

static void s_mark (uint64_t session, uint64_t low)
{
    s_apply (&(rec_t){.type = REC_LOW_WATER, .session = session, .low_water.low = low});
}

/* A sixtieth of the load. */
static void s_minute (rec_t *commit, uint64_t count, uint64_t *sessions, uint64_t *n)
{
    for (uint64_t i = 0; i < count; i++) {
        if (!sessions) {
            uint64_t session = s_open (s_registry.applied_slot + 1000);
            s_commit (commit, session, 1);
            s_apply (&(rec_t){.type = REC_SESSION_CLOSE, .session = session});
            continue;
        }
        if (i % SESSIONS == 0)
            ++*n;
        s_commit (commit, sessions[i % SESSIONS], *n);
        if (*n % STEP == 0)
            s_mark (sessions[i % SESSIONS], *n);
    }
    s_apply (&(rec_t){.type = REC_SWEPT, .rm = "bank_pg", .swept.slot = s_registry.applied_slot});
    s_apply (&(rec_t){.type = REC_SWEPT, .rm = "bank_my", .swept.slot = s_registry.applied_slot});
    s_apply (&(rec_t){.type = REC_AGE});
}

static void s_question (void)
{
    gtrid_t gtrid = {7, s_registry.newest / 2, 1, MODE_2PC, false};
    decision_t decision;
    double began = s_ms();
    for (int i = 0; i < QUESTIONS; i++, gtrid.session++)
        state_recall (&s_registry, &gtrid, &decision);
    printf ("question       %8.3f ms\n", (s_ms() - began) / QUESTIONS);
}

int main (int argc, char **argv)
{
    uint64_t rate = argc > 1 ? strtoull (argv[1], NULL, 10) : 1000, sessions[SESSIONS], n = 0;
    bool single = argc > 2 && strcmp (argv[2], "single") == 0;
    rec_t commit = {.n_branches = 2,
                    .branches = {{.rm = "bank_pg", .marked = true}, {.rm = "bank_my", .marked = true}}};
    state_init (&s_registry, &record_codec);
    s_apply (&(rec_t){.type = REC_FORMAT, .format.cluster = 7});
    s_apply (&(rec_t){.type = REC_AGENT, .rm = "bank_pg", .agent = {"agent", 1}});
    s_apply (&(rec_t){.type = REC_AGENT, .rm = "bank_my", .agent = {"agent", 2}});
    for (int i = 0; i < SESSIONS; i++)
        sessions[i] = s_open ((uint64_t) i + 1);
    double began = s_ms();
    for (int minute = 0; minute <= AGES; minute++)
        s_minute (&commit, rate * 60, single ? NULL : sessions, &n);
    printf ("applying       %8.3f us a transaction\n",
            (s_ms() - began) * 1e3 / (double) (rate * 60 * (AGES + 1)));
    printf ("outcomes       %8zu entries in the history, %zu in the table, %u closed sessions\n",
            s_registry.history.count, s_registry.outcomes.count, s_registry.n_closed);
    printf ("memory         %8.1f MB\n", (double) (mallinfo2().uordblks + mallinfo2().hblkhd) / 1e6);
    began = s_ms();
    buffer_t snapshot = {0};
    parts_t parts = {0};
    state_checkpoint (&s_registry, &snapshot, &parts);
    printf ("snapshot       %8.1f ms, %.1f MB\n", s_ms() - began,
            (double) (snapshot.size + parts.size) / 1e6);
    parts_read (&parts, 0, buffer_extend (&snapshot, parts.size), parts.size);
    parts_clear (&parts);
    s_question();
    state_fini (&s_registry);
    state_init (&s_registry, &record_codec);
    began = s_ms();
    int rc = state_restore (&s_registry, snapshot.bytes, snapshot.size);
    printf ("restored       %8.1f ms%s\n", s_ms() - began, rc ? ", FAILED" : "");
    free (snapshot.bytes);
    state_fini (&s_registry);
    return rc != 0;
}
