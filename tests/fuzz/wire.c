/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Feeds libFuzzer's input to every reader in src/wire that handles untrusted bytes.
 *
 * The first byte chooses the reader. If a reader accepts the input, the result must be valid: it can be
 * encoded again, and all of its parts can be read. Build and run the fuzzer with tests/fuzz/run.
 */
#include "base/blob.h"
#include "base/check.h"
#include "core/protocol/markers.h"
#include "core/paxos/values.h"
#include "core/protocol/roster.h"
#include "wire/codec.h"
#include "wire/frame.h"
#include "wire/rows.h"
#include "wire/statement.h"
#include "sample.h"

/* --- bodies of messages --------------------------------------------------------------- */

static void s_rows (const uint8_t *bytes, size_t size)
{
    rows_t *rows;
    if (rows_read (bytes, size, &rows) != TXC_OK)
        return;
    size_t total = strlen (rows_tag (rows)), length;
    for (int column = 0; column < rows_columns (rows); column++)
        total += strlen (rows_name (rows, column)) + strlen (rows_type (rows, column));
    for (int row = 0; row < rows_count (rows) && row < 100; row++)
        for (int column = 0; column < rows_columns (rows); column++) {
            const char *value = rows_value (rows, row, column, &length);
            total += value ? strlen (value) : 0;
        }
    ASSERT (total < SIZE_MAX);
    rows_destroy (&rows);
}

static void s_results (const uint8_t *bytes, size_t size)
{
    rows_t *rows[3];
    for (int n = 1; n <= 3; n++)
        if (rows_list_read (bytes, size, n, rows) == TXC_OK)
            for (int i = 0; i < n; i++)
                rows_destroy (&rows[i]);
}

static void s_statement (const uint8_t *bytes, size_t size)
{
    statement_list_t *list;
    if (statement_list_unpack (bytes, size, &list) != TXC_OK)
        return;
    ASSERT (list->n >= 1 && list->n <= STATEMENT_LIST_MAX);
    for (const statement_t *statement = list->statements; statement < list->statements + list->n;
         statement++) {
        ASSERT (strlen (statement->sql) == statement->size && statement->rows >= ANY_ROWS);
        for (uint32_t i = 0; i < statement->n_params; i++)
            ASSERT (!statement->params[i].data ||
                    statement->params[i].data[statement->params[i].size] == '\0');
    }
    statement_list_destroy (&list);
}

static void s_values (const uint8_t *bytes, size_t size)
{
    blob_t *body = blob_new (bytes, size);
    ASSERT (body);
    paxos_value_t value;
    rec_t record;
    size_t at = 0;
    if (paxos_values_check (body))
        while (paxos_value_next (body, &at, &value))
            record_codec.decode (value.bytes, value.size, &record);
    blob_destroy (&body);
}

static void s_markers (const blob_t *body)
{
    if (!markers_are_valid (body))
        return;
    for (size_t i = 0; i < markers_count (body); i++) {
        marker_t marker = markers_at (body, i);
        gtrid_t gtrid = marker_gtrid (&marker, 1);
        char text[GTRID_MAX + 1];
        gtrid_format (&gtrid, text);
    }
}

/* --- frames, records and entries -------------------------------------------------------- */

static void s_visit (void *arg, const msg_t *message)
{
    frame_t *again = arg;
    frame_reset (again);
    int rc = frame_add (again, message);
    ASSERT (rc == TXC_OK);
    if (!message->body)
        return;
    const uint8_t *body = blob_data (message->body);
    size_t size = blob_size (message->body);
    s_results (body, size);
    s_statement (body, size);
    s_values (body, size);
    s_markers (message->body);
}

static void s_frame (const uint8_t *bytes, size_t size)
{
    frame_t *again = frame_new();
    frame_read (bytes, size, s_visit, again);
    frame_destroy (&again);
}

static void s_record (const uint8_t *bytes, size_t size)
{
    static rec_t record;
    static uint8_t again[RECORD_MAX];
    if (record_codec.decode (bytes, size, &record))
        record_codec.encode (&record, again);
}

static void s_roster (const uint8_t *bytes, size_t size)
{
    blob_t *roster = blob_new (bytes, size);
    roster_count (roster);
    blob_destroy (&roster);
}

static void s_entry (const uint8_t *bytes, size_t size)
{
    entry_t entry;
    if (entry_unpack (bytes, size, &entry))
        s_record (entry.bytes, entry.size);
}

/* ---------------------------------------------------------------------------------------- */

typedef void (reader_fn) (const uint8_t *bytes, size_t size);
static reader_fn *const s_readers[] = {s_frame, s_rows,   s_statement, s_values, s_record,
                                       s_entry, s_roster, s_frame,     s_results};
enum { READERS = sizeof s_readers / sizeof s_readers[0] };

int LLVMFuzzerTestOneInput (const uint8_t *bytes, size_t size)
{
    if (size > 0)
        s_readers[bytes[0] % READERS](bytes + 1, size - 1);
    return 0;
}
