"""Kamailio between SIPp and a carrier."""

import re
import socket
import socketserver
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from processes import CALL_LIMIT_S, free_port, server
from recipes import Target, edit, recipe

# One worker handles all calls, so a variable that keeps its value from the previous call shows.
BASE = """#!KAMAILIO
log_stderror=yes
children=1
tcp_children=1
auto_aliases=no
dns=no
rev_dns=no
listen=udp:{host}:{port}
listen=tcp:{host}:{port}
tcp_source_ipv4={host}
{tls}
loadmodule "tm.so"
loadmodule "sl.so"
loadmodule "pv.so"
loadmodule "textops.so"
loadmodule "siputils.so"
{check}
{routing}
request_route {{
    if (is_method("ACK")) {{
        t_check_trans();
        exit;
    }}
    t_check_trans();
    t_newtran();
    route(CAMPAIGN);
}}
"""
TLS = """
enable_tls=yes
listen=tls:127.0.0.1:{port}
loadmodule "tls.so"
modparam("tls", "tls_method", "TLSv1.2+")
modparam("tls", "verify_certificate", 1)
modparam("tls", "ca_list", "{files}/ca.pem")
modparam("tls", "certificate", "{files}/cert.pem")
modparam("tls", "private_key", "{files}/key.pem")
"""


@contextmanager
def carrier() -> Iterator[tuple[int, list[str]]]:
    """Responds to every INVITE with 486. Yields its port and the numbers that were called."""
    called: list[str] = []

    class Handler(socketserver.BaseRequestHandler):
        request: tuple[bytes, socket.socket]

        def handle(self) -> None:
            text, udp = self.request[0].decode(), self.request[1]
            if invite := re.match(r"INVITE sip:([^@]*)@", text):
                called.append(invite[1])
                headers = "".join(re.findall(r"^(?:Via|From|To|Call-ID|CSeq):.*\n", text, re.MULTILINE))
                udp.sendto(f"SIP/2.0 486 Busy Here\r\n{headers}Content-Length: 0\r\n\r\n".encode(), self.client_address)

    with socketserver.UDPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, args=(0.05,)).start()
        try:
            yield listener.server_address[1], called
        finally:
            listener.shutdown()


@contextmanager
def kamailio(check: str, target: Target, directory: Path, tls: str = "") -> Iterator[Callable[[str], bool]]:
    host, port = target.sip_source, free_port()
    with carrier() as (carrier_port, called):
        routing = edit(recipe("kamailio", "Routing"), {"carrier.example:5060": f"127.0.0.1:{carrier_port}"})
        (directory / "kamailio.cfg").write_text(BASE.format(host=host, port=port, tls=tls, check=target.fill(check), routing=routing))

        def call(number: str) -> bool:
            before = len(called)
            scenario = ["-sf", str(Path(__file__).with_name("call.xml")), "-s", number, "-m", "1", "-nostdin"]
            addresses = ["-i", "127.0.0.1", "-p", str(free_port()), "-ci", "127.0.0.1", f"{host}:{port}"]
            done = subprocess.run(["sipp", *scenario, *addresses], cwd=directory, capture_output=True, text=True, timeout=CALL_LIMIT_S, check=False)
            assert done.returncode == 0, done.stderr + (directory / "kamailio.log").read_text()
            return number in called[before:]

        command = ["kamailio", "-DD", "-f", str(directory / "kamailio.cfg"), "-Y", str(directory), "-w", str(directory)]
        with server(command, directory / "kamailio.log", port, host):
            yield call


@contextmanager
def http(target: Target, directory: Path) -> Iterator[Callable[[str], bool]]:
    check = recipe("kamailio", "HTTP")
    if target.tls:
        ca = edit(recipe("kamailio", "TLS"), {"/etc/kamailio/dnc-ca.pem": target.tls / "ca.pem"})
        check = edit(check, {"http://": "https://", "route[DNC]": f"{ca}route[DNC]"})
    with kamailio(check, target, directory) as call:
        yield call


@contextmanager
def redis(target: Target, directory: Path) -> Iterator[Callable[[str], bool]]:
    with kamailio(recipe("kamailio", "Redis"), target, directory) as call:
        yield call


@contextmanager
def redirect(target: Target, directory: Path) -> Iterator[Callable[[str], bool]]:
    check, tls = recipe("kamailio", "SIP redirect"), ""
    if target.tls:
        check, tls = edit(check, {"transport=tcp": "transport=tls"}), TLS.format(port=free_port(), files=target.tls)
    with kamailio(check, target, directory, tls) as call:
        yield call


@contextmanager
def redirect_udp(target: Target, directory: Path) -> Iterator[Callable[[str], bool]]:
    with kamailio(edit(recipe("kamailio", "SIP redirect"), {";transport=tcp": ""}), target, directory) as call:
        yield call
