"""nginx in front of a service that places calls, and models of Envoy's and Istio's HTTP authorization.

A call takes the phone number and any further headers that the client sends.
"""

import re
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import yaml
from calls import CALL_LIMIT_S, curl
from harness import free_port, server
from recipes import Target, edit, recipe

NGINX = """
daemon off; master_process off; pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
    # The recipe must override these.
    satisfy any; allow all;
    proxy_cache_path cache keys_zone=all:1m; proxy_cache all; proxy_cache_valid 200 1h; proxy_ignore_headers Cache-Control;
    server {{
        listen 127.0.0.1:{port};
        {locations}
    }}
}}
"""


@contextmanager
def dialer() -> Iterator[tuple[int, list[str]]]:
    """The service behind the proxy. Yields its port and the numbers that it dialed."""
    dialed: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            dialed.extend(self.headers.get_all("x-dnc-number", [""]))
            self.send_response(201)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, args=(0.05,)).start()
        try:
            yield listener.server_port, dialed
        finally:
            listener.shutdown()


@contextmanager
def nginx(target: Target, directory: Path) -> Iterator[Callable[..., bool]]:
    port = free_port()
    with dialer() as (dialer_port, dialed):
        locations = edit(recipe("nginx", "Configuration"), {"dialer.example:8080": f"127.0.0.1:{dialer_port}"})
        if target.tls:
            tls = edit(recipe("nginx", "TLS"), {"/etc/nginx/dnc-ca.pem": target.tls / "ca.pem"})
            locations = edit(locations, {"http://dnc.example": "https://localhost", "internal;": f"internal;\n{tls}"})
        (directory / "nginx.conf").write_text(NGINX.format(port=port, locations=target.fill(locations)))

        def call(number: str, *headers: str) -> bool:
            dialed.clear()
            options = [f"-H{header}" for header in (f"x-dnc-number: {number}", *headers)]
            _, status, _ = curl(f"http://127.0.0.1:{port}/calls", CALL_LIMIT_S, "--data", "agent=7", *options)
            assert (status, dialed) in ((201, [number]), (403, []), (500, []))
            return status == 201

        with server(["nginx", "-p", str(directory), "-c", "nginx.conf", "-e", "stderr"], directory / "nginx.log", port):
            yield call


def ext_authz(port: int, prefix: str, allowed: list[str], added: dict[str, str], timeout: str, fails_open: bool) -> Callable[..., bool]:
    """Envoy sends the client's method, path, Host and Authorization, the allowed headers, and no body. Only a complete 200 allows."""

    def call(number: str, *headers: str) -> bool:
        passed: dict[str, str] = {}
        for name, value in (header.split(": ") for header in ("host: dialer", f"x-dnc-number: {number}", *headers)):
            if name in ("host", "authorization", *allowed):
                passed[name] = f"{passed[name]},{value}" if name in passed else value
        lines = "".join(f"{name}: {value}\r\n" for name, value in (passed | added).items())
        response = b""
        with suppress(OSError), socket.create_connection(("127.0.0.1", port), float(timeout.removesuffix("s"))) as connection:
            connection.sendall(f"POST {prefix}/calls?agent=7 HTTP/1.1\r\n{lines}content-length: 0\r\n\r\n".encode())
            while b"\r\n\r\n" not in response and (data := connection.recv(1 << 16)):
                response += data
        if not (status := re.match(rb"HTTP/1\.1 (\d+).*?\r\n\r\n", response, re.DOTALL)):
            return fails_open
        assert status[1] in (b"200", b"403"), response
        return status[1] == b"200"

    return call


@contextmanager
def envoy(target: Target, _: Path) -> Iterator[Callable[..., bool]]:
    settings = yaml.safe_load(target.fill(recipe("envoy", "Envoy")))
    authz, (cluster,) = settings["http_filters"][0]["typed_config"], settings["clusters"]
    service = authz["http_service"]
    assert service["server_uri"]["cluster"] == cluster["name"]
    port = cluster["load_assignment"]["endpoints"][0]["lb_endpoints"][0]["endpoint"]["address"]["socket_address"]["port_value"]
    allowed = [pattern["exact"] for pattern in authz["allowed_headers"]["patterns"]]
    added = {header["key"]: header["value"] for header in service["authorization_request"]["headers_to_add"]}
    yield ext_authz(port, service["path_prefix"], allowed, added, service["server_uri"]["timeout"], authz["failure_mode_allow"])


@contextmanager
def istio(target: Target, _: Path) -> Iterator[Callable[..., bool]]:
    (provider,) = yaml.safe_load(target.fill(recipe("envoy", "Istio")))["extensionProviders"]
    assert yaml.safe_load(recipe("envoy", "Istio policy"))["spec"]["provider"]["name"] == provider["name"]
    fields = ("port", "pathPrefix", "includeRequestHeadersInCheck", "includeAdditionalHeadersInCheck", "timeout", "failOpen")
    yield ext_authz(*(provider["envoyExtAuthzHttp"][field] for field in fields))
