/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "mem.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"

/*
 * The file is text, with one line for each change.  One space separates the words.
 * A last line without a newline was torn by a crash, and is ignored.
 *
 *     store ID LAST_SERIAL                                 the first line
 *     row KEY VALUE
 *     marker MARKER
 *     swept RM ROUND REPLICA SLOT GAP MARKER...
 *     participants (KEY VALUE)...                          see mem_participants.c
 *     prepared SERIAL FORMAT GTRID BQUAL MARKER (KEY VALUE)...
 *     applied SERIAL MARKER (KEY VALUE)...                 a one-phase commit
 *     committed SERIAL
 *     rolled_back SERIAL
 *
 * A MARKER is STATE:RM:SESSION:N:TOKEN:MODE, with a mem_mark_t and hexadecimal numbers.
 * The file is written without fsync, so it survives a killed process, but not a lost
 * machine.  It is compacted when it is opened.
 */

static int s_error (txc_rm_t *rm, txc_rm_error_t *error, int code, const char *what)
{
    mem_fail (error, TXC_RM_LOST, code, "58030", "store file %.150s: %s", rm->path, what);
    return code;
}

/* --- writing ------------------------------------------------------------------ */

static void s_put_marker (FILE *file, const txc_rm_key_t *key, mem_mark_t state)
{
    fprintf (file, " %c:%" PRIx64 ":%" PRIx64 ":%" PRIx64 ":%" PRIx64 ":%c", (char) state, key->rm,
             key->session, key->n, key->token, key->mode ? key->mode : '-');
}

static void s_put_marker_line (FILE *file, const mem_marker_t *marker)
{
    fputs ("marker", file);
    s_put_marker (file, &marker->key, marker->state);
    fputc ('\n', file);
}

static void s_put_swept (FILE *file, uint64_t key, const txc_rm_cursor_t *cursor, size_t n,
                         const mem_marker_t *changes)
{
    fprintf (file, "swept %" PRIu64 " %" PRIu64 " %" PRIu32 " %" PRIu64 " %d", key, cursor->round,
             cursor->replica, cursor->slot, cursor->gap);
    for (size_t i = 0; i < n; i++)
        s_put_marker (file, &changes[i].key, changes[i].state);
    fputc ('\n', file);
}

static void s_put_writes (FILE *file, const mem_branch_t *branch)
{
    s_put_marker (file, &branch->key, branch->marker ? branch->marker->state : MEM_MARK_NONE);
    for (uint32_t i = 0; i < branch->n_writes; i++)
        fprintf (file, " %s %s", branch->writes[i].row->key, branch->writes[i].value);
    fputc ('\n', file);
}

static void s_put_prepared (FILE *file, const mem_branch_t *branch)
{
    fprintf (file, "prepared %" PRIu64 " %" PRId32 " %s %s", branch->serial, branch->format_id, branch->gtrid,
             branch->bqual);
    s_put_writes (file, branch);
}

/* A failed write can leave half a line, which nothing may follow.  So the file is closed then. */
static bool s_flushed (txc_rm_t *rm)
{
    if (fflush (rm->file) == 0 && !ferror (rm->file))
        return true;
    fclose (rm->file);
    rm->file = NULL;
    return false;
}

bool mem_file_prepared (txc_rm_t *rm, const mem_branch_t *branch)
{
    if (!rm->file)
        return !rm->path;
    s_put_prepared (rm->file, branch);
    return s_flushed (rm);
}

bool mem_file_committed_now (txc_rm_t *rm, const mem_branch_t *branch)
{
    if (!rm->file)
        return !rm->path;
    fprintf (rm->file, "applied %" PRIu64, branch->serial);
    s_put_writes (rm->file, branch);
    return s_flushed (rm);
}

bool mem_file_ended (txc_rm_t *rm, uint64_t serial, bool commit)
{
    if (!rm->file)
        return !rm->path;
    fprintf (rm->file, "%s %" PRIu64 "\n", commit ? "committed" : "rolled_back", serial);
    return s_flushed (rm);
}

bool mem_file_marker (txc_rm_t *rm, const mem_marker_t *marker)
{
    if (!rm->file)
        return !rm->path;
    s_put_marker_line (rm->file, marker);
    return s_flushed (rm);
}

bool mem_file_participants (txc_rm_t *rm, const char *words)
{
    if (!rm->file)
        return !rm->path;
    fprintf (rm->file, "participants %s\n", words);
    return s_flushed (rm);
}

bool mem_file_swept (txc_rm_t *rm, uint64_t key, const txc_rm_cursor_t *cursor, size_t n,
                     const mem_marker_t *changes)
{
    if (!rm->file)
        return !rm->path;
    s_put_swept (rm->file, key, cursor, n, changes);
    return s_flushed (rm);
}

/* --- reading ------------------------------------------------------------------ */

