# SPDX-License-Identifier: Apache-2.0
"""What all tests share.  Run them with tests/run, from the build directory or with --build=DIRECTORY.

A module starts its daemons and databases in a fixture, with Cluster of tests/lib/cluster.py:
system/protocol/transactions/test_one_phase.py shares one cluster, and test_early_prepare.py beside it has one for each
test. The file name of each module must be unique.

A new test is in the gate, unless it has the marker `computing`, or the file "nightly" names it.
"contrib/check full" runs every test without the marker `long`.  A long test must also have the marker of a suite with
--long in the file "suites", so that no test is left without a suite.
"""
import collections
import fnmatch
import os
import random
import re
import signal
import unittest.mock
from pathlib import Path

import pytest

import leftovers
from cluster import Cluster
from group import Group
from matrix import Banks

HERE = Path(__file__).parent
DURATIONS = HERE / "durations"
PROCESSOR_SECONDS = pytest.StashKey()  # of this process and its ended children, at the latest report
# With the shipped 300 ms, a busy machine elects leaders that no test has planned.
PATIENT_ELECTION = "2s"
# By default a sanitizer ends its program with the exit status 1, which many tests expect for other reasons.
# A smaller quarantine for freed memory saves a quarter of the time.
SANITIZER_OPTIONS = {"ASAN_OPTIONS": "abort_on_error=1:quarantine_size_mb=32",
                     "UBSAN_OPTIONS": "abort_on_error=1:print_stacktrace=1"}

pytest.register_assert_rewrite("examples")
os.environ["PYTHONDONTWRITEBYTECODE"] = "1"


def read_suites():
    """Returns the options of each suite, by the name of its marker."""
    rows = [line.split("|") for line in (HERE / "suites").read_text().splitlines() if line[:1].isalpha()]
    return {name.strip().replace("-", "_"): options.split() for name, _, options, _ in rows}


SUITES = read_suites()
LONG_SUITES = {name for name, options in SUITES.items() if "--long" in options}


def pytest_addoption(parser):
    seed = os.environ.setdefault("TXC_SEED", str(random.randrange(1 << 30)))  # The workers of xdist inherit it.
    parser.addoption("--build", default=os.environ.get("TXC_BUILD", "."), type=os.path.abspath,
                     help="the build directory")
    parser.addoption("--asan-build", type=os.path.abspath,
                     help="the build directory for the modules with the marker asan (default: --build)")
    parser.addoption("--rounds", type=int, help="how often a test with random faults repeats them")
    parser.addoption("--seed", type=int, default=seed, help="of the random faults")
    parser.addoption("--long", action="store_true", help="also run the tests with the marker long")
    parser.addoption("--fail-skipped", action="store_true", help="count a skipped test as a failure")
    parser.addoption("--rates", action="store_true", help="measure how much each attack slows transactions down")
    parser.addoption("--keep", action="store_true", help="keep the directories of the clusters with random faults")
    parser.addoption("--record-durations", action="store_true", help="update tests/durations, which orders the queue")


def pytest_configure(config):
    if config.getoption("rounds") is not None and config.getoption("rounds") < 1:
        raise pytest.UsageError("--rounds must be at least 1")
    for name in SUITES:
        config.addinivalue_line("markers", f"{name}: a suite of tests/suites")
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
    os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.2"))


# --- which tests run, and in which order


def read_durations():
    """Returns the elapsed seconds and the processor seconds of each group."""
    rows = [line.split() for line in DURATIONS.read_text().splitlines() if not line.startswith("#")]
    return {group: (int(elapsed), int(processor)) for elapsed, processor, group in rows}


def group_of(item):
    """The tests of one group share their servers, and so run in one worker of xdist, in their own order."""
    if not item.get_closest_marker("xdist_group"):
        item.add_marker(pytest.mark.xdist_group(item.path.stem))
    return item.get_closest_marker("xdist_group").args[0]


def mark_nightly(config, items):
    """Marks the tests that the file "nightly" names.  If all tests are collected, each of its patterns must match."""
    lines = [line for line in (HERE / "nightly").read_text().splitlines() if line and not line.startswith("#")]
    by_name = {f"{item.path.stem}::{item.name}".replace("[", "/").replace("]", ""): item for item in items}
    nightly = set()
    for line in lines:
        names = set(fnmatch.filter(by_name, line.removeprefix("!")))
        if not names and config.args == [str(HERE)] and not config.getoption("ignore"):
            raise pytest.UsageError(f"tests/nightly: no test matches {line}")
        nightly = nightly - names if line.startswith("!") else nightly | names
    for name in nightly:
        by_name[name].add_marker("nightly")


@pytest.hookimpl(tryfirst=True)  # Both -m and xdist must see the markers that this hook adds.
def pytest_collection_modifyitems(config, items):
    mark_nightly(config, items)
    for item in items:
        for name in set(item.path.relative_to(HERE).parts) & (SUITES.keys() - LONG_SUITES):
            item.add_marker(name)
        if item.get_closest_marker("long") and not any(mark.name in LONG_SUITES for mark in item.iter_markers()):
            raise pytest.UsageError(f"no suite runs {item.nodeid}: give it the marker of a suite with --long")
    if not config.getoption("long"):
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("long")])
        items[:] = [item for item in items if not item.get_closest_marker("long")]
    # The longest groups start first, so that all workers end at about the same time.
    if hasattr(config, "workerinput"):
        durations = read_durations()
        items.sort(key=lambda item: -durations.get(group_of(item), (0, 0))[0])


def record_durations(terminalreporter):
    elapsed, processor = collections.Counter(), collections.Counter()
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport) and (group := re.search(r"@(\w+)$", report.nodeid)):
                elapsed[group[1]] += report.duration  # xdist appends the group to the name
                processor[group[1]] += getattr(report, "processor_seconds", 0)
    durations = read_durations() | {group: (elapsed[group], processor[group]) for group in elapsed}
    rows = sorted(((*seconds, group) for group, seconds in durations.items() if seconds[0] > 2), reverse=True)
    DURATIONS.write_text("# elapsed seconds, processor seconds, group\n" +
                         "".join("{:.0f} {:.0f} {}\n".format(*row) for row in rows))


# --- reports


def print_results(terminalreporter):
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


def pytest_terminal_summary(terminalreporter, config):
    print_results(terminalreporter)
    if config.getoption("record_durations"):
        record_durations(terminalreporter)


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
    used = sum(os.times()[:4])  # A server's time counts when the server has ended, and so still within its group.
    report.processor_seconds = used - item.config.stash.get(PROCESSOR_SECONDS, used)
    item.config.stash[PROCESSOR_SECONDS] = used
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
