/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "shared/accounts.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "dialect/group_name.h"

typedef struct s_choice {
    accounts_t *accounts;
    const txc_rm_setup_t *request;
    txc_rm_error_t *error;
} s_choice_t;

const char *account_kind_name (account_kind_t kind)
{
    static const char *const names[] = {[ACCOUNT_WORK] = "work",
                                        [ACCOUNT_RECOVERY] = "recovery",
                                        [ACCOUNT_KEY] = "account",
                                        [ACCOUNT_GROUP] = "group"};
    ASSERT (kind < ACCOUNT_KINDS);
    return names[kind];
}

const char *account_purpose (account_kind_t kind)
{
    static const char *const texts[] = {
        [ACCOUNT_WORK] = "With this account, the agent runs the SQL of applications.",
        [ACCOUNT_RECOVERY] = "With this account, the agent ends branches and sessions, and reads markers.",
        [ACCOUNT_KEY] = "With this account, the agent runs the SQL of one key.",
        [ACCOUNT_GROUP] =
            "Members of this role may enlist their connections.  It has no right on your tables."};
    ASSERT (kind < ACCOUNT_KINDS);
    return texts[kind];
}

bool account_is_arriving (const account_t *account)
{
    return account->state == ACCOUNT_NEW || account->state == ACCOUNT_JOINING;
}

bool account_is_among (const account_t *account, unsigned kinds)
{
    bool is_ours = account->state == ACCOUNT_HERE || account_is_arriving (account);
    return is_ours && (kinds & 1u << account->kind) != 0;
}

/* --- the list --------------------------------------------------------------------------------- */

static account_t *s_add (accounts_t *self, const char *name, const char *host, account_state_t state)
{
    account_t *account = mem_calloc (1, sizeof *account);
    copy_text (account->name, sizeof account->name, name);
    copy_text (account->host, sizeof account->host, host);

    size_t size = strlen (quote_write (self->quoting, account->name, account->sql, ACCOUNT_QUOTED_SIZE));
    if (*host)
        quote_write (self->quoting, account->host, stpcpy (account->sql + size, "@"), ACCOUNT_QUOTED_SIZE);

    account->state = state;
    account->next = self->all;
    self->all = account;
    return account;
}

account_t *accounts_add (accounts_t *self, const char *name, const char *host, const char *kind,
                         account_state_t state)
{
    account_t *account = s_add (self, name, host, state);

    while (account->kind < ACCOUNT_KINDS && strcmp (account_kind_name (account->kind), kind) != 0)
        account->kind++;

    /* An unknown word is the label of a later version.  Without a label, the caller's state stays. */
    if (account->kind == ACCOUNT_KINDS && *kind)
        account->state = ACCOUNT_FOREIGN;
    return account;
}

const account_t *accounts_runner (const accounts_t *self)
{
    return self->chosen[ACCOUNT_KEY] ? self->chosen[ACCOUNT_KEY] : self->chosen[ACCOUNT_WORK];
}

void accounts_fini (accounts_t *self)
{
    while (self->all) {
        account_t *account = self->all;
        self->all = account->next;
        free (account);
    }
}

/* Returns the account with this name and host.  Otherwise returns one with this name, or NULL. */
static account_t *s_find (const accounts_t *self, const char *name, const char *host)
{
    account_t *namesake = NULL;
    for (account_t *at = self->all; at; at = at->next) {
        if (strcmp (at->name, name) != 0)
            continue;
        if (strcmp (at->host, host) == 0)
            return at;
        if (!namesake || at->state == ACCOUNT_FOREIGN)
            namesake = at;
    }
    return namesake;
}

/* Returns the account of this kind and this database that was added first, or NULL. */
static account_t *s_labelled (const accounts_t *self, account_kind_t kind)
{
    account_t *found = NULL;
    for (account_t *at = self->all; at; at = at->next)
        if (at->state == ACCOUNT_HERE && at->kind == kind)
            found = at;
    return found;
}

/* --- choosing --------------------------------------------------------------------------------- */

__attribute__ ((format (printf, 2, 3))) static account_t *s_refuse (const s_choice_t *self,
                                                                    const char *format, ...)
{
    if (self->error->code != TXC_OK)
        return NULL;

    va_list args;
    va_start (args, format);
    self->error->code = TXC_EINVAL;
    vsnprintf (self->error->text, sizeof self->error->text, format, args);
    va_end (args);
    return NULL;
}

/* All logins of one agent come from the same host. */
static const char *s_default_host (const accounts_t *self, account_kind_t kind)
{
    if (kind == ACCOUNT_GROUP)
        return self->group_host;

    const account_t *other =
        self->chosen[ACCOUNT_WORK] ? self->chosen[ACCOUNT_WORK] : s_labelled (self, ACCOUNT_RECOVERY);
    return other ? other->host : self->host;
}

/* Splits NAME@HOST.  Returns the host, or NULL if the option has none. */
static const char *s_split (const accounts_t *self, account_kind_t kind, const char *option,
                            char name[ACCOUNT_NAME_SIZE])
{
    const char *at = NULL;
    if (*self->host && kind != ACCOUNT_GROUP)
        at = strrchr (option, '@');

    size_t size = at ? (size_t) (at - option) : strlen (option);
    snprintf (name, ACCOUNT_NAME_SIZE, "%.*s", (int) size, option);
    return at ? at + 1 : NULL;
}

static void s_tell (const s_choice_t *self, const account_t *account, const char *fact)
{
    char text[256];
    snprintf (text, sizeof text, "The account %.80s %s.", QUOTE (TERMINAL, account->name), fact);
    self->request->say (self->request->arg, TXC_RM_SAY_NOTE, text);
}

