# SPDX-License-Identifier: Apache-2.0
"""The simulator over thousands of fixed seeds, and over some that change with each commit."""
import subprocess
import zlib

import pytest

from paths import TOP
from programs import NICE, run

pytestmark = [pytest.mark.computing, pytest.mark.timeout(3600)]

FIXED = ["1-2000", "2001-3000 --mode mixed", "3001-4000 --services", "201-1000 --stopped",
         "5001-6000 --enlisted --mode mixed", "6001-6190 --enlisted --goes-back", "1-190 --forgets",
         "4001-4400 --names",
         "4401-4600 --names --mode mixed", "7001-7300 --readers --enlisted", "7301-7600 --readers --mode mixed",
         "8001-8300 --maintenance --mode mixed", "8301-8490 --maintenance --goes-back",
         "10001-10500 --crowded --mode mixed", "10501-10800 --crowded --enlisted", "10801-11000 --crowded --names",
         "1-190 --crowded --readers", "1-190 --crowded --services", "11001-11500 --lasting --mode mixed",
         "12001-13000 --calls", "13001-13300 --calls --enlisted", "1-190 --calls --readers", "1-190 --calls --hostile",
         "9001-9300 --forger --enlisted --maintenance", "9301-9490 --forger --readers --mode mixed"]


@pytest.mark.parametrize("options", FIXED)
def test_fixed_seeds(options):
    run(*NICE, "tests/sim/txsim", "--seeds", *options.split())


@pytest.mark.parametrize("options", ["--mode mixed", "--enlisted"])
def test_the_seeds_of_this_commit(options):
    """A failure repeats on the same commit.  A tarball has no commit, and so always gets the same seeds."""
    commit = subprocess.run(["git", "-c", "safe.directory=*", "-C", TOP, "rev-parse", "HEAD"], capture_output=True,
                            check=False).stdout
    first = 10000 + zlib.crc32(commit)
    run(*NICE, "tests/sim/txsim", "--seeds", f"{first}-{first + 149}", *options.split())
