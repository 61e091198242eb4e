# SPDX-License-Identifier: Apache-2.0
"""What a global transaction costs a program in Node.js, against its own plain commits."""
import argparse
import functools
from pathlib import Path
from typing import Any

import nodejs
from bench import ROWS, Bench, check_total, header, run_csv
from cluster import poll
from costs import start
from groups import bank_cluster
from shop import Gateway


def node(options: argparse.Namespace) -> list[dict[str, Any]]:
    """transfers in Node.js through txgate, against a plain commit in each database from the same program"""
    with bank_cluster(options, options.replicas) as cluster:
        start(cluster)
        bench = Bench(cluster, options)
        environment = cluster.environment() | Gateway(cluster).start().environment()
        command = nodejs.command(Path(cluster.path("node")), Path(__file__).with_name("node_load.ts"))

        header(bench)
        for clients in options.clients or (1, 16):
            loads = {kind: functools.partial(run_csv, [*command, str(clients), str(options.seconds), kind, str(ROWS)],
                                             environment) for kind in ("global", "plain")}
            bench.alternate("node", clients, loads, "global")
        poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 30, "all branches have ended")
        check_total(cluster)
        return bench.rows
