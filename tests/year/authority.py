"""A mock of an ACME CA on the simulated clock, which Pebble cannot follow. It validates nothing: tests/server does that."""

import base64
import json
import os
import subprocess
from pathlib import Path

from clock import Clock
from mock_server import MockServer, QuietHandler

NAME = "sms.example.com"


def decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")


class Authority(MockServer):
    def __init__(self, directory: Path, clock: Clock) -> None:
        super().__init__(Handler)
        self.is_down = False
        self.lifetime_days = 90
        self.chain = b""
        self._key = directory / "authority.pem"
        self._clock = clock
        self._openssl(f"req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -days 999 -keyout {self._key} -out {self._key}.crt")

    def issue(self, request: bytes) -> None:
        # Without a file of extensions, OpenSSL 3.0 issues version 1 certificates.
        extensions = self._key.with_suffix(".ext")
        extensions.write_text("extendedKeyUsage=serverAuth\n")
        signer = f"-CA {self._key}.crt -CAkey {self._key} -extfile {extensions}"
        self.chain = self._openssl(f"x509 -req -inform DER -copy_extensions copy {signer} -days {self.lifetime_days}", request)

    def _openssl(self, arguments: str, given: bytes = b"") -> bytes:
        environment = os.environ | self._clock.variables
        return subprocess.run(["openssl", *arguments.split()], input=given, env=environment, capture_output=True, check=True).stdout


class Handler(QuietHandler):
    server: Authority

    def handle_request(self) -> None:
        url, request = self.server.url, self.rfile.read(int(self.headers.get("content-length", 0)))
        result: dict[str, object] = {"status": "ready", "authorizations": [f"{url}/valid"], "finalize": f"{url}/finalize"}
        if self.path == "/directory":
            result = {name: f"{url}/{name}" for name in ("newNonce", "newAccount", "newOrder")}
        if self.path == "/valid":
            result = {"status": "valid", "identifier": {"type": "dns", "value": NAME}, "challenges": []}
        if self.path == "/finalize" and not self.server.is_down:
            self.server.issue(decode(json.loads(decode(json.loads(request)["payload"]))["csr"]))
        if self.path == "/newOrder":
            self.server.chain = b""
        if self.path in ("/finalize", "/order") and self.server.chain:
            result |= {"status": "valid", "certificate": f"{url}/certificate"}
        body = self.server.chain if self.path == "/certificate" else json.dumps(result).encode()
        self.send_response(503 if self.server.is_down else 200)
        for name, value in {"content-length": str(len(body)), "replay-nonce": "bm9uY2U", "location": f"{url}/order"}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_POST = handle_request
