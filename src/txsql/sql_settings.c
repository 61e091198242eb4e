/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_settings.h"

#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>

#include "base/cut.h"
#include "base/mem.h"
#include "txsql/sql_setting_sql.h"

/* What the open transaction has done to a setting. */
typedef enum s_change {
    S_UNCHANGED,
    S_UNREAD,    /* only the server has the new value */
    S_READ,      /* `staged` restores the new value */
    S_UNKNOWABLE /* the value may or may not be local */
} s_change_t;

typedef struct s_setting {
    sql_setting_kind_t kind;
    char *name;

    char *restore; /* the statement that gives a new branch the value; NULL: it needs none */
    bool is_lost;
    bool is_hiding; /* a temporary table has the name of a permanent one */

    s_change_t change;
    char *staged;
    bool is_local; /* the server shows a local value, which hides the one to carry */
} s_setting_t;

#define SETTINGS_EACH(database, setting)                                                                     \
    for (s_setting_t *setting = ARRAY_OF (s_setting_t, (database)->settings);                                \
         setting && setting < ARRAY_OF (s_setting_t, (database)->settings) +                                 \
                                  ARRAY_COUNT (s_setting_t, (database)->settings);                           \
         setting++)

static s_setting_t *s_find (const sql_database_t *database, sql_setting_kind_t kind, const char *name)
{
    SETTINGS_EACH (database, setting)
        if (setting->kind == kind && strcmp (setting->name, name) == 0)
            return setting;
    return NULL;
}

bool sql_settings_has (const sql_database_t *database, sql_setting_kind_t kind, const char *name)
{
    return s_find (database, kind, name) != NULL;
}

/* Variables leave room for the other kinds. */
static bool s_has_room (const sql_database_t *database, sql_setting_kind_t kind)
{
    return ARRAY_COUNT (s_setting_t, database->settings) < (kind == SQL_VARIABLE ? 1 : 2) * SQL_SETTINGS_MAX;
}

static sql_status_t s_tell_full (sql_shell_t *shell, const sql_database_t *database)
{
    shell->is_astray = true;
    return sql_shell_fail (shell, database->rm,
                           "txsql can carry at most %d settings and variables to a later transaction",
                           SQL_SETTINGS_MAX);
}

/* Finds or adds the setting.  Returns NULL after an error. */
static s_setting_t *s_add (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                           const char *name)
{
    s_setting_t *found = s_find (database, kind, name);
    if (found)
        return found;
    if (!s_has_room (database, kind)) {
        s_tell_full (shell, database);
        return NULL;
    }

    s_setting_t setting = {.kind = kind, .name = mem_strdup (name)};
    buffer_add (&database->settings, &setting, sizeof setting);
    return s_find (database, kind, name);
}

static void s_stage (s_setting_t *setting, s_change_t change, char *staged)
{
    free (setting->staged);
    setting->staged = staged;
    setting->change = change;
}

static sql_status_t s_read (sql_shell_t *shell, sql_database_t *database, s_setting_t *setting)
{
    char *staged;
    if (sql_setting_read (shell, database, setting->kind, setting->name, &staged) != SQL_OK)
        return SQL_FAILED;
    s_stage (setting, S_READ, staged);
    return SQL_OK;
}

/* --- changes ---------------------------------------------------------------------------- */

sql_status_t sql_settings_note (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                                const char *name)
{
    /* One transaction can have any number of variables.  The surplus is hidden, as if a procedure had set it.
     */
    bool is_surplus = kind == SQL_VARIABLE && !s_has_room (database, kind) && !s_find (database, kind, name);
    if (is_surplus && !database->has_hidden_variables) {
        database->call = SQL_PROCEDURE_CALL;
        return SQL_OK;
    }

    s_setting_t *setting = s_add (shell, database, kind, name);
    if (!setting)
        return SQL_FAILED;
    setting->change = S_UNREAD;
    setting->is_local = false;
    return SQL_OK;
}

sql_status_t sql_settings_note_local (sql_shell_t *shell, sql_database_t *database, const char *name)
{
    s_setting_t *setting = s_add (shell, database, SQL_PARAMETER, name);
    if (!setting)
        return SQL_FAILED;

    /* sql_settings_end_local needs the earlier value in any case. */
    bool must_read = setting->change == S_UNREAD || (shell->is_loading && !setting->is_local);
    setting->is_local = true;
    return must_read ? s_read (shell, database, setting) : SQL_OK;
}

