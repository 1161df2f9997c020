"""What the OpenAPI document cannot say: texts of its own formats are made here, and requests that it
allows and that are rightly refused are not made."""

import os
import re
from datetime import date, datetime, timedelta, timezone
from typing import Any

import jsonschema_rs
import schemathesis
from hypothesis import strategies as st
from schemathesis.core.failures import AcceptedNegativeData
from schemathesis.openapi.checks import UseAfterFree

# The shortest limit that counts bytes of UTF-8, where the document can only count characters.
BYTES = 128

# A pattern for each type of rule.
RULES = {"area_code": "201", "exchange": "555", "prefix": "201555", "regex": r"^\+1201555[0-9]{4}$"}

# What can be in a tenant's terms: registries that exist (tools/schemathesis.sh makes them).
REGISTRIES = ("federal", "partners")

# Shards of the cluster, at least.
SHARDS = 4

# An exemption that there may have been.
EXEMPTION = "019aa5f0-7c3e-7b1a-9d52-3f6e8c1b2a40"

FINDING = "20261221-0123456789abcdef"

# Of these a search takes one, and a time goes with some of them.
SEARCHED = ("number", "prefix", "reason", "added_by", "not_verified_since", "removed")
# Of these one is explained.
EXPLAINED = ("phone_number", "shard", "node")
TIMED = ("reason", "added_by", "removed")

MAPPING = {
    "layout": {"delimited": {"delimiter": "|", "quoted": False}},
    "columns": {"number": {"whole": {"column": 1}}, "country": None, "time": None, "action": None},
}

ADDRESS = {"state": "TX", "zip": "75201", "time_zone": "America/Chicago"}

# Where backups go.
PLACE = f"file://{os.environ.get('BACKUPS', '/nowhere')}"

FORMATS = {
    # What is given ends ahead, and happened before; the document cannot say when now is.
    "date-time": st.integers(1, 9_999).map(
        lambda days: (datetime.now(timezone.utc) + timedelta(days=days)).strftime("%Y-%m-%dT%H:%M:%SZ")
    ),
    "date": st.integers(1, 300).map(lambda days: str(date.today() - timedelta(days=days))),
    "time-or-day": st.sampled_from(["2026-12-21", "2026-12-21T14:30:00-05:00", "2031-01-01T00:00:00.5Z"]),
    # Only the server makes them, each for one search.
    "cursor": st.just(""),
    "phone-number": st.from_regex(r"(\+?1)?[2-9][0-8][0-9][2-9][2-9][0-9]{5}|\(201\) 555-01[0-9]{2}|\+4420[0-9]{8}", fullmatch=True),
    "mapping": st.just(""),
    "cron": st.sampled_from(["0 3 * * *", "*/15 * * * 1-5", "0 0 29 2 *"]),
    "time-zone": st.sampled_from(["America/New_York", "Asia/Singapore", "UTC"]),
    # Nobody listens there.
    "list-url": st.sampled_from(["http://127.0.0.1:9/lists/", "file:///nowhere/lists"]),
    "lookup-url": st.just("http://127.0.0.1:9/lookup/{number}"),
    "provider-key": st.just("key"),
    "name-pattern": st.sampled_from(["tx_{date}.zip", "{area}-{date:%B%Y}*"]),
    "areas": st.sampled_from(["all", "201,+44"]),
    # tools/schemathesis.sh makes it.
    "backup-place": st.just(PLACE),
    "rule": st.sampled_from(list(RULES.values())),
}
for name, strategy in FORMATS.items():
    schemathesis.openapi.format(name, strategy)

# Lists are no JSON that a schema could describe.
ENTRY = (
    b'{"suppression_id":"%032x","phone_number":"+12015550177","registry":"internal","scope":"tenant",'
    b'"origin":"consumer","reason":"","source":"","added_by":"","added_at":"2026-01-02T03:04:05Z",'
    b'"consumer_name":"","notes":"","expires_at":null,"last_verified_at":"2026-01-02T03:04:05Z","metadata":{}}\n'
)
schemathesis.openapi.media_type("application/octet-stream", st.just(b"phone_number\n2015550100\n"))
schemathesis.openapi.media_type("application/x-ndjson", st.integers(1, 99).map(lambda id: ENTRY % id))
schemathesis.openapi.media_type("text/csv", st.just(b""))


# === requests that are not made ===


