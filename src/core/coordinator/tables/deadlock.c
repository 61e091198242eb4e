/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/deadlock.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/context.h"
#include "core/coordinator/tables/agents.h"

enum {
    LATE_MS = 20, /* a report that comes so soon after another one may have been made before it */
    SIBLING_MS =
        300, /* a sibling that only reads, or that has failed, may give its locks up within this time */
    VICTIMS_MAX = 256, /* so many victims of their siblings are remembered */
    STALE_MS = 1000 /* an older report is dropped, because agents report more often while there are waits */
};

typedef struct reported {
    lock_wait_t wait;
    uint64_t since_ms; /* since when every report has listed the wait */
} reported_t;

/* One report about a resource manager: the waits for locks, or the waits inside the agent. */
typedef struct rm_waits {
    list_t link;
    char rm[RM_NAME_MAX + 1];
    bool in_agent;
    uint64_t told_ms;
    uint32_t n;
    reported_t waits[];
} rm_waits_t;

/* --- reports ------------------------------------------------------------------------ */

static void s_forget (rm_waits_t *self)
{
    list_remove (&self->link);
    free (self);
}

struct deadlock {
    replica_context_t *context;
    const agents_t *agents;

    list_t waits; /* an rm_waits_t for each resource manager with waits */

    uint64_t victims[VICTIMS_MAX]; /* a ring with the tokens of branches that waited for a sibling */
    uint64_t n_victims;
};

deadlock_t *deadlock_new (replica_context_t *context, const agents_t *agents)
{
    deadlock_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->agents = agents;
    list_init (&self->waits);
    return self;
}

void deadlock_destroy (deadlock_t **self_p)
{
    deadlock_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    LIST_EACH (&self->waits, link)
        s_forget (CONTAINER (link, rm_waits_t, link));
    free (self);
}

static bool s_is_party (const lock_party_t *one, const lock_party_t *other)
{
    return one->token == other->token && one->statement == other->statement &&
           gtrid_equal (&one->gtrid, &other->gtrid);
}

static uint64_t s_since (const rm_waits_t *before, const lock_wait_t *wait, uint64_t now_ms)
{
    for (uint32_t i = 0; before && i < before->n; i++)
        if (before->waits[i].wait.is_paused == wait->is_paused &&
            s_is_party (&before->waits[i].wait.waiter, &wait->waiter) &&
            s_is_party (&before->waits[i].wait.blocker, &wait->blocker))
            return before->waits[i].since_ms;
    return now_ms;
}

/* Stores the report in place of the previous one, and drops the stale reports of other agents. */
static void s_store_report (deadlock_t *self, const msg_t *message)
{
    rm_waits_t *before = NULL;
    LIST_EACH (&self->waits, link) {
        rm_waits_t *waits = CONTAINER (link, rm_waits_t, link);
        if (strcmp (waits->rm, message->rm) == 0 && waits->in_agent == message->lock_waits.in_agent)
            before = waits;
        else if (waits->told_ms + STALE_MS < self->context->now_ms)
            s_forget (waits);
    }

    uint32_t n = message->lock_waits.n_waits;
    if (n > 0) {
        rm_waits_t *waits = mem_calloc (1, sizeof *waits + n * sizeof waits->waits[0]);
        memcpy (waits->rm, message->rm, sizeof waits->rm);
        waits->told_ms = self->context->now_ms;
        waits->in_agent = message->lock_waits.in_agent;
        waits->n = n;
        for (uint32_t i = 0; i < n; i++) {
            waits->waits[i].wait = message->lock_waits.waits[i];
            waits->waits[i].since_ms = s_since (before, &waits->waits[i].wait, self->context->now_ms);
        }
        list_append (&self->waits, &waits->link);
    }

    if (before)
        s_forget (before);
}

/* --- cycles -------------------------------------------------------------------------- */

enum { NONE = UINT32_MAX };

/* A wait, as an edge from the transaction that waits to the one that it waits for. */
typedef struct edge {
    const rm_waits_t *rm;
    reported_t *reported;
    uint32_t to; /* the node of the other transaction; NONE: that one does not wait */
} edge_t;

/* A transaction that waits, with its edges. */
typedef struct node {
    uint32_t next, end; /* edges that the search has not followed yet */
    uint32_t index;     /* on the path, from 1; 0: the search was not here */
    bool left;          /* the search has followed all its edges */
} node_t;

typedef struct graph {
    uint32_t n_edges, n_nodes;
    edge_t *edges; /* by the transaction that waits */
    node_t *nodes, **path;
    edge_t **followed; /* the edge behind each node of the path */
} graph_t;

