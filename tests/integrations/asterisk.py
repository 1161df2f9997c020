"""Asterisk between a caller and a carrier. asterisk.sh unpacks it, and it runs from there with its own libraries."""

import os
import secrets
import socket
import socketserver
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from calls import CALL_LIMIT_S, curl
from harness import free_port, server
from recipes import Target, edit, recipe
from sip import carrier, place_call

INSTALLATIONS = {Path(root).name: Path(root) for root in os.environ["ASTERISKS"].split(":")}
# The number in the manual's examples of originated calls.
EXAMPLE_NUMBER = "2015550123"

# What any switch needs. The modules for the check come from the manual.
MODULES = """
res_pjproject res_sorcery_astdb res_sorcery_config res_sorcery_memory res_pjsip res_pjsip_pubsub res_pjsip_session res_rtp_asterisk
res_pjsip_sdp_rtp res_pjsip_endpoint_identifier_ip chan_pjsip app_dial app_userevent pbx_config pbx_spool res_clioriginate res_speech
res_agi res_http_websocket res_websocket_client res_stasis res_stasis_answer res_stasis_playback res_stasis_recording res_stasis_snoop
res_ari res_ari_model res_ari_channels cdr_csv
"""
FILES = {
    "asterisk.conf": """
[directories]
astetcdir = {directory}
astmoddir = {modules}
astdatadir = {root}/usr/share/asterisk
astvarlibdir = {directory}
astdbdir = {directory}
astkeydir = {directory}
astagidir = {directory}
astspooldir = {directory}
astrundir = {directory}
astlogdir = {directory}
astcachedir = {directory}
""",
    "logger.conf": "[logfiles]\nconsole = notice,warning,error\n",
    "stasis.conf": "",
    "cdr.conf": recipe("asterisk", "Call log"),
    "modules.conf": "[modules]\nautoload = no\n{load}",
    "manager.conf": """
[general]
enabled = yes
bindaddr = 127.0.0.1
port = {ami}
[dialer]
secret = {secret}
read = system,call
write = all
""",
    "http.conf": "[general]\nenabled = yes\nbindaddr = 127.0.0.1\nbindport = {ari}\n",
    "ari.conf": "[general]\nenabled = yes\n[dialer]\ntype = user\npassword = {secret}\n",
    "pjsip.conf": """
[udp]
type = transport
protocol = udp
bind = 127.0.0.1:{sip}
[media](!)
type = endpoint
allow = !all,ulaw
media_address = 127.0.0.1
bind_rtp_to_media_address = yes
[agent](media)
context = campaign
[agent]
type = identify
endpoint = agent
match = 127.0.0.1
[carrier](media)
aors = carrier
[carrier]
type = aor
contact = sip:127.0.0.1:{carrier}
""",
    "extensions.conf": "{plan}\n[agents]\nexten => s,1,Hangup()\n",
}


@contextmanager
def manager(port: int, secret: str) -> Iterator[tuple[Callable[[str], None], Iterator[str]]]:
    """An AMI session with a fully booted Asterisk. Yields a function that sends an action, and the lines that Asterisk sends."""
    with socket.create_connection(("127.0.0.1", port), CALL_LIMIT_S) as connection, connection.makefile() as lines:

        def send(action: str) -> None:
            connection.sendall(f"{action.strip()}\n\n".replace("\n", "\r\n").encode())

        send(f"Action: Login\nUsername: dialer\nSecret: {secret}")
        assert "Event: FullyBooted\n" in lines
        yield send, lines


