"""A voice agent that records consent, uses the gate before it dials, records an opt-out during the call, and reports the call.

Opt-outs and reports are files in an outbox directory until dnc acknowledges them, so an outage or a crash does not lose them.

To try it without a phone platform: python voice_agent.py URL KEY_FILE CA_FILE NUMBER
"""

import asyncio
import json
import logging
import os
import re
import sys
import time
import uuid
from collections.abc import Awaitable, Callable, Mapping
from datetime import UTC, date, datetime
from pathlib import Path

from dnc_client import AsyncClient, DncError
from dnc_client.models import Check, MadeCall, NewSuppression

log = logging.getLogger(__name__)

OptOut = Callable[[str], Awaitable[None]]
"""The model's tool for "stop calling me". It takes the consumer's words, and returns once the opt-out is on disk."""
Talk = Callable[[str, OptOut], Awaitable[str]]
"""Your platform: dials exactly the given number, holds the conversation, and returns the disposition."""

# dnc accepts a reason of up to 1,024 bytes, and a character has up to 4.
MAX_REASON_CHARACTERS = 200


class VoiceAgent:
    def __init__(self, dnc: AsyncClient, outbox: Path) -> None:
        self._dnc, self._outbox = dnc, outbox
        self._deliveries: set[asyncio.Task[None]] = set()
        outbox.mkdir(mode=0o700, parents=True, exist_ok=True)

    async def record_consent(self, number: str, signed_on: date, proof: str) -> None:
        """Records the written consent that an AI sales call needs. `proof` says where the signed form is stored."""
        await self._dnc.record_consent(phone_number=number, basis="consent", since=signed_on.isoformat(), proof=proof, granted_by="voice-agent")

    async def call(self, number: str, talk: Talk) -> bool:
        """Calls a number in E.164 format if that is allowed, and returns whether it did."""
        # With one format, the platform cannot read the number differently than dnc does.
        if not re.fullmatch(r"\+[1-9][0-9]{6,14}", number):
            raise ValueError("the number must be in E.164 format, such as +12015550123")
        call_id = str(uuid.uuid4())
        if not await self._may_call({"phone_number": number, "call_id": call_id, "purpose": "marketing", "technology": "ai_voice"}):
            return False

        async def opt_out(words: str) -> None:
            request: NewSuppression = {
                "phone_number": number,
                "reason": "asked on a call: " + " ".join(words.split())[:MAX_REASON_CHARACTERS],
                "added_by": "voice-agent",
                "requested_at": datetime.now(UTC).isoformat(),
                # The idempotency key is stored too, so that every retry has the same one.
                "request_id": str(uuid.uuid4()),
            }
            # The conversation does not wait for dnc.
            delivery = asyncio.create_task(self._deliver(self._store(f"{number}.{uuid.uuid4()}.opt-out", request)))
            self._deliveries.add(delivery)
            delivery.add_done_callback(self._deliveries.discard)

        report: MadeCall = {
            "phone_number": number,
            "call_id": call_id,
            "called_at": datetime.now(UTC).isoformat(),
            "purpose": "marketing",
            "technology": "ai_voice",
            "disposition": "failed",
        }
        started = time.monotonic()
        try:
            report["disposition"] = await talk(number, opt_out)
        finally:
            report["duration_s"] = round(time.monotonic() - started)
            path = self._store(f"{call_id}.call", report)
            await asyncio.gather(self._deliver(path), *self._deliveries)
        return True

    async def flush(self) -> None:
        """Sends what is left in the outbox. Call it at startup and every minute."""
        for path in [*self._outbox.glob("*.opt-out"), *self._outbox.glob("*.call")]:
            await self._deliver(path)

    async def _may_call(self, request: Check) -> bool:
        if any(self._outbox.glob(f"{request['phone_number']}.*.opt-out")):
            return False
        try:
            decision = await self._dnc.gate_decision(**request)
        except DncError as error:
            log.warning("not calling, because the gate failed: %s", error.code or "no valid response")
            return False
        # A policy in `report` mode only warns, but the call could still be unlawful.
        if decision.allowed and decision.warnings:
            log.warning("calling despite: %s", ", ".join(decision.warnings))
        if not decision.allowed:
            log.info("not calling: %s; next allowed: %s", decision.cause, decision.next_allowed or "unknown")
        return decision.allowed

    def _store(self, name: str, request: Mapping[str, object]) -> Path:
        partial = self._outbox / f"{name}.partial"
        with partial.open("w") as file:
            json.dump(request, file)
            file.flush()
            os.fsync(file.fileno())
        path = partial.replace(self._outbox / name)
        directory = os.open(self._outbox, os.O_RDONLY)
        try:
            os.fsync(directory)
        finally:
            os.close(directory)
        return path

    async def _deliver(self, path: Path) -> None:
        try:
            request = json.loads(path.read_text())
            if path.suffix == ".opt-out":
                await self._dnc.opt_out(**request)
            else:
                await self._dnc.report_calls(calls=[request])
            path.unlink()
        except FileNotFoundError:
            pass  # Another task delivered it.
        except DncError as error:
            # Alert on this. A rejected request also stays, and is sent once the key or the file is fixed.
            log.error("a %s file stays in the outbox: %s", path.suffix, error.code or "no valid response")


async def main(url: str, key_file: str, ca_file: str, number: str) -> None:
    async def talk(number: str, opt_out: OptOut) -> str:
        # Dial `number` with your platform, and give the model `opt_out` as a tool.
        return "answered"

    async with AsyncClient(url, api_key=Path(key_file).read_text(), ca_file=ca_file) as dnc:
        agent = VoiceAgent(dnc, outbox=Path("outbox"))
        await agent.flush()
        try:
            await agent.record_consent(number, signed_on=date.today(), proof="https://crm.example/forms/81")
        except DncError as error:
            # For example, the person has opted out. The gate decides either way.
            log.warning("the consent was not recorded: %s", error.code or "no valid response")
        print("called" if await agent.call(number, talk) else "not called")


if __name__ == "__main__":
    logging.basicConfig(format="%(message)s")
    log.setLevel(logging.INFO)
    asyncio.run(main(*sys.argv[1:]))
