/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transitions.h - the tables of allowed state changes.
 *
 * Each state machine checks its table at every change, and counts the changes,
 * so that tests can see which ones were reached.
 */
#ifndef CORE_PROTOCOL_TRANSITIONS_H
#define CORE_PROTOCOL_TRANSITIONS_H

#include <stdint.h>

enum { STATES_MAX = 20 };

typedef struct transitions {
    const char *machine;
    unsigned n_states;
    const char *names[STATES_MAX];
    bool allowed[STATES_MAX][STATES_MAX];        /* [from][to] */
    uint64_t (*reached)[STATES_MAX][STATES_MAX]; /* of this thread */
} transitions_t;

const transitions_t *gtx_transitions (void);             /* global transaction, coordinator's side */
const transitions_t *open_transitions (void);            /* open branch, agent's side */
const transitions_t *resolve_transitions (void);         /* branch that may be prepared, agent's side */
const transitions_t *client_tx_transitions (void);       /* transaction, application's side */
const transitions_t *enlisted_transitions (void);        /* enlisted branch, application's side */
const transitions_t *client_snapshot_transitions (void); /* snapshot, application's side */

/* Asserts that the change is allowed, and counts it. */
void transitions_check (const transitions_t *self, unsigned from, unsigned to);

#endif