static bool s_number (char **rest, uint64_t *number)
{
    char *word = strtok_r (NULL, " ", rest), *end;
    if (!word)
        return false;
    *number = strtoull (word, &end, 10);
    return end != word && !*end;
}

static bool s_parse_marker (const char *word, txc_rm_key_t *key, mem_mark_t *state)
{
    char letter = 0;
    bool good = word && sscanf (word, "%c:%" SCNx64 ":%" SCNx64 ":%" SCNx64 ":%" SCNx64 ":%c", &letter,
                                &key->rm, &key->session, &key->n, &key->token, &key->mode) == 6;
    *state = (mem_mark_t) letter;
    return good;
}

/* Applies the markers in the rest of a line. */
static bool s_read_markers (txc_rm_t *rm, char **rest)
{
    txc_rm_key_t key;
    mem_mark_t state;
    for (const char *word; (word = strtok_r (NULL, " ", rest)) != NULL;) {
        if (!s_parse_marker (word, &key, &state))
            return false;
        mem_marker_put (rm, &key, state);
    }
    return true;
}

static bool s_read_swept (txc_rm_t *rm, char **rest)
{
    enum { KEY, ROUND, REPLICA, SLOT, GAP, WORDS };
    uint64_t words[WORDS];
    for (int i = 0; i < WORDS; i++)
        if (!s_number (rest, &words[i]))
            return false;
    *mem_cursor (rm, words[KEY]) = (txc_rm_cursor_t){.round = words[ROUND],
                                                     .replica = (uint32_t) words[REPLICA],
                                                     .slot = words[SLOT],
                                                     .gap = words[GAP] != 0};
    return s_read_markers (rm, rest);
}

/* Gives the branch the marker and the writes in the rest of a line. */
static bool s_read_writes (txc_rm_t *rm, mem_branch_t *branch, char **rest)
{
    char *key, *value;
    mem_mark_t state;
    if (!s_parse_marker (strtok_r (NULL, " ", rest), &branch->key, &state))
        return false;
    if (state != MEM_MARK_NONE) {
        branch->marker = mem_marker_put (rm, &branch->key, state);
        branch->marker->holder = branch;
    }
    while ((key = strtok_r (NULL, " ", rest))) {
        value = strtok_r (NULL, " ", rest);
        mem_row_t *row = mem_row (rm, key);
        if (!value || (row->holder && row->holder != branch))
            return false;
        row->holder = branch;
        mem_branch_write (branch, row, value);
    }
    return true;
}

static mem_branch_t *s_branch_of (txc_rm_t *rm, uint64_t serial)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&rm->branches, &cursor); node;
         node = hash_step (&rm->branches, &cursor)) {
        mem_branch_t *branch = CONTAINER (node, mem_branch_t, node);
        if (branch->serial == serial)
            return branch;
    }
    return NULL;
}

static mem_branch_t *s_read_branch (txc_rm_t *rm, const txc_rm_xid_t *xid, uint64_t serial, char **rest)
{
    mem_branch_t *branch = mem_branch_new (rm, xid);
    branch->serial = serial;
    branch->state = MEM_PREPARED;
    branch->since_ms = mem_now_ms();
    return s_read_writes (rm, branch, rest) ? branch : NULL;
}

static bool s_read_prepared (txc_rm_t *rm, uint64_t serial, char **rest)
{
    uint64_t format;
    if (!s_number (rest, &format) || format > INT32_MAX)
        return false;
    txc_rm_xid_t xid = {.format_id = (int32_t) format};
    xid.gtrid = strtok_r (NULL, " ", rest);
    xid.bqual = strtok_r (NULL, " ", rest);
    return xid.gtrid && xid.bqual && s_read_branch (rm, &xid, serial, rest);
}

/* Applies one line.  Returns false if it is not valid. */
static bool s_read_line (txc_rm_t *rm, char *line)
{
    char *rest, *verb = strtok_r (line, " ", &rest);
    uint64_t serial;
    if (!verb)
        return false;
    if (strcmp (verb, "row") == 0) {
        char *key = strtok_r (NULL, " ", &rest), *value = strtok_r (NULL, " ", &rest);
        if (!key || !value)
            return false;
        mem_row_t *row = mem_row (rm, key);
        free (row->value);
        row->value = mem_strdup (value);
        return true;
    }
    if (strcmp (verb, "marker") == 0)
        return s_read_markers (rm, &rest);
    if (strcmp (verb, "participants") == 0) {
        mem_participants_apply (rm, rest);
        return true;
    }
    if (strcmp (verb, "swept") == 0)
        return s_read_swept (rm, &rest);
    if (!s_number (&rest, &serial))
        return false;
    if (strcmp (verb, "store") == 0) {
        rm->id = serial;
        return s_number (&rest, &rm->last_serial);
    }
    bool good = true;
    uint64_t last = serial > rm->last_serial ? serial : rm->last_serial;
    if (strcmp (verb, "prepared") == 0)
        good = s_read_prepared (rm, serial, &rest);
    else if (strcmp (verb, "applied") == 0) {
        txc_rm_xid_t nobody = {.gtrid = "", .bqual = ""};
        mem_branch_t *branch = s_read_branch (rm, &nobody, serial, &rest);
        if ((good = branch != NULL))
            mem_branch_end (rm, &branch, true);
    } else {
        bool commit = strcmp (verb, "committed") == 0;
        mem_branch_t *branch = s_branch_of (rm, serial);
        if (!commit && strcmp (verb, "rolled_back") != 0)
            return false;
        if (branch)
            mem_branch_end (rm, &branch, commit);
    }
    rm->last_serial = last; /* mem_branch_new has advanced it */
    return good;
}

