# SPDX-License-Identifier: Apache-2.0
"""A cluster of txctl init on machines that have no IPv4 address, with other ports than the usual ones."""
import pytest

from installation import GRANTS
from machines import Machines
from network import HUB

pytestmark = pytest.mark.slow


def test_a_cluster_on_ipv6_alone_commits():
    with Machines() as site:
        site.start()
        for where, device, number in ((HUB, "bridge", 254), (1, "eth", 1), (2, "eth", 2), (3, "eth", 3)):
            ip = " ".join([*site.network.inside(where), "ip"])
            site.must(f"{ip} -4 address flush dev {device}; {ip} -4 address flush dev lo;"
                      f"{ip} address add fd77::{number}/64 dev {device} nodad")
            (site.usr / f"hosts/fd77::{number}").symlink_to(site.network.address(where))
        site.take_steps(site.must(
            f"txctl init cluster {GRANTS} --replicas [fd77::1]:7001,[fd77::2],fd77::3 --gates [fd77::3]:8080 "
            "bank_pg@[fd77::1]:7011=postgres://postgres@[fd77::254]/bank bank_my=mariadb://root@[fd77::254]/bank"))
        site.gates = ["https://[fd77::3]:8080"]
        with site.under_load():
            site.await_health()
        assert "tcp://[fd77::1]:7011" in [rm["endpoint"] for rm in site.status()["rms"]]
