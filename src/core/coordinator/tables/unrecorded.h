/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unrecorded.h - what this leader knows of transactions whose outcome gets no record.
 *
 * Libraries tell it of the deciding branch, and of the end (OutcomeNotice in txcoord.proto).  The table keeps
 * only the latest transactions, and the next leader has none of them.  So a missing entry proves nothing.
 */
#ifndef CORE_COORDINATOR_TABLES_UNRECORDED_H
#define CORE_COORDINATOR_TABLES_UNRECORDED_H

#include "base/hash.h"
#include "base/list.h"
#include "core/protocol/message.h"

typedef struct unrecorded unrecorded_t;

typedef struct unrecorded_tx {
    hash_node_t node;
    list_t link;
    gtrid_t gtrid;
    char rm[RM_NAME_MAX + 1]; /* of the deciding branch; "": not known */
    uint64_t token;
    uint64_t route; /* of the latest client that has asked in vain; 0: none has */
    int code;       /* TXC_PENDING, TXC_OK, TXC_ROLLED_BACK, or TXC_UNKNOWN if the database cannot tell */
} unrecorded_tx_t;

unrecorded_t *unrecorded_new (void);
void unrecorded_destroy (unrecorded_t **self_p);

/* Returns the transaction's entry, or NULL. */
unrecorded_tx_t *unrecorded_find (const unrecorded_t *self, const gtrid_t *gtrid);

/* Returns the transaction's entry, and adds one if there is none.  That can free any other entry. */
unrecorded_tx_t *unrecorded_get (unrecorded_t *self, const gtrid_t *gtrid);

#endif
