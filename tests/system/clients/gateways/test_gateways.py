# SPDX-License-Identifier: Apache-2.0
"""Programs behind the gateways go on when one gateway or one machine fails.  With -s, the tests print the pauses."""
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

import golang
import nodejs
from gateway_site import Command, GatewaySite

pytestmark = [pytest.mark.slow, pytest.mark.timing]

HERE = Path(__file__).parent
LEASE_S = 10  # After this time, the cluster frees the rows of a silent gateway or program by itself.

# Each function builds a load program in a directory, and returns its command.
LOADS: dict[str, Callable[[Path], Command]] = {
    "go": lambda directory: [golang.build(directory / "load", HERE / "load.go")],
    "node": lambda directory: nodejs.command(directory, nodejs.TESTS / "callers.ts"),
}


@pytest.fixture(scope="module")
def site() -> Iterator[GatewaySite]:
    with GatewaySite() as site:
        site.start()
        yield site


@pytest.fixture(scope="module", params=LOADS)
def load(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Command:
    return LOADS[request.param](tmp_path_factory.mktemp(request.param))


@pytest.mark.timeout(900)
@pytest.mark.parametrize("fault", ["killed_gateway", "stopped_gateway", "restarted_gateway", "vanished_machine"])
def test_no_call_fails(site: GatewaySite, load: Command, fault: str) -> None:
    pauses = site.longest_pauses(load, fault)
    for machine, (longest_ms, plain_ms) in pauses.items():
        print(f"\n{fault} {machine}: the longest call took {longest_ms} ms, and {plain_ms} ms without a gateway")
    if fault != "vanished_machine":
        assert max(longest_ms for longest_ms, _ in pauses.values()) < 800 * LEASE_S, "a call has waited for the lease"


def test_a_killed_program_frees_its_rows(site: GatewaySite, load: Command) -> None:
    longest = max(site.seconds_until_rows_are_free(load) for _ in range(5))
    print(f"\nthe rows were free after at most {longest:.2f} s")
    assert longest < 0.8 * LEASE_S, "the rows have waited for the lease"
