/* SPDX-License-Identifier: Apache-2.0 */
/* Connections with keys: identifies the peer, and reconnects after a change of the keyring or a failed
 * handshake. */
#include "config.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "net/net_impl.h"

enum {
    LOOK_MS = 20,          /* how often a connection's handshakes are looked at, which costs system calls */
    LOOK_LATER_MS = 250,   /* the same, after one has succeeded */
    LOOK_WAITING_MS = 100, /* the longest such pause while messages wait for the handshake */
    PAUSE_MAX_MS = 2000,   /* before a connection is tried again */
    STAMP_MS = 1000,       /* how often a watched keyring is looked at */
    REBIND_MS = 1000       /* how long an endpoint may take to become free again */
};

/* Notes and reports why a connection with keys cannot be made. */
static void s_set_last_error (net_t *self, const char *text)
{
    copy_text (self->last_error, sizeof self->last_error, text);
    net_report (self, "%s", text);
}

void net_set_key (route_t *route, const principal_t *principal)
{
    copy_text (route->key, sizeof route->key, principal ? principal->key : "");
    route->principal = principal ? principal->id : 0;
}

const principal_t *net_expect (net_t *self, const char *endpoint, unsigned turn, errinfo_t *error)
{
    const principal_t *principal = keyring_at (self->secure->keyring, endpoint, turn);
    if (!principal && self->secure->follow && net_reload_keyring (self, NULL) == TXC_OK)
        principal = keyring_at (self->secure->keyring, endpoint, turn);
    if (!principal) {
        error_set (error, TXC_ECONFIG, "%.127s: no line of the keyring has at= with this endpoint", endpoint);
        s_set_last_error (self, error->text);
    }
    return principal;
}

void net_free_keys (net_t *self)
{
    if (!self->secure)
        return;
    keyring_destroy (&self->secure->keyring);
    explicit_bzero (&self->secure->pair, sizeof self->secure->pair);
    blob_destroy (&self->secure->agents);
    free (self->secure->key_file);
    free (self->secure->file);
    free (self->secure);
}

static void s_know_role (secure_t *secure)
{
    const principal_t *principal = keyring_find (secure->keyring, secure->pair.public_key);
    secure->role = principal ? principal->role : ROLE_NONE;
}

/* Returns a number that changes when the file is written or replaced, also behind a symbolic link. */
static uint64_t s_stamp (const char *file)
{
    struct stat status;
    if (stat (file, &status) != 0)
        return 0;
    const uint64_t facts[] = {status.st_ino, (uint64_t) status.st_size, (uint64_t) status.st_ctim.tv_sec,
                              (uint64_t) status.st_ctim.tv_nsec};
    return digest64 (0, facts, sizeof facts);
}

int net_use_keys (net_t *self, const char *key, const char *keyring, bool follow, errinfo_t *error)
{
    MAGIC_CHECK (self, MAGIC);
    ASSERT (!self->secure && !self->listener && self->n_links == 0);
    key_pair_t pair;
    uint64_t stamp = s_stamp (keyring);
    int rc = key_load (key, &pair, error);
    keyring_t *principals = rc == TXC_OK ? keyring_load (keyring, error) : NULL;
    if (!principals)
        return TXC_ECONFIG;

    char *file = strdup (keyring), *key_file = strdup (key);
    self->secure = file && key_file ? malloc (sizeof *self->secure) : NULL;
    if (!self->secure) {
        free (file);
        free (key_file);
        keyring_destroy (&principals);
        return error_no_memory (error);
    }

    *self->secure = (secure_t){.pair = pair,
                               .key_file = key_file,
                               .file = file,
                               .keyring = principals,
                               .stamp = stamp,
                               .follow = follow};
    s_know_role (self->secure);
    return TXC_OK;
}

int net_use_client_key (net_t *self, const char *key, const char *keyring, errinfo_t *error)
{
    static const char installed[] = SYSCONF_DIR "/keyring";
    if (!key)
        key = getenv ("TXCOORD_KEY");
    if (!keyring)
        keyring = getenv ("TXCOORD_KEYRING");
    if (!key || !*key)
        return TXC_OK;
    if (keyring && *keyring)
        return net_use_keys (self, key, keyring, true, error);
    if (access (installed, F_OK) != 0 && errno == ENOENT)
        return error_set (error, TXC_ECONFIG,
                          "a key needs the cluster's keyring, but %s does not exist: set TXCOORD_KEYRING to "
                          "the keyring's path",
                          installed);
    return net_use_keys (self, key, installed, true, error);
}

