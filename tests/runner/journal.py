"""journal.py - remembers which tests of `make check-full` are done, so that the next call continues the run.

The results hold only for the sources that they were made with. After any change, the run starts again.
"""
import dataclasses
import hashlib
import json
import os
import pathlib
import random

from outcome import Outcome
from sample import git

FILE = pathlib.Path("build/check-full.json")


def sources_digest() -> str:
    """A hash of all files that git does not ignore. It is empty outside a repository."""
    names = git("ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
    files = sorted(filter(os.path.isfile, names))
    digest = hashlib.sha256()
    for name in files:
        digest.update(name.encode() + hashlib.sha256(pathlib.Path(name).read_bytes()).digest())
    return digest.hexdigest() if files else ""


class Journal:
    """Continues the saved run if it has the same sources and, where SLUICE_SEED is set, that seed."""

    def __init__(self) -> None:
        self.sources = sources_digest()
        try:
            saved = json.loads(FILE.read_text(encoding="utf-8"))
        except (FileNotFoundError, ValueError):
            saved = {}
        if not self.sources or saved.get("sources") != self.sources:
            saved = {"seed": random.randrange(1, 100000), "done": {}}
        self.seed = int(os.environ.get("SLUICE_SEED", saved["seed"]))
        self.done = {name: Outcome(**fields) for name, fields in saved["done"].items() if self.seed == saved["seed"]}

    def record(self, name: str, outcome: Outcome) -> None:
        """A failed test is not done, so it runs again with the same seed."""
        if not outcome.failed:
            self.done[name] = outcome
        done = {test: dataclasses.asdict(one) for test, one in self.done.items()}
        draft = FILE.with_suffix(".new")
        FILE.parent.mkdir(exist_ok=True)
        draft.write_text(json.dumps({"sources": self.sources, "seed": self.seed, "done": done}), encoding="utf-8")
        draft.replace(FILE)

    def remove(self) -> None:
        FILE.unlink(missing_ok=True)
