/* SPDX-License-Identifier: Apache-2.0 */
/*
 * binlog.c - makes MariaDB agree with its binary log after a crash.
 *
 * MariaDB logs each step of a prepared branch before InnoDB has it on disk, and its recovery does not compare
 * the two (MDEV-21469).  Replicas follow the log, so each of two mismatches would stop them:
 *
 *   Only the log has the end.      The agent would end the branch again, and a replica would not know it any
 *                                  more (error 1397).  The repair repeats the end without logging it.
 *   Only the log has the prepare.  A replica would keep the branch's locks for ever (error 1205).  The repair
 *                                  logs a rollback.  That is right, because the branch has never voted.
 *
 * The repair reads the log from a position that the agent or txctl setup has saved before the crash, through
 * the procedures of sql/mariadb/binlog.sql.  It can be interrupted and repeated at any point.  It does not
 * assume that the server is idle, because an agent of an older version may have served it since the restart.
 */
#include "config.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/id.h"
#include "base/mem.h"

#include "mysql/recovery/recovery.h"

enum {
    S_SAVE_MS = 10000,     /* so a repair reads what the server has logged in its last 10 to 20 s */
    S_READ_MS = 60000,     /* after this time, the repair gives up, and the database is served */
    S_PAGE_EVENTS = 10000, /* the limit in txcoord_binlog_read */
    S_FIRST_OFFSET = 4,    /* of a file's first event */
    S_CANNOT_READ = 1220,
    S_NO_PROCEDURE = 1305
};

/* --- the saved position -------------------------------------------------------------------------- */

static void s_state_row (void *arg, char **values, const unsigned long *sizes)
{
    my_binlog_t *binlog = arg;
    (void) sizes;
    binlog->is_repair_due = strcmp (values[0], "1") == 0;
    binlog->saved_file = strtoull (values[1], NULL, 10);
    binlog->saved_offset = strtoull (values[2], NULL, 10);
    binlog->last_file = strtoull (values[3], NULL, 10);
    copy_text (binlog->problem, sizeof binlog->problem, values[4] ? values[4] : "");
}

int my_binlog_read_state (txc_rm_conn_t *conn, my_binlog_t *binlog, txc_rm_error_t *error)
{
    *binlog = (my_binlog_t){.kind = MY_BINLOG_NONE};
    if (!conn->mariadb)
        return 0;

    char engine[64] = "";
    int rc = my_value (conn, "SELECT IF(@@log_bin, 'files', NULL)", engine, sizeof engine, error);
    if (rc != 0 || !engine[0])
        return rc;

    if (my_server_version (conn) >= 120300) {
        rc = my_value (conn,
                       "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_VARIABLES"
                       " WHERE VARIABLE_NAME = 'BINLOG_STORAGE_ENGINE'",
                       engine, sizeof engine, error);
        if (rc != 0 || engine[0]) {
            binlog->kind = MY_BINLOG_IN_ENGINE;
            return rc;
        }
    }

    txc_rm_error_t why = {0};
    rc = my_queryf (conn, "?iiiiT", s_state_row, binlog, &why, "CALL %s.txcoord_binlog_state ('%s')",
                    conn->schema, conn->rm->name);
    bool is_missing = rc == MY_ROUTINE_DENIED || rc == S_NO_PROCEDURE;
    binlog->kind = is_missing ? MY_BINLOG_UNWATCHED : MY_BINLOG_WATCHED;
    if (rc == 0 || is_missing)
        return 0;
    *error = why;
    return rc;
}

/* problem: what the repair has left, or NULL. */
static int s_save (txc_rm_conn_t *conn, const char *problem, txc_rm_error_t *error)
{
    buffer_t sql = {0};
    my_append (&sql, "CALL %s.txcoord_binlog_save ('%s', ", conn->schema, conn->rm->name);
    if (problem)
        my_append_hex (&sql, problem, strlen (problem));
    my_append_text (&sql, problem ? ")" : "NULL)");
    return my_run_built (conn, &sql, "save the position in the binary log", error);
}

/* A failure only makes the next repair read more.  This also goes on while the procedures are missing, so
 * that a later txctl setup needs no restart of the agent. */
int my_binlog_advance (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (conn->save_binlog_ms == 0 || waiting_now_ms() < conn->save_binlog_ms)
        return 0;
    conn->save_binlog_ms = waiting_now_ms() + S_SAVE_MS;

    txc_rm_error_t why = {0};
    if (s_save (conn, NULL, &why) != MY_LOST)
        return 0;
    *error = why;
    return MY_LOST;
}

