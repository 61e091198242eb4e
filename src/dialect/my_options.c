/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "dialect/my_options.h"

#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "dialect/link.h"
#include "os/input.h"

enum { DEPTH_MAX = 10, FILES_MAX = 200 }; /* of files that include each other */
enum { LINE_SIZE = 4096 };                /* the library takes the rest of a longer line for another one */

static bool s_begins (const char *text, const char *prefix)
{
    return strncasecmp (text, prefix, strlen (prefix)) == 0;
}

static bool s_is_among (const char *name, const char *list)
{
    for (size_t size; list && *list; list += size + (list[size] == ',')) {
        size = strcspn (list, ",");
        if (size == strlen (name) && strncasecmp (list, name, size) == 0)
            return true;
    }
    return false;
}

/* True for the line of an init-command that only asks for UTF-8, as the agent does itself. */
static bool s_only_sets_utf8 (const char *line)
{
    char set[4], names[6], charset[9];
    const char *value = line + strcspn (line, "=");
    value += strspn (value, "= \t\"'");
    int end;
    if (sscanf (value, "%3s %5s %8[0-9A-Za-z]%n", set, names, charset, &end) != 3)
        return false;
    return s_is_among (set, "set") && s_is_among (names, "names") &&
           s_is_among (charset, "utf8,utf8mb3,utf8mb4") &&
           value[(size_t) end + strspn (value + end, " \t\r\n\"';")] == '\0';
}

/* The beginning of the name decides, so that a misspelt option counts, and MySQL's ssl-mode too. */
static void s_note_option (my_options_t *self, const char *line)
{
    char name[64] = "", value[256] = "";
    if (sscanf (line, " %63[^= \t\r\n]%*[= \t\"']%255[^ \t\r\n\"'#]", name, value) < 1)
        return;
    for (char *at = name; (at = strchr (at, '_')) != NULL;)
        *at = '-';

    /* The prefix "loose-" only makes the library ignore an option that it does not know. */
    const char *option = s_begins (name, "loose-") ? name + strlen ("loose-") : name;
    bool is_negated = s_begins (option, "skip-") || s_begins (option, "disable-");
    if (is_negated)
        option = strchr (option, '-') + 1;
    if (s_is_among (option, "host") && *value && !link_is_loopback (value, strlen (value)))
        self->names_remote_host = true;
    if (s_is_among (option, "init-command") && !s_only_sets_utf8 (line))
        self->has_init_command = true;
    if (!s_begins (option, "ssl") && !s_begins (option, "tls"))
        return;

    bool is_about_verifying = strcasestr (option, "verify") != NULL;
    if (is_negated || s_is_among (value, "0,off,false,disabled")) {
        self->chooses_plain_text |= s_is_among (option, "ssl,ssl-mode");
        self->chooses_unverified |= is_about_verifying;
        return;
    }

    self->asks_for_tls = true;
    self->asks_to_verify |= is_about_verifying || s_begins (value, "verify_");
    self->chooses_unverified |= s_is_among (option, "ssl-mode") && s_is_among (value, "required");
}

static char *s_trim (char *text)
{
    for (size_t size = strlen (text); size > 0 && strchr (" \t", text[size - 1]);)
        text[--size] = '\0';
    return text;
}

static bool s_read_file (my_options_t *self, const char *path, const char *groups, int depth);

static void s_read_directory (my_options_t *self, const char *path, const char *groups, int depth)
{
    char pattern[PATH_MAX + sizeof "/*.cnf"];
    glob_t found = {0};
    snprintf (pattern, sizeof pattern, "%s/*.cnf", path);
    if (glob (pattern, 0, NULL, &found) == 0)
        for (size_t i = 0; i < found.gl_pathc; i++)
            s_read_file (self, found.gl_pathv[i], groups, depth);
    globfree (&found);
}

static bool s_fail (my_options_t *self, const char *path, const char *why)
{
    if (!*self->fault)
        snprintf (self->fault, sizeof self->fault, "the option file %.70s: %.70s", path, why);
    return false;
}

/* Returns NULL, or why the library would misread the text. */
static const char *s_read_lines (my_options_t *self, const char *text, const char *groups, int depth)
{
    /* The library would silently ignore the file. */
    if (input_mark_size (text) > 0)
        return "it begins with a byte order mark: save it as UTF-8 without one";

    bool is_read = false;
    for (size_t size; *text; text += size + (text[size] == '\n')) {
        char line[LINE_SIZE], word[LINE_SIZE];
        size = strcspn (text, "\n");
        if (size >= LINE_SIZE - 1)
            return "a line is longer than 4094 bytes";
        *(char *) mempcpy (line, text, size) = '\0';

        if (sscanf (line, " !includedir %4095[^\r\n]", word) == 1)
            s_read_directory (self, s_trim (word), groups, depth + 1);
        else if (sscanf (line, " !include %4095[^\r\n]", word) == 1)
            s_read_file (self, s_trim (word), groups, depth + 1);
        else if (sscanf (line, " [ %127[^] \t]", word) == 1)
            is_read = s_is_among (word, "client,client-server,client-mariadb") || s_is_among (word, groups);
        else if (is_read)
            s_note_option (self, line);
        explicit_bzero (line, size);
    }
    return NULL;
}

static bool s_read_file (my_options_t *self, const char *path, const char *groups, int depth)
{
    if (depth >= DEPTH_MAX || *self->fault)
        return false;
    if (++self->n_files > FILES_MAX)
        return s_fail (self, path, "its includes lead to more than 200 files");

    char *text;
    const char *why = input_read_for_library (path, INPUT_1_MIB, &text);
    if (why && errno != 0)
        return false;

    if (!why)
        why = s_read_lines (self, text, groups, depth);
    input_erase (text);
    return why ? s_fail (self, path, why) : !*self->fault;
}

bool my_options_read (my_options_t *self, const char *file, const char *groups)
{
    *self = (my_options_t){0};
    if (file)
        return s_read_file (self, file, groups, 0);

    const char *const standard[][2] = {{"/etc", "my.cnf"},
                                       {"/etc/mysql", "my.cnf"},
                                       {getenv ("MARIADB_HOME"), "my.cnf"},
                                       {getenv ("MYSQL_HOME"), "my.cnf"},
                                       {getenv ("HOME"), ".my.cnf"}};
    for (size_t i = 0; i < sizeof standard / sizeof *standard; i++) {
        char path[PATH_MAX];
        if (standard[i][0] &&
            snprintf (path, sizeof path, "%s/%s", standard[i][0], standard[i][1]) < PATH_MAX)
            s_read_file (self, path, groups, 0);
    }
    return !*self->fault;
}
