/* SPDX-License-Identifier: Apache-2.0 */
/*
 * execute.h - runs the statements of an EXEC in a plugin.
 *
 * Three things can be too large for one message: a statement, the data that it reads, and its rows.  They
 * then travel in pieces (Piece in txcoord.proto).  The agent answers the present EXEC in the middle of the
 * statement, and goes on when the application sends the next one.  So the agent holds one piece at a time,
 * and a slow reader makes the database wait, as it would on a connection of its own.  Only a statement's text
 * and a single row must be whole, because the client libraries need that.
 *
 * For the core, each piece is an ordinary statement, which runs once and is counted in the vote.
 *
 * If another request comes in the place of the next piece, it "overtakes" the statement:
 *
 *   - Rows that the application has not fetched are read and dropped, as libpq does it.  The request follows.
 *     If the statement fails meanwhile, the request gets this error, and the branch is rolled back.
 *   - A statement that lacks a part of its text or its data fails, and so does the request.
 *   - A rollback cancels the statement.
 */
#ifndef TXAGENT_EXECUTE_H
#define TXAGENT_EXECUTE_H

#include "txagent/target.h"

/* Is an operation on a job (target.h).  Its result belongs to job->item as that is afterwards. */
txc_rm_status_t execute_statements (job_t *job);

#endif
