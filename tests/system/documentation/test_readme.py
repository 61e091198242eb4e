#!/usr/bin/python3
"""README.md and doc/python.md beside the demonstration: their programs run in its shell as they are printed, it says what
README.md shows of it, and nothing is left when the shell ends.

usage: tests/system/documentation/test_readme.py      from the build folder
"""
import os
import re
import subprocess
import sys

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
from cases import check, run  # noqa: E402

BALANCE = 'psql -At -c "SELECT \'balance \' || bal FROM acct WHERE id = 1"\n'
# Its examples listen on a port that another program may have.
ALONE = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"] if os.geteuid() == 0 else []


def read(page):
    with open(os.path.join(TOP, page), encoding="utf-8") as file:
        return file.read()


def programs(page):
    """Those that say where the coordinator is, and are whole."""
    blocks = re.findall(r"^```python\n(.*?)^```$", read(page), re.MULTILINE | re.DOTALL)
    return [block for block in blocks if "tcp://127.0.0.1:7400" in block and "..." not in block]


def shape(line):
    """A line without what differs from run to run."""
    return re.sub(r"\d+", "N", re.sub(r"txc-\S+", "GTRID", re.sub(r"^\[.*?\]", "", line.strip()))).strip()


def everything_runs_as_printed():
    transfers = programs("README.md") + programs("doc/python.md")
    check("programs", len(transfers) == 3, transfers)
    script = BALANCE + "".join(f"python3 - <<'END'\n{program}END\n{BALANCE}" for program in transfers)
    script += f"python3 doc/examples/transfer.py\n{BALANCE}sh doc/examples/http/transfer.sh\n{BALANCE}"
    script += "python3 doc/examples/http/order.py A17 1 1 5.10; python3 doc/examples/saga_order.py A18 1 1 5.10 Here; txctl in-doubt\n"
    done = subprocess.run([*ALONE, sys.executable, os.path.join(TOP, "contrib", "demo.py"), os.getcwd(), "--keep"], input=script,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300, check=False,
                          env=os.environ | {"SHELL": "/bin/sh", "PYTHONDONTWRITEBYTECODE": "1"})
    said = done.stdout
    check("the demonstration ends well", done.returncode == 0, said)
    balances = [int(balance) for balance in re.findall(r"^balance (\d+)$", said, re.MULTILINE)]
    check("each program moves 5", balances == [balances[0] - 5 * number for number in range(len(transfers) + 3)], said)
    check("the orders", "A17 is booked" in said and "A18 is done" in said, said)
    check("nothing waits", "nothing is in doubt" in said, said)

    shown = re.search(r"^((?:    .*\n)+)", read("README.md").partition("## What the demo shows")[2], re.MULTILINE).group(1)
    seen = {shape(line) for line in said.splitlines()}
    missing = [line for line in shown.splitlines() if shape(line) not in seen]
    check("README.md shows what is said", not missing, missing)

    folder = re.search(r"-S (\S+)/my/sock", said).group(1)
    check("no folder is left", not os.path.exists(folder), folder)
    left = subprocess.run(["pgrep", "-af", folder], stdout=subprocess.PIPE, text=True, check=False).stdout
    check("no process is left", not left, left)


if __name__ == "__main__":
    sys.exit(run([everything_runs_as_printed]))
