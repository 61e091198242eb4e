/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_kv.h - entries, locks and watches, in the log of the coordinator.
 *
 * An entry is a small value with a name.  A lock has a name, too, and needs no
 * entry.  A transaction can change entries, and can be guarded by a lock: then it
 * commits only if the lock is still held.  The design is that of Burrows, "The
 * Chubby lock service", 2006.  doc/guide/locks.md says what is guaranteed.
 *
 * A name begins with '/', and has at most TXC_NAME_MAX printable ASCII
 * characters, without spaces and commas.  There are no folders: a prefix is
 * any beginning of a name.
 *
 * Errors: txc_last_error says why a function of a client or a lock failed.  Each
 * can return TXC_EINVAL, TXC_EPERM (the keyring does not grant the name), and
 * TXC_ECONN or TXC_ETIMEDOUT (no leader answered within the client's
 * request_timeout_ms; nothing was changed).  A wait with TXC_FOREVER goes on instead.
 *
 * Threads: any thread can call these functions, except those of a transaction.
 * txc_client_destroy must wait until they have returned; its locks are lost then.
 */
#ifndef TXC_KV_H
#define TXC_KV_H

#include <pthread.h>

#include <txcoord/txcoord.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

#define TXC_NAME_MAX    127        /* bytes of a name */
#define TXC_ENTRY_MAX   4096       /* bytes of an entry's data */
#define TXC_ANY_VERSION UINT64_MAX /* as the expected version: do not compare */
#define TXC_NO_ENTRY    0          /* as the expected version: the entry must not exist */

/* Flags. */
#define TXC_CACHED    1u /* txc_entry_get: the library keeps the answer until the entry changes */
#define TXC_EPHEMERAL 2u /* txc_entry_put: the entry is deleted when this client's session has ended */
#define TXC_SHARED    4u /* txc_lock_acquire: other shared holders are allowed */

/* Versions, positions and sequencers are slots of the log: they only rise, and fit a signed BIGINT. */
typedef struct txc_entry {
    const char *name;
    const char *data;  /* followed by a NUL byte */
    size_t size;       /* of data, in bytes */
    uint64_t version;  /* of its last change */
    uint64_t position; /* at which it was read: txc_entry_watch can continue there */
    int ephemeral;
    int deleted; /* only in the answer of txc_entry_watch */
} txc_entry_t;

typedef struct txc_entries {
    const txc_entry_t *items;
    size_t count;
    uint64_t position; /* txc_entry_watch can continue there */
} txc_entries_t;

typedef struct txc_lock txc_lock_t; /* one acquisition of a lock */

typedef enum txc_lock_state {
    TXC_LOCK_HELD = 0,      /* no conflicting acquisition holds it at this moment */
    TXC_LOCK_UNCERTAIN = 1, /* the lease has run out without an answer: stop the work; it may be held again */
    TXC_LOCK_LOST = 2       /* this is final */
} txc_lock_state_t;

/* --- entries -------------------------------------------------------------- */

/* Reads an entry.  The read is linearizable, also with the flag TXC_CACHED.  *entry receives the entry, which
 * the caller must destroy, or NULL.  Returns TXC_OK, TXC_ENOENTRY, or an error. */
int txc_entry_get (txc_client_t *client, const char *name, unsigned flags, txc_entry_t **entry);

/* Frees an entry from txc_entry_get, and sets *self_p to NULL.  Does nothing if *self_p is NULL. */
void txc_entry_destroy (txc_entry_t **self_p);

/* Creates or replaces an entry, if its version is the expected one.  flags: 0 or TXC_EPHEMERAL.  *version
 * receives the new version; version can be NULL.  Returns TXC_OK, TXC_ECONFLICT, TXC_ELIMIT (a quota), or an
 * error.  TXC_UNKNOWN: no answer in time; the change may have happened, or may yet happen, at most once. */
int txc_entry_put (txc_client_t *client, const char *name, const void *data, size_t size, uint64_t expected,
                   unsigned flags, uint64_t *version);

/* Deletes an entry, if its version is the expected one.  Returns as txc_entry_put, or TXC_ENOENTRY. */
int txc_entry_delete (txc_client_t *client, const char *name, uint64_t expected);

