/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "admin/admin.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "net/replica_links.h"
#include "base/heap.h"
#include "os/system.h"
#include "status/values.h"

enum {
    LOOK_MS = 20,     /* how often to check the handshakes of connections with keys */
    PAUSE_MS = 50,    /* the pause before a daemon that has refused is asked again */
    REPEAT_MS = 1000, /* of silence, before a repeatable request is sent again */
    FRAMES_AT_ONCE = 16
};

/* A daemon that is asked. */
typedef struct target {
    char endpoint[ENDPOINT_MAX + 1];
    uint64_t route; /* 0: not connected yet */
    bool waiting;   /* the daemon was asked, and the answer has not come */
    bool unsent;    /* the request waits for the handshake of the connection */
    bool arrived;   /* an answer has come, and s_wait has not returned it yet */
    bool refused;   /* the daemon has answered that it does not lead, or is not ready */

    json_t *answer;                  /* the last one; NULL: there is none, or it is not JSON */
    const answer_refusal_t *refusal; /* the same answer, if it is a valid refusal */
    const status_leader_t *leader;   /* the leader that this refusal names, or NULL */
} target_t;

/* One request, and all daemons that were asked.  This struct is too large for the stack. */
typedef struct asking {
    net_t *net;
    region_t *region; /* owns the answers */
    blob_t *body;
    bool is_repeatable; /* the request has an id, by which the daemon recognizes a repeat */
    uint64_t until_ms;
    uint32_t n_targets;
    target_t targets[AGENTS_MAX];
} asking_t;

json_t *admin_request (const char *command)
{
    return json_pack ("{s:s}", "command", command);
}

/* --- reading an answer --------------------------------------------------------------- */

int admin_refuse_field (const char *wrong_field, errinfo_t *error)
{
    return error_set (error, TXC_EPROTO,
                      "the answer has no valid field \"%s\": use the tools of the daemon's version",
                      wrong_field);
}

void *admin_read (const json_t *answer, fields_t fields, region_t *region, errinfo_t *error)
{
    const char *wrong;
    void *result = fields_read (fields, answer, region, &wrong);
    if (!result)
        admin_refuse_field (wrong, error);
    return result;
}

static bool s_is_success (const json_t *answer, region_t *region)
{
    const char *wrong;
    const answer_success_t *success = fields_read (answer_success_fields(), answer, region, &wrong);
    return success && success->ok;
}

static void s_take_answer (asking_t *self, target_t *target, const blob_t *body)
{
    json_t *answer = NULL;
    if (body)
        answer = json_loadb ((const char *) blob_data (body), blob_size (body), JSON_REJECT_DUPLICATES, NULL);
    target->answer = region_keep_json (self->region, answer);
    target->refusal = NULL;
    target->leader = NULL;
    if (s_is_success (answer, self->region))
        return;

    const char *wrong;
    target->refusal = fields_read (answer_refusal_fields(), answer, self->region, &wrong);
    const answer_redirection_t *redirection =
        fields_read (answer_redirection_fields(), answer, self->region, &wrong);
    if (redirection && redirection->leader && *redirection->leader->endpoint)
        target->leader = redirection->leader;
}

/* --- asking ------------------------------------------------------------------------- */

static const admin_viewer_t s_this_process;

/* Takes ownership of the request.  s_end must follow, also after a failure. */
static int s_begin (asking_t *self, const admin_viewer_t *viewer, json_t *request, uint32_t timeout_ms,
                    errinfo_t *error)
{
    if (!viewer)
        viewer = &s_this_process;
    if (viewer->rms)
        json_object_set_new (request, READABLE_KEY, json_string (viewer->rms));

    self->until_ms = clock_ms() + timeout_ms;
    self->is_repeatable = json_object_get (request, "request_id") != NULL;

    char *text = json_dumps (request, JSON_COMPACT);
    json_decref (request);
    self->body = text ? blob_new (text, strlen (text)) : NULL;
    free (text);
    if (!self->body)
        return error_set (error, TXC_EINVAL, "the command line, or the user's name, is not valid UTF-8");

    self->net = net_new (NULL);
    if (!self->net)
        return error_set (error, TXC_EIO, "cannot create a ZeroMQ context: raise the limit of open files");
    return net_use_client_key (self->net, viewer->key, viewer->keyring, error);
}

static void s_end (asking_t *self)
{
    net_destroy (&self->net);
    blob_destroy (&self->body);
    free (self);
}

