"""Runs the cases of a test program one after the other and tells which failed."""
import os
import time

from cluster import Failure

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
# A Python program that a test starts finds the same modules as the test with this PYTHONPATH.
PYTHONPATH = f"{TOP}/tests/lib:{TOP}/contrib/python"


def check(what, condition, seen=""):
    if not condition:
        raise Failure(f"{what}{': ' if seen != '' else ''}{seen}")


def run(cases, *arguments, pattern=None):
    """Calls every case with the arguments; 0 if all of them passed.  pattern: only those with it in their names."""
    failed = 0
    for case in cases:
        if pattern and pattern not in case.__name__:
            continue
        began = time.monotonic()
        try:
            case(*arguments)
            verdict = "ok"
        except Failure as failure:
            verdict = f"FAILED: {failure}"
            failed += 1
        print(f"{case.__name__:60} {time.monotonic() - began:5.1f} s  {verdict}", flush=True)
    return 1 if failed else 0


def raised(kind, function, *arguments, **more):
    """What the call raises, which must be of that kind."""
    try:
        function(*arguments, **more)
    except kind as error:
        return error
    raise Failure(f"{getattr(function, '__name__', function)} raised no {kind.__name__}")


def balances(cluster, account=1):
    """Of an account, at both banks."""
    sql = f"SELECT bal FROM acct WHERE id = {account}"
    return int(cluster.postgres.psql("-c", sql)), int(cluster.mariadb.sql(sql))
