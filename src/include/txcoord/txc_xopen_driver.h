/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_xopen_driver.h - database connections for programs that use tx.h, one for
 * each thread and resource manager.
 *
 * A section `rm` of tx.cfg(5) describes each resource manager.  txc_xopen_pg.h
 * returns a thread's connection of libpq, and txc_xopen_mysql.h one of the C
 * library of MariaDB and MySQL.  This file is for drivers of other database
 * libraries.
 *
 * The library opens a thread's connection when the thread first asks for it.
 * The handle stays the same until tx_close or the end of the thread.  Until
 * then, every transaction of the thread has a branch there, even if the thread
 * does not ask for the connection again: it is enlisted (txc_enlist.h) by
 * tx_begin, and by a tx_commit or tx_rollback that begins the next transaction
 * of a chain.  If the session was lost, a new one is opened at this time, with
 * the same handle.
 *
 * Threads: every function works for the calling thread.
 */
#ifndef TXC_TX_DRIVER_H
#define TXC_TX_DRIVER_H

#include <txcoord/txc_enlist.h>
#include <txcoord/txc_xopen.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

enum { TXC_TX_ERROR_SIZE = 256 };

/* A resource manager, as the configuration describes it.  Missing strings are NULL.  All strings are valid
 * until the last tx_close of the process. */
typedef struct txc_xopen_rm {
    const char *name;          /* "bank_pg" */
    const char *kind;          /* "pgsql", "mysql", "xa", or the kind of another driver */
    txc_isolation_t isolation; /* for new sessions */
    uint32_t connect_timeout_ms;
    const char *conninfo;                                                                       /* pgsql */
    const char *host, *socket, *user, *password_file, *database, *default_file, *default_group; /* mysql */
    /* mysql; 0: the default of the client library */
    uint32_t port;
    const char *shared_object, *symbol, *open_info, *close_info; /* xa */
    const char *info;                                            /* any other kind */
} txc_xopen_rm_t;

/* The functions of a driver for its kind of connections.  Each one is called by the connection's own
 * thread. */
typedef struct txc_xopen_driver {
    const char *kind;
    /* Opens a session and returns its handle, or NULL: then error (TXC_TX_ERROR_SIZE bytes) receives the
     * reason. */
    void *(*open) (const txc_xopen_rm_t *rm, char *error);
    /* Returns 1 if the session is known to be lost.  Does not ask the server. */
    int (*lost) (void *conn);
    /* Opens a new session with the same handle.  Returns TXC_OK, or an error (txc_codes.h) with the reason in
     * error. */
    int (*reopen) (void *conn, const txc_xopen_rm_t *rm, char *error);
    /* Returns the reason why no branch can begin now, because work outside of global transactions has not
     * ended.  NULL: a branch can begin. */
    const char *(*outside) (void *conn);
    /* Returns 1 if the branch is known to be only able to roll back.  Does not ask the server. */
    int (*spoiled) (void *conn);
    /* Makes the connection a branch.  Returns the same as txc_tx_enlist_cb. */
    int (*enlist) (txc_tx_t *tx, const char *rm, void *conn);
    /* Ends the session and frees the handle. */
    void (*close) (void *conn);
    /* Called in a forked child: frees the handle without a message to the server, because the session belongs
     * to the parent. */
    void (*abandon) (void *conn);
} txc_xopen_driver_t;

/* Returns the thread's connection to the resource manager rm, enlisted in the thread's transaction, if there
 * is one.  The connection belongs to the library and is valid until tx_close.  The program must not close it,
 * or end its transactions.  driver is copied; its functions must stay loaded until tx_close.  NULL:
 * txc_xopen_reason says why. */
static inline void *txc_xopen_connection (const char *rm, const txc_xopen_driver_t *driver);

/* --- the binary interface: these functions pass the size of a struct, which can grow (libtxcoord(3)) --- */

/* Implements txc_xopen_connection.  size: of the caller's *driver, in bytes. */
void *txc_xopen_connection_sized (const char *rm, const txc_xopen_driver_t *driver, size_t size);

static inline void *txc_xopen_connection (const char *rm, const txc_xopen_driver_t *driver)
{
    return txc_xopen_connection_sized (rm, driver, sizeof *driver);
}

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
