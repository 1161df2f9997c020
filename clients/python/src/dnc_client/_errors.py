import json
from typing import Any, cast

import httpx

from .models import Problem


class DncError(Exception):
    """A request failed. After any error, do not call the number."""

    def __init__(self, message: str, *, retryable: bool = True, status: int | None = None, problem: Problem | None = None) -> None:
        super().__init__(message)
        self.retryable = retryable
        """Whether the same request may succeed later."""
        self.status = status
        """The HTTP status, if a router rejected the request."""
        self.problem = problem
        """The router's error document."""
        self.code = problem["code"] if problem else None
        """The stable error code, such as `not-authenticated`."""
        self.retry_after = 0.0
        """The delay that the router requested, in seconds."""
        self.idempotency_key: str | None = None
        """The key of a failed opt-out. Retry with it, because the opt-out may have been recorded."""


def parse_object(body: bytes) -> dict[str, Any]:
    """Returns an empty object for anything but a JSON object."""
    try:
        value = json.loads(body)
    except (ValueError, RecursionError):
        return {}
    return value if isinstance(value, dict) else {}


def response_error(response: httpx.Response, body: bytes) -> DncError:
    """The error for a response that is not the expected one."""
    status = response.status_code
    if status < 400:
        return DncError(f"malformed response with status {status}")
    document = parse_object(body)
    problem = cast(Problem, document) if "code" in document and "detail" in document else None
    message = f"{status} {problem['code']}: {problem['detail']}" if problem else f"status {status}"
    error = DncError(message, retryable=status in (408, 429) or status >= 500, status=status, problem=problem)
    for header, unit in (("retry-after", 1.0), ("retry-after-ms", 0.001)):
        if (value := response.headers.get(header, "")).isdecimal():
            error.retry_after = float(value) * unit
    return error
