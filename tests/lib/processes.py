# SPDX-License-Identifier: Apache-2.0
"""Processes of a test: started, watched, and ended whatever happens."""
import contextlib
import glob
import os
import pwd
import signal
import subprocess
import time


class Failure(Exception):
    """A test's own verdict, or something that could not be started."""


def poll(condition, seconds, what):
    """Waits until condition() is true; a bounded wait for something that another process does.

    Many conditions start a program.  The longer such a wait lasts, the less often it asks, to spare the processor.
    """
    began = time.monotonic()
    while True:
        asked = time.monotonic()
        value = condition()
        if value:
            return value
        now = time.monotonic()
        if now > began + seconds:
            raise Failure(f"{what}: not within {seconds} s")
        time.sleep(max(0.02, min(10 * (now - asked), (now - began) / 4, 0.25)))


def state_of(pid):
    """Returns the letter that ps shows as the state of a process, or None if the process is gone."""
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as file:
            return file.read().rpartition(")")[2].split()[0]
    except (FileNotFoundError, ProcessLookupError):
        return None


def has_ended(pid):
    """Whether a process that is nobody's child here is gone, or waits only for an init that collects nothing."""
    return state_of(pid) in ("Z", None)


def is_stopped(pid):
    """True if SIGSTOP has reached the process."""
    return state_of(pid) == "T"


def children_of(pid):
    """Returns the pids of the children of a process, or nothing if the process is gone."""
    children = []
    for path in glob.glob(f"/proc/{pid}/task/*/children"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(path, encoding="ascii") as file:
            children += map(int, file.read().split())
    return children


def processor_seconds(pid):
    """Returns the processor time of a process and of all its descendants, whether these still run or have ended."""
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as file:
            ticks = file.read().rpartition(")")[2].split()[11:15]  # utime, stime, cutime and cstime of proc(5)
    except (FileNotFoundError, ProcessLookupError):
        return 0
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK") + sum(map(processor_seconds, children_of(pid)))


def as_user(name):
    """Keyword arguments for a process of that user, if the caller is root."""
    if os.geteuid() != 0:
        return {}
    entry = pwd.getpwnam(name)
    return {"user": entry.pw_uid, "group": entry.pw_gid, "extra_groups": [], "cwd": "/"}


class Process:
    """A child that is ended with the cluster, whatever happens."""

    def __init__(self, arguments, log, **options):
        self.log = log
        self.arguments = arguments
        with open(log, "ab") as out:
            self.child = subprocess.Popen(arguments, **{"stdin": subprocess.DEVNULL, "stdout": out, "stderr": out} |
                                          options)

    @property
    def pid(self):
        return self.child.pid

    def running(self):
        return self.child.poll() is None

    def signal(self, number):
        if self.running():
            os.kill(self.pid, number)

    def suspend(self):
        """Sends SIGSTOP, and waits until the process has stopped or ended."""
        if self.running():
            os.kill(self.pid, signal.SIGSTOP)
            poll(lambda: state_of(self.pid) in ("T", "Z", None), 30, "the process stops")

    def kill(self):
        if self.running():
            self.child.kill()
        self.child.wait()

    def stop_at_once(self):
        """As stop, but with a second signal, after which a daemon does not wait for its transactions."""
        self.child.send_signal(signal.SIGINT)
        return self.stop()

    def stop(self, seconds=30):
        """SIGTERM, then the end; its exit status."""
        if self.running():
            self.child.send_signal(signal.SIGCONT)
            self.child.terminate()
        try:
            return self.child.wait(seconds)
        except subprocess.TimeoutExpired:
            self.kill()
            raise Failure(f"{self.arguments[0]} did not stop within {seconds} s") from None
