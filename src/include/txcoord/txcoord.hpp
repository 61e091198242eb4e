// SPDX-License-Identifier: Apache-2.0
// txcoord.hpp - transactions for C++11 and later, on top of the C API.  doc/guide/c.md explains them.
#ifndef TXCOORD_HPP
#define TXCOORD_HPP

#include <exception>
#include <memory>
#include <stdexcept>
#include <string>
#include <type_traits>

#include <txcoord/txcoord.h>

namespace txcoord {

/// The failure of a call of the C API.
class error : public std::runtime_error {
  public:
    error (int result, const txc_error_info_t &info)
        : std::runtime_error (std::string (txc_code_name (result)) + ": " + info.text), code (result),
          gtrid (info.gtrid), sqlstate (info.sqlstate)
    {
    }

    /// True if the work, or a part of it, may be committed.  Do not run it again then.
    bool may_be_committed() const noexcept
    {
        return code >= TXC_OK && code != TXC_ROLLED_BACK;
    }

    int code; ///< what the call has returned
    std::string gtrid, sqlstate;
};

/// Throws the transaction's error, unless the result of a call on it is TXC_OK.
inline void check (txc_tx_t *tx, int result)
{
    if (result != TXC_OK)
        throw error (result, txc_tx_error (tx));
}

/// Owns a transaction, and rolls it back unless it was committed.  Declare it after its connections, so that
/// it ends first.  Only one thread at a time may use it.  It can be moved.
class transaction {
  public:
    /// Begins as txc_tx_begin does, or throws.  The option nonblocking must be off.
    explicit transaction (txc_client_t *client, const txc_tx_options_t &options = txc_tx_options_t())
        : handle (txc_tx_begin (client, &options))
    {
        if (!handle)
            throw error (txc_last_error().code, txc_last_error());
    }

    /// Lends the handle to a call of the C API.
    operator txc_tx_t *() const noexcept
    {
        return handle.get();
    }

    /// Throws unless the transaction is committed in all its databases.
    void commit()
    {
        check (*this, txc_tx_commit (*this));
    }

    /// Unlike the destructor, this throws if the program's own SQL may have committed a part.
    void rollback()
    {
        check (*this, txc_tx_rollback (*this));
    }

  private:
    struct destroy {
        void operator() (txc_tx_t *tx) const noexcept
        {
            txc_tx_destroy (&tx);
        }
    };
    std::unique_ptr<txc_tx_t, destroy> handle;
};

/// Calls work (txc_tx_t *) and commits, with the retries of txc_run.  The work gives up by an exception,
/// which is thrown again if the last try is rolled back.  Every other failure is an `error`.  Any thread.
template <class Work> void run (txc_client_t *client, const txc_tx_options_t &options, Work &&work)
{
    std::exception_ptr thrown;
    auto attempt = [&] (txc_tx_t *tx) -> int {
        static_assert (std::is_void<decltype (work (tx))>::value, "the work must throw, and return no code");
        thrown = nullptr;
        try {
            work (tx);
            return TXC_OK;
        } catch (...) {
            thrown = std::current_exception();
            return TXC_ECANCELED;
        }
    };
    auto call = [] (txc_tx_t *tx, void *arg) { return (*static_cast<decltype (attempt) *> (arg)) (tx); };
    int outcome = txc_run (client, &options, call, &attempt);
    if (thrown && outcome == TXC_ROLLED_BACK)
        std::rethrow_exception (thrown);
    if (outcome != TXC_OK)
        throw error (outcome, txc_run_report()->error);
}

} // namespace txcoord

#endif
