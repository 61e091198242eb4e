# SPDX-License-Identifier: Apache-2.0
"""The simulator over a short range of seeds in each mode.  These are too few seeds to meet every kind of fault."""
import re

import pytest

from programs import NICE, run

pytestmark = [pytest.mark.quick, pytest.mark.asan, pytest.mark.timeout(3600)]

RUNS = [
    "--seeds 1-600",
    "--seeds 1-100 --propagation",
    "--seeds 1-150 --lists --mode mixed",
    "--count",
    "--seeds 1-390 --mode 3pc",
    "--seeds 1-90 --standbys --mode mixed",
    "--seeds 1-16 --bad-standby",
    "--seeds 1-300 --members-alone",
    "--seeds 1-20 --kv",
    "--seeds 1-15 --kv --hostile",
    "--seeds 81-100 --kv --goes-back",
    "--seeds 1-100 --snapshots --mode mixed",
    "--seeds 1220-1220 --mode 3pc",
    "--seeds 1-30 --snapshots --hostile",
    "--seeds 1-40 --lasting --mode mixed",
    "--seeds 1-150 --crowded --mode mixed",
    "--seeds 2082150473-2082150473 --crowded --mode mixed",
    "--seeds 546-546 --crowded",
    "--seeds 1-30 --crowded --propagation --snapshots",
    "--seeds 471-471 --kv",
    "--seeds 1-20 --cut-link --mode mixed",
    "--seeds 2710901146-2710901150 --cut-link --standbys",
    "--seeds 2710904490-2710904494 --standbys --snapshots --lists",
    *(f"--seeds 1-190 --mode {mode} --hostile" for mode in ("2pc", "3pc")),
    "--seeds 1-100 --forger --mode mixed",
    "--seeds 1-100 --revocations",
    "--seeds 1-200 --stopped",
    "--seeds 1-100 --any-candidate --replicas 3",
    "--seeds 1-190 --goes-back",
    "--seeds 1-150 --mode 3pc --group-gone",
    "--schedule partition",
    "--schedule leader-dies",
]


@pytest.mark.parametrize("options", [pytest.param(options, marks=pytest.mark.xdist_group(f"few_seeds_{number % 4}"))
                                     for number, options in enumerate(RUNS)])
def test_no_invariant_is_violated(options):
    run(*NICE, "tests/sim/txsim", *options.split())


def test_two_phase_commit_only_blocks_without_the_group():
    output = run(*NICE, "tests/sim/txsim", *"--seeds 1-60 --mode 2pc --group-gone --verbose".split(), status=1)
    assert set(re.findall(r"^seed \d+: ([^:\n]+):", output, re.MULTILINE)) == {"blocked"}
