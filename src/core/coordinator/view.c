/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/view.h"

#include <stdio.h>

#include "base/duration.h"

const uint32_t latency_bounds_ms[LATENCIES] = {1, 2, 5, 10, 25, 50, 100, 250, 500, 1000, 5000, 30000};

void gtx_branch_explain (const gtx_branch_view_t *view, char *text, size_t size)
{
    char since[DURATION_SIZE];
    if (!view->waits[0] || !view->agent[0])
        snprintf (text, size, "%s", view->waits);
    else if (view->silent_ms)
        snprintf (text, size, "%s: %s at %s has been unreachable for %s", view->waits, view->agent,
                  view->endpoint, duration_format (view->silent_ms, since));
    else if (view->last_error[0])
        snprintf (text, size, "%s: %s at %s has reported for %s: %s", view->waits, view->agent,
                  view->endpoint, duration_format (view->last_error_ms, since), view->last_error);
    else
        snprintf (text, size, "%s, from %s at %s", view->waits, view->agent, view->endpoint);
}
