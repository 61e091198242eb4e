/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_entry.c - entry, watch: the entries of the coordinator, through the client library. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cli/output.h"
#include "cli/terminal.h"
#include "txctl/ctl.h"

/* --- output ------------------------------------------------------------------------- */

/* Adds the entry's data as the member "data" if it is UTF-8 without NUL bytes, and otherwise as "hex". */
static void s_set_data (json_t *object, const txc_entry_t *entry)
{
    json_t *text = strlen (entry->data) == entry->size ? json_string (entry->data) : NULL;
    char hex[2 * TXC_ENTRY_MAX + 1] = "";
    for (size_t i = 0; !text && i < entry->size && i < TXC_ENTRY_MAX; i++)
        snprintf (hex + 2 * i, 3, "%02x", (unsigned char) entry->data[i]);
    json_object_set_new (object, text ? "data" : "hex", text ? text : json_string (hex));
}

static json_t *s_json (const txc_entry_t *entry)
{
    json_t *object = json_pack ("{s:s, s:I}", "name", entry->name, "version", (json_int_t) entry->version);
    if (entry->deleted)
        return object;
    json_object_set_new (object, "ephemeral", json_boolean (entry->ephemeral));
    json_object_set_new (object, "bytes", json_integer ((json_int_t) entry->size));
    s_set_data (object, entry);
    return object;
}

/* Takes the answer over. */
static void s_print_answer (json_t *answer)
{
    json_object_set_new (answer, "ok", json_true());
    ctl_print_json (answer);
    json_decref (answer);
}

/* --- entry --------------------------------------------------------------------------- */

static ctl_status_t s_get (const ctl_options_t *options, txc_client_t *client, char **words)
{
    txc_entry_t *entry;
    int rc = txc_entry_get (client, words[0], 0, &entry);
    if (rc == TXC_OK && options->json)
        s_print_answer (s_json (entry));
    else if (rc == TXC_OK)
        tool_print_data (stdout, entry->data, entry->size);
    txc_entry_destroy (&entry);
    return ctl_library_told (rc);
}

static ctl_status_t s_put (const ctl_options_t *options, txc_client_t *client, char **words)
{
    char input[TXC_ENTRY_MAX + 1];
    uint64_t version;
    const char *progress = tool_progress_stop(); /* the user may type the data */
    size_t size = words[1] ? strlen (words[1]) : fread (input, 1, sizeof input, stdin);
    tool_progress_start (progress);
    if (ferror (stdin)) {
        perror ("txctl: standard input");
        return CTL_USAGE;
    }

    if (size > TXC_ENTRY_MAX)
        return ctl_fail (CTL_USAGE, "an entry can have at most %d bytes", TXC_ENTRY_MAX);

    int rc =
        txc_entry_put (client, words[0], words[1] ? words[1] : input, size, options->expected, 0, &version);
    if (rc == TXC_OK && options->json)
        s_print_answer (json_pack ("{s:I}", "version", (json_int_t) version));
    else if (rc == TXC_OK)
        printf ("%" PRIu64 "\n", version);
    return ctl_library_told (rc);
}

static ctl_status_t s_delete (const ctl_options_t *options, txc_client_t *client, char **words)
{
    int rc = txc_entry_delete (client, words[0], options->expected);
    if (rc == TXC_OK && options->json)
        s_print_answer (json_object());
    return ctl_library_told (rc);
}

static void s_print_table (const txc_entries_t *entries)
{
    tool_table_t *table = ctl_table_new ("name", "version", "bytes", "ephemeral", NULL);
    for (size_t i = 0; i < entries->count; i++) {
        const txc_entry_t *entry = &entries->items[i];
        tool_table_add (table, entry->name);
        ctl_table_add_count (table, entry->version);
        ctl_table_add_count (table, entry->size);
        ctl_table_add_flag (table, entry->ephemeral);
    }
    ctl_table_print (&table);
    printf ("%zu entries\n", entries->count);
}

static ctl_status_t s_list (const ctl_options_t *options, txc_client_t *client, char **words)
{
    txc_entries_t *entries;
    int rc = txc_entry_list (client, words[0], &entries);
    if (rc != TXC_OK)
        return ctl_library_told (rc);

    if (options->json) {
        json_t *list = json_array();
        for (size_t i = 0; i < entries->count; i++)
            json_array_append_new (list, s_json (&entries->items[i]));
        s_print_answer (json_pack ("{s:o}", "entries", list));
    } else
        s_print_table (entries);

    txc_entries_destroy (&entries);
    return CTL_OK;
}

/* `words` has the entry's name and the arguments after the name, and ends with NULL. */
typedef ctl_status_t (s_command_fn) (const ctl_options_t *options, txc_client_t *client, char **words);

static ctl_status_t s_in_session (const ctl_options_t *options, s_command_fn *command, char **words)
{
    txc_client_t *client = ctl_client (options);
    ctl_status_t status =
        client ? command (options, client, words) : ctl_library_told (txc_last_error().code);
    txc_client_destroy (&client);
    return status;
}

ctl_status_t ctl_entry (const ctl_options_t *options)
{

    s_command_fn *command = s_list;
    if (strcmp (options->words[0], "get") == 0)
        command = s_get;
    else if (strcmp (options->words[0], "put") == 0)
        command = s_put;
    else if (strcmp (options->words[0], "delete") == 0)
        command = s_delete;
    return s_in_session (options, command, options->words + 1);
}

/* --- watch -------------------------------------------------------------------------- */

/* Prints one line of a watch.  entry is NULL if the event is about all entries. */
static void s_print_event (const ctl_options_t *options, const char *event, const txc_entry_t *entry)
{
    json_t *line = entry ? s_json (entry) : json_object();
    json_object_set_new (line, "event", json_string (event));
    if (options->json)
        tool_print_json (stdout, line, JSON_COMPACT);
    else if (entry)
        tool_print (stdout, "%s %s %" PRIu64, event, entry->name, entry->version);
    else
        fputs (event, stdout);
    putchar ('\n');
    json_decref (line);
}

/* Ends only with an error, or when nobody takes the output. */
static ctl_status_t s_watch (const ctl_options_t *options, txc_client_t *client, char **words)
{
    for (uint64_t position = 0; fflush (stdout) == 0;) {
        txc_entries_t *entries;
        int rc = txc_entry_watch (client, words[0], position, TXC_FOREVER, &entries);
        if (rc != TXC_OK && rc != TXC_FORGOTTEN)
            return ctl_library_told (rc);
        if (rc == TXC_FORGOTTEN)
            s_print_event (options, "reset", NULL);
        for (size_t i = 0; entries && i < entries->count; i++)
            s_print_event (options, entries->items[i].deleted ? "delete" : "put", &entries->items[i]);
        position = entries ? entries->position : 0;
        txc_entries_destroy (&entries);
    }
    return CTL_USAGE;
}

ctl_status_t ctl_watch (const ctl_options_t *options)
{
    return s_in_session (options, s_watch, options->words + 1);
}
