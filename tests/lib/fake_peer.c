/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "fake_peer.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "net/net.h"
#include "wire/frame.h"
#include "wire/rows.h"
#include "wire/statement.h"

enum { CLUSTER = 0xfa4e, INCARNATION = 7, LEASE_MS = 3000 };

struct fake_peer {
    net_t *net;
    char endpoint[ENDPOINT_MAX + 1];
    pthread_t thread;
    int wake;
    pthread_mutex_t lock; /* of what follows */
    bool stop, silent;
    bool follows;    /* another one leads, or none */
    uint32_t leader; /* which one */
    member_t members[REPLICAS_MAX];
    uint32_t n_members;
    const char *admin;
    int outcome;
    char text[64];
    uint64_t *sessions; /* their nonces; a session's number is its place, from 1 */
    uint64_t n_sessions, closed, tokens;
    fake_counts_t counts;
};

static void s_send (fake_peer_t *self, const msg_t *request, msg_t *reply)
{
    reply->gtrid = request->gtrid;
    memcpy (reply->rm, request->rm, sizeof reply->rm);
    net_send (self->net, request->route, reply);
}

/* --- the coordinator ------------------------------------------------------------ */

/* The same nonce gives the same session, however often a client asks. */
static uint64_t s_session (fake_peer_t *self, uint64_t nonce)
{
    for (uint64_t i = 0; i < self->n_sessions; i++)
        if (self->sessions[i] == nonce)
            return i + 1;
    self->counts.opened++;
    self->sessions = mem_realloc (self->sessions, (self->n_sessions + 1) * sizeof *self->sessions);
    self->sessions[self->n_sessions++] = nonce;
    return self->n_sessions;
}

static void s_session_open (fake_peer_t *self, const msg_t *request)
{
    msg_t reply = {.type = MSG_SESSION_OPENED,
                   .session_opened = {.nonce = request->session_open.nonce,
                                      .session = s_session (self, request->session_open.nonce),
                                      .cluster = CLUSTER,
                                      .lease_ms = LEASE_MS,
                                      .members = self->members,
                                      .n_members = self->n_members},
                   .epoch = {1, 1}};
    s_send (self, request, &reply);
}

static void s_session_alive (fake_peer_t *self, const msg_t *request)
{
    bool close = request->type == MSG_SESSION_CLOSE;
    uint64_t session = close ? request->session_close.session : request->session_keepalive.session;
    self->counts.closed += close;
    self->counts.keepalives += !close;
    msg_t reply = {.type = MSG_SESSION_ALIVE,
                   .epoch = {1, 1},
                   .session_alive = {.session = session,
                                     .cluster = CLUSTER,
                                     .low = close ? 0 : request->session_keepalive.low,
                                     .probe = close ? 0 : request->session_keepalive.probe,
                                     .lease_ms = LEASE_MS,
                                     .members = self->members,
                                     .n_members = self->n_members,
                                     .code = close || session <= self->closed ? TXC_ESESSION : TXC_OK}};
    s_send (self, request, &reply);
}

static void s_directory (fake_peer_t *self, const msg_t *request)
{
    rm_entry_t entries[2] = {{.rm = "a", .agent = "fake", .incarnation = INCARNATION, .up = true, .lock = 1},
                             {.rm = "b", .agent = "fake", .incarnation = INCARNATION, .up = true, .lock = 1}};
    for (int i = 0; i < 2; i++)
        copy_text (entries[i].endpoint, sizeof entries[i].endpoint, self->endpoint);
    msg_t reply = {.type = MSG_DIRECTORY_REPLY,
                   .epoch = {1, 1},
                   .directory_reply = {.entries = entries, .n_entries = 2}};
    s_send (self, request, &reply);
}

static void s_outcome (fake_peer_t *self, const msg_t *request, msg_type_t type)
{
    if (self->outcome == TXC_PENDING)
        return;
    errinfo_t error;
    error_set (&error, TXC_EBRANCH, "%s", self->text);
    msg_t reply = {
        .type = (uint8_t) type,
        .token = request->token,
        .outcome = {.code = self->outcome, .low = request->type == MSG_COMMIT ? request->commit.low : 0},
        .error = self->text[0] ? &error : NULL};
    s_send (self, request, &reply);
}

