"""Originated calls and crafted numbers on a real Asterisk. test_calls.py runs its dial plan through outages."""

import json
import threading
from contextlib import contextmanager
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import unquote, urlsplit

import pytest
from asterisk import INSTALLATIONS, asterisk
from cluster import CLEAR, INVALID, LISTED, OPTED_OUT, UNKNOWN
from harness import wait_for
from recipes import edit, recipe

INTERFACES = ["ami", "ari", "call-file", "cli"]


@pytest.fixture(params=INSTALLATIONS)
def start(request, tmp_path):
    """Starts Asterisk with the documented dial plan, after any changes to it."""
    root = INSTALLATIONS[request.param]
    return lambda target, changes=None: asterisk(root, edit(target.fill(recipe("asterisk", "Dial plan")), changes or {}), tmp_path)


@contextmanager
def always_clear():
    """A switch API that allows anything, so that only the dial plan protects a call. Yields its port and the numbers that it checked."""
    checked = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            checked.append(unquote(urlsplit(self.path).path.removeprefix("/switch/check/")))
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"CLEAR")

    with HTTPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, args=(0.05,)).start()
        try:
            yield listener.server_port, checked
        finally:
            listener.shutdown()


@pytest.mark.parametrize("interface", INTERFACES)
def test_only_a_clear_number_is_originated(cluster, start, interface):
    with start(cluster.plaintext) as switch:
        for clear in (CLEAR, f"+1{CLEAR}"):
            wait_for("a call to a CLEAR number goes out", lambda number=clear: switch.originate(interface, number) == {number})
        for number in (LISTED, OPTED_OUT, UNKNOWN, INVALID):
            assert switch.originate(interface, number) == set()


def test_no_call_is_originated_without_a_router(cluster, start):
    with start(cluster.plaintext) as switch, cluster.stopped("router"):
        assert [interface for interface in INTERFACES if switch.originate(interface, CLEAR)] == []


def test_the_carrier_receives_exactly_the_number_that_was_checked(cluster, start):
    crafted = [f"{CLEAR};x&PJSIP/{LISTED}", f"{CLEAR}&PJSIP/{LISTED}", f"{LISTED}%40carrier&PJSIP/{CLEAR}"]
    crafted += [f"{CLEAR},,D({LISTED})", f"{CLEAR}?x={LISTED}"]
    with always_clear() as (port, checked), start(replace(cluster.plaintext, http=port)) as switch:
        for number in (CLEAR, *crafted):
            checked.clear()
            called = switch.dial(number)
            assert called == set(checked) and LISTED not in called, number
        assert switch.dial(CLEAR) == {CLEAR}


def test_the_documented_prefixes_are_removed_for_the_check(cluster, start):
    with start(cluster.plaintext, {"?call_id=": "?prefix=9%2C011%2B&call_id="}) as switch:
        for prefix in ("91", "0111"):
            wait_for("a call goes out", lambda number=prefix + CLEAR: switch.dial(number) == {number})
            assert switch.dial(prefix + LISTED) == set()


def test_the_cdr_of_a_blocked_call_is_no_violation_unless_it_was_dialed(cluster, start, tmp_path):
    def audit():
        return json.loads(cluster.run("report", "--output=json").stdout)["audit"]

    # This dial plan ignores the verdict for one number.
    bypass = f' same => n,GotoIf($["${{EXTEN}}" = "{OPTED_OUT}"]?dial)\n same => n,Hangup(21)'
    with start(cluster.plaintext, {" same => n,Hangup(21)": bypass}) as switch:
        wait_for("a call goes out", lambda: switch.dial(CLEAR) == {CLEAR})
        assert switch.dial(LISTED) == switch.originate("ami", LISTED) == set()
        assert switch.dial(OPTED_OUT) == {OPTED_OUT}
        log = tmp_path / "cdr-csv/Master.csv"
        wait_for("the last call is logged", lambda: log.exists() and OPTED_OUT in log.read_text())
    before = audit()
    cluster.run("calls", "import", str(log), "--time-zone=UTC")
    after = audit()
    assert after["not_dialed"] >= before.get("not_dialed", 0) + 2
    assert after["violations"] == before["violations"] + 1
    assert {(call["phone_number"], call["kind"]) for call in after["first_violations"]} == {(f"+1{OPTED_OUT}", "opted_out")}
