#!/usr/bin/env python3
"""Checks that the files, folders, pages and anchors which the manual and the comments name exist.

- A link in a page must lead to a file, and its anchor to a heading.
- Pages and comments may name a source file or a folder by the end of its path: `raft/guard.c`, or `guard.c`.
- A page that is named anywhere else, as in a --help text or a test, must exist, too.
- docs/README.md must link to every page.

With the directory of an installed manual as its argument, the script checks the links there.

Prints one line for each mistake, and then exits with 1.
"""
import fnmatch
import functools
import glob
import os
import re
import subprocess
import sys
from typing import Iterator

# Names that are not meant to be in the repository.
ELSEWHERE = (
    # The kernel's sources.
    'drivers/*', 'linux/*', 'io_uring/*', 'amazon/*', 'bonding/*', 'broadcom/*', 'hyperv/*', 'intel/*', 'mellanox/*',
    'virtio_net.c', 'xen-netfront.c',
    'cms.h', 'opentelemetry/*',  # other projects
    'orphans/',  # in a data directory
    '*restart.sh',  # in the output of `sluice deploy`
    '*/NAME.*', '*/FOLDER', '*/format-NAME', 'firm.proto', 'a.c',  # placeholders, and a field of a pattern
)
# Inputs of tests, and records of earlier releases.
NOT_READ = ('tests/fuzz/corpus/', 'tests/released/*/', 'tests/lint/paths.py')

LINK = re.compile(r'\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]*))?\)')
FENCE = re.compile(r'^ *```.*?^ *```$', re.S | re.M)
PAGE = re.compile(r'(?<![\w.-])(docs/[\w/-]+\.md)(?:#([\w-]+))?')
BEGIN = r'(?<![\w./*$~<{}:%-])'
SOURCE = re.compile(BEGIN + r'\w[\w./*-]*\.(?:c|h|\[ch\]|py|sh|md|proto|options|awk)(?![\w(/-]|\.\w)')
FOLDER = re.compile(BEGIN + r'(?:[a-z][\w-]+/)+(?=[\s`,:;)]|\.\s|$)')
ROOTED = re.compile(BEGIN + r'(?:bpf|cluster|deploy|docs|proto|tests|userspace)/[\w./*-]*[\w*]')
C_COMMENT = r'''"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|(/\*.*?\*/|//[^\n]*)'''
SCRIPT_COMMENT = r'(^\s*""".*?"""|(?:^|(?<=\s))#[^\n]*)'


def read(path: str) -> str:
    with open(path, encoding='utf-8', errors='replace') as f:
        return f.read()


def blank(match: re.Match[str]) -> str:
    return re.sub(r'[^\n]', ' ', match[0])


@functools.cache
def anchors(page: str) -> set[str]:
    """The anchors of a page's headings, as GitHub makes them."""
    headings = re.findall(r'^#+ (.*)', FENCE.sub('', read(page)), re.M)
    return {re.sub(r'[^\w -]', '', heading.lower()).replace(' ', '-') for heading in headings}


def prose(path: str, text: str) -> Iterator[tuple[int, str]]:
    """The parts of a file that are written for people, each with its offset."""
    if path.endswith('.md'):
        yield 0, LINK.sub(blank, text)
        return
    comment = C_COMMENT if path.endswith(('.c', '.cc', '.h', '.js', '.proto')) else SCRIPT_COMMENT
    yield from ((m.start(1), m[1]) for m in re.finditer(comment, text, re.S | re.M) if m[1])


def endings(files: list[str]) -> set[str]:
    """All ways to name these files and their folders: a/b/c gives a/, a/b/, a/b/c, b/, b/c and c."""
    split = [re.findall(r'[^/]+/?', path) for path in files]
    return {''.join(p[i:j]) for p in split for i in range(len(p)) for j in range(i + 1, len(p) + 1)}


def broken_links(path: str, text: str) -> Iterator[tuple[int, str]]:
    links = [(m.start(), m[1], m[2]) for m in PAGE.finditer(text)]
    if path.endswith('.md'):
        links += [(m.start(), os.path.normpath(os.path.join(os.path.dirname(path), m[1])) if m[1] else path, m[2])
                  for m in LINK.finditer(FENCE.sub(blank, text))]
    for at, target, anchor in links:
        if not os.path.exists(target):
            yield at, f'there is no {target}'
        elif anchor and anchor not in anchors(target):
            yield at, f'{target} has no heading #{anchor}'


def mistakes(path: str, text: str, known: set[str]) -> Iterator[tuple[int, str]]:
    yield from broken_links(path, text)
    for at, part in prose(path, text):
        for m in (m for kind in (SOURCE, FOLDER, ROOTED) for m in kind.finditer(part)):
            name = m[0]
            found = name in known or name + '/' in known or (re.search(r'[*[]', name) and fnmatch.filter(known, name))
            if not found and not any(fnmatch.fnmatch(name, pattern) for pattern in ELSEWHERE):
                yield at + m.start(), f'there is no {name}'


def check_installed(directory: str) -> list[str]:
    os.chdir(directory)
    return [f'{path}: {what}' for path in ['README.md', *glob.glob('docs/**/*.md', recursive=True)]
            for _, what in broken_links(path, read(path))]


def check_source() -> list[str]:
    os.chdir(os.path.join(os.path.dirname(os.path.abspath(__file__)), '../..'))
    listed = subprocess.run(['git', 'ls-files', '-z'], capture_output=True, text=True, check=True).stdout
    files = [path for path in listed.split('\0') if os.path.isfile(path)]
    known = endings(files)
    found = []
    for path in files:
        if any(fnmatch.fnmatch(path, pattern + '*') for pattern in NOT_READ) or '\0' in (text := read(path)):
            continue
        for at, what in sorted(set(mistakes(path, text, known))):
            line = text.count('\n', 0, at) + 1
            found.append(f'{path}:{line}: {what}')
    contents = {'docs/' + m[1] for m in LINK.finditer(read('docs/README.md'))} | {'docs/README.md'}
    found += [f'docs/README.md does not link to {page}' for page in fnmatch.filter(files, 'docs/*.md')
              if page not in contents]
    return found


def main() -> int:
    found = check_installed(sys.argv[1]) if sys.argv[1:] else check_source()
    for mistake in found:
        print(mistake)
    return 1 if found else 0


if __name__ == '__main__':
    sys.exit(main())
