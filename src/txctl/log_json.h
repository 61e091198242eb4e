/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_json.h - records of a log, as JSON for operators.
 */
#ifndef TXCTL_LOG_JSON_H
#define TXCTL_LOG_JSON_H

#include <jansson.h>
#include <stddef.h>

#include "core/protocol/record.h"

/* Converts an entry of a coordinator's log: the slot, the epoch, and the fields that the record's type uses.
 * The caller owns the result.  Returns NULL if the entry cannot be decoded. */
json_t *tool_dump_record (const void *bytes, size_t size);

/* Converts a record that is already decoded. */
json_t *tool_dump_value (uint64_t slot, const rec_t *record);

#endif
