"""The files of a release, from `make test-release`. $FILES names their directory."""

import os
import tarfile
import tomllib
from pathlib import Path

import pytest


@pytest.fixture(scope="session")
def repository():
    return Path(__file__).parents[2]


@pytest.fixture(scope="session")
def files():
    return Path(os.environ["FILES"])


@pytest.fixture(scope="session")
def version(repository):
    return tomllib.loads((repository / "Cargo.toml").read_text())["workspace"]["package"]["version"]


@pytest.fixture(scope="session")
def binary_of(files, version, tmp_path_factory):
    """Returns the path of the binary from an architecture's archive."""
    directory = tmp_path_factory.mktemp("archives")

    def unpack(arch):
        name = f"dnc-{version}-linux-{arch}"
        if not (directory / name).exists():
            with tarfile.open(files / f"{name}.tar.gz") as archive:
                archive.extractall(directory)
        return directory / name / "bin/dnc"

    return unpack
