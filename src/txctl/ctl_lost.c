/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_lost.c - lost: the commits that a database lacks after a failover or a restore, and the commits that
 * the coordinator's log lacks. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cli/output.h"
#include "os/system.h"
#include "txctl/ctl.h"

typedef struct report {
    const ctl_options_t *options;
    const char *rm;
    const char *endpoint;                /* of the agent that serves the database */
    const status_directory_t *directory; /* the leader's answer; NULL with --agent */
    const status_losses_t *losses;       /* the agent's answer */
    status_damage_list_t damage;         /* after which the database may lack commits that nobody can name */
} report_t;

/* --- asking -------------------------------------------------------------------- */

/* Asks the leader which agent serves the database. */
static ctl_status_t s_find_agent (report_t *self)
{
    ctl_status_t status;
    self->directory = ctl_ask_directory (self->options, &status);
    if (!self->directory)
        return status;

    const status_rm_t *rm = cluster_find_rm (self->directory, self->rm);
    if (!rm || !*rm->endpoint)
        return ctl_fail (CTL_REFUSED, "no agent serves the resource manager %s: see txctl status", self->rm);
    self->endpoint = rm->endpoint;
    return CTL_OK;
}

static void s_collect_damage (report_t *self)
{
    for (size_t i = 0; self->directory && i < self->directory->damage.n; i++) {
        const status_damage_t *damage = &self->directory->damage.items[i];
        if (damage->kind == DAMAGE_OLD_LOG || damage->kind == DAMAGE_NEW_GROUP)
            status_damage_list_add (&self->damage, *damage, self->options->region);
    }
}

/* Asks an agent until it has swept the database and read its markers anew, or until that takes too long.
 * Returns NULL if *status is not CTL_OK. */
static const status_losses_t *s_ask_losses (const ctl_options_t *options, const char *endpoint,
                                            const char *rm, ctl_status_t *status)
{
    const cluster_t cluster = ctl_cluster (options);
    uint64_t since_ms = clock_ms();
    size_t mark = region_mark (options->region);

    for (;;) {
        errinfo_t error;
        json_t *request = json_pack ("{s:s, s:s, s:I}", "command", "lost", "rm", rm, "within_ms",
                                     (json_int_t) (clock_ms() - since_ms));
        const status_losses_t *losses = admin_ask (endpoint, request, status_losses_fields(),
                                                   options->timeout_ms, options->region, &error);

        *status = losses ? CTL_OK : ctl_told (error.code, &error);
        if (!losses || !losses->looking || !cluster_wait (&cluster, since_ms))
            return losses;
        region_release (options->region, mark);
    }
}

static ctl_status_t s_look (report_t *self)
{
    ctl_status_t status;
    self->losses = s_ask_losses (self->options, self->endpoint, self->rm, &status);
    return status;
}

/* --- the other resource managers ----------------------------------------------- */

/* Returns the lists of another resource manager, or NULL if its agent cannot be asked. */
static const status_losses_t *s_ask_other (const report_t *self, const status_rm_t *rm)
{
    ctl_status_t status;
    return rm->up || rm->hold ? s_ask_losses (self->options, rm->endpoint, rm->rm, &status) : NULL;
}

/* Returns the gtrids that are certainly lost, as the keys of an object in the region.  losses may be NULL. */
static json_t *s_certainly_lost (const status_losses_t *losses, region_t *region)
{
    json_t *set = region_keep_json (region, json_object());
    for (size_t i = 0; losses && i < losses->lost.n; i++)
        if (!losses->lost.items[i].unsure)
            json_object_set_new (set, losses->lost.items[i].gtrid, json_true());
    return set;
}

static size_t s_count_common (json_t *set, const json_t *other)
{
    const char *gtrid;
    json_t *value;
    size_t n = 0;
    json_object_foreach (set, gtrid, value)
    {
        if (json_object_get (other, gtrid) != NULL)
            n++;
    }
    return n;
}

/* Says whether the other parts of the lost transactions are lost, too.  The log does not tell where a
 * transaction had branches, so only the lists of all other resource managers prove that no part is left. */
