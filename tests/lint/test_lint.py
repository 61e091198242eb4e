# SPDX-License-Identifier: Apache-2.0
"""Static analysis of C, and linters for Python and shell.  Each must also find a planted fault.

These checks cover files of any age.  test_added_files.py has further ones for newer files.
"""
import re
from pathlib import Path

import pytest

from linters import CPPCHECK
from paths import TOP
from programs import NICE, run

GENERATED = {"target", "build", "node_modules", "__pycache__", ".libs"}
FILES = [path for name in ("src", "plugins", "clients", "tests", "contrib", "doc")
         for path in sorted(Path(TOP, name).rglob("*"))
         if path.is_file() and not GENERATED & set(path.relative_to(TOP).parent.parts)]


def head(path):
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read(200)


def scripts(suffix, interpreter):
    return [path for path in FILES if path.suffix == suffix or re.match(f"#!.*{interpreter}", head(path))]


def lint(command, files, planted, fault):
    assert len(files) > 10
    run(*NICE, *command, *files, cwd=TOP)
    planted.write_text(fault)
    assert planted.name in run(*command, planted, status=1, cwd=TOP)


@pytest.mark.slow
@pytest.mark.computing
@pytest.mark.timeout(3600)
def test_c(tmp_path):
    files = [path for name in ("src", "plugins") for path in Path(TOP, name).rglob("*.c")]
    lint([*CPPCHECK, "--std=c11"], files, tmp_path / "planted.c",
         "int f (void) { int a[2] = {0}; return a[2]; }\n")


def test_python(tmp_path):
    lint(["flake8", "--jobs=1"], scripts(".py", "python"), tmp_path / "planted.py", "print(undefined)\n")


def test_shell(tmp_path):
    files = scripts(None, r"\b(ba)?sh\b")
    command = ["shellcheck", "--severity=warning", "--external-sources", "--source-path=SCRIPTDIR"]
    lint(command, files, tmp_path / "planted.sh", "#!/bin/sh\ncd /nowhere\nls\n")


def test_each_source_file_names_its_licence():
    """The examples are for copying, and so have no such line."""
    sources = [path for path in FILES if path.suffix in (".c", ".h", ".py", ".java", ".go") and
               ".pb-c" not in path.name]
    without = {path for path in sources if "SPDX-License-Identifier: Apache-2.0" not in head(path)}
    assert without == {path for path in sources if path.is_relative_to(Path(TOP, "doc/examples"))}
