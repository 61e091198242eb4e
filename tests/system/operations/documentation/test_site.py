# SPDX-License-Identifier: Apache-2.0
"""`make site` builds the documentation as a web site, and refuses one with a broken link."""
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from paths import TOP

pytestmark = pytest.mark.skipif(not (shutil.which("mkdocs") and shutil.which("mandoc")),
                                reason="run contrib/packages site")


@pytest.fixture(scope="module")
def site():
    environment = {name: value for name, value in os.environ.items() if name not in ("MAKEFLAGS", "MAKELEVEL")}
    subprocess.run(["make", "site"], check=True, env=environment)
    return Path("doc/html").resolve()


@pytest.fixture
def source(tmp_path):
    """A copy of the pages that a test may damage."""
    shutil.copytree(Path(TOP, "doc"), tmp_path / "doc", copy_function=shutil.copyfile,
                    ignore=shutil.ignore_patterns("html", "api"))
    for path in [*Path(TOP).glob("*.md"), Path(TOP, "LICENSE")]:
        shutil.copyfile(path, tmp_path / path.name)
    subprocess.run(["chmod", "-R", "u+w", tmp_path], check=True)  # "make distcheck" has a read-only source tree
    return tmp_path


def refusal(source):
    done = subprocess.run([sys.executable, source / "doc/site/build", source / "site"], capture_output=True,
                          text=True, check=False)
    assert done.returncode == 1, done
    return done.stderr


@pytest.mark.slow
def test_the_search_covers_every_page_and_manual_page(site):
    index = json.loads((site / "search/search_index.json").read_text(encoding="utf-8"))["docs"]
    pages = {f"doc/{part}/{path.stem}.html" for part in ("guide", "operations", "internals")
             for path in Path(TOP, "doc", part).glob("*.md")}
    pages |= {f"doc/man/{path.name}.html" for path in Path(TOP).glob("doc/man/*.[1-8]")}
    assert pages <= {entry["location"] for entry in index}
    assert any("max_segments" in entry["text"] for entry in index
               if entry["location"].startswith("doc/man/txcoord.cfg.5"))


@pytest.mark.slow
def test_commands_in_a_numbered_list_stay_commands(site):
    assert re.search(r"<pre>(<span></span>)?<code>GTRID=txc-",
                     (site / "doc/operations/troubleshooting.html").read_text(encoding="utf-8"))


@pytest.mark.slow
def test_a_missing_anchor_and_a_file_from_another_site_are_refused(source):
    with open(source / "doc/guide/c.md", "a", encoding="utf-8") as page:
        page.write("\n[a](python.md#nowhere) ![b](https://example.org/b.png)\n")
    said = refusal(source)
    assert "doc/guide/c.html: there is no python.html#nowhere" in said
    assert "doc/guide/c.html loads https://example.org/b.png from another site" in said


def test_a_page_that_the_navigation_lacks_is_refused(source):
    (source / "doc/guide/orphan.md").write_text("# Orphan\n", encoding="utf-8")
    assert "add these pages to a table of doc/README.md: guide/orphan.md" in refusal(source)
