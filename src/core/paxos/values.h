/* SPDX-License-Identifier: Apache-2.0 */
/*
 * values.h - values of the log in the body of a message.
 *
 * The format of each value: slot (8 bytes, little-endian), ballot (round 8,
 * replica 4), kind (1), flags (1), size (4), then the value's own bytes.  The
 * messages PAXOS_PROMISE, PAXOS_ACCEPT and PAXOS_CHOSEN use it.
 */
#ifndef CORE_PAXOS_VALUES_H
#define CORE_PAXOS_VALUES_H

#include "core/protocol/message.h"

typedef struct paxos_value {
    uint64_t slot;
    epoch_t ballot; /* the ballot of the acceptance; 0 in PAXOS_ACCEPT, whose head has the ballot */
    uint8_t kind;   /* rec_type_t */
    bool forced;    /* the receiver must write it to disk at once */
    bool chosen;    /* PAXOS_PROMISE: the sender knows that it is chosen */
    uint32_t size;
    const uint8_t *bytes; /* borrowed */
} paxos_value_t;

enum { PAXOS_VALUE_HEADER = 26 };

/* Returns the packed size of a value. */
size_t paxos_value_size (const paxos_value_t *value);

/* Packs a value, and returns the position after it. */
uint8_t *paxos_value_pack (const paxos_value_t *value, uint8_t *bytes);

/* Reads the value at *at, and moves *at after it.  False at the end of the body, or if the value is damaged:
 * then *at is SIZE_MAX. */
bool paxos_value_next (const blob_t *body, size_t *at, paxos_value_t *value);

/* True if all values of the body are valid. */
bool paxos_values_check (const blob_t *body);

#endif
