/* SPDX-License-Identifier: Apache-2.0 */
#include "base/duration.h"

#include <inttypes.h>
#include <stdio.h>

const char *duration_format (uint64_t ms, char text[DURATION_SIZE])
{
    uint64_t seconds = ms / 1000;
    if (ms < 1000)
        snprintf (text, DURATION_SIZE, "%" PRIu64 " ms", ms);
    else if (seconds < 10)
        snprintf (text, DURATION_SIZE, "%" PRIu64 ".%" PRIu64 " s", seconds, ms % 1000 / 100);
    else if (seconds < 120)
        snprintf (text, DURATION_SIZE, "%" PRIu64 " s", seconds);
    else if (seconds < 7200)
        snprintf (text, DURATION_SIZE, "%" PRIu64 " min", seconds / 60);
    else if (seconds < 48 * 3600)
        snprintf (text, DURATION_SIZE, "%" PRIu64 " h", seconds / 3600);
    else
        snprintf (text, DURATION_SIZE, "%" PRIu64 " days", seconds / 86400);
    return text;
}
