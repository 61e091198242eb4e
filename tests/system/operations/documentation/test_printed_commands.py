# SPDX-License-Identifier: Apache-2.0
"""txctl accepts each command line that the operator's pages print, also those inside of a sentence.

Each command goes to a socket on which nobody listens.  The commands that connect to a database or write a directory
are left to the tests of their procedures.
"""
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from paths import TOP

PAGES = [Path(TOP, "README.md"), *sorted(Path(TOP, "doc/operations").glob("*.md"))]
ELSEWHERE = {"setup", "init", "plan", "apply", "replace", "dump", "history", "log", "key", "verify"}
FENCED = re.compile(r"^```(\w*)\n(.*?)^```", re.MULTILINE | re.DOTALL)
NAME_ALONE = re.compile(r"[a-z][a-z-]*")  # as in "txctl lost lists them"
VALUES = {"GTRID": "txc-2280540898fb8c03.161d4000004f.1p", "TOKEN": "5d1c0a7be3f29c41", "NUMBER": "1", "RM": "bank_pg",
          "$RM": "bank_pg", "AGENT": "db1", "$AGENT": "db1", "NAME": "db1"}


def printed_commands(text: str) -> set[str]:
    """Returns the arguments of txctl in sentences, and in blocks of code."""
    in_sentences = {" ".join(found.split()) for found in re.findall(r"`txctl ([^`]+)`", text)}
    fenced = [block for language, block in FENCED.findall(text) if language in ("sh", "text")]
    code = "\n".join([*fenced, *re.findall(r"^    .*", FENCED.sub("", text), re.MULTILINE)])
    in_code = re.findall(r"(?<!`)\btxctl ([^\n;|&>#\\]+)", re.sub(r"# .*", "", code))
    return {found for found in in_sentences if not NAME_ALONE.fullmatch(found)} | {found.strip() for found in in_code}


def is_accepted(arguments: str, directory: Path) -> bool:
    nobody = f"ipc://{directory}/nobody"
    words = [(VALUES | {"ENDPOINT": nobody}).get(word, word) for word in shlex.split(arguments)]
    done = subprocess.run(["src/txctl/txctl", *words, f"--coordinator={nobody}", "--timeout=1ms"], text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    return re.search("does not answer|cannot see|use --yes to confirm", done.stdout) is not None


def test_txctl_accepts_each_printed_command(tmp_path: Path) -> None:
    commands = {command for page in PAGES for command in printed_commands(page.read_text(encoding="utf-8"))
                if not ELSEWHERE & set(command.split())}
    assert len(commands) > 25
    assert [command for command in sorted(commands) if not is_accepted(command, tmp_path)] == []


@pytest.mark.parametrize("text", ["Save `txctl --json lost`.", "    txctl lost\n", "```sh\ntxctl status --all\n```"])
def test_a_wrong_command_is_found(tmp_path: Path, text: str) -> None:
    (command,) = printed_commands(text)
    assert not is_accepted(command, tmp_path)
