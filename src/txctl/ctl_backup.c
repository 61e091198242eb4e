/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ctl_backup.c - restore-point and dump: backups of all databases at one snapshot
 * (doc/operations/backup-and-restore.md).
 *
 * Both commands describe the snapshot as a "point", in JSON, which src/txagent/restored.c reads.
 *
 * A database is "swept" up to a slot of the coordinator's log when its agent has compared its markers with
 * the log that far.  The slot is stored in the database, and so tells the age of a restored copy.
 */
#include "config.h"

#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <txcoord/txc_snapshot.h>

#include "cli/output.h"
#include "os/system.h"
#include "cli/terminal.h"
#include "txctl/ctl.h"
#include "txctl/dump_losses.h"
#include "txctl/files.h"

enum {
    WAIT_MS = 30000,             /* for a snapshot, without --timeout */
    PAUSE_MS = 2000,             /* the most that the coordinator allows */
    LASTS_MS = 24 * 3600 * 1000, /* a dump needs the transaction only until pg_dump has its locks */
    PROGRESS_MS = 200
};

typedef struct s_backup {
    const ctl_options_t *options;
    txc_snapshot_options_t snapshot;
    txc_client_t *client;
    txc_tx_t *tx;
    const status_directory_t *before; /* the leader's answer before the snapshot */

    /* The point, and three of its parts. */
    json_t *point;
    json_t *databases;
    uint64_t slot;
    char time[32];

    dumper_t *dumpers[SNAPSHOT_RMS_MAX];
    char *tables[SNAPSHOT_RMS_MAX]; /* of dump_list_tables, for each dumper of MariaDB or MySQL */
    size_t n_dumpers;
} s_backup_t;

/* --- the point ---------------------------------------------------------------------------------------- */

/* Returns the slot up to which the database is swept, or 0 if that is not known. */
static uint64_t s_swept_slot (const status_directory_t *leader, const char *name)
{
    const status_rm_t *rm = cluster_find_rm (leader, name);
    return rm && rm->up && rm->markers ? rm->swept_slot : 0;
}

static bool s_is_mysql (const status_directory_t *leader, const char *name)
{
    const status_rm_t *rm = cluster_find_rm (leader, name);
    return rm && rm->is_mysql;
}

/* Returns a column of a database's position in the snapshot, or "" if it has none. */
static const char *s_position_column (const s_backup_t *self, const char *rm, const char *column)
{
    const txc_result_t *row = txc_tx_snapshot_position (self->tx, rm);
    for (int i = 0; row && i < txc_result_columns (row); i++)
        if (strcmp (txc_result_name (row, i), column) == 0 && !txc_result_is_null (row, 0, i))
            return txc_result_value (row, 0, i, NULL);
    return "";
}

static ctl_status_t s_begin (s_backup_t *self, const char *command)
{
    ctl_status_t status;
    self->before = ctl_ask_directory (self->options, &status);
    if (!self->before)
        return status;

    self->snapshot.wait_ms = self->options->request_ms ? self->options->request_ms : WAIT_MS;
    self->snapshot.positions = 1;
    self->client = ctl_client (self->options);
    if (self->client)
        self->tx = txc_tx_begin (self->client, &(txc_tx_options_t){.timeout_ms = LASTS_MS, .name = command});
    return self->tx ? CTL_OK : ctl_library_told (txc_last_error().code);
}

static void s_end (s_backup_t *self)
{
    txc_tx_destroy (&self->tx);
    txc_client_destroy (&self->client);
    json_decref (self->point);
}

static ctl_status_t s_report_error (const s_backup_t *self, int rc)
{
    if (rc == TXC_OK)
        return CTL_OK;
    ctl_refuse ("%s [%s]", txc_tx_error (self->tx).text, txc_code_name (rc));
    if (rc == TXC_EPERM)
        fputs (
            "txctl: a backup reads all data, so it needs an operator's key with databases. Add these lines\n"
            "below \"operators\" in cluster.cfg, and run txctl apply:\n"
            "    backup\n"
            "        databases = *\n"
            "Then name backup/client.cfg in TXCOORD_CONFIG. In Kubernetes, add the second line to the\n"
            "operator that is there. For a keyring of your own, see rm= in doc/operations/security.md.\n",
            stderr);
    return CTL_REFUSED;
}

/* Returns the row of the position as an object, without its NULL values.  A copy of the database that was not
 * swept up to "swept" is older than the point. */
