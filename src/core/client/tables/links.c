/* SPDX-License-Identifier: Apache-2.0 */
/*
 * links.c - the flow control of a client's requests to agents.
 *
 * - A request waits in its branch while its link has no connection, or has used its window.  The oldest
 *   transaction goes first.  If the agent reads nothing, the client queues at most two windows and one
 *   statement.
 * - A statement's data is sent once.  Each repetition is a reminder without a body, which an agent that
 *   lacks the statement answers with TXC_ENOTREADY.  A reminder names the agent's incarnation or the
 *   branch's token, so another agent refuses it.
 * - After a lost connection, all unanswered statements get a reminder at once.  Each connection has a new
 *   number, so the client also notices one that has broken and returned between two reports of the shell.
 * - On a working connection, the statements of a link share rare reminders.  A reminder with news is not
 *   limited: the transaction has got a connection elsewhere, or the client pauses results.
 * - A new transaction also waits while so many first statements wait for its database that the agent's
 *   queue would refuse it.  A transaction that holds a connection passes, and so does one that is nested
 *   in it.
 *
 * When a link is cut, its statements fail with TXC_ECONN, and so does a commit in one phase that was not
 * sent yet.  A commit in two phases needs only the leader, and goes on.  TCP closes a connection that has
 * lost all packets for 10 s, so a link that is cut while in use is noticed after about 16 s.
 */
#include "core/client/tables/links.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

enum {
    REQUEST_BYTES = 256, /* what a request takes of the window, besides its body */
    QUEUED_BYTES = 1024, /* what a first statement takes of the agent's queue, besides its body */
    BACKLOG_MAX = AGENT_QUEUE_BYTES - 2 * STATEMENT_MAX,
    COUNT_MS = 5,   /* between two counts of a backlog that is at its limit */
    CUT_MS = 5000,  /* for how long the leader must hear an agent to which there is no connection */
    HEARD_MS = 4000 /* an older heartbeat is no evidence that the agent runs */
};

typedef struct link {
    uint64_t connection; /* see client_link_t */
    size_t used;         /* bytes of the window that were sent since the queue last drained */
    uint64_t wanted_ms;  /* until when a request is known to wait for the connection */
    uint64_t heard_ms, repeated_ms;

    /* The leader has heard this incarnation of the agent from since_ms to alive_ms, while the link was down.
     */
    uint64_t incarnation, since_ms, alive_ms;
} link_t;

/* The bytes of the first statements that may wait for a connection to one database, as of counted_ms, and of
 * those sent since. */
typedef struct backlog {
    char rm[RM_NAME_MAX + 1];
    size_t bytes;
    uint64_t counted_ms;
} backlog_t;

struct client_links {
    client_context_t *context;
    client_directory_t *directory;
    const tx_table_t *table;
    link_t links[CLIENT_ROUTES_MAX + 1]; /* by route */
    buffer_t backlogs;                   /* backlog_t */
};

client_links_t *client_links_new (client_context_t *context, client_directory_t *directory,
                                  const tx_table_t *table)
{
    client_links_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;

    self->context = context;
    self->directory = directory;
    self->table = table;
    return self;
}

void client_links_destroy (client_links_t **self_p)
{
    if (*self_p)
        free ((*self_p)->backlogs.bytes);
    free (*self_p);
    *self_p = NULL;
}

static bool s_is_down (const client_links_t *self, const link_t *link)
{
    return self->context->config.link_window > 0 && link->connection == 0;
}

static bool s_is_full (const client_links_t *self, const link_t *link)
{
    size_t window = self->context->config.link_window;
    if (link == &self->links[ROUTE_LEADER])
        window /= CLIENT_LEADER_SHARE;
    return window > 0 && link->used >= window;
}

bool client_links_report (client_links_t *self, const client_event_t *event)
{
    ASSERT (event->route <= CLIENT_ROUTES_MAX);
    link_t *link = &self->links[event->route];
    if (event->is_drained)
        link->used = 0;
    link->wanted_ms = 0;
    if (link->connection == event->connection)
        return false;

    link->connection = event->connection;
    link->incarnation = 0;
    return true;
}

client_link_t client_links_state (const client_links_t *self, uint64_t route)
{
    ASSERT (route <= CLIENT_ROUTES_MAX);
    const link_t *link = &self->links[route];
    return (client_link_t){.connection = link->connection,
                           .wanted_ms = link->wanted_ms,
                           .is_full =
                               (link->connection != 0 || route == ROUTE_LEADER) && s_is_full (self, link)};
}

static backlog_t *s_backlog (const client_links_t *self, const char *rm)
{
    backlog_t *all = ARRAY_OF (backlog_t, self->backlogs);
    for (uint32_t i = 0; i < ARRAY_COUNT (backlog_t, self->backlogs); i++)
        if (strcmp (all[i].rm, rm) == 0)
            return &all[i];
    return NULL;
}

/* Without memory to count a statement, the agent may have to refuse one, which is then sent again. */
static void s_add_to_backlog (client_links_t *self, const char *rm, size_t size)
{
    if (!s_backlog (self, rm) && buffer_reserve (&self->backlogs, sizeof (backlog_t))) {
        backlog_t added = {0};
        copy_text (added.rm, sizeof added.rm, rm);
        buffer_add (&self->backlogs, &added, sizeof added);
    }

    backlog_t *backlog = s_backlog (self, rm);
    if (backlog)
        backlog->bytes += QUEUED_BYTES + size;
}

