/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test_net_keys.c - keys on TCP connections: admission, the keyring, revocation, and replaced keys.
 */
#include "config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <zmq.h>

#include "base/mem.h"
#include "core/protocol/kv_items.h"
#include "net/net.h"
#include "net/roles.h"

enum { PATIENCE_MS = 30000 };

typedef struct s_world {
    char folder[64], keyring[80];
    key_pair_t server, client, other;
    net_t *net; /* the server */
    unsigned messages;
    uint64_t nonce;
    char sender[AGENT_NAME_MAX + 1];   /* whose key the last message came with; empty: nobody's */
    char answerer[AGENT_NAME_MAX + 1]; /* the same for the last answer */
} s_world_t;

/* The echo that a client waits for. */
typedef struct s_echo {
    s_world_t *world;
    net_t *client;
    uint64_t nonce;
} s_echo_t;

static uint64_t s_now_ms (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return (uint64_t) now.tv_sec * 1000 + (uint64_t) now.tv_nsec / 1000000;
}

static char *s_path (const s_world_t *self, const char *name)
{
    static char path[2][128];
    static unsigned turn;
    char *text = path[turn++ % 2];
    snprintf (text, sizeof path[0], "%s/%s", self->folder, name);
    return text;
}

static void s_write (const s_world_t *self, const char *format, ...)
{
    FILE *file = fopen (self->keyring, "w");
    assert_non_null (file);
    va_list arguments;
    va_start (arguments, format);
    vfprintf (file, format, arguments);
    va_end (arguments);
    fclose (file);
}

static int s_setup (void **state)
{
    s_world_t *self = mem_calloc (1, sizeof *self);
    strcpy (self->folder, "/tmp/txc-keys.XXXXXX");
    assert_non_null (mkdtemp (self->folder));
    copy_text (self->keyring, sizeof self->keyring, s_path (self, "keyring"));
    errinfo_t error;
    assert_int_equal (key_create (s_path (self, "server"), "a server", &self->server, &error), TXC_OK);
    assert_int_equal (key_create (s_path (self, "client"), "a client", &self->client, &error), TXC_OK);
    assert_int_equal (key_create (s_path (self, "other"), "another", &self->other, &error), TXC_OK);
    *state = self;
    return 0;
}

