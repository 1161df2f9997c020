"""The Delete retention policies. test_life.py covers the default, Retain."""

from release import TIMEOUT_S, Release
from traffic import load_lists

from callers import LISTED
from chart import RELEASE
from waiting import wait_for


def claims(role: str, count: int) -> set[str]:
    return {f"data-{RELEASE}-{role}-{ordinal}" for ordinal in range(count)}


def test_delete_policies_remove_only_the_volumes_of_departed_nodes(release: Release) -> None:
    with release.step("install"):
        release.install(
            "--set=nodes.replicas=4,founding.initialNodes=4", "--set=nodes.persistence.whenScaled=Delete,nodes.persistence.whenDeleted=Delete"
        )
        load_lists(release)
        assert release.claims() == claims("meta", 3) | claims("node", 4)
    with release.step("a scale-down deletes the drained node's volume"):
        release.upgrade({"nodes": {"replicas": 3}})
        wait_for("the claim is deleted", TIMEOUT_S, lambda: release.claims() == claims("meta", 3) | claims("node", 3))
        release.done("check", LISTED, "--expect", "listed")
    with release.step("a scale-up needs no manual cleanup"):
        release.upgrade({"nodes": {"replicas": 4}})
        assert len(release.nodes()) == 4
    with release.step("an uninstall deletes the nodes' volumes and retains the voters'"):
        release.uninstall()
        wait_for("the claims are deleted", TIMEOUT_S, lambda: release.claims() == claims("meta", 3))
