# SPDX-License-Identifier: Apache-2.0
"""Builds Go programs with txcoord's package.  tests/go.mod names their libraries, which Go downloads once."""
import shutil
import tempfile
from pathlib import Path

from ecosystem import call, copy
from paths import TOP

MODULE = Path(TOP, "tests")


def go(directory: Path | str, *arguments: Path | str, **variables: str) -> str:
    """Runs the go command in a directory, and returns its output.  A go.work of the developer has no effect."""
    workspace = Path(directory, "go.work")
    return call("go", *arguments, cwd=directory, CGO_ENABLED="0",
                GOWORK=str(workspace) if workspace.exists() else "off", **variables)


def build(program: Path | str, *sources: Path | str, package: Path | str = f"{TOP}/clients/go") -> Path:
    """Compiles files that have no module of their own, as a program or as tests.  package: that of txcoord."""
    command = ["test", "-c", "-vet=off"] if any(str(source).endswith("_test.go") for source in sources) else ["build"]
    with tempfile.TemporaryDirectory() as scratch:
        for name in "go.mod", "go.sum":
            shutil.copyfile(MODULE / name, Path(scratch, name))
        go(MODULE, "mod", "edit", *(f"-replace=txcoord{part}={package}{part}" for part in ("", "/txgorm", "/txpgx")),
           f"{scratch}/go.mod")
        go(MODULE, *command, "-buildvcs=false", f"-modfile={scratch}/go.mod", "-o", program, *sources)
    return Path(program)


def project(source: Path, directory: Path) -> Path:
    """Copies a module, and puts it into a workspace with txcoord's modules, as a user does."""
    copied, modules = copy(source, directory), directory / "modules"
    call(f"{TOP}/clients/go/export", modules)
    call("go", "work", "init", ".", modules, *(modules / name for name in ("txgorm", "txotel", "txpgx")), cwd=copied)
    return copied
