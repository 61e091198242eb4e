/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wire_sample.h - random messages, as their senders could have made them.
 */
#ifndef UNIT_WIRE_SAMPLE_H
#define UNIT_WIRE_SAMPLE_H

#include "core/protocol/message.h"
#include "core/protocol/record.h"

/* A message with everything that it borrows. */
typedef struct wire_sample {
    msg_t message;
    errinfo_t error;
    branch_ref_t branches[BRANCHES_MAX];
    rm_entry_t entries[RMS_MAX];
    member_t members[REPLICAS_MAX];
    lock_wait_t waits[LOCK_WAITS_MAX];
} wire_sample_t;

/* A random message of a type: all its fields have random values (at the ends of their ranges more often than
 * chance would have it). */
void wire_sample_fill (wire_sample_t *self, msg_type_t type);
void wire_sample_fini (wire_sample_t *self);

/* Compares all fields and what they point to; stops the test if they differ. */
void wire_sample_assert_equal (const msg_t *a, const msg_t *b);

/* Random values of the parts that records have too; into zeroed memory, so that a test may compare padding
 * and all. */
void wire_sample_gtrid (gtrid_t *gtrid);
void wire_sample_epoch (epoch_t *epoch);
void wire_sample_cursor (cursor_t *cursor);
void wire_sample_branch (branch_ref_t *branch);
void wire_sample_member (member_t *member);
uint64_t wire_sample_u64 (void);
void wire_sample_name (char *name);             /* RM_NAME_MAX */
void wire_sample_text (char *text, size_t max); /* anything but NUL */
void wire_sample_printable (char *text, size_t max);

/* The numbers of message types have gaps.  Returns the next type, or MSG_TYPES after the last one. */
msg_type_t wire_sample_next (msg_type_t type);

/* Returns a random message type. */
msg_type_t wire_sample_type (void);

#endif
