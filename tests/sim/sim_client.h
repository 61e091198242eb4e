/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_client.h - an application process: the shell around session and a workload.
 *
 * Each of its slots runs transactions one after the other: transfers between
 * accounts, spread over one to three resource managers, some of them reading
 * only; some call other processes (sim_calls.h), or are rolled back or abandoned.
 */
#ifndef SIM_SIM_CLIENT_H
#define SIM_SIM_CLIENT_H

#include "core/client/client.h"
#include "sim.h"
#include "sim_batches.h"
#include "sim_reader.h"
#include "sim_rm.h"

enum { SIM_SLOTS = 2, SIM_PENDING_MAX = 512 };
enum { SIM_SLOT_CALLEE = 16, SIM_CALLEES = 4 }; /* the first slot that serves calls, and their number */

/* An operation that has not completed. */
typedef struct sim_pending {
    uint64_t operation;
    op_t op;
    uint32_t slot;        /* whose; SIM_SLOTS: the process itself; or SIM_SLOT_READER */
    uint32_t statement;   /* EXEC: index into the transaction's issued ones */
    statement_set_t *set; /* EXEC: is freed with the completion, unless it belongs to a caller of batches */
    gtrid_t gtrid;
    uint64_t since;
} sim_pending_t;

typedef enum sim_slot_state {
    SIM_SLOT_IDLE, /* begins the next transaction when it is woken */
    SIM_SLOT_EXECUTING,
    SIM_SLOT_CALLING, /* waits for the response of a callee */
    SIM_SLOT_ENDING,
    SIM_SLOT_ASKING, /* the outcome was unknown */
    SIM_SLOT_OVER
} sim_slot_state_t;

/* A branch on a connection of the application's own. */
typedef struct sim_own {
    bool wanted; /* the transaction's branch at this resource manager will be enlisted */
    bool begun;
    struct sim_connection *connection; /* see sim_enlisted.c; NULL: none was enlisted or offered */
    uint64_t token;
} sim_own_t;

/* A slot's script (sim_lists.h), and what the program knows from its answers. */
typedef struct sim_script {
    const char *moves; /* that are still to come; NULL: the transaction has had no script */
    char move;         /* the latest one; 0: the latest call has run statements of the plan */
    uint8_t rm;
    uint32_t issued;             /* its query or its COPY */
    uint64_t piece, first_piece; /* of queries; piece is 0 after another statement */
    uint32_t n_rows;
    size_t n_bytes;
    int failure; /* the error number of a statement that has failed after a savepoint, and is not undone */
    bool has_open_copy;
    bool is_beyond_undo; /* a list has failed in a way that no savepoint undoes */
    bool is_canceled;    /* before the transaction had another reason to roll back */
} sim_script_t;

typedef struct sim_slot {
    sim_slot_state_t state;
    uint32_t left;       /* transactions still to come */
    uint32_t generation; /* of its transaction, so that late wake-ups are known */
    uint64_t tx;
    gtrid_t gtrid;
    uint32_t n_statements, next; /* of the plan */
    struct {
        sim_statement_t statement;
        uint8_t rm;
    } plan[SIM_STATEMENTS_MAX];
    uint32_t waiting; /* operations of this slot that are out */
    sim_script_t script;
    bool failed, is_parallel, is_read_only, last_hint, decision_logged;
    bool has_exported;
    bool lacks_receipt;      /* it has given up waiting for a call, and has not dropped it */
    bool was_told_committed; /* by STOP_WAITING */
    bool was_refused; /* the library knows that the database has refused the application's own COMMIT */
    bool own_commit;  /* it knows that its own SQL, or that of a callee, has committed a branch */
    bool may_call, has_independent_calls;
    char ticket[256];    /* of the slot's last call */
    uint32_t call_start; /* the first statement of that call */
    bool has_dropped;
    bool will_drop; /* the last call has failed, and the slot drops it when the receipt is taken */
    uint32_t depth; /* 0: the root; 1: its callee; and so on */
    uint64_t call;  /* the number of the slot's last call */
    struct {
        sim_client_t *client;
        uint32_t slot, generation;
        uint64_t call;
    } caller;
    uint32_t succeeded; /* one bit for each issued statement that this slot or its callees have run */
    uint32_t written;   /* one bit for each resource manager in which they have written */
    uint32_t asked;
    uint32_t timeout_ms; /* of its transaction */
    bool hangs;          /* its thread never goes on, while the library keeps the session alive */
    bool may_stall;      /* it may hang before a step of the end */
    sim_own_t own[SIM_RMS_MAX];
    uint32_t enlisting; /* the issued statement for which a connection is being enlisted */
    bool was_promised;  /* the latest steps had is_last, and have succeeded */
    op_t end_op;        /* COMMIT, DETACH or ROLLBACK */
    uint32_t end_timeout;
    uint32_t end_flags;
} sim_slot_t;

