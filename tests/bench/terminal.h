/* SPDX-License-Identifier: Apache-2.0 */
/*
 * terminal.h - a client of the order-entry load.  It runs the same SQL in each of the ways that are compared.
 *
 * After a failed statement, the further statements of the transaction do nothing, and its end rolls back.
 * So the transactions need not check each result.  A terminal belongs to one thread.
 */
#ifndef BENCH_TERMINAL_H
#define BENCH_TERMINAL_H

#include <stdbool.h>
#include <stdint.h>

#include <txcoord/txcoord.h>

typedef enum way {
    WAY_PLAIN,      /* one COMMIT after the other, which is not atomic */
    WAY_BY_HAND,    /* two-phase commit without a log, if both databases are used */
    WAY_ENLISTED,   /* txcoord, on the terminal's own connections */
    WAY_AGENTS,     /* txcoord, with each statement through an agent */
    WAY_AGENTS_3PC, /* the same with three-phase commit */
    WAYS
} way_t;

typedef struct terminal terminal_t;

/* The terminal connects when it must, to the database "bank" as "app".  BENCH_PG has PostgreSQL's conninfo,
 * and BENCH_MY the path of MariaDB's socket.  client: NULL for the ways without txcoord. */
terminal_t *terminal_new (way_t way, txc_client_t *client);
void terminal_destroy (terminal_t **self_p);

/* crosses: the transaction will use both databases.  Only WAY_BY_HAND must know that beforehand. */
void terminal_begin (terminal_t *self, bool crosses);

/* Runs a statement in the database of a warehouse: PostgreSQL has the even ones, and MariaDB the odd ones.
 * sql: a string literal with one "?" for each argument.  Returns the first value of the result, or 0. */
int64_t terminal_sql (terminal_t *self, int warehouse, const char *sql, const int64_t *arguments);

/* Commits or rolls back.  False: something has failed, and the reason was printed. */
bool terminal_end (terminal_t *self, bool commits);

#endif
