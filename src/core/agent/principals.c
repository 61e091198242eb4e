/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/principals.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"

enum {
    KNOWN_MAX = 65536, /* sessions; the one that has been silent the longest is forgotten first */

    /* A request beyond these limits is refused, and its sender repeats it. */
    WAIT_MS = 1000,
    WAITING_BYTES_MAX = 16 << 20, /* of one sender */
    REQUEST_BYTES = 1024          /* the memory of a waiting request, without its body */
};

typedef struct known {
    hash_node_t node;
    list_t link;
    uint64_t cluster, session, principal;
} known_t;

typedef struct waiting {
    list_t link;
    msg_t *request;
    uint64_t until_ms;
} waiting_t;

struct principals {
    context_t *context;
    hash_t by_session;
    list_t known;   /* the one that was used last is at the end */
    list_t waiting; /* in the order of their arrival */
    size_t waiting_bytes;
    principals_resume_fn *resume;
    void *arg;
};

principals_t *principals_new (context_t *context, principals_resume_fn *resume, void *arg)
{
    principals_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->resume = resume;
    self->arg = arg;
    hash_init (&self->by_session);
    list_init (&self->known);
    list_init (&self->waiting);
    return self;
}

static void s_forget (principals_t *self, known_t *known)
{
    hash_remove (&self->by_session, &known->node);
    list_remove (&known->link);
    free (known);
}

static size_t s_size (const msg_t *request)
{
    return REQUEST_BYTES + blob_size (request->body);
}

static void s_free_waiting (principals_t *self, waiting_t *waiting)
{
    self->waiting_bytes -= s_size (waiting->request);
    list_remove (&waiting->link);
    msg_destroy (&waiting->request);
    free (waiting);
}

void principals_destroy (principals_t **self_p)
{
    principals_t *self = *self_p;
    *self_p = NULL;
    LIST_EACH (&self->known, link)
        s_forget (self, CONTAINER (link, known_t, link));
    LIST_EACH (&self->waiting, link)
        s_free_waiting (self, CONTAINER (link, waiting_t, link));
    hash_fini (&self->by_session);
    free (self);
}

static known_t *s_find (const principals_t *self, uint64_t cluster, uint64_t session)
{
    for (hash_node_t *node = hash_first (&self->by_session, mix64 (session)); node; node = hash_next (node)) {
        known_t *known = CONTAINER (node, known_t, node);
        if (known->cluster == cluster && known->session == session)
            return known;
    }
    return NULL;
}

static void s_refuse_for_now (principals_t *self, const msg_t *request)
{
    static const errinfo_t error = {
        .code = TXC_ENOTREADY, .text = "the coordinator has not yet told the agent who owns the session"};
    self->resume (self->arg, request, &error);
}

static void s_refuse_expired (principals_t *self)
{
    LIST_EACH (&self->waiting, link) {
        waiting_t *waiting = CONTAINER (link, waiting_t, link);
        if (waiting->until_ms > self->context->now_ms)
            return;
        s_refuse_for_now (self, waiting->request);
        s_free_waiting (self, waiting);
    }
}

static bool s_has_room (principals_t *self, uint64_t sender)
{
    if (self->waiting_bytes < WAITING_BYTES_MAX)
        return true;

    size_t bytes = 0;
    LIST_EACH (&self->waiting, link) {
        const msg_t *request = CONTAINER (link, waiting_t, link)->request;
        if (request->sender == sender)
            bytes += s_size (request);
    }
    return bytes < WAITING_BYTES_MAX;
}

/* Keeps the request, and asks the leader for the session's principal.  Each repeated request asks again, so
 * the query needs no timer. */
static void s_ask (principals_t *self, const msg_t *request)
{
    context_t *context = self->context;
    s_refuse_expired (self);

    if (!s_has_room (self, request->sender)) {
        s_refuse_for_now (self, request);
        return;
    }

    waiting_t *waiting = mem_calloc (1, sizeof *waiting);
    waiting->request = msg_copy (request);
    waiting->until_ms = context->now_ms + WAIT_MS;
    list_append (&self->waiting, &waiting->link);
    self->waiting_bytes += s_size (request);
    update_message (context->update, MSG_PRINCIPAL_QUERY, ROUTE_LEADER)->principal_query.session =
        request->gtrid.session;
}

/* Checks that the request comes from the owner of the session.  The leader names the owner by the digest of
 * its role and name, which a request has in `sender`.  If the session was opened over ipc, it names the
 * digest of one key.  So both forms are tried. */
static int s_compare (uint64_t principal, const msg_t *request, errinfo_t *error)
{
    if (principal != 0 && (principal == request->sender || principal == request->grant.key))
        return TXC_OK;
    return error_set (error, TXC_EPERM,
                      "the transaction belongs to another client: programs can share one only if their keys "
                      "have the same name in the keyring");
}

int principals_check (principals_t *self, const msg_t *request, errinfo_t *error)
{
    /* An agent that does not know its cluster has no open branch, and begins none. */
    if (request->sender == 0 || self->context->cluster == 0)
        return TXC_OK;

    known_t *known = s_find (self, request->gtrid.cluster, request->gtrid.session);
    if (known) {
        list_remove (&known->link);
        list_append (&self->known, &known->link);
        return s_compare (known->principal, request, error);
    }

    if (request->gtrid.cluster != self->context->cluster)
        return error_set (error, TXC_EFOREIGN, "this agent belongs to another cluster");
    s_ask (self, request);
    return TXC_PENDING;
}

static void s_learn (principals_t *self, const msg_principal_reply_t *reply)
{
    if (s_find (self, reply->cluster, reply->session))
        return;
    if (self->by_session.count == KNOWN_MAX)
        s_forget (self, CONTAINER (self->known.next, known_t, link));

    known_t *known = mem_alloc (sizeof *known);
    *known = (known_t){.cluster = reply->cluster, .session = reply->session, .principal = reply->principal};
    hash_add (&self->by_session, &known->node, mix64 (known->session));
    list_append (&self->known, &known->link);
}

void principals_reply (principals_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_PRINCIPAL_REPLY);
    const msg_principal_reply_t *reply = &message->principal_reply;
    s_learn (self, reply);
    s_refuse_expired (self);

    LIST_EACH (&self->waiting, link) {
        waiting_t *waiting = CONTAINER (link, waiting_t, link);
        const msg_t *request = waiting->request;
        if (request->gtrid.cluster != reply->cluster || request->gtrid.session != reply->session)
            continue;
        errinfo_t error;
        self->resume (self->arg, request,
                      s_compare (reply->principal, request, &error) == TXC_OK ? NULL : &error);
        s_free_waiting (self, waiting);
    }
}
