# SPDX-License-Identifier: Apache-2.0
"""Threads that transfer money over HTTP, and retry only as doc/guide/http.md says.  day.py describes the output."""
import http.client
import itertools
import json
import os
import pathlib
import sys
import threading
import time
import urllib.error
import urllib.request

KEY = pathlib.Path(os.environ["TXCOORD_KEY"]).read_text(encoding="ascii").split()[-1]
GATES = itertools.cycle(os.environ["TXGATES"].split())
CALL_SECONDS = 60
LEVELS = ["default", "read committed", "repeatable read", "serializable"]


class Problem(Exception):
    pass


def send(method, url, body, until):
    """Without a URL, the request begins a transaction, and each try goes to the next gate."""
    while True:
        request = urllib.request.Request(url or f"{next(GATES)}/v1/transactions", json.dumps(body).encode(),
                                         {"Authorization": f"Bearer {KEY}", "Content-Type": "application/json"},
                                         method=method)
        try:
            with urllib.request.urlopen(request, timeout=5) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            problem = json.load(error)
        except (OSError, http.client.HTTPException) as error:
            problem = {"retry": "request", "detail": repr(error)}
        if problem["retry"] != "request" or time.monotonic() > until:
            raise Problem(problem)
        time.sleep(0.1)


def transfer(account, options, until):
    url = send("POST", None, options, until)["url"]
    for number, (rm, amount) in enumerate([("bank_my", 1), ("bank_pg", -1)][::-1 if account % 2 else 1], 1):
        statement = {"rm": rm, "sql": f"UPDATE acct SET bal = bal + {amount} WHERE id = {account}"}
        send("PUT", f"{url}/statements/{number}", statement, until)
    send("POST", f"{url}/commit", {"statements": 2}, until)


def call(account, stops):
    choices = itertools.cycle([{"isolation": level} for level in LEVELS] if "EACH_ISOLATION" in os.environ else [{}])
    while not stops.wait(int(os.environ["PAUSE_MS"]) / 1000):
        began, tries, text, options = time.monotonic(), 0, None, next(choices)
        while not text:
            tries += 1
            try:
                transfer(account, options, began + CALL_SECONDS)
                text = "ok"
            except Problem as problem:
                if problem.args[0]["retry"] != "transaction" or time.monotonic() > began + CALL_SECONDS:
                    text = str(problem)
        os.write(1, f"{tries} {1000 * (time.monotonic() - began):.0f} {text}\n".encode())


def main():
    stops = threading.Event()
    for account in sys.argv[1:]:
        threading.Thread(target=call, args=(int(account), stops)).start()
    sys.stdin.read()
    stops.set()


if __name__ == "__main__":
    main()
