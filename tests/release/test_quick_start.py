"""Runs the commands of docs/developer.md on a clean Debian 12 without a network, as a user without root."""

import os
import platform
import re
import shutil
import subprocess
import sys

import pytest

MAX_COMMANDS = 12
SEPARATOR = "=== next command"
HOME = "/home/developer"


def transcript(page):
    """The commands of a page's `console` blocks, each with the lines of its output."""
    blocks = "".join(re.findall(r"(?ms)^```console\n(.*?)^```", page))
    steps = []
    for step in re.split(r"(?m)^\$ ", blocks)[1:]:
        command = re.match(r"(?s)[^\n]*<<'END'\n.*?\nEND\n|[^\n]*\n", step)[0]
        steps.append((command, step[len(command) :].splitlines()))
    return steps


def pattern(lines):
    """In the page, `...` stands for any text, and a line with only that for any lines."""
    return "".join("(?:.*\n)*" if line == "..." else re.escape(line).replace(r"\.\.\.", ".*") + "\n" for line in lines)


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
    steps = transcript((repository / "docs/developer.md").read_text())
    assert len(steps) <= MAX_COMMANDS
    script = f"set -e; exec 2>&1; cd {HOME}/dnc\n" + "".join(f"echo '{SEPARATOR}'\n{command}" for command, _ in steps)
    (system / "steps.sh").write_text(script)
    environment = f"HOME={HOME} PATH=/usr/bin PIP_NO_INDEX=1 PIP_FIND_LINKS=/pypi PIP_DISABLE_PIP_VERSION_CHECK=1"
    start = 'ip link set lo up && mount -t proc proc "$0/proc" && exec chroot --userspec=developer:developer "$0"'
    start += f" env -i {environment} bash /steps.sh"
    # The server ends with the first process of these namespaces.
    command = "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", start, system
    result = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=300, env={"PATH": os.environ["PATH"]})
    assert result.returncode == 0, result.stdout
    for (command, lines), printed in zip(steps, result.stdout.split(SEPARATOR + "\n")[1:], strict=True):
        assert re.fullmatch(pattern(lines), printed), f"$ {command}{printed}"
