/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_codes.h - the results and errors of txcoord, with their texts.
 *
 * 0 is success.  A positive value is an outcome of a transaction other than
 * "committed".  A negative value is an error.  The numbers are part of the
 * protocol and of the ABI: add new codes at the end, and never change a number.
 */
#ifndef BASE_TXC_CODES_H
#define BASE_TXC_CODES_H

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

/* clang-format off */
#define TXC_CODE_MAP(X)                                                                              \
    X (TXC_OK, 0, "success")                                                                         \
    X (TXC_ROLLED_BACK, 1, "the transaction was rolled back")                                        \
    X (TXC_MIXED, 2, "mixed outcome: some branches are committed, and some are rolled back")         \
    X (TXC_HAZARD, 3, "hazard: at least one branch may not have ended as decided")                   \
    X (TXC_UNKNOWN, 4, "the outcome is not known yet: ask again with txc_client_outcome")            \
    X (TXC_PENDING, 5, "the operation is still running")                                             \
    X (TXC_FORGOTTEN, 6, "the outcome is no longer kept")                                            \
    X (TXC_EINVAL, -1, "an argument is not valid")                                                   \
    X (TXC_ENOMEM, -2, "out of memory")                                                              \
    X (TXC_ETIMEDOUT, -3, "the time-out passed")                                                     \
    X (TXC_ECONN, -4, "no connection to the peer")                                                   \
    X (TXC_ENOTA, -5, "no such branch or transaction (XAER_NOTA)")                                   \
    X (TXC_EPROTO, -6, "the function cannot be called in this state (XAER_PROTO)")                   \
    X (TXC_EOVERLOAD, -7, "overloaded")                                                              \
    X (TXC_ELIMIT, -8, "a limit was reached")                                                        \
    X (TXC_ERM, -9, "the resource manager refused the statement")                                    \
    X (TXC_EBRANCH, -10, "the branch can only be rolled back")                                       \
    X (TXC_ENORM, -11, "no such resource manager")                                                   \
    X (TXC_ERMFAIL, -12, "the resource manager is not available (XAER_RMFAIL)")                      \
    X (TXC_ESESSION, -13, "the session was closed")                                                  \
    X (TXC_ECALL, -14, "a called service has failed, or its receipt is missing")                     \
    X (TXC_EREFUSED, -15, "the statement is not allowed in a branch")                                \
    X (TXC_ENOSPACE, -16, "the log has no space left")                                               \
    X (TXC_ESTALE, -17, "the sender's epoch is too old")                                             \
    X (TXC_ENOTLEADER, -18, "this replica is not the leader")                                        \
    X (TXC_ECORRUPT, -19, "the data is damaged")                                                     \
    X (TXC_EIO, -20, "input/output error")                                                           \
    X (TXC_ELOCKED, -21, "another process uses it")                                                  \
    X (TXC_ECONFIG, -22, "the configuration is not valid")                                           \
    X (TXC_EFORKED, -23, "the object belongs to the parent process")                                 \
    X (TXC_EVERSION, -24, "the version is not supported")                                            \
    X (TXC_ECANCELED, -25, "canceled")                                                               \
    X (TXC_ELOGLOSS, -26, "the coordinator's log is older than what this agent has seen")            \
    X (TXC_ENOTREADY, -27, "not ready yet: try again later")                                         \
    X (TXC_EFOREIGN, -28, "the branch or transaction belongs to another cluster")                    \
    X (TXC_ECOUNT, -29, "a statement of the branch was lost")                                        \
    X (TXC_EPERM, -30, "permission denied")                                                          \
    X (TXC_EMODE, -31, "this commit protocol is not supported here")                                 \
    X (TXC_ENOENTRY, -32, "no such entry")                                                             \
    X (TXC_ECONFLICT, -33, "the entry does not have the expected version")                            \
    X (TXC_ELOST, -34, "the lock is no longer held")                                             \
    X (TXC_EROWS, -35, "a statement had another number of rows than expected")                       \
    X (TXC_ENULL, -36, "the value is NULL")                                                          \
    X (TXC_ETYPE, -37, "the value does not fit the type")                                            \
    X (TXC_EDOWN, -38, "the resource manager is down")
/* clang-format on */

#define TXC_CODE_ENUM(name, value, text) name = (value),
typedef enum txc_code { TXC_CODE_MAP (TXC_CODE_ENUM) TXC_CODE_LAST_ = -1000 } txc_code_t;
#undef TXC_CODE_ENUM

/* Returns the text of a code, never NULL.  The string is static.  Any thread. */
const char *txc_strerror (int code);

/* Returns the name of a code, for example "TXC_ETIMEDOUT", never NULL.  The string is static.  Any thread. */
const char *txc_code_name (int code);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
