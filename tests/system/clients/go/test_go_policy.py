# SPDX-License-Identifier: Apache-2.0
"""Go's port of the policy for batches.  Python loads the C library for the cases, so this cannot run under ASan."""
from pathlib import Path

import batch_policy
import golang
from paths import TOP


def test_go_has_the_policy_of_the_c_library(tmp_path):
    traces = batch_policy.write_traces(tmp_path / "traces.json")
    said = golang.go(Path(TOP, "clients/go"), "test", "-v", "-run", "Policy", TXCOORD_BATCH_TRACES=traces)
    assert "--- PASS: TestThePolicyIsThatOfTheCLibrary " in said
