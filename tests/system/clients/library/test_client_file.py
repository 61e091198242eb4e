# SPDX-License-Identifier: Apache-2.0
"""Programs find a cluster with keys through the file that TXCOORD_CONFIG names, as the tools do."""
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import jvm
from cluster import Cluster
from examples import check_commit, runner
from keys import Keyed

NOWHERE = "ipc:///nowhere/at/all"
PYTHON = {
    "client": "txcoord.Client().close()",
    "sqlalchemy": "import sqlalchemy, txcoord.sqlalchemy; engine = sqlalchemy.create_engine('mysql+pymysql://'); "
                  "txcoord.sqlalchemy.GlobalSession(engines={engine: 'bank_my'}).connected_client()",
    "django": "from django.conf import settings; settings.configure(); import txcoord.django; "
              "txcoord.django.client.begin().close(); txcoord.django.client.close()",
}
JAVA = """public class Begin {
    public static void main(String[] arguments) throws Exception {
        try (var manager = new txcoord.TxcTransactionManager()) {
            manager.begin();
            manager.commit();
        }
    }
}"""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    keys = Keyed(1, {"both": "bank_pg,bank_my"}, os.environ["TXC_BUILD"])
    keys.new("client", "shop", "--rm", "bank_pg,bank_my")
    keys.new("operator", "operator")
    keys.write()
    with Cluster(agents=("both",), network=keys) as cluster:
        cluster.variables = {"TXCOORD_KEY": keys.key("operator"), "TXCOORD_KEYRING": keys.keyring}
        cluster.start_databases(rows=2)
        cluster.start_daemons()
        cluster.variables = {}
        yield cluster


def client_file(cluster: Cluster, has_endpoints: bool = True, key: str = "shop") -> str:
    path = Path(cluster.network.folder, "client.cfg")
    endpoints = f"coordinator = {cluster.endpoint}\n" if has_endpoints else ""
    path.write_text(f"{endpoints}keyring = ${{CONFIG_DIR}}/keyring\nkey = ${{CONFIG_DIR}}/{key}.key\n")
    return str(path)


@pytest.mark.parametrize("name, amount", [("transfer", 5), ("tx", 15)])
def test_the_file_counts_before_a_variable_that_was_left_in_the_shell(cluster: Cluster, name: str, amount: int) -> None:
    program = cluster.program(f"doc/examples/{name}")
    check_commit(cluster, runner(cluster, program, TXCOORD_CONFIG=client_file(cluster), TXCOORD=NOWHERE), amount)


@pytest.mark.parametrize("name, amount", [("transfer", 5), ("tx", 15)])
def test_a_file_may_have_only_the_keys(cluster: Cluster, name: str, amount: int) -> None:
    variables = {"TXCOORD_CONFIG": client_file(cluster, has_endpoints=False), "TXCOORD": cluster.endpoint}
    check_commit(cluster, runner(cluster, cluster.program(f"doc/examples/{name}"), **variables), amount)


def test_the_programs_endpoints_and_the_variable_of_the_key_count_first(cluster: Cluster) -> None:
    path = Path(client_file(cluster, key="operator"))
    path.write_text(path.read_text().replace(cluster.endpoint, NOWHERE))
    command = cluster.program("doc/examples/transfer"), cluster.endpoint
    status, said = runner(cluster, *command, TXCOORD_CONFIG=str(path))()
    assert status != 0 and "rm=" in said, "the file's key may run no SQL"
    check_commit(cluster, runner(cluster, *command, TXCOORD_CONFIG=str(path), TXCOORD_KEY=cluster.network.key("shop")))


@pytest.mark.parametrize("name", ["transfer", "tx"])
def test_a_wrong_file_is_an_error_that_names_it(cluster: Cluster, name: str) -> None:
    errors = {cluster.path("absent.cfg"): "absent.cfg", cluster.write("bad.cfg", "kee = x\n"): "bad.cfg:1"}
    for path, expected in errors.items():
        status, said = runner(cluster, cluster.program(f"doc/examples/{name}"), TXCOORD_CONFIG=path, TXCOORD=NOWHERE)()
        assert status != 0 and expected in said


@pytest.mark.parametrize("name", PYTHON)
def test_python_takes_the_file(cluster: Cluster, name: str) -> None:
    command = sys.executable, "-c", f"import txcoord; {PYTHON[name]}"
    assert runner(cluster, *command, TXCOORD_CONFIG=client_file(cluster), TXCOORD=NOWHERE)()[0] == 0
    status, said = runner(cluster, *command, TXCOORD="")()
    assert status != 0 and "TXCOORD_CONFIG" in said


def test_the_tests_of_a_user_do_not_follow_the_file(cluster: Cluster) -> None:
    script = "import txcoord.testing\nwith txcoord.testing.cluster({}): txcoord.Client()"
    assert "no coordinator is named" in runner(cluster, sys.executable, "-c", script,
                                               TXCOORD_CONFIG=client_file(cluster))()[1]


@pytest.mark.slow
def test_java_takes_the_file(cluster: Cluster, tmp_path: Path) -> None:
    (tmp_path / "Begin.java").write_text(JAVA)
    command = jvm.java(jvm.javac(tmp_path, [tmp_path / "Begin.java"], txcoord=jvm.library_of_make), "Begin")
    assert runner(cluster, *command, TXCOORD_CONFIG=client_file(cluster))()[0] == 0
    status, said = runner(cluster, *command, TXCOORD="")()
    assert status != 0 and "$TXCOORD_CONFIG" in said
