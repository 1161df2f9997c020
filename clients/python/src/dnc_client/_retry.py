"""The retry policy: which router is tried, for how long, and when. It does no I/O, so both clients share it."""

import math
import random
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import httpx

from ._errors import DncError

FIRST_PAUSE = 0.01
MAX_PAUSE = 2.0
MAX_DOUBLINGS = 4
FAILURES = (DncError, httpx.RequestError, TimeoutError)


@dataclass(frozen=True, kw_only=True)
class Timeouts:
    """Time limits in seconds."""

    failover: float = 0.3
    """How long a router has to respond before the next one is tried. It doubles each time that all routers have failed."""
    check: float = 1.0
    """All attempts of a check or a gate request."""
    opt_out: float = 10.0
    """All attempts of an opt-out or a call report."""
    scrub: float = 600.0
    """All attempts of a scrub."""
    stream_idle: float = 40.0
    """The silence after which a subscriber reconnects. A router sends a bookmark every 15 seconds."""
    reconnect: float = 120.0
    """How long a subscriber tries to connect before it fails."""


@dataclass(frozen=True)
class Policy:
    failover: float
    total: float
    max_rounds: float = math.inf


@dataclass(frozen=True)
class Attempt:
    router: str
    pause: float
    timeout: float


class Routers:
    """Base URLs in order of preference. A router that fails moves to the end, so later requests do not wait for it."""

    def __init__(self, urls: str | Sequence[str]) -> None:
        self.order = [url.rstrip("/") for url in ([urls] if isinstance(urls, str) else urls)]
        if not self.order or not all(url.startswith(("http://", "https://")) for url in self.order):
            raise ValueError("routers must be one or more http:// or https:// URLs")

    def demote(self, router: str) -> None:
        # The list is replaced, not changed, so threads need no lock.
        self.order = sorted(self.order, key=lambda url: url == router)


class Attempts:
    """The attempts of one request: rounds over all routers, with a pause between rounds, until the deadline."""

    def __init__(self, routers: Routers, policy: Policy) -> None:
        self.error = DncError("no router responded in time")
        self._routers = routers
        self._policy = policy
        self._deadline = time.monotonic() + policy.total
        self._retry_after = 0.0

    def time_left(self) -> float:
        return max(0.0, self._deadline - time.monotonic())

    def __iter__(self) -> Iterator[Attempt]:
        rounds, pause, backoff = 0, 0.0, FIRST_PAUSE
        while rounds < self._policy.max_rounds:
            timeout = self._policy.failover * 2 ** min(rounds, MAX_DOUBLINGS)
            for router in self._routers.order:
                left = self.time_left() - pause
                if left <= 0:
                    return
                yield Attempt(router, pause, min(timeout, left))
                pause = 0.0
            pause = max(backoff, self._retry_after) * random.uniform(1.0, 1.5)
            rounds, backoff, self._retry_after = rounds + 1, min(backoff * 2, MAX_PAUSE), 0.0

    def failed(self, attempt: Attempt, cause: Exception) -> None:
        """Records a failure, and raises it if another attempt cannot help."""
        if isinstance(cause, DncError):
            self.error = cause
        else:
            self.error = DncError(f"{attempt.router}: {type(cause).__name__}: {str(cause) or 'no response'}")
            self.error.__cause__ = cause
        if not self.error.retryable:
            raise self.error
        self._retry_after = max(self._retry_after, self.error.retry_after)
        self._routers.demote(attempt.router)
