# SPDX-License-Identifier: Apache-2.0
"""Each language's linter and type checker, on the files that were added after version 0.6.

The controls plant faults in a repository of their own, and call the same function as the test of this checkout.
"""
import shutil
from pathlib import Path

import pytest

import linters
from added_files import added_since, git
from paths import COMMIT_OF_0_6, TOP
from processes import Failure


def findings_of(tool, top, commit, scratch):
    scratch.mkdir()
    return "\n".join(linters.check(tool, top, added_since(commit, top), scratch))


@pytest.mark.parametrize("tool", linters.TOOLS, ids=lambda tool: tool.__name__)
def test_the_added_files_are_clean(tool, tmp_path):
    findings = findings_of(tool, Path(TOP), COMMIT_OF_0_6, tmp_path / "scratch")
    assert not findings, f"\n{findings}"


# --- controls

class Repository:
    """A checkout whose commit `base` has the given files."""

    def __init__(self, directory, files):
        self.top, self.scratch = directory / "checkout", directory / "scratch"
        self.write({"README": "", **files})
        git(self.top, "init", "--quiet")
        self.commit()
        self.base = git(self.top, "rev-parse", "HEAD").strip()

    def write(self, files):
        for name, text in files.items():
            (self.top / name).parent.mkdir(parents=True, exist_ok=True)
            (self.top / name).write_text(text, "utf-8")

    def commit(self):
        git(self.top, "add", "--all")
        git(self.top, "-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false",
            "commit", "--quiet", "--no-verify", "--message=Change")

    def added(self):
        return {str(path.relative_to(self.top)) for path in added_since(self.base, self.top)}

    def findings(self, tool):
        return findings_of(tool, self.top, self.base, self.scratch)


OVERFLOW = "int NAME (void) { int a[2] = {0}; return a[2]; }\n"
SELF_ASSIGNMENT = "\n\nfunc NAME(n int) {\n\tn = n\n}\n"
RAW_TYPE = "class NAME { java.util.List list; older other; }\n"

# Each case has a tool, the name of a file, its faulty text, and a part of the finding.
FAULTS = [
    (linters.cppcheck, "src/NAME.c", '#include "older.h"\n' + OVERFLOW, "arrayIndexOutOfBounds"),
    (linters.cppcheck, "tests/NAME.h", OVERFLOW, "arrayIndexOutOfBounds"),
    (linters.cppcheck, "tests/NAME.cpp", "void NAME () { int *p = new int[2]; delete p; }\n", "mismatchAllocDealloc"),
    (linters.flake8, "tests/NAME.py", "print(undefined)\n", "F821"),
    (linters.flake8, "contrib/NAME", "#!/usr/bin/env python3\nprint(undefined)\n", "F821"),
    (linters.mypy, "contrib/NAME.py", "import older\ndef add():\n    return 1 + ''\n", "[operator]"),
    (linters.mypy, "clients/python/txcoord/NAME.py", "def add(n):\n    return n + 1\n", "[no-untyped-def]"),
    (linters.gofmt, "tests/NAME.go", "package  planted\n", "+package planted"),
    (linters.go_vet, "tests/NAME.go", "package planted" + SELF_ASSIGNMENT, "self-assignment"),
    (linters.javac, "tests/NAME.java", RAW_TYPE, "[rawtypes]"),
    (linters.shellcheck, "contrib/NAME.sh", "#!/bin/sh\nls $1\n", "SC2086"),
    (linters.shellcheck, "contrib/NAME", "#!/bin/bash\nls $1\n", "SC2086"),
    (linters.eslint, "src/NAME.js", "document.title = missing?.title ?? '';\n", "no-undef"),
    (linters.eslint, "doc/NAME.mjs", "let n = await Promise.resolve();\nn ||= missing;\n", "no-undef"),
    (linters.oxlint, "tests/NAME.ts", "debugger;\n", "no-debugger"),
    (linters.tsc, "tests/NAME.ts", 'import { run } from "txcoord";\nawait run(5);\n', "TS2345"),
]


@pytest.mark.parametrize("tool, name, text, finding", FAULTS,
                         ids=[f"{tool.__name__}-{name.replace('/', '-')}" for tool, name, *_ in FAULTS])
