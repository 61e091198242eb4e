# SPDX-License-Identifier: Apache-2.0
"""A connection of psycopg2 that can be enlisted: psycopg2.connect(...,
connection_factory=txcoord.psycopg2.Connection)."""
from typing import Any

import psycopg2.extensions

from .psycopg2_cursors import watched

__all__ = ["Connection"]


class Connection(psycopg2.extensions.connection):
    """Works like psycopg2's own connection, but accepts attributes, as every subclass in Python does.

    While a connection is enlisted, txcoord replaces its commit and rollback, so that it notices each call of them.
    It also sees the statements of cursors that are older than the transaction.
    """

    def cursor(self, *arguments: Any, **more: Any) -> Any:
        return watched(super().cursor(*arguments, **more))
