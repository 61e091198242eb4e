# SPDX-License-Identifier: Apache-2.0
"""Gives programs for Node.js txcoord's package, and the libraries of tests/system/clients/node/package-lock.json."""
import fcntl
import functools
import hashlib
import shutil
from collections.abc import Callable, Iterable
from pathlib import Path

from ecosystem import call
from paths import TOP
from programs import downloads

PACKAGE, TESTS = Path(TOP, "clients/node"), Path(TOP, "tests/system/clients/node")
MANIFEST = Path(TOP, "package.json")  # npm installs from a git URL only what is at the top of the repository.

# Prisma would otherwise look for updates, and download the program for migrations.
OFFLINE = {"CHECKPOINT_DISABLE": "1", "PRISMA_SCHEMA_ENGINE_BINARY": "/bin/false"}


def _made_once(name: str, sources: Iterable[Path], make: Callable[[Path], None]) -> Path:
    """Returns a directory among the downloads, which `make` fills once for each content of the sources."""
    digest = hashlib.sha256(b"".join(source.read_bytes() for source in sources)).hexdigest()[:16]
    directory = downloads() / "node" / f"{name}-{digest}"
    directory.parent.mkdir(exist_ok=True)
    with open(directory.parent / f"{name}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / "complete").exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            make(directory)
            (directory / "complete").touch()
    return directory


@functools.cache
def libraries() -> Path:
    """Returns a directory node_modules.  It has a client for each schema of Prisma, with the schema's name."""
    schemas = sorted(TESTS.glob("*.prisma"))
    files = TESTS / "package.json", TESTS / "package-lock.json", *schemas

    def install(directory: Path) -> None:
        for file in files:
            shutil.copy(file, directory)
        call("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", cwd=directory)
        for schema in schemas:
            call(directory / "node_modules/.bin/prisma", "generate", "--schema", schema.name, cwd=directory, **OFFLINE)
            # Node.js runs TypeScript only if its real path is outside of node_modules.
            (directory / "node_modules" / schema.stem).symlink_to(f"../{schema.stem}")

    return _made_once("libraries", files, install) / "node_modules"


def tool(name: str) -> Path:
    return libraries() / ".bin" / name


@functools.cache
def _compiled(top: Path) -> Path:
    package, manifest = (top / path.relative_to(TOP) for path in (PACKAGE, MANIFEST))

    def compile_into(directory: Path) -> None:
        shutil.copy(manifest, directory)
        call(tool("tsc"), "--project", package, "--outDir", directory / "clients/node/dist",
             "--typeRoots", libraries() / "@types")

    return _made_once("txcoord", [*sorted(package.glob("src/*.ts")), package / "tsconfig.json", manifest],
                      compile_into)


def project(directory: Path, *sources: Path, top: Path = Path(TOP)) -> Path:
    """Copies files that have no package of their own into a new project, and returns that.  top: txcoord's tree."""
    home = directory / "project"
    shutil.copytree(_compiled(top), home / "node_modules/txcoord")
    (directory / "node_modules").symlink_to(libraries())
    (home / "package.json").write_text('{"type": "module"}\n', "ascii")
    for source in sources:
        shutil.copy(source, home)
    return home


def example(directory: Path, source: Path) -> Path:
    """Copies a project that has a package of its own and uses Prisma.  Returns the copy, with its generated clients."""
    home = shutil.copytree(source, project(directory), dirs_exist_ok=True)
    call("npm", "run", "generate", cwd=home, **OFFLINE)
    return Path(home)


def command(directory: Path, source: Path, top: Path = Path(TOP), modules: Iterable[Path] = ()) -> list[str]:
    """Returns the command that runs a program, which imports these modules.  It also works with another PATH."""
    return [call("node", "--print", "process.execPath").strip(),
            str(project(directory, source, *modules, top=top) / source.name)]
