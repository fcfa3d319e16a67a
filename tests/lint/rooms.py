#!/usr/bin/env python3
"""Holds the order of the source's folders, and keeps circles of files inside one folder.

Reads the sources: an arrow goes from a file to each header that it includes, and to each file whose function or
constant it names. A file may use only its own room and the rooms before it in GROUPS, so an arrow to a later room is
an error. So is a circle of folders at any depth, any circle of files in ingest/, and a folder that lies in another
group than GROUPS says, or that the architecture page lacks. With --count it also prints how many files, arrows and
circles there are.
"""
import collections
import os
import re
import subprocess
import sys
from typing import Iterable, NamedTuple

# From the lowest to the highest: each root of includes, and its rooms. A file is in the room with the longest beginning
# of its path.
GROUPS = [
    ('', 'bpf/'),
    ('userspace/common/', '''base/ config/ net/ telemetry/ schema/ event/
        import/ import/json/ import/csv/ import/mapping/ import/file/ import/multicast/ pattern/'''),
    ('', '''cluster/log/ cluster/columns/ cluster/pack/ cluster/disk/ cluster/read/ cluster/write/ cluster/copy/
        cluster/wire/ cluster/ cluster/snapshot/ cluster/raft/ cluster/repair/ cluster/failover/ cluster/peers/
        cluster/node/'''),
    ('userspace/', 'client/'),
    ('userspace/core/', '''store/ store/dedupe/ store/gaps/ store/rules/ store/state/ store/retention/
        ingest/stages/ ingest/xdp/ ingest/netio/ ingest/core/ ingest/transport/ ingest/udp/ ingest/feed/ ingest/spill/
        ingest/blocks/ ingest/protocol/ ingest/'''),
    ('userspace/services/', '''query/index/ query/follow/ query/engine/ query/bars/ query/market/ query/answer/ trades/
        archive/bucket/ archive/ audit/tree/ audit/sign/ audit/trail/ archiver/ restore/
        table/columns/ table/parquet/ table/arrow/ table/export/ table/iceberg/ table/ serve/ deliver/'''),
    ('userspace/programs/', '''runner/ doctor/ collect/spool/ collect/ daemon/state/ daemon/answer/ daemon/jobs/ daemon/
        cli/common/ cli/files/ cli/print/ cli/'''),
]
ROOMS = [room for _, rooms in GROUPS for room in rooms.split()]
# The root of each folder with which an include can begin.
ROOT_OF = {room.split('/')[0]: root for root, rooms in GROUPS for room in rooms.split()}
ROOT_OF |= dict.fromkeys(('python', 'typescript', 'java'), 'userspace/')
ARCHITECTURE = 'docs/design/architecture.md'
# These are used apart from the rest, so they may use less than the order allows.
ONLY = {'cluster/': ('cluster/', 'base/', 'net/'), 'client/': ('client/', 'base/', 'net/'),
        'cli/': tuple(room for room in ROOMS if not room.startswith(('daemon/', 'ingest/')))}
FOLDER_FILES_MAX = 32

COMMENT = re.compile(r'/\*.*?\*/|"(?:\\.|[^"\\\n])*"', re.S)
INCLUDE = re.compile(r'^#include "([^"]+)"', re.M)
# Functions and constants, but not types of the same name, members and arrays.
NAME = re.compile(r'(?<![.>\w])(?<!struct )(?<!enum )\w+\b(?! *\[)')
# What begins a line, is not static, and has a body or a value.
FUNCTION = re.compile(r'^(?!static\b|typedef\b|extern\b|struct \w+ {)[a-z][\w *]*?\b(\w+)\([^;{}]*\)\s*{', re.M)
# In a header: a function, or a constant.
DECLARED = re.compile(r'\b\w+(?=\(|(?:\[[^]]*\])*[;,])')
CONSTANT = re.compile(r'^(?!static\b|extern\b)(?:const )?struct \w+ \**(\w+)(?:\[[^]]*\])* = ', re.M)


def room_of(path: str) -> str:
    rooms = [room for room in ROOMS if path.startswith(room)]
    if not rooms:
        sys.exit(f'{path} is in none of the rooms of tests/lint/rooms.py')
    return max(rooms, key=len)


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


def listed(*patterns: str) -> list[str]:
    paths = subprocess.run(['git', 'ls-files', *patterns], capture_output=True, text=True, check=True).stdout
    return [path for path in paths.splitlines() if os.path.exists(path)]


def root_of(path: str) -> str:
    return max((root for root, _ in GROUPS if path.startswith(root)), key=len)


