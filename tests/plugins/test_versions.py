# SPDX-License-Identifier: Apache-2.0
"""The plugins with other servers than the system's, and with MySQL's own client library.  All come from conda-forge."""
import os

import pytest

from paths import TOP
from programs import from_conda, newest_from_conda, run, run_tests

pytestmark = [pytest.mark.environment, pytest.mark.timeout(2700)]

NEWEST = pytest.param("newest", marks=pytest.mark.hunt(minutes=8, only=True))


def prefix_of(package, version):
    return newest_from_conda(package) if version == "newest" else from_conda(f"{package}={version}")


def kill_at_random(agent, server, **variables):
    run_tests("system/protocol/crashes/test_crash_points.py", "-k", f"mixed and ({agent}-SIG or {server}-SIG)",
              **variables)


@pytest.mark.parametrize("version", ["16", "17", "18", NEWEST])
def test_postgresql(version):
    variables = {"TXC_PG_BIN": f"{prefix_of('postgresql', version)}/bin"}
    # The rights of an administrator who is no superuser differ between the versions.
    run_tests("plugins/pgsql", "system/operations/setup/test_setup.py", "system/operations/setup/test_rights.py",
              **variables)
    kill_at_random("agent_pg", "postgres", **variables)


@pytest.mark.xdist_group("versions_of_mysql")
@pytest.mark.parametrize("version", ["8.4", "9", NEWEST])
def test_mysql(version):
    variables = {"TXC_MYSQLD": f"{prefix_of('mysql-server', version)}/bin/mysqld"}
    run_tests("plugins/mysql", "system/operations/setup/test_setup.py", "system/operations/setup/test_rights.py",
              "system/clients/enlist/test_borrowed_connections.py", "system/operations/security/test_forgery.py",
              "system/operations/security/test_untrusted.py", **variables)
    kill_at_random("agent_my", "mariadb", **variables)


def test_every_client_with_mysql():
    # MySQL flushes its log in a thread of its own, so its fsyncs do not belong to single commits.
    # This test runs beside others, so it leaves out those that need a free processor.
    run_tests("system/clients/connections", "-k", "not test_fsyncs and not timing",
              TXC_MYSQLD=f"{from_conda('mysql-server=8.4')}/bin/mysqld")


def test_the_client_library_of_mysql(tmp_path):
    mysql = from_conda("mysql-devel=8.4", "mysql-server=8.4")
    run(f"{TOP}/configure", "--enable-werror", "--without-java", "CFLAGS=-O0", f"MYSQL_CFLAGS=-I{mysql}/include/mysql",
        f"MYSQL_LIBS=-L{mysql}/lib -lmysqlclient -Wl,-rpath,{mysql}/lib", cwd=tmp_path)
    for target in "all", "tests/plugins/contract/rm_contract":
        run("make", f"-j{os.cpu_count()}", target, cwd=tmp_path)
    assert "libmysqlclient" in run("readelf", "-d", tmp_path / "plugins/mysql/.libs/txc_rm_mysql.so")
    for server in "", f"{mysql}/bin/mysqld":
        run_tests("plugins/contract/test_contract.py::test_mysql", TXC_BUILD=str(tmp_path), TXC_MYSQLD=server)
