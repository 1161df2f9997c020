"""A cluster in one process with something of everything in it, and a Prometheus that scrapes it and evaluates the rules."""

import datetime
import json
import urllib.error
import urllib.parse
import urllib.request
from contextlib import ExitStack
from pathlib import Path

from harness import Processes, free_port, server, wait_for
from observability import ROOT, RULES

DEADLINE_S = 90
# Quick, so that the functions over five minutes have their samples soon.
CONFIG = """
global: {{scrape_interval: 1s, evaluation_interval: 1s}}
rule_files: [{rules}]
scrape_configs:
  - job_name: dnc-dev
    static_configs: [{{targets: ["{target}"]}}]
"""


def get(url: str) -> str:
    try:
        with urllib.request.urlopen(url, timeout=10) as answer:
            return answer.read().decode()
    except urllib.error.HTTPError as refused:
        return refused.read().decode()
    except urllib.error.URLError:
        return ""


class Cluster(Processes):
    """A `dnc dev`."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        super().__init__(directory, stack)
        self.http = self.start_dev(DEADLINE_S)

    def fill(self) -> None:
        """What a dashboard shows exists only once it has happened: a list, an opt-out, an exemption, a rule."""
        today = datetime.datetime.now(datetime.UTC).date().isoformat()
        samples = ROOT / "docs" / "samples"
        self.run("import", "--list-date", today, "--covers", "201", str(samples / "internal.csv"))
        self.run("suppress", "add", "+12015550123", "--reason", "asked", "--added-by", "test")
        self.run("rule", "add", "prefix", "201777", "--description", "a hospital", "--author", "test")
        self.run("exempt", "grant", "+12015550100", "--ground", "consent", "--since", today, "--granted-by", "test", "--proof", "a form")

    def check(self) -> None:
        """Checks of every kind, an error among them."""
        self.run("check", "+12015550123", "+12015550177", "+12125550100", code=1)
        self.run("check", "+12015550123", "--expect", "listed")
        get(f"http://127.0.0.1:{self.http}/api/v1/dnc/check/12015550188")
        get(f"http://127.0.0.1:{self.http}/api/v1/dnc/check/nonsense")


class Prometheus:
    """A Prometheus that scrapes a cluster."""

    def __init__(self, folder: Path, stack: ExitStack, cluster: Cluster) -> None:
        rules = ", ".join(f'"{path}"' for path in RULES)
        (folder / "prometheus.yml").write_text(CONFIG.format(rules=rules, target=f"127.0.0.1:{cluster.http}"))
        self.port = free_port()
        arguments = [f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/tsdb"]
        arguments += [f"--web.listen-address=127.0.0.1:{self.port}", "--log.level=warn"]
        stack.enter_context(server(["prometheus", *arguments], folder / "prometheus.log", self.port))
        wait_for("Prometheus is ready", lambda: "Ready" in get(f"http://127.0.0.1:{self.port}/-/ready"), DEADLINE_S)

    def query(self, expression: str) -> list[dict]:
        url = f"http://127.0.0.1:{self.port}/api/v1/query?" + urllib.parse.urlencode({"query": expression})
        answer = json.loads(get(url))
        assert answer["status"] == "success", f"{expression}: {answer}"
        return answer["data"]["result"]
