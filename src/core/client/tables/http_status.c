/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/http_status.h"

#include "base/error.h"

enum { BAD_REQUEST = 400, NOT_FOUND = 404, CONFLICT = 409, SERVER_ERROR = 500, UNAVAILABLE = 503 };

bool http_is_redirect (int status)
{
    return status / 100 == 3;
}

http_verdict_t http_verdict (bool is_lookup, int status)
{
    if (is_lookup && status == NOT_FOUND)
        return HTTP_FOUND_NOTHING;
    return status <= HTTP_NO_RESPONSE || status >= BAD_REQUEST ? HTTP_FAILURE : HTTP_SUCCESS;
}

int http_status_after (int status, int code)
{
    if (code == TXC_OK || status >= BAD_REQUEST)
        return status;

    switch (code) {
    case TXC_EINVAL:
        return BAD_REQUEST;
    case TXC_ENOTA:
    case TXC_ROLLED_BACK:
    case TXC_MIXED:
    case TXC_HAZARD:
        return CONFLICT;
    case TXC_EPROTO:
        return SERVER_ERROR;
    default:
        return UNAVAILABLE;
    }
}
