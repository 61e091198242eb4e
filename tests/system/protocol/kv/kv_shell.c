/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kv_shell - calls a function of txc_kv.h, or of a transaction, for each line of standard input.
 *
 * usage: kv_shell ENDPOINTS REQUEST_TIMEOUT_MS [CONNINFO SOCKET]
 *
 * A line has a command and its arguments, separated by tabs.  The word NULL is a null pointer.  The answer is
 * a line with values, and then the name of the result, of the error, and the error's text.  The program has
 * one transaction and one lock at a time.  bank_crash.h says how it may stop on the way.
 */
#define _GNU_SOURCE
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_mysql.h>
#include <txcoord/txc_kv.h>
#include <txcoord/txc_pg.h>

#include "../../../lib/last.h"

#include "tests/bank/bank_crash.h"

enum { WORDS_MAX = 5 };

static txc_client_t *s_client;
static txc_lock_t *s_lock;
static txc_tx_t *s_tx;
static char **s_databases; /* CONNINFO and SOCKET */
static PGconn *s_pg;
static MYSQL *s_my;
static char *s_word[WORDS_MAX];

static bool s_is (const char *command)
{
    return strcmp (s_word[0], command) == 0;
}

static uint64_t s_number (int i)
{
    return s_word[i] ? strtoull (s_word[i], NULL, 10) : 0;
}

static uint32_t s_small (int i)
{
    return (uint32_t) s_number (i);
}

static size_t s_size (int i)
{
    return s_word[i] ? strlen (s_word[i]) : 1;
}

static int s_value (uint64_t value)
{
    printf ("%" PRIu64 "\t", value);
    return TXC_OK;
}

/* --- entries ---------------------------------------------------------------------------- */

static void s_print (const txc_entry_t *entry)
{
    printf ("%s,%s,%zu,%" PRIu64 ",%d,%d\t", entry->name, entry->data, entry->size, entry->version,
            entry->ephemeral, entry->deleted);
}

static int s_get (void)
{
    txc_entry_t *entry;
    int rc = txc_entry_get (s_client, s_word[1], s_small (2), &entry);
    if (entry) {
        s_value (entry->position);
        s_print (entry);
    }
    txc_entry_destroy (&entry);
    return rc;
}

static int s_put (void)
{
    uint64_t version;
    int rc = txc_entry_put (s_client, s_word[1], s_word[2], s_size (2), s_number (3), s_small (4), &version);
    s_value (version);
    return rc;
}

static int s_entries (void)
{
    txc_entries_t *entries;
    int rc = s_is ("list") ? txc_entry_list (s_client, s_word[1], &entries)
                           : txc_entry_watch (s_client, s_word[1], s_number (2), s_small (3), &entries);
    if (entries)
        s_value (entries->position);
    for (size_t i = 0; entries && i < entries->count; i++)
        s_print (&entries->items[i]);
    txc_entries_destroy (&entries);
    return rc;
}

/* --- the client ------------------------------------------------------------------------- */

static int s_acquire (void)
{
    txc_lock_t *lock;
    int rc = txc_lock_acquire (s_client, s_word[1], s_small (2), s_small (3), &lock);
    s_value (txc_lock_sequencer (lock));
    if (lock)
        s_lock = lock;
    return rc;
}

/* The child answers, and takes the commands until "exit".  Then the parent answers with its status. */
static int s_fork (void)
{
    int status = 0;
    pid_t child = fork();
    if (child < 0 || (child > 0 && waitpid (child, &status, 0) != child))
        abort();
    return s_value ((unsigned) status);
}

static int s_client_command (void)
{
    if (s_is ("get"))
        return s_get();
    if (s_is ("put"))
        return s_put();
    if (s_is ("delete"))
        return txc_entry_delete (s_client, s_word[1], s_number (2));
    if (s_is ("list") || s_is ("watch"))
        return s_entries();
    if (s_is ("acquire"))
        return s_acquire();
    if (s_is ("release"))
        return txc_lock_release (&s_lock);
    if (s_is ("state"))
        return s_value (txc_lock_state (s_lock));
    if (s_is ("await"))
        return s_value (txc_lock_await (s_lock, (txc_lock_state_t) s_small (1), s_small (2)));
    if (s_is ("get_nowhere"))
        return txc_entry_get (s_client, s_word[1], 0, NULL);
    if (s_is ("list_nowhere"))
        return txc_entry_list (s_client, s_word[1], NULL);
    if (s_is ("acquire_nowhere"))
        return txc_lock_acquire (s_client, s_word[1], 0, 0, NULL);
    if (s_is ("fork"))
        return s_fork();
    if (s_is ("exit"))
        _exit (0);
    if (!s_is ("destroy"))
        abort();
    txc_tx_destroy (&s_tx);
    txc_client_destroy (&s_client);
    return TXC_OK;
}