static int s_teardown (void **state)
{
    s_world_t *self = *state;
    net_destroy (&self->net);
    static const char *const names[] = {"server", "client", "other", "keyring", "socket"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        unlink (s_path (self, names[i]));
    assert_int_equal (rmdir (self->folder), 0);
    free (self);
    return 0;
}

static net_t *s_net (const s_world_t *self, const char *key, bool follow)
{
    net_t *net = net_new (NULL);
    errinfo_t error;
    if (net_use_keys (net, s_path (self, key), self->keyring, follow, &error))
        fail_msg ("%s", error.text);
    return net;
}

/* The server on a port of its choice; its endpoint has to be known for the keyring. */
static const char *s_serve (s_world_t *self)
{
    errinfo_t error;
    s_write (self, "");
    self->net = s_net (self, "server", false);
    if (net_bind (self->net, "tcp://127.0.0.1:*", false, &error))
        fail_msg ("%s", error.text);
    return net_endpoint (self->net, 0);
}

static void s_reload (s_world_t *self)
{
    errinfo_t error;
    if (net_reload_keyring (self->net, &error))
        fail_msg ("%s", error.text);
}

static void s_visit (void *arg, const msg_t *message)
{
    s_world_t *self = arg;
    const principal_t *sender = net_sender (self->net);
    copy_text (self->sender, sizeof self->sender, sender ? sender->name : "");
    self->messages++;
    self->nonce = message->session_open.nonce;
    msg_t answer = {.type = MSG_SESSION_OPENED, .session_opened.nonce = self->nonce};
    net_send (self->net, message->route, &answer);
}

static void s_count (void *arg, const msg_t *message)
{
    s_echo_t *echo = arg;
    const principal_t *sender = net_sender (echo->client);
    copy_text (echo->world->answerer, sizeof echo->world->answerer, sender ? sender->name : "");
    echo->nonce = message->session_opened.nonce;
}

/* Sends a message again and again until the answer comes.  False: none came within so many ms. */
static bool s_ask (s_world_t *self, net_t *client, uint64_t route, uint64_t nonce, uint64_t patience_ms)
{
    msg_t message = {.type = MSG_SESSION_OPEN, .session_open.nonce = nonce};
    uint64_t end_ms = s_now_ms() + patience_ms;
    s_echo_t echo = {.world = self, .client = client};
    while (echo.nonce != nonce && s_now_ms() < end_ms) {
        net_send (client, route, &message);
        net_flush (client);
        for (int i = 0; i < 10 && echo.nonce != nonce; i++) {
            net_poll (self->net, NULL, NULL, 0, 2);
            net_receive (self->net, s_visit, self, 100);
            net_flush (self->net);
            net_poll (client, NULL, NULL, 0, 2);
            net_receive (client, s_count, &echo, 100);
        }
    }
    return echo.nonce == nonce;
}

static void test_a_known_key_may_connect (void **state)
{
    s_world_t *self = *state;
    const char *endpoint = s_serve (self);
    s_write (self, "# whose\n\n%s replica 1 at=%s\n%s client shop rm=a,b\n", self->server.public_key,
             endpoint, self->client.public_key);
    s_reload (self);
    net_t *client = s_net (self, "client", false);
    uint64_t route = net_connect (client, endpoint, NULL);
    assert_true (s_ask (self, client, route, 1, PATIENCE_MS));
    assert_string_equal (self->sender, "shop");
    assert_string_equal (self->answerer, "1");
    assert_int_equal (net_keyring (client, NULL), net_keyring (self->net, NULL));
    net_destroy (&client);
}

static void test_a_stranger_is_refused_until_its_key_is_known (void **state)
{
    s_world_t *self = *state;
    const char *endpoint = s_serve (self);
    s_write (self, "%s replica 1 at=%s\n", self->server.public_key, endpoint);
    s_reload (self);
    net_t *client = s_net (self, "client", false);
    uint64_t route = net_connect (client, endpoint, NULL);
    assert_false (s_ask (self, client, route, 1, 300));
    assert_int_equal (self->messages, 0);
    assert_non_null (strstr (net_last_error (client), "refuses the key"));
    s_write (self, "%s replica 1 at=%s\n%s client shop\n", self->server.public_key, endpoint,
             self->client.public_key);
    s_reload (self);
    assert_true (s_ask (self, client, route, 2, PATIENCE_MS)); /* ZeroMQ alone would never try again */
    for (uint64_t end_ms = s_now_ms() + PATIENCE_MS; *net_last_error (client) && s_now_ms() < end_ms;)
        net_flush (client);
    assert_string_equal (net_last_error (client), "");
    net_destroy (&client);
}

static void test_without_keys_nobody_connects_to_tcp (void **state)
{
    s_world_t *self = *state;
    const char *endpoint = s_serve (self);
    net_t *client = net_new (NULL);
    uint64_t route = net_connect (client, endpoint, NULL);
    assert_false (s_ask (self, client, route, 1, 300));
    assert_int_equal (self->messages, 0);
    net_destroy (&client);
}

static void test_ipc_needs_no_keys (void **state)
{
    s_world_t *self = *state;
    char endpoint[100];
    s_serve (self);
    snprintf (endpoint, sizeof endpoint, "ipc://%s", s_path (self, "socket"));
    assert_int_equal (net_bind (self->net, endpoint, false, NULL), TXC_OK); /* after a TCP endpoint */
    net_t *client = net_new (NULL);
    assert_true (s_ask (self, client, net_connect (client, endpoint, NULL), 1, PATIENCE_MS));
    assert_string_equal (self->sender, "");
    net_destroy (&client);
}

static void test_a_revoked_key_is_cut_off (void **state)
{
    s_world_t *self = *state;
    const char *endpoint = s_serve (self);
    s_write (self, "%s replica 1 at=%s\n%s client shop\n%s client bank\n", self->server.public_key, endpoint,
             self->client.public_key, self->other.public_key);
    s_reload (self);
    net_t *client = s_net (self, "client", false), *other = s_net (self, "other", false);
    uint64_t route = net_connect (client, endpoint, NULL), second = net_connect (other, endpoint, NULL);
    assert_true (s_ask (self, client, route, 1, PATIENCE_MS));
    assert_true (s_ask (self, other, second, 2, PATIENCE_MS));
    /* One message is on its way when the key is revoked. */
    s_write (self, "%s replica 1 at=%s\n%s client bank\n", self->server.public_key, endpoint,
             self->other.public_key);
    msg_t late = {.type = MSG_SESSION_OPEN, .session_open.nonce = 3};
    net_send (client, route, &late);
    net_flush (client);
    assert_true (net_poll (self->net, NULL, NULL, 0, PATIENCE_MS));
    s_reload (self);
    assert_false (s_ask (self, client, route, 4, 300));
    assert_int_equal (self->nonce, 2);
    assert_true (s_ask (self, other, second, 5, PATIENCE_MS));
    net_destroy (&client);
    net_destroy (&other);
}

static void test_a_bad_keyring_changes_nothing (void **state)
{
    s_world_t *self = *state;
    const char *endpoint = s_serve (self);
    s_write (self, "%s replica 1 at=%s\n%s client shop\n", self->server.public_key, endpoint,
             self->client.public_key);
    s_reload (self);
    net_t *client = s_net (self, "client", false);
    uint64_t route = net_connect (client, endpoint, NULL), digest = net_keyring (self->net, NULL);
    s_write (self, "%s client shop\nnonsense\n", self->other.public_key);
    errinfo_t error;
    assert_int_equal (net_reload_keyring (self->net, &error), TXC_ECONFIG);
    assert_non_null (strstr (error.text, "keyring:2: "));
    assert_int_equal (net_keyring (self->net, NULL), digest);
    assert_true (s_ask (self, client, route, 1, PATIENCE_MS));
    net_destroy (&client);
}

/* The keyring has the old and the new key of the server; a client that follows the file finds the one that
 * holds, also when it is the only one at last. */
static void test_a_server_can_replace_its_key (void **state)
{
    s_world_t *self = *state;
    char endpoint[128];
    copy_text (endpoint, sizeof endpoint, s_serve (self));
    s_write (self, "%s replica 1 at=%s\n%s client shop\n", self->server.public_key, endpoint,
             self->client.public_key);
    s_reload (self);
    net_t *client = s_net (self, "client", true);
    uint64_t route = net_connect (client, endpoint, NULL);
    assert_true (s_ask (self, client, route, 1, PATIENCE_MS));
    s_write (self, "%s replica 1 at=%s\n%s client shop\n%s replica 1 at=%s\n", self->other.public_key,
             endpoint, self->client.public_key, self->server.public_key, endpoint);
    net_destroy (&self->net);
    self->net = s_net (self, "other", false);
    errinfo_t error;
    if (net_bind (self->net, endpoint, false, &error))
        fail_msg ("%s", error.text);
    assert_true (s_ask (self, client, route, 2, PATIENCE_MS));
    net_destroy (&client);
}

/* The client sends only once, and works only when the net asks for it. */
static void test_a_message_waits_for_the_right_key (void **state)
{
    s_world_t *self = *state;
    const char *endpoint = s_serve (self);
    s_write (self, "%s replica 1 at=%s\n%s replica 1 at=%s\n%s client shop\n", self->server.public_key,
             endpoint, self->other.public_key, endpoint, self->client.public_key);
    s_reload (self);
    net_t *client = s_net (self, "client", true);
    net_send (client, net_connect (client, endpoint, NULL),
              &(msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = 7});
    for (uint64_t end_ms = s_now_ms() + PATIENCE_MS; self->nonce != 7 && s_now_ms() < end_ms;) {
        if (net_next_ms (client) <= s_now_ms())
            net_flush_due (client, s_now_ms());
        net_poll (self->net, NULL, NULL, 0, 2);
        net_receive (self->net, s_visit, self, 100);
    }
    assert_int_equal (self->nonce, 7);
    assert_true (net_next_ms (client) == UINT64_MAX);
    net_destroy (&client);
}

/* True if two peers that choose the same id are both heard. */
static bool s_both_are_heard (s_world_t *self, const char *endpoint)
{
    void *context = zmq_ctx_new(), *sockets[2];
    net_counters_t before, counters;
    net_counters (self->net, &before);
    for (int i = 0; i < 2; i++) {
        sockets[i] = zmq_socket (context, ZMQ_DEALER);
        zmq_setsockopt (sockets[i], ZMQ_ROUTING_ID, "\0same", 5);
        zmq_setsockopt (sockets[i], ZMQ_CURVE_SERVERKEY, self->server.public_key, KEY_TEXT);
        zmq_setsockopt (sockets[i], ZMQ_CURVE_PUBLICKEY, self->client.public_key, KEY_TEXT);
        zmq_setsockopt (sockets[i], ZMQ_CURVE_SECRETKEY, self->client.secret_key, KEY_TEXT);
        zmq_setsockopt (sockets[i], ZMQ_LINGER, &(int){0}, sizeof (int));
        assert_int_equal (zmq_connect (sockets[i], endpoint), 0);
        zmq_send (sockets[i], "x", 1, 0); /* not a frame */
    }
    uint64_t end_ms = s_now_ms() + 2000;
    do {
        net_poll (self->net, NULL, NULL, 0, 100);
        net_receive (self->net, s_visit, self, 100);
        net_counters (self->net, &counters);
    } while (counters.malformed < before.malformed + 2 && s_now_ms() < end_ms);
    for (int i = 0; i < 2; i++)
        zmq_close (sockets[i]);
    zmq_ctx_term (context);
    return counters.malformed == before.malformed + 2;
}

/* libzmq 4.3.4 aborts when it generates a routing id that a peer has chosen, so a peer with a key gets its id
 * from the server.  The peer's own choice counts only if ZeroMQ's thread is held up at the wrong moment; then
 * ZeroMQ ignores the second of the two. */
static void test_a_peer_cannot_choose_its_routing_id (void **state)
{
    s_world_t *self = *state;
    const char *endpoint = s_serve (self);
    s_write (self, "%s client shop\n", self->client.public_key);
    s_reload (self);
    int tries = 0;
    while (!s_both_are_heard (self, endpoint))
        assert_true (++tries < 10);
}

/* --- files ------------------------------------------------------------------------------ */

static void test_wrong_lines_of_a_keyring (void **state)
{
    s_world_t *self = *state;
    const char *key = self->client.public_key;
    static const char *const wrong[] = {"client",
                                        "client shop rm=",
                                        "client shop rm=a,,b",
                                        "client shop at=tcp://a:1",
                                        "client Shop",
                                        "client shop names=",
                                        "client shop names=shop",
                                        "client shop names=/a,,/b",
                                        "client shop names=/a names=/b",
                                        "client shop read=a",
                                        "client shop quota=",
                                        "client shop quota=0",
                                        "client shop quota=-1",
                                        "client shop quota=1,2",
                                        "client shop quota=4294967296",
                                        "client shop connections=0",
                                        "client shop branches=1,2",
                                        "client shop timeout=1h",
                                        "agent a timeout=1",
                                        "monitor anna read=/",
                                        "agent a names=/",
                                        "replica 1 quota=1",
                                        "boss anna",
                                        "monitor anna rm=a",
                                        "replica 1 at=tcp://a",
                                        "replica 1 at=tcp://a:1 at=tcp://b:1",
                                        "agent a rm=a at=tcp://a:1 more"};
    errinfo_t error;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        s_write (self, "# good\n%s %s\n", key, wrong[i]);
        if (keyring_load (self->keyring, &error))
            fail_msg ("accepted: %s", wrong[i]);
        assert_non_null (strstr (error.text, "keyring:2: "));
    }
    s_write (self, "%s client a\n%s client b\n", key, key);
    assert_null (keyring_load (self->keyring, &error));
    assert_non_null (strstr (error.text, "same key"));
    s_write (self, "#%s client a\n", key); /* a key can begin with '#' */
    assert_null (keyring_load (self->keyring, &error));
}

