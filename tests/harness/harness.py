"""Free ports, waiting, and server processes, for the tests that are written in Python.

It needs only the standard library, because each suite has its own environment. $DNC names the binary. Start with `Processes`.
"""

import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

LIMIT_S = 60
# The same blocks as in tests/src/ports.rs, so that Python and Rust tests can run side by side. They are below the ephemeral range,
# so that no outgoing connection takes the port of a process that is down.
BLOCK_SIZE = 100
BLOCKS = range(12_000, 32_000, BLOCK_SIZE)


def _reserved_ports() -> Iterator[int]:
    """Reserves one block after another, by listening on its first port until this program exits."""
    start = os.getpid() % len(BLOCKS)
    with ExitStack() as reservations:
        for first in [*BLOCKS[start:], *BLOCKS[:start]]:
            try:
                reservations.enter_context(socket.create_server(("127.0.0.1", first)))
            except OSError:
                continue
            yield from range(first + 1, first + BLOCK_SIZE)


_PORTS = _reserved_ports()


def free_port() -> int:
    """A loopback port that is free for both TCP and UDP, and that no other test gets while this program runs."""
    for port in _PORTS:
        with suppress(OSError), socket.create_server(("127.0.0.1", port)), socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.bind(("127.0.0.1", port))
            return port
    raise AssertionError(f"no free port from {BLOCKS.start} to {BLOCKS.stop}")


def free_address() -> str:
    return f"127.0.0.1:{free_port()}"


def wait_for(what: str, condition: Callable[[], object], limit_s: float = LIMIT_S) -> None:
    deadline = time.monotonic() + limit_s
    while not condition():
        assert time.monotonic() < deadline, f"not within {limit_s} s: {what}"
        time.sleep(0.02)


def is_listening(port: int, host: str = "127.0.0.1") -> bool:
    with socket.socket() as probe:
        probe.settimeout(LIMIT_S)
        return probe.connect_ex((host, port)) == 0


def binary() -> str:
    """The binary under test: $DNC, or `dnc` from PATH."""
    name = os.environ.get("DNC", "dnc")
    return os.path.abspath(name) if "/" in name else name


@contextmanager
def server(command: Sequence[str], log: Path, port: int, host: str = "127.0.0.1", **variables: str) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a server in the log's directory. The block starts when the server listens, and its end kills the server and its workers."""
    with log.open("a") as output:
        process = subprocess.Popen(command, cwd=log.parent, env=os.environ | variables, stdout=output, stderr=output, start_new_session=True)
    try:
        wait_for(f"{log.stem} listens", lambda: process.poll() is not None or is_listening(port, host))
        assert process.poll() is None, log.read_text()
        yield process
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait(LIMIT_S)


class Processes:
    """Named `dnc` processes in one directory, and the CLI that talks to them. Closing `stack` kills them all."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.directory = directory
        # The environment variables of the CLI, such as DNC_ROUTER.
        self.cli_variables: dict[str, str] = {}
        self._stack = stack
        self._processes: dict[str, subprocess.Popen[bytes]] = {}

    def start(self, name: str, port: int, *arguments: str, **variables: str) -> None:
        """Starts a process that logs to NAME.log, and waits until it listens on `port`."""
        self._processes[name] = self._stack.enter_context(server([binary(), *arguments], self.log(name), port, "127.0.0.1", **variables))

    def start_dev(self, limit_s: float = LIMIT_S) -> int:
        """Starts `dnc dev`, waits until it is ready, and points the CLI at it. Returns its HTTP port."""
        grpc = free_address()
        http = free_port()
        self.start("dev", http, "dev", "--data-dir=data", f"--grpc-listen={grpc}", f"--http-listen=127.0.0.1:{http}")

        def is_ready() -> bool:
            log = self.log("dev").read_text()
            assert self._processes["dev"].poll() is None, log
            return any(line.startswith("ready") for line in log.splitlines())

        wait_for("dnc dev is ready", is_ready, limit_s)
        self.cli_variables["DNC_ROUTER"] = f"http://{grpc}"
        return http

    def log(self, name: str) -> Path:
        return self.directory / f"{name}.log"

    def is_started(self, name: str) -> bool:
        """Whether the process was started, and not killed since."""
        return name in self._processes

    def pid(self, name: str) -> int:
        return self._processes[name].pid

    def cpu_clock(self, name: str) -> int:
        """The ID of the clock that measures a process's CPU time, as Linux's clock_getcpuclockid computes it."""
        return ~self._processes[name].pid << 3 | 2

    def kill(self, name: str) -> None:
        process = self._processes.pop(name)
        process.kill()
        process.wait(LIMIT_S)

    def stop(self, name: str) -> None:
        """Stops a process gracefully."""
        process = self._processes.pop(name)
        process.terminate()
        assert process.wait(LIMIT_S) == 0, self.log(name).read_text()

    def pause(self, name: str) -> None:
        """Returns once the process has stopped."""
        process = self._processes[name]
        process.send_signal(signal.SIGSTOP)
        wait_for(f"{name} pauses", lambda: os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WNOHANG | os.WNOWAIT))

    def resume(self, name: str) -> None:
        self._processes[name].send_signal(signal.SIGCONT)

    def run(self, *arguments: str, code: int | None = 0) -> subprocess.CompletedProcess[str]:
        """Runs the CLI, which must exit with `code`. `None` accepts any exit code."""
        environment = os.environ | self.cli_variables
        done = subprocess.run([binary(), *arguments], cwd=self.directory, env=environment, text=True, capture_output=True, timeout=LIMIT_S)
        assert code is None or done.returncode == code, done
        return done

    def admin(self, *arguments: str) -> list[Any]:
        """Runs the CLI, which must succeed, and returns the JSON objects that it prints."""
        return [json.loads(line) for line in self.run(*arguments, "--output=jsonl").stdout.splitlines()]

    def import_list(self, number: str, *flags: str) -> None:
        """Imports today's list for area code 201, with one number."""
        (self.directory / "list.txt").write_text(f"{number}\n")
        self.run("import", "list.txt", f"--list-date={datetime.now(UTC).date()}", "--covers=201", *flags)
