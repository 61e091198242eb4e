/* SPDX-License-Identifier: Apache-2.0 */
/*
 * parts.h - the parts of the client that have state.
 *
 * The struct only points to them, and never changes.  A file that takes it has no state of its own: it
 * changes the transactions (client_tx_t), and calls the functions of the parts.
 */
#ifndef CORE_CLIENT_PARTS_H
#define CORE_CLIENT_PARTS_H

#include "core/client/context.h"

typedef struct client_parts {
    client_context_t *context;
    struct tx_table *table;
    struct client_directory *directory;
    struct client_links *links;
    struct client_sessions *sessions;
    struct session *first_session;
    struct session_cache *session_cache; /* of enlisted connections */
    struct reservations *reservations;
    struct queries *queries;
    struct client_kv *kv;
} client_parts_t;

#endif