/* Some messages of three-phase commit may leave the name of the resource manager out. */
static void test_no_line_grants_the_empty_name (void **state)
{
    s_world_t *self = *state;
    errinfo_t error;
    s_write (self, "%s agent a rm=pg,my at=tcp://a:1\n", self->server.public_key);
    keyring_t *keyring = keyring_load (self->keyring, &error);

    assert_true (principal_has_rm (keyring_nth (keyring, 0), "my"));
    assert_false (principal_has_rm (keyring_nth (keyring, 0), ""));
    keyring_destroy (&keyring);
}

static void test_a_line_grants_names_by_prefix (void **state)
{
    s_world_t *self = *state;
    errinfo_t error;
    s_write (self, "%s client shop quota=7 read=/etc/ names=/shop/,/b\n%s operator anna\n",
             self->client.public_key, self->other.public_key);
    keyring_t *keyring = keyring_load (self->keyring, &error);
    assert_non_null (keyring);
    const principal_t *shop = keyring_find (keyring, self->client.public_key);
    const principal_t *anna = keyring_find (keyring, self->other.public_key);
    assert_int_equal (shop->grant.quota, 7);
    assert_true (principal_may_use (shop, "/shop/a", true));
    assert_true (principal_may_use (shop, "/bank", true));
    assert_true (principal_may_use (shop, "/shop/", false));
    assert_true (principal_may_use (shop, "/etc/a", false));
    assert_false (principal_may_use (shop, "/etc/a", true));
    assert_false (principal_may_use (shop, "/shop", false));
    assert_false (principal_may_use (shop, "/", false));
    assert_int_equal (anna->grant.quota, 1000);
    assert_true (anna->grant.is_operator && !shop->grant.is_operator);
    assert_false (principal_may_use (anna, "/shop/a", false));
    keyring_destroy (&keyring);
}

