"""The requests and results that the OpenAPI document does not describe."""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal, NotRequired, TypedDict


class Consent(TypedDict):
    """A person's consent to be called."""

    phone_number: str
    basis: Literal["consent", "express_consent"]
    """`consent` is written. Only that allows automated marketing calls, or overrides a listing."""
    since: str
    """The day on which it was given, as YYYY-MM-DD."""
    granted_by: str
    """The person or system that records it."""
    proof: NotRequired[str]
    """Where the signed form or the recording is stored."""
    proof_sha256: NotRequired[str]
    consent_request: NotRequired[str]
    """The request for consent, as it was presented."""
    consumer_name: NotRequired[str]
    purpose: NotRequired[str]
    brand: NotRequired[str]
    """The only brand that it applies to."""
    source: NotRequired[str]
    notes: NotRequired[str]
    expires_at: NotRequired[str]


@dataclass(frozen=True)
class GateDecision:
    """The gate's decision, which is true only if it allows the call."""

    allowed: bool
    verdict: str | None = None
    """`CLEAR`, `LISTED` or `UNKNOWN`; None for an invalid number."""
    cause: str | None = None
    """Why the call is denied, such as `consumer_opt_out`, `no_consent` or `outside_hours`."""
    state: str | None = None
    """For a denial, the state whose rule applies, or the called party's, such as `US-FL`."""
    next_allowed: datetime | None = None
    """When to ask again, if only calling hours or an attempt limit deny the call."""
    warnings: tuple[str, ...] = ()
    """The policies in `report` mode that would have denied the call."""

    def __bool__(self) -> bool:
        return self.allowed
