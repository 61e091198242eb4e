/* SPDX-License-Identifier: Apache-2.0 */
/* src/wire: statements with their parameters, and results. */
#include "../test.h"

#include "base/txc_codes.h"
#include "base/version.h"
#include "wire/frame.h"
#include "wire/rows.h"
#include "wire/statement.h"
#include "wire/txcoord.pb-c.h"

/* --- statements ------------------------------------------------------------- */

static void s_statement_survives_the_round_trip (void **state)
{
    (void) state;
    static const char sql[] = "UPDATE acct SET bal = bal - $1 WHERE id = $2 -- not sent";
    const value_t params[] = {
        {"5", 1, TXC_INTEGER}, {NULL, 0, TXC_TEXT}, {"", 0, TXC_JSON}, {"a\0b", 3, TXC_BYTES}};
    blob_t *blob;
    statement_list_t *list;
    assert_int_equal (statement_pack (sql, 44, 4, params, ANY_ROWS, &blob), TXC_OK);
    assert_int_equal (statement_list_unpack (blob_data (blob), blob_size (blob), &list), TXC_OK);
    blob_destroy (&blob);
    assert_string_equal (list->statements->sql, "UPDATE acct SET bal = bal - $1 WHERE id = $2");
    assert_int_equal (list->statements->size, 44);
    assert_int_equal (list->statements->n_params, 4);
    assert_string_equal (list->statements->params[0].data, "5");
    assert_null (list->statements->params[1].data);
    assert_string_equal (list->statements->params[2].data, "");
    assert_int_equal (list->statements->params[2].size, 0);
    assert_memory_equal (list->statements->params[3].data, "a\0b", 4);
    assert_int_equal (list->statements->params[3].size, 3);
    for (int i = 0; i < 4; i++)
        assert_int_equal (list->statements->params[i].type, params[i].type);
    statement_list_destroy (&list);
    assert_null (list);
}

static void s_statement_without_parameters (void **state)
{
    (void) state;
    blob_t *blob;
    statement_list_t *list;
    assert_int_equal (statement_pack ("SELECT 1", 8, 0, NULL, ANY_ROWS, &blob), TXC_OK);
    assert_int_equal (statement_list_unpack (blob_data (blob), blob_size (blob), &list), TXC_OK);
    assert_string_equal (list->statements->sql, "SELECT 1");
    assert_int_equal (list->statements->n_params, 0);
    statement_list_destroy (&list);
    blob_destroy (&blob);
}

static void s_statement_has_limits (void **state)
{
    (void) state;
    blob_t *blob;
    assert_int_equal (statement_pack ("", 0, 0, NULL, ANY_ROWS, &blob), TXC_EINVAL);
    assert_null (blob);
    assert_int_equal (statement_pack ("a\0b", 3, 0, NULL, ANY_ROWS, &blob), TXC_EINVAL);
    value_t unknown = {"5", 1, TXC_TYPE_LAST + 1};
    assert_int_equal (statement_pack ("x", 1, 1, &unknown, ANY_ROWS, &blob), TXC_EINVAL);

    char *large = malloc (STATEMENT_MAX);
    memset (large, 'x', STATEMENT_MAX);
    value_t param = {.data = large, .size = STATEMENT_MAX - 32};
    assert_int_equal (statement_pack (large, STATEMENT_MAX, 0, NULL, ANY_ROWS, &blob), TXC_OK);
    blob_destroy (&blob);
    assert_int_equal (statement_pack ("x", 1, 1, &param, ANY_ROWS, &blob), TXC_OK);
    statement_list_t *list;
    assert_int_equal (statement_list_unpack (blob_data (blob), blob_size (blob), &list), TXC_OK);
    assert_int_equal (list->statements->params[0].size, STATEMENT_MAX - 32);
    statement_list_destroy (&list);
    blob_destroy (&blob);
    param.size = SIZE_MAX;
    assert_int_equal (statement_pack ("x", 1, 1, &param, ANY_ROWS, &blob), TXC_ELIMIT);
    free (large);

    value_t *nulls = calloc (PARAMS_MAX + 1, sizeof *nulls);
    assert_int_equal (statement_pack ("x", 1, PARAMS_MAX + 1, nulls, ANY_ROWS, &blob), TXC_ELIMIT);
    assert_int_equal (statement_pack ("x", 1, PARAMS_MAX, nulls, ANY_ROWS, &blob), TXC_OK);
    assert_int_equal (statement_list_unpack (blob_data (blob), blob_size (blob), &list), TXC_OK);
    assert_int_equal (list->statements->n_params, PARAMS_MAX);
    statement_list_destroy (&list);
    blob_destroy (&blob);
    free (nulls);
}

