# SPDX-License-Identifier: Apache-2.0
"""Where the tests find the source tree."""
import os
import shutil

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
# A Python program that a test starts finds the same modules as the test with this PYTHONPATH.
PYTHONPATH = f"{TOP}/tests/lib:{TOP}/contrib/python"


def copy_sources(directory):
    """Copies the source tree as a new checkout has it: without builds, and without the results of bootstrap."""
    generated = shutil.ignore_patterns("build*", ".git", ".txcoord", "autom4te.cache", "aclocal.m4", "configure",
                                       "config.*", "Makefile.in")
    shutil.copytree(TOP, directory, dirs_exist_ok=True, copy_function=shutil.copy,
                    ignore=lambda parent, names: generated(parent, names) if parent == TOP else [])
