# SPDX-License-Identifier: Apache-2.0
"""What all tests share.  Run them with tests/run, from the build directory or with --build=DIRECTORY.

A module starts its daemons and databases in a fixture, with Cluster of tests/lib/cluster.py:
system/protocol/transactions/test_one_phase.py shares one cluster, and test_early_prepare.py beside it has one for each
test. The file name of each module must be unique.

pytest.ini lists the markers with which a test tells contrib/check when and how to run it.
"""
import collections
import os
import random
import shutil
import signal
import tempfile
import unittest.mock

import pytest

import leftovers
from cluster import Cluster
from databases import MariaDb
from group import Group
from matrix import Banks

pytest_plugins = ["journal"]

DEFAULT_SEED = 1
# With the shipped 300 ms, a busy machine elects leaders that no test has planned.
PATIENT_ELECTION = "2s"
# By default a sanitizer ends its program with the exit status 1, which many tests expect for other reasons.
# A smaller quarantine for freed memory saves a quarter of the time.
SANITIZER_OPTIONS = {"ASAN_OPTIONS": "abort_on_error=1:quarantine_size_mb=32",
                     "UBSAN_OPTIONS": "abort_on_error=1:print_stacktrace=1"}

pytest.register_assert_rewrite("examples")
os.environ["PYTHONDONTWRITEBYTECODE"] = "1"

# A cluster with the usual sizes writes 100 MB before its first transaction.  These sizes change no rule of durability.
MariaDb.buffer_pool, MariaDb.redo_log = "32M", "8M"
Group.log_settings = "    segment_size = 1M\n    max_segments = 1000"


def pytest_addoption(parser):
    parser.addoption("--build", default=os.environ.get("TXC_BUILD", "."), type=os.path.abspath,
                     help="the build directory")
    parser.addoption("--asan-build", type=os.path.abspath,
                     help="the build directory for the modules with the marker asan (default: --build)")
    parser.addoption("--rounds", type=int, help="how often a test with random faults repeats them")
    parser.addoption("--seed", type=int, default=DEFAULT_SEED, help="of the random faults")
    parser.addoption("--fail-skipped", action="store_true", help="count a skipped test as a failure")
    parser.addoption("--rates", action="store_true", help="measure how much each attack slows transactions down")
    parser.addoption("--keep", action="store_true", help="keep the directories of the clusters with random faults")


def pytest_configure(config):
    if config.getoption("rounds") is not None and config.getoption("rounds") < 1:
        raise pytest.UsageError("--rounds must be at least 1")

    # The workers of xdist inherit this directory, in which databases.py keeps the initial data of each kind of server.
    if "TXC_TEMPLATES" not in os.environ:
        templates = os.environ["TXC_TEMPLATES"] = tempfile.mkdtemp(prefix="txc-templates.")
        config.add_cleanup(lambda: shutil.rmtree(templates, ignore_errors=True))

    # pytest tears its fixtures down after a KeyboardInterrupt, so no daemon or database stays behind.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    # nohup and background jobs ignore signals, and a child would inherit that.  It does not inherit an empty handler.
    for number in (signal.SIGHUP, signal.SIGQUIT):
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, lambda *_: None)


def pytest_report_header(config):
    return f"random faults: --seed {config.getoption('seed')}"


def pytest_collection(session):
    """Enters the build directory before the modules are imported, because importing txcoord loads its library."""
    os.chdir(session.config.getoption("build"))
    if not os.path.exists("src/txcoord/txcoord"):
        raise pytest.UsageError(f"{os.getcwd()} has no build of txcoord: run the tests there, "
                                "or give --build=DIRECTORY")
    os.environ["TXC_BUILD"] = os.getcwd()
    os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.3"))


# --- reports


def pytest_terminal_summary(terminalreporter):
    """Prints what tests have given to record_property: each "line", and a table that sums each "cell".

    A cell is a row, a column and a number.
    """
    cells = collections.Counter()
    for report in terminalreporter.getreports("passed") + terminalreporter.getreports("failed"):
        for name, value in getattr(report, "user_properties", ()):
            if name == "line":
                terminalreporter.write_line(value)
            elif name == "cell":
                cells[value[0], value[1]] += value[2]
    if not cells:
        return
    rows, columns = (sorted(set(names)) for names in zip(*cells))
    width = max(map(len, rows))
    terminalreporter.write_line(" ".join([" " * width, *columns]))
    for row in rows:
        numbers = [str(cells.get((row, column), "-")).rjust(len(column)) for column in columns]
        terminalreporter.write_line(" ".join([row.ljust(width), *numbers]))


def fail_if_skipped(config, report):
    if report.skipped and config.getoption("fail_skipped"):
        report.outcome, report.longrepr = "failed", f"--fail-skipped: {report.longrepr}"


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report(collector):
    fail_if_skipped(collector.config, (yield).get_result())


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """Adds the last lines of each daemon's log to the report of a failure."""
    report = (yield).get_result()
    fail_if_skipped(item.config, report)
    if report.failed:
        logs = Cluster.last_logs + [log for cluster in Cluster.entered for log in cluster.logs()]
        report.sections += [(f"the end of {name}", text) for name, text in logs]
    Cluster.last_logs = []


# --- fixtures


@pytest.fixture(scope="module", autouse=True)
def module_environment(request):
    """Runs a module in its build directory.  The next module gets none of its variables and signal handlers."""
    build = request.config.getoption("build")
    if request.node.get_closest_marker("asan"):
        build = request.config.getoption("asan_build") or build
    Group.election = None if request.node.get_closest_marker("timing") else PATIENT_ELECTION
    Cluster.parent = "/var/tmp" if request.node.get_closest_marker("disk") else None  # The default can be in memory.
    handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGUSR1)}
    with unittest.mock.patch.dict(os.environ, SANITIZER_OPTIONS, TXC_BUILD=build):
        os.chdir(build)
        yield
        os.chdir(request.config.getoption("build"))
    for number, handler in handlers.items():
        signal.signal(number, handler)


@pytest.fixture(autouse=True)
def no_leftovers(request):
    """Checks the clusters that outlive the test."""
    yield
    if request.node.get_closest_marker("story"):
        return
    for cluster in Cluster.entered:
        if request.node.get_closest_marker("damages"):
            leftovers.acknowledge_damage(cluster)
        if found := leftovers.find_new(cluster):
            pytest.fail(f"this test leaves something to later ones: {', '.join(found)}", pytrace=False)


@pytest.fixture(scope="module")
def banks(pytestconfig):
    """The cluster that the cells of a matrix share."""
    banks = Banks(keep=pytestconfig.getoption("keep"))
    yield banks
    banks.close()


@pytest.fixture
def rng(request, seed):
    """Random numbers that depend only on --seed and on the test's name."""
    return random.Random(f"{seed} {request.node.name}")


@pytest.fixture(scope="session")
def rounds(pytestconfig):
    """None without --rounds: each test has its own default."""
    return pytestconfig.getoption("rounds")


@pytest.fixture(scope="session")
def seed(pytestconfig):
    return pytestconfig.getoption("seed")


@pytest.fixture(scope="session")
def proto(tmp_path_factory):
    """The messages of src/wire/txcoord.proto, as a Python module."""
    from wire import messages_of  # Only the tests that speak the protocol need ZeroMQ's Python module.
    return messages_of(str(tmp_path_factory.mktemp("proto")))
