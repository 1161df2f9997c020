"""Client for dnc, a self-hosted Do Not Call service. The request and response types are in `dnc_client.models`."""

from standardwebhooks import WebhookVerificationError

from ._async import AsyncClient
from ._errors import DncError
from ._events import Event, verify_webhook
from ._retry import Timeouts
from ._sync import Client
from ._types import Consent, GateDecision

__all__ = ["AsyncClient", "Client", "Consent", "DncError", "Event", "GateDecision", "Timeouts", "WebhookVerificationError", "verify_webhook"]
