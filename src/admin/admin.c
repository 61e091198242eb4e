/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "admin/admin.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "net/replica_links.h"
#include "status/status.h"

enum {
    LOOK_MS = 20,     /* how often to check the handshakes of connections with keys */
    PAUSE_MS = 50,    /* the pause before a daemon that has refused is asked again */
    REPEAT_MS = 1000, /* of silence, before a repeatable request is sent again */
    BUDGET = 16
};

typedef struct s_place {
    char endpoint[ENDPOINT_MAX + 1];
    uint64_t route; /* 0: not connected yet */
    bool waiting;   /* the daemon was asked, and the answer has not come */
    bool unsent;    /* the request waits for the handshake of the connection */
    bool arrived;   /* an answer has come, and s_wait has not returned it yet */
    bool refused;   /* the daemon has answered that it does not lead, or is not ready */
    json_t *answer; /* the last one; NULL: none, or no JSON */
} s_place_t;

/* One request, and all daemons that were asked.  This struct is too large for the stack. */
typedef struct s_asking {
    net_t *net;
    blob_t *body;
    bool is_repeatable; /* the request has an id, by which the daemon knows a repeat */
    uint64_t until_ms;
    uint32_t n;
    s_place_t places[AGENTS_MAX];
} s_asking_t;

static uint64_t s_now_ms (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return (uint64_t) now.tv_sec * 1000 + (uint64_t) now.tv_nsec / 1000000;
}

