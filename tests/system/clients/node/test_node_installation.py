# SPDX-License-Identifier: Apache-2.0
"""The commands of doc/guide/node.md install the package for the example shop, which then needs no checkout."""
import json
import os
import shutil
from pathlib import Path

import pytest

import examples
import nodejs
from customers import CANNOT_PAY, EXISTS, PLACED, send
from databases import free_port
from dev import two_servers
from ecosystem import EXAMPLES, call, environment
from processes import Process, poll
from shop import listens

pytestmark = pytest.mark.environment("ecosystem")

_, FROM_GIT = examples.blocks("doc/guide/node.md", "sh")  # test_release_files.py runs the first block.
FROM_PACKAGE = "(cd CHECKOUT && npm install && npm pack); mv CHECKOUT/*.tgz .; npm install ./*.tgz"


@pytest.fixture(scope="module")
def servers():
    with two_servers() as servers:
        servers.pg((EXAMPLES / "shop.sql").read_text())
        servers.my((EXAMPLES / "billing.sql").read_text())
        servers.variables = {"SHOP_URL": servers.pg_url, "BILLING_URL": servers.my_url}
        yield servers


@pytest.fixture
def programs(servers):
    return Path(servers.cluster.build, "src/txcoord-dev")


def install(directory, commands):
    """Returns a copy of the shop that has the package.  The repository that it has come from is gone."""
    checkout, shop = directory / "txcoord.git", Path(shutil.copytree(EXAMPLES / "node", directory / "shop"))
    shutil.copytree(nodejs.PACKAGE, checkout / "clients/node", ignore=shutil.ignore_patterns("node_modules", "dist"))
    for file in nodejs.MANIFEST, nodejs.MANIFEST.with_name(".gitignore"):
        shutil.copy(file, checkout)
    call("sh", "-ec", "git init -b main; git add .; git -c user.name=Test -c user.email=test@example.com commit -m Add",
         cwd=checkout)
    commands = commands.replace("https://git.example.com/team", directory.as_uri()).replace("CHECKOUT", str(checkout))
    call("bash", "-ec", commands, cwd=shop, npm_config_audit="false")
    shutil.rmtree(checkout)
    return shop


@pytest.mark.parametrize("commands", [FROM_GIT, FROM_PACKAGE], ids=["git", "package"])
def test_the_shop_installs_and_passes_its_test(servers, programs, tmp_path, commands):
    shop, before = install(tmp_path, commands), servers.inventory()
    said = call("npm", "test", cwd=shop, PATH=f"{programs}:{os.environ['PATH']}", **servers.variables)
    assert "pass 1" in said and servers.inventory() == before
    assert call("node", "--input-type=commonjs", "-p", "typeof require('txcoord').run", cwd=shop) == "function\n"


def test_the_shop_takes_orders(servers, programs, tmp_path):
    shop, port = nodejs.project(tmp_path, *(EXAMPLES / "node").glob("*.ts")), free_port()
    (shop / "serve.ts").write_text("""import { startTxcoord } from "txcoord/testing";
        const txcoord = await startTxcoord({ shop: process.env.SHOP_URL, billing: process.env.BILLING_URL });
        process.on("SIGTERM", () => txcoord.stop().then(() => process.exit()));
        await import("./server.ts");""")
    variables = environment(PORT=str(port), PATH=f"{programs}:{os.environ['PATH']}", **servers.variables)
    server = Process(["node", str(shop / "serve.ts")], str(tmp_path / "shop.log"), env=variables)
    try:
        poll(lambda: listens(port), 120, "the shop listens")
        assert [send(port, number, "tea") for number in (1, 1, 11)] == [PLACED, EXISTS, CANNOT_PAY]
        assert servers.pg("SELECT id FROM orders WHERE id < 100") == "1"
    finally:
        server.child.terminate()
        server.child.wait(60)


def test_the_shop_with_nestjs_passes_its_tests(servers, programs, tmp_path):
    wanted, tested = (json.loads((home / "package.json").read_text()) for home in (EXAMPLES / "nestjs", nodejs.TESTS))
    assert (wanted["dependencies"] | wanted["devDependencies"]).items() <= tested["dependencies"].items()

    said = call("npm", "test", cwd=nodejs.example(tmp_path, EXAMPLES / "nestjs"), **nodejs.OFFLINE,
                PATH=f"{programs}:{os.environ['PATH']}", **servers.variables)
    assert "pass 3" in said