/* --- reading the log ------------------------------------------------------------------------------- */

typedef enum s_step { S_NO_STEP, S_PREPARE, S_COMMIT, S_ROLLBACK } s_step_t;

typedef struct s_branch {
    char gtrid[GTRID_MAX + 1], bqual[BQUAL_MAX + 1];
    s_step_t logged; /* its last step in the log */
    bool is_listed;  /* by XA RECOVER, before the log was read */
    bool has_stand_in;
} s_branch_t;

typedef struct s_repair {
    txc_rm_conn_t *conn;
    txc_rm_error_t error;
    buffer_t branches;     /* of s_branch_t: those that are listed, or whose last step is a prepare */
    uint64_t file, offset; /* of the last event that was read; reading it again does no harm */
    uint64_t until_ms;
    unsigned n_ended, n_rolled_back;
} s_repair_t;

static s_branch_t *s_branch_at (const s_repair_t *self, size_t index)
{
    return index < self->branches.size / sizeof (s_branch_t)
               ? (s_branch_t *) (void *) self->branches.bytes + index
               : NULL;
}

static s_branch_t *s_find (const s_repair_t *self, const s_branch_t *name)
{
    s_branch_t *branch;
    for (size_t i = 0; (branch = s_branch_at (self, i)); i++)
        if (strcmp (branch->bqual, name->bqual) == 0 && strcmp (branch->gtrid, name->gtrid) == 0)
            break;
    return branch;
}

/* A name that passes this test needs no escapes in SQL. */
static bool s_is_ours (const s_repair_t *self, const s_branch_t *branch)
{
    char rm[RM_NAME_MAX + 1];
    return gtrid_parse (branch->gtrid, strlen (branch->gtrid), &(gtrid_t){0}) &&
           bqual_parse (branch->bqual, strlen (branch->bqual), rm, &(uint64_t){0}) &&
           strcmp (rm, self->conn->rm->name) == 0;
}

static void s_note_listed (void *arg, const txc_rm_found_t *found)
{
    s_repair_t *self = arg;
    s_branch_t branch = {.is_listed = true};
    copy_text (branch.gtrid, sizeof branch.gtrid, found->gtrid);
    copy_text (branch.bqual, sizeof branch.bqual, found->bqual);
    if (found->format_id == FORMAT_ID && s_is_ours (self, &branch))
        buffer_add (&self->branches, &branch, sizeof branch);
}

/* Reads X'...', into a zeroed text.  Returns what follows, or NULL. */
static const char *s_read_hex (const char *at, char *text, size_t size)
{
    size_t length;
    if (strncmp (at, "X'", 2) != 0 ||
        sodium_hex2bin ((unsigned char *) text, size - 1, at + 2, strlen (at + 2), NULL, &length, &at) != 0)
        return NULL;
    return strncmp (at, "',", 2) == 0 && strlen (text) == length ? at + 2 : NULL;
}

/* SHOW BINLOG EVENTS puts some settings of the session before the text of a Query event, for example
 * "set foreign_key_checks=0, @@sql_if_exists=1; ".  A user's statement can begin with "set", too.  But it can
 * have a semicolon only within quotes or a comment, which no character of this list begins. */
static const char *s_skip_settings (const char *text)
{
    if (strncmp (text, "set ", strlen ("set ")) != 0)
        return text;
    const char *end = text + strspn (text, "abcdefghijklmnopqrstuvwxyz0123456789_@.=, ");
    return strncmp (end, "; ", 2) == 0 ? end + 2 : text;
}

/* Reads an event such as XA COMMIT X'...',X'...',1.
 *
 * The server composes the text of these events itself, so it has none of the client's comments or spellings.
 * It never compresses them, and never shows "use `db`; " before them.  A user's text is in events of other
 * types, such as Annotate_rows, or is a whole statement of another kind, which cannot begin with XA. */