static int s_read (txc_rm_t *rm, txc_rm_error_t *error)
{
    FILE *file = fopen (rm->path, "r");
    if (!file)
        return errno == ENOENT ? TXC_OK : s_error (rm, error, TXC_EIO, strerror (errno));
    char *line = NULL;
    size_t size = 0;
    ssize_t length;
    int rc = TXC_OK;
    while (rc == TXC_OK && (length = getline (&line, &size, file)) > 0) {
        if (line[length - 1] != '\n')
            break;
        line[length - 1] = '\0';
        if (!s_read_line (rm, line))
            rc = s_error (rm, error, TXC_ECORRUPT, "a line makes no sense; is it a store of this plugin?");
    }
    free (line);
    fclose (file);
    return rc;
}

static int s_rewrite (txc_rm_t *rm, txc_rm_error_t *error)
{
    size_t size = strlen (rm->path) + 5;
    char *path = mem_alloc (size);
    snprintf (path, size, "%s.new", rm->path);
    FILE *file = fopen (path, "we");
    if (file) {
        fprintf (file, "store %" PRIu64 " %" PRIu64 "\n", rm->id, rm->last_serial);
        hash_cursor_t cursor;
        for (hash_node_t *node = hash_begin (&rm->rows, &cursor); node;
             node = hash_step (&rm->rows, &cursor)) {
            mem_row_t *row = CONTAINER (node, mem_row_t, node);
            if (row->value)
                fprintf (file, "row %s %s\n", row->key, row->value);
        }
        for (hash_node_t *node = hash_begin (&rm->markers, &cursor); node;
             node = hash_step (&rm->markers, &cursor))
            if (!CONTAINER (node, mem_marker_t, node)->holder)
                s_put_marker_line (file, CONTAINER (node, mem_marker_t, node));
        for (hash_node_t *node = hash_begin (&rm->participants, &cursor); node;
             node = hash_step (&rm->participants, &cursor)) {
            const mem_row_t *row = CONTAINER (node, mem_row_t, node);
            fprintf (file, "participants %s %s\n", row->key, row->value);
        }
        LIST_EACH (&rm->cursors, at) {
            const mem_cursor_t *swept = CONTAINER (at, mem_cursor_t, node);
            s_put_swept (file, swept->rm, &swept->cursor, 0, NULL);
        }
        for (hash_node_t *node = hash_begin (&rm->branches, &cursor); node;
             node = hash_step (&rm->branches, &cursor))
            s_put_prepared (file, CONTAINER (node, mem_branch_t, node));
    }
    bool good = file && fflush (file) == 0 && rename (path, rm->path) == 0;
    int rc = good ? TXC_OK : s_error (rm, error, TXC_EIO, strerror (errno));
    free (path);
    if (good)
        rm->file = file;
    else if (file)
        fclose (file);
    return rc;
}

static int s_lock (txc_rm_t *rm, txc_rm_error_t *error)
{
    size_t size = strlen (rm->path) + 6;
    char *path = mem_alloc (size);
    snprintf (path, size, "%s.lock", rm->path);
    rm->lock_fd = open (path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    free (path);
    if (rm->lock_fd < 0)
        return s_error (rm, error, TXC_EIO, strerror (errno));
    if (flock (rm->lock_fd, LOCK_EX | LOCK_NB) == 0)
        return TXC_OK;
    close (rm->lock_fd);
    rm->lock_fd = -1;
    return s_error (rm, error, TXC_ELOCKED, "in use by another agent");
}

int mem_file_open (txc_rm_t *rm, txc_rm_error_t *error)
{
    if (rm->opened || !rm->path) {
        rm->opened = true;
        return TXC_OK;
    }
    if (rm->lock_fd < 0) {
        int rc = s_lock (rm, error);
        if (rc != TXC_OK)
            return rc;
    }
    int rc = s_read (rm, error);
    if (rc == TXC_OK)
        rc = s_rewrite (rm, error);
    rm->opened = rc == TXC_OK;
    return rc;
}

void mem_file_close (txc_rm_t *rm)
{
    if (rm->file)
        fclose (rm->file);
    rm->file = NULL;
    if (rm->lock_fd >= 0)
        close (rm->lock_fd);
    rm->lock_fd = -1;
}
