# SPDX-License-Identifier: Apache-2.0
"""Names and values that try to become code, and the checks that they have stayed text."""
import json
import os
import pty
import re
import subprocess
import sys
import tty

FORGED = "forged"  # A text tries to begin a line with this word, or to run it as a command.
PRINTABLE = ["'", '"', "`", "\\", "\\'", ";", "--", "/*", "%s", "%n", "*", "|", "&", ">", "#", "!", "$HOME", "{a}",
             f"$({FORGED})", f"`{FORGED}`", f";{FORGED}${{IFS}}x", f"';{FORGED};'"]
CONTROLS = [f"\n{FORGED}: x", f"\r{FORGED}", "\x1b[2J", "\x1b]0;title\x07", "\x08", "\x7f", "\x9b2J", "\u202e",
            f"\u2028{FORGED}"]
PIECES = [*PRINTABLE, *CONTROLS, " ", "я", "😀"]


def draw(rng, pieces=PIECES, n=4):
    return "".join(rng.choices(pieces, k=n))


def faults(output, may_break_lines=False):
    """Lists what a terminal would obey in this output, and the lines that a text has begun."""
    found = re.findall("[\x00-\x08\x0b-\x1f\x80-\x9f\u2028-\u202e]", output)
    return found + ([] if may_break_lines else re.findall(rf"(?m)^\s*{FORGED}.*", output))


def at_terminal(command, environment):
    """Returns what a program writes to a terminal without colours."""
    screen, terminal = pty.openpty()
    tty.setraw(terminal)
    with open(screen, "rb", buffering=0) as file:
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=terminal, stderr=terminal,
                              env=environment | {"TERM": "dumb"}):
            os.close(terminal)
            output = b""
            try:
                while part := file.read(65536):
                    output += part
            except OSError:  # Linux reports the end so.
                pass
    return output.decode()


def pasted(command):
    """Pastes a command of txctl into a shell.  Returns the arguments of each program that the shell then runs."""
    record = f"{sys.executable} -Ic 'import json, sys; print(json.dumps(sys.argv[1:]))'"
    script = f'txctl() {{ {record} "$@"; }}; {FORGED}() {{ {record} {FORGED}; }}; {command}'
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, timeout=60, cwd="/proc", check=False)
    return [json.loads(line) for line in done.stdout.splitlines()]
