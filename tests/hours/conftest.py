"""Starts the binary in $DNC with an empty data directory."""

from collections.abc import Iterator
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path

import pytest
from harness import LIMIT_S, Processes


@pytest.fixture
def service(tmp_path: Path) -> Iterator[HTTPConnection]:
    with ExitStack() as stack:
        port = Processes(tmp_path, stack).start_dev()
        yield stack.enter_context(closing(HTTPConnection("127.0.0.1", port, timeout=LIMIT_S)))
