#include "config.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "libtxcoord/transaction.h"
#include "wire/statement.h"

enum { FEW_PARAMS = 16, SAVEPOINT_NAME_MAX = 63 };

/* --- statements -------------------------------------------------------------------- */

/* The wire's form of the parameters; in few if they fit, else from malloc.  NULL: no memory. */
static value_t *s_values (int n_params, const txc_param_t *params, value_t *few)
{
    value_t *values = few;
    if (n_params > FEW_PARAMS && !(values = calloc ((size_t) n_params, sizeof *values)))
        return NULL;
    for (int i = 0; i < n_params; i++) {
        const txc_param_t *param = &params[i];
        bool is_text = param->type != TXC_BYTES;
        const char *value = !param->value && param->number[0] ? param->number : param->value;
        values[i].data = value;
        values[i].size = value && param->size == 0 && is_text ? strlen (value) : param->size;
        values[i].type = param->type;
    }
    return values;
}

static int s_pack_failed (txc_tx_t *self, int rc)
{
    if (rc == TXC_ELIMIT)
        return error_set (&self->error, rc,
                          "the statement was not sent: with its parameters it is larger than %d bytes, or it "
                          "has more than %d parameters",
                          STATEMENT_MAX, PARAMS_MAX);
    if (rc == TXC_EINVAL)
        return tx_fail (self, rc, "the statement is empty, or a parameter's type is not one of txc_type_t");
    return tx_fail (self, rc, txc_strerror (rc));
}

int tx_pack (txc_tx_t *self, const txc_statement_t *statement, blob_t **body)
{
    const char *sql = statement->sql;
    int n_params = statement->n_params;
    const txc_param_t *params = statement->params;
    if (!statement->rm || !name_is_valid (statement->rm))
        return tx_fail (self, TXC_EINVAL,
                        "the name of a resource manager must be 1 to 31 characters of [a-z0-9_-]");
    if (statement->rows < 0 && statement->rows != TXC_NO_ROWS)
        return tx_fail (self, TXC_EINVAL,
                        "rows cannot be negative: use 0 for any number, and TXC_NO_ROWS for none");
    if (!sql || n_params < 0 || (n_params > 0 && !params))
        return tx_fail (self, TXC_EINVAL, "the statement or its list of parameters is missing");
    if (n_params > PARAMS_MAX)
        return s_pack_failed (self, TXC_ELIMIT);
    value_t few[FEW_PARAMS] = {0};
    value_t *values = s_values (n_params, params, few);
    if (!values)
        return s_pack_failed (self, TXC_ENOMEM);
    int64_t rows = statement->rows == 0 ? ANY_ROWS : statement->rows == TXC_NO_ROWS ? 0 : statement->rows;
    int rc = statement_pack (sql, strlen (sql), (uint32_t) n_params, values, rows, body);
    if (values != few)
        free (values);
    return rc == TXC_OK ? TXC_OK : s_pack_failed (self, rc);
}

int tx_enter_statement (txc_tx_t *self)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    self->has_statements = true;
    if (self->is_ordered) {
        tx_fail (self, TXC_EPROTO,
                 "a transaction with the option ordered runs its statements only with txc_tx_oneshot");
        return tx_refuse (self);
    }
    return TXC_OK;
}

/* Checks and encodes; on success event is ready, with a body that the caller gives up afterwards. */
static int s_prepare (txc_tx_t *self, const char *rm, const char *sql, int n_params,
                      const txc_param_t *params, bool last, session_event_t *event)
{
    int rc = tx_enter_statement (self);
    if (rc != TXC_OK)
        return rc;
    *event = (session_event_t){.op = OP_EXEC, .tx = self->handle, .rm = rm, .flags = last ? FLAG_LAST : 0};
    txc_statement_t statement = {.rm = rm, .sql = sql, .n_params = n_params, .params = params};
    if (tx_pack (self, &statement, &event->body) != TXC_OK)
        return tx_refuse (self);
    return TXC_OK;
}