/* --- the agent -------------------------------------------------------------------- */

static blob_t *s_results (const statement_list_t *list)
{
    const char *name = "sql", *type = "text";
    rows_builder_t *builders[STATEMENT_LIST_MAX];
    for (int i = 0; i < list->n; i++) {
        builders[i] = rows_builder_new (BODY_MAX);
        rows_builder_columns (builders[i], 1, &name, &type);
        rows_builder_row (builders[i], 1, &list->statements[i].sql, &list->statements[i].size);
        rows_builder_done (builders[i], 1, "FAKE 1");
    }
    blob_t *body = NULL;
    int rc = rows_list_finish (list->n, builders, &body);
    ASSERT (rc == TXC_OK);
    for (int i = 0; i < list->n; i++)
        rows_builder_destroy (&builders[i]);
    return body;
}

static void s_exec (fake_peer_t *self, const msg_t *request)
{
    self->counts.statements++;
    self->counts.timeout_ms = request->exec.timeout_ms;
    statement_list_t *list;
    int rc = statement_list_unpack (blob_data (request->body), blob_size (request->body), &list);
    ASSERT (rc == TXC_OK);
    errinfo_t error = {.text = "as it was asked to"};
    msg_t reply = {.type = MSG_EXEC_REPLY,
                   .token = request->token ? request->token : ++self->tokens,
                   .exec_reply = {.seq = request->exec.seq, .incarnation = INCARNATION, .has_result = true}};
    if (sscanf (list->statements->sql, "FAIL %d %5s %d", &error.code, error.sqlstate, &error.native) == 3) {
        reply.exec_reply.code = error.code;
        reply.error = &error;
        reply.exec_reply.has_result = false;
    } else {
        reply.body = s_results (list);
    }
    if (strcmp (list->statements->sql, "SILENT") != 0)
        s_send (self, request, &reply);
    blob_destroy (&reply.body);
    statement_list_destroy (&list);
}

static void s_branch_rolled_back (fake_peer_t *self, const msg_t *request)
{
    self->counts.rollbacks++;
    msg_t reply = {.type = MSG_BRANCH_ENDED, .token = request->token, .branch_ended.code = TXC_ROLLED_BACK};
    s_send (self, request, &reply);
}

/* --- operators ------------------------------------------------------------------------ */

static void s_admin (fake_peer_t *self, const msg_t *request)
{
    self->counts.admin++;
    if (!self->admin)
        return;
    msg_t reply = {.type = MSG_ADMIN_REPLY, .body = blob_new (self->admin, strlen (self->admin))};
    net_send (self->net, request->route, &reply);
    blob_destroy (&reply.body);
}

/* --- the loop ------------------------------------------------------------------------ */

static void s_answer (fake_peer_t *self, const msg_t *message)
{
    switch (message->type) {
    case MSG_SESSION_OPEN:
        s_session_open (self, message);
        break;
    case MSG_SESSION_KEEPALIVE:
    case MSG_SESSION_CLOSE:
        s_session_alive (self, message);
        break;
    case MSG_DIRECTORY:
        s_directory (self, message);
        break;
    case MSG_COMMIT:
        self->counts.commits++;
        s_outcome (self, message, MSG_OUTCOME);
        break;
    case MSG_OUTCOME_QUERY:
        self->counts.queries++;
        s_outcome (self, message, MSG_OUTCOME);
        break;
    case MSG_ROLLBACK:
        self->counts.rollbacks++;
        s_outcome (self, message, MSG_OUTCOME);
        break;
    case MSG_NAME_NOTICE:
    case MSG_ROLLBACK_NOTICE:
        break;
    case MSG_BRANCH_COMMIT:
        self->counts.one_phase++;
        s_outcome (self, message, MSG_BRANCH_ENDED);
        break;
    case MSG_BRANCH_ROLLBACK:
        s_branch_rolled_back (self, message);
        break;
    case MSG_EXEC:
        s_exec (self, message);
        break;
    case MSG_ADMIN:
        s_admin (self, message);
        break;
    default:
        NEVER();
    }
}

