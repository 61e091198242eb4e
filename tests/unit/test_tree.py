# SPDX-License-Identifier: Apache-2.0
"""Runs the scripts that check the whole tree, and shows that each finds a planted fault."""
import os
import re
import shutil
from pathlib import Path

import pytest

from paths import TOP, copy_sources
from programs import NICE, run

HERE = Path(__file__).parent


@pytest.fixture
def copy(tmp_path):
    copy_sources(tmp_path)
    return tmp_path


def replace(path, old, new):
    text = path.read_text(encoding="utf-8")
    assert old in text
    path.write_text(text.replace(old, new, 1), encoding="utf-8")


@pytest.mark.quick
@pytest.mark.parametrize("script", ["test_purity", "test_documentation", "libtxcoord/test_client_symbols",
                                    "libtxcoord-tx/test_tx_symbols"])
def test_the_script_passes(script):
    run(HERE / script)


@pytest.mark.slow
def test_each_kind_of_impurity_is_found():
    run(HERE / "test_purity", "--plant")


@pytest.mark.quick
def test_the_generated_files_are_up_to_date():
    run(f"{TOP}/src/wire/generate", "--check")


@pytest.mark.quick
@pytest.mark.parametrize("field, complaint", [("uint64 extra = 99;", "is out of date"),
                                              ("uint64 extra = 99;  // [absent]", "unknown annotation absent"),
                                              ("bytes extra = 99;", "needs [max=...]")])
def test_a_changed_schema_is_found(tmp_path, field, complaint):
    for directory in "wire", "core/protocol":
        shutil.copytree(Path(TOP, "src", directory), tmp_path / directory)
    run("chmod", "-R", "u+w", tmp_path)  # The source tree of make distcheck is read-only.
    run(tmp_path / "wire/generate", "--check")
    replace(tmp_path / "wire/txcoord.proto", "message SessionClose {\n", f"message SessionClose {{\n  {field}\n")
    assert complaint in run(tmp_path / "wire/generate", "--check", status=1)


def strings_in_calls(code):
    """Yields each string of C code, after the name of the innermost call around it."""
    calls = [""]
    for token in re.finditer(r"""/\*.*?\*/|'(?:\\.|[^'])'|"((?:\\.|[^"])*)"|\b(\w+) ?\(|[()]""", code, re.DOTALL):
        if token[1] is not None:
            yield calls[-1], token[1]
        elif token[0].endswith("("):
            calls.append(token[2] or calls[-1])
        elif token[0] == ")":
            calls.pop()


def c_code():
    files = [path for name in ("src", "plugins") for path in Path(TOP, name).rglob("*.[ch]")]
    return "".join(path.read_text(encoding="utf-8") for path in files)


def keys_read(code):
    """Returns the JSON keys that this code reads by their names."""
    return {text for call, text in strings_in_calls(code) if re.fullmatch("json_object_get|json_unpack", call)}


@pytest.mark.quick
def test_the_tools_read_answers_only_through_their_tables():
    """A reader by name takes an absent key for 0 or "".  A table of src/status refuses such an answer."""
    sources = Path(TOP, "src")
    files = [*sources.glob("admin/*.c"), *sources.glob("txctl/ctl*.c"), *sources.glob("txsql/*.c"),
             sources / "txgate/console.c", sources / "txgate/metrics.c"]
    files.remove(sources / "txctl/ctl_history.c")  # It reads the lines that txctl itself makes of a log.
    code = "".join(path.read_text(encoding="utf-8") for path in files)
    assert keys_read(code) == {"request_id"}  # of a request
    assert "planted" in keys_read(code + 'json_object_get (f (x), "planted");')


def own_words_searched(code):
    """Returns the phrases for which this code searches a text, and which it also writes itself."""
    strings = set(strings_in_calls(re.sub(r'"\s*\\?\n\s*"', "", code)))
    searches = {(call, text) for call, text in strings if re.fullmatch("str(case)?str|memmem|s_says", call)}
    written = {text for _, text in strings} - {text for _, text in searches}
    return {text for _, text in searches if re.search("[a-z] [a-z]", text) and text in "\n".join(written)}


def test_no_code_searches_a_sentence_of_txcoord():
    """Such a search stops working, silently, when somebody improves the sentence.  A cause needs a code."""
    code = c_code()
    assert own_words_searched(code) == set()
    assert own_words_searched(code + 'strstr (error->text, " refuses the key ");') == {" refuses the key "}


