/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txgate.c - the cluster over HTTP: transactions, a console, metrics for
 * Prometheus, health and readiness.
 */
#include "config.h"

#include <arpa/inet.h>
#include <getopt.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/resource.h>
#include <unistd.h>

#include "daemon/notify.h"
#include "admin/admin.h"
#include "base/mem.h"
#include "daemon/reload.h"
#include "net/replica_links.h"
#include "status/status.h"
#include "daemon/report.h"
#include "os/system.h"
#include "cli/usage.h"
#include "admin/endpoint.h"
#include "txgate/api.h"
#include "txgate/login.h"
#include "txgate/server.h"

enum { USAGE = 2, FAILED = 1, CONNECTIONS_MAX = 2048, URL_MAX = 256 };

static const char s_usage[] =
    "usage: txgate [OPTION]...\n"
    "\n"
    "Serves over HTTP:\n"
    "  /v1        transactions, for programs with a key; /v1/openapi.json describes them\n"
    "  /          a console for a browser, which changes nothing\n"
    "  /metrics   the state of the whole cluster, in Prometheus' text format\n"
    "  /healthz   200 as long as txgate runs\n"
    "  /readyz    200 if a leader serves the group, otherwise 503\n"
    "\n"
    "  -l, --listen ADDRESS:PORT      * stands for all addresses [127.0.0.1:7480]\n"
    "  -C, --coordinator ENDPOINTS    the endpoints of the coordinator's replicas, separated by commas\n"
    "                                 [$TXCOORD_CONFIG, $TXCOORD, client.cfg]\n"
    "      --keyring FILE             the public keys of clients and monitors\n"
    "                                 [$TXCOORD_KEYRING, client.cfg, " SYSCONF_DIR "/keyring]\n"
    "      --url URL                  where programs reach this txgate, if it is behind a proxy\n"
    "      --host NAME                a further name to which it answers; can be repeated\n"
    "      --token-file FILE          the console also accepts the token in this file, which is made if\n"
    "                                 it is missing [without a keyring: a new token at each start]\n"
    "      --console-key              the console accepts only the keys of monitors and operators\n"
    "      --tls-cert FILE            serve HTTPS with this certificate\n"
    "      --tls-key FILE             and this key\n"
    "      --plain-text               let keys cross a network without TLS [$TXCOORD_PLAIN_TEXT=1]\n"
    "      --log-format FORMAT        text, or json for one object in each line [text]\n"
    "      --reload PID               for systemd: send SIGHUP, and wait for the result\n"
    "  -h, --help                     print this text\n"
    "  -V, --version                  print the version\n"
    "\n"
    "SIGHUP reads the keyring, the certificate and its key again.\n";

typedef struct options {
    const char *listen, *coordinator;
    const char *tls_cert, *tls_key; /* files; NULL: no TLS */
    errinfo_t tls_refusal;          /* why the last reload has not taken these files, or empty */
    const char *token_file;         /* NULL: none was given */
    bool accepts_only_keys;
    bool asks_for_open_console;
    size_t n_hosts;
    server_config_t server;
    api_config_t api;
} options_t;

/* --- the command line -------------------------------------------------------------------- */

static bool s_refuse (const char *text)
{
    fprintf (stderr, "txgate: %s\n", text);
    return false;
}

/* Returns the wildcard of IPv6, which also covers IPv4, unless the kernel lacks IPv6. */
static const char *s_all_addresses (void)
{
    int fd = socket (AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return "0.0.0.0";
    close (fd);
    return "::";
}

/* Parses "127.0.0.1:7480", "[::1]:7480" or "*:7480".  False: it is not valid. */
static bool s_parse_address (const char *text, struct sockaddr_storage *address)
{
    char host[64];
    const char *colon = strrchr (text, ':');
    size_t size = colon ? (size_t) (colon - text) : 0;
    if (size == 0 || size >= sizeof host)
        return false;

    if (size > 2 && text[0] == '[' && colon[-1] == ']')
        snprintf (host, sizeof host, "%.*s", (int) size - 2, text + 1);
    else
        snprintf (host, sizeof host, "%.*s", (int) size, text);

    struct addrinfo *found, hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV, .ai_socktype = SOCK_STREAM};
    if (getaddrinfo (strcmp (host, "*") == 0 ? s_all_addresses() : host, colon + 1, &hints, &found) != 0)
        return false;

    memcpy (address, found->ai_addr, found->ai_addrlen);
    freeaddrinfo (found);
    return true;
}

