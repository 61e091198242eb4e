/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "log/disk.h"

#include <errno.h>
#include <string.h>

#include "base/txc_codes.h"

static int s_code (int error_number)
{
    switch (error_number) {
    case ENOSPC:
    case EDQUOT:
        return TXC_ENOSPACE;
    case EACCES:
    case EPERM:
    case EROFS:
        return TXC_EPERM;
    case ENOMEM:
        return TXC_ENOMEM;
    default:
        return TXC_EIO;
    }
}

int disk_error (const disk_t *self, const char *what, const char *name, int rc, errinfo_t *error)
{
    char buffer[128];
#ifdef STRERROR_R_CHAR_P
    const char *text = strerror_r (-rc, buffer, sizeof buffer);
#else
    const char *text = strerror_r (-rc, buffer, sizeof buffer) == 0 ? buffer : "unknown error";
#endif
    int code = error_set (error, s_code (-rc), "cannot %s %s%s%s: %s", what, self->directory,
                          *name ? "/" : "", name, text);
    if (error)
        error->native = -rc;
    return code;
}
