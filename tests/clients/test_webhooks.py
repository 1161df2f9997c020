"""Inbound webhooks get requests from the providers' SDKs, and standard libraries read the outbound ones."""

import base64
import itertools
import json
import ssl
import time
import uuid
from datetime import UTC, datetime
from functools import partial
from urllib.parse import urlencode

import bandwidth
import httpx
import pytest
from cloudevents.core.bindings.http import HTTPMessage, from_http_event
from cluster import TENANT
from harness import LIMIT_S, wait_for
from mock_router import response
from nacl.signing import SigningKey
from standardwebhooks import Webhook, WebhookVerificationError
from telnyx.lib.webhook_verification import verify_webhook_signature
from telnyx.types import InboundMessageWebhookEvent
from twilio.request_validator import HMAC_SHA256, SIGNATURE_HEADER, SIGNATURE_SETTINGS_HEADER, RequestValidator

NUMBERS = map("+1201{}".format, itertools.count(7_000_000))
BUSINESS = "+12015550199"
TWILIO_URL = f"https://dnc.example/api/v1/dnc/inbound/{TENANT}/twilio"
TWILIO_TOKEN = uuid.uuid4().hex
TELNYX_KEY = SigningKey.generate()
BANDWIDTH_LOGIN = bandwidth.Configuration(username="callbacks", password=uuid.uuid4().hex)
JSON = {"content-type": "application/json"}


def encode(data):
    return base64.b64encode(bytes(data)).decode()


def from_twilio(number, channel="", algorithm=None, **fields):
    """The SDK signs the form, but has no model of it."""
    form = {"MessageSid": f"SM{uuid.uuid4().hex}", "From": channel + number, "To": channel + BUSINESS, "SmsStatus": "received", **fields}
    signature = RequestValidator(TWILIO_TOKEN).compute_signature(TWILIO_URL, form, algorithm)
    headers = {"content-type": "application/x-www-form-urlencoded", SIGNATURE_HEADER: signature}
    if algorithm:
        headers[SIGNATURE_SETTINGS_HEADER] = f"key=shared,algorithm={algorithm}"
    return "twilio", headers, urlencode(form)


def from_telnyx(number, **fields):
    """The SDK cannot sign, so it verifies the signature instead."""
    payload = {"id": str(uuid.uuid4()), "direction": "inbound", "from": {"phone_number": number}, "to": [{"phone_number": BUSINESS}], **fields}
    event = InboundMessageWebhookEvent.model_validate({"data": {"event_type": "message.received", "payload": payload}})
    # The models keep unknown fields, so a misspelled one would otherwise pass.
    assert not event.data.payload.model_extra and not (event.data.payload.body and event.data.payload.body.model_extra)
    body, now = event.to_json(), str(int(time.time()))
    headers = JSON | {"telnyx-timestamp": now, "telnyx-signature-ed25519": encode(TELNYX_KEY.sign(f"{now}|{body}".encode()).signature)}
    verify_webhook_signature(body, headers, encode(TELNYX_KEY.verify_key))
    return "telnyx", headers, body


def from_bandwidth(number, kind="message-received", **fields):
    now = datetime.now(UTC)
    message = bandwidth.InboundCallbackMessage(
        id=uuid.uuid4().hex, owner=BUSINESS, application_id="app", time=now, segment_count=1, direction="in", to=[BUSINESS], var_from=number, **fields
    )
    callback = bandwidth.InboundCallback(time=now, type=kind, to=BUSINESS, description="Incoming message received", message=message)
    body = json.dumps(bandwidth.ApiClient().sanitize_for_serialization([callback]))
    return "bandwidth", JSON | {"authorization": BANDWIDTH_LOGIN.get_basic_auth_token()}, body


def from_bandwidth_button(number, **fields):
    return from_bandwidth(number, "suggestion-response", channel="RBM", suggestion_response=bandwidth.RbmSuggestionResponse(**fields))


