# SPDX-License-Identifier: Apache-2.0
"""The ways in which editors and shells save a text, and files that are no text."""
import os
import resource
from collections.abc import Callable, Iterator
from pathlib import Path

# Each of these must be read like the text itself.
SAME: dict[str, Callable[[str], bytes]] = {
    "clean": lambda text: text.encode(),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "byte order mark": lambda text: text.encode("utf-8-sig"),
    "Notepad": lambda text: text.rstrip("\n").replace("\n", "\r\n").encode("utf-8-sig"),
    "no last newline": lambda text: text.rstrip("\n").encode(),
    "empty lines at the end": lambda text: (text + "\n\n").encode(),
}

# The same holds for these, except in a password.
SPACED: dict[str, Callable[[str], bytes]] = {
    "trailing blanks": lambda text: text.replace("\n", " \t\n").encode(),
    "empty lines": lambda text: ("\n" + text.replace("\n", "\n\n")).encode(),
}


def save(path: Path, content: bytes) -> Path:
    path.unlink(missing_ok=True)
    path.touch(0o600)
    path.write_bytes(content)
    return path


def spoil(path: Path, text: str) -> Iterator[str]:
    """Makes the file wrong in one way after the other.  Yields a pattern for the cause that its refusal must name."""
    for encoding in "utf-16", "utf-16-be":
        save(path, text.encode(encoding))
        yield "UTF-16"
    save(path, text.encode() + b"\0")
    yield "NUL"
    save(path, text.encode() + b"#" * (17 << 20))
    yield r"larger than \d+ [KM]iB"
    os.truncate(path, 1 << 36)
    yield r"larger than \d+ [KM]iB"
    path.unlink()
    path.symlink_to("/dev/zero")
    yield r"not a regular file|larger than \d+ [KM]iB"
    path.unlink()


def limit_resources() -> None:
    """For preexec_fn: ends a program that reads without a limit, or in quadratic time."""
    resource.setrlimit(resource.RLIMIT_CPU, (5, 5))
    if "sanitize" not in Path(os.environ["TXC_BUILD"], "config.log").read_text(errors="replace")[:1000]:
        resource.setrlimit(resource.RLIMIT_DATA, (512 << 20, 512 << 20))
