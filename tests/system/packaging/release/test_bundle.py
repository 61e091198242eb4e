# SPDX-License-Identifier: Apache-2.0
"""The tarball of programs and the wheel, which contrib/bundle makes, need nothing of this machine but its C library."""
import os
import re
import shutil
import subprocess
import sys

import pytest

from cluster import Cluster
from dev import Dev, two_servers

pytestmark = pytest.mark.slow

SYSTEM = re.compile(r"(ld-linux.*|lib(c|m|dl|rt|pthread|resolv|gcc_s|stdc\+\+|nss_\w+))\.so")


@pytest.fixture
def run(clean_environment):
    def run(*command, **variables):
        done = subprocess.run(command, capture_output=True, text=True, env=clean_environment | variables, timeout=120)
        assert done.returncode == 0, done.stdout + done.stderr
        return done
    return run


@pytest.fixture
def loaded(run):
    """Runs a command, and returns the files that the loader has initialized, except those that every Linux has."""
    def loaded(*command):
        files = re.findall(r"calling init: (.*)", run(*command, LD_DEBUG="libs").stderr)
        return {os.path.realpath(file) for file in files if not SYSTEM.match(os.path.basename(file))}
    return loaded


def outside(directory, files):
    return {file for file in files if not file.startswith(f"{directory}/")}


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


@pytest.mark.parametrize("program", ["txcoord", "txcoord-dev", "txagent", "txgate", "txctl", "txsql"])
def test_a_program_loads_only_libraries_of_the_release(release, loaded, program):
    files = loaded(release / "bin" / program, "--version")
    assert any("libzmq" in file for file in files)
    assert not outside(release, files)


@pytest.mark.parametrize("page", ["README.md", "doc/guide/tutorial.md"])
def test_the_links_of_the_first_pages_lead_to_files(release, page):
    targets = re.findall(r"\]\(([^):#]+)[)#]", (release / page).read_text())
    assert targets and not [target for target in targets if not ((release / page).parent / target).exists()]


def test_a_link_to_a_program_finds_the_plugins_of_the_release(release, loaded, cluster, tmp_path):
    (tmp_path / "txagent").symlink_to(release / "bin/txagent")
    config = cluster.write("release.cfg", re.sub(r" *plugins = .*\n", "", cluster.agent_config("both")))
    files = loaded(tmp_path / "txagent", "--config", config, "--check-config")
    assert {"txc_rm_pgsql.so", "txc_rm_mysql.so"} <= {os.path.basename(file) for file in files}
    assert not outside(release, files)


def test_a_method_of_authentication_comes_from_the_release(release, loaded, cluster):
    """MariaDB's ed25519 is loaded from a file, as MySQL's default method is."""
    cluster.mariadb.sql("INSTALL SONAME 'auth_ed25519'; CREATE DATABASE other; "
                        "CREATE USER admin@localhost IDENTIFIED VIA ed25519 USING PASSWORD ('secret'); "
                        "GRANT ALL ON *.* TO admin@localhost WITH GRANT OPTION")
    url = f"mysql://admin:secret@/other?socket={cluster.mariadb.socket}"
    files = loaded(release / "bin/txctl", "setup", "--dry-run", url)
    assert f"{release}/lib/txcoord/plugins/mariadb/client_ed25519.so" in files
    assert not outside(release, files)


def test_the_wheel_commits_in_a_clean_environment(release, run, loaded, cluster, tmp_path):
    run(sys.executable, "-m", "venv", "--without-pip", tmp_path)
    python = tmp_path / "bin/python"
    run(sys.executable, "-m", "pip", "--python", python, "install", "--no-index", *release.glob("python/*.whl"))
    of_python = loaded(python, "-c", "import asyncio, ctypes.util, decimal, uuid")
    files = loaded(python, "-c", "import txcoord") - of_python
    files = {file for file in files if "/lib-dynload/" not in file}  # modules of Python itself
    assert any("libzmq" in file for file in files)
    assert not outside(tmp_path, files)
    assert "committed" in run(python, release / "examples/transfer.py", cluster.endpoint).stdout
    assert run(tmp_path / "bin/txctl", "--version").stdout == run(release / "bin/txctl", "--version").stdout


def test_a_c_program_is_built_with_pkg_config(release, run, cluster, tmp_path):
    (tmp_path / "txcoord").symlink_to(release)  # the shell would split the output of pkg-config at a blank
    flags = run("pkg-config", "--cflags", "--libs", "libtxcoord", PKG_CONFIG_PATH=f"{tmp_path}/txcoord/lib/pkgconfig")
    run("cc", release / "examples/transfer.c", *flags.stdout.split(), "-o", tmp_path / "transfer")
    assert "committed" in run(tmp_path / "transfer", cluster.endpoint).stdout


@pytest.mark.parametrize("library, driver", [("pg", "libpq.so.5"), ("mysql", "libmariadb.so.3")])
def test_enlisted_connections_use_the_driver_of_the_program(release, run, library, driver):
    assert driver in run("patchelf", "--print-needed", release / f"lib/libtxcoord-{library}.so").stdout.split()


def test_the_wheel_is_not_refused_on_a_system_where_it_works(release):
    """Ubuntu 22.04 has glibc 2.35, and its pip goes by the name of the file."""
    wheel, = release.glob("python/*.whl")
    assert "manylinux_2_35_" in wheel.name


@pytest.mark.parametrize("missing, package", [("bin/txagent", "txcoord-agent"), ("bin/txcoord-dev", "txcoord-tools"),
                                              ("lib/txcoord/plugins/txc_rm_pgsql.so", "txcoord-agent")])
def test_txcoord_dev_names_the_package_of_a_missing_part(release, clean_environment, tmp_path, missing, package):
    shutil.copytree(release, tmp_path / "part", symlinks=True, copy_function=os.link,
                    ignore=shutil.ignore_patterns("share"))
    (tmp_path / "part" / missing).unlink()
    done = subprocess.run([tmp_path / "part/bin/txcoord", "dev", "postgres://127.0.0.1:1/shop"], cwd=tmp_path,
                          env=clean_environment, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode != 0 and f"(Debian: {package})" in done.stderr


def test_txcoord_dev_runs_only_programs_of_the_release(release, clean_environment, run):
    with two_servers() as servers, Dev(["bin/txcoord", "dev", "--yes", "--tutorial", servers.pg_url, servers.my_url],
                                       release, env=clean_environment) as dev:
        assert set(dev.ready().daemons) == {"txcoord", "txagent", "txgate"}
        for pid in dev.daemons.values():
            assert os.path.dirname(os.readlink(f"/proc/{pid}/exe")) == f"{release}/bin"
        assert "plugins" not in (release / ".txcoord/txagent.cfg").read_text()
        assert f"{release}/python/txcoord-" in dev.said()
        assert "committed" in run("sh", "-ec", 'cd "$0"' + dev.field("with C:(.*)or with Python"), release).stdout
