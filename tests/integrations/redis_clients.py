"""The documented code for redis-py, node-redis, ioredis and phpredis, each in a process of its own.

A client evaluates one expression for each line of input, and prints the result as JSON.
"""

import json
import os
import select
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from calls import CALL_LIMIT_S
from harness import LIMIT_S
from recipes import Target, edit, recipe

PYTHON_LOOP = """
import json, sys
mayCall = may_call
print("null", flush=True)
for line in sys.stdin:
    try:
        result = eval(line)
    except redis.RedisError as error:
        result = {"error": str(error)}
    print(json.dumps(result, default=bytes.decode), flush=True)
"""
NODE_LOOP = """
import { createInterface } from 'node:readline';
await new Promise((resolve) => dnc.once('ready', resolve).once('error', resolve));
console.log('null');
for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await eval(line).catch((error) => ({ error: error.message }))));
}
"""
PHP_LOOP = """
function connect() {
    $redis = new Redis();
    $redis->connect('dnc.example', 6379, 1, null, 0, 5);
    $redis->auth('dnck_YOUR_KEY');
    return $redis;
}
echo "null\\n";
while ($line = fgets(STDIN)) {
    try {
        $result = eval("return $line;");
    } catch (RedisException $error) {
        $result = ['error' => $error->getMessage()];
    }
    echo json_encode($result), "\\n";
}
"""


@contextmanager
def client(name: str, target: Target, directory: Path) -> Iterator[Callable[[str], Any]]:
    code = recipe("redis", name)
    if target.tls:
        ca = target.tls / "ca.pem"
        tls: dict[str, dict[str, object]] = {
            "redis-py": {"port=": f"ssl=True, ssl_ca_certs='{ca}', port="},
            "node-redis": {"url: 'redis:": f"socket: {{ ca: {ca.read_text()!r} }}, url: 'rediss:"},
            "ioredis": {"port:": f"tls: {{ ca: {ca.read_text()!r} }}, port:"},
        }
        code = edit(code, tls[name])
    if name == "redis-py":
        command, code = [sys.executable, "client"], target.fill(code) + PYTHON_LOOP
    elif name == "phpredis":
        command, code = ["php", "client.php"], target.fill(f"<?php\n{code}{PHP_LOOP}")
    else:
        command, code = ["node", "client.mjs"], target.fill(code) + NODE_LOOP
        (directory / "node_modules").symlink_to(os.environ["NODE_MODULES"])
    (directory / command[1]).write_text(code)

    with subprocess.Popen(command, cwd=directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def read(limit_s: float) -> Any:
            assert process.stdout and select.select([process.stdout], [], [], limit_s)[0], f"{name} hangs"
            return json.loads(process.stdout.readline())

        def evaluate(expression: str) -> Any:
            print(expression, file=process.stdin, flush=True)
            return read(CALL_LIMIT_S)

        try:
            read(LIMIT_S)
            yield evaluate
        finally:
            process.kill()


@contextmanager
def dialer(name: str, target: Target, directory: Path) -> Iterator[Callable[[str], bool]]:
    with client(name, target, directory) as evaluate:

        def call(number: str) -> bool:
            result = evaluate(f"mayCall('{number}')")
            assert isinstance(result, bool), result
            return result

        yield call
