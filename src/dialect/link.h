/* SPDX-License-Identifier: Apache-2.0 */
/*
 * link.h - the rule for each link to a database or a service.
 *
 * A link that leaves this machine needs TLS, and its server gets no password before it has proved who it is,
 * unless the operator has chosen otherwise by name.  The rule is applied before connecting.  Any thread may
 * call these functions.
 */
#ifndef DIALECT_LINK_H
#define DIALECT_LINK_H

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* The name that chooses plain text in a resource manager's setting `accept`.  A plugin asks for it as for
 * a key of its section. */
#define LINK_PLAIN_TEXT "plain_text"

/* Each refusal has these words, by which txctl apply tells it from a wrong password. */
#define LINK_REFUSAL "a link to another machine needs TLS"

#define LINK_UNPROVED_PG                                                                                     \
    LINK_REFUSAL " with sslmode=verify-full and sslrootcert, or a login by scram-sha-256; to trust any "     \
                 "server, write channel_binding=disable"

/* True if the operator has chosen plain text for all links of this process. */
static inline bool link_environment_allows_plain_text (void)
{
    const char *variable = getenv ("TXCOORD_PLAIN_TEXT");
    return variable && strcmp (variable, "1") == 0;
}

/* True if these bytes are "localhost" or a loopback address, with or without brackets.  No name is resolved,
 * because the client library could get another answer. */
static inline bool link_is_loopback (const char *host, size_t size)
{
    char text[INET6_ADDRSTRLEN] = "";
    if (size > 2 && host[0] == '[' && host[size - 1] == ']') {
        host++;
        size -= 2;
    }
    if (size >= sizeof text)
        return false;
    memcpy (text, host, size);

    struct in_addr v4;
    struct in6_addr v6;
    if (inet_pton (AF_INET, text, &v4) == 1)
        return ntohl (v4.s_addr) >> 24 == IN_LOOPBACKNET;
    if (inet_pton (AF_INET6, text, &v6) == 1)
        return IN6_IS_ADDR_LOOPBACK (&v6);
    return strcasecmp (text, "localhost") == 0;
}

/* True if a URL begins with http://, and names another host than a loopback address. */
static inline bool link_is_exposed_url (const char *url)
{
    if (strncmp (url, "http://", strlen ("http://")) != 0)
        return false;

    const char *host = url + strlen ("http://");
    size_t size = *host == '[' ? strcspn (host, "]") + 1 : strcspn (host, ":/");
    return size > strlen (host) || strchr (host, '@') || !link_is_loopback (host, size);
}

/* True if each item of libpq's option `host` or `hostaddr` is a Unix socket or a loopback address.  NULL and
 * an empty item stand for the default socket. */
static inline bool link_are_local (const char *hosts)
{
    for (size_t size; hosts && *hosts; hosts += size + (hosts[size] == ',')) {
        size = strcspn (hosts, ",");
        if (size > 0 && !strchr ("/@", *hosts) && !link_is_loopback (hosts, size))
            return false;
    }
    return true;
}

/* True if libpq goes on without TLS in this sslmode, although the mode does not ask for plain text. */
static inline bool link_mode_falls_back (const char *sslmode)
{
    return !sslmode || !*sslmode || strcmp (sslmode, "prefer") == 0 || strcmp (sslmode, "allow") == 0;
}

/* True if this sslmode of libpq may use TLS, but does not verify the certificate by itself. */
static inline bool link_mode_takes_any_certificate (const char *sslmode)
{
    return link_mode_falls_back (sslmode) || strcmp (sslmode, "require") == 0;
}

#endif
