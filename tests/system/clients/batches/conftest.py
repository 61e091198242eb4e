# SPDX-License-Identifier: Apache-2.0
"""A bank with a gateway, and the puppets of C and Go."""
from pathlib import Path

import pytest

import golang
from batch_puppets import Puppet
from library import bank, compile_program
from shop import Gateway

HERE = Path(__file__).parent
TABLES = ("CREATE TABLE work (n int PRIMARY KEY); CREATE TABLE bookings (room int); "
          "CREATE TABLE receipts (n int); CREATE TABLE later (n int UNIQUE {})")


@pytest.fixture(scope="module")
def cluster():
    with bank(lease="3s") as cluster:
        cluster.postgres.rows(TABLES.format("DEFERRABLE INITIALLY DEFERRED") +
                              "; GRANT ALL ON work, bookings, receipts, later TO app")
        cluster.mariadb.sql(TABLES.format(""))
        cluster.gate = Gateway(cluster).start()
        cluster.variables |= cluster.gate.environment() | {
            "PG_DSN": cluster.postgres.conninfo("app"), "MYSQL_DSN": f"app@unix({cluster.mariadb.socket})/bank"}
        yield cluster


@pytest.fixture(scope="module")
def commands(cluster):
    go = golang.build(cluster.path("go_puppet"), HERE / "puppet.go")
    return {way: [go, way] for way in ("joining", "conn", "pgx", "gorm")} | {
        "c": [compile_program(cluster, HERE / "puppet.c")]}


@pytest.fixture(scope="module")
def puppets(cluster, commands):
    """Returns a function that gives the puppet of a way.  The calls of all of them have different numbers."""
    started = {}

    def puppet(way):
        if way not in started:
            started[way] = Puppet(commands[way], cluster.environment(), 1 + 10000 * len(started))
            started[way].finish([started[way].start("warm-up", "pg SELECT 1|my SELECT 1")])
        return started[way]

    yield puppet
    for one in started.values():
        one.open_all_gates()
    assert [one.close() for one in started.values()] == [0] * len(started)
