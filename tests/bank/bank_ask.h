/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bank_ask - threads that ask what became of transactions of others, while these are being ended and
 * afterwards.
 *
 * They have a session of their own, so that nothing is answered from the memory of those who ran the
 * transactions. They ask for outcomes (txc_client_outcome), read the ledgers, and ask about transactions that
 * never were.
 */
#ifndef INTEGRATION_BANK_ASK_H
#define INTEGRATION_BANK_ASK_H

#include <stdint.h>

#include <txcoord/txcoord.h>

/* Connects to endpoints and starts the threads; they are numbered from first_thread on in the history. False:
 * why not is on stderr. */
bool bank_ask_start (const char *endpoints, unsigned threads, unsigned first_thread, uint64_t seed);

/* Somebody shall ask about this one now; never waits.  Threads: any. */
void bank_ask_about (const char *gtrid);

/* The owner of a transaction calls this with the code of its commit or rollback.  If the code is no outcome,
 * the calling thread asks for one, at most 60 times for a second each. */
void bank_ask_until_known (txc_client_t *client, unsigned thread, const char *gtrid, int code);

/* Lets the threads end, and closes the session. */
void bank_ask_stop (void);

/* Asks about every gtrid that stdin names, one a line, and ends.  False: there is no session. */
bool bank_ask_lines (const char *endpoints, unsigned thread);

#endif
