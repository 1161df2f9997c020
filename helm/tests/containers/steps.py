"""What is done to a release of containers, step by step."""

import datetime
import gzip
import json
import subprocess
from typing import Any

from pods import Release, spec_of

from callers import CLEAR, LISTED, dnc
from chart import RELEASE, named, render
from observability import ROOT
from waiting import wait_for

ROLES = ("meta", "node", "router")
VALUES = {"image": {"repository": "dnc", "tag": "latest"}}
HEALTHY_S = 120


def values(nodes: int = 3, **other: Any) -> dict[str, Any]:
    return VALUES | {"nodes": {"replicas": nodes}} | other


def done(release: Release, *arguments: str) -> str:
    ended = dnc(release.addresses("router"), *arguments)
    assert ended.returncode == 0, f"{arguments}: {ended.stdout}{ended.stderr}"
    return ended.stdout


def wait_healthy(release: Release) -> None:
    def status() -> subprocess.CompletedProcess[str]:
        return dnc(release.addresses("router"), "cluster", "status")

    wait_for("the cluster is healthy", HEALTHY_S, lambda: status().returncode == 0, lambda: status().stdout)


def start_all(release: Release) -> None:
    """All at once, as podManagementPolicy says."""
    pods = [(role, pod) for role in ROLES for pod in release.wanted(role)]
    for role, pod in pods:
        release.start(role, pod)
    for role, pod in pods:
        release.wait_ready(role, pod)
    wait_healthy(release)


def replace(release: Release, role: str, pod: str) -> None:
    release.stop(pod)
    release.start(role, pod)
    release.wait_ready(role, pod)


def nodes(release: Release) -> dict[int, int]:
    """How many replicas each node holds."""
    told = json.loads(done(release, "cluster", "nodes", "-o", "json"))
    return {node["node"]: node["replicas"] for node in told["nodes"]}


def load_lists(release: Release) -> None:
    """One number is listed and one is clear, as callers expect it."""
    today = datetime.datetime.now(datetime.UTC).date().isoformat()
    # Compressed, so that the router must start its child process in the pod.
    compressed = release.folder / "list.csv.gz"
    compressed.write_bytes(gzip.compress((ROOT / "docs" / "samples" / "internal.csv").read_bytes()))
    done(release, "import", "--list-date", today, "--covers", "201", str(compressed))
    done(release, "suppress", "add", LISTED, "--reason", "asked", "--added-by", "test")
    done(release, "check", CLEAR)


def replace_all(release: Release) -> None:
    """As an upgrade does it: pod by pod from the last one, each waiting until the one before is ready."""
    for role in ROLES:
        for pod in reversed(release.wanted(role)):
            replace(release, role, pod)
    wait_healthy(release)


def upgrade(release: Release, **changed: Any) -> None:
    """Takes the new objects, and runs the gate that lets them in."""
    release.apply(render(values(**changed), upgrade=True, installed=release.objects))
    release.run_to_end("gate", spec_of(named(release.objects, "Job", f"{RELEASE}-upgrade")))
