"""The time limit of a call, and HTTP requests with curl."""

import subprocess

from harness import LIMIT_S

# Longer than the timeouts of any recipe, and shorter than the defaults that they replace.
CALL_LIMIT_S = 15


def curl(url: str, timeout_s: float, *options: str) -> tuple[bool, int, str]:
    """Whether the transfer completed, the status, and as much of the body as arrived."""
    command = ["curl", "--silent", "--globoff", "--noproxy", "*", "--max-time", str(timeout_s), "--write-out", "%{http_code}", *options, url]
    done = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT_S, check=False)
    return done.returncode == 0, int(done.stdout[-3:]), done.stdout[:-3]
