/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conninfo.c - makes the agent's connection string from the administrator's URL.
 *
 * The agent gets all that libpq takes from the URL, its service and the environment, except the credentials.
 * A parameter that the agent cannot obey is refused.  Any other one is passed on, also one that a later libpq
 * adds.
 */
#include <config.h>

#include "administrator.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/quote.h"

/* A line of txagent.cfg has 1,000 bytes, and also needs room for its key and for the work role. */
enum { S_CONNINFO_MAX = 840 };

#define S_CREDENTIALS "passfile sslcertmode sslkeylogfile gssdelegation scram_client_key scram_server_key"
#define S_CERTIFICATE "sslcert sslkey sslpassword"

/* --- what the agent cannot obey --------------------------------------------------------------- */

/* Parameters of libpq, and settings of the server. */
static const struct {
    const char *name;
    const char *harmless; /* values in lower case, without separators */
    const char *reason;
} s_refused[] = {
    {"client_encoding", "utf8 unicode", "the agent always uses UTF8"},
    {"replication", "0 off no false", "the agent needs an ordinary session"},
    {"target_session_attrs", "any readwrite primary", "the agent needs the primary"},
    {"role", "none", "the agent has roles of its own"},
    {"session_authorization", "", "the agent has roles of its own"},
    {"standard_conforming_strings", "1 on yes true", "the agent reads only standard strings"},
    {"default_transaction_read_only", "0 off no false", "the agent must write"},
    {"synchronous_commit", "1 on yes true remoteapply", "each of its commits must be durable"},
    {"lock_timeout", "0", "it has its own key lock_timeout"},
    {"datestyle", "iso isomdy isodmy isoymd mdy dmy ymd", "it always prints dates in the style ISO"},
    {"extra_float_digits", "1 2 3", "it always prints all digits"},
};

static void s_judge (administrator_t *self, const char *name, const char *value, const char *place)
{
    char word[16] = "";
    for (size_t size = 0; *value && size < sizeof word - 1; value++)
        if (!strchr ("-_, ", *value) || (size == 0 && *value == '-'))
            word[size++] = (char) tolower ((unsigned char) *value);

    for (size_t i = 0; i < sizeof s_refused / sizeof *s_refused; i++) {
        bool is_harmless = !*word || words_have (s_refused[i].harmless, " ", word);
        if (strcasecmp (name, s_refused[i].name) == 0 && !is_harmless && !administrator_failed (self))
            pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                     "the agent cannot take %s from %s, because %s: leave it out; nothing was changed",
                     s_refused[i].name, place, s_refused[i].reason);
    }
}

/* Many URLs have this label, and no statement depends on it, so it does not stop the setup.  txcoord dev
 * shows only tasks. */
static void s_tell_own_name (const administrator_t *self)
{
    administrator_say (
        self, self->request->is_development ? TXC_RM_SAY_TASK : TXC_RM_SAY_NOTE,
        "The agent does not take application_name, because it finds its sessions by a name of its own.");
}

/* The administrator may be a superuser, but the server would refuse the login of the agent's roles. */
static void s_refuse_privileged_settings (administrator_t *self)
{
    PGresult *names = administrator_query (
        self, "*n", "SELECT name FROM pg_settings WHERE source = 'client' AND context LIKE 'superuser%'", 0,
        NULL);
    if (PQntuples (names) > 0)
        pg_fail (
            self->error, TXC_RM_ERROR, TXC_EINVAL,
            "the agent cannot take %.80s from the options, because only a superuser may set it: leave it "
            "out; nothing was changed",
            QUOTE (TERMINAL, PQgetvalue (names, 0, 0)));
    PQclear (names);
}

/* --- the parameter `options` ------------------------------------------------------------------ */

static void s_add_text (buffer_t *buffer, const char *text)
{
    buffer_add (buffer, text, strlen (text));
}

static void s_add_escaped (buffer_t *buffer, const char *text, const char *special)
{
    for (; *text; text++) {
        if (strchr (special, *text))
            s_add_text (buffer, "\\");
        buffer_add (buffer, text, 1);
    }
}

/* Adds a word that consists of these two parts. */
static void s_add_word (buffer_t *options, const char *head, const char *tail)
{
    s_add_text (options, options->size > 0 ? " " : "");
    s_add_text (options, head);
    s_add_escaped (options, tail, " \\");
}