static void test_a_secret_key_stays_secret (void **state)
{
    s_world_t *self = *state;
    struct stat status;
    errinfo_t error;
    key_pair_t pair;
    assert_int_equal (stat (s_path (self, "client"), &status), 0);
    assert_int_equal (status.st_mode & 0777, 0600);
    assert_int_equal (key_load (s_path (self, "client"), &pair, &error), TXC_OK);
    assert_memory_equal (&pair, &self->client, sizeof pair);
    assert_int_equal (key_create (s_path (self, "client"), "x", &pair, &error), TXC_ELOCKED);
    assert_int_equal (chmod (s_path (self, "client"), 0644), 0);
    assert_int_equal (key_load (s_path (self, "client"), &pair, &error), TXC_ECONFIG);
    assert_non_null (strstr (error.text, "chmod"));
    s_write (self, "# nothing\n");
    assert_int_equal (chmod (self->keyring, 0600), 0);
    assert_int_equal (key_load (self->keyring, &pair, &error), TXC_ECONFIG);
}

/* --- roles -------------------------------------------------------------------------------- */

static bool s_may (role_t role, role_t to, const msg_t *message)
{
    char rms[] = "mine", endpoints[] = "tcp://a:1";
    const principal_t sender = {.role = role, .name = "2", .rms = rms, .endpoints = endpoints};
    return role_refuses (&sender, to, message) == NULL;
}