/* True if the slot's transaction must not commit, although the program goes on. */
static inline bool sim_slot_is_doomed (const sim_slot_t *slot)
{
    return slot->script.failure || slot->script.has_open_copy || slot->script.is_beyond_undo ||
           slot->lacks_receipt;
}

struct sim_client {
    sim_proc_t proc;
    client_t *core;
    client_config_t config;
    update_t spare; /* an update's arrays, for the next step */
    uint64_t operations;
    uint64_t keyring;      /* the revision of the agents' keys that it uses, see sim_revocation.h */
    uint64_t committed_at; /* when it last learned that a transaction of several branches had committed */
    uint64_t closed_at;    /* when it last began to close its client */

    bool open, closing, gone; /* gone: it will not come back */
    bool auditor;             /* asks for every outcome and does nothing else */
    uint32_t audits_left;
    sim_slot_t slots[SIM_SLOTS];
    sim_slot_t callees[SIM_CALLEES];
    struct {
        uint64_t kind;   /* of the connection that was last enlisted; 0: none */
        sim_link_t link; /* of that connection */
    } pools[SIM_RMS_MAX];
    sim_reader_t reader;
    sim_caller_t callers[SIM_CALLERS];
    uint32_t n_pending;
    sim_pending_t pending[SIM_PENDING_MAX];
};

void sim_client_new (sim_t *sim, uint32_t index, bool auditor);
void sim_client_destroy (sim_t *sim, uint32_t index);
void sim_client_start (sim_t *sim, sim_client_t *self);
void sim_client_crash (sim_t *sim, sim_client_t *self);
/* Settles a transaction that its session may not have come to yet, without the library, which would not. */
void sim_client_outrun (sim_t *sim, sim_client_t *self);
void sim_client_receive (sim_t *sim, sim_client_t *self, const msg_t *message);

/* True when nothing is left to do for it. */
bool sim_client_is_over (const sim_client_t *self);

/* --- for the workload (sim_workload.c) */

/* Gives an operation to the session machine. */
void sim_client_do (sim_t *sim, sim_client_t *self, client_event_t *event, uint32_t slot, uint32_t statement,
                    uint64_t *tx);
/* The same for an event that continues the operation `op`, and completes in its place. */
void sim_client_continue (sim_t *sim, sim_client_t *self, client_event_t *event, uint32_t slot, op_t op);
void sim_client_completed (sim_t *sim, sim_client_t *self, const sim_pending_t *pending,
                           const completion_t *completion);
sim_slot_t *sim_client_slot (sim_client_t *self, uint32_t slot);
/* The slot goes on after a moment. */
void sim_client_advance (sim_t *sim, sim_client_t *self, uint32_t slot);
/* The slot closes its connections, and forgets its transaction. */
void sim_client_over (sim_t *sim, sim_client_t *self, uint32_t slot);
/* A statement ran on a connection of the application's own. */
void sim_client_ran (sim_t *sim, sim_client_t *self, uint32_t slot, uint32_t issued, bool ok);

/* After this time, each application that has finished runs some more transactions. */
void sim_workload_resume (sim_t *sim, uint64_t delay_us);

/* Its session is over: a new one, as a fresh process would. */
void sim_client_renew (sim_t *sim, sim_client_t *self);

#endif
