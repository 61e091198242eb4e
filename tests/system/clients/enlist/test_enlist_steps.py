# SPDX-License-Identifier: Apache-2.0
"""Runs the groups of enlist_steps.c."""
import concurrent.futures

import pytest

from cluster import Cluster, poll
from enlisted import accounts

pytestmark = pytest.mark.asan


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as cluster:
        cluster.start_databases(rows=10)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


def run_group(cluster, group):
    status, out, errors = cluster.tool("tests/system/clients/enlist/enlist_steps", cluster.endpoint,
                                       cluster.postgres.conninfo("app"), "", cluster.mariadb.socket, "app", group)
    assert status == 0, out + errors


@pytest.mark.parametrize("group", ["endings", "beside_callbacks", "unanswered", "without_host", "one_writer",
                                   "destroyed", "canceled", "stalled", "misuse", "refused_while_enlisting",
                                   "burst", "overdue"])
def test_in_c(cluster, group):
    run_group(cluster, group)


def test_the_program_keeps_its_notice_receiver_and_its_argument(cluster):
    cluster.postgres.rows("""
        CREATE TABLE noisy (i int);
        GRANT ALL ON noisy TO app;
        CREATE FUNCTION warn() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE WARNING 'noise'; RETURN NULL; END$$;
        CREATE CONSTRAINT TRIGGER warn AFTER INSERT ON noisy INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION warn()""")
    run_group(cluster, "notices")


def test_the_standbys_warning_is_seen_with_any_notice_receiver(cluster):
    rows = cluster.postgres.rows

    def name_standby(name):
        rows(f"ALTER SYSTEM SET synchronous_standby_names = '{name}'")
        rows("SELECT pg_reload_conf()")
        poll(lambda: rows(f"SELECT 1 WHERE current_setting('synchronous_standby_names') = '{name}'"), 20, "the reload")
        for _ in range(2):  # The checkpointer turns the waiting on, and reads its settings between two checkpoints.
            rows("CHECKPOINT")

    def cancel_waits():
        rows("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = 'app'")
        return program.done()

    name_standby("absent")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        try:
            program = pool.submit(run_group, cluster, "standby")
            poll(cancel_waits, 60, "the program ends")
        finally:
            name_standby("")
    program.result()
