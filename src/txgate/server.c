/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txgate/server.h"

#include <arpa/inet.h>
#include <microhttpd.h>
#include <netdb.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/check.h"
#include "base/list.h"
#include "base/mem.h"
#include "daemon/report.h"
#include "os/system.h"
#include "dialect/exact_json.h"
#include "txgate/api.h"
#include "txgate/console.h"
#include "txgate/framing.h"
#include "txgate/login.h"
#include "txgate/metrics.h"

/* A balancer usually keeps an idle connection for 60 s, and Go's client for 90 s.  If txgate closed it first,
 * a request could cross the close, and fail.  Only a peer that has shown a key may be idle for so long. */
enum { STRANGER_IDLE_S = 10, TRUSTED_IDLE_S = 120 };

enum { BODY_MAX = 4 << 20, SMALL_BODY = 16 << 10, UPLOADED_MAX = 32 << 20, NAME_SIZE = 256 };

static const char s_plain[] = "text/plain; charset=utf-8", s_json[] = "application/json";

static const server_config_t *s_config;
static _Atomic unsigned s_connections, s_requests;
static _Atomic bool s_is_draining;
static _Atomic size_t s_uploaded; /* bytes in the bodies of running requests */

/* --- connections ----------------------------------------------------------------------- */

/* A connection.  Peers without a key must not take all connections.  So the oldest of them makes room for
 * each new one. */
typedef struct peer {
    list_t link; /* in s_strangers, until a request has had a valid key */
    int fd;
    tls_t *tls; /* the certificate of this connection; NULL: no TLS */
} peer_t;

static pthread_mutex_t s_strangers_lock = PTHREAD_MUTEX_INITIALIZER;
static list_t s_strangers;

static pthread_mutex_t s_tls_lock = PTHREAD_MUTEX_INITIALIZER;
static tls_t *s_tls; /* for new connections */

void server_replace_tls (tls_t *tls)
{
    pthread_mutex_lock (&s_tls_lock);
    tls_unref (&s_tls);
    s_tls = tls;
    pthread_mutex_unlock (&s_tls_lock);
}

/* libmicrohttpd cannot change its certificate.  So each connection gets the present one before its handshake.
 * Returns a reference to this certificate. */
