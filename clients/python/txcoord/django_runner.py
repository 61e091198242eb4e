# SPDX-License-Identifier: Apache-2.0
"""A test runner for Django: TEST_RUNNER = "txcoord.django_runner.Runner"."""
import contextlib
import sys
from typing import Any
from urllib.parse import quote, urlencode

from django.core.exceptions import ImproperlyConfigured  # type: ignore
from django.test.runner import DiscoverRunner  # type: ignore

from .django import configured_databases
from .testing import cluster

__all__ = ["Runner"]


class Runner(DiscoverRunner):  # type: ignore[misc]
    """Runs txcoord on the test databases of settings.TXCOORD_DATABASES, and lets txcoord.django.client use it.

    In a TestCase, a block of txcoord.django.atomic is a savepoint in each database.  It ignores `isolation`, and
    refuses no other connection, and a snapshot is refused.  The tests run in one process, also with --parallel.
    """

    def __init__(self, *arguments: Any, parallel: int = 0, **options: Any) -> None:
        if parallel > 1:
            print("txcoord serves one copy of the test databases, so the tests run in one process.", file=sys.stderr)
        super().__init__(*arguments, **options)
        self._txcoord = contextlib.ExitStack()

    def setup_databases(self, **options: Any) -> Any:
        names = configured_databases()
        created = super().setup_databases(**options)
        try:
            # An alias that no test uses has no test database, and still leads to the real one.
            urls = {names[one.alias]: url_of(one) for one, _, _ in created if one.alias in names}
            self._txcoord.enter_context(cluster(urls))
        except BaseException:
            super().teardown_databases(created)
            raise
        return created

    def teardown_databases(self, old_config: Any, **options: Any) -> None:
        """The agent must stop first, because PostgreSQL does not drop a database that has sessions."""
        try:
            self._txcoord.close()
        finally:
            super().teardown_databases(old_config, **options)


def url_of(connection: Any) -> str:
    """Returns the URL of an alias's database, as txcoord-dev(1) takes it."""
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
