#!/usr/bin/env python3
"""What one application leaves in the agent's session is not there for the next one.

usage: tests/system/transactions/test_sessions.py [PATTERN]   from the build folder

Each case is a transaction that spoils its sessions behind a function, then a transfer and what it must find.
"""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from cases import check, run  # noqa: E402
from cluster import Cluster, poll  # noqa: E402

POSTGRESQL = """
CREATE TABLE owned (tenant text, what text);
GRANT ALL ON owned TO txagent;
CREATE FUNCTION become (tenant text) RETURNS text LANGUAGE sql AS $$ SELECT set_config('app.tenant', tenant, false) $$;
CREATE FUNCTION scratch () RETURNS int LANGUAGE plpgsql AS
    $$ BEGIN CREATE TEMPORARY TABLE acct AS SELECT 1 AS id, 1000000 AS bal; RETURN 1; END $$;
"""
MARIADB = """
CREATE FUNCTION bank.spoil () RETURNS INT BEGIN
    SET time_zone = '+09:00', sql_select_limit = 1, timestamp = 1; SELECT 'theirs' INTO @tenant; RETURN GET_LOCK('gate', 0); END;
CREATE FUNCTION bank.scratch () RETURNS INT BEGIN CREATE TEMPORARY TABLE acct (id INT, bal INT); RETURN 1; END;
"""


def spoil(cluster, *statements):
    code, out, err = cluster.txsql("\\begin", *statements, "\\commit")
    check("it commits", code == 0 and " committed" in out, f"{code} {out} {err}")


def balances(cluster):
    return (cluster.postgres.psql("-Atc", "SELECT bal FROM acct WHERE id = 1"),
            cluster.mariadb.sql("SELECT bal FROM acct WHERE id = 1"))


def transfer(cluster, *statements):
    """The next application; what its statements print."""
    before = [int(balance) for balance in balances(cluster)]
    code, out, err = cluster.txsql("\\begin", *statements, "@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = 1;",
                                   "@bank_my UPDATE acct SET bal = bal + 5 WHERE id = 1;", "\\commit")
    check("the transfer commits", code == 0 and " committed" in out, f"{code} {out} {err}")
    after = [int(balance) for balance in balances(cluster)]
    check("both accounts have changed", after == [before[0] - 5, before[1] + 5], f"{before} {after}")
    return out


def a_search_path_set_by_a_do_block(cluster):
    spoil(cluster, "@bank_pg DO $$BEGIN SET search_path = nowhere; END$$;")
    transfer(cluster)


def a_tenant_set_by_a_function(cluster):
    spoil(cluster, "@bank_pg SELECT become ('theirs');")
    transfer(cluster, "@bank_pg INSERT INTO owned VALUES (current_setting('app.tenant', true), 'mine');")
    owners = cluster.postgres.psql("-Atc", "SELECT count(*) FROM owned WHERE tenant = 'theirs'")
    check("the row is not the other tenant's", owners == "0", owners)


def temporary_tables_in_front_of_the_accounts(cluster):
    spoil(cluster, "@bank_pg SELECT scratch ();")
    spoil(cluster, "@bank_my SELECT scratch ();")
    transfer(cluster)


def locks_of_a_session(cluster):
    spoil(cluster, "@bank_pg DO $$BEGIN PERFORM pg_advisory_lock (7); END$$;", "@bank_my SELECT spoil ();")
    check("others get PostgreSQL's", cluster.postgres.psql("-Atc", "SELECT pg_try_advisory_lock (7)") == "t")
    poll(lambda: cluster.mariadb.sql("SELECT IS_FREE_LOCK ('gate')") == "1", 10, "others get MariaDB's")


def variables_set_by_a_function(cluster):
    spoil(cluster, "@bank_my SELECT spoil ();")
    seen = transfer(cluster, "@bank_my SELECT COUNT(*) AS rows_seen FROM (SELECT id FROM acct) AS a;",
                    "@bank_my SELECT CONCAT(@@time_zone, ' ', IFNULL(@tenant, 'nobody'), ' ', YEAR(NOW()) > 2000) AS v;")
    check("as in a new session", "SYSTEM nobody 1" in seen, seen)


def durability_taken_away_by_a_function(cluster):
    spoil(cluster, "@bank_pg DO $$BEGIN SET synchronous_commit = off; END$$;")
    seen = transfer(cluster, "@bank_pg SELECT 'now ' || current_setting('synchronous_commit') AS s;")
    check("commits wait for the disk", "now on" in seen, seen)


CASES = (a_search_path_set_by_a_do_block, a_tenant_set_by_a_function, temporary_tables_in_front_of_the_accounts,
         locks_of_a_session, variables_set_by_a_function, durability_taken_away_by_a_function)


def main():
    # One connection: the next branch gets the session of the one before.
    with Cluster(agents=("both",), settings={"connections": 1}) as cluster:
        cluster.start_databases(rows=10)
        cluster.postgres.psql("-c", POSTGRESQL)
        for function in MARIADB.split("END;\n"):
            if function.strip():
                cluster.mariadb.sql(f"DELIMITER //\n{function} END //")
        cluster.start_daemons()
        return run(CASES, cluster, pattern=sys.argv[1] if len(sys.argv) > 1 else None)


if __name__ == "__main__":
    sys.exit(main())
