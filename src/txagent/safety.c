/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/safety.h"

#include <stdio.h>
#include <string.h>

#include "base/accept.h"
#include "base/mem.h"

const char *safety_accepted (const config_t *config, const char *rm, region_t *region)
{
    const char *path = region_printf (region, "rm/%s/accept", rm), *list = "", *name;
    for (size_t i = 0; (name = config_nth (config, path, i)) != NULL; i++)
        list = region_printf (region, "%s%s%s", list, i > 0 ? "," : "", name);
    return list;
}

bool safety_can_refuse (const finding_t *finding)
{
    return finding->result == TXC_RM_UNSAFE || strcmp (finding->check, ACCEPT_ASYNCHRONOUS) == 0;
}

finding_t safety_with_statement (const char *accepted, const finding_t *finding)
{
    finding_t judged = *finding;
    if (!accept_has (accepted, ACCEPT_SYNCHRONOUS) || accept_has (accepted, ACCEPT_ASYNCHRONOUS))
        return judged;

    if (strcmp (finding->check, ACCEPT_SYNCHRONOUS) == 0) {
        /* The statement holds, so the operator accepts no risk. */
        judged.result = TXC_RM_FINE;
        judged.consequence[0] = judged.remedy[0] = '\0';
    } else if (strcmp (finding->check, ACCEPT_ASYNCHRONOUS) == 0 && finding->result == TXC_RM_FINE) {
        /* A server that cannot replicate needs no statement.  But this operator counts on a replica. */
        judged.result = TXC_RM_UNSAFE;
        strcpy (judged.consequence, "a failover is not synchronous, although the configuration says so");
        strcpy (judged.remedy, "let the server replicate, or remove accept = " ACCEPT_SYNCHRONOUS);
    }
    return judged;
}

bool safety_is_accepted (const char *accepted, const finding_t *finding)
{
    bool can_be_accepted = finding->result >= TXC_RM_WARNING && finding->result <= TXC_RM_UNSAFE;
    return can_be_accepted && accept_covers (accepted, finding->check);
}

bool safety_refuses (const char *accepted, const finding_t *finding, char refusal[TEXT_MAX + 1])
{
    finding_t judged = safety_with_statement (accepted, finding);
    if (judged.result != TXC_RM_UNSAFE || safety_is_accepted (accepted, &judged))
        return false;

    /* A remedy that names a statement about failover already says what to accept. */
    char way_past[RM_NAME_MAX + 32] = "";
    if (!strstr (judged.remedy, ACCEPT_SYNCHRONOUS))
        snprintf (way_past, sizeof way_past, "; or set accept = %s", judged.check);

    /* The text can have a long list of tables, so it gives way to the remedy. */
    enum { TEXT_LEAST = 60 };
    int room = TEXT_MAX - (int) (strlen (": ") + strlen (way_past));
    int remedy_size = (int) strnlen (judged.remedy, (size_t) (room - TEXT_LEAST));
    char whole[sizeof judged.text + sizeof judged.remedy + sizeof way_past];
    snprintf (whole, sizeof whole, "%.*s: %.*s%s", room - remedy_size, judged.text, remedy_size,
              judged.remedy, way_past);
    copy_text (refusal, TEXT_MAX + 1, whole);
    return true;
}

void safety_judge (const char *accepted, const buffer_t *findings, scan_t *scan)
{
    scan->may_split = accept_has (accepted, ACCEPT_ASYNCHRONOUS);
    for (uint32_t i = 0; i < ARRAY_COUNT (finding_t, *findings); i++)
        if (safety_refuses (accepted, &ARRAY_OF (finding_t, *findings)[i], scan->refusal))
            return;
}
