# SPDX-License-Identifier: Apache-2.0
"""A test runner for Django: TEST_RUNNER = "txcoord.django_runner.Runner"."""
from __future__ import annotations

import contextlib
import sys
from typing import Any
from urllib.parse import quote, urlencode

from django.conf import settings  # type: ignore
from django.core.exceptions import ImproperlyConfigured  # type: ignore
from django.db import connections  # type: ignore
from django.test import override_settings  # type: ignore
from django.test.runner import DiscoverRunner  # type: ignore

from .django import client
from .testing import cluster

__all__ = ["Runner"]


class Runner(DiscoverRunner):  # type: ignore[misc]
    """Runs txcoord on the test databases of settings.TXCOORD_DATABASES, and lets txcoord.django.client use it."""

    def __init__(self, *arguments: Any, parallel: int = 0, **options: Any) -> None:
        if parallel > 1:
            print("txcoord serves one copy of the test databases, so the tests run in one process.", file=sys.stderr)
        super().__init__(*arguments, **options)
        self._txcoord = contextlib.ExitStack()

    def setup_databases(self, **options: Any) -> Any:
        if not hasattr(settings, "TXCOORD_DATABASES"):
            raise ImproperlyConfigured('set TXCOORD_DATABASES to the name in txcoord of each alias: '
                                       '{"default": "shop"}')
        created = super().setup_databases(**options)
        try:
            # An alias that no test uses has no test database, and still leads to the real one.
            urls = {settings.TXCOORD_DATABASES[connection.alias]: _url(connection) for connection, _, _ in created
                    if connection.alias in settings.TXCOORD_DATABASES}
            endpoint = self._txcoord.enter_context(cluster(urls)) if urls else None
        except BaseException:
            super().teardown_databases(created)
            raise
        self._txcoord.enter_context(override_settings(TXCOORD_ENDPOINT=endpoint))
        return created

    def teardown_databases(self, old_config: Any, **options: Any) -> None:
        """The agent must stop first, because PostgreSQL does not drop a database that has sessions."""
        try:
            with self._txcoord:
                client.close()
                connections.close_all()
        finally:
            super().teardown_databases(old_config, **options)


def _url(connection: Any) -> str:
    given = connection.settings_dict
    for option in {"service", "read_default_file", "read_default_group"} & given["OPTIONS"].keys():
        raise ImproperlyConfigured(f"txcoord cannot follow the option {option} of '{connection.alias}': set HOST, "
                                   "PORT and USER")
    host, port, is_postgresql = given["HOST"], given["PORT"], connection.vendor == "postgresql"
    login = quote(given["USER"], safe="") + (f":{quote(given['PASSWORD'], safe='')}" if given["PASSWORD"] else "")
    server = ""
    if is_postgresql:
        options = {key: value for key, value in given["OPTIONS"].items()
                   if key.startswith(("ssl", "host", "port", "passfile"))}
        parameters = {"host": host, "port": port, **options}
    elif host.startswith("/") or host in ("", "localhost"):  # MySQL's driver takes localhost for the Unix socket.
        parameters = {"unix_socket": host if host.startswith("/") else given["OPTIONS"].get("unix_socket")}
    else:
        server, parameters = f"[{host}]:{port or 3306}" if ":" in host else f"{host}:{port or 3306}", {}
    query = urlencode({key: value for key, value in parameters.items() if value}, quote_via=quote)
    return f"{connection.vendor}://{login}@{server}/{quote(given['NAME'], safe='')}?{query}".rstrip("?")