const keyring_t *net_keys (const net_t *self)
{
    MAGIC_CHECK (self, MAGIC);
    return self->secure ? self->secure->keyring : NULL;
}

const principal_t *net_principal (const net_t *self, const char *key)
{
    MAGIC_CHECK (self, MAGIC);
    return self->secure ? keyring_find (self->secure->keyring, key) : NULL;
}

/* Connects again, and expects the key whose turn it is.  The old socket's queue is lost. */
static void s_reconnect (net_t *self, route_t *route)
{
    outgoing_t *outgoing = route->outgoing;
    errinfo_t error;
    if (self->secure->follow)
        net_reload_keyring (self, &error);

    outgoing->accepted = false;
    const principal_t *principal = net_expect (self, outgoing->endpoint, outgoing->turn, &error);
    socket_t *old = route->socket;
    socket_t *socket = net_open (self, outgoing->endpoint, route->kind, outgoing, principal, &error);
    outgoing->due_ms = principal && socket ? 0 : net_now_ms() + PAUSE_MAX_MS;
    if (!socket)
        return;

    socket_destroy (&old, 0);
    route->socket = socket;
    if (route->host) {
        if (!net_awaits_handshake (route))
            /* For a host name, messages wait in the route's frame, and not in ZeroMQ's queue.  That queue
             * ends with its socket, so the frame is dropped, too. */
            net_drop_frame (self, route);
        host_use (route->host, principal ? socket : NULL);
        self->hosts_due_ms = 0;
    }

    if (principal) /* otherwise the socket leads nowhere */
        net_set_key (route, principal);
    self->version++;
}

void net_look_at_link (net_t *self, route_t *route, uint64_t now_ms)
{
    outgoing_t *outgoing = route->outgoing;
    if (outgoing->due_ms && outgoing->due_ms <= now_ms) {
        s_reconnect (self, route);
        return;
    }

    errinfo_t error;
    for (handshake_t result; (result = secure_handshake (route->socket)) != HANDSHAKE_NONE;) {
        outgoing->accepted = result == HANDSHAKE_DONE;
        outgoing->refused = result == HANDSHAKE_REFUSED;
        if (outgoing->accepted) {
            outgoing->due_ms = 0;
            outgoing->pause_ms = RECONNECT_PAUSE_MS;
            self->last_error[0] = outgoing->last_error[0] = '\0';
            continue;
        }

        if (result == HANDSHAKE_FAILED)
            error_set (&error, TXC_ECONN,
                       "%.127s does not have the key that the keyring names, or has insecure = 1",
                       outgoing->endpoint);
        else
            error_set (&error, TXC_ECONN, "%.127s refuses the key %s: %s", outgoing->endpoint,
                       self->secure->pair.public_key,
                       result == HANDSHAKE_REFUSED
                           ? "its keyring does not have it"
                           : "it has too many connections (connections= in the keyring)");
        s_set_last_error (self, error.text);
        copy_text (outgoing->last_error, sizeof outgoing->last_error, error.text);

        if (outgoing->due_ms)
            continue;

        /* The next attempt expects the endpoint's next key, unless a refusal has proved that this one is
         * right. */
        if (result == HANDSHAKE_FAILED)
            outgoing->turn++;
        outgoing->due_ms = now_ms + outgoing->pause_ms;
        outgoing->pause_ms = outgoing->pause_ms < PAUSE_MAX_MS / 2 ? 2 * outgoing->pause_ms : PAUSE_MAX_MS;
    }
}

bool net_awaits_handshake (const route_t *route)
{
    const outgoing_t *outgoing = route->outgoing;

    /* If the keyring has several keys for the endpoint, the chosen one is a guess.  A failed handshake would
     * lose the socket's queue, so the messages wait in the frame. */
    if (!outgoing || route->kind == ROUTE_FRESH || !outgoing->is_guess)
        return false;
    const socket_t *socket = route->socket;
    if (!socket->monitor) /* Nothing would report the end of the handshake. */
        return false;
    return !outgoing->accepted && !outgoing->refused;
}

