/* SPDX-License-Identifier: Apache-2.0 */
/*
 * accept.h - the names by which an operator accepts the findings of checks.
 *
 * A list is a text with commas between the names, or NULL.  Any thread.
 */
#ifndef BASE_ACCEPT_H
#define BASE_ACCEPT_H

/* The two statements about failover.  A plugin asks for one with a finding that has the name of the strongest
 * statement which the server's settings allow.  So the first one accepts nothing when these settings change.
 */
#define ACCEPT_SYNCHRONOUS  "synchronous_failover"
#define ACCEPT_ASYNCHRONOUS "asynchronous_failover"

/* The check which says that a database refuses three-phase commit, because a standby is asynchronous. */
#define ACCEPT_THREE_PHASE "three_phase"

/* True if the list has this name. */
bool accept_has (const char *list, const char *name);

/* True if the list accepts the findings of this check.  ACCEPT_ASYNCHRONOUS also covers the other two names,
 * and "binlog_storage_engine", which does harm only in a failover. */
bool accept_covers (const char *list, const char *check);

#endif
