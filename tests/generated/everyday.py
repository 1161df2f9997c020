"""The everyday operations with a generated Python client. Prints the outcome of each."""

import sys
from datetime import UTC, date, datetime
from pathlib import Path

import openapi_client as api

NUMBER = "(201) 555-0150"
url, key_file, ca_file = sys.argv[1:]
client = api.ApiClient(api.Configuration(host=url, access_token=Path(key_file).read_text().strip(), ssl_ca_cert=ca_file))


def gate():
    try:
        return api.GateApi(client).pass_gate_with_http_info(NUMBER, purpose="marketing", technology="ai_voice").status_code
    except api.ApiException as error:
        return error.status


print(api.CheckApi(client).check(api.Check(phone_number="(201) 555-0100")).verdict, gate())
consent = api.NewExemption(phone_number=NUMBER, ground="consent", since=date(2026, 12, 1), granted_by="form")
print(api.ExemptionApi(client).grant_exemption(consent).ground, gate())
api.SuppressionApi(client).add_suppression(api.NewSuppression(phone_number=NUMBER, reason="asked", added_by="agent"))
print(api.CheckApi(client).check_by_path(NUMBER).verdict)
print(api.AuditApi(client).report_calls(api.MadeCalls(calls=[api.MadeCall(phone_number=NUMBER, called_at=datetime.now(UTC))])).recorded)
