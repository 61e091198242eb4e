/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlist.c - branches on the program's own connections.
 *
 * The program is the binding of txc_steps.h.  An answer with status 202 has a list of
 * steps, and the name of this round.  The program runs the steps, and repeats its
 * request with the name and the replies.  A request without the present name gets
 * the same steps again, so a lost answer or a repeated request runs no SQL twice.
 *
 * txgate trusts the replies, as the leader trusts the library.  A false reply can
 * break only the program's own transaction.
 */
#include "config.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/cut.h"
#include "base/id.h"
#include "base/mem.h"
#include "os/system.h"
#include "txgate/api.h"

/* The name of a round ends with this suffix until a commit in one phase is handed out.  So a txgate that does
 * not know the transaction can tell from the name whether the program may have committed without the
 * coordinator.  From then on, the name ends with the branch whose marker tells the outcome.  That is in
 * capitals, so that the name of a resource manager never looks like the suffix. */
#define TWO_PHASE_SUFFIX "-2pc"
#define BRANCH_SIGN      "@"

/* --- requests ------------------------------------------------------------------------------------ */

static bool s_read_values (const json_t *values, txc_sql_reply_t *reply)
{
    if (values && (!json_is_array (values) || json_array_size (values) > TXC_SQL_VALUES))
        return false;
    reply->n_values = (int) json_array_size (values);
    for (int i = 0; i < reply->n_values; i++) {
        const json_t *value = json_array_get (values, (size_t) i);
        char *text = reply->values[i];
        if (json_is_integer (value))
            snprintf (text, TXC_SQL_VALUE_SIZE, "%" JSON_INTEGER_FORMAT, json_integer_value (value));
        else if (json_is_boolean (value))
            strcpy (text, json_is_true (value) ? "t" : "f");
        else if (json_is_string (value) || json_is_null (value))
            copy_text (text, TXC_SQL_VALUE_SIZE, json_string_value (value));
        else
            return false;
    }
    return true;
}

static bool s_is_sqlstate (const char *text)
{
    size_t size = strspn (text, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ");
    return text[size] == '\0' && (size == 0 || size == 5);
}

answer_t binding_read_reply (json_t *json, txc_sql_reply_t *reply)
{
    const char *text = NULL, *sqlstate = "";
    json_t *values = NULL;
    json_error_t error;
    *reply = (txc_sql_reply_t){0};
    if (json_unpack_ex (json, &error, JSON_STRICT, "{s?s s?s s?i s?b s?o}", "error", &text, "sqlstate",
                        &sqlstate, "number", &reply->native, "warned", &reply->warned, "values", &values))
        return api_invalid (&error);
    if (!s_is_sqlstate (sqlstate))
        return api_problem (400, TXC_EINVAL, RETRY_NO, "sqlstate must be five digits or capital letters");
    if (!s_read_values (values, reply))
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "values must be a list of at most %d strings, integers, booleans or nulls",
                            TXC_SQL_VALUES);

    cut_copy (reply->text, sizeof reply->text, text);
    copy_text (reply->sqlstate, sizeof reply->sqlstate, sqlstate);
    reply->lost = text && !sqlstate[0] && !reply->native; /* each error of a server has a code */
    return (answer_t){0};
}

answer_t binding_read_connection (json_t *body, txc_connection_t *connection)
{
    const char *dialect, *session = NULL;
    json_int_t pid = 0;
    json_error_t error;
    *connection = (txc_connection_t){.is_unwatched = true};
    if (json_unpack_ex (body, &error, JSON_STRICT, "{ss s?s s?I s?b s?b}", "dialect", &dialect, "session",
                        &session, "pid", &pid, "read_only", &connection->read_only, "unjoined",
                        &connection->pipelines))
        return api_invalid (&error);

    if (strcmp (dialect, "postgresql") == 0)
        connection->dialect = TXC_DIALECT_POSTGRESQL;
    else if (strcmp (dialect, "mariadb") == 0 || strcmp (dialect, "mysql") == 0)
        connection->dialect = TXC_DIALECT_MARIADB;
    else
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "dialect must be \"postgresql\", \"mariadb\" or \"mysql\"");
    connection->session = session ? digest64 (0, session, strlen (session)) : 0;
    if (pid < INT32_MIN || pid > UINT32_MAX)
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "pid must be the process id that the driver got at its login");

    /* The server reuses its pids, so the check of a session without a name must never be found again. */
    if (pid != 0 && connection->dialect == TXC_DIALECT_POSTGRESQL) {
        connection->session = (uint64_t) pid << 32 | (uint32_t) (session ? connection->session : random64());
        connection->is_writable = true;
    }
    return (answer_t){0};
}

