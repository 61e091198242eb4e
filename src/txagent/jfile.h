/*
 * jfile.h - the files of an agent's journal (core/protocol/journal.h).
 *
 * An entry that is not forced is in the file when jfile_put returns, so it
 * survives the process.  The exception is MEMBER_END, on which nothing depends.
 * A forced entry is durable when jfile_durable says so.  If the journal cannot
 * be written, the process ends at once, because nothing that depends on the
 * entry may happen.
 *
 * One thread at a time.
 */
#ifndef TXAGENT_JFILE_H
#define TXAGENT_JFILE_H

#include "core/agent/agent.h"
#include "log/log.h"

typedef struct jfile jfile_t;

/* Takes over an open log, which was opened with these options. */
jfile_t *jfile_new (log_t *log, const log_options_t *options);

/* Makes all entries durable, and closes the journal. */
void jfile_close (jfile_t **self_p);

/* Gives every entry to the core.  Call this once, before the first put.  TXC_OK, or a code with error set. */
int jfile_replay (jfile_t *self, agent_t *agent, errinfo_t *error);

void jfile_put (jfile_t *self, const entry_t *entry);

/* Starts to write the forced entries.  Call this once in each round of the loop. */
void jfile_flush (jfile_t *self);

/* Returns a descriptor for poll, which is readable when entries have become durable. */
int jfile_fd (const jfile_t *self);

/* Returns the slot of the last forced entry that has become durable since the last call, or 0. */
uint64_t jfile_durable (jfile_t *self);

/* Writes the core's live entries again and drops all earlier ones, if the journal has grown enough, or if
 * that frees space on a full disk.  update is used as scratch space, and is empty afterwards. */
void jfile_tidy (jfile_t *self, agent_t *agent, update_t *update);

void jfile_stats (jfile_t *self, log_stats_t *stats);

#endif