static tls_t *s_present_tls (struct MHD_Connection *connection)
{
    pthread_mutex_lock (&s_tls_lock);
    tls_t *tls = tls_ref (s_tls);
    pthread_mutex_unlock (&s_tls_lock);
    tls_present (tls, MHD_get_connection_info (connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session);
    return tls;
}

static void s_on_connection (void *arg, struct MHD_Connection *connection, void **state,
                             enum MHD_ConnectionNotificationCode what)
{
    peer_t *self = *state;
    (void) arg;
    pthread_mutex_lock (&s_strangers_lock);
    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        bool is_crowded = ++s_connections > s_config->max_connections / 4 * 3;
        list_t *oldest = is_crowded ? list_take_first (&s_strangers) : NULL;
        if (oldest)
            shutdown (CONTAINER (oldest, peer_t, link)->fd, SHUT_RDWR);

        self = *state = mem_alloc (sizeof *self);
        self->fd = MHD_get_connection_info (connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
        self->tls = s_config->tls ? s_present_tls (connection) : NULL;
        list_append (&s_strangers, &self->link);
    } else { /* its descriptor is closed after this */
        s_connections--;
        list_remove (&self->link);
        tls_unref (&self->tls);
        free (self);
    }
    pthread_mutex_unlock (&s_strangers_lock);
}

static void s_trust (struct MHD_Connection *connection)
{
    peer_t *self = MHD_get_connection_info (connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
    pthread_mutex_lock (&s_strangers_lock);
    list_remove (&self->link);
    pthread_mutex_unlock (&s_strangers_lock);
    MHD_set_connection_option (connection, MHD_CONNECTION_OPTION_TIMEOUT, (unsigned) TRUSTED_IDLE_S);
}

/* --- answers --------------------------------------------------------------------------- */

static const char *s_header (struct MHD_Connection *connection, const char *name)
{
    return MHD_lookup_connection_value (connection, MHD_HEADER_KIND, name);
}

/* True if no further request may follow on this connection. */
static bool s_must_close (struct MHD_Connection *connection)
{
    /* Idle connections must leave room for the requests that end transactions. */
    if (s_connections > s_config->max_connections / 2 || s_is_draining)
        return true;

    /* libmicrohttpd accepts malformed chunks that framing_fault cannot see, and a proxy has faults of its
     * own. So the bytes that follow may be a request that the proxy has not checked. */
    return s_config->url || s_header (connection, MHD_HTTP_HEADER_TRANSFER_ENCODING);
}

static enum MHD_Result s_answer (struct MHD_Connection *connection, unsigned status, const char *type,
                                 struct MHD_Response *response)
{
    if (type)
        MHD_add_response_header (response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    MHD_add_response_header (response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    MHD_add_response_header (response, "Content-Security-Policy",
                             "default-src 'self'; img-src data:; frame-ancestors 'none'");
    MHD_add_response_header (response, "X-Content-Type-Options", "nosniff");
    if (status == MHD_HTTP_UNAUTHORIZED)
        MHD_add_response_header (response, MHD_HTTP_HEADER_WWW_AUTHENTICATE, "Bearer");
    if (status == MHD_HTTP_SERVICE_UNAVAILABLE)
        MHD_add_response_header (response, MHD_HTTP_HEADER_RETRY_AFTER, "1");
    if (s_must_close (connection))
        MHD_add_response_header (response, MHD_HTTP_HEADER_CONNECTION, "close");

    enum MHD_Result result = MHD_queue_response (connection, status, response);
    MHD_destroy_response (response);
    return result;
}

/* Answers with this text, which libmicrohttpd frees afterwards. */
static enum MHD_Result s_give (struct MHD_Connection *connection, unsigned status, const char *type,
                               char *text)
{
    size_t size = text ? strlen (text) : 0;
    return s_answer (connection, status, type,
                     MHD_create_response_from_buffer (size, text, MHD_RESPMEM_MUST_FREE));
}

static enum MHD_Result s_say (struct MHD_Connection *connection, unsigned status, const char *text)
{
    return s_give (connection, status, s_plain, mem_strdup (text));
}

static enum MHD_Result s_give_json (struct MHD_Connection *connection, answer_t answer)
{
    if (!answer.body)
        return s_give (connection, answer.status, NULL, NULL);
    bool has_fractions = values_have_fraction (answer.body); /* only in the result of a service */
    char *text = has_fractions ? exact_json (answer.body) : json_dumps (answer.body, JSON_COMPACT);
    ASSERT (text != NULL);
    json_decref (answer.body);
    return s_give (connection, answer.status, answer.status >= 400 ? "application/problem+json" : s_json,
                   text);
}

/* --- who may ask ----------------------------------------------------------------------- */

static const void *s_address (struct MHD_Connection *connection)
{
    return MHD_get_connection_info (connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
}

/* Each kind of request has a limit of its own, so that a flood of one kind does not hide the others. */
static void s_report_refusal (report_limit_t *limit, struct MHD_Connection *connection, const char *kind,
                              const char *why)
{
    char peer[NAME_SIZE] = "?";
    socklen_t size =
        s_config->address.ss_family == AF_INET6 ? sizeof (struct sockaddr_in6) : sizeof (struct sockaddr_in);
    getnameinfo (s_address (connection), size, peer, sizeof peer, NULL, 0, NI_NUMERICHOST);
    report_limited (limit, REPORT_WARNING, NULL, "refused %s from %s: %s", kind, peer, why);
}

/* True if the header Host has this name.  Each of the two may end with a port, which is ignored. */
static bool s_is_named (const char *host, const char *name)
{
    size_t size = strcspn (host, ":");
    return size == strcspn (name, ":") && strncasecmp (host, name, size) == 0;
}

/* A page from elsewhere could give its own name the address of txgate, and read the answers in its visitor's
 * browser.  So the header Host must be an address, or a name of this machine. */
static bool s_is_own_host (const char *host)
{
    char name[NAME_SIZE] = "";
    struct in_addr address;
    if (!host || host[0] == '[')
        return true; /* no browser, or an IPv6 address */

    for (const char *const *own = s_config->hosts; *own; own++)
        if (s_is_named (host, *own))
            return true;
    snprintf (name, sizeof name, "%.*s", (int) strcspn (host, ":"), host);
    if (inet_pton (AF_INET, name, &address) == 1 || s_is_named (host, "localhost"))
        return true;
    return gethostname (name, sizeof name - 1) == 0 && s_is_named (host, name);
}

/* The secret is a bearer token, or the password of Basic authentication. */
static bool s_log_in (struct MHD_Connection *connection, login_t *login)
{
    char *password = NULL, *user = MHD_basic_auth_get_username_password (connection, &password);
    bool may = login_begin (
        login, password ? password : key_of_bearer (s_header (connection, MHD_HTTP_HEADER_AUTHORIZATION)));
    if (password)
        explicit_bzero (password, strlen (password));
    MHD_free (password);
    MHD_free (user);
    return may;
}

static const char s_no_login[] =
    "The console needs a login: the key of a monitor or an operator, or txgate's token.\n"
    "Make a key with \"txctl key new monitor NAME\", and add the printed line to txgate's keyring.\n"
    "Then log in with the last line of NAME.key, or send it in the header Authorization: Bearer KEY.\n";

static const char s_other_host[] = "txgate answers to an address, to localhost, to this machine's name, and "
                                   "to the names of --host and --url";

static answer_t s_malformed (struct MHD_Connection *connection, const char *fault)
{
    static report_limit_t limit;
    s_report_refusal (&limit, connection, "a malformed request", fault);
    return api_problem (MHD_HTTP_BAD_REQUEST, TXC_EINVAL, RETRY_NO, "%s", fault);
}

/* --- the state of the cluster ------------------------------------------------------------ */

/* An answer of the cluster.  Requests that come while it is being asked share the next one.  So it must have
 * no values from a database. */
typedef struct shared {
    char *(*ask) (const char *endpoints);
    uint32_t keep_ms; /* later requests get the same answer for so long */
    pthread_mutex_t asking;
    uint64_t until_ms;
    _Atomic uint64_t begun; /* how often it was asked */
    char *latest;
} shared_t;

static shared_t s_metrics = {.ask = metrics_text, .asking = PTHREAD_MUTEX_INITIALIZER};
static shared_t s_readiness = {.ask = metrics_readiness, .asking = PTHREAD_MUTEX_INITIALIZER};
static shared_t s_state = {.ask = console_state_without_values, .asking = PTHREAD_MUTEX_INITIALIZER};
/* The checks let the agents list the prepared branches in their databases. */
static shared_t s_doctor = {.ask = console_doctor, .keep_ms = 15000, .asking = PTHREAD_MUTEX_INITIALIZER};

/* Each query that is not shared needs descriptors, so only a few run at a time. */
enum { OWN_QUERIES_MAX = 4 };
static sem_t s_own_queries;

/* Returns a copy of the answer, which the caller frees.  Asks the cluster, unless another thread has begun to
 * do so after this call, or the latest answer may still be used. */
static char *s_share (shared_t *self)
{
    uint64_t before = self->begun;
    pthread_mutex_lock (&self->asking);
    if (self->begun == before && clock_ms() >= self->until_ms) {
        self->begun++;
        free (self->latest);
        self->latest = self->ask (s_config->endpoints);
        self->until_ms = clock_ms() + self->keep_ms;
    }

    char *text = mem_strdup (self->latest);
    pthread_mutex_unlock (&self->asking);
    return text;
}

static enum MHD_Result s_serve_readiness (struct MHD_Connection *connection)
{
    if (s_is_draining)
        return s_say (connection, MHD_HTTP_SERVICE_UNAVAILABLE, "txgate is stopping\n");
    char *text = s_share (&s_readiness);
    if (*text)
        return s_give (connection, MHD_HTTP_SERVICE_UNAVAILABLE, s_plain, text);

    free (text);
    return s_say (connection, MHD_HTTP_OK, "ok\n");
}

static enum MHD_Result s_serve_metrics (struct MHD_Connection *connection)
{
    size_t size;
    char *text, *cluster = s_share (&s_metrics);
    FILE *out = open_memstream (&text, &size);
    ASSERT (out != NULL);
    fputs (cluster, out);
    free (cluster);
    api_print_metrics (out);
    fclose (out);
    return s_give (connection, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8", text);
}

/* Returns the JSON for a path of the console, which the caller frees, or NULL if there is no such path. */
static char *s_console_data (const char *url, const login_t *login)
{
    static const char one[] = "/api/transactions/";
    bool is_state = strcmp (url, "/api/cluster") == 0;
    if (strcmp (url, "/api/doctor") == 0)
        return s_share (&s_doctor);
    if (is_state && !login->reader)
        return s_share (&s_state);
    if (!is_state && strncmp (url, one, strlen (one)) != 0)
        return NULL;

    while (sem_wait (&s_own_queries) != 0)
        continue;
    char *text = is_state ? console_state (s_config->endpoints, login->reader)
                          : console_transaction (s_config->endpoints, login->reader, url + strlen (one));
    sem_post (&s_own_queries);
    return text;
}

/* Tells the page how to log in, before it sends a secret. */
static enum MHD_Result s_serve_login_rules (struct MHD_Connection *connection)
{
    json_t *rules = json_pack ("{s:b, s:b}", "has_token", login_token() != NULL, "allows_plain_text",
                               s_config->allows_plain_text);
    return s_give_json (connection, (answer_t){MHD_HTTP_OK, rules});
}

static enum MHD_Result s_serve_console (struct MHD_Connection *connection, const char *url)
{
    static const char kind[] = "a request for the console";
    static report_limit_t limit;
    if (!s_is_own_host (s_header (connection, MHD_HTTP_HEADER_HOST))) {
        s_report_refusal (&limit, connection, kind, s_other_host);
        return s_say (connection, MHD_HTTP_MISDIRECTED_REQUEST, s_other_host);
    }

    /* The files are the same everywhere, and the page needs them to ask for the key. */
    const console_file_t *file = console_file (url);
    if (file)
        return s_answer (connection, MHD_HTTP_OK, file->type,
                         MHD_create_response_from_buffer ((size_t) (file->end - file->begin),
                                                          (void *) (uintptr_t) file->begin,
                                                          MHD_RESPMEM_PERSISTENT));
    if (strcmp (url, "/login.json") == 0)
        return s_serve_login_rules (connection);

    login_t login;
    if (!s_log_in (connection, &login)) {
        s_report_refusal (&limit, connection, kind,
                          "it has no key of a monitor or an operator, and no token");
        return s_say (connection, MHD_HTTP_UNAUTHORIZED, s_no_login);
    }

    char *text = s_console_data (url, &login);
    login_end (&login);
    if (text)
        return s_give (connection, MHD_HTTP_OK, s_json, text);
    return s_say (connection, MHD_HTTP_NOT_FOUND,
                  "there are / (the console), /metrics, /healthz, /readyz and /v1/openapi.json\n");
}

/* --- transactions -------------------------------------------------------------------------- */

/* A request whose body is being read.  The body of one that is refused already is not kept. */
typedef struct upload {
    answer_t refusal; /* status 0: none */
    bool has_caller;
    caller_t caller;
    claim_t claim;
    char gtrid[GTRID_MAX + 1]; /* from api_expect */
    char base[NAME_SIZE + 16];
    char *body;
    size_t size;
} upload_t;

/* Status 0: the headers Host and Origin are allowed. */
static answer_t s_check_origin (struct MHD_Connection *connection, const char *base)
{
    const char *host = s_header (connection, MHD_HTTP_HEADER_HOST), *origin = s_header (connection, "Origin");
    if (!host || !s_is_own_host (host) || !api_is_text (base))
        return api_problem (MHD_HTTP_MISDIRECTED_REQUEST, TXC_EPERM, RETRY_NO, "%s", s_other_host);
    if (origin && strcmp (origin, base) != 0)
        return api_problem (MHD_HTTP_FORBIDDEN, TXC_EPERM, RETRY_NO,
                            "pages of other origins may not use txgate");
    return (answer_t){0};
}

/* framing: why the end of the request is ambiguous, or NULL.  The caller is looked up also if the request is
 * refused anyway, because the refusal rolls the caller's transaction back. */
static upload_t *s_upload_new (struct MHD_Connection *connection, const char *framing)
{
    static report_limit_t limit;
    upload_t *self = mem_calloc (1, sizeof *self);
    const char *host = s_header (connection, MHD_HTTP_HEADER_HOST);
    if (s_config->url)
        snprintf (self->base, sizeof self->base, "%s", s_config->url);
    else
        snprintf (self->base, sizeof self->base, "http%s://%s", s_config->tls ? "s" : "", host ? host : "");

    answer_t unknown = caller_find (s_header (connection, MHD_HTTP_HEADER_AUTHORIZATION), &self->caller);
    self->has_caller = !unknown.status;
    self->caller.socket = MHD_get_connection_info (connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    self->caller.claim = &self->claim;
    if (self->has_caller)
        s_requests++;

    self->refusal = framing ? s_malformed (connection, framing) : s_check_origin (connection, self->base);
    if (self->refusal.status)
        json_decref (unknown.body);
    else
        self->refusal = unknown;

    if (!self->refusal.status)
        s_trust (connection);
    else if (!framing)
        s_report_refusal (&limit, connection, "a request for a transaction",
                          json_string_value (json_object_get (self->refusal.body, "detail")));
    return self;
}

static void s_upload_add (upload_t *self, const char *data, size_t size)
{
    if (!self->refusal.status && size > BODY_MAX - self->size)
        self->refusal =
            api_problem (413, TXC_ELIMIT, RETRY_NO, "the body is larger than %d MiB", BODY_MAX >> 20);
    if (!self->refusal.status && self->size + size > SMALL_BODY && s_uploaded > UPLOADED_MAX)
        self->refusal =
            api_problem (503, TXC_ENOTREADY, RETRY_REQUEST, "too many large requests are running");
    if (self->refusal.status)
        return;

    s_uploaded += size;
    self->body = mem_realloc (self->body, self->size + size);
    memcpy (self->body + self->size, data, size);
    self->size += size;
}

static void s_upload_destroy (void *arg, struct MHD_Connection *connection, void **state,
                              enum MHD_RequestTerminationCode why)
{
    upload_t *self = *state;
    (void) arg, (void) connection, (void) why;
    if (!self)
        return;

    json_decref (self->refusal.body);
    caller_clear (&self->caller);
    budget_release (&self->claim);
    if (self->gtrid[0])
        transaction_request_ends (self->gtrid);
    if (self->has_caller)
        s_requests--;
    s_uploaded -= self->size;
    free (self->body);
    free (self);
    *state = NULL;
}

static enum MHD_Result s_serve_api (struct MHD_Connection *connection, const char *method, const char *path,
                                    const upload_t *upload)
{
    answer_t answer = upload->refusal;
    if (!upload->has_caller)
        json_incref (answer.body);
    else
        answer = api_serve (
            &(api_request_t){.caller = &upload->caller,
                             .method = method,
                             .path = path,
                             .base = upload->base,
                             .content_type = s_header (connection, MHD_HTTP_HEADER_CONTENT_TYPE),
                             .traceparent = s_header (connection, "traceparent"),
                             .tries = s_header (connection, API_TRY_HEADER),
                             .has_idempotency_key = s_header (connection, "Idempotency-Key") != NULL,
                             .body = upload->body,
                             .size = upload->size,
                             .refusal = upload->refusal});
    api_count (answer.status);
    return s_give_json (connection, answer);
}

/* --- requests -------------------------------------------------------------------------------- */

/* libmicrohttpd calls this when the headers have come, for each part of the body, and at the body's end.
 * *state is NULL in the first call, and afterwards the upload_t of a request for a transaction.  A malformed
 * request is answered before its body is read, so libmicrohttpd closes its connection. */
static enum MHD_Result s_serve (void *arg, struct MHD_Connection *connection, const char *url,
                                const char *method, const char *version, const char *data, size_t *size,
                                void **state)
{
    static const char api[] = "/v1/";
    const char *fault = *state ? NULL : framing_fault (connection, method, version);
    (void) arg;

    if (!*state && strncmp (url, api, strlen (api)) == 0 && !console_file (url)) {
        const char *path = url + strlen (api) - 1;
        upload_t *upload = *state = s_upload_new (connection, fault);
        if (upload->has_caller)
            api_expect (&(api_request_t){.caller = &upload->caller, .method = method, .path = path},
                        upload->gtrid);
        return fault ? s_serve_api (connection, method, path, upload) : MHD_YES;
    }
    if (fault)
        return s_give_json (connection, s_malformed (connection, fault));

    if (*size > 0) {
        if (*state)
            s_upload_add (*state, data, *size);
        *size = 0;
        return MHD_YES;
    }

    if (*state)
        return s_serve_api (connection, method, url + strlen (api) - 1, *state);

    if (strcmp (method, MHD_HTTP_METHOD_GET) != 0 && strcmp (method, MHD_HTTP_METHOD_HEAD) != 0)
        return s_say (connection, MHD_HTTP_METHOD_NOT_ALLOWED, "only GET\n");
    if (strcmp (url, "/healthz") == 0)
        return s_say (connection, MHD_HTTP_OK, "ok\n");
    if (strcmp (url, "/readyz") == 0)
        return s_serve_readiness (connection);
    if (strcmp (url, "/metrics") == 0)
        return s_serve_metrics (connection);
    return s_serve_console (connection, url);
}

/* Each connection has a thread, so a commit never waits behind the statements that wait for its locks. */
server_t *server_start (const server_config_t *config)
{
    static char versions[] = "NORMAL:-VERS-TLS1.0:-VERS-TLS1.1";
    struct MHD_OptionItem tls[] = {
        {MHD_OPTION_HTTPS_PRIORITIES, 0, versions},
        {MHD_OPTION_HTTPS_MEM_CERT, 0, config->tls ? tls_cert_pem (config->tls) : NULL},
        {MHD_OPTION_HTTPS_MEM_KEY, 0, config->tls ? tls_key_pem (config->tls) : NULL},
        {MHD_OPTION_END, 0, NULL}};
    struct MHD_OptionItem no_options[] = {{MHD_OPTION_END, 0, NULL}};
    unsigned flags = MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_AUTO |
                     MHD_USE_ITC | (config->address.ss_family == AF_INET6 ? MHD_USE_DUAL_STACK : 0) |
                     (config->tls ? MHD_USE_TLS : 0);

    s_config = config;
    list_init (&s_strangers);
    sem_init (&s_own_queries, 0, OWN_QUERIES_MAX);
    server_replace_tls (config->tls ? tls_ref (config->tls) : NULL);
    return MHD_start_daemon (
        flags, 0, NULL, NULL, s_serve, NULL, MHD_OPTION_SOCK_ADDR, &config->address,
        MHD_OPTION_CONNECTION_LIMIT, config->max_connections, MHD_OPTION_CONNECTION_TIMEOUT,
        (unsigned) STRANGER_IDLE_S, MHD_OPTION_NOTIFY_COMPLETED, s_upload_destroy, NULL,
        MHD_OPTION_NOTIFY_CONNECTION, s_on_connection, NULL, MHD_OPTION_STRICT_FOR_CLIENT, 1,
        MHD_OPTION_ARRAY, config->tls ? tls : no_options, MHD_OPTION_END);
}

bool server_drain (void)
{
    s_is_draining = true;
    return s_requests == 0;
}

void server_stop (server_t **self_p)
{
    MHD_stop_daemon (*self_p);
    server_replace_tls (NULL);
    *self_p = NULL;
}
