/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_dump.c - log dump: prints the entries of a coordinator's log. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cli/output.h"
#include "log/log_dump.h"
#include "txctl/ctl.h"
#include "txctl/log_json.h"

typedef struct s_dump {
    const ctl_options_t *options;
    uint64_t entries, unreadable;
} s_dump_t;

static void s_print_json (const log_dump_entry_t *entry, json_t *line)
{
    json_object_set_new (line, "lsn", json_integer ((json_int_t) entry->lsn));
    json_object_set_new (line, "file", json_string (entry->file));
    json_object_set_new (line, "offset", json_integer ((json_int_t) entry->offset));
    tool_print_json (stdout, line, JSON_COMPACT);
    putchar ('\n');
}

/* Prints a line such as "lsn 12  slot 12  epoch 1.1  COMMIT  gtrid=...", with the members in their order. */
static void s_print_text (const log_dump_entry_t *entry, const json_t *line)
{
    const char *key;
    json_t *value;
    printf ("lsn %" PRIu64, entry->lsn);
    json_object_foreach ((json_t *) (uintptr_t) line, key, value)
    {
        bool named = strcmp (key, "type") != 0;
        tool_print (stdout, "  %s%s", named ? key : "", named ? " " : "");
        if (json_is_string (value))
            tool_print (stdout, "%s", json_string_value (value));
        else
            tool_print_json (stdout, value, JSON_COMPACT | JSON_ENCODE_ANY);
    }
    putchar ('\n');
}

static int s_entry (void *arg, const log_dump_entry_t *entry)
{
    s_dump_t *dump = arg;
    json_t *line;
    if (entry->is_checkpoint)
        line = json_pack ("{s:s, s:I}", "type", "CHECKPOINT", "bytes", (json_int_t) entry->size);
    else
        line = tool_dump_record (entry->bytes, entry->size);

    if (!line) {
        dump->unreadable++;
        line = json_pack ("{s:s, s:I}", "type", "UNREADABLE", "bytes", (json_int_t) entry->size);
    }

    dump->entries++;
    if (dump->options->json)
        s_print_json (entry, line);
    else
        s_print_text (entry, line);
    json_decref (line);
    return 0;
}

static void s_note (void *arg, const char *text)
{
    (void) arg;
    tool_print (stderr, "txctl: %s\n", text);
}

ctl_status_t ctl_log (const ctl_options_t *options)
{
    static const log_dump_visitor_t visitor = {.entry = s_entry, .note = s_note};
    s_dump_t dump = {.options = options};
    errinfo_t error;
    int rc = log_dump (options->words[1], &visitor, &dump, &error);
    if (rc != TXC_OK) {
        tool_print (stderr, "txctl: %s [%s]\n", error.text, txc_code_name (rc));
        return rc == TXC_ECORRUPT ? CTL_REFUSED : CTL_USAGE;
    }

    if (dump.unreadable > 0)
        fprintf (stderr, "txctl: %" PRIu64 " of %" PRIu64 " entries cannot be read\n", dump.unreadable,
                 dump.entries);
    return dump.unreadable > 0 ? CTL_REFUSED : CTL_OK;
}
