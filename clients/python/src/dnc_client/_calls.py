"""The request of each operation, and the validation of its response."""

import os
import ssl
import uuid
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Generic, TypeVar
from urllib.parse import quote

import httpx

from ._errors import parse_object, response_error
from ._retry import Policy, Timeouts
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
)

T = TypeVar("T")

API = "/api/v1/dnc"
PROBE = "/healthz"
SECONDS_PER_NUMBER = 0.0001
SCRUB_ROUNDS = 3
ZIP_TRAILER = b"PK\x05\x06"


@dataclass(frozen=True)
class Call(Generic[T]):
    method: str
    path: str
    arguments: dict[str, Any]
    """Arguments for httpx."""
    policy: Policy
    read: Callable[[httpx.Response, bytes], T]
    """Returns the result of a valid response, and raises DncError for any other."""
    is_final: Callable[[T], bool] = field(default=lambda _: True)
    """False if another router may have a better result."""
    is_slow: bool = False
    """A slow request gets all the remaining time, once the router has responded to a probe."""


def http_settings(api_key: str | None, tenant: str | None, ca_file: str | os.PathLike[str] | None) -> dict[str, Any]:
    headers = {}
    if api_key is not None:
        key = api_key.strip()
        # httpx would quote an invalid header, and so the key, in its error.
        if not (key and key.isascii() and key.isprintable()):
            raise ValueError("api_key must be one line of ASCII text")
        headers["authorization"] = f"Bearer {key}"
    if tenant is not None:
        headers["x-dnc-tenant"] = tenant
    return {
        "headers": headers,
        "verify": ssl.create_default_context(cafile=ca_file),
        # Waiting for a free connection would count as a failure of the router.
        "limits": httpx.Limits(max_connections=None, max_keepalive_connections=100, keepalive_expiry=60),
        "timeout": None,
        "trust_env": False,
    }


def query(parameters: Mapping[str, object]) -> dict[str, Any]:
    return {name: value for name, value in parameters.items() if value is not None}


def _is_answer(value: object) -> bool:
    if not isinstance(value, dict):
        return False
    if value.get("may_call") is True:
        return value.get("verdict") == "CLEAR" and value.get("on_dnc_list") is False
    return value.get("may_call") is False and value.get("on_dnc_list") is True


def _is_available(answer: Answer) -> bool:
    return answer.get("unknown_cause") != "unavailable"


def _json_reader(status: int, is_valid: Callable[[dict[str, Any]], bool]) -> Callable[[httpx.Response, bytes], Any]:
    def read(response: httpx.Response, body: bytes) -> Any:
        if response.status_code == status and is_valid(document := parse_object(body)):
            return document
        raise response_error(response, body)

    return read


def check(request: Check, timeouts: Timeouts) -> Call[Answer]:
    return Call("POST", f"{API}/check", {"json": request}, Policy(timeouts.failover, timeouts.check), _json_reader(200, _is_answer), _is_available)


def check_bulk(request: BulkCheck, timeouts: Timeouts) -> Call[BulkAnswer]:
    count = len(request["phone_numbers"])

    def is_valid(document: dict[str, Any]) -> bool:
        results = document.get("results")
        return isinstance(results, list) and len(results) == count and all(map(_is_answer, results))

    def is_final(answer: BulkAnswer) -> bool:
        return all(map(_is_available, answer["results"]))

    policy = Policy(timeouts.failover + count * SECONDS_PER_NUMBER, timeouts.check)
    return Call("POST", f"{API}/check/bulk", {"json": request}, policy, _json_reader(200, is_valid), is_final)


def _parse_time(text: object) -> datetime | None:
    try:
        return datetime.fromisoformat(text) if isinstance(text, str) else None
    except ValueError:
        return None


def gate(request: Check, timeouts: Timeouts) -> Call[GateDecision]:
    def read(response: httpx.Response, body: bytes) -> GateDecision:
        verdict = response.headers.get("dnc-verdict")
        warnings = tuple(filter(None, response.headers.get("dnc-warnings", "").split(",")))
        # The header distinguishes the gate from a proxy or another service that returns 204.
        if response.status_code == 204 and verdict is not None:
            return GateDecision(True, verdict, warnings=warnings)
        error = response_error(response, body)
        if error.code != "call-stopped":
            raise error
        # Routers before release 0.5 send no parameters.
        found = parse_object(body).get("params")
        params = found if isinstance(found, dict) else {}
        next_allowed = _parse_time(params.get("next_allowed"))
        return GateDecision(False, params.get("verdict", verdict), params.get("cause"), params.get("state"), next_allowed, warnings)

    path = f"{API}/gate/{quote(request['phone_number'], safe='')}"
    return Call("GET", path, {"params": query({**request, "phone_number": None})}, Policy(timeouts.failover, timeouts.check), read)


def _write(path: str, body: Mapping[str, object], key: str, timeouts: Timeouts, read: Callable[[httpx.Response, bytes], T]) -> Call[T]:
    return Call("POST", API + path, {"json": body, "headers": {"idempotency-key": key}}, Policy(timeouts.failover, timeouts.opt_out), read)


def record_consent(consent: Consent, timeouts: Timeouts) -> Call[Exemption]:
    if consent.get("basis") not in ("consent", "express_consent") or "ground" in consent:
        raise ValueError("give basis, as consent (written) or express_consent, and no ground")
    # Routers before release 0.5 know only the name `ground`.
    body = {"ground" if name == "basis" else name: value for name, value in consent.items()}
    read = _json_reader(201, lambda document: isinstance(document.get("exemption_id"), str))
    return _write("/exemptions", body, str(uuid.uuid4()), timeouts, read)


def not_dialed(phone_number: str, call_id: str, timeouts: Timeouts) -> Call[ReleaseAttemptResponse]:
    read = _json_reader(200, lambda document: isinstance(document.get("released"), bool))
    return _write("/calls/not-dialed", {"phone_number": phone_number, "call_id": call_id}, str(uuid.uuid4()), timeouts, read)


def idempotency_key(given: str | None, request: NewSuppression) -> str:
    return given or request.get("request_id") or str(uuid.uuid4())


def opt_out(request: NewSuppression, key: str, timeouts: Timeouts) -> Call[AddedSuppression]:
    body = {name: value for name, value in request.items() if name != "request_id"}
    read = _json_reader(201, lambda document: isinstance(document.get("suppression_id"), str))
    return _write("/suppression", body, key, timeouts, read)


def report_calls(request: MadeCalls, timeouts: Timeouts) -> Call[RecordedCalls]:
    read = _json_reader(200, lambda document: document.get("recorded") == len(request["calls"]))
    return Call("POST", f"{API}/calls", {"json": request}, Policy(timeouts.failover, timeouts.opt_out), read, is_slow=True)


def scrub(file: bytes, options: ScrubLeadsParametersQuery, timeouts: Timeouts) -> Call[bytes]:
    def read(response: httpx.Response, body: bytes) -> bytes:
        # A zip without a comment ends with a 22-byte trailer, which a truncated one lacks.
        if response.status_code == 200 and body[-22:-18] == ZIP_TRAILER:
            return body
        raise response_error(response, body)

    if options.get("dry_run"):
        raise ValueError("this client does not support dry_run; use `dnc scrub --dry-run`")
    arguments = {"content": file, "params": query(options), "headers": {"content-type": "application/octet-stream"}}
    return Call("POST", f"{API}/scrub", arguments, Policy(timeouts.failover, timeouts.scrub, SCRUB_ROUNDS), read, is_slow=True)