/* Each message type needs a row in the table of roles. Without one, no role may send that message. */
static void test_every_message_has_a_role (void **state)
{
    (void) state;
#define TYPE(name, value, ...) MSG_##name,
    static const uint8_t types[] = {MESSAGE_MAP (TYPE)};
#undef TYPE
    for (size_t i = 0; i < sizeof types; i++) {
        msg_t message = {.type = types[i], .rm = "mine"};
        if (msg_name (types[i])[0] == 'P' && strncmp (msg_name (types[i]), "PAXOS", 5) == 0)
            message.paxos.replica = 2;
        else if (types[i] == MSG_AGENT_HELLO)
            copy_text (message.agent_hello.agent, sizeof message.agent_hello.agent, "2");
        unsigned n = 0;
        for (role_t role = ROLE_REPLICA; role <= ROLE_MONITOR; role++)
            n += s_may (role, ROLE_NONE, &message);
        if (n == 0 || (n > 2 && types[i] != MSG_ADMIN))
            fail_msg ("%u roles may send %s", n, msg_name (types[i]));
    }
}

static void test_agents_speak_for_their_own (void **state)
{
    (void) state;
    msg_t vote = {.type = MSG_VOTE, .rm = "other"}, ask = {.type = MSG_TERMINATE, .rm = "other"};
    assert_false (s_may (ROLE_AGENT, ROLE_REPLICA, &vote));
    assert_false (s_may (ROLE_AGENT, ROLE_REPLICA, &ask));
    /* Between agents, the message names the receiver's resource manager, not the sender's. */
    assert_true (s_may (ROLE_AGENT, ROLE_AGENT, &ask));
    /* A false cursor or marker would make the leader reject its log for another agent's database. */
    assert_false (s_may (ROLE_AGENT, ROLE_REPLICA, &(msg_t){.type = MSG_SWEEP_REQUEST, .rm = "other"}));
    assert_true (s_may (ROLE_AGENT, ROLE_REPLICA, &(msg_t){.type = MSG_SWEEP_REQUEST, .rm = "mine"}));
    assert_false (s_may (ROLE_AGENT, ROLE_AGENT, &(msg_t){.type = MSG_SWEEP, .rm = "mine"}));
    assert_false (s_may (ROLE_CLIENT, ROLE_REPLICA, &(msg_t){.type = MSG_ENLISTED_DONE, .rm = "other"}));
    rm_entry_t entry = {.rm = "mine", .endpoint = "tcp://a:1"};
    msg_t hello = {.type = MSG_AGENT_HELLO, .agent_hello = {.agent = "2", .n_entries = 1, .entries = &entry}};
    assert_true (s_may (ROLE_AGENT, ROLE_REPLICA, &hello));
    strcpy (entry.endpoint, "tcp://a:2");
    assert_false (s_may (ROLE_AGENT, ROLE_REPLICA, &hello));
    strcpy (entry.endpoint, "ipc:///a");
    strcpy (entry.rm, "other");
    assert_false (s_may (ROLE_AGENT, ROLE_REPLICA, &hello));
    strcpy (entry.rm, "mine");
    strcpy (hello.agent_hello.agent, "3");
    assert_false (s_may (ROLE_AGENT, ROLE_REPLICA, &hello));
}

