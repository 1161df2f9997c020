"""The settings in the manual, the Compose files and the Debian package turn their listeners on."""

import re
import socket
import ssl
from contextlib import ExitStack
from dataclasses import replace

import dial_plans
import pytest
import redis
import yaml
from calls import CALL_LIMIT_S, curl
from cluster import CLEAR, LISTED
from harness import binary, free_port, server, wait_for
from recipes import ROOT, edit, recipe


def invite(connection, number):
    """The response to an INVITE on a connected socket."""
    transport = "UDP" if connection.type == socket.SOCK_DGRAM else "TCP"
    port = connection.getsockname()[1]
    connection.settimeout(CALL_LIMIT_S)
    connection.send(
        f"INVITE sip:{number}@127.0.0.1 SIP/2.0\r\nVia: SIP/2.0/{transport} 127.0.0.1:{port};branch=z9hG4bK{number}\r\n"
        f"From: <sip:agent@127.0.0.1>;tag=1\r\nTo: <sip:{number}@127.0.0.1>\r\nCall-ID: {port}-{number}\r\nCSeq: 1 INVITE\r\n"
        "Max-Forwards: 70\r\nContent-Length: 0\r\n\r\n".encode()
    )
    return connection.recv(1 << 16).decode()


def is_clear(listener, port, key, ca):
    """Checks the CLEAR number on a listener. With a CA, HTTP and Redis use TLS."""
    if listener == "INTEGRATIONS":
        options = ("--cacert", str(ca)) if ca else ()
        return curl(f"{'https' if ca else 'http'}://127.0.0.1:{port}/switch/check/{CLEAR}?key={key}", 5, *options)[2] == "CLEAR"
    if listener == "RESP":
        with redis.Redis("127.0.0.1", port, password=key, ssl=bool(ca), ssl_ca_certs=ca) as client:
            return client.get(CLEAR) == b"CLEAR"
    with ExitStack() as stack:
        connection = stack.enter_context(socket.create_connection(("127.0.0.1", port)))
        if listener == "SIP_TLS":
            connection = stack.enter_context(ssl.create_default_context(cafile=ca).wrap_socket(connection, server_hostname="localhost"))
        return invite(connection, CLEAR).startswith("SIP/2.0 302")


def router(cluster, tmp_path, settings="", authentication="required", **variables):
    """Another router of the cluster, which is ready when the block starts."""
    (tmp_path / "router.toml").write_text(f'authentication = "{authentication}"\n{settings}')
    grpc, metrics = free_port(), free_port()
    tls = [f"--tls-{part}={cluster.directory}/router-tls/{part}.pem" for part in ("cert", "key", "ca")]
    addresses = [f"--meta=127.0.0.1:{cluster.meta}", f"--grpc-listen=127.0.0.1:{grpc}", "--http-listen=127.0.0.1:0"]
    command = [binary(), "router", "--config=router.toml", *addresses, *tls]
    with ExitStack() as stack:
        stack.enter_context(server(command, tmp_path / "router.log", grpc, DNC_METRICS_LISTEN=f"127.0.0.1:{metrics}", **variables))
        wait_for("the router is ready", lambda: curl(f"http://127.0.0.1:{metrics}/readyz", 5)[1] == 200)
        return stack.pop_all()


@pytest.mark.parametrize(
    ("file", "listener", "shell"),
    [
        ("http", "INTEGRATIONS", {}),
        ("http", "INTEGRATIONS", {"HTTP_TLS": "false"}),
        ("resp", "RESP", {}),
        ("resp", "RESP", {"RESP_TLS": "false"}),
        ("sip", "SIP", {"SIP_SOURCE": "127.0.0.1"}),
        ("sip-tls", "SIP_TLS", {"SIP_SOURCE": "127.0.0.1"}),
    ],
)
def test_a_compose_file_turns_its_listener_on(cluster, tmp_path, file, listener, shell):
    text = (ROOT / "deploy" / "integrations" / f"{file}.yml").read_text()
    services = yaml.safe_load(re.sub(r"\$\{(\w+):.(.*?)\}", lambda variable: shell.get(variable[1], variable[2]), text))["services"]
    first, port = services["router-1"], free_port()
    inside = first["environment"][f"DNC_{listener}_LISTEN"].split(":")[1]
    assert {published.split(":")[2].split("/")[0] for service in services.values() for published in service["ports"]} == {inside}
    files = {"sip.key": "dialer.key", "sip-tls.crt": "router-tls/cert.pem", "sip-tls.key": "router-tls/key.pem"}
    for secret in first.get("secrets", []):
        (tmp_path / secret).symlink_to(cluster.directory / files[secret])
    variables = {name: str(value).lower() if isinstance(value, bool) else value for name, value in first["environment"].items()}
    variables = {name: value.replace("/run/secrets", str(tmp_path)) for name, value in variables.items()}
    with router(cluster, tmp_path, **variables | {f"DNC_{listener}_LISTEN": f"127.0.0.1:{port}"}):
        wait_for("a check passes", lambda: is_clear(listener, port, cluster.key, None if "false" in shell.values() else cluster.ca))