def read_sources() -> dict[str, str]:
    """By their paths as they are included."""
    return {path.removeprefix(root_of(path)): open(path, encoding='utf-8').read()
            for path in listed('userspace/*.[ch]', 'cluster/*.[ch]', 'bpf/*.[ch]')}


def misplaced_folders() -> list[str]:
    """Each name has one root, so two groups cannot have a folder of the same name, which an include would confuse."""
    folders = {(root_of(path), path.removeprefix(root_of(path)).split('/')[0]) for path in listed('userspace')}
    with open(ARCHITECTURE, encoding='utf-8') as f:
        tree = f.read().split('```')[1].split()
    return ([f'{root}{name} is not in that group of tests/lint/rooms.py' for root, name in sorted(folders)
             if ROOT_OF.get(name) != root] +
            [f'the tree in {ARCHITECTURE} lacks {name}/' for name in ROOT_OF if name + '/' not in tree])


def arrows_in(raw: dict[str, str]) -> list[Arrow]:
    text = {path: COMMENT.sub(' ', source) for path, source in raw.items()}
    home = {name: path for path in text if path.endswith('.c')
            for find in (FUNCTION, CONSTANT) for name in find.findall(text[path]) if name != 'main'}
    found = []
    declared: dict[str, set[str]] = {}

    def visible(path: str) -> set[str]:
        """The names in the headers that a file includes. Other names are its own, whatever they look like."""
        if path not in declared:
            declared[path] = set()
            for header in INCLUDE.findall(raw[path]):
                if header in raw:
                    declared[path] |= visible(header) | (set(DECLARED.findall(text[header])) & home.keys())
        return declared[path]

    for path, source in text.items():
        found += [Arrow(header, path, header) for header in INCLUDE.findall(raw[path]) if header in raw]
        if path.endswith('.c'):
            found += [Arrow(name, path, home[name]) for name in set(NAME.findall(source)) & visible(path)]
    return [arrow for arrow in found if arrow.here != arrow.there]


def grouped(pairs: Iterable[tuple[str, str]]) -> dict[str, set[str]]:
    ret: dict[str, set[str]] = {}
    for here, there in pairs:
        ret.setdefault(here, set()).add(there)
    return ret


def is_allowed(a: Arrow) -> bool:
    only = next((rooms for folder, rooms in ONLY.items() if a.here.startswith(folder)), ('',))
    return a.there.startswith(only) and ROOMS.index(room_of(a.there)) <= ROOMS.index(room_of(a.here))


def folder_circles(arrows: list[Arrow]) -> list[str]:
    """At each depth, a folder stands for all that it contains."""
    found = set()
    for depth in range(1, max(a.here.count('/') for a in arrows) + 1):
        pairs = {tuple('/'.join(path.split('/')[:-1][:depth]) for path in (a.here, a.there)) for a in arrows}
        found |= {' '.join(circle) for circle in circles(grouped((here, there) for here, there in pairs))}
    return [f'these folders use each other in a circle: {circle}' for circle in sorted(found)]


def main() -> int:
    os.chdir(os.path.join(os.path.dirname(os.path.abspath(__file__)), '../..'))
    if misplaced := misplaced_folders():
        sys.exit('\n'.join(misplaced))
    sources = read_sources()
    arrows = arrows_in(sources)
    wrong = grouped((f'{room_of(a.here)} may not use {room_of(a.there)}', f'{a.name} ({a.here})')
                    for a in arrows if not is_allowed(a))
    problems = [f'{what}: ' + ', '.join(sorted(names)) for what, names in sorted(wrong.items())]
    files = grouped((a.here, a.there) for a in arrows)
    found = circles(files)
    problems += folder_circles(arrows)
    for circle in found:
        if circle[0].startswith('ingest/') or len({os.path.dirname(path) for path in circle}) > 1:
            problems.append('these files use each other in a circle: ' + ' '.join(circle))
            problems += [f'  {a.here} uses {a.name} of {a.there}' for a in arrows if {a.here, a.there} <= set(circle)]
    folders = collections.Counter(os.path.dirname(path) for path in sources if path.endswith('.c'))
    problems += [f'{folder}/ has {n} .c files: give some of them a folder' for folder, n in folders.items()
                 if n > FOLDER_FILES_MAX]
    for problem in problems:
        print(problem)
    if '--count' in sys.argv:
        print(f'{len(sources)} files, {sum(map(len, files.values()))} arrows, {len(found)} circles of files')
        for circle in found:
            print(f'  {len(circle)}: ' + ' '.join(circle))
        print('the largest folders: ' + ', '.join(f'{name}/ {n}' for name, n in folders.most_common(3)))
    return 1 if problems else 0


if __name__ == '__main__':
    sys.exit(main())
