# SPDX-License-Identifier: Apache-2.0
"""Access to the steps that the Python package runs on enlisted connections, and to the callbacks that only C uses."""
import contextlib
import ctypes
from ctypes import CFUNCTYPE, POINTER, c_char_p, c_int, c_void_p
from unittest import mock

import psycopg2.extensions

from txcoord import native, transaction

RunFunction = CFUNCTYPE(None, c_void_p, c_char_p, POINTER(native.SqlReply))
CallFunction = CFUNCTYPE(None, c_void_p, POINTER(native.Step))


class EnlistDriver(ctypes.Structure):
    """txc_enlist_driver_t.  The object must live as long as the transaction."""

    _fields_ = [("dialect", c_int), ("run", RunFunction), ("send", c_void_p), ("receive", c_void_p),
                ("socket", c_void_p),
                ("begun", c_void_p), ("release", c_void_p), ("several", c_int), ("session", c_void_p),
                ("call", CallFunction), ("in_transaction", c_void_p)]

    def enlist(self, handle, rm):
        code = native.lib.txc_tx_enlist_cb_sized(ctypes.cast(handle, c_void_p), rm.encode(), ctypes.byref(self), None,
                                                 ctypes.c_size_t(ctypes.sizeof(self)))
        assert code == 0, f"txc_tx_enlist_cb: {code}"


def before_step(text, action):
    """Returns a patch that calls action once, before the first list of steps in which a statement contains the text."""
    def run(steps):
        if actions and any(text.encode() in sql for _, step in steps for sql in step.sqls[:step.n_sqls]):
            actions.pop()()
        run_steps(steps)

    run_steps, actions = transaction.run_steps, [action]
    return mock.patch.object(transaction, "run_steps", run)


def run_unseen(connection, sql):
    """Runs SQL on a connection of psycopg2 or psycopg where the package cannot see it, and ignores its error."""
    if hasattr(connection, "pgconn"):
        connection.pgconn.exec_(sql.encode())
        return
    with contextlib.suppress(psycopg2.Error):
        psycopg2.extensions.cursor(connection).execute(sql)


def commit_unseen(connection):
    """Commits an enlisted branch of PostgreSQL, past the refusals of both the package and the server."""
    run_unseen(connection, "CLOSE ALL; COMMIT")