static bool s_add_host (options_t *self, const char *name)
{
    if (self->n_hosts == SERVER_HOSTS_MAX)
        return s_refuse ("there are too many --host");
    self->server.hosts[self->n_hosts++] = name;
    return true;
}

static bool s_set_url (options_t *self, const char *url)
{
    const char *host = "";
    if (strncmp (url, "http://", 7) == 0)
        host = url + 7;
    else if (strncmp (url, "https://", 8) == 0)
        host = url + 8;

    if (!host[0] || strchr (host, '/') || strlen (url) >= URL_MAX)
        return s_refuse ("--url must be http://HOST[:PORT] or https://HOST[:PORT], without a path");
    self->server.url = url;
    return s_add_host (self, host);
}

static bool s_take_option (options_t *self, int option, const char *value)
{
    switch (option) {
    case 'l':
        self->listen = value;
        return true;
    case 'C':
        self->coordinator = value;
        return true;
    case 'k':
        self->api.keyring = value;
        return true;
    case 'F':
        return report_set_format (value) || s_refuse ("--log-format must be text or json");
    case 'u':
        return s_set_url (self, value);
    case 'H':
        return s_add_host (self, value);
    case 'T':
        self->token_file = value;
        return true;
    case 'y':
        self->accepts_only_keys = true;
        return true;
    case 'L': /* A refusal would also stop the transactions of a txgate that is being upgraded. */
        self->asks_for_open_console = true;
        return true;
    case 'c':
        self->tls_cert = value;
        return true;
    case 'K':
        self->tls_key = value;
        return true;
    case 'P':
        self->server.allows_plain_text = true;
        return true;
    case 'R':
        exit (reload_request ("txgate", value));
    case 'h':
    case 'V':
        fputs (option == 'h' ? s_usage : "txgate " PACKAGE_VERSION "\n", stdout);
        exit (0);
    default:
        return false;
    }
}

