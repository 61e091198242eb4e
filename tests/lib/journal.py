# SPDX-License-Identifier: Apache-2.0
"""A plugin of pytest through which contrib/check lists the tests, chooses some of them, and follows their results."""
import json
import os
from pathlib import Path

import pytest

from processes import processor_seconds

MARKERS = ("quick", "slow", "environment", "timing", "computing", "asan", "story")  # that contrib/check needs to know
PROCESSOR_SECONDS = pytest.StashKey()  # of this process and its descendants, when the test began
REPORT_LINES = 60  # of each section of a failure's report, such as the test's output


def pytest_addoption(parser):
    group = parser.getgroup("contrib/check")
    group.addoption("--list-to", type=os.path.abspath, help="describe the collected tests in this file")
    group.addoption("--only", type=os.path.abspath, help="run only the tests that this file names, in its order")
    group.addoption("--journal", type=os.path.abspath, help="append the result of each test to this file")


def pytest_configure(config):
    if config.getoption("journal") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(Journal(config.getoption("journal")))


def group_of(item):
    """The tests of one group share their servers, and so run in one worker of xdist, in their own order."""
    if not item.get_closest_marker("xdist_group"):
        item.add_marker(pytest.mark.xdist_group(item.path.stem))
    return item.get_closest_marker("xdist_group").args[0]


def without_group(nodeid):
    name, at, group = nodeid.rpartition("@")
    return name if at and "]" not in group else nodeid  # Without xdist, an @ belongs to a parameter.


@pytest.hookimpl(tryfirst=True)  # xdist must see the groups, and then appends them to the names of the tests.
def pytest_collection_modifyitems(config, items):
    for item in items:
        group_of(item)
    if config.getoption("only"):
        by_id = {item.nodeid: item for item in items}
        chosen = Path(config.getoption("only")).read_text(encoding="utf-8").splitlines()
        if absent := [name for name in chosen if name not in by_id]:
            raise pytest.UsageError(f"the name of a test must be the same in each run, but {absent[0]} is gone")
        items[:] = [by_id[name] for name in chosen]


def describe(item):
    environment, hunt = item.get_closest_marker("environment"), item.get_closest_marker("hunt")
    if hunt and not ("minutes" in hunt.kwargs and hunt.kwargs.keys() <= {"minutes", "rounds", "weight", "only"}):
        raise pytest.UsageError(f"{item.nodeid}: the marker hunt takes minutes, and optionally rounds, weight and only")
    return {"id": item.nodeid, "group": group_of(item),
            "markers": [name for name in MARKERS if item.get_closest_marker(name)],
            "packages": environment.args if environment else [], "search": hunt.kwargs if hunt else None}


def pytest_collection_finish(session):
    if path := session.config.getoption("list_to"):
        Path(path).write_text(json.dumps([describe(item) for item in session.items]), encoding="utf-8")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    # xdist gives the whole group of a dead worker to the next one, with the test that has killed it.
    if (journal := item.config.getoption("journal")) and (crashed := Path(f"{journal}.crashed")).exists():
        if without_group(item.nodeid) in crashed.read_text(encoding="utf-8").splitlines():
            pytest.fail("this test has killed a worker", pytrace=False)
    item.stash[PROCESSOR_SECONDS] = processor_seconds(os.getpid())


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if call.when == "teardown" and PROCESSOR_SECONDS in item.stash:
        report.processor_seconds = processor_seconds(os.getpid()) - item.stash[PROCESSOR_SECONDS]


class Journal:
    """Writes one line of JSON for each test, when its setup, its call and its teardown have ended."""

    def __init__(self, path):
        self.path = path
        self.results = {}
        Path(f"{path}.crashed").unlink(missing_ok=True)

    @pytest.hookimpl(optionalhook=True)
    def pytest_handlecrashitem(self, crashitem):
        with open(f"{self.path}.crashed", "a", encoding="utf-8") as file:
            print(without_group(crashitem), file=file)

    def pytest_runtest_logreport(self, report):
        name = without_group(report.nodeid)
        result = self.results.setdefault(name, {"id": name, "outcome": "passed", "seconds": 0, "report": ""})

        result["seconds"] += report.duration
        result["processor_seconds"] = getattr(report, "processor_seconds", 0)
        if report.failed:
            result["outcome"] = "failed"
            result["report"] += f"{report.longreprtext}\n"
            for title, text in report.sections:
                result["report"] += "\n".join([f"--- {title}", *text.splitlines()[-REPORT_LINES:], ""])
        elif report.skipped and result["outcome"] == "passed":
            result["outcome"] = "skipped"

        if report.when not in ("setup", "call"):  # If a worker has died, xdist reports no teardown, but another phase.
            with open(self.path, "a", encoding="utf-8") as file:
                print(json.dumps(self.results.pop(name)), file=file)
