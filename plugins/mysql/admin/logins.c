/* SPDX-License-Identifier: Apache-2.0 */
/*
 * logins.c - creates the agent's accounts, the groups, and the definer of the procedures.
 *
 * MariaDB has no comments on accounts.  So a label (accounts.h) is a privilege on one column of an empty
 * table in txcoord's own database.  Unlike a row with the account's name, it follows RENAME USER, and ends
 * with DROP USER.  So a later account with the same name is not mistaken for ours.
 */
#include "config.h"

#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "os/secret.h"

#include "administrator.h"

/* --- labels ----------------------------------------------------------------------------------- */

static void s_add_definer (administrator_t *self, account_state_t state)
{
    self->definer = accounts_add (&self->accounts, self->schema, "localhost", "", state);
    self->definer->kind = ACCOUNT_DEFINER;
}

static void s_account_row (void *arg, char **values, const unsigned long *sizes)
{
    enum { USER, HOST, KIND, IS_HERE };
    administrator_t *self = arg;
    (void) sizes;
    account_state_t state = ACCOUNT_FOREIGN;
    if (*values[KIND])
        state = *values[IS_HERE] == '1' ? ACCOUNT_HERE : ACCOUNT_ELSEWHERE;

    if (strcmp (values[USER], self->schema) == 0 && strcmp (values[HOST], "localhost") == 0)
        s_add_definer (self, ACCOUNT_HERE);
    else
        accounts_add (&self->accounts, values[USER], values[HOST], values[KIND], state);
}

void administrator_read_accounts (administrator_t *self)
{
    self->accounts.quoting = QUOTE_MY_NAME;
    administrator_each (
        self, "*ttti", s_account_row,
        "SELECT User, Host, IFNULL(kind, ''), is_here IS TRUE"
        " FROM mysql.user LEFT JOIN (SELECT User, Host, MAX(Column_name) AS kind, MAX(Db = '%s') AS is_here"
        " FROM mysql.columns_priv WHERE Table_name = 'label' AND Db REGEXP '^txcoord_[0-9a-f]{16}$'"
        " GROUP BY User, Host) labels USING (User, Host) ORDER BY User, Host",
        self->schema);
}

static void s_make_labels (administrator_t *self)
{
    administrator_comment (self, "This database has txcoord's procedures.  A privilege on a column of the "
                                 "empty table labels txcoord's accounts.");
    administrator_change (self, "CREATE DATABASE IF NOT EXISTS %s", self->schema);
    administrator_change (
        self,
        "CREATE TABLE IF NOT EXISTS %s.label\n"
        "    (`recovery` BOOL PRIMARY KEY, `work` BOOL, `account` BOOL, `group` BOOL) ENGINE = InnoDB",
        self->schema);
}

/* --- accounts --------------------------------------------------------------------------------- */

static void s_append_constant (buffer_t *sql, const char *text)
{
    char *constant = quote_new (QUOTE_MY_STRING, text);
    my_append_text (sql, constant);
    free (constant);
}

/* Appends a condition that is true if the account exists, and an earlier run has created it. */
static void s_append_is_ours (const administrator_t *self, buffer_t *sql, const account_t *account)
{
    my_append (sql, "EXISTS (SELECT 1 FROM mysql.columns_priv WHERE Db = '%s' AND Column_name = '%s'",
               self->schema, account_kind_name (account->kind));
    my_append_text (sql, "\n    AND User = ");
    s_append_constant (sql, account->name);
    my_append_text (sql, " AND Host = ");
    s_append_constant (sql, account->host);
    my_append_text (sql, ")");
}

/* Runs "CREATE kind account rest".  A script must be repeatable, also after the database was dropped and its
 * accounts have stayed.  So it skips an account of ours, and still fails for a foreign one.  MySQL has no IF
 * outside of procedures, so the statement is chosen as a text. */
static void s_create (administrator_t *self, const char *kind, const account_t *account, const char *rest)
{
    buffer_t creation = {0}, choice = {0};
    my_append (&creation, "CREATE %s ", kind);
    my_append_text (&creation, account->sql);
    my_append (&creation, "%s", rest);

    if (self->request->script) {
        s_append_is_ours (self, &choice, account);
        my_append_text (&choice, ", 'DO 0', ");
        s_append_constant (&choice, (const char *) creation.bytes);
        administrator_change (self, "SET @creation = IF(%s)", (const char *) choice.bytes);
        administrator_change (self, "PREPARE creation FROM @creation; EXECUTE creation");
    } else
        administrator_change (self, "%s", (const char *) creation.bytes);

    free (creation.bytes);
    free (choice.bytes);
}