@pytest.mark.slow
def test_wrong_documentation_is_found(copy):
    faults = {"shows another": ("doc/examples/transfer.c", "bal - 5", "bal - 6"),
              "there is no doc/absent.md": ("README.md", "(doc/guide/c.md)", "(doc/absent.md)"),
              "no heading for": ("doc/guide/guarantees.md", "#threat-model", "#absent"),
              "names src/absent": ("doc/internals/architecture.md", "`src/base`", "`src/absent`"),
              "lacks absent_key": ("plugins/mysql/switch.c", '"connect_timeout",', '"absent_key",'),
              "pom.xml lacks": ("configure.ac", "[txcoord], [", "[txcoord], [9"),
              "conflicting types": ("src/include/txcoord/txcoord.h", "int txc_tx_commit (", "long txc_tx_commit (")}
    for file, old, new in faults.values():
        replace(copy / file, old, new)
    output = run(HERE / "test_documentation", status=1, env={"srcdir": str(copy), "LC_ALL": "C"})
    assert [finding for finding in faults if finding not in output] == []


@pytest.mark.parametrize("script, header, function", [
    ("libtxcoord/test_client_symbols", "txcoord/txcoord.h", "txc_tx_commit"),
    ("libtxcoord-tx/test_tx_symbols", "tx.h", "tx_commit")])
def test_a_function_that_is_not_exported_is_found(copy, script, header, function):
    replace(copy / "src/include" / header, f"int {function} (", f"int {function}_absent (")
    assert f"{function}_absent" in run(HERE / script, status=1, env={"srcdir": str(copy)})


@pytest.mark.slow
def test_the_api_reference_explains_each_function(copy):
    run(HERE / "test_reference")
    replace(copy / "src/libtxcoord/libtxcoord.map", "txc_tx_commit;", "txc_absent;")
    assert "txc_absent" in run(HERE / "test_reference", status=1, env={"srcdir": str(copy)})


def test_programs_and_libraries_are_hardened(tmp_path):
    run(HERE / "test_hardening")
    for name in "Makefile", "src":
        (tmp_path / name).symlink_to(os.path.abspath(name))
    (tmp_path / "plugins/soft/.libs").mkdir(parents=True)
    run("cc", "-shared", "-Wl,-z,norelro", "-xc", os.devnull, "-o", tmp_path / "plugins/soft/.libs/soft.so")
    assert "soft.so lacks RELRO" in run(HERE / "test_hardening", status=1, cwd=tmp_path)


def test_every_source_file_is_formatted(copy):
    check = ("clang-format", "--dry-run", "-Werror")
    files = [path for name in ("src", "plugins", "tests", "doc/examples") for path in (copy / name).rglob("*.[ch]")]
    run(*check, *files)
    replace(copy / "src/base/mem.c", "\n{", " {")
    assert copy / "src/base/mem.c" in files
    run(*check, copy / "src/base/mem.c", status=1)


@pytest.mark.slow
@pytest.mark.computing
@pytest.mark.xdist_group("distcheck")
@pytest.mark.timeout(3600)
def test_the_tarball_is_complete_and_builds_with_clang(tmp_path):
    """make distcheck builds the test programs, too.  The warnings of clang do not depend on its optimization."""
    run(f"{TOP}/configure", "--disable-dependency-tracking", cwd=tmp_path)
    run(*NICE, "make", f"-j{os.cpu_count()}", "distcheck", "XZ_OPT=-0",
        "DISTCHECK_CONFIGURE_FLAGS=--enable-werror --disable-dependency-tracking CC=clang-22 CFLAGS=-O0",
        "CHECK_OPTIONS=--build=. -k test_base", cwd=tmp_path)
    if Path(TOP, ".git").exists():
        packed = {name.partition("/")[2] for name in run("tar", "-tf", *tmp_path.glob("*.tar.xz")).splitlines()}
        tracked = run("git", "-c", "safe.directory=*", "-C", TOP, "ls-files").splitlines()
        assert [name for name in tracked if name not in packed and "/." not in f"/{name}"] == []


@pytest.mark.slow
def test_configure_names_each_missing_package(tmp_path):
    output = run(f"{TOP}/configure", status=1, cwd=tmp_path,
                 env={"PKG_CONFIG_LIBDIR": "/nowhere", "PKG_CONFIG_PATH": ""})
    error = output.partition("configure: error:")[2]
    for package in "libzmq3-dev", "libsodium-dev", "libjansson-dev", "libedit-dev", "libpq-dev", "libmariadb-dev":
        assert package in error


def test_the_container_file_installs_packages_that_exist():
    packages = re.findall(r"^Package: (\S+)", Path(TOP, "contrib/debian/control").read_text(), re.MULTILINE)
    wanted = re.findall(r"/tmp/packages/([\w-]+)_\*", Path(TOP, "contrib/container/Containerfile").read_text())
    assert wanted and set(wanted) <= set(packages)
