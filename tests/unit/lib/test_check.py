# SPDX-License-Identifier: Apache-2.0
"""contrib/check, in a small checkout with planted tests.  It installs nothing, and uses the present build."""
import os
import re
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from paths import TOP
from processes import poll
from programs import run

pytestmark = pytest.mark.slow

HEADER = '''
import os, pathlib, signal, pytest

def note(text):
    with open(os.environ["NOTES"], "a") as file:
        print(text, file=file)
'''
ONE_OF_EACH = '''
@pytest.mark.quick
def test_quick(): note("quick")

def test_plain(): note("plain")

@pytest.mark.timing
def test_timing(): note("timing")

@pytest.mark.slow
def test_slow(): note("slow")

@pytest.mark.environment
def test_environment(): note("environment")

@pytest.mark.hunt(minutes=1, only=True)
def test_search(): note("search")
'''


class Checkout:
    def __init__(self, directory):
        self.top, self.notes_file = directory / "checkout", directory / "notes"
        for name in "contrib/check", "contrib/check.py", "tests/run", "tests/conftest.py", "tests/pytest.ini":
            (self.top / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(Path(TOP, name), self.top / name)
        shutil.copytree(Path(TOP, "tests/lib"), self.top / "tests/lib", copy_function=shutil.copy)
        (self.top / "tests/durations").write_text("")
        (self.top / "contrib/common.sh").write_text(Path(TOP, "contrib/common.sh").read_text() + "build () { :; }\n")
        (self.top / "contrib/packages").symlink_to(shutil.which("true"))
        (self.top / "build-check").mkdir()
        (self.top / "build-check/gcc").symlink_to(os.getcwd())
        (self.top / ".gitignore").write_text("/build-check/\n__pycache__/\n")
        run("sh", "-ec", "git init -q; git add .; git -c user.name=a -c user.email=a@example.org commit -qm a",
            cwd=self.top)
        self.variables = {"NOTES": str(self.notes_file)}

    def plant(self, module, tests):
        (self.top / f"tests/test_{module}.py").write_text(HEADER + tests)

    def check(self, *arguments, status=0):
        return self.run("contrib/check", *arguments, status=status)

    def run(self, *command, status):
        self.notes_file.write_text("")
        return run(*command, status=status, cwd=self.top, env=self.variables)

    def notes(self):
        return sorted(self.notes_file.read_text().splitlines())


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


@pytest.mark.parametrize("arguments, expected", [
    ("", "quick"),
    ("gate", "plain quick timing"),
    ("all", "environment plain quick slow timing"),
    ("hunt --seed 7", "search"),
    ("-k slow", "slow"),
    ("tests/test_a.py::test_slow", "slow"),
    ("gate tests/test_a.py -k i", "plain quick timing")])
def test_each_command_runs_its_tests(checkout, arguments, expected):
    checkout.plant("a", ONE_OF_EACH)
    output = checkout.check(*arguments.split())
    assert checkout.notes() == expected.split()
    assert output.endswith(f"\n{len(expected.split())} passed, 0 failed\n")


@pytest.mark.parametrize("arguments, error", [
    ("full", "neither a command nor a path"), ("-x", "tests/run"), ("gate -- -s", "tests/run"),
    ("tests/conftest.py", "has no tests"), ("hunt", "its minutes"), ("hunt 0", "needs 1 min"),
    ("-k absent", "no test matches"), ("gate -k slow", "only in contrib/check all")])
def test_a_run_without_tests_is_an_error(checkout, arguments, error):
    checkout.plant("a", ONE_OF_EACH)
    assert error in checkout.check(*arguments.split(), status=2)


def test_the_printed_commands_repeat_the_failures(checkout):
    checkout.plant("a", '''
@pytest.mark.parametrize("word", ["good", "it's bad@all"])
def test_word(word):
    note(word)
    assert word == "good"
''')
    checkout.plant("b", '''
def test_the_worker_dies():
    note("dies")
    os.kill(os.getpid(), signal.SIGKILL)
''')
    output = checkout.check("gate", status=1)
    assert output.endswith("\n1 passed, 2 failed\n")

    commands = sorted(re.findall(r"^    (contrib/check .*)", output, re.MULTILINE))
    for command, expected in zip(commands, ["it's bad@all", "dies"], strict=True):
        assert checkout.run(*shlex.split(command), status=1).endswith("\n0 passed, 1 failed\n")
        assert checkout.notes() == [expected]


def test_a_test_that_kills_its_worker_fails_and_the_rest_of_its_module_runs(checkout):
    checkout.plant("a", ONE_OF_EACH)
    checkout.plant("b", '''
def test_the_worker_dies():
    os.kill(os.getpid(), signal.SIGKILL)

def test_later(): note("later")
''')
    assert checkout.check("gate", status=1).endswith("\n4 passed, 1 failed\n")
    assert "later" in checkout.notes()


def test_a_hunt_draws_new_seeds_and_says_how_to_repeat_them(checkout):
    checkout.plant("a", '''
@pytest.mark.hunt(minutes=1, rounds=9)
def test_search(seed, rounds):
    note(f"{seed} {rounds}")
    assert False
''')
    output = checkout.check("hunt", "1", status=1)
    notes = checkout.notes()
    assert len(notes) == len(set(notes)) > 1

    command = re.search(r"^    (contrib/check hunt .* --seed (\d+))", output, re.MULTILINE)
    checkout.run(*shlex.split(command[1]), status=1)
    assert checkout.notes() == [f"{command[2]} 9"] and f"{command[2]} 9" in notes


def test_an_interrupted_run_continues_and_keeps_its_failures(checkout, tmp_path):
    checkout.plant("a", '''
def test_fails_once():
    note("fails once")
    assert "IS_SECOND_RUN" in os.environ

@pytest.mark.xdist_group("other")
def test_passes(): note("passes")
''')
    checkout.plant("b", '''
pytestmark = pytest.mark.timing

@pytest.fixture
def server():
    yield
    note("server stops")

def test_waits(server):
    note("waits")
    if "IS_SECOND_RUN" not in os.environ:
        signal.pause()
''')
    checkout.notes_file.write_text("")
    with subprocess.Popen(["contrib/check", "all"], cwd=checkout.top, env=os.environ | checkout.variables, text=True,
                          stdout=subprocess.PIPE) as child:
        try:
            poll(lambda: "waits" in checkout.notes(), 120, "the last test runs")
        finally:
            child.send_signal(signal.SIGINT)
        output = child.stdout.read()
    assert child.returncode == 130 and "server stops" in checkout.notes()
    assert output.endswith("    contrib/check all --continue\n")

    checkout.variables["IS_SECOND_RUN"] = "1"
    checkout.check("all", "tests/test_a.py::test_fails_once")
    assert checkout.check("all", "--continue", status=1).endswith("\n2 passed, 1 failed\n")
    assert checkout.notes() == ["server stops", "waits"]

    checkout.plant("c", "")
    assert "starts from the beginning" in checkout.check("all", "--continue")
    assert checkout.notes() == ["fails once", "passes", "server stops", "waits"]
