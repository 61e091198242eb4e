/* SPDX-License-Identifier: Apache-2.0 */
#include "core/paxos/values.h"

#include <string.h>

#include "base/bytes.h"
#include "base/check.h"

enum { FLAG_FORCED = 1, FLAG_CHOSEN = 2, FLAGS = 3 };

size_t paxos_value_size (const paxos_value_t *value)
{
    return PAXOS_VALUE_HEADER + (size_t) value->size;
}

uint8_t *paxos_value_pack (const paxos_value_t *value, uint8_t *bytes)
{
    ASSERT (value->slot > 0 && value->size > 0); /* paxos_value_next would refuse the value */
    bytes = bytes_put (bytes, value->slot, 8);
    bytes = bytes_put (bytes, value->ballot.round, 8);
    bytes = bytes_put (bytes, value->ballot.replica, 4);
    *bytes++ = value->kind;
    *bytes++ = (uint8_t) ((value->forced ? FLAG_FORCED : 0) | (value->chosen ? FLAG_CHOSEN : 0));
    bytes = bytes_put (bytes, value->size, 4);
    memcpy (bytes, value->bytes, value->size);
    return bytes + value->size;
}

bool paxos_value_next (const blob_t *body, size_t *at, paxos_value_t *value)
{
    const uint8_t *bytes = blob_data (body) + *at;
    size_t left = blob_size (body) - *at;
    if (left == 0)
        return false;

    *value = (paxos_value_t){0};
    if (left >= PAXOS_VALUE_HEADER) {
        value->slot = bytes_get (bytes, 8);
        value->ballot = (epoch_t){bytes_get (bytes + 8, 8), (uint32_t) bytes_get (bytes + 16, 4)};
        value->kind = bytes[20];
        value->forced = bytes[21] & FLAG_FORCED;
        value->chosen = bytes[21] & FLAG_CHOSEN;
        value->size = (uint32_t) bytes_get (bytes + 22, 4);
        value->bytes = bytes + PAXOS_VALUE_HEADER;
    }

    bool has_valid_header = left >= PAXOS_VALUE_HEADER && bytes[21] <= FLAGS && value->slot != 0;
    bool has_valid_size = value->size > 0 && value->size <= RECORD_MAX;
    if (!has_valid_header || !has_valid_size || value->size > left - PAXOS_VALUE_HEADER) {
        *at = SIZE_MAX;
        return false;
    }

    *at += paxos_value_size (value);
    return true;
}

bool paxos_values_check (const blob_t *body)
{
    paxos_value_t value;
    size_t at = 0;
    if (!body)
        return true;
    while (paxos_value_next (body, &at, &value))
        ;
    return at != SIZE_MAX;
}
