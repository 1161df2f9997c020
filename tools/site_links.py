"""Fails if a link or image in the built site leads to no file or anchor of the site.

    site_links.py DIRECTORY

The tests check the links of the Markdown files. This also finds a page that SUMMARY.md omits, and a link that leaves docs/.
"""

import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors = {""}
        self.links: list[str] = []
        self.feed(path.read_text())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        values = dict(attrs)
        self.anchors.add(values.get("id") or "")
        if tag in ("a", "img"):
            self.links.append(values.get("href") or values.get("src") or "")


def broken_links(site: Path) -> list[str]:
    pages = {path: Page(path) for path in site.rglob("*.html")}
    broken = []
    for path, page in pages.items():
        for link in (link for link in map(urlsplit, page.links) if not link.scheme):
            target = (path.parent / unquote(link.path)).resolve() if link.path else path
            exists = link.fragment in pages[target].anchors if target in pages else target.is_file() and target.is_relative_to(site)
            if not exists:
                broken.append(f"{path.relative_to(site)}: broken link {link.geturl()}")
    return broken


if __name__ == "__main__":
    sys.exit("\n".join(broken_links(Path(sys.argv[1]).resolve())) or 0)
