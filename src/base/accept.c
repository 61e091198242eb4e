/* SPDX-License-Identifier: Apache-2.0 */
#include "base/accept.h"

#include "base/mem.h"

bool accept_has (const char *list, const char *name)
{
    return words_have (list, ",", name);
}

bool accept_covers (const char *list, const char *check)
{
    bool concerns_failover =
        accept_has (ACCEPT_SYNCHRONOUS "," ACCEPT_THREE_PHASE ",binlog_storage_engine", check);
    return accept_has (list, check) || (concerns_failover && accept_has (list, ACCEPT_ASYNCHRONOUS));
}
