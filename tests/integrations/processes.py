"""Ports, processes and waiting."""

import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

LIMIT_S = 60
# Longer than the timeouts of any recipe, and shorter than the defaults that they replace.
CALL_LIMIT_S = 15
# Below the ephemeral range, so that no outgoing connection takes the port of a process that is down.
PORTS = iter(range(20_000 + os.getpid() % 8 * 1_000, 32_000))


def free_port() -> int:
    """A port that is free for both TCP and UDP."""
    for port in PORTS:
        with suppress(OSError), socket.create_server(("127.0.0.1", port)), socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.bind(("127.0.0.1", port))
            return port
    raise AssertionError("no free port")


def wait_for(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + LIMIT_S
    while not condition():
        assert time.monotonic() < deadline, f"not within {LIMIT_S} s: {what}"
        time.sleep(0.05)


def is_listening(port: int, host: str = "127.0.0.1") -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((host, port)) == 0


@contextmanager
def server(command: Sequence[str], log: Path, port: int, host: str = "127.0.0.1", **variables: str) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a server in the log's directory until the block ends, and then kills it and its workers."""
    with log.open("a") as output:
        process = subprocess.Popen(command, cwd=log.parent, env=os.environ | variables, stdout=output, stderr=output, start_new_session=True)
    try:
        wait_for(f"{log.stem} listens", lambda: process.poll() is not None or is_listening(port, host))
        assert process.poll() is None, log.read_text()
        yield process
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def curl(url: str, timeout_s: float, *options: str) -> tuple[bool, int, str]:
    """Whether the transfer completed, the status, and as much of the body as arrived."""
    command = ["curl", "--silent", "--globoff", "--noproxy", "*", "--max-time", str(timeout_s), "--write-out", "%{http_code}", *options, url]
    done = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT_S, check=False)
    return done.returncode == 0, int(done.stdout[-3:]), done.stdout[:-3]
