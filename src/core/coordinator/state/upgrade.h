/*
 * upgrade.h - checks that a log of version 0.3 does not depend on Paxos Commit.
 *
 * In that mode the stored votes could commit a transaction before its Commit
 * record was written.  This version would presume such a transaction aborted,
 * although some of its branches have committed.  So a log is refused if it has
 * a vote of a transaction that no record decides.
 */
#ifndef CORE_COORDINATOR_STATE_UPGRADE_H
#define CORE_COORDINATOR_STATE_UPGRADE_H

#include "core/coordinator/state/state.h"

/* Appends the gtrid of an encoded REC_VOTE to `voted`.  TXC_ECORRUPT: the bytes are no such record. */
int upgrade_note_vote (buffer_t *voted, const codec_t *codec, const uint8_t *bytes, size_t size);

/* Returns TXC_OK if the state decides every transaction in `voted`, and otherwise TXC_ECONFIG with *error. */
int upgrade_check (const buffer_t *voted, const state_t *state, errinfo_t *error);

#endif
