# SPDX-License-Identifier: Apache-2.0
"""Builds txcoord's packages with Maven and pip, as a user does, and the projects that depend on them."""
import functools
import os
import shutil
import subprocess
import sys
from pathlib import Path

from paths import TOP
from processes import Failure
from programs import downloads

EXAMPLES, TESTS = Path(TOP, "doc/examples"), Path(TOP, "tests/system/clients/ecosystem")


def environment(**more):
    """A user's program finds nothing of the source tree or the build."""
    hidden = ("PYTHONPATH", "TXCOORD_LIBRARY", "LD_LIBRARY_PATH", "GOROOT", "PYTEST_")
    return {name: value for name, value in os.environ.items() if not name.startswith(hidden)} | more


def call(*command, cwd=None, **variables):
    done = subprocess.run(command, cwd=cwd, env=environment(**variables), stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode != 0:
        raise Failure(f"{' '.join(map(str, command))} has failed:\n{done.stdout[-30000:]}")
    return done.stdout


def copy(project, directory):
    return Path(shutil.copytree(project, Path(directory, Path(project).name), ignore=shutil.ignore_patterns("target")))


def mvn(project, *arguments, **variables):
    return call("mvn", "--batch-mode", "--no-transfer-progress", f"-Dmaven.repo.local={downloads()}/maven", *arguments,
                cwd=project, **variables)


@functools.cache
def install_jars():
    mvn(f"{TOP}/clients/java", "install")


def class_path(project):
    """Compiles a project of Maven."""
    mvn(project, "compile", "dependency:build-classpath", "-Dmdep.outputFile=target/path")
    return [f"{project}/target/classes", *Path(project, "target/path").read_text().split(":")]


def python_environment(directory):
    """Makes a virtual environment with txcoord and the frameworks, and returns the directory of its programs."""
    call(sys.executable, "-m", "venv", directory)
    call(directory / "bin/pip", "install", "--no-compile", "./clients/python", "-r", TESTS / "requirements.txt",
         cwd=TOP)
    return directory / "bin"
