/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agents.h - the agents that have registered, and those that were refused.
 *
 * A registration is not in the log, so each agent repeats it as its heartbeat.  Followers keep this table,
 * too. A pointer to a registration is valid until the table changes.
 */
#ifndef CORE_COORDINATOR_TABLES_AGENTS_H
#define CORE_COORDINATOR_TABLES_AGENTS_H

#include "core/coordinator/context.h"
#include "core/coordinator/view.h"

typedef struct agents agents_t;

enum { AGENT_SILENT_MS = 5000 /* an agent that is silent for this long is unreachable */ };

/* The latest registration of one agent. */
typedef struct known_agent {
    list_t link;
    char name[AGENT_NAME_MAX + 1];
    uint64_t incarnation, route, heard_ms;
    uint64_t key;     /* the digest of the key with which it has registered; 0: it needed none */
    uint64_t cluster; /* that the agent follows; 0: none yet */
    uint32_t version; /* the highest version of the cluster that it knows */
    uint32_t n_rms;
    rm_entry_t rms[];
} known_agent_t;

#define AGENTS_EACH(agents, agent)                                                                           \
    for (const known_agent_t *agent = agents_next (agents, NULL); agent; agent = agents_next (agents, agent))

agents_t *agents_new (const replica_context_t *context);
void agents_destroy (agents_t **self_p);

/* Returns the agent after this one, the first one for NULL, and NULL after the last one. */
const known_agent_t *agents_next (const agents_t *self, const known_agent_t *agent);

uint32_t agents_count (const agents_t *self);

/* Returns the registered agent with this name, or NULL. */
const known_agent_t *agents_find (const agents_t *self, const char *name);

/* Returns the entry of the agent's registration for this resource manager, or NULL. */
const rm_entry_t *agents_offer (const known_agent_t *agent, const char *rm);

/* False if the agent still follows another cluster, whose cursors and markers it reads. */
bool agents_is_ours (const agents_t *self, const known_agent_t *agent);

/* For how long the agent has been unreachable; 0: it was heard recently. */
uint64_t agents_silent_ms (const agents_t *self, const known_agent_t *agent);

/* Returns the agent that the directory names: the chosen one, or one that offers the resource manager while
 * none is chosen.  NULL: that agent has not registered it. */
const known_agent_t *agents_of_rm (const agents_t *self, const char *name);

/* True if the agent has reached another database, or another writable copy, than the one on record.  It is
 * not served before an operator consents: the orders for one database would go to the other.  *error, unless
 * NULL, says so. */
bool agents_needs_consent (const agents_t *self, const known_agent_t *agent, const rm_entry_t *offer,
                           errinfo_t *error);

/* Returns the agent that has registered this lock, or NULL. */
const known_agent_t *agents_holder (const agents_t *self, const char *rm, uint64_t lock);

/* See replica_refusal. */
const refusal_t *agents_refusal (const agents_t *self, uint32_t *i);

/* Checks a hello.  Returns false, with *error, if the agent may be a clone of another one.  The refusal is
 * then noted for operators. */
bool agents_admit (agents_t *self, const msg_t *hello, errinfo_t *error);

/* Adds the agent of this hello, or replaces its registration. */
const known_agent_t *agents_register (agents_t *self, const msg_t *hello);

/* Notes that this registered agent is alive, and the cursor of a resource manager that it offers. */
void agents_heard (agents_t *self, const char *name, const char *rm, const cursor_t *cursor);

/* Removes this registered agent. */
void agents_remove (agents_t *self, const char *name);

/* Withdraws the offers that the keyring no longer grants, and removes an agent that loses all of them. */
void agents_restrict (agents_t *self, key_grants_fn *grants, const void *keyring);

/* A follower remembers the agent, to be able to serve the agent at once after winning an election. */
void agents_note (agents_t *self, const msg_t *message);

/* True if the hello changes an entry of the directory.  agent: its previous registration, or NULL. */
bool agents_is_news (const agents_t *self, const known_agent_t *agent, const msg_t *hello);

/* See replica_agents. */
uint32_t agents_list (const agents_t *self, rm_entry_t *entries, uint32_t max);

/* Returns the agent's own entry, completed with what the replica knows about the agent. */
rm_entry_t agents_entry (const agents_t *self, const known_agent_t *agent, const rm_entry_t *offer);

/* See replica_standbys. */
uint32_t agents_standbys (const agents_t *self, const char *rm, rm_entry_t *entries, uint32_t max);

#endif
