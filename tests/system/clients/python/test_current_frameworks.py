# SPDX-License-Identifier: Apache-2.0
"""Runs the adapters' tests with the newest frameworks and drivers of PyPI, and with SQLAlchemy 2.0."""
import pytest

from programs import from_conda, run, run_tests

pytestmark = [pytest.mark.long, pytest.mark.frameworks, pytest.mark.timeout(2700)]

PACKAGES = """aiomysql asyncpg django>=6 djangorestframework fastapi greenlet httpx mysqlclient protobuf psycopg
psycopg-pool psycopg2-binary pymysql pytest pytest-timeout pyzmq uvicorn""".split()


@pytest.mark.parametrize("sqlalchemy", ["sqlalchemy>=2.1", "sqlalchemy==2.0.*"])
def test_the_frameworks(sqlalchemy, tmp_path):
    run(f"{from_conda('python=3.13')}/bin/python", "-m", "venv", tmp_path)  # Debian's is too old for Django.
    run(f"{tmp_path}/bin/pip", "install", "--quiet", "--no-compile", sqlalchemy, *PACKAGES)
    run_tests("system/clients/python/test_frameworks.py", "system/clients/calls/test_calls.py",
              PYTHON=f"{tmp_path}/bin/python")
