# SPDX-License-Identifier: Apache-2.0
"""Finds the files that were added to a checkout after a commit."""
import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from processes import Failure

SIMILARITY = "80%"  # A moved file keeps its age if so much of its content has stayed.


def git(top, *arguments, **variables):
    return subprocess.check_output(["git", "-c", "safe.directory=*", "-C", top, *arguments], text=True,
                                   env=os.environ | variables)


def added_since(commit, top):
    """Returns the absolute paths of the added files.  A file counts even if git has not been told about it."""
    if not Path(top, ".git").exists():
        pytest.skip("only the history of git tells which files were added: run this test in a clone")
    try:
        git(top, "rev-parse", "--quiet", "--verify", f"{commit}^{{commit}}")
    except subprocess.CalledProcessError:
        raise Failure(f'this clone lacks the commit {commit}: run "git fetch --unshallow"') from None

    # git detects a move only to a file in its index.  A private index and object store leave the repository as it is.
    objects = Path(top, git(top, "rev-parse", "--git-path", "objects").strip())
    with tempfile.TemporaryDirectory() as private:
        variables = {"GIT_INDEX_FILE": f"{private}/index", "GIT_OBJECT_DIRECTORY": private,
                     "GIT_ALTERNATE_OBJECT_DIRECTORIES": str(objects.resolve())}
        git(top, "read-tree", "HEAD", **variables)
        git(top, "add", "--all", "--intent-to-add", **variables)
        names = git(top, "diff", "-z", "--name-only", "--diff-filter=A", f"--find-renames={SIMILARITY}", "-l0", commit,
                    **variables)
    paths = [Path(top, name) for name in names.split("\0") if name]
    return [path for path in paths if path.is_file() and not path.is_symlink()]
