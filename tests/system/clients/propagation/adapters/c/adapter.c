/* SPDX-License-Identifier: Apache-2.0 */
/* adapter.c - runs the scripts of test_pairs.py, as a caller and as a called service. */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <curl/curl.h>
#include <microhttpd.h>
#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>
#include <txcoord/txc_propagation.h>

static txc_client_t *s_client;

typedef struct job {
    txc_tx_t *tx;
    PGconn *pg;
    MYSQL *my;
    FILE *log;
    int status, depth;
    txc_error_info_t failure; /* text NULL: the script has not failed */
    char sqlstate[6];
} job_t;

static bool s_is (const char *word, const char *other)
{
    return strcmp (word, other) == 0;
}

static bool s_enlist (job_t *self, const char *rm)
{
    if (s_is (rm, "bank_pg")) {
        if (self->pg)
            return true;
        self->pg = PQsetdbLogin ("127.0.0.1", getenv ("PG_PORT"), NULL, NULL, "bank", "app", NULL);
        return txc_tx_enlist_pg (self->tx, rm, self->pg) == TXC_OK;
    }
    if (self->my)
        return true;
    self->my = mysql_init (NULL);
    unsigned port = (unsigned) atoi (getenv ("MY_PORT"));
    mysql_real_connect (self->my, "127.0.0.1", "app", NULL, "bank", port, NULL, 0);
    return txc_tx_enlist_mysql (self->tx, rm, self->my) == TXC_OK;
}

/* Returns the text of an error, or NULL. */
static const char *s_run_sql (job_t *self, const char *rm, const char *sql)
{
    if (!s_enlist (self, rm) || txc_tx_check_savepoints (self->tx, rm, sql) != TXC_OK)
        return txc_tx_error (self->tx).text;

    if (s_is (rm, "bank_pg")) {
        PGresult *result = PQexec (self->pg, sql);
        bool has_failed = PQresultStatus (result) == PGRES_FATAL_ERROR;
        const char *state = PQresultErrorField (result, PG_DIAG_SQLSTATE);
        snprintf (self->sqlstate, sizeof self->sqlstate, "%s", state ? state : "");
        self->failure.sqlstate = self->sqlstate;
        PQclear (result);
        return has_failed ? PQerrorMessage (self->pg) : NULL;
    }
    if (mysql_query (self->my, sql) != 0) {
        self->failure.native = (int) mysql_errno (self->my);
        return mysql_error (self->my);
    }
    mysql_free_result (mysql_store_result (self->my));
    return NULL;
}

static void s_savepoint (job_t *self, const char *step, const char *rm)
{
    bool sets = s_is (step, "savepoint");
    const char *verb = sets ? "" : s_is (step, "release") ? "RELEASE " : "ROLLBACK TO ";
    char sql[64];
    snprintf (sql, sizeof sql, "%sSAVEPOINT s%d", verb, sets ? ++self->depth : self->depth--);
    const char *error = s_run_sql (self, rm, sql);
    if (error)
        fprintf (self->log, "refused: %s\n", error);
}

static size_t s_discard (char *, size_t size, size_t count, void *)
{
    return size * count;
}

static const char *s_value (const struct curl_slist *headers, const char *name)
{
    for (; headers; headers = headers->next)
        if (strncmp (headers->data, name, strlen (name)) == 0)
            return headers->data + strlen (name) + 1;
    return NULL;
}

