/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/logins.h"

#include <signal.h>
#include <string.h>

#include "daemon/report.h"

static bool s_is_named (const char *names, const char *name)
{
    for (size_t size; *names; names += size + strspn (names + size, ",")) {
        size = strcspn (names, ",");
        if (size == strlen (name) && strncmp (names, name, size) == 0)
            return true;
    }
    return false;
}

/* Returns TXC_OK, or the code of the plugin's error.  TXC_EPERM means that there is no such account to try.
 */
static int s_log_in (const target_t *target, txc_rm_account_t account)
{
    const txc_rm_connection_t *connection_ops = target->plugin->connection;
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t why = {0};
    if (connection_ops->connect (target->rm, account, &conn, &why) == TXC_RM_OK) {
        connection_ops->disconnect (&conn);
        return TXC_OK;
    }

    if (why.code != TXC_EPERM)
        report_line (why.code == TXC_ECONFIG ? REPORT_ERROR : REPORT_WARNING, NULL, "%s: %s", target->name,
                     why.text);
    return why.code;
}

bool logins_check (const served_list_t *served, const char *names)
{
    signal (SIGPIPE, SIG_IGN);
    bool is_accepted = true;
    for (uint32_t i = 0; i < served->n; i++) {
        const target_t *target = &served->items[i].target;
        if (!s_is_named (names, target->name))
            continue;

        /* A server that does not answer is not waited for twice. */
        int rc = s_log_in (target, TXC_RM_RECOVERY);
        if (rc == TXC_OK)
            rc = s_log_in (target, TXC_RM_WORK);
        if (rc == TXC_ECONFIG)
            is_accepted = false;
    }
    return is_accepted;
}
