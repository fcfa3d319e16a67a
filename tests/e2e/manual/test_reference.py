"""test_reference.py - the generated reference is current, and each refusal reason and critical problem has a remedy."""
import os
import re
import sys
from pathlib import Path

import pytest

from pages import blocks
from sluice_node import BIN, ROOT

sys.path.insert(0, os.path.join(ROOT, "deploy/docs"))
from reference import PAGES, factor_out, generated_part, merge, read, rows_of, sluice_helps, updated

OPTION = re.compile(r"--[a-z][a-z-]*")


@pytest.mark.parametrize("page", PAGES)
def test_the_page_is_current(page: str) -> None:
    assert read(page).splitlines() == updated(page, Path(BIN)).splitlines(), f"{page} is stale: run `make docs`"


@pytest.mark.parametrize("page", ["docs/reference/settings.md", "docs/reference/refusal-reasons.md"])
def test_no_cell_is_empty(page: str) -> None:
    assert [row for row in rows_of(generated_part(page)) if not all(row.values())] == []


def test_each_critical_problem_links_to_a_remedy_that_names_it() -> None:
    sections = {re.sub(r"[^\w -]", "", text.split("\n")[0].lower()).replace(" ", "-"): text
                for text in read("docs/runbook.md").split("\n## ")}
    for row in rows_of(generated_part("docs/problems.md")):
        assert row["when"], f"{row['code']} has no description"
        if row["severity"] == "critical":
            anchors = re.findall(r"\]\(runbook\.md#([\w-]+)\)", row["remedy"])
            assert anchors, f"{row['code']} has no link to the runbook"
            assert [a for a in anchors if row["code"] not in sections[a]] == [], f"a remedy does not name {row['code']}"


def test_a_table_follows_the_source_and_keeps_what_was_written() -> None:
    head = "| name | number | text |\n|---|---|---|\n"
    merged = merge(head + "| `gone` | 1 | x |\n| `a.NAME` | 2 | y \\| z |\n", {"new": {}, "a.": {"number": "3"}})
    assert merged == head + "| `new` |  |  |\n| `a.NAME` | 3 | y \\| z |\n\n"


def test_a_row_is_shared_only_where_it_has_the_same_meaning() -> None:
    head = "| status | text |\n|---|---|\n"
    shared, own = factor_out("Usual", ["status", "text"], [[["404", "no event"]]] * 3 + [[["404", "no rule"]]] * 2)
    assert shared == "## Usual\n\n" + head + "| 404 | no event |\n\n"
    assert own == [("", "404")] * 3 + [(head + "| 404 | no rule |\n\n", "")] * 2


def test_each_command_names_all_its_flags_and_the_page_has_all_its_help() -> None:
    page = generated_part("docs/reference/commands.md")
    _, *parts = re.split(r"^##+ (.*)\n", page, flags=re.MULTILINE)
    sections, lines = dict(zip(parts[::2], parts[1::2])), {line.strip() for line in page.splitlines()}
    for name, usage in sluice_helps(Path(BIN, "sluice")).items():
        inherited = sections[" ".join(name.split()[:2])].partition("Shared options: ")[2]
        text = sections[name] + ("" if "Shared options: " in sections[name] else inherited)
        text = text.replace("#connection-options", sections["Connection options"])
        flags = set(re.findall(f"^  ({OPTION.pattern})", usage, re.MULTILINE))
        assert flags - {"--help"} <= set(OPTION.findall(text)), name
        usage = re.sub(r"^(Subcommands:|For a subcommand's|Exit codes:).*\n(.+\n)*", "", usage, flags=re.MULTILINE)
        usage = re.sub(rf"^  {name}( \w+){{0,2}}$", "", usage, flags=re.MULTILINE)  # an example of a synopsis
        assert {line.strip() for line in usage.splitlines()} - {"Common options:", name} <= lines, name


def test_the_guides_name_only_commands_and_options_that_exist() -> None:
    """This also covers commands within sentences, and examples that no test can run."""
    helps, unknown = dict(sluice_helps(Path(BIN, "sluice"))), []
    guides = [page for folder in ("operate", "send", "collect", "read", "rules")
              for page in Path(ROOT, "docs", folder).glob("*.md")]
    guides += [Path(ROOT, "docs/reference", name + ".md") for name in ("archive", "delivery", "retention", "targets")]
    for page in [Path(ROOT, "docs/runbook.md"), Path(ROOT, "docs/reference/repairs.md"), *guides]:
        text = page.read_text("utf-8").replace("\\\n", "")
        script = "".join(blocks(text, "sh"))
        for command in (re.findall(r"`(sluice\s[^`|;&]*)", text) +
                        re.findall(r"(?:^|sudo |until |[|;&-] )(sluice [^|;&#\n]*)", script, re.MULTILINE)):
            name, *words = command.split()
            while words and any(f"{other} ".startswith(f"{name} {words[0]} ") for other in helps):
                name += " " + words.pop(0)
            has_subcommands = any(other.startswith(name + " ") for other in helps)
            wrong = set(OPTION.findall(command)) - set(OPTION.findall(helps.get(name, "")))
            if wrong or (has_subcommands and words and re.fullmatch(r"[a-z][a-z-]*", words[0])):
                unknown.append(f"{page.name}: {command}")
    assert not unknown, "\n".join(unknown)
