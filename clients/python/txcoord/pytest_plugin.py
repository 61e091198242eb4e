# SPDX-License-Identifier: Apache-2.0
"""Fixtures for pytest, which loads this module by itself."""
from collections.abc import Iterator, Mapping

import pytest

from .client import Client
from .testing import cluster, uses_django

_real_names: dict[str, str] = {}  # of Django's databases, by their aliases


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("txcoord_databases", "the test databases for txcoord, each as NAME=URL", type="args")


def pytest_collection_finish() -> None:
    if uses_django():
        from django.conf import settings  # type: ignore
        _real_names.update((alias, given.get("NAME", "")) for alias, given in settings.DATABASES.items())


@pytest.fixture(scope="session")
def txcoord_databases(request: pytest.FixtureRequest) -> Mapping[str, str]:
    """The URL of each test database, by its name in txcoord.

    With pytest-django, the default is its test databases.  Override this fixture if other code creates them.
    """
    pairs = [entry.partition("=") for entry in request.config.getini("txcoord_databases")]
    if not pairs and _real_names:
        return _django_databases(request)
    if not pairs or not all("://" in url for _, _, url in pairs):
        pytest.fail("set txcoord_databases in pytest's configuration, with NAME=URL for each database, "
                    "or define a fixture with that name", pytrace=False)
    return {name: url for name, _, url in pairs}


def _django_databases(request: pytest.FixtureRequest) -> Mapping[str, str]:
    from django.db import connections  # type: ignore

    from .django import configured_databases
    from .django_runner import url_of

    request.getfixturevalue("django_db_setup")
    # An alias that no test uses has no test database, and still leads to the real one.
    return {name: url_of(connections[alias]) for alias, name in configured_databases().items()
            if connections[alias].settings_dict["NAME"] != _real_names[alias]}


@pytest.fixture(scope="session")
def txcoord_endpoint(txcoord_databases: Mapping[str, str]) -> Iterator[str]:
    """The endpoint of a txcoord that serves the test databases.  GlobalSession and Django use it by themselves."""
    with cluster(txcoord_databases) as endpoint:
        yield endpoint


@pytest.fixture
def txcoord_client(txcoord_endpoint: str) -> Iterator[Client]:
    """A client of that txcoord."""
    with Client(txcoord_endpoint) as client:
        yield client
