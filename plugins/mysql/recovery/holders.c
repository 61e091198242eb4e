/* SPDX-License-Identifier: Apache-2.0 */
/*
 * holders.c - finds the session that has inserted a marker, and tells whether it still lives.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mysql/recovery/recovery.h"

static void s_holder_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    *(unsigned long *) arg = strtoul (values[0], NULL, 10);
}

int my_find_holder (txc_rm_conn_t *conn, const txc_rm_key_t *key, unsigned long *holder,
                    txc_rm_error_t *error)
{
    char sql[400];
    *holder = 0;

    snprintf (sql, sizeof sql,
              "SELECT holder FROM " MY_RUN ", txcoord_branch WHERE " MY_KEY_IS " AND " MY_OF_THIMY_RUN,
              MY_KEY (key), conn->server_start);
    return my_query_uncommitted (conn, sql, "?i", s_holder_row, holder, error);
}

typedef struct s_attachment {
    char words[40]; /* the text that names the session in InnoDB's status */
    bool is_known, is_attached;
} s_attachment_t;

static void s_status_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    s_attachment_t *attachment = arg;
    const char *list = values[2] ? strstr (values[2], "LIST OF TRANSACTIONS FOR EACH SESSION") : NULL;
    attachment->is_known = list != NULL; /* a status that is too long loses the beginning of this list */
    attachment->is_attached = list && strstr (list, attachment->words);
}

/* The server drops a session from its list before the session releases its transaction.  Only InnoDB's status
 * shows the session after that: the table INNODB_TRX is a cache.  If the status does not tell, a pause must
 * do. Returns 0, or MY_LOST. */
static int s_is_attached (txc_rm_conn_t *conn, unsigned long session, bool *is_attached)
{
    txc_rm_error_t ignored;
    s_attachment_t attachment = {0};
    snprintf (attachment.words, sizeof attachment.words, " thread id %lu,", session);
    if (my_query (conn, "SHOW ENGINE INNODB STATUS", "1TTT", s_status_row, &attachment, &ignored) == MY_LOST)
        return MY_LOST;

    if (!attachment.is_known)
        waiting_for (-1, 0, MY_LAST_MOMENT_MS);
    *is_attached = attachment.is_attached;
    return 0;
}

typedef struct s_search {
    unsigned long session;
    bool is_found;
} s_search_t;

static void s_search_row (void *arg, char **values, const unsigned long *sizes)
{
    (void) sizes;
    s_search_t *search = arg;
    if (strtoul (values[0], NULL, 10) == search->session)
        search->is_found = true;
}

int my_holder_lives (txc_rm_conn_t *conn, const txc_rm_key_t *key, bool *lives, txc_rm_error_t *error)
{
    s_search_t search = {0};
    *lives = false;
    int rc = my_find_holder (conn, key, &search.session, error);
    if (rc != 0 || search.session == 0)
        return rc;

    rc = my_query (conn, MY_LIST_SESSIONS, MY_SESSIONS_SHAPE, s_search_row, &search, error);
    *lives = search.is_found;
    if (rc != 0 || *lives || s_is_attached (conn, search.session, lives) == 0)
        return rc;
    my_fail_lost (error);
    return MY_LOST;
}
