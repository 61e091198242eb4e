# SPDX-License-Identifier: Apache-2.0
"""Runs the adapters' tests with other versions of the frameworks and drivers than the pinned ones."""
import pytest

import venvs
from programs import run_tests

pytestmark = [pytest.mark.environment, pytest.mark.timeout(2700)]

NEWEST = ["aiomysql", "asyncpg", "django", "djangorestframework", "fastapi", "httpx", "mysqlclient", "psycopg",
          "psycopg-pool", "psycopg2-binary", "pymysql", "sqlalchemy", "uvicorn"]


@pytest.mark.parametrize("packages", [
    pytest.param(["sqlalchemy==2.0.59"], id="sqlalchemy_2.0"),
    pytest.param(NEWEST, id="newest", marks=pytest.mark.hunt(minutes=5, only=True))])
def test_the_frameworks(packages, tmp_path):
    run_tests("system/clients/python/test_frameworks.py", "system/clients/python/test_python_branches.py",
              "system/clients/python/test_async_sessions.py", "system/clients/propagation/test_propagation.py",
              "-m", "not environment", PYTHON=str(venvs.extend(tmp_path, *packages)))
