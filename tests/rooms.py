#!/usr/bin/env python3
"""Holds the order of the rooms of cluster/, and keeps the files of ingest/ free of circles.

Reads the sources: an arrow goes from a file to each header that it includes, and to each file whose function or
constant it names. In cluster/ a file uses only its own room and those below it, so an arrow to a higher room is an
error. In userspace/ingest/ it is an error if arrows lead from a file back to itself. With --count it also prints how
many arrows and circles there are.
"""
import os
import re
import subprocess
import sys
from typing import Iterable, NamedTuple

# From the lowest to the highest. Files in cluster/ itself are a room each, but cluster.h and rules.h of the core.
ROOMS = ['log', 'wire', 'core', 'raft', 'repair', 'failover', 'peers', 'node', 'cluster']

COMMENT = re.compile(r'/\*.*?\*/|"(?:\\.|[^"\\\n])*"', re.S)
INCLUDE = re.compile(r'^#include "([^"]+)"', re.M)
# Functions and constants, but not types of the same name, members and arrays.
NAME = re.compile(r'(?<![.>\w])(?<!struct )(?<!enum )\w+\b(?! *\[)')
# What begins a line, is not static, and has a body or a value.
FUNCTION = re.compile(r'^(?!static\b|typedef\b|extern\b|struct \w+ {)[a-z][\w *]*?\b(\w+)\([^;{}]*\)\s*{', re.M)
CONSTANT = re.compile(r'^(?!static\b|extern\b)(?:const )?struct \w+ \**(\w+)(?:\[[^]]*\])* = ', re.M)


def room_of(path: str) -> str:
    parts = path.split('/')
    if len(parts) > 2:
        return parts[1]
    return 'core' if path in ('cluster/cluster.h', 'cluster/rules.h') else parts[1].split('.')[0]


def circles(arrows: dict[str, set[str]]) -> list[list[str]]:
    """The strongly connected components of more than one node (Tarjan), the largest first."""
    index: dict[str, int] = {}
    low: dict[str, int] = {}
    stack: list[str] = []
    found: list[list[str]] = []

    def visit(node: str) -> None:
        index[node] = low[node] = len(index)
        stack.append(node)
        for to in arrows.get(node, ()):
            if to not in index:
                visit(to)
                low[node] = min(low[node], low[to])
            elif to in stack:
                low[node] = min(low[node], index[to])
        if low[node] == index[node]:
            at = stack.index(node)
            if len(stack) - at > 1:
                found.append(sorted(stack[at:]))
            del stack[at:]

    for node in sorted(arrows):
        if node not in index:
            visit(node)
    return sorted(found, key=len, reverse=True)


class Arrow(NamedTuple):
    """A file names a function of another one, or includes a header."""
    name: str
    here: str
    there: str


def arrows_in(folder: str) -> list[Arrow]:
    listed = subprocess.run(['git', 'ls-files', f'{folder}/*.[ch]'], capture_output=True, text=True, check=True)
    raw = {path: open(path, encoding='utf-8').read() for path in listed.stdout.split() if os.path.exists(path)}
    text = {path: COMMENT.sub(' ', source) for path, source in raw.items()}
    home = {name: path for path in text if path.endswith('.c')
            for find in (FUNCTION, CONSTANT) for name in find.findall(text[path])}
    found = []
    for path, source in text.items():
        for header in INCLUDE.findall(raw[path]):
            found += [Arrow(header, path, there) for there in (header, 'userspace/' + header) if there in raw]
        if path.endswith('.c'):
            found += [Arrow(name, path, home[name]) for name in set(NAME.findall(source)) & home.keys()]
    return [arrow for arrow in found if arrow.here != arrow.there]


def calls(arrows: list[Arrow]) -> dict[str, set[str]]:
    """By file, those whose functions it names: a header leads to no source, so it is in no circle."""
    return grouped((a.here, a.there) for a in arrows if a.there.endswith('.c'))


def grouped(pairs: Iterable[tuple[str, str]]) -> dict[str, set[str]]:
    ret: dict[str, set[str]] = {}
    for here, there in pairs:
        ret.setdefault(here, set()).add(there)
    return ret


def count(what: str, arrows: dict[str, set[str]]) -> None:
    found = '; '.join(f'{len(c)} ({" ".join(c)})' for c in circles(arrows))
    print(f'{what}: {sum(map(len, arrows.values()))} arrows, circles: {found or "none"}')


def main() -> int:
    os.chdir(os.path.join(os.path.dirname(os.path.abspath(__file__)), '..'))
    cluster, ingest = arrows_in('cluster'), arrows_in('userspace/ingest')
    rooms = [(room_of(a.here), room_of(a.there), a) for a in cluster]
    upward: dict[tuple[str, str], set[str]] = {}
    for here, there, a in rooms:
        if ROOMS.index(there) > ROOMS.index(here):
            upward.setdefault((here, there), set()).add(f'{a.name} ({a.here})')
    for (here, there), names in sorted(upward.items()):
        print(f'{here} may not use {there}: ' + ', '.join(sorted(names)))
    files = calls(ingest)
    for circle in circles(files):
        print('these files use each other in a circle: ' + ' '.join(circle))
        for a in ingest:
            if a.here in circle and a.there in circle:
                print(f'  {a.here} uses {a.name} of {a.there}')
    if '--count' in sys.argv:
        count('files of cluster/', calls(cluster))
        count('rooms of cluster/', grouped((here, there) for here, there, _ in rooms if here != there))
        count('files of userspace/ingest/', files)
        print(f'{len({n.split()[0] for names in upward.values() for n in names})} upward names')
    return 1 if upward or circles(files) else 0


if __name__ == '__main__':
    sys.exit(main())
