/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/lookout.h"

#include <string.h>

#include "base/id.h"
#include "txagent/recovery.h"

enum {
    PAUSE_FACTOR =
        10, /* a server with many tables is slow to examine, and gives at most this part of its time */
    PAUSE_LEAST_MS = 100,
    PAUSE_MOST_MS = 10000,
    QUIET_MS = 60000,
    EXCUSED_MS = 10000, /* examinations may fail for so long, */
    EXCUSED_LEAST = 2   /* and at least so often */
};

/* The texts of warnings and of passed checks are left out, because they have numbers that change often. */
static uint64_t s_digest (const buffer_t *findings)
{
    uint64_t digest = 0;
    for (uint32_t i = 0; i < ARRAY_COUNT (finding_t, *findings); i++) {
        const finding_t *finding = &ARRAY_OF (finding_t, *findings)[i];
        digest = digest64 (digest, finding->failover, strlen (finding->failover));
        if (finding->result != TXC_RM_FINE && finding->result != TXC_RM_WARNING)
            digest = digest64 (digest, finding->text, strlen (finding->text));
    }
    return digest;
}

bool lookout_begin (const lookout_t *self, server_t *server, const item_t *scan, uint64_t now_ms)
{
    if (scan->work.speaks_for_server)
        return now_ms >= server->speaker_pauses_ms;
    if (now_ms >= self->due_ms || self->speakers_digest != server->findings_digest)
        return true;
    if (self->digest == server->findings_digest || now_ms < server->others_pause_ms)
        return false;

    /* All databases can differ from the speaker, and must then not look at the same time. */
    server->others_pause_ms = now_ms + PAUSE_LEAST_MS;
    return true;
}

static bool s_is_complete (const buffer_t *findings)
{
    uint32_t n = ARRAY_COUNT (finding_t, *findings);
    return strcmp (ARRAY_OF (finding_t, *findings)[n - 1].check, RECOVERY_INCOMPLETE) != 0;
}

/* Counts a failed examination.  Returns true if the earlier findings stay in force. */
static bool s_excuse (lookout_t *self, uint64_t now_ms)
{
    if (self->n_failures++ == 0)
        self->failing_ms = now_ms;
    return self->has_verdict && (self->n_failures <= EXCUSED_LEAST || now_ms - self->failing_ms < EXCUSED_MS);
}

void lookout_note (lookout_t *self, server_t *server, item_t *scan, uint64_t began_ms, uint64_t now_ms)
{
    buffer_t *findings = &scan->findings[TXC_RM_SERVER];
    if (scan->work.op == WORK_RECOVER)
        *self = (lookout_t){0};
    if (findings->size == 0)
        return;

    uint64_t pause_ms = PAUSE_FACTOR * (now_ms - began_ms);
    uint64_t next_ms = began_ms + (pause_ms < PAUSE_MOST_MS ? pause_ms : PAUSE_MOST_MS);
    if (scan->work.speaks_for_server)
        server->speaker_pauses_ms = next_ms;
    else if (next_ms > server->others_pause_ms)
        server->others_pause_ms = next_ms;

    bool is_complete = s_is_complete (findings);
    if (!is_complete && s_excuse (self, now_ms)) {
        findings->size = 0;
        self->due_ms = next_ms;
        return;
    }

    self->digest = s_digest (findings);
    if (scan->work.speaks_for_server)
        server->findings_digest = self->digest;
    self->speakers_digest = server->findings_digest;
    self->due_ms = is_complete ? now_ms + QUIET_MS : next_ms;
    if (is_complete) {
        self->has_verdict = true;
        self->n_failures = 0;
    }
}