static bool s_parse_event (const char *type, const char *text, s_branch_t *branch)
{
    static const struct {
        const char *type, *words;
    } steps[] = {[S_PREPARE] = {"XA_prepare", "XA PREPARE "},
                 [S_COMMIT] = {"Query", "XA COMMIT "},
                 [S_ROLLBACK] = {"Query", "XA ROLLBACK "}};

    text = s_skip_settings (text);
    for (s_step_t step = S_PREPARE; step <= S_ROLLBACK; step++) {
        size_t size = strlen (steps[step].words);
        if (strcmp (type, steps[step].type) != 0 || strncmp (text, steps[step].words, size) != 0)
            continue;

        *branch = (s_branch_t){.logged = step};
        const char *at = s_read_hex (text + size, branch->gtrid, sizeof branch->gtrid);
        at = at ? s_read_hex (at, branch->bqual, sizeof branch->bqual) : NULL;
        return at && strtol (at, NULL, 10) == FORMAT_ID;
    }
    return false;
}

static void s_take_event (s_repair_t *self, const char *type, const char *text)
{
    s_branch_t event;
    if (!s_parse_event (type, text, &event) || !s_is_ours (self, &event))
        return;

    s_branch_t *known = s_find (self, &event);
    if (!known && event.logged == S_PREPARE)
        buffer_add (&self->branches, &event, sizeof event);
    else if (known && (known->is_listed || known->has_stand_in || event.logged == S_PREPARE))
        known->logged = event.logged;
    else if (known) { /* The log and InnoDB agree, so the last branch takes its place. */
        *known = *s_branch_at (self, self->branches.size / sizeof *known - 1);
        self->branches.size -= sizeof *known;
    }
}

/* Reads the next events of the present file.  my_query would lose the rows that come before an error. */
static int s_read_page (s_repair_t *self, unsigned *n_events)
{
    enum { OFFSET = 1, TYPE, TEXT = 5, N_COLUMNS };
    txc_rm_conn_t *conn = self->conn;
    char sql[SCHEMA_MAX + RM_NAME_MAX + 100];
    snprintf (sql, sizeof sql, "CALL %s.txcoord_binlog_read ('%s', %" PRIu64 ", %" PRIu64 ")", conn->schema,
              conn->rm->name, self->file, self->offset);

    *n_events = 0;
    if (my_send (conn, sql, strlen (sql), &self->error) != 0)
        return MY_LOST;
    if (mysql_read_query_result (conn->my) != 0)
        return my_error (conn, "read the binary log", &self->error);
    MYSQL_RES *rows = mysql_use_result (conn->my);
    if (!rows || mysql_num_fields (rows) < N_COLUMNS) {
        mysql_free_result (rows);
        return my_take_error (conn, 0, "", SHAPE_WRONG_TEXT, "", &self->error);
    }

    for (MYSQL_ROW row; (row = mysql_fetch_row (rows)); ++*n_events) {
        if (row[OFFSET])
            self->offset = strtoull (row[OFFSET], NULL, 10);
        if (row[TYPE] && row[TEXT])
            s_take_event (self, row[TYPE], row[TEXT]);
    }
    int rc = mysql_errno (conn->my) ? my_error (conn, "read the binary log", &self->error) : 0;
    mysql_free_result (rows);

    /* The rows of a procedure are followed by its status. */
    if (rc == 0 && mysql_next_result (conn->my) > 0)
        rc = my_error (conn, "read the binary log", &self->error);
    return rc;
}

typedef struct s_file {
    uint64_t number, size;
} s_file_t;

static void s_file_row (void *arg, char **values, const unsigned long *sizes)
{
    s_file_t *file = arg;
    (void) sizes;
    const char *dot = strrchr (values[0], '.');
    if (dot && strtoull (dot + 1, NULL, 10) == file->number)
        file->size = strtoull (values[1], NULL, 10);
}

/* Returns 0 if a file that cannot be read on has ended.  A crash can tear its last event, which no replica
 * has got then.  Or the file was purged, and the later ones still have the last step of each of their
 * branches.  But the server gives the same error for an event above max_allowed_packet, behind which a branch
 * may have ended. */
static int s_check_end_of_file (s_repair_t *self)
{
    txc_rm_conn_t *conn = self->conn;
    s_file_t file = {.number = self->file};
    char largest[24] = "";
    int rc = my_queryf (conn, "*ti", s_file_row, &file, &self->error, "CALL %s.txcoord_binlog_files ('%s')",
                        conn->schema, conn->rm->name);
    if (rc == 0)
        rc = my_value (conn, "SELECT @@max_allowed_packet", largest, sizeof largest, &self->error);
    if (rc != 0 || file.size < self->offset + strtoull (largest, NULL, 10))
        return rc;

    my_fail (&self->error, TXC_RM_ERROR, TXC_ERM,
             "file %" PRIu64 " cannot be read after offset %" PRIu64
             ": an event may exceed max_allowed_packet",
             self->file, self->offset);
    return S_CANNOT_READ;
}

