"""Each listener for dialers and switches can be turned on alone, and is then reachable."""

import re
import tomllib

import pytest
import yaml

from chart import NAMESPACE, RELEASE, config, named, of_kind, render
from observability import ROOT

SIP = {"sip": {"peers": {"main sbc": {"sources": ["192.0.2.7"], "key_file": "/etc/dnc-sip-keys/sbc.key", "clear_status": 503}}}}
SECRETS = {"sipKeysSecret": "keys", "sipTlsSecret": "certificate"}


def pod(objects):
    return named(objects, "Deployment", f"{RELEASE}-router")["spec"]["template"]["spec"]


def listeners(objects):
    settings = tomllib.loads(config(objects, "router"))
    return {key: value for key, value in settings.items() if re.fullmatch(r"(integrations|resp|sip.*)_listen", key)}


def ports(owner):
    return {(port["port"], port["protocol"]) for port in owner["ports"]}


def rule_for(objects, port):
    rules = named(objects, "NetworkPolicy", f"{RELEASE}-router")["spec"]["ingress"]
    (rule,) = [rule for rule in rules if (port, "TCP") in ports(rule)]
    return rule


def secret_of(objects, file):
    (mount,) = [one for one in pod(objects)["containers"][0]["volumeMounts"] if file.startswith(one["mountPath"] + "/")]
    return next(one for one in pod(objects)["volumes"] if one["name"] == mount["name"])["secret"]["secretName"]


@pytest.mark.parametrize("values", [{}, {"integrations": None}], ids=["new values", "--reuse-values"])
def test_all_listeners_are_off_by_default(values):
    objects = render(values)
    assert listeners(objects) == {}
    assert not {f"{RELEASE}-integrations", f"{RELEASE}-sip"} & {one["metadata"]["name"] for one in of_kind(objects, "Service")}


@pytest.mark.parametrize(
    ("value", "setting", "service", "port", "protocols"),
    [
        ("http", "integrations_listen", "integrations", 7484, ["TCP"]),
        ("resp", "resp_listen", "integrations", 6379, ["TCP"]),
        ("sip", "sip_listen", "sip", 5060, ["TCP", "UDP"]),
        ("sipTls", "sip_tls_listen", "sip", 5061, ["TCP"]),
    ],
)
def test_a_listener_gets_its_setting_its_service_and_its_network_policy(value, setting, service, port, protocols):
    objects = render({"integrations": {value: True, **SECRETS}, "router": {"config": SIP}})
    expected = {(port, protocol) for protocol in protocols}
    assert listeners(objects) == {setting: f"0.0.0.0:{port}"}
    assert ports(named(objects, "Service", f"{RELEASE}-{service}")["spec"]) == expected
    assert ports(rule_for(objects, port)) == expected


def test_sip_keeps_its_peers_and_finds_its_files():
    objects = render({"integrations": {"sipTls": True, **SECRETS}, "router": {"config": SIP}})
    sip = tomllib.loads(config(objects, "router"))["sip"]
    assert sip["peers"] == SIP["sip"]["peers"]
    assert secret_of(objects, sip["peers"]["main sbc"]["key_file"]) == "keys"
    assert secret_of(objects, sip["tls_cert"]) == secret_of(objects, sip["tls_key"]) == "certificate"


def test_the_routers_certificate_names_the_service():
    variables = {one["name"]: one.get("value") for one in pod(render({"integrations": {"resp": True}}))["containers"][0]["env"]}
    assert f"{RELEASE}-integrations.{NAMESPACE}.svc.cluster.local" in variables["DNC_TLS__HOSTS"].split(",")


def test_listeners_are_as_restricted_as_the_api_by_default():
    callers = [{"namespaceSelector": {"matchLabels": {"team": "dialers"}}}]
    assert rule_for(render({"integrations": {"resp": True}, "networkPolicy": {"callers": callers}}), 6379)["from"] == callers


def test_the_documented_values_serve_plaintext_to_the_switches_only():
    (values,) = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/integrations/listeners.md").read_text(), re.DOTALL)
    objects = render(yaml.safe_load(values))
    settings = tomllib.loads(config(objects, "router"))
    assert settings["integrations"] == settings["resp"] == {"tls": False}
    assert secret_of(objects, settings["sip"]["peers"]["sbc"]["key_file"]) == "sip-keys"
    assert rule_for(objects, 5060)["from"] == [{"ipBlock": {"cidr": "192.0.2.0/24"}}]
    service = named(objects, "Service", f"{RELEASE}-sip")["spec"]
    assert (service["externalTrafficPolicy"], service["loadBalancerSourceRanges"]) == ("Local", ["192.0.2.0/24"])
    assert named(objects, "Service", RELEASE)["spec"]["type"] == "ClusterIP"