sql_status_t sql_settings_note_local_table (sql_shell_t *shell, sql_database_t *database, const char *name)
{
    s_setting_t *setting = s_add (shell, database, SQL_TEMPORARY, name);
    if (!setting)
        return SQL_FAILED;
    s_stage (setting, S_READ, NULL);
    setting->is_local = true;
    return SQL_OK;
}

sql_status_t sql_settings_note_doubt (sql_shell_t *shell, sql_database_t *database, const char *name)
{
    s_setting_t *setting = s_add (shell, database, SQL_PARAMETER, name);
    if (setting)
        setting->change = S_UNKNOWABLE;
    return setting ? SQL_OK : SQL_FAILED;
}

void sql_settings_forget (sql_database_t *database, sql_setting_kind_t kind, const char *name)
{
    s_setting_t *setting = s_find (database, kind, name);
    if (setting)
        s_stage (setting, S_READ, NULL);
}

/* PostgreSQL has undone some changes, and only it knows which. */
void sql_settings_rewind (sql_database_t *database)
{
    SETTINGS_EACH (database, setting) {
        bool is_undone = database->syntax.dialect == SQL_POSTGRESQL && setting->kind == SQL_PARAMETER;
        if (is_undone && setting->change == S_READ)
            setting->change = setting->is_local ? S_UNKNOWABLE : S_UNREAD;
    }
}

/* --- lost settings ------------------------------------------------------------------------ */

static bool s_is_lost (const s_setting_t *setting)
{
    return setting->is_lost && setting->change == S_UNCHANGED;
}

bool sql_settings_are_lost (const sql_database_t *database)
{
    SETTINGS_EACH (database, setting)
        if (s_is_lost (setting))
            return true;
    return false;
}

static sql_status_t s_tell_lost (sql_shell_t *shell, const char *rm, const s_setting_t *setting)
{
    switch (setting->kind) {
    case SQL_TEMPORARY:
        return sql_shell_fail (
            shell, rm,
            "the temporary table %s has ended with its transaction: put all its uses between "
            "one \\begin and \\commit",
            setting->name);
    case SQL_VARIABLE:
        return sql_shell_fail (shell, rm, "the value of @%s was lost with a failed transaction: set it again",
                               setting->name);
    case SQL_INSERT_ID:
        return sql_shell_fail (shell, rm, "the value of LAST_INSERT_ID() was lost with a failed transaction");
    default:
        return sql_shell_fail (shell, rm,
                               "txsql cannot tell which value of %s has outlasted an earlier transaction, as "
                               "after a routine has changed it: first run SET or RESET for it",
                               setting->name);
    }
}

sql_status_t sql_settings_require (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                                   const char *name)
{
    SETTINGS_EACH (database, setting) {
        bool has_kind = kind == SQL_HIDING ? setting->is_hiding : setting->kind == kind;
        if (s_is_lost (setting) && has_kind && (!name || strcmp (setting->name, name) == 0))
            return s_tell_lost (shell, database->rm, setting);
    }

    bool may_be_hidden = database->has_hidden_variables && database->call != SQL_PROCEDURE_CALL;
    if (kind != SQL_VARIABLE || !may_be_hidden || s_find (database, kind, name))
        return SQL_OK;
    if (!s_has_room (database, kind))
        return s_tell_full (shell, database);
    return sql_shell_fail (shell, database->rm,
                           "if a procedure has set @%s, its value has ended with that transaction: read it "
                           "between the same \\begin and \\commit, or set it first",
                           name);
}

/* --- the end of a transaction ---------------------------------------------------------------- */

static sql_status_t s_read_changed (sql_shell_t *shell, sql_database_t *database, const char *only)
{
    SETTINGS_EACH (database, setting) {
        bool is_needed = !only || strcmp (setting->name, only) == 0;
        if (is_needed && setting->change == S_UNREAD && setting->kind != SQL_TEMPORARY &&
            s_read (shell, database, setting) != SQL_OK)
            return SQL_FAILED;
    }
    return SQL_OK;
}

/* A load has no next transaction, but its next statement can depend on the mode. */
sql_status_t sql_settings_read (sql_shell_t *shell, sql_database_t *database)
{
    return s_read_changed (shell, database, shell->is_loading ? "sql_mode" : NULL);
}

sql_status_t sql_settings_read_each (sql_shell_t *shell, sql_database_t *database)
{
    return s_read_changed (shell, database, NULL);
}

/* Returns the statement for the value that the setting had when txsql last saw it, or NULL. */
static const char *s_last_seen (const s_setting_t *setting)
{
    return setting->change == S_UNCHANGED ? setting->restore
           : setting->change == S_READ    ? setting->staged
                                          : NULL;
}