static void s_call (job_t *self, char *words)
{
    const char *method = strsep (&words, " "), *url = strsep (&words, " ");
    struct curl_slist *headers = NULL;
    while (words)
        headers = curl_slist_append (headers, strsep (&words, " "));

    char *ticket, line[4096];
    if (txc_tx_begin_request (self->tx, method, url, "", 0, s_value (headers, TXC_CALL_HEADER),
                              s_value (headers, TXC_OPTIONAL_HEADER), s_value (headers, "Idempotency-Key"),
                              &ticket) != TXC_OK) {
        fprintf (self->log, "call raised: %s\n", txc_tx_error (self->tx).text);
        curl_slist_free_all (headers);
        return;
    }

    snprintf (line, sizeof line, TXC_TICKET_HEADER ": %s", ticket);
    headers = curl_slist_append (headers, line);
    CURL *curl = curl_easy_init();
    curl_easy_setopt (curl, CURLOPT_URL, url);
    curl_easy_setopt (curl, CURLOPT_CUSTOMREQUEST, method);
    curl_easy_setopt (curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt (curl, CURLOPT_WRITEFUNCTION, s_discard);
    long status = 0;
    struct curl_header *receipt = NULL;
    if (curl_easy_perform (curl) == CURLE_OK) {
        curl_easy_getinfo (curl, CURLINFO_RESPONSE_CODE, &status);
        curl_easy_header (curl, TXC_RECEIPT_HEADER, 0, CURLH_HEADER, -1, &receipt);
    }

    if (txc_tx_take_response (self->tx, ticket, (int) status, receipt ? receipt->value : NULL) != TXC_OK)
        fprintf (self->log, "call raised: %s\n", txc_tx_error (self->tx).text);
    else if (status == 0)
        fputs ("call raised: no response\n", self->log);
    else
        fprintf (self->log, "call %ld\n", status);
    curl_easy_cleanup (curl);
    curl_slist_free_all (headers);
    free (ticket);
}

static void s_run_script (job_t *self, char *script)
{
    while (script && !self->failure.text) {
        char *words = strsep (&script, "\n");
        const char *step = strsep (&words, " ");
        if (s_is (step, "sql")) {
            const char *rm = strsep (&words, " ");
            self->failure.text = s_run_sql (self, rm, words);
        } else if (s_is (step, "call"))
            s_call (self, words);
        else if (s_is (step, "status"))
            self->status = atoi (words);
        else if (s_is (step, "fail"))
            self->failure.text = "planned failure";
        else if (*step)
            s_savepoint (self, step, words);
    }
}

static void s_serve_root (job_t *self, char *script)
{
    self->tx = txc_tx_begin (s_client, NULL);
    s_run_script (self, script);
    if (self->failure.text)
        txc_tx_set_rollback_only (self->tx, self->failure.text);
    if (txc_tx_commit (self->tx) == TXC_OK)
        fputs ("committed\n", self->log);
    else
        fprintf (self->log, "rolled back: %s\n", txc_tx_error (self->tx).text);
}

static void s_serve_call (job_t *self, char *script, const char *method, const char *ticket, char **receipt)
{
    self->tx = txc_tx_join (s_client, ticket, NULL);
    if (!self->tx) {
        self->status = txc_response_status (0, txc_last_error().code);
        return;
    }

    s_run_script (self, script);
    if (self->failure.text)
        self->status = MHD_HTTP_INTERNAL_SERVER_ERROR;
    txc_tx_respond (self->tx, method, self->status, self->failure.text ? &self->failure : NULL);
    self->status = txc_response_status (self->status, txc_tx_detach (self->tx, receipt));
}

static enum MHD_Result s_on_request (void *, struct MHD_Connection *request, const char *path,
                                     const char *method, const char *, const char *, size_t *, void **state)
{
    if (!*state) { /* The request is not complete yet. */
        *state = request;
        return MHD_YES;
    }

    char *script = strdup (MHD_lookup_connection_value (request, MHD_GET_ARGUMENT_KIND, "do"));
    char *text, *receipt = NULL;
    size_t size;
    job_t job = {.log = open_memstream (&text, &size), .status = MHD_HTTP_OK};
    if (s_is (path, "/root"))
        s_serve_root (&job, script);
    else
        s_serve_call (&job, script, method,
                      MHD_lookup_connection_value (request, MHD_HEADER_KIND, TXC_TICKET_HEADER), &receipt);
    txc_tx_destroy (&job.tx);
    PQfinish (job.pg);
    mysql_close (job.my);
    fclose (job.log);

    struct MHD_Response *response = MHD_create_response_from_buffer (size, text, MHD_RESPMEM_MUST_FREE);
    if (receipt)
        MHD_add_response_header (response, TXC_RECEIPT_HEADER, receipt);
    enum MHD_Result result = MHD_queue_response (request, (unsigned) job.status, response);
    MHD_destroy_response (response);
    free (receipt);
    free (script);
    return result;
}

int main (void)
{
    s_client = txc_client_new (getenv ("TXCOORD"), NULL);
    if (!s_client || mysql_library_init (0, NULL, NULL) != 0 || curl_global_init (CURL_GLOBAL_DEFAULT) != 0)
        return 1;

    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons ((uint16_t) atoi (getenv ("PORT"))),
                                  .sin_addr.s_addr = htonl (INADDR_LOOPBACK)};
    unsigned flags = MHD_USE_AUTO_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_ERROR_LOG;
    if (!MHD_start_daemon (flags, 0, NULL, NULL, s_on_request, NULL, MHD_OPTION_SOCK_ADDR, &address,
                           MHD_OPTION_END))
        return 1;
    pause();
    return 0;
}