MESSAGES = {
    "twilio-sms": lambda number, text: from_twilio(number, Body=text),
    "twilio-sha256": lambda number, text: from_twilio(number, algorithm=HMAC_SHA256, Body=text),
    "twilio-rcs": lambda number, text: from_twilio(number, "rcs:", Body=text),
    "twilio-whatsapp": lambda number, text: from_twilio(number, "whatsapp:", Body=text),
    "twilio-button": lambda number, text: from_twilio(number, "rcs:", Body="", ButtonPayload=text),
    "telnyx-sms": lambda number, text: from_telnyx(number, type="SMS", text=text),
    "telnyx-rcs": lambda number, text: from_telnyx(number, type="RCS", body={"text": text}),
    "telnyx-whatsapp": lambda number, text: from_telnyx(number, type="WHATSAPP", body={"type": "text", "text": {"body": text}}),
    "telnyx-button": lambda number, text: from_telnyx(number, type="RCS", body={"suggestion_response": {"text": text}}),
    "bandwidth-sms": lambda number, text: from_bandwidth(number, text=text),
    "bandwidth-rcs": lambda number, text: from_bandwidth(number, channel="RBM", content=bandwidth.MultiChannelMessageContent(text=text)),
    "bandwidth-button": lambda number, text: from_bandwidth_button(number, text=text),
    "bandwidth-postback": lambda number, text: from_bandwidth_button(number, postback_data=encode(text.encode())),
}


@pytest.fixture(scope="module")
def inbound(running_cluster):
    running_cluster.heal()
    for provider, secret, *options in [
        ("twilio", TWILIO_TOKEN, "--url", TWILIO_URL),
        ("telnyx", encode(TELNYX_KEY.verify_key)),
        ("bandwidth", f"{BANDWIDTH_LOGIN.username}:{BANDWIDTH_LOGIN.password}"),
    ]:
        (running_cluster.directory / provider).write_text(secret)
        running_cluster.admin("webhook", "add-inbound", provider, "--provider", provider, "--secret-file", provider, "--tenant", TENANT, *options)


@pytest.fixture
def api(cluster, inbound):
    """The router that `Cluster.admin` uses, which knows a new webhook first."""
    with httpx.Client(base_url=f"{cluster.routers[-1]}/api/v1/dnc", verify=ssl.create_default_context(cafile=cluster.ca), timeout=LIMIT_S) as api:
        yield api


def post(api, provider, headers, body):
    api.post(f"/inbound/{TENANT}/{provider}", headers=headers, content=body).raise_for_status()


@pytest.mark.parametrize("message", MESSAGES)
def test_a_stop_lists_the_number_and_another_reply_does_not(cluster, api, message):
    number, get = next(NUMBERS), partial(api.get, headers={"authorization": f"Bearer {cluster.key}"})
    for text, verdict in [("Yes", "CLEAR"), ("STOP", "LISTED")]:
        post(api, *MESSAGES[message](number, text))
        assert get(f"/check/{number}").json()["verdict"] == verdict
    # A message without readable text also lists the number, but waits for a review.
    assert get("/reviews").json()["reviews"] == []


@pytest.mark.parametrize("content_type", ["application/json", "application/cloudevents+json"])
def test_standard_libraries_verify_and_parse_an_outbound_webhook(cluster, api, mock, cleanup, content_type):
    receiver, number = mock(response(204)), next(NUMBERS)
    secret = cluster.admin("webhook", "add", "standard", receiver.url, "--content-type", content_type, "--tenant", TENANT)[0]["secret"]
    cleanup.callback(cluster.admin, "webhook", "remove", "standard", "--tenant", TENANT)
    post(api, *from_twilio(number, Body="STOP"))
    wait_for("the webhook is delivered", lambda: receiver.requests)
    request = receiver.requests[0]

    verified = Webhook(secret).verify(request.body, request.headers)
    with pytest.raises(WebhookVerificationError):
        Webhook(secret).verify(request.body.replace(number.encode(), BUSINESS.encode()), request.headers)
    event = from_http_event(HTTPMessage(request.headers, request.body))
    assert request.headers["content-type"] == content_type
    assert (event.get_id(), event.get_type(), event.get_subject()) == (request.headers["webhook-id"], "dnc.number.suppressed", number)
    assert event.get_data() == verified["data"]
