# SPDX-License-Identifier: Apache-2.0
"""Attacks on txgate: requests that hide a second request, and ways to the console without a key."""
import base64
import contextlib
import os
import pty
import re
import socket
import subprocess
import time

import pytest

from cluster import Cluster, poll
from shop import Gateway, read, send

HIDDEN = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"
LENGTH = f"Content-Length: {len(HIDDEN)}"
CHUNKED, NO_CHUNKS = "Transfer-Encoding: chunked", "0\r\n\r\n"
CONSOLE = ("/api/cluster", "/api/doctor", "/api/transactions/1")


def statuses(gate, *pieces):
    """Sends the pieces on one connection.

    Returns the status of each answer, and "open" if txgate does not close it.
    """
    received, end = b"", []
    with socket.create_connection(("127.0.0.1", gate.port), timeout=60) as peer:
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for piece in pieces:
            peer.sendall(piece.encode("latin-1"))
        try:
            while data := peer.recv(65536):
                received += data
                peer.settimeout(5)  # Only the first answer may need long on a busy machine.
        except TimeoutError:
            end = ["open"]
        except ConnectionResetError:
            pass
    return [int(status) for status in re.findall(rb"HTTP/1\.[01] (\d{3}) ", received)] + end


def request(gate, *lines, body="", method="POST", version="1.1"):
    """A request with a valid key for an operation that does not exist: its regular answer is 404."""
    return "\r\n".join([f"{method} /v1/nothing HTTP/{version}", "Host: localhost", f"Authorization: Bearer {gate.key}",
                        *lines, "", body])


def all_are_refused(gate, attacks):
    seen = {name: statuses(gate, text + HIDDEN) for name, text in attacks.items()}
    wrong = {name: answers for name, answers in seen.items() if set(answers) != {400}}
    assert not wrong, f"the only answer is 400, and the connection is closed: {wrong}"


def basic(key):
    return {"Authorization": "Basic " + base64.b64encode(f"anna:{key}".encode()).decode()}


def console_answers(gate, status, headers=None, **more):
    for path in CONSOLE:
        answer = send(gate.port, "GET", path, headers=headers, **more)
        assert answer.status == status, f"{path} with {headers} {more} gets {status}"
        assert status != 401 or answer.headers["WWW-Authenticate"] == "Bearer", "the refusal asks for the key"


@contextlib.contextmanager
def other_gate(gate, *options, keyring=True):
    other = Gateway(gate.cluster, *options, name="other", keys=gate)
    if not keyring:
        other.keyring = gate.cluster.path("other.keyring")
    try:
        yield other.start()
    finally:
        other.kill()


@pytest.fixture(scope="module")
def gate():
    with Cluster(agents=()) as cluster:
        cluster.start_daemons()
        yield Gateway(cluster).start()


# --- framing


def test_two_lengths_are_refused(gate):
    all_are_refused(gate, {
        "length, then chunked": request(gate, f"Content-Length: {len(NO_CHUNKS + HIDDEN)}", CHUNKED, body=NO_CHUNKS),
        "chunked, then length": request(gate, CHUNKED, f"content-length: {len(NO_CHUNKS + HIDDEN)}", body=NO_CHUNKS),
        "different lengths": request(gate, "Content-Length: 0", LENGTH),
        "equal lengths": request(gate, "Content-Length: 0", "Content-Length: 0"),
        "chunked twice": request(gate, CHUNKED, CHUNKED, body=NO_CHUNKS),
        "chunked, then identity": request(gate, CHUNKED, "Transfer-Encoding: identity", body=NO_CHUNKS),
        "two hosts": request(gate, "Host: elsewhere")})


def test_an_unclear_length_is_refused(gate):
    all_are_refused(gate, {
        **{f"length {value}": request(gate, f"Content-Length: {value}") for value in ("0, 41", "+0", "-0", "0x0", "")},
        **{f"encoding {value}": request(gate, f"Transfer-Encoding: {value}", body=NO_CHUNKS)
           for value in ("identity", "gzip, chunked", '"chunked"', "\vchunked", "")},
        "chunks in HTTP/1.0": request(gate, "Connection: keep-alive", CHUNKED, body=NO_CHUNKS, version="1.0"),
        "GET with a body": request(gate, "Content-Length: 2", body="{}", method="GET"),
        "HEAD with chunks": request(gate, CHUNKED, body=NO_CHUNKS, method="HEAD")})


