/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_kv_model.h - entries and locks, by the harness's own reading of the chosen log.
 *
 * It follows doc/internals/locks.md, with plain arrays and none of the code
 * of src/core/kv.  It keeps every state that the entries ever had.
 */
#ifndef SIM_SIM_KV_MODEL_H
#define SIM_SIM_KV_MODEL_H

#include "core/protocol/kv_items.h"
#include "core/protocol/record.h"
#include "sim_truth.h"

enum { SIM_ENTRIES = 4, SIM_LOCKS = 2, SIM_REQUESTS_MAX = 4096 };

extern const char *const sim_entry_names[SIM_ENTRIES], *const sim_lock_names[SIM_LOCKS];

typedef struct sim_entry {
    uint64_t version; /* of the entry's last change; 0: the entry never existed */
    uint64_t value;   /* unique in the world; 0: there is no such entry */
    uint64_t session; /* of an ephemeral one */
} sim_entry_t;

/* The entries between two changes. */
typedef struct sim_moment {
    uint64_t version; /* of the change with which it began */
    uint64_t at;      /* us */
    sim_entry_t entries[SIM_ENTRIES];
} sim_moment_t;

/* A request of a session that was applied, or canceled before it came. */
typedef struct sim_asked {
    uint64_t session, number;
    uint64_t value; /* by which the workload knows it; 0: the library's own */
    int code;
    uint64_t version; /* of a change; the sequencer of a lock, 0 while it waits */
    uint32_t moment;  /* behind it */
    /* of a lock: */
    uint32_t lock;
    bool queued; /* the request has a place in the lock's queue */
    bool shared, released;
    bool broken; /* an operator has let the lock pass on */
} sim_asked_t;

typedef struct sim_user {
    uint64_t session, low;
    bool lapsed;
    uint64_t heard_ms; /* for the checks: by the clock of the leader; UINT64_MAX: it has proposed the end */
} sim_user_t;

typedef struct sim_kv_model {
    uint64_t last; /* number that was given */
    uint32_t n_moments, n_requests, n_users;
    sim_moment_t moments[SIM_REQUESTS_MAX];
    sim_asked_t requests[SIM_REQUESTS_MAX]; /* in the order of the log, which is that of the queues */
    sim_user_t users[SIM_REQUESTS_MAX];
} sim_kv_model_t;

void sim_kv_model_init (sim_kv_model_t *self);

/* The next chosen record, unless it is a Commit or below the barrier.  tx: of its gtrid. */
void sim_kv_model_add (sim_kv_model_t *self, sim_t *sim, uint64_t slot, const rec_t *record, sim_tx_t *tx);

/* Applies the items of a valid Commit.  Returns TXC_OK, or why it counts as an Abort. */
int sim_kv_model_commit (sim_kv_model_t *self, sim_t *sim, uint64_t slot, const rec_t *record, sim_tx_t *tx);

/* NULL: no request with this value was applied. */
const sim_asked_t *sim_kv_model_request (const sim_kv_model_t *self, uint64_t value);

/* No lock is held or waited for, and no entry has outlived its session. */
bool sim_kv_model_is_at_rest (const sim_kv_model_t *self);

/* The place of a name in sim_entry_names or sim_lock_names; n if it is not there. */
uint32_t sim_kv_index (const char *const *names, uint32_t n, const char *name);

/* The workload's number in the data of an item; 0: none. */
uint64_t sim_kv_value (const kv_item_t *item);

#endif
