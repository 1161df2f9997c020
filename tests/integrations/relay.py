"""A TCP relay that can cut off the server's responses."""

import select
import socket
import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass


@dataclass
class Fault:
    """While `mode` is set, a response loses its last 3 bytes. The relay then closes the connection (`close`) or goes silent (`stall`)."""

    mode: str = ""
    truncated: int = 0


@contextmanager
def relay(port: int, fault: Fault) -> Iterator[int]:
    """Relays to a loopback port, and yields its own."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with suppress(OSError), socket.create_connection(("127.0.0.1", port)) as upstream:
                while True:
                    source = select.select([self.request, upstream], [], [])[0][0]
                    if not (data := source.recv(1 << 16)):
                        return
                    if source is upstream and fault.mode:
                        break
                    (self.request if source is upstream else upstream).sendall(data)
                fault.truncated += 1
                self.request.sendall(data[:-3])
                while fault.mode == "stall":
                    if select.select([self.request], [], [], 0.05)[0] and not self.request.recv(1 << 16):
                        return

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as listener:
        listener.daemon_threads = True
        threading.Thread(target=listener.serve_forever, args=(0.05,)).start()
        try:
            yield listener.server_address[1]
        finally:
            listener.shutdown()
