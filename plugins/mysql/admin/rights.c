/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rights.c - the rights of txcoord's accounts.  txctl setup grants them, and the agent checks its own.
 *
 * The recovery account also needs a way to end sessions.  Services offer different ones: see grants.c.
 */
#include "config.h"

#include "base/version.h"

#include "mysql/admin/admin.h"

/* clang-format off */
const my_right_t my_rights[] = {
    {FOR_GROUP | FOR_WORK | FOR_DEFINER, "EXECUTE", MY_ON_PROCEDURE, .object = "txcoord_mark"},
    {FOR_GROUP | FOR_WORK | FOR_DEFINER, "EXECUTE", MY_ON_PROCEDURE, .object = "txcoord_verify"},
    {FOR_GROUP | FOR_WORK | FOR_DEFINER, "EXECUTE", MY_ON_PROCEDURE, "txcoord_begin", .since = SCHEMA_0_6},
    {FOR_GROUP | FOR_WORK | FOR_DEFINER, "EXECUTE", MY_ON_PROCEDURE, "txcoord_check_branch", .since = SCHEMA_0_7},
    {FOR_GROUP | FOR_WORK, "EXECUTE", MY_ON_PROCEDURE, "txcoord_check_rollback", .since = SCHEMA_0_7},
    {FOR_GROUP | FOR_DEFINER, "EXECUTE", MY_ON_PROCEDURE, "txcoord_alone", .since = SCHEMA_0_7},
    {FOR_DEFINER, "EXECUTE", MY_ON_PROCEDURE, .object = "txcoord_secret"},
    {FOR_DEFINER, "EXECUTE", MY_ON_PROCEDURE, .object = "txcoord_check"},
    {FOR_DEFINER, "SELECT, INSERT, UPDATE", MY_ON_TABLE, .object = "txcoord_branch"},

    /* An account can connect to a database only if it has a privilege there. */
    {FOR_WORK, "CREATE TEMPORARY TABLES", MY_ON_DATABASE, .object = "*"},

    /* The agent looks whether a branch has left user variables in its session. */
    {FOR_WORK, "SELECT", MY_ON_VIEW, MY_OWN_VARIABLES, .is_mysql_only = true, .since = SCHEMA_0_6},
    {FOR_GROUP | FOR_WORK, "SELECT", MY_ON_VIEW, MY_OWN_WRITES, .is_mysql_only = true, .since = SCHEMA_0_7},
    {FOR_WORK | FOR_RECOVERY, "XA_RECOVER_ADMIN", MY_ON_SERVER, "*", .is_mysql_only = true},

    {FOR_RECOVERY, "SELECT, INSERT, UPDATE, DELETE", MY_ON_TABLE, "txcoord_branch",
     .probes = {"INSERT INTO txcoord_branch (n) VALUES (0) ON DUPLICATE KEY UPDATE n = n",
                "DELETE FROM txcoord_branch WHERE rm = 0", "SELECT n FROM txcoord_branch FORCE INDEX (stamp)"}},
    {FOR_RECOVERY, "SELECT, INSERT, UPDATE, DELETE", MY_ON_TABLE, "txcoord_participant",
     .probes = {"INSERT INTO txcoord_participant (n) VALUES (0) ON DUPLICATE KEY UPDATE n = n",
                "DELETE FROM txcoord_participant WHERE n = 0"}},
    {FOR_RECOVERY, "SELECT, INSERT, UPDATE", MY_ON_TABLE, "txcoord_swept",
     .probes = {"INSERT INTO txcoord_swept VALUES (0, 0, 0, 0, 0) ON DUPLICATE KEY UPDATE slot = slot"}},
    {FOR_RECOVERY | FOR_DEFINER, "SELECT", MY_ON_TABLE, .object = "txcoord_database"},
    {FOR_RECOVERY | FOR_DEFINER, "EXECUTE", MY_ON_PROCEDURE, .object = "txcoord_tell_secret"},

    /* Only MariaDB has these procedures, and only if the administrator could give their definer its rights. */
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_binlog_state", .is_for_repair = true, .since = SCHEMA_0_6},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_binlog_save", .is_for_repair = true, .since = SCHEMA_0_6},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_binlog_read", .is_for_repair = true, .since = SCHEMA_0_6},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_binlog_files", .is_for_repair = true, .since = SCHEMA_0_6},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_binlog_end", .is_for_repair = true, .since = SCHEMA_0_6},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_binlog_stand_in", .is_for_repair = true, .since = SCHEMA_0_6},

    /* An account sees only the objects on which it has a right.  With these, txctl doctor notices that one is gone.
     * They allow nothing that the recovery account could not do anyway. */
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_verify", .since = SCHEMA_0_7},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_mark", .since = SCHEMA_0_7},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_begin", .since = SCHEMA_0_7},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_alone", .since = SCHEMA_0_7},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_check", .since = SCHEMA_0_7},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_check_branch", .since = SCHEMA_0_7},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_check_rollback", .since = SCHEMA_0_7},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, MY_VERSION_PREFIX "4", .since = SCHEMA_0_8},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_binlog_now", .is_for_repair = true, .since = SCHEMA_0_7},
    {FOR_RECOVERY, "EXECUTE", MY_ON_PROCEDURE, "txcoord_binlog_allow", .is_for_repair = true, .since = SCHEMA_0_7},
    {FOR_RECOVERY, "SELECT", MY_ON_OWN_TABLE, "log_position", .is_for_repair = true, .since = SCHEMA_0_7},
    {FOR_RECOVERY, "SELECT", MY_ON_OWN_TABLE, "stand_in", .is_for_repair = true, .since = SCHEMA_0_7},

    /* With these two, the agent sees the sessions of applications, and who waits for whose locks.  It also sees that
     * a session is gone before it ends the session's prepared branch. */
    {FOR_RECOVERY, "PROCESS", MY_ON_SERVER, .object = "*"},
    {FOR_RECOVERY, "SELECT", MY_ON_PERFORMANCE, "*", .is_mysql_only = true},
    {0}};
/* clang-format on */
