"""Tests docs/grpc-service-config.json and the channel options in docs/calling.md with the standard gRPC client.

    DNC=target/release/dnc "$(tools/python.sh tools/grpc-client.txt)" tools/grpc_client.py
"""

import ast
import json
import os
import re
import signal
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import grpc

DOCS = Path(__file__).parent.parent / "docs"
CONFIG = DOCS / "grpc-service-config.json"
LIMIT_S = 60
# CheckRequest { phone_number: "+12015550100" }, as it is sent.
ASK = b"\x0a\x0c+12015550100"
CHECK = "/dnc.v1.CheckService/Check"
STREAM = "/dnc.v1.CheckService/CheckStream"
THREADS = 4
CHECKS = 200


@dataclass
class Router:
    process: subprocess.Popen[bytes]
    address: str
    http_port: int


def free_ports() -> Iterator[int]:
    """Ports below the ephemeral range, so that no outgoing connection takes one before its process listens."""
    for port in range(18500, 19000):
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            continue
        yield port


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


def start(directory: str, processes: list[subprocess.Popen[bytes]]) -> list[Router]:
    """Starts a voter, a node and three routers. The first router admits only one request at a time."""
    ports = free_ports()

    def spawn(role: str, *flags: str, **settings: str) -> subprocess.Popen[bytes]:
        with open(f"{directory}/{role}.log", "a") as log:
            processes.append(subprocess.Popen([os.environ.get("DNC", "target/release/dnc"), role, *flags], stderr=log, env=os.environ | settings))
        return processes[-1]

    def router(**settings: str) -> Router:
        address, http_port = f"127.0.0.1:{next(ports)}", next(ports)
        process = spawn("router", f"--grpc-listen={address}", f"--http-listen=127.0.0.1:{http_port}", f"--meta={meta}", **settings)
        wait_for("the router is ready", lambda: get(http_port, "/readyz") != "")
        return Router(process, address, http_port)

    meta, meta_raft, meta_http, node, node_raft, node_http = (f"127.0.0.1:{next(ports)}" for _ in range(6))
    spawn("meta", "--id=1", f"--listen={meta}", f"--raft-listen={meta_raft}", f"--http-listen={meta_http}", f"--voters=1={meta}/{meta_raft}",
          "--shards=1", "--replication=1", "--initial-nodes=1", f"--data-dir={directory}/meta")
    spawn("node", f"--listen={node}", f"--raft-listen={node_raft}", f"--http-listen={node_http}", f"--meta={meta}", f"--data-dir={directory}/node")
    return [router(DNC_MAX_IN_FLIGHT="1"), router(), router()]


def is_answered(channel: grpc.Channel) -> bool:
    try:
        return ASK[2:] in channel.unary_unary(CHECK)(ASK)
    except grpc.RpcError:
        return False


def test_a_throttled_check_is_retried(address: str, http_port: int) -> None:
    """A stream takes the only slot. A check is throttled, and succeeds once the stream has ended."""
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
    print("ok: a throttled check is retried and succeeds")


def documented_options() -> list[tuple[str, int]]:
    return [ast.literal_eval(option) for option in re.findall(r'\("grpc\.[a-z0-9_.]+", \d+\)', (DOCS / "calling.md").read_text())]


def test_no_check_fails_while_one_of_two_routers_is_paused(paused: Router, healthy: Router) -> None:
    def connect(options: list[tuple[str, int]]) -> grpc.Channel:
        # A local pool keeps channels from sharing connections. The default authority, a list of addresses, is not a valid one.
        common = [("grpc.service_config", CONFIG.read_text()), ("grpc.use_local_subchannel_pool", 1), ("grpc.default_authority", "localhost")]
        return grpc.insecure_channel(f"ipv4:{paused.address},{healthy.address}", options=[*common, *options])

    def wait_until_used(router: Router, channel: grpc.Channel) -> None:
        def checks() -> set[str]:
            return {line for line in get(router.http_port, "/metrics").splitlines() if line.startswith("dnc_checks_total")}

        before = checks()
        wait_for(f"checks reach {router.address}", lambda: is_answered(channel) and checks() != before)

    def timed_check(channel: grpc.Channel) -> tuple[bool, float]:
        start = time.monotonic()
        return is_answered(channel), time.monotonic() - start

    documented, without_keepalive = connect(documented_options()), connect([])
    for channel in (documented, without_keepalive):
        for router in (paused, healthy):
            wait_until_used(router, channel)

    paused.process.send_signal(signal.SIGSTOP)
    try:
        with ThreadPoolExecutor(THREADS) as pool:
            results = list(pool.map(timed_check, [documented] * CHECKS))
            control = list(pool.map(is_answered, [without_keepalive] * THREADS))
        assert is_answered(connect(documented_options())), "a new channel does not avoid the paused router"
    finally:
        paused.process.send_signal(signal.SIGCONT)
    assert not all(control), "no check failed without the options, so this test proves nothing"
    failed = sum(not answered for answered, _ in results)
    assert not failed, f"{failed} of {CHECKS} checks failed"
    wait_until_used(paused, documented)
    slowest = max(seconds for _, seconds in results)
    print(f"ok: {CHECKS} checks succeed while a router is paused (slowest: {slowest:.2f} s), and the router is used again when it resumes")


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        processes: list[subprocess.Popen[bytes]] = []
        try:
            limited, *routers = start(directory, processes)
            test_a_throttled_check_is_retried(limited.address, limited.http_port)
            test_no_check_fails_while_one_of_two_routers_is_paused(*routers)
        finally:
            for process in reversed(processes):
                process.terminate()
            for process in processes:
                process.wait(LIMIT_S)


if __name__ == "__main__":
    main()
