# SPDX-License-Identifier: Apache-2.0
"""Copies of a cluster's databases that run on, as a former primary does after a switchover.  No agent serves them."""
from cluster import Cluster
from databases import MariaDb, Postgres, free_port, twin


def former_postgres(cluster: Cluster, port: int | None = None) -> Postgres:
    """Starts a copy, which ends with the cluster.  Without a port, it listens only on a socket in its folder."""
    settings = ["listen_addresses=127.0.0.1", f"port={port}"] if port else []
    server = Postgres(cluster.path("former_pg"), settings, primary=cluster.postgres)
    with open(f"{server.data}/postgresql.auto.conf", "a", encoding="ascii") as file:
        file.write("primary_conninfo = ''\n")  # Commits would wait for a standby that streams.
    server.start()
    cluster.others.append(server)
    return server


def former_mariadb(cluster: Cluster) -> int:
    """Starts a read-only copy, which ends with the cluster, and returns its port.  The agents must not run yet."""
    port = free_port()
    cluster.mariadb.stop()
    server: MariaDb = twin(cluster.mariadb, cluster.path("former_my"))
    server.options = [*server.options, "--skip-networking=0", "--bind-address=127.0.0.1", f"--port={port}",
                      "--read-only"]
    cluster.mariadb.start()
    server.start()
    cluster.others.append(server)
    return port
