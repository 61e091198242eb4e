/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "dialect/my_tls.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

/* --- the option file ----------------------------------------------------------------------------- */

static bool s_begins (const char *text, const char *prefix)
{
    return strncasecmp (text, prefix, strlen (prefix)) == 0;
}

/* True if the client library reads the options of the group with this name. */
static bool s_is_read (const char *name, const char *group)
{
    return strcasecmp (name, "client") == 0 || strcasecmp (name, "client-server") == 0 ||
           strcasecmp (name, "client-mariadb") == 0 || (group && strcasecmp (name, group) == 0);
}

static bool s_is_off (const char *value)
{
    return strcmp (value, "0") == 0 || strcasecmp (value, "off") == 0 || strcasecmp (value, "false") == 0 ||
           strcasecmp (value, "disabled") == 0;
}

/* The beginning of the name decides, so that a misspelt option counts, and MySQL's ssl-mode too. */
static void s_note_option (my_tls_t *self, const char *line)
{
    char name[64] = "", value[64] = "";
    if (sscanf (line, " %63[^= \t\r\n]%*[= \t\"']%63[^ \t\r\n\"'#]", name, value) < 1)
        return;

    /* The prefix "loose-" only makes the library ignore an option that it does not know. */
    const char *option = name;
    if (s_begins (name, "loose") && name[strlen ("loose")])
        option += strlen ("loose-");
    if ((!s_begins (option, "ssl") && !s_begins (option, "tls")) || s_is_off (value))
        return;

    self->required = true;
    if (s_begins (value, "verify_") || strcasestr (option, "verify") != NULL)
        self->verify = true;
}

static bool s_read_file (my_tls_t *self, const char *path, const char *group)
{
    FILE *file = fopen (path, "re");
    if (!file)
        return false;

    bool is_read = false;
    for (char line[4096], name[128]; fgets (line, sizeof line, file);) {
        if (sscanf (line, " [ %127[^] \t]", name) == 1)
            is_read = s_is_read (name, group);
        else if (is_read)
            s_note_option (self, line);
    }

    bool good = !ferror (file);
    fclose (file);
    return good;
}

/* --- the two client libraries -------------------------------------------------------------------- */

#ifdef MARIADB_PACKAGE_VERSION
static void s_require (MYSQL *my, bool verify)
{
    my_bool enforce = 1, verifies = verify;
    mysql_options (my, MYSQL_OPT_SSL_ENFORCE, &enforce);
    mysql_options (my, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verifies);
}

static bool s_verifies (MYSQL *my)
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

static bool s_verifies (MYSQL *my)
{
    unsigned int mode = 0;
    mysql_get_option (my, MYSQL_OPT_SSL_MODE, &mode);
    return mode >= SSL_MODE_VERIFY_CA;
}
#endif

static const char s_needs_authority[] =
    "at a local address, the client library verifies a TLS certificate only with an authority: "
    "give ssl_ca (ssl-ca in an option file), or turn the verification off";

const char *my_tls_demand (my_tls_t *self, MYSQL *my, const char *host, const char *file, const char *group)
{
    if (file && !s_read_file (self, file, group))
        return "default_file cannot be read, so its options for TLS would be ignored: "
               "correct its name or its permissions";

    /* An option file may still give the host or an authority.  Then my_tls_check refuses, after the login. */
    bool has_option_file = file || group;
    if (self->verify && !has_option_file && s_trusts_blindly (my, host))
        return s_needs_authority;

    if (self->required)
        s_require (my, self->verify);
    return NULL;
}

/* The client library also reads option files that s_read_file does not see, such as those of !include. */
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
    if (self->verify && !s_verifies (my))
        return "an option file turns off the verification of the server's TLS certificate: remove that "
               "option";
    if (self->verify && s_trusts_blindly (my, NULL))
        return s_needs_authority;
    return NULL;
}