static json_t *s_position (const s_backup_t *self, const char *rm)
{
    const txc_result_t *row = txc_tx_snapshot_position (self->tx, rm);
    json_t *position = json_object();
    for (int i = 0; row && i < txc_result_columns (row); i++)
        if (!txc_result_is_null (row, 0, i))
            json_object_set_new (position, txc_result_name (row, i),
                                 json_string (txc_result_value (row, 0, i, NULL)));

    if (s_swept_slot (self->before, rm) > 0)
        json_object_set_new (position, "swept", json_integer ((json_int_t) s_swept_slot (self->before, rm)));
    return position;
}

static json_t *s_not_included (const status_directory_t *leader, const json_t *databases)
{
    json_t *names = json_array();
    for (size_t i = 0; i < leader->rms.n; i++) {
        const char *name = leader->rms.items[i].rm;
        if (json_object_get (databases, name))
            continue;
        json_array_append_new (names, json_string (name));
        tool_print (stderr, "txctl: %s is not included, so a restore will not agree with it\n", name);
    }
    return names;
}

/* The leader is asked after the snapshot.  So no database of the snapshot was swept beyond its slot. */
static ctl_status_t s_describe (s_backup_t *self, const char *name)
{
    ctl_status_t status;
    const status_directory_t *leader = ctl_ask_directory (self->options, &status);
    if (!leader)
        return status;

    self->databases = json_object();
    const char *rm;
    for (int i = 0; (rm = txc_tx_snapshot_rm (self->tx, i)); i++)
        json_object_set_new (self->databases, rm, s_position (self, rm));

    struct tm parts;
    strftime (self->time, sizeof self->time, "%Y-%m-%dT%H:%M:%SZ", gmtime_r (&(time_t){time (NULL)}, &parts));
    self->slot = leader->applied_slot;
    self->point =
        json_pack ("{s:s, s:s, s:o, s:I, s:o, s:o}", "name", name, "time", self->time, "cluster",
                   json_sprintf ("%016" PRIx64, leader->cluster), "slot", (json_int_t) self->slot,
                   "databases", self->databases, "not_included", s_not_included (leader, self->databases));
    if (self->point)
        return CTL_OK;
    return ctl_fail (CTL_USAGE, "the name must be valid UTF-8");
}

/* False if the leader does not answer, or the database has markers and is not swept beyond the point. */
static bool s_await_sweep (const s_backup_t *self, const char *rm, uint64_t until_ms)
{
    for (;; poll (NULL, 0, PROGRESS_MS)) {
        ctl_status_t status;
        const status_directory_t *leader = ctl_ask_directory (self->options, &status);
        if (!leader)
            return false;

        const status_rm_t *entry = cluster_find_rm (leader, rm);
        bool needs_no_sweep = entry && entry->up && !entry->markers;
        if (needs_no_sweep || s_swept_slot (leader, rm) > self->slot)
            return true;
        if (clock_ms() >= until_ms)
            return false;
    }
}

/* Waits until all databases are swept beyond the point, which is given out only afterwards.  By that sweep,
 * txagent --restored-to recognizes a database that was not restored.  The end of the session moves the log
 * on, also in an idle cluster. */
static void s_await_sweeps (s_backup_t *self)
{
    txc_tx_destroy (&self->tx);
    txc_client_destroy (&self->client);
    uint64_t until_ms = clock_ms() + self->snapshot.wait_ms;
    const char *rm;
    json_t *database;
    json_object_foreach (self->databases, rm, database)
    {
        if (!s_await_sweep (self, rm, until_ms))
            tool_print (stderr,
                        "txctl: the point is valid, but %s has not been swept since. Until then, txagent "
                        "--restored-to cannot tell whether it was restored: see txctl status\n",
                        rm);
    }
}

/* --- restore-point ------------------------------------------------------------------------------------ */

static bool s_has_positions (const s_backup_t *self)
{
    const char *rm;
    for (int i = 0; (rm = txc_tx_snapshot_rm (self->tx, i)); i++) {
        bool is_mysql = strcmp (s_position_column (self, rm, "kind"), "mysql") == 0;
        if (!*s_position_column (self, rm, "position"))
            return ctl_refuse ("%s has no position in a binary log, so it cannot be restored to a point: "
                               "enable %s, or use txctl dump",
                               rm, is_mysql ? "log_bin and gtid_mode" : "log_bin");
    }
    return true;
}

