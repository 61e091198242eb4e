/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settings.c - makes the agent's keys from the administrator's URL.
 *
 * The agent reaches and verifies the server as the administrator did, but has its own credentials.  An option
 * file can have the administrator's password, so the agent gets the server and the TLS that it names instead.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "administrator.h"

static bool s_has_option_file (const administrator_t *self)
{
    return my_url_value (&self->url, "default_file") || my_url_value (&self->url, "default_group");
}

static bool s_names_server (const administrator_t *self)
{
    return my_url_value (&self->url, "host") || my_url_value (&self->url, "socket");
}

void administrator_read_url (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    const my_url_t *url = &self->url;
    if (!my_url_parse (&self->url, request->url, request->is_development, self->error))
        return;
    if (url->connect_timeout_ms)
        unit_format (url->connect_timeout_ms, UNIT_MS, self->connect_timeout);
    if (request->remove)
        return;

    /* The connection reports a file that cannot be read. */
    if (s_has_option_file (self))
        my_options_read (&self->options, my_url_value (url, "default_file"),
                         my_url_value (url, "default_group"));

    const char *charset = my_url_value (url, "charset"), *refusal = NULL;
    if (charset && strncasecmp (charset, "utf8", strlen ("utf8")) != 0)
        refusal = "the URL's charset, because it always uses utf8mb4: leave it out";
    else if (self->options.has_init_command)
        refusal = "the init-command of the option file: leave it out, or choose another default_group";
    else if (request->script && s_has_option_file (self) && !s_names_server (self))
        refusal = "its server from default_file or default_group without a connection: write it into the URL";
    if (refusal)
        my_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "the agent cannot take %s; nothing was changed",
                 refusal);
}

static void s_tell (const administrator_t *self, const char *key, const char *value)
{
    if (value)
        self->request->setting (self->request->arg, key, value);
}

/* The agent would otherwise use the library's default socket or port, which can belong to another server. */
static void s_tell_server (const administrator_t *self)
{
    const my_url_t *url = &self->url;
    bool has_other_source =
        s_has_option_file (self) || getenv ("MYSQL_UNIX_PORT") || getenv ("MYSQL_TCP_PORT");
    if (!self->conn || (s_names_server (self) && !has_other_source)) {
        s_tell (self, "host", my_url_value (url, "host"));
        s_tell (self, "port", my_url_value (url, "port"));
        s_tell (self, "socket", my_url_value (url, "socket"));
        return;
    }

    my_server_t server = my_server (self->conn->my);
    char port[16];
    snprintf (port, sizeof port, "%u", server.port);
    if (!server.socket) {
        s_tell (self, "host", server.host);
        s_tell (self, "port", port);
    } else if (has_other_source)
        s_tell (self, "socket", server.socket);
}

static void s_tell_tls (const administrator_t *self)
{
    const my_url_t *url = &self->url;
    const char *authority = my_url_value (url, "ssl_ca"), *verify = my_url_value (url, "ssl_verify");
    if (self->conn && s_has_option_file (self) && mysql_get_ssl_cipher (self->conn->my)) {
        mysql_get_option (self->conn->my, MYSQL_OPT_SSL_CA, &authority);
        verify = my_tls_verifies (self->conn->my) ? "1" : "0";
    }
    s_tell (self, "ssl_ca", authority);
    s_tell (self, "ssl_verify", verify);

    bool is_plain = my_url_value (url, "sslmode") || self->options.chooses_plain_text;
    if (is_plain && !self->request->accepts_plain_text)
        s_tell (self, "accept", LINK_PLAIN_TEXT);
}

/* txcoord dev runs the agent as the user who has given the URL, so it can share the certificate. */
static void s_tell_certificate (administrator_t *self)
{
    const char *certificate = my_url_value (&self->url, "ssl_cert");
    if (self->request->is_development) {
        s_tell (self, "ssl_cert", certificate);
        s_tell (self, "ssl_key", my_url_value (&self->url, "ssl_key"));
    } else if (certificate)
        administrator_say (self, TXC_RM_SAY_NOTE, ACCOUNT_OWN_CREDENTIAL, "ssl_cert and ssl_key");
}

void administrator_tell_settings (administrator_t *self)
{
    s_tell_server (self);
    s_tell_tls (self);
    s_tell_certificate (self);
    s_tell (self, "connect_timeout", *self->connect_timeout ? self->connect_timeout : NULL);
    s_tell (self, "database", my_url_value (&self->url, "database"));
    if (self->accounts.chosen[ACCOUNT_WORK])
        s_tell (self, "user", self->accounts.chosen[ACCOUNT_WORK]->name);
}
