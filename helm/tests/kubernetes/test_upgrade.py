"""Upgrades from the previous release's chart and binary."""

import json
import os
import shlex
from pathlib import Path

from release import TIMEOUT_S, Release
from traffic import load, load_lists

from callers import LISTED
from chart import RELEASE, Object
from observability import ROOT
from pages import typed
from waiting import wait_for

CURRENT = {"image": {"tag": "first"}}
# The feature level waits this long for routers that no longer report.
ROUTER_EXPIRY_S = 300


def install_previous(release: Release) -> None:
    with release.step("install the previous release"):
        release.install("--set=image.tag=previous", chart=Path(os.environ["PREVIOUS_CHART"]))
        load_lists(release)


def status(release: Release) -> Object:
    return json.loads(release.done("cluster", "upgrade", "--output=json"))


def images(release: Release) -> set[str]:
    pods = release.pods()
    return {pods[name]["spec"]["containers"][0]["image"] for name in release.ids()}


def test_a_rolling_upgrade_and_its_rollback_fail_no_check_and_lose_no_opt_out(release: Release) -> None:
    install_previous(release)
    nodes, revision = set(release.nodes()), release.revision()
    release.done("cluster", "upgrade", "--hold")
    with load(release) as clients:
        with release.step("upgrade"):
            release.upgrade(CURRENT)
            assert images(release) == {"dnc:first"}
        with release.step("roll back"):
            release.rollback(revision)
            assert images(release) == {"dnc:previous"}
        with release.step("upgrade again"):
            release.upgrade(CURRENT)
            assert images(release) == {"dnc:first"}
    with release.step("finalize"):
        release.done("cluster", "upgrade", "--finalize")
        level = max(member["level"] for member in status(release)["members"])
        wait_for(f"the feature level is {level}", ROUTER_EXPIRY_S + TIMEOUT_S, lambda: status(release)["level"] == level)
        release.helm("test", RELEASE)
        assert set(release.nodes()) == nodes
        for client in clients:
            release.done("check", *client.acknowledged, "--expect", "listed")


def test_the_documented_offline_upgrade_restarts_the_cluster_with_its_data(release: Release) -> None:
    install_previous(release)
    page = ROOT / "docs" / "reference" / "upgrades.md"
    with release.step("stop all pods"):
        for line in typed(page, "kubectl"):
            release.kubectl(*shlex.split(line)[1:])
        assert release.pods() == {}
    with release.step("upgrade"):
        (line,) = typed(page, "helm")
        release.upgrade({}, *shlex.split(line.removeprefix("helm upgrade dnc helm/dnc ")), "--set=image.tag=first")
        assert images(release) == {"dnc:first"}
        release.done("check", LISTED, "--expect", "listed")
