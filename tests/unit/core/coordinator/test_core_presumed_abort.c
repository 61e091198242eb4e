/* SPDX-License-Identifier: Apache-2.0 */
/* The meaning of a missing outcome, in each situation of the log and with each kind of evidence. */
#include "played.h"

#include "core/coordinator/protocols/presumed_abort.h"

/* --- situations: each returns a transaction of which the log has no outcome -------------- */

static gtrid_t s_running (void)
{
    return s_gtrid (1);
}

static gtrid_t s_of_other_cluster (void)
{
    gtrid_t gtrid = s_gtrid (1);
    gtrid.cluster++;
    return gtrid;
}

static gtrid_t s_never_opened (void)
{
    gtrid_t gtrid = s_gtrid (1);
    gtrid.session++;
    return gtrid;
}

static gtrid_t s_forgotten (void)
{
    gtrid_t gtrid = s_commit (1);
    s_forget();
    return gtrid;
}

static gtrid_t s_lost (void)
{
    unsigned copy = w.log_size;
    gtrid_t gtrid = s_commit (1);
    s_sweep (A);
    s_restore_log (copy);
    s_hello();
    assert_int_equal (s_sweep (A)->sweep.rm_state, RM_STATE_REJECTED);
    assert_int_equal (s_step ((event_t){.type = EVENT_ACCEPT_LOG}), TXC_OK);
    s_serve();
    return gtrid;
}

static gtrid_t s_below_low_water (void)
{
    s_keep_alive (w.session, 2);
    return s_gtrid (1);
}

static gtrid_t s_closed (void)
{
    s_close();
    return s_gtrid (1);
}

static gtrid_t s_running_unchecked (void)
{
    s_restore_log (w.log_size);
    return s_gtrid (1);
}

static gtrid_t s_closed_unchecked (void)
{
    s_close();
    return s_running_unchecked();
}

/* --- the table --------------------------------------------------------------------------- */

enum { SWEPT = 1, YOUNG = 2, NO_PARTICIPANTS = 4, CANNOT_COMMIT = 8, EVIDENCE_SETS = 16 };

typedef struct row {
    const char *name;
    gtrid_t (*situation) (void);
    uint8_t mode;
    unsigned with,
        without; /* the row holds for all evidence that has the first facts, and lacks the others */
    absence_t expected;
} row_t;

#define ROW(situation, mode, with, without, expected)                                                        \
    {                                                                                                        \
#situation " " #mode " with " #with, s_##situation, MODE_##mode, with, without, ABSENCE_##expected   \
    }

static row_t s_rows[] = {
    ROW (of_other_cluster, 2PC, 0, 0, FOREIGN),
    ROW (never_opened, 2PC, 0, 0, FOREIGN),
    ROW (forgotten, 2PC, 0, SWEPT, FORGOTTEN),
    ROW (forgotten, 2PC, SWEPT, 0, ABORTED),
    ROW (forgotten, 3PC, 0, SWEPT, FORGOTTEN),
    ROW (forgotten, 3PC, SWEPT, NO_PARTICIPANTS | CANNOT_COMMIT, UNREPORTED),
    ROW (lost, 2PC, 0, YOUNG, LOST),
    ROW (lost, 2PC, YOUNG, 0, ABORTED),
    ROW (lost, 3PC, 0, YOUNG, LOST),
    ROW (running, 2PC, 0, CANNOT_COMMIT, OPEN),
    ROW (running, 2PC, CANNOT_COMMIT, 0, ABORTED),
    ROW (running, 3PC, 0, NO_PARTICIPANTS | CANNOT_COMMIT, PARTICIPANTS_DECIDE),
    ROW (running, 3PC, NO_PARTICIPANTS, CANNOT_COMMIT, OPEN),
    ROW (running, 3PC, CANNOT_COMMIT, 0, ABORTED),
    ROW (below_low_water, 2PC, 0, 0, ABORTED),
    ROW (below_low_water, 3PC, 0, NO_PARTICIPANTS | CANNOT_COMMIT, UNREPORTED),
    ROW (below_low_water, 3PC, NO_PARTICIPANTS, 0, ABORTED),
    ROW (below_low_water, 3PC, CANNOT_COMMIT, 0, ABORTED),
    ROW (closed, 2PC, 0, 0, ABORTED),
    ROW (closed, 3PC, 0, NO_PARTICIPANTS | CANNOT_COMMIT, PARTICIPANTS_DECIDE),
    ROW (running_unchecked, 2PC, 0, CANNOT_COMMIT, OPEN),
    ROW (running_unchecked, 2PC, CANNOT_COMMIT, YOUNG, UNCHECKED),
    ROW (closed_unchecked, 2PC, 0, YOUNG, UNCHECKED),
    ROW (closed_unchecked, 2PC, YOUNG, 0, ABORTED),
};

static void the_row_holds (void **state)
{
    const row_t *row = *state;
    gtrid_t gtrid = row->situation();
    gtrid.mode = row->mode;
    const leadership_t *leadership = replica_parts (w.replica).leadership;
    decision_t decision;
    assert_false (state_recall (leadership->state, &gtrid, &decision));
    for (unsigned facts = 0; facts < EVIDENCE_SETS; facts++) {
        if ((facts & (row->with | row->without)) != row->with)
            continue;
        evidence_t evidence = {.is_swept = facts & SWEPT,
                               .is_young = facts & YOUNG,
                               .has_no_participants = facts & NO_PARTICIPANTS,
                               .cannot_commit = facts & CANNOT_COMMIT};
        assert_int_equal (presumed_abort_meaning (leadership, &gtrid, evidence), row->expected);
    }
}

int main (void)
{
    struct CMUnitTest tests[sizeof s_rows / sizeof *s_rows];
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++)
        tests[i] = (struct CMUnitTest){s_rows[i].name, the_row_holds, s_setup, s_teardown, &s_rows[i]};
    return cmocka_run_group_tests (tests, NULL, NULL);
}
