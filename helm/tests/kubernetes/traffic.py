"""Sample data for a release, and clients that use it during a test."""

import contextlib
import datetime
import socket
import subprocess
from collections.abc import Iterator

from release import TIMEOUT_S, Release

from callers import CLEAR, LISTED, Callers, dnc
from chart import RELEASE
from observability import ROOT
from waiting import end, wait_for


def load_lists(release: Release) -> None:
    """As the chart's notes say: through a port of this machine."""
    forward = subprocess.Popen(
        [str(release.machine.binaries / "kubectl"), "--kubeconfig", str(release.machine.kubeconfig),
         "port-forward", f"svc/{RELEASE}", "7400:7400"], stdout=subprocess.DEVNULL)
    try:
        wait_for("the port is forwarded", 30, lambda: socket.socket().connect_ex(("127.0.0.1", 7400)) == 0)
        today = datetime.datetime.now(datetime.UTC).date().isoformat()
        lists = str(ROOT / "docs" / "samples" / "internal.csv")
        done = dnc(["127.0.0.1"], "import", "--list-date", today, "--covers", "201", lists, limit_s=TIMEOUT_S)
        assert done.returncode == 0, done.stdout + done.stderr
    finally:
        end(forward)
    release.done("suppress", "add", LISTED, "--reason", "asked", "--added-by", "test")
    wait_for("an unlisted number is CLEAR", 30, lambda: release.dnc("check", CLEAR).returncode == 0)


@contextlib.contextmanager
def load(release: Release) -> Iterator[tuple[Callers, Callers]]:
    """Runs clients of each router and of the Service's address. Fails if a check fails or an acknowledged opt-out is lost."""
    with Callers(release.routers) as callers, Callers(release.address, "+1201557") as by_one_address:
        release.checked = lambda: callers.checked + by_one_address.checked
        try:
            yield callers, by_one_address
        finally:
            print(f"who know each router:  {callers}\nwho know one address:  {by_one_address}")
            for failed in [*callers.failed, *by_one_address.failed][:10]:
                print(f"   {failed}")
    for clients in (callers, by_one_address):
        clients.assert_served()
        release.done("check", LISTED, *clients.acknowledged, "--expect", "listed")
