/* SPDX-License-Identifier: Apache-2.0 */
/*
 * clients.c - keys, and the sessions that txgate opens with them.
 *
 * txgate connects with the key that came with the request.  Unix sockets check no keys, so it also checks
 * the keyring itself.
 */
#include "config.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <txcoord/txc_propagation.h>

#include "base/check.h"
#include "base/id.h"
#include "base/list.h"
#include "base/mem.h"
#include "daemon/report.h"
#include "os/input.h"
#include "os/system.h"
#include "txgate/api.h"

enum {
    HANDLES_MAX = 30000, /* the open transactions of one key */
    IDLE_MS = 600000
};

struct gateway_client {
    list_t link;
    key_pair_t key;
    client_use_t use;
    key_files_t files;
    txc_client_t *library;
    unsigned users;
    bool retired; /* the session is older than the last reload, and takes no new work */
    uint64_t used_ms;
};

static struct {
    api_config_t config;
    pthread_mutex_t lock;
    pthread_mutex_t opening; /* one session is opened at a time; taken before lock */
    list_t clients;
    keyring_t *keyring; /* NULL: there is none */
    struct stat file;   /* of the keyring, when it was read */
    int copy_fd;        /* the last valid keyring, as a file for the library */
    errinfo_t refusal;  /* why the last reload has failed; TXC_OK after a success */
    bool uses_keys;     /* the file has existed at some time, valid or not */
} s = {.lock = PTHREAD_MUTEX_INITIALIZER, .opening = PTHREAD_MUTEX_INITIALIZER};

/* --- keys -------------------------------------------------------------------------------- */

/* Returns the keyring, and in *copy a file in memory with the same text, or -1.  NULL: error is set. */
static keyring_t *s_load_keyring (int *copy, errinfo_t *error)
{
    char *text;
    const char *why = input_read (s.config.keyring, INPUT_4_MIB, &text);
    *copy = why ? -1 : memfd_create ("keyring", MFD_CLOEXEC);
    if (!why && (*copy < 0 || dprintf (*copy, "%s", text) < 0))
        why = strerror (errno);
    if (why)
        error_set (error, TXC_EIO, "cannot read the keyring %s: %s", s.config.keyring, why);

    keyring_t *keyring = why ? NULL : keyring_of_text (text, strlen (text), s.config.keyring, error);
    free (text);
    return keyring;
}

/* False: the file cannot be read or is not valid, and the old keyring stays.  The library reads a keyring for
 * each new session, so it gets a copy, which a later mistake in the file does not change. */
static bool s_read_keyring (void)
{
    errinfo_t error;
    int copy;
    keyring_t *keyring = s_load_keyring (&copy, &error);
    if (keyring)
        dup3 (copy, s.copy_fd, O_CLOEXEC);
    if (copy >= 0)
        close (copy);
    if (!keyring) {
        report_line (REPORT_ERROR, NULL, "%s; the keys stay as they were", error.text);
        s.refusal = error;
        return false;
    }

    report_line (REPORT_NOTICE, NULL, "read the keyring %s", s.config.keyring);
    keyring_destroy (&s.keyring);
    s.keyring = keyring;
    return true;
}

/* Reads the keyring if its file has changed, so that a key is revoked as soon as its line is gone.  Returns
 * true if a valid keyring was read now. */
static bool s_follow_keyring (void)
{
    struct stat file = {0};
    bool exists = stat (s.config.keyring, &file) == 0;
    if (exists || errno != ENOENT)
        s.uses_keys = true;

    bool is_unchanged = file.st_ino == s.file.st_ino && file.st_size == s.file.st_size &&
                        memcmp (&file.st_ctim, &s.file.st_ctim, sizeof file.st_ctim) == 0;
    if (is_unchanged)
        return false;

    s.file = file;
    s.refusal = (errinfo_t){.code = TXC_OK};
    if (exists)
        return s_read_keyring();

    report_line (REPORT_NOTICE, NULL, "the keyring %s is gone", s.config.keyring);
    keyring_destroy (&s.keyring);
    return false;
}

/* Looks for this secret among the keys of the open sessions, because computing its public key would take
 * longer than the rest of a request.  The comparison takes constant time. */
static bool s_recall_key (const char *secret, key_pair_t *key)
{
    LIST_EACH (&s.clients, link) {
        const key_pair_t *known = &CONTAINER (link, gateway_client_t, link)->key;
        int differs = 0;
        for (size_t i = 0; i < KEY_TEXT; i++)
            differs |= known->secret_key[i] ^ secret[i];
        if (!differs) {
            *key = *known;
            return true;
        }
    }
    return false;
}

/* Returns false if the text is no secret key. */
static bool s_make_pair (const char *secret, key_pair_t *key)
{
    pthread_mutex_lock (&s.lock);
    bool is_known = s_recall_key (secret, key);
    pthread_mutex_unlock (&s.lock);
    return is_known || key_of_secret (secret, key);
}

/* The caller holds s.lock, and the result is valid only that long.  NULL: the keyring lacks the key. */
static const principal_t *s_find_principal (const key_pair_t *key)
{
    s_follow_keyring();
    return s.keyring ? keyring_find (s.keyring, key->public_key) : NULL;
}

