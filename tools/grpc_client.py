"""Tests docs/grpc-service-config.json and the channel options in docs/grpc.md with the standard gRPC client.

Run it with `make client-test`.
"""

import ast
import json
import re
import tempfile
import threading
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import grpc
from harness import LIMIT_S, Processes, free_address, free_port, wait_for

DOCS = Path(__file__).parent.parent / "docs"
CONFIG = DOCS / "grpc-service-config.json"
# CheckRequest { phone_number: "+12015550100" }, as it is sent.
ASK = b"\x0a\x0c+12015550100"
CHECK = "/dnc.v1.CheckService/Check"
STREAM = "/dnc.v1.CheckService/CheckStream"
THREADS = 4
CHECKS = 200


@dataclass
class Router:
    name: str
    address: str
    http_port: int


def get(port: int, path: str) -> str:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=5) as answer:
            return str(answer.read(), "utf-8")
    except OSError:
        return ""


def start(processes: Processes) -> list[Router]:
    """Starts a voter, a node and three routers. The first router admits only one request at a time."""
    meta_port = free_port()
    meta = f"127.0.0.1:{meta_port}"
    raft = free_address()
    processes.start("meta", meta_port, "meta", "--id=1", f"--listen={meta}", f"--raft-listen={raft}", f"--http-listen={free_address()}",
                    f"--voters=1={meta}/{raft}", "--shards=1", "--replication=1", "--initial-nodes=1", "--data-dir=meta")
    node_port = free_port()
    processes.start("node", node_port, "node", f"--listen=127.0.0.1:{node_port}", f"--raft-listen={free_address()}",
                    f"--http-listen={free_address()}", f"--meta={meta}", "--data-dir=node")

    def router(name: str, **settings: str) -> Router:
        address = free_address()
        http_port = free_port()
        processes.start(name, http_port, "router", f"--grpc-listen={address}", f"--http-listen=127.0.0.1:{http_port}", f"--meta={meta}", **settings)
        wait_for("the router is ready", lambda: get(http_port, "/readyz") != "")
        return Router(name, address, http_port)

    return [router("limited", DNC_MAX_IN_FLIGHT="1"), router("paused"), router("healthy")]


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
    return [ast.literal_eval(option) for option in re.findall(r'\("grpc\.[a-z0-9_.]+", \d+\)', (DOCS / "grpc.md").read_text())]


def test_no_check_fails_while_one_of_two_routers_is_paused(processes: Processes, paused: Router, healthy: Router) -> None:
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

    processes.pause(paused.name)
    try:
        with ThreadPoolExecutor(THREADS) as pool:
            results = list(pool.map(timed_check, [documented] * CHECKS))
            control = list(pool.map(is_answered, [without_keepalive] * THREADS))
        assert is_answered(connect(documented_options())), "a new channel does not avoid the paused router"
    finally:
        processes.resume(paused.name)
    assert not all(control), "no check failed without the options, so this test proves nothing"
    failed = sum(not answered for answered, _ in results)
    assert not failed, f"{failed} of {CHECKS} checks failed"
    wait_until_used(paused, documented)
    slowest = max(seconds for _, seconds in results)
    print(f"ok: {CHECKS} checks succeed while a router is paused (slowest: {slowest:.2f} s), and the router is used again when it resumes")


def main() -> None:
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        processes = Processes(Path(directory), stack)
        limited, *routers = start(processes)
        test_a_throttled_check_is_retried(limited.address, limited.http_port)
        test_no_check_fails_while_one_of_two_routers_is_paused(processes, *routers)


if __name__ == "__main__":
    main()
