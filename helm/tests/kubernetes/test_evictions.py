"""Evictions of unready nodes and of a serving router. test_life.py evicts healthy pods of each role under load."""

import time

from faults import NONE_MORE_MAY, ONE_GOES, budget, evict, signal
from release import TIMEOUT_S, Release
from traffic import load_lists

from callers import LISTED, TOO_LATE, dnc
from waiting import wait_for

# Longer than the 10 seconds that a router may take to shut down, so only the pre-stop delay can keep it serving this long.
DRAIN_S = 15


def test_an_exhausted_budget_protects_ready_nodes_but_not_unready_ones(release: Release) -> None:
    with release.step("install"):
        release.install()
    (first, second, _), before = release.pods("node"), release.ids()
    wait_for("the budget counts 3 ready nodes", TIMEOUT_S, lambda: budget(release, "node")["currentHealthy"] == 3)
    with release.step("a ready node is not evicted while another one hangs"):
        signal(release, [first], "SIGSTOP")
        wait_for("one node is unready", TIMEOUT_S, lambda: budget(release, "node")["currentHealthy"] == 2)
        assert evict(release, second) == NONE_MORE_MAY
    # With only one unready pod, Kubernetes' default policy would also allow the eviction.
    with release.step("one of two unready nodes is evicted"):
        signal(release, [second], "SIGSTOP")
        wait_for("two nodes are unready", TIMEOUT_S, lambda: budget(release, "node")["currentHealthy"] < 2)
        assert evict(release, first) == ONE_GOES
        signal(release, [first, second], "SIGCONT")
        release.wait_another(first, before[first])


def test_an_evicted_router_leaves_the_service_and_serves_for_the_pre_stop_delay(release: Release) -> None:
    with release.step("install"):
        release.install(f"--set=router.drainSeconds={DRAIN_S}")
        load_lists(release)
    name, pod = release.pods("router").popitem()
    address = pod["status"]["podIP"]
    served_at = []

    def has_stopped() -> bool:
        check = dnc([address], "check", LISTED, "--expect", "listed")
        if check.returncode == 0:
            served_at.append(time.monotonic())
        return name not in release.pods("router") or (check.returncode != 0 and TOO_LATE not in check.stderr)

    with release.step("a router is evicted"):
        wait_for("the budget allows one eviction", TIMEOUT_S, lambda: budget(release, "router")["disruptionsAllowed"] == 1)
        evicted_at = time.monotonic()
        assert evict(release, name) == ONE_GOES
        wait_for("the router leaves the Service", DRAIN_S / 2, lambda: address not in release.routers())
        wait_for("the router stops", TIMEOUT_S, has_stopped)
        # The margin covers the interval between two checks.
        assert max(served_at, default=evicted_at) - evicted_at > DRAIN_S - 3
        release.settle()