static void s_print_other_parts (const report_t *self)
{
    region_t *region = self->options->region;
    json_t *lost = s_certainly_lost (self->losses, region);
    size_t n_others = 0, n_equal = 0;

    for (size_t i = 0; self->directory && i < self->directory->rms.n; i++) {
        const status_rm_t *other = &self->directory->rms.items[i];
        if (strcmp (other->rm, self->rm) == 0)
            continue;

        size_t n = s_count_common (lost, s_certainly_lost (s_ask_other (self, other), region));
        if (n > 0)
            tool_print (stdout, "%zu of them %s also lost in %s\n", n, n == 1 ? "is" : "are", other->rm);
        n_others++;
        if (n == self->losses->n_lost)
            n_equal++;
    }

    if (n_others > 0 && n_equal == n_others)
        puts ("they are lost everywhere, as after a restore of all databases to one point: no transaction is "
              "mixed");
    else if (json_object_size (lost) < self->losses->n_lost)
        puts ("the list is too long to compare, so it is not known whether their other parts are lost too");
    else
        puts ("their other parts are still committed, except in databases that have lost them too");
}

static void s_print_restore_of (const status_losses_t *losses)
{
    tool_print (stdout, "%s was restored to the point of %s, at %s\n", losses->rm, losses->restore->point,
                losses->restore->time);
}

/* Prints the restore of another resource manager.  Returns true if it has the same point as ours. */
static bool s_compare_restore (const report_t *self, const status_rm_t *rm)
{
    const status_losses_t *other = s_ask_other (self, rm);
    if (!other || !other->restore) {
        tool_print (stdout,
                    "%s shows no restore: it has its parts of the later commits, unless you have already "
                    "marked its restore as repaired\n",
                    rm->rm);
        return false;
    }

    s_print_restore_of (other);
    return strcmp (other->restore->point, self->losses->restore->point) == 0;
}

/* The commits after a point can be very many, or forgotten.  So the notes of the restores are compared, and
 * not the lists. */
static void s_print_restore (const report_t *self)
{
    s_print_restore_of (self->losses);

    bool is_everywhere = self->directory != NULL;
    for (size_t i = 0; self->directory && i < self->directory->rms.n; i++) {
        const status_rm_t *other = &self->directory->rms.items[i];
        if (strcmp (other->rm, self->rm) != 0 && !s_compare_restore (self, other))
            is_everywhere = false;
    }

    tool_print (
        stdout,
        "the commits after the point are lost %s; --json lists those that the log still knows (%" PRIu64
        ")\n",
        is_everywhere ? "everywhere" : "here", self->losses->n_lost + self->losses->n_unsure);
    if (is_everywhere)
        puts ("no transaction is mixed, unless applications ran between these restores, or a database has "
              "failed over since");
}

/* --- the answer ---------------------------------------------------------------- */

/* Returns why more commits may be lost than the agent lists, or NULL if the list is complete. */
static const char *s_why_incomplete (const report_t *self)
{
    const status_losses_t *losses = self->losses;
    if (losses->rm_state == RM_STATE_REJECTED)
        return "the database rejects the coordinator's log, so it is not compared with the log before txctl "
               "accept-log";
    if (!losses->served)
        return "the agent does not serve the database now";

    if (losses->looking)
        return "the agent has not finished comparing the database with the log; try again";
    if (losses->truncated)
        return "the database has more markers than the agent reads at once; repair these first";
    if (losses->gap)
        return "the database was restored from a copy that is older than the log's history "
               "(transaction/keep); compare the databases";
    if (losses->restore)
        return "the database was restored to a point, and one-phase commits after it are never listed";
    return self->damage.n > 0 ? self->damage.items[0].text : NULL;
}

static uint64_t s_count_entries (const status_losses_t *losses)
{
    return losses->n_lost + losses->n_unsure + losses->n_unlogged;
}

static void s_add_rows (tool_table_t *table, status_marker_list_t markers, const char *meaning)
{
    for (size_t i = 0; i < markers.n; i++) {
        tool_table_add (table, markers.items[i].gtrid);
        ctl_table_add_hex (table, markers.items[i].token);
        tool_table_add (table, markers.items[i].unsure ? "perhaps lost" : meaning);
    }
}

