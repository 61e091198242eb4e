/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bank_crash - the application's own crash points: the steps of the library, observed from outside.
 *
 * This module defines wrappers with the names of the functions of libpq, libmariadb and ZeroMQ that the
 * library calls. A program that is linked with it therefore passes these points:
 *
 *     before, sent, after   each statement of the library on an enlisted connection (sent: unanswered)
 *     before, after         each message that the library sends:      "send COMMIT"
 *     after                 each message that it has received, before it acts on it: "receive OUTCOME"
 *
 * BANK_ENLIST_CRASH="kill|stop WHERE COUNT WHAT" sends the signal when that point is passed for the COUNT-th
 * time. The field WHAT holds the first words of a statement, a whole statement followed by $, or "send" or
 * "receive" with the name of a message. BANK_ENLIST_VICTIMS lists the pids that get the signal, in order. The
 * default, 0, means this process.
 *
 * Threads: any.
 */
#ifndef INTEGRATION_BANK_CRASH_H
#define INTEGRATION_BANK_CRASH_H

/* Reads the environment. */
void bank_crash_arm (void);

/* A statement that the program itself runs for the library. */
void bank_crash_pass (const char *where, const char *sql);

#endif