def texts(value):
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict):
        for inner in value.values():
            yield from texts(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from texts(inner)


def is_positive(case):
    return case.meta is None or case.meta.generation.mode.is_positive


def breaks_nothing(case):
    """What was broken in it was mended again by the hooks below, or could not be sent."""
    return not is_positive(case) and all(part.mode.is_positive for part in case.meta.components.values())


def longer_than_it_looks(case):
    parts = (case.body, case.query)
    long = (text for part in parts for text in texts(part) if not text.isascii())
    return any(len(text.encode(errors="surrogatepass")) > BYTES for text in long)


def is_told_of_bad_items(case):
    """With `partial`, a bad item is no bad request."""
    return not is_positive(case) and isinstance(case.body, dict) and case.body.get("partial") is True


def leaves_it_out(case):
    """An empty parameter is as one that is left out, and so is an empty date of an erasure, a refusal or an answer."""
    days = [case.body.get(day) for day in ("first_day", "last_day")] if isinstance(case.body, dict) else []
    items = case.body.get("items") if isinstance(case.body, dict) else None
    optional = "since" if case.operation.path.endswith("/dnc/reassigned") else "date"
    days += [item.get(optional) for item in items if isinstance(item, dict)] if isinstance(items, list) else []
    return not is_positive(case) and ("" in days or isinstance(case.query, dict) and "" in case.query.values())


def has_a_header_too_many(case):
    """Which a server has to ignore."""
    return not is_positive(case) and any("unknown-property" in name.lower() for name in case.headers or {})


def ends_the_cluster(case):
    """A meta voter that is removed ends, and here all of them are one process."""
    voter = str((case.path_parameters or {}).get("id"))
    return case.operation.path.endswith("/voters/{id}/remove") and voter in ("1", "2", "3")


@schemathesis.hook
def filter_case(ctx, case):
    refused = (breaks_nothing, longer_than_it_looks, is_told_of_bad_items, leaves_it_out, has_a_header_too_many)
    return not ends_the_cluster(case) and not any(is_so(case) for is_so in refused)


# Rules that the schema does not express, by reason and field (None: any field).
REJECTIONS: dict[str, tuple[str, ...] | None] = {
    "invalid_header": ("headers",),
    "conflicting_fields": ("until", "policy_warnings", "global"),
    "missing_alternative": ("event_ids", "name"),
    "date_in_future": ("since", "calls"),
    "empty_patch": ("policies",),
    "event_not_found": ("event_ids",),
    "invalid_name": ("name",),
    "placeholder_name": ("brand", "scope"),
    "invalid_area": None,
    "not_for_registry_type": None,
    "column_missing": None,
}


def is_correct_rejection(status: int, problem: dict[str, Any]) -> bool:
    params = problem["params"]
    if status == 422:
        return bool(problem["reason"] == "request_id_reused")
    if problem["reason"] == "invalid_items":
        return params["cause"] in ("placeholder_name", "date_in_future")
    if problem["reason"] == "invalid_export_line":
        # The header of an empty CSV file.
        return bool(params["line"] <= 1)
    fields = REJECTIONS.get(problem["reason"], ())
    return fields is None or params.get("field") in fields


def accepts_empty_object(case: schemathesis.Case) -> bool:
    document = case.operation.schema.raw_schema
    operation = document["paths"][case.operation.path][case.operation.method.lower()]
    schema = operation["requestBody"]["content"][case.media_type]["schema"]
    return jsonschema_rs.is_valid({**schema, "components": document["components"]}, {})


@schemathesis.hook
def filter_failure(ctx, failure, case, response):
    """No server listens at the lookup URLs of this test, so a 503 is the right response to a lookup."""
    if response.status_code in (400, 422) and response.content.startswith(b"{"):
        return not is_correct_rejection(response.status_code, response.json())
    if case.body == [] and isinstance(failure, AcceptedNegativeData) and accepts_empty_object(case):
        # Every release reads [] as {}, which is how PHP encodes an empty map.
        return False
    if isinstance(failure, UseAfterFree) and case.method == "GET" and "/registries/{id}" in case.operation.path:
        # DELETE retires a registry. It stays readable, because past results refer to it.
        return False
    if isinstance(failure, UseAfterFree) and case.operation.path.endswith("/users/{name}"):
        # DELETE disables a user, who stays in the list.
        return False
    return not (response.status_code == 503 and case.operation.path.endswith("/lookup"))


# === requests that are changed, because they would rightly be refused ===


def without(fields, *names):
    return {name: value for name, value in fields.items() if name not in names}


def whole(value):
    """JSON Schema takes 7.0 for an integer; the server takes only 7."""
    if isinstance(value, float) and value.is_integer():
        return int(value)
    if isinstance(value, dict):
        return {name: whole(inner) for name, inner in value.items()}
    if isinstance(value, list):
        return [whole(inner) for inner in value]
    return value


def with_real_address(fields: dict[str, object]) -> dict[str, object]:
    """The schema cannot list all states, ZIP codes and time zones."""
    return {name: ADDRESS[name] if name in ADDRESS and value else value for name, value in fields.items()}


def named_once(fields, has_key):
    """A request is named by its header or by a field, and not by an id of a time that may lie ahead."""
    if not isinstance(fields, dict) or not isinstance(fields.get("request_id"), str):
        return fields
    digits = fields["request_id"].replace("-", "")
    is_id = re.fullmatch("([0-9a-fA-F]{32})?", digits)
    return without(fields, "request_id") if is_id and (has_key or digits[12:13] == "7") else fields


def entry(fields):
    """It ends once, and ahead, though that may be soon; the name of a brand is not as long as that of a campaign may look."""
    if isinstance(fields.get("scope"), str):
        fields = {**fields, "scope": fields["scope"][: len("brand ") + BYTES].rstrip()}
    if fields.get("open_contract"):
        fields = {**fields, "ground": "purchase"}
    if isinstance(fields.get("requested_at"), str):
        # The schema has no format for "a date or a time, in the past".
        fields = {**fields, "requested_at": "2020-03-04"}
    if "expires_at" in fields or "expires_in" in fields:
        fields = {**fields, "force": True}
    at = fields.get("expires_at")
    if at is not None and (fields.get("expires_in") is not None or datetime.fromisoformat(at) <= datetime.now(timezone.utc)):
        return without(fields, "expires_at")
    return fields


def item(fields):
    """It is named by the bulk, and its registry exists."""
    return {**entry(without(fields, "request_id")), "registry": ""}


def exemption(fields):
    """The same for an exemption, which is named as one that there may be where it is ended."""
    named = {**fields, "exemption_id": EXEMPTION} if "exemption_id" in fields else fields
    return without(entry(without(named, "request_id")), "force")


def registry(fields):
    """What fetching needs means nothing without a place to fetch from, and not every type of list is added to."""
    fields = without(fields, "sync_adds", "jurisdiction")
    if fields.get("max_age_days") and fields.get("type") not in ("federal", "state", "partner", "litigation", "internal"):
        # A line type list may be 15 days old at most.
        fields = {**fields, "max_age_days": min(fields["max_age_days"], 15)}
    if fields.get("grace_days"):
        # Only a state's list has them.
        fields = {**fields, "grace_days": min(fields["grace_days"], 90) if fields.get("type") == "state" else 0}
    if not isinstance(fields.get("url"), str) or fields.get("type") == "internal":
        fields = without(fields, "url", "lookup_url", "api_key", "schedule")
    else:
        # A stored key does not move to a new location.
        fields = {"api_key": None, **fields}
    if fields.get("type") == "internal":
        # It has no list files.
        fields = without(fields, "reading")
    if fields.get("owner"):
        fields = {**fields, "owner": "default"}
    if (fields.get("reading") or {}).get("mapping") is not None:
        fields = {**fields, "reading": {**fields["reading"], "mapping": MAPPING}}
    return fields


def at_home(areas):
    """The federal list of the United States speaks for no other country."""
    return [area for area in areas if not area.upper().startswith("CA")] or ["US"] if isinstance(areas, list) else areas


def terms(fields):
    """Their registries exist, and speak for what is named."""
    fields = without(fields, "drops")
    known = lambda areas: dict(zip(REGISTRIES, map(at_home, areas.values()))) if isinstance(areas, dict) else areas
    fields = {**fields, "holds": known(fields["holds"])} if "holds" in fields else fields
    requires = fields.get("requires") or {}
    if "registries" in requires:
        fields = {**fields, "requires": {**requires, "registries": known(requires["registries"])}}
    return fields


def settings(fields):
    """A patch needs a setting, and its names must exist. Suspending the tenant or requiring its name would fail later requests."""
    flags = {name: fields[name] for name in ("edition", "keep_held") if name in fields}
    return {**flags, "opt_outs_across_campaigns": bool(fields.get("opt_outs_across_campaigns")), "remove_brands": ["Harbor"]}


def plan(fields):
    """Only a node that is lost is replaced."""
    return fields if fields.get("lost") else without(fields, "replacement")


# Texts that the schema describes only in words.
REAL_TEXTS = {"file_modified_at": "2020-03-04T00:00:00Z", "time_zone": "America/Chicago"}


def with_real_texts(fields):
    return {name: REAL_TEXTS[name] if name in REAL_TEXTS and value else value for name, value in fields.items()}


def body(path, fields):
    fields = with_real_texts(fields)
    # Only a signed-in user may omit the name.
    if path.endswith("/reports/reviews"):
        return {**fields, "reviewed_by": "api-test", "finding_ids": [FINDING]}
    if path.endswith("/policy-document"):
        return {**fields, "content": "cG9saWN5", "stored_by": "api-test"}
    if path.endswith("/second-factor-secret"):
        return {"name": "api-test"}
    if path.endswith("/ftc") and "password" in fields:
        fields = {**fields, "password": "secret"}
    if path.endswith("/cluster/plan"):
        return plan(fields)
    if path.endswith("/registries/{id}") and (fields.get("reading") or {}).get("default_country"):
        # The country sets a federal registry's jurisdiction, which cannot change once it has a list.
        fields = {**fields, "reading": {**fields["reading"], "default_country": 1, "national_digits": 10}}
    if path.endswith(("/registries", "/registries/{id}")):
        return registry(fields)
    if path.endswith("/tenants") and "name" not in fields:
        # A change of all tenants has only what they can share.
        return {"settings": without(settings(fields.get("settings") or {}), "edition")}
    if path.endswith("/law/import"):
        # The schema cannot say which text is a law table.
        return {**without(fields, "text"), "built_in": True}
    if path.endswith(("/tenants", "/tenants/{name}")):
        return terms(fields)
    if path.endswith("/dnc/policies"):
        # Hours, places and IDs are free text in the schema.
        return without(fields, "add_hours_rules", "add_consent_rules", "add_attempt_rules", "add_closures", "remove", "defaults", "add_state_waivers", "remove_state_waivers")
    if path.endswith("/dnc/settings"):
        return settings(fields)
    if path.endswith("/rotate") and fields.get("expires_in"):
        return without(fields, "keep_expiry")
    if path.endswith("/rules"):
        return {**fields, "pattern": RULES[fields["type"]]}
    if path.endswith("/layouts/{name}"):
        # The fields that a layout needs depend on its kind.
        return {"layout": {"kind": "leads", "header_row": 1, "columns": [{"name": "Line", "field": "phone_number"}]}}
    if path.endswith(("/undo", "/history/{id}/dismiss")):
        fields = {**fields, "request": "2015550100", "called_at": "2026-12-01T15:00:00Z"} if fields.get("request") else fields
        # Only a dry run may omit the reason.
        return {**fields, "reason": "a mistake"}
    if path.endswith(("/suppression/bulk", "/preview/suppressions")):
        return {**fields, "items": [item(fields) for fields in fields["items"]]}
    if path.endswith(("/exemptions/bulk", "/exemptions/bulk-revoke", "/exemptions/refusals", "/preview/exemptions")):
        return {**without(fields, "import_id"), "items": [exemption(fields) for fields in fields["items"]]}
    if path.endswith("/dnc/reassigned"):
        dates = {"since": "2020-03-04", "answered_on": "2020-04-16"}
        return {**entry(without(fields, "import_id")), "items": [{**entry(item), **dates} for item in fields["items"]]}
    if fields.get("opted_in_at"):
        return entry({**fields, "opted_in_at": ["2020-03-04"] * len(fields["phone_numbers"])})
    if path.endswith(("/dnc/calls", "/dnc/calls/rows")):
        fields = {"calls": [], **without(fields, "import_id", "unread_rows")}
        return {**fields, "calls": [{**with_real_address(call), "called_at": datetime.now(timezone.utc).isoformat()} for call in fields["calls"]]}
    if path.endswith(("/check", "/check/bulk")):
        return with_real_address(fields)
    if path.endswith("/clock/confirm"):
        return {"date": str(date.today())}
    if path.endswith("/webhooks"):
        # Nobody listens there.
        return {"name": "api-test", "url": "http://127.0.0.1:9/events"}
    if path.endswith("/webhooks/{name}"):
        return without(fields, "url", "secret", "forward_url")
    if path.endswith("/dnc/users"):
        # A name must not contain a phone number.
        return {**fields, "name": re.sub("[0-9]", "x", fields["name"])}
    if path.endswith("/cache/warm") and "shards" in fields:
        return {**fields, "shards": [shard % SHARDS for shard in fields["shards"]]}
    return entry(fields)


def ordered(fields, first, last):
    if first in fields and last in fields and fields[first] > fields[last]:
        return {**fields, first: fields[last], last: fields[first]}
    return fields


def query(path, fields):
    fields = with_real_texts(fields)
    if fields.get("opted_in_at"):
        fields = {**without(fields, "entry_ids"), "opted_in_at": "2020-03-04"}
    if path.endswith("/usage"):
        fields = {name: str(date.today()) if name.endswith("_date") else value for name, value in fields.items()}
    if path.endswith("/suppression"):
        chosen = [name for name in SEARCHED if fields.get(name)][:1]
        timed = not chosen or chosen[0] in TIMED
        fields = without(fields, *set(SEARCHED) - set(chosen), *(() if timed else ("from", "until")))
    if path.endswith("/exemptions") and fields.get("number"):
        fields = without(fields, "prefix")
    if path.endswith("/dnc/import"):
        # How the list of this test is read, whatever its registry says.
        read_as = {"file_name": "list.csv", "covers": "201", "default_country": 1, "national_digits": 10}
        unfit = ("csv_column", "everywhere", "remove", "column", "ignore_column", "where", "header_row", "sheet")
        fields = {**without(fields, *unfit), **read_as}
    if path.endswith(("/check/{phone}", "/gate/{phone}", "/hours/{phone}")):
        fields = with_real_address(fields)
    if path.endswith("/{phone}"):
        # What names entries names no scope.
        fields = entry(without(fields, "scope") if fields.get("entry_ids") else fields)
    if path.endswith(("/audit/evidence", "/calls/upload")):
        fields = without(fields, "time_zone", "column", "set")
    if path.endswith("/cluster/backups"):
        fields = {**fields, "place": PLACE}
    if path.endswith("/cluster/why"):
        fields = dict([item for item in fields.items() if item[0] in EXPLAINED][:1]) or {"shard": 0}
    return ordered(ordered(fields, "from", "until"), "start_date", "end_date")


def on_loopback(path: str, fields: dict[str, object]) -> dict[str, object]:
    """No request, valid or not, may make the router contact the FTC or a generated host."""
    if path.endswith("/ftc") and fields.get("certify") is False:
        fields = {**fields, "certify": True}
    if path.endswith("/ftc") and isinstance(fields.get("url") or "", str):
        return {**fields, "url": "http://127.0.0.1:9/DownloadSvc.asmx"}
    if path.endswith("/cluster/alerts"):
        if isinstance(fields.get("console_url"), str) and fields["console_url"]:
            fields = {**fields, "console_url": "https://dnc.example"}
        return without(fields, "smtp_url", "webhook_url", "heartbeat_url")
    return fields


# The IDs of the cases that were invalid when they were generated.
GENERATED_INVALID: set[str] = set()


@schemathesis.hook
def map_case(ctx, case):
    has_key = any(name.lower() == "idempotency-key" for name in case.headers or {})
    asked, sent = named_once(case.query, has_key), named_once(whole(case.body), has_key)
    if is_positive(case):
        path = ctx.operation.path
        if path.endswith("/ftc") and case.method == "PUT":
            # Only a federal registry has an FTC account.
            case.path_parameters = {**case.path_parameters, "id": "federal"}
        if path.endswith("/{name}/close") and case.path_parameters["name"] == "default":
            case.path_parameters = {"name": "other"}
        asked = query(path, asked) if isinstance(asked, dict) else asked
        sent = body(path, sent) if isinstance(sent, dict) else sent
    else:
        GENERATED_INVALID.add(case.id)
    sent = on_loopback(ctx.operation.path, sent) if isinstance(sent, dict) else sent
    # What is set anew is looked at anew, and bytes are no text by any schema.
    if repr(asked) != repr(case.query):
        case.query = asked
    if repr(sent) != repr(case.body):
        case.body = sent
    return case


@schemathesis.hook
def before_add_examples(ctx, examples):
    for case in examples:
        map_case(ctx, case)


@schemathesis.hook
def before_call(ctx: schemathesis.HookContext, case: schemathesis.Case, kwargs: dict[str, Any]) -> None:
    """Values from an earlier response can make an invalid case valid. It then needs the same changes as any valid one."""
    if case.id in GENERATED_INVALID and is_positive(case):
        map_case(ctx, case)