bool keys_are_used (void)
{
    pthread_mutex_lock (&s.lock);
    s_follow_keyring();
    bool uses_keys = s.uses_keys;
    pthread_mutex_unlock (&s.lock);
    return uses_keys;
}

uint64_t keys_digest (errinfo_t *refusal)
{
    pthread_mutex_lock (&s.lock);
    s_follow_keyring();
    uint64_t digest = s.keyring ? keyring_digest (s.keyring) : 0;
    *refusal = s.refusal;
    pthread_mutex_unlock (&s.lock);
    return digest;
}

const char *key_of_bearer (const char *authorization)
{
    static const char scheme[] = "Bearer ";
    if (!authorization || strncasecmp (authorization, scheme, strlen (scheme)) != 0)
        return "";
    return authorization + strlen (scheme);
}

char *key_console_rms (const char *secret)
{
    key_pair_t key;
    if (strlen (secret) != KEY_TEXT || !s_make_pair (secret, &key))
        return NULL;

    pthread_mutex_lock (&s.lock);
    const principal_t *principal = s_find_principal (&key);
    bool may = principal && (principal->role == ROLE_MONITOR || principal->role == ROLE_OPERATOR);
    char *rms = may ? mem_strdup (principal->rms) : NULL;
    pthread_mutex_unlock (&s.lock);
    explicit_bzero (&key, sizeof key);
    return rms;
}

bool key_files_open (key_files_t *self, const char *secret)
{
    self->fd = memfd_create ("key", MFD_CLOEXEC);
    snprintf (self->key, sizeof self->key, "/proc/self/fd/%d", self->fd);
    snprintf (self->keyring, sizeof self->keyring, "/proc/self/fd/%d", s.copy_fd);
    return fchmod (self->fd, 0600) == 0 && write (self->fd, secret, KEY_TEXT) == KEY_TEXT;
}

void key_files_close (key_files_t *self)
{
    if (self->fd >= 0)
        close (self->fd);
    self->fd = -1;
}

answer_t caller_find (const char *authorization, caller_t *caller)
{
    const char *secret = key_of_bearer (authorization);
    if (strlen (secret) != KEY_TEXT)
        return api_problem (
            401, TXC_EPERM, RETRY_NO,
            "send the header Authorization: Bearer KEY, with the last line of a file that \"txctl key "
            "new client\" has made");

    bool is_key = s_make_pair (secret, &caller->key);
    pthread_mutex_lock (&s.lock);
    const principal_t *principal = is_key ? s_find_principal (&caller->key) : NULL;
    bool may = principal && (principal->role == ROLE_CLIENT || principal->role == ROLE_OPERATOR);
    if (may) {
        caller->principal = *principal;
        caller->principal.rms = mem_strdup (principal->rms);
        caller->principal.endpoints = NULL;
    }

    pthread_mutex_unlock (&s.lock);
    if (may)
        return (answer_t){0};
    return api_problem (401, TXC_EPERM, RETRY_NO, "txgate's keyring has no client or operator with this key");
}

answer_t caller_check_rm (const caller_t *caller, const char *rm)
{
    const principal_t *principal = &caller->principal;
    if (name_is_valid (rm) && principal_has_rm (principal, rm))
        return (answer_t){0};
    return api_problem (403, TXC_EPERM, RETRY_NO,
                        "the keyring does not grant this resource manager to %s %s, only: %s",
                        role_name (principal->role), principal->name, principal->rms);
}

void caller_clear (caller_t *caller)
{
    free (caller->principal.rms);
    explicit_bzero (caller, sizeof *caller);
}

/* --- sessions ------------------------------------------------------------------------------ */

static void s_destroy (gateway_client_t *self)
{
    txc_client_destroy (&self->library);
    key_files_close (&self->files);
    explicit_bzero (self, sizeof *self);
    free (self);
}

static answer_t s_problem (const txc_error_info_t *error)
{
    if (error->code == TXC_EPERM) /* txgate's keyring has the key, but the coordinator's does not */
        return api_error (403, error, RETRY_NO);
    return api_error (503, error, RETRY_REQUEST);
}

static gateway_client_t *s_new (const caller_t *caller, client_use_t use, answer_t *problem)
{
    gateway_client_t *self = mem_alloc (sizeof *self);
    *self = (gateway_client_t){.key = caller->key, .use = use, .users = 1};
    if (!key_files_open (&self->files, self->key.secret_key)) {
        *problem = api_problem (503, TXC_ENOTREADY, RETRY_REQUEST, "txgate has too many open files");
        s_destroy (self);
        return NULL;
    }

    /* txgate keeps each result whole for its answer, so the agents must limit that. */
    txc_client_options_t options = {.key = self->files.key,
                                    .keyring = self->files.keyring,
                                    .max_transactions = HANDLES_MAX,
                                    .whole_results = 1};
    self->library = txc_client_new (s.config.endpoints, &options);
    if (!self->library) {
        txc_error_info_t error = txc_last_error();
        *problem = s_problem (&error);
        s_destroy (self);
        return NULL;
    }
    return self;
}

