"""Runs the commands of docs/developer.md on a clean Debian 12 without a network, as a user without root."""

import os
import platform
import shutil
import subprocess
import sys

import pytest
import transcript

MAX_COMMANDS = 12
HOME = "/home/developer"


@pytest.fixture
def system(files, version, tmp_path):
    root = tmp_path / "root"
    subprocess.run(["mmdebstrap", "--quiet", "--variant=essential", "--include=python3-venv,passwd", "bookworm", root], check=True)
    subprocess.run(["chroot", root, "useradd", "--create-home", "developer"], check=True)
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n")
    work = root / HOME[1:] / "dnc"
    work.mkdir()
    [wheel] = files.glob("*.whl")
    for file in wheel, files / f"dnc-{version}-linux-{platform.machine()}.tar.gz":
        shutil.copy(file, work)
    # This directory stands in for PyPI.
    subprocess.run([sys.executable, "-m", "pip", "download", "--quiet", f"--dest={root}/pypi", wheel], check=True)
    subprocess.run(["chroot", root, "chown", "--recursive", "developer", HOME], check=True)
    yield root
    shutil.rmtree(root)


def test_the_quick_start_prints_what_its_page_shows(repository, system):
    steps = transcript.parse((repository / "docs/developer.md").read_text())
    assert len(steps) <= MAX_COMMANDS
    (system / "steps.sh").write_text(f"set -e; cd {HOME}/dnc\n" + transcript.script(steps))
    environment = f"HOME={HOME} PATH=/usr/bin PIP_NO_INDEX=1 PIP_FIND_LINKS=/pypi PIP_DISABLE_PIP_VERSION_CHECK=1"
    start = 'ip link set lo up && mount -t proc proc "$0/proc" && exec chroot --userspec=developer:developer "$0"'
    start += f" env -i {environment} bash /steps.sh"
    # The server ends with the first process of these namespaces.
    command = "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", start, system
    result = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=300, env={"PATH": os.environ["PATH"]})
    assert result.returncode == 0, result.stdout
    assert not transcript.differences(steps, result.stdout)