/* A replay finds a row of such a table by a scan, which waits for ever for the rows of a prepared branch. */
static void s_warn_of_keyless_tables (const s_backup_t *self)
{
    static const char sql[] =
        "SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE()"
        " AND engine = 'InnoDB' AND table_name NOT IN (SELECT table_name FROM information_schema.columns"
        " WHERE table_schema = DATABASE() AND column_key = 'PRI')";
    const char *rm;
    json_t *database;
    json_object_foreach (self->databases, rm, database)
    {
        txc_result_t *tables = NULL;
        if (strcmp (s_position_column (self, rm, "kind"), "postgresql") == 0 ||
            txc_tx_exec (self->tx, rm, sql, 0, NULL, &tables) != TXC_OK)
            continue; /* the point is valid also without this advice */
        for (int i = 0; i < txc_result_rows (tables); i++)
            tool_print (
                stderr,
                "txctl: %s: the table %s has no primary key, so the replay of the binary log can fail: "
                "add one, and take new base backups\n",
                rm, txc_result_value (tables, i, 0, NULL));
        txc_result_destroy (&tables);
    }
}

ctl_status_t ctl_restore_point (const ctl_options_t *options)
{
    s_backup_t self = {.options = options, .snapshot.pause_ms = PAUSE_MS};
    ctl_status_t status = s_begin (&self, "txctl restore-point");
    if (status == CTL_OK)
        status = s_report_error (&self, txc_tx_snapshot (self.tx, options->rm, &self.snapshot));
    if (status == CTL_OK)
        status = s_describe (&self, options->words[0]);
    if (status == CTL_OK && !s_has_positions (&self))
        status = CTL_REFUSED;
    if (status == CTL_OK) {
        s_warn_of_keyless_tables (&self);
        s_await_sweeps (&self);
        ctl_print_json (self.point);
        fputs ("txctl: txcoord does not store this point: keep it with the backups of the databases\n",
               stderr);
    }
    s_end (&self);
    return status;
}

/* --- dump: the arguments ------------------------------------------------------------------------------ */

static bool s_has_dumper (const s_backup_t *self, const char *rm)
{
    for (size_t i = 0; i < self->n_dumpers; i++)
        if (strcmp (dumper_view (self->dumpers[i]).rm, rm) == 0)
            return true;
    return false;
}

static bool s_plan (s_backup_t *self, const char *directory, int n, char **databases)
{
    if (strstr (directory, "://"))
        return ctl_refuse ("name the directory before the databases");
    if (self->options->accept && strcmp (self->options->accept, "rounded_floats") != 0)
        return ctl_refuse ("a dump has exact values, and needs no --accept");
    if (n > SNAPSHOT_RMS_MAX)
        return ctl_refuse ("a dump has at most %d databases", SNAPSHOT_RMS_MAX);

    for (int i = 0; i < n; i++) {
        dumper_t *dumper = dumper_new (databases[i], directory);
        if (!dumper)
            return false;
        bool is_repeated = s_has_dumper (self, dumper_view (dumper).rm);
        self->dumpers[self->n_dumpers++] = dumper;
        if (is_repeated)
            return ctl_refuse ("two databases have the name %s", dumper_view (dumper).rm);
    }
    return true;
}

/* Checks that the snapshot has exactly the databases of the command line. */
static bool s_covers (const s_backup_t *self)
{
    const char *rm;
    size_t n = 0;
    for (; (rm = txc_tx_snapshot_rm (self->tx, (int) n)); n++)
        if (!s_has_dumper (self, rm))
            return ctl_refuse ("%s has no URL: add %s=URL, or list only the other databases with --rm", rm,
                               rm);

    if (n != self->n_dumpers)
        return ctl_refuse (
            "a NAME=URL is no database of this cluster, or is not listed in --rm: see txctl status");
    return true;
}

static bool s_is_mariadb (const dumper_t *dumper)
{
    return dumper_view (dumper).database != NULL; /* only a dumper for MariaDB or MySQL knows this name */
}

/* --- dump: the snapshot ------------------------------------------------------------------------------- */

/* mariadb-dump cannot import a snapshot, and so must begin one while commits pause.  The name of the first
 * table shows that this has happened.  The dump of an earlier attempt is too old, and is replaced. */
static bool s_start_mariadbs (s_backup_t *self)
{
    for (size_t i = 0; i < self->n_dumpers; i++)
        if (s_is_mariadb (self->dumpers[i]) && !dumper_start (self->dumpers[i], NULL))
            return false;

    uint64_t until_ms = clock_ms() + self->snapshot.wait_ms;
    for (size_t i = 0; i < self->n_dumpers;) {
        dumper_view_t view = dumper_view (self->dumpers[i]);
        if (!view.is_running || *view.table)
            i++;
        else if (clock_ms() >= until_ms)
            return ctl_refuse ("%s: the dump has not begun in time: check the URL, or raise --timeout",
                               view.rm);
        else if (!dumper_follow (self->dumpers, self->n_dumpers, PROGRESS_MS))
            return false;
    }
    return true;
}

