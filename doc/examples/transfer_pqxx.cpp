// Moves 5 from an account in PostgreSQL, through libpqxx, to one in MariaDB, through its agent.
//
// usage: transfer_pqxx ENDPOINT CONNINFO
// c++ -std=c++23 transfer_pqxx.cpp $(pkg-config --cflags --libs libpqxx libtxcoord-pg)
#include <iostream>

#include <pqxx/pqxx>
#include <txcoord/txc_pg.h>
#include <txcoord/txcoord.hpp>

// txcoord needs the handle of libpq, which a pqxx::connection hides.
#if PQXX_VERSION_MAJOR >= 7
struct database {
    explicit database (const char *conninfo)
        : handle (PQconnectdb (conninfo)), connection (pqxx::connection::seize_raw_connection (handle))
    {
    }
    PGconn *handle;
    pqxx::connection connection;
};
#else
struct database {
    struct policy : pqxx::connect_direct {
        using connect_direct::connect_direct;
        handle do_startconnect (handle old) override
        {
            return latest = connect_direct::do_startconnect (old);
        }
        static inline thread_local PGconn *latest;
    };
    explicit database (const std::string &conninfo) : connection (conninfo), handle (policy::latest)
    {
        connection.inhibit_reactivation (true); // A new session would be outside of the transaction.
    }
    pqxx::basic_connection_base<policy> connection;
    PGconn *handle;
};
#endif

static void debit (database &bank)
{
    pqxx::nontransaction sql (bank.connection); // A pqxx::work would send its own COMMIT.
    if (sql.exec ("UPDATE acct SET bal = bal - 5 WHERE id = 1").affected_rows() != 1)
        throw std::runtime_error ("no such account");
    sql.commit();
}

static void credit (txc_tx_t *tx)
{
    const char *sql = "UPDATE acct SET bal = bal + 5 WHERE id = 1";
    txc_result_t *result;
    txcoord::check (tx, txc_tx_exec (tx, "bank_my", sql, 0, nullptr, &result));
    bool exists = txc_result_affected (result) == 1;
    txc_result_destroy (&result);
    if (!exists)
        throw std::runtime_error ("no such account");
}

static void transfer (txc_client_t *client, database &bank)
{
    txcoord::transaction tx (client); // An exception rolls it back.
    txcoord::check (tx, txc_tx_enlist_pg (tx, "bank_pg", bank.handle));
    debit (bank);
    credit (tx);
    tx.commit();
}

int main (int argc, char **argv)
{
    txc_client_t *client = argc == 3 ? txc_client_new (argv[1], nullptr) : nullptr;
    if (!client) {
        std::cerr << (argc == 3 ? txc_last_error().text : "usage: transfer_pqxx ENDPOINT CONNINFO") << '\n';
        return 2;
    }
    int status = 1;
    try {
        database bank (argv[2]);
        transfer (client, bank);
        std::cout << "a transfer of 5: committed\n";
        status = 0;
    } catch (const txcoord::error &error) {
        std::cerr << error.what() << '\n';
        if (error.may_be_committed())
            std::cerr << error.gtrid << ": outcome unknown: do not repeat it, but ask txctl show\n";
    } catch (const std::exception &error) {
        std::cerr << error.what() << '\n';
    }
    txc_client_destroy (&client);
    return status;
}
