"""A secured cluster of real processes: 1 voter, 3 nodes and 3 routers, with TLS, API keys and an audit log."""

import json
import os
import secrets
import signal
import socket
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

LIMIT_S = 60
TENANT = "acme"
LISTED = "+12015550100"
CLEAR = "+12015550123"
UNKNOWN = "+12125550100"


def wait_for(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + LIMIT_S
    while not condition():
        assert time.monotonic() < deadline, f"not within {LIMIT_S} s: {what}"
        time.sleep(0.02)


def free_ports() -> Iterator[int]:
    """Ports below the ephemeral range, so that no outgoing connection takes the port of a router that is down."""
    for port in range(18500, 19000):
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            continue
        yield port


class Cluster:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.binary = os.environ.get("DNC", "dnc")
        self.ca = directory / "ca" / "ca.pem"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.ports = free_ports()
        self.meta = f"127.0.0.1:{next(self.ports)}"
        self.router_ports = [(next(self.ports), next(self.ports)) for _ in range(3)]
        self.routers = [f"https://127.0.0.1:{rest}" for _, rest in self.router_ports]

    def start(self) -> None:
        directory = self.directory
        self.dnc("cert", "ca", "--out", "ca", "--cluster", "clients")
        self.dnc("key", "generate", "--out", "admin.key")
        self.admin_key = (directory / "admin.key").read_text().strip()
        for name in ("secret", "audit"):
            (directory / f"{name}.key").write_text(secrets.token_hex(32))
        (directory / "audit").mkdir()
        for line in (directory / "ca" / "join-tokens").read_text().splitlines():
            if line.startswith(("node ", "router ")):
                role, token = line.split()[:2]
                (directory / f"{role}.token").write_text(token)

        raft = f"127.0.0.1:{next(self.ports)}"
        self.spawn(
            "meta",
            ["meta", "--id=1", "--data-dir=meta", f"--listen={self.meta}", f"--raft-listen={raft}", f"--voters=1={self.meta}/{raft}",
             f"--http-listen=127.0.0.1:{next(self.ports)}", "--shards=4", "--replication=3", "--initial-nodes=3"],
            DNC_TLS__ISSUER_CERT="ca/ca.pem", DNC_TLS__ISSUER_KEY="ca/ca.key", DNC_TLS__JOIN_TOKENS="ca/join-tokens",
        )
        for name in ("node-0", "node-1", "node-2"):
            listen = [f"--{flag}=127.0.0.1:{next(self.ports)}" for flag in ("listen", "raft-listen", "http-listen")]
            self.spawn(name, ["node", f"--data-dir={name}", f"--meta={self.meta}", *listen], DNC_TLS__JOIN_TOKEN="node.token")
        self.heal()
        wait_for("a new cluster enables its features", lambda: self.admin("cluster", "upgrade")[0]["level"] > 0)

        (directory / "list.txt").write_text(f"{LISTED}\n")
        self.admin("import", "list.txt", "--list-date", datetime.now(UTC).date().isoformat(), "--covers", "201")
        self.admin("tenant", "create", TENANT, "--subscribe", "federal=all")
        self.admin("key", "create", "dialer", "--role", "compliance", "--tenant", TENANT, "--out", "dialer.key")
        self.key = (directory / "dialer.key").read_text().strip()
        for router in self.routers:
            wait_for("the router accepts the key", lambda at=router: self.get(f"{at}/api/v1/dnc/check/{CLEAR}", self.key))

    def heal(self) -> None:
        """Starts or resumes every router, and waits until all are ready."""
        for index, (grpc, rest) in enumerate(self.router_ports):
            name = f"router-{index}"
            if name in self.processes:
                self.processes[name].send_signal(signal.SIGCONT)
                continue
            (self.directory / name).mkdir(exist_ok=True)
            self.spawn(
                name,
                ["router", f"--grpc-listen=127.0.0.1:{grpc}", f"--http-listen=127.0.0.1:{rest}", f"--meta={self.meta}", f"--spool-dir={name}"],
                DNC_TLS__JOIN_TOKEN="router.token", DNC_TLS__HOSTS="127.0.0.1", DNC_AUTHENTICATION="required", DNC_ADMIN_KEY_FILE="admin.key",
                DNC_SECRET_KEY_FILE="secret.key", DNC_EVENTS__PRIVATE_TARGETS="127.0.0.1/32",
                DNC_AUDIT__PLACE=f"file://{self.directory}/audit", DNC_AUDIT__KEY_FILE="audit.key",
            )
        for router in self.routers:
            wait_for(f"{router} is ready", lambda at=router: self.get(f"{at}/readyz", self.admin_key))

    def kill(self, index: int) -> None:
        process = self.processes.pop(f"router-{index}")
        process.kill()
        process.wait()

    def pause(self, index: int) -> None:
        self.processes[f"router-{index}"].send_signal(signal.SIGSTOP)

    def stop(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()

    def spawn(self, name: str, arguments: list[str], **settings: str) -> None:
        if name != "meta":
            settings["DNC_TLS__CA"] = str(self.ca)
        with open(self.directory / f"{name}.log", "a") as log:
            environment = os.environ | settings
            self.processes[name] = subprocess.Popen([self.binary, *arguments], cwd=self.directory, env=environment, stdout=log, stderr=log)

    def dnc(self, *arguments: str) -> str:
        return subprocess.run([self.binary, *arguments], cwd=self.directory, check=True, text=True, stdout=subprocess.PIPE, timeout=LIMIT_S).stdout

    def admin(self, *arguments: str) -> Any:
        router = f"https://127.0.0.1:{self.router_ports[-1][0]}"
        output = self.dnc(*arguments, "--router", router, "--ca", str(self.ca), "--key-file", "admin.key", "--output", "jsonl")
        return [json.loads(line) for line in output.splitlines()]

    def get(self, url: str, key: str) -> bytes:
        """Reads from the API without the clients under test. Empty after any error."""
        request = urllib.request.Request(url, headers={"authorization": f"Bearer {key}"})
        try:
            with urllib.request.urlopen(request, timeout=5, context=ssl.create_default_context(cafile=self.ca)) as response:
                return response.read()
        except OSError:
            return b""
