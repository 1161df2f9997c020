"""Gives each tenant a key, 3 users, 3 layouts and 2 webhooks, and measures the server at each size. Any refusal ends it.

Usage: bench_tenants.py DNC HTTP_ADDRESS SERVER_PID DATA_DIR SIZES. bench-tenants.sh starts the server.
"""

import http.client
import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

DNC, ADDRESS, PID, DATA, SIZES = sys.argv[1:]
ADMIN_KEY = Path(DATA, "admin.key").read_text().strip()
BACKUPS = Path(DATA, "backups")
CLIENTS = 8
CHANGES = 21
CHECKS = 20_000
IDLE_S = 30
COLUMNS = [{"name": "Phone", "field": "phone_number"}] + [{"name": f"Column {n}", "field": "ignore"} for n in range(19)]


class Client:
    def __init__(self, tenant: str = "default", key: str = ADMIN_KEY) -> None:
        self.connection = http.client.HTTPConnection(ADDRESS, timeout=120)
        self.headers = {"x-api-key": key, "x-dnc-tenant": tenant, "content-type": "application/json"}

    def send(self, route: str, body: object = None) -> Any:
        method, path = route.split()
        text = body if isinstance(body, str | None) else json.dumps(body)
        self.connection.request(method, f"/api/v1{path}", text, self.headers)
        response = self.connection.getresponse()
        content = response.read()
        if response.status >= 300:
            raise RuntimeError(f"{route} for {self.headers['x-dnc-tenant']}: {content.decode()}")
        return json.loads(content or "{}")


def add_tenant(index: int) -> str:
    """Returns its key."""
    name = f"seller-{index}"
    Client().send("POST /dnc/tenants", {"name": name, "holds": "everything"})
    client = Client(name)
    for number in range(3):
        client.send("POST /dnc/users", {"name": f"user-{number}@{name}.example", "role": "compliance"})
        client.send(f"PUT /dnc/layouts/crm-{number}", {"layout": {"kind": "leads", "header_row": 1, "columns": COLUMNS}})
    client.send("POST /dnc/webhooks", {"name": "texts", "provider": "bandwidth", "secret": "user:" + "s" * 32})
    client.send("POST /dnc/webhooks", {"name": "crm", "url": "http://127.0.0.1:9/events"})
    return str(client.send("POST /dnc/keys", {"name": "dialer", "role": "telephony"})["secret"])


def cpu_seconds() -> float:
    fields = Path("/proc", PID, "stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def counter(file: str, name: str) -> int:
    return next(int(line.split()[1]) for line in Path("/proc", PID, file).read_text().splitlines() if line.startswith(name))


def seconds(work: Callable[[], object]) -> float:
    started = time.monotonic()
    work()
    return time.monotonic() - started


def backup_bytes() -> int:
    """Waits until the backups have every change so far."""
    now = datetime.now(UTC)
    while not (point := Client().send("GET /cluster/backups/status").get("recovery_point")) or datetime.fromisoformat(point) < now:
        time.sleep(0.2)
    return int(subprocess.run(["du", "-sb", BACKUPS], capture_output=True, check=False).stdout.split()[0])


def measure(size: int, key: str) -> str:
    admin, dialer = Client("seller-0"), Client("seller-0", key)
    names = iter(range(size, size + CHANGES + 1))

    def change() -> None:
        admin.send("PATCH /dnc/settings", {"company_name": f"Seller {next(names)}"})

    change_s = statistics.median(seconds(change) for _ in range(CHANGES))
    doctor_s = statistics.median(seconds(lambda: subprocess.run([DNC, "doctor"], capture_output=True, check=False)) for _ in range(3))
    before = backup_bytes()
    change()
    logged = backup_bytes() - before
    subprocess.run([DNC, "backup", "create", BACKUPS.as_uri()], capture_output=True, check=True)
    full = backup_bytes() - before - logged

    cpu, written = cpu_seconds(), counter("io", "wchar")
    time.sleep(IDLE_S)
    idle_cores, idle_bytes = (cpu_seconds() - cpu) / IDLE_S, (counter("io", "wchar") - written) / IDLE_S
    cpu = cpu_seconds()
    for index in range(CHECKS):
        dialer.send(f"GET /dnc/check/201{2_000_000 + index}")
    check_s = (cpu_seconds() - cpu) / CHECKS
    return (
        f"| {size:,} | {change_s * 1e3:.0f} ms | {doctor_s:.2f} s | {counter('status', 'VmRSS') >> 10} MiB "
        f"| {idle_cores:.1%} | {idle_bytes / 1e3:.0f} KB/s | {logged / 1e3:.1f} KB | {full / 1e6:.1f} MB | {check_s * 1e6:.0f} µs |"
    )


def main() -> None:
    Client().send(f"POST /dnc/import?registry=federal&file_name=list.txt&covers=201&list_date={datetime.now(UTC):%F}", "2015550100\n")
    print("| tenants | a change | `dnc doctor` | memory | idle CPU | idle writes | backups, per change | a full backup | CPU per check |")
    print("| ---: " * 9 + "|")
    keys: list[str] = []
    for size in map(int, SIZES.split(",")):
        with ThreadPoolExecutor(CLIENTS) as pool:
            keys += pool.map(add_tenant, range(len(keys), size))
        print(measure(size, keys[0]), flush=True)


main()