def test_a_malformed_header_is_refused(gate):
    all_are_refused(gate, {
        "space before the colon": request(gate, LENGTH.replace(":", " :")),
        "tab before the colon": request(gate, LENGTH.replace(":", "\t:")),
        "space before the first name": request(gate, "X: y").replace("\r\n", f"\r\n {LENGTH}\r\n", 1),
        "folded value": request(gate, LENGTH.replace(" ", "\r\n ")),
        "fold that completes a name": request(gate, "Transfer-: chunked", " Encoding", body=NO_CHUNKS),
        "CR alone": request(gate, f"X: y\r{LENGTH}"),
        "LF alone": request(gate, "X: y\nContent-Length: 0"),
        "NUL in a value": request(gate, "Content-Length: 0\x0041"),
        "NUL as the end of the header": request(gate, "\0").removesuffix("\r\n"),
        "empty name as the end of the header": request(gate, ": y").removesuffix("\r\n")})


def test_no_request_follows_chunks(gate):
    for body in ("2\r\n{}\r\n" + NO_CHUNKS, "0;x\n\r\n", "0\r\nX: y\r\n: y\r\n"):
        seen = statuses(gate, request(gate, CHUNKED, body=body) + HIDDEN)
        assert seen in ([404], [400]), f"one answer to {body!r}: {seen}"


def test_behind_a_proxy_a_connection_has_one_request(gate):
    with other_gate(gate, "--url", "https://gate.example") as other:
        seen = statuses(other, request(gate, "Content-Length: 0") + HIDDEN)
        assert seen == [404], "one answer"


def test_regular_requests_share_a_connection(gate):
    text = (request(gate, "Content-Length:2", "Empty:", "Spaces: \t a  b ", "Cookie: a=b; c=\xfc", body="{}") +
            request(gate, "Content-Length: 0", method="GET").replace("/nothing", "/no%74hing?a=%20&b") + HIDDEN)
    large = request(gate, *(f"X-{number}: {'y' * 1000}" for number in range(20)))
    for pieces, count in (([text], 2), (text, 2), ([large, text], 3)):
        seen = statuses(gate, *pieces)
        assert seen == [404] * count + [200], "each is answered"


# --- the console


def test_with_a_keyring_the_console_needs_a_key(gate):
    """A proxy that adds no header cannot be told from a browser on this machine."""
    console_answers(gate, 401)
    before = read(gate.keyring)
    monitor, operator = gate.new_key("monitor", "watcher"), gate.new_key("operator", "anna")
    for key in (monitor, operator):
        console_answers(gate, 200, basic(key) | {"Via": "1.1 proxy"})
        console_answers(gate, 200, {"Authorization": f"Bearer {key}"}, source="127.0.0.2")
    public = read(gate.keyring).splitlines()[-1].split()[0]
    for wrong in (gate.key, public, "", monitor[:-1], monitor + "0"):
        console_answers(gate, 401, basic(wrong))
    for wrong in ("Basic ", "Basic ====", "Basic YQ==", f"Bearer {gate.key}"):
        console_answers(gate, 401, {"Authorization": wrong})
    assert send(gate.port, "POST", "/v1/transactions", {}, basic(operator)).status == 401, \
        "the key that a browser remembers runs no transaction"
    assert monitor not in read(gate.cluster.path("txgate.log")), "the log has no key"
    gate.cluster.write("txgate.keyring", before)
    console_answers(gate, 401, basic(monitor))
    for path in ("/", "/console.js", "/healthz", "/metrics", "/v1/openapi.json"):
        assert send(gate.port, "GET", path).status == 200, f"{path} needs no key"


def test_the_options_of_an_open_console_open_nothing(gate):
    for option in "--local-console", "--remote-console":
        with other_gate(gate, option) as other:
            console_answers(other, 401)
            assert "have no effect" in gate.cluster.tail("other", 6)


