/* SPDX-License-Identifier: Apache-2.0 */
/* app_rig.h - a session that runs alone: each test plays the leader, the agents and the caller. */
#ifndef UNIT_APP_RIG_H
#define UNIT_APP_RIG_H

#include "../../../lib/one_statement.h"
#include "core/client/client.h"

enum { SESSION = 9, CLUSTER = 8, LEASE_MS = 9000, TIMEOUT_MS = 20000, SENT_MAX = 2048, OPERATIONS_MAX = 256 };
enum { PG, MY, RMS };

extern const char *const app_rms[RMS];

typedef struct app {
    client_t *session;
    uint64_t now_ms, tx;
    /* The leader's directory */
    epoch_t epoch;
    uint64_t version;
    rm_entry_t entries[RMS];
    /* The messages of the session since app_forget_sent */
    msg_t *sent[SENT_MAX];
    unsigned n_sent;
    /* The operations by number; TXC_PENDING until they complete */
    unsigned n_operations;
    int codes[OPERATIONS_MAX];
    errinfo_t errors[OPERATIONS_MAX];
    statement_set_t *sets[OPERATIONS_MAX];
    unsigned end; /* the latest COMMIT or ROLLBACK */
} app_t;

void app_step (app_t *self, client_event_t event, uint64_t *tx);
/* Starts an operation of the transaction, and returns its number. */
unsigned app_start (app_t *self, client_event_t event);
int app_do (app_t *self, client_event_t event);
void app_hear (app_t *self, msg_t message);
void app_pass (app_t *self, uint64_t ms);
void app_forget_sent (app_t *self);
unsigned app_count (const app_t *self, msg_type_t type);
/* Returns the latest message of this type, which must exist. */
const msg_t *app_last (const app_t *self, msg_type_t type);
void app_send_directory (app_t *self);
void app_begin (app_t *self, client_event_t event);
int app_setup (void **state);
int app_setup_with (void **state, client_config_t config);
int app_teardown (void **state);
int app_end (app_t *self, op_t op);
/* Returns what the latest COMMIT or ROLLBACK has answered by now. */
int app_told (const app_t *self);

#endif