/* PostgreSQL does not show whether a routine has used SET or SET LOCAL. */
static sql_status_t s_compare (sql_shell_t *shell, sql_database_t *database, const char *name)
{
    s_setting_t *setting = s_add (shell, database, SQL_PARAMETER, name);
    if (!setting)
        return SQL_FAILED;
    if (setting->change == S_UNREAD || setting->change == S_UNKNOWABLE || setting->is_local)
        return SQL_OK;

    char *now;
    sql_status_t status = sql_setting_read (shell, database, SQL_PARAMETER, name, &now);
    const char *before = s_last_seen (setting);
    s_stage (setting, before && now && strcmp (before, now) == 0 ? S_READ : S_UNKNOWABLE, now);
    return status;
}

static sql_status_t s_suspect (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                               const char *name)
{
    if (database->syntax.dialect == SQL_POSTGRESQL && kind == SQL_PARAMETER)
        return s_compare (shell, database, name);

    if (kind != SQL_TEMPORARY && kind != SQL_HIDING)
        return sql_settings_note (shell, database, kind, name);

    s_setting_t *table = s_add (shell, database, SQL_TEMPORARY, name);
    if (table && !table->is_local) {
        table->change = S_UNREAD;
        table->is_hiding = kind == SQL_HIDING;
    }
    return table ? SQL_OK : SQL_FAILED;
}

sql_status_t sql_settings_search (sql_shell_t *shell, sql_database_t *database)
{
    if (database->syntax.is_mariadb) /* Only there the search finds all variables. */
        database->call = SQL_NO_CALL;
    sql_status_t status = sql_setting_search (shell, database, s_suspect);

    /* The search misses custom parameters, and those that have their defaults again. */
    for (uint32_t i = 0; status == SQL_OK && i < ARRAY_COUNT (s_setting_t, database->settings); i++) {
        const s_setting_t *setting = &ARRAY_OF (s_setting_t, database->settings)[i];
        if (shell->is_loading ? s_last_seen (setting) != NULL
                              : setting->restore && setting->change == S_UNCHANGED)
            status = s_suspect (shell, database, setting->kind, setting->name);
    }
    return status;
}

/* Any statement can run a trigger or a function.  Only the rest of the script would miss what these change.
 */
static sql_status_t s_search_if_needed (sql_shell_t *shell, sql_database_t *database, bool is_commit)
{
    bool may_last = database->call != SQL_NO_CALL ||
                    (!shell->is_snapshot && (is_commit || database->syntax.dialect == SQL_MYSQL));
    if (!database->has_branch || !may_last || shell->is_last)
        return SQL_OK;
    if (database->has_got_sql && sql_database_learn (shell, database) != SQL_OK)
        return SQL_FAILED;
    return database->syntax.dialect == SQL_OTHER ? SQL_OK : sql_settings_search (shell, database);
}

void sql_settings_read_all (sql_shell_t *shell, bool is_commit)
{
    for (sql_database_t *database = shell->databases; database && !shell->is_loading;
         database = database->next) {
        if (database->has_failed || shell->doomed || txc_tx_is_rollback_only (shell->tx))
            continue;
        if (s_search_if_needed (shell, database, is_commit) != SQL_OK ||
            sql_settings_read (shell, database) != SQL_OK)
            txc_tx_set_rollback_only (shell->tx, "txsql could not read the script's settings");
    }
}

static void s_end (s_setting_t *setting, bool is_kept, bool is_certain)
{
    if (setting->change != S_UNCHANGED && is_kept) {
        setting->is_lost = setting->change != S_READ || !is_certain;
        free (setting->restore);
        setting->restore = setting->is_lost || !setting->staged ? NULL : mem_strdup (setting->staged);
    }
    s_stage (setting, S_UNCHANGED, NULL);
    setting->is_local = false;
}

/* In PostgreSQL a rollback undoes settings.  In MariaDB and MySQL they belong to no transaction. */
void sql_settings_end (sql_shell_t *shell, int outcome)
{
    for (sql_database_t *database = shell->databases; database; database = database->next) {
        bool is_postgresql = database->syntax.dialect == SQL_POSTGRESQL;
        SETTINGS_EACH (database, setting)
            s_end (setting, !is_postgresql || outcome != TXC_ROLLED_BACK,
                   !is_postgresql || outcome == TXC_OK);
        if (database->has_branch)
            database->has_lost_counts = true;
        if (database->call == SQL_PROCEDURE_CALL)
            database->has_hidden_variables = true;
        database->call = SQL_NO_CALL;
        database->has_branch = database->has_failed = false;
    }
}

