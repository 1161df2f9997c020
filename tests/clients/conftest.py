from contextlib import ExitStack

import adapters
import pytest
from cluster import Cluster
from mock_router import MockRouter


@pytest.fixture(scope="session", params=["Sync", "Async", "Node"])
def adapter(request):
    adapter = getattr(adapters, request.param)()
    yield adapter
    adapter.stop()


@pytest.fixture(scope="session")
def running_cluster(tmp_path_factory):
    with ExitStack() as stack:
        yield Cluster(tmp_path_factory.mktemp("cluster"), stack)


@pytest.fixture
def cluster(running_cluster):
    running_cluster.heal()
    return running_cluster


@pytest.fixture
def cleanup():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def connect(adapter, cleanup):
    def connect(routers, timeouts=None, **options):
        client = adapter.open(routers, timeouts or {}, **options)
        cleanup.callback(client.close)
        return client

    return connect


@pytest.fixture
def mock(cleanup):
    def mock(*responses):
        router = MockRouter(*responses)
        cleanup.callback(router.stop)
        return router

    return mock
