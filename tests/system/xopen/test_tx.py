#!/usr/bin/env python3
"""Programs of the X/Open TX interface on real databases.

usage: tests/system/xopen/test_tx.py [PATTERN]   from the build folder
"""
import os
import signal
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from cases import balances, check, run  # noqa: E402
from cluster import Cluster, Failure, poll  # noqa: E402


def program(cluster, name, *arguments, **environment):
    """Runs a program of the build tree that uses tx.h."""
    libraries = ":".join(os.path.join(cluster.build, "src", name, ".libs") for name in ("libtxcoord-tx", "libtxcoord"))
    path = os.path.join(cluster.build, name)
    real = os.path.join(os.path.dirname(path), ".libs", os.path.basename(path))
    done = subprocess.run([real if os.path.exists(real) else path, *arguments], text=True, capture_output=True, timeout=120, check=False,
                          env=dict(os.environ, LD_LIBRARY_PATH=libraries, **environment))
    return done.returncode, done.stdout + done.stderr


def configuration(cluster):
    return {"TXCOORD_TX_CONFIG": cluster.write("tx.cfg", f'coordinator = "{cluster.endpoint}"\noutcome_wait = 20s\n')}


def the_example_runs(cluster):
    before = balances(cluster, 1)
    code, said = program(cluster, "doc/examples/tx", **configuration(cluster))
    check("status", code == 0, said)
    check("three transfers", said.count("transfer: 0\n") == 3 and said.count("in txc-") == 3, said)
    check("moved", balances(cluster, 1) == (before[0] - 15, before[1] + 15), balances(cluster, 1))
    for bank, sign in ((cluster.postgres.psql, 1), (lambda _, sql: cluster.mariadb.sql(sql), -1)):
        bank("-c", f"UPDATE acct SET bal = bal + {15 * sign} WHERE id = 1")


def it_says_why_it_cannot(cluster):
    code, said = program(cluster, "doc/examples/tx", TXCOORD="ipc:///nowhere/at/all")
    check("nobody listens", code == 1 and "tx_open: -6: no coordinator answered" in said, said)
    code, said = program(cluster, "doc/examples/tx", TXCOORD_TX_CONFIG=cluster.write("bad.cfg", "coordinatr = x\n"))
    check("a wrong file", code == 1 and "tx_open: -7: " in said and "bad.cfg:1" in said, said)


def every_call_does_what_it_says(cluster):
    code, said = program(cluster, "tests/system/xopen/tx_calls", **configuration(cluster))
    check("status", code == 0, said)
    check("all of them", said.count(" ok\n") == 10, said)
    poll(lambda: cluster.postgres.prepared() == 0, 20, "nothing is left prepared")
    # What was decided and not waited for.
    poll(lambda: balances(cluster, 6) == (995, 1005), 20, "the decision is carried out")


def a_branch_that_ended_otherwise_is_told(cluster):
    code, said = program(cluster, "tests/system/xopen/tx_outcomes", "mixed", **configuration(cluster))
    check("status", code == 0, said)


def an_unknown_outcome_is_waited_for_and_told(cluster):
    coordinator = cluster.processes["txcoord"]
    short = cluster.write("short.cfg", f'coordinator = "{cluster.endpoint}"\noutcome_wait = 1s\n')
    for timeout in ("4", "0"):  # without one it is no longer than the configured wait
        try:
            code, said = program(cluster, "tests/system/xopen/tx_outcomes", "unknown", str(coordinator.pid), timeout,
                                 TXCOORD_TX_CONFIG=short)
        finally:
            coordinator.signal(signal.SIGCONT)
        check(f"time-out {timeout}", code == 0, said)


CASES = (the_example_runs, it_says_why_it_cannot, every_call_does_what_it_says, a_branch_that_ended_otherwise_is_told,
         an_unknown_outcome_is_waited_for_and_told)


def main():
    # Sessions outlive the coordinator's sleep in one of the cases.
    with Cluster(agents=("pg", "my", "mem"), settings={"lease": "60s"}) as cluster:
        try:
            cluster.start_databases(rows=20, balance=1000)
            cluster.start_daemons()
            return run(CASES, cluster, pattern=sys.argv[1] if len(sys.argv) > 1 else None)
        except Failure as failure:
            print(f"tx: {failure}", file=sys.stderr)
            return 1


if __name__ == "__main__":
    sys.exit(main())
