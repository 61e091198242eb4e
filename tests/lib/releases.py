# SPDX-License-Identifier: Apache-2.0
"""Builds of earlier releases, from the history of git.  They need the set "releases" of contrib/packages."""
import os

from paths import TOP
from programs import NICE, install_once, run


def build_of(commit):
    """Builds the commit once.  Returns the directory, which has both the sources and the programs."""
    def build(tree):
        tree.mkdir()
        run("git", "-c", "safe.directory=*", "-C", TOP, "archive", f"--output={tree}/source.tar", commit)
        run("sh", "-ec", "tar -xf source.tar; ./bootstrap; ./configure CFLAGS=-O0", cwd=tree)
        run(*NICE, "make", f"-j{os.cpu_count()}", cwd=tree)

    return str(install_once(f"txcoord-{commit}-with-java", build))
