/*
 * recover.c - recover, fence, evidence.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/mem.h"

#include "my.h"

/* --- XA RECOVER ------------------------------------------------------------------------ */

/* Both parts lie one behind the other in the data, told apart by their lengths alone; of another's making
 * they may hold any byte.  False if it cannot be one of ours. */
static bool s_parse (char **values, const unsigned long *sizes, txc_rm_found_t *found)
{
    *found = (txc_rm_found_t){0};
    if (!values[0] || !values[1] || !values[2] || !values[3])
        return false;
    long format_id = strtol (values[0], NULL, 10);
    unsigned long gtrid = strtoul (values[1], NULL, 10), bqual = strtoul (values[2], NULL, 10);
    if (format_id < 0 || format_id > INT32_MAX || gtrid >= sizeof found->gtrid ||
        bqual >= sizeof found->bqual || gtrid + bqual != sizes[3])
        return false;
    for (unsigned long i = 0; i < sizes[3]; i++)
        if (values[3][i] <= ' ' || values[3][i] > '~')
            return false;
    found->format_id = (int32_t) format_id;
    memcpy (found->gtrid, values[3], gtrid);
    memcpy (found->bqual, values[3] + gtrid, bqual);
    return true;
}

typedef struct s_listing {
    void (*found) (void *arg, const txc_rm_found_t *branch);
    void *arg;
} s_listing_t;

static void s_recover_row (void *arg, char **values, const unsigned long *sizes)
{
    s_listing_t *listing = arg;
    txc_rm_found_t branch;
    if (s_parse (values, sizes, &branch))
        listing->found (listing->arg, &branch);
}

static txc_rm_status_t s_list (txc_rm_conn_t *conn, void (*found) (void *arg, const txc_rm_found_t *branch),
                               void *arg, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_listing_t listing = {found, arg};
    int rc = my_query (conn, "XA RECOVER", s_recover_row, &listing, error);
    return rc == 0 ? TXC_RM_OK : rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
}

/* A primary that became a replica keeps its sessions, and can end no branch. */
txc_rm_status_t my_recover (txc_rm_conn_t *conn, void (*found) (void *arg, const txc_rm_found_t *branch),
                            void *arg, txc_rm_error_t *error)
{
    char read_only[8];
    int rc = my_value (conn, "SELECT @@read_only", read_only, sizeof read_only, error);
    if (rc != 0)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
    if (strcmp (read_only, "1") == 0)
        return my_fail (error, TXC_RM_RETRY, TXC_ERMFAIL, "the server is read-only now");
    return s_list (conn, found, arg, error);
}

typedef struct s_search {
    const txc_rm_xid_t *xid;
    bool seen;
} s_search_t;

static void s_search_found (void *arg, const txc_rm_found_t *branch)
{
    s_search_t *search = arg;
    search->seen |= branch->format_id == search->xid->format_id &&
                    strcmp (branch->gtrid, search->xid->gtrid) == 0 &&
                    strcmp (branch->bqual, search->xid->bqual) == 0;
}

txc_rm_status_t my_is_listed (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    s_search_t search = {xid, false};
    txc_rm_status_t status = s_list (conn, s_search_found, &search, error);
    return status != TXC_RM_OK ? status : search.seen ? TXC_RM_OK : TXC_RM_ABSENT;
}

/* --- fencing ------------------------------------------------------------------------------ */

uint64_t my_now_ms (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return (uint64_t) now.tv_sec * 1000 + (uint64_t) now.tv_nsec / 1000000;
}

/* The server says that there is none of that number only once the session has given up or detached its
 * branch. */
txc_rm_status_t my_end_session (txc_rm_conn_t *conn, unsigned long session, txc_rm_error_t *error)
{
    uint64_t deadline = my_now_ms() + conn->rm->fence_timeout_ms;
    long pause_ns = 500000;
    for (;;) {
        int rc = my_run (conn, error, "KILL CONNECTION %lu", session);
        if (rc == MY_NO_SUCH_THREAD)
            return TXC_RM_OK;
        if (rc == MY_LOST)
            return TXC_RM_LOST;
        if (rc == MY_KILL_DENIED) {
            conn->lost |= conn->phase == MY_IDLE; /* a new connection has what was granted since */
            return my_fail (error, TXC_RM_RETRY, TXC_EPERM,
                            "session %lu of another account holds a branch: GRANT %s to the "
                            "agent's account, or end the session",
                            session, conn->mariadb ? "CONNECTION ADMIN" : "CONNECTION_ADMIN");
        }
        if (rc != 0)
            return TXC_RM_RETRY;
        if (my_now_ms() >= deadline)
            return my_fail (error, TXC_RM_RETRY, TXC_ETIMEDOUT,
                            "session %lu was killed, but has not ended yet", session);
        nanosleep (&(struct timespec){.tv_nsec = pause_ns}, NULL);
        if (pause_ns < 50000000)
            pause_ns *= 2;
    }
}

