"""An HTTP server that sends scripted bytes, valid or not, and records the requests."""

import json
import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

from harness import LIMIT_S, free_port


class Hang(bytes):
    """After these bytes, the connection stays open and silent."""


def response(status, body=b"", *, missing=0, **headers):
    """`missing` is how many more bytes Content-Length announces. With None, the body ends when the connection closes."""
    body = body if isinstance(body, bytes) else json.dumps(body).encode()
    if missing is not None:
        headers["content_length"] = len(body) + missing
    lines = [f"HTTP/1.1 {status} Mock", "connection: close", *(f"{name.replace('_', '-')}: {value}" for name, value in headers.items())]
    return "\r\n".join([*lines, "", ""]).encode() + body


def problem(status, code, **headers):
    return response(status, {"code": code, "detail": "from the mock"}, **headers)


@dataclass
class Request:
    path: str
    query: dict[str, list[str]]
    headers: dict[str, str]
    body: bytes
    time: float


class MockRouter(ThreadingHTTPServer):
    """Sends the responses in order, and then repeats the last. A probe is not recorded, and hangs only if all responses do."""

    def __init__(self, *responses):
        super().__init__(("127.0.0.1", free_port()), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.responses = responses
        self.requests = []
        self.stopped = threading.Event()
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def stop(self):
        self.stopped.set()
        self.shutdown()
        self.server_close()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        server, url = self.server, urlsplit(self.path)
        if url.path == "/healthz":
            reply = Hang() if all(isinstance(one, Hang) and not one for one in server.responses) else response(200)
        else:
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            headers = {name.lower(): value for name, value in self.headers.items()}
            reply = server.responses[min(len(server.requests), len(server.responses) - 1)]
            server.requests.append(Request(url.path, parse_qs(url.query), headers, body, time.monotonic()))
        with suppress(ConnectionError):
            self.wfile.write(reply)
        if isinstance(reply, Hang):
            server.stopped.wait(LIMIT_S)

    do_POST = do_GET
