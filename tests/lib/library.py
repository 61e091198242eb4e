# SPDX-License-Identifier: Apache-2.0
"""Builds and runs C programs as a user of the libraries would (tests/system/clients/library)."""
import contextlib
import subprocess
from pathlib import Path

from cluster import Cluster
from enlisted import accounts, configuration
from paths import TOP
from programs import run

SOURCES = Path(TOP, "tests/system/clients/library")
LATE_MS = 600000


def flags_of(*arguments):
    return subprocess.check_output(["pkg-config", *arguments], text=True).split()


@contextlib.contextmanager
def bank(**settings):
    with Cluster(settings=settings) as cluster:
        cluster.start_databases(rows=10)
        accounts(cluster)
        cluster.start_daemons()
        cluster.variables |= configuration(cluster) | {
            "TXCOORD": cluster.endpoint, "CONNINFO": cluster.postgres.conninfo("app"),
            "MY_SOCKET": cluster.mariadb.socket}
        yield cluster


def compile_program(cluster, source, *flags):
    """Returns the program.  It has the sanitizers of the build."""
    program = cluster.path(Path(source).stem)
    sanitizers = {word for word in Path("Makefile").read_text().partition("\nTXC_LDFLAGS =")[2].split("\n")[0].split()}
    run("cc", "-g", "-Wall", "-Wextra", "-Werror", "-D_GNU_SOURCE", *sanitizers, SOURCES / source, "-o", program,
        *flags,
        f"-I{TOP}/src/include", "-Lsrc/libtxcoord/.libs", "-Lsrc/libtxcoord-tx/.libs", "-Wl,--as-needed",
        "-ltxcoord-tx",
        "-ltxcoord-pg", "-ltxcoord-mysql", "-ltxcoord", *flags_of("--cflags", "--libs", "libpq", "libmariadb"),
        env=cluster.environment())
    return program


@contextlib.contextmanager
def caller(cluster, program, mode="blocking", **variables):
    """Runs calls.c.  Gives a function that makes some calls, and returns the code of the last one without its TXC_."""
    def call(words, ms=LATE_MS):
        code = "TXC_OK"
        for word in words.split():
            assert code == "TXC_OK", f"before {word}"
            print(word, ms, file=child.stdin, flush=True)
            code, took = child.stdout.readline().split()
            print(f"{word} {ms}: {code} after {took} ms")
        return code.removeprefix("TXC_")

    with subprocess.Popen([program, mode], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                          env=cluster.environment() | variables) as child:
        assert call("destroy") == "OK"  # The program has connected.
        yield call
    assert child.returncode == 0
