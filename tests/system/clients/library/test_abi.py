# SPDX-License-Identifier: Apache-2.0
"""Programs keep running when the libraries grow."""
import re
import shutil
from pathlib import Path

import pytest

from cluster import balances
from library import bank, caller, compile_program, flags_of
from paths import TOP, copy_sources
from programs import run

INCLUDE = Path(TOP, "src/include")
GROWING = ["txc_client_options_t", "txc_tx_options_t", "txc_snapshot_options_t", "txc_statement_t", "txc_connection_t",
           "txc_enlist_driver_t", "txc_xopen_driver_t"]


@pytest.mark.parametrize("compiler", ["gcc -xc -std=c99", "gcc -xc -std=c23", "g++ -xc++ -std=c++11",
                                      "clang++-22 -xc++ -std=c++23"])
def test_each_header_compiles_alone(tmp_path, compiler):
    for header in INCLUDE.rglob("*.h"):
        (tmp_path / header.stem).write_text(f"#include <{header.relative_to(INCLUDE)}>\n")
    drivers = [flag.replace("-I", "-isystem") for flag in flags_of("--cflags", "libpq", "libmariadb")]
    run(*compiler.split(), "-pedantic", "-Wall", "-Wextra", "-Werror", "-fsyntax-only", f"-I{INCLUDE}", *drivers,
        *tmp_path.iterdir())


def test_the_interface_is_the_stored_one():
    run(f"{TOP}/contrib/abi", "check")


@pytest.mark.parametrize("file, old, new", [
    ("src/include/txcoord/txcoord.h", "    int recorded;", "    int planted, recorded;"),
    ("src/include/txcoord/txcoord.h", "txc_param_int (int64_t", "txc_param_int (int"),
    ("src/include/txcoord/txc_codes.h", "TXC_EROWS, -35", "TXC_EROWS, -99"),
    ("src/libtxcoord/libtxcoord.map", "    txc_tx_poll;\n", "")])
def test_a_changed_interface_is_found(tmp_path, file, old, new):
    copy_sources(tmp_path)
    path = tmp_path / file
    path.write_text(path.read_text().replace(old, new))
    assert "has changed" in run(tmp_path / "contrib/abi", "check", status=1)


@pytest.fixture(scope="module")
def grown(tmp_path_factory):
    """Headers in which each struct that may grow has another field."""
    include = shutil.copytree(INCLUDE, tmp_path_factory.mktemp("abi") / "include", copy_function=shutil.copyfile)
    for header in include.rglob("*.h"):
        header.write_text(re.sub(rf"}} ({'|'.join(GROWING)});", r"char later[64]; \g<0>", header.read_text()))
    return include


def test_no_new_field_can_lie_in_the_padding_of_an_old_program(grown, tmp_path):
    checks = "".join(f'_Static_assert (offsetof ({name}, later) % _Alignof ({name}) == 0, "{name}");'
                     for name in GROWING)
    (tmp_path / "a.c").write_text(f"#include <txcoord/txc_snapshot.h>\n#include <txcoord/txc_xopen_driver.h>\n{checks}")
    run("cc", "-fsyntax-only", f"-I{grown}", tmp_path / "a.c")


@pytest.fixture(scope="module")
def cluster():
    with bank() as cluster:
        yield cluster


def transfer_in_each_way(cluster, program, **variables):
    pg, my = balances(cluster)
    with caller(cluster, program, **variables) as call:
        assert call("begin oneshot destroy begin exec_pg enlist_my credit commit destroy run begin snapshot") == "OK"
    assert balances(cluster) == (pg - 15, my + 15)


@pytest.mark.slow
def test_a_program_runs_with_a_library_whose_structs_have_grown(cluster, grown, tmp_path):
    """AddressSanitizer sees a read beyond one of the program's structs."""
    sources = [path for part in ("libtxcoord", "core/branch", "core/client")
               for path in Path(TOP, "src", part).rglob("*.c")
               if not path.name.startswith(("enlist_", "pg_watch", "pool_"))]
    sources += [f"{TOP}/src/dialect/{name}.c" for name in ("my_sql", "pg_sql", "xa_code")]
    archives = ["src/libtxcoord/.libs/libclient.a", "src/net/.libs/libnet.a", "src/wire/.libs/libwire.a"]
    run("cc", "-shared", "-fPIC", "-fsanitize=address", f"-I{grown}", f"-I{TOP}/src", "-I.", *sources,
        "-Wl,--start-group", *archives, "-Wl,--end-group", *flags_of("--libs", "libzmq", "libprotobuf-c", "libsodium"),
        f"-Wl,--version-script={TOP}/src/libtxcoord/libtxcoord.map", "-Wl,-soname,libtxcoord.so.3",
        "-o", tmp_path / "libtxcoord.so.3")
    program = compile_program(cluster, "calls.c", "-fsanitize=address")
    variables = {"LD_LIBRARY_PATH": f"{tmp_path}:{cluster.environment()['LD_LIBRARY_PATH']}"}
    assert str(tmp_path) in run("ldd", program, env=variables)
    transfer_in_each_way(cluster, program, **variables)


def test_a_newer_program_runs_unless_it_sets_a_new_field(cluster, grown, tmp_path):
    transfer_in_each_way(cluster, compile_program(cluster, "calls.c", f"-I{grown}"))
    (tmp_path / "newer.c").write_text("""#include <txcoord/txcoord.h>
        int main (void) {
            txc_client_new ("ipc:///absent", &(txc_client_options_t){.later = "x"});
            return txc_last_error().code != TXC_EVERSION;
        }""")
    run(compile_program(cluster, tmp_path / "newer.c", f"-I{grown}"), env=cluster.environment())