/* --- the start of a branch --------------------------------------------------------------------- */

/* The setting is lost, so that a user at a terminal can replace it.  But a snapshot refuses good ones, too.
 */
static void s_give_up (sql_shell_t *shell, sql_database_t *database, const char *restore)
{
    sql_shell_fail (shell, database->rm, "the new transaction could not get an earlier setting: %s",
                    CUT (restore, 200));
    SETTINGS_EACH (database, setting) {
        if (setting->restore == restore && !shell->is_snapshot) {
            setting->is_lost = true;
            free (setting->restore);
            setting->restore = NULL;
            return;
        }
    }
}

sql_status_t sql_settings_restore (sql_shell_t *shell, sql_database_t *database)
{
    if (database->has_branch)
        return SQL_OK;
    database->has_branch = true;

    buffer_t list = {0};
    SETTINGS_EACH (database, setting)
        if (setting->restore)
            buffer_add (&list, &(txc_statement_t){.rm = database->rm, .sql = setting->restore},
                        sizeof (txc_statement_t));
    if (list.size == 0)
        return SQL_OK;

    const txc_statement_t *statements = ARRAY_OF (txc_statement_t, list);
    sql_shell_wait (shell);
    int rc = txc_tx_exec_list (shell->tx, (int) ARRAY_COUNT (txc_statement_t, list), statements, NULL);
    sql_status_t status = sql_shell_check (shell, rc);
    int failed = txc_tx_report (shell->tx)->failed_statement;
    if ((rc == TXC_ERM || rc == TXC_EREFUSED) && failed >= 0)
        s_give_up (shell, database, statements[failed].sql);
    free (list.bytes);
    return status;
}

static sql_status_t s_reset (sql_shell_t *shell, sql_database_t *database, s_setting_t *setting)
{
    if (!s_is_lost (setting) && sql_setting_reset (shell, database, setting->kind, setting->name) != SQL_OK)
        return SQL_FAILED;
    s_stage (setting, S_READ, NULL);
    setting->is_local = false;
    return SQL_OK;
}

sql_status_t sql_settings_reset_one (sql_shell_t *shell, sql_database_t *database, const char *name)
{
    s_setting_t *setting = s_find (database, SQL_PARAMETER, name);
    return setting ? s_reset (shell, database, setting) : SQL_OK;
}

sql_status_t sql_settings_reset (sql_shell_t *shell, sql_database_t *database)
{
    if (database->syntax.marks_escapes)
        database->syntax.marks_escapes = database->syntax.single_escapes = false;
    SETTINGS_EACH (database, setting) {
        bool has_default = setting->kind == SQL_PARAMETER || setting->kind == SQL_VARIABLE;
        if (has_default && s_reset (shell, database, setting) != SQL_OK)
            return SQL_FAILED;
    }
    return SQL_OK;
}

sql_status_t sql_settings_renew (sql_shell_t *shell, sql_database_t *database)
{
    if (database->has_branch && sql_setting_search (shell, database, s_suspect) != SQL_OK)
        return SQL_FAILED;
    database->has_branch = true;

    SETTINGS_EACH (database, setting)
        if (setting->kind == SQL_TEMPORARY && setting->change == S_UNREAD)
            return sql_shell_fail (
                shell, database->rm,
                "the temporary table %s would end here, but the load has only one session: "
                "drop the table after its last use",
                setting->name);
    return sql_settings_reset (shell, database);
}

sql_status_t sql_settings_end_local (sql_shell_t *shell, sql_database_t *database)
{
    SETTINGS_EACH (database, setting) {
        if (setting->change == S_UNKNOWABLE)
            return sql_shell_fail (
                shell, database->rm,
                "txsql cannot tell whether the new value of %s would outlast the file's "
                "transaction: begin that with BEGIN, and run SET or RESET before its COMMIT",
                setting->name);
        if (!setting->is_local)
            continue;

        sql_status_t status = setting->staged
                                  ? sql_database_ask (shell, database, NULL, "%s", setting->staged)
                                  : sql_setting_reset (shell, database, setting->kind, setting->name);
        if (status != SQL_OK)
            return status;
        setting->is_local = false;
    }
    return SQL_OK;
}

void sql_settings_destroy_all (sql_shell_t *shell)
{
    while (shell->databases) {
        sql_database_t *database = shell->databases;
        shell->databases = database->next;
        SETTINGS_EACH (database, setting) {
            free (setting->name);
            free (setting->restore);
            free (setting->staged);
        }
        free (database->settings.bytes);
        free (database);
    }
}