/* --- the transaction ---------------------------------------------------------------------- */

static int s_begin (void)
{
    txc_tx_options_t options = {.mode = (txc_mode_t) s_small (1),
                                .commit_return = (txc_commit_return_t) s_small (2)};
    txc_tx_destroy (&s_tx);
    s_tx = txc_tx_begin (s_client, &options);
    return s_tx ? TXC_OK : txc_last_error().code;
}

static int s_exec (void)
{
    txc_result_t *result = NULL;
    int rc = (s_is ("tx_exec") ? txc_tx_exec : exec_last) (s_tx, s_word[1], s_word[2], 0, NULL, &result);
    if (rc == TXC_OK && txc_result_rows (result) > 0)
        printf ("%s\t", txc_result_value (result, 0, 0, NULL));
    txc_result_destroy (&result);
    return rc;
}

/* Runs a statement on a connection of this program's own. */
static int s_enlist_pg (void)
{
    if (!s_pg)
        s_pg = PQconnectdb (s_databases[0]);
    int rc = txc_tx_enlist_pg (s_tx, s_word[1], s_pg);
    if (rc != TXC_OK)
        return rc;
    PGresult *result = PQexec (s_pg, s_word[2]);
    rc = PQresultStatus (result) == PGRES_COMMAND_OK ? TXC_OK : TXC_ERM;
    PQclear (result);
    return rc;
}

static int s_enlist_my (void)
{
    if (!s_my &&
        !mysql_real_connect (s_my = mysql_init (NULL), NULL, "app", NULL, "bank", 0, s_databases[1], 0))
        return TXC_ECONN;
    int rc = txc_tx_enlist_mysql (s_tx, s_word[1], s_my);
    return rc == TXC_OK && mysql_query (s_my, s_word[2]) != 0 ? TXC_ERM : rc;
}

static int s_tx_command (void)
{
    if (s_is ("tx_begin"))
        return s_begin();
    if (s_is ("tx_exec") || s_is ("tx_exec_last"))
        return s_exec();
    if (s_is ("tx_enlist"))
        return strcmp (s_word[1], "bank_pg") == 0 ? s_enlist_pg() : s_enlist_my();
    if (s_is ("tx_guard"))
        return txc_tx_guard (s_tx, s_word[1], s_number (2));
    if (s_is ("tx_check"))
        return txc_tx_check_entry (s_tx, s_word[1], s_number (2));
    if (s_is ("tx_put"))
        return txc_tx_put_entry (s_tx, s_word[1], s_word[2], s_size (2), s_number (3), s_small (4));
    if (s_is ("tx_delete"))
        return txc_tx_delete_entry (s_tx, s_word[1], s_number (2));
    if (s_is ("tx_rollback"))
        return txc_tx_rollback (s_tx);
    if (!s_is ("tx_commit"))
        abort();
    return txc_tx_commit (s_tx);
}

/* --- lines ------------------------------------------------------------------------------- */

static void s_obey (char *line)
{
    line[strcspn (line, "\n")] = '\0';
    for (int i = 0; i < WORDS_MAX; i++) {
        char *word = strsep (&line, "\t");
        s_word[i] = word && strcmp (word, "NULL") != 0 ? word : NULL;
    }
    bool of_tx = strncmp (s_word[0], "tx_", 3) == 0;
    int rc = of_tx ? s_tx_command() : s_client_command();
    txc_error_info_t error = {.text = ""};
    if (rc != TXC_OK)
        error = of_tx && s_tx ? txc_tx_error (s_tx) : txc_last_error();
    printf ("%s\t%s\t%.*s\n", txc_code_name (rc), txc_code_name (error.code),
            (int) strcspn (error.text, "\t\n"), error.text);
    fflush (stdout);
}

int main (int argc, char **argv)
{
    if (argc != 3 && argc != 5) {
        fputs ("usage: kv_shell ENDPOINTS REQUEST_TIMEOUT_MS [CONNINFO SOCKET]\n", stderr);
        return 2;
    }
    bank_crash_arm();
    s_databases = argv + 3;
    txc_client_options_t options = {.connect_timeout_ms = 30000,
                                    .request_timeout_ms = (uint32_t) atoi (argv[2])};
    s_client = txc_client_new (argv[1], &options);
    if (!s_client) {
        fprintf (stderr, "kv_shell: %s\n", txc_last_error().text);
        return 1;
    }
    for (char line[2 * TXC_ENTRY_MAX]; fgets (line, sizeof line, stdin);)
        s_obey (line);
    txc_tx_destroy (&s_tx);
    txc_client_destroy (&s_client);
    txc_lock_release (&s_lock);
    PQfinish (s_pg);
    mysql_close (s_my);
    return 0;
}
