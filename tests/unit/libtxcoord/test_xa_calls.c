/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test_xa_calls.c - an application's branch at an XA switch: its calls, and resource managers that register
 * by themselves.  test_client_script_xa.c tests the meaning of the return codes.
 */
#include "config.h"

#include <dlfcn.h>
#include <pthread.h>
#include <xa.h>

#include "libtxcoord/enlist/enlist_xa.h"
#include "scripted_xa.h"
#include "../test.h"

enum { RMID = 7, TEXT = 256 };

static scripted_xa_script_t *script;
static const struct xa_switch_t *plain, *registering;

static const txc_step_t s_name = {
    .format_id = 0x54584331, .gtrid = "txc-00000000deadbeef.4d2.1p", .bqual = "bank:0000000000000001"};

static int s_call (xa_branch_t *branch, txc_xa_call_t call)
{
    txc_step_t step = s_name;
    step.call = call;
    step.flags = call == TXC_XA_END ? TMSUCCESS : TMNOFLAGS;
    step.reply.lost = 1;
    xa_branch_call (branch, &step);
    return step.reply.lost ? XAER_RMFAIL : step.reply.native;
}

/* A branch of a script that gives XA_OK for all that is not said otherwise. */
static xa_branch_t *s_begun (const struct xa_switch_t *xa)
{
    memset (script, 0, sizeof *script);
    assert_int_equal (xa->xa_open_entry ((char[]){""}, RMID, TMNOFLAGS), XA_OK);
    xa_branch_t *branch = xa_branch_new (xa, RMID);
    assert_int_equal (s_call (branch, TXC_XA_START), XA_OK);
    return branch;
}

/* --- the calls ------------------------------------------------------------------------- */

static void each_call_reaches_its_entry_and_returns_the_raw_code (void **state)
{
    (void) state;
    xa_branch_t *branch = s_begun (plain);
    assert_int_equal (script->flags, TMNOFLAGS);
    assert_int_equal (script->xid.gtrid_length, strlen (s_name.gtrid));
    assert_int_equal (script->xid.bqual_length, strlen (s_name.bqual));
    assert_memory_equal (script->xid.data, s_name.gtrid, strlen (s_name.gtrid));
    script->end = XA_RBDEADLOCK;
    script->prepare = XAER_PROTO;
    script->commit = XA_HEURMIX;
    script->rollback = -77;
    assert_int_equal (s_call (branch, TXC_XA_END), XA_RBDEADLOCK);
    assert_int_equal (script->flags, TMSUCCESS);
    assert_int_equal (s_call (branch, TXC_XA_PREPARE), XAER_PROTO);
    assert_int_equal (s_call (branch, TXC_XA_COMMIT), XA_HEURMIX);
    assert_int_equal (s_call (branch, TXC_XA_ROLLBACK), -77);
    assert_int_equal (s_call (branch, TXC_XA_FORGET), XA_OK);
    assert_int_equal (script->forgets, 1);
    xa_branch_release (branch);
}

/* --- resource managers that register by themselves ---------------------------------------- */

static void outside_of_transactions_nothing_is_registered (void **state)
{
    (void) state;
    XID xid = {0};
    assert_int_equal (ax_reg (RMID, &xid, TMNOFLAGS), TM_OK);
    assert_int_equal (xid.formatID, -1);
    assert_int_equal (ax_reg (RMID, &xid, TMNOFLAGS), TMER_PROTO); /* it has */
    assert_int_equal (ax_reg (RMID + 1, &xid, TMNOFLAGS), TM_OK);
    assert_int_equal (ax_unreg (RMID, TMNOFLAGS), TM_OK);
    assert_int_equal (ax_unreg (RMID, TMNOFLAGS), TMER_PROTO);
    assert_int_equal (ax_unreg (RMID + 1, TMNOFLAGS), TM_OK);
    assert_int_equal (ax_reg (RMID, &xid, TMASYNC), TMER_INVAL);
    assert_int_equal (ax_reg (RMID, NULL, TMNOFLAGS), TMER_INVAL);
    assert_int_equal (ax_unreg (RMID, TMASYNC), TMER_INVAL);
}

