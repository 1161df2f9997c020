"""Clients from OpenAPI Generator, and the voice agent example, against `dnc server`."""

import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import openapi_generator_cli
import pytest
from server import send

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
GENERATOR = next(Path(openapi_generator_cli.__file__).parent.glob("*.jar"))
EXPECTED = ["LISTED", "403", "consent", "204", "LISTED", "1"]


@pytest.fixture(scope="session")
def connection(server, tmp_path_factory):
    """The URL, the file of a key with the role `consent`, and the CA's file."""
    key_file = tmp_path_factory.mktemp("key") / "agent.key"
    server.processes.run("key", "add", "agent", "--role=consent", f"--out={key_file}")
    return [f"https://localhost:{server.port}", str(key_file), str(server.data / "ca.crt")]


def run(*command, **options):
    result = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False, **options)
    assert result.returncode == 0, (result.stdout + result.stderr)[-4000:]
    return result.stdout.split()


def generate(server, generator, directory):
    with closing(server.connect()) as http:
        (directory / "openapi.json").write_text(send(http, "GET", "/openapi.json", "").text)
    run("java", "-jar", GENERATOR, "generate", "-i", "openapi.json", "-g", generator, "-o", "client", cwd=directory)


def test_a_generated_python_client_does_the_everyday_operations(server, connection, tmp_path):
    generate(server, "python", tmp_path)
    assert run(sys.executable, HERE / "everyday.py", *connection, env={"PYTHONPATH": str(tmp_path / "client")}) == EXPECTED


def test_a_generated_typescript_client_compiles_and_does_the_everyday_operations(server, connection, tmp_path, monkeypatch):
    generate(server, "typescript-fetch", tmp_path)
    compiler = Path(os.environ["CARGO_TARGET_DIR"], "clients/build/node_modules/.bin/tsc")
    run(compiler, "--strict", "--target", "es2022", "--module", "node16", "client/index.ts", cwd=tmp_path)
    monkeypatch.setenv("NODE_EXTRA_CA_CERTS", connection[2])
    assert run("node", HERE / "everyday.cjs", tmp_path / "client", *connection) == EXPECTED


def test_the_voice_agent_runs_as_its_manual_shows(connection, tmp_path):
    [wheel] = Path(os.environ["CARGO_TARGET_DIR"]).glob("clients/*.whl")
    example = ROOT / "clients/python/examples/voice_agent.py"
    assert run(sys.executable, example, *connection, "+12015550123", cwd=tmp_path, env={"PYTHONPATH": str(wheel)}) == ["called"]