/* The agent is expected to reach the server in the way that the administrator does.  The agent of txcoord dev
 * also runs on the administrator's machine.  A server in a container sees another address than 127.0.0.1. */
static void s_choose_host (administrator_t *self, char host[ACCOUNT_NAME_SIZE])
{
    const char *server = my_url_value (&self->url, "host");
    strcpy (host, !server || strcmp (server, "localhost") == 0 ? "localhost" : "%");

    bool is_loopback = server && (strncmp (server, "127.", 4) == 0 || strcmp (server, "::1") == 0);
    if (is_loopback && self->request->is_development && !administrator_failed (self))
        my_value (self->conn, "SELECT SUBSTRING_INDEX(USER(), '@', -1)", host, ACCOUNT_NAME_SIZE,
                  self->error);
}

enum { S_HASH_SIZE = 2 * SHA_DIGEST_LENGTH + 2 };

/* Computes what PASSWORD() returns for mysql_native_password.  Leaves hash as it is if the system forbids
 * SHA-1. */
static void s_hash_password (const char *password, char hash[S_HASH_SIZE])
{
    unsigned char once[SHA_DIGEST_LENGTH], twice[SHA_DIGEST_LENGTH];
    if (!SHA1 ((const unsigned char *) password, strlen (password), once) || !SHA1 (once, sizeof once, twice))
        return;

    explicit_bzero (once, sizeof once);
    hash[0] = '*';
    for (size_t i = 0; i < sizeof twice; i++)
        snprintf (hash + 1 + 2 * i, 3, "%02X", twice[i]);
}

/* MariaDB writes CREATE USER into its logs unchanged, so we send a hash.  But a server that validates
 * passwords refuses hashes.  MySQL hides the password in its logs. */
static void s_set_password (administrator_t *self, const account_t *account, bool is_new,
                            const char *password)
{
    if (self->request->dry_run && !is_new)
        return;
    if (self->request->dry_run) {
        s_create (self, "USER", account, " ACCOUNT LOCK");
        administrator_say (
            self, TXC_RM_SAY_NOTE,
            "This SQL leaves a new account locked: ALTER USER %s IDENTIFIED BY '...' ACCOUNT UNLOCK",
            account->sql);
        return;
    }

    const char *verb = is_new ? "CREATE USER" : "ALTER USER";
    char escaped[2 * SECRET_SIZE], hash[S_HASH_SIZE] = "", sql[sizeof account->sql + sizeof escaped + 160];
    ASSERT (strlen (password) <= SECRET_MAX);
    mysql_real_escape_string (self->conn->my, escaped, password, (unsigned long) strlen (password));

    if (self->is_mariadb && administrator_ask (self, "SELECT COUNT(*) = 0 FROM information_schema.PLUGINS"
                                                     " WHERE PLUGIN_TYPE = 'PASSWORD VALIDATION'"))
        s_hash_password (password, hash);
    if (self->is_mariadb && !hash[0])
        administrator_say (self, TXC_RM_SAY_NOTE,
                           "The server must get the password of %s as text, so its general log and its "
                           "binary log can show it.",
                           account->sql);

    snprintf (sql, sizeof sql, "%s %s IDENTIFIED BY %s'%s'", verb, account->sql, *hash ? "PASSWORD " : "",
              *hash ? hash : escaped);
    administrator_send (self, sql, verb);

    explicit_bzero (sql, sizeof sql);
    explicit_bzero (escaped, sizeof escaped);
}

static void s_make_login (administrator_t *self, const account_t *account)
{
    const txc_rm_setup_t *request = self->request;
    bool is_new = account->state == ACCOUNT_NEW;
    const char *password =
        /* The kinds of accounts that can log in have the values of txc_rm_account_t. */
        request->login (request->arg, (txc_rm_account_t) account->kind, account->name, is_new, self->error);
    if (password && (is_new || request->sets_passwords))
        s_set_password (self, account, is_new, password);
}

/* MySQL cannot prepare CREATE ROLE, as a script needs it.  Its roles are locked accounts like this one. */
static void s_create_role (administrator_t *self, const account_t *role)
{
    if (self->request->script && !self->is_mariadb)
        s_create (self, "USER", role, " PASSWORD EXPIRE ACCOUNT LOCK");
    else
        s_create (self, "ROLE", role, "");
}

