/* SPDX-License-Identifier: Apache-2.0 */
#include "base/check.h"

#include <stdio.h>
#include <stdlib.h>

static assert_handler_t *s_handler;

void assert_set_handler (assert_handler_t *handler)
{
    s_handler = handler;
}

[[noreturn]] void assert_failed (const char *kind, const char *what, const char *file, int line)
{
    char message[512];
    snprintf (message, sizeof message, "%s failed: %s (%s:%d)", kind, what, file, line);
    if (s_handler)
        s_handler (message);
    fprintf (stderr, "txcoord: %s\n", message);
    abort();
}
