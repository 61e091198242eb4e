# SPDX-License-Identifier: Apache-2.0
"""Today's daemons refuse the real programs of 0.6, and name the step.  The module needs the history of git."""
import os
import subprocess
import sys

import pytest

from cluster import Cluster, poll
from keys import Keyed
from paths import COMMIT_OF_0_6
from releases import build_of

pytestmark = pytest.mark.environment("releases")

PROGRAM = """
import sys, time, txcoord

with txcoord.Client(sys.argv[1]) as client:
    for _ in range(300):
        try:
            client.begin().close()
        except txcoord.Error as error:
            if "version" in str(error):
                sys.exit(str(error))
        time.sleep(0.1)
"""


@pytest.fixture(scope="module")
def old_build() -> str:
    return build_of(COMMIT_OF_0_6)


def await_line(cluster: Cluster, daemon: str, words: str) -> None:
    poll(lambda: words in cluster.tail(daemon, 1000), 30, f"{daemon} logs: {words}")


def test_a_new_replica_never_votes_in_a_group_of_0_6(old_build: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TXC_BUILD", old_build)
    with Cluster(agents=(), replicas=3) as cluster:
        cluster.group.start_all()
        cluster.group.await_settled()
        upgraded, other = cluster.group.followers()

        cluster.group.programs[upgraded] = f"{os.getcwd()}/src/txcoord/txcoord"
        cluster.group.start(upgraded)
        await_line(cluster, cluster.group.name(upgraded), "upgrade all replicas to 0.7 first")
        assert cluster.txctl("entry", "put", "/setting", "kept")[0] == 0

        cluster.group.kill(other)
        assert cluster.txctl("--timeout", "3s", "entry", "put", "/other", "lost")[0] != 0

        del cluster.group.programs[upgraded]
        cluster.group.start(upgraded)
        poll(lambda: "kept" in cluster.txctl("entry", "get", "/setting")[1], 60, "the replica can return to 0.6")


def test_an_agent_of_0_6_cannot_register(old_build: str) -> None:
    with Cluster(agents=("pg",)) as cluster:
        cluster.start_databases(rows=1)
        cluster.group.start_all()
        new_build, cluster.build = cluster.build, old_build
        cluster.start_agent("pg")
        cluster.build = new_build

        await_line(cluster, "agent_pg", "older than txcoord 0.7: upgrade it")
        assert "older than txcoord 0.7: upgrade it" in cluster.txctl("status")[1]
        assert cluster.rms() == {}


def test_a_library_of_0_6_with_a_key_loses_its_session(old_build: str) -> None:
    keys = Keyed(1, {})
    keys.new("client", "shop")
    keys.new("operator", "anna")
    keys.write()
    with Cluster(agents=(), network=keys) as cluster:
        cluster.variables = {"TXCOORD_KEY": keys.key("anna"), "TXCOORD_KEYRING": keys.keyring}
        cluster.start_daemons()
        variables = {"TXCOORD_KEY": keys.key("shop"), "PYTHONPATH": f"{old_build}/clients/python",
                     "TXCOORD_LIBRARY": f"{old_build}/src/libtxcoord/.libs/libtxcoord.so"}
        program = subprocess.run([sys.executable, "-Bc", PROGRAM, cluster.endpoint], capture_output=True, text=True,
                                 env=cluster.environment() | variables, timeout=120, check=False)
        assert "the version is not supported" in program.stderr
        await_line(cluster, cluster.group.name(1), "its library is older than txcoord 0.7: upgrade it")
