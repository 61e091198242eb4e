/* SPDX-License-Identifier: Apache-2.0 */
/*
 * xa_rm.h - what the files of the XA plugin share.
 *
 * The agent only recovers, commits, rolls back and forgets.  The work of a branch
 * is done in the application's process, which loads the switch a second time.
 *
 * A switch binds its state to the calling thread, but the agent can move a
 * connection between threads.  So every connection has a thread of its own,
 * which opens the switch and makes all its calls.
 */
#ifndef XA_XA_RM_H
#define XA_XA_RM_H

#include <pthread.h>
#include <xa.h>

#include <txcoord/txc_rm.h>

#include "dialect/xa_code.h"

struct txc_rm {
    unsigned magic;
    int rmid; /* unique among the resource managers of this process */
    char *name;
    void *library;
    const struct xa_switch_t *xa;
    char open_info[MAXINFOSIZE], close_info[MAXINFOSIZE];
};

/* A call of the switch, made by the connection's thread. */
typedef struct xa_call {
    xa_function_t function;
    XID xid;
    XID *found; /* recover: room for n_found XIDs */
    long n_found, flags;
    int rc; /* the return code */
} xa_call_t;

struct txc_rm_conn {
    unsigned magic;
    txc_rm_t *rm;
    bool alive; /* no call has returned XAER_RMFAIL */
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    xa_call_t *call; /* the call that the thread must make; NULL when it is done */
    bool stopping;
    int opened; /* the return code of xa_open */
};

/* Starts the connection's thread and opens the switch in it.  NULL: no thread, or no memory. */
txc_rm_conn_t *xa_conn_new (txc_rm_t *rm);

/* Closes the switch and ends the thread. */
void xa_conn_destroy (txc_rm_conn_t **self_p);

/* Lets the connection's thread make the call, and waits until call->rc is set. */
void xa_conn_call (txc_rm_conn_t *self, xa_call_t *call);

#endif