answer_t binding_check_done (json_t *done)
{
    const char *round;
    json_t *replies;
    json_error_t error;
    if (json_unpack_ex (done, &error, JSON_STRICT, "{ss so}", "round", &round, "replies", &replies))
        return api_invalid (&error);
    if (!json_is_object (replies))
        return api_problem (400, TXC_EINVAL, RETRY_NO, "replies must be an object, by resource manager");

    answer_t answer = {0};
    txc_sql_reply_t reply;
    for (void *at = json_object_iter (replies); at && !answer.status;
         at = json_object_iter_next (replies, at))
        answer = binding_read_reply (json_object_iter_value (at), &reply);
    return answer;
}

static const char *s_round_of (const json_t *done)
{
    return done ? json_string_value (json_object_get (done, "round")) : "";
}

static char *s_copy_branch (char to[BQUAL_MAX + 1], const char *from, int (*convert) (int))
{
    copy_text (to, BQUAL_MAX + 1, from);
    for (char *c = to; *c; c++)
        *c = (char) convert ((unsigned char) *c);
    return to;
}

const char *binding_deciding_branch (const json_t *done, char text[BQUAL_MAX + 1])
{
    const char *sign = strstr (s_round_of (done), BRANCH_SIGN);
    return sign ? s_copy_branch (text, sign + 1, tolower) : NULL;
}

bool binding_is_two_phase (const json_t *done, const json_t *ran)
{
    if (!done) /* No plan has a commit in one phase. */
        return json_object_size (ran) > 0;
    return strstr (s_round_of (done), TWO_PHASE_SUFFIX) != NULL;
}

void binding_take_replies (binding_t *self, const json_t *done)
{
    if (strcmp (s_round_of (done), self->round) != 0)
        return;
    for (txc_step_t *step = self->steps; step; step = step->next) {
        json_t *reply = json_object_get (json_object_get (done, "replies"), step->rm);
        if (reply)
            binding_read_reply (reply, &step->reply); /* binding_check_done has accepted it */
        if (self->task == BINDING_ENLIST && self->lacks_pid && step->is_last)
            strays_note (&self->strays, step);
    }
    self->steps = NULL;
}

/* --- steps --------------------------------------------------------------------------------------- */

int binding_finish (binding_t *self, txc_tx_t *tx)
{
    int rc;
    do
        rc = txc_tx_step_wait (tx, &self->steps);
    while (rc == TXC_PENDING);
    self->task = BINDING_IDLE;
    return rc;
}

int binding_advance (binding_t *self, txc_tx_t *tx)
{
    if (self->is_abandoned)
        return binding_finish (self, tx);
    if (self->steps)
        return TXC_PENDING;

    int rc = txc_tx_step_wait (tx, &self->steps);
    if (rc != TXC_PENDING) {
        self->task = BINDING_IDLE;
        return rc;
    }

    if (self->steps->phase == TXC_PHASE_ONE_PHASE && !self->has_one_phase) {
        self->has_one_phase = true;
        s_copy_branch (self->deciding_branch, txc_tx_deciding_branch (tx), toupper);
    }
    snprintf (self->round, sizeof self->round, "%u%s%s", ++self->rounds,
              self->has_one_phase ? BRANCH_SIGN : TWO_PHASE_SUFFIX, self->deciding_branch);
    return TXC_PENDING;
}

json_t *binding_statements (const txc_step_t *step)
{
    json_t *sqls = json_array();
    for (int i = 0; i < step->n_sqls; i++)
        json_array_append_new (sqls, json_string (step->sqls[i]));
    return sqls;
}

answer_t binding_answer (const binding_t *self, bool must_report)
{
    static const char *const phases[] = {[TXC_PHASE_BEGIN] = "begin",
                                         [TXC_PHASE_PREPARE] = "prepare",
                                         [TXC_PHASE_COMMIT] = "commit",
                                         [TXC_PHASE_ONE_PHASE] = "one_phase",
                                         [TXC_PHASE_ROLLBACK] = "rollback"};
    json_t *steps = json_object(), *unjoined = NULL;
    for (const txc_step_t *step = self->steps; step; step = step->next) {
        json_object_set_new (steps, step->rm, binding_statements (step));
        if (step->is_pipeline && !unjoined)
            unjoined = json_array();
        if (step->is_pipeline)
            json_array_append_new (unjoined, json_string (step->rm));
    }

    return (answer_t){202, json_pack ("{ss ss so so* sb}", "round", self->round, "phase",
                                      phases[self->steps->phase], "steps", steps, "unjoined", unjoined,
                                      "last", self->steps->is_last && !must_report)};
}
