/* SPDX-License-Identifier: Apache-2.0 */
/*
 * links.h - decides when a request may be sent to an agent.
 *
 * The shell reports the state of each link with OP_LINK:
 *
 *   down   There is no connection.  Requests wait in their branches, and the shell connects.
 *   open   Requests are sent until they fill the window.
 *   full   Requests wait in their branches, until the shell reports that its queue has drained.
 *
 * So the shell's queue is bounded, and a slow link delays requests but loses none.  A link that stays down
 * while the leader hears its agent is "cut", and the requests that wait for it fail.
 * doc/internals/architecture.md gives the reasons.
 */
#ifndef CORE_CLIENT_TABLES_LINKS_H
#define CORE_CLIENT_TABLES_LINKS_H

#include "core/client/context.h"
#include "core/client/tables/directory.h"
#include "core/client/tables/tx_table.h"

typedef struct client_links client_links_t;

client_links_t *client_links_new (client_context_t *context, client_directory_t *directory,
                                  const tx_table_t *table);
void client_links_destroy (client_links_t **self_p);

/* Takes OP_LINK.  True if the connection has changed, so that requests or answers may be lost. */
bool client_links_report (client_links_t *self, const client_event_t *event);

client_link_t client_links_state (const client_links_t *self, uint64_t route);

/* True if so many first statements may wait for a connection to rm that its agent would refuse more. */
bool client_links_has_backlog (client_links_t *self, const char *rm);

/* Notes that the agent has answered a statement for rm.  True if that ends a backlog. */
bool client_links_heard (client_links_t *self, uint64_t route, const char *rm);

/* True if the branch's request, with a body of this size, may be sent now.  Otherwise the branch waits for
 * its link, and its timer is set.  A newcomer is the first statement of a transaction that holds no
 * connection yet, and also waits for the end of a backlog. */
bool client_links_admit (client_links_t *self, client_branch_t *branch, size_t size, bool is_newcomer);

/* True if a commit with so many bytes of entries may be sent to the leader now.  The leader's link has a
 * window for these commits only, so that keepalives pass them.  It is never down, because the client tries
 * other replicas. */
bool client_links_admit_entries (client_links_t *self, size_t size);

/* True if an unanswered request should be repeated now, although nothing says that it was lost.  The
 * requests of the link share a small number of repetitions. */
bool client_links_may_repeat (client_links_t *self, uint64_t route);

/* True if the branch waits for a link that is down. */
bool client_links_is_down (const client_links_t *self, const client_branch_t *branch);

/* True if the branch waits for a link that is cut.  error then names the link. */
bool client_links_is_cut (client_links_t *self, const client_branch_t *branch, errinfo_t *error);

#endif
