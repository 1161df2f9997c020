"""Kamailio between SIPp and a carrier."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from harness import free_port, server
from recipes import Target, edit, recipe
from sip import carrier, place_call

# One worker handles all calls, so a variable that keeps its value from the previous call shows.
BASE = """#!KAMAILIO
log_stderror=yes
children=1
tcp_children=1
auto_aliases=no
dns=no
rev_dns=no
listen=udp:{host}:{port}
listen=tcp:{host}:{port}
tcp_source_ipv4={host}
{tls}
loadmodule "tm.so"
loadmodule "sl.so"
loadmodule "pv.so"
loadmodule "textops.so"
loadmodule "siputils.so"
{check}
{routing}
request_route {{
    if (is_method("ACK")) {{
        t_check_trans();
        exit;
    }}
    t_check_trans();
    t_newtran();
    route(CAMPAIGN);
}}
"""
TLS = """
enable_tls=yes
listen=tls:127.0.0.1:{port}
loadmodule "tls.so"
modparam("tls", "tls_method", "TLSv1.2+")
modparam("tls", "verify_certificate", 1)
modparam("tls", "ca_list", "{files}/ca.pem")
modparam("tls", "certificate", "{files}/cert.pem")
modparam("tls", "private_key", "{files}/key.pem")
"""


@contextmanager
def kamailio(check: str, target: Target, directory: Path, tls: str = "") -> Iterator[Callable[[str], bool]]:
    host, port = target.sip_source, free_port()
    with carrier() as (carrier_port, called):
        routing = edit(recipe("kamailio", "Routing"), {"carrier.example:5060": f"127.0.0.1:{carrier_port}"})
        (directory / "kamailio.cfg").write_text(BASE.format(host=host, port=port, tls=tls, check=target.fill(check), routing=routing))

        def call(number: str, parameters: str = "") -> bool:
            before = len(called)
            place_call(f"{host}:{port}", number, directory / "kamailio.log", parameters)
            assert set(called[before:]) <= {number}
            return number in called[before:]

        command = ["kamailio", "-DD", "-f", str(directory / "kamailio.cfg"), "-Y", str(directory), "-w", str(directory)]
        with server(command, directory / "kamailio.log", port, host):
            yield call


@contextmanager
def http(target: Target, directory: Path) -> Iterator[Callable[[str], bool]]:
    check = recipe("kamailio", "HTTP")
    if target.tls:
        ca = edit(recipe("kamailio", "TLS"), {"/etc/kamailio/dnc-ca.pem": target.tls / "ca.pem"})
        check = edit(check, {"http://": "https://", "route[DNC]": f"{ca}route[DNC]"})
    with kamailio(check, target, directory) as call:
        yield call


@contextmanager
def redis(target: Target, directory: Path) -> Iterator[Callable[[str], bool]]:
    with kamailio(recipe("kamailio", "Redis"), target, directory) as call:
        yield call


@contextmanager
def redirect(target: Target, directory: Path) -> Iterator[Callable[[str], bool]]:
    check, tls = recipe("kamailio", "SIP redirect"), ""
    if target.tls:
        check, tls = edit(check, {"transport=tcp": "transport=tls"}), TLS.format(port=free_port(), files=target.tls)
    with kamailio(check, target, directory, tls) as call:
        yield call


@contextmanager
def redirect_udp(target: Target, directory: Path) -> Iterator[Callable[[str], bool]]:
    with kamailio(edit(recipe("kamailio", "SIP redirect"), {";transport=tcp": ""}), target, directory) as call:
        yield call