static void test_a_cut_needs_a_grant_for_each_database (void **state)
{
    (void) state;
    const branch_ref_t branches[] = {{.rm = "mine"}, {.rm = "other"}};
    msg_t request = {.snapshot = {.attempt = 7, .branches = branches}}, answer;
    static const uint8_t types[] = {MSG_SNAPSHOT_CLOSE, MSG_SNAPSHOT_OPEN};
    for (size_t i = 0; i < sizeof types; i++) {
        request.type = types[i];
        request.snapshot.n_branches = 1;
        assert_true (s_may (ROLE_CLIENT, ROLE_REPLICA, &request));
        assert_false (s_may (ROLE_MONITOR, ROLE_REPLICA, &request));
        request.snapshot.n_branches = 2;
        assert_false (s_may (ROLE_CLIENT, ROLE_REPLICA, &request));
        assert_false (s_may (ROLE_OPERATOR, ROLE_REPLICA, &request));
    }
    errinfo_t error;
    assert_true (role_answer (&(principal_t){.role = ROLE_CLIENT}, &request, "no grant", &error, &answer));
    assert_int_equal (answer.type, MSG_SNAPSHOT_READY);
    assert_int_equal (answer.snapshot_reply.code, TXC_EPERM);
    assert_int_equal (answer.snapshot_reply.attempt, 7);
    /* An agent that could confirm cuts could make a reader trust a torn one. */
    assert_false (s_may (ROLE_AGENT, ROLE_NONE, &(msg_t){.type = MSG_SNAPSHOT_CLOSED}));
}

