/* SPDX-License-Identifier: Apache-2.0 */
/*
 * format.h - the format of the log on disk, version 2 (base/version.h).
 *
 * A log is a directory with segment files NNN.seg of a fixed size.  They are
 * filled with zeros before they are used, and used again later.  So a forced
 * write never has to change the file system's own structures.  NNN is only the
 * file's name.  The order of the segments is given by their laps: whenever a
 * file is used (again), it gets the next lap, which is in its header.
 *
 * A segment begins with its header, in a block of 4,096 bytes.  Groups follow.
 * Each group begins at a multiple of 4,096 and is padded to one.  So a block
 * that was acknowledged is never written again.  A group is everything that was
 * written at once: a header, then records.  A record is an entry, or a chunk of
 * a checkpoint.  All numbers are little-endian.
 *
 * Old contents of a file are never read as new ones, because each group and
 * each record has the lap, and a checksum over it.  Groups are numbered from 1
 * without gaps.  Each group also has the number up to which all groups were
 * durable when it was written (recover.h explains why).
 *
 * Checksums are CRC-32C and begin with the log's random id.  So bytes that a
 * client has sent can never look like a group.
 *
 * In this directory, a "record" is only the frame around an entry on the disk, and a "group" is one write.
 * Neither is the record of the replicated log, or the group of replicas.
 */
#ifndef LOG_FORMAT_H
#define LOG_FORMAT_H

#include <stddef.h>
#include <stdint.h>

enum {
    BLOCK = 4096,        /* alignment and padding */
    SEGMENT_HEADER = 64, /* sizes of the headers in bytes; the first two must fit into a sector of 512 */
    GROUP_HEADER = 64,
    RECORD_HEADER = 32,
    CHUNK_HEADER = 32,
    SEGMENT_MIN = 131072
};

/* The comments of these four headers give the offset of each field on disk.  A field has 8 bytes unless it
 * says u32.
 *
 *   0 magic "TXCLOG\r\n" | 8 version u32 | 12 crc u32 of the other 60 bytes
 *   16 id | 24 lap | 32 size | 40 zero */
typedef struct segment_header {
    uint32_t version;
    uint64_t id;   /* of the log */
    uint64_t lap;  /* from 1 */
    uint64_t size; /* of the file */
} segment_header_t;

/*   0 magic "TXCG" | 4 crc u32 of the other 60 bytes | 8 bytes u32 | 12 records u32
 *   16 lap | 24 number | 32 first_lsn | 40 durable | 48 live | 56 zero */
typedef struct group_header {
    uint32_t bytes;   /* of header and records, without padding */
    uint32_t records; /* can be 0, if the group only says which earlier ones are durable */
    uint64_t lap;
    uint64_t number;
    uint64_t first_lsn; /* of its first entry; without an entry, of the next one */
    uint64_t durable;   /* groups up to this number were durable when this one was written */
    uint64_t live;      /* segments with lower laps were no longer needed */
} group_header_t;

enum { RECORD_CHUNK = 1 }; /* flags: a chunk of a checkpoint, which begins with a chunk header */

/*   0 crc u32 of the rest and the bytes | 4 size u32 | 8 lsn | 16 lap | 24 kind u32 | 28 flags u32 */
typedef struct record_header {
    uint32_t size; /* of the bytes that follow */
    uint64_t lsn;  /* of the entry; for a chunk of a checkpoint, of the next entry */
    uint64_t lap;
    uint32_t kind;
    uint32_t flags;
} record_header_t;

/*   0 checkpoint | 8 total | 16 offset | 24 keep */
typedef struct chunk_header {
    uint64_t checkpoint; /* number of the checkpoint; later ones have higher numbers */
    uint64_t total;      /* its size in bytes */
    uint64_t offset;     /* the position of this chunk */
    uint64_t keep;       /* the checkpoint does not cover entries from this LSN on */
} chunk_header_t;

void segment_header_encode (const segment_header_t *header, uint8_t *bytes);

/* TXC_OK; TXC_EVERSION (header->version is set); TXC_ECORRUPT. */
int segment_header_decode (const uint8_t *bytes, segment_header_t *header);

void group_header_encode (const group_header_t *header, uint64_t id, uint8_t *bytes);

/* False if the bytes are not a valid group header of this log and lap. */
bool group_header_decode (const uint8_t *bytes, uint64_t id, uint64_t lap, group_header_t *header);

/* True if the bytes look like a group header of this lap, damaged or not. */
bool group_header_resembles (const uint8_t *bytes, uint64_t lap);

/* Writes the header in front of a record that is already in `bytes`, because the checksum covers the record.
 */
void record_header_encode (const record_header_t *header, uint64_t id, uint8_t *bytes);

/* False if there is no valid record of this log and lap in the given space. */
bool record_header_decode (const uint8_t *bytes, size_t room, uint64_t id, uint64_t lap,
                           record_header_t *header);

void chunk_header_encode (const chunk_header_t *header, uint8_t *bytes);
void chunk_header_decode (const uint8_t *bytes, chunk_header_t *header);

static inline uint64_t block_round (uint64_t bytes)
{
    return (bytes + BLOCK - 1) & ~(uint64_t) (BLOCK - 1);
}

#endif
