# SPDX-License-Identifier: Apache-2.0
"""Runs "txcoord dev" on two private databases.  contrib/dev calls it with the path of txcoord."""
import contextlib
import ctypes
import os
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/lib"))
from databases import MariaDb, Postgres, free_port  # noqa: E402
from processes import Failure  # noqa: E402

STATE = Path(".txcoord")
STOP = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
PR_SET_PDEATHSIG = 1


class Database(NamedTuple):
    name: str
    url: str  # for txcoord dev, which gets it in its command line, and so without a password
    shell: str
    jdbc: str


def as_child(stop_signal):
    """Returns options for Popen.

    The child gets a session of its own, and so no Ctrl-C from the terminal: txcoord must stop before its databases.
    If this script is killed, the kernel sends stop_signal to the child.
    """
    return {"start_new_session": True, "preexec_fn": lambda: ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, stop_signal)}


def start_postgres(stack: contextlib.ExitStack, directory: str) -> Database:
    """Only this user can reach the socket, which needs no password.  The port needs one."""
    port, password = free_port(), secrets.token_hex(16)
    server = Postgres(f"{directory}/pg", ["listen_addresses=127.0.0.1", f"port={port}"])
    os.chmod(server.folder, 0o700)
    Path(server.data, "pg_hba.conf").write_text("local all all trust\nhost all all 127.0.0.1/32 scram-sha-256\n")
    stack.callback(server.stop)
    server.start(**as_child(signal.SIGINT))  # After SIGTERM, PostgreSQL would wait for its last client.

    # The password goes through a pipe, because every user can read a command line.
    subprocess.run([f"{server.bin}/psql", "-Xq", "-v", "ON_ERROR_STOP=1", f"{server.conninfo(database='postgres')} "
                    f"port={port}"], input=f"CREATE DATABASE bank; ALTER ROLE postgres PASSWORD '{password}';",
                   text=True, check=True)
    return Database("bank_pg", url=f"{server.url()}&port={port}",
                    shell=f"psql -h {server.folder} -p {port} -U postgres bank",
                    jdbc=f"jdbc:postgresql://127.0.0.1:{port}/bank?user=postgres&password={password}")


def start_mariadb(stack: contextlib.ExitStack, directory: str) -> Database:
    """The account root@localhost serves the socket and the port, so both need its password."""
    port, password = free_port(), secrets.token_hex(16)
    server = MariaDb(f"{directory}/my")
    os.chmod(server.folder, 0o700)

    # The server runs this file before it accepts a connection.  A new server has several roots without a password.
    script = Path(server.folder, "init.sql")
    script.write_text("DELETE FROM mysql.global_priv WHERE user <> 'mariadb.sys' AND (user, host) <> ('root', "
                      "'localhost');\nFLUSH PRIVILEGES;\n"
                      f"ALTER USER root@localhost IDENTIFIED BY '{password}';\nCREATE DATABASE bank;\n")
    script.chmod(0o644)
    server.options += ["--skip-networking=0", "--bind-address=127.0.0.1", f"--port={port}", f"--init-file={script}"]
    stack.callback(server.stop)
    server.start(**as_child(signal.SIGTERM))

    options, password_file = Path(directory, "mariadb.cnf"), Path(directory, "mariadb.password")
    options.write_text(f"[client]\nsocket={server.socket}\nuser=root\npassword={password}\n")
    password_file.write_text(password)
    return Database("bank_my", url=f"{server.url()}&password_file={quote(str(password_file))}",
                    shell=f"mariadb --defaults-file={options} bank",
                    jdbc=f"jdbc:mariadb://127.0.0.1:{port}/bank?sslMode=disable&user=root&password={password}")


def start_databases(stack, directory):
    """Returns their arguments for txcoord dev."""
    os.chmod(directory, 0o711)  # As root, each server runs as its own user.
    databases = start_postgres(stack, directory), start_mariadb(stack, directory)
    print("Two private databases run until Ctrl-C. Their shells:", *(f"  {one.shell}" for one in databases),
          "Their URLs for JDBC, which change with each start:", *(f"  {one.name}  {one.jdbc}" for one in databases),
          sep="\n", end="\n\n", flush=True)
    return [f"{one.name}={one.url}" for one in databases]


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
