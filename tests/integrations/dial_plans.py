"""Models of the switches that Debian does not package. Each runs its recipe with curl, and fails on a construct that it does not know.

Like the real ones, they use whatever part of a response has arrived. Variables keep their values between calls, as after a transfer.
"""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

from calls import curl
from recipes import Target, recipe

INNERMOST = re.compile(r"\$\{([^{}]*)\}")


def expand(text: str, value: Callable[[str], str]) -> str:
    while match := INNERMOST.search(text):
        text = text[: match.start()] + value(match[1]) + text[match.end() :]
    return text


@contextmanager
def freeswitch(target: Target, _: Path) -> Iterator[Callable[[str], bool]]:
    extension = ElementTree.fromstring(target.fill(recipe("freeswitch", "Dial plan")))
    variables = {"uuid": "6f1c2b1e-7c53-4b0e-9d0a-3f5a8c1d2e47"}

    def value(name: str) -> str:
        return variables.get(name, "")

    def run(application: str, data: str) -> None:
        if application == "curl":
            # mod_curl sets CURLAUTH_ANY, so it sends a URL's password only after a challenge.
            _, status, body = curl(data, float(variables["curl_timeout"]), "--anyauth")
            variables.update(curl_response_code=str(status), curl_response_data=body)
        else:
            assert application in ("set", "unset")
            name, _, variables[name] = data.partition("=")

    def call(number: str) -> bool:
        variables["destination_number"], queued = f"+1{number}", []
        for condition in extension:
            field = condition.attrib["field"]
            matches = re.search(condition.attrib["expression"], expand(field, value) if "$" in field else value(field))
            for action in condition.iter("action" if matches else "anti-action"):
                if action.get("inline") == "true":
                    run(action.attrib["application"], expand(action.attrib["data"], value))
                else:
                    queued.append(action.attrib["application"])
            if not matches:
                break
        # A destination that does not match continues to the next extension, and there is none.
        assert queued in (["bridge"], ["hangup"], [])
        return queued == ["bridge"]

    yield call


@contextmanager
def opensips(target: Target, _: Path) -> Iterator[Callable[[str], bool]]:
    pattern = (
        r'"curl_timeout", (\d+).*if \(\$ru =~ "(.*?)"\) \{\s*rest_append_hf\("(.*?)"\);\s*'
        r'(\S+) = rest_get\("(.*?)", (\S+), \S+, (\S+)\);\s*if \((.*?)\) \{\s*return;\s*\}\s*\}\s*send_reply\(603, "Decline"\);\s*exit;'
    )
    script = re.search(pattern, target.fill(recipe("opensips", "Script")), re.DOTALL)
    assert script, "the recipe has changed: update this model"
    timeout, uri, header, result, url, body, status, condition = script.groups()

    def call(number: str) -> bool:
        if not re.search(uri, f"sip:{number}@127.0.0.1"):
            return False
        is_complete, code, text = curl(url.replace("$rU", number), float(timeout), "-H", header)
        variables = {result: "1" if is_complete else "-1", status: str(code), body: f'"{text}"'}
        return all(variables[name] == expected for name, expected in (term.split(" == ") for term in condition.split(" && ")))

    yield call
