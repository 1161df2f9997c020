"""One cluster and one Prometheus for all tests of this folder."""

from contextlib import ExitStack
from typing import Iterator

import pytest

from harness import wait_for
from running import DEADLINE_S, Cluster, Prometheus


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with ExitStack() as stack:
        cluster = Cluster(tmp_path_factory.mktemp("cluster"), stack)
        cluster.fill()
        cluster.check()
        yield cluster


@pytest.fixture(scope="session")
def prometheus(tmp_path_factory: pytest.TempPathFactory, cluster: Cluster) -> Iterator[Prometheus]:
    with ExitStack() as stack:
        prometheus = Prometheus(tmp_path_factory.mktemp("prometheus"), stack, cluster)
        wait_for("it has scraped", lambda: bool(prometheus.query("dnc_node_replicas")), DEADLINE_S)
        # Rates need growth between two samples.
        cluster.check()
        wait_for("rules have seen growth", lambda: any(float(one["value"][1]) > 0 for one in prometheus.query("sum(dnc:checks:rate5m)")), DEADLINE_S)
        yield prometheus
