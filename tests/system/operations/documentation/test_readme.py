# SPDX-License-Identifier: Apache-2.0
"""The demo prints what README.md shows of it, the examples run in its shell as printed, and nothing is left afterwards.

The README's own examples need `txcoord dev`, and run in test_tutorial.py.
"""
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from paths import TOP

BALANCE = 'psql -At -c "SELECT \'balance \' || bal FROM acct WHERE id = 1"\n'
# The examples listen on a port that another program may have.
ALONE = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"] if os.geteuid() == 0 else []
README = Path(TOP, "README.md").read_text(encoding="utf-8")
PROGRAMS = [block for block in re.findall(r"^```python\n(.*?)^```$",
                                          Path(TOP, "doc/guide/python.md").read_text(encoding="utf-8"),
                                          re.MULTILINE | re.DOTALL) if "with txcoord.Client() as" in block]


def shape(line):
    """Returns a line without the parts that differ from run to run."""
    return re.sub(r"\d+", "N", re.sub(r"txc-\S+", "GTRID", re.sub(r"^\[.*?\]", "", line.strip()))).strip()


@pytest.fixture(scope="module")
def said():
    """The output of the demo, and of the examples in its shell."""
    script = BALANCE + "".join(f"python3 - <<'END'\n{program}END\n{BALANCE}" for program in PROGRAMS)
    script += f"python3 doc/examples/transfer.py\n{BALANCE}sh doc/examples/http/transfer.sh\n{BALANCE}"
    script += "python3 doc/examples/http/order.py A17 1 1 5.10; python3 doc/examples/saga_order.py A18 1 1 5.10 " \
        "Here; txctl in-doubt\n"
    done = subprocess.run([*ALONE, sys.executable, f"{TOP}/contrib/demo.py", os.getcwd(), "--keep"], input=script,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300, check=False,
                          env=os.environ | {"SHELL": "/bin/sh"})
    assert done.returncode == 0, done.stdout
    return done.stdout


@pytest.mark.parametrize("directory, command, error", [
    *(("a b", [script], "path with blanks") for script in ("dev", "demo")),
    *(("ab", ["dev", f"{kind}://admin:secret@127.0.0.1:1/shop"], "cannot log in") for kind in ("postgres", "mysql"))])
def test_cheap_checks_come_before_the_installation(tmp_path, directory, command, error):
    contrib = tmp_path / directory / "contrib"
    contrib.mkdir(parents=True)
    for name in command[0], "common.sh":  # Without contrib/packages, an installation gives another error.
        shutil.copy(Path(TOP, "contrib", name), contrib)
    done = subprocess.run([contrib / command[0], *command[1:]], cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 1 and error in done.stderr and "secret" not in done.stderr


@pytest.mark.slow
def test_the_demo_prints_what_the_readme_shows(said):
    shown = re.search(r"^((?:    .*\n)+)", README.partition("This is what the demo prints")[2], re.MULTILINE)[1]
    seen = {shape(line) for line in said.splitlines()}
    assert not [line for line in shown.splitlines() if shape(line) not in seen]


@pytest.mark.slow
def test_the_report_is_right_only_with_a_snapshot(said):
    assert re.search(r"repeatable-read .* = 2000100 \(wrong by 100\)\n *\\snapshot .* = 2000000 \(right\)", said), said


def test_each_example_moves_five(said):
    assert len(PROGRAMS) == 1
    balances = [int(balance) for balance in re.findall(r"^balance (\d+)$", said, re.MULTILINE)]
    assert balances == [balances[0] - 5 * number for number in range(len(PROGRAMS) + 3)], said


def test_the_orders_are_booked_and_nothing_waits(said):
    assert "A17 is booked" in said and "A18 is done" in said and "nothing is in doubt" in said, said


def test_nothing_is_left(said):
    directory = re.search(r"-S (\S+)/my/sock", said)[1]
    assert not os.path.exists(directory)
    assert not subprocess.run(["pgrep", "-af", directory], stdout=subprocess.PIPE, text=True, check=False).stdout


@pytest.mark.slow
def test_the_demo_of_three_phase_commit_survives_the_loss_of_the_agents():
    done = subprocess.run([sys.executable, f"{TOP}/contrib/demo.py", os.getcwd(), "--mode", "3pc"],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300, check=False)
    assert done.returncode == 0 and "The standby has finished the transaction" in done.stdout, done.stdout
