/* SPDX-License-Identifier: Apache-2.0 */
/*
 * upgrade.h - checks that a log of version 0.3 depends on nothing that this version has removed.
 *
 * In Paxos Commit, the stored votes could commit a transaction before its Commit
 * record was written.  This version would presume such a transaction aborted,
 * although some of its branches have committed.  So a log is refused if it has
 * a vote of a transaction that no record decides.
 *
 * A branch of a three-phase commit had its vote in the agent's journal.  This version
 * would take the missing row for a refusal.  So an undecided one is refused, too.
 */
#ifndef CORE_COORDINATOR_STATE_UPGRADE_H
#define CORE_COORDINATOR_STATE_UPGRADE_H

#include "core/coordinator/state/state.h"

/* Appends the gtrid of an encoded REC_VOTE to `voted`.  TXC_ECORRUPT: the bytes are no such record. */
int upgrade_note_vote (buffer_t *voted, const codec_t *codec, const uint8_t *bytes, size_t size);

/* Returns TXC_OK if the state decides every such transaction, and otherwise TXC_ECONFIG with *error. */
int upgrade_check (const buffer_t *voted, const state_t *state, errinfo_t *error);

#endif
