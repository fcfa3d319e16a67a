"""sample.py - chooses what CI runs of the checks that are too long for every commit.

The choice depends on tests/seed.txt, and not on the hash or the time of a commit. SLUICE_SAMPLE=NUMBER and
SLUICE_BASE=COMMIT override that file's two values.
"""
import hashlib
import os
import pathlib
import subprocess

SEED_FILE = pathlib.Path("tests/seed.txt")


def git(*args: str) -> str:
    """Its output, which is empty outside a repository."""
    return subprocess.run(["git", *args], capture_output=True, text=True, check=False).stdout.strip()


def committed(key: str) -> str:
    lines = SEED_FILE.read_text(encoding="utf-8").splitlines()
    return dict(line.split() for line in lines if line and not line.startswith("#"))[key]


def advance_base(next_seed: bool) -> None:
    """Makes the current commit the base. With `next_seed`, CI also gets new samples."""
    comments = [line for line in SEED_FILE.read_text(encoding="utf-8").splitlines() if line.startswith("#")]
    seed = int(committed("seed")) + (1 if next_seed else 0)
    values = ["seed %d" % seed, "base " + (git("rev-parse", "HEAD") or committed("base"))]
    SEED_FILE.write_text("\n".join(comments + values) + "\n", encoding="utf-8")


def changed_files() -> list[str]:
    """The files that differ from the base commit. If a clone lacks that commit, all files count as changed."""
    base = git("rev-parse", "--quiet", "--verify", os.environ.get("SLUICE_BASE", committed("base")) + "^{commit}")
    return (git("diff", "--name-only", base) if base else git("ls-files")).splitlines()


def hash_of(text: str) -> int:
    return int.from_bytes(hashlib.sha256(text.encode()).digest()[:8], "big")


class Sample:
    def __init__(self) -> None:
        self.seed = int(os.environ.get("SLUICE_SAMPLE") or committed("seed"))

    def number(self, purpose: str) -> int:
        """From 1 to 100,000, and independent of the numbers for other purposes."""
        return hash_of("%d %s" % (self.seed, purpose)) % 100000 + 1

    def draw(self, purpose: str, names: list[str], n: int) -> list[str]:
        """Picks n names. A new name may replace one of them, but brings in no other."""
        return sorted(names, key=lambda name: self.number(purpose + " " + name))[:n]

    def in_turn(self, names: list[str], period: int) -> list[str]:
        """Picks each name once in `period` consecutive seeds, whatever the other names are."""
        return [name for name in names if (hash_of(name) + self.seed) % period == 0]