/* Returns the target with this endpoint, and adds it if it is new.  Returns NULL if there are too many. */
static target_t *s_target (asking_t *self, const char *endpoint)
{
    for (uint32_t i = 0; i < self->n_targets; i++)
        if (strcmp (self->targets[i].endpoint, endpoint) == 0)
            return &self->targets[i];
    if (self->n_targets == AGENTS_MAX)
        return NULL;

    target_t *target = &self->targets[self->n_targets++];
    copy_text (target->endpoint, sizeof target->endpoint, endpoint);
    return target;
}

/* Sends a request that waits, if the daemon has accepted the connection.  A failed handshake would lose an
 * earlier message. */
static void s_send (asking_t *self, target_t *target)
{
    if (!target->unsent || !net_is_accepted (self->net, target->route))
        return;

    target->unsent = false;
    net_send (self->net, target->route, &(msg_t){.type = MSG_ADMIN, .body = self->body});
    net_flush (self->net);
}

/* Asks the daemon.  A daemon that still owes an answer is asked again only if the request is repeatable. */
static int s_ask (asking_t *self, target_t *target, errinfo_t *error)
{
    if (target->waiting && !self->is_repeatable)
        return TXC_OK;

    if (!target->route)
        target->route = net_connect (self->net, target->endpoint, error);
    if (!target->route)
        return error->code;

    target->waiting = target->unsent = true;
    s_send (self, target);
    return TXC_OK;
}

static void s_on_message (void *arg, const msg_t *message)
{
    asking_t *self = arg;
    for (uint32_t i = 0; i < self->n_targets; i++) {
        target_t *target = &self->targets[i];
        if (message->type != MSG_ADMIN_REPLY || message->route != target->route)
            continue;

        /* A request that was repeated gets several answers.  Each one counts, until one is a success. */
        bool is_expected =
            self->is_repeatable ? !s_is_success (target->answer, self->region) : target->waiting;
        if (!is_expected)
            continue;

        target->waiting = false;
        target->arrived = true;
        s_take_answer (self, target, message->body);
    }
}

/* Sends and receives for a moment, but not beyond until_ms.  Returns false if that time has passed. */
static bool s_exchange (asking_t *self, uint64_t until_ms)
{
    uint64_t now_ms = clock_ms();
    if (now_ms >= until_ms)
        return false;

    net_poll (self->net, NULL, NULL, 0, (int) earlier_ms (until_ms - now_ms, LOOK_MS));
    net_receive (self->net, s_on_message, self, FRAMES_AT_ONCE);
    net_flush (self->net); /* This also reads the results of handshakes. */

    for (uint32_t i = 0; i < self->n_targets; i++)
        s_send (self, &self->targets[i]);
    return true;
}

/* Returns the next daemon that has answered, or NULL if none answers before until_ms. */
static target_t *s_wait (asking_t *self, uint64_t until_ms)
{
    do {
        for (uint32_t i = 0; i < self->n_targets; i++)
            if (self->targets[i].arrived) {
                self->targets[i].arrived = false;
                return &self->targets[i];
            }
    } while (s_exchange (self, until_ms));
    return NULL;
}

/* --- following the leader ------------------------------------------------------------- */

/* True if the daemon's answer says to ask another replica, or to ask again later. */
static bool s_has_deferred (const target_t *target)
{
    const answer_refusal_t *refusal = target->refusal;
    return refusal && (refusal->code == TXC_ENOTLEADER || refusal->code == TXC_ENOTREADY);
}

static target_t *s_next_in_list (asking_t *self, const target_t *target)
{
    return &self->targets[(uint32_t) (target - self->targets + 1) % self->n_targets];
}

/* Chooses the daemon to ask after this one has deferred the request: the same one if it is not ready yet,
 * else the leader that it names, else the next one in the list. */
static target_t *s_choose_next (asking_t *self, target_t *target)
{
    target_t *next = target->leader ? s_target (self, target->leader->endpoint) : NULL;
    if (target->refusal->code == TXC_ENOTREADY)
        next = target;
    else if (!next || next == target)
        next = s_next_in_list (self, target);
    target->refused = true;

    /* If that daemon has refused, too, an election is probably running. */
    uint64_t until_ms = earlier_ms (self->until_ms, clock_ms() + PAUSE_MS);
    while (next->refused && s_exchange (self, until_ms))
        continue;
    return next;
}

