"""test_reference.py - the generated reference is current, and each refusal reason and critical problem has a remedy."""
import os
import re
import sys
from pathlib import Path

import pytest

from sluice_node import BIN, ROOT

sys.path.insert(0, os.path.join(ROOT, "deploy/docs"))
from reference import PAGES, generated_part, merge, read, rows_of, updated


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
