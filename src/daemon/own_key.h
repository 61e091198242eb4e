/* SPDX-License-Identifier: Apache-2.0 */
/* own_key.h - creates or loads a daemon's own CURVE key, and compares the keyring with the configuration. */
#ifndef DAEMON_OWN_KEY_H
#define DAEMON_OWN_KEY_H

#include "net/net.h"

typedef struct own_key {
    const char *directory; /* the default key file is this path plus ".key" */
    const char *file;      /* the key file that the configuration names; NULL: the default one */
    const char *keyring;   /* NULL: the default one */
    bool insecure;         /* the daemon uses TCP without keys */
    role_t role;
    const char *name;
    const char *rms;                 /* separated by commas; "": none */
    const char *endpoint;            /* where others reach the daemon; only tcp counts */
    const char *peers[REPLICAS_MAX]; /* the replicas that it connects to; the rest is NULL */
    uint32_t numbers[REPLICAS_MAX];  /* of these replicas; 0: not known */
} own_key_t;

typedef enum own_key_mode {
    OWN_KEY_SERVE,
    OWN_KEY_INIT, /* for --init: the keyring need not exist yet */
    OWN_KEY_CHECK /* writes nothing, and treats the warnings of a normal start as errors */
} own_key_mode_t;

/* Gives the daemon's key to net; makes it if there is none, except with OWN_KEY_CHECK, where net may be NULL.
 * If the keyring lacks the key, or its line does not match the configuration, says which line is right: on
 * stdout for OWN_KEY_INIT, otherwise in the log.  TXC_OK, or TXC_ECONFIG or TXC_EIO with error set: the key
 * or the keyring cannot be read, or the check has failed. */
int own_key_use (const own_key_t *self, own_key_mode_t mode, net_t *net, errinfo_t *error);

#endif
