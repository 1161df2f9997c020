"""`dnc cluster init`, with its machines on loopback addresses."""

import os
import re
import shlex
from datetime import UTC, datetime

import harness
from harness import free_port, wait_for

PORTS = {"meta": 7410, "node": 7420, "router": 7400}


def start_cluster(processes, stack, *flags):
    """Follows the steps that the command prints, and returns the commands that it leaves to run."""
    number = free_port()
    hosts = [f"127.{number // 256}.{number % 256}.{last}" for last in (1, 2, 3)]
    init = "cluster", "init", f"--machines={','.join(hosts)}", "--out=cluster", "--config-dir=.", "--data-dir=data", *flags
    steps = processes.run(*init).stdout
    assert "cluster" in processes.run(*init, code=2).stderr, "a second run must not replace the keys"
    for role, port in PORTS.items():
        for host in hosts:
            directory = processes.directory / "cluster" / host
            secrets = (directory / "router.env").read_text().split() if (directory / "router.env").exists() else []
            command = [harness.binary(), role, f"--config={role}.toml"]
            stack.enter_context(harness.server(command, directory / f"{role}.log", port, host, **dict(it.split("=") for it in secrets)))
    processes.cli_variables = dict(setting.split("=") for setting in re.findall("export (.*)", steps)[0].split())
    wait_for("the cluster responds", lambda: "nodes" in processes.run("cluster", "status", code=None).stdout)
    return [shlex.split(command) for command in re.findall("^ +dnc (.*)", steps, re.MULTILINE)]


def test_a_new_cluster_is_healthy_and_secured(server, stack, tmp_path):
    for name in "backups", "audit":
        os.makedirs(tmp_path / "shared" / name)
    processes = server.processes
    status, invite = start_cluster(processes, stack, f"--backup-location=file://{tmp_path}/shared")
    wait_for("it is healthy", lambda: processes.run(*status, code=None).returncode == 0)
    processes.run(*invite)
    del processes.cli_variables["DNC_KEY_FILE"]
    assert "key" in processes.run("check", "2015550100", code=2).stderr


def test_dialers_keep_their_key_and_their_ca_when_a_server_becomes_a_cluster(server, bucket, stack, tmp_path):
    processes = server.processes
    server.start()
    server.move_to(bucket.location())
    (tmp_path / "dialer.key").write_text(server.api("POST", "/dnc/keys", {"name": "dialer", "role": "telephony"})["secret"])
    processes.run("suppress", "add", "2015550122", "--reason=asked", "--added-by=agent-7")
    (tmp_path / "recovery.json").write_text(server.api("POST", "/cluster/server/recovery-file")["content"])
    now = datetime.now(UTC)
    wait_for("backups are current", lambda: server.is_backed_up_to(now))
    processes.stop("server")

    restore, take_over = start_cluster(processes, stack, "--recovery-file=recovery.json")
    wait_for("the cluster has started", lambda: "retry later" not in processes.run(*restore, code=None).stderr)
    processes.run(*take_over)
    assert "agent-7" in processes.run("audit", "history", "2015550122").stdout
    processes.cli_variables |= {"DNC_CA": str(server.data / "ca.crt"), "DNC_KEY_FILE": "dialer.key"}
    processes.run("check", "2015550122", "--expect=listed")
