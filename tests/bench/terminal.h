/* SPDX-License-Identifier: Apache-2.0 */
/*
 * terminal.h - a client of the order-entry load.  It runs the same SQL in each of the ways that are compared.
 *
 * After a failed statement, the further statements of the transaction do nothing, and its end rolls back.
 * So the transactions need not check each result.  A terminal belongs to one thread.
 */
#ifndef BENCH_TERMINAL_H
#define BENCH_TERMINAL_H

#include <stdint.h>

#include <txcoord/txcoord.h>

typedef enum commit {
    COMMIT_PLAIN,     /* one COMMIT after the other, which is not atomic */
    COMMIT_BY_HAND,   /* two-phase commit without a log */
    COMMIT_ENLISTED,  /* txcoord, on the terminal's own connections */
    COMMIT_AGENTS,    /* txcoord, with the statements through agents */
    COMMIT_AGENTS_3PC /* the same with three-phase commit */
} commit_t;

typedef struct way {
    const char *name;
    commit_t local, crossing; /* for transactions in one database, and in both */
    /* Queued statements travel together: as a list of txcoord, as a pipeline of libpq, or as one request to
     * MariaDB.  Otherwise each statement is a round trip. */
    bool has_lists;
    txc_isolation_t isolation; /* what the transactions of txcoord ask for */
} way_t;

typedef struct terminal terminal_t;

/* The terminal connects when it must, to the database "bank" as "app".  BENCH_PG has PostgreSQL's conninfo,
 * and BENCH_MY the path of MariaDB's socket.  client: NULL for the ways without txcoord. */
terminal_t *terminal_new (const way_t *way, txc_client_t *client);
void terminal_destroy (terminal_t **self_p);

/* crosses: the transaction will use both databases. */
void terminal_begin (terminal_t *self, bool crosses);

/* Queues a statement for the database of a warehouse: PostgreSQL has the even ones, and MariaDB the odd ones.
 * sql: a string literal with one "?" for each argument.  By the next flush, *value receives the first value
 * of the result, or 0.  value can be NULL. */
void terminal_queue (terminal_t *self, int warehouse, const char *sql, const int64_t *arguments,
                     int64_t *value);

/* Runs the queued statements in their order. */
void terminal_flush (terminal_t *self);

typedef enum terminal_result {
    TERMINAL_DONE,
    TERMINAL_CONFLICT, /* a transaction of txcoord is rolled back for a serialization failure or a deadlock */
    TERMINAL_FAILED    /* the reason was printed */
} terminal_result_t;

/* Runs the queued statements, and commits or rolls back. */
terminal_result_t terminal_end (terminal_t *self, bool commits);

#endif
