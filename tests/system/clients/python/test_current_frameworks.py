# SPDX-License-Identifier: Apache-2.0
"""Runs the adapters' tests with the newest frameworks and drivers of conda-forge, and with SQLAlchemy 2.0."""
import pytest

from programs import from_conda, run_tests

pytestmark = [pytest.mark.long, pytest.mark.frameworks, pytest.mark.timeout(2700)]


@pytest.mark.parametrize("sqlalchemy", ["sqlalchemy>=2.1", "sqlalchemy=2.0"])
def test_the_frameworks(sqlalchemy):
    # The client library of MySQL 9 cannot log in to MariaDB: it lacks mysql_native_password.
    prefix = from_conda(sqlalchemy, "python", "django>=6", sqlalchemy, "greenlet", "psycopg", "psycopg-pool",
                        "psycopg2", "pymysql", "mysqlclient", "mysql-libs<9", "pytest", "pytest-timeout",
                        "djangorestframework", "fastapi", "httpx", "uvicorn", "pyzmq", "protobuf", "aiomysql",
                        "asyncpg")
    run_tests("system/clients/python/test_frameworks.py", "system/clients/calls/test_calls.py",
              PYTHON=f"{prefix}/bin/python")
