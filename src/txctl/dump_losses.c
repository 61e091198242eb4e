/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/dump_losses.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "txctl/ctl.h"
#include "txctl/files.h"

/* --- privileges --------------------------------------------------------------------------------------- */

enum { SEES_TABLES = 1, SEES_TRIGGERS = 2, SEES_ROUTINES = 4, SEES_ALL = 7 };

/* True if the object of a grant, such as `ba\_k%`.*, is this whole database.  The shell has doubled each
 * backslash. */
static bool s_names_database (const char *object, const char *database)
{
    text_t glob;
    text_open (&glob);
    char quote = *object++;
    for (; *object && (*object != quote || *++object == quote); object++) {
        if (object[0] == '\\' && object[1] && object[2])
            fprintf (glob.out, "\\%c", *(object += 2));
        else if (*object == '%' || *object == '_')
            fputc (*object == '%' ? '*' : '?', glob.out);
        else
            fprintf (glob.out, "\\%c", *object);
    }

    bool matches = fnmatch (text_close (&glob), database, 0) == 0 && strncmp (object, ".* ", 3) == 0;
    free (glob.bytes);
    return matches;
}

static int s_shown_by (const char *privilege)
{
    static const struct {
        const char *privilege;
        int shows;
    } known[] = {{"ALL PRIVILEGES", SEES_ALL},     {"SELECT", SEES_TABLES},
                 {"TRIGGER", SEES_TRIGGERS},       {"EXECUTE", SEES_ROUTINES},
                 {"ALTER ROUTINE", SEES_ROUTINES}, {"CREATE ROUTINE", SEES_ROUTINES},
                 {"SHOW_ROUTINE", SEES_ROUTINES},  {"SHOW CREATE ROUTINE", SEES_ROUTINES}};
    for (size_t i = 0; i < sizeof known / sizeof *known; i++)
        if (strcmp (privilege, known[i].privilege) == 0)
            return known[i].shows;
    return 0;
}

/* Returns what the privileges in a line of SHOW GRANTS let an account see in the database. */
static int s_read_grant (char *line, const char *database)
{
    char *privileges = strchr (line, ' '), *object = strstr (line, " ON ");
    if (!object || privileges == object)
        return 0;
    *object = '\0';
    object += strlen (" ON ");

    int shows = 0;
    for (char *privilege; (privilege = strsep (&privileges, ",")) != NULL;)
        shows |= s_shown_by (privilege + strspn (privilege, " "));

    bool is_global = strncmp (object, "*.* ", 4) == 0;
    bool reads_catalog = shows & SEES_TABLES && (is_global || s_names_database (object, "mysql") ||
                                                 strstr (object, "`mysql`.`proc` ") == object);
    return (is_global || s_names_database (object, database) ? shows : 0) |
           (reads_catalog ? SEES_ROUTINES : 0);
}

/* SHOW GRANTS includes the active roles.  In MySQL, it lists a partial revoke after its grant. */
bool dump_sees_all (const dumper_t *dumper)
{
    dumper_view_t view = dumper_view (dumper);
    char *grants = dumper_ask (dumper, "SHOW GRANTS"), *rest = grants;
    if (!grants)
        return false;

    int sees = 0;
    for (char *line; (line = strsep (&rest, "\n")) != NULL;)
        sees = *line == 'R' ? sees & ~s_read_grant (line, view.database)
                            : sees | s_read_grant (line, view.database);
    free (grants);

    return sees == SEES_ALL ||
           ctl_refuse ("%s: the dump would lack the %s that the URL's account cannot see: use an "
                       "administrator's account, or grant SELECT and TRIGGER on the whole database, and "
                       "SELECT on mysql.proc (in MySQL: SHOW_ROUTINE)",
                       view.rm,
                       !(sees & SEES_TABLES)     ? "tables"
                       : !(sees & SEES_TRIGGERS) ? "triggers"
                                                 : "routines");
}

/* --- tables ------------------------------------------------------------------------------------------- */

/* A table that takes another one's name has another time of creation; in MariaDB, that of the RENAME. */
#define S_TABLES " FROM information_schema.tables WHERE table_schema = DATABASE() AND table_type <> 'VIEW'"
#define S_LIST   "SELECT table_name, create_time" S_TABLES " ORDER BY HEX(table_name)"

/* These times have whole seconds, so the latest one must be over. */
char *dump_list_tables (const dumper_t *dumper)
{
    return dumper_ask (dumper,
                       "DO SLEEP((SELECT COALESCE(MAX(create_time) >= NOW(), 0)" S_TABLES "));" S_LIST);
}

static const char *s_next_line (const char *line)
{
    return line + strcspn (line, "\n") + 1;
}

/* Returns the line of a list for the table of another list's line, or NULL.  Both lists have the same order,
 * so the search begins behind the last match. */
static const char *s_find_table (const char *list, const char *line)
{
    for (; *list; list = s_next_line (list))
        if (strncmp (list, line, strcspn (line, "\t") + 1) == 0)
            return list;
    return NULL;
}

/* A name that is gone does no harm.  The dump has read that table before, or has failed by itself. */
bool dump_has_same_tables (const dumper_t *dumper, const char *before)
{
    char *after = dumper_ask (dumper, S_LIST);
    if (!after)
        return false;

    for (const char *rest = after; *before; before = s_next_line (before)) {
        const char *now = s_find_table (rest, before);
        if (now && strncmp (now, before, strcspn (before, "\n") + 1) != 0)
            break;
        if (now)
            rest = s_next_line (now);
    }
    free (after);

    return !*before ||
           ctl_refuse ("%s: the table %.*s was renamed, altered or replaced during the dump: dump again",
                       dumper_view (dumper).rm, (int) strcspn (before, "\t"), before);
}
