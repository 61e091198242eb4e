/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ctl_replace.c - txctl replace DIRECTORY HOST.
 *
 * A replica that has lost its log has forgotten its promises, so its number must never vote again.  The
 * command removes this number from the group, and gives the machine a new one in the directory that txctl
 * init has written.  The key and the endpoint stay, so the keyrings of applications remain valid.
 *
 * The replicas of Kubernetes cannot be reached from here, so their removal is one of the printed steps.
 * The command can run again after any failure.  It then uses up one more number.
 */
#include "config.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cli/output.h"
#include "txctl/apply/plan.h"
#include "txctl/apply/steps.h"
#include "txctl/apply/store.h"

typedef struct replacement {
    store_t store;
    ctl_options_t options; /* with the endpoints of the directory */
    const char *host;
    const char *endpoint;
    uint64_t old_number;  /* 0: the group has no member at this endpoint */
    field_texts_t others; /* the endpoints of the members that stay */
} replacement_t;

static ctl_status_t s_find_members (replacement_t *self)
{
    ctl_status_t status;
    const answer_members_t *answer =
        ctl_ask (&self->options, admin_request ("member-list"), answer_members_fields(), &status);
    if (!answer)
        return status;

    for (size_t i = 0; i < answer->members.n; i++) {
        const status_member_t *member = &answer->members.items[i];
        if (strcmp (member->endpoint, self->endpoint) == 0)
            self->old_number = member->replica;
        else
            field_texts_add (&self->others, member->endpoint, self->options.region);
    }
    return CTL_OK;
}

/* With a mistyped host, the removal of a healthy replica would leave the group without a majority. */
static ctl_status_t s_check_who_runs (const replacement_t *self)
{
    region_t *region = self->options.region;
    size_t n_others = self->others.n;
    field_texts_t all = {0};
    for (size_t i = 0; i < n_others; i++)
        field_texts_add (&all, self->others.items[i], region);
    field_texts_add (&all, self->endpoint, region);

    const admin_reply_t *replies = admin_ask_all (all, admin_request ("member-list"), answer_success_fields(),
                                                  self->options.timeout_ms, region);
    size_t n_running = 0;
    for (size_t i = 0; i < n_others; i++)
        if (replies[i].kind == REPLY_VALID)
            n_running++;
    bool is_running = replies[n_others].kind == REPLY_VALID;

    if (is_running)
        tool_print (
            stderr,
            "txctl: the replica on %s runs: check the host. If its log is lost or old, stop it first\n",
            self->host);
    else if (2 * n_running <= n_others)
        fprintf (stderr,
                 "txctl: %zu of the %zu other replicas answer, which is no majority: start them. If they are "
                 "lost, too, see doc/operations/backup-and-restore.md\n",
                 n_running, n_others);
    else
        return CTL_OK;
    return CTL_REFUSED;
}

static ctl_status_t s_remove (const replacement_t *self)
{
    char question[256];
    if (!self->old_number)
        return CTL_OK;
    snprintf (question, sizeof question,
              "Replica %" PRIu64 " on %.100s leaves the group for good, and its log is given up.",
              self->old_number, self->host);
    if (!ctl_confirm (&self->options, question))
        return CTL_USAGE;

    ctl_status_t status;
    json_t *request =
        json_pack ("{s:s, s:I}", "command", "member-remove", "replica", (json_int_t) self->old_number);
    ctl_ask (&self->options, request, answer_change_fields(), &status);
    return status;
}

static ctl_status_t s_leave_group (replacement_t *self)
{
    self->options.endpoints = store_use_operator (&self->store, &self->store.layout);
    ctl_status_t status = self->options.endpoints ? s_find_members (self) : CTL_USAGE;
    if (status == CTL_OK)
        status = s_check_who_runs (self);
    if (status == CTL_OK)
        status = s_remove (self);
    free (self->options.endpoints);
    return status;
}

/* The operator can name a replica's host or its address.  NULL: stderr has the reason. */
static const layout_principal_t *s_find_lost (const layout_t *layout, const char *host)
{
    const layout_principal_t *lost = NULL;
    unsigned n_replicas = 0;
    PRINCIPALS_EACH (layout, principal) {
        if (principal->kind != PRINCIPAL_REPLICA || principal->phase == PRINCIPAL_LEAVING)
            continue;
        n_replicas++;
        if (strcmp (principal->name, host) == 0 || strcmp (principal->address, host) == 0)
            lost = principal;
    }

    if (!lost)
        ctl_refuse ("%s: there is no replica on this host or pod", host);
    else if (n_replicas == 1)
        ctl_refuse ("no other replica has the log: see doc/operations/backup-and-restore.md");
    return n_replicas > 1 ? lost : NULL;
}

static ctl_status_t s_replace (replacement_t *self)
{
    store_t *store = &self->store;
    store->is_repair = true;
    region_t *region = &store->description.region;
    const layout_principal_t *lost = s_find_lost (&store->layout, self->host);
    if (!lost)
        return CTL_USAGE;

    bool is_pod = store->layout.is_kubernetes;
    if (is_pod && lost->joins && lost->phase == PRINCIPAL_NEW)
        return ctl_fail (CTL_USAGE, "%s has a new number already: txctl apply prints the remaining steps",
                         self->host);

    self->endpoint = principal_endpoint (lost, region);
    if (!plan_renumber (&store->layout, lost->name, is_pod, region))
        return CTL_USAGE;

    ctl_status_t status = is_pod ? CTL_OK : s_leave_group (self);
    if (status == CTL_OK)
        status = store_advance (store, &self->options);
    if (status == CTL_OK)
        steps_print (&store->description, &store->layout, store->installed.verified, store->files.directory);
    return status;
}

ctl_status_t ctl_replace (const ctl_options_t *options)
{
    replacement_t self = {.options = *options, .host = options->words[1]};
    ctl_status_t status = store_open (&self.store, options->words[0]) ? s_replace (&self) : CTL_USAGE;
    store_close (&self.store);
    return status;
}
