# SPDX-License-Identifier: Apache-2.0
"""The table of the scanners says what PostgreSQL really does."""
import contextlib

import psycopg2
import pytest

from texts import ENDS

pytestmark = pytest.mark.slow


def ends_the_transaction(cluster, text):
    with contextlib.closing(psycopg2.connect(cluster.postgres.conninfo())) as connection:
        connection.autocommit = True
        cursor = connection.cursor()
        cursor.execute("BEGIN; SAVEPOINT first")
        with contextlib.suppress(psycopg2.Error):
            cursor.execute(text)
        try:
            cursor.execute("ROLLBACK TO first")
        except psycopg2.Error:
            return True
        finally:
            cursor.execute("ROLLBACK")
            if cluster.postgres.prepared():
                cursor.execute("ROLLBACK PREPARED 'text'")
        return False


def test_the_server_agrees_with_the_table(cluster):
    assert [text for text, end in ENDS if ends_the_transaction(cluster, text) != bool(end)] == []
