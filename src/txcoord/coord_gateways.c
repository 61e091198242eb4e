/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coord_gateways.c - keeps the last report of each txgate.
 *
 * txctl cannot ask a txgate, which speaks only HTTP and can be behind a proxy.  So each txgate tells all
 * replicas that it runs, which keyring it has, and whether its last reload has failed.
 */
#include "config.h"

#include <string.h>

#include "base/mem.h"
#include "txcoord/coord.h"

enum { SILENT_MS = 3 * STATUS_GATEWAY_REPORT_MS };

/* Returns the entry of this gateway, or else the one that has been silent longest, which is then reused. */
static coord_gateway_t *s_entry_for (coord_t *self, const char *name, const char *host)
{
    coord_gateway_t *oldest = self->gateways;
    for (size_t i = 0; i < COORD_GATEWAYS_MAX; i++) {
        coord_gateway_t *gateway = &self->gateways[i];
        if (strcmp (gateway->name, name) == 0 && strncmp (gateway->host, host, sizeof gateway->host - 1) == 0)
            return gateway;
        if (gateway->heard_ms < oldest->heard_ms)
            oldest = gateway;
    }
    return oldest;
}

bool coord_gateways_take (coord_t *self, const json_t *request)
{
    region_t region = {0};
    const char *wrong;
    const status_gateway_t *report = fields_read (status_gateway_fields(), request, &region, &wrong);
    if (report) {
        const principal_t *sender = net_sender (self->net);
        const char *name = sender ? sender->name : "local";
        coord_gateway_t *gateway = s_entry_for (self, name, report->host);
        *gateway = (coord_gateway_t){.heard_ms = self->now_ms, .keyring = report->keyring};
        copy_text (gateway->name, sizeof gateway->name, name);
        copy_text (gateway->host, sizeof gateway->host, report->host);
        copy_text (gateway->reload_error, sizeof gateway->reload_error, report->reload_error);
    }

    bool is_valid = report != NULL;
    region_clear (&region);
    return is_valid;
}

static bool s_is_heard (const coord_t *self, const coord_gateway_t *gateway)
{
    return gateway->heard_ms != 0 && self->now_ms < gateway->heard_ms + SILENT_MS;
}

status_gateway_list_t coord_gateways_list (const coord_t *self, region_t *region)
{
    status_gateway_t *items = region_alloc (region, COORD_GATEWAYS_MAX, sizeof *items);
    size_t n = 0;
    for (const coord_gateway_t *gateway = self->gateways; gateway < self->gateways + COORD_GATEWAYS_MAX;
         gateway++)
        if (s_is_heard (self, gateway))
            items[n++] = (status_gateway_t){.name = gateway->name,
                                            .host = gateway->host,
                                            .keyring = gateway->keyring,
                                            .reload_error = gateway->reload_error};
    return (status_gateway_list_t){items, n};
}

static bool s_lacks_gateways (const coord_t *self, const principal_t *principal)
{
    uint32_t n_heard = 0, n_all = 0;
    for (size_t i = 0; principal->gates > 0 && i < COORD_GATEWAYS_MAX; i++)
        if (s_is_heard (self, &self->gateways[i])) {
            n_heard += strcmp (self->gateways[i].name, principal->name) == 0;
            n_all++;
        }

    /* A full table may have dropped the report. */
    return n_heard < principal->gates && n_all < COORD_GATEWAYS_MAX;
}

const char *coord_gateways_missing (const coord_t *self, region_t *region)
{
    const char *names = "";
    const keyring_t *keyring = net_keys (self->net);
    if (!keyring || self->now_ms < self->started_ms + SILENT_MS)
        return names;

    const principal_t *principal;
    for (size_t i = 0; (principal = keyring_nth (keyring, i)) != nullptr; i++)
        if (s_lacks_gateways (self, principal) && !words_have (names, ",", principal->name))
            names = region_printf (region, "%s%s%s", names, *names ? "," : "", principal->name);
    return names;
}