static int s_exec (txc_tx_t *self, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                   bool last, txc_result_t **result)
{
    if (result)
        *result = NULL;
    session_event_t event;
    int rc = s_prepare (self, rm, sql, n_params, params, last, &event);
    if (rc != TXC_OK)
        return rc;
    call_t call;
    call_init (&call);
    loop_run (&self->engine->loop, &event, &call, NULL);
    blob_destroy (&event.body);
    rc = tx_take (self, &call);
    if (rc == TXC_OK && result && (rc = results_new (call.body, 1, result)) != TXC_OK) {
        tx_fail (self, rc, "the statement ran, but its result cannot be read");
        tx_refuse (self);
    }
    call_fini (&call);
    if (rc != TXC_OK)
        tx_refuse (self);
    return rc;
}

int txc_tx_exec (txc_tx_t *self, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                 txc_result_t **result)
{
    return s_exec (self, rm, sql, n_params, params, false, result);
}

int txc_tx_exec_last (txc_tx_t *self, const char *rm, const char *sql, int n_params,
                      const txc_param_t *params, txc_result_t **result)
{
    return s_exec (self, rm, sql, n_params, params, true, result);
}

int txc_tx_exec_async (txc_tx_t *self, const char *rm, const char *sql, int n_params,
                       const txc_param_t *params, int last)
{
    session_event_t event;
    int rc = s_prepare (self, rm, sql, n_params, params, last != 0, &event);
    if (rc != TXC_OK)
        return rc;
    call_t *call = call_new();
    list_append (&self->statements, &call->owner);
    loop_begin (&self->engine->loop, &event, call, NULL);
    blob_destroy (&event.body);
    return TXC_OK;
}

int tx_settle (txc_tx_t *self)
{
    int first = TXC_OK;
    errinfo_t error = {0};
    list_t *node;
    while ((node = list_take_first (&self->statements)) != NULL) {
        call_t *call = CONTAINER (node, call_t, owner);
        loop_wait (&self->engine->loop, call);
        int rc = tx_take (self, call);
        if (first == TXC_OK && rc != TXC_OK) {
            first = rc;
            error = self->error;
        }
        call_destroy (&call);
    }
    self->error = error;
    if (first != TXC_OK)
        tx_refuse (self);
    return first;
}

int txc_tx_wait (txc_tx_t *self)
{
    int rc = tx_enter (self);
    return rc == TXC_OK ? tx_settle (self) : rc;
}

/* --- savepoints: plain SQL, the same in every database that has them --------------------- */

static bool s_is_savepoint_name (const char *name)
{
    size_t size = name ? strlen (name) : 0;
    if (size == 0 || size > SAVEPOINT_NAME_MAX || isdigit ((unsigned char) name[0]))
        return false;
    return strspn (name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_") == size;
}

static int s_savepoint (txc_tx_t *self, const char *rm, const char *verb, const char *name)
{
    if (!s_is_savepoint_name (name)) {
        int rc = tx_enter (self);
        if (rc != TXC_OK)
            return rc;
        tx_fail (self, TXC_EINVAL,
                 "the name of a savepoint must have the form [A-Za-z_][A-Za-z0-9_]*, with at most 63 bytes");
        return tx_refuse (self);
    }
    char sql[sizeof "ROLLBACK TO SAVEPOINT " + SAVEPOINT_NAME_MAX];
    snprintf (sql, sizeof sql, "%s %s", verb, name);
    return s_exec (self, rm, sql, 0, NULL, false, NULL);
}

int txc_tx_savepoint (txc_tx_t *self, const char *rm, const char *name)
{
    return s_savepoint (self, rm, "SAVEPOINT", name);
}

int txc_tx_rollback_to_savepoint (txc_tx_t *self, const char *rm, const char *name)
{
    return s_savepoint (self, rm, "ROLLBACK TO SAVEPOINT", name);
}

int txc_tx_release_savepoint (txc_tx_t *self, const char *rm, const char *name)
{
    return s_savepoint (self, rm, "RELEASE SAVEPOINT", name);
}
