/*
 * own_key.h - the key of a daemon, which the daemon makes itself.
 */
#ifndef LISTEN_OWN_KEY_H
#define LISTEN_OWN_KEY_H

#include "net/net.h"

typedef struct own_key {
    const char *folder;  /* of the log or the journal: the key lies beside it ... */
    const char *file;    /* ... unless the configuration names a file; else NULL */
    const char *keyring; /* NULL: the default one */
    bool insecure;       /* it uses no keys */
    role_t role;
    const char *name;
    const char *rms;                 /* separated by commas; "": none */
    const char *endpoint;            /* where others reach the daemon; only tcp counts */
    const char *peers[REPLICAS_MAX]; /* the replicas that it connects to; the rest is NULL */
    uint32_t numbers[REPLICAS_MAX];  /* of these replicas; 0: not known */
} own_key_t;

typedef enum own_key_mode {
    OWN_KEY_SERVE,
    OWN_KEY_INIT, /* the keyring may come later */
    OWN_KEY_CHECK /* nothing is written, and what the start would warn of is an error */
} own_key_mode_t;

/* Gives the daemon's key to net; makes it if there is none, except with OWN_KEY_CHECK, where net may be NULL.
 * If the keyring lacks the key, or its line does not match the configuration, says which line is right: on
 * stdout for OWN_KEY_INIT, otherwise in the log.  TXC_OK, or TXC_ECONFIG or TXC_EIO with error set: the key
 * or the keyring cannot be read, or the check has failed. */
int own_key_use (const own_key_t *self, own_key_mode_t mode, net_t *net, errinfo_t *error);

#endif