static void s_print_table (const status_losses_t *losses)
{
    size_t n_listed = losses->lost.n + losses->unlogged.n;
    if (n_listed > 0) {
        tool_table_t *table = ctl_table_new ("gtrid", "token", "is", NULL);
        s_add_rows (table, losses->lost, "lost");
        s_add_rows (table, losses->unlogged, "committed here, but not in the log");
        ctl_table_print (&table);
    }

    if (s_count_entries (losses) > n_listed)
        printf ("the list is full: %" PRIu64 " more will be shown when these are repaired\n",
                s_count_entries (losses) - n_listed);
}

static bool s_has_branch_of (const cluster_branches_t *found, const char *gtrid)
{
    for (size_t i = 0; i < found->branches.n; i++)
        if (strcmp (found->branches.items[i].branch.gtrid, gtrid) == 0)
            return true;
    return false;
}

/* The marker of a commit without an outcome is the only proof that its other branches must commit, too.  So
 * it must stay while one of them is prepared.  Returns true if the markers must stay, and then prints why. */
static bool s_advise_resolve (const report_t *self, FILE *out)
{
    status_marker_list_t unlogged = self->losses->unlogged;
    if (self->options->agent || unlogged.n == 0)
        return false;

    errinfo_t error;
    cluster_t cluster = ctl_cluster (self->options);
    const cluster_branches_t *found = cluster_list_branches (&cluster, CLUSTER_IN_DOUBT, NULL, 0, &error);
    if (!found) {
        tool_print (out, "it is not known whether these commits still have prepared branches: %s\n",
                    error.text);
        return true;
    }

    bool has_any = false;
    for (size_t i = 0; i < unlogged.n; i++) {
        if (!s_has_branch_of (found, unlogged.items[i].gtrid))
            continue;
        if (!has_any)
            fputs ("some of these commits still have prepared branches, so end them first:\n", out);
        has_any = true;
        ctl_print_command (out, "txctl resolve %s", unlogged.items[i].gtrid);
    }
    return has_any;
}

static void s_print_count (const status_losses_t *losses, bool is_incomplete)
{
    if (losses->n_lost == 0 && (is_incomplete || losses->n_unsure > 0))
        tool_print (stdout, "it is not known how many committed transactions are lost in %s", losses->rm);
    else
        tool_print (stdout, "%" PRIu64 " committed %s lost in %s", losses->n_lost,
                    losses->n_lost == 1 ? "transaction is" : "transactions are", losses->rm);

    if (losses->n_unsure > 0 && losses->n_lost > 0)
        printf (", and %" PRIu64 " more may be lost", losses->n_unsure);
    else if (losses->n_unsure > 0)
        printf (": %" PRIu64 " may be lost", losses->n_unsure);
    putchar ('\n');
}

static void s_print_lists (const report_t *self)
{
    const status_losses_t *losses = self->losses;
    const char *why_incomplete = s_why_incomplete (self);
    s_print_table (losses);
    s_print_count (losses, why_incomplete != NULL);

    if (losses->n_lost > 0)
        s_print_other_parts (self);
    if (losses->n_unsure > 0)
        puts ("the database may have the commits that are perhaps lost: they are older than its tables of "
              "txcoord, or than a txctl accept-log. Check the data before you enter them again");
    if (losses->n_unlogged > 0)
        printf ("%" PRIu64
                " transactions are committed there, but the coordinator's log has no outcome for them: check "
                "their other databases\n",
                losses->n_unlogged);

    if (why_incomplete)
        tool_print (stdout, "more transactions may be lost: %s\n", why_incomplete);
    if (why_incomplete && *losses->last_error)
        tool_print (stdout, "the agent says: %s\n", losses->last_error);
}