static void no_branch_begins_while_work_outside_is_not_over (void **state)
{
    (void) state;
    XID xid;
    assert_int_equal (ax_reg (RMID, &xid, TMNOFLAGS), TM_OK);
    xa_branch_t *branch = xa_branch_new (registering, RMID), *other = xa_branch_new (registering, RMID + 1);
    assert_int_equal (s_call (branch, TXC_XA_START), XAER_OUTSIDE);
    assert_int_equal (s_call (other, TXC_XA_START), XA_OK);
    assert_int_equal (ax_unreg (RMID, TMNOFLAGS), TM_OK);
    assert_int_equal (s_call (branch, TXC_XA_START), XA_OK);
    xa_branch_release (branch);
    xa_branch_release (other);
}

static void who_registers_takes_part (void **state)
{
    (void) state;
    XID xid;
    xa_branch_t *branch = s_begun (registering);
    assert_int_equal (script->starts, 0);
    assert_int_equal (ax_reg (RMID + 1, &xid, TMNOFLAGS), TM_OK);
    assert_int_equal (xid.formatID, -1); /* another resource manager */
    assert_int_equal (ax_unreg (RMID + 1, TMNOFLAGS), TM_OK);
    assert_int_equal (ax_reg (RMID, &xid, TMNOFLAGS), TM_OK);
    assert_int_equal (xid.formatID, s_name.format_id);
    assert_memory_equal (xid.data, s_name.gtrid, strlen (s_name.gtrid));
    assert_int_equal (ax_reg (RMID, &xid, TMNOFLAGS), TMER_PROTO);
    /* A registration for a branch ends with the branch, not by ax_unreg. */
    assert_int_equal (ax_unreg (RMID, TMNOFLAGS), TMER_PROTO);
    assert_int_equal (s_call (branch, TXC_XA_END), XA_OK);
    assert_int_equal (s_call (branch, TXC_XA_PREPARE), XA_OK);
    assert_int_equal (script->ends, 1);
    assert_int_equal (script->prepares, 1);
    assert_int_equal (ax_reg (RMID, &xid, TMNOFLAGS), TM_OK);
    assert_int_equal (xid.formatID, -1); /* Work after the prepare is not part of the branch. */
    assert_int_equal (ax_unreg (RMID, TMNOFLAGS), TM_OK);
    assert_int_equal (s_call (branch, TXC_XA_COMMIT), XA_OK);
    xa_branch_release (branch);
}

/* Else its work would be outside of the transaction. */
static void who_was_started_has_registered (void **state)
{
    (void) state;
    XID xid;
    xa_branch_t *branch = s_begun (plain);
    assert_int_equal (ax_reg (RMID, &xid, TMNOFLAGS), TMER_PROTO);
    assert_int_equal (ax_unreg (RMID, TMNOFLAGS), TMER_PROTO);
    assert_int_equal (s_call (branch, TXC_XA_END), XA_OK);
    assert_int_equal (s_call (branch, TXC_XA_PREPARE), XA_OK);
    xa_branch_release (branch);
}

static void who_does_not_takes_no_part (void **state)
{
    (void) state;
    xa_branch_t *branch = s_begun (registering);
    assert_int_equal (s_call (branch, TXC_XA_END), XA_OK);
    assert_int_equal (s_call (branch, TXC_XA_PREPARE), XA_RDONLY);
    xa_branch_release (branch);
    branch = s_begun (registering);
    assert_int_equal (s_call (branch, TXC_XA_END), XA_OK);
    assert_int_equal (s_call (branch, TXC_XA_COMMIT), XA_OK);
    xa_branch_release (branch);
    branch = s_begun (registering);
    assert_int_equal (s_call (branch, TXC_XA_END), XA_OK);
    assert_int_equal (s_call (branch, TXC_XA_ROLLBACK), XA_OK);
    assert_int_equal (script->ends + script->prepares + script->commits + script->rollbacks, 0);
    xa_branch_release (branch);
}

