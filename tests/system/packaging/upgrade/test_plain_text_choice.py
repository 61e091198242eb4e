# SPDX-License-Identifier: Apache-2.0
"""A real cluster of version 0.6, with a gateway and databases in plain text, gets its choice before the upgrade."""
import json
import shutil
from pathlib import Path

import pytest

from installation import install_programs
from machines import Machines
from test_previous_release import old_build  # noqa: F401 (a fixture)

pytestmark = pytest.mark.environment("releases")

METRICS = "curl -sSf --cacert cluster/console/ca.pem https://10.77.0.1:7480/metrics"


def install_from(site: Machines, build: Path | str, monkeypatch) -> None:
    """Replaces the programs as a package does: running daemons keep the old ones."""
    with monkeypatch.context() as patch:
        patch.chdir(build)
        shutil.rmtree(site.folder / "next", ignore_errors=True)
        install_programs(site.folder / "next")
    site.must(f"chmod -R a+rx {site.folder}/next; cp -a --remove-destination {site.folder}/next/. {site.usr}")


def test_apply_asks_first_and_both_versions_take_the_answer(old_build, monkeypatch):  # noqa: F811
    new_build = Path.cwd()
    with Machines() as site:
        site.has_tls = False
        site.start(1)
        install_programs(site.folder / "new")
        new_txctl = f"{site.folder}/new/bin/txctl"
        install_from(site, old_build, monkeypatch)
        site.take_steps(site.must("txctl init cluster --replicas 10.77.0.1 --gates 10.77.0.1 "
                                  "bank_pg=postgres://postgres@10.77.0.254/bank "
                                  "bank_my=mariadb://root@10.77.0.254/bank"))
        site.await_health()
        site.postgres.psql("-c", "CREATE TABLE later ()")

        checks = json.loads(site.run(f"TXCOORD_CONFIG=cluster/operator/client.cfg {new_txctl} doctor --json "
                                     "--timeout 30s 2>/dev/null").stdout)["checks"]
        assert {one["subject"] for one in checks if one["check"] == "plain_text"} == {"bank_pg", "bank_my"}

        state = (site.home / "cluster/state.json").read_text()
        assert "gate_transport = tls" in site.refused(f"{new_txctl} apply cluster")
        site.edit("+gate_transport = tls\n databases")
        for name in "bank_pg", "bank_my":
            said = site.refused(f"{new_txctl} apply cluster")
            assert f"{name}: the connection to the server is not encrypted" in said and "accept = plain_text" in said
            site.edit(f"     {name}\n+        settings\n+            accept = plain_text")
        assert (site.home / "cluster/state.json").read_text() == state

        assert "The gateways get TLS" in site.must(f"{new_txctl} apply cluster")
        site.must("ssh root@10.77.0.1 sh <cluster/host1/install")
        assert "Nothing is left to do" in site.must(f"{new_txctl} apply cluster")
        site.must(METRICS)
        site.transfer()

        install_from(site, new_build, monkeypatch)
        site.must("ssh root@10.77.0.1 systemctl restart txagent txgate")
        site.await_health()
        site.must(METRICS)
        site.transfer()
        assert site.postgres.psql("-c", "SELECT has_table_privilege('txagent', 'later', 'SELECT')") == "f"
