# SPDX-License-Identifier: Apache-2.0
"""The commands of doc/guide/go.md install the modules without a checkout, and the helper for tests runs txcoord."""
import json
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

import golang
from dev import PASSWORD, Servers, two_servers
from ecosystem import call
from installation import install_programs
from paths import TOP
from processes import Failure

pytestmark = pytest.mark.slow

HERE = Path(__file__).parent
LIBRARIES = ("github.com/jackc/pgx/v5@v5.14.1", "gorm.io/gorm@v1.31.2", "gorm.io/driver/postgres@v1.6.3",
             "go.opentelemetry.io/otel@v1.48.0", "github.com/go-sql-driver/mysql@v1.11.0")
BEFORE = """package shop
import (_ "github.com/jackc/pgx/v5/pgxpool"; _ "gorm.io/driver/postgres"; _ "go.opentelemetry.io/otel"
        _ "github.com/go-sql-driver/mysql")
"""


def commands(heading: str) -> str:
    section = Path(TOP, "doc/guide/go.md").read_text(encoding="utf-8").split(f"\n### {heading}\n")[1].split("\n##")[0]
    return "".join(re.findall(r"^```sh\n(.*?)^```", section, re.MULTILINE | re.DOTALL))


class User:
    """A program with its libraries, a checkout of txcoord, and a git server whose repositories are directories."""

    def __init__(self, home: Path) -> None:
        self.shop, self.checkout, self.server = home / "shop", home / "txcoord", home / "server"
        shutil.copytree(f"{TOP}/clients/go", self.checkout / "clients/go")
        shutil.copy(f"{TOP}/LICENSE", self.checkout)
        (home / "gitconfig").write_text(f'[url "file://{self.server}/"]\ninsteadOf = https://git.example.com/team/\n'
                                        "[user]\nname = Shop\nemail = shop@example.com\n")
        self.shop.mkdir()
        (self.shop / "shop.go").write_text(BEFORE)
        for arguments in ("mod", "init", "shop"), ("get", *LIBRARIES), ("mod", "tidy"):
            golang.go(self.shop, *arguments)

        # A cache of its own keeps the versions of this run from others.  The libraries come from the usual cache.
        self.variables = {"GIT_CONFIG_GLOBAL": str(home / "gitconfig"), "GIT_ALLOW_PROTOCOL": "file:https",
                          "GOMODCACHE": str(home / "cache"), "GOFLAGS": "-modcacherw -buildvcs=false -trimpath",
                          "GOPROXY": f"file://{golang.go(home, 'env', 'GOMODCACHE').strip()}/cache/download",
                          "CGO_ENABLED": "0", "GOENV": str(home / "goenv"), "GOSUMDB": "off", "GOWORK": "off"}
        self.libraries = self.versions()

    def run(self, script: str) -> str:
        """Runs commands without a network."""
        return call("unshare", "--map-root-user", "--net", "bash", "-ec",
                    script.replace("CHECKOUT", str(self.checkout)), cwd=self.shop, **self.variables)

    def versions(self) -> dict[str, str]:
        return {one["Path"]: one["Version"] for one in json.loads(self.run("go mod edit -json"))["Require"]}

    def import_modules(self, module: str = "txcoord") -> None:
        tests = (HERE / "shop_test.go").read_text().replace('\t"txcoord', f'\t"{module}')
        (self.shop / "shop_test.go").write_text(tests)
        (self.shop / "traces.go").write_text(f'package shop\nimport _ "{module}/txotel"\n')

    def check_build(self) -> None:
        shutil.rmtree(self.checkout)
        self.run("go test -c -o shop.test")
        assert self.libraries.items() <= self.versions().items(), "the program keeps the versions of its libraries"


@pytest.fixture
def user(tmp_path: Path) -> User:
    return User(tmp_path)


def test_from_the_url_of_txcoords_repository(user: User) -> None:
    user.run("cd CHECKOUT; git init -qb main; git add .; git commit -qm all;"
             f"git clone -q --bare . {user.server}/txcoord.git")
    user.import_modules()
    user.run(commands("From txcoord's git repository"))
    user.check_build()


def test_from_a_repository_that_export_has_tagged(user: User) -> None:
    user.run(f"git init -q --bare -b main {user.server}/txcoord-go.git")
    user.import_modules("git.example.com/team/txcoord-go.git")
    user.run(commands("From a repository of your own"))

    export = "CHECKOUT/clients/go/export ../txcoord-go git.example.com/team/txcoord-go.git"
    user.run(export)
    (user.checkout / "clients/go/example_test.go").unlink()
    assert "give a new VERSION" in user.run(f"! {export} 2>&1")
    assert "txpgx/v0.99.0" in user.run(f"{export} v0.99.0")
    assert "example_test.go" not in user.run("git -C ../txcoord-go ls-tree v0.99.0")
    user.check_build()


@pytest.fixture
def servers() -> Iterator[Servers]:
    with two_servers() as servers:
        servers.pg("CREATE TABLE orders (n int)")
        servers.my("CREATE TABLE bills (n int)")
        yield servers


def test_from_a_package_and_with_the_helper_for_tests(user: User, servers: Servers, tmp_path: Path) -> None:
    user.import_modules()
    user.run("CHECKOUT/clients/go/export ../txcoord-go-main.tar.gz")
    user.run(commands("From a package").replace("RELEASE", ".."))
    user.check_build()

    install_programs(tmp_path / "usr")
    before = servers.inventory()
    variables = {"PG": servers.pg_url, "MY": servers.my_url, "PATH": f"{tmp_path}/usr/bin:/usr/bin:/bin",
                 "MY_DSN": f"admin:{PASSWORD}@tcp(127.0.0.1:{servers.my_port})/billing",
                 "LD_LIBRARY_PATH": f"{tmp_path}/usr/lib"}
    for each_test_starts in "", "1":
        said = call(user.shop / "shop.test", "-test.timeout=2m", EACH_TEST_STARTS=each_test_starts, **variables)
        assert "PASS" in said
        assert servers.inventory() == before
    assert servers.my("SELECT count(*) FROM bills") == "12"

    for wrong, words in ({"PATH": str(tmp_path)}, "install txcoord"), ({"PG": f"{servers.pg_url}2"}, "shop2"):
        with pytest.raises(Failure, match=words):
            call(user.shop / "shop.test", **variables | wrong)