static int s_compare (const gtrid_t *one, const gtrid_t *other)
{
    if (one->session != other->session)
        return one->session < other->session ? -1 : 1;
    if (one->n != other->n)
        return one->n < other->n ? -1 : 1;
    return 0;
}

static const gtrid_t *s_waiter (const edge_t *edge)
{
    return &edge->reported->wait.waiter.gtrid;
}

static int s_compare_edges (const void *one, const void *other)
{
    return s_compare (s_waiter (one), s_waiter (other));
}

/* The node of this transaction, or NONE. */
static uint32_t s_find (const graph_t *self, const gtrid_t *gtrid, const uint32_t *node_of)
{
    uint32_t low = 0, high = self->n_edges;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (s_compare (s_waiter (&self->edges[middle]), gtrid) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low < self->n_edges && s_compare (s_waiter (&self->edges[low]), gtrid) == 0 ? node_of[low] : NONE;
}

static void s_connect (graph_t *self)
{
    uint32_t *node_of = mem_calloc (self->n_edges, sizeof *node_of);
    for (uint32_t i = 0; i < self->n_edges; i++) {
        if (i == 0 || s_compare_edges (&self->edges[i - 1], &self->edges[i]) != 0)
            self->nodes[self->n_nodes++].next = i;
        node_of[i] = self->n_nodes - 1;
        self->nodes[node_of[i]].end = i + 1;
    }

    for (uint32_t i = 0; i < self->n_edges; i++)
        self->edges[i].to = s_find (self, &self->edges[i].reported->wait.blocker.gtrid, node_of);
    free (node_of);
}

/* Tells the agent to roll back a branch of the victim.  waits: the branch waits for `other`; false: other
 * branches wait for it.  Returns the message, or NULL if the agent has no route. */
static msg_t *s_roll_back (deadlock_t *self, const char *rm, const lock_party_t *party, bool waits,
                           const gtrid_t *other)
{
    const known_agent_t *agent = agents_of_rm (self->agents, rm);
    if (!agent || !agent->route)
        return NULL;

    msg_t *message = update_message (self->context->update, MSG_DEADLOCK, agent->route);
    message->epoch = self->context->epoch;
    message->gtrid = party->gtrid;
    message->token = party->token;
    memcpy (message->rm, rm, sizeof message->rm);
    message->deadlock.statement = party->statement;
    message->deadlock.waits = waits;
    message->deadlock.other = *other;
    return message;
}

/* Rolls back the victim's waiting branch, and also those of its branches that others wait for.  So the others
 * can go on before the victim's application has heard of it. */
static void s_end (deadlock_t *self, const graph_t *graph, const edge_t *victim)
{
    const lock_wait_t *wait = &victim->reported->wait;

    /* The wait counts as new, so that the cycle is found once more if a message is lost. */
    victim->reported->since_ms = self->context->now_ms;
    s_roll_back (self, victim->rm->rm, &wait->waiter, true, &wait->blocker.gtrid);

    for (uint32_t i = 0; i < graph->n_edges; i++) {
        const lock_party_t *blocker = &graph->edges[i].reported->wait.blocker;
        if (gtrid_equal (&blocker->gtrid, &wait->waiter.gtrid) && blocker->token != wait->waiter.token)
            s_roll_back (self, graph->edges[i].rm->rm, blocker, false, &wait->blocker.gtrid);
    }
}

bool deadlock_was_sibling_victim (const deadlock_t *self, uint64_t token)
{
    for (size_t i = 0; token != 0 && i < VICTIMS_MAX; i++)
        if (self->victims[i] == token)
            return true;
    return false;
}

/* Ends a branch that waits for another branch of its own transaction.  That one keeps its locks until the
 * transaction ends, and its work may already be in a receipt, so it is never the victim. */
static void s_end_wait_for_sibling (deadlock_t *self, const edge_t *edge)
{
    const lock_wait_t *wait = &edge->reported->wait;
    if (edge->rm->in_agent || edge->rm->told_ms < edge->reported->since_ms + SIBLING_MS)
        return;

    edge->reported->since_ms = self->context->now_ms;
    self->victims[self->n_victims++ % VICTIMS_MAX] = wait->waiter.token;
    s_roll_back (self, edge->rm->rm, &wait->waiter, true, &wait->blocker.gtrid);
}

/* True if there was a moment at which all waits of the cycle existed; see deadlock.h. */
static bool s_existed_at_once (edge_t *const *cycle, uint32_t n, const edge_t *newest)
{
    uint64_t newest_since_ms = newest->reported->since_ms;
    bool several = false;
    for (uint32_t i = 0; i < n; i++)
        if (cycle[i] != newest && cycle[i]->reported->since_ms + LATE_MS > newest_since_ms)
            several = true;

    for (uint32_t i = 0; i < n; i++)
        if ((several || cycle[i] != newest) && cycle[i]->rm->told_ms < newest_since_ms + LATE_MS)
            return false;
    return true;
}

/* A cycle through the pause of a stopping agent needs no victim, because that agent can let the waiter begin.
 * False: the cycle has no such wait. */
static bool s_end_pause (deadlock_t *self, edge_t *const *cycle, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        const lock_wait_t *wait = &cycle[i]->reported->wait;
        if (!wait->is_paused)
            continue;

        msg_t *message = s_roll_back (self, cycle[i]->rm->rm, &wait->waiter, false, &wait->blocker.gtrid);
        if (message)
            message->deadlock.ends_pause = true;
        return true;
    }
    return false;
}