static bool s_is_loopback (const struct sockaddr_storage *address)
{
    if (address->ss_family == AF_INET)
        return ntohl (((const struct sockaddr_in *) address)->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;

    const struct in6_addr *v6 = &((const struct sockaddr_in6 *) address)->sin6_addr;
    return IN6_IS_ADDR_LOOPBACK (v6) || (IN6_IS_ADDR_V4MAPPED (v6) && v6->s6_addr[12] == IN_LOOPBACKNET);
}

static bool s_is_wildcard (const struct sockaddr_storage *address)
{
    if (address->ss_family == AF_INET)
        return ((const struct sockaddr_in *) address)->sin_addr.s_addr == htonl (INADDR_ANY);
    return IN6_IS_ADDR_UNSPECIFIED (&((const struct sockaddr_in6 *) address)->sin6_addr);
}

/* True if programs that follow this URL send their keys over a network without TLS. */
static bool s_is_exposed_url (const char *url)
{
    static const char scheme[] = "http://", localhost[] = "localhost";
    if (strncmp (url, scheme, strlen (scheme)) != 0)
        return false;

    const char *host = url + strlen (scheme), *after_name = host + strcspn (host, ":");
    bool ends_with_port = !*after_name || after_name[1 + strspn (after_name + 1, "0123456789")] == '\0';
    if (ends_with_port && after_name == host + strlen (localhost) &&
        strncasecmp (host, localhost, strlen (localhost)) == 0)
        return false;

    char with_port[URL_MAX + sizeof ":80"];
    struct sockaddr_storage address;
    snprintf (with_port, sizeof with_port, "%s:80", host);
    bool is_address = s_parse_address (host, &address) || s_parse_address (with_port, &address);
    return !is_address || !s_is_loopback (&address);
}

/* Each request carries a secret key.  A proxy with TLS does not protect its own link to txgate, so an
 * https:// in --url is no excuse. */
static bool s_check_plain_text (const options_t *self)
{
    if (self->server.allows_plain_text)
        return true;

    if (!self->tls_cert && !s_is_loopback (&self->server.address))
        return s_refuse (
            "--listen names more than this machine's loopback interface, so keys would cross a "
            "network in plain text.\n"
            "Give --tls-cert and --tls-key, or listen on 127.0.0.1. If nobody else can read this "
            "network, give --plain-text, or set TXCOORD_PLAIN_TEXT=1.");
    if (self->server.url && s_is_exposed_url (self->server.url))
        return s_refuse ("--url begins with http://, so programs would send their keys in plain text.\n"
                         "Give a URL with https://. If nobody else can read this network, give --plain-text, "
                         "or set TXCOORD_PLAIN_TEXT=1.");
    return true;
}

static bool s_read_options (options_t *self, int argc, char **argv)
{
    static const struct option options[] = {{"listen", required_argument, NULL, 'l'},
                                            {"coordinator", required_argument, NULL, 'C'},
                                            {"keyring", required_argument, NULL, 'k'},
                                            {"log-format", required_argument, NULL, 'F'},
                                            {"url", required_argument, NULL, 'u'},
                                            {"host", required_argument, NULL, 'H'},
                                            {"console-key", no_argument, NULL, 'y'},
                                            {"local-console", no_argument, NULL, 'L'},
                                            {"remote-console", no_argument, NULL, 'L'},
                                            {"token-file", required_argument, NULL, 'T'},
                                            {"tls-cert", required_argument, NULL, 'c'},
                                            {"tls-key", required_argument, NULL, 'K'},
                                            {"plain-text", no_argument, NULL, 'P'},
                                            {"help", no_argument, NULL, 'h'},
                                            {"version", no_argument, NULL, 'V'},
                                            {"reload", required_argument, NULL, 'R'},
                                            {0}};
    const char *plain_text = getenv ("TXCOORD_PLAIN_TEXT");
    self->server.allows_plain_text = plain_text && strcmp (plain_text, "1") == 0;
    for (int option; (option = usage_next_option ("txgate", argc, argv, "l:C:hV", options)) >= 0;)
        if (!s_take_option (self, option, optarg))
            return false;

    if (optind < argc)
        return s_refuse ("it takes no arguments, only options; see --help");
    if ((self->tls_cert == NULL) != (self->tls_key == NULL))
        return s_refuse ("--tls-cert and --tls-key must be given together");
    if (self->token_file && self->accepts_only_keys)
        return s_refuse ("give only one of --console-key and --token-file");
    if (!s_parse_address (self->listen, &self->server.address))
        return s_refuse ("--listen must be ADDRESS:PORT, for example 127.0.0.1:7480");
    return s_check_plain_text (self);
}

/* --- start, reload and stop --- */

/* Returns how many connections txgate can have, and raises the limit of open files.  Connections may
 * use only half of the descriptors. */
static unsigned s_max_connections (void)
{
    struct rlimit files;
    unsigned wanted = CONNECTIONS_MAX;
    if (getrlimit (RLIMIT_NOFILE, &files) != 0)
        return wanted;

    files.rlim_cur = files.rlim_max;
    if (files.rlim_max / 2 >= wanted && setrlimit (RLIMIT_NOFILE, &files) == 0)
        return wanted;

    getrlimit (RLIMIT_NOFILE, &files);
    if (files.rlim_cur / 2 >= wanted)
        return wanted;

    report_line (REPORT_WARNING, NULL, "the limit of open files allows only %u connections: raise it to %u",
                 (unsigned) files.rlim_cur / 2, 2 * wanted);
    return (unsigned) files.rlim_cur / 2;
}

static void s_reload_tls (options_t *self)
{
    errinfo_t error = {.code = TXC_OK};
    tls_t *tls = tls_load (self->tls_cert, self->tls_key, &error);
    self->tls_refusal = error;
    if (!tls) {
        report_line (REPORT_ERROR, NULL, "%s; the certificate stays as it was", error.text);
        return;
    }
    server_replace_tls (tls);
    report_line (REPORT_NOTICE, NULL, "read the certificate %s", self->tls_cert);
}

/* Writes why a file is not in use, or "".  Returns the digest of the keyring. */
static uint64_t s_check_files (const options_t *self, char why[TEXT_MAX + 1])
{
    errinfo_t refusal;
    uint64_t digest = keys_digest (&refusal);
    copy_text (why, TEXT_MAX + 1, refusal.code != TXC_OK ? refusal.text : self->tls_refusal.text);
    return digest;
}

/* Tells all replicas which files this txgate uses, for txctl status and txctl verify. */
static void s_report_files (const options_t *self)
{
    enum { ASK_MS = 1000 };
    char endpoints[REPLICAS_MAX][ENDPOINT_MAX + 1], host[CLIENT_NAME_MAX + 1] = "", why[TEXT_MAX + 1];
    status_gateway_t report = {
        .name = "", .host = host, .keyring = s_check_files (self, why), .reload_error = why};
    uint32_t n;
    errinfo_t error;
    if (replica_links_parse (self->api.endpoints, endpoints, &n, &error) != TXC_OK)
        return;

    gethostname (host, sizeof host - 1);
    json_t *request = admin_request ("gate-report");
    fields_add (request, status_gateway_fields(), &report);

    region_t region = {0};
    field_texts_t replicas = {0};
    for (uint32_t i = 0; i < n; i++)
        field_texts_add (&replicas, endpoints[i], &region);
    admin_ask_all (replicas, request, answer_success_fields(), ASK_MS, &region);
    region_clear (&region);
}

static void s_reload (options_t *self)
{
    reload_t reload;
    reload_begin (&reload);
    clients_reload();
    if (self->tls_cert)
        s_reload_tls (self);
    s_check_files (self, reload.error);
    reload_end (&reload);
}

/* Reloads at each SIGHUP, and returns at any other of the signals.  Meanwhile it gives back the memory that
 * the threads of connections have freed. */
static void s_serve_until_stopped (options_t *self, const sigset_t *signals)
{
    notify ("READY=1");
    for (;;) {
        s_report_files (self);
        int received =
            sigtimedwait (signals, NULL, &(struct timespec){.tv_sec = STATUS_GATEWAY_REPORT_MS / 1000});
        memory_give_back (clock_ms());
        if (received == SIGHUP)
            s_reload (self);
        else if (received > 0)
            return;
    }
}

/* Lets the open transactions end.  A second signal cuts this short. */
static void s_drain (const sigset_t *signals)
{
    enum { DRAIN_MS = 60000, POLL_NS = 10 * 1000 * 1000 };
    drain_t drain = {.began_ms = clock_ms(), .until_ms = clock_ms() + DRAIN_MS};
    server_drain();
    report_line (REPORT_NOTICE, NULL, "stopping: open transactions have %d s to end", DRAIN_MS / 1000);
    while (clock_ms() < drain.until_ms && !(transactions_drain (&drain) && server_drain())) {
        int received = sigtimedwait (signals, NULL, &(struct timespec){.tv_nsec = POLL_NS});
        if (received > 0 && received != SIGHUP)
            return;
    }
}

/* A log is kept, and has more readers than a terminal.  So it gets only the path of the token's file. */
static void s_tell_token (const options_t *self, const char *file)
{
    report_line (REPORT_NOTICE, NULL, "the console's token is in %s", file);
    if (!isatty (STDOUT_FILENO))
        return;

    if (self->server.url)
        printf ("The console is at %s", self->server.url);
    else if (!s_is_wildcard (&self->server.address))
        printf ("The console is at http%s://%s", self->server.tls ? "s" : "", self->listen);
    else
        printf ("The console is at http%s://localhost%s", self->server.tls ? "s" : "",
                strrchr (self->listen, ':'));
    printf ("/#token=%s\n", login_token());
    fflush (stdout);
}

/* Returns the file with the console's token, or NULL.  Transactions need no token, so a failure is no reason
 * to stop. */
static const char *s_choose_token (const options_t *self)
{
    if (self->asks_for_open_console)
        report_line (
            REPORT_WARNING, NULL,
            "--local-console and --remote-console have no effect, because the console always needs a "
            "login: remove them, and log in with the key of a monitor, or give --token-file");
    if (self->token_file || self->accepts_only_keys || keys_are_used())
        return self->token_file;

    errinfo_t error;
    const char *file = login_make_token (&error);
    if (!file)
        report_line (REPORT_WARNING, NULL, "%s; for the console, give --token-file or a keyring", error.text);
    return file;
}

static int s_run (options_t *self)
{
    sigset_t signals;
    signal (SIGPIPE, SIG_IGN);
    signals_block (&signals);

    self->server.max_connections = self->api.max_connections = s_max_connections();
    api_start (&self->api);
    const char *token_file = s_choose_token (self);
    server_t *server = server_start (&self->server);
    if (!server) {
        report_line (REPORT_ERROR, NULL,
                     "cannot listen on %s: if the port is in use, choose another one with --listen",
                     self->listen);
        api_stop();
        return FAILED;
    }

    report_line (REPORT_NOTICE, NULL, "listening on http%s://%s; the coordinator is %s",
                 self->server.tls ? "s" : "", self->listen, self->api.endpoints);
    if (!self->server.tls && !s_is_loopback (&self->server.address))
        report_line (REPORT_NOTICE, NULL,
                     "plain text was asked for: the network can read the keys in requests");
    if (token_file && login_token())
        s_tell_token (self, token_file);

    s_serve_until_stopped (self, &signals);
    notify ("STOPPING=1");
    s_drain (&signals);
    transactions_interrupt();
    server_stop (&server);
    api_stop();
    return 0;
}

int main (int argc, char **argv)
{
    static options_t options = {.listen = "127.0.0.1:7480"};
    errinfo_t error;
    standard_files_reserve();
    memory_use_thread_heaps();
    if (!s_read_options (&options, argc, argv))
        return USAGE;
    if (options.tls_cert && !(options.server.tls = tls_load (options.tls_cert, options.tls_key, &error))) {
        s_refuse (error.text);
        return USAGE;
    }

    if (options.token_file && login_load_token (options.token_file, &error) != TXC_OK) {
        s_refuse (error.text);
        return USAGE;
    }

    char *endpoints =
        tool_endpoint_keys (&error) == TXC_OK ? tool_endpoint_choose (options.coordinator, &error) : NULL;
    if (!endpoints) {
        s_refuse (error.text);
        return USAGE;
    }

    const char *keyring = getenv ("TXCOORD_KEYRING");
    char *usual = mem_strdup (keyring && *keyring ? keyring : SYSCONF_DIR "/keyring");
    if (!options.api.keyring)
        options.api.keyring = usual;
    options.api.asks_with_keyring = strcmp (options.api.keyring, usual) == 0;
    options.api.endpoints = options.server.endpoints = endpoints;

    report_init ("txgate");
    int status = s_run (&options);
    login_remove_token();
    tls_unref (&options.server.tls);
    free (endpoints);
    free (usual);
    return status;
}
