# SPDX-License-Identifier: Apache-2.0
"""Fixtures for pytest, which loads this module by itself."""
from __future__ import annotations

from collections.abc import Iterator, Mapping

import pytest

from .client import Client
from .testing import cluster


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("txcoord_databases", "the test databases for txcoord, each as NAME=URL", type="args")


@pytest.fixture(scope="session")
def txcoord_databases(pytestconfig: pytest.Config) -> Mapping[str, str]:
    """The URL of each test database, by its name in txcoord.

    Override this fixture if the tests create the databases.
    """
    pairs = [entry.partition("=") for entry in pytestconfig.getini("txcoord_databases")]
    if not pairs or not all("://" in url for _, _, url in pairs):
        pytest.fail("set txcoord_databases in pytest's configuration, with NAME=URL for each database, "
                    "or define a fixture with that name", pytrace=False)
    return {name: url for name, _, url in pairs}


@pytest.fixture(scope="session")
def txcoord_endpoint(txcoord_databases: Mapping[str, str]) -> Iterator[str]:
    """The endpoint of a txcoord that serves the test databases.  It is also in the environment variable TXCOORD."""
    with cluster(txcoord_databases) as endpoint:
        yield endpoint


@pytest.fixture
def txcoord_client(txcoord_endpoint: str) -> Iterator[Client]:
    """A client of that txcoord."""
    with Client(txcoord_endpoint) as client:
        yield client