/* Cuts the next word off, and removes its backslashes, as the server does.  NULL: there is none. */
static char *s_next_word (char **rest)
{
    char *word = *rest + strspn (*rest, " \t\r\n\f\v"), *from = word, *to = word;
    if (!*word)
        return NULL;

    for (; *from && !isspace ((unsigned char) *from); from++) {
        if (from[0] == '\\' && from[1])
            from++;
        *to++ = *from;
    }
    *rest = *from ? from + 1 : from;
    *to = '\0';
    return word;
}

/* Copies the words of `text`, and judges the settings among them.  Returns true if one is search_path. */
static bool s_copy_words (administrator_t *self, const char *text, buffer_t *options)
{
    bool sets_path = false;
    char *copy = mem_strdup (text), *rest = copy;
    for (char *word; (word = s_next_word (&rest)) != NULL;) {
        s_add_word (options, "", word);

        /* A setting is -cNAME=VALUE, --NAME=VALUE, or NAME=VALUE behind the word -c. */
        char *value = word[0] == '-' && word[1] ? word + 2 : word, *name = strsep (&value, "=");
        for (char *at = name; (at = strchr (at, '-')) != NULL;)
            *at = '_';
        if (value)
            s_judge (self, name, value, "the options of the URL, its service or PGOPTIONS");
        if (strcasecmp (name, "application_name") == 0)
            s_tell_own_name (self);
        if (strcasecmp (name, "search_path") == 0)
            sets_path = true;
    }
    free (copy);
    return sets_path;
}

/* Returns the agent's parameter `options`, which the caller frees. */
static char *s_make_options (administrator_t *self)
{
    /* libpq sends these variables behind the options, so they win. */
    static const char *const variables[][2] = {
        {"PGDATESTYLE", "-cDateStyle="}, {"PGTZ", "-cTimeZone="}, {"PGGEQO", "-cgeqo="}};

    buffer_t options = {0};
    char *given = pg_session_options (self->request->url);
    bool sets_path = given && s_copy_words (self, given, &options);
    free (given);
    if (options.size > 0)
        s_refuse_privileged_settings (self);

    for (size_t i = 0; i < sizeof variables / sizeof *variables; i++) {
        const char *value = getenv (variables[i][0]);
        if (value && *value && strcasecmp (value, "default") != 0)
            s_add_word (&options, variables[i][1], value);
    }

    const char *path = administrator_read_path (self, sets_path);
    if (path)
        s_add_word (&options, "-csearch_path=", path);
    buffer_add (&options, "", 1);
    return (char *) options.bytes;
}

/* --- the connection string -------------------------------------------------------------------- */

static void s_add_parameter (buffer_t *conninfo, const char *keyword, const char *value)
{
    s_add_text (conninfo, " ");
    s_add_text (conninfo, keyword);
    s_add_text (conninfo, "=");
    s_add_escaped (conninfo, value, " '\\");
}

/* Returns "" if the parameter has no value. */
static const char *s_value (const PQconninfoOption *parameters, const char *keyword)
{
    for (const PQconninfoOption *at = parameters; at && at->keyword; at++)
        if (strcmp (at->keyword, keyword) == 0 && at->val)
            return at->val;
    return "";
}

/* txcoord dev runs the agent as the user who has given the URL, so it can share the certificate. */
static bool s_is_credential (const administrator_t *self, const char *keyword)
{
    if (words_have (S_CERTIFICATE, " ", keyword))
        return !self->request->is_development || strcmp (keyword, "sslpassword") == 0;
    return words_have (S_CREDENTIALS, " ", keyword) || strncmp (keyword, "oauth_", strlen ("oauth_")) == 0;
}

/* True if the agent has its own value.  A connection has already taken in the parameters of a service. */
static bool s_is_replaced (const administrator_t *self, const char *keyword)
{
    return words_have ("user password options application_name fallback_application_name client_encoding "
                       "replication target_session_attrs",
                       " ", keyword) ||
           (self->pg && words_have ("service servicefile", " ", keyword));
}

/* A default that the URL spells out is kept, because the agent's environment could name another value. */
static void s_take_parameter (administrator_t *self, const PQconninfoOption *parameter, bool is_in_url)
{
    const char *keyword = parameter->keyword, *value = parameter->val;
    bool is_default = parameter->compiled && strcmp (value, parameter->compiled) == 0;
    if (s_is_credential (self, keyword)) {
        if (is_in_url)
            administrator_say (self, TXC_RM_SAY_NOTE, ACCOUNT_OWN_CREDENTIAL, keyword);
    } else if (!s_is_replaced (self, keyword) && (is_in_url || !is_default))
        s_add_parameter (&self->conninfo, keyword, value);
}

