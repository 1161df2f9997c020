"""The release is secured as it is installed, stays as it is by upgrades, and goes from one to the other without a stop."""

import base64
import copy
import re
import ssl
import tomllib
import zlib

import helm_python
import pytest

from chart import (
    RELEASE,
    config,
    containers,
    files,
    named,
    of_kind,
    pod_specs,
    render,
    render_apart,
    workloads,
)

DIGITS = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
OWN = {"tls": {"existingSecret": "our-ca"}, "authentication": {"existingSecret": "our-key"}}
ROLES = ("meta", "node", "router")


def data(objects, name):
    return {key: base64.b64decode(value).decode() for key, value in named(objects, "Secret", name)["data"].items()}


def volume(objects, role, name):
    (spec,) = [one["spec"]["template"]["spec"] for one in workloads(objects) if one["metadata"]["name"] == f"{RELEASE}-{role}"]
    (found,) = [one["secret"] for one in spec["volumes"] if one["name"] == name]
    return found


def settings(objects, role):
    return tomllib.loads(config(objects, role))


def asks(objects, kind, name):
    """How the commands of a Job or a Pod reach the routers."""
    (spec,) = [spec for found, spec in pod_specs(objects) if found == f"{kind}/{name}"]
    (variables,) = {tuple((one["name"], one["value"]) for one in container["env"]) for container in containers(spec)}
    told = dict(variables)
    assert told.pop("DNC_CONNECT_LIMIT") == "10", "a hook outlasts a router that is replaced"
    return told


@pytest.fixture(scope="module")
def first():
    """A first install."""
    return render({})


@pytest.fixture(scope="module")
def of_old():
    """What a chart has installed that knew neither certificates nor keys."""
    objects = render({"tls": {"mode": "off"}, "authentication": {"mode": "off"}})
    for one in of_kind(objects, "ConfigMap"):
        del one["metadata"]["annotations"]
    return objects


# A first install.


def test_all_speak_tls_and_callers_need_a_key(first):
    for role in ROLES:
        assert "insecure" not in settings(first, role) and "mode" not in settings(first, role)["tls"]
    assert settings(first, "router")["authentication"] == "required"


def test_the_ca_and_its_key_fit_together_and_voters_alone_have_the_key(first, tmp_path):
    ca = data(first, f"{RELEASE}-ca")
    assert ca["ca.key"].startswith("-----BEGIN PRIVATE KEY-----"), "PKCS #8 is all that the binary reads"
    for name in ("ca.crt", "ca.key"):
        (tmp_path / name).write_text(ca[name])
    ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(tmp_path / "ca.crt", tmp_path / "ca.key")
    for name, spec in pod_specs(first):
        items = [item["key"] for one in spec["volumes"] for item in one.get("secret", {}).get("items", [])]
        assert ("ca.key" in items) == (name == f"StatefulSet/{RELEASE}-meta"), name


def test_voters_know_the_tokens_that_nodes_and_routers_join_with(first):
    ca = data(first, f"{RELEASE}-ca")
    assert ca["join-tokens"] == f"node {ca['node-token']}\nrouter {ca['router-token']}\n"
    assert ca["node-token"] != ca["router-token"] and len(ca["node-token"]) >= 32
    for role in ("node", "router"):
        assert {item["key"] for item in volume(first, role, "dnc-tls")["items"]} == {"ca.crt", f"{role}-token"}


def test_the_first_key_has_the_checksum_of_an_api_key():
    for _ in range(3):
        key = data(render({}), f"{RELEASE}-admin-key")["admin-key"]
        assert re.fullmatch(r"dnck_[0-9A-Za-z]{36}", key)
        check = 0
        for digit in key[-6:]:
            check = check * 62 + DIGITS.index(digit)
        assert check == zlib.crc32(key[5:-6].encode())


def test_every_file_that_a_setting_names_is_mounted(objects):
    for role in ROLES:
        (spec,) = [one["spec"]["template"]["spec"] for one in workloads(objects) if one["metadata"]["name"] == f"{RELEASE}-{role}"]
        volumes = {one["name"]: one for one in spec["volumes"]}
        there = {f"{mount['mountPath']}/{item['path']}" for mount in spec["containers"][0]["volumeMounts"]
                 for item in volumes.get(mount["name"], {}).get("secret", {}).get("items", [])}
        known = settings(objects, role)
        named_files = [value for value in [*known.get("tls", {}).values(), known.get("admin_key_file")] if value]
        assert set(named_files) <= there, role


