/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fake_peer.h - a coordinator and an agent in one thread, for tests of the library.
 *
 * The peer listens on one socket, and answers every request at once with success. It serves the resource
 * managers "a" and "b". The text of a statement selects the answer:
 *
 *   FAIL CODE SQLSTATE NATIVE   the statement fails like that ("FAIL -9 40001 0")
 *   SILENT                      the statement is never answered
 *   anything else               one row with the column "sql", the statement itself
 */
#ifndef LIB_FAKE_PEER_H
#define LIB_FAKE_PEER_H

#include "core/protocol/message.h"

typedef struct fake_peer fake_peer_t;

/* The numbers of requests that the peer has received. */
typedef struct fake_counts {
    unsigned opened, closed, keepalives; /* sessions */
    unsigned statements, commits, one_phase, rollbacks, queries;
    unsigned redirected; /* requests to the leader that this one sent elsewhere */
    unsigned admin;      /* operators' commands */
    uint64_t frames;     /* received */
    uint64_t timeout_ms; /* the time that the latest statement's transaction had left */
} fake_counts_t;

/* Listens at endpoint, "ipc://..." */
fake_peer_t *fake_peer_new (const char *endpoint);
void fake_peer_destroy (fake_peer_t **self_p);

void fake_peer_counts (fake_peer_t *self, fake_counts_t *counts);

/* Sets the answer to commits (also of one branch) and to outcome queries. With TXC_PENDING, the peer does not
 * answer them. */
void fake_peer_set_outcome (fake_peer_t *self, int code, const char *text);

/* No message of any kind is answered. */
void fake_peer_set_silent (fake_peer_t *self, bool silent);

/* Makes the peer a replica in a group of n, whose members listen at `endpoints` and are numbered from 1.
 * `leader` is the leader's number, or 0 if none is known. Unless the peer is the leader itself, it redirects
 * requests there. */
void fake_peer_set_group (fake_peer_t *self, uint32_t leader, const char *const *endpoints, uint32_t n);

/* Sets the answer to every operator's command; NULL: no answer. The text must live as long as the peer. */
void fake_peer_set_admin (fake_peer_t *self, const char *json);

/* Every session opened so far is closed for its owner. */
void fake_peer_close_sessions (fake_peer_t *self);

#endif
