# SPDX-License-Identifier: Apache-2.0
"""The simulator over thousands of fixed seeds, and over new seeds with random options."""
import os
import re
import subprocess

import pytest

from programs import NICE, run

pytestmark = [pytest.mark.slow, pytest.mark.computing, pytest.mark.timeout(3600)]

FIXED = ["1-2000", "2001-3000 --mode mixed", "3001-4000 --services", "201-1000 --stopped",
         "5001-6000 --enlisted --mode mixed", "6001-6190 --enlisted --goes-back", "1-190 --forgets",
         "4001-4400 --kv",
         "4401-4600 --kv --mode mixed", "7001-7300 --snapshots --enlisted", "7301-7600 --snapshots --mode mixed",
         "8001-8300 --maintenance --mode mixed", "8301-8490 --maintenance --goes-back",
         "101-300 --cut-link --mode mixed", "301-400 --cut-link --standbys --mode mixed",
         "10001-10500 --crowded --mode mixed", "10501-10800 --crowded --enlisted", "10801-11000 --crowded --kv",
         "1-190 --crowded --snapshots", "1-190 --crowded --services", "11001-11500 --lasting --mode mixed",
         "12001-13000 --propagation", "13001-13300 --propagation --enlisted", "1-190 --propagation --snapshots",
         "1-190 --propagation --hostile",
         "14001-15500 --standbys --mode mixed", "15501-15690 --standbys --forgets",
         "15701-15890 --standbys --goes-back --enlisted", "15901-16090 --standbys --snapshots --crowded",
         "17-400 --bad-standby", "401-500 --bad-standby --enlisted --mode mixed",
         "17001-18000 --lists", "18001-18300 --lists --enlisted --propagation", "1-190 --lists --snapshots --crowded",
         "18301-18490 --lists --standbys --mode mixed", "18501-18690 --lists --services --kv",
         "18701-18890 --lists --standbys --snapshots",
         "9001-9300 --forger --enlisted --maintenance", "9301-9490 --forger --snapshots --mode mixed",
         "1-2000 --revocations"]

FEATURES = ["--enlisted", "--maintenance", "--forger", "--services", "--propagation", "--kv", "--snapshots",
            "--crowded", "--standbys", "--lists"]
# Each of these options changes how a seed ends, or what is checked then.  So a run takes at most one of them.
WORLDS = ["--goes-back", "--forgets", "--stopped", "--lasting", "--hostile"]


@pytest.mark.parametrize("options", FIXED)
def test_fixed_seeds(options):
    run(*NICE, "tests/sim/txsim", "--seeds", *options.split())


def draw_options(rng):
    """Returns options for txsim.  Each feature is present or absent by itself, so that features meet in new ways."""
    options = [f"--mode={rng.choice(['2pc', '3pc', 'mixed', 'mixed'])}"]
    options += [feature for feature in FEATURES if rng.random() < 0.2]
    if rng.random() < 0.5:
        options.append(rng.choice(WORLDS))
    return options


@pytest.mark.hunt(minutes=1, rounds=100, weight=6)
@pytest.mark.parametrize("part", [pytest.param(part, marks=pytest.mark.xdist_group(f"random_seeds_{part}"))
                                  for part in range(2)])
def test_seeds_with_random_options(part, rng, rounds):
    """--rounds counts the sets of options.  Each gets too few seeds to meet every fault, so only violations count."""
    for _ in range(rounds or 20):
        first = rng.randrange(1, 1 << 40)
        txsim, options = os.path.abspath("tests/sim/txsim"), draw_options(rng)
        done = subprocess.run([*NICE, txsim, f"--seeds={first}-{first + 24}", *options, "--quiet"], check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

        if violation := re.search(r"^seed (\d+): .*", done.stdout, re.MULTILINE):
            pytest.fail(f"{violation[0]}\nIts trace: {txsim} --seeds={violation[1]} {' '.join(options)} --trace",
                        pytrace=False)
        assert done.stdout.endswith("\n25 seeds, 0 violations\n"), done.args
