# SPDX-License-Identifier: Apache-2.0
"""The console in the system's Chromium, which Playwright drives.

A module imports the fixtures `chromium` and `open_tab`.  The pictures of the pages are left in
tests/system/operations/tools/console.png/ of the build directory.
"""
import os
import re
import shutil
import urllib.parse
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, sync_playwright

from processes import Failure, poll

WIDE, PHONE = (1280, 900), (360, 800)


class Tab:
    def __init__(self, page: Page) -> None:
        self.page = page
        self.errors: list[str] = []
        page.on("pageerror", lambda error: self.errors.append(f"{error.message}\n{error.stack}"))

    def go(self, name: str) -> "Tab":
        """Opens a page of the console, without loading its files again."""
        self.page.evaluate("""name => new Promise((done) => {
            if (location.hash === `#${name}`) done();
            addEventListener("hashchange", () => done(), { once: true });
            location.hash = name;
        })""", urllib.parse.quote(name))
        return self

    def text(self, selector: str = "body") -> str:
        """Returns the visible text, in one line."""
        return re.sub(r"\s+", " ", self.page.inner_text(selector))

    def says(self, *patterns: str, within: str = "body") -> str:
        """Waits until the visible text has all these regular expressions, and returns it."""
        seen = ""

        def has_all() -> bool:
            nonlocal seen
            assert not self.errors, self.errors
            seen = self.text(within)
            return all(re.search(pattern, seen) for pattern in patterns)

        try:
            poll(has_all, 60, f"the page says {patterns}")
        except Failure as failure:
            raise Failure(f"{failure}: {seen}") from None
        return seen

    def resize(self, size: tuple[int, int]) -> None:
        self.page.set_viewport_size({"width": size[0], "height": size[1]})

    def picture(self, name: str) -> None:
        pictures = os.path.join(os.environ["TXC_BUILD"], "tests/system/operations/tools/console.png")
        self.page.screenshot(path=os.path.join(pictures, f"{name}.png"), full_page=True)


def key_link(url: str, key: str) -> str:
    return f"{url}/#key={urllib.parse.quote(key, safe='')}"


@pytest.fixture(scope="module")
def chromium() -> Iterator[Browser]:
    """Its name gate.test leads to this machine, but a page from there does not count as local."""
    program = shutil.which("chromium") or shutil.which("chromium-browser")
    if not program:
        pytest.skip("there is no chromium")
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(
            executable_path=program,
            args=["--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP gate.test 127.0.0.1"])


@pytest.fixture
def open_tab(chromium: Browser) -> Iterator[Callable[..., Tab]]:
    """Opens an address in a new profile.  An exception in the page fails the test."""
    tabs: list[Tab] = []

    def open_one(address: str, **options: Any) -> Tab:
        tabs.append(Tab(chromium.new_page(viewport={"width": WIDE[0], "height": WIDE[1]}, **options)))
        tabs[-1].page.goto(address)
        return tabs[-1]

    yield open_one
    for tab in tabs:
        tab.page.close()
    assert not [error for tab in tabs for error in tab.errors]