/* The end of a handshake wakes nobody.  These pauses add at most a quarter to its time. */
static uint32_t s_pause_ms (const outgoing_t *outgoing, uint64_t now_ms)
{
    uint64_t pause_ms = 1 + (now_ms > outgoing->began_ms ? now_ms - outgoing->began_ms : 0) / 4;
    return pause_ms < LOOK_WAITING_MS ? (uint32_t) pause_ms : LOOK_WAITING_MS;
}

uint32_t net_look_at_links (net_t *self)
{
    uint64_t now_ms = net_now_ms();
    uint32_t again_ms = 0;
    for (size_t i = 0; i < self->n_links; i++) {
        route_t *route = self->links[i];
        outgoing_t *outgoing = route->outgoing;
        if (outgoing && now_ms >= outgoing->look_ms) {
            net_look_at_link (self, route, now_ms);
            uint32_t pause_ms = net_awaits_handshake (route) ? s_pause_ms (outgoing, now_ms) : LOOK_MS;
            outgoing->look_ms = now_ms + (outgoing->accepted ? LOOK_LATER_MS : pause_ms);
        }
        if (!route->frame || !net_awaits_handshake (route))
            continue;
        if (again_ms == 0 || outgoing->look_ms - now_ms < again_ms)
            again_ms = (uint32_t) (outgoing->look_ms - now_ms);
    }
    return again_ms;
}

/* Cuts all connections of the TCP endpoints: ZeroMQ cannot cut a single one.  Peers connect again at once. */
static int s_cut (net_t *self, errinfo_t *error)
{
    int result = TXC_OK;
    self->last_cut_route = self->routes.last;
    for (size_t i = 0; self->secure->zap && i < self->n_endpoints; i++) {
        endpoint_t parsed;
        int rc = endpoint_parse (self->endpoints[i], true, &parsed, error);
        if (rc == TXC_OK && parsed.ipc)
            continue;
        zmq_unbind (self->listener->zmq, self->endpoints[i]);

        /* ZeroMQ closes the old socket in a thread of its own, within milliseconds. */
        uint64_t until_ms = net_now_ms() + REBIND_MS;
        while ((rc = net_listen (self, self->endpoints[i], &parsed, error)) == TXC_ELOCKED &&
               net_now_ms() < until_ms)
            poll (NULL, 0, 1);
        if (rc != TXC_OK)
            result = rc;
    }
    return result;
}

/* Plans a new connection to each peer whose key has left the keyring.  net_look_at_links makes it, because a
 * socket must not be closed while its messages are received. */
static void s_leave_revoked (net_t *self)
{
    for (size_t i = 0; i < self->n_links; i++) {
        outgoing_t *outgoing = self->links[i]->outgoing;
        const socket_t *socket = self->links[i]->socket;
        if (outgoing && socket->monitor && !keyring_find (self->secure->keyring, self->links[i]->key)) {
            outgoing->due_ms = outgoing->look_ms = 1; /* at once */
            outgoing->turn = 0;
        }
    }
}

int net_reload_keyring (net_t *self, errinfo_t *error)
{
    MAGIC_CHECK (self, MAGIC);
    secure_t *secure = self->secure;
    if (!secure)
        return TXC_OK;

    secure->stamp = s_stamp (secure->file);
    keyring_t *fresh = keyring_load (secure->file, error), *old = secure->keyring;
    if (!fresh)
        return TXC_ECONFIG;
    if (secure->agents && !keyring_import_agents (fresh, secure->agents)) {
        keyring_destroy (&fresh);
        return error_no_memory (error);
    }

    secure->keyring = fresh;
    s_know_role (secure);
    s_leave_revoked (self);
    bool revoked = !keyring_has_all (fresh, old);
    keyring_destroy (&old);
    return revoked ? s_cut (self, error) : TXC_OK;
}

bool net_has_cut (const net_t *self, uint64_t route)
{
    MAGIC_CHECK (self, MAGIC);
    return route <= self->last_cut_route;
}

void net_send_agent_keys (net_t *self, uint64_t route)
{
    MAGIC_CHECK (self, MAGIC);
    if (!self->secure)
        return;
    msg_t message = {.type = MSG_AGENT_KEYS, .body = keyring_export_agents (self->secure->keyring)};
    net_send (self, route, &message);
    blob_destroy (&message.body);
}