txc_rm_status_t my_fence (txc_rm_conn_t *conn, txc_rm_conn_t *dead, const char *evidence,
                          txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    uint64_t server_start;
    unsigned long session;
    bool wrote;
    if (dead) {
        MAGIC_CHECK (dead, MY_CONN_MAGIC);
        server_start = dead->server_start;
        session = dead->session;
    } else if (strcmp (evidence, TXC_RM_NO_SESSION) == 0) {
        return TXC_RM_OK;
    } else if (*evidence == '\0') {
        return TXC_RM_OK; /* no session of this process had it, and earlier ones are gone since fence_all */
    } else if (!my_evidence_parse (evidence, &server_start, &session, &wrote)) {
        return my_fail (error, TXC_RM_RETRY, TXC_EINVAL, "the evidence '%.64s' does not name a session",
                        evidence);
    }
    if (server_start != conn->server_start || session == conn->session)
        return TXC_RM_OK; /* it ended with an earlier run of the server; or it is this very one, which is free
                           */
    return my_end_session (conn, session, error);
}

/* InnoDB tells the start of a transaction in whole seconds of the system's time zone, and only to an account
 * with the privilege PROCESS.  Without it the session is ended in any case: it may hold locks. */
txc_rm_status_t my_end_stalled (txc_rm_conn_t *conn, const char *evidence, uint32_t age_ms,
                                txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    uint64_t server_start;
    unsigned long session;
    bool wrote;
    if (!my_evidence_parse (evidence, &server_start, &session, &wrote) || server_start != conn->server_start)
        return TXC_RM_OK;
    char sql[256], count[24];
    snprintf (
        sql, sizeof sql,
        "SELECT COUNT(*) FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id = %lu AND trx_started"
        " <= CONVERT_TZ(UTC_TIMESTAMP() - INTERVAL %" PRIu32 " SECOND, '+00:00', 'SYSTEM')",
        session, age_ms / 1000);
    int rc = my_value (conn, sql, count, sizeof count, error);
    if (rc != 0 && rc != MY_PRIVILEGE_NEEDED)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
    if (rc == 0 && strcmp (count, "0") == 0)
        return TXC_RM_OK;
    txc_rm_status_t status = my_fence (conn, NULL, evidence, error);
    return status == TXC_RM_OK ? my_fail (error, status, TXC_OK, "connection %lu", session) : status;
}

/* --- fencing all ------------------------------------------------------------------------------ */

typedef struct s_sessions {
    unsigned long *numbers;
    size_t n, max;
} s_sessions_t;

static void s_session_row (void *arg, char **values, const unsigned long *sizes)
{
    s_sessions_t *list = arg;
    (void) sizes;
    if (!values[0])
        return;
    if (list->n == list->max) {
        list->max = list->max ? 2 * list->max : 16;
        list->numbers = mem_realloc (list->numbers, list->max * sizeof *list->numbers);
    }
    list->numbers[list->n++] = strtoul (values[0], NULL, 10);
}

static bool s_is_among (unsigned long number, const unsigned long *numbers, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (numbers[i] == number)
            return true;
    return false;
}

/* Sessions of the account that we logged in with; every account may see its own. */
static const char s_own_sessions[] =
    "SELECT ID FROM information_schema.PROCESSLIST WHERE USER = SUBSTRING(USER(), 1, "
    "CHAR_LENGTH(USER()) - LOCATE('@', REVERSE(USER())))";

txc_rm_status_t my_fence_all (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    s_sessions_t list = {0};
    int rc = my_query (conn, s_own_sessions, s_session_row, &list, error);
    txc_rm_status_t status = rc == 0 ? TXC_RM_OK : rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
    /* Taken behind the list, so that it has all of ours that are in the list. */
    size_t n_ours;
    unsigned long *ours = my_sessions (conn->rm, &n_ours);
    for (size_t i = 0; i < list.n && status == TXC_RM_OK; i++)
        if (!s_is_among (list.numbers[i], ours, n_ours))
            status = my_end_session (conn, list.numbers[i], error);
    free (ours);
    free (list.numbers);
    return status;
}

/* --- evidence ------------------------------------------------------------------------------------ */

/* The server keeps no record of branches that ended: whether one that is not listed was committed or rolled
 * back it cannot tell, and one that is listed has done neither. */
txc_rm_status_t my_evidence (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *evidence,
                             txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    (void) evidence;
    txc_rm_status_t status = my_is_listed (conn, xid, error);
    if (status == TXC_RM_LOST)
        return TXC_RM_LOST;
    return my_fail (error, TXC_RM_UNKNOWN, TXC_ERM, "%s",
                    status == TXC_RM_OK ? "the branch is still prepared"
                                        : "the server cannot tell how a branch ended");
}