/* The shortest statements need the most memory for their size. */
static void s_lists_are_joined_up_to_their_limit (void **state)
{
    (void) state;
    blob_t *blobs[STATEMENT_LIST_MAX + 1];
    statement_list_t *list;
    for (int i = 0; i <= STATEMENT_LIST_MAX; i++)
        assert_int_equal (statement_pack ("x", 1, 0, NULL, i % 3 - 1, &blobs[i]), TXC_OK);
    blob_t *joined = statement_list_join (STATEMENT_LIST_MAX, blobs);
    assert_int_equal (statement_list_unpack (blob_data (joined), blob_size (joined), &list), TXC_OK);
    assert_int_equal (list->n, STATEMENT_LIST_MAX);
    for (int i = 0; i < list->n; i++)
        assert_true (list->statements[i].rows == i % 3 - 1);
    statement_list_destroy (&list);
    blob_destroy (&joined);
    joined = statement_list_join (STATEMENT_LIST_MAX + 1, blobs);
    assert_int_equal (statement_list_unpack (blob_data (joined), blob_size (joined), &list), TXC_ELIMIT);
    assert_int_equal (statement_list_unpack ("", 0, &list), TXC_ECORRUPT);
    blob_destroy (&joined);
    for (int i = 0; i <= STATEMENT_LIST_MAX; i++)
        blob_destroy (&blobs[i]);
}

static int s_unpack (Txcoord__Statement *wire)
{
    uint8_t bytes[256];
    statement_list_t *list;
    Txcoord__Statements one = TXCOORD__STATEMENTS__INIT;
    one.n_statements = 1;
    one.statements = &wire;
    size_t size = txcoord__statements__pack (&one, bytes);
    assert_true (size <= sizeof bytes);
    int rc = statement_list_unpack (bytes, size, &list);
    assert_int_equal (rc == TXC_OK, list != NULL);
    statement_list_destroy (&list);
    return rc;
}

/* A size that does not match the data would make a plugin read past the end of the buffer. */
static void s_values_must_agree_with_their_sizes (void **state)
{
    (void) state;
    Txcoord__Statement wire = TXCOORD__STATEMENT__INIT;
    Txcoord__Values values = TXCOORD__VALUES__INIT;
    uint32_t sizes[] = {2, 0, 1};
    wire.sql = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *) "x"};
    wire.params = &values;
    values.sizes = sizes;
    values.n_sizes = 3;
    values.data = (ProtobufCBinaryData){.len = 3, .data = (uint8_t *) "a\0\0"};
    assert_int_equal (s_unpack (&wire), TXC_OK);
    sizes[0] = 3;
    assert_int_equal (s_unpack (&wire), TXC_ECORRUPT);
    sizes[0] = 1; /* ends without a NUL */
    sizes[2] = 2;
    assert_int_equal (s_unpack (&wire), TXC_ECORRUPT);
    sizes[0] = 2;
    sizes[2] = 0; /* data is left */
    assert_int_equal (s_unpack (&wire), TXC_ECORRUPT);
    sizes[0] = UINT32_MAX;
    sizes[2] = 4; /* their sum wraps in 32 bits */
    assert_int_equal (s_unpack (&wire), TXC_ECORRUPT);
    wire.params = NULL;
    assert_int_equal (s_unpack (&wire), TXC_OK);
    wire.rows = UINT64_MAX; /* would read as ANY_ROWS */
    assert_int_equal (s_unpack (&wire), TXC_ECORRUPT);
    wire.rows = 0;
    wire.sql.len = 0;
    assert_int_equal (s_unpack (&wire), TXC_ECORRUPT);
    wire.sql = (ProtobufCBinaryData){.len = 3, .data = (uint8_t *) "a\0b"};
    assert_int_equal (s_unpack (&wire), TXC_ECORRUPT);
}

/* --- results ------------------------------------------------------------------- */

static const char *const s_names[] = {"id", "name", "note"}, *const s_types[] = {"int4", "text", ""};

