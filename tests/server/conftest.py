from contextlib import ExitStack
from datetime import UTC, datetime

import pytest
from bucket import Bucket
from clock import Clock
from harness import Processes
from server import Server


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def clock(tmp_path):
    return Clock(tmp_path, datetime.now(UTC))


@pytest.fixture
def server(tmp_path, stack, clock):
    """A server that is not started yet."""
    return Server(Processes(tmp_path, stack), clock)


@pytest.fixture
def bucket(stack, clock):
    return stack.enter_context(Bucket(clock.now))
