/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/mixed_reports.h"

#include <stdlib.h>

#include "base/mem.h"

enum { REPORTS_MAX = 64 };

typedef struct report {
    gtrid_t gtrid;
    uint64_t route;
} report_t;

struct mixed_reports {
    uint32_t count;
    report_t reports[REPORTS_MAX];
};

mixed_reports_t *mixed_reports_new (void)
{
    return mem_calloc (1, sizeof (mixed_reports_t));
}

void mixed_reports_destroy (mixed_reports_t **self_p)
{
    free (*self_p);
    *self_p = NULL;
}

static report_t *s_find (mixed_reports_t *self, const gtrid_t *gtrid)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (gtrid_equal (&self->reports[i].gtrid, gtrid))
            return &self->reports[i];
    return NULL;
}

bool mixed_reports_add (mixed_reports_t *self, const gtrid_t *gtrid, uint64_t route)
{
    if (self->count == REPORTS_MAX || s_find (self, gtrid))
        return false;
    self->reports[self->count++] = (report_t){*gtrid, route};
    return true;
}

uint64_t mixed_reports_take (mixed_reports_t *self, const gtrid_t *gtrid)
{
    report_t *report = s_find (self, gtrid);
    if (!report)
        return 0;

    uint64_t route = report->route;
    *report = self->reports[--self->count];
    return route;
}
