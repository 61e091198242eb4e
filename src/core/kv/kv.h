/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kv.h - entries and locks, as the applied state of the coordinator's log.
 *
 * The state depends only on the applied records and their order.  The rules are
 * in doc/internals/locks.md, after Burrows, "The Chubby lock service", 2006.
 * The state that only the leader has is in kv/server.h.
 */
#ifndef CORE_KV_KV_H
#define CORE_KV_KV_H

#include "core/protocol/kv_items.h"
#include "core/protocol/record.h"

typedef struct kv kv_t;

/* The coordinator's state supplies these facts about the record that is being applied. */
typedef struct kv_origin {
    uint64_t position;  /* the record's position, made from the round of the epoch and the slot */
    uint64_t session;   /* the session that has requested the record; 0: the leader itself */
    uint64_t principal; /* digest of the principal whose key opened this session; 0: no key was needed */
} kv_origin_t;

/* ages: for how many calls of kv_age a deletion is remembered. */
kv_t *kv_new (uint32_t ages);
void kv_destroy (kv_t **self_p);

/* Applies a KV record, of an open session or of the leader.  Returns false if the record is void. */
bool kv_apply (kv_t *self, const kv_origin_t *origin, const rec_t *record);

/* Applies the items of a Commit record: all of them, or none if a condition fails.  Returns TXC_OK, or what
 * kv_check says. */
int kv_commit (kv_t *self, const kv_origin_t *origin, const rec_t *record);

/* Whether the conditions of a transaction's items hold now: TXC_OK, or TXC_ELOST or TXC_ECONFLICT with error
 * set.  error can be NULL. */
int kv_check (const kv_t *self, kv_items_t items, errinfo_t *error);

/* True if a lock cannot pass on before this transaction has ended. */
bool kv_is_fenced (const kv_t *self, const gtrid_t *gtrid);

/* True if the lock has been released, and waits for such a transaction. */
bool kv_is_obstructed (const kv_t *self, const char *lock);

/* Records that the transaction has ended in all its resource managers, so its locks can pass on. */
void kv_ended (kv_t *self, uint64_t position, const gtrid_t *gtrid);

/* Releases the locks of a session whose lease has ended.  Later changes from this session are void. */
void kv_lapse (kv_t *self, uint64_t position, uint64_t session);

/* Drops what is left of a lapsed session, because the log no longer knows it. */
void kv_forget (kv_t *self, uint64_t session);

/* Forgets the oldest tombstones.  Each Age record calls this once. */
void kv_age (kv_t *self);

/* Handles a log that has lost records.  Sessions with a number below `sessions` lapse, and every watch must
 * begin again. */
void kv_lost (kv_t *self, uint64_t position, uint64_t sessions);

/* True if kv_age has something to forget. */
bool kv_has_deletions (const kv_t *self);

/* The facts that the log has about a session's use of the key-value store. */
typedef struct kv_session_info {
    uint32_t lease_ms; /* the longest lease in any of the session's requests; 0: there was no request */
    bool lapsed;
} kv_session_info_t;
/* Returns a lock that the session holds, or NULL.  Valid until the next record. */
const char *kv_lock_of (const kv_t *self, uint64_t session);
kv_session_info_t kv_session_info (const kv_t *self, uint64_t session);

/* Adds the state to a checkpoint: nothing, if the store was never used. */
void kv_save (const kv_t *self, buffer_t *to);
/* Loads a checkpoint into an empty state.  Returns false if the checkpoint is damaged. */
bool kv_load (kv_t *self, const void *bytes, size_t size);

/* --- for operators */

typedef struct kv_counts {
    uint64_t entries, locks;
} kv_counts_t;
kv_counts_t kv_counts (const kv_t *self);

/* The result of a request whose record has just been applied.  TXC_PENDING: it has joined a lock's queue. */
int kv_request_code (const kv_t *self, const rec_t *record);

/* An acquisition is one request in the queue of a lock.  It holds the lock, or waits for it. */
typedef struct acquisition_view {
    const char *lock;
    uint64_t session;
    uint64_t sequencer; /* 0: it waits */
    bool shared;
    bool released; /* released, but still in the queue until the guarded transactions have ended */
    uint32_t n_fences;
    gtrid_t fence; /* the oldest of the guarded transactions */
} acquisition_view_t;

/* Calls visit for each acquisition, lock by lock and in the order of each queue, until it returns false. */
typedef bool (acquisition_visit_fn) (void *arg, const acquisition_view_t *view);
void kv_each_acquisition (const kv_t *self, acquisition_visit_fn *visit, void *arg);

#endif