/* Returns the socket of a daemon that this account may not connect to, or NULL. */
static const char *s_forbidden_socket (const asking_t *self)
{
    static const char scheme[] = "ipc://";
    for (uint32_t i = 0; i < self->n_targets; i++) {
        const char *endpoint = self->targets[i].endpoint;
        if (strncmp (endpoint, scheme, strlen (scheme)) != 0)
            continue;

        const char *path = endpoint + strlen (scheme);
        if (access (path, W_OK) != 0 && errno == EACCES)
            return path;
    }
    return NULL;
}

/* Sets the error for the case that no daemon has answered. */
static void s_explain_silence (const asking_t *self, errinfo_t *error)
{
    const char *forbidden = s_forbidden_socket (self);
    if (forbidden) {
        error_set (
            error, TXC_ECONN,
            "%s: permission denied: your account must be in the group of this socket (usermod -aG GROUP "
            "USER, then log in again)",
            forbidden);
        return;
    }

    char names[TEXT_MAX / 2] = "";
    size_t size = 0;
    for (uint32_t i = 0; i < self->n_targets && size < sizeof names; i++)
        size += (size_t) snprintf (names + size, sizeof names - size, "%s%s", i ? ", " : "",
                                   self->targets[i].endpoint);

    bool may_need_key = strncmp (self->targets[0].endpoint, "tcp:", 4) == 0;
    error_set (error, TXC_ECONN, "%s%s: is the daemon running%s?", names,
               self->n_targets > 1 ? " do not answer" : " does not answer",
               may_need_key ? ", and is there a key for it (TXCOORD_KEY)" : "");
}

static void s_explain_network_error (const asking_t *self, errinfo_t *error)
{
    error_set (error, TXC_ECONN, "%s", net_last_error (self->net));
    for (uint32_t i = 0; i < self->n_targets; i++)
        if (net_is_refused (self->net, self->targets[i].route))
            error_set (error, TXC_EPERM, "%s", net_last_error_of (self->net, self->targets[i].route));
}

/* Asks one daemon after the other until one gives a final answer, and returns that daemon.  After the
 * time-out, returns the last daemon that has deferred the request, or else NULL with *error set.  A silent
 * daemon gets a share of the time before the next one is asked, and its late answer still counts. */
static target_t *s_follow (asking_t *self, uint32_t timeout_ms, errinfo_t *error)
{
    target_t *target = &self->targets[0], *deferring = NULL;
    while (clock_ms() < self->until_ms) {
        if (s_ask (self, target, error) != TXC_OK)
            return NULL;

        uint64_t share_ms = timeout_ms / self->n_targets + 1;
        if (self->is_repeatable)
            share_ms = earlier_ms (share_ms, REPEAT_MS);
        target_t *answering = s_wait (self, earlier_ms (self->until_ms, clock_ms() + share_ms));

        if (!answering)
            target = s_next_in_list (self, target);
        else if (s_has_deferred (answering)) {
            deferring = answering;
            target = s_choose_next (self, answering);
        } else
            return answering;
    }
    if (deferring)
        return deferring;

    if (*net_last_error (self->net))
        s_explain_network_error (self, error);
    else
        s_explain_silence (self, error);
    return NULL;
}

/* Makes the error for an answer that is no success. */
static int s_explain_refusal (const target_t *target, errinfo_t *error)
{
    const answer_refusal_t *refusal = target->refusal;
    if (!refusal)
        return error_set (error, TXC_EPROTO,
                          "the answer is not valid: the endpoint belongs to another program, or to another "
                          "version of txcoord");

    if (refusal->code != TXC_ENOTLEADER)
        return error_set (error, refusal->code < 0 ? refusal->code : TXC_EINVAL, "%s",
                          *refusal->error ? refusal->error : "the daemon refused the request");

    if (target->leader)
        return error_set (error, TXC_ENOTLEADER, "the leader, replica %" PRIu64 ", does not answer at %s",
                          target->leader->replica, target->leader->endpoint);
    return error_set (error, TXC_ENOTLEADER,
                      "the group has no leader: a majority of its replicas must run and reach each other; "
                      "\"txctl status\" shows which ones answer");
}

static json_t *s_ask_leader (const admin_viewer_t *viewer, const char *endpoints, json_t *request,
                             uint32_t timeout_ms, region_t *region, errinfo_t *error)
{
    char list[REPLICAS_MAX][ENDPOINT_MAX + 1];
    uint32_t n;
    if (replica_links_parse (endpoints, list, &n, error) != TXC_OK) {
        error->code = TXC_ECONFIG;
        json_decref (request);
        return NULL;
    }

    asking_t *asking = mem_calloc (1, sizeof *asking);
    asking->region = region;
    for (uint32_t i = 0; i < n; i++)
        s_target (asking, list[i]);

    const target_t *target = NULL;
    if (s_begin (asking, viewer, request, timeout_ms, error) == TXC_OK)
        target = s_follow (asking, timeout_ms, error);

    json_t *answer = NULL;
    if (target && s_is_success (target->answer, region))
        answer = target->answer;
    else if (target)
        s_explain_refusal (target, error);
    s_end (asking);
    return answer;
}