static void s_result_survives_the_round_trip (void **state)
{
    (void) state;
    rows_builder_t *builder = rows_builder_new (1 << 20);
    const char *first[] = {"1", "Ada", NULL}, *second[] = {"2", "", "a\0b"};
    const size_t first_sizes[] = {1, 3, 99}, second_sizes[] = {1, 0, 3}; /* of a NULL no size is read */
    assert_int_equal (rows_builder_columns (builder, 3, s_names, s_types), 0);
    assert_int_equal (rows_builder_row (builder, 3, first, first_sizes), 0);
    assert_int_equal (rows_builder_row (builder, 3, second, second_sizes), 0);
    rows_builder_done (builder, 2, "SELECT 2");
    blob_t *blob;
    rows_t *rows;
    assert_int_equal (rows_builder_finish (builder, &blob), TXC_OK);
    assert_int_equal (rows_read (blob_data (blob), blob_size (blob), &rows), TXC_OK);
    blob_destroy (&blob);
    rows_builder_destroy (&builder);

    size_t size;
    assert_int_equal (rows_count (rows), 2);
    assert_int_equal (rows_columns (rows), 3);
    assert_int_equal (rows_affected (rows), 2);
    assert_string_equal (rows_tag (rows), "SELECT 2");
    for (int i = 0; i < 3; i++) {
        assert_string_equal (rows_name (rows, i), s_names[i]);
        assert_string_equal (rows_type (rows, i), s_types[i]);
    }
    assert_string_equal (rows_value (rows, 0, 0, NULL), "1");
    assert_string_equal (rows_value (rows, 0, 1, &size), "Ada");
    assert_int_equal (size, 3);
    assert_null (rows_value (rows, 0, 2, &size));
    assert_int_equal (size, 0);
    assert_string_equal (rows_value (rows, 1, 1, &size), "");
    assert_int_equal (size, 0);
    assert_memory_equal (rows_value (rows, 1, 2, &size), "a\0b", 4);
    assert_int_equal (size, 3);

    assert_null (rows_value (rows, 2, 0, NULL));
    assert_null (rows_value (rows, 0, 3, NULL));
    assert_null (rows_value (rows, -1, 0, NULL));
    assert_null (rows_value (rows, 0, -1, NULL));
    assert_string_equal (rows_name (rows, 3), "");
    assert_string_equal (rows_type (rows, -1), "");
    rows_destroy (&rows);
}

static void s_result_without_columns (void **state)
{
    (void) state;
    rows_builder_t *builder = rows_builder_new (1000);
    char tag[300];
    memset (tag, 't', sizeof tag);
    tag[sizeof tag - 1] = '\0';
    rows_builder_done (builder, -1, tag);
    blob_t *blob;
    rows_t *rows;
    assert_int_equal (rows_builder_finish (builder, &blob), TXC_OK);
    assert_int_equal (rows_read (blob_data (blob), blob_size (blob), &rows), TXC_OK);
    assert_int_equal (rows_count (rows), 0);
    assert_int_equal (rows_columns (rows), 0);
    assert_int_equal (rows_affected (rows), -1);
    assert_int_equal (strlen (rows_tag (rows)), TAG_MAX);
    rows_destroy (&rows);
    blob_destroy (&blob);

    /* A result that holds nothing is still there: no bytes are no result. */
    rows_builder_done (builder, 0, NULL);
    assert_int_equal (rows_builder_finish (builder, &blob), TXC_OK);
    assert_true (blob_size (blob) > 0);
    blob_destroy (&blob);
    assert_int_equal (rows_read ("", 0, &rows), TXC_EVERSION);
    rows_builder_destroy (&builder);
}

/* PostgreSQL allows SELECT FROM without columns. The number of rows is then the whole result. */
static void s_rows_without_columns_are_counted (void **state)
{
    (void) state;
    rows_builder_t *builder = rows_builder_new (1000);
    blob_t *blob;
    rows_t *rows;
    assert_int_equal (rows_builder_columns (builder, 0, NULL, NULL), 0);
    for (int i = 0; i < 3; i++)
        assert_int_equal (rows_builder_row (builder, 0, NULL, NULL), 0);
    rows_builder_done (builder, -1, "SELECT 3");
    assert_int_equal (rows_builder_finish (builder, &blob), TXC_OK);
    assert_int_equal (rows_read (blob_data (blob), blob_size (blob), &rows), TXC_OK);
    assert_int_equal (rows_count (rows), 3);
    assert_int_equal (rows_columns (rows), 0);
    assert_null (rows_value (rows, 0, 0, NULL));
    rows_destroy (&rows);
    blob_destroy (&blob);
    int rc = 0;
    for (int i = 0; i < 1000 && rc == 0; i++)
        rc = rows_builder_row (builder, 0, NULL, NULL);
    assert_int_equal (rc, TXC_ELIMIT);
    rows_builder_destroy (&builder);
}

