# SPDX-License-Identifier: Apache-2.0
"""In a checkout, builds the C library and the programs into the package.

With TXCOORD_SYSTEM=1 the package gets neither, and uses those of the system.
"""
import os
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

import setuptools
from setuptools.command.build_py import build_py

BUNDLE = Path(__file__).resolve().parent.parent.parent / "contrib" / "bundle"
PROGRAMS = ["txcoord", "txagent", "txctl", "txgate", "txsql"]


class Build(build_py):
    def run(self):
        shutil.rmtree(Path(self.build_lib, "txcoord"), ignore_errors=True)  # An earlier build may have left a library.
        super().run()


class BuildWithPrograms(Build):
    def run(self):
        if sys.platform != "linux":
            sys.exit(f"txcoord supports only Linux, and this is {sys.platform}: use a container, or the HTTP API")
        super().run()
        package = Path("txcoord") if getattr(self, "editable_mode", False) else Path(self.build_lib, "txcoord")
        if subprocess.run([sys.executable, BUNDLE, "--programs", package], check=False).returncode != 0:
            sys.exit('cannot build txcoord: "contrib/packages build bundle" installs what the build needs')


entry_points = {"pytest11": ["txcoord = txcoord.pytest_plugin"]}
if BUNDLE.exists() and not os.environ.get("TXCOORD_SYSTEM"):
    entry_points["console_scripts"] = [f"{name} = txcoord.programs:main" for name in PROGRAMS]
    setuptools.setup(entry_points=entry_points, cmdclass={"build_py": BuildWithPrograms},
                     options={"bdist_wheel": {"plat_name": sysconfig.get_platform()}})
else:
    setuptools.setup(entry_points=entry_points, cmdclass={"build_py": Build})