/* The item is the second one of its message, behind one that the sender may use. */
static bool s_denies (const principal_t *sender, msg_type_t type, kv_item_kind_t kind, const char *name)
{
    buffer_t items = {0};
    if (*sender->names)
        kv_items_add (&items, KV_ITEM_CHECK, "/mine/first", 1, NULL, 0);
    kv_items_add (&items, kind, name, 1, NULL, 0);
    msg_t message = {.type = (uint8_t) type, .body = kv_items_finish (&items)};
    bool denied = role_denies_names (sender, &message);
    blob_destroy (&message.body);
    return denied;
}

static void test_each_item_needs_its_right (void **state)
{
    (void) state;
    char names[] = "/mine/", readable[] = "/read/", none[] = "";
    const principal_t shop = {.names = names, .readable = readable},
                      reader = {.names = none, .readable = readable},
                      plain = {.names = none, .readable = none};
    static const msg_type_t types[] = {MSG_KV_CHANGE, MSG_COMMIT};
    for (size_t i = 0; i < sizeof types / sizeof *types; i++)
        for (kv_item_kind_t kind = KV_ITEM_ENTRY; kind <= KV_ITEM_LOCK_SHARED; kind++) {
            assert_false (s_denies (&shop, types[i], kind, "/mine/a"));
            assert_int_equal (s_denies (&shop, types[i], kind, "/read/a"), kind != KV_ITEM_CHECK);
            assert_true (s_denies (&shop, types[i], kind, "/other"));
            assert_true (s_denies (&plain, types[i], kind, "/mine/a"));
        }
    assert_false (s_denies (&shop, MSG_KV_CHANGE, KV_ITEM_UNLOCK, "/other"));
    assert_true (s_denies (&plain, MSG_KV_CHANGE, KV_ITEM_UNLOCK, "/other"));
    assert_false (s_denies (&reader, MSG_KV_CHANGE, KV_ITEM_CACHE, "/"));
    assert_true (s_denies (&plain, MSG_KV_CHANGE, KV_ITEM_CACHE, "/"));
    assert_true (s_denies (&shop, MSG_COMMIT, KV_ITEM_UNLOCK, "/other"));
    assert_true (s_denies (&reader, MSG_COMMIT, KV_ITEM_CACHE, "/other"));
    assert_false (role_denies_names (&plain, &(msg_t){.type = MSG_COMMIT}));
}

static void test_a_read_needs_its_whole_prefix (void **state)
{
    (void) state;
    char names[] = "/mine/", readable[] = "/read/";
    const principal_t shop = {.names = names, .readable = readable};
    static const struct {
        const char *name;
        bool denied;
    } cases[] = {{"/mine/", false}, {"/read/a", false}, {"/mine", true}, {"/", true}, {"", true}};
    static const uint8_t reads[] = {READ_ENTRY, READ_LIST, READ_WATCH, READ_LOCK};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        for (size_t j = 0; j < sizeof reads; j++) {
            msg_t message = {.type = MSG_KV_READ, .kv_read.what = reads[j]};
            copy_text (message.kv_read.name, sizeof message.kv_read.name, cases[i].name);
            /* READ_LOCK asks for a request of the session itself, not for a name. */
            assert_int_equal (role_denies_names (&shop, &message), cases[i].denied && reads[j] != READ_LOCK);
        }
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)
    const struct CMUnitTest tests[] = {
        TEST (test_a_known_key_may_connect),
        TEST (test_a_stranger_is_refused_until_its_key_is_known),
        TEST (test_without_keys_nobody_connects_to_tcp),
        TEST (test_ipc_needs_no_keys),
        TEST (test_a_revoked_key_is_cut_off),
        TEST (test_a_bad_keyring_changes_nothing),
        TEST (test_a_server_can_replace_its_key),
        TEST (test_a_message_waits_for_the_right_key),
        TEST (test_a_peer_cannot_choose_its_routing_id),
        TEST (test_wrong_lines_of_a_keyring),
        TEST (test_no_line_grants_the_empty_name),
        TEST (test_a_line_grants_names_by_prefix),
        TEST (test_a_secret_key_stays_secret),
        TEST (test_every_message_has_a_role),
        TEST (test_agents_speak_for_their_own),
        TEST (test_a_cut_needs_a_grant_for_each_database),
        TEST (test_each_item_needs_its_right),
        TEST (test_a_read_needs_its_whole_prefix),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
