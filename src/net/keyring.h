/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keyring.h - keys, and the file that says whose they are.
 *
 * A keyring has one line for each key:
 *
 *     KEY replica 2 at=tcp://10.0.0.2:7400
 *     KEY agent agent1 rm=bank_pg at=tcp://10.0.0.4:7410,tcp://db1:7410
 *     KEY client shop rm=bank_pg,bank_my names=/shop/ read=/settings/ quota=100
 *     KEY client batch rm=bank_pg connections=10 branches=4 timeout=600
 *     KEY operator anna rm=bank_pg
 *     KEY monitor prometheus
 *
 * KEY is a public key of CURVE, 40 characters of Z85.  Two lines may have the
 * same role and name, so that a key can be replaced without a pause.  A
 * comment begins with "# ": a key can begin with '#'.
 *
 * Threads: one at a time.
 */
#ifndef NET_KEYRING_H
#define NET_KEYRING_H

#include "core/protocol/message.h"

enum { KEY_TEXT = 40 }; /* characters of a key */

typedef enum role { ROLE_NONE, ROLE_REPLICA, ROLE_AGENT, ROLE_CLIENT, ROLE_OPERATOR, ROLE_MONITOR } role_t;

/* Returns "replica", "agent", and so on; "?" for ROLE_NONE. */
const char *role_name (role_t role);

/* Returns ROLE_NONE if there is no such role. */
role_t role_of_name (const char *name);

/* A principal is the holder of a key: a role and a name, with the rights that its line in the keyring grants.
 */
typedef struct principal {
    char key[KEY_TEXT + 1]; /* public */
    role_t role;
    char name[AGENT_NAME_MAX + 1];
    uint64_t id;     /* digest of role and name, so it is the same for all keys of this principal; never 0 */
    char *rms;       /* separated by commas; "": none */
    char *endpoints; /* the endpoints of a replica or an agent, separated by commas */
    /* The prefixes of the names in the key-value store that it may use, separated by commas. */
    char *names;
    char *readable; /* prefixes of further entries that the key may only read, separated by commas */
    uint32_t max_connections; /* to one daemon, for all keys of this principal together */
    uint32_t gates;           /* the number of txgates with this key that txctl verify expects */
    key_grant_t grant;
} principal_t;

typedef struct keyring keyring_t;

/* Reads a whole keyring.  NULL with error set: TXC_EIO, or TXC_ECONFIG, which names the line. */
keyring_t *keyring_load (const char *file, errinfo_t *error);

/* Does the same for the `size` bytes of a keyring, which a NUL follows.  Errors call it `name`. */
keyring_t *keyring_of_text (const char *text, size_t size, const char *name, errinfo_t *error);
void keyring_destroy (keyring_t **self_p);

/* Returns the lines of all agents, which the leader sends to clients in AGENT_KEYS. So a client reaches a new
 * agent without a new file.  The caller owns the blob.  Only for daemons, because a lack of memory ends the
 * process. */
blob_t *keyring_export_agents (const keyring_t *self);

/* Replaces all agents by those in the body of AGENT_KEYS.  False: the body is not valid, or memory is
 * lacking, and nothing has changed. */
bool keyring_import_agents (keyring_t *self, const blob_t *lines);

/* Returns what is wrong with a line of a keyring, or NULL. */
const char *keyring_check (const char *line);

/* Digest of the file, so that operators can see whether two machines have the same. */
uint64_t keyring_digest (const keyring_t *self);

/* Returns the digest that a keyring with this text has. */
uint64_t keyring_digest_of (const char *text, size_t size);

/* True if the line of an agent names this resource manager. */
bool keyring_has_agent_for (const keyring_t *self, const char *rm);

/* Returns the principal of a key, or NULL.  Valid as long as the keyring. */
const principal_t *keyring_find (const keyring_t *self, const char *key);

/* Does the same for the key with this digest (key_grant_t.key). */
const principal_t *keyring_find_digest (const keyring_t *self, uint64_t digest);

/* Returns the principal of the i-th key, or NULL after the last one. */
const principal_t *keyring_nth (const keyring_t *self, size_t i);

/* True if every key of `old` still has the same principal here. */
bool keyring_has_all (const keyring_t *self, const keyring_t *old);

/* Returns one of the principals whose lines name this endpoint, or NULL if there is none.  There are several
 * while a key is being replaced.  With turn 0, 1, 2 and so on, the function goes round them, from the last
 * line to the first. */
const principal_t *keyring_at (const keyring_t *self, const char *endpoint, unsigned turn);

/* Returns principal_t.id for this role and name. */
uint64_t principal_id (role_t role, const char *name);

/* True if the principal's line names this resource manager. */
bool principal_has_rm (const principal_t *self, const char *rm);

/* The same for an endpoint. */
bool principal_is_at (const principal_t *self, const char *endpoint);

/* True if the principal may change or lock this name; or, unless `changes`, read all names that begin with
 * it. */
bool principal_may_use (const principal_t *self, const char *name, bool changes);

typedef struct key_pair {
    char public_key[KEY_TEXT + 1], secret_key[KEY_TEXT + 1];
} key_pair_t;

/* Makes the pair of a secret key.  False: the text is no key. */
bool key_of_secret (const char *secret, key_pair_t *pair);

/* Makes a new pair.  False: libzmq was built without CURVE. */
bool key_draw (key_pair_t *pair);

/* Reads a secret key.  TXC_OK; TXC_EIO; TXC_ECONFIG: the file has no valid key, or everybody can read it. */
int key_load (const char *file, key_pair_t *pair, errinfo_t *error);

/* Makes a new key pair, and writes the secret key to a new file that only this user can read.  whose: for
 * the comment in the file.  TXC_OK; TXC_ELOCKED: the file exists, and is unchanged; TXC_EIO. */
int key_create (const char *file, const char *whose, key_pair_t *pair, errinfo_t *error);

/* Returns key_grant_t.key for a public key. */
uint64_t key_digest (const char *key);

#endif
