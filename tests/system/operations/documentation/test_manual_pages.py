# SPDX-License-Identifier: Apache-2.0
"""The manual pages and txctl's help agree with the headers, the examples and the programs."""
import re
import subprocess
from pathlib import Path

import pytest

from paths import TOP

PAGES = Path(TOP, "doc/man")


def txctl(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["src/txctl/txctl", *arguments], capture_output=True, text=True, check=False)


@pytest.mark.parametrize("struct, page", [("txc_client_options", "txc_client_new.3"),
                                          ("txc_tx_options", "txc_tx_begin.3")])
def test_each_option_has_a_paragraph(struct: str, page: str) -> None:
    header = re.sub(r"/\*.*?\*/", "", Path(TOP, "src/include/txcoord/txcoord.h").read_text(), flags=re.DOTALL)
    fields = re.findall(r"(\w+)[;,]", header.partition(f"typedef struct {struct} {{")[2].partition("}")[0])
    paragraphs = re.findall(r"^\.TP\n\.\w+ (\w+)", (PAGES / page).read_text(), re.MULTILINE)
    assert fields and [field for field in fields if field not in paragraphs] == []


def test_each_example_that_a_page_names_exists() -> None:
    sections = [page.read_text().partition("\n.SH EXAMPLE")[2].partition("\n.SH ")[0] for page in PAGES.glob("*.3")]
    names = {name.removeprefix("doc/examples/") for text in sections for name in re.findall(r"[\w/]+\.c\b", text)}
    assert names and [name for name in names if not Path(TOP, "doc/examples", name).exists()] == []


def test_the_page_lists_the_commands_that_ask_for_confirmation() -> None:
    table = Path(TOP, "src/txctl/ctl_commands.c").read_text()
    asking = [row.partition('"')[0] for row in table.split('\n    {"')[1:] if "CONFIRMS" in row]
    listed = (PAGES / "txctl.8").read_text().partition("ask for confirmation at a terminal")[2].partition(".PP")[0]
    assert asking and [name for name in asking if name not in listed.replace("\\-", "-")] == []


def test_the_help_has_the_exit_status_of_a_silent_cluster(tmp_path: Path) -> None:
    status = txctl("status", f"--coordinator=ipc://{tmp_path}/nobody", "--timeout=1ms").returncode
    assert re.search(rf"; {status} [^;.]*the cluster or a part of it cannot be seen",
                     " ".join(txctl("help", "status").stdout.split()))
