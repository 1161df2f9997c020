"""A certificate by ACME from Pebble, and the manual's proxy configurations."""

import json
import re
import socket
import ssl
import subprocess
from base64 import b64encode
from contextlib import closing
from datetime import timedelta
from http.client import HTTPSConnection
from pathlib import Path
from urllib.request import urlopen

import harness
import pytest
from harness import free_address, free_port, wait_for
from server import send

MANUAL = (Path(__file__).parents[2] / "docs/server/proxy.md").read_text()


def create_certificate(directory):
    arguments = "req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext basicConstraints=CA:FALSE -keyout key.pem -out cert.pem"
    names = "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1"
    subprocess.run(["openssl", *arguments.split(), *names], cwd=directory, check=True, capture_output=True)
    return directory / "cert.pem", directory / "key.pem"


def serial_number(port, name, ca):
    """Fails unless the certificate for `name` is from `ca`."""
    with socket.create_connection(("127.0.0.1", port)) as connection:
        return ssl.create_default_context(cadata=ca).wrap_socket(connection, server_hostname=name).getpeercert()["serialNumber"]


def test_a_public_name_gets_its_certificate_and_dialers_keep_theirs(server, clock, stack, tmp_path):
    (cert, key), acme, management, dns, dns_management = create_certificate(tmp_path), *(free_port() for _ in range(4))
    settings = {"listenAddress": f"127.0.0.1:{acme}", "managementListenAddress": f"127.0.0.1:{management}", "httpPort": free_port()}
    settings |= {"certificate": str(cert), "privateKey": str(key), "tlsPort": server.port, "certificateValidityPeriod": 3 * 86_400}
    (tmp_path / "pebble.json").write_text(json.dumps({"pebble": settings}))
    resolver = f"pebble-challtestsrv -dns01=127.0.0.1:{dns} -management=127.0.0.1:{dns_management} -http01= -https01= -tlsalpn01= -defaultIPv6="
    stack.enter_context(harness.server(resolver.split(), tmp_path / "dns.log", dns_management))
    pebble = ["pebble", "-config=pebble.json", f"-dnsserver=127.0.0.1:{dns}"]
    stack.enter_context(harness.server(pebble, tmp_path / "pebble.log", management, PEBBLE_VA_NOSLEEP="1", PEBBLE_WFE_NONCEREJECT="0"))
    root = urlopen(f"https://127.0.0.1:{management}/roots/0", context=ssl.create_default_context(cafile=cert)).read().decode()

    def start():
        server.start("--url=https://dnc.example.com", SSL_CERT_FILE=str(cert))

    def set_name(name, **options):
        with closing(server.connect()) as connection:
            body = {"name": name, "accept_terms": True, "directory_url": f"https://127.0.0.1:{acme}/dir"} | options
            return send(connection, "PUT", "/cluster/server/public-name", server.admin_authorization(), body)

    def webhook_severities():
        return [finding["severity"] for finding in server.findings() if finding["code"] == "inbound_waiting"]

    start()
    own = server.api("GET", "/dnc/certificate")["ca"]
    assert server.api("POST", "/dnc/webhooks", {"name": "sms", "provider": "bandwidth", "secret": "a:made-up-password"})
    assert (server.api("GET", "/dnc/webhooks")["webhooks"][0]["waiting"], webhook_severities()) == (True, ["warning"])
    assert "public_name_in_use" in set_name("dnc.example.com").text
    urlopen(f"http://127.0.0.1:{dns_management}/add-a", json.dumps({"host": "away.example.com", "addresses": ["127.0.0.2"]}).encode())
    assert "did not reach this server on port 443" in set_name("away.example.com").text

    assert set_name("sms.example.com").status == 200
    first = serial_number(server.port, "sms.example.com", root)
    assert serial_number(server.port, "dnc.example.com", own) and webhook_severities() == ["info"]
    server.processes.stop("server")
    start()
    assert serial_number(server.port, "sms.example.com", root) == first

    text = {"type": "message-received", "message": {"id": "1", "from": "+12015550122", "text": "STOP"}}
    server.api("POST", "/dnc/inbound/default/sms", [text], "Basic " + b64encode(b"a:made-up-password").decode())
    wait_for("the webhook is active", lambda: not webhook_severities())
    assert set_name("").status == 200 and webhook_severities() == ["warning"]

    assert set_name("dnc.example.com", switch_existing=True).status == 200
    switched = serial_number(server.port, "dnc.example.com", root)
    clock.skip(timedelta(hours=50))
    wait_for("it is renewed", lambda: serial_number(server.port, "dnc.example.com", root) != switched)


@pytest.mark.parametrize("proxy", ["nginx", "caddy"])
def test_the_proxy_of_the_manual_passes_large_files_and_logs_no_number(proxy, server, stack, tmp_path):
    (cert, key), port, backend = create_certificate(tmp_path), free_port(), free_port()
    arguments = "server", "--data-dir=data", "--behind-proxy", f"--url=https://localhost:{port}", f"--grpc-listen={free_address()}"
    server.processes.start("server", backend, *arguments, f"--http-listen=127.0.0.1:{backend}")
    server.wait_for_start(0)
    [config] = re.findall(f"```{proxy}\n(.*?)```", MANUAL, re.DOTALL)
    config = config.replace("127.0.0.1:7480", f"127.0.0.1:{backend}")
    if proxy == "nginx":
        config = config.replace("listen 443", f"listen 127.0.0.1:{port}")
        config = re.sub(r"/etc/\S+/privkey.pem", str(key), re.sub(r"/etc/\S+/fullchain.pem", str(cert), config))
        config = f"daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}} http {{ access_log /dev/stdout; {config} }}"
        command = ["/usr/sbin/nginx", "-p", str(tmp_path), "-c", "proxy.conf"]
    else:
        site = f"https://localhost:{port} {{\nbind 127.0.0.1\ntls {cert} {key}"
        config = config.replace("{", "{\nadmin off\nauto_https off", 1).replace("dnc.example.com {", site)
        command = ["caddy", "run", "--adapter=caddyfile", "--config=proxy.conf"]
    (tmp_path / "proxy.conf").write_text(config)
    stack.enter_context(harness.server(command, tmp_path / "proxy.log", port, XDG_DATA_HOME=str(tmp_path), XDG_CONFIG_HOME=str(tmp_path)))

    def request(method, path, body=None):
        with closing(HTTPSConnection("localhost", port, context=ssl.create_default_context(cafile=cert))) as connection:
            connection.request(method, f"/api/v1{path}", body, {"authorization": server.admin_authorization()})
            response = connection.getresponse()
            return response.status, response.read()

    leads = "Notes,Phone\n" + "".join(f"{'x' * 500},201555{line:04}\n" for line in range(4_000))
    assert request("POST", "/dnc/scrub?file_name=leads.csv", leads)[0] == 200
    assert request("GET", "/dnc/check/2015550123")[0] == 200
    server.processes.kill("server")
    assert request("GET", "/dnc/check/2015550123")[0] == 502
    assert "2015550123" not in (tmp_path / "proxy.log").read_text()
