# SPDX-License-Identifier: Apache-2.0
"""All code in C and Python of the pages and the manuals compiles."""
import ast
import re
import subprocess
from pathlib import Path

import pytest

from examples import blocks
from paths import TOP

PAGES = [Path(TOP, "README.md"), *sorted(Path(TOP, "doc").glob("*/*.md"))]
HEADERS = ["err.h", "stdio.h", "string.h",
           *(f"txcoord/{path.name}" for path in Path(TOP, "src/include/txcoord").glob("*.h"))]
# These are the names that the snippets take from the program around them.
CONTEXT = """
txc_client_t *client; txc_tx_t *tx; PGconn *pg; int rc;
struct { int has_remote_item; } *order;
txc_work_fn place_order, place_in_both_databases;
int place_locally (void *), fail (txc_error_info_t);
void forget_all (void), apply (const txc_entry_t *), run (txc_step_t *), go_on (void *, int), on_result (void *, int);
"""


def examples_of(manual):
    text = manual.read_text().partition(".SH DESCRIPTION")[2].replace("\\-", "-").replace("\\e", "\\")
    return [block for block in re.findall(r"^\.(?:EX|nf)\n(.*?)^\.(?:EE|fi)", text, re.S | re.M) if ";" in block]


def errors_of(code):
    has_functions = re.search(r"^(static|int main) ", code, re.M)
    source = f"extern txc_pool_t *pg_pool, *my_pool;\n{code}" if has_functions \
        else f"{CONTEXT} int snippet (void) {{\n{code}\nreturn 0; }}"
    flags = subprocess.check_output(["pkg-config", "--cflags", "libpq", "libmariadb"], text=True).split()
    return subprocess.run(["cc", "-xc", "-c", "-o/dev/null", f"-I{TOP}/src/include", *flags, "-"], text=True,
                          input="".join(f"#include <{name}>\n" for name in HEADERS) + source,
                          capture_output=True).stderr


def test_all_c_compiles():
    snippets = [(page, code) for page in PAGES for code in blocks(page, "c")]
    snippets += [(page, code) for page in Path(TOP, "doc/man").glob("*.3") for code in examples_of(page)]
    assert len(snippets) >= 15
    assert not [f"{page.name}: {errors}" for page, code in snippets if (errors := errors_of(code))]


@pytest.mark.parametrize("code, error", [("txc_tx_rollback (tx, 1);", "too many"), ("txc_tx_commit (tx);", "ignoring")])
def test_a_wrong_call_and_an_ignored_commit_are_found(code, error):
    assert error in errors_of(code)


def test_all_python_compiles():
    for page in PAGES:
        for code in blocks(page, "python"):
            ast.parse(code, page)
