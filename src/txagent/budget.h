/* SPDX-License-Identifier: Apache-2.0 */
/*
 * budget.h - limits the memory of large results, for all resource managers together.
 *
 * A result of more than 128 KiB counts while it is read, and then until ZeroMQ has sent
 * it.  A row of more than 1 MiB also counts until its connection is closed, because the
 * client libraries of the databases never shrink their buffers.  These buffers hold back
 * only other rows that may be large, and first those of the same database.
 *
 * When the budget is used up, readers pause, and their servers wait.  The oldest reader
 * ignores those that pause, so that half-read results do not wait for each other.
 *
 * Threads: the functions reader_grow and reader_expect run where the plugin runs.  All
 * others run on the agent's thread.
 */
#ifndef TXAGENT_BUDGET_H
#define TXAGENT_BUDGET_H

#include "base/buffer.h"
#include "core/protocol/work.h"
#include "net/net.h"

typedef struct budget budget_t;
typedef struct reader reader_t; /* the part of one connection */

/* result_size: the largest result in bytes.  The agent then needs at most twelve times this for results. */
budget_t *budget_new (size_t result_size);
void budget_destroy (budget_t **self_p);

/* Finds out how much the network has not sent yet.  Returns true while a large result is being read: the
 * caller must then repeat this every few milliseconds. */
bool budget_review (budget_t *self, net_t *net);

/* Notes whether the client on this route has asked for a pause of its large results. */
void budget_hold_back (budget_t *self, uint64_t route, bool holds);

/* Adds a wait_pair_t for each reader of this resource manager that has paused since before since_ms. */
void budget_list_paused (budget_t *self, uint8_t rm, uint64_t since_ms, buffer_t *pairs);

reader_t *reader_new (budget_t *budget);
void reader_destroy (reader_t **self_p);

/* The connection begins this item. */
void reader_begin (reader_t *self, const work_t *work);

/* The item's results have grown to `size` bytes, with a row of row_size bytes.  Waits until the plugin may
 * read on.  False: the item was canceled meanwhile. */
bool reader_grow (void *self, size_t size, size_t row_size);

/* Implements expect_large of txc_rm_sink_t. */
int reader_expect (void *self, int wait_ms);

/* Ends the pauses of the present item. */
void reader_cancel (reader_t *self);

bool reader_is_canceled (const reader_t *self);
bool reader_is_paused (const reader_t *self);

/* The item has ended, and its result of `size` bytes goes to the network.  is_bloated: the connection is
 * open, and keeps a large buffer. */
void reader_end (reader_t *self, size_t size, bool is_bloated);

#endif