static ctl_status_t s_take_snapshot (s_backup_t *self)
{
    int rc;
    while ((rc = txc_tx_snapshot (self->tx, self->options->rm, &self->snapshot)) == TXC_PENDING) {
        if (!s_covers (self))
            return CTL_USAGE;
        if (!s_start_mariadbs (self))
            return CTL_REFUSED;
    }
    return s_report_error (self, rc);
}

/* Checks that the dump's URL leads to the server that the agent uses, because a replica lags behind the
 * snapshot. Only that server has the agent's lock, which the last statement of the snapshot's SQL tests. */
static ctl_status_t s_check_mariadb (s_backup_t *self, const dumper_t *dumper)
{
    dumper_view_t view = dumper_view (dumper);
    const char *const *sql = txc_tx_snapshot_sql (self->tx, view.rm, TXC_MARIADB);
    if (!sql)
        return s_report_error (self, txc_tx_error (self->tx).code);
    while (sql[1])
        sql++;

    char *answer = dumper_ask (dumper, *sql);
    if (!answer)
        return CTL_REFUSED;
    bool has_lock = strcmp (answer, "1\n") == 0;
    free (answer);

    const char *database = s_position_column (self, view.rm, "database");
    bool is_mysql = strcmp (s_position_column (self, view.rm, "kind"), "mysql") == 0;
    if (is_mysql != s_is_mysql (self->before, view.rm))
        return ctl_fail (CTL_REFUSED,
                         "%s: the kind of its server was not known when the dump began: dump again", view.rm);
    if (has_lock && strcmp (database, view.database) == 0)
        return CTL_OK;
    return ctl_fail (
        CTL_REFUSED,
        "%s: the URL must lead to the database %s on the server that the agent uses, not to a replica",
        view.rm, database);
}

/* No other database and no other server can import this snapshot, so the URL needs no check. */
static ctl_status_t s_start_postgresql (s_backup_t *self, dumper_t *dumper)
{
    txc_result_t *name = NULL;
    ctl_status_t status =
        s_report_error (self, txc_tx_exec (self->tx, dumper_view (dumper).rm,
                                           "SELECT pg_catalog.pg_export_snapshot()", 0, NULL, &name));
    if (status == CTL_OK && !dumper_start (dumper, txc_result_value (name, 0, 0, NULL)))
        status = CTL_REFUSED;
    txc_result_destroy (&name);
    return status;
}

/* --- dump: the files ---------------------------------------------------------------------------------- */

static double s_megabytes (uint64_t bytes)
{
    return (double) bytes / 1e6;
}

/* Returns false if no program runs any more. */
static bool s_show_progress (const s_backup_t *self)
{
    char text[256] = "";
    for (size_t i = 0; i < self->n_dumpers; i++) {
        dumper_view_t view = dumper_view (self->dumpers[i]);
        size_t size = strlen (text);
        if (view.is_running)
            snprintf (text + size, sizeof text - size, "%s%s: %.1f MB%s%s", size ? "; " : "", view.rm,
                      s_megabytes (view.bytes), *view.table ? ", " : "", view.table);
    }
    tool_progress_change (text);
    return *text != '\0';
}

/* A table that was rewritten, truncated or replaced after the snapshot looks empty, and pg_dump does not
 * notice it.  Its locks prevent later changes, and it has them all when it names its first table.  The query
 * compares the catalog of the snapshot with the present one, which the two functions read. */
static ctl_status_t s_check_tables (s_backup_t *self, const dumper_t *dumper)
{
    static const char sql[] =
        "SELECT name FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace,"
        " pg_catalog.format('%I.%I', nspname, relname) AS name"
        " WHERE relkind = 'r' AND relpersistence <> 't' AND nspname <> 'pg_catalog'"
        " AND (relfilenode, name) IS DISTINCT FROM (pg_catalog.pg_relation_filenode(c.oid),"
        " (pg_catalog.pg_identify_object(c.tableoid, c.oid, 0)).identity) LIMIT 1";
    while (s_show_progress (self) && dumper_view (dumper).is_running && !*dumper_view (dumper).table)
        if (!dumper_follow (self->dumpers, self->n_dumpers, PROGRESS_MS))
            return CTL_REFUSED;

    const char *rm = dumper_view (dumper).rm;
    txc_result_t *changed = NULL;
    ctl_status_t status = s_report_error (self, txc_tx_exec (self->tx, rm, sql, 0, NULL, &changed));
    if (status == CTL_OK && txc_result_rows (changed) > 0) {
        ctl_refuse ("%s: the table %s was truncated, rewritten or renamed while the dump began: dump again",
                    rm, txc_result_value (changed, 0, 0, NULL));
        status = CTL_REFUSED;
    }
    txc_result_destroy (&changed);
    return status;
}

