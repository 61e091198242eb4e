/* SPDX-License-Identifier: Apache-2.0 */
#include "http.h"

#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static _Thread_local CURL *s_curl;
static _Thread_local char s_answer[1024];

static size_t s_collect (char *bytes, size_t one, size_t size, void *arg)
{
    (void) one, (void) arg;
    size_t used = strlen (s_answer);
    snprintf (s_answer + used, sizeof s_answer - used, "%.*s", (int) size, bytes);
    return size;
}

static void s_open (void)
{
    s_curl = curl_easy_init();
    curl_easy_setopt (s_curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt (s_curl, CURLOPT_WRITEFUNCTION, s_collect);
    curl_easy_setopt (s_curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    curl_easy_setopt (s_curl, CURLOPT_XOAUTH2_BEARER, getenv ("TXGATE_KEY"));
    curl_easy_setopt (s_curl, CURLOPT_HTTPHEADER, curl_slist_append (NULL, "Content-Type: application/json"));
}

static bool s_request (const char *method, const char *base, const char *path, const char *body)
{
    char url[512];
    long status = 0;
    snprintf (url, sizeof url, "%s%s", base, path);
    s_answer[0] = '\0';
    curl_easy_setopt (s_curl, CURLOPT_URL, url);
    curl_easy_setopt (s_curl, CURLOPT_CUSTOMREQUEST, method);
    curl_easy_setopt (s_curl, CURLOPT_POSTFIELDS, body);
    if (curl_easy_perform (s_curl) == CURLE_OK)
        curl_easy_getinfo (s_curl, CURLINFO_RESPONSE_CODE, &status);
    if (status / 100 != 2)
        fprintf (stderr, "transfers: %ld %s\n", status, s_answer);
    return status / 100 == 2;
}

bool http_transfer (int amount, unsigned from, unsigned to)
{
    static const char format[] = "{\"rm\":\"%s\",\"sql\":\"UPDATE acct SET bal=%s\",\"params\":[%d,%u]}";
    char url[256], take[200], give[200];
    if (!s_curl)
        s_open();
    snprintf (take, sizeof take, format, "bank_pg", "bal-$1 WHERE id=$2", amount, from);
    snprintf (give, sizeof give, format, "bank_my", "bal+? WHERE id=?", amount, to);
    return s_request ("POST", getenv ("TXGATE"), "/v1/transactions", "{}") &&
           sscanf (s_answer, "{\"id\":\"%*[^\"]\",\"url\":\"%255[^\"]", url) == 1 &&
           s_request ("PUT", url, "/statements/1", take) && s_request ("PUT", url, "/statements/2", give) &&
           s_request ("POST", url, "/commit", "{}");
}
