"""Holds docs/grpc-service-config.json against gRPC's own client, and a router that has one place for requests.

    DNC=target/release/dnc "$(tools/python.sh tools/grpc-client.txt)" tools/grpc_client.py

A stream takes the place. A check without the configuration is refused, and told when to come back; one with it comes back by itself,
and is answered once the stream has ended.
"""

import json
import os
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import grpc

CONFIG = Path(__file__).parent.parent / "docs" / "grpc-service-config.json"
LIMIT_S = 60
# CheckRequest { phone_number: "+12015550100" }, as it is sent.
ASK = b"\x0a\x0c+12015550100"
CHECK = "/dnc.v1.CheckService/Check"
STREAM = "/dnc.v1.CheckService/CheckStream"


def free_ports(count: int) -> list[int]:
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [one.getsockname()[1] for one in sockets]
    for one in sockets:
        one.close()
    return ports


def wait_for(what: str, holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + LIMIT_S
    while not holds():
        if time.monotonic() > deadline:
            raise SystemExit(f"not within {LIMIT_S} s: {what}")
        time.sleep(0.01)


def get(port: int, path: str) -> str:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=5) as answer:
            return str(answer.read(), "utf-8")
    except OSError:
        return ""


def start(folder: str, grpc_port: int, http_port: int) -> Iterator[subprocess.Popen[bytes]]:
    """A voter, a node, and a router with one place."""
    dnc = os.environ.get("DNC", "target/release/dnc")
    meta, meta_raft, meta_http, node, node_raft, node_http = (f"127.0.0.1:{port}" for port in free_ports(6))
    roles = {
        "meta": ["--id=1", f"--listen={meta}", f"--raft-listen={meta_raft}", f"--http-listen={meta_http}", f"--voters=1={meta}/{meta_raft}",
                 "--shards=1", "--replication=1", "--initial-nodes=1", f"--data-dir={folder}/meta"],
        "node": [f"--listen={node}", f"--raft-listen={node_raft}", f"--http-listen={node_http}", f"--meta={meta}", f"--data-dir={folder}/node"],
        "router": [f"--grpc-listen=127.0.0.1:{grpc_port}", f"--http-listen=127.0.0.1:{http_port}", f"--meta={meta}"],
    }
    for role, flags in roles.items():
        with open(f"{folder}/{role}.log", "w") as log:
            yield subprocess.Popen([dnc, role, *flags], stderr=log, env=os.environ | {"DNC_MAX_IN_FLIGHT": "1"} if role == "router" else None)


def is_answered(channel: grpc.Channel) -> bool:
    try:
        return ASK[2:] in channel.unary_unary(CHECK)(ASK)
    except grpc.RpcError:
        return False


def test(address: str, http_port: int) -> None:
    config = json.loads(CONFIG.read_text())
    for method in config["methodConfig"]:
        # This is about who is refused and comes back, however slow the machine is.
        method["timeout"] = f"{LIMIT_S}s"
    configured = grpc.insecure_channel(address, options=[("grpc.service_config", json.dumps(config))])
    wait_for("a client with the configuration is answered", lambda: is_answered(configured))
    ended = threading.Event()

    def requests() -> Iterator[bytes]:
        yield ASK
        ended.wait(LIMIT_S)

    holding = grpc.insecure_channel(address)
    answers = holding.stream_stream(STREAM)(requests(), timeout=LIMIT_S)
    next(answers)

    try:
        grpc.insecure_channel(address, options=[("grpc.enable_retries", 0)]).unary_unary(CHECK)(ASK, timeout=5)
        raise SystemExit("a check was answered, though there was no place for it")
    except grpc.RpcError as refused:
        told = dict(refused.trailing_metadata())
        assert refused.code() == grpc.StatusCode.RESOURCE_EXHAUSTED, refused
        assert 0 < int(told["grpc-retry-pushback-ms"]) <= 1_000, told
        assert b"google.rpc.RetryInfo" in told["grpc-status-details-bin"], told

    def refusals() -> str:
        return next((line for line in get(http_port, "/metrics").splitlines() if line.startswith("dnc_router_refused_total")), "")

    before = refusals()
    answer = configured.unary_unary(CHECK).future(ASK)
    wait_for("the check is refused once", lambda: refusals() != before)
    ended.set()
    assert ASK[2:] in answer.result(timeout=LIMIT_S), "an answer to another number"
    print("ok: refused callers come back by themselves, and are answered")


def main() -> None:
    grpc_port, http_port = free_ports(2)
    with tempfile.TemporaryDirectory() as folder:
        processes: list[subprocess.Popen[bytes]] = []
        try:
            processes.extend(start(folder, grpc_port, http_port))
            wait_for("the router is ready", lambda: get(http_port, "/readyz") != "")
            test(f"127.0.0.1:{grpc_port}", http_port)
        finally:
            for process in reversed(processes):
                process.terminate()
            for process in processes:
                process.wait(LIMIT_S)


if __name__ == "__main__":
    main()