/* Reads on to the present end of the log.  Returns 0, an error number, or MY_LOST. */
static int s_read_to_end (s_repair_t *self)
{
    my_binlog_t binlog;
    int rc = my_binlog_read_state (self->conn, &binlog, &self->error);
    while (rc == 0 && self->file <= binlog.last_file) {
        if (waiting_now_ms() > self->until_ms) {
            my_fail (&self->error, TXC_RM_ERROR, TXC_ETIMEDOUT, "reading it has taken too long");
            return S_CANNOT_READ;
        }

        unsigned n_events;
        rc = s_read_page (self, &n_events);
        if (rc == 0 && n_events == S_PAGE_EVENTS)
            continue;

        if (rc == S_CANNOT_READ && self->file < binlog.last_file)
            rc = s_check_end_of_file (self);
        if (rc != 0 || self->file == binlog.last_file)
            return rc;

        self->file++;
        self->offset = S_FIRST_OFFSET;
    }
    return rc;
}

/* --- the repair ------------------------------------------------------------------------------------ */

static const char *s_token_of (const s_branch_t *branch)
{
    return strrchr (branch->bqual, '.') + 1;
}

/* Ends a prepared branch without logging that.  "Unknown XID" means that a living session has just done so.
 */
static int s_end_unlogged (s_repair_t *self, const s_branch_t *branch, bool is_commit)
{
    int rc = my_run (self->conn, &self->error, "CALL %s.txcoord_binlog_end ('%s', '%s', '%s', %d)",
                     self->conn->schema, self->conn->rm->name, branch->gtrid, s_token_of (branch), is_commit);
    return rc == MY_XA_NOTA || rc == MY_XA_RBROLLBACK ? 0 : rc;
}

static void s_stand_in_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    ((s_branch_t *) arg)->has_stand_in = strcmp (values[0], "1") == 0;
}

/* The procedure restores the session after an error.  Only a KILL QUERY can keep it from that, and the
 * session must then not go on with its logging off. */
static int s_make_stand_in (s_repair_t *self, s_branch_t *branch)
{
    txc_rm_conn_t *conn = self->conn;
    int rc = my_queryf (conn, "1i", s_stand_in_row, branch, &self->error,
                        "CALL %s.txcoord_binlog_stand_in ('%s', '%s', '%s')", conn->schema, conn->rm->name,
                        branch->gtrid, s_token_of (branch));
    if (rc == 0 || rc == MY_LOST)
        return rc;

    char is_clean[8] = "";
    my_value (conn, "SELECT @@sql_log_bin AND NOT @@in_transaction", is_clean, sizeof is_clean,
              &(txc_rm_error_t){0});
    if (strcmp (is_clean, "1") == 0)
        return rc;
    conn->lost = true;
    return MY_LOST;
}

/* Takes the name of each branch whose last step in the log is its prepare, unless a branch has that name. */
static int s_make_stand_ins (s_repair_t *self)
{
    int rc = 0;
    s_branch_t *branch;
    for (size_t i = 0; rc == 0 && (branch = s_branch_at (self, i)); i++)
        if (branch->logged == S_PREPARE)
            rc = s_make_stand_in (self, branch);
    return rc;
}

static int s_repair_branch (s_repair_t *self, s_branch_t *branch)
{
    int rc = 0;
    if (branch->has_stand_in && branch->logged == S_PREPARE) {
        char xid[MY_XID_SIZE];
        my_sql_xid (FORMAT_ID, branch->gtrid, branch->bqual, xid);
        rc = my_run (self->conn, &self->error, "XA ROLLBACK %s", xid);
        self->n_rolled_back++;
    } else if (branch->has_stand_in)
        rc = s_end_unlogged (self, branch, false); /* The real branch has ended while the log was read. */
    else if (branch->is_listed && (branch->logged == S_COMMIT || branch->logged == S_ROLLBACK)) {
        rc = s_end_unlogged (self, branch, branch->logged == S_COMMIT);
        self->n_ended++;
    }

    if (rc == 0)
        *branch = (s_branch_t){0};
    return rc;
}