/* Returns the account with this name, or NULL after a refusal.  host may be NULL.  A foreign namesake with
 * another host is refused, too, because the new account could receive its logins. */
static account_t *s_take (const s_choice_t *self, account_kind_t kind, const char *name, const char *host)
{
    const char *wanted = host ? host : s_default_host (self->accounts, kind);
    account_t *account = s_find (self->accounts, name, wanted);

    if (!*name || (*self->accounts->host && host && !*host))
        return s_refuse (self, "an account needs a name before its @, and a host after it");
    if (account && account->state == ACCOUNT_FOREIGN)
        return s_refuse (self,
                         "the account %.80s exists, and lacks the label that txctl setup gives its own "
                         "accounts: give --%s a new name, or drop the account",
                         QUOTE (TERMINAL, name), account_kind_name (kind));
    if (account && account->kind != kind)
        return s_refuse (self,
                         "txcoord uses the account %.80s for another purpose: give --%s a name of its own",
                         QUOTE (TERMINAL, name), account_kind_name (kind));

    if (!account || (host && strcmp (account->host, host) != 0))
        account = s_add (self->accounts, name, wanted, ACCOUNT_NEW);
    if (account->state == ACCOUNT_ELSEWHERE) {
        s_tell (self, account, "was set up for another database, so it does not separate the two");
        account->state = ACCOUNT_JOINING;
    }

    account->kind = kind;
    return account;
}

static account_t *s_take_option (const s_choice_t *self, account_kind_t kind, const char *option)
{
    char name[ACCOUNT_NAME_SIZE];
    const char *host = s_split (self->accounts, kind, option, name);
    return s_take (self, kind, name, host);
}

/* Takes the first of STEM, STEM2, STEM3 and so on, each with the suffix, that is free or already ours. */
static account_t *s_take_numbered (const s_choice_t *self, account_kind_t kind, const char *stem,
                                   const char *suffix, const char *host)
{
    char name[ACCOUNT_NAME_SIZE];
    snprintf (name, sizeof name, "%.255s%s", stem, suffix);
    for (unsigned number = 2;; number++) {
        const account_t *account = s_find (self->accounts, name, "");
        if (!account || account_is_among (account, 1u << kind))
            return s_take (self, kind, name, host);

        if (account->state == ACCOUNT_FOREIGN)
            s_tell (self, account,
                    "exists without the label of txctl setup, so the setup takes another name");
        snprintf (name, sizeof name, "%.255s%u%s", stem, number, suffix);
    }
}

static account_t *s_choose_work (const s_choice_t *self)
{
    if (!self->request->work)
        return s_labelled (self->accounts, ACCOUNT_WORK);
    if (!self->request->needs_own_accounts)
        return s_take_option (self, ACCOUNT_WORK, self->request->work);

    char stem[ACCOUNT_NAME_SIZE];
    const char *host = s_split (self->accounts, ACCOUNT_WORK, self->request->work, stem);
    return s_take_numbered (self, ACCOUNT_WORK, stem, "", host);
}

/* By default, the recovery account is named after the work account. */
static account_t *s_choose_recovery (const s_choice_t *self)
{
    const txc_rm_setup_t *request = self->request;
    const account_t *work = self->accounts->chosen[ACCOUNT_WORK];
    account_t *labelled = s_labelled (self->accounts, ACCOUNT_RECOVERY);

    if (request->recovery)
        return s_take_option (self, ACCOUNT_RECOVERY, request->recovery);
    if (!work)
        return labelled ? labelled : s_take_numbered (self, ACCOUNT_RECOVERY, "txagent", "_recovery", NULL);

    char name[ACCOUNT_NAME_SIZE];
    snprintf (name, sizeof name, "%.255s_recovery", work->name);
    const account_t *partner = s_find (self->accounts, name, work->host);

    /* The cases are, in this order: WORK_recovery is this database's recovery account already; it joins from
     * another database together with the work account; the database has another recovery account; or a free
     * name is chosen. */
    if (partner && account_is_among (partner, FOR_RECOVERY))
        return s_take (self, ACCOUNT_RECOVERY, name, work->state == ACCOUNT_NEW ? work->host : NULL);
    if (partner && work->state == ACCOUNT_JOINING)
        return s_take (self, ACCOUNT_RECOVERY, name, work->host);
    if (labelled && !request->needs_own_accounts)
        return labelled;
    return s_take_numbered (self, ACCOUNT_RECOVERY, work->name, "_recovery", work->host);
}

static account_t *s_choose_group (const s_choice_t *self, const char *database)
{
    account_t *labelled = s_labelled (self->accounts, ACCOUNT_GROUP);
    if (self->request->group)
        return s_take_option (self, ACCOUNT_GROUP, self->request->group);
    if (labelled)
        return labelled;

    char stem[GROUP_NAME_SIZE];
    group_default_name (stem, database);
    return s_take_numbered (self, ACCOUNT_GROUP, stem, "", NULL);
}

void accounts_choose (accounts_t *self, const txc_rm_setup_t *request, const char *database,
                      txc_rm_error_t *error)
{
    const s_choice_t choice = {self, request, error};
    self->chosen[ACCOUNT_WORK] = s_choose_work (&choice);
    self->chosen[ACCOUNT_RECOVERY] = s_choose_recovery (&choice);
    if (request->account)
        self->chosen[ACCOUNT_KEY] = s_take_option (&choice, ACCOUNT_KEY, request->account);
    self->chosen[ACCOUNT_GROUP] = s_choose_group (&choice, database);
}
