/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "net/endpoint.h"

#include <arpa/inet.h>
#include <errno.h>
#include <grp.h>
#include <netinet/in.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/check.h"

static int s_parse_ipc (const char *text, endpoint_t *self, errinfo_t *error)
{
    const char *path = text + strlen ("ipc://");
    if (path[0] != '/' && path[0] != '@')
        return error_set (error, TXC_ECONFIG, "'%s': write ipc:// with an absolute path", text);
    if (strlen (path) < 2 || strlen (path) >= sizeof self->path)
        return error_set (error, TXC_ECONFIG, "'%.60s...': the path of a socket must have 1 to %zu bytes",
                          text, sizeof self->path - 1);

    self->ipc = true;
    strcpy (self->path, path);
    return TXC_OK;
}

static bool s_port_is_valid (const char *port, bool to_bind)
{
    if (to_bind && strcmp (port, "*") == 0)
        return true;

    unsigned long value = 0;
    size_t size = strspn (port, "0123456789");
    if (size == 0 || size > 5 || port[size])
        return false;

    for (const char *p = port; *p; p++)
        value = value * 10 + (unsigned long) (*p - '0');
    return value >= 1 && value <= 65535;
}

/* Host names are allowed only to connect.  To listen, an address is required, so that it is clear who can
 * connect. */
static bool s_host_is_valid (const endpoint_t *self, bool to_bind)
{
    struct in_addr v4;
    struct in6_addr v6;
    if (self->ipv6)
        return inet_pton (AF_INET6, self->host, &v6) == 1;
    if (inet_pton (AF_INET, self->host, &v4) == 1)
        return true;
    if (to_bind)
        return strcmp (self->host, "*") == 0;
    size_t size = strspn (self->host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_");
    return size > 0 && !self->host[size];
}

static int s_parse_tcp (const char *text, bool to_bind, endpoint_t *self, errinfo_t *error)
{
    const char *start = text + strlen ("tcp://");
    const char *colon = strrchr (start, ':');
    if (!colon || !s_port_is_valid (colon + 1, to_bind))
        return error_set (error, TXC_ECONFIG,
                          "'%s': must end with a port from 1 to 65535%s, for example tcp://%s", text,
                          to_bind ? " or *" : "", "127.0.0.1:7400");

    size_t size = (size_t) (colon - start);
    if (size >= 2 && start[0] == '[' && colon[-1] == ']') {
        self->ipv6 = true;
        start++;
        size -= 2;
    }

    memcpy (self->host, start, size);
    self->host[size] = 0;
    if (!s_host_is_valid (self, to_bind))
        return error_set (error, TXC_ECONFIG, "'%s': the host must be %s", text,
                          to_bind ? "an IP address or *" : "an IP address or a host name");

    self->is_named = !to_bind && !s_host_is_valid (self, true);
    self->port = (uint16_t) strtoul (colon + 1, NULL, 10);
    return TXC_OK;
}

int endpoint_parse (const char *text, bool to_bind, endpoint_t *endpoint, errinfo_t *error)
{
    endpoint_t parsed = {0};
    ASSERT (text);
    int rc;
    if (strlen (text) > ENDPOINT_MAX)
        rc = error_set (error, TXC_ECONFIG, "'%.60s...': an endpoint can have at most %d bytes", text,
                        ENDPOINT_MAX);
    else if (strpbrk (text, ", \t"))
        rc = error_set (error, TXC_ECONFIG,
                        "'%s': must be one endpoint, without commas and blanks; a configuration file needs "
                        "one line for each endpoint",
                        text);
    else if (strncmp (text, "ipc://", 6) == 0)
        rc = s_parse_ipc (text, &parsed, error);
    else if (strncmp (text, "tcp://", 6) == 0)
        rc = s_parse_tcp (text, to_bind, &parsed, error);
    else
        rc = error_set (error, TXC_ECONFIG, "'%s': an endpoint must begin with tcp:// or ipc://", text);

    if (endpoint)
        *endpoint = parsed;
    return rc;
}

int endpoint_check_free (const endpoint_t *self, errinfo_t *error)
{
    struct stat status;
    if (!self->ipc || self->path[0] == '@')
        return TXC_OK; /* for tcp, the kernel refuses a second listener */
    if (lstat (self->path, &status) != 0)
        return errno == ENOENT ? TXC_OK
                               : error_set (error, TXC_EIO, "ipc://%s: %s", self->path, strerror (errno));
    if (!S_ISSOCK (status.st_mode))
        return error_set (error, TXC_ECONFIG, "ipc://%s: there is a file that is not a socket: move it away",
                          self->path);

    int fd = socket (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return error_set (error, TXC_EIO, "ipc://%s: %s", self->path, strerror (errno));

    struct sockaddr_un address = {.sun_family = AF_UNIX};
    strcpy (address.sun_path, self->path);
    bool refused = connect (fd, (struct sockaddr *) &address, sizeof address) != 0 && errno == ECONNREFUSED;
    close (fd);
    if (!refused)
        return error_set (error, TXC_ELOCKED, "ipc://%s: another process is listening there", self->path);
    return TXC_OK;
}

static int s_no_group (const char *group, errinfo_t *error)
{
    return error_set (error, TXC_ECONFIG, "socket_group = %.60s: this group does not exist", group);
}

int endpoint_check_group (const char *group, errinfo_t *error)
{
    return group && !getgrnam (group) ? s_no_group (group, error) : TXC_OK;
}

int endpoint_permit (const char *text, const char *mode, const char *group, errinfo_t *error)
{
    endpoint_t endpoint;
    int rc = endpoint_parse (text, true, &endpoint, error);
    if (rc || !endpoint.ipc || endpoint.path[0] == '@')
        return rc;

    const struct group *entry = group ? getgrnam (group) : NULL;
    if (group && !entry)
        return s_no_group (group, error);

    if (entry && chown (endpoint.path, (uid_t) -1, entry->gr_gid) != 0)
        return error_set (error, TXC_ECONFIG, "socket_group = %.60s: %s; this process must be a member of it",
                          group, strerror (errno));
    if (chmod (endpoint.path, (mode_t) strtoul (mode, NULL, 8)) != 0)
        return error_set (error, TXC_ECONFIG, "socket_mode = %s: %s: %s", mode, endpoint.path,
                          strerror (errno));
    return TXC_OK;
}
