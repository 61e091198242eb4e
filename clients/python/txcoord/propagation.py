# SPDX-License-Identifier: Apache-2.0
"""Calls of services, for any client of HTTP (doc/guide/services.md)."""
from collections.abc import Mapping
from typing import Any

from .block import entered_blocks, open_blocks
from .codes import Code
from .context import alone, is_alone, scope, session_in_use
from .errors import Error
from .served import ENDED, ServedCall
from .threads import carry_transactions
from .transaction import Transaction

__all__ = ["CALL_HEADER", "OPTIONAL_HEADER", "RECEIPT_HEADER", "TICKET_HEADER", "Call", "alone"]

TICKET_HEADER, RECEIPT_HEADER = "Txcoord-Ticket", "Txcoord-Receipt"
OPTIONAL_HEADER = "Txcoord-Optional"  # The transaction commits without a call that has this header, if the call fails.
CALL_HEADER = "Txcoord-Call"  # Requests with the same value repeat each other.

PRESENT: Any = object()  # stands for the transaction around the program's code


def owner_of_call(within: Any) -> Any:
    """Returns the transaction or the session that a call belongs to, or None if it is meant to have none."""
    if within is not PRESENT:
        return within
    if blocks := open_blocks():
        return blocks[-1].tx
    if isinstance(call := scope.get(), ServedCall):
        return call.refuse(ENDED) if call.has_ended else call.part

    noted, inherited = session_in_use.get(), entered_blocks.get()
    transaction = noted() if noted else None
    if transaction is not None and transaction is transaction.session.get_transaction():
        return transaction.session
    if inherited and inherited[-1].is_open:
        return inherited[-1].tx
    if noted or inherited:
        raise Error(Code.EPROTO, "the transaction that this call belongs to has ended: wait for the call before the "
                    "commit, or make it inside of a new session.begin(), or of txcoord.alone()")
    if not is_alone():
        raise Error(Code.EPROTO, "the call is outside of a transaction, or in another thread: make it inside of "
                    'session.begin(), or pass extensions={"txcoord": session}, with None for no transaction')
    return None


def transaction_of(within: Any) -> Transaction | None:
    """Returns the Transaction of a session, of an asynchronous transaction, or of PRESENT.  This can wait for the first
    connection to the coordinator."""
    owner = owner_of_call(within)
    owner = getattr(owner, "sync_session", getattr(owner, "blocking_transaction", owner))
    return owner if owner is None or isinstance(owner, Transaction) else owner.transaction_for_call()


class Call:
    """One request to a service that takes a transaction along.  It works with any client of HTTP:

        with Call("POST", url, body, within=session) as call:
            response = requests.post(url, data=body, headers=call.headers, allow_redirects=False)
            call.answered(response.status_code, response.headers)

    If the call fails, the transaction commits only after a later Call with the same name, or with the same method, URL
    and body, or if this one is optional.  The methods do not wait for the network.  One thread may use it at a time.
    """

    def __init__(self, method: str, url: str, body: bytes | None = b"", *, within: Any = PRESENT,
                 optional: bool | str = False, name: str | None = None, idempotency_key: str | None = None) -> None:
        """body: None if it is not known, so that only a name makes a repetition.  within: a transaction, a
        GlobalSession, or None for no ticket [the block around the call, the request that is being served, or the
        session in use].  optional, name, idempotency_key: the values of Txcoord-Optional, Txcoord-Call and
        Idempotency-Key.  Raises Error if the transaction is not known, or has ended."""
        tx = self._tx = transaction_of(within)
        self.ticket = "" if tx is None else tx.begin_request(method, url, body, name, str(optional), idempotency_key)
        self.headers = {TICKET_HEADER: self.ticket} if self.ticket else {}

    def __enter__(self) -> Call:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the call.  Without an answer, it has failed."""
        self.answered(0, {})

    def answered(self, status: int, headers: Mapping[str, str]) -> None:
        """Takes the response.  Raises Error if its status tells of success although the call has failed.  A status
        from 400 on raises nothing here, and the commit then tells the reason."""
        tx, self._tx = self._tx, None
        if tx is not None:
            tx.take_response(self.ticket, status, headers.get(RECEIPT_HEADER))


carry_transactions()
