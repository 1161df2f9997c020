"""One life of a release, under load: installed, upgraded, pods lost, grown, shrunk, rolled back, uninstalled and installed again.

No check may fail while a majority of each shard runs, none may be wrong ever, and nothing that was acknowledged may be lost."""

import shlex

import pytest

from callers import CLEAR, LISTED
from chart import RELEASE
from faults import come_back_on_old_data, evict_two, kill, lose_pods, scale_without_asking
from pages import PAGES, typed
from release import HelmError, Release
from traffic import load, load_lists

# Its volume is of no use to another node.
OF_FOURTH = f"data-{RELEASE}-node-3"


def look(release: Release) -> None:
    """What the runbooks and the operator's page look at with kubectl. Metrics of pods (`kubectl top`) are not served here."""
    looks = [shlex.split(line.split("|")[0])[1:] for page in PAGES for line in typed(page, "kubectl")]
    looks = [words for words in looks if words[0] in ("get", "describe", "logs") or words[0] == "exec" and "health" in words]
    assert len(looks) > 5
    for words in looks:
        assert release.kubectl(*words), words


def grow(release: Release, first: set[int], *flags: str) -> None:
    release.upgrade({"nodes": {"replicas": 4}, "router": {"replicas": 3}}, *flags)
    assert len(release.routers()) == 3
    release.kubectl("exec", f"deploy/{RELEASE}-router", "--", "dnc", "cluster", "plan")
    release.kubectl("exec", f"deploy/{RELEASE}-router", "--", "dnc", "cluster", "apply", "--wait")
    (fourth,) = set(release.nodes()) - first
    assert release.nodes()[fourth] > 0
    release.wait_healthy()


def shrunk(release: Release, first: set[int]) -> None:
    assert set(release.nodes()) == first, "who leaves is let go"
    assert len(release.pods("node")) == 3


def test_a_release_lives_without_a_failed_check_and_loses_nothing(release: Release) -> None:
    with release.step("install"):
        release.install()
    first = set(release.nodes())
    assert len(first) == 3
    with release.step("helm test"):
        release.helm("test", RELEASE)
        assert set(release.pods()) == set(release.ids()), "a test that has passed leaves nothing"
    with release.step("lists"):
        load_lists(release)

    with load(release) as (callers, by_one_address):
        with release.step("upgrade"):
            before = release.ids()
            release.upgrade({"image": {"tag": "second"}})
            assert not set(before.values()) & set(release.ids().values()), "each pod is another one"
            assert set(release.nodes()) == first, "a node that restarts is the same node"
        lose_pods(release)
        for role in ("node", "meta", "router"):
            evict_two(release, role)
        with release.step("what pages tell to type"):
            look(release)
        with release.step("3 -> 4 nodes"):
            of_three = release.revision()
            grow(release, first)
        with release.step("4 -> 3 nodes"):
            release.upgrade({"nodes": {"replicas": 3}, "router": {"replicas": 2}})
            shrunk(release, first)
            assert OF_FOURTH in release.claims(), "a scale-down retains the volume by default"
        come_back_on_old_data(release)
        release.kubectl("delete", "pvc", OF_FOURTH)
        with release.step("3 -> 4 nodes again"):
            # `kubectl scale` took ownership of the replica count.
            with pytest.raises(HelmError, match=r"conflict with .*\.spec\.replicas"):
                grow(release, first)
            grow(release, first, "--force-conflicts")
        with release.step("4 -> 3 nodes by rollback"):
            release.rollback(of_three)
            shrunk(release, first)
            release.kubectl("delete", "pvc", OF_FOURTH)
        scale_without_asking(release)
        with callers.while_down(), by_one_address.while_down():
            with release.step("all pods are killed at once"):
                kill(release, list(release.ids()))
        with callers.while_down(), by_one_address.while_down():
            with release.step("uninstall"):
                release.uninstall()
                assert len(release.claims()) == 6, "an uninstall retains the volumes by default"
            with release.step("install on the same volumes"):
                release.install()
                assert set(release.nodes()) == first, "the same cluster: a second install founds none"
        with release.step("nothing is lost"):
            acknowledged = [*callers.acknowledged, *by_one_address.acknowledged]
            release.done("check", LISTED, *acknowledged, "--expect", "listed")
            release.done("check", CLEAR)
        with release.step("upgrade of what was installed again"):
            release.upgrade({"image": {"tag": "second"}})
