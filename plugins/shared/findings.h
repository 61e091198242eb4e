/* SPDX-License-Identifier: Apache-2.0 */
/*
 * findings.h - how the plugins of databases report the results of `examine`.
 */
#ifndef SHARED_FINDINGS_H
#define SHARED_FINDINGS_H

#include <txcoord/txc_rm.h>

typedef struct findings {
    txc_rm_finding_fn *found;
    void *arg;
} findings_t;

void findings_add (const findings_t *self, const txc_rm_finding_t *finding);

/* Reports `wrong` if is_wrong.  Otherwise reports that the same check has passed, with the text `fine`. */
void findings_judge (const findings_t *self, bool is_wrong, const char *fine, const txc_rm_finding_t *wrong);

/* Reports the check "rights".  refusal: the error with which `check` would refuse the accounts, or NULL. */
void findings_rights (const findings_t *self, const char *refusal);

/* Reports the check "key_account".  error: why the account of this key does not work, or NULL. */
void findings_key (const findings_t *self, const char *key, const char *error);

/* Reports the check "tls" for the connection on this socket.  remedy: how to make the plugin verify. */
void findings_tls (const findings_t *self, int socket, bool is_encrypted, bool is_verified,
                   bool accepts_plain_text, const char *remedy);

/* Returns how many connections the branches of one agent may use.  The server allows max_connections, and has
 * n_served databases with agents, of which this agent serves n_own. */
uint32_t findings_connection_budget (uint64_t max_connections, uint64_t n_own, uint64_t n_served);

/* Reports the check "connections" for these numbers. */
void findings_connections (const findings_t *self, uint64_t max_connections, uint64_t n_served);

/* A txc_rm_finding_fn that tells the administrator of a setup.  arg points to a pointer to the
 * txc_rm_setup_t. */
void findings_tell_administrator (void *arg, const txc_rm_finding_t *finding);

/* The texts for replication that both plugins use. */
#define FINDINGS_MIXED "transactions can be committed in other databases and missing in this one"
#define FINDINGS_LOSES_LATEST                                                                                \
    "A failover can lose the latest prepared and committed branches; txctl lost then lists the "             \
    "transactions."

#endif
