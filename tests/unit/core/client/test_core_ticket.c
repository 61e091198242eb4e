/* SPDX-License-Identifier: Apache-2.0 */
/* The texts of tickets and receipts, which come from other programs and so can have any content. */
#include "config.h"

#include "../../test.h"

#include "core/client/tables/ticket.h"

static const gtrid_t s_gtrid = {
    .cluster = UINT64_MAX, .session = INT64_MAX, .n = INT64_MAX, .mode = MODE_2PC};

static const char *s_text (const blob_t *blob)
{
    return (const char *) blob_data (blob);
}

static receipt_t s_largest_receipt (void)
{
    receipt_t receipt = {.gtrid = s_gtrid, .call = UINT64_MAX, .n_branches = BRANCHES_MAX};
    for (int i = 0; i < BRANCHES_MAX; i++) {
        memset (receipt.branches[i].rm, 'a', RM_NAME_MAX);
        receipt.branches[i].token = receipt.branches[i].voucher = UINT64_MAX;
    }
    return receipt;
}

static void a_ticket_keeps_its_content (void **state)
{
    (void) state;
    ticket_t ticket = {.gtrid = s_gtrid, .call = 1, .seal = 2, .left_ms = 3, .n_rms = 2, .rms = {"a", "b"}},
             back;
    blob_t *text = ticket_format (&ticket);
    assert_true (ticket_parse (s_text (text), &back) && gtrid_equal (&back.gtrid, &s_gtrid));
    assert_true (back.call == 1 && back.seal == 2 && back.left_ms == 3);
    assert_true (ticket_has_rm (&back, "b") && !ticket_has_rm (&back, "c"));
    assert_false (receipt_parse (s_text (text), &(receipt_t){0}));
    blob_destroy (&text);
}

static void repeatable_read_adds_no_word_to_a_ticket (void **state)
{
    (void) state;
    for (int is_asked = 0; is_asked <= 1; is_asked++) {
        ticket_t ticket = {.gtrid = s_gtrid, .left_ms = UINT32_MAX, .has_repeatable_read = is_asked}, back;
        blob_t *text = ticket_format (&ticket);
        assert_string_equal (strstr (s_text (text), " 0 0 "),
                             is_asked ? " 0 0 0ffffffff 0" : " 0 0 ffffffff 0");
        assert_true (ticket_parse (s_text (text), &back) && back.left_ms == UINT32_MAX);
        assert_int_equal (back.has_repeatable_read, is_asked);
        blob_destroy (&text);
    }
}

static void the_largest_receipt_with_any_error_fits_into_a_header (void **state)
{
    (void) state;
    receipt_t receipt = s_largest_receipt(), back;
    receipt.outcome = TXC_ROLLED_BACK;
    receipt.error = (errinfo_t){.code = TXC_ERM, .native = -1, .sqlstate = "40001"};
    memset (receipt.error.rm, 'a', RM_NAME_MAX);
    for (size_t i = 0; i + 1 < sizeof receipt.error.text; i++)
        receipt.error.text[i] = (char) (i % 255 + 1);
    blob_t *text = receipt_format (&receipt);
    assert_null (strpbrk (s_text (text), "\r\n"));
    assert_true (receipt_parse (s_text (text), &back));
    assert_true (back.outcome == TXC_ROLLED_BACK && back.error.code == TXC_ERM && back.error.native == -1);
    assert_string_equal (back.error.sqlstate, "40001");
    blob_destroy (&text);
}

/* A proxy may cut a long header off, which must not drop a branch. */
static void no_beginning_of_a_receipt_is_one (void **state)
{
    (void) state;
    receipt_t receipt = s_largest_receipt();
    blob_t *whole = receipt_format (&receipt);
    for (size_t size = 0; size < blob_size (whole); size++) {
        char *text = strndup (s_text (whole), size);
        assert_int_equal (receipt_parse (text, &receipt), size + 1 == blob_size (whole));
        free (text);
    }
    blob_destroy (&whole);
}

static void no_changed_byte_breaks_a_limit (void **state)
{
    (void) state;
    receipt_t receipt = s_largest_receipt();
    blob_t *whole = receipt_format (&receipt);
    for (size_t at = 0; at + 1 < blob_size (whole); at++)
        for (const char *byte = " 0f-\n"; *byte; byte++) {
            char *text = strdup (s_text (whole));
            text[at] = *byte;
            if (receipt_parse (text, &receipt))
                assert_true (receipt.n_branches == BRANCHES_MAX && *byte != '\n');
            free (text);
        }
    blob_destroy (&whole);
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (a_ticket_keeps_its_content),
        cmocka_unit_test (repeatable_read_adds_no_word_to_a_ticket),
        cmocka_unit_test (the_largest_receipt_with_any_error_fits_into_a_header),
        cmocka_unit_test (no_beginning_of_a_receipt_is_one),
        cmocka_unit_test (no_changed_byte_breaks_a_limit),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
