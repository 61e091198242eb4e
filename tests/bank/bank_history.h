/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bank_history - records the calls of the bank's clients and their results in a file, one line each.
 *
 *     THREAD NS begin GTRID KIND FROM TO AMOUNT
 *     THREAD NS call OPERATION GTRID DETAIL
 *     THREAD NS ret OPERATION GTRID CODE
 *
 * OPERATION: commit, rollback, query or read. CODE: the library's return code, the number of rows for read,
 * and 1 (rolled back) where a rollback succeeded.
 *
 * NS: CLOCK_MONOTONIC, the same for all processes of the machine; taken before the call, and after it
 * returned. A call's line is written before the call is made, and a return's before the client acts on the
 * result. Each line is one write, so the history of a killed process is complete. tests/lib/history.py reads
 * the file, and explains the words.
 *
 * Threads: any.
 */
#ifndef INTEGRATION_BANK_HISTORY_H
#define INTEGRATION_BANK_HISTORY_H

/* Further lines go to the end of this file, which need not exist.  False: errno says why not. */
bool bank_history_open (const char *path);

/* One line; the caller's own number, and the time now, are put in front.  A history that cannot be written
 * ends the process. */
void bank_history_note (unsigned thread, const char *format, ...) __attribute__ ((format (printf, 2, 3)));

#endif
