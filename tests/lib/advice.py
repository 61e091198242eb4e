# SPDX-License-Identifier: Apache-2.0
"""An operator who pastes what txctl prints into a shell, and confirms it on a terminal."""
import os
import pty
import re
import subprocess

from processes import Failure, poll

COMMAND = re.compile(r"txctl -C '[^']*' [^\n]*")


def paste(cluster, command):
    """Returns the exit status and all output.  The shell knows no coordinator, so the command must name it."""
    environment = cluster.environment()
    environment["PATH"] = os.path.dirname(cluster.program("txctl")) + ":" + environment["PATH"]
    environment.pop("TXCOORD", None)
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, b"yes\n")
        done = subprocess.run(["sh", "-c", command], stdin=terminal, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, env=environment, timeout=120, check=False)
    finally:
        os.close(keyboard)
        os.close(terminal)
    return done.returncode, done.stdout


def await_problem(cluster, pattern, seconds=60):
    """Waits until txctl status objects with a line that matches.  Returns this line."""
    said = []

    def objects():
        code, out, _ = cluster.txctl("status", "--verbose")
        said[:] = [line for line in out.splitlines() if line.startswith("problem")]
        return code == 3 and next((line for line in said if re.search(pattern, line)), None)

    try:
        return poll(objects, seconds, f"txctl status objects: {pattern}")
    except Failure as failure:
        raise Failure(f"{failure}; it says {said}") from None


def follow(cluster, text):
    """Runs the command that the text advises, then the one that this command advises, and so on.  Returns all output.

    A command with --force needs a decision, and is left out.
    """
    transcript = ""
    for command in [one for one in COMMAND.findall(text) if "--force" not in one][:1]:
        code, out = paste(cluster, command)
        assert code in (0, 3) or COMMAND.search(out), f"the command works, or says what to do instead: {command}\n{out}"
        transcript += f"$ {command}\n{out}" + follow(cluster, out.replace(command + "\n", ""))
    return transcript


def follow_until_healthy(cluster):
    """Follows the advice for one problem after the other.  Returns all output."""
    transcript = []

    def is_healthy():
        code, out, _ = cluster.txctl("status", "--verbose")
        problems = "\n".join(line for line in out.splitlines() if line.startswith("problem"))
        transcript.append(f"{problems}\n{follow(cluster, problems)}")
        return code == 0

    try:
        poll(is_healthy, 60, "the cluster is healthy")
    except Failure as failure:
        raise Failure(f"{failure}:\n" + "\n".join(list(dict.fromkeys(transcript))[-6:])) from None
    return "\n".join(transcript)
