/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kv_records.h - proposes the records that change entries and locks (core/kv).
 *
 * The items of a commit are its guards and entries.  They are in its Commit record, so they apply with it.
 */
#ifndef CORE_COORDINATOR_PROTOCOLS_KV_RECORDS_H
#define CORE_COORDINATOR_PROTOCOLS_KV_RECORDS_H

#include "core/coordinator/leadership.h"
#include "core/coordinator/tables/transaction.h"

/* The server of core/kv calls this when a change may go into the log.  arg is the leadership.  Returns the
 * slot. */
uint64_t kv_records_propose (void *arg, const kv_change_t *change);

/* Proposes the Commit record with the transaction's items, as soon as no cache has the changed entries. */
void kv_records_submit (leadership_t *self, gtx_t *gtx);

/* Notes which condition fails, as the reason of a rollback.  refused: its Commit was applied as an Abort. */
void kv_records_set_reason (const leadership_t *self, gtx_t *gtx, const blob_t *items, bool refused);

#endif
