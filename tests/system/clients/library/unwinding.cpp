// SPDX-License-Identifier: Apache-2.0
// Exceptions and stray commits on an enlisted connection.  Three debits of 1 commit; test_cpp.py counts them.
#include <cassert>
#include <cstdlib>

#include <txcoord/txc_pg.h>
#include <txcoord/txcoord.hpp>

static txc_client_t *s_client;
static PGconn *s_pg;

struct sql_error {};

static void s_run (const char *sql)
{
    PGresult *result = PQexec (s_pg, sql);
    bool has_failed = PQresultStatus (result) == PGRES_FATAL_ERROR;
    PQclear (result);
    if (has_failed)
        throw sql_error();
}

static void s_debit (txc_tx_t *tx)
{
    txcoord::check (tx, txc_tx_enlist_pg (tx, "bank_pg", s_pg));
    s_run ("UPDATE acct SET bal = bal - 1 WHERE id = 1");
}

template <class Work> static void s_must_throw (Work work)
{
    try {
        work();
        abort();
    } catch (const sql_error &) {
        assert (PQtransactionStatus (s_pg) == PQTRANS_IDLE);
    }
}

static void s_exceptions()
{
    auto fails = [] (txc_tx_t *tx, void *) -> int {
        s_debit (tx);
        throw sql_error();
    };
    s_must_throw ([&] { return txc_run (s_client, nullptr, fails, nullptr); });
    s_must_throw ([&] { fails (txcoord::transaction (s_client), nullptr); });
    s_must_throw ([&] { txcoord::run (s_client, {}, [&] (txc_tx_t *tx) { fails (tx, nullptr); }); });
}

static void s_pool()
{
    int tries = 0;
    static int resets;
    txc_tx_options_t options{};
    options.after_try = [] (txc_tx_t *tx, void *) {
        for (const char *const *rm = txc_tx_report (tx)->discard; *rm; rm++, resets++)
            PQreset (s_pg);
    };
    txcoord::run (s_client, options, [&] (txc_tx_t *tx) {
        s_debit (tx);
        if (++tries == 1)
            s_run ("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)");
    });
    assert (tries == 2 && resets == 1 && !txc_run_report()->discard[0]);
}

static void s_stray_commits()
{
    txc_tx_options_t options{};
    for (options.recorded = 0; options.recorded < 2; options.recorded++) {
        txcoord::run (s_client, options, s_debit);
        for (int i = 0; i < 2; i++) // The library expects a writer the first time, and then a reader.
            txcoord::run (s_client, options, [] (txc_tx_t *tx) { txc_tx_enlist_pg (tx, "bank_pg", s_pg); });
        for (const std::string next : {"", "ROLLBACK", "SELECT 'perhaps a write'"}) {
            txcoord::transaction tx (s_client, options);
            s_debit (tx);
            s_must_throw ([] { s_run ("COMMIT"); });
            if (!next.empty())
                s_run (next.c_str());
            assert (txc_tx_commit (tx) == (next[0] == 'S' ? TXC_HAZARD : TXC_ROLLED_BACK));
        }
    }
}

int main()
{
    s_client = txc_client_new (getenv ("TXCOORD"), nullptr);
    s_pg = PQconnectdb (getenv ("CONNINFO"));
    s_exceptions();
    s_pool();
    s_stray_commits();
    PQfinish (s_pg);
    txc_client_destroy (&s_client);
}