/* Returns 0, an error number, or MY_LOST.  After an error, self->branches has those that may still differ. */
static int s_run (s_repair_t *self)
{
    txc_rm_status_t status = my_xa_recover (self->conn, s_note_listed, self, &self->error);
    if (status != TXC_RM_OK)
        return status == TXC_RM_LOST ? MY_LOST : self->error.native;

    int rc = s_read_to_end (self);
    if (rc == 0)
        rc = s_make_stand_ins (self);

    /* While a stand-in has the name, nobody can log a step for it.  So the log now tells the whole truth. */
    if (rc == 0)
        rc = s_read_to_end (self);

    s_branch_t *branch;
    for (size_t i = 0; rc == 0 && (branch = s_branch_at (self, i)); i++)
        rc = s_repair_branch (self, branch);
    return rc;
}

static void s_describe_problem (const s_repair_t *self, char problem[MY_BINLOG_PROBLEM_SIZE])
{
    enum { NAMED_MAX = 4 };
    buffer_t text = {0};
    my_append (&text, "after a restart, the server could not be made to agree with its binary log (%.150s)",
               self->error.text);

    unsigned n_left = 0;
    const s_branch_t *branch;
    for (size_t i = 0; (branch = s_branch_at (self, i)); i++)
        if (branch->gtrid[0] && ++n_left <= NAMED_MAX)
            my_append (&text, "%s '%s','%s'", n_left == 1 ? "; these branches may differ:" : ",",
                       branch->gtrid, branch->bqual);
    if (n_left > NAMED_MAX)
        my_append (&text, " and %u more", n_left - NAMED_MAX);

    copy_text (problem, MY_BINLOG_PROBLEM_SIZE, (const char *) text.bytes);
    free (text.bytes);
}

/* Returns OK, RETRY or LOST.  After OK, problem says what could not be repaired, or stays empty. */
static txc_rm_status_t s_repair (txc_rm_conn_t *conn, const my_binlog_t *binlog,
                                 char problem[MY_BINLOG_PROBLEM_SIZE], txc_rm_warn_fn *warn, void *arg,
                                 txc_rm_error_t *error)
{
    s_repair_t self = {.conn = conn,
                       .file = binlog->saved_file,
                       .offset = binlog->saved_offset,
                       .until_ms = waiting_now_ms() + S_READ_MS};

    /* Each start of the server begins a new file, so this log was reset, or belongs to another copy. */
    if (binlog->saved_file >= binlog->last_file)
        return TXC_RM_OK;

    int rc = s_run (&self);
    bool must_repeat = rc == MY_LOST || rc == MY_LOCK_WAIT_TIMEOUT || rc == MY_DEADLOCK;

    if (rc == 0 && self.n_ended + self.n_rolled_back > 0) {
        char line[200];
        snprintf (
            line, sizeof line,
            "made the server agree with its binary log after a crash: repeated the end of %u branches, and "
            "logged the rollback of %u",
            self.n_ended, self.n_rolled_back);
        warn (arg, line);
    } else if (rc != 0 && !must_repeat) {
        s_describe_problem (&self, problem);
        warn (arg, problem);
    }

    free (self.branches.bytes);
    if (!must_repeat)
        return TXC_RM_OK;
    *error = self.error;
    return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
}

txc_rm_status_t my_binlog_repair (txc_rm_conn_t *conn, txc_rm_warn_fn *warn, void *arg, txc_rm_error_t *error)
{
    my_binlog_t binlog;
    txc_rm_error_t why = {0};
    char problem[MY_BINLOG_PROBLEM_SIZE] = "";
    int rc = my_binlog_read_state (conn, &binlog, &why);
    bool was_read = rc == 0;

    txc_rm_status_t status =
        binlog.is_repair_due ? s_repair (conn, &binlog, problem, warn, arg, error) : TXC_RM_OK;
    if (status != TXC_RM_OK)
        return status;

    if (rc == 0 && binlog.kind == MY_BINLOG_WATCHED)
        rc = s_save (conn, problem[0] ? problem : NULL, &why);
    if (rc == MY_LOST)
        return my_fail_lost (error);

    /* If a repair has failed and cannot record that, it stays due, and txctl doctor says so.  A later save
     * would hide it. */
    bool is_in_files = binlog.kind == MY_BINLOG_WATCHED || binlog.kind == MY_BINLOG_UNWATCHED;
    bool stays_due = !was_read || (rc != 0 && problem[0]);
    conn->save_binlog_ms = is_in_files && !stays_due ? waiting_now_ms() + S_SAVE_MS : 0;
    return TXC_RM_OK;
}
