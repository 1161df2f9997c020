"""One machine for the whole test, with volumes made and names answered.

tools/kubernetes/test.sh sets the environment variables that the tests read."""

import os
import sys
from pathlib import Path
from typing import Iterator

import pytest

sys.path[:0] = [str(Path(__file__).parent.parent)]

from machine import Machine  # noqa: E402 (what it uses is found by the line above)
from names import Names  # noqa: E402
from release import Release  # noqa: E402

# Three voters, three nodes, and a fourth one twice.
VOLUMES = 8


@pytest.fixture(scope="session")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    bridge = os.environ["BRIDGE"]
    folder = tmp_path_factory.mktemp("machine")
    machine = Machine(folder, Path(os.environ["KUBERNETES"]), bridge)
    names = None
    try:
        machine.start(Path(os.environ["IMAGES"]))
        names = Names(folder, bridge, machine.api)
        yield machine
    finally:
        if names:
            names.stop()
        machine.stop()


@pytest.fixture
def release(machine: Machine) -> Iterator[Release]:
    """Not installed yet. Each test gets empty volumes and a new namespace."""
    machine.volumes(VOLUMES)
    release = Release(machine)
    yield release
    for what, seconds, checked in release.steps:
        print(f"{seconds:6.1f} s {checked:6} checks  {what}")
    release.delete_namespace()