static void s_result_keeps_to_its_limit (void **state)
{
    (void) state;
    enum { LIMIT = 10000 };
    rows_builder_t *builder = rows_builder_new (LIMIT);
    for (int round = 0; round < 200; round++) {
        char text[400];
        memset (text, 'x', sizeof text);
        const char *const row[] = {text, NULL, text};
        int rc = rows_builder_columns (builder, 3, s_names, s_types);
        while (rc == 0) {
            const size_t sizes[] = {test_below (sizeof text), 0, test_below (200)};
            rc = rows_builder_row (builder, 3, row, sizes);
        }
        assert_int_equal (rc, TXC_ELIMIT);
        assert_int_equal (rows_builder_row (builder, 3, row, (size_t[3]){0}), TXC_ELIMIT);
        blob_t *blob;
        assert_int_equal (rows_builder_finish (builder, &blob), TXC_ELIMIT);
        assert_null (blob);

        /* One row less fits, and what fits is within the limit. */
        rc = rows_builder_columns (builder, 3, s_names, s_types);
        const size_t sizes[] = {100, 0, test_below (100)};
        for (int i = 0; i < 40; i++)
            assert_int_equal (rows_builder_row (builder, 3, row, sizes), 0);
        assert_int_equal (rows_builder_finish (builder, &blob), TXC_OK);
        assert_true (blob_size (blob) <= LIMIT);
        blob_destroy (&blob);
    }
    const char *huge[] = {"x"};
    const size_t huge_size[] = {SIZE_MAX};
    assert_int_equal (rows_builder_columns (builder, 1, s_names, s_types), 0);
    assert_int_equal (rows_builder_row (builder, 1, huge, huge_size), TXC_ELIMIT);
    rows_builder_destroy (&builder);
}

static void s_rows_have_the_width_of_their_columns (void **state)
{
    (void) state;
    rows_builder_t *builder = rows_builder_new (1000);
    const char *row[] = {"1", "2", "3"};
    const size_t sizes[] = {1, 1, 1};
    blob_t *blob;
    assert_int_equal (rows_builder_columns (builder, 2, s_names, s_types), 0);
    assert_int_equal (rows_builder_row (builder, 3, row, sizes), TXC_EINVAL);
    assert_int_equal (rows_builder_finish (builder, &blob), TXC_EINVAL);
    assert_int_equal (rows_builder_row (builder, 1, row, sizes), TXC_EINVAL); /* no columns yet */
    assert_int_equal (rows_builder_columns (builder, COLUMNS_MAX + 1, s_names, s_types), TXC_ELIMIT);
    assert_int_equal (rows_builder_columns (builder, -1, s_names, s_types), TXC_ELIMIT);
    /* A new statement begins anew. */
    assert_int_equal (rows_builder_columns (builder, 3, s_names, s_types), 0);
    assert_int_equal (rows_builder_row (builder, 3, row, sizes), 0);
    assert_int_equal (rows_builder_finish (builder, &blob), TXC_OK);
    blob_destroy (&blob);
    rows_builder_destroy (&builder);
}

static void s_widest_result_can_be_read (void **state)
{
    (void) state;
    const char **texts = malloc (COLUMNS_MAX * sizeof *texts);
    for (size_t i = 0; i < COLUMNS_MAX; i++)
        texts[i] = "";
    rows_builder_t *builder = rows_builder_new (BODY_MAX);
    blob_t *blob;
    rows_t *rows;
    assert_int_equal (rows_builder_columns (builder, COLUMNS_MAX, texts, texts), 0);
    assert_int_equal (rows_builder_finish (builder, &blob), TXC_OK);
    assert_int_equal (rows_read (blob_data (blob), blob_size (blob), &rows), TXC_OK);
    assert_int_equal (rows_columns (rows), COLUMNS_MAX);
    rows_destroy (&rows);
    blob_destroy (&blob);
    rows_builder_destroy (&builder);
    free (texts);
}

static int s_read (const Txcoord__Result *wire)
{
    uint8_t *bytes = malloc (txcoord__result__get_packed_size (wire));
    rows_t *rows;
    int rc = rows_read (bytes, txcoord__result__pack (wire, bytes), &rows);
    assert_int_equal (rc == TXC_OK, rows != NULL);
    rows_destroy (&rows);
    free (bytes);
    return rc;
}

