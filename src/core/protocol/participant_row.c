/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/participant_row.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"

void participant_rows_add (buffer_t *list, const participant_row_t *row)
{
    buffer_add (list, row, sizeof *row);
    buffer_add (list, row->roster, row->roster_size);
}

blob_t *participant_rows_finish (buffer_t *list)
{
    if (list->size == 0)
        return NULL;

    blob_t *blob = blob_new (list->bytes, list->size);
    ASSERT (blob != NULL); /* as in mem_alloc: an empty list in its place would hide participants */
    free (list->bytes);
    *list = (buffer_t){0};
    return blob;
}

bool participant_rows_next (const blob_t *list, size_t *at, participant_row_t *row)
{
    if (*at == blob_size (list))
        return false;

    memcpy (row, blob_data (list) + *at, sizeof *row);
    row->roster = (const char *) blob_data (list) + *at + sizeof *row;
    *at += sizeof *row + row->roster_size;
    return true;
}
