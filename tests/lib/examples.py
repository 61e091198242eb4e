# SPDX-License-Identifier: Apache-2.0
"""The checks that every example of a transfer must pass.  People copy examples.

Each check takes `run`, which runs the example once, and returns its exit status and all that it has printed.
"""
import concurrent.futures
import re
import signal
import subprocess
from pathlib import Path

from cluster import await_nothing_in_doubt, balances, poll
from paths import PYTHONPATH, TOP
from processes import is_stopped


def section(page: str | Path, heading: str) -> str:
    """Returns the text below a heading such as "## Snapshots", with its subsections."""
    _, text = Path(TOP, page).read_text(encoding="utf-8").split(f"\n{heading}\n")
    return re.split(rf"\n#{{2,{heading.index(' ')}}} ", text)[0]


def blocks(page, language=r"\w+", heading=None):
    """Returns the texts of the code blocks of a page, or of one section."""
    text = section(page, heading) if heading else Path(TOP, page).read_text(encoding="utf-8")
    return re.findall(rf"^```{language}\n(.*?)^```$", text, re.M | re.S)


def runner(cluster, *command, **variables):
    def run():
        done = subprocess.run(command, env=cluster.environment() | {"PYTHONPATH": PYTHONPATH} | variables, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300, check=False)
        print(done.stdout)
        return done.returncode, done.stdout
    return run


def check_commit(cluster, run, amount=5):
    pg, my = balances(cluster)
    assert run()[0] == 0
    assert balances(cluster) == (pg - amount, my + amount)


def check_refusals(cluster, run):
    """No money moves if the payer or the payee is absent, or if the payer has nothing."""
    absent = "UPDATE acct SET id = -1 WHERE id = 1", "UPDATE acct SET id = 1 WHERE id = -1", "no such account|row"
    before = balances(cluster)
    empty = "UPDATE acct SET bal = 0 WHERE id = 1", f"UPDATE acct SET bal = bal + {before[0]} WHERE id = 1", ""
    for server, (change, undo, reason) in (cluster.mariadb,
                                           absent), (cluster.postgres, absent), (cluster.postgres, empty):
        server.rows(change)
        try:
            status, said = run()
        finally:
            server.rows(undo)
        await_nothing_in_doubt(cluster)
        assert balances(cluster) == before, f"after {change}"
        assert status > 0 and re.search(reason, said) and not re.search(r"^(\S+: )?committed", said, re.M), said


def check_unknown_outcome(cluster, run, amount=5, gate=None):
    """The coordinator logs the commit, and tells nobody.  The example must say so, and must not pay again.

    gate: a txgate that the example uses.  It dies meanwhile, because the example would otherwise wait for the answer.
    """
    pg, my = balances(cluster)
    cluster.restart("txcoord", "--stop-at", "append.after.COMMIT")
    cluster.wait_ready()
    coordinator = cluster.processes["txcoord"]
    try:
        with concurrent.futures.ThreadPoolExecutor() as executor:
            running = executor.submit(run)
            poll(lambda: running.done() or is_stopped(coordinator.pid), 120, "the commit is logged")
            if gate:
                cluster.processes[gate.name].kill()
            status, said = running.result()
    finally:
        coordinator.signal(signal.SIGCONT)
        if gate:
            gate.start()
    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 60, "the transaction ends")
    cluster.wait_ready()
    assert balances(cluster) == (pg - amount, my + amount)
    assert status > 0 and re.search(r"txc-.*outcome unknown|outcome unknown.*txc-", said), said
    assert not re.search("rolled.back", said, re.I), said