static void s_print (const report_t *self)
{
    const status_losses_t *losses = self->losses;
    if (losses->restore && losses->n_unlogged == 0)
        s_print_restore (self);
    else
        s_print_lists (self);

    if (self->options->agent || s_advise_resolve (self, stdout) || losses->rm_state != RM_STATE_ACCEPTED)
        return;
    if (s_count_entries (losses) > 0 || losses->gap || losses->restore) {
        puts (losses->restore ? "if the databases agree, and you need this list no longer:"
                              : "when the databases agree again:");
        ctl_print_command (stdout, "txctl lost %s repaired", self->rm);
    }
}

/* Prints the report.  With --json, the object also gets the member `key`, and takes ownership of its
 * value. */
static ctl_status_t s_tell (const report_t *self, const char *key, json_t *value)
{
    const status_losses_t *losses = self->losses;
    json_t *json = region_keep_json (self->options->region, fields_write (status_losses_fields(), losses));
    json_object_set_new (json, key, value);

    if (self->options->json)
        ctl_print_json (json);
    else if (losses->markers)
        s_print (self);

    if (!losses->markers)
        return ctl_fail (
            CTL_REFUSED,
            "%s has no commit markers, so txcoord cannot tell which commits it lacks: compare the databases",
            self->rm);
    return s_count_entries (losses) > 0 || s_why_incomplete (self) ? CTL_FOUND : CTL_OK;
}

/* --- the commands -------------------------------------------------------------- */

static ctl_status_t s_list (report_t *self)
{
    ctl_status_t status = s_look (self);
    if (status != CTL_OK)
        return status;

    s_collect_damage (self);
    return s_tell (self, "damage",
                   fields_write_list (status_damage_fields(), self->damage.items, self->damage.n));
}

/* The agent deletes the list that it has read last, which can be seconds old.  So it must read a new one,
 * also with --yes.  More commits can be lost while the operator repairs an earlier list, and therefore the
 * question has the present number. */
static ctl_status_t s_confirm (report_t *self)
{
    ctl_status_t status = s_look (self);
    if (status != CTL_OK)
        return status;
    if (s_advise_resolve (self, stderr))
        return CTL_REFUSED;

    const char *question = region_printf (
        self->options->region,
        "This clears the list of txctl lost (entries: %" PRIu64
        "), and changes none of your data. Only do this "
        "when each missing part was entered again, or the other parts were undone or are lost too. "
        "A database that waits for consent then takes transactions again.",
        s_count_entries (self->losses));
    return ctl_confirm (self->options, question) ? CTL_OK : CTL_USAGE;
}

/* The report leaves the damage out, because a repair has succeeded even if other damage is open. */
static ctl_status_t s_repair (report_t *self)
{
    const ctl_options_t *options = self->options;
    ctl_status_t status = s_confirm (self);
    if (status != CTL_OK)
        return status;

    errinfo_t error;
    json_t *request =
        json_pack ("{s:s, s:s, s:s}", "command", "repaired", "rm", self->rm, "operator", ctl_operator());
    const answer_repaired_t *repaired = admin_ask (self->endpoint, request, answer_repaired_fields(),
                                                   options->timeout_ms, options->region, &error);
    if (!repaired)
        return ctl_told (error.code, &error);

    /* This line comes at once, because the next comparison with the log can fail. */
    uint64_t deleted = repaired->deleted;
    if (!options->json)
        tool_print (stdout, "deleted %" PRIu64 " %s from the list of %s\n", deleted,
                    deleted == 1 ? "entry" : "entries", self->rm);

    status = s_look (self);
    return status == CTL_OK ? s_tell (self, "deleted", json_integer ((json_int_t) deleted)) : status;
}

ctl_status_t ctl_lost (const ctl_options_t *options)
{
    bool repairs = options->n_words == 2;
    if (repairs && strcmp (options->words[1], "repaired") != 0)
        return ctl_fail (CTL_USAGE, "usage: lost RM [repaired]");

    report_t self = {.options = options, .rm = options->words[0], .endpoint = options->endpoints};
    ctl_status_t status = options->agent ? CTL_OK : s_find_agent (&self);
    if (status != CTL_OK)
        return status;
    return repairs ? s_repair (&self) : s_list (&self);
}
