/* SPDX-License-Identifier: Apache-2.0 */
/*
 * switch.c - the table that the agent loads.
 *
 * The plugin has four parts, each with one header.  A part calls only those before it in this list:
 * connection, recovery, branch, admin.
 */
#include "config.h"

#include "mysql/admin/admin.h"
#include "mysql/branch/branch.h"
#include "mysql/recovery/recovery.h"

/* Passwords have no key: they come from password_file, or from default_file. */
static const char *const s_keys[] = {"socket",
                                     "host",
                                     "port",
                                     "user",
                                     "password_file",
                                     "recovery_user",
                                     "recovery_password_file",
                                     "database",
                                     "default_file",
                                     "default_group",
                                     "ssl_ca",
                                     "ssl_cert",
                                     "ssl_key",
                                     "ssl_verify",
                                     "connect_timeout",
                                     "read_timeout",
                                     "takeover",
                                     "statement_cache",
                                     "kill_procedure",
                                     NULL};

/* --- the table --------------------------------------------------------------------------- */

static const txc_rm_connection_t s_connection = {
    .open = my_open,
    .close = my_close,
    .set_logins = my_set_logins,
    .connect = my_connect,
    .disconnect = my_disconnect,
    .is_alive = my_is_alive,
    .is_bloated = my_is_bloated,
    .ping = my_ping,
    .cancel = my_cancel,
    .cut_off = my_cut_off,
    .fence = my_fence,
    .check = my_check,
    .evict = my_evict,
    .identify = my_identify,
    .examine = my_examine,
    .repair = my_binlog_repair,
};

static const txc_rm_branch_t s_branch = {
    .start = my_start,
    .execute = my_execute,
    .prepare = my_prepare,
    .end = my_end,
    .snapshot = my_snapshot,
    .reserve = my_reserve,
};

static const txc_rm_recovery_t s_recovery = {
    .list_prepared = my_list_prepared,
    .finish = my_finish,
    .await_replicas = my_await_replicas,
};

static const txc_rm_markers_t s_markers = {
    .settle = my_settle,
    .roll_back_alone = my_roll_back_alone,
    .list_markers = my_list_markers,
    .sweep = my_sweep,
    .read_participants = my_read_participants,
    .write_participants = my_write_participants,
};

static const txc_rm_sessions_t s_sessions = {
    .session = my_session,
    .list_sessions = my_list_sessions,
    .lock_waits = my_lock_waits,
    .end_session = my_end_session,
    .lock_waits_ms = 100,
    .marks_at_begin = true,
};

static const char *s_address (const txc_rm_t *rm)
{
    return rm->address;
}

static const txc_rm_server_t s_server = {
    .address = s_address,
    .test_lock = my_test_scope,
    .budget = my_budget,
    .glance = my_glance,
    .list_prepared = my_xa_recover,
};

static const txc_rm_switch_t s_switch = {
    .abi = TXC_RM_ABI,
    .name = "mysql",
    .keys = s_keys,
    .detaches = false, /* in MariaDB, a session holds its prepared branch until the session ends */
    .can_keep_order = true,
    .connection = &s_connection,
    .branch = &s_branch,
    .recovery = &s_recovery,
    .markers = &s_markers,
    .sessions = &s_sessions,
    .server = &s_server,
    .setup = my_setup,
};

__attribute__ ((visibility ("default"))) const txc_rm_switch_t *txc_rm_switch (void)
{
    return &s_switch;
}