static void s_results_that_do_not_add_up_are_refused (void **state)
{
    (void) state;
    Txcoord__Column column = TXCOORD__COLUMN__INIT, *columns[COLUMNS_MAX + 1];
    Txcoord__Values values = TXCOORD__VALUES__INIT;
    Txcoord__Result wire = TXCOORD__RESULT__INIT;
    uint32_t sizes[] = {2, 0, 1, 0};
    char tag[TAG_MAX + 2] = "";
    for (size_t i = 0; i < COLUMNS_MAX + 1; i++)
        columns[i] = &column;
    wire.version = VERSION_WRITES;
    wire.columns = columns;
    wire.n_columns = 2;
    wire.values = &values;
    values.sizes = sizes;
    values.n_sizes = 4;
    values.data = (ProtobufCBinaryData){.len = 3, .data = (uint8_t *) "a\0\0"};
    assert_int_equal (s_read (&wire), TXC_OK);
    wire.version = VERSION_READS + 1;
    assert_int_equal (s_read (&wire), TXC_EVERSION);
    wire.version = VERSION_WRITES;
    wire.n_columns = 3; /* four values in rows of three */
    assert_int_equal (s_read (&wire), TXC_ECORRUPT);
    wire.n_columns = 0;
    assert_int_equal (s_read (&wire), TXC_ECORRUPT);
    wire.n_columns = COLUMNS_MAX + 1;
    assert_int_equal (s_read (&wire), TXC_ELIMIT);
    wire.n_columns = 2;
    values.n_sizes = 0; /* data without values */
    assert_int_equal (s_read (&wire), TXC_ECORRUPT);
    values.n_sizes = 4;
    values.data.len = 2;
    assert_int_equal (s_read (&wire), TXC_ECORRUPT);
    values.data.len = 3;
    wire.rows = 2; /* columns and values say how many */
    assert_int_equal (s_read (&wire), TXC_ECORRUPT);
    wire.n_columns = 0;
    wire.values = NULL;
    assert_int_equal (s_read (&wire), TXC_OK);
    wire.rows = UINT32_MAX;
    assert_int_equal (s_read (&wire), TXC_ECORRUPT);
    wire.rows = 0;
    wire.n_columns = 2;
    wire.values = &values;
    column.name = (ProtobufCBinaryData){.len = 3, .data = (uint8_t *) "a\0b"};
    assert_int_equal (s_read (&wire), TXC_ECORRUPT);
    column.name.len = 1;
    memset (tag, 't', sizeof tag);
    wire.tag = (ProtobufCBinaryData){.len = TAG_MAX, .data = (uint8_t *) tag};
    assert_int_equal (s_read (&wire), TXC_OK);
    wire.tag.len++;
    assert_int_equal (s_read (&wire), TXC_ELIMIT);
}

static void s_results_of_a_list_share_the_limit (void **state)
{
    (void) state;
    static const char text[400], *const value = text;
    const size_t size = sizeof text;
    size_t total = 0;
    rows_builder_t *builders[] = {rows_builder_new (1000), rows_builder_new (1000)};
    for (int i = 0; i < 2; i++) {
        rows_builder_share (builders[i], &total);
        assert_int_equal (rows_builder_columns (builders[i], 1, s_names, s_types), TXC_OK);
        assert_int_equal (rows_builder_row (builders[i], 1, &value, &size), i ? TXC_ELIMIT : TXC_OK);
    }
    assert_int_equal (rows_builder_columns (builders[1], 1, s_names, s_types), TXC_OK);
    blob_t *blob;
    rows_t *rows[3];
    assert_int_equal (rows_list_finish (2, builders, &blob), TXC_OK);
    assert_int_equal (rows_list_read (blob_data (blob), blob_size (blob), 1, rows), TXC_ECORRUPT);
    assert_int_equal (rows_list_read (blob_data (blob), blob_size (blob), 3, rows), TXC_ECORRUPT);
    assert_int_equal (rows_list_read (blob_data (blob), blob_size (blob), 2, rows), TXC_OK);
    for (int i = 0; i < 2; i++) {
        assert_int_equal (rows_count (rows[i]), 1 - i);
        rows_destroy (&rows[i]);
        rows_builder_destroy (&builders[i]);
    }
    assert_int_equal (total, 0);
    blob_destroy (&blob);
}

int main (void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test (s_statement_survives_the_round_trip),
        cmocka_unit_test (s_statement_without_parameters),
        cmocka_unit_test (s_statement_has_limits),
        cmocka_unit_test (s_lists_are_joined_up_to_their_limit),
        cmocka_unit_test (s_results_of_a_list_share_the_limit),
        cmocka_unit_test (s_values_must_agree_with_their_sizes),
        cmocka_unit_test (s_result_survives_the_round_trip),
        cmocka_unit_test (s_result_without_columns),
        cmocka_unit_test (s_rows_without_columns_are_counted),
        cmocka_unit_test (s_result_keeps_to_its_limit),
        cmocka_unit_test (s_rows_have_the_width_of_their_columns),
        cmocka_unit_test (s_widest_result_can_be_read),
        cmocka_unit_test (s_results_that_do_not_add_up_are_refused),
    };
    return cmocka_run_group_tests_name ("wire statements and results", tests, NULL, NULL);
}
