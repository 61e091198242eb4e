# SPDX-License-Identifier: Apache-2.0
"""Runs a test's own programs: cmocka programs, the simulator, and scripts."""
import contextlib
import datetime
import fcntl
import os
import platform
import re
import shutil
import signal
import socket
import subprocess
import tempfile
from pathlib import Path

import pytest

from paths import TOP
from processes import Failure, children_of

# The tests name a release series, and get this version of it from conda-forge.  So a commit gives the same result at
# any time.  The tests of a hunt that ask for the newest version of a package bypass this table.
PINNED = {"postgresql=16": "16.14", "postgresql=17": "17.10", "postgresql=18": "18.6",
          "mysql-server=8.4": "8.4.2", "mysql-client=8.4": "8.4.2", "mysql-devel=8.4": "8.4.2",
          "mysql-server=9": "9.6.0",
          "kubernetes-server=1.34": "1.34.3", "kubernetes-node=1.34": "1.34.3", "kubernetes-client=1.34": "1.34.3",
          "kubernetes-helm=4": "4.2.0", "coredns=1": "1.8.4", "etcd=3": "3.4.16"}
# A program that only computes begins with this.  It leaves the processor to the tests that have time-outs.
NICE = ("nice", "-n", "5")
UNIT_PROGRAMS = {path.stem: str(path.relative_to(TOP).with_suffix(""))
                 for path in sorted(Path(TOP, "tests/unit").rglob("test_*.c"))}


def print_stacks(pid):
    """Prints where a process and its descendants are."""
    if shutil.which("gdb"):
        subprocess.run(["timeout", "30", "gdb", "--batch", "--nx", f"--pid={pid}", "-ex", "thread apply all bt 24"],
                       stdin=subprocess.DEVNULL, check=False)
    for child in children_of(pid):
        print_stacks(child)


def run(*command, status=0, env=None, meanwhile=None, stdin=subprocess.DEVNULL, **options):
    """Runs a program, and returns its output.  If the test's time is over, the report says where the program hangs.

    status: the expected exit status; None accepts all.  env: more variables.  meanwhile: a function to call while the
    program runs.  The program's children end with it.
    """
    with tempfile.TemporaryFile("w+", errors="replace") as file:
        # A new session would undo NICE, because Linux gives each session the same share of the processor.
        child = subprocess.Popen(command, stdin=stdin, stdout=file, stderr=file, preexec_fn=os.setpgrp,
                                 env=os.environ | {"srcdir": TOP} | (env or {}), **options)
        try:
            if meanwhile:
                meanwhile()
            child.wait()
        except pytest.fail.Exception:  # from pytest-timeout
            print_stacks(child.pid)
            raise
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            child.wait()
            file.seek(0)
            output = file.read()
            print(output[-30000:])
    if status is not None and child.returncode != status:
        raise Failure(f"{' '.join(map(str, command))}: exit status {child.returncode}, not {status}")
    return output


def run_cmocka(*command, may_skip=False, **options):
    """Runs a cmocka program.  Its exit status alone would also be 0 if no test had run."""
    output = run(*command, **options)
    if "[       OK ]" not in output or "[  FAILED  ]" in output:
        raise Failure(f"{command[0]} has run no test, or has hidden a failure")
    skipped = set(re.findall(r"^\[  SKIPPED \] ([a-z]\w*)", output, re.MULTILINE))
    if skipped and not may_skip:
        pytest.skip(", ".join(sorted(skipped)))
    return output


def run_cmocka_with_server(*command, verbs, **options):
    """Runs a cmocka program that asks for changes of its database server (control.h).

    verbs has a function for each first word of a request.  The rest of the request, if any, is its argument.
    """
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)

    def serve():
        theirs.close()
        while request := ours.recv(4096).decode():
            verb, *argument = request.split(" ", 1)
            verbs[verb](*argument)
            ours.send(b"\n")

    with ours, theirs:
        run_cmocka(*command, stdin=theirs, meanwhile=serve, **options)


def run_tests(*arguments, **variables):
    """Runs other tests in a new process with more variables, such as those that choose another database server."""
    command = [f"{TOP}/tests/run", f"--build={variables.get('TXC_BUILD', os.getcwd())}", *arguments]
    with subprocess.Popen(command, cwd=f"{TOP}/tests", env=os.environ | variables) as child:
        try:
            child.wait()
        finally:
            child.terminate()  # After a time-out, SIGKILL would leave the child's servers running.
            with contextlib.suppress(subprocess.TimeoutExpired):
                child.wait(120)
            child.kill()
    if child.returncode != 0:
        raise Failure(f"{' '.join(command)}: exit status {child.returncode}")


def downloads():
    """The directory for what the tests fetch once: $TXC_SERVERS, or a temporary one."""
    # Servers run as other users, who may be unable to read the build directory.
    parent = Path(os.environ.get("TXC_SERVERS", f"/var/tmp/txc-servers.{os.geteuid()}"))
    parent.mkdir(mode=0o755, exist_ok=True)
    if parent.lstat().st_uid != os.geteuid():
        raise Failure(f"{parent} belongs to another user: set TXC_SERVERS to a directory of your own")
    return parent


def install_once(name, install):
    """Calls install with a new directory, unless an earlier call has succeeded.  Returns the directory."""
    directory = downloads() / name
    is_complete = Path(f"{directory}.complete")  # A run that was killed can have left half a directory.
    with open(f"{directory}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Several workers may want the same server.
        if not (directory.exists() and is_complete.exists()):
            is_complete.unlink(missing_ok=True)
            subprocess.run(["rm", "-rf", "--one-file-system", directory], check=True)
            install(directory)
            is_complete.touch()
    return directory


def _create_prefix(prefix, specifications):
    if not shutil.which("micromamba"):
        raise Failure(f"{specifications[0]} needs micromamba: https://mamba.readthedocs.io")
    subprocess.run(["micromamba", "create", "--quiet", "--yes", "--prefix", prefix, "--override-channels",
                    "--channel", "conda-forge", *specifications], check=True)


def from_conda(*packages):
    """Installs the pinned versions of these packages once.  Returns their prefix."""
    specifications = [f"{package.partition('=')[0]}=={PINNED[package]}" for package in packages]
    name = "+".join(specifications).replace("==", "-")
    return install_once(name, lambda prefix: _create_prefix(prefix, specifications))


def newest_from_conda(package):
    """Installs the version of a package that is the newest today.  Returns its prefix."""
    return install_once(f"{package}-of-{datetime.date.today()}", lambda prefix: _create_prefix(prefix, [package]))


def mariadb_of_debian(release):
    """Installs the MariaDB of a release of Debian once, with that release's libraries.  Returns its mariadbd."""
    def install(root):
        run("debootstrap", "--variant=minbase", "--include=mariadb-server", release, root)
        loader = next(root.glob("usr/lib/*-linux-gnu/ld-linux*"))
        for program in "sbin/mariadbd", "bin/my_print_defaults", "bin/resolveip":
            run("patchelf", "--set-interpreter", loader, root / "usr" / program)
            run("patchelf", "--force-rpath", "--set-rpath", loader.parent, root / "usr" / program)

    if platform.freedesktop_os_release().get("VERSION_CODENAME") == release:
        return "/usr/sbin/mariadbd"
    return f"{install_once(f'mariadb-{release}', install)}/usr/sbin/mariadbd"
