/* SPDX-License-Identifier: Apache-2.0 */
#include "base/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/cut.h"

int error_set (errinfo_t *self, int code, const char *format, ...)
{
    if (!self)
        return code;

    memset (self, 0, sizeof *self);
    self->code = code;
    va_list args;
    va_start (args, format);
    cut_vformat (self->text, sizeof self->text, format, args);
    va_end (args);
    return code;
}

int error_no_memory (errinfo_t *self)
{
    return error_set (self, TXC_ENOMEM, "this process is out of memory");
}

bool error_is_outage (const errinfo_t *error)
{
    static const int codes[] = {TXC_ECONN, TXC_EOVERLOAD, TXC_ERMFAIL,  TXC_ENOSPACE,  TXC_ENOTLEADER,
                                TXC_EIO,   TXC_ECONFIG,   TXC_ELOGLOSS, TXC_ENOTREADY, TXC_EDOWN};
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++)
        if (error->code == codes[i])
            return true;

    /* MariaDB and MySQL have no class of SQLSTATE for these errors. */
    enum { ER_DISK_FULL = 1021, ER_ERROR_ON_WRITE = 1026, ER_RECORD_FILE_FULL = 1114 };
    if (strcmp (error->sqlstate, "HY000") == 0)
        return error->native == ER_DISK_FULL || error->native == ER_ERROR_ON_WRITE ||
               error->native == ER_RECORD_FILE_FULL;

    /* These are PostgreSQL's disk_full, out_of_memory and io_error. */
    return strcmp (error->sqlstate, "53100") == 0 || strcmp (error->sqlstate, "53200") == 0 ||
           strcmp (error->sqlstate, "58030") == 0;
}
