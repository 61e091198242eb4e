/*
 * names.h - nodes and locks, as the applied state of the coordinator's log.
 *
 * The state depends only on the applied records and their order.  The rules are
 * in doc/protocols.md, "Names", after Burrows, "The Chubby lock service", 2006.
 * The state that only the leader has is in names/server.h.
 */
#ifndef CORE_NAMES_NAMES_H
#define CORE_NAMES_NAMES_H

#include "core/common/name_items.h"
#include "core/common/record.h"

typedef struct names names_t;

/* The registry supplies these facts about the record that is being applied. */
typedef struct names_origin {
    uint64_t position; /* the record's position, made from the round of the epoch and the slot */
    uint64_t session;  /* the session that has requested the record; 0: the leader itself */
    uint64_t owner;    /* digest of the owner of the key that opened this session; 0: no key was needed */
} names_origin_t;

/* ages: for how many calls of names_age a deletion is remembered. */
names_t *names_new (uint32_t ages);
void names_destroy (names_t **self_p);

/* Applies a Names record, of an open session or of the leader.  False: it is void. */
bool names_apply (names_t *self, const names_origin_t *origin, const rec_t *record);

/* Applies the items of a Commit record: all of them, or none if a condition fails.  Returns TXC_OK, or what
 * names_check says. */
int names_commit (names_t *self, const names_origin_t *origin, const rec_t *record);

/* Whether the conditions of a transaction's items hold now: TXC_OK, or TXC_ELOST or TXC_ECONFLICT with error
 * set.  error can be NULL. */
int names_check (const names_t *self, name_items_t items, errinfo_t *error);

/* True if a lock cannot pass on before this transaction has ended. */
bool names_is_fenced (const names_t *self, const gtrid_t *gtrid);

/* True if the lock has been released, and waits for such a transaction. */
bool names_is_obstructed (const names_t *self, const char *lock);

/* The transaction has ended in all its resource managers. */
void names_ended (names_t *self, uint64_t position, const gtrid_t *gtrid);

/* Releases the locks of a session whose lease has ended.  Later changes from this session are void. */
void names_lapse (names_t *self, uint64_t position, uint64_t session);

/* The log no longer knows the session, which has lapsed. */
void names_forget (names_t *self, uint64_t session);

/* One step of the time for which deletions are remembered has passed. */
void names_age (names_t *self);

/* The log has lost records: sessions with a number below this one lapse, and every watch must begin again. */
void names_lost (names_t *self, uint64_t position, uint64_t sessions);

/* True if names_age has something to forget. */
bool names_has_deletions (const names_t *self);

/* The facts that the log has about a session's use of names. */
typedef struct names_standing {
    uint32_t lease_ms; /* the longest lease in any of the session's requests; 0: there was no request */
    bool lapsed;
} names_standing_t;
/* Returns a lock that the session holds, or NULL.  Valid until the next record. */
const char *names_lock_of (const names_t *self, uint64_t session);
names_standing_t names_standing (const names_t *self, uint64_t session);

/* Adds the state to a snapshot: nothing, if names were never used. */
void names_save (const names_t *self, buffer_t *to);
/* Loads a snapshot into an empty state.  Returns false if the snapshot is damaged. */
bool names_load (names_t *self, const void *bytes, size_t size);

/* --- for operators */

typedef struct names_counts {
    uint64_t nodes, locks;
} names_counts_t;
names_counts_t names_counts (const names_t *self);

/* The result of a request whose record has just been applied.  TXC_PENDING: it has joined a lock's queue. */
int names_request_code (const names_t *self, const rec_t *record);

/* One place in the queue of a lock. */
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
void names_each_acquisition (const names_t *self, acquisition_visit_fn *visit, void *arg);

#endif
