/* SPDX-License-Identifier: Apache-2.0 */
/*
 * facts.c - shares readings of the whole server among the resource managers of its databases.
 *
 * A list of the server's sessions, tables or grants grows with the number of databases.  If each database
 * read it, the cost would grow with the square of that number.  So the latest reading of each fact is kept.
 *
 * A resource manager takes a reading at most once, so a sole database always asks the server.  An error is
 * never shared.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/list.h"
#include "base/mem.h"

#include "mysql/connection/connection.h"

/* A neighbour's connection can hang, so its answer is awaited only for this time. */
enum { S_WAIT_MS = 300 };

typedef struct s_reading {
    list_t node;
    my_fact_t fact;
    const txc_rm_t *rm; /* whose connection has asked the server */
    uint64_t server_run;
    char *user;
    uint64_t began_ms;
    const txc_rm_conn_t *reader; /* NULL: the answer is complete */
    buffer_t answer;
} s_reading_t;

static pthread_mutex_t s_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t s_answered = PTHREAD_COND_INITIALIZER;
static list_t s_readings = {&s_readings, &s_readings};

/* Accounts can differ in what they see, except in the server's status. */
static s_reading_t *s_find (const txc_rm_conn_t *conn, my_fact_t fact)
{
    LIST_EACH (&s_readings, node) {
        s_reading_t *one = CONTAINER (node, s_reading_t, node);
        if (one->fact == fact && one->server_run == conn->server_run &&
            strcmp (one->rm->address, conn->rm->address) == 0 &&
            (fact == MY_FACT_IS_REPLICA || strcmp (one->user, my_info (conn->my).user) == 0))
            return one;
    }
    return NULL;
}

static void s_remove (s_reading_t *reading)
{
    list_remove (&reading->node);
    free (reading->user);
    free (reading->answer.bytes);
    free (reading);
}

/* Removes the readings of a resource manager.  fact: only those of this fact; MY_FACTS: all. */
static void s_remove_own (const txc_rm_t *rm, my_fact_t fact)
{
    for (list_t *node = s_readings.next; node != &s_readings;) {
        s_reading_t *one = CONTAINER (node, s_reading_t, node);
        node = node->next;
        if (one->rm == rm && (fact == MY_FACTS || one->fact == fact))
            s_remove (one);
    }
}

/* Returns a complete reading that has begun at since_ms or later, or NULL. */
static const s_reading_t *s_await (const txc_rm_conn_t *conn, my_fact_t fact, uint64_t since_ms)
{
    uint64_t until_ms = waiting_now_ms() + S_WAIT_MS;
    struct timespec until = {.tv_sec = (time_t) (until_ms / 1000),
                             .tv_nsec = (long) (until_ms % 1000) * 1000000};
    for (;;) {
        const s_reading_t *latest = s_find (conn, fact);
        if (!latest || latest->began_ms < since_ms || latest->began_ms <= conn->rm->fact_ms[fact])
            return NULL;
        if (!latest->reader)
            return latest;
        if (pthread_cond_clockwait (&s_answered, &s_lock, CLOCK_MONOTONIC, &until) != 0)
            return NULL;
    }
}

/* The new reading replaces the latest one, and this resource manager's reading of an earlier server. */
static uint64_t s_begin (const txc_rm_conn_t *conn, my_fact_t fact)
{
    s_reading_t *reading = s_find (conn, fact);
    if (reading)
        s_remove (reading);
    s_remove_own (conn->rm, fact);

    reading = mem_alloc (sizeof *reading);
    *reading = (s_reading_t){.fact = fact,
                             .rm = conn->rm,
                             .server_run = conn->server_run,
                             .user = mem_strdup (my_info (conn->my).user),
                             .began_ms = waiting_now_ms(),
                             .reader = conn};
    list_append (&s_readings, &reading->node);
    return reading->began_ms;
}

/* answer: NULL after an error. */
static void s_end (const txc_rm_conn_t *conn, my_fact_t fact, const buffer_t *answer)
{
    pthread_mutex_lock (&s_lock);
    s_reading_t *reading = s_find (conn, fact);
    if (reading && reading->reader == conn) {
        reading->reader = NULL;
        if (!answer)
            s_remove (reading);
        else if (answer->size > 0)
            buffer_add (&reading->answer, answer->bytes, answer->size);
    }
    pthread_cond_broadcast (&s_answered);
    pthread_mutex_unlock (&s_lock);
}

int my_read_fact (txc_rm_conn_t *conn, my_question_t *question, buffer_t *answer, txc_rm_error_t *error)
{
    pthread_mutex_lock (&s_lock);
    const s_reading_t *shared = s_await (conn, question->fact, question->since_ms);
    bool is_shared = shared != NULL;
    if (is_shared && shared->answer.size > 0)
        buffer_add (answer, shared->answer.bytes, shared->answer.size);
    question->since_ms = is_shared ? shared->began_ms : s_begin (conn, question->fact);
    conn->rm->fact_ms[question->fact] = question->since_ms;
    pthread_mutex_unlock (&s_lock);
    if (is_shared)
        return 0;

    int rc = question->read (conn, question->sql, answer, error);
    s_end (conn, question->fact, rc == 0 ? answer : NULL);
    return rc;
}

int my_read_fixed_fact (txc_rm_conn_t *conn, my_question_t *question, void *value, size_t size,
                        txc_rm_error_t *error)
{
    buffer_t answer = {};
    int rc = my_read_fact (conn, question, &answer, error);
    memset (value, 0, size);
    if (rc == 0 && answer.size > 0)
        memcpy (value, answer.bytes, answer.size < size ? answer.size : size);
    free (answer.bytes);
    return rc;
}

static void s_text_row (void *arg, char **values, const unsigned long *sizes)
{
    if (values[0])
        buffer_add (arg, values[0], sizes[0]);
    buffer_add (arg, "", 1);
}

int my_read_texts (txc_rm_conn_t *conn, const char *sql, buffer_t *answer, txc_rm_error_t *error)
{
    return my_query (conn, sql, "*T", s_text_row, answer, error);
}

uint64_t my_ms_ago (uint64_t age_ms)
{
    uint64_t now_ms = waiting_now_ms();
    return now_ms > age_ms ? now_ms - age_ms : 0;
}

void my_forget_facts (const txc_rm_t *rm)
{
    pthread_mutex_lock (&s_lock);
    s_remove_own (rm, MY_FACTS);
    pthread_mutex_unlock (&s_lock);
}
