/* SPDX-License-Identifier: Apache-2.0 */
#include "log/format.h"

#include <string.h>

#include "base/bytes.h"
#include "base/txc_codes.h"
#include "base/version.h"
#include "log/crc32c.h"

static const char s_segment_magic[8] = {'T', 'X', 'C', 'L', 'O', 'G', '\r', '\n'};
static const char s_group_magic[4] = {'T', 'X', 'C', 'G'};

/* Returns the CRC of these bytes without the four at skip.  It begins with the log's id. */
static uint32_t s_crc (uint64_t id, const uint8_t *bytes, size_t skip, size_t size)
{
    uint8_t seed[8];
    bytes_put (seed, id, 8);
    uint32_t crc = crc32c (0, seed, sizeof seed);
    crc = crc32c (crc, bytes, skip);
    return crc32c (crc, bytes + skip + 4, size - skip - 4);
}

void segment_header_encode (const segment_header_t *header, uint8_t *bytes)
{
    memset (bytes, 0, SEGMENT_HEADER);
    memcpy (bytes, s_segment_magic, sizeof s_segment_magic);
    bytes_put (bytes + 8, header->version, 4);
    bytes_put (bytes + 16, header->id, 8);
    bytes_put (bytes + 24, header->lap, 8);
    bytes_put (bytes + 32, header->size, 8);
    bytes_put (bytes + 12, s_crc (0, bytes, 12, SEGMENT_HEADER), 4);
}

int segment_header_decode (const uint8_t *bytes, segment_header_t *header)
{
    memset (header, 0, sizeof *header);
    if (memcmp (bytes, s_segment_magic, sizeof s_segment_magic) != 0)
        return TXC_ECORRUPT;

    /* The version is read before the checksum, which may have another position in another version. */
    header->version = (uint32_t) bytes_get (bytes + 8, 4);
    if (!VERSION_IS_READ (header->version))
        return TXC_EVERSION;
    if (bytes_get (bytes + 12, 4) != s_crc (0, bytes, 12, SEGMENT_HEADER))
        return TXC_ECORRUPT;

    header->id = bytes_get (bytes + 16, 8);
    header->lap = bytes_get (bytes + 24, 8);
    header->size = bytes_get (bytes + 32, 8);
    if (header->lap == 0 || header->size < SEGMENT_MIN || header->size % BLOCK != 0)
        return TXC_ECORRUPT;
    return TXC_OK;
}

void group_header_encode (const group_header_t *header, uint64_t id, uint8_t *bytes)
{
    memset (bytes, 0, GROUP_HEADER);
    memcpy (bytes, s_group_magic, sizeof s_group_magic);
    bytes_put (bytes + 8, header->bytes, 4);
    bytes_put (bytes + 12, header->records, 4);
    bytes_put (bytes + 16, header->lap, 8);
    bytes_put (bytes + 24, header->number, 8);
    bytes_put (bytes + 32, header->first_lsn, 8);
    bytes_put (bytes + 40, header->durable, 8);
    bytes_put (bytes + 48, header->live, 8);
    bytes_put (bytes + 4, s_crc (id, bytes, 4, GROUP_HEADER), 4);
}

bool group_header_resembles (const uint8_t *bytes, uint64_t lap)
{
    return memcmp (bytes, s_group_magic, sizeof s_group_magic) == 0 && bytes_get (bytes + 16, 8) == lap;
}

bool group_header_decode (const uint8_t *bytes, uint64_t id, uint64_t lap, group_header_t *header)
{
    if (!group_header_resembles (bytes, lap))
        return false;
    if (bytes_get (bytes + 4, 4) != s_crc (id, bytes, 4, GROUP_HEADER))
        return false;

    header->bytes = (uint32_t) bytes_get (bytes + 8, 4);
    header->records = (uint32_t) bytes_get (bytes + 12, 4);
    header->lap = lap;
    header->number = bytes_get (bytes + 24, 8);
    header->first_lsn = bytes_get (bytes + 32, 8);
    header->durable = bytes_get (bytes + 40, 8);
    header->live = bytes_get (bytes + 48, 8);
    return header->bytes >= GROUP_HEADER && header->number > header->durable && header->first_lsn > 0;
}

void record_header_encode (const record_header_t *header, uint64_t id, uint8_t *bytes)
{
    bytes_put (bytes + 4, header->size, 4);
    bytes_put (bytes + 8, header->lsn, 8);
    bytes_put (bytes + 16, header->lap, 8);
    bytes_put (bytes + 24, header->kind, 4);
    bytes_put (bytes + 28, header->flags, 4);
    bytes_put (bytes, s_crc (id, bytes, 0, (size_t) RECORD_HEADER + header->size), 4);
}

bool record_header_decode (const uint8_t *bytes, size_t room, uint64_t id, uint64_t lap,
                           record_header_t *header)
{
    if (room < RECORD_HEADER)
        return false;
    header->size = (uint32_t) bytes_get (bytes + 4, 4);
    header->lsn = bytes_get (bytes + 8, 8);
    header->lap = bytes_get (bytes + 16, 8);
    header->kind = (uint32_t) bytes_get (bytes + 24, 4);
    header->flags = (uint32_t) bytes_get (bytes + 28, 4);
    if (header->lap != lap || header->size > room - RECORD_HEADER)
        return false;
    if ((header->flags & RECORD_CHUNK) && header->size < CHUNK_HEADER)
        return false;
    return bytes_get (bytes, 4) == s_crc (id, bytes, 0, (size_t) RECORD_HEADER + header->size);
}

void chunk_header_encode (const chunk_header_t *header, uint8_t *bytes)
{
    bytes_put (bytes, header->checkpoint, 8);
    bytes_put (bytes + 8, header->total, 8);
    bytes_put (bytes + 16, header->offset, 8);
    bytes_put (bytes + 24, header->keep, 8);
}

void chunk_header_decode (const uint8_t *bytes, chunk_header_t *header)
{
    header->checkpoint = bytes_get (bytes, 8);
    header->total = bytes_get (bytes + 8, 8);
    header->offset = bytes_get (bytes + 16, 8);
    header->keep = bytes_get (bytes + 24, 8);
}