static void s_make_account (administrator_t *self, const account_t *account)
{
    if (account->state == ACCOUNT_NEW)
        administrator_comment (self, account_purpose (account->kind));

    if (account->kind != ACCOUNT_GROUP)
        s_make_login (self, account);
    else if (account->state == ACCOUNT_NEW)
        s_create_role (self, account);

    if (account_is_arriving (account))
        administrator_change (self, "GRANT SELECT (`%s`) ON %s.label TO %s",
                              account_kind_name (account->kind), self->schema, account->sql);
}

static void s_definer_row (void *arg, char **values, const unsigned long *sizes)
{
    static const char *const enough[] = {"ALL PRIVILEGES", "SUPER", "SET USER", "SET_USER_ID",
                                         "SET_ANY_DEFINER"};
    bool *may_name_definer = arg;
    (void) sizes;

    /* Only a grant on the whole server counts.  Its privileges stand before these words. */
    const char *end = values[0] ? strstr (values[0], " ON *.* TO ") : NULL;
    if (!end)
        return;
    for (size_t i = 0; i < sizeof enough / sizeof *enough; i++)
        if (memmem (values[0], (size_t) (end - values[0]), enough[i], strlen (enough[i])))
            *may_name_definer = true;
}

/* The account has a password only because a server that validates passwords demands one. */
void administrator_make_locked_account (administrator_t *self, const char *name)
{
    char password[32] = "";
    if (!self->request->dry_run && administrator_is_online (self))
        my_value (self->conn,
                  "SELECT CONCAT('aZ-9', LEFT(TO_BASE64(UNHEX(SHA2(CONCAT(UUID(), RAND()), 256))), 24))",
                  password, sizeof password, self->error);
    administrator_change (self, "CREATE USER IF NOT EXISTS %s@localhost IDENTIFIED BY '%s' ACCOUNT LOCK",
                          name, password);
}

/* An account that may create routines or views in the database can replace an object that the procedures use,
 * and so run its own code as their definer.  So each database has a definer with no other privileges. */
static void s_make_definer (administrator_t *self)
{
    self->may_name_definer = self->request->script != TXC_RM_NO_SCRIPT;
    if (administrator_is_online (self))
        my_query (self->conn, "SHOW GRANTS", "*T", s_definer_row, &self->may_name_definer, self->error);
    if (self->definer || !self->may_name_definer)
        return;

    administrator_comment (self, "The procedures run as this account, which nobody can log in to.");
    administrator_make_locked_account (self, self->schema);
    s_add_definer (self, ACCOUNT_NEW);
}

/* Printed SQL must stop before its first change if a name is taken, even with another host.  MySQL has no IF
 * outside of procedures, so there only CREATE USER stops it. */
static void s_print_guards (administrator_t *self)
{
    administrator_comment (
        self, "Run this script with: mariadb <FILE (or mysql <FILE).  Never use \"source\" or --force.\n-- "
              "They go on after an error, and could then give txcoord's rights to an existing account.");
    if (self->request->script) {
        administrator_comment (self, "If this fails, first run the script of: txctl setup --script schema");
        administrator_change (self, "DO (SELECT id FROM txcoord_database)");
    }

    for (const account_t *account = self->accounts.all; account && self->is_mariadb;
         account = account->next) {
        if (account->state != ACCOUNT_NEW)
            continue;

        buffer_t is_ours = {0};
        s_append_is_ours (self, &is_ours, account);
        administrator_change (
            self,
            "IF EXISTS (SELECT 1 FROM mysql.user WHERE User = %s)\n    AND NOT %s\nTHEN\n"
            "    SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'the name is taken: give --%s another one';\n"
            "END IF",
            administrator_literal (account->name).sql, (const char *) is_ours.bytes,
            account_kind_name (account->kind));
        free (is_ours.bytes);
    }
}

void administrator_make_logins (administrator_t *self)
{
    s_choose_host (self, self->accounts.host);
    self->accounts.group_host = self->is_mariadb ? "" : "%";
    administrator_read_accounts (self);

    if (!administrator_failed (self))
        accounts_choose (&self->accounts, self->request, self->database, self->error);
    if (self->request->dry_run)
        s_print_guards (self);

    s_make_labels (self);
    for (int kind = 0; kind < ACCOUNT_KINDS && !administrator_failed (self); kind++)
        if (self->accounts.chosen[kind])
            s_make_account (self, self->accounts.chosen[kind]);
    s_make_definer (self);
}
