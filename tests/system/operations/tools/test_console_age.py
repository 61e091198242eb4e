# SPDX-License-Identifier: Apache-2.0
"""In a real browser, the console never shows an old state as the present one, and shows nothing without a login."""
import re
import signal
import time
from collections.abc import Callable, Iterator

import pytest

from browser import PHONE, Tab, chromium, key_link, open_tab  # noqa: F401
from cluster import Cluster, poll
from shop import Gateway

# flake8 takes the use of an imported fixture for a second definition.
# flake8: noqa: F811

Opener = Callable[..., Tab]
CALM = r"All is well|No problem|Nothing is in doubt|Nobody waits|at this moment|needs attention|remember no rollback"
STALE = r"txgate does not answer.* stale: it shows the state of \d\d:\d\d:\d\d UTC"
PAGES = "transactions", "rollbacks", "doubt", "waits", "checks", "cluster"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(agents=("mem",)) as cluster:
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def gate(cluster: Cluster) -> Gateway:
    return Gateway(cluster, "--host", "gate.test").start()


@pytest.fixture(scope="module")
def key(gate: Gateway) -> str:
    return gate.new_key("monitor", "anna")


@pytest.fixture
def tab(open_tab: Opener, gate: Gateway, key: str) -> Tab:
    tab = open_tab(key_link(gate.url, key))
    tab.says("All is well")
    return tab


def check_stale(tab: Tab) -> None:
    for page in PAGES:
        assert not re.search(CALM, tab.go(page).says(STALE, "The present state is not known")), page
    assert tab.page.title().startswith("stale")


def test_a_gateway_that_stops_and_returns(tab: Tab, gate: Gateway) -> None:
    gate.kill()
    try:
        check_stale(tab)
        tab.picture("stale")
        tab.resize(PHONE)
        tab.picture("stale-phone")
    finally:
        gate.start()
    assert "stale" not in tab.says("All is well")


def test_a_gateway_that_hangs_and_goes_on(tab: Tab, cluster: Cluster) -> None:
    cluster.processes["txgate"].suspend()
    try:
        check_stale(tab)
        tab.go("tx/txc-00000000deadbeef.7.1p").says("cannot tell .* txgate does not answer")
    finally:
        cluster.processes["txgate"].signal(signal.SIGCONT)
    assert "stale" not in tab.go("cluster").says("All is well")


@pytest.mark.slow
def test_a_request_that_never_ends_is_given_up(tab: Tab) -> None:
    lost = []
    tab.page.route("**/api/cluster", lambda route: route.continue_() if lost else lost.append(route))
    tab.says("txgate runs, but its report is overdue.* This page is stale")
    tab.says("All is well")


@pytest.mark.slow
@pytest.mark.parametrize("status, body", [(502, "Bad Gateway"), (200, "<html>"), (200, '{"status": {}}')])
def test_an_answer_of_a_proxy_is_no_state(tab: Tab, status: int, body: str) -> None:
    tab.page.route("**/api/cluster", lambda route: route.fulfill(status=status, body=body))
    assert not re.search(CALM, tab.says(STALE))


@pytest.mark.slow
def test_a_tab_that_has_slept_is_stale_as_soon_as_it_is_visible(tab: Tab) -> None:
    """No timer runs between the jump of the clock and the look at the page."""
    seen = tab.page.evaluate("""() => {
        const now = Date.now;
        Date.now = () => now() + 3600000;
        document.dispatchEvent(new Event("visibilitychange"));
        return document.body.innerText;
    }""")
    assert re.search(STALE, seen) and not re.search(CALM, seen)
    tab.says("All is well")


