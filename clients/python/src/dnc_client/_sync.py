import os
import time
from collections.abc import Generator, Sequence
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


class Client:
    """A blocking client, which threads can share. Each method raises DncError unless a router returns a valid response."""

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
        self._http = httpx.Client(**_calls.http_settings(api_key, tenant, ca_file))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes all connections."""
        self._http.close()

    def check(self, **request: Unpack[Check]) -> Answer:
        """Checks one number. Call it only if `may_call` is true."""
        return self._send(_calls.check(request, self._timeouts))

    def check_bulk(self, **request: Unpack[BulkCheck]) -> BulkAnswer:
        """Checks up to 1,000 numbers. `results` is in request order."""
        return self._send(_calls.check_bulk(request, self._timeouts))

    def gate(self, **request: Unpack[Check]) -> bool:
        """Returns whether the gate allows the call."""
        return bool(self.gate_decision(**request))

    def gate_decision(self, **request: Unpack[Check]) -> GateDecision:
        """Like `gate`, but also returns why."""
        return self._send(_calls.gate(request, self._timeouts))

    def not_dialed(self, *, phone_number: str, call_id: str) -> ReleaseAttemptResponse:
        """Reports that a call that the gate allowed was not dialed, so that it does not count as an attempt."""
        return self._send(_calls.not_dialed(phone_number, call_id, self._timeouts))

    def record_consent(self, **consent: Unpack[Consent]) -> Exemption:
        """Records a consent, which needs `consent:write`. It never overrides an opt-out."""
        return self._send(_calls.record_consent(consent, self._timeouts))

    def opt_out(self, *, idempotency_key: str | None = None, **request: Unpack[NewSuppression]) -> AddedSuppression:
        """Records an opt-out. After a retryable error, call again with the error's `idempotency_key`."""
        key = _calls.idempotency_key(idempotency_key, request)
        try:
            return self._send(_calls.opt_out(request, key, self._timeouts))
        except DncError as error:
            error.idempotency_key = key
            raise

    def report_calls(self, **request: Unpack[MadeCalls]) -> RecordedCalls:
        """Reports up to 10,000 calls that were made, for the compliance report. A retry counts no call twice."""
        return self._send(_calls.report_calls(request, self._timeouts))

    def scrub(self, file: bytes, **options: Unpack[ScrubLeadsParametersQuery]) -> bytes:
        """Scrubs the content of a lead file. Returns a zip with the clean rows, the blocked rows and a receipt."""
        return self._send(_calls.scrub(file, options, self._timeouts))

    def subscribe(self, **parameters: Unpack[SubscribeEventsParametersQuery]) -> Generator[_events.Event, None, None]:
        """Yields events at least once each. When a stream ends, it resumes on any router."""
        subscription = _events.Subscription(parameters)
        while True:
            attempts = Attempts(self._routers, Policy(self._timeouts.failover, self._timeouts.reconnect))
            for attempt in attempts:
                time.sleep(attempt.pause)
                query = subscription.connect()
                try:
                    self._http.get(attempt.router + _calls.PROBE, timeout=attempt.timeout)
                    with self._http.stream("GET", attempt.router + _events.PATH, params=query, timeout=self._timeouts.stream_idle) as response:
                        if response.status_code != 200:
                            raise response_error(response, response.read())
                        for chunk in response.iter_bytes():
                            yield from subscription.feed(chunk)
                    raise subscription.ended()
                except FAILURES as error:
                    attempts.failed(attempt, error)
                if subscription.has_events:
                    break
            else:
                raise attempts.error
            time.sleep(subscription.reconnect_pause())

    def _send(self, call: _calls.Call[T]) -> T:
        attempts = Attempts(self._routers, call.policy)
        result: T | None = None
        for attempt in attempts:
            time.sleep(attempt.pause)
            try:
                timeout = attempt.timeout
                if call.is_slow:
                    self._http.get(attempt.router + _calls.PROBE, timeout=timeout)
                    timeout = attempts.time_left()
                with self._http.stream(call.method, attempt.router + call.path, timeout=timeout, **call.arguments) as response:
                    body = bytearray()
                    # The timeout of httpx applies to each read, so it does not stop a body that trickles in.
                    for chunk in response.iter_bytes():
                        if not attempts.time_left():
                            raise TimeoutError
                        body += chunk
                result = call.read(response, bytes(body))
                if call.is_final(result):
                    return result
                self._routers.demote(attempt.router)
            except FAILURES as error:
                attempts.failed(attempt, error)
        if result is None:
            raise attempts.error
        return result