/* A message for which memory is lacking counts as lost.  A client that reaches no agent asks again. */
bool net_take_agent_keys (net_t *self, const msg_t *message)
{
    MAGIC_CHECK (self, MAGIC);
    ASSERT (message->type == MSG_AGENT_KEYS);
    secure_t *secure = self->secure;
    if (!secure || !message->body || !keyring_import_agents (secure->keyring, message->body))
        return false;
    blob_destroy (&secure->agents);
    secure->agents = blob_ref (message->body);
    s_leave_revoked (self);
    return true;
}

bool net_leads_to_agent_of (const net_t *self, uint64_t number, const char *rm)
{
    MAGIC_CHECK (self, MAGIC);
    const route_t *route = routes_find (&self->routes, number);
    if (!route || !route->key[0] || !self->secure->agents)
        return true;

    const principal_t *principal = keyring_find (self->secure->keyring, route->key);
    return principal && principal->role == ROLE_AGENT && principal_has_rm (principal, rm);
}

const char *net_key_file (const net_t *self)
{
    MAGIC_CHECK (self, MAGIC);
    return self->secure ? self->secure->key_file : NULL;
}

bool net_keyring_has_changed (net_t *self, uint64_t now_ms)
{
    MAGIC_CHECK (self, MAGIC);
    secure_t *secure = self->secure;
    if (!secure || now_ms < secure->stamp_ms + STAMP_MS)
        return false;
    secure->stamp_ms = now_ms;
    return s_stamp (secure->file) != secure->stamp;
}

const principal_t *net_sender (const net_t *self)
{
    MAGIC_CHECK (self, MAGIC);
    const principal_t *principal = self->sender[0] ? net_principal (self, self->sender) : NULL;
    INVARIANT (principal || !self->sender[0]); /* NULL would give the sender every right */
    return principal;
}

bool net_knows_name (const net_t *self, const char *name)
{
    MAGIC_CHECK (self, MAGIC);
    const principal_t *principal;
    for (size_t i = 0; self->secure && (principal = keyring_nth (self->secure->keyring, i)) != NULL; i++)
        if (strcmp (principal->name, name) == 0)
            return true;
    return false;
}

bool net_grants (const net_t *self, uint64_t key, const char *rm)
{
    MAGIC_CHECK (self, MAGIC);
    const principal_t *principal = self->secure ? keyring_find_digest (self->secure->keyring, key) : NULL;
    return principal && principal_has_rm (principal, rm);
}

uint64_t net_keyring (const net_t *self, const char **key)
{
    MAGIC_CHECK (self, MAGIC);
    if (key)
        *key = self->secure ? self->secure->pair.public_key : NULL;
    return self->secure ? keyring_digest (self->secure->keyring) : 0;
}

const char *net_last_error (const net_t *self)
{
    MAGIC_CHECK (self, MAGIC);
    const char *last_error = self->last_error;
    for (size_t i = 0; !*last_error && i < self->n_links; i++)
        if (self->links[i]->host)
            last_error = host_last_error (self->links[i]->host);
    return last_error;
}

const char *net_last_error_of (const net_t *self, uint64_t number)
{
    MAGIC_CHECK (self, MAGIC);
    const route_t *route = routes_find (&self->routes, number);
    const outgoing_t *outgoing = route ? route->outgoing : NULL;
    return outgoing ? outgoing->last_error : "";
}

bool net_is_accepted (const net_t *self, uint64_t number)
{
    MAGIC_CHECK (self, MAGIC);
    const route_t *route = routes_find (&self->routes, number);
    const outgoing_t *outgoing = route ? route->outgoing : NULL;
    return route && (!outgoing || outgoing->accepted);
}

bool net_is_refused (const net_t *self, uint64_t number)
{
    MAGIC_CHECK (self, MAGIC);
    const route_t *route = routes_find (&self->routes, number);
    const outgoing_t *outgoing = route ? route->outgoing : NULL;
    return outgoing && outgoing->refused;
}

unsigned net_version (const net_t *self)
{
    MAGIC_CHECK (self, MAGIC);
    return self->version;
}
