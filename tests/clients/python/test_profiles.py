"""test_profiles.py - how the Python package finds, parses and applies profiles."""
import contextlib
import json
import math
import random
from pathlib import Path
from typing import Any

import pytest

import sluice
from sluice import _profile, _rows

CASES = json.loads((Path(__file__).parent.parent / "profiles.json").read_text("utf-8"))


@pytest.mark.parametrize("case", CASES["valid"], ids=lambda case: case["name"])
def test_valid(case: dict[str, Any], tmp_path: Path) -> None:
    (tmp_path / "profile.yaml").write_bytes(case["text"].encode())
    profile = _profile.load(tmp_path)
    assert (profile.ingest, profile.retries_forever) == (case["addresses"], case["forever"])
    for name in "ca", "cert", "key":
        assert getattr(profile, name) == (case[name] and tmp_path / case[name])


@pytest.mark.parametrize("case", CASES["invalid"], ids=lambda case: case["name"])
def test_invalid(case: dict[str, Any], tmp_path: Path) -> None:
    (tmp_path / "p.yaml").write_bytes(case["text"].encode())
    with pytest.raises(sluice.RequestError, match=", line %d:" % case["line"] if "line" in case else "p.yaml"):
        sluice.Client(profile=tmp_path / "p.yaml")


def test_explicit_options_replace_those_of_the_profile(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def settings(*addresses: str, **options: Any) -> tuple[object, ...]:
        cluster = sluice.Client(*addresses, profile="prod", **options)._cluster
        assert all(address.tls for address in cluster.events.addresses + cluster.http.addresses)
        return *map(str, cluster.events.addresses + cluster.http.addresses), cluster.retry

    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with pytest.raises(sluice.RequestError, match="sluice/prod/profile.yaml"):
        settings()
    (tmp_path / "sluice/prod").mkdir(parents=True)
    (tmp_path / "sluice/prod/profile.yaml").write_text("ca: ca.crt\nretry: forever\nnodes:\n- ingest: a:7400\n")
    assert settings() == ("a:7400", "a:7480", math.inf)
    assert settings("https://b:1", retry=0) == ("a:7400", "b:1", 0)
    assert settings("b") == ("b:7400", "b:7480", math.inf)


def test_the_environment_names_the_default_profile(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "profile.yaml").write_text("nodes:\n- ingest: a:7400\n")
    monkeypatch.setenv("SLUICE_PROFILE", str(tmp_path))
    assert [str(c._cluster.events.addresses[0]) for c in (sluice.Client(), sluice.Client("b"))] == ["a:7400", "b:7400"]
    monkeypatch.setenv("SLUICE_PROFILE", str(tmp_path / "missing"))
    with pytest.raises(sluice.RequestError, match="cannot read the profile"):
        sluice.Client()


def test_mutated_profiles_and_events_cause_no_other_exception() -> None:
    chance, rules = random.Random(1), _rows.Rules({}, {}, "refuse", None, False)
    for _ in range(5000):
        text = list(chance.choice(CASES["valid"])["text"])
        event = bytearray(b"\x08\x01\x12\x01s\x1a\x01i\x21timetime\x32\x04\x08\x02\x18\x01\xa2\x06\x01x")
        for _ in range(chance.randint(1, 3)):
            text[chance.randrange(len(text))] = chance.choice(["", *"\n\t\0 -:#,{}['\"\\"])
            event[chance.randrange(len(event))] = chance.randrange(256)
        with contextlib.suppress(sluice.RequestError):
            _profile.parse("".join(text), Path("profile.yaml"))
        for encoded in _rows.chunk_of([_rows.encode_event(bytes(event), rules)], 0, rules).events:
            assert _rows.source_of(encoded)