@pytest.mark.slow
def test_the_clock_of_the_browser_does_not_matter(tab: Tab, cluster: Cluster) -> None:
    tab.page.evaluate("() => { Date.now = () => 1e12; }")
    cluster.processes["txgate"].suspend()
    try:
        hours, minutes, seconds = re.search(r"state of (\d+):(\d+):(\d+)", tab.says(STALE)).groups()
    finally:
        cluster.processes["txgate"].signal(signal.SIGCONT)
    assert (time.time() - int(hours) * 3600 - int(minutes) * 60 - int(seconds)) % 86400 < 600


@pytest.mark.slow
def test_checks_that_are_missing_or_have_failed_are_not_well(tab: Tab) -> None:
    held = []
    tab.page.route("**/api/doctor", lambda route: route.abort() if held else held.append(route))
    tab.page.reload()
    assert "All is well" not in tab.says("The checks are still running")
    poll(lambda: tab.text() and held, 60, "the page asks for the checks")
    held[0].continue_()
    tab.says("All is well")
    for page in "cluster", "checks":
        assert not re.search(CALM, tab.go(page).says("The result of the checks is not known", within="main")[:100])


@pytest.mark.slow
def test_an_agent_that_hangs_leaves_no_list_empty(tab: Tab, cluster: Cluster) -> None:
    cluster.processes["agent_mem"].suspend()
    try:
        tab.says(r"\d problems?", r"\? open", r"\? in doubt", r"\? waiting for locks")
        tab.picture("silent-agent")
        for page, title in (("transactions", r"Open \(\?\)"), ("doubt", "Branches may be in doubt"),
                            ("waits", "Not all waits for locks are known"), ("rollbacks", "None is known")):
            tab.go(page).says(title, "agent_mem does not answer")
        tab.go("checks").says("did not pass|have not seen")
    finally:
        cluster.processes["agent_mem"].signal(signal.SIGCONT)
    tab.go("cluster").says("All is well")


@pytest.mark.slow
def test_without_a_coordinator_no_list_is_empty(tab: Tab, cluster: Cluster) -> None:
    cluster.group.kill(1)
    try:
        tab.says("txgate does not reach the coordinator")
        for page in *PAGES, "search/anything":
            assert not re.search(CALM, tab.go(page).says("does not answer|is not known|not complete")), page
    finally:
        cluster.group.start(1)
    tab.go("cluster").says("All is well")


# --- the login


@pytest.mark.slow
def test_a_login_leaves_no_trace_in_the_address_and_a_logout_none_in_the_page(tab: Tab, gate: Gateway,
                                                                              key: str) -> None:
    assert tab.page.url == f"{gate.url}/#cluster"
    tab.page.click("#logout")
    tab.says("Log in")
    assert "mem_a" not in tab.page.content()

    for secret, text in (gate.key, "neither txgate's token"), (key, "All is well"):
        tab.page.fill("#key", secret)
        tab.page.keyboard.press("Enter")
        tab.says(text)


@pytest.mark.slow
def test_the_link_with_a_token_logs_in(open_tab: Opener, cluster: Cluster, gate: Gateway) -> None:
    other = Gateway(cluster, name="other", keys=gate, token=True).start()
    tab = open_tab(other.link())
    tab.says("All is well")
    assert other.token() not in tab.page.url
    assert "mem_a" not in open_tab(other.url).says("Log in", "Open the link")
    other.kill()


@pytest.mark.slow
def test_a_page_without_tls_sends_no_key_unless_plain_text_was_chosen(open_tab: Opener, cluster: Cluster,
                                                                      gate: Gateway, key: str) -> None:
    """To the browser, this looks like a proxy without TLS in front of txgate."""
    tab, sent = open_tab("about:blank"), []
    tab.page.on("request", lambda request: sent.append(request.headers.get("authorization")))
    tab.page.goto(key_link(f"http://gate.test:{gate.port}", key))
    tab.says("came without TLS")
    assert sent and not any(sent)

    other = Gateway(cluster, "--host", "gate.test", "--plain-text", name="other", keys=gate).start()
    open_tab(key_link(f"http://gate.test:{other.port}", key)).says("All is well")
    other.kill()
