"""Finds and reads a profile, in the subset of YAML that docs/reference/clients.md defines."""
import json
import os
import pathlib
import re
from typing import NamedTuple

from ._credentials import Path
from ._errors import RequestError

KEY = re.compile(r"([\w.-]+) *:(?:[ \t]+|$)")
QUOTED = re.compile(r""""(?:[^"\\]|\\.)*"|'(?:[^']|'')*'""")
OTHER_SYNTAX = re.compile(r"""[][{}&*!|>%@`,'"]|[-?:](?:\s|$)""")  # at the start of a plain value
END_IN_BLOCK, END_IN_FLOW = re.compile(r"(?:^|\s)#|:(?:\s|$)|$"), re.compile(r"(?:^|\s)#|:\s|[][{},]|$")
BLANK = re.compile(r"\s*(?:#.*)?")


class Profile(NamedTuple):
    """The addresses are written as the arguments of Client."""
    ingest: list[str]
    http: list[str]
    retries_forever: bool
    ca: Path | None
    cert: Path | None
    key: Path | None


def read_pair(text: str, end: re.Pattern[str], into: dict[str, str]) -> str:
    """Reads `key: value` from the start of the text, and returns the remaining text."""
    if not (key := KEY.match(text)):
        raise ValueError("expected `key: value`")
    if key[1] in into:
        raise ValueError(f"the key {key[1]} is repeated")
    text = text[key.end():]
    if quoted := QUOTED.match(text):
        try:
            into[key[1]] = json.loads(quoted[0]) if text[0] == '"' else quoted[0][1:-1].replace("''", "'")
        except ValueError:
            raise ValueError("a quoted value has an unsupported escape or character") from None
        return text[quoted.end():].lstrip()
    if OTHER_SYNTAX.match(text):
        raise ValueError("a value must be plain text, or be quoted on one line")
    value = end.split(text, maxsplit=1)[0]
    into[key[1]] = value.rstrip()
    return text[len(value):].lstrip()


def read_flow_mapping(text: str, into: dict[str, str]) -> str:
    """Reads `{ key: value, ... }`, and returns the remaining text."""
    text = text[1:].lstrip()
    while not text.startswith("}"):
        text = read_pair(text, END_IN_FLOW, into) if text else ""
        if not text.startswith((",", "}")):
            raise ValueError("expected `,` or `}` on this line")
        text = text.removeprefix(",").lstrip()
    return text[1:]


class Parser:
    def __init__(self) -> None:
        self.top: dict[str, str] = {}
        self.nodes: list[dict[str, str]] = []
        self.is_in_nodes = False
        self.item_column: int | None = None
        self.key_column: int | None = None  # of the open node in block style

    def read_line(self, line: str) -> None:
        text = line.lstrip(" ")
        column = len(line) - len(text)
        if BLANK.fullmatch(text):
            return
        if text.startswith("- ") and self.is_in_nodes and self.item_column in (None, column):
            text, self.item_column = text[1:].lstrip(" "), column
            self.nodes.append({})
            if text.startswith("{"):
                self.key_column, rest = None, read_flow_mapping(text, self.nodes[-1])
            else:
                self.key_column, rest = len(line) - len(text), read_pair(text, END_IN_BLOCK, self.nodes[-1])
        elif column == self.key_column:
            rest = read_pair(text, END_IN_BLOCK, self.nodes[-1])
        elif column == 0:
            rest = read_pair(text, END_IN_BLOCK, self.top)
            self.is_in_nodes, self.key_column = next(reversed(self.top.items())) == ("nodes", ""), None
        else:
            raise ValueError("unexpected indentation")
        if not BLANK.fullmatch(rest):
            raise ValueError("unexpected text after the value")


def parse(text: str, path: pathlib.Path) -> Profile:
    parser = Parser()
    for number, line in enumerate(text.split("\n"), 1):
        try:
            parser.read_line(line)
        except ValueError as e:
            raise RequestError(f"{path}, line {number}: {e}") from None
    ingest, http = ([node[port] for node in parser.nodes if node.get(port)] for port in ("ingest", "http"))
    if not ingest:
        raise RequestError(f"{path}: the profile has no node with an `ingest` address")
    if parser.top.get("retry") not in (None, "default", "forever"):
        raise RequestError(f"{path}: retry is either default or forever")
    files = {name: parser.top[name] for name in ("ca", "cert", "key") if name in parser.top}
    if not all(files.values()):  # an empty value must not switch TLS off
        raise RequestError(f"{path}: ca, cert and key cannot be empty")
    ca, cert, key = (path.parent / files[name] if name in files else None for name in ("ca", "cert", "key"))
    return Profile(ingest, http, parser.top.get("retry") == "forever", ca, cert, key)


def load(name: Path) -> Profile:
    """A pathlib.Path is always a path, because it drops the slash of "./name"."""
    path = pathlib.Path(name)
    if isinstance(name, str) and "/" not in name and os.sep not in name:
        config = os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
        path = pathlib.Path(config, "sluice", name, "profile.yaml")
    elif os.path.isdir(path):
        path /= "profile.yaml"
    try:
        text = path.read_text("utf-8-sig")
    except (OSError, ValueError) as e:
        raise RequestError(f"cannot read the profile {path}: {getattr(e, 'strerror', e)}") from None
    return parse(text, path)
