/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coord_gateways.c - keeps the last report of each txgate.
 *
 * txctl cannot ask a txgate, which speaks only HTTP and can be behind a proxy.  So each txgate tells all
 * replicas which keyring it has, and whether its last reload has failed.
 */
#include "config.h"

#include <string.h>

#include "base/mem.h"
#include "txcoord/coord.h"

enum { SILENT_MS = 3 * STATUS_GATE_REPORT_MS };

static coord_gate_t *s_place (coord_t *self, const char *name, const char *host)
{
    coord_gate_t *oldest = self->gates;
    for (coord_gate_t *gate = self->gates; gate < self->gates + COORD_GATES_MAX; gate++) {
        if (strcmp (gate->name, name) == 0 && strncmp (gate->host, host, sizeof gate->host - 1) == 0)
            return gate;
        if (gate->heard_ms < oldest->heard_ms)
            oldest = gate;
    }
    return oldest;
}

bool coord_gates_take (coord_t *self, const json_t *request)
{
    region_t region = {0};
    const char *wrong;
    const status_gate_t *report = fields_read (status_gate_fields(), request, &region, &wrong);
    if (report) {
        const principal_t *sender = net_sender (self->net);
        const char *name = sender ? sender->name : "local";
        coord_gate_t *gate = s_place (self, name, report->host);
        *gate = (coord_gate_t){.heard_ms = self->now_ms, .keyring = report->keyring};
        copy_text (gate->name, sizeof gate->name, name);
        copy_text (gate->host, sizeof gate->host, report->host);
        copy_text (gate->reload_error, sizeof gate->reload_error, report->reload_error);
    }
    bool is_valid = report != NULL;
    region_clear (&region);
    return is_valid;
}

status_gate_list_t coord_gates_list (const coord_t *self, region_t *region)
{
    status_gate_t *items = region_alloc (region, COORD_GATES_MAX, sizeof *items);
    size_t n = 0;
    for (const coord_gate_t *gate = self->gates; gate < self->gates + COORD_GATES_MAX; gate++)
        if (gate->heard_ms != 0 && self->now_ms < gate->heard_ms + SILENT_MS)
            items[n++] = (status_gate_t){.name = gate->name,
                                         .host = gate->host,
                                         .keyring = gate->keyring,
                                         .reload_error = gate->reload_error};
    return (status_gate_list_t){items, n};
}
