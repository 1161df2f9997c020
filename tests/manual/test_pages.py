"""Runs the `console` blocks of each page in an empty directory, on the default ports, and compares their output with the page.

A page that does not start `dnc server` itself gets the sample server, and `cat FILE` shows a file that its reader already has.
$PAGES selects other pages than those in docs/.
"""

import os
import re
import signal
import subprocess
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest
import transcript
from clock import Clock

DOCS = Path(__file__).parents[2] / "docs"
# These need the files of a release. tests/release runs the first page, and tests/generated the voice agent of the second.
NEED_RELEASE = {DOCS / "developer.md", DOCS / "clients.md"}
ALL_PAGES = sorted(page for page in [*DOCS.rglob("*.md"), DOCS.parent / "README.md"] if "```console" in page.read_text() and page not in NEED_RELEASE)
PAGES = [Path(name) for name in os.environ.get("PAGES", "").split()] or ALL_PAGES
# A Tuesday, within calling hours in Ohio.
START = datetime(2027, 1, 12, 16, tzinfo=UTC)
SAMPLE_SERVER = """
dnc server --data-dir data >server.log 2>&1 &
export DNC_ROUTER=https://localhost:7400 DNC_CA=data/ca.crt DNC_KEY_FILE=data/admin.key
printf '614,%s\\n' 5550100 5550101 5550102 >2027-1-12_614_sample.txt
dnc health --wait && dnc import 2027-1-12_614_sample.txt && dnc policy defaults --technology manual --purpose marketing || exit
"""


def run(script, directory):
    work, tools = directory / "work", directory / "bin"
    tools.mkdir()
    (tools / "dnc").symlink_to(os.environ["DNC"])
    environment = Clock(directory, START).variables | {"PATH": f"{tools}:{os.environ['PATH']}", "HOME": str(directory), "USER": "sam", "TZ": "UTC"}
    environment |= {"DNC_HTTP_LISTEN": "127.0.0.1:7480", "DNC_GRPC_LISTEN": "127.0.0.1:7400"}
    (directory / "steps.sh").write_text(script + "{ kill $(jobs -p); wait; } >/dev/null 2>&1\n")
    with (directory / "output").open("w") as output:
        options = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output, "start_new_session": True}
        shell = subprocess.Popen(["bash", directory / "steps.sh"], cwd=work, env=environment, **options)
    try:
        shell.wait(timeout=300)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
    return (directory / "output").read_text()


@pytest.mark.parametrize("page", PAGES, ids=lambda page: os.path.relpath(page, DOCS))
def test_the_commands_print_what_the_page_shows(page, tmp_path):
    steps = transcript.parse(page.read_text())
    assert steps
    (tmp_path / "work").mkdir()
    has_server = any("dnc server" in step.command for step in steps)
    for step in [] if has_server else reversed(steps):
        if shown := re.fullmatch(r"cat ([\w.-]+)\n", step.command):
            (tmp_path / "work" / shown[1]).write_text(step.output)
    printed = run(("" if has_server else SAMPLE_SERVER) + transcript.script(steps), tmp_path)
    if differences := transcript.differences(steps, printed):
        pytest.fail(f"these commands print something else:\n{differences}", pytrace=False)