/* A dump lacks the branches that were prepared at its snapshot, and so does the log behind its position.  A
 * replay of that log would fail at their commits, so the point of a dump offers no positions. */
static bool s_write_point (const s_backup_t *self, const char *directory)
{
    const char *rm;
    json_t *database;
    json_object_foreach (self->databases, rm, database)
    {
        json_object_del (database, "log");
        json_object_del (database, "position");
    }

    text_t text;
    json_dumpf (self->point, text_open (&text), JSON_INDENT (2));
    fputc ('\n', text.out);
    files_t files = {.directory = directory};
    files_replace (&files, "point.json", 0644, text_close (&text));
    free (text.bytes);
    return !files.failed;
}

static bool s_prepare (s_backup_t *self, size_t i)
{
    dumper_t *dumper = self->dumpers[i];
    if (!dumper_choose (dumper, s_is_mysql (self->before, dumper_view (dumper).rm)))
        return false;
    if (!s_is_mariadb (dumper))
        return true;
    return dump_sees_all (dumper) && dumper_plan_rows (dumper) &&
           (self->tables[i] = dump_list_tables (dumper)) != NULL;
}

static ctl_status_t s_dump (s_backup_t *self, const char *directory)
{
    ctl_status_t status = s_begin (self, "txctl dump");
    for (size_t i = 0; status == CTL_OK && i < self->n_dumpers; i++)
        if (!s_prepare (self, i))
            status = CTL_REFUSED;

    if (status == CTL_OK)
        status = s_take_snapshot (self);
    if (status == CTL_OK)
        status = s_describe (self, directory);

    for (size_t i = 0; status == CTL_OK && i < self->n_dumpers; i++)
        if (!s_is_mariadb (self->dumpers[i]))
            status = s_start_postgresql (self, self->dumpers[i]);
    for (size_t i = 0; status == CTL_OK && i < self->n_dumpers; i++)
        if (s_is_mariadb (self->dumpers[i]))
            status = s_check_mariadb (self, self->dumpers[i]);

    for (size_t i = 0; status == CTL_OK && i < self->n_dumpers; i++)
        if (!s_is_mariadb (self->dumpers[i]))
            status = s_check_tables (self, self->dumpers[i]);
    while (status == CTL_OK && s_show_progress (self))
        if (!dumper_follow (self->dumpers, self->n_dumpers, PROGRESS_MS))
            status = CTL_REFUSED;
    for (size_t i = 0; status == CTL_OK && i < self->n_dumpers; i++)
        if (self->tables[i] && !(dump_has_same_tables (self->dumpers[i], self->tables[i]) &&
                                 dumper_has_exact_rows (self->dumpers[i])))
            status = CTL_REFUSED;

    if (status != CTL_OK)
        return status;
    s_await_sweeps (self);
    return s_write_point (self, directory) ? CTL_OK : CTL_USAGE;
}

static void s_print_files (const s_backup_t *self, const char *directory)
{
    for (size_t i = 0; i < self->n_dumpers; i++) {
        dumper_view_t view = dumper_view (self->dumpers[i]);
        tool_print (stdout, "%s: %.1f MB in %s\n", view.rm, s_megabytes (view.bytes), view.path);
    }
    tool_print (stdout, "the dump in %s is complete: it shows these databases at %s\n", directory,
                self->time);
}

ctl_status_t ctl_dump (const ctl_options_t *options)
{
    const char *directory = options->words[0];
    s_backup_t self = {.options = options, .snapshot = {.pause_ms = PAUSE_MS, .during = 1}};
    signal (SIGCHLD, SIG_DFL); /* if the caller ignores it, the programs' exit statuses would be lost */
    bool is_valid = s_plan (&self, directory, options->n_words - 1, options->words + 1) &&
                    files_begin (directory, "dump", "");
    ctl_status_t status = is_valid ? s_dump (&self, directory) : CTL_USAGE;
    if (status == CTL_OK && options->json)
        ctl_print_json (self.point);
    else if (status == CTL_OK)
        s_print_files (&self, directory);

    s_end (&self);
    for (size_t i = 0; i < self.n_dumpers; i++) {
        dumper_destroy (&self.dumpers[i], status == CTL_OK);
        free (self.tables[i]);
    }
    return status;
}
