"""One blocking interface to all three clients, so that every test runs against each. It is that of `dnc_client.Client`."""

import asyncio
import itertools
import json
import os
import subprocess
import threading
from concurrent.futures import Future
from datetime import datetime

import dnc_client
from dnc_client import DncError, Timeouts, WebhookVerificationError
from harness import LIMIT_S


class Sync:
    verify_webhook = staticmethod(dnc_client.verify_webhook)

    def open(self, routers, timeouts, **options):
        return dnc_client.Client(routers, timeouts=Timeouts(**timeouts), **options)

    def stop(self):
        pass


class Proxy:
    """Passes each method to `call`."""

    def __init__(self, call):
        self._call = call

    def __getattr__(self, method):
        return lambda **request: self._call(method, request)


async def next_event(events):
    """The loop only finalizes generators that were started in it."""
    return await anext(events)


class Async:
    verify_webhook = staticmethod(dnc_client.verify_webhook)

    def __init__(self):
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def run(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(LIMIT_S)

    def open(self, routers, timeouts, **options):
        client = dnc_client.AsyncClient(routers, timeouts=Timeouts(**timeouts), **options)

        def call(method, request):
            result = getattr(client, "aclose" if method == "close" else method)(**request)
            return iter(lambda: self.run(next_event(result)), None) if method == "subscribe" else self.run(result)

        return Proxy(call)

    def stop(self):
        self.run(self.loop.shutdown_asyncgens())
        self.loop.call_soon_threadsafe(self.loop.stop)


def camel_case(name):
    first, *rest = name.split("_")
    return first + "".join(word.title() for word in rest)


class Node:
    def __init__(self):
        self.process = subprocess.Popen(["node", os.environ["NODE_DRIVER"]], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.ids = itertools.count()
        self.pending = {}
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in open(self.process.stdout.fileno(), closefd=False):
            outcome = json.loads(line)
            self.pending.pop(outcome["id"]).set_result(outcome)

    def call(self, client, method, request):
        call = {"id": next(self.ids), "client": client, "method": method, "request": request}
        future = self.pending[call["id"]] = Future()
        self.process.stdin.write(json.dumps(call, default=bytes.hex).encode() + b"\n")
        outcome = future.result(LIMIT_S)
        assert "bug" not in outcome, outcome["bug"]
        if "unverified" in outcome:
            raise WebhookVerificationError(outcome["unverified"])
        if fields := outcome.get("error"):
            error = DncError(fields["message"])
            for name in ("retryable", "status", "code", "idempotency_key"):
                setattr(error, name, fields.get(camel_case(name)))
            raise error
        result = outcome.get("result")
        if method == "subscribe":
            return iter(lambda: self.call(client, "next", {"stream": result}), None)
        if method == "gate_decision":
            next_allowed = result.get("next_allowed") and datetime.fromisoformat(result["next_allowed"])
            return dnc_client.GateDecision(**result | {"warnings": tuple(result["warnings"]), "next_allowed": next_allowed})
        return bytes.fromhex(result) if method == "scrub" else result

    def open(self, routers, timeouts, **options):
        client = next(self.ids)
        options = {camel_case(name): str(value) for name, value in options.items() if value is not None}
        timeouts = {f"{camel_case(name)}Ms": seconds * 1000 for name, seconds in timeouts.items()}
        self.call(client, "open", {"routers": routers, "timeouts": timeouts, **options})
        return Proxy(lambda method, request: self.call(client, method, request))

    def verify_webhook(self, secret, body, headers):
        return self.call(None, "verify_webhook", {"secret": secret, "body": body, "headers": headers})

    def stop(self):
        """Fails if a closed client keeps the process alive."""
        self.process.stdin.close()
        try:
            assert self.process.wait(LIMIT_S) == 0
        finally:
            self.process.kill()
