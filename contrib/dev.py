# SPDX-License-Identifier: Apache-2.0
"""Runs "txcoord dev" on two private databases.  contrib/dev calls it with the path of txcoord."""
import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/lib"))
from databases import MariaDb, Postgres  # noqa: E402
from processes import Failure  # noqa: E402

STATE = Path(".txcoord")
STOP = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
PR_SET_PDEATHSIG = 1


def as_child(stop_signal):
    """Returns options for Popen.

    The child gets a session of its own, and so no Ctrl-C from the terminal: txcoord must stop before its databases.
    If this script is killed, the kernel sends stop_signal to the child.
    """
    return {"start_new_session": True, "preexec_fn": lambda: ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, stop_signal)}


def start_databases(stack, directory):
    """Returns their URLs.  The servers have no passwords, so only this user may reach their sockets."""
    os.chmod(directory, 0o711)  # As root, each server runs as its own user.
    postgres, mariadb = Postgres(f"{directory}/pg"), MariaDb(f"{directory}/my")
    # After SIGTERM, PostgreSQL would wait for its last client.
    for server, stop_signal in (postgres, signal.SIGINT), (mariadb, signal.SIGTERM):
        os.chmod(server.folder, 0o700)
        stack.callback(server.stop)
        server.start(**as_child(stop_signal))
    postgres.psql("-c", "CREATE DATABASE bank", database="postgres")
    mariadb.sql("CREATE DATABASE bank", database=None)
    print(f"Two private databases run until Ctrl-C. Their shells:\n"
          f"  psql -h {postgres.folder} -U postgres bank\n"
          f"  mariadb --no-defaults -S {mariadb.socket} -u root bank\n", flush=True)
    return f"bank_pg={postgres.url(database='bank')}", f"bank_my={mariadb.url(database='bank')}"


def main(txcoord):
    os.umask(0o077)  # The servers' logs quote statements and rows.
    # The handlers only record a signal.  An exception could interrupt the start of a server, or the cleanup.
    stops = []
    for number in STOP:
        signal.signal(number, lambda received, _: stops.append(received))
    # A start with a wrong URL leaves a directory with a key for HTTP, but with no log of decisions.  It can go.
    if (STATE / "http.key").exists() and not any((STATE / name).exists() for name in ("txcoord.cfg", "log")):
        shutil.rmtree(STATE)
    if os.path.lexists(STATE):
        return f"contrib/dev: {STATE} is from an earlier start: give the URLs, or run this in another directory"
    with tempfile.TemporaryDirectory(prefix="txc-dev.") as directory, contextlib.ExitStack() as stack:
        print("starting a private PostgreSQL and a private MariaDB", flush=True)
        urls = start_databases(stack, directory)
        if stops:
            return 128 + stops[0]
        os.mkdir(f"{directory}/state", 0o700)
        STATE.symlink_to(f"{directory}/state")
        stack.callback(STATE.unlink, missing_ok=True)
        child = subprocess.Popen([txcoord, "dev", "--tutorial", "--yes", *urls], **as_child(signal.SIGTERM))
        for number in STOP:
            signal.signal(number, lambda *_: child.terminate())
        if stops:
            child.terminate()
        return child.wait()


if __name__ == "__main__":
    try:
        sys.exit(main(*sys.argv[1:]))
    except Failure as failure:
        sys.exit(f"contrib/dev: {failure}")
