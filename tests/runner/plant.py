"""plant.py - reads the bugs of tests/planted/, and builds a copy of the source with one of them.

docs/design/testing.md describes the files, and tests/plant.sh the command.
"""
import os
import shutil
import subprocess
import sys
from typing import NamedTuple

FOLDER = "tests/planted"
SOURCES = ["bpf", "cluster", "tests", "userspace"]  # the folders in which a bug may replace a text


class Replacement(NamedTuple):
    path: str
    old: str  # whole lines
    new: str


class StaleBug(Exception):
    """A bug's file is malformed, or no longer fits the source."""


def read(path: str) -> str:
    with open(path, encoding="utf-8") as f:
        return f.read()


def names() -> list[str]:
    return sorted(name.removesuffix(".bug") for name in os.listdir(FOLDER))


def file_of(bug: str) -> str:
    return "%s/%s.bug" % (FOLDER, bug)


def replacements(bug: str) -> list[Replacement]:
    found: list[Replacement] = []
    for number, line in enumerate(read(file_of(bug)).splitlines(), 1):
        mark, text = line[:1] or " ", line[1:] + "\n"
        if mark == "@":
            found.append(Replacement(text.strip(), "", ""))
        elif mark in " -+" and found:
            path, old, new = found[-1]
            found[-1] = Replacement(path, old + text * (mark != "+"), new + text * (mark != "-"))
        elif mark != "#":
            raise StaleBug("%s:%d: expected `@ FILE`, or after it a space, - or +" % (file_of(bug), number))
    if not found or any(old == new for _, old, new in found):
        raise StaleBug("%s has a replacement that changes nothing, or none" % file_of(bug))
    return found


def paths(bug: str) -> set[str]:
    """The bug's own file, and those that it changes."""
    return {file_of(bug), *(replacement.path for replacement in replacements(bug))}


def planted_files(bug: str) -> dict[str, str]:
    """The text of each file that the bug changes, with the bug."""
    texts: dict[str, str] = {}
    for path, old, new in replacements(bug):
        if not os.path.isfile(path):
            raise StaleBug("%s: there is no %s" % (file_of(bug), path))
        text = "\n" + (texts.get(path) or read(path))
        at = text.find("\n" + old)
        if at < 0 or at != text.rfind("\n" + old):
            how = "no longer has this text" if at < 0 else "has this text more than once"
            raise StaleBug("%s: %s %s:\n%s" % (file_of(bug), path, how, old))
        texts[path] = text[1:at + 1] + new + text[at + 1 + len(old):]
    return texts


def tree(build: str, bug: str) -> str:
    return "build/%s-%s" % (build, bug)


def make_tree(build: str, bug: str) -> None:
    """Makes a tree of links to the source, in which the files with the bug are real ones.

    The tree gets a copy of the objects without the bug. Only the new files are newer than those, so make compiles only
    what depends on them.
    """
    texts, to = planted_files(bug), tree(build, bug)
    shutil.rmtree(to, ignore_errors=True)
    os.makedirs("%s/build/%s" % (to, build))
    for name in set(os.listdir()) - {"build", ".git"}:
        if name in SOURCES:
            shutil.copytree(os.path.abspath(name), os.path.join(to, name), copy_function=os.symlink,
                            ignore=shutil.ignore_patterns("node_modules", "corpus"))
        else:
            os.symlink(os.path.abspath(name), os.path.join(to, name))
    for name in [*SOURCES, "gen", "llhttp", "flags"]:
        objects = "build/%s/%s" % (build, name)
        if os.path.exists(objects):
            subprocess.run(["cp", "-a", objects, os.path.join(to, objects)], check=True)
    for path, text in texts.items():
        assert path.split("/")[0] in SOURCES, "in any other folder, this would change the source itself"
        os.remove(os.path.join(to, path))
        with open(os.path.join(to, path), "x", encoding="utf-8") as f:
            f.write(text)


def main(build: str, bug: str, *targets: str) -> None:
    try:
        make_tree(build, bug)
    except (StaleBug, FileNotFoundError) as e:
        sys.exit(str(e))
    os.execvp("make", ["make", "-s", "-j%d" % len(os.sched_getaffinity(0)), "-C", tree(build, bug), "BUILD=" + build,
                       *("build/%s/%s" % (build, target) for target in targets)])


if __name__ == "__main__":
    main(*sys.argv[1:])
