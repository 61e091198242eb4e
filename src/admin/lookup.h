/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lookup.h - tells what has become of one transaction, for txctl show and the console.
 *
 * That nobody knows a transaction proves nothing: a commit in one phase leaves no record, and the log
 * forgets. So each verdict but LOOKUP_CANNOT_TELL rests on something that a daemon has said.  Any thread.
 */
#ifndef ADMIN_LOOKUP_H
#define ADMIN_LOOKUP_H

#include "admin/cluster.h"

typedef enum lookup_verdict {
    LOOKUP_KNOWN,         /* the leader knows the transaction, which may still be running */
    LOOKUP_AT_AGENTS,     /* only agents know it, because they have branches of it */
    LOOKUP_NOT_COMMITTED, /* its commit would be in the log, and is not */
    LOOKUP_CANNOT_TELL
} lookup_verdict_t;

extern const char *const lookup_verdict_names[];

#define LOOKUP(X)                                                                                            \
    X (CHOICE, verdict, lookup_verdict)                                                                      \
    X (TEXT, why, )                            /* of the last two verdicts; otherwise "" */                  \
    X (LIST, transactions, answer_transaction) /* one with LOOKUP_KNOWN; otherwise none */
FIELDS_DECLARE (lookup, LOOKUP);

/* Asks the leader, and the agents if the leader does not know the transaction.  The result belongs to the
 * cluster's region.  Returns NULL, with the *error of admin_ask, if no leader answers or the id is not valid.
 */
const lookup_t *lookup_transaction (const cluster_t *cluster, const char *gtrid, errinfo_t *error);

#endif