static void s_break (deadlock_t *self, const graph_t *graph, edge_t *const *cycle, uint32_t n)
{
    if (s_end_pause (self, cycle, n))
        return;

    const edge_t *victim = cycle[0], *newest = cycle[0];
    if (n == 1) {
        s_end_wait_for_sibling (self, victim);
        return;
    }

    /* A cycle within one resource manager is left to that resource manager.  But none sees the waits for the
     * connections that several databases share. */
    bool across = cycle[0]->rm->in_agent;

    /* A database does not know that siblings belong together, so it sees no cycle that passes through two. */
    for (uint32_t i = 0; i < n; i++)
        if (cycle[i]->reported->wait.blocker.token != cycle[(i + 1) % n]->reported->wait.waiter.token)
            across = true;

    for (uint32_t i = 1; i < n; i++) {
        /* `rm` points to a report, and the waits inside an agent have a report of their own.  No database
         * sees a cycle through two reports. */
        if (cycle[i]->rm != cycle[0]->rm)
            across = true;
        if (cycle[i]->reported->since_ms > newest->reported->since_ms)
            newest = cycle[i];
        if (gtrid_hash (s_waiter (cycle[i])) < gtrid_hash (s_waiter (victim)))
            victim = cycle[i];
    }

    if (across && s_existed_at_once (cycle, n, newest))
        s_end (self, graph, victim);
}

/* Searches depth first from this node.  An edge that leads back to the path closes a cycle. */
static void s_search (deadlock_t *self, graph_t *graph, node_t *start)
{
    uint32_t length = 0;
    for (node_t *node = start; node;) {
        if (node->index == 0) {
            graph->path[length++] = node;
            node->index = length;
        }

        if (node->next == node->end) {
            node->left = true;
            length--;
            node = length ? graph->path[length - 1] : NULL;
            continue;
        }

        edge_t *edge = &graph->edges[node->next++];
        node_t *next = edge->to == NONE ? NULL : &graph->nodes[edge->to];
        if (!next || next->left)
            continue;

        graph->followed[length - 1] = edge;
        if (next->index == 0)
            node = next;
        else
            s_break (self, graph, &graph->followed[next->index - 1], length - next->index + 1);
    }
}

static void s_find_cycles (deadlock_t *self)
{
    graph_t graph = {0};
    LIST_EACH (&self->waits, link)
        graph.n_edges += CONTAINER (link, rm_waits_t, link)->n;
    if (graph.n_edges == 0)
        return;

    graph.edges = mem_calloc (graph.n_edges, sizeof *graph.edges);
    graph.nodes = mem_calloc (graph.n_edges, sizeof *graph.nodes);
    graph.path = mem_calloc (graph.n_edges, sizeof *graph.path);
    graph.followed = mem_calloc (graph.n_edges, sizeof *graph.followed);
    uint32_t n = 0;
    LIST_EACH (&self->waits, link) {
        rm_waits_t *rm = CONTAINER (link, rm_waits_t, link);
        for (uint32_t i = 0; i < rm->n; i++)
            graph.edges[n++] = (edge_t){.rm = rm, .reported = &rm->waits[i]};
    }

    qsort (graph.edges, n, sizeof *graph.edges, s_compare_edges);
    s_connect (&graph);
    for (uint32_t i = 0; i < graph.n_nodes; i++)
        if (graph.nodes[i].index == 0)
            s_search (self, &graph, &graph.nodes[i]);

    free (graph.edges);
    free (graph.nodes);
    free (graph.path);
    free (graph.followed);
}

void deadlock_report (deadlock_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_LOCK_WAITS);
    const known_agent_t *agent = agents_of_rm (self->agents, message->rm);
    if (!agent || agent->route != message->route) {
        context_reject (self->context, message, "its sender does not serve the resource manager");
        return;
    }

    s_store_report (self, message);
    s_find_cycles (self);
}
