# SPDX-License-Identifier: Apache-2.0
"""Registers hooks with the transaction around the caller, for code that has no variable for it."""
from .block import entered_blocks
from .client import begun_transactions
from .codes import Code
from .context import scope, session_in_use
from .errors import Error
from .hooks import Hook
from .served import ServedCall
from .transaction import Transaction, is_open


def _present_transaction() -> Transaction:
    if isinstance(call := scope.get(), ServedCall):
        return call.part
    if begun := list(filter(is_open, begun_transactions())):
        return begun[-1]
    if blocks := entered_blocks.get():
        return blocks[-1].tx

    noted = session_in_use.get()
    if noted and (transaction := noted()) is not None and transaction is transaction.session.get_transaction():
        tx: Transaction = transaction.session.global_transaction()
        return tx
    raise Error(Code.EPROTO, "a hook was registered outside of a transaction, or in another thread: register it in a "
                "block or in the function of run, or call the method of the transaction or the session")


def after_commit[Function: Hook](function: Function) -> Function:
    """As Transaction.after_commit, for the innermost transaction, the session in use, or the request that is served."""
    return _present_transaction().after_commit(function)


def after_rollback[Function: Hook](function: Function) -> Function:
    """The same for Transaction.after_rollback."""
    return _present_transaction().after_rollback(function)
