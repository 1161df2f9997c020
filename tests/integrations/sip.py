"""The two ends of a SIP call: SIPp as the caller, and a carrier."""

import re
import socket
import socketserver
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from calls import CALL_LIMIT_S
from harness import free_port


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


def place_call(address: str, number: str, log: Path, parameters: str = "") -> None:
    """Calls through the switch that writes `log`, and returns after its final response. `parameters` follow the URI's host."""
    scenario = ["-sf", str(Path(__file__).with_name("call.xml")), "-s", number, "-key", "parameters", parameters, "-m", "1", "-nostdin"]
    addresses = ["-i", "127.0.0.1", "-p", str(free_port()), "-ci", "127.0.0.1", address]
    done = subprocess.run(["sipp", *scenario, *addresses], cwd=log.parent, capture_output=True, text=True, timeout=CALL_LIMIT_S, check=False)
    assert done.returncode == 0, done.stderr + log.read_text()