static gateway_client_t *s_take_open (const caller_t *caller, client_use_t use)
{
    gateway_client_t *found = NULL;
    pthread_mutex_lock (&s.lock);
    LIST_EACH (&s.clients, link) {
        gateway_client_t *client = CONTAINER (link, gateway_client_t, link);
        if (client->use == use && !client->retired &&
            strcmp (client->key.public_key, caller->key.public_key) == 0)
            found = client;
    }

    if (found)
        found->users++;
    pthread_mutex_unlock (&s.lock);
    return found;
}

gateway_client_t *client_take (const caller_t *caller, client_use_t use, answer_t *problem)
{
    struct timespec until = {.tv_sec = time (NULL) + 5};
    gateway_client_t *self = s_take_open (caller, use);
    if (self)
        return self;
    if (pthread_mutex_timedlock (&s.opening, &until) != 0) {
        *problem =
            api_problem (503, TXC_ECONN, RETRY_REQUEST, "no coordinator answers at %s", s.config.endpoints);
        return NULL;
    }

    /* Another thread may have opened the session while this one waited. */
    self = s_take_open (caller, use);
    if (!self && (self = s_new (caller, use, problem))) {
        pthread_mutex_lock (&s.lock);
        list_append (&s.clients, &self->link);
        pthread_mutex_unlock (&s.lock);
    }
    pthread_mutex_unlock (&s.opening);
    return self;
}

txc_client_t *client_library (const gateway_client_t *self)
{
    return self->library;
}

txc_tx_t *client_begin (const caller_t *caller, const char *ticket, const txc_tx_options_t *options,
                        gateway_client_t **client_p, answer_t *problem)
{
    if (!caller->principal.rms[0]) {
        *client_p = NULL;
        *problem = api_problem (403, TXC_EPERM, RETRY_NO,
                                "the keyring grants no resource manager to %s %s: add rm= to its line",
                                role_name (caller->principal.role), caller->principal.name);
        return NULL;
    }

    *client_p = client_take (caller, FOR_TRANSACTIONS, problem);
    if (!*client_p)
        return NULL;

    txc_client_t *library = (*client_p)->library;
    txc_tx_t *tx = ticket ? txc_tx_join (library, ticket, options) : txc_tx_begin (library, options);
    if (tx)
        return tx;

    txc_error_info_t error = txc_last_error();
    if (error.code == TXC_EINVAL || error.code == TXC_EPROTO || error.code == TXC_EFOREIGN)
        *problem = api_error (400, &error, RETRY_NO);
    else if (error.code == TXC_ENOTA)
        *problem = api_error (409, &error, RETRY_NO);
    else
        *problem = s_problem (&error);
    if (ticket)
        json_object_set_new (problem->body, "response_status",
                             json_integer (txc_response_status (0, error.code)));
    client_give_back (client_p);
    return NULL;
}

void client_give_back (gateway_client_t **self_p)
{
    if (!*self_p)
        return;
    pthread_mutex_lock (&s.lock);
    (*self_p)->users--;
    (*self_p)->used_ms = clock_ms();
    pthread_mutex_unlock (&s.lock);
    *self_p = NULL;
}

static void s_close_unused (uint64_t idle_ms)
{
    list_t unused;
    list_init (&unused);
    pthread_mutex_lock (&s.lock);
    LIST_EACH (&s.clients, link) {
        const gateway_client_t *client = CONTAINER (link, gateway_client_t, link);
        if (client->users == 0 && (client->retired || clock_ms() - client->used_ms >= idle_ms)) {
            list_remove (link);
            list_append (&unused, link);
        }
    }

    pthread_mutex_unlock (&s.lock);
    for (list_t *link; (link = list_take_first (&unused));)
        s_destroy (CONTAINER (link, gateway_client_t, link));
}

void clients_sweep (void)
{
    s_close_unused (IDLE_MS);
}

void clients_start (const api_config_t *config)
{
    s.config = *config;
    list_init (&s.clients);
    s.copy_fd = memfd_create ("keyring", MFD_CLOEXEC);
    ASSERT (s.copy_fd >= 0);
    s_follow_keyring();
    if (s.keyring && config->asks_with_keyring) {
        /* The console and the metrics also use the copy, so that they can report a mistake in the file. */
        char copy[32];
        snprintf (copy, sizeof copy, "/proc/self/fd/%d", s.copy_fd);
        setenv ("TXCOORD_KEYRING", copy, 1);
    }
}

/* Each session has read the keyring for itself, for the keys of the coordinator and the agents.  So the
 * sessions are retired, and new ones read the new keyring. */
void clients_reload (void)
{
    pthread_mutex_lock (&s.lock);
    s.file.st_size = -1; /* differs from every file */
    if (s_follow_keyring()) {
        LIST_EACH (&s.clients, link) {
            CONTAINER (link, gateway_client_t, link)->retired = true;
        }
    }
    pthread_mutex_unlock (&s.lock);
}

void clients_stop (void)
{
    s_close_unused (0);
    close (s.copy_fd);
    keyring_destroy (&s.keyring);
}