json_t *admin_ask_json (const char *endpoints, json_t *request, uint32_t timeout_ms, region_t *region,
                        errinfo_t *error)
{
    return s_ask_leader (NULL, endpoints, request, timeout_ms, region, error);
}

void *admin_ask_for (const admin_viewer_t *viewer, const char *endpoints, json_t *request, fields_t fields,
                     uint32_t timeout_ms, region_t *region, errinfo_t *error)
{
    const json_t *answer = s_ask_leader (viewer, endpoints, request, timeout_ms, region, error);
    return answer ? admin_read (answer, fields, region, error) : NULL;
}

void *admin_ask (const char *endpoints, json_t *request, fields_t fields, uint32_t timeout_ms,
                 region_t *region, errinfo_t *error)
{
    return admin_ask_for (NULL, endpoints, request, fields, timeout_ms, region, error);
}

/* --- asking several daemons ----------------------------------------------------------- */

static admin_reply_t s_reply_of (asking_t *self, const target_t *target, fields_t fields)
{
    if (target->refusal)
        return (admin_reply_t){.kind = REPLY_REFUSAL, .refusal = target->refusal->error};

    if (!target->answer) {
        const char *key_problem = net_last_error_of (self->net, target->route);
        if (*key_problem)
            return (admin_reply_t){.kind = REPLY_REFUSAL, .refusal = region_text (self->region, key_problem)};
        return (admin_reply_t){.kind = REPLY_NONE};
    }

    const char *wrong = "ok";
    void *answer = NULL;
    if (s_is_success (target->answer, self->region))
        answer = fields_read (fields, target->answer, self->region, &wrong);
    if (!answer)
        return (admin_reply_t){.kind = REPLY_MALFORMED, .wrong_field = wrong};
    return (admin_reply_t){.kind = REPLY_VALID, .answer = answer};
}

/* Asks the daemon at this endpoint, unless it was asked already.  Returns true if a further answer is due. */
static bool s_ask_once (asking_t *self, const char *endpoint)
{
    target_t *target = s_target (self, endpoint);
    if (!target || target->waiting)
        return false;

    errinfo_t error;
    int rc = s_ask (self, target, &error);
    if (rc == TXC_ECONFIG) { /* A problem with a key counts as the daemon's refusal. */
        answer_refusal_t *refusal = region_alloc (self->region, 1, sizeof *refusal);
        *refusal = (answer_refusal_t){.code = rc, .error = region_text (self->region, error.text)};
        target->refusal = refusal;
    }
    return rc == TXC_OK;
}

admin_reply_t *admin_ask_all (field_texts_t endpoints, json_t *request, fields_t fields, uint32_t timeout_ms,
                              region_t *region)
{
    return admin_ask_all_for (NULL, endpoints, request, fields, timeout_ms, region);
}

admin_reply_t *admin_ask_all_for (const admin_viewer_t *viewer, field_texts_t endpoints, json_t *request,
                                  fields_t fields, uint32_t timeout_ms, region_t *region)
{
    admin_reply_t *replies = region_alloc (region, endpoints.n, sizeof *replies);
    asking_t *asking = mem_calloc (1, sizeof *asking);
    asking->region = region;

    errinfo_t error;
    if (s_begin (asking, viewer, request, timeout_ms, &error) != TXC_OK) {
        s_end (asking);
        return replies;
    }

    size_t n_due = 0;
    for (size_t i = 0; i < endpoints.n; i++)
        if (s_ask_once (asking, endpoints.items[i]))
            n_due++;
    while (n_due > 0 && s_wait (asking, asking->until_ms))
        n_due--;

    for (size_t i = 0; i < endpoints.n; i++) {
        /* An agent's endpoint can be listed for each of its databases, and its answer has all of them. */
        size_t first = 0;
        while (strcmp (endpoints.items[first], endpoints.items[i]) != 0)
            first++;

        const target_t *target = s_target (asking, endpoints.items[i]);
        if (target)
            replies[i] = first < i ? replies[first] : s_reply_of (asking, target, fields);
    }
    s_end (asking);
    return replies;
}