static uint64_t s_sooner (uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* --- asking ------------------------------------------------------------------------- */

static int s_begin (s_asking_t *self, const json_t *request, uint32_t timeout_ms, errinfo_t *error)
{
    self->until_ms = s_now_ms() + timeout_ms;
    self->is_repeatable = admin_int (request, "request_id") != 0;
    char *text = json_dumps (request, JSON_COMPACT);
    self->body = text ? blob_new (text, strlen (text)) : NULL;
    free (text);
    if (!self->body)
        return error_set (error, TXC_EINVAL, "the command line, or the user's name, is not valid UTF-8");
    self->net = net_new (NULL);
    if (!self->net)
        return error_set (error, TXC_EIO, "cannot create a ZeroMQ context: raise the limit of open files");
    return net_use_client_key (self->net, NULL, NULL, error);
}

static void s_end (s_asking_t *self)
{
    net_destroy (&self->net);
    blob_destroy (&self->body);
    for (uint32_t i = 0; i < self->n; i++)
        json_decref (self->places[i].answer);
    free (self);
}

/* The place with this endpoint, made if there is none; NULL if there are too many. */
static s_place_t *s_place (s_asking_t *self, const char *endpoint)
{
    for (uint32_t i = 0; i < self->n; i++)
        if (strcmp (self->places[i].endpoint, endpoint) == 0)
            return &self->places[i];
    if (self->n == AGENTS_MAX)
        return NULL;
    s_place_t *place = &self->places[self->n++];
    copy_text (place->endpoint, sizeof place->endpoint, endpoint);
    return place;
}

/* Sends a request that waits, if the daemon has accepted the connection.  A failed handshake would lose an
 * earlier message. */
static void s_send (s_asking_t *self, s_place_t *place)
{
    if (!place->unsent || !net_is_accepted (self->net, place->route))
        return;
    place->unsent = false;
    net_send (self->net, place->route, &(msg_t){.type = MSG_ADMIN, .body = self->body});
    net_flush (self->net);
}

/* Asks the daemon.  One that still owes an answer is asked again only if the request is repeatable. */
static int s_ask (s_asking_t *self, s_place_t *place, errinfo_t *error)
{
    if (place->waiting && !self->is_repeatable)
        return TXC_OK;
    if (!place->route)
        place->route = net_connect (self->net, place->endpoint, error);
    if (!place->route)
        return error->code;
    place->waiting = place->unsent = true;
    s_send (self, place);
    return TXC_OK;
}

static void s_visit (void *arg, const msg_t *message)
{
    s_asking_t *self = arg;
    for (uint32_t i = 0; i < self->n; i++) {
        s_place_t *place = &self->places[i];
        if (message->type != MSG_ADMIN_REPLY || message->route != place->route)
            continue;
        /* A request that was repeated gets several answers.  Each one counts, until one is a success. */
        bool is_expected = self->is_repeatable ? !admin_bool (place->answer, "ok") : place->waiting;
        if (!is_expected)
            continue;
        place->waiting = false;
        place->arrived = true;
        json_decref (place->answer);
        place->answer = NULL;
        if (message->body)
            place->answer = json_loadb ((const char *) blob_data (message->body), blob_size (message->body),
                                        JSON_REJECT_DUPLICATES, NULL);
    }
}

/* Receives answers until until_ms.  With `first`, returns the place of the first answer at once.  Otherwise,
 * or if no answer came, returns NULL. */
static s_place_t *s_wait (s_asking_t *self, uint64_t until_ms, bool first)
{
    for (;;) {
        for (uint32_t i = 0; first && i < self->n; i++)
            if (self->places[i].arrived) {
                self->places[i].arrived = false;
                return &self->places[i];
            }
        uint64_t now_ms = s_now_ms();
        if (now_ms >= until_ms)
            return NULL;
        net_poll (self->net, NULL, NULL, 0, (int) s_sooner (until_ms - now_ms, LOOK_MS));
        net_receive (self->net, s_visit, self, BUDGET);
        net_flush (self->net); /* also reads the results of handshakes */
        for (uint32_t i = 0; i < self->n; i++)
            s_send (self, &self->places[i]);
    }
}

/* --- following the leader ------------------------------------------------------------- */

/* True if the answer says to ask another replica, or to ask again later. */
static bool s_is_elsewhere (const json_t *answer)
{
    long long code = admin_int (answer, "code");
    return answer && !admin_bool (answer, "ok") && (code == TXC_ENOTLEADER || code == TXC_ENOTREADY);
}

/* Chooses the daemon to ask after `place` has refused: the same one if it is not ready yet, else the leader
 * that it names, else the next one in the list. */
static s_place_t *s_next (s_asking_t *self, s_place_t *place)
{
    const char *endpoint = admin_text (json_object_get (place->answer, "leader"), "endpoint");
    s_place_t *next = *endpoint ? s_place (self, endpoint) : NULL;
    if (admin_int (place->answer, "code") == TXC_ENOTREADY)
        next = place;
    else if (!next || next == place)
        next = &self->places[(uint32_t) (place - self->places + 1) % self->n];
    place->refused = true;
    if (next->refused) /* that one has refused too, so an election is probably running */
        s_wait (self, s_sooner (self->until_ms, s_now_ms() + PAUSE_MS), false);
    return next;
}

/* The socket of a daemon that this account may not connect to, or NULL. */
static const char *s_forbidden (const s_asking_t *self)
{
    static const char scheme[] = "ipc://";
    for (uint32_t i = 0; i < self->n; i++) {
        const char *path = self->places[i].endpoint + strlen (scheme);
        if (strncmp (self->places[i].endpoint, scheme, strlen (scheme)) == 0 && access (path, W_OK) != 0 &&
            errno == EACCES)
            return path;
    }
    return NULL;
}

/* Sets the error for the case that no daemon has answered. */
static void s_set_silent (const s_asking_t *self, errinfo_t *error)
{
    const char *forbidden = s_forbidden (self);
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
    for (uint32_t i = 0; i < self->n && size < sizeof names; i++)
        size += (size_t) snprintf (names + size, sizeof names - size, "%s%s", i ? ", " : "",
                                   self->places[i].endpoint);
    bool keys = strncmp (self->places[0].endpoint, "tcp:", 4) == 0;
    error_set (error, TXC_ECONN, "%s%s: is the daemon running%s?", names,
               self->n > 1 ? " do not answer" : " does not answer",
               keys ? ", and is there a key for it (TXCOORD_KEY)" : "");
}

static void s_set_network_error (const s_asking_t *self, errinfo_t *error)
{
    error_set (error, TXC_ECONN, "%s", net_last_error (self->net));
    for (uint32_t i = 0; i < self->n; i++)
        if (net_is_refused (self->net, self->places[i].route))
            error_set (error, TXC_EPERM, "%s", net_last_error_of (self->net, self->places[i].route));
}

/* Asks one daemon after the other until one gives a final answer, and returns its place.  After the time-out,
 * returns the place of the last refusal, or NULL.  A silent daemon gets a share of the time before the next
 * one is asked, and its late answer still counts. */
static s_place_t *s_follow (s_asking_t *self, uint32_t timeout_ms, errinfo_t *error)
{
    s_place_t *place = &self->places[0], *refusal = NULL, *who;
    while (s_now_ms() < self->until_ms) {
        if (s_ask (self, place, error) != TXC_OK)
            return NULL;
        uint64_t share_ms = timeout_ms / self->n + 1;
        if (self->is_repeatable)
            share_ms = s_sooner (share_ms, REPEAT_MS);
        who = s_wait (self, s_sooner (self->until_ms, s_now_ms() + share_ms), true);
        if (who && !s_is_elsewhere (who->answer))
            return who;
        if (who)
            refusal = who;
        place = who ? s_next (self, who) : &self->places[(uint32_t) (place - self->places + 1) % self->n];
    }
    if (!refusal && *net_last_error (self->net))
        s_set_network_error (self, error);
    else if (!refusal)
        s_set_silent (self, error);
    return refusal;
}

/* Makes the error for a request that no leader has answered, from the last refusal. */
static int s_explain (const json_t *refusal, errinfo_t *error)
{
    const json_t *leader = json_object_get (refusal, "leader");
    const char *endpoint = admin_text (leader, "endpoint");
    if (admin_int (refusal, "code") == TXC_ENOTREADY)
        return error_set (error, TXC_ENOTREADY, "%s", admin_text (refusal, "error"));
    if (*endpoint)
        return error_set (error, TXC_ENOTLEADER, "the leader, replica %lld, does not answer at %s",
                          admin_int (leader, "replica"), endpoint);
    return error_set (error, TXC_ENOTLEADER,
                      "the group has no leader: a majority of its replicas must run and reach each other; "
                      "\"txctl status\" shows which ones answer");
}

/* In these answers, an absent field would be read as "nothing is lost" or "nothing is damaged".  The answer
 * to "status" is not among them, because survey.c reads it, and reports such a field as a finding. */
static int s_check_fields (const char *command, const json_t *answer, errinfo_t *error)
{
    static const struct {
        const char *command;
        fields_t (*fields) (void);
    } tables[] = {{"agents", status_directory_fields},
                  {"lost", status_losses_fields},
                  {"repaired", status_losses_fields}};
    region_t region = {0};
    const char *wrong;
    int rc = TXC_OK;
    for (size_t i = 0; i < sizeof tables / sizeof *tables; i++)
        if (strcmp (command, tables[i].command) == 0 &&
            !fields_read (tables[i].fields(), answer, &region, &wrong))
            rc = error_set (error, TXC_EPROTO,
                            "the answer has no valid field \"%s\": use the tools of the daemon's version",
                            wrong);
    region_clear (&region);
    return rc;
}

/* Turns an answer that says no, or is incomplete, into an error. */
static int s_check (const json_t *request, const json_t *answer, errinfo_t *error)
{
    if (!json_is_object (answer))
        return error_set (error, TXC_EPROTO,
                          "the answer is not valid: the endpoint belongs to another program, or to another "
                          "version of txcoord");
    if (admin_bool (answer, "ok"))
        return s_check_fields (admin_text (request, "command"), answer, error);
    const char *text = admin_text (answer, "error");
    int code = (int) admin_int (answer, "code");
    return error_set (error, code < 0 ? code : TXC_EINVAL, "%s",
                      *text ? text : "the daemon refused the request");
}

json_t *admin_ask (const char *endpoints, const json_t *request, uint32_t timeout_ms, errinfo_t *error)
{
    char list[REPLICAS_MAX][ENDPOINT_MAX + 1];
    uint32_t n;
    if (replica_links_parse (endpoints, list, &n, error) != TXC_OK) {
        error->code = TXC_ECONFIG;
        return NULL;
    }
    json_t *answer = NULL;
    s_asking_t *asking = mem_calloc (1, sizeof *asking);
    int rc = s_begin (asking, request, timeout_ms, error);
    for (uint32_t i = 0; i < n; i++)
        s_place (asking, list[i]);
    s_place_t *place = rc == TXC_OK ? s_follow (asking, timeout_ms, error) : NULL;
    if (place && s_is_elsewhere (place->answer))
        s_explain (place->answer, error);
    else if (place && s_check (request, place->answer, error) == TXC_OK)
        answer = json_incref (place->answer);
    s_end (asking);
    return answer;
}

/* Makes a substitute answer for a daemon that cannot be asked because of a problem with a key. */
static json_t *s_refusal (const char *why)
{
    return json_pack ("{s:b, s:s}", "ok", 0, "error", why);
}

json_t *admin_hear_all (const json_t *list, const json_t *request, uint32_t timeout_ms)
{
    s_asking_t *asking = mem_calloc (1, sizeof *asking);
    s_place_t *places[AGENTS_MAX];
    errinfo_t error;
    json_t *answers = json_array(), *one;
    size_t index, n = 0, waiting = 0;
    int rc = s_begin (asking, request, timeout_ms, &error);
    json_array_foreach (list, index, one)
    {
        if (rc != TXC_OK || n == AGENTS_MAX)
            break;
        places[n] = s_place (asking, admin_text (one, "endpoint"));
        s_place_t *place = places[n++];
        if (place->waiting) /* an earlier element of the list has the same endpoint */
            continue;
        int code = s_ask (asking, place, &error);
        waiting += code == TXC_OK;
        if (code == TXC_ECONFIG && !place->answer)
            place->answer = s_refusal (error.text);
    }
    while (waiting > 0 && s_wait (asking, asking->until_ms, true))
        waiting--;
    for (size_t i = 0; i < json_array_size (list); i++) {
        const char *last_error =
            i < n && !places[i]->answer ? net_last_error_of (asking->net, places[i]->route) : "";
        if (*last_error)
            places[i]->answer = s_refusal (last_error);
        bool heard = i < n && json_is_object (places[i]->answer);
        json_array_append_new (answers, heard ? json_incref (places[i]->answer) : json_null());
    }
    s_end (asking);
    return answers;
}

json_t *admin_ask_all (const json_t *list, const json_t *request, uint32_t timeout_ms)
{
    json_t *answers = admin_hear_all (list, request, timeout_ms);
    for (size_t i = 0; i < json_array_size (answers); i++)
        if (!admin_bool (json_array_get (answers, i), "ok"))
            json_array_set_new (answers, i, json_null());
    return answers;
}

const char *admin_text (const json_t *object, const char *key)
{
    const char *text = json_string_value (json_object_get (object, key));
    return text ? text : "";
}

long long admin_int (const json_t *object, const char *key)
{
    return json_integer_value (json_object_get (object, key));
}

bool admin_bool (const json_t *object, const char *key)
{
    return json_is_true (json_object_get (object, key));
}

const json_t *admin_list (const json_t *object, const char *key)
{
    const json_t *list = json_object_get (object, key);
    return json_is_array (list) ? list : NULL;
}
