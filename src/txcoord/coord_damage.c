/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txcoord/coord_damage.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/mem.h"
#include "daemon/report.h"

enum { TIME_SIZE = 32, NAMES_SHOWN = 8, NAMES_SIZE = NAMES_SHOWN * (RM_NAME_MAX + 2) + 32 };

static const char *s_time (uint64_t ms, char text[TIME_SIZE])
{
    time_t seconds = (time_t) (ms / 1000);
    struct tm broken;
    if (ms == 0 || !gmtime_r (&seconds, &broken))
        return "an unknown time";
    strftime (text, TIME_SIZE, "%Y-%m-%d %H:%M:%S UTC", &broken);
    return text;
}

/* The log cannot tell which databases its lost part has concerned, so all of them are named. */
static const char *s_databases (const coord_t *self, char text[NAMES_SIZE])
{
    rm_entry_t *entries = mem_alloc ((NAMES_SHOWN + 1) * sizeof *entries);
    uint32_t count = replica_directory (self->replica, entries, NAMES_SHOWN + 1);
    int size = 0;
    for (uint32_t i = 0; i < count; i++)
        size += snprintf (text + size, NAMES_SIZE - (size_t) size, "%s%s", i ? ", " : "",
                          i < NAMES_SHOWN ? entries[i].rm : "and all others");
    free (entries);
    return count ? text : "all databases";
}

static const char *s_describe (const coord_t *self, const damage_t *damage, region_t *region)
{
    char gtrid[GTRID_MAX + 1], first[TIME_SIZE], last[TIME_SIZE], names[NAMES_SIZE];
    const char *since = s_time (damage->since_ms, first), *until = s_time (damage->time_ms, last);
    switch (damage->kind) {
    case DAMAGE_MIXED:
        return region_printf (region,
                              "%s is mixed: its branch in %s has ended against its outcome (found at %s)",
                              gtrid_format (&damage->gtrid, gtrid), damage->rm, until);
    case DAMAGE_HAZARD:
        return region_printf (region,
                              "%s may be mixed: it is not known whether all its branches have ended like the "
                              "one in %s (found at %s)",
                              gtrid_format (&damage->gtrid, gtrid), damage->rm, until);
    case DAMAGE_UNLISTED:
        return region_printf (
            region,
            "further transactions are or may be mixed; the coordinator's messages from %s to %s name them",
            since, until);
    case DAMAGE_OLD_LOG:
        return region_printf (
            region,
            "an older copy of the log was accepted: transactions from %s to %s may be mixed "
            "in %s, and cannot be named",
            since, until, s_databases (self, names));
    case DAMAGE_NEW_GROUP:
        return region_printf (
            region,
            "a new group was forced: transactions from about %s until the old group stopped "
            "may be mixed in %s, and cannot be named",
            since, s_databases (self, names));
    default:
        return region_printf (
            region,
            "%s had two writable copies at %s, of which agent %s has reached the one that is not served: "
            "stop that copy, because what was written to only one of them is missing in the other",
            damage->rm, until, damage->agent);
    }
}

status_damage_list_t coord_damage_list (const coord_t *self, region_t *region)
{
    uint32_t n;
    const damage_t *all = replica_damage (self->replica, &n);
    status_damage_t *items = region_alloc (region, n, sizeof *items);
    for (uint32_t i = 0; i < n; i++)
        items[i] = (status_damage_t){.number = all[i].number,
                                     .kind = all[i].kind,
                                     .gtrid = region_gtrid (region, &all[i].gtrid),
                                     .rm = all[i].rm,
                                     .since_ms = all[i].since_ms,
                                     .time_ms = all[i].time_ms,
                                     .text = s_describe (self, &all[i], region)};
    return (status_damage_list_t){items, n};
}

json_t *coord_damage_acknowledge (coord_t *self, const json_t *request)
{
    json_int_t number = json_integer_value (json_object_get (request, "number"));
    const char *who = json_string_value (json_object_get (request, "operator"));

    int rc = coord_step (self, &(event_t){.type = EVENT_ACKNOWLEDGE, .number = (uint64_t) number});
    if (rc)
        return coord_answer_error (rc, rc == TXC_EINVAL ? "no damage has this number: see txctl damage"
                                                        : txc_strerror (rc));

    report_line (REPORT_WARNING, NULL, "operator %.60s acknowledges the damage up to number %lld",
                 who ? who : "?", (long long) number);
    return coord_answer_change ("the damage up to number %lld is acknowledged", (long long) number);
}
