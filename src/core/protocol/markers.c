/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/markers.h"

#include "base/bytes.h"
#include "base/check.h"

enum { AT_SESSION = 0, AT_N = 8, AT_TOKEN = 16, AT_LETTER = 24, AT_KIND = 25 };

copy_state_t marker_shows (marker_kind_t kind, bool is_prepared)
{
    if (is_prepared)
        return kind == MARKER_EXPECTED || kind == MARKER_VOTED ? COPY_COMPLETE : COPY_PREPARED_AGAIN;
    if (kind == MARKER_COMMITTED || kind == MARKER_EXPECTED)
        return COPY_LACKS_COMMIT;
    return kind == MARKER_VOTED ? COPY_LACKS_VOTE : COPY_COMPLETE;
}

marker_t marker_of (const gtrid_t *gtrid, uint64_t token, marker_kind_t kind)
{
    return (marker_t){.session = gtrid->session,
                      .n = gtrid->n,
                      .token = token,
                      .letter = gtrid_letter (gtrid),
                      .kind = (uint8_t) kind};
}

gtrid_t marker_gtrid (const marker_t *self, uint64_t cluster)
{
    gtrid_t gtrid = {.cluster = cluster, .session = self->session, .n = self->n};
    bool is_valid = gtrid_set_letter (&gtrid, self->letter);
    ASSERT (is_valid);
    return gtrid;
}

blob_t *markers_pack (const marker_t *markers, size_t count)
{
    if (count == 0)
        return NULL;

    blob_t *self = blob_new (NULL, count * MARKER_SIZE);
    ASSERT (self != NULL); /* as in mem_alloc: an empty list in its place would skip markers */

    uint8_t *bytes = blob_edit (self);
    for (size_t i = 0; i < count; i++, bytes += MARKER_SIZE) {
        bytes_put (bytes + AT_SESSION, markers[i].session, 8);
        bytes_put (bytes + AT_N, markers[i].n, 8);
        bytes_put (bytes + AT_TOKEN, markers[i].token, 8);
        bytes[AT_LETTER] = (uint8_t) markers[i].letter;
        bytes[AT_KIND] = markers[i].kind;
    }

    return self;
}

bool markers_are_valid (const blob_t *self)
{
    if (blob_size (self) % MARKER_SIZE != 0)
        return false;
    for (size_t i = 0; i < markers_count (self); i++) {
        marker_t marker = markers_at (self, i);
        gtrid_t gtrid;
        if (marker.kind == 0 || marker.kind >= MARKER_KINDS || !gtrid_set_letter (&gtrid, marker.letter))
            return false;
    }
    return true;
}

size_t markers_count (const blob_t *self)
{
    return blob_size (self) / MARKER_SIZE;
}

marker_t markers_at (const blob_t *self, size_t index)
{
    ASSERT (index < markers_count (self));
    const uint8_t *bytes = blob_data (self) + index * MARKER_SIZE;
    return (marker_t){.session = bytes_get (bytes + AT_SESSION, 8),
                      .n = bytes_get (bytes + AT_N, 8),
                      .token = bytes_get (bytes + AT_TOKEN, 8),
                      .letter = (char) bytes[AT_LETTER],
                      .kind = bytes[AT_KIND]};
}