@dataclass(frozen=True)
class Asterisk:
    """Each way to place a call returns the numbers that the carrier received."""

    directory: Path
    sip: int
    ami: int
    ari: int
    secret: str
    called: list[str]

    def dial(self, number: str) -> set[str]:
        before = len(self.called)
        place_call(f"127.0.0.1:{self.sip}", number, self.directory / "asterisk.log")
        return set(self.called[before:])

    def originate(self, interface: str, number: str) -> set[str]:
        index = ["ami", "ari", "call-file", "cli"].index(interface)
        request = edit(recipe("asterisk", "Originated calls", index), {EXAMPLE_NUMBER: number})
        before = len(self.called)
        with manager(self.ami, self.secret) as (send, lines):
            if interface == "ami":
                send(request)
            elif interface == "ari":
                method, path = request.replace("+", "%2B").split()
                assert curl(f"http://dialer:{self.secret}@127.0.0.1:{self.ari}{path}", CALL_LIMIT_S, "-X", method)[1] == 200
            elif interface == "call-file":
                (self.directory / "call").write_text(request)
                (self.directory / "call").rename(self.directory / "outgoing" / secrets.token_hex(8))
            else:
                send(f"Action: Command\nCommand: {request}")
            # The call is over when every channel that it created has hung up.
            channels = 0
            for line in lines:
                channels += {"Event: Newchannel\n": 1, "Event: Hangup\n": -1}.get(line, 0)
                if line == "Event: Hangup\n" and channels == 0:
                    return set(self.called[before:])
        raise AssertionError((self.directory / "asterisk.log").read_text())


@contextmanager
def asterisk(root: Path, plan: str, directory: Path) -> Iterator[Asterisk]:
    (modules,) = (path.parent for path in root.glob("usr/lib/**/modules/app_dial.so"))
    base = "".join(f"load = {name}.so\n" for name in MODULES.split() if (modules / f"{name}.so").exists())
    ports, secret = {name: free_port() for name in ("sip", "ami", "ari")}, secrets.token_hex(16)
    loader = next(root.glob("**/*-linux-gnu/ld-linux-*.so.?"))
    libraries = ":".join(str(path) for pattern in ("lib/*-linux-gnu", "usr/lib/*-linux-gnu", "usr/lib") for path in root.glob(pattern))
    command = [str(loader), "--library-path", libraries, str(root / "usr/sbin/asterisk"), "-f", "-n", "-C", str(directory / "asterisk.conf")]
    for name in "outgoing", "cdr-csv":
        (directory / name).mkdir()
    with carrier() as (carrier_port, called):
        values = {"root": root, "modules": modules, "directory": directory, "secret": secret, "carrier": carrier_port, "plan": plan, **ports}
        for name, text in FILES.items():
            (directory / name).write_text(text.format(load=base + recipe("asterisk", "Modules"), **values))
        with server(command, directory / "asterisk.log", ports["ami"], no_proxy="*"):
            with manager(ports["ami"], secret):
                pass
            yield Asterisk(directory, ports["sip"], ports["ami"], ports["ari"], secret, called)


def went_out(called: set[str], expected: str) -> bool:
    assert called <= {expected}
    return bool(called)


@contextmanager
def dial_plan(root: Path, target: Target, directory: Path) -> Iterator[Callable[[str], bool]]:
    with asterisk(root, target.fill(recipe("asterisk", "Dial plan")), directory) as switch:
        yield lambda number: went_out(switch.dial(f"+1{number}"), f"+1{number}")


@contextmanager
def agi_server() -> Iterator[int]:
    """Stands in for VICIdial's call log: it reads a request and returns to the dial plan."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            while self.rfile.readline().strip():
                pass

    with socketserver.TCPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, args=(0.05,)).start()
        try:
            yield listener.server_address[1]
        finally:
            listener.shutdown()


@contextmanager
def vicidial_entry(target: Target, directory: Path) -> Iterator[Callable[[str], bool]]:
    with agi_server() as agi:
        # Asterisk 21 removed chan_sip.
        changes: dict[str, object] = {":4577/": f":{agi}/", "SIP/carrier/${DNC_NUMBER}": "PJSIP/${DNC_NUMBER}@carrier"}
        plan = "[campaign]\n" + edit(target.fill(recipe("vicidial", "Check each call")), changes)
        with asterisk(next(iter(INSTALLATIONS.values())), plan, directory) as switch:
            yield lambda number: went_out(switch.dial(f"91{number}"), f"1{number}")
