"""Events from a stream or a webhook."""

import random
from collections.abc import Iterator, Mapping
from typing import Any, cast

from standardwebhooks import Webhook

from ._calls import API, query
from ._errors import DncError, parse_object
from .models import CloudEvent, SubscribeEventsParametersQuery

PATH = f"{API}/events"
MAX_RECONNECT_JITTER = 0.5

# Newer routers can send types and fields that are not documented here.
Event = CloudEvent


def verify_webhook(secret: str, body: bytes | str, headers: Mapping[str, str]) -> Event:
    """Returns the event in a webhook request, or raises WebhookVerificationError. `body` must be exactly as received."""
    return cast(Event, Webhook(secret).verify(body, dict(headers)))


class Subscription:
    """Parses server-sent events, and keeps the cursor from one connection to the next."""

    def __init__(self, parameters: SubscribeEventsParametersQuery) -> None:
        self._parameters = query(parameters)
        self.connect()

    def connect(self) -> dict[str, Any]:
        """Discards any partial event of the last connection, and returns the query for the next one."""
        self.has_events = False
        self._retry_after = 0.0
        self._buffer = b""
        self._data: list[bytes] = []
        self._id = ""
        return self._parameters

    def feed(self, chunk: bytes) -> Iterator[Event]:
        *lines, self._buffer = (self._buffer + chunk).split(b"\n")
        for line in lines:
            line = line.removesuffix(b"\r")
            name, _, value = line.partition(b":")
            value = value.removeprefix(b" ")
            if name == b"data":
                self._data.append(value)
            elif name == b"id":
                self._id = value.decode(errors="replace")
            elif name == b"retry" and value.isdigit():
                self._retry_after = float(value) / 1000
            elif not line and self._data:
                yield self._dispatch()

    def _dispatch(self) -> Event:
        event = parse_object(b"\n".join(self._data))
        if not isinstance(event.get("type"), str):
            # Skipping it could lose an opt-out, and a new connection would deliver it again.
            raise DncError("malformed event", retryable=False)
        if self._id:
            self._parameters["cursor"] = self._id
        if event["type"] == "dnc.stream.closing":
            self._retry_after = (event.get("data", {}).get("retry_after_ms") or 0) / 1000
        self.has_events, self._data = True, []
        return cast(Event, event)

    def ended(self) -> DncError:
        error = DncError("the router closed the event stream")
        error.retry_after = self._retry_after
        return error

    def reconnect_pause(self) -> float:
        """The jitter spreads out the subscribers of a failed router."""
        return self._retry_after + random.uniform(0, MAX_RECONNECT_JITTER)
