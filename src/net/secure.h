/* SPDX-License-Identifier: Apache-2.0 */
/*
 * secure.h - keys on the sockets of a net: CURVE, and the handler of ZAP that
 * decides who may connect (rfc.zeromq.org/spec/27).
 *
 * Threads: like net.h.
 */
#ifndef NET_SECURE_H
#define NET_SECURE_H

#include "net/keyring.h"
#include "net/socket.h"

typedef struct secure {
    key_pair_t pair;    /* this process's own */
    char *key_file;     /* from which `pair` was read */
    char *file;         /* of the keyring */
    keyring_t *keyring; /* never NULL */
    blob_t *agents;     /* the body of the last AGENT_KEYS, which outranks the file; NULL: none has come */
    uint64_t stamp;     /* of the file, just before it was last read */
    uint64_t stamp_ms;  /* when net_keyring_has_changed has last looked at the file */
    role_t role;        /* of this process, by the keyring */
    bool follow;        /* the file is read again when a connection fails */
    socket_t *zap;      /* NULL before the first listener */
} secure_t;

/* Prepares the listening socket for its next endpoint: tcp needs keys, ipc does not.  The handler is there
 * first: without one, ZeroMQ would let everybody in.  self may be NULL. */
int secure_listen (secure_t *self, void *context, const net_config_t *config, socket_t *listener, bool tcp,
                   errinfo_t *error);

/* Prepares a new socket for a connection to the holder of this key. */
void secure_connect (const secure_t *self, socket_t *socket, const char *key);

/* After REFUSED and TOO_MANY, ZeroMQ does not try again. */
typedef enum handshake {
    HANDSHAKE_NONE,
    HANDSHAKE_DONE,
    HANDSHAKE_FAILED,  /* the peer has another key, or none */
    HANDSHAKE_REFUSED, /* the peer does not accept this process's key */
    HANDSHAKE_TOO_MANY /* the peer has as many connections of this key as it allows */
} handshake_t;

/* Returns the next result of a handshake of a watched socket, HANDSHAKE_NONE if there is none. */
handshake_t secure_handshake (socket_t *socket);

/* ZAP's code for a temporary error, 300, would not reach the peer. */
typedef enum zap_status { ZAP_ACCEPTED = 200, ZAP_UNKNOWN = 400, ZAP_TOO_MANY = 500 } zap_status_t;

enum { ZAP_ID_BYTES = 24 };

/* Decides whether the peer with this key may connect.  If so, it writes the connection's routing id. */
typedef zap_status_t (secure_admit_fn) (void *arg, const char *address, const char *key,
                                        uint8_t id[ZAP_ID_BYTES]);

/* Answers the handshakes that wait. */
void secure_answer (secure_t *self, secure_admit_fn *admit, void *arg);

#endif
