# SPDX-License-Identifier: Apache-2.0
"""The package for Node.js forms batches exactly as libtxcoord does."""
import batch_policy
from ecosystem import call


def test_the_queue_gives_the_orders_of_libtxcoord(project, tmp_path):
    call("node", "policy.ts", batch_policy.write_traces(tmp_path / "traces.json"), cwd=project)
