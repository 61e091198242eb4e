/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_kv.h - applications that use entries, locks, watches and caches (--kv).
 *
 *   sim_kv.c        what they do, beside their transactions
 *   sim_kv_check.c  compares what they are told with the model
 *
 * The log's order is the witness of linearizability.  Each answer must fit a
 * moment of the model that is not older than any moment that somebody had been
 * told of when the question was asked.
 */
#ifndef SIM_SIM_KV_H
#define SIM_SIM_KV_H

#include "sim_client.h"
#include "sim_kv_model.h"

enum {
    SIM_ACTORS = 4 /* threads of each application */,
    SIM_READER = SIM_ACTORS - 1 /* reads what has just changed */,
    SIM_WAITS_MAX = 64
};

typedef struct sim_actor {
    uint32_t left; /* operations still to come */
    bool busy;
    /* its operation: */
    kv_item_t item;
    uint64_t value;
    bool cached;
    uint32_t floor; /* the latest moment that anybody had been told of */
    /* the lock that it has: */
    uint32_t lock;
    uint64_t handle, lock_value;
    /* The watcher's copy of the entries under a prefix: */
    uint64_t position; /* 0: nothing */
    sim_entry_t mirror[SIM_ENTRIES];
} sim_actor_t;

typedef struct sim_kv {
    sim_kv_model_t model;
    sim_actor_t actors[SIM_CLIENTS_MAX][SIM_ACTORS];
    uint32_t floor;
    uint32_t mishaps;        /* permille of the messages about names */
    uint32_t hot;            /* the entry of the last one */
    const sim_proc_t *muted; /* whose read with this number is late whenever it is repeated */
    uint64_t muted_number;
    bool jumped;                                           /* a replica's clock: leases hold no longer */
    uint64_t versions[SIM_ENTRIES], sequencers[SIM_LOCKS]; /* the latest ones that anybody was told */
    const sim_coordinator_t *leader;                       /* that has a lease, */
    uint64_t leader_life;
    uint64_t inherited_until_ms; /* until then it ends no session of an earlier leader */
    uint32_t n_ending;
    uint64_t ending[SIM_WAITS_MAX]; /* the latest sessions whose end a leader has proposed */
    uint32_t n_refused;
    uint64_t refused[SIM_REQUESTS_MAX]; /* values of changes that were told not to happen */
    uint32_t n_waits;
    struct {
        const sim_coordinator_t *replica;
        uint64_t life, value, since_ms;
    } waits[SIM_WAITS_MAX]; /* changes that wait for caches */
} sim_kv_t;

/* True while the model can follow the log. */
bool sim_kv_is_checked (const sim_t *sim);

/* --- sim_kv.c */
void sim_kv_new (sim_t *sim);
void sim_kv_start (sim_t *sim, sim_client_t *client);        /* its session is open */
void sim_kv_forget (sim_t *sim, const sim_client_t *client); /* its process is gone */
bool sim_kv_is_over (const sim_t *sim, const sim_client_t *client);
void sim_kv_completed (sim_t *sim, sim_client_t *client, const sim_pending_t *pending,
                       const completion_t *completion);
/* Sometimes lets a fault strike at the worst moment for this message.  Returns by how many us it is late. */
uint64_t sim_kv_mishap (sim_t *sim, sim_proc_t *from, sim_proc_t *to, const msg_t *message);
/* Gives guards and entries to some transactions. */
void sim_kv_add_items (sim_t *sim, sim_client_t *client, uint32_t slot);

/* --- sim_kv_check.c */
void sim_kv_check_answer (sim_t *sim, const sim_client_t *client, sim_actor_t *actor,
                          const sim_pending_t *pending, const completion_t *completion);
/* Checks that no two libraries claim a lock in conflicting modes, and that none claims a released lock. */
void sim_kv_check_holders (sim_t *sim);
/* The record has been added to the model. */
void sim_kv_check_record (sim_t *sim, const rec_t *record, const sim_tx_t *tx);
/* An application is told that the transaction is committed. */
void sim_kv_check_committed (sim_t *sim, const sim_tx_t *tx);
/* A replica has made a step.  waiting: how many changes had waited for caches before. */
void sim_kv_check_step (sim_t *sim, const sim_coordinator_t *replica, const msg_t *message, uint64_t waiting);
uint64_t sim_kv_waiting (const sim_coordinator_t *replica);

#endif
