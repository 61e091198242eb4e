/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "dialect/my_tls.h"

#include <errmsg.h>
#include <stdio.h>
#include <string.h>

#include "dialect/my_options.h"
#include "os/input.h"

#ifdef MARIADB_PACKAGE_VERSION
static void s_require (MYSQL *my, bool verify)
{
    my_bool enforce = 1, verifies = verify;
    mysql_options (my, MYSQL_OPT_SSL_ENFORCE, &enforce);
    mysql_options (my, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verifies);
}

bool my_tls_verifies (MYSQL *my)
{
    my_bool verifies = 0;
    mysql_get_option (my, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verifies);
    return verifies != 0;
}

/* From version 3.4, the library accepts any self-signed certificate at a local address, unless it has an
 * authority.  Such an address can be the end of a tunnel.  If host is NULL, the connection's host counts. */
static bool s_trusts_blindly (MYSQL *my, const char *host)
{
    const char *authority = NULL, *authorities = NULL;
    if (!host)
        mariadb_get_infov (my, MARIADB_CONNECTION_HOST, &host);
    mysql_get_option (my, MYSQL_OPT_SSL_CA, &authority);
    mysql_get_option (my, MYSQL_OPT_SSL_CAPATH, &authorities);
    if (mysql_get_client_version() < 30400 || authority || authorities)
        return false;
    return !host || strcmp (host, "localhost") == 0 || strcmp (host, "127.0.0.1") == 0 ||
           strcmp (host, "::1") == 0;
}
#else
static bool s_trusts_blindly (MYSQL *my, const char *host)
{
    (void) my;
    (void) host;
    return false;
}

static void s_require (MYSQL *my, bool verify)
{
    unsigned int mode = verify ? SSL_MODE_VERIFY_IDENTITY : SSL_MODE_REQUIRED;
    mysql_options (my, MYSQL_OPT_SSL_MODE, &mode);
}

bool my_tls_verifies (MYSQL *my)
{
    unsigned int mode = 0;
    mysql_get_option (my, MYSQL_OPT_SSL_MODE, &mode);
    return mode >= SSL_MODE_VERIFY_CA;
}
#endif

static const char s_needs_authority[] =
    "at a local address, the client library verifies a TLS certificate only with an authority: "
    "give ssl_ca (ssl-ca in an option file), or turn the verification off";

/* Returns NULL, or why one of the files for TLS cannot be used. */
static const char *s_check_files (my_tls_t *self, MYSQL *my)
{
    static const struct {
        enum mysql_option option;
        const char *key;
    } files[] = {
        {MYSQL_OPT_SSL_CA, "ssl_ca"}, {MYSQL_OPT_SSL_CERT, "ssl_cert"}, {MYSQL_OPT_SSL_KEY, "ssl_key"}};
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        const char *path = NULL;
        mysql_get_option (my, files[i].option, &path);
        const char *why = input_check_pem (path);
        if (why) {
            snprintf (self->refusal, sizeof self->refusal, "%s: %s", files[i].key, why);
            return self->refusal;
        }
    }
    return NULL;
}

const char *my_tls_demand (my_tls_t *self, MYSQL *my, const char *host, const char *file, const char *group)
{
    bool has_option_file = file || group;
    my_options_t options = {0};
    bool is_unreadable = has_option_file && !my_options_read (&options, file, group);
    if (*options.fault)
        return strcpy (self->refusal, options.fault);
    if (is_unreadable)
        return "default_file cannot be read, so its options for TLS would be ignored: "
               "correct its name or its permissions";

    const char *why = s_check_files (self, my);
    if (why)
        return why;

    self->required |= options.asks_for_tls;
    self->verify |= options.asks_to_verify;

    bool is_remote = host ? !link_is_loopback (host, strlen (host)) : options.names_remote_host;
    bool may_be_plain =
        self->accepts_plain_text || options.chooses_plain_text || link_environment_allows_plain_text();
    if (is_remote && !may_be_plain) {
        self->is_by_rule = !self->verify && !self->accepts_unverified && !options.chooses_unverified;
        self->verify |= self->is_by_rule;
        self->required = true;
    }

    /* An option file may still give the host or an authority.  Then my_tls_check refuses, after the login. */
    if (self->verify && !has_option_file && s_trusts_blindly (my, host))
        return s_needs_authority;

    if (self->required)
        s_require (my, self->verify);
    return NULL;
}

/* The client library can be built to read other option files than my_options_read does. */
static bool s_has_tls_option (MYSQL *my)
{
    static const enum mysql_option options[] = {MYSQL_OPT_SSL_CA, MYSQL_OPT_SSL_CAPATH, MYSQL_OPT_SSL_CERT,
                                                MYSQL_OPT_SSL_KEY, MYSQL_OPT_SSL_CIPHER};
    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        const char *value = NULL;
        mysql_get_option (my, options[i], &value);
        if (value)
            return true;
    }
    return false;
}

const char *my_tls_check (const my_tls_t *self, MYSQL *my)
{
    bool required = self->required || s_has_tls_option (my);
    if (required && !mysql_get_ssl_cipher (my))
        return "an option asks for TLS, but the connection has none: "
               "turn TLS on in the server, or remove all ssl options, also from the option file";
    if (self->verify && !my_tls_verifies (my))
        return "an option file turns off the verification of the server's TLS certificate: remove that "
               "option";
    if (self->verify && s_trusts_blindly (my, NULL))
        return s_needs_authority;
    return NULL;
}

bool my_tls_is_missing (const my_tls_t *self, MYSQL *my)
{
    return self->is_by_rule && mysql_errno (my) == CR_SSL_CONNECTION_ERROR;
}
