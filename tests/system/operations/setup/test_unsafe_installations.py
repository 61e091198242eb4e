# SPDX-License-Identifier: Apache-2.0
"""txctl setup, txctl init and txcoord dev name an unsafe setting and a missing statement before any program does."""
import os

import pytest

from databases import setup_command
from dev import Dev
from owned import Owned


@pytest.fixture(scope="module")
def site():
    with Owned() as site:
        yield site.start_servers(["full_page_writes=off"], ["--log-bin=bin", "--server-id=1", "--binlog-format=ROW",
                                                            "--sync-binlog=0"])


def test_setup_has_tasks_until_they_are_accepted(site):
    assert "[full_page_writes]" in site.setup("pg", "--dry-run", status=3).stderr
    assert "To do" not in site.setup("pg", "--dry-run", "--accept=full_page_writes").stderr

    said = site.setup("my", "--dry-run", "--accept=", status=3).stderr
    assert "[sync_binlog]" in said and "accept = synchronous_failover" in said and "will refuse transactions" in said

    said = site.setup("my", "--dry-run", "--accept=sync_binlog,asynchronous_failover").stderr
    assert "To do" not in said and "        accept = sync_binlog\n        accept = asynchronous_failover\n" in said


def test_init_writes_no_revision_until_all_is_settled(site):
    def manage(command, *arguments):
        status, out, said = site.tool("txctl", command, setup_command("")[2], site.path("cluster"), *arguments)
        return status, out + said

    site.create("bank2")
    databases = [f"bank_{kind}={site.server(kind).url(database='bank2')}" for kind in ("pg", "my")]
    status, said = manage("init", "--replicas=127.0.0.1", "--accept=asynchronous_failover", *databases)
    assert status == 1 and "RM:CHECK" in said, "a statement without a database would weaken PostgreSQL, too"

    status, said = manage("init", "--replicas=127.0.0.1", "--accept=bank_my:sync_binlog", *databases)
    assert status == 1 and "accept = full_page_writes" in said and "accept = asynchronous_failover" in said, said
    assert "sync_binlog" not in said and not os.path.exists(site.path("cluster/host1"))

    with open(site.path("cluster/cluster.cfg"), encoding="utf-8") as file:
        text = file.read().replace("accept = sync_binlog\n",
                                   "accept = sync_binlog\n            accept = asynchronous_failover\n")
    site.write("cluster/cluster.cfg", text)
    status, said = manage("apply")
    assert status == 1 and "accept = full_page_writes" in said and "asynchronous_failover" not in said, said

    settings = "        settings\n            accept = full_page_writes\n"
    site.write("cluster/cluster.cfg", text.replace("    bank_pg\n", f"    bank_pg\n{settings}"))
    status, said = manage("apply")
    assert status == 0 and os.path.exists(site.path("cluster/host1/install")), said


def test_dev_needs_no_statement_but_names_an_unsafe_setting(site, tmp_path):
    command = [site.program("txcoord"), "dev", "--yes", f"bank={site.mariadb.url()}"]
    with Dev(command, tmp_path) as dev:
        assert dev.ended() == 1
        assert "sync_binlog is not 1" in dev.said() and "--accept sync_binlog" in dev.said()
        assert "_failover" not in dev.said()
    with Dev([*command, "--accept", "sync_binlog"], tmp_path) as dev:
        assert "failed:" not in dev.ready().said()
    with Dev(command, tmp_path, env=os.environ | {"TXCOORD_DEV_ACCEPT": "sync_binlog"}) as dev:
        dev.ready()
