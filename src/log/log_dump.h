/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_dump.h - reads a log without changing it, for operators.
 *
 * It needs no lock, so the log may be in use.  Entries that are written
 * meanwhile may be missing, or may look like an incomplete end.
 */
#ifndef LOG_LOG_DUMP_H
#define LOG_LOG_DUMP_H

#include <stddef.h>
#include <stdint.h>

#include "core/protocol/message.h"

/* Valid only during the visit. */
typedef struct log_dump_entry {
    uint64_t lsn; /* for a checkpoint, of the first entry that it does not cover */
    /* The entry is a whole checkpoint, listed at the place of the last chunk; size may be 0. */
    bool is_checkpoint;
    const void *bytes;
    size_t size;
    const char *file; /* name of the segment, and offset of the group */
    uint64_t offset;
} log_dump_entry_t;

typedef struct log_dump_visitor {
    /* If the function does not return 0, the dump ends and returns this value. */
    int (*entry) (void *arg, const log_dump_entry_t *entry);
    /* Reports an incomplete end, damage, and the like, in one line without a line break.  May be NULL. */
    void (*note) (void *arg, const char *text);
} log_dump_visitor_t;

/* Visits every intact entry in order.  This includes entries before the last checkpoint, if they still exist.
 * Damaged places are reported, and the dump continues after them.  TXC_OK; TXC_ECORRUPT: there was damage
 * (*error names the first place); TXC_EVERSION, TXC_EPERM, TXC_EIO, TXC_ENOMEM. */
int log_dump (const char *directory, const log_dump_visitor_t *visitor, void *arg, errinfo_t *error);

#endif
