# SPDX-License-Identifier: Apache-2.0
"""txgate lets keys cross a network without TLS only if the operator has asked for that by name.

Each txgate runs in a network namespace of its own, so nothing can reach the addresses on which it listens.
"""
import os
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root")

TXGATE = f"{os.environ['TXC_BUILD']}/src/txgate/txgate"
ISOLATED = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
EXPOSED = [["--listen=*:7480"], ["--listen=0.0.0.0:7480"], ["--listen=0.0.0.0:7480", "--url=https://gate.example"],
           ["--url=http://gate.example"], ["--url=http://localhost.example:80"], ["--url=http://127.0.0.1.example"],
           ["--url=http://localhost:1@gate.example"], ["--url=http://192.0.2.1:7480"], ["--url=http://[2001:db8::1]"]]
PRIVATE = [[], ["--listen=127.0.0.2:7480"], ["--url=https://gate.example"], ["--url=http://localhost:8080"],
           ["--url=http://127.0.0.1"], ["--url=http://[::1]:8080"], ["--url=http://[::1]"]]


def start(directory: Path, options: list[str], **variables: str) -> str:
    """Returns "listening", or the text with which txgate has refused to start."""
    environment = {name: value for name, value in os.environ.items() if name != "TXCOORD_PLAIN_TEXT"} | variables
    command = [*ISOLATED, TXGATE, f"--coordinator=ipc://{directory}/none", f"--keyring={directory}/none", *options]
    with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True) as gate:
        said = ""
        for line in gate.stderr:
            if "listening on" in line:
                gate.kill()
                return "listening"
            said += line
        assert gate.wait() == 2, f"systemd does not start it again: {said}"
        return said


@pytest.mark.parametrize("options", EXPOSED, ids=" ".join)
def test_plain_text_needs_the_option_or_the_variable(tmp_path: Path, options: list[str]) -> None:
    assert "give --plain-text" in start(tmp_path, options)
    assert "give --plain-text" in start(tmp_path, options, TXCOORD_PLAIN_TEXT="0")
    assert start(tmp_path, [*options, "--plain-text"]) == "listening"
    assert start(tmp_path, options, TXCOORD_PLAIN_TEXT="1") == "listening"


@pytest.mark.parametrize("options", PRIVATE, ids=" ".join)
def test_the_loopback_interface_needs_no_tls(tmp_path: Path, options: list[str]) -> None:
    assert start(tmp_path, options) == "listening"


def test_with_a_certificate_it_listens_on_all_addresses(tmp_path: Path) -> None:
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=gate", "-keyout", "key",
                    "-out", "cert"], cwd=tmp_path, capture_output=True, check=True)
    options = ["--listen=*:7480", f"--tls-cert={tmp_path}/cert", f"--tls-key={tmp_path}/key"]
    assert start(tmp_path, options) == "listening"
    assert "give --plain-text" in start(tmp_path, [*options, "--url=http://gate.example"])
