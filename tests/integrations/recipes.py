"""The configurations that docs/integrations shows, and their placeholders."""

import re
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def recipe(page: str, heading: str, index: int = 0) -> str:
    """A code block of a section."""
    text = (ROOT / "docs" / "integrations" / f"{page}.md").read_text()
    section = text.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return str(re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)[index])


def edit(text: str, replacements: dict[str, object]) -> str:
    """Replaces parts of a recipe, and fails if the page no longer has one of them."""
    for old, new in replacements.items():
        assert old in text, f"no {old} in:\n{text}"
        text = text.replace(old, str(new))
    return text


@dataclass(frozen=True)
class Target:
    """How a peer reaches dnc."""

    http: int
    resp: int
    sip: int
    key: str
    # A SIP peer has no key of its own: the router selects one by its address.
    sip_source: str = "127.0.0.1"
    # Set if the ports use TLS. The directory has ca.pem, and a client's cert.pem and key.pem.
    tls: Path | None = None

    def fill(self, text: str) -> str:
        """Fills in the placeholders of a recipe."""
        ports = {"7484": self.http, "6379": self.resp, "5060": self.sip}
        text = re.sub(r"\b(7484|6379|5060)\b", lambda port: str(ports[port[0]]), text)
        return text.replace("dnc.example", "127.0.0.1").replace("dnck_YOUR_KEY", self.key)