def test_routers_are_certified_for_all_names_that_callers_have(first):
    (router,) = [one["spec"]["template"]["spec"]["containers"][0] for one in workloads(first) if one["metadata"]["name"] == f"{RELEASE}-router"]
    hosts = {one["name"]: one.get("value") for one in router["env"]}["DNC_TLS__HOSTS"].split(",")
    for service in (RELEASE, f"{RELEASE}-router"):
        assert {service, f"{service}.calls.svc.cluster.local"} <= set(hosts)
    assert {"localhost", "127.0.0.1", "$(POD_IP)"} <= set(hosts)


def test_whoever_installs_is_told_how_to_check_a_number():
    notes = files({})[f"{RELEASE}/templates/NOTES.txt"]
    for needed in ("get secret dnc-ca", "get secret dnc-admin-key", "DNC_ROUTER=https://localhost:7400 DNC_CA=ca.pem DNC_KEY_FILE=admin.key"):
        assert needed in notes
    assert "NOT ENCRYPTED" not in notes and "NO KEYS" not in notes


# What stays.


def test_an_upgrade_keeps_the_ca_and_the_key(first):
    upgraded = render({"log": "debug"}, upgrade=True, installed=first)
    for name in (f"{RELEASE}-ca", f"{RELEASE}-admin-key"):
        assert data(upgraded, name) == data(first, name)
        assert named(first, "Secret", name)["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"
    # Of what an uninstall leaves, another install makes the same.
    assert data(render({}, installed=of_kind(first, "Secret")), f"{RELEASE}-ca") == data(first, f"{RELEASE}-ca")


def test_no_upgrade_makes_a_new_ca_for_a_cluster_that_has_one(first):
    with pytest.raises(helm_python.HelmError, match="the Secret dnc-ca is missing"):
        render({}, upgrade=True, installed=[one for one in first if one["kind"] != "Secret"])


@pytest.mark.parametrize("values", [{}, {"tls": None, "authentication": None}], ids=["new values", "--reuse-values"])
def test_what_was_installed_in_the_clear_stays_so(of_old, values):
    for installed in (of_old, render(values, upgrade=True, installed=of_old)):
        upgraded = render(values, upgrade=True, installed=installed)
        assert not of_kind(upgraded, "Secret")
        for role in ROLES:
            assert settings(upgraded, role)["insecure"] and "tls" not in settings(upgraded, role)
        assert settings(upgraded, "router")["authentication"] == "off"
        assert asks(upgraded, "Job", f"{RELEASE}-upgrade") == {"DNC_ROUTER": "http://dnc:7400"}
    assert "tls.permitClear=true" in files(values, True, of_old)[f"{RELEASE}/templates/NOTES.txt"]


def test_settings_of_the_operators_own_go_on():
    own = {"cert": "/tls/cert.pem", "key": "/tls/key.pem", "ca": "/tls/ca.pem"}
    values = {role: {"config": {"tls": own}} for role in ("meta", "nodes", "router")}
    values["router"]["config"] |= {"authentication": "observed", "admin_key_file": "/keys/admin"}
    shown = render(values)
    assert all(settings(shown, role)["tls"] == own for role in ROLES)
    assert settings(shown, "router")["authentication"] == "observed" and settings(shown, "router")["admin_key_file"] == "/keys/admin"


# From one to the other.


def test_a_release_in_the_clear_is_secured_in_two_steps(of_old):
    with pytest.raises(helm_python.HelmError, match="runs without TLS, .*: first upgrade with tls.permitClear=true"):
        render({"tls": {"mode": "builtin"}}, upgrade=True, installed=of_old)
    both = render({"tls": {"permitClear": True}}, upgrade=True, installed=of_old)
    assert all(settings(both, role)["tls"]["mode"] == "permitted" for role in ROLES)
    # The gate asks routers as they are before the upgrade, the test as they are after it.
    assert asks(both, "Job", f"{RELEASE}-upgrade") == {"DNC_ROUTER": "http://dnc:7400"}
    assert asks(both, "Pod", f"{RELEASE}-test") == {"DNC_ROUTER": "https://dnc:7400", "DNC_CA": "/etc/dnc-tls/ca.crt"}
    secured = render({"tls": {"permitClear": False}}, upgrade=True, installed=both)
    assert all("mode" not in settings(secured, role)["tls"] for role in ROLES)
    assert data(secured, f"{RELEASE}-ca") == data(both, f"{RELEASE}-ca")
    assert asks(secured, "Job", f"{RELEASE}-upgrade")["DNC_ROUTER"] == "https://dnc:7400"
    with pytest.raises(helm_python.HelmError, match="runs with TLS"):
        render({"tls": {"mode": "off"}}, upgrade=True, installed=secured)


def test_a_release_that_was_stopped_as_a_whole_is_secured_at_once(of_old):
    stopped = copy.deepcopy(of_old)
    for one in of_kind(stopped, "StatefulSet"):
        one["spec"]["replicas"] = 0
    assert settings(render({"tls": {"mode": "builtin"}}, upgrade=True, installed=stopped), "meta")["tls"]


def test_keys_are_demanded_step_by_step(of_old):
    installed = of_old
    for mode, key in (("observed", False), ("required", True)):
        installed = render({"authentication": {"mode": mode}}, upgrade=True, installed=installed)
        assert settings(installed, "router")["authentication"] == mode
        assert ("DNC_KEY_FILE" in asks(installed, "Job", f"{RELEASE}-upgrade")) == key
    assert settings(render({}, upgrade=True, installed=installed), "router")["authentication"] == "required"


def test_certificates_by_another_ca_are_refused_while_the_release_runs(first):
    with pytest.raises(helm_python.HelmError, match="from builtin to cert-manager, which uses a different CA"):
        render({"tls": {"mode": "cert-manager"}}, upgrade=True, installed=first)


def test_a_secret_with_another_ca_is_refused_unless_it_trusts_the_present_one_too(first):
    ours = copy.deepcopy(named(render({}), "Secret", f"{RELEASE}-ca"))
    ours["metadata"]["name"] = "our-ca"
    with pytest.raises(helm_python.HelmError, match="dnc-ca and our-ca have no CA in common"):
        render({"tls": OWN["tls"]}, upgrade=True, installed=[*first, ours])
    both = data([ours], "our-ca")["ca.crt"] + data(first, f"{RELEASE}-ca")["ca.crt"]
    ours["data"]["ca.crt"] = base64.b64encode(both.encode()).decode()
    assert volume(render({"tls": OWN["tls"]}, upgrade=True, installed=[*first, ours]), "meta", "dnc-tls")["secretName"] == "our-ca"


# Without a cluster to ask.


def test_nothing_is_made_by_chance_where_it_cannot_be_kept():
    for values in ({}, {"tls": OWN["tls"]}, {"authentication": OWN["authentication"]}, {"tls": {"mode": "cert-manager"}}):
        with pytest.raises(helm_python.HelmError, match="tls.existingSecret and authentication.existingSecret"):
            render_apart(values)


@pytest.mark.parametrize("values", [OWN, {"tls": {"mode": "off"}, "authentication": {"mode": "off"}}], ids=["own", "clear"])
def test_each_rendering_is_the_same(values):
    shown = render_apart(values)
    assert shown == render_apart(values) and not of_kind(shown, "Secret")


# cert-manager.


def test_each_role_has_a_certificate_that_names_it_and_its_hosts():
    shown = render({"tls": {"mode": "cert-manager"}})
    issuers = {one["metadata"]["name"] for one in of_kind(shown, "Issuer")}
    for role in ROLES:
        wanted = named(shown, "Certificate", f"{RELEASE}-{role}")["spec"]
        assert wanted["uris"] == [f"dnc://{RELEASE}/{role}/{role}"] and {"server auth", "client auth"} <= set(wanted["usages"])
        assert wanted["secretName"] == volume(shown, role, "dnc-tls")["secretName"] and wanted["issuerRef"]["name"] in issuers
    for role in ("meta", "node"):
        assert named(shown, "Certificate", f"{RELEASE}-{role}")["spec"]["dnsNames"] == [f"*.{RELEASE}-{role}.calls.svc.cluster.local"]
    assert {RELEASE, "localhost"} <= set(named(shown, "Certificate", f"{RELEASE}-router")["spec"]["dnsNames"])
