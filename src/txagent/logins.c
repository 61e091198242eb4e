/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/logins.h"

#include <signal.h>
#include <string.h>

#include "base/accept.h"
#include "daemon/report.h"
#include "dialect/link.h"
#include "txagent/recovery.h"
#include "txagent/safety.h"

/* Returns NULL after a failure.  *code then gets the plugin's error, where TXC_EPERM means that there is no
 * such account to try. */
static txc_rm_conn_t *s_log_in (const target_t *target, txc_rm_account_t account, int *code)
{
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t why = {0};
    if (target->plugin->connection->connect (target->rm, account, &conn, &why) == TXC_RM_OK)
        return conn;

    if (why.code != TXC_EPERM)
        report_line (why.code == TXC_ECONFIG ? REPORT_ERROR : REPORT_WARNING, NULL, "%s: %s", target->name,
                     why.text);
    *code = why.code;
    return NULL;
}

/* Reports each finding for which the agent would refuse new transactions.  Returns true if there is none. */
static bool s_is_safe (const target_t *target, const config_t *config, txc_rm_conn_t *conn)
{
    region_t region = {0};
    const char *accepted = safety_accepted (config, target->name, &region);
    item_t *item = item_new (&(work_t){0});
    recovery_examine (target, conn, TXC_RM_SERVER, item);

    bool is_safe = true;
    const buffer_t *findings = &item->findings[TXC_RM_SERVER];
    for (uint32_t i = 0; i < ARRAY_COUNT (finding_t, *findings); i++) {
        char refusal[TEXT_MAX + 1];
        if (!safety_refuses (accepted, &ARRAY_OF (finding_t, *findings)[i], refusal))
            continue;
        report_line (REPORT_ERROR, NULL, "%s: %s", target->name, refusal);
        is_safe = false;
    }

    item_destroy (&item);
    region_clear (&region);
    return is_safe;
}

/* A server can ask each account for its password in another way.  No other failure of these accounts counts,
 * because txctl apply need not have their passwords. */
static bool s_allows_links_of_keys (const target_t *target)
{
    bool allows = true;
    for (uint32_t i = 0; i < target->n_logins; i++) {
        txc_rm_conn_t *conn = NULL;
        txc_rm_error_t why = {0};
        if (target->plugin->connection->connect (target->rm, TXC_RM_FIRST_KEY + i, &conn, &why) == TXC_RM_OK)
            target->plugin->connection->disconnect (&conn);
        else if (strstr (why.text, LINK_REFUSAL)) {
            report_line (REPORT_ERROR, NULL, "%s: accounts/%s: %s", target->name, target->logins[i].key,
                         why.text);
            allows = false;
        }
    }
    return allows;
}

static logins_result_t s_check (const target_t *target, const config_t *config)
{
    /* A server that does not answer is not waited for twice. */
    int code = TXC_OK;
    txc_rm_conn_t *conn = s_log_in (target, TXC_RM_RECOVERY, &code);
    if (!conn)
        return code == TXC_ECONFIG ? LOGINS_REFUSED : LOGINS_PASSED;
    bool is_safe = s_is_safe (target, config, conn);
    target->plugin->connection->disconnect (&conn);

    conn = s_log_in (target, TXC_RM_WORK, &code);
    if (conn)
        target->plugin->connection->disconnect (&conn);
    if (code == TXC_ECONFIG || !s_allows_links_of_keys (target))
        return LOGINS_REFUSED;
    return is_safe ? LOGINS_PASSED : LOGINS_UNSAFE;
}

logins_result_t logins_check (const served_list_t *served, const config_t *config, const char *names)
{
    signal (SIGPIPE, SIG_IGN);
    logins_result_t worst = LOGINS_PASSED;
    for (uint32_t i = 0; i < served->n; i++) {
        const target_t *target = &served->items[i].target;
        bool is_named = accept_has (names, target->name) || accept_has (names, "*");
        logins_result_t result = is_named ? s_check (target, config) : LOGINS_PASSED;
        if (result > worst)
            worst = result;
    }
    return worst;
}