static void a_thread_works_for_one_transaction_at_a_time (void **state)
{
    (void) state;
    xa_branch_t *first = s_begun (registering), *second = xa_branch_new (registering, RMID);
    assert_int_equal (s_call (second, TXC_XA_START), XAER_PROTO);
    xa_branch_release (first);
    assert_int_equal (s_call (second, TXC_XA_START), XA_OK);
    xa_branch_release (second);
}

static void *s_elsewhere (void *arg)
{
    assert_int_equal (s_call (arg, TXC_XA_PREPARE), XAER_RMFAIL);
    return NULL;
}

static void another_thread_cannot_end_it (void **state)
{
    (void) state;
    pthread_t thread;
    xa_branch_t *branch = s_begun (plain);
    assert_int_equal (pthread_create (&thread, NULL, s_elsewhere, branch), 0);
    pthread_join (thread, NULL);
    assert_int_equal (script->ends + script->prepares, 0);
    xa_branch_release (branch);
}

static void *s_begin_and_exit (void *arg)
{
    *(xa_branch_t **) arg = s_begun (plain);
    return NULL;
}

/* The C library gives the pthread_t of a thread that has ended to the next one. */
static void a_later_thread_is_not_taken_for_one_that_has_ended (void **state)
{
    (void) state;
    static xa_branch_t *branch; /* No other thread may free it, so it stays reachable. */
    pthread_t thread;
    assert_int_equal (pthread_create (&thread, NULL, s_begin_and_exit, &branch), 0);
    pthread_join (thread, NULL);

    assert_int_equal (pthread_create (&thread, NULL, s_elsewhere, branch), 0);
    pthread_join (thread, NULL);
    assert_int_equal (script->ends + script->prepares, 0);
}

/* --- loading -------------------------------------------------------------------------------- */

static const char *s_file;

static void what_is_no_switch_is_not_loaded (void **state)
{
    (void) state;
    char error[TEXT];
    assert_null (txc_xa_load ("/nowhere.so", "scripted_xa", error, sizeof error));
    assert_non_null (strstr (error, "/nowhere.so"));
    assert_null (txc_xa_load (s_file, "nobodys_switch", error, sizeof error));
    assert_non_null (strstr (error, "nobodys_switch"));
    assert_null (txc_xa_load (NULL, NULL, NULL, 0));
    const struct xa_switch_t *next = txc_xa_load (s_file, "scripted_xa_of_another_version", NULL, 0);
    assert_non_null (next);
    assert_int_equal (txc_tx_enlist_xa (NULL, "bank", next, RMID), TXC_EINVAL);
    assert_int_equal (txc_tx_enlist_xa (NULL, "bank", NULL, RMID), TXC_EINVAL);
}

static int s_load (void **state)
{
    (void) state;
    s_file = "tests/lib/.libs/txc_scripted_xa.so";
    char error[TEXT];
    plain = txc_xa_load (s_file, "scripted_xa", error, sizeof error);
    registering = txc_xa_load (s_file, "scripted_xa_registering", error, sizeof error);
    void *library = dlopen (s_file, RTLD_NOW);
    assert_true (plain && registering && library);
    *(void **) &script = ((scripted_xa_script_t * (*) (void) ) dlsym (library, "scripted_xa_script"))();
    return 0;
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (each_call_reaches_its_entry_and_returns_the_raw_code),
        cmocka_unit_test (outside_of_transactions_nothing_is_registered),
        cmocka_unit_test (no_branch_begins_while_work_outside_is_not_over),
        cmocka_unit_test (who_registers_takes_part),
        cmocka_unit_test (who_was_started_has_registered),
        cmocka_unit_test (who_does_not_takes_no_part),
        cmocka_unit_test (a_thread_works_for_one_transaction_at_a_time),
        cmocka_unit_test (another_thread_cannot_end_it),
        cmocka_unit_test (a_later_thread_is_not_taken_for_one_that_has_ended),
        cmocka_unit_test (what_is_no_switch_is_not_loaded),
    };
    return cmocka_run_group_tests (tests, s_load, NULL);
}
