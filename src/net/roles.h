/* SPDX-License-Identifier: Apache-2.0 */
/*
 * roles.h - what the principal of a key may say: one table, in front of all state
 * machines.
 *
 * One more rule needs state, and is in core: a session belongs to the client that
 * has opened it (sessions_is_of_other_principal at the leader, and principals_check at an agent).
 */
#ifndef NET_ROLES_H
#define NET_ROLES_H

#include "net/keyring.h"

/* Returns why sender may not send this message, NULL if it may.  to: the role of this process. */
const char *role_refuses (const principal_t *sender, role_t to, const msg_t *message);

/* Removes the branches that sender may not use from a rollback, which then borrows room.  The request is not
 * refused, because a rollback must work after a refused statement, and after a revocation. */
void role_limit (const principal_t *sender, msg_t *message, branch_ref_t room[BRANCHES_MAX]);

/* Removes the resource managers that the sender is not granted from an AGENT_HELLO.  Returns the name of one
 * of them, or NULL.  An agent can get a new database before the leader gets the new keyring, and must go on
 * serving its other databases meanwhile. */
const char *role_limit_hello (const principal_t *sender, msg_t *message, rm_entry_t room[RMS_MAX]);

/* True if the message has an entry or a lock that sender may not use.  The core answers it, since it knows
 * whether an earlier copy was taken. */
bool role_denies_names (const principal_t *sender, const msg_t *message);

/* As role_refuses, for a command of operators.  sender NULL: it needed no key, and may do everything.  A
 * monitor may give a command that only reads.  audit gets the line for the log, or "" if the command is
 * allowed and changes nothing. */
const char *role_refuses_command (const principal_t *sender, const char *command, bool only_reads,
                                  char audit[TEXT_MAX + 1]);

/* Makes the answer to a refused request whose sender would otherwise wait for one in vain.  error, which the
 * answer borrows, is set.  False: the message is not of this kind. */
bool role_answer (const principal_t *sender, const msg_t *message, const char *why, errinfo_t *error,
                  msg_t *answer);

#endif
