from contextlib import ExitStack
from datetime import UTC, datetime

import pytest
from clock import Clock
from harness import Processes
from server import Server


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    """A running server on which only consent stands in the way of a call."""
    directory = tmp_path_factory.mktemp("server")
    with ExitStack() as stack:
        server = Server(Processes(directory, stack), Clock(directory, datetime.now(UTC)))
        server.start()
        server.api("PATCH", "/dnc/policies", {"hours": "off"})
        server.processes.import_list("2015550100")
        yield server