static void s_take_target (administrator_t *self, const PQconninfoOption *parameters)
{
    const char *target = s_value (parameters, "target_session_attrs");
    s_judge (self, "target_session_attrs", target, "the service or the environment");

    /* Without a target, the agent would stay with a standby that comes first in the list. */
    bool has_several =
        strchr (s_value (parameters, "host"), ',') || strchr (s_value (parameters, "hostaddr"), ',');
    if (*target && strcmp (target, "any") != 0)
        s_add_parameter (&self->conninfo, "target_session_attrs", target);
    else if (has_several)
        s_add_parameter (&self->conninfo, "target_session_attrs", "read-write");
}

/* True if a line of txagent.cfg can hold the string. */
static bool s_fits (const buffer_t *conninfo)
{
    for (size_t i = 0; i < conninfo->size; i++)
        if (conninfo->bytes[i] < ' ')
            return false;
    return conninfo->size <= S_CONNINFO_MAX &&
           !(memchr (conninfo->bytes, '"', conninfo->size) && memchr (conninfo->bytes, '\'', conninfo->size));
}

static void s_take_options (administrator_t *self)
{
    char *options = s_make_options (self);
    if (*options) {
        s_add_parameter (&self->conninfo, "options", options);
        if (!s_fits (&self->conninfo) && !administrator_failed (self))
            pg_fail (
                self->error, TXC_RM_ERROR, TXC_EINVAL,
                "txagent.cfg cannot hold the options: with the other parameters they must have at most %d "
                "bytes, no control character, and only one kind of quotes; nothing was changed",
                S_CONNINFO_MAX);
        administrator_say (self, TXC_RM_SAY_NOTE,
                           "The agent gets these options, as a program with this URL has them here: %s",
                           options);
    }
    free (options);
}

PQconninfoOption *administrator_parameters (const administrator_t *self)
{
    return self->pg ? PQconninfo (self->pg) : PQconninfoParse (self->request->url, NULL);
}

/* libpq's messages quote the faulty part of a URL, or all of it, and so can show the password.  Only the name
 * of a parameter is safe to show. */
static void s_explain_invalid_url (administrator_t *self, const char *why)
{
    static const char unknown[] = "invalid URI query parameter: ";
    if (strncmp (why, unknown, strlen (unknown)) != 0) {
        pg_fail (
            self->error, TXC_RM_ERROR, TXC_EINVAL,
            "the URL is not valid (%.*s...): write %% as %%25, = in a value as %%3D, and an IPv6 address in "
            "brackets",
            (int) strcspn (why, ":\"\n"), why);
        return;
    }

    /* Prisma, JDBC and pgx have their own parameters for the schema. */
    bool names_schema = strcasestr (why, "schema\"") || strstr (why, "\"search_path\"");
    pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "the URL is not valid (%.*s): %s",
             (int) strcspn (why, "\n"), why,
             names_schema ? "leave it out, or write options=-csearch_path%3DSCHEMA in its place"
                          : "leave it out, or use libpq's name for it, such as sslmode");
}

void administrator_check_url (administrator_t *self)
{
    char *why = NULL;
    PQconninfoOption *parameters = PQconninfoParse (self->request->url, &why);
    if (why)
        s_explain_invalid_url (self, why);

    for (const PQconninfoOption *at = parameters; at && at->keyword && !self->request->remove; at++)
        if (at->val)
            s_judge (self, at->keyword, at->val, "the URL");
    PQconninfoFree (parameters);
    PQfreemem (why);
}

void administrator_make_conninfo (administrator_t *self)
{
    PQconninfoOption *parameters = administrator_parameters (self);
    PQconninfoOption *in_url = PQconninfoParse (self->request->url, NULL);
    for (const PQconninfoOption *at = parameters; at && at->keyword; at++)
        if (at->val && *at->val)
            s_take_parameter (self, at, *s_value (in_url, at->keyword) != '\0');

    if (*s_value (in_url, "application_name"))
        s_tell_own_name (self);
    s_take_target (self, parameters);
    s_take_options (self);
    PQconninfoFree (in_url);
    PQconninfoFree (parameters);
}

void administrator_tell_conninfo (administrator_t *self)
{
    const account_t *work = self->accounts.chosen[ACCOUNT_WORK];
    if (work)
        s_add_parameter (&self->conninfo, "user", work->name);

    buffer_add (&self->conninfo, "", 1);
    self->request->setting (self->request->arg, "conninfo", (const char *) self->conninfo.bytes + 1);
}
