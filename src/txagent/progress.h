/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.h - the evidence that transactions can commit in one resource manager.
 *
 * The absence of errors proves nothing, so the verdict needs a recent success.
 * The first of these lines that applies gives the verdict:
 *
 *   ok        A branch has committed in the last 5 s, and its commit was not slow.
 *   failing   Branches have failed for 5 s, and not by the fault of their SQL.
 *   failing   The database has not answered a request of the agent's own for 10 s.
 *   failing   Branches wait for a connection, and no branch has ended for 10 s.
 *   failing   The probe has failed.  It connects like a branch, and writes nothing.
 *   failing   A prepare, commit or rollback was slow: it took 3 s, and no known lock
 *             explains that.  It has ended in the last 15 s, and only slow commits have
 *             followed.  This applies only to resource managers with a probe.
 *   unknown   Last statements have run for 10 s, and wait for no lock.  They share a
 *             round trip with the prepare, so the agent cannot tell which is slow.
 *   unknown   Statements time out without a wait for a lock; or the failures have
 *             stopped less than a minute ago, and no commit has followed.
 *   unknown   A slow write has ended less than a minute ago.  Statements run or have
 *             run since then, but no quick commit has followed.
 *   unknown   No probe has ended in the last 5 s.
 *   ok        The probe has succeeded.
 *
 * A recent branch that has only read takes the place of the probe.
 * A failure for lack of a connection gives the verdict `full` in place of `failing`.
 *
 * A probe needs a new connection, so the databases of one server share their evidence.  A successful probe
 * counts for one more second for each neighbour, and is renewed after half of that time.  Meanwhile one probe
 * in each second samples the server.  The extension holds while some probe has succeeded in the last 5 s, and
 * ends when a neighbour's probe begins to fail.  So a fault of the server shows at once, and only a fault of
 * one idle database can show late.
 */
#ifndef TXAGENT_PROGRESS_H
#define TXAGENT_PROGRESS_H

#include "status/status.h"
#include "txagent/item.h"
#include "txagent/server.h"

typedef struct progress progress_t;

typedef struct progress_verdict {
    status_progress_t progress;
    char text[2 * TEXT_MAX]; /* the reason, unless the progress is ok */
} progress_verdict_t;

/* has_probe: the plugin can examine its resource manager.  Otherwise the agent's scans stand for the
 * probe.  The neighbours share `server`, which must outlive the result. */
progress_t *progress_new (bool has_probe, uint32_t n_neighbours, server_probes_t *server);
void progress_destroy (progress_t **self_p);

/* Takes the result of any item, which must still have its findings. */
void progress_note (progress_t *self, const item_t *item, uint64_t now_ms);

/* True if a probe is due, which the caller then starts. */
bool progress_begin_probe (progress_t *self, uint64_t now_ms);

/* items: those without a result, oldest first, by their node `owned`.  queued_ms: how long the oldest branch
 * without a connection has waited. */
progress_verdict_t progress_judge (const progress_t *self, const list_t *items, uint64_t queued_ms,
                                   uint64_t now_ms);

#endif
