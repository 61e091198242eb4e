# SPDX-License-Identifier: Apache-2.0
"""Users' own tests: txcoord dev --temporary, the fixtures for pytest, and the runner for Django leave nothing behind.

test_shops.py runs this module again, with TXC_USERS_PYTHON set to a Python into which pip has installed
txcoord.
"""
import os
import subprocess
import sys

import pytest

import ecosystem
from databases import set_up
from dev import PASSWORD, two_servers
from paths import TOP
from processes import poll

INSTALLED = os.environ.get("TXC_USERS_PYTHON")

FIXTURE_USER = """
def test_a_commit(txcoord_client):
    with txcoord_client.begin() as tx:
        for name in "shop", "billing":
            tx.execute(name, "UPDATE counter SET n = n + 1")
"""

# The process dies with both branches prepared.
KILLED = """
import os, signal, sys, sqlalchemy, txcoord.testing, txcoord.transaction
run = txcoord.transaction.run_steps
def run_or_die(steps):
    if any(step.sqls[0].startswith(b"COMMIT PREPARED") for _, step in steps):
        os.killpg(0, signal.SIGKILL)
    run(steps)
txcoord.transaction.run_steps = run_or_die
urls = {"shop": sys.argv[1], "billing": sys.argv[2].replace("mysql", "mysql+pymysql", 1)}
with txcoord.testing.cluster(urls) as endpoint, txcoord.Client(endpoint) as client, client.begin() as tx:
    connections = {name: sqlalchemy.create_engine(url).connect() for name, url in urls.items()}
    for name, connection in connections.items():
        tx.enlist(name, connection)
        connection.execute(sqlalchemy.text("UPDATE counter SET n = n + 1"))
"""

DJANGO_TESTS = """
import txcoord
from django.conf import settings
from django.contrib.sites.models import Site
from django.db import transaction
from django.test import TestCase, TransactionTestCase
from txcoord.django import atomic, client

@atomic(client, settings.TXCOORD_DATABASES)
def create(name, then=lambda: None):
    for alias in settings.TXCOORD_DATABASES:
        Site.objects.using(alias).create(domain=name, name="test")
    then()

class Cases:
    databases = "__all__"

    def test_both_or_neither(self):
        block = atomic(client, settings.TXCOORD_DATABASES)
        with block, block:
            create("kept", lambda: create("inner"))
        self.assertRaises(ZeroDivisionError, create, "raised", lambda: 1 / 0)
        self.assertRaises(txcoord.RolledBack, create, "marked", lambda: transaction.set_rollback(True))
        with transaction.atomic():
            self.assertRaises(transaction.TransactionManagementError, create, "refused")
        for alias in settings.TXCOORD_DATABASES:
            self.assertEqual([site.domain for site in Site.objects.using(alias).filter(name="test")], ["inner", "kept"])

    test_again = test_both_or_neither

class Committing(Cases, TransactionTestCase):
    pass

class RollingBack(Cases, TestCase):
    pass
"""


@pytest.fixture(scope="module")
def servers():
    with two_servers() as servers:
        for run in servers.pg, servers.my:
            run("CREATE TABLE counter (n int); INSERT INTO counter VALUES (0)")
        yield servers


@pytest.fixture
def python(servers, tmp_path):
    """Runs the user's Python.  After the test, the servers and the temporary directory must be as before."""
    temporary = tmp_path / "temporary"
    temporary.mkdir()
    from_tree = {"PYTHONPATH": f"{TOP}/clients/python", "PYTEST_PLUGINS": "txcoord.pytest_plugin",
                 "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
                 "PATH": f"{os.environ['TXC_BUILD']}/src/txcoord-dev:{os.environ['PATH']}"}
    variables = (ecosystem.environment() if INSTALLED else os.environ | from_tree) | {"TMPDIR": str(temporary)}
    for run in servers.pg, servers.my:
        run("UPDATE counter SET n = 0")
    before = servers.inventory()

    def run_python(*arguments, status=0):
        done = subprocess.run([INSTALLED or sys.executable, *arguments], cwd=tmp_path, env=variables, text=True,
                              check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True)
        assert done.returncode == status, done.stdout
        poll(lambda: not any(temporary.iterdir()), 120, "the directory of txcoord dev is gone")
        return done.stdout

    yield run_python
    assert servers.inventory() == before


def counters(servers):
    return [int(run("SELECT n FROM counter")) for run in (servers.pg, servers.my)]


def run_pytest(python, tmp_path, shop, billing, **options):
    (tmp_path / "test_user.py").write_text(FIXTURE_USER)
    (tmp_path / "pytest.ini").write_text(f"[pytest]\ntxcoord_databases = shop={shop} billing={billing}\n")
    return python("-m", "pytest", "test_user.py", **options)


def test_the_fixture_for_pytest(servers, python, tmp_path):
    # The setup and the removal must both follow PGPORT.
    without_port = servers.pg_url.replace(f":{servers.pg_port}/", "/")
    assert "1 passed" in run_pytest(python, tmp_path, without_port, servers.my_url)
    assert counters(servers) == [1, 1]


def test_a_wrong_url_is_reported(servers, python, tmp_path):
    assert "Unknown database" in run_pytest(python, tmp_path, servers.pg_url, servers.my_url + "_missing", status=1)


@pytest.mark.parametrize("url", ["pg_url", "my_url"])
def test_the_setup_of_another_cluster_is_left_alone(servers, python, tmp_path, url):
    set_up(getattr(servers, url))
    before = servers.inventory()
    assert "already set up" in run_pytest(python, tmp_path, servers.pg_url, servers.my_url, status=1)
    assert servers.inventory() == before
    set_up(getattr(servers, url), "--remove", "--force")


def test_a_killed_run_is_finished_and_removed(servers, python):
    python("-c", KILLED, servers.pg_url, servers.my_url, status=-9)
    assert counters(servers) == [1, 1]


@pytest.fixture
def django_project(servers, tmp_path):
    def database(engine, name, user, port):
        return {"ENGINE": f"django.db.backends.{engine}", "NAME": name, "USER": user, "PASSWORD": PASSWORD,
                "HOST": "127.0.0.1", "PORT": port}

    settings = {"SECRET_KEY": "none", "INSTALLED_APPS": ["django.contrib.sites"],
                "TEST_RUNNER": "txcoord.django_runner.Runner",
                "DATABASES": {"default": database("postgresql", "shop", "postgres", servers.pg_port),
                              "other": database("mysql", "billing", "admin", servers.my_port)},
                "TXCOORD_ENDPOINT": "ipc:///production", "TXCOORD_DATABASES": {"default": "shop", "other": "billing"}}
    (tmp_path / "settings.py").write_text("".join(f"{name} = {value!r}\n" for name, value in settings.items()))
    (tmp_path / "test_sites.py").write_text(DJANGO_TESTS)


def test_the_fixture_with_pytest_django(django_project, python):
    plugin = [] if INSTALLED else ["-p", "pytest_django.plugin"]
    assert "4 passed" in python("-m", "pytest", *plugin, "--ds=settings", "-o", "usefixtures=txcoord_endpoint")


@pytest.mark.slow
def test_the_runner_for_django(django_project, python):
    for options in ["--keepdb"], ["--keepdb", "--parallel=2"], []:
        assert "Ran 4 tests" in python("-m", "django", "test", "--settings=settings", "--noinput", *options)
