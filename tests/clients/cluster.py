"""A secured cluster of real processes: 1 voter, 3 nodes and 3 routers, with TLS, API keys and an audit log."""

import secrets
import ssl
import urllib.request
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from harness import Processes, free_address, free_port, wait_for

TENANT = "acme"
LISTED = "+12015550100"
CLEAR = "+12015550123"
UNKNOWN = "+12125550100"


@dataclass
class RouterPorts:
    grpc: int = field(default_factory=free_port)
    rest: int = field(default_factory=free_port)


class Cluster(Processes):
    def __init__(self, directory: Path, stack: ExitStack) -> None:
        super().__init__(directory, stack)
        self.ca = directory / "ca" / "ca.pem"
        self.meta = free_port()
        self.router_ports = [RouterPorts() for _ in range(3)]
        self.routers = [f"https://127.0.0.1:{ports.rest}" for ports in self.router_ports]

        self.create_secrets()
        self.admin_key = (directory / "admin.key").read_text().strip()
        self.cli_variables = {"DNC_ROUTER": f"https://127.0.0.1:{self.router_ports[-1].grpc}", "DNC_CA": str(self.ca), "DNC_KEY_FILE": "admin.key"}
        self.start_voter_and_nodes()
        self.heal()
        wait_for("a new cluster enables its features", lambda: self.admin("cluster", "upgrade")[0]["level"] > 0)

        self.import_list(LISTED)
        self.admin("tenant", "create", TENANT, "--subscribe", "federal=all")
        self.admin("key", "create", "dialer", "--role", "compliance", "--tenant", TENANT, "--out", "dialer.key")
        self.key = (directory / "dialer.key").read_text().strip()
        for router in self.routers:
            wait_for("the router accepts the key", lambda at=router: self.get(f"{at}/api/v1/dnc/check/{CLEAR}", self.key))

    def create_secrets(self) -> None:
        self.run("cert", "ca", "--out", "ca", "--cluster", "clients")
        self.run("key", "generate", "--out", "admin.key")
        for name in ("secret", "audit"):
            (self.directory / f"{name}.key").write_text(secrets.token_hex(32))
        (self.directory / "audit").mkdir()
        for line in (self.directory / "ca" / "join-tokens").read_text().splitlines():
            if line.startswith(("node ", "router ")):
                role, token = line.split()[:2]
                (self.directory / f"{role}.token").write_text(token)

    def start_voter_and_nodes(self) -> None:
        meta = f"127.0.0.1:{self.meta}"
        raft = free_address()
        self.start(
            "meta", self.meta,
            "meta", "--id=1", "--data-dir=meta", f"--listen={meta}", f"--raft-listen={raft}", f"--voters=1={meta}/{raft}",
            f"--http-listen={free_address()}", "--shards=4", "--replication=3", "--initial-nodes=3",
            DNC_TLS__ISSUER_CERT="ca/ca.pem", DNC_TLS__ISSUER_KEY="ca/ca.key", DNC_TLS__JOIN_TOKENS="ca/join-tokens",
        )
        for name in ("node-0", "node-1", "node-2"):
            port = free_port()
            self.start(
                name, port,
                "node", f"--data-dir={name}", f"--meta={meta}",
                f"--listen=127.0.0.1:{port}", f"--raft-listen={free_address()}", f"--http-listen={free_address()}",
                DNC_TLS__CA=str(self.ca), DNC_TLS__JOIN_TOKEN="node.token",
            )

    def heal(self) -> None:
        """Starts or resumes every router, and waits until all are ready. They are named router-0 to router-2."""
        for index, ports in enumerate(self.router_ports):
            name = f"router-{index}"
            if self.is_started(name):
                self.resume(name)
                continue
            (self.directory / name).mkdir(exist_ok=True)
            self.start(
                name, ports.grpc,
                "router", f"--meta=127.0.0.1:{self.meta}", f"--spool-dir={name}",
                f"--grpc-listen=127.0.0.1:{ports.grpc}", f"--http-listen=127.0.0.1:{ports.rest}",
                DNC_TLS__CA=str(self.ca), DNC_TLS__JOIN_TOKEN="router.token", DNC_TLS__HOSTS="127.0.0.1",
                DNC_AUTHENTICATION="required", DNC_ADMIN_KEY_FILE="admin.key",
                DNC_SECRET_KEY_FILE="secret.key", DNC_EVENTS__PRIVATE_TARGETS="127.0.0.1/32",
                DNC_AUDIT__PLACE=f"file://{self.directory}/audit", DNC_AUDIT__KEY_FILE="audit.key",
            )
        for router in self.routers:
            wait_for(f"{router} is ready", lambda at=router: self.get(f"{at}/readyz", self.admin_key))

    def get(self, url: str, key: str) -> bytes:
        """Reads from the API without the clients under test. Empty after any error."""
        request = urllib.request.Request(url, headers={"authorization": f"Bearer {key}"})
        try:
            with urllib.request.urlopen(request, timeout=5, context=ssl.create_default_context(cafile=self.ca)) as response:
                return response.read()
        except OSError:
            return b""
