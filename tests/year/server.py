"""One `dnc server` with its default settings on the simulated clock, with its REST API and its command line."""

import json
import os
import re
import ssl
import time
from contextlib import closing
from datetime import datetime, timedelta
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any, NamedTuple

from clock import Clock
from harness import LIMIT_S, Processes, free_address, free_port, wait_for

# OpenSSL's X509_V_FLAG_NO_CHECK_TIME. This process is on the real clock, and the server's certificate is not.
NO_CHECK_TIME = 0x200000
ALERT_CHECK_INTERVAL = timedelta(seconds=10)
BACKUP_RETRY_DELAY = timedelta(seconds=3)
IDLE_SAMPLE_S = 0.03
MAX_IDLE_CPU_S = 0.0005


class Response(NamedTuple):
    status: int
    text: str


class Server:
    def __init__(self, processes: Processes, clock: Clock) -> None:
        self.processes = processes
        self._clock = clock
        self._grpc = free_address()
        self.port = free_port()
        self.url = f"https://127.0.0.1:{self.port}"
        self.data = processes.directory / "data"
        # The machine's clock is synchronized.
        timedatectl = processes.directory / "bin/timedatectl"
        timedatectl.parent.mkdir()
        timedatectl.write_text("#!/bin/sh\necho yes\n")
        timedatectl.chmod(0o755)
        # The mocks are on loopback.
        self._variables = clock.variables | {"PATH": f"{timedatectl.parent}:{os.environ['PATH']}", "DNC_EVENTS__PRIVATE_TARGETS": "127.0.0.0/8"}
        self._full_disk = processes.directory / "full-disk"
        self._variables["YEAR_FULL_DISK"] = str(self._full_disk)
        processes.cli_variables = clock.variables | {
            "DNC_ROUTER": f"https://{self._grpc}",
            "DNC_CA": str(self.data / "ca.crt"),
            "DNC_KEY_FILE": str(self.data / "admin.key"),
        }

    def start(self, *flags: str, **variables: str) -> None:
        starts = self.starts()
        self.launch(*flags, **variables)
        self.wait_for_start(starts)

    def launch(self, *flags: str, **variables: str) -> None:
        """Starts the server, and waits only until it listens."""
        arguments = "server", f"--data-dir={self.data}", f"--grpc-listen={self._grpc}", f"--http-listen=127.0.0.1:{self.port}"
        self.processes.start("server", self.port, *arguments, *flags, **self._variables, **variables)

    def fill_disk(self) -> None:
        self._full_disk.touch()

    def free_disk(self) -> None:
        self._full_disk.unlink()

    def move_to(self, location: dict[str, str]) -> None:
        starts = self.starts()
        self.api("PUT", "/cluster/server/location", location)
        self.wait_for_start(starts)

    def starts(self) -> int:
        """How often the server has become ready."""
        return self._log().count("ready: data in")

    def wait_for_start(self, earlier_starts: int) -> None:
        wait_for("the server is ready", lambda: self.starts() > earlier_starts)

    def finish_background_work(self) -> None:
        """Runs the timers that are due within seconds, and waits for the work that they start."""
        if not self.processes.is_started("server"):
            return
        # The backup seems late right after each long skip. An alert needs two such checks in a row, so one runs in between.
        self.wait_until_idle()
        self._clock.skip(ALERT_CHECK_INTERVAL)
        self.wait_until_idle()
        # After a restore, that skip can start a download, which pauses between its files.
        wait_for("no download is running", lambda: not self.api("GET", "/dnc/registries/federal/syncs")["running"])

    def skip_to(self, moment: datetime) -> None:
        """Skips ahead, and waits until the backup has caught up."""
        if not self.processes.is_started("server"):
            self._clock.skip(moment - self._clock.now())
            return
        self.finish_background_work()
        self.wait_until_idle()
        self._clock.skip(moment - self._clock.now())
        self.wait_until_idle()

        # An idle server writes to a bucket only every 30 seconds.
        def has_caught_up() -> bool:
            self._clock.skip(BACKUP_RETRY_DELAY)
            self.wait_until_idle()
            return self.is_backed_up_to(moment)

        wait_for("the backup has caught up", has_caught_up)

    def is_backed_up_to(self, moment: datetime) -> bool:
        recovery_point = self.api("GET", "/cluster/backups/status").get("recovery_point")
        return bool(recovery_point) and datetime.fromisoformat(recovery_point) >= moment

    def wait_until_idle(self) -> None:
        """A skip would make any work in progress time out."""
        cpu_clock = self.processes.cpu_clock("server")
        # The server notices a skip when its next timer fires.
        self.api("GET", "/cluster/backups/status")

        def is_idle() -> bool:
            before = time.clock_gettime(cpu_clock)
            time.sleep(IDLE_SAMPLE_S)
            return time.clock_gettime(cpu_clock) - before < MAX_IDLE_CPU_S

        wait_for("the server is idle", is_idle)

    def findings(self) -> list[dict[str, str]]:
        return list(self.api("GET", "/dnc/findings")["findings"])

    def memory_bytes(self) -> int:
        status = Path(f"/proc/{self.processes.pid('server')}/status").read_text()
        return int(re.findall(r"RssAnon:\s*(\d+) kB", status)[0]) << 10

    def gauge(self, name: str) -> int:
        with closing(self.connect()) as connection:
            connection.request("GET", "/metrics", headers={"authorization": self.admin_authorization()})
            [value] = re.findall(rf"^{name}\S* (\S+)$", connection.getresponse().read().decode(), re.MULTILINE)
        return int(float(value))

    def setup_token(self) -> str:
        return str(re.findall(r"/setup/(\w+)", self._log())[-1])

    def connect(self) -> HTTPSConnection:
        context = ssl.create_default_context(cafile=self.data / "ca.crt")
        context.verify_flags |= NO_CHECK_TIME
        return HTTPSConnection("127.0.0.1", self.port, context=context, timeout=LIMIT_S)

    def api(self, method: str, path: str, body: object = None, authorization: str = "") -> Any:
        """Sends a request that must succeed, by default with the admin key."""
        authorization = authorization or self.admin_authorization()
        with closing(self.connect()) as connection:
            response = send(connection, method, path, authorization, body)
        assert response.status < 300, (method, path, response)
        return json.loads(response.text or "{}")

    def admin_authorization(self) -> str:
        return f"Bearer {(self.data / 'admin.key').read_text().strip()}"

    def _log(self) -> str:
        log = self.processes.log("server")
        return log.read_text() if log.exists() else ""


def send(connection: HTTPSConnection, method: str, path: str, authorization: str, body: object = None) -> Response:
    headers = {"authorization": authorization, "content-type": "application/json"}
    connection.request(method, f"/api/v1{path}", None if body is None else json.dumps(body), headers)
    response = connection.getresponse()
    return Response(response.status, response.read().decode())
