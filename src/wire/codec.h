/* SPDX-License-Identifier: Apache-2.0 */
/*
 * codec.h - how records of the log become bytes.
 *
 * They are encoded as `Record` of txcoord.proto.  Decoding
 * checks as reading a frame does: bytes that pass the log's checksum may still
 * be of another version.  All of it is pure and may be used by any thread.
 */
#ifndef WIRE_CODEC_H
#define WIRE_CODEC_H

#include "core/protocol/record.h"
#include "core/protocol/record.h"
#include "core/protocol/update.h"

extern const codec_t record_codec;

/* An entry of a replica's log: a header of fixed size, then the value as opaque bytes. */
enum { ENTRY_HEADER = 22, ENTRY_MAX = ENTRY_HEADER + RECORD_MAX };

/* Writes form, slot, epoch, kind and value; bytes has room for ENTRY_HEADER + entry->size.  Returns the
 * size written. */
size_t entry_pack (const entry_t *entry, uint8_t *bytes);

/* Reads it back, the other fields zero; entry->bytes borrows from bytes.  False if it is too short or too
 * long, or of no known form. */
bool entry_unpack (const uint8_t *bytes, size_t size, entry_t *entry);

#endif
