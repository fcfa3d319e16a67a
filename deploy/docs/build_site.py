#!/usr/bin/python3
"""build_site.py DIRECTORY - builds the manual as a searchable site, with MkDocs.

The site has the repository's layout, so the pages' links stay as they are. Its navigation follows docs/README.md.
Exits with 1 if a link is broken, or if a page would load anything from another host.
"""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

ROOT = Path(__file__).resolve().parents[2]
INDEX = Path("docs/README.md")
LINK = re.compile(r"\[([^][]*)\]\((?!\w+:)([^)#\s]+)(#[^)\s]*)?\)")


def target_of(page: Path, link: str) -> Path:
    return Path(os.path.normpath(page.parent / link))


def copy_linked(path: Path, to: Path) -> None:
    """Copies a file, and all files that it links to. A link to a directory becomes plain text."""
    if (to / path).exists():
        return
    (to / path).parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(ROOT / path, to / path)

    def follow(link: re.Match[str]) -> str:
        target = target_of(path, link[2])
        if (ROOT / target).is_file():
            copy_linked(target, to)
        return link[1] if (ROOT / target).is_dir() else link[0]

    if path.suffix == ".md":
        (to / path).write_text(LINK.sub(follow, (ROOT / path).read_text(encoding="utf-8")), encoding="utf-8")


def navigation() -> list[object]:
    """A section for each heading of the index. A page stands under the first table row that begins with it."""
    sections: list[object] = [{"Sluice": "README.md"}, {"Contents": str(INDEX)}]
    listed: set[Path] = set()
    for section in (ROOT / INDEX).read_text(encoding="utf-8").split("\n## ")[1:]:
        pages = []
        for name, link, _ in LINK.findall(" ".join(re.findall(r"^\|([^|]*)", section, re.M))):
            if (page := target_of(INDEX, link)) not in listed:
                listed.add(page)
                pages.append({name[0].upper() + name[1:]: str(page)})
        if pages:
            sections.append({section.partition("\n")[0]: pages})
    return sections


class Page(HTMLParser):
    """The anchors of a built page, and the URLs that the page names, each with its tag."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors = {""}
        self.urls: set[tuple[str, str]] = set()
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.anchors.update(value for name, value in attrs if name == "id" and value)
        self.urls.update((tag, value) for name, value in attrs if name in ("href", "src") and value)


def mistakes(site: Path) -> Iterator[str]:
    pages = {path: Page(path) for path in site.rglob("*.html") if path.name != "404.html"}
    for path, page in pages.items():
        for tag, text in sorted(page.urls):
            url = urlsplit(text)
            target = target_of(path, unquote(url.path)) if url.path else path
            if url.netloc:
                if tag != "a":
                    yield f"{path}: loads {text}"
            elif not target.exists() or (target in pages and url.fragment not in pages[target].anchors):
                yield f"{path}: broken link to {text}"


def main() -> int:
    site = Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory() as directory:
        copy_linked(Path("README.md"), Path(directory, "docs"))
        config = Path(directory, "mkdocs.yml")
        config.write_text(json.dumps({"INHERIT": str(ROOT / "deploy/docs/mkdocs.yml"), "nav": navigation()}))
        if subprocess.run([sys.executable, "-m", "mkdocs", "build", "-f", config, "-d", site], check=False).returncode:
            return 1
    found = list(mistakes(site))
    print("\n".join(found) or f"To read the site, run: python3 -m http.server -b 127.0.0.1 -d {sys.argv[1]}")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
