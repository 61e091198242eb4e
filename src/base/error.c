/* SPDX-License-Identifier: Apache-2.0 */
#include "base/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

int error_set (errinfo_t *self, int code, const char *format, ...)
{
    if (!self)
        return code;
    memset (self, 0, sizeof *self);
    self->code = code;
    va_list args;
    va_start (args, format);
    vsnprintf (self->text, sizeof self->text, format, args);
    va_end (args);
    return code;
}

int error_no_memory (errinfo_t *self)
{
    return error_set (self, TXC_ENOMEM, "this process is out of memory");
}
