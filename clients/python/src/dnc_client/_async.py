import asyncio
import os
from collections.abc import AsyncGenerator, Sequence
from typing import Self, TypeVar, Unpack

import httpx

from . import _calls, _events
from ._errors import DncError, response_error
from ._retry import FAILURES, Attempts, Policy, Routers, Timeouts
from ._types import Consent, GateDecision
from .models import (
    AddedSuppression,
    Answer,
    BulkAnswer,
    BulkCheck,
    Check,
    Exemption,
    MadeCalls,
    NewSuppression,
    RecordedCalls,
    ReleaseAttemptResponse,
    ScrubLeadsParametersQuery,
    SubscribeEventsParametersQuery,
)

T = TypeVar("T")


class AsyncClient:
    """A client for asyncio, which the tasks of one event loop can share. Each method raises DncError unless a router returns a valid response."""

    def __init__(
        self,
        routers: str | Sequence[str],
        *,
        api_key: str | None = None,
        tenant: str | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        timeouts: Timeouts | None = None,
    ) -> None:
        self._routers = Routers(routers)
        self._timeouts = timeouts or Timeouts()
        self._http = httpx.AsyncClient(**_calls.http_settings(api_key, tenant, ca_file))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Closes all connections."""
        await self._http.aclose()

    async def check(self, **request: Unpack[Check]) -> Answer:
        """Checks one number. Call it only if `may_call` is true."""
        return await self._send(_calls.check(request, self._timeouts))

    async def check_bulk(self, **request: Unpack[BulkCheck]) -> BulkAnswer:
        """Checks up to 1,000 numbers. `results` is in request order."""
        return await self._send(_calls.check_bulk(request, self._timeouts))

    async def gate(self, **request: Unpack[Check]) -> bool:
        """Returns whether the gate allows the call."""
        return bool(await self.gate_decision(**request))

    async def gate_decision(self, **request: Unpack[Check]) -> GateDecision:
        """Like `gate`, but also returns why."""
        return await self._send(_calls.gate(request, self._timeouts))

    async def not_dialed(self, *, phone_number: str, call_id: str) -> ReleaseAttemptResponse:
        """Reports that a call that the gate allowed was not dialed, so that it does not count as an attempt."""
        return await self._send(_calls.not_dialed(phone_number, call_id, self._timeouts))

    async def record_consent(self, **consent: Unpack[Consent]) -> Exemption:
        """Records a consent, which needs `consent:write`. It never overrides an opt-out."""
        return await self._send(_calls.record_consent(consent, self._timeouts))

    async def opt_out(self, *, idempotency_key: str | None = None, **request: Unpack[NewSuppression]) -> AddedSuppression:
        """Records an opt-out. After a retryable error, call again with the error's `idempotency_key`."""
        key = _calls.idempotency_key(idempotency_key, request)
        try:
            return await self._send(_calls.opt_out(request, key, self._timeouts))
        except DncError as error:
            error.idempotency_key = key
            raise

    async def report_calls(self, **request: Unpack[MadeCalls]) -> RecordedCalls:
        """Reports up to 10,000 calls that were made, for the compliance report. A retry counts no call twice."""
        return await self._send(_calls.report_calls(request, self._timeouts))

    async def scrub(self, file: bytes, **options: Unpack[ScrubLeadsParametersQuery]) -> bytes:
        """Scrubs the content of a lead file. Returns a zip with the clean rows, the blocked rows and a receipt."""
        return await self._send(_calls.scrub(file, options, self._timeouts))

    async def subscribe(self, **parameters: Unpack[SubscribeEventsParametersQuery]) -> AsyncGenerator[_events.Event, None]:
        """Yields events at least once each. When a stream ends, it resumes on any router."""
        subscription = _events.Subscription(parameters)
        while True:
            attempts = Attempts(self._routers, Policy(self._timeouts.failover, self._timeouts.reconnect))
            for attempt in attempts:
                await asyncio.sleep(attempt.pause)
                query = subscription.connect()
                try:
                    await self._http.get(attempt.router + _calls.PROBE, timeout=attempt.timeout)
                    async with self._http.stream("GET", attempt.router + _events.PATH, params=query, timeout=self._timeouts.stream_idle) as response:
                        if response.status_code != 200:
                            raise response_error(response, await response.aread())
                        async for chunk in response.aiter_bytes():
                            for event in subscription.feed(chunk):
                                yield event
                    raise subscription.ended()
                except FAILURES as error:
                    attempts.failed(attempt, error)
                if subscription.has_events:
                    break
            else:
                raise attempts.error
            await asyncio.sleep(subscription.reconnect_pause())

    async def _send(self, call: _calls.Call[T]) -> T:
        attempts = Attempts(self._routers, call.policy)
        result: T | None = None
        for attempt in attempts:
            await asyncio.sleep(attempt.pause)
            try:
                async with asyncio.timeout(attempt.timeout) as timeout:
                    if call.is_slow:
                        await self._http.get(attempt.router + _calls.PROBE)
                        timeout.reschedule(asyncio.get_running_loop().time() + attempts.time_left())
                    response = await self._http.request(call.method, attempt.router + call.path, **call.arguments)
                result = call.read(response, response.content)
                if call.is_final(result):
                    return result
                self._routers.demote(attempt.router)
            except FAILURES as error:
                attempts.failed(attempt, error)
        if result is None:
            raise attempts.error
        return result
