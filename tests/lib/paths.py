# SPDX-License-Identifier: Apache-2.0
"""Where the tests find the source tree."""
import hashlib
import os
import shutil
import subprocess
from pathlib import Path

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
# A Python program that a test starts finds the same modules as the test with this PYTHONPATH.
PYTHONPATH = f"{TOP}/tests/lib:{TOP}/clients/python"
COMMIT_OF_0_5 = "fa36e23d"
COMMIT_OF_0_6 = "91935651"
COMMIT_OF_0_7 = "9b282b49"


def copy_sources(directory):
    """Copies the source tree as a new checkout has it: without builds, and without the results of bootstrap."""
    generated = shutil.ignore_patterns("build*", ".git", ".txcoord", ".venv", "autom4te.cache", "aclocal.m4",
                                       "configure", "config.*", "Makefile.in")
    shutil.copytree(TOP, directory, dirs_exist_ok=True, copy_function=shutil.copy,
                    ignore=lambda parent, names: generated(parent, names) if parent == TOP else [])


def hash_of_sources():
    """Returns a hash of the commit and of all uncommitted changes, or None if git cannot tell them."""
    def git(*arguments):
        return subprocess.check_output(["git", "-c", "safe.directory=*", "-C", TOP, *arguments])

    if not Path(TOP, ".git").exists() or not shutil.which("git"):
        return None
    digest = hashlib.sha256(git("rev-parse", "HEAD") + git("diff", "--binary", "HEAD"))
    for name in git("ls-files", "-z", "--others", "--exclude-standard").split(b"\0"):
        path = Path(TOP, os.fsdecode(name))
        if path.is_file():
            digest.update(name + path.read_bytes())
    return digest.hexdigest()