static size_t s_count_backlog (const client_links_t *self, const char *rm)
{
    size_t bytes = 0;
    TX_TABLE_EACH (self->table, tx) {
        const client_branch_t *branch = client_tx_branch (tx, rm);
        if (!branch || branch->ref.token || branch->statement.has_connection)
            continue;
        if (branch->statement.seq && branch->delivery != DELIVERY_DUE)
            bytes += QUEUED_BYTES + blob_size (branch->statement.body);
    }
    return bytes;
}

bool client_links_has_backlog (client_links_t *self, const char *rm)
{
    backlog_t *backlog = s_backlog (self, rm);
    if (backlog && backlog->bytes >= BACKLOG_MAX && self->context->now_ms >= backlog->counted_ms + COUNT_MS) {
        backlog->bytes = s_count_backlog (self, rm);
        backlog->counted_ms = self->context->now_ms;
    }
    return backlog && backlog->bytes >= BACKLOG_MAX;
}

bool client_links_heard (client_links_t *self, uint64_t route, const char *rm)
{
    if (route > CLIENT_ROUTES_MAX)
        return false;

    self->links[route].heard_ms = self->context->now_ms;
    const backlog_t *backlog = s_backlog (self, rm);
    return backlog && backlog->bytes >= BACKLOG_MAX && !client_links_has_backlog (self, rm);
}

bool client_links_admit (client_links_t *self, client_branch_t *branch, size_t size, bool is_newcomer)
{
    ASSERT (branch->route >= 1 && branch->route <= CLIENT_ROUTES_MAX);
    link_t *link = &self->links[branch->route];
    bool must_yield = is_newcomer && client_links_has_backlog (self, branch->ref.rm);
    if (!s_is_down (self, link) && !s_is_full (self, link) && !must_yield) {
        link->used += REQUEST_BYTES + size;
        if (is_newcomer)
            s_add_to_backlog (self, branch->ref.rm, size);
        branch->awaited_route = 0;
        branch->has_news = false;
        return true;
    }

    /* The agent may have moved.  A first connection gets one pause before the leader is asked about that. */
    if (branch->awaited_route == branch->route)
        client_directory_suspect_agent (self->directory);

    uint64_t pause_ms = context_backoff (self->context, 1);
    branch->awaited_route = branch->route;
    branch->retry.due_ms = self->context->now_ms + pause_ms;
    if (s_is_down (self, link))
        link->wanted_ms = branch->retry.due_ms + pause_ms;
    return false;
}

bool client_links_admit_entries (client_links_t *self, size_t size)
{
    link_t *link = &self->links[ROUTE_LEADER];
    if (s_is_full (self, link))
        return false;
    link->used += REQUEST_BYTES + size;
    return true;
}

/* A link that brings answers is working, and the missing answer is probably behind them.  Its repetitions are
 * therefore rare.  They do not stop, because an agent that lacks memory can drop a message. */
bool client_links_may_repeat (client_links_t *self, uint64_t route)
{
    link_t *link = &self->links[route];
    if (s_is_down (self, link))
        return true; /* The request then waits for the link. */
    if (s_is_full (self, link))
        return false;

    const client_context_t *context = self->context;
    uint64_t used_ms = link->heard_ms > link->repeated_ms ? link->heard_ms : link->repeated_ms;
    bool is_quiet = context->now_ms >= used_ms + context->config.retry_ms;
    if (!is_quiet && context->now_ms < link->repeated_ms + context->config.retry_max_ms)
        return false;

    link->repeated_ms = context->now_ms;
    return true;
}

bool client_links_is_down (const client_links_t *self, const client_branch_t *branch)
{
    return branch->awaited_route != 0 && s_is_down (self, &self->links[branch->awaited_route]);
}

/* An agent that restarts or moves also has no connection.  So the link is to blame only if the leader has
 * heard one incarnation at this endpoint all the time.  Any gap in that evidence starts the count again. */
bool client_links_is_cut (client_links_t *self, const client_branch_t *branch, errinfo_t *error)
{
    if (!client_links_is_down (self, branch))
        return false;

    const rm_entry_t *entry = client_directory_entry (self->directory, branch->ref.rm);
    const char *endpoint = client_directory_endpoint (self->directory, branch->awaited_route);
    if (!entry || !entry->up || strcmp (entry->endpoint, endpoint) != 0)
        return false;

    link_t *link = &self->links[branch->awaited_route];
    uint64_t now_ms = self->context->now_ms;
    if (link->incarnation != entry->incarnation || now_ms > link->alive_ms + HEARD_MS) {
        link->incarnation = entry->incarnation;
        link->since_ms = now_ms;
    }

    link->alive_ms = client_directory_heard_ms (self->directory, entry);
    if (link->alive_ms < link->since_ms + CUT_MS)
        return false;

    error_set (error, TXC_ECONN,
               "no connection to the agent %s of \"%s\" at %s, although the coordinator hears it: check the "
               "network from this machine, and the agent's \"advertise\"",
               entry->agent, entry->rm, endpoint);
    memcpy (error->rm, entry->rm, sizeof error->rm);
    return true;
}
