/*
 * switch.c - the plugin's table, and the configuration of a resource manager.
 */
#include "pg.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

static const char *const s_keys[] = {
    "conninfo",         /* libpq's connection string or URI, without a password */
    "password_file",    /* a file with the password in its first line, readable by its owner only */
    "statement_cache",  /* texts kept for each connection [256], 0: none */
    "fence_timeout_ms", /* how long to wait until a session that is to end is gone [5000] */
    "takeover_ms",      /* another agent whose session is silent for so long is dead [30000] */
    NULL,
};

static bool s_number (txc_rm_config_fn *config, void *arg, const char *key, uint32_t usual, uint32_t max,
                      uint32_t *value, txc_rm_error_t *error)
{
    const char *text = config (arg, key);
    *value = usual;
    if (text == NULL)
        return true;
    char *end;
    unsigned long number = strtoul (text, &end, 10);
    if (text[0] < '0' || text[0] > '9' || *end || number > max) {
        pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "%s = %.40s: must be a number from 0 to %u", key, text,
                 max);
        return false;
    }
    *value = (uint32_t) number;
    return true;
}

static bool s_check_conninfo (const char *conninfo, txc_rm_error_t *error)
{
    if (conninfo == NULL) {
        pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                 "conninfo is missing: the connection string of libpq, for example \"host=/run/postgresql "
                 "dbname=bank\"");
        return false;
    }
    char *problem = NULL;
    PQconninfoOption *options = PQconninfoParse (conninfo, &problem);
    bool password = false;
    for (const PQconninfoOption *at = options; at && at->keyword; at++)
        password |= strcmp (at->keyword, "password") == 0 && at->val != NULL;
    /* What libpq says of a bad string may repeat a part of it. */
    if (options == NULL)
        pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "conninfo is not a valid connection string of libpq: %.*s",
                 problem ? (int) strcspn (problem, "\n") : 0, problem ? problem : "");
    else if (password)
        pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                 "conninfo must not contain a password: use password_file, or libpq's passfile or service");
    bool ok = options && !password;
    PQfreemem (problem);
    PQconninfoFree (options);
    return ok;
}

static txc_rm_status_t s_open (const char *name, txc_rm_config_fn *config, void *arg, txc_rm_t **rm_p,
                               txc_rm_error_t *error)
{
    *rm_p = NULL;
    txc_rm_t rm = {.magic = PG_RM_MAGIC};
    if (!PQisthreadsafe())
        return pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "this libpq is not thread-safe");
    if (!s_check_conninfo (config (arg, "conninfo"), error) ||
        !s_number (config, arg, "statement_cache", 256, 100000, &rm.statement_cache, error) ||
        !s_number (config, arg, "fence_timeout_ms", 5000, 600000, &rm.fence_timeout_ms, error) ||
        !s_number (config, arg, "takeover_ms", 30000, 86400000, &rm.takeover_ms, error) ||
        /* the agent's own keys: compared with max_prepared_transactions */
        !s_number (config, arg, "connections", 0, UINT32_MAX, &rm.max_branches, error) ||
        !s_number (config, arg, "max_branches", rm.max_branches, UINT32_MAX, &rm.max_branches, error))
        return TXC_RM_ERROR;
    const char *last = config (arg, "last_resource"); /* the agent's own key, a checked one */
    rm.last_resource = last && strcmp (last, "1") == 0;
    if (rm.fence_timeout_ms == 0)
        return pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "fence_timeout_ms must be at least 1");
    if (rm.takeover_ms < PG_TAKEOVER_MIN_MS)
        return pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                        "takeover_ms = %u: must be at least %d, because a running agent contacts the "
                        "database every second",
                        rm.takeover_ms, PG_TAKEOVER_MIN_MS);
    copy_text (rm.name, sizeof rm.name, name);
    rm.conninfo = mem_strdup (config (arg, "conninfo"));
    const char *password_file = config (arg, "password_file");
    rm.password_file = password_file ? mem_strdup (password_file) : NULL;
    *rm_p = mem_alloc (sizeof **rm_p);
    **rm_p = rm;
    return TXC_RM_OK;
}

static void s_close (txc_rm_t **rm_p)
{
    txc_rm_t *rm = *rm_p;
    if (rm == NULL)
        return;
    MAGIC_CHECK (rm, PG_RM_MAGIC);
    MAGIC_CLEAR (rm, PG_RM_MAGIC);
    free (rm->conninfo);
    free (rm->password_file);
    free (rm);
    *rm_p = NULL;
}

__attribute__ ((visibility ("default"))) const txc_rm_switch_t *txc_rm_switch (void)
{
    static const txc_rm_switch_t table = {
        .abi = TXC_RM_ABI,
        .name = "pgsql",
        .needs_journal = 0,
        .detaches = 1,
        .keys = s_keys,
        .open = s_open,
        .close = s_close,
        .connect = pg_connect,
        .disconnect = pg_disconnect,
        .ping = pg_ping,
        .cancel = pg_cancel,
        .cut_off = pg_cut_off,
        .check = pg_check,
        .holds_lock = pg_holds_lock,
        .identity = pg_identity,
        .start = pg_start,
        .execute = pg_execute,
        .prepare = pg_prepare,
        .commit_one_phase = pg_commit_one_phase,
        .commit_read_only = pg_commit_read_only,
        .rollback_active = pg_rollback_active,
        .commit = pg_commit,
        .rollback = pg_rollback,
        .forget = pg_forget,
        .recover = pg_recover,
        .fence = pg_fence,
        .fence_all = pg_fence_all,
        .evidence = pg_evidence,
        .refuse = pg_refuse,
        .is_alive = pg_is_alive,
        .position = pg_position,
        .compare = pg_compare,
        .session = pg_session,
        .lock_waits = pg_lock_waits,
        .end_stalled = pg_end_stalled,
    };
    return &table;
}