def test_the_packages_single_machine_settings_turn_all_listeners_on(cluster, tmp_path):
    variables = dict(re.findall(r"^#(DNC_\w+)=(.*)", (ROOT / "deploy/debian/etc/single.env").read_text(), re.MULTILINE))
    ports = {name[4:-7]: free_port() for name in variables if name.endswith("_LISTEN")}
    variables |= {f"DNC_{listener}_LISTEN": f"127.0.0.1:{port}" for listener, port in ports.items()}
    for name, part in (("DNC_SIP__TLS_CERT", "cert"), ("DNC_SIP__TLS_KEY", "key")):
        variables[name] = str(cluster.directory / "router-tls" / f"{part}.pem")
    with server([binary(), "dev", "--data-dir=data"], tmp_path / "dev.log", ports["GRPC"], **variables):
        wait_for("it is ready", lambda: curl(f"http://127.0.0.1:{ports['HTTP']}/readyz", 5)[1] == 200)
        cluster.import_list(LISTED, f"--router=http://127.0.0.1:{ports['GRPC']}")
        for listener in ("INTEGRATIONS", "RESP", "SIP", "SIP_TLS"):
            ca = cluster.ca if listener == "SIP_TLS" else None
            wait_for(f"{listener} serves", lambda name=listener, ca=ca: is_clear(name, ports[name], cluster.key, ca))


def test_the_documented_redis_settings_add_a_set_name_and_a_dial_prefix(cluster, tmp_path):
    port = free_port()
    with router(cluster, tmp_path, f'resp_listen = "127.0.0.1:{port}"\n' + recipe("redis", "Settings")):
        with redis.Redis("127.0.0.1", port, password=cluster.key, ssl=True, ssl_ca_certs=cluster.ca) as client:
            assert client.smismember("dnc:phones", [CLEAR, f"91{CLEAR}", f"91{LISTED}"]) == [0, 0, 1]
            assert client.sismember("misspelled", CLEAR) == 1


def test_freeswitch_checks_for_its_keys_tenant_where_keys_are_only_observed(cluster, tmp_path):
    port, number = free_port(), "2015550150"
    cluster.admin("key", "create", "freeswitch", "--role=telephony", "--tenant=other", f"--out={tmp_path}/other.key")
    cluster.admin("suppress", "add", number, "--tenant=other", "--reason=asked on a call", "--added-by=agent-7")
    target = replace(cluster.plaintext, http=port, key=(tmp_path / "other.key").read_text().strip())
    settings = f'integrations_listen = "127.0.0.1:{port}"\n[integrations]\ntls = false\n'
    with router(cluster, tmp_path, settings, "observed"), dial_plans.freeswitch(target, tmp_path) as call:
        wait_for("a call goes out", lambda: call(CLEAR))
        assert not call(number)


def test_the_documented_sip_peer_is_redirected_to_its_carrier_and_retransmissions_are_recorded_once(cluster, tmp_path):
    port = free_port()
    peer = edit(recipe("sip", "Peers"), {"192.0.2.0/24": "127.0.0.1", "/etc/dnc/sbc.key": cluster.directory / "dialer.key"})
    with router(cluster, tmp_path, f'sip_listen = "127.0.0.1:{port}"\n{peer}'), socket.socket(type=socket.SOCK_DGRAM) as switch:
        switch.connect(("127.0.0.1", port))
        responses = {invite(switch, f"91{CLEAR}") for _ in range(3)}
        assert len(responses) == 1 and f"Contact: <sip:91{CLEAR}@carrier.example:5060" in responses.pop()
        assert invite(switch, f"91{LISTED}").startswith("SIP/2.0 603")

        def records(number):
            return cluster.admin("audit", "search", "--kind=checks", f"--call-id={switch.getsockname()[1]}-91{number}")

        wait_for("the later check is recorded", lambda: records(LISTED))
        assert len(records(CLEAR)) == 1
