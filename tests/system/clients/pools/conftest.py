# SPDX-License-Identifier: Apache-2.0
"""A cluster with a gateway, and the tables and functions that the programs of this directory use."""
import re

import pytest

from contract import CELLS, LANES
from jvm import jdbc_cluster
from shop import Gateway

IN_POSTGRES = f"""
CREATE TABLE cell (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, zone text NOT NULL DEFAULT '');
INSERT INTO cell (id) SELECT generate_series(0, {CELLS * LANES - 1});
CREATE FUNCTION bump (int) RETURNS int LANGUAGE sql AS 'UPDATE public.cell SET n = n + 1 WHERE id = $1 RETURNING n';
CREATE SCHEMA tenant;
CREATE VIEW tenant.cell AS SELECT * FROM public.cell WHERE false;
GRANT USAGE ON SCHEMA tenant TO app;
GRANT ALL ON cell, tenant.cell TO app"""

IN_MARIADB = f"""
CREATE TABLE cell (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, zone varchar(40) NOT NULL DEFAULT '');
INSERT INTO cell (id) VALUES {", ".join(f"({n})" for n in range(CELLS * LANES))};
CREATE DATABASE tenant;
CREATE TABLE tenant.cell LIKE cell;
GRANT SELECT, UPDATE ON tenant.* TO app@localhost;
DELIMITER //
CREATE FUNCTION bump (cell_id int) RETURNS int DETERMINISTIC
BEGIN UPDATE cell SET n = n + 1 WHERE id = cell_id; RETURN 1; END //
GRANT EXECUTE ON FUNCTION bump TO app@localhost"""


@pytest.fixture(scope="module")
def cluster():
    settings = {"lease": "8s", "postgres": ["max_connections=500"], "mariadb": ["--max-connections=500"]}
    with jdbc_cluster(rows=1000, agents=("both",), settings=settings) as cluster:
        cluster.postgres.psql("-c", IN_POSTGRES)
        cluster.mariadb.sql(IN_MARIADB)
        cluster.start_daemons()
        cluster.gate = Gateway(cluster).start()

        pg, my = (re.search(r":(\d+)/", cluster.properties[key])[1] for key in ("test.postgres", "test.mariadb"))
        cluster.variables |= cluster.gate.environment() | {"TXCOORD": cluster.endpoint, "PG_PORT": pg, "MY_PORT": my}
        yield cluster