def test_without_a_keyring_the_console_has_a_private_token_until_a_keyring_appears(gate, monkeypatch):
    monkeypatch.setitem(gate.cluster.variables, "RUNTIME_DIRECTORY", gate.cluster.folder)
    file, tokens = gate.cluster.path("console.token"), set()
    for _ in range(2):
        with other_gate(gate, keyring=False) as other:
            poll(lambda: f"token is in {file}" in gate.cluster.tail("other", 1), 30, "the log names the file")
            token = read(file).strip()
            assert os.stat(file).st_mode & 0o077 == 0 and token not in read(gate.cluster.path("other.log"))
            console_answers(other, 200, basic(token))
            for wrong in "", token[:-1], token + "0", *tokens:
                console_answers(other, 401, basic(wrong))
            assert send(other.port, "POST", "/v1/transactions", {}, {"Authorization": f"Bearer {token}"}).status == 401
            tokens.add(token)

            gate.cluster.write("other.keyring", read(gate.keyring))
            console_answers(other, 401, basic(token))
            os.remove(other.keyring)

    with other_gate(gate, "--console-key", keyring=False) as other:
        console_answers(other, 401, basic(read(file).strip()))


def test_a_terminal_gets_the_link_and_a_stop_removes_the_token(gate, tmp_path):
    terminal, output = pty.openpty()
    port = Gateway(gate.cluster, keys=gate).port
    command = [gate.cluster.program("txgate"), f"--listen=127.0.0.1:{port}", f"--keyring={tmp_path}/none",
               f"--coordinator={gate.cluster.endpoint}"]
    with subprocess.Popen(command, stdout=output, env=os.environ | {"TMPDIR": str(tmp_path)}) as process, \
            open(terminal, encoding="ascii") as screen:
        os.close(output)
        try:
            printed, (file,) = screen.readline(), tmp_path.iterdir()
            assert printed == f"The console is at http://127.0.0.1:{port}/#token={file.read_text()}"
        finally:
            process.terminate()
    assert not file.exists()


@pytest.mark.parametrize("text, mode, refusal", [("short", 0o600, "a token has 32"), ("a" * 40, 0o644, "cannot read"),
                                                 ("a" * 40 + "&", 0o600, "a token has 32")])
def test_a_weak_token_is_refused(gate, text, mode, refusal):
    os.chmod(file := gate.cluster.write("weak.token", text + "\n"), mode)
    status, _, errors = gate.cluster.tool("txgate", "--token-file", file)
    assert status == 2 and refusal in errors


def test_a_broken_or_lost_keyring_does_not_open_the_console(gate):
    file = gate.cluster.write("other.keyring", "not a keyring\n")
    with other_gate(gate, keyring=False) as other:
        try:
            console_answers(other, 401)
        finally:
            os.remove(file)
        console_answers(other, 401)


# --- the log


def test_refusals_are_logged_at_a_bounded_rate_with_a_count(gate):
    kinds = {"a malformed request": request(gate, "Content-Length: 0", "Content-Length: 0") + HIDDEN,
             "a request for the console": "GET /api/cluster HTTP/1.1\r\nHost: localhost\r\n\r\n",
             "a request for a transaction": "GET /v1/transactions HTTP/1.1\r\nHost: localhost\r\nConnection: "
             "close\r\n\r\n"}
    file, began = gate.cluster.path("txgate.log"), time.monotonic()
    start = len(read(file))

    def attack():
        for text in kinds.values():
            statuses(gate, text)
        log = read(file)[start:]
        return all(re.search(rf"\d+ messages like the next one were not logged\n.*refused {kind} from 127.0.0.1", log)
                   for kind in kinds)

    for _ in range(100):
        attack()
    poll(attack, 30, "each kind of refusal is counted")
    lines, windows = read(file)[start:].count("\n"), (time.monotonic() - began) // 10 + 2
    assert lines <= 6 * len(kinds) * windows, "at most 6 lines of a kind in 10 s"