static bool s_is_of_agent (const msg_t *message)
{
    return message->type == MSG_EXEC || message->type == MSG_BRANCH_COMMIT ||
           message->type == MSG_BRANCH_ROLLBACK;
}

static void s_redirect (fake_peer_t *self, const msg_t *request)
{
    self->counts.redirected++;
    msg_t reply = {
        .type = MSG_NOT_LEADER,
        .not_leader = {.replica = self->leader, .members = self->members, .n_members = self->n_members}};
    net_send (self->net, request->route, &reply);
}

static void s_visit (void *arg, const msg_t *message)
{
    fake_peer_t *self = arg;
    if (self->silent)
        return;
    if (self->follows && !s_is_of_agent (message) && message->type != MSG_ADMIN)
        s_redirect (self, message);
    else
        s_answer (self, message);
}

static void *s_loop (void *arg)
{
    fake_peer_t *self = arg;
    for (;;) {
        net_poll (self->net, &self->wake, NULL, 1, -1);
        pthread_mutex_lock (&self->lock);
        while (net_receive (self->net, s_visit, self, 64) > 0)
            continue;
        net_flush (self->net);
        net_counters_t counters;
        net_counters (self->net, &counters);
        self->counts.frames = counters.frames_in;
        bool stop = self->stop;
        pthread_mutex_unlock (&self->lock);
        if (stop)
            return NULL;
    }
}

fake_peer_t *fake_peer_new (const char *endpoint)
{
    fake_peer_t *self = mem_calloc (1, sizeof *self);
    errinfo_t error;
    self->net = net_new (NULL);
    int rc = net_bind (self->net, endpoint, true, &error);
    ASSERT (rc == TXC_OK);
    copy_text (self->endpoint, sizeof self->endpoint, endpoint);
    self->wake = eventfd (0, EFD_CLOEXEC);
    pthread_mutex_init (&self->lock, NULL);
    pthread_create (&self->thread, NULL, s_loop, self);
    return self;
}

void fake_peer_destroy (fake_peer_t **self_p)
{
    fake_peer_t *self = *self_p;
    *self_p = NULL;
    pthread_mutex_lock (&self->lock);
    self->stop = true;
    pthread_mutex_unlock (&self->lock);
    uint64_t one = 1;
    ssize_t size = write (self->wake, &one, sizeof one);
    ASSERT (size == (ssize_t) sizeof one);
    pthread_join (self->thread, NULL);
    pthread_mutex_destroy (&self->lock);
    net_destroy (&self->net);
    close (self->wake);
    free (self->sessions);
    free (self);
}

void fake_peer_counts (fake_peer_t *self, fake_counts_t *counts)
{
    pthread_mutex_lock (&self->lock);
    *counts = self->counts;
    pthread_mutex_unlock (&self->lock);
}

void fake_peer_set_outcome (fake_peer_t *self, int code, const char *text)
{
    pthread_mutex_lock (&self->lock);
    self->outcome = code;
    copy_text (self->text, sizeof self->text, text);
    pthread_mutex_unlock (&self->lock);
}

void fake_peer_set_silent (fake_peer_t *self, bool silent)
{
    pthread_mutex_lock (&self->lock);
    self->silent = silent;
    pthread_mutex_unlock (&self->lock);
}

void fake_peer_set_group (fake_peer_t *self, uint32_t leader, const char *const *endpoints, uint32_t n)
{
    pthread_mutex_lock (&self->lock);
    self->follows = true;
    self->leader = leader;
    self->n_members = n;
    for (uint32_t i = 0; i < n; i++) {
        self->members[i].id = i + 1;
        copy_text (self->members[i].endpoint, sizeof self->members[i].endpoint, endpoints[i]);
        if (leader == i + 1 && strcmp (endpoints[i], self->endpoint) == 0)
            self->follows = false;
    }
    pthread_mutex_unlock (&self->lock);
}

void fake_peer_set_admin (fake_peer_t *self, const char *json)
{
    pthread_mutex_lock (&self->lock);
    self->admin = json;
    pthread_mutex_unlock (&self->lock);
}

void fake_peer_close_sessions (fake_peer_t *self)
{
    pthread_mutex_lock (&self->lock);
    self->closed = self->n_sessions;
    pthread_mutex_unlock (&self->lock);
}
