"""A cluster with TLS, API keys and an audit log: a voter, a node, and two routers that have the documented settings."""

import json
import secrets
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from calls import curl
from harness import Processes, free_port, wait_for
from recipes import Target, edit, recipe

CLEAR = "2015550123"
LISTED = "2015550100"
OPTED_OUT = "2015550101"
UNKNOWN = "2125550100"
INVALID = "2010000000"
# The address of the SIP peer whose key the cluster does not know.
BAD_SIP_SOURCE = "127.0.0.2"


class Cluster(Processes):
    def __init__(self, directory: Path, stack: ExitStack) -> None:
        super().__init__(directory, stack)
        self.ca = directory / "ca" / "ca.pem"
        self.meta, self.grpc = free_port(), free_port()
        self.cli_variables = {"DNC_ROUTER": f"https://127.0.0.1:{self.grpc}", "DNC_CA": str(self.ca), "DNC_KEY_FILE": "admin.key"}
        self.starters: dict[str, Callable[[], None]] = {}

        self.run("cert", "ca", "--out=ca", "--cluster=integrations")
        for role in ("meta", "node", "router"):
            self.run("cert", "issue", "--ca=ca", f"--role={role}", f"--name={role}", "--host=127.0.0.1,localhost", f"--out={role}-tls")
        self.run("cert", "issue", "--ca=ca", "--role=node", "--name=sbc", "--host=sbc1.carrier.example", "--out=client-tls")
        for name in ("admin", "bad"):
            self.run("key", "generate", f"--out={name}.key")
        (directory / "audit.key").write_text(secrets.token_hex(32))
        (directory / "audit").mkdir()

        raft, node = f"127.0.0.1:{free_port()}", free_port()
        voter = [f"--listen=127.0.0.1:{self.meta}", f"--raft-listen={raft}", f"--voters=1=127.0.0.1:{self.meta}/{raft}"]
        self.add("meta", "meta", self.meta, "--id=1", "--data-dir=meta", *voter, "--shards=2", "--replication=1", "--initial-nodes=1")
        self.add("node", "node", node, "--data-dir=node", f"--listen=127.0.0.1:{node}", f"--raft-listen=127.0.0.1:{free_port()}")
        # This router has no listeners, because a SIP peer's key must exist before its router starts.
        self.add_router("admin", "", self.grpc)
        wait_for("the cluster is healthy", lambda: self.run("cluster", "status", code=None).returncode == 0)
        wait_for("the cluster enables API keys", lambda: self.admin("cluster", "upgrade")[0]["level"] >= 5)
        self.load()
        self.key, self.bad_key, self.admin_key = ((directory / f"{name}.key").read_text().strip() for name in ("dialer", "bad", "admin"))
        self.plaintext = self.add_plaintext_router()
        self.secured = self.add_secured_router()

    def load(self) -> None:
        self.import_list(LISTED)
        self.admin("suppress", "add", OPTED_OUT, "--reason=asked on a call", "--added-by=agent-7")
        self.admin("tenant", "create", "other", "--subscribe=federal=all")
        self.admin("key", "create", "dialer", "--role=telephony", "--tenant=default", "--out=dialer.key")

    def add_plaintext_router(self) -> Target:
        target = Target(free_port(), free_port(), free_port(), self.key)
        placeholders: dict[str, object] = {"0.0.0.0": "127.0.0.1", "192.0.2.0/24": "127.0.0.1", "/etc/dnc/sbc.key": "dialer.key"}
        settings = edit(target.fill(recipe("listeners", "Router settings")), placeholders)
        self.add_router("router", f'{settings}\n[sip.peers.bad]\nsources = ["{BAD_SIP_SOURCE}"]\nkey_file = "bad.key"\n', free_port())
        self.wait_serving(f"http://127.0.0.1:{target.http}")
        return target

    def add_secured_router(self) -> Target:
        target = Target(free_port(), free_port(), free_port(), self.key, tls=self.directory / "client-tls")
        placeholders: dict[str, object] = {
            "0.0.0.0:5061": f"127.0.0.1:{target.sip}",
            "/etc/dnc/sip/tls.crt": "router-tls/cert.pem",
            "/etc/dnc/sip/tls.key": "router-tls/key.pem",
            "/etc/dnc/sip/ca.crt": self.ca,
            "/etc/dnc/sbc.key": "dialer.key",
        }
        listeners = f'integrations_listen = "127.0.0.1:{target.http}"\nresp_listen = "127.0.0.1:{target.resp}"\n'
        self.add_router("secured", listeners + edit(recipe("sip", "TLS"), placeholders), free_port())
        self.wait_serving(f"https://127.0.0.1:{target.http}")
        return target

    def wait_serving(self, url: str) -> None:
        check = f"{url}/switch/check/{CLEAR}?key={self.key}"
        wait_for(f"{url} serves checks", lambda: curl(check, 5, "--cacert", str(self.ca))[2] == "CLEAR")

    def add_router(self, name: str, settings: str, grpc: int) -> None:
        common = 'authentication = "required"\nadmin_key_file = "admin.key"\n'
        audit = f'[audit]\nplace = "file://{self.directory}/audit"\nkey_file = "audit.key"\n'
        (self.directory / f"{name}.toml").write_text(f"{common}{settings}\n{audit}")
        self.add(name, "router", grpc, f"--config={name}.toml", f"--grpc-listen=127.0.0.1:{grpc}")

    def add(self, name: str, role: str, port: int, *arguments: str) -> None:
        tls = [f"--tls-{part}={role}-tls/{part}.pem" for part in ("cert", "key", "ca")]
        meta = [] if role == "meta" else [f"--meta=127.0.0.1:{self.meta}"]
        self.starters[name] = partial(self.start, name, port, role, *arguments, *tls, *meta, f"--http-listen=127.0.0.1:{free_port()}")
        self.starters[name]()

    @contextmanager
    def stopped(self, name: str) -> Iterator[None]:
        self.kill(name)
        try:
            yield
        finally:
            self.starters[name]()
            self.wait_serving(f"http://127.0.0.1:{self.plaintext.http}")

    @contextmanager
    def paused(self, name: str) -> Iterator[None]:
        self.pause(name)
        try:
            yield
        finally:
            self.resume(name)
            self.wait_serving(f"http://127.0.0.1:{self.plaintext.http}")

    def verdict(self, number: str) -> str:
        return str(json.loads(self.run("check", number, "--output=jsonl", code=None).stdout)["verdict"])