def test_control_a_fault_is_found_in_an_added_file_and_not_in_an_older_one(tmp_path, tool, name, text, finding):
    def file(stem):
        return {name.replace("NAME", stem): text.replace("NAME", stem)}

    repository = Repository(tmp_path, file("older") | {"src/older.h": OVERFLOW})
    repository.write(file("planted"))
    findings = repository.findings(tool)
    assert "planted" in findings and finding in findings and "older" not in findings


def test_each_tool_has_a_control():
    assert {tool for tool, *_ in FAULTS} == set(linters.TOOLS)


def test_the_types_of_tests_are_not_checked(tmp_path):
    repository = Repository(tmp_path, {})
    repository.write({"tests/helper.py": "1 + ''\n", "doc/test_example.py": "1 + ''\n"})
    assert repository.findings(linters.mypy) == ""


@pytest.mark.parametrize("tool, name, text", [(linters.go_vet, "NAME.go", "package p\n\nvar NAME int = missing\n"),
                                              (linters.javac, "NAME.java", "class NAME { older a; Missing b; }\n")],
                         ids=["go", "java"])
def test_an_older_file_that_does_not_compile_is_no_silent_pass(tmp_path, tool, name, text):
    repository = Repository(tmp_path, {name.replace("NAME", "older"): text.replace("NAME", "older")})
    good = text.replace("missing", "1").replace("Missing", "int")
    repository.write({name.replace("NAME", "planted"): good.replace("NAME", "planted")})
    assert "older" in repository.findings(tool)


@pytest.mark.environment("ecosystem")
@pytest.mark.parametrize("tool, project, name, text, finding", [
    (linters.go_vet, "clients/go", "txgorm/planted.go", "package txgorm" + SELF_ASSIGNMENT, "self-assignment"),
    (linters.go_vet, "doc/examples/shop-go", "planted.go", "package main" + SELF_ASSIGNMENT, "self-assignment"),
    (linters.javac, "clients/java", "txcoord-spring-boot-starter/src/main/java/planted.java",
     "class planted { java.util.List list; org.springframework.boot.Banner banner; }\n", "[rawtypes]")],
    ids=["adapter", "go_module", "maven"])
def test_control_a_fault_is_found_in_a_project_that_downloads_libraries(tmp_path, tool, project, name, text, finding):
    shutil.copytree(Path(TOP, project), tmp_path / "checkout" / project, ignore=shutil.ignore_patterns("target"))
    repository = Repository(tmp_path, {})
    repository.write({f"{project}/{name}": text})
    findings = repository.findings(tool)
    assert "planted" in findings and finding in findings and "\n" not in findings


# --- which files count as added

def lines(word, count=20):
    return "".join(f"{word} {number}\n" for number in range(count))


@pytest.mark.parametrize("commits", [False, True], ids=["untracked", "committed"])
def test_a_new_file_is_added_and_a_moved_one_is_older(tmp_path, commits):
    repository = Repository(tmp_path, {"changed": lines("a"), "moved": lines("b"), "rewritten": lines("c"),
                                       ".gitignore": "*.o\n"})
    for name in "moved", "rewritten":
        (repository.top / name).unlink()
    repository.write({"changed": lines("d"), "there/moved": lines("b") + "one more line\n",
                      "there/rewritten": lines("c", 12) + lines("e", 8), "there/new file": lines("f"), "built.o": ""})
    if commits:
        repository.commit()
    before = git(repository.top, "status", "--short")
    assert repository.added() == {"there/rewritten", "there/new file"}
    assert git(repository.top, "status", "--short") == before


def test_a_tree_without_the_history_is_no_silent_pass(tmp_path):
    repository = Repository(tmp_path, {})
    repository.write({"new": ""})
    repository.commit()
    git(tmp_path, "clone", "--quiet", "--depth=1", f"file://{repository.top}", "shallow")
    with pytest.raises(Failure, match="git fetch --unshallow"):
        added_since(repository.base, tmp_path / "shallow")

    shutil.rmtree(tmp_path / "shallow/.git")
    with pytest.raises(pytest.skip.Exception, match="in a clone"):
        added_since(repository.base, tmp_path / "shallow")