/* Reads all entries with a prefix, at one moment, sorted by name.  *entries receives them; the caller must
 * destroy them.  Returns TXC_OK, TXC_ELIMIT (more than 16 MiB), or an error. */
int txc_entry_list (txc_client_t *client, const char *prefix, txc_entries_t **entries);

/* Waits up to wait_ms until an entry with the prefix has changed after a position.  *entries receives the
 * latest state of each such entry, in the order of their versions, and the position for the next call.  It
 * has no entry if the time has passed.  after 0: does the same as txc_entry_list.  Returns TXC_OK or an
 * error. TXC_FORGOTTEN: deletions after this position are no longer known; begin again with 0. */
int txc_entry_watch (txc_client_t *client, const char *prefix, uint64_t after, uint32_t wait_ms,
                     txc_entries_t **entries);

/* Frees a list, and sets *self_p to NULL.  Does nothing if *self_p is NULL. */
void txc_entries_destroy (txc_entries_t **self_p);

/* --- locks -------------------------------------------------------------- */

/* Acquires a lock.  Waiting clients get it in the order of their requests.  It is not recursive.  flags: 0 or
 * TXC_SHARED.  wait_ms 0: only tries.  *lock receives the acquisition, which the caller must release, or
 * NULL. Returns TXC_OK, TXC_ELOCKED (it was not free in time), TXC_ELIMIT (a quota), or an error. */
int txc_lock_acquire (txc_client_t *client, const char *name, unsigned flags, uint32_t wait_ms,
                      txc_lock_t **lock);

/* Releases the lock, frees it, and sets *self_p to NULL.  No other thread may use it.  Returns TXC_OK;
 * TXC_ELOST: it had been lost before; TXC_ETIMEDOUT: the library goes on trying.  In a forked child it only
 * frees the memory. */
int txc_lock_release (txc_lock_t **self_p);

/* Returns the number of this acquisition.  Every later acquisition has a higher one. */
uint64_t txc_lock_sequencer (const txc_lock_t *self);

/* Returns the state at this moment, without a message.  In a forked child: TXC_LOCK_LOST. */
txc_lock_state_t txc_lock_state (txc_lock_t *self);

/* Waits up to wait_ms until the state differs from `seen` or is TXC_LOCK_LOST, and returns the state. */
txc_lock_state_t txc_lock_await (txc_lock_t *self, txc_lock_state_t seen, uint32_t wait_ms);

/* --- ending a wait ------------------------------------------------------ */

/* Ends the call in which another thread waits at this moment.  txc_entry_get, txc_entry_list, txc_entry_watch
 * and txc_lock_acquire return TXC_ECANCELED, and leave no lock behind.  txc_lock_await returns the state.
 * Other calls continue.  A call that does not wait for the leader yet is not affected: repeat this function
 * until the call has returned.  A signal handler must not call it. */
void txc_client_interrupt (txc_client_t *client, pthread_t thread);

/* --- in a transaction --------------------------------------------------- */

/* These send nothing: the commit compares and changes all at once, when it is decided.  If a condition fails,
 * txc_tx_commit returns TXC_ROLLED_BACK, and txc_tx_error has TXC_ELOST or TXC_ECONFLICT, or TXC_ESESSION if
 * the session has ended.  They need TXC_MODE_2PC (else TXC_EMODE), and no last resource.  Names and data of
 * one transaction can have 8 KiB (else TXC_ELIMIT).  They return TXC_OK or an error; after an error the
 * transaction can only be rolled back.
 */

/* The transaction commits only if this acquisition of the lock has not been released or lost.  No conflicting
 * acquisition is granted before the transaction has ended in all its databases.  The sequencer may be another
 * process's. */
int txc_tx_guard (txc_tx_t *tx, const char *lock, uint64_t sequencer);

/* The transaction commits only if the entry has this version, or TXC_NO_ENTRY. */
int txc_tx_check_entry (txc_tx_t *tx, const char *name, uint64_t expected);

/* Does the same as txc_entry_put, if and when the transaction commits. */
int txc_tx_put_entry (txc_tx_t *tx, const char *name, const void *data, size_t size, uint64_t expected,
                      unsigned flags);

/* Deletes the entry, if and when the transaction commits.  With TXC_ANY_VERSION it need not exist. */
int txc_tx_delete_entry (txc_tx_t *tx, const char *name, uint64_t expected);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
